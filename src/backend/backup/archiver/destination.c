/*
 * destination.c
 *	  Copies staged files to the archive, or checks it.  Runs in a child of the archiver.
 *
 * A directory is listed before each copy.  Requests to a bucket cost time and money, so there only
 * checks and backups list anything, and a new part takes one run of rclone.
 *
 * src/backend/backup/archiver/destination.c
 */
#include "rusd.h"

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/port/clock.h"
#include "destination_int.h"

/* On average, a check lists this many objects: one request on S3.  Every 60th lists in any case. */
#define OBJECTS_PER_CHECK 1000
#define CHECKS_UNLISTED_MAX 59
/* A member that finds its parts stored by another one leaves most listings to that. */
#define CHECKS_UNLISTED_SHARED 4
/* A failure raises a condition until the next backup. */
#define EXPIRY_ATTEMPTS 2

static bool
destination_is_flat(const Destination *place)
{
	return !place->settings->kind->has_histories;
}

/* ---- checks ---- */

/* In archive/ itself, a file would be its own copy, and then be removed. */
static SendResult
destination_check_directory(const Destination *place)
{
	struct stat own, there;

	if (faccessat(AT_FDCWD, place->storage.path, W_OK | X_OK, AT_EACCESS) != 0 ||
		stat(place->storage.path, &there) != 0 || stat(place->settings->staging.path, &own) != 0)
		return destination_fail(place, strerror(errno));
	if (own.st_dev == there.st_dev && own.st_ino == there.st_ino)
		return destination_fail(
			place, "this is the archive staging directory: choose another --archive-dir");
	return SEND_DONE;
}

/* Lists the history's directory, and updates the view.  A copy also claims a flat archive. */
static SendResult
destination_examine(Destination *place)
{
	ArchiveView *view = place->view;
	ArchivedFiles listed = {.prefers_newest = true};
	bool is_flat = destination_is_flat(place);
	SendResult result = is_flat ? destination_check_directory(place) : SEND_DONE;

	view->checks_unlisted = 0;
	view->doubts_listed = view->doubts;
	if (result == SEND_DONE && (is_flat || view->exists))
		result =
			destination_result(place, archived_list(&place->storage, view->history.name, &listed));
	if (result == SEND_DONE && is_flat)
		result = markers_check(place, listed.count > 0, false);
	if (result == SEND_DONE)
		result = chain_examine(place, &listed);
	free(listed.files);
	if (result != SEND_DONE)
		return result;
	if (is_flat && place->file != NULL)
	{
		/* A killed copy may never be retried, and this member makes only one at a time. */
		if (listed.has_unfinished)
			(void) archived_remove_unfinished(&place->storage, "", 0);
		return markers_check(place, listed.count > 0, true);
	}
	view->was_refused = !is_flat && listed.refusal[0] != '\0';
	if (!is_flat && !view->was_refused && !view->chain.has_gap)
		view->checks_unlisted = listed.is_partial
									? CHECKS_UNLISTED_MAX
									: Min(Max(listed.count / OBJECTS_PER_CHECK,
											  place->defers ? CHECKS_UNLISTED_SHARED : 0),
										  CHECKS_UNLISTED_MAX);
	return SEND_DONE;
}

static SendResult
destination_check_chain(Destination *place)
{
	ArchiveView *view = place->view;

	if (view->checks_unlisted > 0 && !view->was_read_back)
		(void) chain_read_back(place, NULL, 0);
	view->was_read_back = false;
	if (view->checks_unlisted == 0 || view->doubts != view->doubts_listed || !view->exists ||
		!view->chain.is_own)
		return destination_examine(place);
	view->checks_unlisted--;
	return SEND_DONE;
}

/*
 * A listing can take minutes.  So the heartbeat starts before this directory is listed, and uploads
 * start before any other one is.
 */
