/*
 * etcddir.c
 *	  Reads the Raft state of a stopped etcd member from its database, snapshot files and WAL.
 *
 * src/backend/etcdformat/etcddir/etcddir.c
 */
#include "rusd.h"

#include <fcntl.h>

#include "base/format/entry.h"
#include "base/port/filelock.h"
#include "base/port/fs.h"
#include "base/utils/reason.h"
#include "etcdformat/bolt/record.h"
#include "etcdformat/bolt/schema.h"
#include "etcdformat/etcddir/etcddir.h"
#include "etcdformat/etcdlog/etcdlog.h"

#define MINOR_VERSION_MIN 4
#define MINOR_VERSION_MAX 7
/* In etcdserverpb.InternalRaftRequest. */
#define FIELD_COMPACTION 7
#define FIELD_ALARM 10
#define FIELD_HEADER 100
#define FIELD_AUTH_STATUS 1013
#define FIELD_CLUSTER_MIN 1300

#define etcddir_fail(directory, ...)                                                               \
	false_because((directory)->message, sizeof((directory)->message), __VA_ARGS__)

/* ---- locks ---- */

/* etcd holds a record lock on each segment that it needs, also while it replaces its database. */
bool
etcddir_lock_segment(void *arg, int dir_fd, const char *name)
{
	struct flock lock = {.l_type = F_RDLCK, .l_whence = SEEK_SET};
	const char *dot = strrchr(name, '.');
	int file;

	(void) arg;
	if (dot == NULL || strcmp(dot, ".wal") != 0 || strcmp(name, ETCDLOG_FENCE) == 0)
		return true;
	file = openat(dir_fd, name, O_RDONLY | O_CLOEXEC | O_NONBLOCK);
	if (file < 0)
		return errno == ENOENT;
	if (fcntl(file, F_OFD_SETLK, &lock) == 0)
		return true;
	errno = errno == EACCES ? EAGAIN : errno;
	return false;
}

bool
etcddir_lock(EtcdDirectory *directory, const char *snap, const char *wal, bool is_exclusive)
{
	char database[PATH_MAX];
	const char *path = database;
	FileLock result;
	int file;

	(void) snprintf(database, sizeof(database), "%s/" ETCD_DATABASE, snap);
	result = file_lock(database, is_exclusive, is_exclusive ? ETCD_LOCK_WAIT_MS : 0, &file);
	/* A missing directory is reported when it is read. */
	if (result == FILE_LOCK_FREE && !fs_each(AT_FDCWD, wal, etcddir_lock_segment, NULL) &&
		errno != ENOENT)
	{
		result = errno == EAGAIN ? FILE_LOCK_BUSY : FILE_LOCK_UNKNOWN;
		path = wal;
	}
	if (result == FILE_LOCK_UNKNOWN)
		return etcddir_fail(directory, "%s: " FILE_LOCK_UNKNOWN_TEXT ": %s", path, strerror(errno));
	return result == FILE_LOCK_FREE ||
		   etcddir_fail(directory, "%s is in use: if etcd is running, stop it first", path);
}

/* ---- the database ---- */

/* A new or restored cluster has no version, or 3.0.0, until its leader has seen all members. */
static bool
check_etcd_version(EtcdDirectory *directory, BoltFile *file, SchemaBucket bucket, const char *key,
				   unsigned long minor_min)
{
	char text[32] = "";
	unsigned long minor;
	Bytes value;

	if (bolt_find(file, schema_bucket_names[bucket], key, &value) != RUSD_OK)
		return true;
	memcpy(text, value.data, Min(value.length, sizeof(text) - 1));
	minor = strtoul(text + 2, NULL, 10);
	if (strncmp(text, "3.", 2) == 0 &&
		(minor == 0 || (minor >= minor_min && minor <= MINOR_VERSION_MAX)))
		return true;
	return etcddir_fail(directory, "the data is from etcd %s: only 3.%d to 3.%d are supported",
						text, MINOR_VERSION_MIN, MINOR_VERSION_MAX);
}

static bool
check_etcd_versions(EtcdDirectory *directory, BoltFile *file, unsigned long minor_min)
{
	return check_etcd_version(directory, file, SCHEMA_CLUSTER, SCHEMA_CLUSTER_VERSION, minor_min) &&
		   check_etcd_version(directory, file, SCHEMA_META, SCHEMA_META_STORAGE, minor_min);
}

bool
etcddir_check_snapshot(EtcdDirectory *directory, BoltFile *file)
{
	return check_etcd_versions(directory, file, 0);
}

