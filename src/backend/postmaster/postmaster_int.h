/*
 * postmaster_int.h
 *	  Types and functions that the files of the postmaster share.
 *
 * src/backend/postmaster/postmaster_int.h
 */
#ifndef POSTMASTER_INT_H
#define POSTMASTER_INT_H

#include <poll.h>
#include <sys/socket.h>

#include "api/session/session.h"
#include "base/format/walformat.h"
#include "base/ipc/latch.h"
#include "base/ipc/process.h"
#include "base/ipc/shmem.h"
#include "base/ipc/slot.h"
#include "base/utils/config.h"
#include "bootstrap/startup/sizing.h"
#include "bootstrap/startup/startup.h"
#include "monitoring/audit/audit.h"
#include "monitoring/logger/logger.h"
#include "postmaster/postmaster.h"
#include "replication/peer/request.h"

/* ---- listen.c ---- */
typedef struct ListenSocket
{
	int fd;
	Listener listener;
	Transport transport;
	Serves serves;
	bool is_exposed;   /* neither loopback nor a Unix socket */
	uint64_t inode;    /* inode number of the file of a unix socket */
	char address[128]; /* URL, for logs */
} ListenSocket;

#define LISTEN_MAX 32
extern ListenSocket listen_sockets[LISTEN_MAX];
extern int listen_count;

/* Refuses, without opening a socket, addresses on which no machine could listen. */
extern bool listen_validate(void);
extern bool listen_open(void);
extern void listen_close(void);

/* Closes, counts and logs a connection that is not served. */
extern void accepting_refuse(int socket, const char *why);
/* Adds 1 to a Counter of the node, if there is shared memory. */
extern void accepting_count(int counter);

/* ---- queue.c ---- */
typedef enum QueueList
{
	QUEUE_SILENT, /* the client has sent nothing yet */
	QUEUE_URGENT, /* peers, probes and Unix sockets */
	/* The lists of clients follow, by priority. */
	QUEUE_CONNECTED, /* like QUEUE_SPARSE, and its address has a connection already */
	QUEUE_SPARSE,    /* no other connection from its address was waiting */
	QUEUE_BULK,
	QUEUE_NONE /* it has left the queue; also the number of lists */
} QueueList;

typedef struct Queued
{
	struct Queued *older;
	struct Queued *newer;
	uint64_t since_ns; /* when it entered its list */
	uint64_t origin;
	int socket;
	uint32_t listen_number;
	QueueList list;
	bool is_closed; /* the client has closed at least its own side */
	bool is_reset;
	bool is_probe;
	bool needs_dialogue; /* TLS or HTTP/2, which cannot work half-closed */
} Queued;

#define QUEUE_POLL_MAX 256
/* Addresses whose hashes collide are counted together. */
#define ORIGIN_BUCKETS 16384

/* On failure it logs why and returns false. */
extern bool queue_open(void);
/* Closes all its descriptors.  Every new process must do so. */
extern void queue_close(void);
/* Is readable when queue_poll() has something to report. */
extern int queue_descriptor(void);
/* For all lists together.  The caller enforces it. */
extern uint32_t queue_capacity(void);
extern uint32_t queue_length(QueueList list);
/* Counts the lists of clients, and may count too many. */
extern uint32_t queue_waiting_from(uint64_t origin);
/* Adds a socket to QUEUE_SILENT.  On failure the caller keeps it. */
must_check extern bool queue_add(int socket, uint32_t listen_number, uint64_t origin,
								 uint64_t now_ns);
extern void queue_move(Queued *entry, QueueList list, uint64_t now_ns);
/* Returns the socket, which the caller then owns.  The entry is readable until queue_add(). */
extern int queue_remove(Queued *entry);
/* Returns the entry after `entry`, or the first if that is NULL.  Returns NULL at the end. */
extern Queued *queue_next(QueueList list, const Queued *entry, bool newest_first);
/* Finds connections with new input or a hangup.  Returns their number. */
extern uint32_t queue_poll(Queued *changed[static QUEUE_POLL_MAX]);

/* ---- accept.c ---- */
/* How the first bytes of a connection begin. */
#define TLS_HANDSHAKE_PREFIX "\x16"
#define HTTP2_PREFIX "PRI "

