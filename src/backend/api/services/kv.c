/*
 * kv.c
 *	  The service KV but for transactions.
 *
 * src/backend/api/services/kv.c
 */
#include "rusd.h"

#include "api/services/services.h"
#include "base/ipc/control.h"
#include "base/ipc/ring.h"
#include "base/ipc/root.h"
#include "base/utils/config.h"
#include "storage/store/skip.h"

/* ==== what Range and RangeStream have in common ==== */

/*
 * The range is measured first.  So the fields `count` and `more` of the answer are known from the
 * beginning.
 */

/* What an answer to a range has in call->state. */
typedef struct RangeAnswer
{
	Measuring measuring;
	RangeSpec spec;
	Measured found;
	CallStep on_measured; /* answers when the range is measured */
} RangeAnswer;

/* Begins the answer to a range.  `view_main` says what the reader sees (store/range.h). */
typedef Status BeginAnswer(RpcCall *call, SharedSnapshot *shared, int64_t view_main);

static Status
measure_and_answer(RpcCall *call)
{
	RangeAnswer *answer = (RangeAnswer *) call->measuring;
	Status status = measure_begin_slice(call, &answer->measuring);

	if (status == RUSD_OK)
		status = measure_range(call->rpc, &answer->measuring, &answer->measuring.shared->snapshot,
							   &answer->spec, &answer->found);
	if (measure_goes_on(call, status))
	{
		call->step = measure_and_answer;
		return RUSD_OK;
	}
	return measure_end(call, status == RUSD_OK ? answer->on_measured(call) : status);
}

static Status
measure_first(RpcCall *call, RangeAnswer *answer, SharedSnapshot *shared, int64_t view_main)
{
	answer->measuring = (Measuring){.shared = shared};
	range_spec(call->request, view_main, 0, &answer->spec);
	call->measuring = &answer->measuring;
	return measure_and_answer(call);
}

static inline Status
read_keys(RpcCall *call, Status status, BeginAnswer *begin)
{
	const Etcdserverpb__RangeRequest *range = call->request;
	SharedSnapshot *shared;

	if (status == RUSD_OK)
		status = snapshot_for_read(call, range->serializable, &shared);
	if (status == RUSD_OK)
		status = store_check_revision(&shared->snapshot.root, range->revision);
	if (status == RUSD_OK && !call->ignores_floor)
		status = skip_check_read(&shared->snapshot, range->revision);
	if (status == RUSD_OK)
		status =
			begin(call, shared,
				  (range->revision > 0 ? range->revision : shared->snapshot.root.revision) + 1);
	/* Otherwise this step runs again. */
	if (status != RUSD_AGAIN && call->list != LIST_READY)
		count(call->rpc->area, COUNTER_RANGES, 1);
	return status;
}

/* ==== Range ==== */

/*
 * After so many misses a get waits for its pages by itself.  In a small cache the pages that it had
 * might be gone each time.
 */
#define MISSES_MOST 8

/* An answer with several keys: header and keys, then `more` and `count`. */
typedef struct KeysAnswer
{
	RangeAnswer range;
	AnswerPart parts[2];
	uint8_t head[HEADER_MAX];
	uint8_t tail[RANGE_TAIL_MAX];
} KeysAnswer;

static bool
is_simple_get(const Etcdserverpb__RangeRequest *range)
{
	return range->range_end.len == 0 && !range->count_only && range->min_mod_revision == 0 &&
		   range->max_mod_revision == 0 && range->min_create_revision == 0 &&
		   range->max_create_revision == 0 &&
		   !(range->keys_only && (uint32_t) range->sort_target == SORT_VALUE);
}

/*
 * Answers a request for a single key.  This is faster than answer_keys().  Returns RUSD_AGAIN if
 * the answer is too large or lacks memory, or if a page was missed.
 */
static Status
answer_get(RpcCall *call, const Etcdserverpb__RangeRequest *range, const Snapshot *snapshot,
		   int64_t view_main)
{
	uint8_t *scratch = call->rpc->scratch;
	uint8_t *at = scratch;
	RangeItem item;
	uint64_t length;
	Status status;

	status = range_get(snapshot, bytes_of_data(range->key), view_main, 0, &item);
	if (status != RUSD_OK && status != RUSD_NOT_FOUND)
		return status;
	at += header_encode(rpc_control(call->rpc), snapshot->root.revision, at);
	if (status == RUSD_OK)
	{
		length = range_item_length(&item, range->keys_only);
		if (length > SMALL_ANSWER || !response_admit(call, length))
			return RUSD_AGAIN;
		/* A value of several pages names them to the pager all at once, but only if it waits. */
		if (length > PAGE_BYTES)
			snapshot->access->missed = NULL;
		at = put_frame(at, 2, length);
		status = range_item_encode(snapshot, &item, range->keys_only, at);
		if (status != RUSD_OK)
			return status;
		at = range_put_tail(at + length, false, 1);
		call->found = 1;
		call->rpc->access->examined += range->key.len + item.value_length;
	}
	length = (size_t) (at - scratch);
	traffic_count_read(call->rpc, range->key, length);
	return call_answer(call, scratch, length);
}

