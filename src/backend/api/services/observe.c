/*
 * observe.c
 *	  The keys of a queue, and Election.Observe, which tells clients whose key is the oldest.
 *
 * src/backend/api/services/observe.c
 */
#include "rusd.h"

#include "api/rpc/decode.h"
#include "api/rpc/identity.h"
#include "api/services/queue.h"
#include "api/services/services.h"
#include "api/watch/watch.h"
#include "v3election.pb-c.h"
#include "v3lock.pb-c.h"

/* ==== the keys of a queue ==== */

/* ---- names ---- */

/* Copies `name` to new memory, and adds `byte`.  The memory has room for `room` more bytes. */
static uint8_t *
extend(Arena *arena, Bytes name, uint8_t byte, size_t room)
{
	uint8_t *key = arena_alloc(arena, name.length + 1 + room);

	if (key == NULL)
		return NULL;
	if (name.length > 0)
		memcpy(key, name.data, name.length);
	key[name.length] = byte;
	return key;
}

Status
queue_of(RpcCall *call, Bytes name, Queue *queue)
{
	queue->begin = (Bytes){extend(&call->arena, name, '/', 0), name.length + 1};
	queue->end = (Bytes){extend(&call->arena, name, '/' + 1, 0), name.length + 1};
	return queue->begin.data == NULL || queue->end.data == NULL ? RUSD_MEMORY_EXCEEDED : RUSD_OK;
}

Etcdserverpb__RangeRequest
queue_range(const Queue *queue)
{
	Etcdserverpb__RangeRequest range = ETCDSERVERPB__RANGE_REQUEST__INIT;

	range.key = field_of(queue->begin);
	range.range_end = field_of(queue->end);
	return range;
}

Bytes
queue_key(Arena *arena, const Queue *queue, int64_t lease)
{
	Bytes name = {queue->begin.data, queue->begin.length - 1};
	uint8_t *key = extend(arena, name, '/', LOCK_SUFFIX_BYTES);

	if (key == NULL)
		return (Bytes){NULL, 0};
	return (Bytes){key, queue->begin.length +
							lock_key_suffix(lease, (char *) key + queue->begin.length)};
}

Status
queue_count(Rpc *rpc, const Snapshot *snapshot, const Queue *queue, int64_t revision,
			uint64_t *keys)
{
	const RangeSpec spec = {.key = queue->begin,
							.range_end = queue->end,
							.view_main = revision + 1,
							.count_only = true};
	Measured found = {.count = 0};
	Status status = measure_whole_range(rpc, snapshot, &spec, &found);

	*keys = status == RUSD_AGAIN ? UINT64_MAX : (uint64_t) found.count;
	return status == RUSD_AGAIN ? RUSD_OK : status;
}

/* ---- the oldest key ---- */

/* Does one slice.  After the last one, reads the range into the arena. */
static Status
queue_read(RpcCall *call, Measuring *search, SharedSnapshot *shared, const RangeSpec *spec,
		   Arena *arena, Bytes *range)
{
	Measured found = {.bytes = 0};
	uint8_t *bytes = NULL;
	Status status;

	/* The search starts over if the store has cancelled its snapshot. */
	if (call->kept == NULL)
		finish_range(call->rpc, &search->open);
	if (call->keeps && call->kept == NULL && !snapshot_may_keep(call, shared))
		return RUSD_AGAIN;
	call->keeps = false;
	search->left = KEYS_PER_SLICE;
	status = measure_range(call->rpc, search, &shared->snapshot, spec, &found);
	if (status == RUSD_AGAIN && snapshot_keep(call, shared) == RUSD_OK)
		return RUSD_AGAIN;
	if (status == RUSD_OK)
	{
		bytes = arena_alloc(arena, found.bytes);
		status = bytes == NULL ? RUSD_MEMORY_EXCEEDED
							   : pull_whole_range(&search->open, found.bytes, bytes);
	}
	finish_range(call->rpc, &search->open);
	*range = (Bytes){bytes, found.bytes};
	return status;
}

