/*
 * apply.c
 *	  Applies entries without writing a log, among them those of the log behind a file: that of a member
 *	  of etcd, or the archived log behind a backup.
 *
 * src/backend/backup/restore/apply.c
 */
#include "rusd.h"

#include "api/services/logged.h"
#include "base/port/clock.h"
#include "base/utils/instant.h"
#include "base/utils/log.h"
#include "etcdformat/bolt/schema.h"
#include "restore_int.h"
#include "storage/store/import.h"

/* ==== entries ==== */

/* Other members do not need these entries: they get the state, which already has the effects. */

Status
restore_entry(Restore *restore, uint32_t kind, Bytes payload, Status *verdict)
{
	ApplyResult result;
	uint64_t needed;
	Status status = entry_check(kind, payload.data, payload.length);

	if (status == RUSD_OK)
		status = store_pages_needed(restore->store, kind, payload.data, payload.length, &needed);
	if (status == RUSD_OK && needed > store_pages_free(restore->store))
		status = RUSD_NO_MEMORY;
	if (status == RUSD_OK)
		status = store_apply(restore->store, kind, ++restore->index, BOOTSTRAP_TERM, payload.data,
							 payload.length, &result);
	*verdict = status == RUSD_OK ? result.status : status;
	return status;
}

Status
restore_apply(Restore *restore, uint32_t kind, Bytes body, const Bytes *strings, uint32_t count,
			  Status *verdict)
{
	size_t length = sizeof(EntryHeader) + body.length;
	uint8_t *payload;
	uint8_t *end;
	Status status;

	for (uint32_t i = 0; i < count; i++)
		length += strings[i].length;
	payload = calloc(1, AlignUp(length, 8));
	if (payload == NULL)
		return RUSD_NO_MEMORY;
	end = mempcpy(payload + sizeof(EntryHeader), body.data, body.length);
	for (uint32_t i = 0; i < count; i++)
		if (strings[i].length > 0)
			end = mempcpy(end, strings[i].data, strings[i].length);
	status = restore_entry(restore, kind, (Bytes){payload, length}, verdict);
	free(payload);
	return status;
}

/* ==== the log of a member of etcd ==== */

/*
 * etcd writes its database ten times a second.  A member that was killed has the last changes only
 * in its log, and applies them when it starts again.  This file applies them too, by the store's
 * own code, so that no acknowledged write is missing.
 *
 * The caller has checked the files, and found out how far the log is committed (etcddir/README).
 * If a later entry changes data, nothing is restored, because it may be wrong to apply that change,
 * and also to leave it out.  Changes of members have no effect: the new cluster has its own.
 */

/*
 * Advice to the user if the log cannot be read.  When etcd starts, it writes everything from the
 * log into its database, and then the log is not needed.
 */
#define START_AGAIN                                                                                \
	"restart etcd on this directory, put any key, stop it with SIGTERM, and try again"

static Status
apply_request(Restore *restore, const EtcdEntry *entry)
{
	Arena arena = {0};
	TranslatedEntry logged;
	Snapshot snapshot;
	Status verdict;
	uint32_t field;
	Status status;

	store_import_snapshot(restore->store, &snapshot);
	status = etcd_request_translate(&snapshot, entry->data, &arena, &logged, &field);
	if (status == RUSD_INVALID)
		(void) restore_fail(restore, status,
							"WAL entry %" PRIu64 " is an unsupported request (field %" PRIu32
							"): " START_AGAIN,
							entry->index, field);
	/* `verdict` does not matter: what etcd refused, the store refuses again. */
	if (status == RUSD_OK && logged.kind != ENTRY_EMPTY)
		status = restore_apply(restore, logged.kind, logged.body, logged.strings,
							   lengthof(logged.strings), &verdict);
	arena_destroy(&arena);
	return status;
}

