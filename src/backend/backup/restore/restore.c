/*
 * restore.c
 *	  Puts the content of an etcd file into a new store, and makes a member of it, a hash, or a list of
 *	  keys.
 *
 * src/backend/backup/restore/restore.c
 */
#include "rusd.h"

#include "api/services/logged.h"
#include "backup/restore/role.h"
#include "backup/restore/spill.h"
#include "base/ipc/positions.h"
#include "base/ipc/requests.h"
#include "base/ipc/slot.h"
#include "base/port/clock.h"
#include "base/port/crc32c.h"
#include "base/port/scratch.h"
#include "base/utils/log.h"
#include "base/utils/match.h"
#include "base/utils/progress.h"
#include "bootstrap/startup/memorylimit.h"
#include "bootstrap/startup/rlimits.h"
#include "etcdformat/bolt/record.h"
#include "etcdformat/bolt/schema.h"
#include "replication/raft/raft.h"
#include "restore_int.h"
#include "storage/btree/btree.h"
#include "storage/pagecache/checkpoint.h"
#include "storage/store/auth.h"
#include "storage/store/history.h"
#include "storage/store/import.h"
#include "storage/store/range.h"
#include "storage/store/restored.h"
#include "storage/store/skip.h"

/* ==== memory and store ==== */

/*
 * The most bytes of memory that one byte of the file needs.  Keys just above a kilobyte need the
 * most.  Each version of such a key takes a page, and a second page if it has a lease.  If GROWTH
 * is too high, that does no harm, because only used pages take memory.
 */
#define GROWTH 24
#define FRAMES_LEAST 8192
/*
 * The number of frames that are planned for each operation in a log of etcd.  A few are enough,
 * because most operations only write to pages that exist already.
 */
#define FRAMES_AN_OPERATION 4
/*
 * The free frames that each operation of an entry needs.  This is the most that a put with a lease
 * takes in trees of five levels (store/write/growth.c).
 */
#define FRAMES_FREE_AN_OPERATION 72
/* The most frames for kept values: 1 TiB, the normal limit of the data file. */
#define FRAMES_KEPT_MOST (UINT64_C(1) << 27)
/* The entries of a feed are not counted, and may write more than their own length. */
#define FEED_SPARE_BYTES (UINT64_C(256) << 20)
/* 64 GiB of address space, which allows transactions of over 100,000 operations. */
#define ARCHIVE_SPARE_FRAMES (UINT64_C(1) << 23)

/* If the file is damaged, this does not matter here: reading the keys will fail. */
static uint64_t
longest_record(BoltFile *file)
{
	uint64_t longest = 0;
	BoltCursor cursor;

	for (Status status = bolt_first_of(&cursor, file, schema_bucket_names[SCHEMA_KEY]);
		 status == RUSD_OK; status = bolt_next(&cursor))
		longest = Max(longest, cursor.value.length);
	return longest;
}

/*
 * Counts the frames for puts that keep the old value (ignore_value).  Such a put is short in the
 * log, but writes the whole value again.  Nobody knows yet how long that is, so each put gets room
 * for the longest value.  `longest_entry_bytes` is the length of the longest entry in the log.
 */
static uint64_t
frames_for_kept(const Restore *restore, uint64_t puts, uint64_t longest_entry_bytes)
{
	uint64_t longest;

	if (puts == 0)
		return 0;
	longest = Max(longest_entry_bytes, longest_record(restore->plan->file));
	return Min(puts * (longest / TREE_OVERFLOW_BYTES + 1), FRAMES_KEPT_MOST);
}

/* Counts the frames for all data of the file, and for all that the log may add to them. */
static uint64_t
frames_for(const Restore *restore)
{
	uint64_t bytes = restore->plan->file->bytes.length;
	uint64_t operations = 0;
	uint64_t most = 0;
	uint64_t longest = 0;
	const RestoreFeed *feed = restore->plan->feed;

	if (feed != NULL)
	{
		bytes += feed->bytes + FEED_SPARE_BYTES;
		most = feed->longest_entry_bytes / sizeof(OpHeader);
	}
	for (size_t i = 0; i < restore->log.count; i++)
	{
		Bytes request = restore->log.entries[i].data;
		uint64_t count = etcd_request_operations(request);

		bytes += request.length;
		operations += count;
		most = Max(most, count);
		longest = Max(longest, request.length);
	}
	/* Each operation in a log of etcd is taken for a put that keeps the value. */
	return bytes / PAGE_BYTES * GROWTH + operations * FRAMES_AN_OPERATION +
		   most * FRAMES_FREE_AN_OPERATION + frames_for_kept(restore, operations, longest) +
		   FRAMES_LEAST;
}

/*
 * The archived entries are not known in advance, so this reserves address space for all that the disk
 * can hold.  A machine with less of it gets fewer frames.
 */
