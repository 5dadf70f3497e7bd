/*
 * markers.c
 *	  Decides whether a flat archive (--archive-dir) belongs to this member's history.
 *
 * Two histories must not share a directory, because the same index stands for different entries in
 * each.  Empty marker files name the owner.
 *
 * src/backend/backup/archiver/markers.c
 */
#include "rusd.h"

#include "destination_int.h"

/* Prefixes of the marker files.  An ID of 16 hexadecimal digits follows. */
#define CLUSTER_OWNER "cluster-"
#define OWNER_PREFIX_BYTES (sizeof(CLUSTER_OWNER) - 1)

typedef struct Marker
{
	char own[OWNER_PREFIX_BYTES + 17];
	bool has_own;
	bool has_other;
} Marker;

typedef struct Markers
{
	Marker cluster;
	Marker history;
} Markers;

static void
markers_compare(Marker *marker, const char *name)
{
	if (strcmp(name, marker->own) == 0)
		marker->has_own = true;
	else if (strncmp(name, marker->own, OWNER_PREFIX_BYTES) == 0)
		marker->has_other = true;
}

static bool
markers_note(void *arg, const StorageEntry *entry)
{
	Markers *markers = arg;

	markers_compare(&markers->cluster, entry->name);
	markers_compare(&markers->history, entry->name);
	return true;
}

/* Checks again afterwards, because two clusters may start at once.  Both may then be refused. */
static SendResult
markers_create(Destination *place, Markers *markers, const Marker *marker, const char *refusal)
{
	if (!marker->has_own && !(storage_touch(&place->storage, "", marker->own) &&
							  storage_list(&place->storage, "", markers_note, markers)))
		return destination_result(place, false);
	return marker->has_other ? owner_refuse(place, refusal) : SEND_DONE;
}

/* An owner creates its markers before its files, so the caller has listed the files first. */
SendResult
markers_check(Destination *place, bool has_files, bool claims)
{
	Markers markers = {.cluster.has_own = false};
	SendResult result = SEND_DONE;
	HistoryIdentity own;
	bool is_derived;

	place->settings->read_identity(&own);
	/* A restored cluster has no writes before its ID, and a refusal would fail the next restore. */
	if (own.history.id == 0 && own.history.origin != 0)
		return SEND_UNDECIDED;
	(void) snprintf(markers.cluster.own, sizeof(markers.cluster.own), CLUSTER_OWNER "%016" PRIx64,
					place->settings->cluster_id);
	(void) snprintf(markers.history.own, sizeof(markers.history.own), HISTORY_OWNER "%016" PRIx64,
					own.history.id);
	if (!storage_list(&place->storage, "", markers_note, &markers))
		return destination_result(place, false);
	if (markers.cluster.has_other)
		return owner_refuse(place, OTHER_CLUSTER);
	if (place->was_claimed && !place->is_same_directory && !markers.cluster.has_own && !has_files)
	{
		log_error(
			"the files that this member has archived are gone: mount the directory, or create "
			"the named empty file in it to start a new archive",
			LOG_TEXT("directory", place->storage.path), LOG_TEXT("file", markers.cluster.own));
		return SEND_FAILED;
	}
	if (own.history.id == 0 && markers.history.has_other)
	{
		/* Read after the directory: if this cluster had an ID by then, this member has tags [consensus-20]. */
		place->settings->read_identity(&own);
		return term_is_tagged(own.log_term) ? SEND_UNDECIDED : owner_refuse(place, OTHER_HISTORY);
	}
	/* Only a bootstrapped cluster can have archived files before it had its ID. */
	is_derived = own.history.origin != 0 || own.history.parent != 0;
	if (markers.history.has_other ||
		(is_derived && !markers.history.has_own && has_files && !place->is_same_directory))
		return owner_refuse(place, OTHER_HISTORY);
	if (claims)
		result = markers_create(place, &markers, &markers.cluster, OTHER_CLUSTER);
	if (claims && result == SEND_DONE && own.history.id != 0)
		result = markers_create(place, &markers, &markers.history, OTHER_HISTORY);
	return result;
}