static SendResult
destination_check(Destination *place)
{
	ArchiveView *view = place->view;
	bool was_located = view->is_located, may_judge;
	SendResult result;
	Catalog catalog;

	if (view->chain.is_own || !view->chain.was_listed)
		view->chain.scrub.credit =
			Min(view->chain.scrub.credit + place->settings->kind->scrub_bytes, SCRUB_CREDIT_MAX);
	if (destination_is_flat(place))
		return destination_examine(place);
	view->pause_ns = place->is_held ? 0 : NS_PER_S;
	if (!place->is_held && chain_is_awaited(place) && ++view->waits % CHECKS_UNLISTED_MAX != 0)
		return SEND_UNDECIDED;
	result = owner_locate(place, &catalog);
	may_judge = view->chain.is_own || catalog.history_count == 1;
	if (result == SEND_DONE && !place->is_held && (was_located || !view->exists))
		result = destination_check_chain(place);
	if (result == SEND_DONE && !place->is_held && may_judge)
		result = owner_judge(place, &catalog);
	catalog_free(&catalog);
	return result;
}

/* ---- parts ---- */

/* A listed size does not depend on the password. */
static bool
destination_is_truncated(Destination *place, const PartHeader *own)
{
	ArchivedFiles listed = {.from_index = own->last_index, .parts_max = BATCH_PARTS_MAX};
	Storage storage = place->storage;
	bool is_truncated = false;

	storage.skips_details = false;
	(void) archived_list(&storage, place->view->history.name, &listed);
	for (uint32_t i = 0; i < listed.count; i++)
		is_truncated |= !listed.files[i].is_backup &&
						listed.files[i].first_index == own->first_index &&
						listed.files[i].last_index == own->last_index &&
						listed.files[i].bytes < sizeof(*own) + own->records_bytes;
	free(listed.files);
	return is_truncated;
}

/*
 * [archive-10]  On storage without atomic writes, an interrupted upload leaves a corrupt part, which
 * is replaced.  One that this member cannot read may be intact for the others, so it stays.
 */
static SendResult
destination_settle_part(Destination *place, const ArchivedFile *part, const PartHeader *own)
{
	const char *directory = place->view->history.name;
	Chain *chain = &place->view->chain;
	char name[PART_NAME_BYTES];
	PartHeader there;
	bool is_read = chain_read_header(&place->storage, directory, part, &there);
	PutResult put = PUT_FAILED;

	if (there.magic != 0 && memcmp(own, &there, sizeof(there)) != 0)
		return owner_refuse(place, OTHER_HISTORY);
	(void) archived_name(part, name);
	if (!is_read || there.magic != 0)
		put = storage_put(&place->storage, directory, name, place->settings->staging.path, false);
	if (put == PUT_FAILED && (is_read || destination_is_truncated(place, own)))
		put = storage_put(&place->storage, directory, name, place->settings->staging.path, true);
	if (put == PUT_FAILED)
		return destination_result(place, false);
	if (is_read || put == PUT_STORED)
	{
		chain_extend(chain, own, false);
		return SEND_DONE;
	}
	if (++chain->unread_parts < UNREADABLE_AFTER_FAILURES)
		return destination_fail(
			place, "a file with this name is unreadable: check the password and permissions");
	/* The next listing reports the gap. */
	if (chain->unreadable.last_index <= chain->base.last_index)
		chain->unreadable = *part;
	place->view->doubts++;
	return SEND_DONE;
}

static PutResult
destination_put_parts(Destination *place, const ArchivedFile *parts, uint32_t count)
{
	char names[BATCH_PARTS_MAX * PART_NAME_BYTES + 1] = "", *end = names;

	for (uint32_t i = 0; i < count; i++)
	{
		end += strlen(archived_name(&parts[i], end));
		*end++ = '\n';
	}
	return storage_put(&place->storage, place->view->history.name, names,
					   place->settings->staging.path, false);
}

/*
 * Returns how many of the first parts are there already.  The put compares their sizes and checksums,
 * but a crypt remote has no checksums, so the headers are read too.
 */
static uint32_t
destination_verify_parts(Destination *place, const ArchivedFile *parts, const PartHeader *own,
						 uint32_t count, uint32_t compared)
{
	uint32_t found = chain_read_back(place, own, count);

	if (found > compared && destination_put_parts(place, parts, found) == PUT_FAILED)
		found = compared;
	for (uint32_t i = 0; i < found; i++)
		chain_extend(&place->view->chain, &own[i], true);
	place->view->was_read_back = true;
	return found;
}