static Status
create_archive_memory(const RestorePlan *plan, ShmLayout *layout, Shm **shm)
{
	Status status;

	layout->frame_count = Min(layout->frame_count + ARCHIVE_SPARE_FRAMES +
								  scratch_free_bytes(plan->scratch) / PAGE_BYTES,
							  FRAMES_KEPT_MOST);
	layout->frame_count = rlimits_frames(layout, FRAMES_LEAST);
	while ((status = shm_create(layout, false, shm)) != RUSD_OK &&
		   layout->frame_count / 4 >= FRAMES_LEAST)
		layout->frame_count /= 4;
	return status;
}

/* Opens etcd's log, and creates the frames for all data.  restore_finish() frees both. */
static Status
restore_begin_memory(Restore *restore)
{
	const RestorePlan *plan = restore->plan;
	ShmLayout layout = {.slot_count = PROC_ESSENTIAL_COUNT + 1,
						.wal_buffer_bytes = plan->segment_bytes,
						.wal_segment_bytes = plan->segment_bytes};
	bool may_be_large = plan->file->bytes.length > SPILL_AFTER_BYTES || plan->archive != NULL;
	Shm *shm;
	Status status;

	restore->message[0] = '\0';
	if (plan->log_path != NULL &&
		(status = etcdlog_open(&restore->log, plan->log_path, plan->log_applied)) != RUSD_OK)
		return restore_fail(restore, status, "etcd WAL: %s", restore->log.message);
	if (plan->scratch != NULL && plan->feed == NULL)
		spill_begin(plan->file->pager != NULL
						? (Bytes){0}
						: (Bytes){plan->file->mapping, plan->file->mapping_bytes});
	layout.frame_count = frames_for(restore);
	status = plan->archive != NULL ? create_archive_memory(plan, &layout, &shm)
								   : shm_create(&layout, false, &shm);
	if (status != RUSD_OK)
	{
		rlimits_explain(&layout);
		return restore_fail(restore, status, "not enough memory for the data");
	}
	restore->shm = shm;
	slot_occupy(shm, PROC_APPLIER);
	memory_limit_lend(shm);
	if (plan->scratch != NULL && !spill_frames(shm, plan->scratch) && may_be_large)
		log_warn("could not map a temporary file: all data must fit into memory",
				 LOG_TEXT("path", plan->scratch), LOG_ERRNO(errno));
	return RUSD_OK;
}

/* All pages were built in memory, so the store never has to wait for a page from a disk. */
static Status
no_wait(PageAccess *access)
{
	(void) access;
	return RUSD_DAMAGED;
}

static Status
read_compaction(const Restore *restore, const char *name, int64_t *revision)
{
	SchemaRevision found;
	Bytes value;
	Status status = bolt_find(restore->plan->file, schema_bucket_names[SCHEMA_META], name, &value);

	*revision = -1;
	if (status != RUSD_OK)
		return status == RUSD_NOT_FOUND ? RUSD_OK : status;
	if (!schema_take_revision(value, &found) || found.main >= INT64_MAX)
		return restore_fail(restore, RUSD_DAMAGED, "the value of %s is not a revision", name);
	*revision = (int64_t) found.main;
	return RUSD_OK;
}

static bool
is_filled_by_feed(const RestorePlan *plan)
{
	return plan->feed != NULL && plan->feed->fill != NULL;
}

static Status
root_of_file(const Restore *restore, RootState *root)
{
	int64_t finished;
	int64_t scheduled;
	Status status = read_compaction(restore, SCHEMA_META_FINISHED, &finished);

	if (status == RUSD_OK)
		status = read_compaction(restore, SCHEMA_META_SCHEDULED, &scheduled);
	if (status == RUSD_OK)
		*root = (RootState){.revision = Max(1, Max(finished, scheduled)),
							.compacted = Max(finished, scheduled),
							.compaction_done = finished};
	return status;
}

/* Creates the store in this shared memory.  restore_finish() frees it. */
static Status
restore_begin_store(Restore *restore, Shm *shm)
{
	PageAccess access = {
		.shm = shm, .area = shm->areas[PROC_APPLIER], .slot = PROC_APPLIER, .wait = no_wait};
	RootState root;
	Status status = RUSD_OK;

	if (is_filled_by_feed(restore->plan))
		root = restore->plan->feed->root;
	else
		status = root_of_file(restore, &root);
	if (status != RUSD_OK)
		return status;
	/*
	 * All entries count as replayed.  Compactions then skip their hashes, which nobody would read,
	 * and which take memory in proportion to the frames.
	 */
	shm->recovered->hard_state.commit_index = UINT64_MAX;
	root.keys.page = root.revisions.page = root.system.page = PAGE_NONE;
	return store_create(shm, &clock_os, access, &root, NULL, 0, -1,
						restore->plan->founding.member_id, NULL, &restore->store);
}

/*
 * Sets RUSD_LEVEL, because the import may use all kinds of entries.  An older program may not know
 * them all, and must not run the member.
 */
static Status
restore_set_level(Restore *restore)
{
	EntryLevel level = {.level = RUSD_LEVEL};
	uint64_t index = restore->index;
	Status verdict, status;

	/* The level must precede the new Raft log, which a replay may begin at a lower index. */
	restore->index = 0;
	status = restore_apply(restore, ENTRY_LEVEL, (Bytes){(const uint8_t *) &level, sizeof(level)},
						   NULL, 0, &verdict);
	restore->index = index + 1;
	return status;
}