/* Returns true for a moment after accept() has failed.  Meanwhile no connection is accepted. */
extern bool accepting_is_paused(void);
/* Returns false while the queue has no room for this listener's connections. */
extern bool accepting_may(const ListenSocket *listen_socket);
/* Moves new connections into the queue. */
extern void accepting_take(const ListenSocket *listen_socket);
/* Gives a process to those in the queue that may have one now, and drops abandoned ones. */
extern void accepting_serve(void);
/* Returns how soon accepting_serve() must run again, if that is less than `limit_ms`. */
extern int accepting_wait_ms(int limit_ms);
/* Closes new connections of members.  Used while this member asks them about the cluster. */
extern void accepting_turn_away(const ListenSocket *listen_socket);

/* ---- admission.c ---- */
#define ORIGIN_UNIX 0

/* The limit that a connection counts against. */
typedef enum Admission
{
	ADMIT_NONE,
	ADMIT_COMMON,
	ADMIT_METRICS,
	ADMIT_UNIX,
	ADMIT_LOCAL,
	ADMIT_COUNT
} Admission;

extern void admission_init(void);
extern Admission admission_check(const Connection *connection);
/*
 * Makes the connections of unreachable clients close.  Returns true while some may be about to, which
 * is for at most REACHABILITY_WAIT_NS of each REACHABILITY_INTERVAL_NS.
 */
extern bool admission_reclaim(uint64_t now_ns);
/* Returns true if the connection would be refused now, but a slot may soon be reclaimed for it. */
extern bool admission_must_wait(const Connection *connection, uint64_t now_ns);
extern void admission_enter(const Connection *connection, Admission as, uint32_t slot);
/* Does nothing if the slot has no client. */
extern void admission_leave(uint32_t slot);
/* May wrongly return true. */
extern bool admission_has_connection(uint64_t origin);
/* Returns true if a client at this address may begin a handshake now. */
extern bool handshakes_can_admit(uint64_t origin);
/* Returns how many more connections the backends can take on at the moment. */
extern uint32_t newcomers_available(uint64_t now_ns);

/* ---- relays.c ---- */
/* Keeps the metrics relays running.  Returns false if it must be called again soon. */
extern bool relays_supervise(void);
/* Returns true if relay_attach() may be called. */
extern bool relay_is_available(Transport transport);
/* Gives the client's socket to a relay, and replaces it with one that leads to that relay. */
must_check extern bool relay_attach(Connection *connection);

/* ---- revocation.c ---- */
/* Ends the connections whose certificates a CRL lists.  Call it every second if there is a CRL. */
extern void revocation_check_connections(void);

/* ---- tracing.c ---- */
/* Creates the trace ring if the flags ask for it. */
extern void tracing_begin(void);
/* Keeps the tracer running, and publishes its counters. */
extern void tracing_supervise(void);
extern bool tracer_is_missing(void);

/* ---- responder.c ---- */
/* Returns true if responder_start() may be called for a connection to this listener. */
extern bool responder_is_available(Listener listener, uint64_t now_ns);
/* Serves a connection while the member waits (bootstrap/startup/waiting.h).  Closes the socket. */
extern void responder_start(const Connection *connection);

/* ---- takeover.c ---- */
/*
 * Returns when the data directory is not etcd's, or no longer.  On failure it logs why and returns false.
 * Call takeover_unlock() after datadir_open().
 */
extern bool takeover_if_due(void);

/* ---- links.c ---- */
/*
 * Starts and ends links.  Cheap if nothing has changed.  Returns false if it must be called again
 * after a while.
 */
extern bool links_update(Shm *shm);
/*
 * Call it before taking a slot for a link.  If few slots are free, it ends an accepted connection
 * [pm-7].  This is the oldest connection of a stranger.  If no stranger is connected, it is the
 * oldest connection of a member that has too many connections.
 */
extern void links_make_room(const Shm *shm);
/* Forgets all links.  Call it when shared memory was made anew. */
extern void links_begin(void);
/* Call it when the process of a link has ended. */
extern void links_ended(const Shm *shm, uint32_t slot, bool has_succeeded);

/* ---- child.c ---- */
typedef enum Death
{
	DEATH_FATAL,
	DEATH_COUNTED,
	DEATH_MINOR
} Death;

#define DETACHED_MAX 48 /* of one kind */

