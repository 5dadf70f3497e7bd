/*
 * watch.h
 *	  The watches of one backend: which events each of them has sent, and what they share.
 *
 * A watch has no queue of events.  It only knows up to which revision it has sent events.  When its
 * client can take a message, the watch reads the next events from the store.  So a slow client
 * costs no memory.
 *
 * Each watch is in one of these places:
 *
 *	ASKED		the applier has been told the range of the watch, but does not look for changes in it yet (ipc/interest.h)
 *	WAITING		the watch has had all events up to the revision WatchHub.seen.  Each turn looks at newer changes, once for all
 *				watches in this place, and finds those that a change concerns
 *	QUEUED		the watch begins in the past, and waits until it may catch up (catchup.c)
 *	DUE			the watch has to read on from its position, up to seen
 *	BEHIND		the watch has to read on, but has found nothing at its position: the next search looks further
 *	SEARCHED	a search walks over the history up to seen, once for all watches in this place
 *	COMPACTED	the revisions that the watch needs are compacted (WATCH-30); it keeps its id until the client cancels it
 *
 * A watch whose client is slow stays DUE.
 *
 * A call can also wait for a change, although no client watches the key.  For that it has a stream
 * of watches that sends nothing (ChangeWait).
 *
 * Each file calls only those that come after it: watch.c (requests), stream.c (what a stream
 * sends), hub.c (the places above, which watches a change concerns, and the turn), catchup.c (which
 * resumed watches may read), plan.c (which revisions a watch may skip).
 *
 * src/include/api/watch/watch.h
 */
#ifndef WATCH_WATCH_H
#define WATCH_WATCH_H

#include <sys/queue.h>

#include "api/rpc/rpc.h"
#include "base/ipc/interest.h"
#include "base/ipc/rangetree.h"
#include "storage/store/events.h"
#include "storage/store/skip.h"

typedef struct CatchUpToken CatchUpToken;
typedef struct Watch Watch;
typedef struct WatchPlan WatchPlan;
typedef struct WatchStream WatchStream;

/* Options of a watch. */
#define WATCH_NO_PUTS 1
#define WATCH_NO_DELETES 2
#define WATCH_PREVIOUS 4
#define WATCH_FRAGMENTS 8
#define WATCH_PROGRESS 16
/* The options that decide which events a watch sends, and what is in them. */
#define WATCH_EVENT_OPTIONS (WATCH_NO_PUTS | WATCH_NO_DELETES | WATCH_PREVIOUS)

typedef enum WatchPlace
{
	/* WATCH_WAITING and WATCH_SEARCHED must be 0 and 1: they are indexes of WatchGroup.waiting */
	WATCH_WAITING,
	WATCH_SEARCHED,
	WATCH_ASKED,
	WATCH_QUEUED,
	WATCH_DUE,
	WATCH_BEHIND,
	WATCH_COMPACTED,
	/* the client has cancelled the watch, but the rest of a message must still be sent */
	WATCH_CANCELED
} WatchPlace;

typedef struct WatchList
{
	Watch *first;
	Watch *last;
} WatchList;

/* Watches that have the same range.  Only the first INTEREST_KEY_BYTES of a key are compared. */
typedef struct WatchGroup
{
	RangeNode node;
	/* the watches that are WATCH_WAITING, and those that are WATCH_SEARCHED */
	WatchList waiting[WATCH_SEARCHED + 1];
	/* number of watches in the group, whatever their places */
	uint32_t count;
} WatchGroup;

/*
 * The answer to a request that creates or cancels a watch.  The stream answers in the order of the
 * requests.
 */
typedef struct WatchAnswer
{
	int64_t id;
	/* the revision for the header; 0: the store's revision when the answer is sent */
	int64_t revision;
	const char *reason; /* why the watch was refused or cancelled; NULL: no text */
	Status denied;      /* why judge() has refused the watch; RUSD_OK: it has not */
	bool created;
	bool canceled;
	bool is_ready; /* false while the watch is ASKED: the answer must not be sent yet */
} WatchAnswer;

