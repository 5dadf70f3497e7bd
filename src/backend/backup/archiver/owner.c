/*
 * owner.c
 *	  Decides whether --archive-dir belongs to this member's history.
 *
 * Two histories must not share a directory, because the same index stands for different entries in
 * each.  Empty marker files name the owner.  A copy of a single node has the same IDs as the
 * original, so the terms of the archived entries are compared too.
 *
 * src/backend/backup/archiver/owner.c
 */
#include "rusd.h"

#include <fcntl.h>
#include <sched.h>
#include <sys/mman.h>
#include <unistd.h>

#include "base/ipc/process.h"
#include "destination_int.h"

/* Prefixes of the marker files.  An ID of 16 hexadecimal digits follows. */
#define CLUSTER_OWNER "cluster-"
#define HISTORY_OWNER "history-"
#define MARKER_BYTES (sizeof(CLUSTER_OWNER) + 16)

#define USE_ANOTHER "keep it, and give this cluster an empty --archive-dir"
#define OTHER_CLUSTER "the directory belongs to another cluster: " USE_ANOTHER
#define OTHER_HISTORY                                                                              \
	"the directory belongs to another history of this cluster, as after a restore, "               \
	"--force-new-cluster or a copy of a data directory: " USE_ANOTHER
#define OTHER_COPY                                                                                 \
	"the directory has other entries than this member, as after a copy or rollback of a data "     \
	"directory: keep it, and give this cluster another --archive-remote"

typedef struct Markers
{
	const char *prefix;
	char own[MARKER_BYTES];
	bool has_own;
	bool has_other;
} Markers;

static SendResult
owner_failed(const DestinationVisit *visit, const char *why)
{
	(void) destination_fail(visit, why);
	return SEND_FAILED;
}

/* Leaves a file from which a restore learns that there are writes that this archive lacks. */
static SendResult
owner_refused(const DestinationVisit *visit, const char *why)
{
	char name[sizeof(ARCHIVE_REFUSED) + 16];
	int file;

	log_error("archiving has stopped", LOG_TEXT("directory", visit->place->directory),
			  LOG_TEXT("error", visit->storage != NULL ? OTHER_COPY : why));
	(void) snprintf(name, sizeof(name), ARCHIVE_REFUSED "%016" PRIx64, visit->place->cluster_id);
	if (visit->storage != NULL)
	{
		if (!storage_touch(visit->storage, visit->place->directory, name))
			(void) destination_fail(visit, visit->storage->message);
		return SEND_FOREIGN;
	}
	file = openat(visit->directory, name, O_WRONLY | O_CREAT | O_CLOEXEC, 0600);
	if (file < 0 || futimens(file, NULL) != 0)
		log_warn("could not record the refusal in the archive: a restore will not warn of it",
				 LOG_TEXT("file", name), LOG_ERRNO(errno));
	if (file >= 0)
		close(file);
	return SEND_FOREIGN;
}

/* ---- markers ---- */

static bool
note_marker(void *arg, int directory, const char *name)
{
	Markers *markers = arg;

	(void) directory;
	if (strcmp(name, markers->own) == 0)
		markers->has_own = true;
	else if (strncmp(name, markers->prefix, strlen(markers->prefix)) == 0)
		markers->has_other = true;
	return true;
}

static bool
read_markers(const DestinationVisit *visit, const char *prefix, uint64_t id, Markers *markers)
{
	*markers = (Markers){.prefix = prefix};
	(void) snprintf(markers->own, sizeof(markers->own), "%s%016" PRIx64, prefix, id);
	return fs_each(visit->directory, ".", note_marker, markers) ||
		   destination_fail(visit, "could not read the directory");
}

/* Checks again afterwards, because two clusters may start at once.  Both may then be refused. */
static SendResult
create_marker(const DestinationVisit *visit, Markers *markers, uint64_t id, const char *refusal)
{
	int file;

	if (markers->has_own)
		return SEND_DONE;
	file = openat(visit->directory, markers->own, O_RDONLY | O_CREAT | O_CLOEXEC, 0600);
	if (file < 0)
		return owner_failed(visit, strerror(errno));
	close(file);
	if (!read_markers(visit, markers->prefix, id, markers))
		return SEND_FAILED;
	return markers->has_other ? owner_refused(visit, refusal) : SEND_DONE;
}

/* ---- archived entries ---- */

void
owner_unmap_part(const PartHeader *header)
{
	if (header != NULL)
		(void) munmap((void *) (uintptr_t) header, sizeof(*header) + header->records_bytes);
}

bool
owner_map_part(int file, const PartHeader **header)
{
	struct stat st;
	void *bytes;

	*header = NULL;
	if (fstat(file, &st) != 0)
		return false;
	if (st.st_size == 0)
		return true;
	bytes = mmap(NULL, (size_t) st.st_size, PROT_READ, MAP_PRIVATE, file, 0);
	if (bytes == MAP_FAILED)
		return false;
	if (part_validate_header(bytes, (size_t) st.st_size) == NULL)
		*header = bytes;
	else
		(void) munmap(bytes, (size_t) st.st_size);
	return true;
}