/* Some statuses say nothing by themselves. */
static Status
explain_status(const Restore *restore, Status status)
{
	const char *scratch = restore->plan->scratch;

	if ((status == RUSD_NO_ROOM || status == RUSD_IO) && scratch != NULL)
		return restore_fail(restore, status, "could not build the store in %s: %s", scratch,
							status_text(status));
	if (status == RUSD_AGAIN || status == RUSD_END || status == RUSD_NOT_FOUND)
		return restore_fail(restore, status,
							"could not build the store: a step after entry %" PRIx64
							" has unexpectedly returned \"%s\", which is a bug in rusd",
							restore->index, status_text(status));
	return restore_fail(restore, status, "%s", status_text(status));
}

Status
restore_finish(Restore *restore, Status status)
{
	const Archive *archive = restore->plan->archive;

	if (archive != NULL && archive->backup.status != RUSD_OK)
		status = restore_fail(restore, archive->backup.status, "%s", archive->message);
	if (restore->plan->feed == NULL)
		spill_end();
	else
		spill_forget(restore->shm);
	store_destroy(restore->store);
	if (restore->shm != NULL)
		shm_destroy(restore->shm);
	etcdlog_close(&restore->log);
	if (status == RUSD_DAMAGED && restore->message[0] == '\0')
		(void) restore_fail(restore, status, "%s", restore->plan->file->message);
	return status != RUSD_OK && restore->message[0] == '\0' ? explain_status(restore, status)
															: status;
}

/* ==== users, roles and the switch of authentication ==== */

/* Applies an entry of the kind AUTH with this action. */
static Status
restore_users_change(Restore *restore, AuthAction action, int32_t option, const Bytes strings[3])
{
	EntryAuth entry = {.action = action,
					   .option = option,
					   .name_length = (uint32_t) strings[0].length,
					   .second_length = (uint32_t) strings[1].length,
					   .third_length = (uint32_t) strings[2].length};
	Status verdict;
	Status status =
		restore_apply(restore, ENTRY_AUTH, (Bytes){(const uint8_t *) &entry, sizeof(entry)},
					  strings, 3, &verdict);

	if (status != RUSD_OK)
		return status;
	/* Older versions of etcd accepted permissions for empty ranges, but the store refuses them. */
	if (verdict == RUSD_INVALID_AUTH_MANAGEMENT && action == AUTH_ROLE_PERMIT)
		log_warn("skipped a role permission with an empty key range",
				 LOG_TEXT("error", status_text(verdict)));
	else if (verdict != RUSD_OK)
		return restore_fail(restore, verdict, "%s of %.*s: %s", auth_action_name(action),
							(int) Min(strings[0].length, 100), (const char *) strings[0].data,
							status_text(verdict));
	return RUSD_OK;
}

/* The record is an authpb.Role. */
static Status
restore_users_add_role(Restore *restore, Bytes name, Bytes record)
{
	RoleReader reader = {.rest = record};
	const RolePermission *permission = &reader.permission;
	Status status = restore_users_change(restore, AUTH_ROLE_ADD, 0, (Bytes[3]){name});

	while (status == RUSD_OK && (status = role_next(&reader)) == RUSD_OK)
		status = restore_users_change(restore, AUTH_ROLE_PERMIT, permission->type,
									  (Bytes[3]){name, permission->key, permission->range_end});
	return status == RUSD_END ? RUSD_OK : status;
}

/*
 * The record is an authpb.User with the fields name, password, roles and options.  It is read
 * twice, because only a user that exists can get roles.
 */
static Status
restore_users_add_user(Restore *restore, Bytes name, Bytes record)
{
	RecordField user[5], field;
	RecordField options[2]; /* an authpb.UserAddOptions with the field no_password */
	Status status = record_fields(record, user, lengthof(user));

	if (status == RUSD_OK)
		status = record_fields(user[4].bytes, options, lengthof(options));
	if (status == RUSD_OK)
		status = restore_users_change(restore, AUTH_USER_ADD, options[1].value != 0,
									  (Bytes[3]){name, user[2].bytes});
	while (status == RUSD_OK && (status = record_next(&record, &field)) == RUSD_OK)
	{
		if (field.number == 3)
			status =
				restore_users_change(restore, AUTH_USER_GRANT, 0, (Bytes[3]){name, field.bytes});
	}
	return status == RUSD_END ? RUSD_OK : status;
}

/* Calls `add` for each record of the bucket, until one fails. */
static Status
restore_each_of(Restore *restore, SchemaBucket bucket,
				Status (*add)(Restore *restore, Bytes key, Bytes value))
{
	const char *name = schema_bucket_names[bucket];
	BoltCursor cursor;
	Status status = bolt_first_of(&cursor, restore->plan->file, name);

	while (status == RUSD_OK)
	{
		status = add(restore, cursor.key, cursor.value);
		if (status == RUSD_DAMAGED && restore->message[0] == '\0')
			return restore_fail(restore, status, "in %s, the record of %.*s is corrupt", name,
								(int) Min(cursor.key.length, 100), (const char *) cursor.key.data);
		if (status == RUSD_OK)
			status = bolt_next(&cursor);
	}
	return status == RUSD_END ? RUSD_OK : status;
}