/* What a client wants to watch. */
typedef struct WatchWish
{
	Bytes key;
	/* as in a request: empty for a single key, one zero byte for no end (KV-20 to KV-23) */
	Bytes range_end;
	int64_t id;
	int64_t start; /* the first revision whose events are wanted; 0: only events from now on */
	uint8_t options;
	bool is_traced;    /* Watch.bytes ends with the time of its creation */
	bool is_far_ahead; /* of the cluster, so it ends as compacted (WATCH-22) */
} WatchWish;

struct Watch
{
	WatchStream *stream;
	WatchGroup *group;
	Watch *next; /* neighbours in the list of the watch's place */
	Watch *previous;
	Watch *chain; /* the next one in the same bucket of WatchHub.by_id */
	Watch *newer; /* the next younger watch of the same stream */
	Watch *older;
	/* what the client wants to watch; key and range_end point into the field `bytes` */
	WatchWish wish;
	int64_t position; /* the watch has had all events below this revision */
	/* the newest revision in which a search has found events for the watch */
	int64_t last;
	/* a search has looked at all changes up to this revision; 0: the field `last` is not valid */
	int64_t known;
	WatchPlan *plan;      /* NULL unless the watch is far behind and has few events */
	Watch *next_found;    /* the next watch that the present search has found */
	uint64_t ticket;      /* while ASKED: the ticket from interest_add() */
	WatchAnswer *created; /* while ASKED: the answer to the client's request, which must wait */
	Status denied;        /* why it has lost its permission; it is cancelled instead of reading */
	uint64_t since_ns;    /* when it was queued, and later when it was admitted; 0: neither */
	TAILQ_ENTRY(Watch) running_link;
	bool is_running; /* it is in CatchUp.running */
	uint8_t place;   /* a WatchPlace */
	/* the watch still reads old events: it has begun at an old revision, or was too slow */
	bool is_catching_up;
	/* events were sent since the last notification of progress was due (WATCH-51) */
	bool has_had_events;
	bool is_to_be_notified; /* the client is to get a notification of progress */
	bool is_suspect;        /* the revision in which a search has paused may concern the watch */
	uint8_t bytes[];
};

/*
 * The events that were read most recently, in encoded form.  If several watches need the same
 * events, one watch reads them, and the other watches get them from this batch.
 */
#define BATCH_BYTES (32 * 1024)

typedef struct WatchBatch
{
	const Watch *reader; /* the watch that has read these events; NULL: there are none */
	int64_t position;    /* the first revision that `reader` has read */
	int64_t end;         /* the first revision that `reader` has not read */
	int64_t first;       /* revision of the first event in the batch */
	int64_t last;        /* revision of the last event in the batch */
	int64_t compacted;   /* RootState.compacted when they were read */
	uint32_t events;     /* number of events in the batch */
	uint32_t length;     /* bytes of all events in the batch */
	/* the batch is empty, because the events of revision `end` alone are too large for it */
	bool is_large;
} WatchBatch;

#define WATCH_BUCKETS 1024
#define WATCHES_UNHASHED 32

/* Where a search continues in the middle of a long revision. */
typedef struct SearchPause
{
	int64_t revision; /* 0: it has not paused */
	uint64_t sub;
} SearchPause;

/* Admission of resumed watches (catchup.c). */
typedef struct CatchUp
{
	WatchList queued;            /* oldest first */
	TAILQ_HEAD(, Watch) running; /* recently admitted watches that are DUE */
	uint32_t queued_count;
	uint64_t impatient_until_ns; /* a client has recently left before its watch had caught up */
	TAILQ_ENTRY(WatchHub) link;  /* among the connections that wait for the token */
	CatchUpToken *token;         /* the one that it holds or waits for, or NULL */
	bool has_missed_token;       /* it may admit once without the token */
	uint32_t limit;
	uint32_t admissions;
	uint32_t turn;        /* the latest iteration that filled the limit */
	uint32_t input_turn;  /* the iteration after the latest read that left input in the socket */
	uint32_t deferrals;   /* to such input, since the last admission */
	bool is_paused;       /* lagging watches do not read in this iteration */
	bool has_live_events; /* an up-to-date watch has become DUE since the last iteration */
	bool has_read;        /* a lagging watch has read in this iteration */
	bool has_yielded;     /* they have not read since they were last paused */
} CatchUp;