static bool
part_contains(const PartHeader *part, uint64_t index)
{
	return part->first_index <= index && index <= part->last_index;
}

/* `own` is the part that is about to be copied, or NULL. */
static const char *
find_conflict(const Destination *place, const PartHeader *own, const PartHeader *other)
{
	uint64_t term = part_contains(other, place->index) ? part_term_at(other, place->index) : 0;

	if (other->cluster_id != place->cluster_id)
		return OTHER_CLUSTER;
	if ((term != 0 && term != place->term) ||
		(own != NULL &&
		 (part_contains(own, other->last_index) || part_contains(other, own->last_index)) &&
		 part_conflicts(own, other)))
		return OTHER_HISTORY;
	return NULL;
}

static SendResult
compare_part(const DestinationVisit *visit, const PartHeader *own, const ArchivedFile *other)
{
	char name[PART_NAME_BYTES];
	int file = contents_open_part(visit, archived_name(other, name));
	const PartHeader *header = NULL;
	const char *conflict;
	int error = file >= 0 && owner_map_part(file, &header) ? 0 : errno;

	if (file >= 0)
		close(file);
	else if (visit->storage != NULL)
		return owner_failed(visit, visit->storage->message);
	/* Another member may have expired it. */
	if (error != 0 && error != ENOENT)
		return owner_failed(visit, strerror(error));
	conflict = header == NULL ? NULL : find_conflict(visit->place, own, header);
	owner_unmap_part(header);
	return conflict == NULL ? SEND_DONE : owner_refused(visit, conflict);
}

/* Reads the parts that have entries in common with this member, or all if no marker vouches for them. */
static SendResult
compare_parts(const DestinationVisit *visit, const PartHeader *own, bool is_marked)
{
	uint64_t index = visit->place->index;
	SendResult result = SEND_DONE;

	for (uint32_t i = 0; i < visit->count && result == SEND_DONE; i++)
	{
		const ArchivedFile *file = &visit->files[i];

		if (!file->is_backup &&
			(!is_marked || (file->first_index <= index && index <= file->last_index) ||
			 (own != NULL && file->first_index <= own->last_index &&
			  own->first_index <= file->last_index)))
			result = compare_part(visit, own, file);
	}
	return result;
}

SendResult
owner_compare(const DestinationVisit *visit)
{
	return compare_parts(visit, NULL, true);
}

/* ---- the decision ---- */

/* Once the history is known, a read fails only while the applier is changing it. */
void
owner_read_identity(HistoryIdentity *identity)
{
	while (!identity_read(my_shm, identity))
		(void) sched_yield();
}

static SendResult
check_ownership(DestinationVisit *visit, const PartHeader *part, bool claims)
{
	const Destination *place = visit->place;
	Markers clusters, histories;
	HistoryIdentity own;
	SendResult result;
	bool is_derived;

	/* An owner creates its markers before its files, so list the files first. */
	if (!contents_read(visit) || !read_markers(visit, CLUSTER_OWNER, place->cluster_id, &clusters))
		return SEND_FAILED;
	if (clusters.has_other)
		return owner_refused(visit, OTHER_CLUSTER);
	if (place->was_claimed && !clusters.has_own && visit->count == 0)
	{
		log_error(
			"the files that this member has archived are gone: mount the directory, or create "
			"the named empty file in it to start a new archive",
			LOG_TEXT("directory", place->directory), LOG_TEXT("file", clusters.own));
		return SEND_FAILED;
	}
	place->read_identity(&own);
	if (!read_markers(visit, HISTORY_OWNER, own.history.id, &histories))
		return SEND_FAILED;
	/* The first leader of a restored cluster assigns an ID at once. */
	if (own.history.id == 0 && own.history.origin != 0)
		return SEND_UNDECIDED;
	if (own.history.id == 0 && histories.has_other)
	{
		/* Read after the directory: if this cluster had an ID by then, this member has tags [consensus-20]. */
		place->read_identity(&own);
		return term_is_tagged(own.log_term) ? SEND_UNDECIDED : owner_refused(visit, OTHER_HISTORY);
	}
	/* Only a bootstrapped cluster can have archived files before it had its ID. */
	is_derived = own.history.origin != 0 || own.history.parent != 0;
	if (histories.has_other || (is_derived && !histories.has_own && visit->count > 0))
		return owner_refused(visit, OTHER_HISTORY);
	result = compare_parts(visit, part, clusters.has_own);
	if (result == SEND_DONE && claims)
		result = create_marker(visit, &clusters, place->cluster_id, OTHER_CLUSTER);
	if (result == SEND_DONE && claims && own.history.id != 0)
		result = create_marker(visit, &histories, own.history.id, OTHER_HISTORY);
	return result;
}

SendResult
owner_check(DestinationVisit *visit)
{
	return check_ownership(visit, NULL, false);
}

SendResult
owner_claim(DestinationVisit *visit, int from)
{
	const PartHeader *part = NULL;
	uint64_t first, last;
	SendResult result;

	if (part_parse(visit->name, &first, &last) && !owner_map_part(from, &part))
		return owner_failed(visit, strerror(errno));
	result = check_ownership(visit, part, true);
	owner_unmap_part(part);
	return result;
}
