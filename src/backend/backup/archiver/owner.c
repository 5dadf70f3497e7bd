/*
 * owner.c
 *	  Finds this history's directory in --archive-remote, and decides whether it owns the archive.
 *
 * src/backend/backup/archiver/owner.c
 */
#include "rusd.h"

#include "base/port/clock.h"
#include "destination_int.h"

#define CHOOSE "rusdctl snapshot choose --archive-remote REMOTE:PATH DIRECTORY"
#define OTHER_COPY                                                                                 \
	"the directory has other entries than this member, as after a copy or rollback of a data "     \
	"directory: give a copy another --archive-remote; after a rollback, run " CHOOSE

static bool
owner_leave_refusal(Destination *place, const char *directory)
{
	char name[PART_NAME_BYTES];

	(void) snprintf(name, sizeof(name), ARCHIVE_REFUSED "%016" PRIx64, place->settings->cluster_id);
	return storage_touch(&place->storage, directory, name);
}

/* The file tells a restore that there are writes that this directory lacks. */
SendResult
owner_refuse(Destination *place, const char *why)
{
	const char *directory = place->view->history.name;
	bool is_flat = *directory == '\0';

	log_error("archiving has stopped",
			  LOG_TEXT("directory", is_flat ? place->storage.path : directory),
			  LOG_TEXT("error", is_flat ? why : OTHER_COPY));
	if (!owner_leave_refusal(place, directory))
		log_warn("could not record the refusal in the archive: a restore will not warn of it",
				 LOG_TEXT("error", place->storage.message));
	return SEND_FOREIGN;
}

static const CatalogHistory *
owner_find_successor(const Catalog *catalog, const CatalogHistory *own)
{
	for (uint32_t i = catalog->history_count; i > 0; i--)
		if (catalog->histories[i - 1].id != own->id &&
			catalog->histories[i - 1].sequence >= own->sequence)
			return &catalog->histories[i - 1];
	return NULL;
}

/* Does this member descend from a restore that followed all histories? */
static bool
owner_was_restored_last(const Destination *place, const Catalog *catalog)
{
	CatalogRestores restores = catalog_restores(catalog, catalog->last_sequence, "");
	MemberPosition own;

	place->settings->read_position(&own);
	return restores.has_later_start && own.revision >= restores.revision;
}

/* [archive-15]  A successor may have no backup yet, or this history's directory may be gone. */
static bool
owner_was_replaced(const Destination *place, const Catalog *catalog)
{
	const ArchiveView *view = place->view;
	uint64_t alive_ns = catalog_heartbeat(catalog, view->history.sequence).stored_ns;

	if (!view->exists)
		return place->was_claimed && catalog->history_count > 0 &&
			   !owner_was_restored_last(place, catalog);
	return owner_find_successor(catalog, &view->history) != NULL ||
		   (alive_ns != 0 &&
			catalog_restores(catalog, view->history.sequence, "").later_ns > alive_ns);
}

/* [archive-14]  An automatic restore has already waited, and a forced survivor is the owner. */
static SendResult
owner_await_predecessor(Destination *place, const Catalog *catalog)
{
	OwnerWatch *watch = &place->view->watch;
	uint32_t period_s = catalog_heartbeat_s(place->settings->timeout_ns);

	if (place->view->exists || catalog->history_count == 0 || watch->state == OWNER_STOPPED ||
		catalog->histories[catalog->history_count - 1].id == place->forced_from ||
		owner_was_restored_last(place, catalog))
		return SEND_DONE;
	watch->own_sequence = place->view->history.sequence;
	if (!catalog_watch_owner(catalog, period_s, watch))
		return destination_result(place, false);
	place->view->pause_ns = period_s * NS_PER_S;
	if (watch->state != OWNER_ALIVE)
		return watch->state == OWNER_STOPPED ? SEND_DONE : SEND_UNDECIDED;
	log_error("archiving has stopped", LOG_TEXT("directory", place->view->history.name),
			  LOG_TEXT("error",
					   "another cluster with this --initial-cluster-token is archiving here: stop "
					   "it, or give this cluster another --archive-remote"));
	return SEND_FOREIGN;
}

static bool
owner_update_markers(ArchiveView *view, const Catalog *catalog, const char *target)
{
	view->rehearsal_failed = catalog_marker_ns(catalog, MARKER_REHEARSAL_FAILED, "") != 0;
	view->rehearsal_ns = Max(catalog_marker_ns(catalog, MARKER_REHEARSED, ""),
							 catalog_marker_ns(catalog, MARKER_BEGUN, ""));
	if (view->rehearsal_ns == 0)
	{
		view->rehearsal_ns = clock_os.wall_ns(&clock_os);
		if (!catalog_put_marker(catalog, MARKER_BEGUN, ""))
			return false;
	}
	/* [restore-10] Records since when the cluster has been running with a recovery target. */
	return *target == '\0' || catalog_marker_ns(catalog, MARKER_TARGET, target) != 0 ||
		   catalog_put_marker(catalog, MARKER_TARGET, target);
}

/* [archive-12]  If an older history still has a leader, the newest may be a mere copy. */
static SendResult
owner_check_rivals(Destination *place, const Catalog *catalog)
{
	ArchiveView *view = place->view;
	const CatalogHistory *successor = owner_find_successor(catalog, &view->history);
	MemberPosition own;
	SendResult result;

	place->settings->read_position(&own);
	result = owner_await_predecessor(place, catalog);
	view->is_located = result == SEND_DONE;
	view->is_superseded = successor != NULL;
	if (result != SEND_DONE)
		return result;
	if (successor != NULL || view->was_refused)
		log_error("two clusters with one --initial-cluster-token archive to this --archive-remote, "
				  "which prevents an automatic restore: stop the unwanted one, and run " CHOOSE
				  " with the directory of the other",
				  LOG_TEXT("directory", view->history.name),
				  LOG_TEXT("other-directory", successor != NULL ? successor->name : ""));
	return destination_result(
		place,
		(successor == NULL || !own.has_leader || owner_leave_refusal(place, successor->name)) &&
			owner_update_markers(view, catalog, place->settings->target));
}

static SendResult
owner_examine(Destination *place, const Catalog *catalog)
{
	ArchiveView *view = place->view;
	CatalogHistory own;
	bool exists = catalog_find(catalog, place->history_id, &own);

	/* In an emptied bucket, other members may still be writing under the previous name. */
	if (own.id != view->history.id || own.sequence > view->history.sequence ||
		(exists && own.sequence != view->history.sequence))
		*view = (ArchiveView){
			.history = own, .directory_id = view->directory_id, .pause_ns = view->pause_ns};
	view->exists = exists;
	if (!place->is_held)
		return owner_check_rivals(place, catalog);
	if (!owner_was_replaced(place, catalog))
		view->is_superseded = false;
	else if (!view->is_superseded)
	{
		view->is_superseded = true;
		log_error("another cluster has replaced this one in --archive-remote, so this member does "
				  "not campaign: to keep the other's data, stop all members and run rusdctl "
				  "set-aside on each; to keep this data, stop the other cluster and run " CHOOSE,
				  LOG_TEXT("directory", view->history.name));
	}
	return SEND_DONE;
}

SendResult
owner_locate(Destination *place)
{
	Catalog catalog;
	SendResult result =
		destination_result(place, catalog_read(&catalog, &place->storage, place->settings->token));

	if (result == SEND_DONE)
		result = owner_examine(place, &catalog);
	else
		place->view->watch.since_ns = 0;
	catalog_free(&catalog);
	return result;
}