/*
 * A client may send many gets on one connection.  If each waited for its pages, the disk would read only one
 * at a time.  So a get that lacks a page begins anew in the next turn, which first fetches the pages of all.
 */
static Status
answer_or_put_off(RpcCall *call, const Snapshot *snapshot, int64_t view_main)
{
	PageAccess *access = snapshot->access;
	PagesMissed *missed = &call->rpc->missed;
	uint32_t before = missed->count;
	Status status;

	access->missed = call->misses < MISSES_MOST ? missed : NULL;
	status = answer_get(call, call->request, snapshot, view_main);
	access->missed = NULL;
	if (likely(missed->count == before))
		return status;
	Assert(status == RUSD_AGAIN && missed->count == before + 1);
	if (missed->count == lengthof(missed->numbers))
		page_fetch_missed(access, missed);
	call->misses++;
	call_to_list(call, LIST_READY);
	return RUSD_OK;
}

/* Encodes a small answer at once. */
static Status
answer_keys(RpcCall *call)
{
	const Etcdserverpb__RangeRequest *request = call->request;
	KeysAnswer *answer = call->state;
	const Measured *found = &answer->range.found;
	OpenRange *open = &answer->range.measuring.open;
	Bytes head = answer->parts[0].literal;
	Bytes tail = {answer->tail, (size_t) (range_put_tail(answer->tail, found->more, found->count) -
										  answer->tail)};
	uint64_t length = head.length + found->bytes + tail.length;
	uint8_t *scratch = call->rpc->scratch;
	Status status = RUSD_OK;

	/* Reading many keys may have taken long, so the clock is read again. */
	call->rpc->now_ns = Max(call->rpc->now_ns, clock_os.monotonic_ns(&clock_os));
	call->found = found->count;
	answer->parts[0].spec = &answer->range.spec;
	answer->parts[0].bytes = found->bytes;
	answer->parts[1].literal = tail;
	if (length > SMALL_ANSWER)
		status = response_keep(call, answer->range.measuring.shared, length);
	if (status == RUSD_OK && call->kept != NULL)
		status = answer_send(call, &call->kept->snapshot, answer->parts, 2, length, open);
	else if (status == RUSD_OK)
	{
		memcpy(scratch, head.data, head.length);
		status = pull_whole_range(open, found->bytes, scratch + head.length);
		memcpy(scratch + head.length + found->bytes, tail.data, tail.length);
		if (status == RUSD_OK)
			status = call_answer(call, scratch, length);
	}
	if (status == RUSD_OK)
		traffic_count_read(call->rpc, request->key, length);
	return status;
}

static Status
begin_keys(RpcCall *call, SharedSnapshot *shared, int64_t view_main)
{
	const Etcdserverpb__RangeRequest *range = call->request;
	KeysAnswer *answer = call->state;
	Status status;

	if (is_simple_get(range))
	{
		status = answer_or_put_off(call, &shared->snapshot, view_main);
		if (status != RUSD_AGAIN)
			return status;
	}
	if (!response_admit(call, READ_MEMORY))
		return response_wait(call);
	if (answer == NULL)
		answer = arena_alloc(&call->arena, sizeof(*answer));
	if (answer == NULL)
		return response_wait(call);
	memset(answer, 0, sizeof(*answer));
	answer->parts[0].literal =
		(Bytes){answer->head, header_encode(rpc_control(call->rpc), shared->snapshot.root.revision,
											answer->head)};
	call->state = answer;
	answer->range.on_measured = answer_keys;
	status = measure_first(call, &answer->range, shared, view_main);
	return status == RUSD_MEMORY_EXCEEDED ? response_wait(call) : status;
}

Status
kv_range(RpcCall *call)
{
	return read_keys(call, range_check(call->request), begin_keys);
}

/* ==== RangeStream ==== */

