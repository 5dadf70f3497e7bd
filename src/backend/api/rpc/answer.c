/*
 * answer.c
 *	  Ranges for answers: they are measured first, and large ones are read while the client takes them.
 *
 * src/backend/api/rpc/answer.c
 */
#include "rusd.h"

#include "api/rpc/rpc.h"
#include "base/ipc/area.h"
#include "base/ipc/ring.h"

/* ==== waiting for memory ==== */

/*
 * A response holds memory until the client's window admits it, and costs far more than its waiting
 * request.  So a connection produces responses only as fast as it sends them [rpc-30].
 */

/* Unsent responses may take this fraction of --backend-memory, or less while that is tight. */
#define UNSENT_DIVISOR 32
#define UNSENT_TIGHT_DIVISOR 256
/* Shorter responses overtake the queue, up to twice that limit. */
#define SHORT_ANSWER 4096
/* If long-lived calls hold the memory, a read fails once its queue has stalled for this long. */
#define MEMORY_WAIT_MAX_NS UINT64_C(10000000000)
#define PIN_WAIT_MAX_NS UINT64_C(1000000000)

static bool
memory_is_tight(const Rpc *rpc)
{
	return atomic_load_explicit(rpc->shm->memory_is_tight, memory_order_relaxed) != 0 ||
		   (rpc->gate != NULL && rpc->gate->is_tight);
}

static uint64_t
unsent_limit(const Rpc *rpc)
{
	uint64_t memory = rpc->shm->layout.backend_memory;
	uint64_t low = Max(memory / UNSENT_TIGHT_DIVISOR, 4 * SMALL_ANSWER);
	/* The window is an equal share, so that the limits of many connections still fit together. */
	uint64_t share = rpc->gate != NULL ? rpc->gate->window : UINT64_MAX;

	/* One long response, which the client may read slowly or last, must not block all others. */
	if (memory_is_tight(rpc))
		return Max(Min(low, share / 4), SMALL_ANSWER + SHORT_ANSWER);
	return Max(low, Min(memory / UNSENT_DIVISOR, share));
}

uint64_t
answer_memory_due(const Rpc *rpc)
{
	return rpc->unsent_bytes >= unsent_limit(rpc) ? UINT64_MAX : rpc->memory_retry_ns;
}

static bool
is_next_for_memory(const RpcCall *call)
{
	const Rpc *rpc = call->rpc;

	return (rpc->lists[LIST_EXCESS_READS].first == NULL || call->has_queued) &&
		   answer_memory_due(rpc) <= rpc->now_ns;
}

bool
answer_has_memory(const RpcCall *call, uint64_t bytes)
{
	const Rpc *rpc = call->rpc;

	/* Inner calls and HTTP pages have short results. */
	if (call->method == NULL)
		return true;
	if (bytes <= SHORT_ANSWER && likely(rpc->unsent_bytes < 2 * unsent_limit(rpc)))
		return true;
	if (!is_next_for_memory(call))
		return false;
	/* A response that net cannot copy fails for good. */
	return likely(rpc->unsent_bytes == 0 && !memory_is_tight(rpc)) ||
		   budget_has_space(rpc->budget, bytes);
}

Status
answer_await_memory(RpcCall *call)
{
	Rpc *rpc = call->rpc;

	if (call->method == NULL)
		return RUSD_MEMORY_EXCEEDED;
	if (call->waits_ns == 0)
	{
		call->waits_ns = rpc->now_ns;
		count(rpc->area, COUNTER_MEMORY_WAITS, 1);
	}
	/* It was this call's turn, so an allocation has failed.  Other connections signal nothing. */
	if (!call->is_written && is_next_for_memory(call))
	{
		if (rpc->unsent_bytes == 0 &&
			rpc->now_ns >= Max(call->waits_ns, rpc->memory_progress_ns) + MEMORY_WAIT_MAX_NS)
			return RUSD_MEMORY_EXCEEDED;
		rpc->memory_retry_ns = rpc->now_ns + RETRY_NS;
	}
	/* T_req is for what other members must do, and the call has its read index. */
	call->bounded = false;
	if (call->limiter != NULL)
		limiter_leave(call);
	call_to_list(call, LIST_EXCESS_READS);
	return RUSD_AGAIN;
}

void
answer_count_unsent(RpcCall *call)
{
	call->unsent_bytes = (uint32_t) Min(call->answer.length, SMALL_ANSWER);
	call->rpc->unsent_bytes += call->unsent_bytes;
}