Status
queue_find(RpcCall *call, Measuring *search, SharedSnapshot *shared, const Queue *queue,
		   int64_t before, Arena *arena, CreatedKey *found)
{
	const RangeSpec spec = {.key = queue->begin,
							.range_end = queue->end,
							.view_main = shared->snapshot.root.revision + 1,
							.limit = 1,
							.order = before == 0 ? SORT_ASCEND : SORT_DESCEND,
							.target = SORT_CREATE,
							.keys_only = true,
							.max_create = before == 0 ? 0 : before - 1,
							.field_tag = WIRE_TAG(2, WIRE_BYTES)};
	ProtobufCAllocator allocator = decode_allocator(arena);
	const Etcdserverpb__RangeResponse *response;
	Bytes range;
	Status status = queue_read(call, search, shared, &spec, arena, &range);

	if (status == RUSD_OK && range.length == 0)
		status = RUSD_NOT_FOUND;
	if (status != RUSD_OK)
		return status;
	/*
	 * The bytes have only the field `kvs` of a RangeResponse.  That is a valid RangeResponse,
	 * because a message may leave out any field.
	 */
	response = etcdserverpb__range_response__unpack(&allocator, range.length, range.data);
	if (response == NULL)
		return RUSD_MEMORY_EXCEEDED;
	*found = (CreatedKey){.key = bytes_of_data(response->kvs[0]->key),
						  .revision = response->kvs[0]->create_revision};
	return RUSD_OK;
}

/* ==== Observe ==== */

/*
 * An observer has no queue of messages.  It remembers which version of the leader's key it has sent
 * last.  When its client can take a message, it reads the next version from the store.  If the
 * leader's key is deleted, the owner of the oldest remaining key is the next leader.  Runs in
 * backends.
 */

typedef struct Observer
{
	SmallSource small;
	Queue queue;
	ChangeWait wait;
	Measuring search; /* for the leader */
	Arena leader_memory;
	CreatedKey leader; /* the leader's key; revision 0: nobody leads */
	int64_t sent;      /* revision of the latest version of the leader's key that was sent */
	/*
	 * True if nobody led when the store was last read.  The header of the next message then has the
	 * revision at which the new leader has put its key.
	 */
	bool has_waited;
	Arena memory; /* has the bytes of the message */
} Observer;

/* ---- finding the next message ---- */

static Status
observe_find_leader(Observer *observer, SharedSnapshot *shared, RangeItem *item, int64_t *revision)
{
	const Snapshot *snapshot = &shared->snapshot;
	Status status;

	arena_reset(&observer->leader_memory);
	status = queue_find(observer->small.call, &observer->search, shared, &observer->queue, 0,
						&observer->leader_memory, &observer->leader);
	if (status == RUSD_OK)
		status = range_get(snapshot, observer->leader.key, snapshot->root.revision + 1, 0, item);
	if (status != RUSD_OK)
	{
		observer->leader.revision = 0;
		observer->has_waited |= status == RUSD_NOT_FOUND;
		return status;
	}
	*revision = observer->has_waited ? item->mod_revision : snapshot->root.revision;
	observer->has_waited = false;
	return RUSD_OK;
}

/* A compaction may have removed the leader's key with its deletion. */
static Status
look_whether_gone(const Observer *observer, const Snapshot *snapshot)
{
	RangeItem item;
	Status status =
		range_get(snapshot, observer->leader.key, snapshot->root.revision + 1, 0, &item);

	if (status == RUSD_OK && item.create_revision == observer->leader.revision)
		return RUSD_NOT_FOUND;
	return status == RUSD_OK || status == RUSD_NOT_FOUND ? RUSD_END : status;
}

/*
 * Finds the next version of the leader's key, or the next leader.  Returns RUSD_NOT_FOUND if there
 * is no news.
 */
static Status
find_next(Observer *observer, SharedSnapshot *shared, RangeItem *item, int64_t *revision)
{
	const Snapshot *snapshot = &shared->snapshot;
	Status status = RUSD_END;

	if (observer->leader.revision != 0)
		status = range_get_next(snapshot, observer->leader.key, observer->sent, item);
	if (status == RUSD_NOT_FOUND)
		status = look_whether_gone(observer, snapshot);
	/*
	 * The leader's key may have been deleted, and put again by a later leader.  If a compaction has
	 * removed the deletion, range_get_next() returns the later leader's version.
	 */
	if (status == RUSD_OK && item->create_revision != observer->leader.revision)
		status = RUSD_END;
	if (status == RUSD_END)
		return observe_find_leader(observer, shared, item, revision);
	*revision = status == RUSD_OK ? item->mod_revision : 0;
	return status;
}

