/*
 * stream.c
 *	  A stream of watches: the answers to its requests, and the events that it sends.
 *
 * src/backend/api/watch/stream.c
 */
#include "rusd.h"

#include "api/watch/watch.h"
#include "base/utils/config.h"
#include "storage/store/changed.h"

/* ==== events ==== */

/*
 * Small events of several revisions go into the hub's batch together.  If the events of one
 * revision do not fit there, they are measured, and then encoded piece by piece while the client
 * takes them.  Only in this case the snapshot is kept for longer than a turn.
 */

/* A message has events of at most this many revisions (WATCH-70). */
#define REVISIONS_A_MESSAGE 1000
/* After this many changes, the backend adds no further revision to a message. */
#define CHANGES_A_MESSAGE 2000
/* A revision with more changes is read in slices, even if few of them are events. */
#define CHANGES_A_REVISION 4000
/* A lagging watch that finds no event in this many changes waits for the shared search or a plan. */
#define CHANGES_WITHOUT_EVENT 128
/* With its headers, such a batch fits one HTTP/2 frame and the output of a pooled connection. */
#define CATCH_UP_BATCH_BYTES 16100

/* ---- the batch ---- */

/* The events of the latest batch.  All connections of a pooled backend share this buffer. */
static uint8_t batch_bytes[BATCH_BYTES];
static const WatchBatch *batch_owner;

typedef struct BatchRead
{
	const Watch *watch;
	WatchBatch *batch;
	ChangeWalk walk;
	uint32_t used;      /* bytes in the batch; batch->length counts only complete revisions */
	uint32_t room;      /* how long the batch may be if it has more than one revision */
	uint32_t changes;   /* how many changes were looked at */
	uint32_t revisions; /* how many revisions have events */
	uint32_t events;
	int64_t last;
} BatchRead;

static Status
add_event(BatchRead *read)
{
	const Watch *watch = read->watch;
	WatchBatch *batch = read->batch;
	bool previous = (watch->wish.options & WATCH_PREVIOUS) != 0;
	size_t room = batch->length > 0 ? read->room : BATCH_BYTES;
	EventEncoder encoder;
	uint64_t length;
	size_t got = 0;
	Status status =
		event_begin(&encoder, read->walk.snapshot, &read->walk.change, previous, &length);

	if (status == RUSD_OK && read->used + length > room)
		return RUSD_AGAIN;
	for (uint64_t done = 0; done < length && status == RUSD_OK; done += got)
		status = event_pull(&encoder, batch_bytes + read->used + done, length - done, &got);
	read->used += (uint32_t) length;
	if (read->events++ == 0)
		batch->first = read->walk.change.main;
	read->revisions += read->last != read->walk.change.main;
	read->last = read->walk.change.main;
	return status;
}

/*
 * Records that everything in the batch belongs to complete revisions.  Call this when the batch has
 * all events of the revisions below `next`.
 */
static void
end_revision(BatchRead *read, int64_t next)
{
	read->batch->end = next;
	read->batch->length = read->used;
	read->batch->last = read->last;
	read->batch->events = read->events;
}

/* In a crowd, every watch would scan the same changes.  One that falls behind gets no notification. */
static bool
prefers_shared_search(const Watch *watch)
{
	const WatchHub *hub = watch->stream->hub;

	return watch->is_catching_up ||
		   (hub->rpc->now_ns < hub->crowded_until_ns && !watch->is_to_be_notified);
}

static bool
is_batch_complete(const BatchRead *read)
{
	if (read->events == 0 && prefers_shared_search(read->watch))
		return read->changes >= CHANGES_WITHOUT_EVENT;
	return read->changes >= CHANGES_A_MESSAGE || read->revisions == REVISIONS_A_MESSAGE;
}

/* Moves to the next change, skipping the revisions that the watch's plan rules out. */
static Status
next_batch_change(BatchRead *read)
{
	const Watch *watch = read->watch;
	ChangeWalk *walk = &read->walk;
	Status status = changes_next_in(walk, watch->wish.key, watch->wish.range_end);
	int64_t next;

	if (status != RUSD_OK || watch->plan == NULL || walk->change.main == read->batch->end)
		return status;
	next = watch_plan_next(watch, walk->change.main);
	if (next == walk->change.main)
		return RUSD_OK;
	read->changes += SEARCH_WORK;
	return changes_first(walk, walk->snapshot, next);
}