/*
 * A message has as many whole keys as fit into the output buffer.  They are written there straight
 * from the pages of the store.  A key that does not fit becomes a message of its own.
 *
 * Nothing is encoded before the client's window has room for it.  So a stream of any length needs
 * only one struct of fixed size.
 */

#define FIELD_RANGE_RESPONSE 1
/*
 * The most bytes before the keys of a message: the tag of RangeStreamResponse.range_response, and
 * its length.
 */
#define FRAME_HEAD_MAX 5
/*
 * The most bytes after the last key of the answer: the fields `header`, `more` and `count` (KV-55).
 */
#define STREAM_TAIL_MAX (HEADER_MAX + RANGE_TAIL_MAX)
/* If the buffer has room for fewer bytes than this, the stream does not try to write a key. */
#define ROOM_MIN 256
/* etcd's first message has this many keys, and later ones grow to --max-request-bytes (KV-54). */
#define FIRST_CHUNK_KEYS 10

typedef struct RangeStream
{
	NetSource source;
	RpcCall *call;
	RangeAnswer range;
	int64_t revision; /* the whole stream is read at this revision (KV-56) */
	uint64_t checked; /* change count of the root that was last checked for a compaction (KV-57) */
	uint64_t left;    /* bytes of the keys that were not sent yet */
	uint64_t spared;  /* a compaction does not end the stream within this many bytes of its end */
	/* if a key is sent as a message of its own, how many of the key's bytes were not sent yet */
	uint64_t of_key;
	/*
	 * These bytes are sent first.  They are the tag and the length of a message with one key, or a
	 * whole message without keys.
	 */
	uint8_t small[FRAME_HEAD_MAX + STREAM_TAIL_MAX];
	size_t small_at;
	size_t small_length;
	uint8_t tail[STREAM_TAIL_MAX];
	size_t tail_length;
} RangeStream;

/* ---- the messages ---- */

/*
 * The stream must end if its revision was compacted (KV-57), if its snapshot was released because
 * the store needed room, or if call->ending is set, for example without a leader (RPC-7).
 */
static Status
range_stream_may_go_on(RangeStream *stream)
{
	Rpc *rpc = stream->call->rpc;
	uint64_t change = atomic_load_explicit(&rpc->shm->root->change_count, memory_order_acquire);
	RootState root;
	Status status = stream->call->ending;

	if (status == RUSD_OK)
		status = answer_may_continue(stream->call);
	if (status != RUSD_OK || change == stream->checked || stream->left <= stream->spared)
		return status;
	stream->checked = change;
	shm_root_read(rpc->shm, &root);
	return stream->revision < root.compacted ? RUSD_COMPACTED : RUSD_OK;
}

/*
 * The content of a message begins at buffer + FRAME_HEAD_MAX and has `length` bytes.  Writes the
 * message's tag and length to `buffer`, and moves the content so that it follows them directly.
 * Returns the length of all three.
 */
static size_t
put_head_before(uint8_t *buffer, size_t length)
{
	size_t head = frame_size(length);

	if (head < FRAME_HEAD_MAX)
		memmove(buffer + head, buffer + FRAME_HEAD_MAX, length);
	(void) put_frame(buffer, FIELD_RANGE_RESPONSE, length);
	return head + length;
}

/*
 * Makes a message from as many whole keys as fit into the buffer.  If the last key of the answer is
 * among them, adds the end of the answer, if there is room.  If not even one key fits, message->got
 * is 0, and *length is the length of that key.
 */
static Status
keys_message(RangeStream *stream, uint8_t *buffer, size_t max, NetMessage *message,
			 uint64_t *length)
{
	size_t room = max < ROOM_MIN ? 0 : max - FRAME_HEAD_MAX;
	uint8_t *keys = buffer + (room == 0 ? 0 : FRAME_HEAD_MAX);
	size_t got;
	Status status = range_pull_whole(stream->range.measuring.open.reader, keys, room, &got, length);

	if (status != RUSD_OK || got == 0)
		return status;
	stream->left -= got;
	if (stream->left == 0 && stream->tail_length <= room - got)
	{
		memcpy(keys + got, stream->tail, stream->tail_length);
		got += stream->tail_length;
		message->last = true;
	}
	message->got = message->length = put_head_before(buffer, got);
	return RUSD_OK;
}

/*
 * Prepares a message that range_stream_pull() then sends.  It has a tag and a length, then the
 * bytes in `behind`, and then `of_key` bytes of a key.
 */