/* The restriction log matters only to later entries of the old Raft log. */
static Status
restore_restrictions(Restore *restore)
{
	Bytes record;
	Status status;

	if (restore->plan->archive == NULL && restore->plan->feed == NULL)
		return RUSD_OK;
	status = bolt_find(restore->plan->file, schema_bucket_names[SCHEMA_META],
					   SCHEMA_META_RESTRICTIONS, &record);
	if (status != RUSD_OK)
		return status == RUSD_NOT_FOUND ? RUSD_OK : status;
	status = store_import_restrictions(restore->store, record);
	return status == RUSD_DAMAGED ? restore_fail(restore, status, "the restriction log is corrupt")
								  : status;
}

static Status
restore_users(Restore *restore)
{
	/* Roles come first, because a user can only get a role that exists. */
	Status status = restore_each_of(restore, SCHEMA_AUTH_ROLES, restore_users_add_role);
	const char *bucket;
	uint64_t revision = 1;
	bool enabled = false;
	Bytes value;

	if (status == RUSD_OK)
		status = restore_each_of(restore, SCHEMA_AUTH_USERS, restore_users_add_user);
	if (status == RUSD_OK)
		status = restore_restrictions(restore);
	if (status != RUSD_OK)
		return status;
	bucket = schema_bucket_names[SCHEMA_AUTH];
	status = bolt_find(restore->plan->file, bucket, SCHEMA_AUTH_ENABLED, &value);
	if (status == RUSD_OK)
		enabled = value.length == 1 && value.data[0] == 1;
	if (status == RUSD_OK || status == RUSD_NOT_FOUND)
		status = bolt_find(restore->plan->file, bucket, SCHEMA_AUTH_REVISION, &value);
	if (status == RUSD_OK && !schema_take_number(value, &revision))
		return restore_fail(restore, RUSD_DAMAGED, "the auth revision is not a number");
	if (status != RUSD_OK && status != RUSD_NOT_FOUND)
		return status;
	/* Before 0.22, only the restriction log shows that authentication was once on. */
	bucket = schema_bucket_names[SCHEMA_META];
	if (!enabled &&
		(bolt_find(restore->plan->file, bucket, SCHEMA_META_AUTH_OFF, &value) == RUSD_OK ||
		 bolt_find(restore->plan->file, bucket, SCHEMA_META_RESTRICTIONS, &value) == RUSD_OK))
		return store_import_auth_disabled(restore->store, revision);
	return store_import_auth(restore->store, enabled, revision);
}

/* ==== the content of the file ==== */

/*
 * The order matters.  Leases come before the keys that name them.  Alarms come before the log,
 * because an active alarm decides which entries are refused.
 */

/*
 * The record is a leasepb.Lease with the fields ID, TTL and RemainingTTL.  Fields with the number
 * SCHEMA_LEASE_OWN or a higher one are rusd's own.
 */
static Status
add_lease(Restore *restore, Bytes key, Bytes record)
{
	int64_t numbers[4] = {0};
	uint64_t own[4] = {0};
	RecordField field;
	EntryLeaseGrant grant;
	Status verdict;
	Status status;

	(void) key;
	while ((status = record_next(&record, &field)) == RUSD_OK)
	{
		if (field.number < lengthof(numbers))
			numbers[field.number] = (int64_t) field.value;
		else if (field.number - SCHEMA_LEASE_OWN < lengthof(own))
			own[field.number - SCHEMA_LEASE_OWN] = field.value;
	}
	if (status != RUSD_END)
		return restore_fail(restore, status, "a lease is corrupt");
	grant = (EntryLeaseGrant){.id = numbers[1], .ttl = numbers[2], .granted = numbers[2]};
	status = restore_apply(restore, ENTRY_LEASE_GRANT,
						   (Bytes){(const uint8_t *) &grant, sizeof(grant)}, NULL, 0, &verdict);
	if (status == RUSD_OK && verdict != RUSD_OK)
		return restore_fail(restore, verdict, "lease %" PRIx64 ": %s", (uint64_t) grant.id,
							status_text(verdict));
	if (status == RUSD_OK && numbers[3] > 0)
	{
		EntryLeaseRemaining left = {
			.id = grant.id, .granted_at = restore->index, .remaining = numbers[3]};

		status = restore_apply(restore, ENTRY_LEASE_REMAINING,
							   (Bytes){(const uint8_t *) &left, sizeof(left)}, NULL, 0, &verdict);
	}
	/* `own` has indexes of the old log, which are of use only to later entries of that log. */
	if (status == RUSD_OK && (restore->plan->archive != NULL || restore->plan->feed != NULL))
		status = store_import_lease(restore->store, &(LeaseState){.id = grant.id,
																  .granted_at = own[0],
																  .attached_at = own[1],
																  .attached_by = own[2],
																  .others_at = own[3]});
	return status;
}