/* The lookups in this file take a corrupt page for a missing key. */
static bool
check_lookups(EtcdDirectory *directory, const BoltFile *file, const char *path)
{
	return file->message[0] == '\0' || etcddir_fail(directory, "%s: %s", path, file->message);
}

static bool
read_database(EtcdDirectory *directory, BoltFile *file, const char *path)
{
	BoltCursor cursor;
	Bytes value;

	if (!check_etcd_versions(directory, file, MINOR_VERSION_MIN))
		return false;
	if (bolt_find(file, schema_bucket_names[SCHEMA_META], SCHEMA_META_INDEX, &value) == RUSD_OK &&
		!schema_take_number(value, &directory->applied))
		return etcddir_fail(directory, "%s: the applied index is not a number", path);
	directory->revision = schema_newest_revision(file);
	for (Status status = bolt_first_of(&cursor, file, schema_bucket_names[SCHEMA_KEY]);
		 status == RUSD_OK; status = bolt_next(&cursor))
		directory->data_bytes += cursor.key.length + cursor.value.length;
	return check_lookups(directory, file, path);
}

/* Has this member ever belonged to the cluster? */
static bool
database_knows(BoltFile *file, uint64_t id)
{
	char key[17];
	Bytes value;

	(void) snprintf(key, sizeof(key), "%" PRIx64, id);
	return bolt_find(file, schema_bucket_names[SCHEMA_MEMBERS], key, &value) == RUSD_OK ||
		   bolt_find(file, schema_bucket_names[SCHEMA_MEMBERS_REMOVED], key, &value) == RUSD_OK;
}

/* ---- snapshot files ---- */

typedef struct SnapshotSearch
{
	uint64_t index_max;
	uint64_t index;
	char name[NAME_MAX + 1];
} SnapshotSearch;

/* The name is TERM-INDEX.snap. */
static bool
note_snapshot(void *arg, int dir_fd, const char *name)
{
	SnapshotSearch *search = arg;
	uint64_t index;

	(void) dir_fd;
	if (strlen(name) != 38 || name[16] != '-' || strcmp(name + 33, ".snap") != 0)
		return true;
	index = strtoull(name + 17, NULL, 16);
	if (index > search->index && index <= search->index_max)
	{
		search->index = index;
		(void) snprintf(search->name, sizeof(search->name), "%s", name);
	}
	return true;
}

static bool
load_snapshot_file(EtcdDirectory *directory, const char *path, uint64_t index,
				   EtcdSnapshot *snapshot)
{
	BoltFile mapped;
	bool good;

	if (bolt_map(&mapped, path) != RUSD_OK)
		return etcddir_fail(directory, "%s: %s", path, mapped.message);
	good = etcd_members_load(&directory->members, (Bytes){mapped.mapping, mapped.mapping_bytes},
							 snapshot) &&
		   snapshot->index == index;
	bolt_close(&mapped);
	return good || etcddir_fail(directory, "%s: the file is corrupt", path);
}

/*
 * Loads the newest readable snapshot that the database has reached.  A young member has none.  Sets
 * *broken to the lowest index of those that were skipped, which directory->message describes.
 */
static bool
read_snapshot(EtcdDirectory *directory, const char *snap, EtcdSnapshot *snapshot, uint64_t *broken)
{
	for (uint64_t index_max = directory->applied;; index_max = *broken - 1)
	{
		SnapshotSearch search = {.index_max = index_max};
		char path[PATH_MAX];

		v2_keys_clear(&snapshot->v2_keys);
		*snapshot = (EtcdSnapshot){.index = 0};
		directory->members.count = directory->members.removals = 0;
		if (!fs_each(AT_FDCWD, snap, note_snapshot, &search))
			return etcddir_fail(directory, "%s: %s", snap, strerror(errno));
		(void) snprintf(path, sizeof(path), "%s/%s", snap, search.name);
		if (search.index == 0 || load_snapshot_file(directory, path, search.index, snapshot))
			return true;
		*broken = search.index;
	}
}

/* ---- the WAL ---- */

