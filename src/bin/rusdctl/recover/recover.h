/*
 * recover.h
 *	  What the files of rusdctl recover share.
 *
 * Unless stated otherwise, these functions end the program on failure.
 *
 * src/bin/rusdctl/recover/recover.h
 */
#ifndef RUSDCTL_RECOVER_H
#define RUSDCTL_RECOVER_H

#include "../batch.h"
#include "../selection.h"
#include "api/rpc/wire.h"
#include "backup/restore/restore.h"
#include "etcdformat/bolt/digest.h"
#include "etcdformat/bolt/record.h"

/* A key that does not exist has only its name, and so the version 0. */
typedef RecordKeyValue KeyState;

static inline bool
key_exists(const KeyState *state)
{
	return state->version != 0;
}

/* ==== file.c ==== */

/* A sequence of KeyValue messages, framed as in KeyExtract.output. */
typedef struct KeyFile
{
	FILE *stream;
	const char *name; /* for errors */
	uint64_t unread;  /* bytes */
	uint64_t skipped; /* bytes of a header, which keyfile_rewind() passes over */
	bool is_sealed;   /* it ends with a digest */
	Digest *digest;   /* of all that is written; may be NULL */
	uint8_t *buffers[2];
	size_t record_count; /* read so far */
} KeyFile;

/* The copy lives until ctl_release(). */
extern Bytes copy_bytes(Bytes bytes);
/* Compares existence, value and lease, but not revisions. */
extern bool same_content(const KeyState *a, const KeyState *b);

extern KeyFile keyfile_temporary(void);
extern void keyfile_write(KeyFile *file, const KeyState *state);
/* Finishes any writing, and starts to read from the beginning. */
extern void keyfile_rewind(KeyFile *file);
/* Returns false at the end.  The last two results stay valid. */
extern bool keyfile_read(KeyFile *file, KeyState *state);
/* Reads a record that must exist. */
extern KeyState keyfile_expect(KeyFile *file);
extern void keyfile_close(KeyFile *file);
/* A sealed file ends with the SHA-256 of its records.  Begin it on the descriptor of an empty file. */
extern KeyFile keyfile_begin_sealed(const char *path, int descriptor);
extern void keyfile_seal(KeyFile *file);
/* Opens a sealed file for reading.  Returns false unless its digest is right. */
extern bool keyfile_open_sealed(KeyFile *file, const char *path, int descriptor);
/* Syncs a named file and its directory. */
extern void keyfile_sync(const KeyFile *file);
extern void keyfile_write_ranges(KeyFile *file, const RestoreRange *ranges, size_t count);
extern RestoreRange *keyfile_read_ranges(KeyFile *file, size_t count);
/* Reports errno. */
does_not_return extern void keyfile_fail(const KeyFile *file, const char *verb);

/* ==== sort.c ==== */

/* An external merge sort by key, which keeps the state that was added last for each key. */
typedef struct KeySort KeySort;

extern KeySort *keysort_begin(void);
extern void keysort_add(KeySort *sort, const KeyState *state);
/* Frees the sort, and returns a temporary file. */
extern KeyFile keysort_end(KeySort *sort);
/* Merges the rest of two files in key order into a temporary one.  `newer` wins for equal keys. */
extern KeyFile keyfile_merge(KeyFile *older, KeyFile *newer);

/* ==== plan.c ==== */

typedef enum Action
{
	ACTION_CREATE,
	ACTION_OVERWRITE,
	ACTION_DELETE,
	/* The remaining ones write nothing. */
	ACTION_KEEP_CHANGED,
	ACTION_KEEP_NEW,
	ACTION_SKIP_LEASED,
	ACTION_UNCHANGED,
	ACTION_COUNT
} Action;

typedef struct Step
{
	Action action;
	KeyState before; /* in the cluster */
	KeyState after;  /* has a value only if the action writes it */
} Step;