static Status
fill_batch(BatchRead *read, const Snapshot *snapshot)
{
	const Watch *watch = read->watch;
	bool is_known = watch->known >= watch->position;
	int64_t until = is_known ? watch->last : watch->stream->hub->seen;
	int64_t end = (is_known ? watch->known : until) + 1;
	uint32_t earlier = 0; /* changes of earlier revisions */
	Status status;

	for (status = changes_first(&read->walk, snapshot, watch_plan_next(watch, watch->position));
		 status == RUSD_OK && read->walk.change.main <= until; status = next_batch_change(read))
	{
		bool wanted;

		if (read->walk.change.main > read->batch->end)
		{
			end_revision(read, read->walk.change.main);
			if (is_batch_complete(read))
				return RUSD_OK;
			earlier = read->changes;
		}
		read->changes++;
		status = read->changes - earlier > CHANGES_A_REVISION
					 ? RUSD_AGAIN
					 : watch_wants(watch, &read->walk, &wanted);
		if (status == RUSD_OK && wanted)
			status = add_event(read);
		if (status != RUSD_OK)
			break;
	}
	if (status == RUSD_AGAIN)
		read->batch->is_large = read->batch->length == 0;
	else if (status == RUSD_OK || status == RUSD_END)
		end_revision(read, end);
	else
		return status;
	return RUSD_OK;
}

/*
 * Reads the next events of a watch that is DUE into hub->batch: as many whole revisions as fit into
 * `room` bytes, and at least one.  If this single revision is longer than BATCH_BYTES, the batch
 * gets no events, and batch->is_large is set.
 */
static Status
watch_read(Watch *watch, const Snapshot *snapshot, size_t room)
{
	WatchHub *hub = watch->stream->hub;
	WatchBatch *batch = &hub->batch;
	const Watch *reader = batch == batch_owner ? batch->reader : NULL;
	BatchRead read = {.watch = watch, .batch = batch, .room = (uint32_t) Min(room, BATCH_BYTES)};
	Status status;

	/* Watches that were admitted together stay in step only if their batches end at the same revisions. */
	if (unlikely(watch->is_running))
		read.room = CATCH_UP_BATCH_BYTES;
	/*
	 * The batch may have the events for this watch already, because a watch with the same keys and
	 * options has just read from the same revision.  A compaction since then may have removed
	 * previous versions (WATCH-27).
	 */
	if (reader != NULL && !batch->is_large && batch->position == watch->position &&
		batch->compacted == snapshot->root.compacted && batch->end > watch->position &&
		reader->group == watch->group && reader->wish.start <= batch->position &&
		watch->wish.start <= batch->position &&
		((reader->wish.options ^ watch->wish.options) & WATCH_EVENT_OPTIONS) == 0 &&
		compare_bytes(reader->wish.key, watch->wish.key) == 0 &&
		compare_bytes(reader->wish.range_end, watch->wish.range_end) == 0)
	{
		watch_plan_consider(watch, 0);
		return RUSD_OK;
	}
	batch_owner = batch;
	batch->reader = NULL;
	batch->position = batch->end = watch->position;
	batch->last = 0;
	batch->compacted = snapshot->root.compacted;
	batch->events = 0;
	batch->length = 0;
	batch->is_large = false;
	status = fill_batch(&read, snapshot);
	if (status != RUSD_OK)
		return status;
	batch->reader = watch;
	watch_plan_consider(watch, read.changes);
	return RUSD_OK;
}

/* ---- a revision that does not fit into a batch ---- */

/*
 * Returns RUSD_END if the revision has no further change that the client wants to hear of.  After
 * RUSD_AGAIN the stream will be woken, and must call this again.
 */
static Status
next_wanted(const Watch *watch, ChangeWalk *walk)
{
	int64_t revision = walk->change.main;
	Status status;
	bool wanted;

	do
	{
		status = changes_next_in(walk, watch->wish.key, watch->wish.range_end);
		if (status == RUSD_OK && walk->change.main != revision)
			status = RUSD_END;
		if (status == RUSD_OK)
			status = watch_wants(watch, walk, &wanted);
		if (status == RUSD_OK && !wanted && !watch_stream_may_read(watch->stream))
			status = RUSD_AGAIN;
	} while (status == RUSD_OK && !wanted);
	return status;
}

static Status
begin_event(LargeRevision *large)
{
	bool previous = (large->watch->wish.options & WATCH_PREVIOUS) != 0;

	return event_begin(&large->encoder, large->walk.snapshot, &large->walk.change, previous,
					   &large->of_event);
}