void
answer_release_memory(Rpc *rpc, uint64_t bytes)
{
	Assert(bytes <= rpc->unsent_bytes);
	rpc->unsent_bytes -= bytes;
	rpc->memory_retry_ns = 0;
}

/* ==== ranges ==== */

/* fit_limit() works outside the slices, for each range of a transaction.  Inner pages need no keys. */
#define FIT_KEYS 32

/* Memory for sorting is left out, or one sorted list would hold up all other reads. */
static uint64_t
unsent_cost(const OpenRange *open)
{
	return Min(open->memory, SMALL_ANSWER);
}

/*
 * Sorting takes memory for as many keys as the limit allows.  So this lowers the limit to the number
 * of keys in the range, which leaves the result as it is, if they can be counted quickly.
 */
static void
fit_limit(const Snapshot *snapshot, RangeSpec *spec)
{
	RangeSpec counting = *spec;
	uint64_t left = FIT_KEYS;
	RangeReader *reader;
	Measured found;

	counting.count_only = true;
	if (range_open(snapshot, &counting, &reader) != RUSD_OK)
		return;
	range_limit(reader, &left);
	if (range_measure(reader, &found.count, &found.bytes, &found.more) == RUSD_OK &&
		(spec->limit <= 0 || spec->limit > found.count))
		spec->limit = Max(found.count, 1);
	range_close(reader);
}

static Status
open_range(Rpc *rpc, const Snapshot *snapshot, const RangeSpec *spec, OpenRange *open)
{
	RangeSpec fitted = *spec;
	Status status;

	if (unlikely(range_memory(spec) > READ_MEMORY))
		fit_limit(snapshot, &fitted);
	open->reader = NULL;
	open->memory = range_memory(&fitted);
	/* A list that lacks sort memory waits, which must not count as a refusal. */
	if ((open->memory > READ_MEMORY && !budget_has_space(rpc->budget, open->memory)) ||
		!rpc->budget->take(rpc->budget, open->memory))
		return RUSD_MEMORY_EXCEEDED;
	status = range_open(snapshot, &fitted, &open->reader);
	if (status == RUSD_OK)
	{
		range_use_spare(open->reader, rpc->budget);
		rpc->unsent_bytes += unsent_cost(open);
		return RUSD_OK;
	}
	open->reader = NULL;
	rpc->budget->give(rpc->budget, open->memory);
	return status;
}

void
finish_range(Rpc *rpc, OpenRange *open)
{
	if (open->reader == NULL)
		return;
	range_close(open->reader);
	rpc->budget->give(rpc->budget, open->memory);
	answer_release_memory(rpc, unsent_cost(open));
	open->reader = NULL;
}

Status
pull_whole_range(OpenRange *open, uint64_t bytes, uint8_t *buffer)
{
	uint64_t done = 0;
	Status status = RUSD_OK;

	range_limit(open->reader, NULL);
	while (status == RUSD_OK && done < bytes)
	{
		size_t got = 0;

		status = range_pull(open->reader, buffer + done, bytes - done, &got);
		done += got;
	}
	return status;
}

/* ---- measuring ---- */

Status
measure_begin_slice(RpcCall *call, Measuring *measuring)
{
	measuring->left = KEYS_PER_SLICE;
	return measuring->is_sliced && answer_is_ended(call) ? RUSD_SNAPSHOT_ENDED : RUSD_OK;
}

Status
measure_range(Rpc *rpc, Measuring *measuring, const Snapshot *snapshot, const RangeSpec *spec,
			  Measured *found)
{
	OpenRange *open = &measuring->open;

	if (open->reader == NULL)
	{
		Status status = open_range(rpc, snapshot, spec, open);

		if (status != RUSD_OK)
			return status;
		if (measuring->left != UINT64_MAX)
			range_limit(open->reader, &measuring->left);
	}
	return range_measure(open->reader, &found->count, &found->bytes, &found->more);
}

Status
measure_whole_range(Rpc *rpc, const Snapshot *snapshot, const RangeSpec *spec, Measured *found)
{
	Measuring measuring = {.left = KEYS_PER_SLICE};
	Status status = measure_range(rpc, &measuring, snapshot, spec, found);

	finish_range(rpc, &measuring.open);
	return status;
}