static void
small_message(RangeStream *stream, const uint8_t *behind, size_t behind_length, uint64_t of_key,
			  NetMessage *message)
{
	uint8_t *at = put_frame(stream->small, FIELD_RANGE_RESPONSE, behind_length + of_key);

	if (behind_length > 0)
		memcpy(at, behind, behind_length);
	stream->small_at = 0;
	stream->small_length = (size_t) (at - stream->small) + behind_length;
	stream->of_key = of_key;
	message->length = stream->small_length + of_key;
}

static Status
range_stream_next(NetSource *source, uint8_t *buffer, size_t max, NetMessage *message)
{
	RangeStream *stream = (RangeStream *) source;
	uint64_t length = 0;
	Status status = range_stream_may_go_on(stream);

	*message = (NetMessage){0};
	if (status == RUSD_OK && !account_try_run(stream->call))
		status = RUSD_AGAIN;
	if (status == RUSD_OK && stream->left == 0)
	{
		small_message(stream, stream->tail, stream->tail_length, 0, message);
		message->last = true;
	}
	else if (status == RUSD_OK)
	{
		status = keys_message(stream, buffer, max, message, &length);
		if (status == RUSD_OK && message->got == 0)
		{
			small_message(stream, NULL, 0, length, message);
			stream->left -= length;
		}
	}
	if (status == RUSD_AGAIN)
		return call_yield(stream->call);
	if (status != RUSD_OK || message->last)
		stream->call->answer.status = status;
	return status;
}

static Status
range_stream_pull(NetSource *source, uint8_t *buffer, size_t max, size_t *got)
{
	RangeStream *stream = (RangeStream *) source;
	size_t small = Min(max, stream->small_length - stream->small_at);
	Status status;

	memcpy(buffer, stream->small + stream->small_at, small);
	stream->small_at += small;
	*got = small;
	if (small == max || stream->of_key == 0)
		return RUSD_OK;
	status = answer_may_continue(stream->call);
	if (status == RUSD_OK)
		status = range_pull(stream->range.measuring.open.reader, buffer + small,
							Min(max - small, stream->of_key), got);
	if (status != RUSD_OK)
	{
		stream->call->answer.status = status;
		return status;
	}
	stream->of_key -= *got;
	*got += small;
	return RUSD_OK;
}

static void
range_stream_close(NetSource *source)
{
	RangeStream *stream = (RangeStream *) source;

	source_closed(stream->call, &stream->range.measuring.open);
}

/* ---- the call ---- */

/*
 * While a slow client receives one of etcd's messages, etcd has already read the next.  A compaction
 * affects neither, and clients that work with etcd must not see more errors here.
 */
static uint64_t
read_ahead_of_etcd(uint64_t bytes, int64_t keys)
{
	uint64_t first_chunk = (bytes / (uint64_t) Max(keys, 1) + 1) * FIRST_CHUNK_KEYS;

	return 2 * Max(first_chunk, (uint64_t) config.max_request_bytes);
}

/* Sends a single message if the range is small. */
static Status
answer_stream(RpcCall *call)
{
	const Etcdserverpb__RangeRequest *request = call->request;
	RangeStream *stream = call->state;
	const Measured *found = &stream->range.found;
	OpenRange *open = &stream->range.measuring.open;
	uint8_t *at = stream->tail + stream->tail_length;
	uint8_t *scratch = call->rpc->scratch;
	uint64_t length;
	Status status = RUSD_OK;

	stream->tail_length = (size_t) (range_put_tail(at, found->more, found->count) - stream->tail);
	stream->left = found->bytes;
	stream->spared = read_ahead_of_etcd(found->bytes, found->more ? request->limit : found->count);
	length = stream->left + stream->tail_length;
	if (length > SMALL_ANSWER)
		status = response_keep(call, stream->range.measuring.shared, length);
	if (status == RUSD_OK && call->kept != NULL)
	{
		read_by_turns(call, open);
		status = call_answer_stream(call, &stream->source, false);
	}
	else if (status == RUSD_OK)
	{
		at = scratch + FRAME_HEAD_MAX;
		status = pull_whole_range(open, stream->left, at);
		memcpy(at + stream->left, stream->tail, stream->tail_length);
		if (status == RUSD_OK)
			status = call_answer(call, scratch, put_head_before(scratch, length));
	}
	if (status == RUSD_OK)
		traffic_count_read(call->rpc, request->key, length);
	return status;
}