/* [archive-17]  rclone would store several parts in any order, so each new one takes its own run. */
static SendResult
destination_copy_parts(Destination *place, const ArchivedFile *parts, uint32_t count)
{
	ArchiveView *view = place->view;
	Storage staging = place->settings->staging;
	PartHeader own[BATCH_PARTS_MAX];
	SendResult result = destination_is_flat(place) ? destination_examine(place) : SEND_DONE;
	uint32_t done, unread = view->chain.unread_parts;

	Assert(0 < count && count <= BATCH_PARTS_MAX);
	if (result != SEND_DONE)
		return result;
	Assert(view->chain.is_own);
	if (chain_has_forked(place))
		return owner_refuse(place, OTHER_HISTORY);
	for (uint32_t i = 0; i < count; i++)
		if (!chain_read_header(&staging, "", &parts[i], &own[i]) || own[i].magic == 0)
			return destination_fail(place, "a staged part is corrupt or unreadable");
	view->was_read_back = false;
	done = place->defers ? destination_verify_parts(place, parts, own, count, 0) : 0;
	view->is_shared = true;
	while (done < count && result == SEND_DONE)
	{
		PutResult put = destination_put_parts(place, parts + done, 1);
		uint32_t found = put == PUT_EXISTED ? destination_verify_parts(place, parts + done,
																	   own + done, count - done, 1)
											: 0;

		view->is_shared &= put == PUT_EXISTED;
		if (put == PUT_STORED)
			chain_extend(&view->chain, &own[done], false);
		else if (found == 0)
			result = destination_settle_part(place, &parts[done], &own[done]);
		done += Max(found, 1);
	}
	view->chain.unread_parts = view->chain.unread_parts != unread ? view->chain.unread_parts : 0;
	return result;
}

/* ---- backups ---- */

/*
 * Does this history have a usable backup that is later, or was stored later than half an interval
 * before this one was taken?  The current time is no reference, because copying this one may have
 * failed for days.  Files from the future, which a wrong clock has stamped, do not count.
 */
static bool
destination_has_recent_backup(const Destination *place, uint64_t taken_ns, uint64_t index)
{
	const Chain *chain = &place->view->chain;

	if (chain->base.last_index == 0 || chain->base.last_index > index)
		return chain->base.last_index != 0;
	if (chain->base.last_index < index &&
		(place->is_wanted || chain->has_gap || chain_is_long(chain, place->settings->quota_bytes)))
		return false;
	return chain->base.stored_ns > taken_ns - Min(place->settings->interval_ns / 2, taken_ns) &&
		   chain->base.stored_ns <= clock_os.wall_ns(&clock_os);
}

/*
 * [archive-11]  After forcing or a choice, the first backup must have the entries that it replaces.
 * If even the leader lacks them, the volumes were rolled back.
 */
static uint64_t
destination_first_backup_min(const Destination *place, const MemberPosition *own)
{
	const ArchiveView *view = place->view;
	uint64_t index = 0;

	for (uint32_t i = 0; i < view->lineage.count && view->is_located && !view->chain.has_backup;
		 i++)
	{
		const Replaced *entry = &view->lineage.entries[i];

		if (entry->history_id == place->history_id ||
			(entry->history_id == place->parent_id && entry->sequence == 0))
			index = Max(index, entry->up_to.index);
	}
	return own->is_leader && own->last_index < index ? Min(view->located_index, own->last_index)
													 : index;
}