Status
restore_log(Restore *restore)
{
	const RestorePlan *plan = restore->plan;
	const EtcdLog *log = &restore->log;
	size_t applied = 0;
	Status status = RUSD_OK;

	for (size_t i = 0;
		 i < log->count && log->entries[i].index <= plan->log_end && status == RUSD_OK; i++)
	{
		const EtcdEntry *entry = &log->entries[i];

		if (entry->index <= plan->log_committed)
		{
			if (entry->kind == ETCD_ENTRY_NORMAL)
				status = apply_request(restore, entry);
			applied++;
		}
		else if (entry->kind == ETCD_ENTRY_NORMAL && etcd_request_changes_data(entry->data))
			return restore_fail(
				restore, RUSD_INVALID,
				"WAL entries from %" PRIu64
				" on may or may not be committed: restart all members, stop them with SIGTERM, and "
				"import again.  If the other members are lost, start etcd with --force-new-cluster "
				"on a copy of this directory, stop it, and import the copy",
				entry->index);
	}
	if (status == RUSD_OK && applied > 0)
		log_info("applied WAL entries missing from the database", LOG_UNSIGNED("entries", applied),
				 LOG_UNSIGNED("last-index", log->applied + applied));
	return status;
}

/* ==== the archived log ==== */

/*
 * The backup tells the last entry that it holds, so each entry is applied once.  For each lease the
 * backup also tells which entry has granted it, and which user has attached keys.  Entries of the
 * log refer to these facts.
 *
 * Each entry of the kind POINT tells which revision the store had after an earlier entry.  So the
 * replay notices if backup and parts do not belong together, and if it comes to another result than
 * the cluster did.
 */

/*
 * For restore_replay_check_point(), the replay remembers the store's revision after each of the
 * latest entries.  This is the number of these entries.
 */
#define REVISIONS_KEPT 65536
#define REPORT_INTERVAL_NS UINT64_C(5000000000)

typedef struct Replay
{
	Restore *restore;
	uint64_t first_index; /* index of the last entry that the backup holds */
	/* revisions[i % REVISIONS_KEPT] is the revision after the entry with index i. */
	int64_t revisions[REVISIONS_KEPT];
	/* A ring: the members that were removed last. */
	uint64_t removed[CONFIG_MEMBERS_MAX];
	uint64_t removed_count;
	uint64_t reported_ns;
} Replay;

/*
 * An entry of the kind POINT says which revision the old cluster had after an earlier entry.
 * Returns an error if the replay had another revision after that entry.
 */
static Status
restore_replay_check_point(const Replay *replay, const EntryPoint *point)
{
	const Restore *restore = replay->restore;
	int64_t revision = replay->revisions[point->index % REVISIONS_KEPT];

	if (point->index < replay->first_index || point->index + REVISIONS_KEPT <= restore->index ||
		point->index > restore->index || point->revision == revision)
		return RUSD_OK;
	return restore_fail(restore, RUSD_DAMAGED,
						"backup and WAL do not match: after entry %" PRIx64
						" the cluster was at revision %" PRId64 ", but replay is at %" PRId64,
						point->index, point->revision, revision);
}

/* The new cluster has its own members, version, level, login tokens and peer key. */
static bool
is_left_out(uint32_t kind)
{
	return kind == ENTRY_MEMBER || kind == ENTRY_MEMBER_ATTRIBUTES ||
		   kind == ENTRY_CLUSTER_VERSION || kind == ENTRY_LEVEL || kind == ENTRY_TOKEN ||
		   kind == ENTRY_HISTORY || kind == ENTRY_PEER_KEY;
}

/*
 * A removal of a member is left out, too.  But it has also ended what the member had said about being full,
 * and later entries were judged without that.
 */
static Status
note_removal(Replay *replay, const WalRecordHeader *record)
{
	EntryMember member;

	if (record->kind != ENTRY_MEMBER)
		return RUSD_OK;
	memcpy(&member, (const uint8_t *) (record + 1) + sizeof(EntryHeader), sizeof(member));
	if (member.action != MEMBER_REMOVE)
		return RUSD_OK;
	replay->removed[replay->removed_count++ % lengthof(replay->removed)] = member.member_id;
	return store_note_full(replay->restore->store, &(EntryFull){.member_id = member.member_id});
}

/* Did a member say that it is full, and was removed before the entry was applied? */
static bool
is_told_too_late(const Replay *replay, const WalRecordHeader *record)
{
	EntryFull full;

	if (record->kind != ENTRY_FULL)
		return false;
	memcpy(&full, (const uint8_t *) (record + 1) + sizeof(EntryHeader), sizeof(full));
	for (size_t i = 0; i < Min(replay->removed_count, lengthof(replay->removed)); i++)
		if (replay->removed[i] == full.member_id)
			return true;
	return false;
}

