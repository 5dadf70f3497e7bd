/*
 * watch.c
 *	  The service Watch, and calls of other services that wait for a change.
 *
 * src/backend/api/watch/watch.c
 */
#include "rusd.h"

#include "api/rpc/call.h"
#include "api/watch/watch.h"

/* ==== waiting for a change ==== */

Status
change_wait_begin(ChangeWait *wait, RpcCall *call, Bytes key, Bytes range_end)
{
	const WatchWish wish = {.key = key, .range_end = range_end};
	Status status = watch_stream_create(call, &wait->stream);

	if (status == RUSD_OK)
		status = watch_create(wait->stream, &wish, &wait->heard);
	if (status == RUSD_OK)
		wait->watch = wait->stream->newest;
	return status;
}

void
change_wait_again(ChangeWait *wait)
{
	/*
	 * A watch in the state WATCH_ASKED must stay in it, because the applier does not look at its
	 * range yet.
	 */
	if (wait->watch != NULL && wait->watch->place == WATCH_DUE)
		watch_has_caught_up(wait->watch);
}

void
change_wait_end(ChangeWait *wait)
{
	WatchStream *stream = wait->stream;

	wait->stream = NULL;
	wait->watch = NULL;
	if (stream != NULL)
		watch_stream_end(stream);
}

/* ==== requests of the service ==== */

/*
 * The answers wait in a ring of the stream, and the stream's source sends them in order
 * (stream.c).  If the client does not take them, its next requests must wait.  Runs in
 * backends.
 */

/* Reasons why a watch is refused.  The client gets them as cancel_reason (WATCH-6). */
static const char compacted_reason[] = "etcdserver: mvcc: required revision has been compacted";
static const char empty_reason[] = "mvcc: watcher range is empty";
static const char duplicate_reason[] = "mvcc: duplicate watch ID provided on the WatchStream";

/* Adds an answer at the end of the stream's ring. */
static WatchAnswer *
add_answer(WatchStream *stream, const WatchAnswer *answer)
{
	uint32_t place = (stream->first_answer + stream->answer_count++) % WATCH_ANSWERS;

	stream->answers[place] = *answer;
	return &stream->answers[place];
}

/* ---- create ---- */

#define BUDGET_WAIT_NS UINT64_C(1000000000)
/* Half of the smallest --revision-skip, so that this history may have advanced meanwhile. */
#define FAR_AHEAD_REVISIONS 500000
/* etcd's grpc-proxy detects a lost leader with a watch that starts above this revision. */
#define NEVER_REVISION (INT64_C(1) << 62)

static WatchWish
wish_of(const Etcdserverpb__WatchCreateRequest *request)
{
	static const uint8_t zero;
	WatchWish wish = {.key = bytes_of_data(request->key),
					  .range_end = bytes_of_data(request->range_end),
					  .id = request->watch_id,
					  .start = request->start_revision,
					  .options = (uint8_t) ((request->prev_kv ? WATCH_PREVIOUS : 0) |
											(request->fragment ? WATCH_FRAGMENTS : 0) |
											(request->progress_notify ? WATCH_PROGRESS : 0))};

	/* Filters with unknown numbers are ignored (WATCH-28). */
	for (size_t i = 0; i < request->n_filters; i++)
		if (request->filters[i] == ETCDSERVERPB__WATCH_CREATE_REQUEST__FILTER_TYPE__NOPUT)
			wish.options |= WATCH_NO_PUTS;
		else if (request->filters[i] == ETCDSERVERPB__WATCH_CREATE_REQUEST__FILTER_TYPE__NODELETE)
			wish.options |= WATCH_NO_DELETES;
	/* An empty key means the single byte 0 (WATCH-10). */
	if (wish.key.length == 0)
		wish.key = (Bytes){&zero, 1};
	return wish;
}

/*
 * Returns true if the watch must be refused.  In that case, writes the reason into `answer`.  If
 * there are several reasons, writes the one that comes first in WATCH-7.  `permission` is the
 * result of judge().
 */
static bool
watch_refuse(const WatchStream *stream, const WatchWish *wish, Status permission,
			 WatchAnswer *answer)
{
	Bytes end = wish->range_end;

	if (wish->start < 0)
		answer->reason = compacted_reason;
	else if (permission != RUSD_OK)
		answer->denied = permission;
	/* The range is empty, because range_end is not above key (WATCH-13). */
	else if (end.length > 0 && !(end.length == 1 && end.data[0] == 0) &&
			 compare_bytes(end, wish->key) <= 0)
		answer->reason = empty_reason;
	else if (wish->id != 0 && watch_find(stream, wish->id) != NULL)
		answer->reason = duplicate_reason;
	return answer->reason != NULL || answer->denied != RUSD_OK;
}

/* If the snapshot is current, the client has seen the skip of a recovery that was abandoned. */
static bool
is_far_ahead(const RpcCall *call, int64_t start, const SharedSnapshot *shared)
{
	return start > 0 && start - shared->snapshot.root.revision > FAR_AHEAD_REVISIONS &&
		   start < NEVER_REVISION && !call->ignores_floor;
}

/*
 * Checks permissions and budgets.  Local state suffices: a member that lags behind a revocation has
 * no events from after it, and cancels the watch when it catches up.
 *
 * Clients never reopen a cancelled watch, but do reopen a stream that ends with UNAVAILABLE.  So that
 * is the result of a budget that the client's previous connection may still hold.  The request first
 * waits and is checked again, which also keeps the client from retrying in a tight loop.
 */