/*
 * Begins to send the events of revision batch->end.  The call keeps the snapshot until they are
 * sent.  Returns RUSD_AGAIN if it cannot keep a snapshot now.
 */
static Status
watch_large_begin(Watch *watch, SharedSnapshot *shared)
{
	WatchStream *stream = watch->stream;
	RpcCall *call = stream->call;
	ChangeWalk walk;
	bool wanted = false;
	Status status;

	if (!snapshot_may_keep(call, shared))
		return RUSD_AGAIN;
	if (stream->large == NULL)
		stream->large = arena_zalloc(&call->arena, sizeof(*stream->large));
	if (stream->large == NULL)
		return RUSD_MEMORY_EXCEEDED;
	snapshot_take(call, shared);
	status = changes_first(&walk, &call->kept->snapshot, stream->hub->batch.end);
	if (status == RUSD_OK)
		status = watch_wants(watch, &walk, &wanted);
	if (status != RUSD_OK)
		return status;
	stream->large->watch = watch;
	stream->large->revision = walk.change.main;
	stream->large->walk = walk;
	stream->large->is_passed = !wanted;
	stream->large->is_measuring = false;
	return RUSD_OK;
}

/* Moves large->walk to the next event that must be sent, unless it is there. */
static Status
find_unsent(LargeRevision *large)
{
	Status status = large->is_passed ? next_wanted(large->watch, &large->walk) : RUSD_OK;

	large->is_passed = status != RUSD_OK;
	return status;
}

static void
end_large(WatchStream *stream, bool found)
{
	LargeRevision *large = stream->large;
	Watch *watch = large->watch;

	snapshot_let_go(stream->call);
	large->watch = NULL;
	if (watch->place == WATCH_CANCELED)
		watch_free(watch);
	else if (found && large->revision < stream->floor)
		watch_stop(watch);
	else
	{
		watch->position = large->revision + 1;
		watch_has_read(watch, found);
	}
}

/*
 * Sets large->left to the length of the events in the next message.  watch_large_pull() then writes
 * these events.  `room` is the number of bytes that the message needs for its other fields.
 *
 * One request may have deleted a million keys.  So after some events this returns RUSD_AGAIN, and goes on in
 * the next turn.
 */
static Status
watch_large_measure(WatchStream *stream, size_t room)
{
	LargeRevision *large = stream->large;
	const Watch *watch = large->watch;
	ChangeWalk *ahead = &large->ahead;
	bool previous = (watch->wish.options & WATCH_PREVIOUS) != 0;
	bool fragments = (watch->wish.options & WATCH_FRAGMENTS) != 0;
	uint64_t most = fragments ? (uint64_t) config.max_request_bytes + 512 * 1024 : LARGEST_ANSWER;
	Status status;

	if (!large->is_measuring)
	{
		*ahead = large->walk;
		large->left = 0;
		large->is_counted = false;
	}
	large->is_measuring = true;
	for (;;)
	{
		EventEncoder encoder;
		uint64_t length;

		if (!watch_stream_may_read(stream))
			return RUSD_AGAIN;
		status = large->is_counted ? next_wanted(watch, ahead) : RUSD_OK;
		if (status == RUSD_AGAIN)
			return status;
		if (status != RUSD_OK)
			break;
		status = event_begin(&encoder, ahead->snapshot, &ahead->change, previous, &length);
		/* A single event is sent even if it is longer than `most` (WATCH-66). */
		if (status != RUSD_OK || (large->left > 0 && large->left + length + room >= most))
			break;
		large->left += length;
		large->is_counted = true;
	}
	large->is_measuring = false;
	large->goes_on = status == RUSD_OK;
	if (status != RUSD_OK && status != RUSD_END)
		return status;
	if (large->goes_on && !fragments)
		return RUSD_ANSWER_TOO_LARGE;
	return begin_event(large);
}

static Status
watch_large_pull(WatchStream *stream, uint8_t *buffer, size_t max, size_t *got)
{
	LargeRevision *large = stream->large;
	Status status = answer_may_continue(stream->call);

	if (status == RUSD_OK && large->is_passed)
	{
		status = watch_stream_may_read(stream) ? find_unsent(large) : RUSD_AGAIN;
		if (status == RUSD_OK)
			status = begin_event(large);
	}
	if (status == RUSD_OK)
		status = event_pull(&large->encoder, buffer, Min(max, large->of_event), got);
	if (status != RUSD_OK)
		return status;
	traffic_count(stream->call->rpc, large->watch->wish.key,
				  &(TrafficSum){.events = *got == large->of_event, .event_bytes = *got});
	large->of_event -= *got;
	large->left -= *got;
	if (large->of_event > 0)
		return RUSD_OK;
	count(stream->call->rpc->area, COUNTER_WATCH_EVENTS, 1);
	large->is_passed = true;
	if (large->left == 0 && !large->goes_on)
		end_large(stream, true);
	return RUSD_OK;
}