/* [restore-17] */
static Status
restore_replay_check_level(const Restore *restore, const WalRecordHeader *record)
{
	EntryLevel entry = {.level = 0};

	if (record->kind == ENTRY_LEVEL && record->length >= sizeof(EntryHeader) + sizeof(entry))
		memcpy(&entry, (const uint8_t *) (record + 1) + sizeof(EntryHeader), sizeof(entry));
	if (entry.level <= RUSD_LEVEL)
		return RUSD_OK;
	return restore_fail(restore, RUSD_INVALID,
						"WAL entry %" PRIx64 " raises the feature level to %" PRIu32
						": use a later version of rusd",
						record->index, entry.level);
}

static Status
restore_replay_apply(Replay *replay, const WalRecordHeader *record)
{
	Restore *restore = replay->restore;
	const uint8_t *payload = (const uint8_t *) (record + 1);
	const EntryPoint *point = (const EntryPoint *) (const void *) (payload + sizeof(EntryHeader));
	uint32_t kind =
		is_left_out(record->kind) || is_told_too_late(replay, record) ? ENTRY_EMPTY : record->kind;
	size_t length = kind == record->kind ? record->length : sizeof(EntryHeader);
	Status verdict;
	Status status = restore_replay_check_level(restore, record);
	int64_t revision;

	if (status != RUSD_OK)
		return status;
	/* If the old cluster refused this entry, the store refuses it again.  That is no failure. */
	status = restore_entry(restore, kind, (Bytes){payload, length}, &verdict);
	revision = store_root(restore->store)->revision;
	if (status == RUSD_OK)
		status = note_removal(replay, record);
	if (status != RUSD_OK)
		return restore_fail(restore, status, "could not apply WAL entry %" PRIx64 ": %s",
							record->index, status_text(status));
	inherit_from_entry(restore, record, verdict);
	replay->revisions[record->index % REVISIONS_KEPT] = revision;
	return kind == ENTRY_POINT ? restore_replay_check_point(replay, point) : RUSD_OK;
}

/* Otherwise a long log would need memory for everything that was ever written. */
static Status
remove_compacted(Store *store)
{
	Status status = RUSD_OK;

	while (status == RUSD_OK && store_has_background(store))
		status = store_background(store, 0);
	return status == RUSD_AGAIN ? RUSD_OK : status;
}

static Status
apply_feed(Replay *replay, RestoreFeed *feed)
{
	Store *store = replay->restore->store;
	const WalRecordHeader *record;
	Status status;

	while ((status = feed->next(feed, store, &record)) == RUSD_OK)
	{
		status = restore_replay_apply(replay, record);
		if (status == RUSD_OK && record->kind == ENTRY_COMPACT)
			status = remove_compacted(store);
		if (status != RUSD_OK)
			return status;
	}
	return status == RUSD_END ? RUSD_OK : status;
}

static Status
apply_archived(void *arg, const WalRecordHeader *record)
{
	Replay *replay = arg;
	const Restore *restore = replay->restore;
	Archive *archive = restore->plan->archive;
	Status status = restore_replay_apply(replay, record);

	archive->revision = store_root(restore->store)->revision;
	if (status == RUSD_OK && restore->observe != NULL)
		status = restore->observe(replay->restore, record);
	if (status == RUSD_OK && (record->kind == ENTRY_POINT ||
							  (record->kind == ENTRY_COMPACT && restore->observe == NULL)))
		status = remove_compacted(restore->store);
	if (status == RUSD_OK)
		status = restore_limit_growth(replay->restore);
	if (status != RUSD_OK || (record->kind != ENTRY_POINT && record->kind != ENTRY_COMPACT))
		return status;
	if (clock_os.monotonic_ns(&clock_os) - replay->reported_ns >= REPORT_INTERVAL_NS)
	{
		replay->reported_ns = clock_os.monotonic_ns(&clock_os);
		log_info("replaying the archived WAL",
				 LOG_UNSIGNED("entries", record->index - archive->index),
				 LOG_UNSIGNED("of", archive->listed.wal_end - archive->index),
				 LOG_INTEGER("revision", archive->revision));
	}
	return RUSD_OK;
}

