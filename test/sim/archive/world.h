/*
 * world.h
 *	  The state of the archive simulation (doc/internals/simulator.md).
 *
 * test/sim/archive/world.h
 */
#ifndef ARCHIVE_WORLD_H
#define ARCHIVE_WORLD_H

#include <ucontext.h>

#include "../../../src/backend/backup/archiver/lanes_int.h"
#include "../exemption.h"
#include "../simrandom.h"
#include "backup/catalog/archive.h"
#include "backup/catalog/lineage.h"

#define MS UINT64_C(1000000)
#define MIB (UINT64_C(1) << 20)
#define SITES 3
#define SITE_MEMBERS 3
#define WRITES_MAX 256
#define ENTRIES_MAX 2048
#define OBJECTS_MAX 1024
/* A seed that comes this close to either limit fails, and needs the rest to end its step. */
#define LIMIT_MARGIN 128
#define HISTORIES_MAX 64
#define QUOTA_BYTES (128 * MIB)
/* Offsets in the name of a directory. */
#define TOKEN_AT 9
#define HISTORY_AT 26

/* The content of a store is the set of writes that it has applied. */
typedef struct Writes
{
	uint64_t words[WRITES_MAX / 64];
} Writes;

static inline Writes
writes_with(Writes a, Writes b)
{
	for (size_t i = 0; i < lengthof(a.words); i++)
		a.words[i] |= b.words[i];
	return a;
}

static inline Writes
writes_without(Writes a, Writes b)
{
	for (size_t i = 0; i < lengthof(a.words); i++)
		a.words[i] &= ~b.words[i];
	return a;
}

static inline bool
writes_cover(Writes all, Writes some)
{
	return memcmp(writes_with(all, some).words, all.words, sizeof(all)) == 0;
}

typedef struct LogEntry
{
	uint64_t term;
	uint32_t kind;
	uint8_t write;   /* of a put */
	bool ends_part;  /* of a point */
	uint64_t weight; /* the size that it stands for */
	uint64_t wall_ms;
	int64_t revision;
	Writes state; /* after it */
} LogEntry;

typedef struct Object
{
	char directory[48];
	char name[CATALOG_NAME_BYTES];
	Bytes content;
	uint64_t weight;
	uint64_t history_id;  /* of the member whose command has copied it */
	uint64_t first_index; /* of a part */
	uint64_t last_index;
	uint64_t stored_ns;
	bool is_damaged;
	Writes state; /* after its last entry */
} Object;

/* The bucket, or a staging directory. */
typedef struct Objects
{
	char path[8]; /* first, so that a Storage's path leads back here */
	uint32_t count;
	Object *items;
} Objects;

typedef enum Weather
{
	BUCKET_GOOD,
	BUCKET_SLOW,
	BUCKET_FLAKY,
	BUCKET_DOWN,
	BUCKET_HANGS,
	BUCKET_KEEPS, /* it refuses deletions */
	WEATHER_COUNT
} Weather;

typedef struct Member Member;
typedef struct Site Site;

/* A child process, as a coroutine that yields in each request to the bucket. */
typedef struct Task
{
	ucontext_t context;
	void (*body)(struct Task *task);
	void *stack;
	bool is_alive, is_killed;
	uint64_t wake_ns;
	Member *member;
	Job job;
	Destination place;
	ArchiveView view;
	SendResult result;
} Task;

/* What survives a crash. */
typedef struct Volume
{
	uint64_t last_index; /* committed */
	uint64_t tail;       /* further entries, of a leader that has crashed */
	Objects staging;
	uint64_t first_index; /* in its WAL, after a Raft snapshot */
	uint64_t next_index, done_index;
	uint64_t backup_ns;
	uint64_t claimed;
	char claimed_prefix[CATALOG_NAME_BYTES]; /* under which its command has copied a backup */
	bool has_sent_part;
	Lineage lineage;
} Volume;

typedef enum Mistake
{
	MISTAKE_NONE,
	MISTAKE_TOKEN,
	MISTAKE_PATH,
	MISTAKE_NO_ARCHIVE,
	MISTAKE_COUNT
} Mistake;

struct Member
{
	Site *site;
	Volume volume;
	Mistake mistake; /* in its flags */
	bool is_up;
	bool backup_has_failed; /* the last one did not fit */
	bool is_overdue;        /* see parts_coalesce() */
	bool is_old;            /* its command gets names without a prefix, as before level 21 */
	uint64_t prefix_index;  /* see archiver.c */
	uint64_t ok_ns;         /* since when it has had no condition, and a responding bucket */
	uint64_t proven_index;  /* its last archived entry that was restored after a loss */
	bool saw_whole;         /* the archive had no gap when its last check began */
	uint64_t started_ns, stop_ns, wake_ns;
	uint64_t located_ns; /* since when it may use its directory, or 0 */
	uint64_t idle_ns;    /* History.active_ns at its start */
	Writes archived_at_start;
	Archiver archiver;
	ArchiveStatus status;
	Task tasks[LANE_COUNT];
};

