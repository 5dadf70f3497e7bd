/*
 * restore.h
 *	  Makes a member from the content of an etcd database file.
 *
 * src/include/backup/restore/restore.h
 */
#ifndef RESTORE_RESTORE_H
#define RESTORE_RESTORE_H

#include "backup/catalog/archive.h"
#include "base/format/restored.h"
#include "base/port/fs.h"
#include "bootstrap/startup/startup.h"
#include "etcdformat/bolt/read.h"
#include "storage/store/store.h"

/* What a salvage adds to a restore.  Its caller has called spill_begin(). */
typedef struct RestoreFeed RestoreFeed;
struct RestoreFeed
{
	/* If set, it replaces the file: it imports into a new store that begins with `root`. */
	Status (*fill)(RestoreFeed *self, Store *store);
	RootState root;
	uint64_t bytes;               /* about how much it and the entries add */
	uint64_t longest_entry_bytes; /* in bytes */
	/* Gets the entry after the store's applied index, or returns RUSD_END. */
	Status (*next)(RestoreFeed *self, const Store *store, const WalRecordHeader **record);
	/* If set, authentication is enabled at the end, and the only user is root with this hash. */
	const char *root_hash;
	uint64_t cluster_id; /* for the backup */
};

/* The answer that HashKV would give in a cluster with the content of the file (MAINT-31). */
typedef struct RestoredHash
{
	uint32_t hash;
	int64_t revision;
	int64_t compact_revision;
} RestoredHash;

/* How a rehearsal compares the replayed archive with a live cluster. */
typedef struct RestoreCheck
{
	/* Waits, and returns true, if the replay is to look for new parts. */
	bool (*awaits)(const Archive *archive);
	/* Gets the cluster's hash at archive->revision, if that is possible. */
	bool (*hash)(const Archive *archive, RestoredHash *hash);
} RestoreCheck;

typedef struct RestorePlan
{
	BoltFile *file;
	NodeBootstrap founding; /* ids, and the entries that add the members */
	uint64_t segment_bytes;
	/*
	 * This is added to the revision (BOOT-39).  Everything before the new revision then counts as
	 * compacted.
	 */
	uint64_t bump;
	bool skips; /* the new cluster skips revisions before it serves (store/skip.h) */
	/* The highest revision known to have been issued.  The bump and the skip begin there at least. */
	int64_t issued;
	/* The folder of etcd's log, with committed entries that are not in the file.  NULL: none. */
	const char *log_path;
	Archive *archive;          /* open, with `file` as its backup; NULL: none */
	const RestoreCheck *check; /* NULL: none */
	RestoreFeed *feed;         /* replaces the archive; NULL: none */
	/* The directory for a temporary file.  NULL: the store is built in memory. */
	const char *scratch;
	uint64_t log_applied;   /* the last entry of etcd's that the file contains */
	uint64_t log_end;       /* the last entry of etcd's Raft log */
	uint64_t log_committed; /* entries up to here are applied; later ones must not change data */
	uint64_t base_index;    /* the founding entries follow this index */
	uint32_t origin_salt;   /* distinguishes histories that begin with equal data */
	uint64_t *origin;       /* if set, receives the origin of the new member (history/identity.h) */
	/* Set by an automatic restore.  It is completed, and stored in the new member. */
	RestoredRecord *automatic;
} RestorePlan;

/*
 * Makes a member in an empty directory.  Each member that the founding entries name can be made
 * from the same file, with its own member_id.  After a crash the directory may contain an
 * incomplete member.
 */
extern Status restore_member(FileOps *fs, const RestorePlan *plan, char *message,
							 size_t message_size);

/* Builds the store with plan->feed, and writes a backup of it.  Without `output` it only builds. */
extern Status restore_backup(const RestorePlan *plan, FILE *output, int64_t *revision,
							 char *message, size_t message_size);
/* Writes a backup with its digest. */
extern Status restore_export(const Snapshot *snapshot, FILE *output);

/* Hashes the keys of a snapshot.  `revision` is as in a HashKV request, or 0 for the newest one. */
extern Status restore_hash_snapshot(const Snapshot *snapshot, int64_t revision, RestoredHash *hash);

/* As in a Range request. */
typedef struct RestoreRange
{
	Bytes key;
	Bytes range_end;
} RestoreRange;

/* Protobuf field 2, length-delimited, like RangeResponse.kvs. */
#define RESTORE_KEY_TAG 0x12

typedef struct KeyExtract
{
	const RestoreRange *ranges;
	size_t range_count;
	FILE *output;        /* receives RESTORE_KEY_TAG, a varint length and a KeyValue per key */
	int64_t revision;    /* to read at; 0 is replaced by the newest one */
	uint64_t cluster_id; /* result; 0: the file does not record it */
} KeyExtract;

/* Writes the keys of each range in ascending order.  Uses only plan->file and plan->archive. */
extern Status restore_extract(const RestorePlan *plan, KeyExtract *extract, char *message,
							  size_t message_size);

#endif /* RESTORE_RESTORE_H */