/* Reads the range of a part in one go.  It must have been measured within one slice. */
static Status
read_part_range(Rpc *rpc, const Snapshot *snapshot, const AnswerPart *part, uint8_t *buffer)
{
	Measuring measuring = {.left = UINT64_MAX};
	Measured found = {.bytes = 0};
	Status status = measure_range(rpc, &measuring, snapshot, part->spec, &found);

	/* The length of the whole answer was computed from part->bytes [rpc-7]. */
	Check(status != RUSD_OK || found.bytes == part->bytes);
	if (status == RUSD_OK)
		status = pull_whole_range(&measuring.open, found.bytes, buffer);
	finish_range(rpc, &measuring.open);
	return status;
}

/* Also runs if the client goes away before everything is measured. */
static void
measure_give_back(RpcCall *call)
{
	finish_range(call->rpc, &call->measuring->open);
	snapshot_let_go(call);
}

bool
measure_goes_on(RpcCall *call, Status status)
{
	Measuring *measuring = call->measuring;

	if (status != RUSD_AGAIN || snapshot_keep(call, measuring->shared) != RUSD_OK)
		return false;
	/* The time limit is for what other members must do, and the call needs nothing more from them. */
	call->bounded = false;
	call->on_gone = measure_give_back;
	measuring->is_sliced = true;
	call_to_list(call, LIST_SLICE);
	return true;
}

Status
measure_end(RpcCall *call, Status status)
{
	call->on_gone = NULL;
	if ((call->holds & HOLD_SOURCE) == 0)
		measure_give_back(call);
	return status;
}

/* ==== answers that are read while the client takes them ==== */

void
read_by_turns(const RpcCall *call, const OpenRange *open)
{
	/* An inner call gives its answer at once.  Such answers are small. */
	range_limit(open->reader, call->sink.go_on == NULL ? NULL : &call->rpc->keys_left);
}

void
source_closed(RpcCall *call, OpenRange *open)
{
	call_to_list(call, LIST_NONE);
	finish_range(call->rpc, open);
	snapshot_let_go(call);
	call_drop(call, HOLD_SOURCE);
}

void
small_source_begin(SmallSource *small, uint8_t *buffer, size_t max, NetMessage *message)
{
	message->length = small->rest.length;
	message->got = bytes_take(&small->rest, buffer, max);
}

Status
small_source_pull(NetSource *source, uint8_t *buffer, size_t max, size_t *got)
{
	*got = bytes_take(&((SmallSource *) source)->rest, buffer, max);
	return RUSD_OK;
}

void
small_source_close(NetSource *source)
{
	call_drop(((SmallSource *) source)->call, HOLD_SOURCE);
}

bool
answer_is_ended(RpcCall *call)
{
	snapshots_end_old(call->rpc);
	return call->kept == NULL;
}

/*
 * When an answer comes to a part with a range, it opens a reader for this range.  It closes the
 * reader when all bytes of the range are sent: their number was measured before.  All readers read
 * the same snapshot, which the call keeps.
 */
typedef struct PartSource
{
	NetSource source;
	RpcCall *call;
	const Snapshot *snapshot;
	const AnswerPart *parts;
	uint32_t count;
	uint32_t current;
	/*
	 * How many bytes of the part were read.  The literal bytes are read first, and then those of
	 * the range.
	 */
	uint64_t offset;
	OpenRange open;   /* reader of the current part, if it is open */
	bool is_measured; /* this reader has measured its range, and can be pulled from */
} PartSource;

/* Reads bytes of the range in the current part. */
static Status
pull_range(PartSource *answer, const AnswerPart *part, uint8_t *buffer, size_t max, size_t *got)
{
	RpcCall *call = answer->call;
	uint64_t left = part->literal.length + part->bytes - answer->offset;
	Status status = RUSD_OK;

	if (answer->open.reader == NULL)
	{
		answer->is_measured = false;
		status = open_range(call->rpc, answer->snapshot, part->spec, &answer->open);
		if (status != RUSD_OK)
			return status;
		read_by_turns(call, &answer->open);
	}
	/* A new reader must measure the range before it returns any bytes. */
	if (!answer->is_measured)
	{
		Measured found;

		status = range_measure(answer->open.reader, &found.count, &found.bytes, &found.more);
		Check(status != RUSD_OK || found.bytes == part->bytes);
		answer->is_measured = status == RUSD_OK;
	}
	if (status == RUSD_OK)
		status = range_pull(answer->open.reader, buffer, Min(max, left), got);
	if (status == RUSD_OK && *got == left)
		finish_range(call->rpc, &answer->open);
	return status;
}