/*
 * The record is an AlarmMember with the fields memberID and alarm.  etcd stores it as a key with an
 * empty value.  If the member has raised the alarm itself, the value is an EntryFull.
 */
static Status
add_alarm(Restore *restore, Bytes record, Bytes full)
{
	EntryAlarm alarm = {.action = ALARM_ACTIVATE};
	RecordField fields[3];
	Status verdict;
	Status status;

	if (full.length == sizeof(EntryFull))
		return restore_apply(restore, ENTRY_FULL, full, NULL, 0, &verdict);
	if ((status = record_fields(record, fields, lengthof(fields))) != RUSD_OK)
		return restore_fail(restore, status, "an alarm is corrupt");
	alarm.member_id = fields[1].value;
	alarm.alarm = (uint32_t) fields[2].value;
	status = restore_apply(restore, ENTRY_ALARM, (Bytes){(const uint8_t *) &alarm, sizeof(alarm)},
						   NULL, 0, &verdict);
	return status == RUSD_OK ? verdict : status;
}

/* etcd's own keys are in the same bucket. */
static Status
restore_add_budget(Restore *restore, Bytes key, Bytes entry)
{
	Status verdict;
	Status status;

	if (!bytes_have_prefix(key, SCHEMA_META_BUDGET))
		return RUSD_OK;
	if (entry.length < sizeof(EntryBudget))
		return RUSD_DAMAGED;
	status = restore_apply(restore, ENTRY_BUDGET, entry, NULL, 0, &verdict);
	if (status == RUSD_INVALID)
		return RUSD_DAMAGED;
	return status == RUSD_OK ? verdict : status;
}

/* Clients of a history that was lost before the backup may still return. */
static Status
restore_watch_floor(Restore *restore)
{
	SkipRecord record;
	Bytes value;
	Status status =
		bolt_find(restore->plan->file, schema_bucket_names[SCHEMA_META], SCHEMA_META_SKIP, &value);

	if (status != RUSD_OK)
		return status == RUSD_NOT_FOUND ? RUSD_OK : status;
	if (!skip_decode(value, &record) || record.floor > store_root(restore->store)->revision ||
		record.due_above == INT64_MAX)
		return restore_fail(restore, RUSD_DAMAGED, "the record of the revision skip is corrupt");
	return store_import_skip(restore->store, record);
}

/* Puts all of the file into the store, except the members. */
static Status
restore_file(Restore *restore)
{
	Status status = restore_each_of(restore, SCHEMA_LEASE, add_lease);

	if (status == RUSD_OK)
		status = restore_keys(restore);
	if (status == RUSD_OK)
		status = restore_watch_floor(restore);
	if (status == RUSD_OK)
		status = restore_users(restore);
	if (status == RUSD_OK)
		status = restore_each_of(restore, SCHEMA_ALARM, add_alarm);
	if (status == RUSD_OK)
		status = restore_each_of(restore, SCHEMA_META, restore_add_budget);
	/* A snapshot alone becomes an ordinary cluster, as it does in etcd. */
	if (status == RUSD_OK && (restore->plan->archive != NULL || restore->plan->feed != NULL))
		status = inherit_from_backup(restore);
	else if (status == RUSD_OK)
		status = inherit_authentication(restore);
	return status;
}

/* Puts the file or the feed into the store, and applies the entries after it. */
static Status
restore_content(Restore *restore)
{
	const RestorePlan *plan = restore->plan;
	Status status = is_filled_by_feed(plan) ? plan->feed->fill(plan->feed, restore->store)
											: restore_file(restore);
	int64_t revision;

	if (status == RUSD_OK)
		status = plan->archive != NULL || plan->feed != NULL
					 ? inherit_finish(restore, restore_replay(restore))
					 : restore_log(restore);
	if (status == RUSD_OK)
		status = store_forget_full(restore->store);
	if (status != RUSD_OK)
		return status;
	/* Raise the revision by --bump-revision, and compact everything before it (BOOT-39). */
	revision = Max(store_root(restore->store)->revision, plan->issued);
	if (restore->plan->bump == 0)
		return RUSD_OK;
	/* All later writes need revisions, too. */
	if (restore->plan->bump > (uint64_t) (INT64_MAX / 2) ||
		revision > INT64_MAX / 2 - (int64_t) restore->plan->bump)
		return restore_fail(restore, RUSD_INVALID, "the revision bump is too large");
	return store_import_compaction(restore->store, revision + (int64_t) restore->plan->bump);
}

/* ==== a member ==== */

/*
 * The log is empty and begins after the last entry that the state contains, as if another member
 * had sent the state.  So a member that joins later gets the state.  Raft does not assume that any
 * member has it already.
 */