/* Raft is reduced to one committed log, which a majority extends. */
typedef struct Cluster
{
	uint64_t id; /* 0: the site has no data */
	RootHistory history;
	uint32_t size;
	uint64_t term, last_index;
	LogEntry *log;
} Cluster;

struct Site
{
	Cluster cluster;
	const char *token;
	Member members[SITE_MEMBERS];
	Member *leader;
	uint64_t led_ns, part_ns;
	uint64_t hindered_ns; /* when its leader could last not check the bucket */
	uint32_t requests;
	Task seed; /* an automatic restore */
	RestoreTarget target;
	char advice[CATALOG_NAME_BYTES]; /* the directory that a message has said to choose */
};

/* What the checks know about a history. */
typedef struct History
{
	uint64_t parent, cluster_id;
	Writes origin, latest;
	int64_t origin_revision;
	uint64_t further_index; /* of the last entry that an archiver has asked for */
	/* For each token: its directory's first upload, and its last file, marker or choice. */
	uint64_t began_ns[2], stored_ns[2];
	uint64_t opened_ns[2]; /* when a member or a choice last created a directory */
	uint64_t watched_ns[2],
		chosen_at_ns[2]; /* it has run for a whole check since; its last choice */
	uint64_t named;      /* a bit for each history that its restore has passed over */
	uint64_t escaped_ns; /* when it last had a leader with wrong flags */
	bool has_joiners;    /* after an automatic restore; they cannot store the record */
	bool is_recorded;    /* by its first member */
	bool has_branches;   /* its volumes were rolled back at some time */
	bool lost_choice;
	bool is_rolled_back;  /* and not chosen since */
	uint64_t restored_ns; /* from its parent's directory, or 0 */
	uint64_t active_ns;   /* when it could last have archived */
	uint64_t chosen_ns;
	uint64_t promised_ns; /* when a member first reported a revision as archived */
	char promised_in[CATALOG_NAME_BYTES];
	uint64_t promised_index;
	Writes promised;
	bool needs_check;
} History;

typedef struct Write
{
	uint64_t history_id;
	int64_t revision;
	uint64_t wall_ms;
	Writes state; /* after it */
} Write;

typedef struct Restored
{
	Status status;
	Writes state;
	int64_t revision;
	uint64_t history_id;
	Lineage lineage;
	int64_t highest_revision;
	ArchiveQuestion question;
	uint64_t own_id; /* the token's only current history, or 0 */
	char message[ARCHIVE_MESSAGE_BYTES];
} Restored;

typedef struct World
{
	uint64_t seed;
	SimRandom random;
	uint64_t now_ns;
	bool has_failed;
	ArchiveSettings settings;
	bool has_command; /* --archive-command, and not --archive-remote */
	uint64_t volume_bytes;
	uint32_t write_percent, heavy_percent, writes;

	Write written[WRITES_MAX];
	bool has_untimed_write; /* its leader has logged no point after it, or was rolled back */
	bool may_need_choice;   /* clusters have overlapped, or archived writes were left behind */

	Objects bucket;
	Objects elsewhere;      /* the path that a member has by mistake */
	uint64_t uploads;       /* of files, so far */
	uint64_t bucket_bytes;  /* its capacity */
	uint64_t resolution_ns; /* of its times */
	SimRandom copy_random;  /* for checks, which must not change the run */
	Weather weather;
	uint64_t weather_ns;
	bool has_lost;    /* or damaged objects, which members may not have noticed */
	uint64_t lost_ns; /* when it last has */
	bool needs_check;

	Site sites[SITES];
	History histories[HISTORIES_MAX];
	uint64_t history_count;
	Writes given_up;
	Task *task; /* the running one */
} World;

extern World world;
extern const char *const tokens[2];

static inline uint64_t
below(uint64_t limit)
{
	return sim_below(&world.random, limit);
}

static inline bool
percent(unsigned chance)
{
	return sim_percent(&world.random, chance);
}

static inline uint64_t
check_period_ns(void)
{
	return 12 * world.settings.timeout_ns + 3 * NS_PER_S;
}