static Status
answer_source_pull(NetSource *source, uint8_t *buffer, size_t max, size_t *got)
{
	PartSource *answer = (PartSource *) source;

	*got = 0;
	if (answer_is_ended(answer->call))
		return RUSD_SNAPSHOT_ENDED;
	if (!account_try_run(answer->call))
		return call_yield(answer->call);
	while (*got < max && answer->current < answer->count)
	{
		const AnswerPart *part = &answer->parts[answer->current];
		size_t piece = 0;
		Status status = RUSD_OK;

		if (answer->offset == part->literal.length + part->bytes)
		{
			answer->current++;
			answer->offset = 0;
			continue;
		}
		if (answer->offset < part->literal.length)
		{
			piece = Min(max - *got, part->literal.length - answer->offset);
			memcpy(buffer + *got, part->literal.data + answer->offset, piece);
		}
		else
			status = pull_range(answer, part, buffer + *got, max - *got, &piece);
		if (status != RUSD_OK && *got > 0)
			return RUSD_OK;
		if (status != RUSD_OK)
			return status == RUSD_AGAIN ? call_yield(answer->call) : status;
		*got += piece;
		answer->offset += piece;
	}
	return RUSD_OK;
}

static void
answer_source_close(NetSource *source)
{
	PartSource *answer = (PartSource *) source;

	source_closed(answer->call, &answer->open);
}

Status
answer_send(RpcCall *call, const Snapshot *snapshot, const AnswerPart *parts, uint32_t count,
			uint64_t length, OpenRange *first)
{
	PartSource *answer = NULL;

	if (length <= LARGEST_ANSWER)
		answer = arena_zalloc(&call->arena, sizeof(*answer));
	if (answer == NULL)
	{
		if (first != NULL)
			finish_range(call->rpc, first);
		snapshot_let_go(call);
		return length > LARGEST_ANSWER ? RUSD_ANSWER_TOO_LARGE : RUSD_MEMORY_EXCEEDED;
	}
	answer->source = (NetSource){.pull = answer_source_pull, .close = answer_source_close};
	answer->call = call;
	answer->snapshot = snapshot;
	answer->parts = parts;
	answer->count = count;
	if (first != NULL)
	{
		answer->open = *first;
		answer->is_measured = true;
		read_by_turns(call, first);
	}
	call->holds |= HOLD_SOURCE;
	call->answer = (Answer){.kind = ANSWER_SOURCE, .length = length, .source = &answer->source};
	/* Its readers are opened while it is sent, when it can no longer wait. */
	if (first == NULL)
		answer_count_unsent(call);
	return RUSD_OK;
}

Status
answer_encode(RpcCall *call, const Snapshot *snapshot, const AnswerPart *parts, uint32_t count)
{
	Rpc *rpc = call->rpc;
	uint8_t *at = rpc->scratch;
	Status status = RUSD_OK;

	for (uint32_t i = 0; i < count && status == RUSD_OK; i++)
	{
		memcpy(at, parts[i].literal.data, parts[i].literal.length);
		at += parts[i].literal.length;
		if (parts[i].bytes > 0)
			status = read_part_range(rpc, snapshot, &parts[i], at);
		at += parts[i].bytes;
	}
	return status == RUSD_OK ? call_answer(call, rpc->scratch, (uint64_t) (at - rpc->scratch))
							 : status;
}

/* ---- answers to writes: they are read from the state that the reply names ---- */

static void
write_answer_end(RpcCall *call)
{
	WriteAnswer *answer = (WriteAnswer *) call->measuring;

	finish_range(call->rpc, &answer->measuring.open);
	if (!answer->measuring.is_sliced)
		reply_unpin(call->rpc, &answer->reply);
	if ((call->holds & HOLD_SOURCE) == 0)
		snapshot_let_go(call);
	call->on_gone = NULL;
}

/*
 * The store cannot cancel a reply's pin, so work that outlasts the iteration trades it for a
 * snapshot of the same root.  Open readers stay valid.  RUSD_AGAIN: no snapshot is free.
 */
static Status
write_answer_keep(RpcCall *call, WriteAnswer *answer)
{
	Status status;

	if (answer->measuring.is_sliced)
		return RUSD_OK;
	answer->must_keep = answer->is_long || answer->parts != NULL;
	status = snapshot_of_answer(call->rpc, &answer->reply, &call->kept);
	answer->measuring.is_sliced = status == RUSD_OK;
	/* The write has succeeded, so T_req must not fail it. */
	call->bounded &= status != RUSD_OK;
	return status;
}

