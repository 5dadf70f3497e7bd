/*
 * catchup.c
 *	  Admission control for watches that begin in the past.
 *
 * If all resumed watches share the CPU, none finishes before its client gives up and resumes again.
 * So only a few read at a time [rpc-28].  The others are confirmed, but stay QUEUED, where they cost
 * no reads.  An admitted watch is never queued again.
 *
 * The order is adaptive LIFO: oldest first, but newest first while clients are giving up.  A watch has
 * no deadline, so a fixed share of admissions still goes to the oldest.
 *
 * A client's connections in a pooled backend pass a token in the same order, and only its holder admits
 * watches.  The number of backends is bounded, so they need not coordinate, and none depends on another.
 *
 * src/backend/api/watch/catchup.c
 */
#include "rusd.h"

#include "api/watch/watch.h"
#include "base/ipc/latch.h"

/* A watch that follows a list is a few revisions behind, and counts as up to date. */
#define EXEMPT_REVISIONS 8
/* The limit doubles while all admitted watches finish in one iteration, and else is halved. */
#define RUNNING_MIN 1
#define RUNNING_MAX 64
/*
 * Neighbours in the queue that can share a WatchBatch start together, even beyond the limit.  A larger
 * gang saves reads but finishes later, so its number of streams grows with the queue.
 */
#define GANG_STREAMS_MIN 8
#define GANG_STREAMS_MAX 32
#define GANG_DIVISOR 8
#define GANG_MAX 256
/* A watch counts for at most this long, so that long histories cannot block short ones. */
#define RUNNING_NS UINT64_C(1000000000)
/* The order is LIFO for this long after a client has given up. */
#define IMPATIENT_NS UINT64_C(1000000000)
/* The oldest client is the most likely to leave, so this share of the work may be wasted. */
#define OLDEST_DIVISOR 16
/* Under endless input, watches are still admitted after so many iterations. */
#define DEFERRALS_MAX 256
/* Other connections wait for the token's holder for at most this long. */
#define TOKEN_NS UINT64_C(250000000)
/* The holder admits for this long, or each of its short watches would wait for others' long ones. */
#define QUANTUM_NS UINT64_C(5000000)
/* Further clients share these tokens, which keeps the number of running watches bounded. */
#define TOKENS 8

/* ---- between the connections of a process ---- */

struct CatchUpToken
{
	TAILQ_HEAD(HubQueue, WatchHub) waiting;
	WatchHub *holder; /* NULL: the token is unused */
	ClientId client;
	uint64_t taken_ns; /* 0: the holder has not yet admitted watches */
	uint32_t grants;
	bool is_impatient; /* a client has left since the last grant */
};

static bool
holds_token(const WatchHub *hub)
{
	return hub->catch_up.token != NULL && hub->catch_up.token->holder == hub;
}

/* Makes the connection the holder of its client's token, or the last that waits for it. */
static void
token_request(WatchHub *hub, ClientId client)
{
	static CatchUpToken tokens[TOKENS];
	CatchUpToken *token = &tokens[client % TOKENS];

	for (int i = 0; i < TOKENS && (token->holder == NULL || token->client != client); i++)
		if (tokens[i].holder == NULL || tokens[i].client == client)
			token = &tokens[i];
	hub->catch_up.token = token;
	if (token->holder != NULL)
		TAILQ_INSERT_TAIL(&token->waiting, hub, catch_up.link);
	else
	{
		*token = (CatchUpToken){.holder = hub, .client = client};
		TAILQ_INIT(&token->waiting);
	}
}

static void
token_pass(CatchUpToken *token)
{
	bool is_lifo = token->is_impatient && ++token->grants % OLDEST_DIVISOR != 0;
	WatchHub *next = is_lifo ? TAILQ_LAST(&token->waiting, HubQueue) : TAILQ_FIRST(&token->waiting);

	token->holder->catch_up.token = NULL;
	token->holder = next;
	token->taken_ns = 0;
	token->is_impatient = false;
	if (next == NULL)
		return;
	TAILQ_REMOVE(&token->waiting, next, catch_up.link);
	latch_set(&next->rpc->shm->latches[next->rpc->slot]);
}