/* ==== the stream ==== */

/*
 * A message is made when the client's window has room for it.  If only a part of it fits, the rest
 * is kept in memory.  The rest is never larger than a batch, because longer messages are encoded
 * while the client takes them.
 */

/*
 * The beginning of a WatchResponse has at most this many bytes.  It consists of the header, the id,
 * the flags and the revisions.  The reason and the events follow.
 */
#define HEAD_MAX (HEADER_MAX + 32)
#define REASON_MAX (BUDGET_TEXT_BYTES + 64)
#define SHORTEST_PERIOD_NS UINT64_C(100000000)
#define USUAL_PERIOD_NS (UINT64_C(600) * 1000000000)

/* The fields of a WatchResponse, except for its events. */
typedef struct Head
{
	int64_t id;
	int64_t revision;
	int64_t compacted;
	const char *reason; /* why the watch was cancelled, or NULL if there is no text */
	Status denied;
	bool created;
	bool canceled;
	bool fragment;
} Head;

/* The arguments of NetSource.next.  The message is written to `buffer`, as far as it fits. */
typedef struct Output
{
	uint8_t *buffer;
	size_t max;
	NetMessage *message;
} Output;

/* ---- messages ---- */

static size_t
watch_stream_put_head(const WatchStream *stream, const Head *head, uint8_t *at)
{
	uint8_t *start = at;
	const char *reason = head->reason;
	char denied[REASON_MAX];

	/* Go prints errors of gRPC in this form (WATCH-6). */
	if (head->denied != RUSD_OK)
	{
		snprintf(denied, sizeof(denied), "rpc error: code = %s desc = %s",
				 grpc_code_name(status_grpc_code(head->denied)),
				 refusal_text(stream->call->rpc, head->denied));
		reason = denied;
	}
	at += header_encode(rpc_control(stream->call->rpc), head->revision, at);
	at = put_varint_field(at, 2, (uint64_t) head->id);
	at = put_varint_field(at, 3, head->created);
	at = put_varint_field(at, 4, head->canceled);
	at = put_varint_field(at, 5, (uint64_t) head->compacted);
	if (reason != NULL)
		at = put_bytes_field(at, 6, reason, strlen(reason));
	at = put_varint_field(at, 7, head->fragment);
	return (size_t) (at - start);
}

/* A message that does not fit into the client's window is kept until watch_stream_pull() takes it. */
static Status
watch_stream_give(WatchStream *stream, const Head *head, Bytes events, const Output *out)
{
	uint8_t bytes[HEAD_MAX + REASON_MAX];
	size_t head_length = watch_stream_put_head(stream, head, bytes);
	size_t length = head_length + events.length;
	uint8_t *target = out->buffer;

	if (length > out->max)
	{
		target = arena_alloc(&stream->memory, length);
		if (target == NULL)
			return RUSD_MEMORY_EXCEEDED;
		stream->rest = (Bytes){target, length};
	}
	memcpy(target, bytes, head_length);
	if (events.length > 0)
		memcpy(target + head_length, events.data, events.length);
	out->message->length = length;
	out->message->got = length > out->max ? 0 : length;
	return RUSD_OK;
}

/* ---- answers to requests ---- */

static Status
next_answer(WatchStream *stream, const Output *out)
{
	const WatchAnswer *answer = &stream->answers[stream->first_answer];
	RootState root;
	Head head;
	Status status;

	if (stream->answer_count == 0 || !answer->is_ready)
		return RUSD_AGAIN;
	head = (Head){.id = answer->id,
				  .revision = answer->revision,
				  .created = answer->created,
				  .canceled = answer->canceled,
				  .reason = answer->reason,
				  .denied = answer->denied};
	if (head.revision == 0)
	{
		shm_root_read(stream->call->rpc->shm, &root);
		head.revision = root.revision;
	}
	status = watch_stream_give(stream, &head, (Bytes){NULL, 0}, out);
	if (status != RUSD_OK)
		return status;
	/* The token is fixed for the stream, and Node's client would queue later watches for ever. */
	if (answer->denied == RUSD_INVALID_AUTH_TOKEN && stream->oldest == NULL)
		stream->has_denied = true;
	stream->first_answer = (stream->first_answer + 1) % WATCH_ANSWERS;
	stream->answer_count--;
	if (stream->call->list == LIST_HELD)
		call_to_list(stream->call, LIST_READY);
	return RUSD_OK;
}

