/*
 * etcdlog.h
 *	  Reads the WAL of a stopped etcd member: the entries that its database does not contain yet.
 *
 * Entry data points into the WAL files, which stay mapped until etcdlog_close().  No file is
 * changed.
 *
 * src/include/etcdformat/etcdlog/etcdlog.h
 */
#ifndef ETCDLOG_ETCDLOG_H
#define ETCDLOG_ETCDLOG_H

/*
 * A directory with this name in etcd's WAL directory keeps etcd from starting: it sorts last, and
 * cannot be opened as a segment.  This reader ignores it.
 */
#define ETCDLOG_FENCE "ffffffffffffffff-0000000000000000.wal"

/* These numbers are those of raftpb.EntryType. */
typedef enum EtcdEntryKind
{
	ETCD_ENTRY_NORMAL,
	ETCD_ENTRY_MEMBER,
	ETCD_ENTRY_MEMBERS /* joint configuration changes, which no version of etcd writes */
} EtcdEntryKind;

/* raftpb.ConfChangeType */
enum
{
	ETCD_ADD_VOTER,
	ETCD_REMOVE,
	ETCD_UPDATE,
	ETCD_ADD_LEARNER
};

typedef struct EtcdEntry
{
	uint32_t kind; /* an EtcdEntryKind, or a number that a later version of etcd writes */
	uint64_t term;
	uint64_t index;
	Bytes data;
} EtcdEntry;

typedef struct EtcdLog
{
	/* Set by etcdlog_begin().  Entries up to this index are left out. */
	uint64_t applied;
	EtcdEntry *entries; /* with ascending indexes, without a gap */
	size_t count;
	/* The last index in the WAL, even if entries[] omits it, or 0. */
	uint64_t last;
	uint64_t committed; /* the commit index in the last hard state */
	uint64_t term;      /* the term in that hard state */
	/* The index of the newest Raft snapshot that the WAL mentions, from any member. */
	uint64_t state;
	uint64_t cluster_id;
	uint64_t member_id;
	char message[200]; /* why the WAL cannot be read */
	/* Private to etcdlog.c. */
	size_t capacity;
	uint32_t crc;
	bool has_crc;
	struct EtcdLogFile *files;
} EtcdLog;

/*
 * On failure, sets log->message, and etcdlog_close() is not needed.  A torn last record is not an
 * error: the WAL ends before it.
 */
extern Status etcdlog_open(EtcdLog *log, const char *wal_dir, uint64_t applied);
extern void etcdlog_close(EtcdLog *log);

/*
 * For files in memory: call etcdlog_begin() once, then etcdlog_read_segment() for each file in order.  Only
 * the last file may end with a torn record.
 */
extern void etcdlog_begin(EtcdLog *log, uint64_t applied);
extern Status etcdlog_read_segment(EtcdLog *log, Bytes file, bool is_last);

#endif /* ETCDLOG_ETCDLOG_H */