typedef struct Plan
{
	RestoreRange *ranges; /* ascending and disjoint; each is one key or one prefix */
	size_t range_count;
	const char *pattern; /* NULL: all keys of the ranges */
	bool is_undelete;    /* the source has the last values of deleted keys, not one revision */
	bool overwrites;
	bool deletes_new;
	bool is_undo;
	BatchSize batch_limit;
	const char *undo_path; /* --undo-file, unless it has proved unusable; or NULL */
	const char *point;     /* the option with the revision or the absolute time, or NULL */

	uint64_t cluster_id;
	int64_t revision;
	uint64_t source_cluster_id; /* 0: unknown */
	int64_t source_revision;
	bool lacks_deletes;       /* the source of an undelete does not cover the whole period */
	bool lacks_later_deletes; /* a rerun could not read all that followed its saved source */
	const char *saved_path;   /* of the saved source, or NULL */
	const char *unseen;       /* with lacks_deletes: names what is missing */
	bool lacks_times;         /* the cause is that times are unknown */

	/* Changes that are included although they may lie just outside the given time. */
	uint64_t approximate_changes;
	int64_t first_approximate, last_approximate; /* revisions */
	bool has_later_state; /* the source may have changes from after --to-time */

	/* Set by check_stale_values(). */
	bool is_stale_known;
	uint64_t stale_keys;

	/* Set by plan_build(). */
	KeyFile steps;       /* in key order */
	bool has_kubernetes; /* in any step */
	bool writes_kubernetes;
	uint64_t totals[ACTION_COUNT];
	uint64_t writes;
	uint64_t write_bytes;
	uint64_t transactions;
} Plan;

/* Returns the key or prefix that the user has named. */
extern Bytes selection_name(const RestoreRange *range);
extern bool selection_has(const RestoreRange *range, Bytes key);
/* Does a key of the ranges match the pattern, if there is one? */
extern bool plan_matches(const Plan *plan, Bytes key);
/* Whether the plan returns existing keys to the state at one point. */
extern bool plan_reverts(const Plan *plan);
/* Merges two files in key order.  For an undo, `source` has two states per key. */
extern void plan_build(Plan *plan, KeyFile *source, KeyFile *current);
/* These iterate after keyfile_rewind(&plan->steps).  A step is valid until the next one. */
extern bool plan_next(Plan *plan, Step *step);
extern bool plan_next_write(Plan *plan, Step *step);
/* An upper bound of what the step adds to a transaction. */
extern size_t step_bytes(const Step *step);

/* ==== advice.c ==== */

extern Selection *plan_selections(const Plan *plan);

/* These return a new line with a command (advise.h).  `added` is shell syntax. */

/* This command, with more options. */
extern const char *advise_again(const Plan *plan, const char *added);
/* Continues this run from its saved source. */
extern const char *advise_resume(const Plan *plan, const char *path);
/* Previews the rest of another run, whose options and clusters are those of `saved`. */
extern const char *advise_saved(const char *path, const Plan *saved, bool is_elsewhere);
/* The same keys from another point, and from another source unless it is kept. */
extern const char *advise_source(const Plan *plan, bool keeps_source, const char *added);
/* Previews a plan that reverts to this time, from the cluster's history. */
extern const char *advise_earlier_state(const Plan *plan, uint64_t wall_ms);
/* Previews the last values of the keys that were deleted after the source's revision. */
extern const char *advise_last_values(const Plan *plan, bool will_apply);
/* Lists the source's changes in one of the plan's ranges. */
extern const char *advise_history(const Plan *plan, size_t range, bool deletes_only);

/* These return sentences that say what each command gives up, and the commands. */
extern const char *advise_clusters(const Plan *plan, uint64_t meant_id);
extern const char *advise_backups(const Plan *plan, bool offers_archive);
extern const char *advise_state_of_source(const Plan *plan);

/* ==== undo.c ==== */

/* Ensures that the file durably records all writes of the plan.  Never changes an existing file. */
extern void undo_save(const char *path, Plan *plan);
/* Verifies the file and sets the plan's ranges and source.  The result is for plan_build(). */
extern KeyFile undo_open(const char *path, Plan *plan);

/* ==== cluster.c ==== */

typedef enum WriteResult
{
	WRITE_DONE,
	WRITE_CONFLICT,  /* a comparison has failed */
	WRITE_TOO_LARGE, /* above --max-txn-ops or --max-request-bytes */
	WRITE_UNCERTAIN, /* it may have taken effect, or may still do so */
	WRITE_NO_SPACE,  /* the store is full */
	WRITE_REFUSED,   /* another attempt would not help */
	WRITE_MISROUTED  /* another cluster has responded */
} WriteResult;

