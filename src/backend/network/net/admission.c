/*
 * admission.c
 *	  A connection's queue of requests that wait for memory.
 *
 * If all requests of a burst were received at once, their fragments could exhaust the memory before
 * any was complete.  So a large request is received and executed only after the NetGate has
 * reserved its estimated cost.  Until then, flow control holds its sender back.
 *
 * Reservations only schedule requests: the MemoryBudget enforces the limit on real allocations.  It
 * is therefore safe to let them expire, so that a stalled upload or a long call blocks no queue.
 *
 * src/backend/network/net/admission.c
 */
#include "rusd.h"

#include "net_int.h"

/* A request exists three times: as received, decoded and as a proposal. */
#define REQUEST_COPIES 3
#define CALL_BYTES (8 * 1024)
/* A connection keeps its reservations while it sends this much per NET_RESERVATION_NS. */
#define PROGRESS_BYTES (16 * 1024)

static bool
reserve_always(NetGate *gate, uint64_t held, uint64_t wanted, uint64_t now_ns)
{
	(void) gate;
	(void) held;
	(void) wanted;
	(void) now_ns;
	return true;
}

NetGate admission_open_gate = {
	.reserve = reserve_always, .window = 1024 * 1024, .spare = UINT64_MAX};

static bool
admission_try(NetSession *session, Ticket *ticket)
{
	Admission *admission = &session->admission;
	NetGate *gate = session->limits.gate;
	uint64_t cost = ticket == NULL ? 0 : ticket->cost;

	admission->has_changed = false;
	if (!gate->reserve(gate, admission->reserved, cost, session->now_ns) || ticket == NULL)
		return false;
	list_remove(&ticket->node);
	list_append(&admission->admitted, &ticket->node);
	ticket->waits = false;
	admission->reserved += cost;
	admission->expires_ns = session->now_ns + NET_RESERVATION_NS;
	return true;
}

void
admission_request(NetSession *session, Ticket *ticket, uint64_t length)
{
	ListNode *waiting = &session->admission.waiting;

	Assert(ticket->node.next == NULL);
	ticket->cost = REQUEST_COPIES * length + CALL_BYTES;
	ticket->waits = true;
	list_append(waiting, &ticket->node);
	if (waiting->next != &ticket->node || !admission_try(session, ticket))
		session->limits.gate->waits++;
}

void
admission_release(NetSession *session, Ticket *ticket)
{
	if (likely(ticket->node.next == NULL))
		return;
	list_remove(&ticket->node);
	if (!ticket->waits)
		session->admission.reserved -= ticket->cost;
	ticket->waits = false;
	session->admission.has_changed = true;
}

Ticket *
admission_next(NetSession *session)
{
	Admission *admission = &session->admission;
	Ticket *first = list_is_empty(&admission->waiting) ? NULL : (Ticket *) admission->waiting.next;

	if (likely(first == NULL && admission->reserved == 0 && !admission->has_changed))
		return NULL;
	while (session->now_ns >= admission->expires_ns && !list_is_empty(&admission->admitted))
		admission_release(session, (Ticket *) admission->admitted.next);
	return admission_try(session, first) ? first : NULL;
}

void
admission_progress(NetSession *session, size_t received)
{
	Admission *admission = &session->admission;

	admission->expires_ns =
		Min(admission->expires_ns + received * (NET_RESERVATION_NS / PROGRESS_BYTES),
			session->now_ns + NET_RESERVATION_NS);
}

/*
 * A small call costs far more memory than window, and holds it until the client's WINDOW_UPDATE for
 * the response arrives behind all earlier requests.  So the window also limits the number of calls.
 */
uint64_t
admission_window(const NetSession *session, size_t frame_bytes)
{
	const NetGate *gate = session->limits.gate;
	bool is_congested = gate->is_tight || !list_is_empty(&session->admission.waiting);
	uint64_t unreserved =
		is_congested ? 0 : gate->window / CALL_BYTES * Min(frame_bytes, CALL_BYTES);

	return Max(unreserved, NET_WINDOW_MIN) + session->admission.reserved / REQUEST_COPIES;
}
