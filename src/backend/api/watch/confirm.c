/*
 * confirm.c
 *	  Confirms the permissions of new watches with a read index that they share.
 *
 * Clients open watches one after the other, so each is created on local state without a round trip.
 * That state may lack a revocation, so the watch stays UNCONFIRMED and sends nothing until a state
 * that is as new as its request allows it too [rpc-18].
 *
 * src/backend/api/watch/confirm.c
 */
#include "rusd.h"

#include "api/watch/watch.h"
#include "storage/store/auth.h"

void
confirm_begin(Watch *watch)
{
	const Rpc *rpc = watch->stream->hub->rpc;

	watch->read_round = read_round_next(rpc);
	watch->created_ns = rpc->now_ns;
}

/* Returns RUSD_OK if the applied state is new enough for the oldest watch. */
static Status
confirm_await_index(WatchHub *hub, const Watch *oldest)
{
	Confirmation *state = &hub->confirmation;

	if (state->read_index == 0 || oldest->read_round > state->read_round)
	{
		/* The latest round that has ended serves all watches from before it. */
		state->read_round = Max(oldest->read_round, hub->rpc->reads.answered);
		state->read_index = 0;
	}
	return read_round_reached(hub->rpc, state->read_round, &state->read_index);
}

static Status
confirm_permission(const Watch *watch)
{
	RpcCall *call = watch->stream->call;
	SharedSnapshot *shared;
	AuthGrounds grounds = {.mark = watch->wish.unconfirmed_mark,
						   .tag = watch->wish.unconfirmed_tag};
	AuthState auth;
	bool is_restricted;
	Status status = snapshot_current(call->rpc, &shared);

	if (status == RUSD_OK)
		status = auth_state_enforced(&shared->snapshot, &auth);
	if (status != RUSD_OK || auth_mark(auth.revision) == grounds.mark)
		return status;
	status = judge_read(call, &shared->snapshot, watch->wish.key, watch->wish.range_end);
	if (status != RUSD_AUTH_OLD_REVISION)
		return status;
	/* Any change outdates a JWT, but only a restriction of its user affects the watch. */
	status = auth_is_restricted(&shared->snapshot, auth.revision, grounds, &is_restricted);
	/* Clients resume a stream with a new token, but not a cancelled watch. */
	return status == RUSD_OK && is_restricted ? RUSD_RIGHTS_CHANGED : status;
}

Watch *
confirm_next(WatchHub *hub, Status *verdict)
{
	Rpc *rpc = hub->rpc;
	Watch *oldest = hub->confirmation.watches.first;

	rpc->reads.has_watches = oldest != NULL;
	if (likely(oldest == NULL))
		return NULL;
	*verdict = confirm_await_index(hub, oldest);
	/* If the permitting state was new enough, later revocations do not count (WATCH-8). */
	if (*verdict == RUSD_OK && hub->confirmation.read_index > oldest->wish.permitted_index)
		*verdict = confirm_permission(oldest);
	if (*verdict == RUSD_AGAIN && rpc->now_ns - oldest->created_ns >= rpc->request_limit_ns)
		*verdict = RUSD_TIMEOUT;
	if (*verdict != RUSD_AGAIN)
		return oldest;
	hub->due_ns = Min(hub->due_ns, rpc->now_ns + RETRY_NS);
	return NULL;
}