/* Returns false if the connection must wait.  Its latch is set when it gets the token. */
static bool
token_take(WatchHub *hub, ClientId client)
{
	CatchUp *state = &hub->catch_up;
	uint64_t now_ns = hub->rpc->now_ns;

	if (holds_token(hub) && state->token->taken_ns != 0 &&
		now_ns >= state->token->taken_ns + QUANTUM_NS)
		token_pass(state->token);
	if (state->token == NULL)
		token_request(hub, client);
	if (holds_token(hub) && state->token->taken_ns == 0)
		state->token->taken_ns = now_ns;
	return holds_token(hub);
}

/* The holder never sleeps, so a full socket or window frees the token one iteration later. */
void
catch_up_rest(WatchHub *hub)
{
	CatchUp *state = &hub->catch_up;
	CatchUpToken *token = state->token;
	bool has_queued = state->queued.first != NULL;

	if (likely(token == NULL))
		return;
	if (token->holder == hub)
	{
		uint64_t hold_ns = !TAILQ_EMPTY(&state->running) ? TOKEN_NS : has_queued ? QUANTUM_NS : 0;

		if (token->taken_ns == 0 || !(state->has_read || state->is_paused) ||
			hub->rpc->now_ns - token->taken_ns >= hold_ns)
			token_pass(token);
	}
	else if (!has_queued)
	{
		TAILQ_REMOVE(&token->waiting, hub, catch_up.link);
		token->is_impatient = true;
		state->token = NULL;
	}
}

/* ---- within a connection ---- */

void
catch_up_abandon(const Watch *watch)
{
	WatchHub *hub = watch->stream->hub;

	hub->catch_up.impatient_until_ns = hub->rpc->now_ns + IMPATIENT_NS;
	if (watch->place == WATCH_QUEUED)
		count(hub->rpc->area, COUNTER_WATCHES_ABANDONED, 1);
}

/* As in limiter.c, the JSON gateway is exempt, and no user of a proxy waits for another. */
bool
catch_up_needs_admission(const Watch *watch)
{
	const WatchHub *hub = watch->stream->hub;

	return hub->seen - watch->position >= EXEMPT_REVISIONS && watch->position >= hub->compacted &&
		   watch->stream->call->sink.is_blocked != NULL && hub->rpc->accounts.count <= 1;
}

static bool
is_stream_blocked(const WatchStream *stream)
{
	return stream->call->sink.is_blocked(stream->call->sink.asker);
}

void
catch_up_moved(Watch *watch)
{
	WatchHub *hub = watch->stream->hub;
	bool is_running = watch->place == WATCH_DUE && hub->rpc->now_ns < watch->since_ns + RUNNING_NS;

	if (is_running && !watch->is_running)
		TAILQ_INSERT_TAIL(&hub->catch_up.running, watch, running_link);
	else if (!is_running && watch->is_running)
		TAILQ_REMOVE(&hub->catch_up.running, watch, running_link);
	watch->is_running = is_running;
	if (watch->place == WATCH_WAITING)
		watch->since_ns = 0;
}

/* [rpc-29] */
void
catch_up_begin_turn(WatchHub *hub)
{
	CatchUp *state = &hub->catch_up;

	state->has_yielded &= !state->has_read;
	state->is_paused = state->has_live_events && !state->has_yielded;
	state->has_yielded |= state->is_paused;
	state->has_live_events = state->has_read = false;
}

/*
 * Unread input has the cancellations of queued watches.  If it piled up, even the newest watch that
 * the backend knows of would have lost its client.
 */
static bool
defers_to_input(WatchHub *hub)
{
	const Rpc *rpc = hub->rpc;
	CatchUp *state = &hub->catch_up;

	return rpc->now_ns < state->impatient_until_ns &&
		   (state->input_turn == rpc->turn || rpc->lists[LIST_BACKLOG].first != NULL) &&
		   ++state->deferrals <= DEFERRALS_MAX;
}