struct WatchHub
{
	Rpc *rpc;
	Interest *interest;
	RangeNode *groups;
	WatchStream *streams;
	/* how many streams the hub has had so far; the next stream gets this number */
	uint32_t stream_count;
	WatchList asked; /* all watches that are ASKED, in the order of their requests */
	WatchList behind;
	CatchUp catch_up;
	/* how many watches are WAITING, and how many watches are SEARCHED */
	uint32_t waiting[WATCH_SEARCHED + 1];
	uint32_t late;             /* how many watches still have something to read */
	uint32_t late_told;        /* the value of `late` that the gauges show */
	uint64_t crowded_until_ns; /* very many watches have lately had something to read at once */
	int64_t unsent;            /* the oldest revision that a watch still has to send */
	/* a watch has changed its place, so `unsent` must be computed again */
	bool has_moved;
	uint64_t unsent_ns; /* when it was last computed */
	Watch *found;       /* watches that the present search has found */
	uint32_t found_count;
	SearchPause paused[WATCH_SEARCHED + 1];
	int64_t searched; /* the search of the history has reached this revision */
	bool is_searching;
	int64_t seen;         /* the watches that are WAITING have had all events up to this revision */
	int64_t compacted;    /* RootState.compacted at the time when `seen` was set */
	uint64_t root_change; /* change count of the root from which `seen` was read */
	bool is_behind;       /* the newest revision is above `seen`, so the next turn must read more */
	/*
	 * the time at which the next turn must run because `is_behind` is true, or because a search of
	 * the history is not finished
	 */
	uint64_t due_ns;
	WatchStream *woken; /* streams that may have something to send */
	uint64_t woken_ns;  /* when the first of the woken streams is to be asked for a message */
	uint64_t tick_ns;   /* the earliest WatchStream.tick_ns of all streams */
	/* See watch_stream_may_read(). */
	WatchStream *starved; /* of the streams that had to wait, the one that read longest ago */
	WatchStream *favored; /* `starved` of an earlier iteration */
	uint64_t favor_end;   /* the PageAccess.work at which its slice ends; 0: it has not begun */
	TAILQ_HEAD(, WatchPlan) plans; /* the incomplete ones, built in this order */
	int64_t plan_credit;           /* work that may be spent on them */
	uint32_t planned;              /* capacity of all plans, in revisions */
	uint32_t watch_count;
	Watch *few;    /* the only bucket while by_id is NULL */
	Watch **by_id; /* WATCH_BUCKETS, once there have been more than WATCHES_UNHASHED watches */
	WatchBatch batch;
};

/*
 * For a revision whose events do not fit into a batch.  Says which of its events were sent already.
 */
typedef struct LargeRevision
{
	Watch *watch; /* the watch whose events are being sent; NULL: none */
	int64_t revision;
	ChangeWalk walk;
	bool is_passed; /* `walk` is at a change that was sent already, or is not wanted */
	/* How far the length of the next message is known, while it is being measured. */
	ChangeWalk ahead;
	bool is_measuring;
	bool is_counted; /* the same as is_passed, for `ahead` */
	EventEncoder encoder;
	uint64_t left;     /* bytes of events that are still missing in the present message */
	uint64_t of_event; /* bytes that are still missing in the present event */
	/* after the present message, other fragments follow with the rest of the events */
	bool goes_on;
} LargeRevision;

#define WATCH_ANSWERS 32

