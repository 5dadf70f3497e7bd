/*
 * upload.c
 *	  Copies a file to --archive-remote, or checks it.  Runs in a child of the archiver.
 *
 * The name of a history's directory shows its owner, so a part is uploaded without any listing.
 * Checks and backups list the top level.  Backups and occasional checks also list the directory.
 *
 * src/backend/backup/archiver/upload.c
 */
#include "rusd.h"

#include <fcntl.h>
#include <unistd.h>

#include "base/ipc/control.h"
#include "base/ipc/process.h"
#include "base/port/clock.h"
#include "base/utils/config.h"
#include "base/utils/units.h"
#include "bootstrap/datadir/datadir.h"
#include "destination_int.h"

/* With a check per minute, the directory is listed once an hour. */
#define CHECKS_PER_LISTING 60

#define ADVICE_TWO_HISTORIES                                                                       \
	"two clusters with one --initial-cluster-token archive to this --archive-remote, which "       \
	"prevents an automatic restore: stop the unwanted one, move its directory away, and remove "   \
	"any " ARCHIVE_REFUSED "ID file from the other"

typedef struct Upload
{
	DestinationVisit visit;
	RemoteState *state;
	Catalog catalog;
	CatalogHistory own;
	bool own_exists;
	char staging[PATH_MAX];
} Upload;

static SendResult
upload_failed(const Upload *upload)
{
	(void) destination_fail(&upload->visit, upload->visit.storage->message);
	return SEND_FAILED;
}

static bool
upload_file(const Upload *upload, bool replaces)
{
	return storage_put(upload->visit.storage, upload->state->directory, upload->visit.name,
					   upload->staging, replaces) != PUT_FAILED;
}

/* ---- checks ---- */

static bool
upload_find_directory(Upload *upload, uint64_t history_id)
{
	RemoteState *state = upload->state;

	if (!catalog_read(&upload->catalog, upload->visit.storage, config.initial_cluster_token))
		return false;
	upload->own_exists = catalog_find(&upload->catalog, history_id, &upload->own);
	if (!upload->own_exists || state->history_id != history_id ||
		strcmp(state->directory, upload->own.name) != 0)
		state->checks_unlisted = 0;
	state->history_id = history_id;
	memcpy(state->directory, upload->own.name, sizeof(state->directory));
	return true;
}

/* Returns the highest index of a backup that is not truncated, or 0. */
static uint64_t
upload_newest_backup(const DestinationVisit *visit)
{
	uint64_t stored_ns;

	for (uint32_t i = visit->count; i > 0; i--)
		if (visit->files[i - 1].is_backup &&
			contents_backup_time(visit, &visit->files[i - 1], &stored_ns))
			return visit->files[i - 1].last_index;
	return 0;
}

static SendResult
upload_list_directory(Upload *upload)
{
	DestinationVisit *visit = &upload->visit;

	if (upload->own_exists && !contents_read(visit))
		return SEND_FAILED;
	upload->state->has_backup = upload_newest_backup(visit) != 0;
	upload->state->was_refused = visit->has_refusal;
	return owner_compare(visit);
}

/*
 * [archive-12]  The newest history is the one that is restored.  If an older one still has a leader,
 * the newest may be a mere copy.  Returns false if that cannot be recorded.
 */
static bool
upload_check_rivals(const Upload *upload)
{
	const Catalog *catalog = &upload->catalog;
	char name[PART_NAME_BYTES];
	ControlState control;

	shm_control_read(my_shm, &control);
	upload->state->is_superseded = false;
	(void) snprintf(name, sizeof(name), ARCHIVE_REFUSED "%016" PRIx64,
					upload->visit.place->cluster_id);
	for (uint32_t i = 0; i < catalog->history_count && control.leader_id != 0; i++)
	{
		const CatalogHistory *other = &catalog->histories[i];

		if (other->id == upload->own.id || other->sequence < upload->own.sequence)
			continue;
		upload->state->is_superseded = true;
		log_error(ADVICE_TWO_HISTORIES, LOG_TEXT("directory", upload->own.name),
				  LOG_TEXT("other-directory", other->name));
		if (!storage_touch(catalog->storage, other->name, name))
			return false;
	}
	return true;
}

static bool
upload_update_markers(const Upload *upload)
{
	const Catalog *catalog = &upload->catalog;
	RemoteState *state = upload->state;
	char target[CATALOG_NAME_BYTES];
	uint64_t wall_ms = 0;

	state->rehearsal_failed = catalog_marker_ns(catalog, MARKER_REHEARSAL_FAILED, "") != 0;
	state->rehearsal_ns = Max(catalog_marker_ns(catalog, MARKER_REHEARSED, ""),
							  catalog_marker_ns(catalog, MARKER_BEGUN, ""));
	if (state->rehearsal_ns == 0)
	{
		state->rehearsal_ns = clock_os.wall_ns(&clock_os);
		if (!catalog_put_marker(catalog, MARKER_BEGUN, ""))
			return false;
	}
	/* [restore-10] Records since when the cluster has been running with a recovery target. */
	if (config.restore_to_revision == 0 && !time_parse(config.restore_to_time, &wall_ms))
		return true;
	(void) catalog_target(config.restore_to_revision, wall_ms, target);
	return catalog_marker_ns(catalog, MARKER_TARGET, target) != 0 ||
		   catalog_put_marker(catalog, MARKER_TARGET, target);
}