static bool
read_position(EtcdDirectory *directory, const EtcdLog *log, const EtcdSnapshot *snapshot)
{
	const EtcdEntry *last = log->count > 0 ? &log->entries[log->count - 1] : NULL;
	/* A segment that begins right after the snapshot may have only a hard state. */
	uint64_t end = Max(Max(log->last, log->state), Min(log->committed, snapshot->index));

	if (log->state > directory->applied)
		return etcddir_fail(directory,
							"etcd was killed while installing a snapshot at entry %" PRIu64
							": " ETCD_RUN_AGAIN,
							log->state);
	if (Max(log->committed, directory->applied) > end)
		return etcddir_fail(directory,
							"the WAL ends after entry %" PRIu64 ", but entry %" PRIu64
							" was committed: " ETCD_RUN_AGAIN,
							end, Max(log->committed, directory->applied));
	if (log->state > snapshot->index &&
		(last == NULL || last->index < log->state || log->entries[0].index != snapshot->index + 1))
		return etcddir_fail(directory, "the snapshot file for entry %" PRIu64 " is missing",
							log->state);
	/* A snapshot from the leader replaces a conflicting Raft log, but its entries stay in the WAL. */
	if (last != NULL && last->term < snapshot->term)
		last = NULL;
	directory->cluster_id = log->cluster_id;
	directory->member_id = log->member_id;
	directory->last_term = last != NULL ? last->term : snapshot->term;
	directory->last_index = last != NULL ? last->index : snapshot->index;
	directory->term = Max(log->term, directory->last_term);
	return true;
}

static bool
is_only_voter(const EtcdDirectory *directory)
{
	const EtcdMembers *members = &directory->members;
	bool is_voter = false;

	for (uint32_t i = 0; i < members->count; i++)
	{
		if (members->members[i].is_learner)
			continue;
		if (members->members[i].id != directory->member_id)
			return false;
		is_voter = true;
	}
	return is_voter;
}

typedef struct LearnerQuery
{
	BoltFile *file;
	bool is_applied;
} LearnerQuery;

/* The database shows what --max-learners has allowed.  For later entries, assume its default of 1. */
static bool
accepts_learner(void *arg, uint64_t id, bool is_first)
{
	const LearnerQuery *query = arg;

	return database_knows(query->file, id) || (is_first && !query->is_applied);
}

static bool
read_entries(EtcdDirectory *directory, const EtcdLog *log, BoltFile *file)
{
	directory->committed = Max(log->committed, directory->applied);
	for (size_t i = 0; i < log->count && log->entries[i].index <= directory->last_index; i++)
	{
		const EtcdEntry *entry = &log->entries[i];
		LearnerQuery query = {file, entry->index <= directory->applied};

		if (entry->index > directory->applied)
			directory->data_bytes += entry->data.length;
		if (directory->pending_change != 0)
			continue;
		/* etcd does not sync its commit index, but an only voter commits all that it has logged. */
		if (is_only_voter(directory))
			directory->committed = Max(directory->committed, entry->index);
		if (entry->kind == ETCD_ENTRY_NORMAL)
			continue;
		if (entry->index > directory->committed)
			directory->pending_change = entry->index;
		else if (entry->kind != ETCD_ENTRY_MEMBER ||
				 !etcd_members_change(&directory->members, entry->data, accepts_learner, &query))
			return etcddir_fail(directory,
								"the membership change in WAL entry %" PRIu64 " is not supported",
								entry->index);
	}
	return true;
}

/* Only v3 requests have a header.  Members and health checks also log some. */
static bool
is_v3_write(Bytes request)
{
	bool has_header = false;

	for (RecordField field; record_next(&request, &field) == RUSD_OK;)
		if (field.number == FIELD_HEADER)
			has_header = true;
		else if (field.number == FIELD_COMPACTION || field.number == FIELD_ALARM ||
				 field.number == FIELD_AUTH_STATUS || field.number >= FIELD_CLUSTER_MIN)
			return false;
	return has_header;
}

static void
find_writes(EtcdDirectory *directory, const EtcdLog *log, V2Keys *keys)
{
	const char *key;

	for (size_t i = 0; i < log->count && log->entries[i].index <= directory->last_index; i++)
		if (log->entries[i].kind == ETCD_ENTRY_NORMAL)
		{
			v2_keys_apply(keys, log->entries[i].data);
			directory->has_writes |= is_v3_write(log->entries[i].data);
		}
	if ((key = v2_keys_example(keys)) != NULL)
		(void) snprintf(directory->v2_key, sizeof(directory->v2_key), "%s", key);
	directory->has_writes |= key != NULL || directory->revision > 1 || log->state > 0;
}