/* main.c */
extern void trace(const char *format, ...) printf_like(1, 2);
extern void violation(const char *rule, const char *format, ...) printf_like(2, 3);
/* The memory lasts until the end of the seed. */
extern void *seed_allocate(size_t bytes);

/* bucket.c */
extern void task_start(Task *task, void (*body)(Task *task));
extern void task_resume(Task *task);
extern void task_kill(Task *task);
/* Returns false if the task has been killed.  Outside a task, no time passes. */
extern bool task_sleep(uint64_t ns);
extern uint64_t objects_weight(const Objects *objects);
extern Storage objects_storage(Objects *objects);
extern Objects objects_copy(const Objects *objects);
extern Object *objects_find(const Objects *objects, const char *directory, const char *name);
extern void objects_put(Objects *objects, const char *directory, Object object);
extern void objects_remove(Objects *objects, Object *object);
/* Empties or truncates it, or changes a byte. */
extern void objects_damage(Object *object);
/* The manual's --archive-command, which keeps a file that exists. */
extern bool objects_run_command(const Objects *staging, const Job *job);
/* As after a copy in some order, or the return of one directory from other storage. */
extern void objects_renew_times(Objects *objects, SimRandom *random);

/* files.c */
extern Object file_part(const Cluster *cluster, uint64_t first, uint64_t last);
extern Object file_backup(const Cluster *cluster, uint64_t index);
/* If `promise` is set, the replay must pass through that state.  `snapshot` may be NULL too. */
extern Restored files_restore(Catalog *catalog, RestoreTarget target, ArchivePurpose purpose,
							  const History *promise, const Object *snapshot);
/* Outside a task.  Without a token, it finds one as rusdctl does. */
extern Restored files_restore_from(Objects *objects, const char *token, RestoreTarget target,
								   ArchivePurpose purpose, const Object *snapshot);

/* site.c */
extern void site_found(Site *site, uint32_t size, const Restored *from);
extern void site_force(Site *site, const Member *survivor);
extern void site_destroy(Site *site);
extern void site_write(Site *site);
extern void member_start(Member *member);
extern void member_stop(Member *member);
extern void member_crash(Member *member);
/* An empty member takes its place.  The site has a leader. */
extern void member_replace(Member *member);
extern void world_run(uint64_t seconds);

/* checks.c */
extern bool has_token(const char *directory, const char *token);
extern uint64_t directory_history(const char *directory);
extern uint64_t object_history(const Object *object);
/* The last entry up to which intact parts follow `index` in a history, or else in a directory. */
extern uint64_t parts_reach(uint64_t history_id, const char *directory, uint64_t index);
/* 0 and NULL stand for any history and token. */
extern bool has_files(uint64_t history_id, const char *token);
extern bool has_backup(uint64_t history_id, const char *token);
/* The writes in the directories of a history, or else of a token. */
extern Writes archived_writes(uint64_t history_id, const char *token);
/* The same, in directories with this token and history that have a backup. */
extern Writes backed_up_writes(const char *directory);
extern bool has_promise(const char *token);
extern bool descends_from(uint64_t id, uint64_t ancestor);
extern void check_member(Member *member, ArchiveHold previous);
/* Do a backup and intact parts reach all that has left the member's queue? */
extern bool is_whole(const Member *member);
/* The result of a check has made the member ask for a backup. */
extern void check_repair(const Member *member);
extern uint64_t check_round_ns(const Member *member);
extern void check_election(const Site *site);
extern void check_no_owner(const Site *site, uint64_t watched_ns);
extern void check_copy(const char *token, RestoreTarget target, ArchivePurpose purpose,
					   const Restored *original);
extern void check_bucket(void);

/* command.c */
extern void command_begin(void);
/* Later checks restore it together with the archive. */
extern void command_save_snapshot(const Member *member);
/* Restores the last one together with the archive. */
extern Restored command_restore_snapshot(RestoreTarget target);
extern void command_check(void);

/* oracle.c */
extern void oracle_note_upload(const Object *object);
/* The newest history has just begun, with the state after this entry of its parent. */
extern void oracle_note_history(uint64_t index);
/* The site has a leader. */
extern void oracle_note_running(Site *site);
/* The writes that a restore of this history must have, unless they were given up. */
extern Writes oracle_owed_writes(const char *token, uint64_t id);
extern void oracle_check_target(const char *token, RestoreTarget target, const Restored *restored);
extern void oracle_check_refusal(const char *token, const Restored *restored);
extern void oracle_check_bump(const char *token, const Restored *restored);

/* operator.c */
extern void operator_play(void);
/* Prints the steps that no seed has taken, and returns their number. */
extern uint32_t operator_report(void);

#endif /* ARCHIVE_WORLD_H */