struct WatchStream
{
	NetSource source;
	RpcCall *call;
	WatchHub *hub;
	WatchStream *next; /* neighbours among all streams of the hub */
	WatchStream *previous;
	/* number of the stream, so that equal ids of two streams get into different buckets */
	uint32_t number;
	Watch *oldest;
	Watch *newest;
	int64_t next_id; /* the search for a free id begins here (WATCH-3) */
	WatchList due;
	/* Requests for progress that wait for their responses (WATCH-52), and the last one's revision. */
	uint64_t progress_requests;
	int64_t progress;
	uint64_t period_ns; /* time between two notifications of progress */
	/* when the next notification of progress is due; UINT64_MAX: no watch wants any */
	uint64_t tick_ns;
	int64_t floor; /* the watch floor [rpc-35]; 0: there is none, or the client ignores it */
	uint32_t turn; /* the latest turn in which the stream has read changes */
	WatchStream *next_woken;
	bool is_woken;
	bool is_closed; /* the stream has ended, and sends nothing more */
	uint64_t
		retry_ns; /* when a request that a budget has refused is checked again; 0: none waits */
	bool has_canceled; /* the client has cancelled a watch */
	bool has_denied;   /* it has cancelled a watch that lost its permission */
	uint32_t denials;  /* such watches that it has yet to cancel */
	/* After a withdrawal, the stream checks all its watches before it continues [rpc-33]. */
	uint64_t checked_root; /* the Principal.root for which the latest check has begun */
	Watch *unchecked;      /* this watch and all newer ones remain */
	bool awaits_index;     /* a denial needs a read index; counts in ReadRounds.streams */
	bool has_index;
	/* The answers to requests wait in this ring, in the order of the requests. */
	uint32_t first_answer;
	uint32_t answer_count;
	WatchAnswer answers[WATCH_ANSWERS];
	Arena memory; /* has the bytes that `rest` points to */
	/* the part of the last message for which the client's window had no room */
	Bytes rest;
	LargeRevision *large; /* NULL until the stream has a large revision to send */
};

static inline bool
watch_stream_is_checking(const WatchStream *stream)
{
	return stream->unchecked != NULL || stream->awaits_index;
}

/* ---- plan.c ---- */
/* The watch has scanned `changes` changes for WatchHub.batch.  Queues a plan if few were events. */
extern void watch_plan_consider(Watch *watch, uint32_t changes);
/* Allows as much work on queued plans as scanning these changes has cost. */
extern void watch_plans_credit(WatchHub *hub, uint32_t changes);
/* Works until the plan of *ready is complete.  Returns RUSD_END if no more can be done for now. */
extern Status watch_plans_build(WatchHub *hub, Watch **ready);
extern bool watch_plan_covers(const Watch *watch, int64_t revision);
/* Returns the first revision from this one on that may have events for the watch. */
extern int64_t watch_plan_next(const Watch *watch, int64_t revision);
extern void watch_plan_drop(Watch *watch);

/* ---- catchup.c ---- */
/* Must this watch, which begins in the past, pass through the queue? */
extern bool catch_up_needs_admission(const Watch *watch);
/* Call it after a watch with a nonzero since_ns has changed its place. */
extern void catch_up_moved(Watch *watch);
/* Sets is_paused.  Call it once per iteration, after looking for new changes. */
extern void catch_up_begin_turn(WatchHub *hub);
/* Returns the queued watches that must now become DUE, linked by next_found. */
extern Watch *catch_up_admit(WatchHub *hub);
/* Passes on the token if this connection cannot use it.  Call it after each iteration. */
extern void catch_up_rest(WatchHub *hub);
/* Call it before a watch with a nonzero since_ns ends. */
extern void catch_up_abandon(const Watch *watch);
/* Returns when to call catch_up_admit() again. */
extern uint64_t catch_up_due(const WatchHub *hub);

/* ---- hub.c: the places of watches ---- */
/*
 * Creates a watch, which is ASKED at first.  `created` is the answer to the request, and waits
 * until the watch begins.
 */
extern Status watch_create(WatchStream *stream, const WatchWish *wish, WatchAnswer *created);
/* Ends a watch.  Call it when the client has cancelled the watch, or when the stream ends. */
extern void watch_end(Watch *watch);
/* Frees a watch that has ended.  Call this only when none of its messages is half sent. */
extern void watch_free(Watch *watch);
/* Returns the stream's watch with that id, or NULL if there is none. */
extern Watch *watch_find(const WatchStream *stream, int64_t id);
extern void watch_to_place(Watch *watch, WatchPlace place);
/*
 * Call it when a watch has read all events below its position.  Moves the watch to its next
 * WatchPlace.  `found` is true if some of these events concerned the watch.
 */