/* Is a CORRUPT alarm for this member ID active at the end of the Raft log? */
static bool
has_alarm_for(const EtcdDirectory *directory, const EtcdLog *log, BoltFile *file, uint64_t id)
{
	bool is_active = false;
	RecordField alarm[4];
	BoltCursor cursor;

	for (Status status = bolt_first_of(&cursor, file, schema_bucket_names[SCHEMA_ALARM]);
		 status == RUSD_OK; status = bolt_next(&cursor))
	{
		/* AlarmMember: memberID, alarm */
		(void) record_fields(cursor.key, alarm, lengthof(alarm));
		is_active |= alarm[1].value == id && alarm[2].value == ALARM_CORRUPT;
	}
	for (size_t i = 0; i < log->count && log->entries[i].index <= directory->last_index; i++)
	{
		Bytes request = log->entries[i].data;
		RecordField field;

		if (log->entries[i].kind != ETCD_ENTRY_NORMAL ||
			log->entries[i].index <= directory->applied)
			continue;
		while (record_next(&request, &field) == RUSD_OK)
		{
			if (field.number != FIELD_ALARM)
				continue;
			/* AlarmRequest: action, memberID, alarm */
			(void) record_fields(field.bytes, alarm, lengthof(alarm));
			if (alarm[1].value != ALARM_GET && alarm[2].value == id &&
				alarm[3].value == ALARM_CORRUPT)
				is_active = alarm[1].value == ALARM_ACTIVATE;
		}
	}
	return is_active;
}

/*
 * Without a snapshot, the members come from the WAL alone, so the database must know one of them.  A
 * member that was killed right after its first start has not written its database yet.
 */
static bool
wal_matches(const EtcdDirectory *directory, const EtcdSnapshot *snapshot, BoltFile *file)
{
	bool is_known = snapshot->index > 0 || directory->applied == 0;

	for (uint32_t i = 0; i < directory->members.count; i++)
		is_known |= database_knows(file, directory->members.members[i].id);
	return is_known && etcd_members_find(&directory->members, directory->member_id) != NULL;
}

static bool
read_wal(EtcdDirectory *directory, const char *wal, EtcdSnapshot *snapshot, uint64_t broken,
		 BoltFile *file)
{
	EtcdLog log;
	bool good;

	if (etcdlog_open(&log, wal, snapshot->index) != RUSD_OK)
		return etcddir_fail(directory, "WAL: %s", log.message);
	/* etcd logs a snapshot after it has written the file.  A crash before that may leave it torn. */
	good = (broken == UINT64_MAX || log.state < broken) && read_position(directory, &log, snapshot);
	good = good && read_entries(directory, &log, file);
	/* etcd names no member if it cannot tell which one differs. */
	directory->has_alarm = good && (has_alarm_for(directory, &log, file, directory->member_id) ||
									has_alarm_for(directory, &log, file, 0));
	find_writes(directory, &log, &snapshot->v2_keys);
	etcdlog_close(&log);
	if (!good || wal_matches(directory, snapshot, file))
		return good;
	return etcddir_fail(directory,
						"%s belongs to member %" PRIx64
						", which is not in this data directory's cluster: check --wal-dir, and "
						"whether the member was removed",
						wal, directory->member_id);
}

bool
etcddir_read(EtcdDirectory *directory, const char *snap, const char *wal)
{
	EtcdSnapshot snapshot = {.index = 0};
	uint64_t broken = UINT64_MAX;
	char path[PATH_MAX];
	BoltFile file;
	bool good;

	memset(directory, 0, sizeof(*directory));
	(void) snprintf(path, sizeof(path), "%s/" ETCD_DATABASE, snap);
	if (bolt_open(&file, path) != RUSD_OK)
		return etcddir_fail(directory, "%s: %s", path, file.message);
	good = read_database(directory, &file, path) &&
		   read_snapshot(directory, snap, &snapshot, &broken) &&
		   read_wal(directory, wal, &snapshot, broken, &file) &&
		   check_lookups(directory, &file, path);
	directory->snapshot_index = snapshot.index;
	v2_keys_clear(&snapshot.v2_keys);
	bolt_close(&file);
	return good;
}

bool
etcddir_check_source(EtcdDirectory *directory)
{
	return !directory->has_alarm ||
		   etcddir_fail(directory,
						"etcd has a CORRUPT alarm that concerns member %" PRIx64
						": use another member; to accept this one's data, start etcd and run "
						"etcdctl alarm disarm",
						directory->member_id);
}

bool
etcddir_check_v2(EtcdDirectory *directory)
{
	return directory->v2_key[0] == '\0' ||
		   strcmp(config.v2_deprecation, "write-only-drop-data") == 0 ||
		   etcddir_fail(directory,
						"etcd has keys of the v2 API, such as %s, which rusd does not serve: start "
						"etcd again, move their clients to the v3 API, and delete them; to give "
						"them up instead, add --v2-deprecation=write-only-drop-data, or set "
						"v2-deprecation in the configuration file if there is one",
						directory->v2_key);
}