/* On the data disk, the backup must also leave a reserve free. */
static bool
destination_has_space(const Destination *place, uint64_t bytes)
{
	int directory = open(place->storage.path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
	int64_t free_bytes = directory < 0 ? -1 : fs_free_bytes(directory);
	struct stat own, there;

	if (free_bytes >= 0 && fstat(directory, &there) == 0 &&
		stat(place->settings->staging.path, &own) == 0 && there.st_dev == own.st_dev)
		bytes += place->settings->reserve_bytes;
	if (directory >= 0)
		close(directory);
	return free_bytes < 0 || (uint64_t) free_bytes >= bytes;
}

/* A failure does not undo the copy.  It is retried with the next backup. */
static SendResult
destination_expire(Destination *place)
{
	const ArchiveSettings *settings = place->settings;
	ArchiveView *view = place->view;

	view->expiry_fails = !view->chain.is_locked && settings->keep > 0 && settings->interval_ns > 0;
	for (int attempt = 0; attempt < EXPIRY_ATTEMPTS && view->expiry_fails; attempt++)
		view->expiry_fails =
			!archived_expire(&place->storage, view->history.name, settings->interval_ns,
							 settings->keep, view->chain.unproven.last_index);
	if (view->expiry_fails)
		log_warn("could not remove expired archive files: allow deletions, or set --backup-keep=0",
				 LOG_TEXT("error", place->storage.message));
	return SEND_DONE;
}

/* Completes the StorageEntry that has this name. */
static bool
destination_find_staged(void *arg, const StorageEntry *entry)
{
	StorageEntry *wanted = arg;

	if (strcmp(entry->name, wanted->name) == 0)
		*wanted = (StorageEntry){wanted->name, entry->bytes, entry->stored_ns};
	return true;
}

static SendResult
destination_store_backup(Destination *place, uint64_t index)
{
	const char *directory = place->view->history.name;
	char name[PART_NAME_BYTES];
	const Chain *chain = &place->view->chain;
	MemberPosition position;
	Unpacker *unpacker = NULL;
	SendResult result;
	Storage staging = place->settings->staging;
	StorageEntry own = {.name = place->file};

	if (!storage_list(&staging, "", destination_find_staged, &own))
		return destination_fail(place, staging.message);
	if (destination_has_recent_backup(place, own.stored_ns, index))
		return place->view->expiry_fails ? destination_expire(place) : SEND_DONE;
	place->settings->read_position(&position);
	/* It is dropped once this member can take a better one. */
	place->view->pause_ns = place->settings->deposed_ns;
	if (index < destination_first_backup_min(place, &position))
		return position.applied.index < destination_first_backup_min(place, &position)
				   ? SEND_UNDECIDED
				   : SEND_DONE;
	/* If the members' passwords differ, the leader's counts, because it stores the parts. */
	if (chain->is_locked && !position.is_leader && !destination_is_flat(place))
		return destination_fail(
			place, "another member's files are unreadable: check the password and permissions");
	backup_name(name, index);
	if (strcmp(name, place->file) != 0 &&
		(unpacker = unpacker_open(staging.path, own.name, &own.bytes)) == NULL)
		return destination_fail(place, "the staged backup is corrupt or unreadable");
	if (destination_is_flat(place) && !destination_has_space(place, own.bytes))
		result = destination_fail(place, "not enough disk space for the backup");
	else if (unpacker != NULL)
		result = destination_result(place, storage_put_stream(&place->storage, directory, name,
															  own.bytes, unpacker_read, unpacker));
	else
		result = destination_result(
			place, storage_put(&place->storage, directory, name, staging.path, true) != PUT_FAILED);
	unpacker_close(unpacker);
	return result == SEND_DONE ? destination_expire(place) : result;
}

static SendResult
destination_copy_backup(Destination *place, uint64_t index)
{
	Catalog catalog = {.storage = NULL};
	SendResult result = destination_is_flat(place) ? SEND_DONE : owner_locate(place, &catalog);

	catalog_free(&catalog);
	if (result == SEND_DONE)
		result = destination_examine(place);
	return result == SEND_DONE ? destination_store_backup(place, index) : result;
}

SendResult
destination_run(Destination *place, const Job *job)
{
	if (job->kind == SEND_CHECK)
	{
		SendResult result = destination_check(place);

		return result == SEND_DONE && job->expires && !place->is_held && place->view->chain.is_own
				   ? destination_expire(place)
				   : result;
	}
	if (job->kind == SEND_PARTS)
		return destination_copy_parts(place, job->files, job->file_count);
	if (job->kind == SEND_BACKUP)
		return destination_copy_backup(place, job->files[0].last_index);
	if (catalog_put_heartbeat(&place->storage, &place->view->history,
							  catalog_heartbeat_s(place->settings->timeout_ns)))
		return SEND_DONE;
	log_warn("could not write the heartbeat to the archive",
			 LOG_TEXT("error", place->storage.message));
	return SEND_FAILED;
}