/* ---- events ---- */

/* Sends the next message of a revision whose events do not fit into a batch. */
static Status
give_large(WatchStream *stream, const Output *out)
{
	LargeRevision *large = stream->large;
	Status status = answer_may_continue(stream->call);
	Head head = {.id = large->watch->wish.id, .revision = large->revision};
	uint8_t *bytes;

	if (status == RUSD_OK)
		status = find_unsent(large);
	/* The revision has no event for this watch at all, or none that it may send [rpc-35]. */
	if (status == RUSD_END || (status == RUSD_OK && large->revision < stream->floor))
	{
		end_large(stream, status == RUSD_OK);
		watch_stream_wake(stream, 0);
		return RUSD_AGAIN;
	}
	if (status == RUSD_OK)
		status = watch_large_measure(stream, HEAD_MAX);
	if (status != RUSD_OK)
		return status;
	head.fragment = large->goes_on;
	bytes = arena_alloc(&stream->memory, HEAD_MAX);
	if (bytes == NULL)
		return RUSD_MEMORY_EXCEEDED;
	stream->rest = (Bytes){bytes, watch_stream_put_head(stream, &head, bytes)};
	out->message->length = stream->rest.length + large->left;
	return RUSD_OK;
}

/*
 * Sends the events of the batch.  If there are none, sends a notification of progress if one is
 * due.  Returns RUSD_AGAIN if there is nothing to send.
 */
static Status
give_batch(Watch *watch, const Output *out)
{
	WatchStream *stream = watch->stream;
	const WatchBatch *batch = &stream->hub->batch;
	/*
	 * All events up to the header's revision have been sent, because some clients go on after it
	 * (APISIX).
	 */
	Head head = {.id = watch->wish.id,
				 .revision = watch->is_catching_up ? batch->end - 1 : batch->last};

	Status status = RUSD_AGAIN;

	if (batch->length > 0 && unlikely(batch->first < stream->floor))
	{
		watch_stop(watch); /* [rpc-35] */
		return RUSD_AGAIN;
	}
	if (batch->length > 0)
	{
		status = watch_stream_give(stream, &head, (Bytes){batch_bytes, batch->length}, out);
		if (status != RUSD_OK)
			return status;
		count(stream->call->rpc->area, COUNTER_WATCH_EVENTS, batch->events);
		traffic_count_running(stream->call->rpc,
							  &(TrafficSum){.events = batch->events, .event_bytes = batch->length});
	}
	watch->position = batch->end;
	watch_has_read(watch, batch->length > 0);
	if (status == RUSD_OK || !watch->is_to_be_notified || watch->place != WATCH_WAITING)
		return status;
	head.revision = stream->hub->seen;
	status = watch_stream_give(stream, &head, (Bytes){NULL, 0}, out);
	watch->is_to_be_notified = status != RUSD_OK;
	return status;
}

/* Returns the watch that reads next, or NULL if the stream must wait [rpc-29]. */
static Watch *
next_due(WatchStream *stream)
{
	WatchHub *hub = stream->hub;
	Watch *watch = stream->due.first;

	if (likely(!hub->catch_up.is_paused))
	{
		hub->catch_up.has_read |= watch->is_catching_up;
		return watch;
	}
	for (; watch != NULL && watch->is_catching_up; watch = watch->next)
		work_charge(hub->rpc, 1);
	if (watch == NULL)
		watch_stream_wake(stream, 0);
	return watch;
}

/* Cancels a watch that has lost its permission. */
static Status
give_denial(Watch *watch, const Output *out)
{
	WatchStream *stream = watch->stream;
	const Head head = {.id = watch->wish.id,
					   .revision = stream->hub->seen,
					   .canceled = true,
					   .denied = watch->denied};
	Status status = watch_stream_give(stream, &head, (Bytes){NULL, 0}, out);

	if (status != RUSD_OK)
		return status;
	stream->hub->rpc->tell_of_watch(stream->call, watch->wish.key, watch->wish.range_end,
									status_grpc_code(watch->denied));
	stream->has_denied = true;
	watch_end(watch);
	return RUSD_OK;
}