extern void watch_has_read(Watch *watch, bool found);
/* Makes the stream cancel the watch as compacted, unless it is ASKED. */
extern void watch_stop(Watch *watch);
/* Makes the stream cancel the watch, with this reason. */
extern void watch_deny(Watch *watch, Status reason);
/* Makes a watch WAITING.  Call it when the watch has had all events up to WatchHub.seen. */
extern void watch_has_caught_up(Watch *watch);
/*
 * Wakes the stream.  `due_ns` is the time when the stream is asked for a message, or 0 for the next
 * turn.  If a request of the client had to wait (LIST_HELD), the step that handles it runs again.
 */
extern void watch_stream_wake(WatchStream *stream, uint64_t due_ns);
/*
 * Call it before each piece of work for a stream's messages.  If it returns false, the stream must
 * wait, and is woken when it may continue.
 */
extern bool watch_stream_may_read(WatchStream *stream);

/* Sets *wanted to true if the watch must send the change at which `walk` stands. */
extern Status watch_wants(const Watch *watch, const ChangeWalk *walk, bool *wanted);

/* ---- hub.c ---- */
/* The first call creates the WatchHub, and may fail with RUSD_MEMORY_EXCEEDED. */
extern Status watch_hub(Rpc *rpc, WatchHub **result);
/* Looks at all changes up to the newest root, for the watches that are WAITING. */
extern void watch_hub_look(WatchHub *hub);

/* ---- stream.c ---- */
/* Creates a stream of watches for a call.  May fail with RUSD_MEMORY_EXCEEDED. */
extern Status watch_stream_create(RpcCall *call, WatchStream **result);
/* Ends the stream and all its watches.  If nothing else holds the call, it is freed too. */
extern void watch_stream_end(WatchStream *stream);
/*
 * Returns false if the stream has no watches, or if one of them still reads old events, needs
 * compacted revisions, or begins above WatchHub.seen (WATCH-52).
 */
extern bool watch_progress_is_known(const WatchStream *stream);

/* ---- hub.c, for the turn of the backend ---- */
/* watches_turn() finds out what has changed since the last turn, for all watches. */
extern void watches_turn(Rpc *rpc);
/* Returns a call whose watches may have news, or NULL.  Call it after watches_turn(). */
extern RpcCall *watches_next_woken(Rpc *rpc);
extern void watches_rest(Rpc *rpc);
extern uint64_t watches_due(const Rpc *rpc);
extern void watches_free(Rpc *rpc);

/* ---- watch.c: a call waits until something changes in a range of keys ---- */
/*
 * The call learns only that something may have changed.  It reads the store itself, then waits
 * again.  It waits by a watch that has no client (watch.h).  So a change wakes only the calls that
 * it concerns.
 *
 * The call must answer with a stream.  A change makes net ask the source of the stream again.
 */
typedef struct ChangeWait
{
	WatchStream *stream; /* NULL: the call has never waited */
	Watch *watch;        /* NULL: the call waits for nothing */
	WatchAnswer heard;   /* the answer that a client would get for the watch; nobody reads it */
} ChangeWait;

/*
 * Waits for changes in [key, range_end).  The call is also woken when the applier begins to look for
 * such changes.  At that time the call must read the store, because earlier changes do not wake it.
 * May fail with RUSD_MEMORY_EXCEEDED.
 */
extern Status change_wait_begin(ChangeWait *wait, RpcCall *call, Bytes key, Bytes range_end);
/* To be called after reading the newest state.  The next change then wakes the call. */
extern void change_wait_again(ChangeWait *wait);
/* Removes HOLD_SOURCE.  If nothing else holds the call, it is freed. */
extern void change_wait_end(ChangeWait *wait);

#endif /* WATCH_WATCH_H */