/* Sets plan->cluster_id, and plan->revision to the current one. */
extern void cluster_identify(Plan *plan);
/* For a child process, which must not use its parent's connection. */
extern void cluster_forget_connection(void);
/* Returns a temporary file with the selected keys at a revision. */
extern KeyFile cluster_copy(const Plan *plan, int64_t revision, bool is_source);
/* Revision 0 is the current one.  Returns false on failure. */
extern bool cluster_read(Bytes key, int64_t revision, KeyState *state, const char **error);
/* Sends one transaction, once.  After WRITE_UNCERTAIN, a read must succeed before the next one. */
extern WriteResult cluster_write(const Step *steps, size_t count, const char **error);
/* Returns NULL if the endpoint does not report its status, or reports no quota. */
extern const Etcdserverpb__StatusResponse *cluster_quota_status(void);
/* Returns false if the endpoint denies this user a call that needs the role root. */
extern bool cluster_allows_root_calls(void);
/* Is the endpoint rusd, which compresses values and compacts near its quota unless that is turned off? */
extern bool cluster_is_rusd(void);
/* Returns NULL unless the endpoint tells its revision at that time.  0 asks only for its settings. */
extern const Rusdpb__RevisionTimesResponse *cluster_times(uint64_t wall_ms);
/* The time at which to give up on an outage that begins now. */
extern int64_t cluster_retry_deadline(void);

/* ==== print.c ==== */

/* The five counts add up to Plan.writes. */
typedef struct Outcome
{
	uint64_t done;
	uint64_t conflicts;
	uint64_t too_large;
	uint64_t uncertain;
	uint64_t remaining;
	bool is_full;      /* the error is that the store is full */
	bool was_split;    /* the server's limits are lower than planned */
	const char *error; /* why the run has stopped early, or NULL */
} Outcome;

/* Keeps a warning for print_warnings(), so that a long plan does not push it off the screen. */
extern void defer_warning(const char *text);
extern void print_warnings(void);
/* If `will_apply` is set, print_outcome() must complete the output. */
extern void print_plan(Plan *plan, bool will_apply);
extern void print_failed_key(const char *reason, Bytes key);
extern void print_outcome(const Plan *plan, const Outcome *outcome);

/* ==== source.c ==== */

/* The source as the options name it. */
typedef struct Origin
{
	const char *snapshot;
	const char *archive; /* the directory; see also remote_archive */
	bool skips_digest;
	/* The point to recover to, or where the deletes of an undelete begin.  At most one is set. */
	int64_t revision;
	const char *time;       /* as typed */
	uint64_t wall_ms;       /* what `time` means in this run */
	int64_t until_revision; /* where the deletes of an undelete end; 0: with the source */
} Origin;

extern bool origin_has_archive(const Origin *origin);
extern bool origin_is_cluster(const Origin *origin);
/* Returns the selected keys in key order, and sets the plan's source. */
extern KeyFile origin_read(const Origin *origin, Plan *plan);
/*
 * Adds the keys that the cluster has deleted after the end of an undelete's source.  Returns false, and
 * leaves *extended unset, if there are none.
 */
extern bool add_later_deletes(Plan *plan, KeyFile *source, bool is_rerun, KeyFile *extended);
/* Is the source of an undelete from the target cluster, which has later revisions? */
extern bool source_ends_early(const Plan *plan);
/* If an undelete's source has no deletes of the period, finds out whether it ends before them. */
extern void check_later_deletes(const Origin *origin, Plan *plan);
/* Warns if keys were written between the source's revision and their delete. */
extern void check_stale_values(Plan *plan, bool will_apply);

/* ==== saved.c ==== */

/*
 * The saved source (doc/internals/formats/saved-source.md).  A process has at most one, which stays open until
 * saved_finish().  If the program fails meanwhile, its last words name the file.
 */

/*
 * Returns what an unfinished run with the same selection, source and target has saved, or NULL.
 * If that must be read again, sets the origin's time to the saved one.
 */
extern KeyFile *saved_find(Origin *origin, Plan *plan, bool will_apply);
/* Returns the named file, and sets the plan's selection and source. */
extern KeyFile *saved_open(const char *path, Plan *plan, bool will_apply);
/* Makes the keys durable, replaces an open saved source, closes `keys`, and returns the new file. */
extern KeyFile *saved_write(const Origin *origin, Plan *plan, KeyFile *keys);
/* Returns the cluster that the saved source was saved for, or else that of the plan's source. */
extern uint64_t saved_meant_cluster(const Plan *plan);
/* Has the plan options that the saved source does not record yet? */
extern bool saved_lacks_options(const Plan *plan);
/* Closes the file.  After a successful write of the plan, removes it if no run still needs it. */
extern void saved_finish(const Plan *plan, bool was_applied);

/* ==== quota.c ==== */

/* If the writes would exceed the quota, ends the program, or warns in a preview. */
extern void quota_check(Plan *plan, bool will_apply);
/* Says how to make room.  Call it only with a saved source, because it advises a compaction. */
extern const char *quota_advice(const Plan *plan, bool has_alarm);

/* ==== apply.c ==== */

/* Writes the plan, and prints the outcome. */
extern void plan_apply(Plan *plan);

#endif /* RUSDCTL_RECOVER_H */