static Status
give_compacted(Watch *watch, const RootState *root, const Output *out)
{
	const Head head = {.id = watch->wish.id,
					   .canceled = true,
					   .compacted = watch->wish.is_far_ahead
										? root->revision
										: Max(root->compacted, watch->stream->floor)};
	Status status = watch_stream_give(watch->stream, &head, (Bytes){NULL, 0}, out);

	if (status == RUSD_OK)
		watch_to_place(watch, WATCH_COMPACTED);
	return status;
}

/*
 * Returns RUSD_COMPACTED if the watch needs a compacted revision (WATCH-30), or must not cross a gap
 * [rpc-35].  A start at the floor passes, because clients resume where a cancellation tells them to.
 */
static Status
check_position(const Watch *watch, const Snapshot *snapshot)
{
	if (watch->position < changes_begin(snapshot))
		return RUSD_COMPACTED;
	if (likely(watch->position >= watch->stream->floor) || watch->position != watch->wish.start)
		return RUSD_OK;
	/* Kubernetes' watch cache asks for both.  Its clients may have seen lost writes elsewhere. */
	if ((watch->wish.options & WATCH_PROGRESS) != 0 && watch->stream->call->needs_leader)
		return RUSD_COMPACTED;
	return skip_check_read(snapshot, watch->position - 1);
}

static Status
next_events(WatchStream *stream, const Output *out)
{
	Rpc *rpc = stream->call->rpc;
	Status status = RUSD_AGAIN;

	while (status == RUSD_AGAIN && stream->due.first != NULL && watch_stream_may_read(stream))
	{
		Watch *watch = next_due(stream);
		SharedSnapshot *shared;

		if (watch == NULL)
			break;
		if (unlikely(watch->denied != RUSD_OK))
			return give_denial(watch, out);
		traffic_run_key(rpc, watch->wish.key);
		status = snapshot_current(rpc, &shared);
		if (status == RUSD_AGAIN)
		{
			watch_stream_wake(stream, rpc->now_ns + RETRY_NS);
			break;
		}
		/* [rpc-33] This snapshot is newer than the check of permissions. */
		if (status == RUSD_OK && judge_is_due(stream->call, shared->snapshot.root.number))
		{
			watch_stream_wake(stream, 0);
			return RUSD_AGAIN;
		}
		if (status == RUSD_OK)
			status = check_position(watch, &shared->snapshot);
		if (status == RUSD_COMPACTED)
			return give_compacted(watch, &shared->snapshot.root, out);
		if (status == RUSD_OK)
			status = watch_read(watch, &shared->snapshot, out->max - Min(out->max, HEAD_MAX));
		if (status != RUSD_OK)
			return status;
		if (stream->hub->batch.is_large)
		{
			status = watch_large_begin(watch, shared);
			if (status == RUSD_AGAIN)
				watch_stream_wake(stream, rpc->now_ns + RETRY_NS);
			return status == RUSD_OK ? give_large(stream, out) : status;
		}
		status = give_batch(watch, out);
	}
	return status;
}

/* ---- answers to requests for progress ---- */

bool
watch_progress_is_known(const WatchStream *stream)
{
	const Watch *watch = stream->oldest;

	if (watch == NULL)
		return false;
	for (; watch != NULL; watch = watch->newer)
		if (watch->place == WATCH_COMPACTED || watch->is_catching_up ||
			watch->wish.start > stream->hub->seen)
			return false;
	return true;
}

static Status
next_progress(WatchStream *stream, const Output *out)
{
	const Head head = {.id = -1, .revision = stream->hub->seen};
	Status status;

	if (stream->progress_requests == 0 || stream->answer_count > 0 || stream->due.first != NULL)
		return RUSD_AGAIN;
	if (stream->hub->seen < stream->progress)
	{
		watch_stream_wake(stream, stream->hub->is_behind ? stream->hub->due_ns : 0);
		return RUSD_AGAIN;
	}
	/* The request may have preceded the cancellation of the last watch. */
	if (stream->oldest != NULL && !watch_progress_is_known(stream))
	{
		stream->progress_requests = 0;
		return RUSD_AGAIN;
	}
	status = watch_stream_give(stream, &head, (Bytes){NULL, 0}, out);
	stream->progress_requests -= status == RUSD_OK;
	return status;
}

/* ---- withdrawn access ---- */

static void
set_awaits_index(WatchStream *stream, bool awaits)
{
	stream->call->rpc->reads.streams += (uint32_t) awaits - (uint32_t) stream->awaits_index;
	stream->awaits_index = awaits;
}