typedef struct Child
{
	pid_t pid; /* 0: unused */
	ProcKind kind;
	uint32_t slot;   /* UINT32_MAX: none; for a detached child, its number */
	uint32_t places; /* how many slots it has, from `slot` on; more than 1: a pooled backend */
	uint32_t generation;
	uint64_t origin; /* of its connection */
	uint64_t started_ns;
	bool is_leaving; /* was told to end, because another connection needs the slot */
} Child;

extern void children_init(uint32_t slots);
/* New children close a hidden descriptor.  Unhide it before closing it.  Both ignore -1. */
extern void children_hide(int descriptor);
extern void children_unhide(int descriptor);
/* For a new process: closes those, the listen sockets and the connections that wait. */
extern void child_close_inherited(void);
/*
 * Locks the memory of this process, for --memory-mlock.  Children do not inherit the lock.  Each
 * page is locked when it is first touched, because the address space is larger than the memory.
 * Returns false with errno.
 */
extern bool lock_memory(void);
/* Returns the entry of a detached child, whether it runs or not. */
extern Child *child_detached(ProcKind kind, uint32_t number);
/* A detached child restarts at most once a second. */
extern bool child_may_restart(const Child *child);
/* Returns when they have exited. */
extern void children_kill_detached(ProcKind kind);
extern Death child_death(ProcKind kind);
/* Returns the child with this pid, or NULL if there is none. */
extern Child *child_find(pid_t pid);
/*
 * Returns the child with this slot and generation, or NULL if it has ended.  If `kind` is not -1,
 * only a child of this kind is returned.
 */
extern Child *child_of_slot(int kind, uint32_t slot, uint32_t generation);
/* Returns the process of this link to this member, or NULL if there is none. */
extern Child *child_of_link(const Shm *shm, uint64_t member_id, LinkKind kind);
/*
 * Sends a signal to all children of this kind, or to all children if `kind` is -1.  Returns how
 * many there are.  Signal 0 only counts them.  Detached children are left out.
 */
extern uint32_t children_signal(int kind, int signal);
extern uint32_t children_count(int kind);

/* ---- launch.c ---- */
/*
 * Forks, and applies the kind's row in the child.  `connection` is what the child serves, or NULL.
 * Returns what fork() does, and logs a failure.
 */
extern pid_t child_fork(ProcKind kind, uint32_t slot, const Connection *connection);
/* Also runs the main function, of a kind that is not detached.  Returns 0 on failure. */
extern pid_t child_start(ProcKind kind, uint32_t slot, const Connection *connection);

/* ---- pool.c ---- */
/* Gives a client connection to a backend, or refuses it.  Closes the socket. */
extern void accepting_dispatch(const Connection *connection);
/* Frees the slot of a pooled connection that has ended.  The arguments are untrusted. */
extern void pool_release(uint32_t slot, uint32_t generation);
/* Handles stalled, outdated and surplus backends.  Call it again soon while pool_has_queued(). */
extern void pool_supervise(void);
extern bool pool_has_queued(void);
/* Frees PIDs.  Call it when child_start() has failed in a running node. */
extern void pool_fork_failed(bool for_client);
/* These two are for backends of both kinds. */
extern void pool_backend_stopped(const Child *child);
extern void pool_backend_ended(const Child *child);

typedef enum NodeState
{
	NODE_STARTUP,    /* only the startup process runs */
	NODE_RUN,        /* essential processes run, connections are accepted */
	NODE_DRAIN,      /* a stop was asked for: backends finish their calls, within a limit */
	NODE_CHECKPOINT, /* backends are gone, and the last checkpoint is made, within a limit */
	NODE_LEAVE_RAFT, /* raft writes a mark at the end of the log, and ends */
	NODE_LEAVE,      /* the other essential processes end */
	/*
	 * an essential process died: the postmaster kills all other processes and starts the node anew
	 */
	NODE_CRASHED,
	NODE_FAILED /* the node cannot go on: the postmaster kills all processes, then it ends */
} NodeState;

#define KILL_AFTER_S 5 /* seconds from SIGQUIT until SIGKILL ends the processes that still live */
#define HOUSEKEEPING_MS 100