/*
 * Encodes the next LeaderResponse into observer->memory.  It must not lie in the scratch memory,
 * because the client may take it in several pieces.
 */
static Status
make_next(Observer *observer)
{
	RpcCall *call = observer->small.call;
	Rpc *rpc = call->rpc;
	Etcdserverpb__RangeRequest keys = queue_range(&observer->queue);
	SharedSnapshot *shared;
	RangeItem item;
	int64_t revision;
	uint64_t length;
	uint8_t *bytes, *at;
	Status status;

	snapshots_end_old(rpc);
	status = snapshot_current(rpc, &shared);
	if (status == RUSD_OK)
		status = judge_again(call, &shared->snapshot, &keys.base);
	if (call->kept != NULL)
		shared = call->kept;
	if (status == RUSD_OK)
		status = find_next(observer, shared, &item, &revision);
	if (status == RUSD_AGAIN)
		watch_stream_wake(observer->wait.stream, call->kept != NULL ? 0 : rpc->now_ns + RETRY_NS);
	if (status == RUSD_NOT_FOUND)
	{
		change_wait_again(&observer->wait);
		return RUSD_AGAIN;
	}
	if (status != RUSD_OK)
		return status;
	length = range_item_length(&item, false);
	arena_reset(&observer->memory);
	bytes = arena_alloc(&observer->memory, HEADER_MAX + framed_size(length));
	if (bytes == NULL)
		return RUSD_MEMORY_EXCEEDED;
	at = bytes + header_encode(rpc_control(rpc), revision, bytes);
	at = put_frame(at, 2, length);
	observer->small.rest = (Bytes){bytes, (size_t) (at - bytes) + length};
	status = range_item_encode(&shared->snapshot, &item, false, at);
	if (status == RUSD_OK)
		observer->sent = item.mod_revision;
	return status;
}

/* ---- the source ---- */

static Status
observer_next(NetSource *source, uint8_t *buffer, size_t max, NetMessage *message)
{
	Observer *observer = (Observer *) source;
	RpcCall *call = observer->small.call;
	Status status = call->ending;

	*message = (NetMessage){0};
	if (status == RUSD_OK)
		status = watch_stream_may_read(observer->wait.stream) ? make_next(observer) : RUSD_AGAIN;
	if (status != RUSD_AGAIN)
		snapshot_let_go(call);
	if (status == RUSD_OK)
	{
		small_source_begin(&observer->small, buffer, max, message);
	}
	else if (status != RUSD_AGAIN)
		call->answer.status = status == RUSD_END ? RUSD_OK : status;
	return status;
}

static void
observer_close(NetSource *source)
{
	Observer *observer = (Observer *) source;

	finish_range(observer->small.call->rpc, &observer->search.open);
	arena_destroy(&observer->leader_memory);
	arena_destroy(&observer->memory);
	/* This must come last, because it may free the call. */
	change_wait_end(&observer->wait);
}

Status
observe_leader(RpcCall *call, const Queue *queue)
{
	Observer *observer = arena_zalloc(&call->arena, sizeof(*observer));
	Status status;

	if (observer == NULL)
		return RUSD_MEMORY_EXCEEDED;
	/* If the client may not read the keys, the stream ends without an error, as in etcd. */
	if (!call->verdict.allows)
		call->ending = RUSD_END;
	call->verdict.allows = true;
	observer->small.source =
		(NetSource){.pull = small_source_pull, .close = observer_close, .next = observer_next};
	observer->small.call = call;
	observer->queue = *queue;
	arena_init(&observer->leader_memory, call->rpc->budget);
	arena_init(&observer->memory, call->rpc->budget);
	status = change_wait_begin(&observer->wait, call, queue->begin, queue->end);
	if (status == RUSD_OK)
		return call_answer_stream(call, &observer->small.source, true);
	change_wait_end(&observer->wait);
	return status;
}