/*
 * A cancellation is final, and a lagging member may be applying a revocation that was undone before
 * the watch was created.  So it takes a state that is newer than the watch [rpc-18].
 */
static Status
await_index(WatchStream *stream)
{
	Status status = snapshot_in_time(stream->call, read_index_reached(stream->call));

	stream->has_index = status == RUSD_OK;
	set_awaits_index(stream, status == RUSD_AGAIN);
	return status;
}

static Status
check_next_watch(WatchStream *stream)
{
	Rpc *rpc = stream->call->rpc;
	Watch *watch = stream->unchecked;
	Etcdserverpb__RangeRequest range = ETCDSERVERPB__RANGE_REQUEST__INIT;
	SharedSnapshot *shared;
	Status status = snapshot_current(rpc, &shared);

	range.key = field_of(watch->wish.key);
	range.range_end = field_of(watch->wish.range_end);
	work_charge(rpc, 1);
	if (status == RUSD_OK)
		status = judge_principal(stream->call, &shared->snapshot, &range.base);
	if (judge_is_refusal(status) && !stream->has_index && !rpc_control(rpc)->reads_are_local)
		return await_index(stream);
	if (judge_is_refusal(status))
		watch_deny(watch, status);
	else if (status != RUSD_OK)
		return status;
	stream->unchecked = watch->newer;
	return RUSD_OK;
}

/* [rpc-33] Returns RUSD_OK if every watch that may send events has its permission. */
static Status
check_access(WatchStream *stream)
{
	RpcCall *call = stream->call;
	Status status = snapshot_still_allows(call, NULL);

	if (unlikely(stream->checked_root != call->principal.root))
	{
		stream->checked_root = call->principal.root;
		stream->unchecked = stream->oldest;
		stream->has_index = false;
	}
	while (status == RUSD_OK && unlikely(watch_stream_is_checking(stream)))
	{
		if (!watch_stream_may_read(stream))
			return RUSD_AGAIN;
		status = stream->awaits_index ? await_index(stream) : check_next_watch(stream);
	}
	if (status == RUSD_AGAIN)
		watch_stream_wake(stream, call->rpc->now_ns + RETRY_NS);
	return status;
}

/* ---- the source ---- */

static int64_t
floor_of(const RpcCall *call)
{
	return call->ignores_floor ? 0 : skip_floor(call->rpc->shm);
}

static Status
watch_stream_next_message(WatchStream *stream, const Output *out)
{
	const RpcCall *call = stream->call;
	Status status;

	if (call->ending != RUSD_OK)
		return call->ending;
	/* [rpc-35] A skip, which also raises the auth revision.  The client resumes its watches. */
	if (unlikely(stream->floor != floor_of(call)))
		return RUSD_RIGHTS_CHANGED;
	/* While the fragments of a message are being sent, no other message may be sent (WATCH-67). */
	if (stream->large != NULL && stream->large->watch != NULL)
		return give_large(stream, out);
	status = check_access(stream);
	if (status != RUSD_OK)
		return status;
	/*
	 * python-etcd3 and older releases of Patroni ignore a cancellation.  Node's client needs all of them
	 * first: it would resume a denied watch, and stop resuming the others when that is refused.
	 */
	if (unlikely(stream->has_denied) && stream->denials == 0)
		return RUSD_WATCH_DENIED;
	status = next_answer(stream, out);
	if (status == RUSD_AGAIN)
		status = next_events(stream, out);
	if (status == RUSD_AGAIN)
		status = next_progress(stream, out);
	/*
	 * jetcd closes a watcher by cancelling the watch and ending its requests.  It never resets the
	 * stream, so without this the stream would stay, and take memory.
	 *
	 * It also ends its requests when a watch was refused, for example because of an old token.  Then
	 * it tries again, but it would give up if the stream ended with an error.
	 */
	if (status == RUSD_AGAIN && call->half_closed && stream->has_canceled && !call->by_gateway &&
		stream->oldest == NULL && stream->answer_count == 0)
		return RUSD_CONTEXT_CANCELED;
	return status;
}

static Status
ends_with(WatchStream *stream, Status status)
{
	/*
	 * Memory or snapshots were short for a moment.  Such a stream ends with UNAVAILABLE, so that
	 * clients start their watches again at the same revision.  After RESOURCE_EXHAUSTED they would
	 * give up their watches.
	 */
	if (status == RUSD_SNAPSHOT_ENDED || status == RUSD_MEMORY_EXCEEDED || status == RUSD_NO_MEMORY)
		status = RUSD_WATCH_ENDED;
	if (status != RUSD_OK && status != RUSD_AGAIN)
		stream->call->answer.status = status;
	return status;
}