static Status
watch_admit(WatchStream *stream, WatchWish *wish)
{
	RpcCall *call = stream->call;
	bool is_retry = stream->retry_ns != 0;
	SharedSnapshot *shared;
	Status status;

	if (call->rpc->now_ns < stream->retry_ns)
		return RUSD_AGAIN;
	status = snapshot_that_allows(call, false, &shared);
	/* This member may only lag (WATCH-22). */
	if (status == RUSD_OK && unlikely(is_far_ahead(call, wish->start, shared)))
		status = snapshot_for_read(call, false, &shared);
	status = snapshot_in_time(call, status);
	wish->is_far_ahead = status == RUSD_OK && is_far_ahead(call, wish->start, shared);
	if (stream->checked_root == 0)
		stream->checked_root = call->principal.root;
	if (status == RUSD_OK)
		status = budgets_admit_watch(call, is_retry);
	if (status == RUSD_BUDGET_BUSY && !is_retry)
	{
		stream->retry_ns = call->rpc->now_ns + BUDGET_WAIT_NS;
		return RUSD_AGAIN;
	}
	if (status != RUSD_AGAIN)
		stream->retry_ns = 0;
	return status;
}

static Status
watch_create_one(WatchStream *stream, const Etcdserverpb__WatchCreateRequest *request)
{
	WatchWish wish = wish_of(request);
	WatchAnswer answer = {.id = -1, .created = true};
	WatchAnswer *given;
	Status status = watch_admit(stream, &wish);

	if (status != RUSD_OK && !judge_is_refusal(status) && status != RUSD_BUDGET_EXCEEDED)
		return status;
	if (watch_refuse(stream, &wish, status, &answer))
	{
		answer.canceled = answer.is_ready = true;
		(void) add_answer(stream, &answer);
		stream->hub->rpc->tell_of_watch(stream->call, wish.key, wish.range_end,
										status_grpc_code(status));
		return RUSD_OK;
	}
	/* Take the next free id: no watch of the stream has it (WATCH-3). */
	if (wish.id == 0)
	{
		while (watch_find(stream, stream->next_id) != NULL)
			stream->next_id++;
		wish.id = stream->next_id++;
	}
	answer.id = wish.id;
	wish.is_traced = stream->call->trace != NULL;
	given = add_answer(stream, &answer);
	status = budget_admits(stream->call->rpc->budget, NEW_LONG_LIVED)
				 ? watch_create(stream, &wish, given)
				 : RUSD_MEMORY_EXCEEDED;
	/* A cancellation would end a resumed watch for good, although memory may be short only now. */
	if (status != RUSD_OK && wish.start > 0)
	{
		stream->answer_count--;
		return RUSD_WATCH_ENDED;
	}
	/* There is no room for this one.  The other watches of the stream go on. */
	if (status != RUSD_OK)
		*given = (WatchAnswer){.id = -1,
							   .created = true,
							   .canceled = true,
							   .is_ready = true,
							   .reason = status_text(status)};
	stream->hub->rpc->tell_of_watch(stream->call, wish.key, wish.range_end,
									status_grpc_code(status));
	return RUSD_OK;
}

/* ---- cancel ---- */

/*
 * If there is no such watch, the client gets no answer (WATCH-60, WATCH-61).  If the watch has not
 * begun yet (WATCH_ASKED), the request waits until it has.
 */
static Status
watch_cancel(WatchStream *stream, int64_t id)
{
	const WatchAnswer answer = {.id = id, .canceled = true, .is_ready = true};
	Watch *watch = watch_find(stream, id);

	if (watch == NULL)
		return RUSD_OK;
	if (watch->place == WATCH_ASKED)
	{
		call_to_list(stream->call, LIST_HELD);
		return RUSD_OK;
	}
	watch_end(watch);
	stream->has_canceled = true;
	(void) add_answer(stream, &answer);
	return RUSD_OK;
}

/* ---- the call ---- */

static Status
take_request(RpcCall *call)
{
	const Etcdserverpb__WatchRequest *request = call->request;
	WatchStream *stream = call->state;
	RootState root;

	if (stream->is_closed)
		return RUSD_OK;
	/* The client has closed its sending side.  Its watches go on (WATCH-15). */
	if (call->half_closed)
	{
		watch_stream_wake(stream, 0);
		return RUSD_OK;
	}
	/* A request that arrives now must not use the read index of that check. */
	if (watch_stream_is_checking(stream))
		return RUSD_AGAIN;
	/* The step runs again when the client has taken an answer. */
	if (stream->answer_count == WATCH_ANSWERS)
	{
		call_to_list(call, LIST_HELD);
		return RUSD_OK;
	}
	switch (request->request_union_case)
	{
		case ETCDSERVERPB__WATCH_REQUEST__REQUEST_UNION_CREATE_REQUEST:
			activity_set_keys(call);
			return watch_create_one(stream, request->create_request);
		case ETCDSERVERPB__WATCH_REQUEST__REQUEST_UNION_CANCEL_REQUEST:
			return watch_cancel(stream, request->cancel_request->watch_id);
		case ETCDSERVERPB__WATCH_REQUEST__REQUEST_UNION_PROGRESS_REQUEST:
			/* If one of the watches still has old events to read, the request is dropped (WATCH-52). */
			watch_hub_look(stream->hub);
			work_charge(call->rpc, call->watches);
			shm_root_read(call->rpc->shm, &root);
			if (watch_progress_is_known(stream))
			{
				stream->progress_requests++;
				stream->progress = root.revision;
			}
			return RUSD_OK;
		default:
			return RUSD_OK;
	}
}

Status
watch_watch(RpcCall *call)
{
	WatchStream *stream;
	Status status = watch_stream_create(call, &stream);

	if (status != RUSD_OK)
		return status;
	call->state = stream;
	call->step = take_request;
	return call_answer_stream(call, &stream->source, true);
}