/* A stream that its client does not read uses no CPU time, so it does not count. */
static uint32_t
count_running(const CatchUp *state)
{
	const Watch *watch;
	uint32_t running = 0;

	TAILQ_FOREACH(watch, &state->running, running_link)
	running += !is_stream_blocked(watch->stream);
	return running;
}

static Watch *
queue_neighbour(const Watch *watch, bool is_lifo)
{
	return is_lifo ? watch->previous : watch->next;
}

/* Returns the first queued watch from this one on that could send, or NULL. */
static Watch *
skip_blocked(Watch *watch, bool is_lifo)
{
	const WatchStream *blocked = NULL;

	while (watch != NULL && (watch->stream == blocked || is_stream_blocked(watch->stream)))
	{
		blocked = watch->stream;
		watch = queue_neighbour(watch, is_lifo);
	}
	return watch;
}

/* Adapts the limit, and returns how many more watches may run. */
static uint32_t
update_capacity(WatchHub *hub)
{
	CatchUp *state = &hub->catch_up;
	uint32_t running;

	for (Watch *watch = TAILQ_FIRST(&state->running), *next; watch != NULL; watch = next)
	{
		next = TAILQ_NEXT(watch, running_link);
		catch_up_moved(watch);
	}
	running = count_running(state);
	if (TAILQ_EMPTY(&state->running) && state->turn + 1 == hub->rpc->turn)
		state->limit = Min(state->limit * 2, RUNNING_MAX);
	else
		state->limit /= 2;
	state->limit = Max(state->limit, RUNNING_MIN);
	return state->limit - Min(state->limit, running);
}

Watch *
catch_up_admit(WatchHub *hub)
{
	CatchUp *state = &hub->catch_up;
	uint32_t capacity = update_capacity(hub), admitted = 0;
	uint32_t streams = 1,
			 streams_max =
				 Min(Max(state->queued_count / GANG_DIVISOR, GANG_STREAMS_MIN), GANG_STREAMS_MAX);
	Watch *watch = capacity > 0 ? skip_blocked(state->queued.first, false) : NULL;
	Watch *first = NULL, **end = &first;
	bool is_lifo;

	/* A slow reader's window may be full whenever the token arrives, so it can use that turn later. */
	if (watch == NULL && capacity > 0 && holds_token(hub) && state->token->taken_ns == 0)
		state->has_missed_token = true;
	if (watch == NULL || defers_to_input(hub) ||
		!(state->has_missed_token || token_take(hub, watch->stream->call->account->client)))
		return NULL;
	state->has_missed_token = false;
	state->deferrals = 0;
	is_lifo =
		hub->rpc->now_ns < state->impatient_until_ns && ++state->admissions % OLDEST_DIVISOR != 0;
	if (is_lifo)
		watch = skip_blocked(state->queued.last, true);
	while (watch != NULL)
	{
		Watch *next = skip_blocked(queue_neighbour(watch, is_lifo), is_lifo);
		bool shares_batch =
			next != NULL && next->group == watch->group && next->position == watch->position;

		watch->since_ns = hub->rpc->now_ns;
		*end = watch;
		end = &watch->next_found;
		admitted++;
		streams += next != NULL && next->stream != watch->stream;
		watch =
			admitted < capacity || (shares_batch && streams <= streams_max && admitted < GANG_MAX)
				? next
				: NULL;
	}
	*end = NULL;
	if (admitted >= capacity)
		state->turn = hub->rpc->turn;
	return first;
}

/* A window update is input, which starts an iteration anyway. */
uint64_t
catch_up_due(const WatchHub *hub)
{
	const CatchUp *state = &hub->catch_up;

	if (unlikely(holds_token(hub)))
		return 0;
	if (likely(state->queued.first == NULL) || state->token != NULL)
		return UINT64_MAX;
	if (count_running(state) >= RUNNING_MIN)
		return TAILQ_FIRST(&state->running)->since_ns + RUNNING_NS;
	return skip_blocked(state->queued.first, false) != NULL ? 0 : UINT64_MAX;
}