typedef struct Node
{
	NodeState state;
	Shm *shm; /* NULL: between a crash and the next start */
	ShmLayout layout;
	uint64_t state_deadline_ns; /* end of the time that the present state may take; 0: no limit */
	StartupOrders orders;       /* for the next startup process */
	bool has_force_request;     /* of "rusdctl force-new-cluster", which the reconciler checks */
	int stop_signal;            /* SIGTERM, SIGINT or SIGHUP, if one has asked for a stop */
	uint64_t stop_delayed_ns;   /* until when that signal is not acted on; 0: no delay */
	bool removed;               /* its cluster has removed this member */
	uint64_t leave_at_ns;       /* when the node stops because it was removed; 0: never */
	int exit_status;            /* of the program, if the node ends by itself and not by a signal */
	uint32_t slots_dead;        /* slots whose processes have ended, and which are not free yet */
	uint64_t look_again_ns;     /* when to check the certificate files again; 0: at once */
} Node;

extern Node node;

enum
{
	SERVER_LOGGER,
	AUDIT_LOGGER,
	LOGGER_COUNT
};

/* logging.c sets them up.  Every other child must let go of them. */
extern Logger loggers[LOGGER_COUNT];

/* ---- child.c: the state of the node ---- */
/*
 * Enters a state.  `limit_ns` is the most time that the state may take, or 0 if there is no limit.
 */
extern void node_enter(NodeState state, uint64_t limit_ns);
extern bool node_deadline_passed(void);
/* Tells all children to end at once, and enters NODE_CRASHED or NODE_FAILED. */
extern void node_begin_kill(NodeState state);
/* Returns true if the node has to stop, by a signal or because its cluster has removed it. */
extern bool node_stop_is_wanted(void);
/*
 * The process in this slot has ended, or could not be made, or does not use the slot any more.  The
 * slot becomes free when raft and applier have let go of it.
 */
extern void node_free_slot(uint32_t slot);
/* Only if the layout has one. */
extern uint32_t node_archiver_slot(void);
extern void node_free_dead_slots(void);

/* ---- membersfile.c: both functions do nothing without --members-file ---- */
#define MEMBERS_FILE_LOOK_MS 1000

/*
 * Sets config.initial_cluster, and returns true if that has changed.  An unusable file is logged, and
 * leaves the last list or "".
 */
extern bool members_file_load(void);
/* Repeats that when it is due, and passes a change on.  Call it after every wait. */
extern void members_file_look(void);

/* ---- health.c ---- */
/* A helper has died or could not be forked. */
extern void node_note_helper_failure(ProcKind kind);
/* Shows raft that the postmaster is not stalled.  Call it after every wait, and in long loops. */
extern void node_note_progress(void);

/* ---- endings.c ---- */
extern void endings_reap(void);
extern void endings_kill_named(void);
extern void endings_see_removal(void);
/* Passes on the orders of administrators to end requests and connections (ipc/terminate.h). */
extern void orders_pass(void);

/* ---- settings.c ---- */
/* Validates and loads what needs no data directory, for a start and a check alike [pm-13]. */
extern bool settings_load(void);

/* ---- logging.c: the loggers, for log files that are rotated and for the audit log ---- */
/* Would the log files open, and logging_begin() accept them?  Creates and opens nothing. */
extern bool logging_check(void);
/* Reads the parameters for logging_begin_audit(). */
extern bool logging_configure_audit(void);
/* Starts the logger of the server's log.  On failure it logs why and returns false. */
extern bool logging_begin(void);
/*
 * Does the same for the audit log.  Call it when the data directory is locked, because another node
 * with the same parameters may be writing that log.
 */
extern bool logging_begin_audit(void);
/*
 * Call it before the fork of a backend.  Gives the backend the right to write lines about this
 * connection to the audit log.
 */
extern void logging_connection(uint32_t slot, const char *remote);
/*
 * Makes the badge for that, if there is an audit log.  It must not stay in the postmaster's memory,
 * because each process that is forked later would inherit it.
 */
extern void logging_make_badge(uint32_t slot, const char *remote, AuditBadge *badge);
extern bool logging_is_missing(void);
/* Restarts a missing logger, and tells the backends whether the audit log can be written. */
extern void logging_look(void);
/*
 * Waits until the loggers have written everything, or until a short time limit has passed.  The
 * postmaster must log nothing afterwards.
 */
extern void logging_end(void);

#endif /* POSTMASTER_INT_H */