static Status
write_checkpoint(Restore *restore, Shm *shm, FileOps *fs)
{
	ShmRequests *requests = shm->requests;
	Progress progress = progress_begin("writing the data", 0);
	Checkpointer *checkpointer;
	Status status = checkpointer_create(shm, fs, &clock_os, UINT64_MAX, UINT64_MAX, &checkpointer);

	if (status != RUSD_OK)
		return status;
	atomic_store(&requests->checkpoint_wanted, 1);
	while (status == RUSD_OK && atomic_load(&requests->checkpoint_done) == 0)
	{
		uint64_t wanted = atomic_load(&requests->root_wanted);
		uint64_t pages;
		uint64_t written;

		status = checkpointer_step(checkpointer);
		written = checkpointer_written(checkpointer, &pages);
		progress.all = pages * PAGE_BYTES;
		if (pages > 0)
		{
			progress_show(&progress, written * PAGE_BYTES);
			restore_release_frames(restore, checkpointer_next_page(checkpointer));
		}
		if (status != RUSD_AGAIN)
			continue;
		status = RUSD_OK;
		if (wanted != atomic_load(&shm->checkpoint_root->root_given))
		{
			/* Give the checkpointer the store's root, as the applier does in a running member. */
			CheckpointRoot *handed = shm->checkpoint_root;
			uint64_t position = shm->recovered->log_end;

			store_hand_over(restore->store, handed);
			handed->log_position = position;
			handed->hard_state = (HardState){.term = shm->recovered->hard_state.term,
											 .commit_index = restore->index,
											 .commit_term = BOOTSTRAP_TERM};
			handed->configuration = restore->configuration;
			handed->generation = atomic_load(&shm->root->data_generation);
			handed->log_begin =
				(LogBegin){.position = position, .index = restore->index, .term = BOOTSTRAP_TERM};
			atomic_store(&handed->root_given, wanted);
		}
	}
	progress_end(&progress);
	checkpointer_destroy(checkpointer);
	return status;
}

/*
 * The older copy of the control record describes the empty store, and the WAL cannot bring that up to
 * date.  Overwrite it, or a start would fall back to it if the newer copy became corrupt.
 */
static Status
repeat_control(FileOps *fs)
{
	ControlRecord control;
	Status status = control_read(fs, &control);

	return status == RUSD_OK ? control_write(fs, &control) : status;
}

/* Applies the entries that add the members. */
static Status
restore_found(Restore *restore)
{
	const NodeBootstrap *founding = &restore->plan->founding;
	Status status = RUSD_OK;

	for (uint32_t i = 0; i < founding->entry_count && status == RUSD_OK; i++)
	{
		const InitialEntry *entry = &founding->entries[i];
		RaftChange change = raft_change_of_entry(restore->index + 1, entry->payload.data);
		Status verdict;

		status = restore_entry(restore, entry->kind, entry->payload, &verdict);
		if (status == RUSD_OK)
			status = verdict;
		if (status == RUSD_OK)
			status = raft_configuration_change(&restore->configuration, &change);
	}
	return status == RUSD_OK ? status
							 : restore_fail(restore, status, "could not create the members: %s",
											status_text(status));
}

/*
 * Records a digest of the restored state.  Members that were restored separately from the same data
 * get the same origin [restore-1], and refuse members that were restored from other data.
 */
static Status
restore_set_origin(Restore *restore)
{
	EntryHistory entry = {.action = HISTORY_RESTORE};
	Snapshot snapshot;
	HashAll *job;
	uint32_t hash;
	Status status, verdict;

	store_import_snapshot(restore->store, &snapshot);
	status = hash_all_begin(&snapshot, &job);
	if (status != RUSD_OK)
		return status;
	hash_all_trust_frames(job);
	while ((status = hash_all_step(job, &hash)) == RUSD_AGAIN)
		continue;
	hash_all_end(job);
	if (status != RUSD_OK)
		return status;
	/* The trees do not show the Raft index, or a revision that --bump-revision has raised. */
	hash = crc32c(hash, &snapshot.root.revision, sizeof(snapshot.root.revision));
	entry.value = Max(restore->index << 32 | (hash ^ restore->plan->origin_salt), 1);
	if (restore->plan->origin != NULL)
		*restore->plan->origin = entry.value;
	return restore_apply(restore, ENTRY_HISTORY, (Bytes){(const uint8_t *) &entry, sizeof(entry)},
						 NULL, 0, &verdict);
}

/* [restore-8] The first leader chooses the revision, so that all members are restored alike. */
static Status
restore_require_skip(Restore *restore, int64_t issued)
{
	Snapshot snapshot;
	SkipRecord record;
	Status status;

	if (!restore->plan->skips)
		return RUSD_OK;
	store_import_snapshot(restore->store, &snapshot);
	status = store_read_skip(&snapshot, &record);
	record.due_above = Max(record.due_above, Max(snapshot.root.revision, issued));
	return status == RUSD_OK ? store_import_skip(restore->store, record) : status;
}

/*
 * The archive may grow between the restores of two members, so its end is no part of the origin.
 * The skip erases that difference.  A standby would keep it until its promotion [restore-15].
 */