static Status
watch_stream_next(NetSource *source, uint8_t *buffer, size_t max, NetMessage *message)
{
	WatchStream *stream = (WatchStream *) source;
	const Output out = {.buffer = buffer, .max = max, .message = message};
	Status status;

	*message = (NetMessage){0};
	status = watch_stream_next_message(stream, &out);
	/* Nothing is lost: the same message is made again when there may be memory for it. */
	if (status == RUSD_MEMORY_EXCEEDED && stream->call->ending == RUSD_OK)
	{
		watch_stream_wake(stream, stream->call->rpc->now_ns + RETRY_NS);
		return RUSD_AGAIN;
	}
	return ends_with(stream, status);
}

static Status
watch_stream_pull(NetSource *source, uint8_t *buffer, size_t max, size_t *got)
{
	WatchStream *stream = (WatchStream *) source;

	stream->hub->catch_up.has_read |= stream->due.first != NULL && stream->due.first->is_running;
	*got = bytes_take(&stream->rest, buffer, max);
	if (*got == 0)
		return ends_with(stream, watch_large_pull(stream, buffer, max, got));
	if (stream->rest.length == 0)
		arena_destroy(&stream->memory);
	return RUSD_OK;
}

void
watch_stream_end(WatchStream *stream)
{
	Watch *watch = stream->large == NULL ? NULL : stream->large->watch;
	WatchStream **woken = &stream->hub->woken;

	if (watch != NULL)
		stream->large->watch = NULL;
	if (watch != NULL && watch->place == WATCH_CANCELED)
		watch_free(watch);
	while (stream->newest != NULL)
		watch_end(stream->newest);
	set_awaits_index(stream, false);
	while (stream->is_woken && *woken != stream)
		woken = &(*woken)->next_woken;
	if (stream->is_woken)
		*woken = stream->next_woken;
	if (stream->hub->starved == stream)
		stream->hub->starved = NULL;
	if (stream->hub->favored == stream)
		stream->hub->favored = NULL;
	if (stream->previous != NULL)
		stream->previous->next = stream->next;
	else
		stream->hub->streams = stream->next;
	if (stream->next != NULL)
		stream->next->previous = stream->previous;
	gauge_add(stream->call->rpc->area, GAUGE_WATCH_STREAMS, -1);
	arena_destroy(&stream->memory);
	snapshot_let_go(stream->call);
	stream->is_closed = true;
	call_drop(stream->call, HOLD_SOURCE);
}

static void
watch_stream_close(NetSource *source)
{
	watch_stream_end((WatchStream *) source);
}

/* ---- the stream ---- */

Status
watch_stream_create(RpcCall *call, WatchStream **result)
{
	WatchStream *stream = arena_zalloc(&call->arena, sizeof(*stream));
	uint64_t interval = (uint64_t) config.watch_progress_notify_interval;
	WatchHub *hub;
	Status status = watch_hub(call->rpc, &hub);

	if (stream == NULL || status != RUSD_OK)
		return RUSD_MEMORY_EXCEEDED;
	stream->source = (NetSource){
		.pull = watch_stream_pull, .close = watch_stream_close, .next = watch_stream_next};
	stream->call = call;
	stream->hub = hub;
	stream->floor = floor_of(call);
	stream->number = hub->stream_count++;
	if (config.watch_progress_notify_interval <= 0)
		interval = USUAL_PERIOD_NS;
	interval = Max(interval, SHORTEST_PERIOD_NS);
	/*
	 * The period is up to a tenth longer than --watch-progress-notify-interval (WATCH-51).  The
	 * excess depends on when the stream begins, so that not all streams send their notifications at
	 * once.
	 */
	stream->period_ns = interval + call->rpc->now_ns / 1000 * 1000 % (interval / 10);
	stream->tick_ns = UINT64_MAX;
	arena_init(&stream->memory, call->rpc->budget);
	stream->next = hub->streams;
	if (hub->streams != NULL)
		hub->streams->previous = stream;
	hub->streams = stream;
	/* Also without a client's stream: the call must live until watch_stream_end(). */
	call->holds |= HOLD_SOURCE;
	gauge_add(call->rpc->area, GAUGE_WATCH_STREAMS, 1);
	*result = stream;
	return RUSD_OK;
}