static SendResult
upload_check(Upload *upload)
{
	RemoteState *state = upload->state;
	SendResult result;

	if (!upload_check_rivals(upload) || !upload_update_markers(upload))
		return upload_failed(upload);
	if (state->checks_unlisted > 0 && !state->was_refused)
	{
		state->checks_unlisted--;
		return SEND_DONE;
	}
	result = upload_list_directory(upload);
	if (result != SEND_DONE)
		return result;
	if (state->was_refused)
		log_error(ADVICE_TWO_HISTORIES, LOG_TEXT("directory", upload->own.name));
	if (!state->has_backup)
		return SEND_DONE;
	if (contents_have_gap(&upload->visit))
		return SEND_GAP;
	state->checks_unlisted = CHECKS_PER_LISTING - 1;
	return SEND_DONE;
}

/* ---- backups ---- */

static SendResult
upload_backup(Upload *upload, int from, uint64_t index)
{
	DestinationVisit *visit = &upload->visit;
	SendResult result = upload_list_directory(upload);

	if (result != SEND_DONE)
		return result;
	upload->state->has_backup = true;
	if (upload_newest_backup(visit) > index || destination_has_recent_backup(visit, from, index))
		return SEND_DONE;
	if (!upload_file(upload, true))
		return upload_failed(upload);
	(void) contents_expire(visit);
	return SEND_DONE;
}

/* ---- parts ---- */

/* [archive-10]  On storage without atomic writes, an interrupted upload leaves a corrupt part. */
static SendResult
upload_part(const Upload *upload, int from)
{
	const DestinationVisit *visit = &upload->visit;
	Storage first_attempt;
	const PartHeader *own = NULL, *other = NULL;
	SendResult result = SEND_FAILED;
	int there;

	if (upload_file(upload, false))
		return SEND_DONE;
	first_attempt = *visit->storage;
	there = contents_open_part(visit, visit->name);
	if (there < 0 || !owner_map_part(there, &other) || !owner_map_part(from, &own) || own == NULL)
		(void) destination_fail(visit, first_attempt.message);
	else if (other == NULL || part_validate((Bytes){(const uint8_t *) other,
													sizeof(*other) + other->records_bytes}) != NULL)
		result = upload_file(upload, true) ? SEND_DONE : upload_failed(upload);
	else if (memcmp(own, other, sizeof(*own)) == 0)
		result = SEND_DONE;
	else
		(void) destination_fail(visit, "a different file with this name exists");
	owner_unmap_part(own);
	owner_unmap_part(other);
	if (there >= 0)
		close(there);
	return result;
}

/* ---- one file ---- */

static SendResult
upload_staged(Upload *upload, uint64_t history_id)
{
	const char *name = upload->visit.name;
	char path[PATH_MAX + QUEUE_NAME_BYTES];
	SendResult result;
	uint64_t index;
	int from;

	/* rclone would skip a missing file, and succeed. */
	(void) snprintf(path, sizeof(path), "%s/%s", upload->staging, name);
	from = open(path, O_RDONLY | O_CLOEXEC);
	if (from < 0)
	{
		(void) destination_fail(&upload->visit, strerror(errno));
		return SEND_FAILED;
	}
	if (!backup_parse(name, &index))
		result = upload_part(upload, from);
	else if (upload_find_directory(upload, history_id))
		result = upload_backup(upload, from, index);
	else
		result = upload_failed(upload);
	close(from);
	return result;
}

SendResult
upload_send(Destination *place, uint64_t history_id, const char *name, RemoteState *state)
{
	Storage storage = storage_remote(config.rclone_program, config.archive_remote);
	Upload upload = {.visit = {.place = place, .name = name, .directory = -1, .storage = &storage},
					 .state = state};
	SendResult result;

	place->directory = state->directory;
	(void) snprintf(upload.staging, sizeof(upload.staging), "%s/" ARCHIVE_FOLDER, my_folder);
	if (*name != '\0')
		result =
			state->history_id == history_id ? upload_staged(&upload, history_id) : SEND_UNDECIDED;
	else
		result = upload_find_directory(&upload, history_id) ? upload_check(&upload)
															: upload_failed(&upload);
	catalog_free(&upload.catalog);
	free(upload.visit.files);
	return result;
}