static int64_t
restore_highest_issued(const Restore *restore)
{
	const RestorePlan *plan = restore->plan;
	bool is_standby = (store_root(restore->store)->alarms & ROOT_FOLLOWS) != 0;

	if (plan->archive == NULL || is_standby)
		return plan->issued;
	return Max(plan->issued, plan->archive->highest_revision);
}

static Status
restore_finish_compaction(Store *store)
{
	Status status = RUSD_OK;

	while (status == RUSD_OK && store_hurry_compaction(store))
		status = store_background(store, 0);
	return status;
}

/* HashKV depends on the last compaction, so the store first catches up with the cluster's. */
static Status
restore_compare(Restore *restore)
{
	const RestorePlan *plan = restore->plan;
	RestoredHash live, own;
	Snapshot snapshot;
	Status status = RUSD_OK;

	if (!plan->check->hash(plan->archive, &live))
		return RUSD_OK;
	if (live.compact_revision > store_root(restore->store)->compacted)
		status = store_import_compaction(restore->store, live.compact_revision);
	if (status == RUSD_OK)
		status = restore_finish_compaction(restore->store);
	store_import_snapshot(restore->store, &snapshot);
	if (status == RUSD_OK)
		status = restore_hash_snapshot(&snapshot, 0, &own);
	if (status != RUSD_OK)
		return status;
	if (own.compact_revision != live.compact_revision)
		log_warn(
			"the restored keys are not compared with the cluster: its hash precedes a compaction");
	else if (own.hash != live.hash)
		return restore_fail(restore, RUSD_DAMAGED,
							"the restored keys differ from the cluster's at revision %" PRId64
							": hash %" PRIu32 " instead of %" PRIu32,
							live.revision, own.hash, live.hash);
	else
		log_info("the restored keys match the cluster", LOG_INTEGER("revision", live.revision),
				 LOG_UNSIGNED("hash", own.hash));
	return RUSD_OK;
}

/* Puts members and content into a new store in this shared memory, and publishes it. */
static Status
restore_fill(Restore *restore, Shm *shm)
{
	Status status = restore_begin_store(restore, shm);

	if (status == RUSD_OK)
		status = restore_found(restore);
	if (status == RUSD_OK)
		status = restore_set_level(restore);
	if (status == RUSD_OK)
		status = restore_content(restore);
	if (status == RUSD_OK && restore->plan->check != NULL)
		status = restore_compare(restore);
	if (status == RUSD_OK)
		status = restore_finish_compaction(restore->store);
	/* Even a few uncompacted keys can have split most of the full leaves. */
	if (status == RUSD_OK)
		status = restore_defragment(restore->store);
	if (status == RUSD_OK)
		status = restore_require_skip(restore, 0);
	if (status == RUSD_OK)
		status = restore_set_origin(restore);
	if (status == RUSD_OK)
		status = restore_require_skip(restore, restore_highest_issued(restore));
	if (status == RUSD_OK)
		(void) store_publish(restore->store);
	return status;
}

static Status
restore_save_lineage(const RestorePlan *plan, FileOps *fs)
{
	Lineage lineage =
		plan->archive != NULL ? archive_lineage(plan->archive) : (Lineage){.count = 0};
	Replaced source = {.history_id = backup_meta_number(plan->file, SCHEMA_META_HISTORY, 0),
					   .up_to = {backup_meta_number(plan->file, SCHEMA_META_TERM, 0),
								 backup_meta_number(plan->file, SCHEMA_META_INDEX, 0)}};

	/* In a file that etcd has used since, the position is etcd's. */
	if (lineage.count == 0 && source.history_id != 0 && plan->log_path == NULL &&
		backup_meta_number(plan->file, SCHEMA_META_HISTORY_INDEX, 0) == source.up_to.index)
	{
		if (plan->archive != NULL && plan->archive->listed.last_index > source.up_to.index)
			source.up_to = (LogPosition){.index = plan->archive->listed.last_index};
		if (plan->archive != NULL && archive_has_target(plan->archive))
			source.revision = plan->archive->revision;
		lineage_add(&lineage, source);
	}
	return lineage.count == 0 || lineage_file_save(fs, lineage) ? RUSD_OK : RUSD_IO;
}

Status
restore_member(FileOps *fs, const RestorePlan *plan, char *message, size_t message_size)
{
	Restore restore = {
		.plan = plan, .index = plan->base_index, .message = message, .message_size = message_size};
	NodeBootstrap nobody = {.cluster_id = plan->founding.cluster_id,
							.member_id = plan->founding.member_id,
							.term = plan->founding.term};
	Status status = restore_begin_memory(&restore);

	if (status == RUSD_OK)
		status = node_start(restore.shm, fs, &nobody, message, message_size);
	if (status == RUSD_OK)
		status = restore_fill(&restore, restore.shm);
	/* RUSD_VERSION comes first: no older program may open a checkpoint that it cannot read. */
	if (status == RUSD_OK)
		status = version_file_write(fs, store_level(restore.store));
	if (status == RUSD_OK)
		status = write_checkpoint(&restore, restore.shm, fs);
	if (status == RUSD_OK)
		status = repeat_control(fs);
	if (status == RUSD_OK)
		status = restore_save_lineage(plan, fs);
	return restore_finish(&restore, status);
}