/*
 * A write has taken effect and pins its root, so it overtakes long reads, and waits only for its own
 * connection's responses.  It leaves part of the limit to short reads.
 */
static bool
writes_are_at_limit(const Rpc *rpc)
{
	return rpc->unsent_bytes >= unsent_limit(rpc) / 4 * 5;
}

uint64_t
answer_writes_due(const Rpc *rpc)
{
	if (likely(rpc->written.first == NULL) || writes_are_at_limit(rpc))
		return UINT64_MAX;
	return rpc->memory_retry_ns;
}

static bool
write_answer_must_wait(const RpcCall *call, const WriteAnswer *answer)
{
	Rpc *rpc = call->rpc;

	if (rpc->unsent_bytes == 0 || (answer->reply.flags & REPLY_PINNED) == 0 || answer->is_long ||
		call->method == NULL)
		return false;
	if (writes_are_at_limit(rpc) || (rpc->written.first != NULL && !call->is_written))
		return true;
	if (!memory_is_tight(rpc) || budget_has_space(rpc->budget, READ_MEMORY))
		return false;
	rpc->memory_retry_ns = rpc->now_ns + RETRY_NS;
	return true;
}

/*
 * For a write that finds no free snapshot.  The result pin keeps its oldest root until no reply is
 * pinned, and after 3 s the applier may have the backend killed for that [applier-7].  So well before
 * then, such writes exceed the limit if there is memory.
 */
static bool
result_pin_is_due(Rpc *rpc)
{
	uint64_t root = atomic_load_explicit(&rpc->area->result_pin, memory_order_relaxed) >> 16;

	if (root != rpc->pinned_root)
	{
		rpc->pinned_root = root;
		rpc->pinned_ns = rpc->now_ns;
	}
	return rpc->now_ns - rpc->pinned_ns >= PIN_WAIT_MAX_NS && !memory_is_tight(rpc);
}

static Status
write_answer_slice(RpcCall *call, WriteAnswer *answer)
{
	Status status = answer->must_keep ? write_answer_keep(call, answer) : RUSD_OK;

	if (status == RUSD_OK)
		status = measure_begin_slice(call, &answer->measuring);
	if (status != RUSD_OK)
		return status;
	if (unlikely(write_answer_must_wait(call, answer)))
	{
		status = write_answer_keep(call, answer);
		call->is_written = status == RUSD_OK;
		if (status != RUSD_AGAIN || !result_pin_is_due(call->rpc))
			return status == RUSD_OK ? answer_await_memory(call) : status;
	}
	status = answer->parts == NULL ? answer->measure(call) : RUSD_OK;
	if (status == RUSD_AGAIN)
	{
		answer->is_long = true;
		status = write_answer_keep(call, answer);
		return status == RUSD_OK ? call_yield(call) : status;
	}
	if (status != RUSD_OK)
		return status;
	if (answer->length > LARGEST_ANSWER)
		return RUSD_ANSWER_TOO_LARGE;
	if (answer->length <= SMALL_ANSWER && !answer->is_long)
		return answer_encode(call, &answer->snapshot, answer->parts, answer->count);
	status = write_answer_keep(call, answer);
	return status == RUSD_OK ? answer_send(call, &answer->snapshot, answer->parts, answer->count,
										   answer->length, NULL)
							 : status;
}

static Status
write_answer_step(RpcCall *call)
{
	Status status = write_answer_slice(call, (WriteAnswer *) call->measuring);

	if (status != RUSD_AGAIN)
		write_answer_end(call);
	return status;
}

Status
answer_write(RpcCall *call, const Reply *reply, WriteAnswer *answer)
{
	answer->reply = *reply;
	if ((reply->flags & REPLY_PINNED) != 0)
		snapshot_of_reply(call->rpc->access, reply, &answer->snapshot);
	call->measuring = &answer->measuring;
	call->on_gone = write_answer_end;
	/* Older writes may wait there for a snapshot, and must get the next free one. */
	if (unlikely(call->rpc->lists[LIST_RETRY].first != NULL) &&
		write_answer_must_wait(call, answer))
	{
		call->step = write_answer_step;
		return RUSD_AGAIN;
	}
	return call_go_on(call, write_answer_step);
}