/* [restore-11] */
static Status
report_early_end(const Restore *restore)
{
	const Archive *archive = restore->plan->archive;
	char text[INSTANT_TEXT_SIZE],
		what[100] = "the archive ends before the target time, at revision";
	const char *advice = "drop the target to restore everything, or use that revision";

	if (archive->target.revision != 0)
		(void) snprintf(what, sizeof(what),
						"revision %" PRId64 " cannot be restored: the archive ends at",
						archive->target.revision);
	if (archive->is_older_history ||
		archive->listed.last_index > Max(archive->listed.wal_end, archive->index))
		advice = "it resumes only with a later backup: use that revision, or drop the target to "
				 "restore the latest state";
	return restore_fail(restore, RUSD_NOT_FOUND, "%s %" PRId64 " (%s): %s", what, archive->revision,
						archive->reached_ms != 0
							? instant_format(text, archive->reached_ms / 1000 * 1000)
							: "the last backup",
						advice);
}

static Status
apply_archive(Replay *replay)
{
	const Restore *restore = replay->restore;
	const RestoreCheck *check = restore->plan->check;
	Archive *archive = restore->plan->archive;
	LogField reached = LOG_TEXT("time-reached", "that of the backup");
	Status status;

	archive->revision = store_root(restore->store)->revision;
	if (archive->target.revision != 0 && archive->revision > archive->target.revision)
		return restore_fail(restore, RUSD_NOT_FOUND,
							"revision %" PRId64
							" cannot be restored: the backup is already at %" PRId64,
							archive->target.revision, archive->revision);
	do
		status = archive_replay(archive, apply_archived, replay);
	while (status == RUSD_OK && check != NULL && check->awaits(archive) &&
		   (status = archive_list(archive)) == RUSD_OK);
	if (status == RUSD_END)
		return report_early_end(restore);
	if (status != RUSD_OK)
		return *archive->message != '\0' ? restore_fail(restore, status, "%s", archive->message)
										 : status;
	if (archive->target.revision != 0 && archive->revision != archive->target.revision)
		return restore_fail(restore, RUSD_NOT_FOUND,
							"revision %" PRId64 " cannot be restored: the WAL skips to %" PRId64,
							archive->target.revision, archive->revision);
	if (archive->reached_ms != 0)
		reached = LOG_WALL("time-reached", archive->reached_ms * 1000000);
	if (restore->observe == NULL)
		log_info("replayed the archive", LOG_INTEGER("revision", archive->revision), reached);
	return RUSD_OK;
}

Status
restore_replay(Restore *restore)
{
	static const EntryHeader nothing;
	RestoreFeed *feed = restore->plan->feed;
	Replay *replay;
	Status verdict;
	Status status;

	if (feed != NULL && feed->fill != NULL)
		restore->index = feed->root.applied_index;
	else
		restore->index = backup_meta_number(restore->plan->file, SCHEMA_META_INDEX, UINT64_MAX);
	if (restore->index == UINT64_MAX)
		return RUSD_DAMAGED;
	/*
	 * Applies an empty entry with the index of the backup's last entry.  The store then accepts the
	 * entry that follows in the archived log.
	 */
	restore->index--;
	status = restore_entry(restore, ENTRY_EMPTY,
						   (Bytes){(const uint8_t *) &nothing, sizeof(nothing)}, &verdict);
	if (status != RUSD_OK)
		return status;
	replay = calloc(1, sizeof(*replay));
	if (replay == NULL)
		return RUSD_NO_MEMORY;
	replay->restore = restore;
	replay->first_index = restore->index;
	replay->revisions[restore->index % REVISIONS_KEPT] = store_root(restore->store)->revision;
	replay->reported_ns = clock_os.monotonic_ns(&clock_os);
	if (restore->observe != NULL)
		status = restore->observe(restore, NULL);
	if (status == RUSD_OK)
		status = feed != NULL ? apply_feed(replay, feed) : apply_archive(replay);
	free(replay);
	return status;
}
