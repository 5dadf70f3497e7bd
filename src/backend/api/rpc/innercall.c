/*
 * innercall.c
 *	  Begins inner calls for other calls, and keeps the answers until their owners read them.
 *
 * src/backend/api/rpc/innercall.c
 */
#include "rusd.h"

#include "api/rpc/rpc.h"

/* Keeps the answer until the owner reads it.  The owner's next step runs in a later turn. */
static bool
inner_deliver(void *asker, const Answer *answer)
{
	InnerCall *inner = asker;
	RpcCall *owner = inner->owner;
	uint8_t *message = NULL;
	size_t got;

	Check(answer->kind != ANSWER_STREAM);
	inner->status = answer->status;
	if (answer->kind != ANSWER_FAILURE)
	{
		message = arena_alloc(&inner->arena, answer->length);
		inner->status = message == NULL ? RUSD_MEMORY_EXCEEDED : RUSD_OK;
	}
	if (inner->status == RUSD_OK && answer->kind == ANSWER_BYTES)
		memcpy(message, answer->data, answer->length);
	if (answer->kind == ANSWER_SOURCE)
	{
		for (uint64_t done = 0; inner->status == RUSD_OK && done < answer->length; done += got)
		{
			got = 0;
			inner->status =
				answer->source->pull(answer->source, message + done, answer->length - done, &got);
		}
		answer->source->close(answer->source);
	}
	inner->message = (Bytes){message, inner->status == RUSD_OK ? answer->length : 0};
	/* The owner's answer contains what the inner call was allowed to read. */
	owner->verdict.allows |= inner->call->verdict.allows;
	if (owner->principal.root == 0)
		owner->principal = inner->call->principal;
	call_keep_user(owner, inner->call->user);
	if (inner->call->is_accounted)
		account_assign(owner, inner->call->account);
	inner->call = NULL;
	if (owner->list == LIST_INNER)
		call_to_list(owner, LIST_READY);
	return true;
}

/* Takes the answer of an inner call that was still under way when its owner called inner_end(). */
static bool
deliver_to_nobody(void *asker, const Answer *answer)
{
	(void) asker;
	if (answer->kind == ANSWER_SOURCE)
		answer->source->close(answer->source);
	return true;
}

Status
inner_begin(InnerCall *inner)
{
	RpcCall *owner = inner->owner;
	RpcCall *call = call_create(owner->rpc);

	if (call == NULL)
		return RUSD_MEMORY_EXCEEDED;
	arena_init(&inner->arena, owner->rpc->budget);
	inner->call = call;
	call->sink = (Sink){.deliver = inner_deliver, .asker = inner};
	call->step = inner->handler;
	call->request = inner->request;
	call->term = owner->term;
	/* The inner call has the same user as its owner. */
	call->rights = RIGHTS_KEYS;
	call->token = owner->token;
	call->by_gateway = owner->by_gateway;
	if (inner->is_preauthorized)
	{
		call->is_preauthorized = true;
		call->principal = owner->principal;
		account_assign(call, owner->account);
	}
	if (inner->deadline_ns != UINT64_MAX)
		call_end_at(call, inner->deadline_ns);
	call_to_list(call, LIST_READY);
	call_to_list(owner, LIST_INNER);
	return RUSD_OK;
}

void
inner_end(InnerCall *inner)
{
	arena_destroy(&inner->arena);
	inner->message = (Bytes){NULL, 0};
	if (inner->call == NULL)
		return;
	inner->call->sink = (Sink){.deliver = deliver_to_nobody};
	/*
	 * The inner call is not freed here, because it may first have to release something.  Its
	 * deadline is set to 0, so that it ends in the next turn.
	 */
	call_end_at(inner->call, 0);
	inner->call = NULL;
}