static Status
begin_stream(RpcCall *call, SharedSnapshot *shared, int64_t view_main)
{
	RangeStream *stream = call->state;
	Status status;

	if (!response_admit(call, READ_MEMORY))
		return response_wait(call);
	if (stream == NULL)
		stream = arena_alloc(&call->arena, sizeof(*stream));
	if (stream == NULL)
		return response_wait(call);
	memset(stream, 0, sizeof(*stream));
	stream->source = (NetSource){
		.pull = range_stream_pull, .close = range_stream_close, .next = range_stream_next};
	stream->call = call;
	stream->revision = view_main - 1;
	stream->tail_length =
		header_encode(rpc_control(call->rpc), shared->snapshot.root.revision, stream->tail);
	call->state = stream;
	stream->range.on_measured = answer_stream;
	status = measure_first(call, &stream->range, shared, view_main);
	return status == RUSD_MEMORY_EXCEEDED ? response_wait(call) : status;
}

/* Also refuses the sort orders and filters that a stream does not support (KV-51). */
Status
kv_range_stream(RpcCall *call)
{
	const Etcdserverpb__RangeRequest *range = call->request;
	Status status = range_check(range);

	if (status == RUSD_OK && range->sort_order != ETCDSERVERPB__RANGE_REQUEST__SORT_ORDER__NONE &&
		(range->sort_order != ETCDSERVERPB__RANGE_REQUEST__SORT_ORDER__ASCEND ||
		 range->sort_target != ETCDSERVERPB__RANGE_REQUEST__SORT_TARGET__KEY))
		status = RUSD_STREAM_SORT;
	else if (status == RUSD_OK &&
			 (range->min_mod_revision != 0 || range->max_mod_revision != 0 ||
			  range->min_create_revision != 0 || range->max_create_revision != 0))
		status = RUSD_STREAM_FILTER;
	return read_keys(call, status, begin_stream);
}

/* ==== Put, DeleteRange, Compact ==== */

/*
 * The answer to a write is made after the write was applied.  Some answers also need the keys as they
 * were before the write.  They are read at the view (main, 0), where main is the write's revision
 * (store/range.h).
 */

#define TAG_PREV_KV WIRE_TAG(2, WIRE_BYTES)
#define TAG_PREV_KVS WIRE_TAG(3, WIRE_BYTES)

typedef struct PreviousAnswer
{
	WriteAnswer write;
	AnswerPart part;
	RangeSpec spec;
	uint8_t head[HEADER_MAX + RANGE_TAIL_MAX];
} PreviousAnswer;

/* Proposes a single put or delete. */
static Status
propose_op(RpcCall *call, EntryKind kind, const OpHeader *op, Bytes key, Bytes range_end,
		   Bytes value)
{
	size_t length = sizeof(EntryHeader) + op_encode(NULL, op, key, range_end, value);
	uint8_t *payload =
		length <= PROPOSAL_PIECE_MAX ? call->rpc->scratch : proposal_memory(call, length);

	if (payload == NULL)
		return RUSD_MEMORY_EXCEEDED;
	/* What the call needs to wait for its response is allocated before it can take effect. */
	if ((op->flags & OP_PREV_KV) != 0 && call->measuring == NULL &&
		(call->measuring = arena_zalloc(&call->arena, sizeof(PreviousAnswer))) == NULL)
		return RUSD_MEMORY_EXCEEDED;
	op_encode(payload + sizeof(EntryHeader), op, key, range_end, value);
	return propose(call, kind, payload, length,
				   (op->flags & OP_PREV_KV) != 0 ? ENTRY_WANTS_PIN : 0);
}

static Status
measure_previous(RpcCall *call)
{
	PreviousAnswer *state = (PreviousAnswer *) call->measuring;
	WriteAnswer *write = &state->write;
	Measured found;
	Status status =
		measure_range(call->rpc, &write->measuring, &write->snapshot, &state->spec, &found);

	if (status != RUSD_OK)
		return status;
	finish_range(call->rpc, &write->measuring.open);
	state->part.bytes = found.bytes;
	traffic_count(call->rpc, state->spec.key, &(TrafficSum){.read_bytes = found.bytes});
	write->parts = &state->part;
	write->count = 1;
	write->length = state->part.literal.length + found.bytes;
	return RUSD_OK;
}

/*
 * Answers with a header, the bytes in `middle`, and the keys that the range had before the write.
 */