/* ==== a backup ==== */

static Status
restore_lock_down(Restore *restore, const char *root_hash)
{
	const Bytes hash = {(const uint8_t *) root_hash, strlen(root_hash)};
	Status status = restore_users_change(restore, AUTH_ROLE_ADD, 0, (Bytes[3]){auth_root});

	if (status == RUSD_OK)
		status = restore_users_change(restore, AUTH_USER_ADD, 0, (Bytes[3]){auth_root, hash});
	if (status == RUSD_OK)
		status =
			restore_users_change(restore, AUTH_USER_GRANT, 0, (Bytes[3]){auth_root, auth_root});
	/* The bumped revision is above the lost auth revision, which invalidates old JWT tokens. */
	return status == RUSD_OK ? store_import_auth(restore->store, true,
												 (uint64_t) store_root(restore->store)->revision)
							 : status;
}

Status
restore_backup(const RestorePlan *plan, FILE *output, int64_t *revision, char *message,
			   size_t message_size)
{
	Restore restore = {.plan = plan, .message = message, .message_size = message_size};
	Snapshot snapshot;
	Status status = restore_for_reading(&restore, &snapshot);

	if (status == RUSD_OK && plan->feed->root_hash != NULL)
		status = restore_lock_down(&restore, plan->feed->root_hash);
	if (status == RUSD_OK)
		status = restore_finish_compaction(restore.store);
	if (status != RUSD_OK)
		return restore_finish(&restore, status);
	(void) store_publish(restore.store);
	store_import_snapshot(restore.store, &snapshot);
	*revision = snapshot.root.revision;
	restore.shm->recovered->cluster_id = plan->feed->cluster_id;
	return restore_finish(&restore, output != NULL ? restore_export(&snapshot, output) : RUSD_OK);
}

/* ==== a hash ==== */

Status
restore_hash_snapshot(const Snapshot *snapshot, int64_t revision, RestoredHash *hash)
{
	HashKv *job;
	Status status = hash_kv_begin(snapshot, revision, false, &job);

	if (status != RUSD_OK)
		return status;
	do
		status = hash_kv_step(job, &hash->hash, &hash->compact_revision, &hash->revision);
	while (status == RUSD_AGAIN);
	hash_kv_end(job);
	return status;
}

Status
restore_for_reading(Restore *restore, Snapshot *snapshot)
{
	Status status = restore_begin_memory(restore);

	if (status == RUSD_OK)
		status = restore_begin_store(restore, restore->shm);
	if (status == RUSD_OK)
		status = restore_set_level(restore);
	if (status == RUSD_OK)
		status = restore_content(restore);
	if (status == RUSD_OK)
		store_import_snapshot(restore->store, snapshot);
	return status;
}

/* ==== a list of keys ==== */

static Status
extract_range(const Restore *restore, const Snapshot *snapshot, const KeyExtract *extract,
			  const RestoreRange *range)
{
	RangeSpec spec = {.key = range->key,
					  .range_end = range->range_end,
					  .view_main = extract->revision + 1,
					  .field_tag = RESTORE_KEY_TAG};
	RangeReader *reader;
	uint64_t left;
	Status status = range_open(snapshot, &spec, &reader);

	if (status != RUSD_OK)
		return status;
	status = range_measure(reader, &(int64_t){0}, &left, &(bool){false});
	while (status == RUSD_OK && left > 0)
	{
		uint8_t buffer[PAGE_BYTES];
		size_t got = 0;

		status = range_pull(reader, buffer, sizeof(buffer), &got);
		if (status == RUSD_OK && fwrite(buffer, 1, got, extract->output) != got)
			status = restore_fail(restore, RUSD_IO, "could not write a temporary file in %s: %s",
								  restore->plan->scratch, strerror(errno));
		left -= got;
	}
	range_close(reader);
	return status;
}

Status
restore_extract(const RestorePlan *plan, KeyExtract *extract, char *message, size_t message_size)
{
	Restore restore = {.plan = plan, .message = message, .message_size = message_size};
	Snapshot snapshot;
	Status status = restore_for_reading(&restore, &snapshot);

	if (status != RUSD_OK)
		return restore_finish(&restore, status);
	extract->cluster_id = backup_meta_number(plan->file, SCHEMA_META_CLUSTER, 0);
	if (extract->revision == 0)
		extract->revision = snapshot.root.revision;
	if (extract->revision > snapshot.root.revision || extract->revision < snapshot.root.compacted)
		status = restore_fail(&restore, RUSD_NOT_FOUND,
							  "the snapshot has only revisions %" PRId64 " to %" PRId64,
							  Max(snapshot.root.compacted, 1), snapshot.root.revision);
	for (size_t i = 0; i < extract->range_count && status == RUSD_OK; i++)
		status = extract_range(&restore, &snapshot, extract, &extract->ranges[i]);
	return restore_finish(&restore, status);
}
