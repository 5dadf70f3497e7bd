/*
 * front.h
 *	  The etcd API: decodes and checks requests, reads the store or proposes a change, encodes answers.
 *
 * rpc runs only in backends.  The session tells it what has happened on the connection (front_take),
 * and gives it time in each turn (front_turn).
 *
 * src/include/api/front/front.h
 */
#ifndef FRONT_FRONT_H
#define FRONT_FRONT_H

#include "api/rpc/identity.h"
#include "base/ipc/ring.h"
#include "network/net/net.h"
#include "storage/store/store.h"

/*
 * A page on the peer port that a higher layer provides.  serve() fills `body` with a string in the
 * arena, or returns RUSD_AGAIN to be called again later.  The page is open to all, but only a member
 * can vouch for the request's `header`.
 */
typedef struct FrontPeerPage
{
	const char *path;
	const char *header;
	Status (*serve)(const NetHttp *http, bool is_member, Arena *arena, const char **body);
} FrontPeerPage;

extern FrontPeerPage front_peer_page;

/* All that a backend learns of a request to the metrics port.  Every bit pattern is valid. */
typedef struct PageRequest
{
	uint8_t path;
	uint8_t is_get;
	uint16_t parameters; /* a bit for each one that the query has, and one for gzip */
} PageRequest;

/* The next four need no shared memory.  The first returns true if it has responded [front-1]. */
extern bool front_refuse_origin(NetHttp *http);
extern PageRequest page_request_of(NetHttp *http);
/* Writes an HTTP/1.1 request with the same meaning, of less than 1 KiB.  Returns its length. */
extern size_t page_request_text(PageRequest request, char *text, size_t size);
/* Responds and returns true if the path is not in its canonical form. */
extern bool front_redirect(NetHttp *http, bool is_client);

/* `budget` is the backend's share of --backend-memory. */
extern Status front_create(Shm *shm, uint32_t slot, PageAccess *access, MemoryBudget *budget,
						   Rpc **result);
extern void front_destroy(Rpc *rpc);
/*
 * Sets the name that the client's certificate has, or "" if there is none.  If --client-cert-auth
 * is set, this must be called before the first call of the client.
 */
extern void front_certify(Rpc *rpc, const char *name);
/*
 * `now_ns` is the monotonic time.  A client may send something after hours of silence, so the time
 * of the last turn would not do.
 */
extern void front_take(Rpc *rpc, const NetEvent *event, uint64_t now_ns);
/* To be called once in each turn of the session's loop, after the latch was reset. */
extern void front_turn(Rpc *rpc, uint64_t now_ns);
/*
 * The session calls this right before it sleeps.  Wakes raft for the proposals of this turn, and
 * releases the shared snapshot, because an idle backend must not hold its pages.
 */
extern void front_rest(Rpc *rpc);
/* Do new calls wait for their first step?  The session should then read no further requests. */
extern bool front_has_backlog(const Rpc *rpc);
/*
 * Counts the calls that wait for a leader, a read index or a commit, which T_req limits.  Returns 0
 * if most calls wait for the client instead.
 */
extern uint32_t front_awaiting_cluster(const Rpc *rpc);
/*
 * To be called before the events of a read.  The input had waited at least `age_ns` in the socket.
 * If `is_suspect`, new calls start only in the next iteration, so that the session can drop them.
 */
extern void front_note_input(Rpc *rpc, uint64_t age_ns, bool is_suspect);
/* The last read has probably left input in the socket. */
extern void front_note_more_input(Rpc *rpc);
/* Returns when front_turn() must be called again, in monotonic ns.  0: at once. */
extern uint64_t front_next_due(const Rpc *rpc);
extern bool front_is_busy(const Rpc *rpc);
/* Is the connection delivering events to very many watches at once? */
extern bool front_serves_crowd(const Rpc *rpc);
/*
 * May the next iteration run at low priority?  It may if it continues a long read or such a
 * fan-out.  `sends` is true if output is waiting for the socket.
 */
extern bool front_may_give_way(const Rpc *rpc, bool sends);

/*
 * When the client has gone, some calls must undo their work.  For example, they release a lock.
 * While this returns true, the session must go on calling front_turn() for them, for T_req at most.
 */
extern bool front_is_undoing(const Rpc *rpc);

/*
 * To be called in each turn while this member stops.  Ends watches and other endless calls with
 * RUSD_STOPPED, so that clients begin them at another member.  One call is not enough: a client may
 * begin another watch before it sees the GOAWAY.
 */
extern void front_end_endless(Rpc *rpc);
/*
 * Ends all calls that are waiting.  Their clients get RUSD_STOPPED.  A removed member needs this
 * when it stops, because the other members do not answer it any more (CLUSTER-33).
 */
extern void front_stop(Rpc *rpc);
/*
 * Ends the applied writes whose responses are not completely sent [rpc-34].  Call it a while before
 * the connection is cut, which clients would report as UNAVAILABLE.
 */
extern void front_end_applied(Rpc *rpc);

#endif /* FRONT_FRONT_H */