static Status
answer_with_previous(RpcCall *call, const Reply *reply, const uint8_t *middle, size_t middle_length,
					 Bytes key, Bytes range_end, uint8_t field_tag)
{
	PreviousAnswer *state = (PreviousAnswer *) call->measuring;
	size_t head;

	state->spec = (RangeSpec){
		.key = key, .range_end = range_end, .view_main = reply_main(reply), .field_tag = field_tag};
	head = header_encode(rpc_control(call->rpc), reply->revision, state->head);
	if (middle_length > 0)
		memcpy(state->head + head, middle, middle_length);
	state->part =
		(AnswerPart){.literal = {state->head, head + middle_length}, .spec = &state->spec};
	state->write.measure = measure_previous;
	return answer_write(call, reply, &state->write);
}

/* Answers with a header and the bytes in `rest`. */
static Status
answer_plain(RpcCall *call, const Reply *reply, const uint8_t *rest, size_t rest_length)
{
	uint8_t *scratch = call->rpc->scratch;
	size_t length;

	length = header_encode(rpc_control(call->rpc), reply->revision, scratch);
	if (rest_length > 0)
		memcpy(scratch + length, rest, rest_length);
	return call_answer(call, scratch, length + rest_length);
}

static Status
put_replied(RpcCall *call, const Reply *reply)
{
	const Etcdserverpb__PutRequest *put = call->request;

	count(call->rpc->area, COUNTER_PUTS, 1);
	traffic_count_write(call->rpc, put->key, put->key.len + put->value.len);
	if (put->prev_kv)
		return answer_with_previous(call, reply, NULL, 0, bytes_of_data(put->key), (Bytes){NULL, 0},
									TAG_PREV_KV);
	return answer_plain(call, reply, NULL, 0);
}

Status
kv_put(RpcCall *call)
{
	const Etcdserverpb__PutRequest *put = call->request;
	OpHeader op = put_op(put);
	SharedSnapshot *shared;
	Status status;

	status = snapshot_current(call->rpc, &shared);
	if (status == RUSD_OK)
		status = quota_check_write(call->rpc, quota_cost_put(put));
	if (status == RUSD_NOSPACE)
		return quota_exceeded(call);
	if (status == RUSD_OK)
		status = put_check(put);
	if (status != RUSD_OK)
		return status;
	call->on_reply = put_replied;
	return propose_op(call, ENTRY_PUT, &op, bytes_of_data(put->key), (Bytes){NULL, 0},
					  bytes_of_data(put->value));
}

static Status
delete_replied(RpcCall *call, const Reply *reply)
{
	const Etcdserverpb__DeleteRangeRequest *request = call->request;
	uint8_t deleted[RANGE_TAIL_MAX];
	size_t length = (size_t) (put_varint_field(deleted, 2, reply->value) - deleted);

	count(call->rpc->area, COUNTER_DELETES, 1);
	traffic_count_write(call->rpc, request->key, request->key.len + request->range_end.len);
	call->found = (int64_t) reply->value;
	if (request->prev_kv && reply->value > 0)
		return answer_with_previous(call, reply, deleted, length, bytes_of_data(request->key),
									bytes_of_data(request->range_end), TAG_PREV_KVS);
	return answer_plain(call, reply, deleted, length);
}

Status
kv_delete_range(RpcCall *call)
{
	const Etcdserverpb__DeleteRangeRequest *request = call->request;
	OpHeader op = delete_op(request);
	Status status = delete_check(request);

	if (status != RUSD_OK)
		return status;
	call->on_reply = delete_replied;
	return propose_op(call, ENTRY_DELETE_RANGE, &op, bytes_of_data(request->key),
					  bytes_of_data(request->range_end), (Bytes){NULL, 0});
}

static Status
compact_replied(RpcCall *call, const Reply *reply)
{
	return answer_plain(call, reply, NULL, 0);
}

/*
 * Decides whether the call may go on after the time limit T_req.  It may if it waits only until old
 * data is removed (COMPACT-5).
 *
 * The entry of a physical compaction is answered when the removal that is under way has ended.  If
 * there is no removal under way, the call waits for the decision about its entry.
 */
static bool
waits_for_removal(const RpcCall *call)
{
	const Etcdserverpb__CompactionRequest *request = call->request;
	RootState root;

	shm_root_read(call->rpc->shm, &root);
	return request->physical && call->list == LIST_REPLY && root.compacted >= request->revision &&
		   root.compaction_done < root.compacted;
}

Status
kv_compact(RpcCall *call)
{
	const Etcdserverpb__CompactionRequest *request = call->request;
	EntryCompact compact = {.revision = request->revision, .physical = request->physical};

	call->on_reply = compact_replied;
	call->goes_on = waits_for_removal;
	return propose_body(call, ENTRY_COMPACT, &compact, sizeof(compact));
}
