/*
 * etcdlog.h
 *	  Reads the log of a stopped etcd member: the entries that its database does not contain yet.
 *
 * The data of the entries stay in the log files, which are mapped until etcdlog_close().  No file
 * is changed.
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
	ETCD_ENTRY_MEMBERS /* several changes of members at one time, which no version of etcd writes */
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
	/* Index of the last entry in the log, even if entries[] leaves it out.  0: there is none. */
	uint64_t last;
	uint64_t committed; /* the commit index in the log's last hard state */
	uint64_t term;      /* the term in that hard state */
	/* The index of the newest snapshot that the log mentions, whichever member has made it. */
	uint64_t state;
	uint64_t cluster_id;
	uint64_t member_id;
	char message[200]; /* why the log cannot be read */
	/* Only etcdlog.c uses the remaining fields. */
	size_t room;
	uint32_t crc;
	bool has_crc;
	struct EtcdLogFile *files;
} EtcdLog;

/*
 * If this fails, log->message says why, and the caller need not call etcdlog_close().  If a crash
 * has cut off the last record, that is not an error.  The log then ends before that record.
 */
extern Status etcdlog_open(EtcdLog *log, const char *folder, uint64_t applied);
extern void etcdlog_close(EtcdLog *log);

/*
 * For files that are in memory: call etcdlog_begin() once, then etcdlog_take() for each file in
 * order.  A record that a crash has cut off is accepted only in the last file.
 */
extern void etcdlog_begin(EtcdLog *log, uint64_t applied);
extern Status etcdlog_take(EtcdLog *log, Bytes file, bool is_last);

#endif /* ETCDLOG_ETCDLOG_H */
