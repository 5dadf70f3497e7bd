/*
 * lists.c
 *	  Responses that list leases, their keys, users or roles: built in slices, sent from memory.
 *
 * src/backend/api/rpc/lists.c
 */
#include "rusd.h"

#include "api/rpc/rpc.h"
#include "storage/store/system.h"

/* Chunks grow with the response, so that it is never copied as a whole. */
#define CHUNK_BYTES_MIN 512
#define CHUNK_BYTES_MAX (64 * 1024)

struct ListChunk
{
	ListChunk *next;
	size_t used;
	size_t capacity;
	uint8_t bytes[];
};

/* ---- building ---- */

Status
list_add(ListAnswer *list, size_t length, uint8_t **out)
{
	ListChunk *chunk = list->last;

	if (list->length + length > LARGEST_ANSWER)
		return RUSD_ANSWER_TOO_LARGE;
	if (chunk == NULL || chunk->capacity - chunk->used < length)
	{
		size_t capacity = Max(length, Min(CHUNK_BYTES_MIN + list->length, CHUNK_BYTES_MAX));

		chunk = arena_alloc(&list->small.call->arena, sizeof(*chunk) + capacity);
		if (chunk == NULL)
			return RUSD_MEMORY_EXCEEDED;
		*chunk = (ListChunk){.capacity = capacity};
		*(list->last == NULL ? &list->first : &list->last->next) = chunk;
		list->last = chunk;
	}
	*out = chunk->bytes + chunk->used;
	chunk->used += length;
	list->length += length;
	return RUSD_OK;
}

Status
list_add_header(ListAnswer *list)
{
	const ControlState *control = rpc_control(list->small.call->rpc);
	int64_t revision = list->shared->snapshot.root.revision;
	uint8_t *out;
	Status status = list_add(list, header_encode(control, revision, NULL), &out);

	if (status == RUSD_OK)
		(void) header_encode(control, revision, out);
	return status;
}

Status
list_add_record_key(ListAnswer *list, int field, RecordWalk *walk)
{
	uint64_t length = system_key_length(walk);
	uint8_t *out;
	Status status = list_add(list, framed_size(length), &out);

	if (status == RUSD_OK)
		status = system_key_read(walk, put_frame(out, field, length));
	return status == RUSD_OK ? system_next(walk) : status;
}

/* ---- sending ---- */

static Status
list_pull(NetSource *source, uint8_t *buffer, size_t max, size_t *copied)
{
	ListAnswer *list = (ListAnswer *) source;

	*copied = bytes_take(&list->small.rest, buffer, max);
	for (; *copied < max && list->first != NULL; list->first = list->first->next)
	{
		list->small.rest = (Bytes){list->first->bytes, list->first->used};
		*copied += bytes_take(&list->small.rest, buffer + *copied, max - *copied);
	}
	return RUSD_OK;
}

static Status
list_send(RpcCall *call)
{
	ListAnswer *list = call->state;
	size_t copied;

	if (list->length <= SMALL_ANSWER)
	{
		(void) list_pull(&list->small.source, call->rpc->scratch, list->length, &copied);
		return call_answer(call, call->rpc->scratch, copied);
	}
	call->holds |= HOLD_SOURCE;
	call->answer =
		(Answer){.kind = ANSWER_SOURCE, .length = list->length, .source = &list->small.source};
	return RUSD_OK;
}

/* ---- the call ---- */

Status
list_create(RpcCall *call, SharedSnapshot *shared, size_t size, CallStep add_next)
{
	ListAnswer *list;

	Assert(size >= sizeof(*list) && call->kept == NULL);
	call->waits_for_others = call->keeps && !snapshot_may_keep(call, shared);
	if (call->waits_for_others)
		return RUSD_AGAIN;
	list = arena_zalloc(&call->arena, size);
	if (list == NULL)
		return RUSD_MEMORY_EXCEEDED;
	list->small.source = (NetSource){.pull = list_pull, .close = small_source_close};
	list->small.call = call;
	list->shared = shared;
	list->add_next = add_next;
	call->state = list;
	return RUSD_OK;
}

static Status
list_next_slice(RpcCall *call)
{
	return list_answer(call, answer_may_continue(call));
}

Status
list_answer(RpcCall *call, Status first)
{
	ListAnswer *list = call->state;
	Rpc *rpc = call->rpc;
	uint64_t work_end = work_slice_end(rpc);
	Status status = first;

	for (; status == RUSD_OK && rpc->access->work < work_end; work_charge(rpc, 1))
		status = list->add_next(call);
	if (status != RUSD_OK)
	{
		snapshot_let_go(call);
		return status == RUSD_END ? list_send(call) : status;
	}
	status = snapshot_keep(call, list->shared);
	if (status != RUSD_OK)
		return status;
	/* The request timeout covers only waiting for other members. */
	call->bounded = false;
	call->step = list_next_slice;
	call_to_list(call, LIST_SLICE);
	return RUSD_OK;
}
