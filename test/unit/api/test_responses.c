/*
 * test_responses.c
 *	  No call waits for ever behind another on its connection: random clients over real HTTP/2.
 *
 * Each test draws the plans of one kind of client.  All plans run under all checks (wire_checks.c),
 * and every response is compared with a model.  A plan with idle connections or streams also runs
 * without them, and its calls must fare the same.  SEED is the first seed, and SEEDS their number.
 *
 * test/unit/api/test_responses.c
 */
#include "rusd.h"

#include "../fixtures/wire.h"

#define DEFAULT_SEEDS 10
#define WORKERS_MAX 2560
/* The load ends early after this much, which bounds the time of a seed. */
#define LOAD_BYTES (16 * MIB)
#define LOAD_CALLS (WIRE_CALLS_MAX / 2)
/* reference/memory.md promises this many watch streams for each MiB of request memory. */
#define IDLE_STREAMS_PER_MIB 160
#define IDLE_STREAMS_MAX 10240
#define FEW_CALLS 20
#define DRAIN_TURNS 4000
#define FOR_EVER (3600 * SECOND)

#define ONE_OF(...)                                                                                \
	((const uint64_t[]){__VA_ARGS__})[draw(0, lengthof(((const uint64_t[]){__VA_ARGS__})) - 1)]

/* The keys of a region have values of similar size. */
typedef enum Region
{
	TINY,
	SHORT,
	MEDIUM,
	LARGE,
	HUGE,
	REGIONS
} Region;

static const uint32_t value_bytes[REGIONS][2] = {
	{4, 100}, {2000, 4000}, {4100, 32000}, {33000, 70000}, {200000, WIRE_VALUE_MAX}};

typedef enum Role
{
	GETS,
	LISTS,   /* with Range, RangeStream or Txn */
	DUMPS,   /* lists a whole region */
	STREAMS, /* the same with RangeStream */
	PUTS,    /* whose responses are only a header */
	WRITES,
	WATCHES,
	RENEWS,
	WALKS /* stops reading a RangeStream until a call inside it has finished */
} Role;

/* A closed loop.  Chances are in 1/1000. */
typedef struct Worker
{
	Role role;
	Region region;
	uint32_t json;
	uint32_t cancels;
	uint32_t pauses;
	uint32_t long_lookups; /* inside a stream, of the same keys */
	uint64_t pause_ns;     /* at most */
	uint32_t pace;         /* turns between reads of 1 KiB; 0: it reads all at once */
	uint32_t rest;         /* turns between calls, at most */

	WireCall *call;
	WireCall *inner;
	uint64_t next_turn;
	uint64_t cancel_turn;
	uint64_t pause_at; /* received bytes */
	uint64_t resume_ns;
	int64_t window;
} Worker;

/* Something that begins by chance in each turn, and lasts for a random time. */
typedef struct Episode
{
	uint32_t chance;
	uint64_t most_ns;
	uint64_t end_ns;
} Episode;

typedef struct Idle
{
	uint32_t clients;
	uint32_t streams; /* on the connection */
	uint32_t percent; /* of the memory, that the streams of other connections hold */
} Idle;

/* How the calls of a run have fared. */
typedef struct Fate
{
	uint64_t turns;
	uint32_t succeeded;
	uint32_t refused;
} Fate;

typedef struct Plan
{
	uint64_t memory;
	Idle idle;
	bool is_crowded; /* it has as many idle streams as are documented */
	uint64_t tick_ns;
	uint64_t load_ns;
	uint64_t rate; /* bytes per turn */
	uint32_t stream_window;
	uint32_t window;
	uint32_t commit_turns;
	uint32_t keys[REGIONS];
	uint32_t puts[REGIONS]; /* chances per turn, of other clients */
	uint32_t compactions;
	uint32_t window_changes;
	Episode deaf;        /* the client does not read its socket */
	Episode no_window;   /* it withholds the connection's window */
	Episode lacks_pages; /* the store cancels snapshots */
	Episode tight;
	uint32_t tight_percent;
	Worker workers[WORKERS_MAX];
	uint32_t worker_count;
} Plan;

static Plan plan;
static uint64_t random_state;
static bool is_draining;

/* Compilers evaluate arguments and initializers in different orders, so each statement draws once. */
static uint64_t
draw(uint64_t least, uint64_t most)
{
	uint64_t value = random_state += UINT64_C(0x9e3779b97f4a7c15);

	value = (value ^ value >> 30) * UINT64_C(0xbf58476d1ce4e5b9);
	value = (value ^ value >> 27) * UINT64_C(0x94d049bb133111eb);
	return least + (value ^ value >> 31) % (most - least + 1);
}

static bool
happens(uint32_t chance)
{
	return chance > 0 && draw(0, 999) < chance;
}

/* ---- requests ---- */

static uint32_t
first_key(Region region)
{
	uint32_t key = 0;

	for (Region before = 0; before < region; before++)
		key += plan.keys[before];
	return key;
}

static WireOp
draw_op(OpKind kind, Region region, uint32_t most_keys)
{
	uint32_t keys = Min(most_keys, plan.keys[region]);
	WireOp op = {.kind = kind};

	keys = (uint32_t) draw(Min(keys, 2), keys);
	op.from = first_key(region) + (uint32_t) draw(0, plan.keys[region] - keys);
	op.to = op.from + keys;
	op.length = (uint32_t) draw(value_bytes[region][0], value_bytes[region][1]);
	op.prev_kv = kind != OP_RANGE && happens(800);
	if (kind == OP_RANGE && happens(100))
		op.revision = wire_model_revision() - (int64_t) draw(0, 8);
	return op;
}

static WireOp
draw_list(Region region)
{
	return draw_op(OP_RANGE, region, region == TINY ? WIRE_KEYS_MAX : region < LARGE ? 16 : 3);
}

static WireCall *
call_with(WireKind kind, WireOp op)
{
	WireCall *call = wire_call_create(kind);

	call->ops[call->op_count++] = op;
	return call;
}

static WireCall *
draw_write(Region region)
{
	WireKind kind = ONE_OF(KIND_PUT, KIND_PUT, KIND_PUT, KIND_TXN, KIND_TXN, KIND_DELETE);
	WireOp write = kind == KIND_DELETE || (kind == KIND_TXN && happens(200))
					   ? draw_op(OP_DELETE, region, 3)
					   : draw_op(OP_PUT, region, 1);
	WireCall *call;

	if (kind != KIND_TXN)
		return call_with(kind, write);
	/* It reads before its change, and the changed keys after it. */
	call = call_with(kind, draw_list(region));
	call->ops[call->op_count++] = write;
	call->ops[call->op_count++] = (WireOp){.kind = OP_RANGE, .from = write.from, .to = write.to};
	return call;
}

static WireCall *
draw_watch(const Worker *worker)
{
	WireCall *ended = worker->call;
	WireOp op = draw_op(OP_RANGE, worker->region, 16);

	op.prev_kv = happens(300);
	op.revision = wire_model_revision() + 1;
	if (ended != NULL && !ended->is_cancelled)
	{
		op = ended->ops[0];
		op.revision = wire_next_event(ended) != 0 ? wire_next_event(ended) : op.revision;
	}
	return call_with(KIND_WATCH, op);
}

static WireCall *
draw_call(const Worker *worker)
{
	Region region = worker->region;
	uint32_t first = first_key(region);
	WireCall *call;
	WireKind kind;

	switch (worker->role)
	{
		case GETS:
			return call_with(KIND_RANGE, draw_op(OP_RANGE, region, 1));
		case LISTS:
			kind = ONE_OF(KIND_RANGE, KIND_RANGE, KIND_RANGE_STREAM, KIND_TXN);
			call = call_with(kind, draw_list(region));
			if (kind == KIND_TXN)
				call->ops[call->op_count++] = draw_list(region);
			return call;
		case DUMPS:
		case STREAMS:
			return call_with(
				worker->role == DUMPS ? KIND_RANGE : KIND_RANGE_STREAM,
				(WireOp){.kind = OP_RANGE, .from = first, .to = first_key(region + 1)});
		case PUTS:
			call = call_with(KIND_PUT, draw_op(OP_PUT, region, 1));
			call->ops[0].prev_kv = false;
			return call;
		case WRITES:
			return draw_write(region);
		case WATCHES:
			return draw_watch(worker);
		case RENEWS:
			return wire_call_create(KIND_KEEP_ALIVE);
		default:
			return call_with(KIND_RANGE_STREAM,
							 (WireOp){.kind = OP_RANGE, .from = first, .to = first + 8});
	}
}

/* ---- workers ---- */

static void
begin_call(Worker *worker)
{
	WireCall *call = worker->call = draw_call(worker);

	call->is_json = happens(worker->json);
	call->is_short = worker->role == RENEWS ||
					 (worker->region == TINY && (worker->role == GETS || worker->role == WATCHES));
	client_open(call, wire_call_encode(call));
	worker->window = (int64_t) Max(ONE_OF(1, 1000, 16 * KIB, 64 * KIB), plan.stream_window);
	worker->cancel_turn = happens(worker->cancels) ? wire.turn + draw(1, 40) : UINT64_MAX;
	worker->pause_at = UINT64_MAX;
	worker->resume_ns = 0;
	if (worker->role == WALKS || happens(worker->pauses))
		worker->pause_at = worker->pause_ns == FOR_EVER ? 0 : ONE_OF(0, 1, 20 * KIB);
	worker->next_turn = wire.turn + 1 + draw(0, worker->rest);
}

static bool
is_open(const WireCall *call)
{
	return call != NULL && !call->is_over;
}

static void
begin_pause(Worker *worker)
{
	worker->pause_at = UINT64_MAX;
	if (worker->role != WALKS)
	{
		worker->resume_ns =
			wire.now_ns + (worker->pause_ns == FOR_EVER ? FOR_EVER : draw(0, worker->pause_ns));
		return;
	}
	worker->pause_at = worker->call->received + draw(40 * KIB, 160 * KIB);
	worker->inner =
		call_with(KIND_RANGE, happens(worker->long_lookups) ? worker->call->ops[0]
															: draw_op(OP_RANGE, TINY, 4));
	client_open(worker->inner, wire_call_encode(worker->inner));
}

static void
continue_call(Worker *worker)
{
	WireCall *call = worker->call;

	if (wire.turn >= worker->cancel_turn || call->is_watch_ended)
	{
		client_cancel(call);
		return;
	}
	if (worker->role == RENEWS && call->unconfirmed == 0 && wire.turn % 8 == 0 && !is_draining)
		(void) wire_call_encode(call);
	if (!is_draining && call->received >= worker->pause_at && !is_open(worker->inner))
		begin_pause(worker);
	if (is_open(worker->inner) || (wire.now_ns < worker->resume_ns && !is_draining))
		return;
	if (worker->pace > 0 && !is_draining)
	{
		if ((wire.turn + call->id) % worker->pace == 0)
			client_raise_window(call, KIB);
		return;
	}
	/* Like a client that measures its bandwidth, it widens a window that is used up. */
	if (call->window <= 0 && worker->window < (int64_t) MIB)
		worker->window += worker->window / (is_draining ? 1 : 4) + 1;
	if (call->window <= worker->window / 2)
		client_raise_window(call, worker->window);
}

static void
run_worker(Worker *worker)
{
	if (!is_open(worker->call) && !is_open(worker->inner) && wire.turn >= worker->next_turn &&
		!is_draining && wire.streams < wire.streams_max)
		begin_call(worker);
	if (is_open(worker->call))
		continue_call(worker);
	if (is_open(worker->inner))
		client_raise_window(worker->inner, 16 * KIB);
}

/* ---- a run ---- */

static bool
is_under_way(Episode *episode)
{
	if (wire.now_ns >= episode->end_ns && happens(episode->chance))
		episode->end_ns = wire.now_ns + draw(episode->most_ns / 4, episode->most_ns);
	return wire.now_ns < episode->end_ns && !is_draining;
}

static void
run_others(void)
{
	for (Region region = 0; region < REGIONS; region++)
		if (plan.keys[region] > 0 && happens(plan.puts[region]))
		{
			WireOp op = draw_op(OP_PUT, region, 1);

			member_put(op.from, op.length);
		}
	if (happens(plan.compactions))
		member_compact(wire_model_revision() - (int64_t) ONE_OF(0, 0, 1, 20));
	if (happens(plan.window_changes))
		client_set_stream_window((uint32_t) ONE_OF(0, 1000, 16 * KIB, 64 * KIB));
}

static void
run_turn(void)
{
	wire.turn++;
	wire.now_ns += plan.tick_ns;
	if (!is_draining)
		run_others();
	member_lack_pages(is_under_way(&plan.lacks_pages));
	member_take_memory(is_under_way(&plan.tight) ? plan.tight_percent : plan.idle.percent);
	for (uint32_t i = 0; i < plan.worker_count; i++)
		run_worker(&plan.workers[i]);
	client_send_requests();
	if (!is_under_way(&plan.no_window))
		client_raise_window(NULL, is_draining ? (int64_t) MIB : plan.window);
	member_serve(is_under_way(&plan.deaf) ? 0 : is_draining ? MIB : plan.rate);
	wire_check_turn(plan.tick_ns);
	member_apply(plan.commit_turns);
}

/* Returns a call that has not yet got everything. */
static WireCall *
find_unfinished(void)
{
	WireCall *call;

	TAILQ_FOREACH(call, &wire.open, link)
	if (call->kind < KIND_WATCH || call->unconfirmed > 0 ||
		(call->kind == KIND_WATCH && wire_next_event(call) != 0))
		break;
	return call;
}

/* When the client reads again and the load stops, all calls finish. */
static void
drain(void)
{
	is_draining = true;
	for (uint32_t turns = 0; find_unfinished() != NULL; turns++)
	{
		wire_expect(turns < DRAIN_TURNS, find_unfinished(), "never finishes");
		run_turn();
	}
}

/* They watch a key that does not exist. */
static void
open_idle_streams(uint32_t count)
{
	for (uint32_t turns = 0; count > 0 || !TAILQ_EMPTY(&wire.open); turns++)
	{
		wire_expect(turns < DRAIN_TURNS, NULL, "idle streams do not open");
		for (; count > 0 && wire.streams < wire.streams_max; count--)
		{
			WireCall *call = call_with(
				KIND_WATCH,
				(WireOp){.kind = OP_RANGE, .from = wire.key_count, .to = wire.key_count + 1});

			call->is_idle = true;
			client_open(call, wire_call_encode(call));
			client_raise_window(call, 64 * KIB);
		}
		wire.now_ns += plan.tick_ns;
		client_send_requests();
		client_raise_window(NULL, MIB);
		member_serve(MIB);
		wire_check_turn(plan.tick_ns);
		member_apply(0);
	}
	wire.received = 0;
}

static Fate
run_plan(uint64_t seed)
{
	uint64_t end_ns;
	Fate fate;

	wire = (Wire){.seed = seed, .now_ns = 1000 * SECOND, .key_count = first_key(REGIONS)};
	is_draining = false;
	wire_model_begin();
	member_begin(plan.memory, plan.idle.clients, ONE_OF(16 * KIB, 64 * KIB));
	client_begin(plan.stream_window);
	for (Region region = 0; region < REGIONS; region++)
		for (uint32_t i = 0; i < plan.keys[region]; i++)
			member_put(first_key(region) + i, draw_op(OP_PUT, region, 1).length);
	open_idle_streams(plan.idle.streams);
	end_ns = wire.now_ns + plan.load_ns;
	while (wire.now_ns < end_ns && wire.received < LOAD_BYTES &&
		   wire.call_count < plan.idle.streams + LOAD_CALLS)
		run_turn();
	fate = (Fate){.turns = wire.turn, .succeeded = wire.succeeded};
	/* Some clients go away in the middle of everything. */
	if (happens(800))
		drain();
	fate.refused = wire.refused;
	member_end();
	client_end();
	wire_model_end();
	return fate;
}

/* Timing changes the later draws, so the two runs are alike but not equal. */
static void
run_with_and_without_idle(uint64_t seed)
{
	static Plan drawn;
	uint64_t drawn_state = random_state;
	Fate with, without;

	drawn = plan;
	with = run_plan(seed);
	/* Episodes would come at other times, and outweigh the difference. */
	if (plan.idle.clients + plan.idle.streams + plan.idle.percent == 0 ||
		plan.deaf.chance + plan.no_window.chance + plan.lacks_pages.chance + plan.tight.chance > 0)
		return;
	plan = drawn;
	plan.idle = (Idle){0};
	random_state = drawn_state;
	without = run_plan(seed);
	wire_expect(with.refused <= without.refused, NULL,
				"%u calls are refused next to idle clients, and %u without them", with.refused,
				without.refused);
	wire_expect(2 * (with.succeeded + FEW_CALLS) * without.turns >= without.succeeded * with.turns,
				NULL,
				"%u calls succeed in %" PRIu64 " turns next to idle clients, and %u in %" PRIu64
				" without them",
				with.succeeded, with.turns, without.succeeded, without.turns);
}

/* ---- plans ---- */

/* The workers begin `spacing` turns apart. */
static void
add_workers(uint64_t count, uint32_t spacing, Worker worker)
{
	for (uint64_t i = 0; i < count; i++, worker.next_turn += spacing)
	{
		assert_true(plan.worker_count < WORKERS_MAX);
		plan.workers[plan.worker_count++] = worker;
	}
}

/* Every client has a session and a ticking watch. */
static void
draw_common_plan(void)
{
	plan = (Plan){.tick_ns = 25 * MS, .keys = {32, 16, 16, 12, 0}, .puts = {[TINY] = 500}};
	plan.memory = ONE_OF(16 * MIB, 32 * MIB, 256 * MIB);
	plan.rate = ONE_OF(16 * KIB, 64 * KIB, MIB);
	plan.stream_window = (uint32_t) ONE_OF(0, 1, 4 * KIB, 16 * KIB, 65535);
	plan.window = (uint32_t) ONE_OF(65535, MIB, 16 * MIB);
	plan.commit_turns = (uint32_t) ONE_OF(0, 0, 1, 5);
	add_workers(1, 0, (Worker){.role = RENEWS});
	add_workers(1, 0, (Worker){.role = WATCHES, .region = TINY});
}

static void
draw_tight_memory(uint32_t chance, uint64_t most_ns)
{
	/* Two other connections cannot take most of a larger memory. */
	plan.memory = ONE_OF(16 * MIB, 32 * MIB);
	plan.tight = (Episode){.chance = chance, .most_ns = most_ns};
	plan.tight_percent = (uint32_t) ONE_OF(65, 65, 80, 97);
}

/* Streams go up to their documented number, on this connection or on others. */
static void
draw_idle(void)
{
	uint64_t per_mib = plan.is_crowded ? IDLE_STREAMS_PER_MIB
									   : ONE_OF(0, 0, 0, 0, 50, 70, 110, IDLE_STREAMS_PER_MIB);

	plan.idle.clients = (uint32_t) ONE_OF(0, 0, 64, 1000, 1000);
	if (plan.tight.chance > 0)
		return;
	if (plan.memory / MIB * per_mib <= IDLE_STREAMS_MAX && happens(700))
		plan.idle.streams = (uint32_t) (plan.memory / MIB * per_mib);
	else
		plan.idle.percent = (uint32_t) (70 * per_mib / IDLE_STREAMS_PER_MIB);
}

static void
for_each_seed(void (*draw_plan)(void))
{
	const char *first = getenv("SEED"), *count = getenv("SEEDS");
	uint64_t seed = first != NULL ? strtoull(first, NULL, 0) : 1;

	for (uint64_t left = count != NULL ? strtoull(count, NULL, 0) : DEFAULT_SEEDS; left > 0; left--)
	{
		random_state = seed;
		draw_common_plan();
		draw_plan();
		draw_idle();
		run_with_and_without_idle(seed++);
	}
}

static void
plan_full_link(void)
{
	plan.load_ns = 30 * SECOND;
	plan.memory = 16 * MIB;
	plan.rate = ONE_OF(16 * KIB, 48 * KIB);
	plan.stream_window = 65535;
	add_workers(ONE_OF(40, 300, 700), 0, (Worker){.role = GETS, .region = SHORT});
	add_workers(ONE_OF(0, 1, 4), 9, (Worker){.role = GETS, .region = MEDIUM});
	add_workers(ONE_OF(0, 0, 2), 9, (Worker){.role = LISTS, .region = LARGE, .rest = 100});
	add_workers(ONE_OF(1, 2), 9, (Worker){.role = WRITES, .region = MEDIUM, .rest = 20});
}

/* Each list takes seconds on this link, and the other calls a few turns. */
static void
plan_long_lists(void)
{
	plan.load_ns = 3 * SECOND;
	plan.memory = 16 * MIB;
	plan.rate = 64 * KIB;
	plan.keys[HUGE] = (uint32_t) ONE_OF(2, 6);
	add_workers(ONE_OF(8, 24), 0, (Worker){.role = ONE_OF(DUMPS, STREAMS), .region = HUGE});
	add_workers(1, 0, (Worker){.role = GETS, .region = MEDIUM, .rest = 10});
	add_workers(1, 0, (Worker){.role = GETS, .region = LARGE, .rest = 10});
	add_workers(1, 0, (Worker){.role = WRITES, .region = ONE_OF(MEDIUM, LARGE), .rest = 10});
}

static void
plan_bursts(void)
{
	plan.load_ns = SECOND;
	plan.memory = ONE_OF(32 * MIB, 64 * MIB);
	plan.rate = ONE_OF(64 * KIB, MIB);
	plan.stream_window = 65535;
	plan.commit_turns = 4;
	plan.is_crowded = happens(400);
	if (happens(700))
		add_workers(ONE_OF(500, 2000), 0, (Worker){.role = PUTS, .region = TINY});
	else
		add_workers(2500, 0, (Worker){.role = GETS, .region = SHORT});
}

/* They are never unread for long, so none may be ended.  Each has a root of its own. */
static void
plan_slow_streams(void)
{
	Worker other = {.rest = 20};

	plan.load_ns = 9 * SECOND;
	plan.memory = 256 * MIB;
	plan.rate = MIB;
	plan.stream_window = 4 * KIB;
	plan.keys[LARGE] = 2;
	plan.puts[TINY] = 1000;
	add_workers(ONE_OF(200, 260, 300), 1, (Worker){.role = STREAMS, .region = LARGE, .pace = 20});
	/* A writer must not delete the streams' keys, or they would end at once. */
	other.role = ONE_OF(GETS, DUMPS, WRITES);
	other.region = other.role == WRITES ? MEDIUM : LARGE;
	add_workers(1, 0, other);
}

static void
plan_nested_calls(void)
{
	plan.load_ns = 15 * SECOND;
	plan.rate = ONE_OF(64 * KIB, MIB);
	if (happens(300))
		draw_tight_memory(1000, 20 * SECOND);
	plan.is_crowded = happens(500);
	add_workers(ONE_OF(12, 24, 48), 0,
				(Worker){.role = WALKS, .region = LARGE, .long_lookups = 300});
}

/* A put in every turn gives each response a root of its own. */
static void
plan_unread_streams(void)
{
	uint64_t count = ONE_OF(20, 60, 300, 300, 300);
	Worker unread = {.region = LARGE, .pauses = 1000, .pause_ns = FOR_EVER};

	plan.load_ns = (count > 256 ? 24 : 4) * SECOND;
	plan.memory = 256 * MIB;
	plan.rate = MIB;
	plan.stream_window = (uint32_t) ONE_OF(0, 1, 4 * KIB);
	plan.puts[TINY] = 1000;
	plan.puts[LARGE] = 50;
	if (happens(250))
		draw_tight_memory(10, 20 * SECOND);
	if (happens(250))
		plan.lacks_pages = (Episode){.chance = 3, .most_ns = 8 * SECOND};
	unread.json = (uint32_t) ONE_OF(0, 300, 1000);
	unread.role = ONE_OF(GETS, GETS, LISTS);
	add_workers(count, 1, unread);
	unread.role = WATCHES;
	add_workers(ONE_OF(0, 4, 20), 3, unread);
	add_workers(1, 0, (Worker){.role = WATCHES, .region = LARGE});
	add_workers(1, 0, (Worker){.role = GETS, .region = LARGE, .rest = 40});
	add_workers(1, 0, (Worker){.role = GETS, .region = TINY, .rest = 10});
}

static void
plan_paused_writer(void)
{
	Region region = ONE_OF(MEDIUM, LARGE);

	plan.load_ns = 25 * SECOND;
	plan.memory = ONE_OF(16 * MIB, 32 * MIB);
	plan.rate = ONE_OF(4 * KIB, 16 * KIB);
	plan.puts[region] = 100;
	plan.compactions = (uint32_t) ONE_OF(0, 30, 100, 100);
	*(happens(500) ? &plan.deaf : &plan.no_window) =
		(Episode){.chance = 20, .most_ns = 20 * SECOND};
	if (happens(400))
		plan.lacks_pages = (Episode){.chance = 5, .most_ns = 12 * SECOND};
	add_workers(ONE_OF(20, 60), 2, (Worker){.role = WRITES, .region = region, .json = 100});
}

static void
plan_mixture(void)
{
	plan.load_ns = 20 * SECOND;
	plan.tick_ns = ONE_OF(5 * MS, 25 * MS, 25 * MS);
	plan.keys[TINY] = (uint32_t) ONE_OF(32, 32, 32, 2000);
	plan.keys[HUGE] = (uint32_t) ONE_OF(0, 0, 2);
	for (Region region = SHORT; region < REGIONS; region++)
		plan.puts[region] = region == HUGE ? 2 : (uint32_t) ONE_OF(10, 100);
	plan.compactions = (uint32_t) ONE_OF(0, 5, 50);
	plan.window_changes = (uint32_t) ONE_OF(0, 0, 5);
	plan.deaf = (Episode){.chance = (uint32_t) ONE_OF(0, 3), .most_ns = 12 * SECOND};
	plan.no_window = (Episode){.chance = (uint32_t) ONE_OF(0, 3), .most_ns = 12 * SECOND};
	plan.lacks_pages = (Episode){.chance = (uint32_t) ONE_OF(0, 5), .most_ns = 8 * SECOND};
	if (happens(400))
		draw_tight_memory(5, 15 * SECOND);
	for (uint64_t groups = draw(2, 8); groups > 0; groups--)
	{
		Worker worker = {.role = ONE_OF(GETS, LISTS, LISTS, WRITES, WRITES, WATCHES, WALKS)};

		worker.region = worker.role == WALKS ? LARGE : draw(TINY, plan.keys[HUGE] ? HUGE : LARGE);
		worker.json = (uint32_t) ONE_OF(0, 0, 300);
		worker.cancels = (uint32_t) ONE_OF(0, 0, 200);
		worker.pauses = (uint32_t) ONE_OF(0, 100, 900);
		worker.pause_ns = ONE_OF(200 * MS, 15 * SECOND);
		worker.rest = (uint32_t) ONE_OF(0, 10, 100);
		add_workers(worker.region == HUGE ? draw(1, 3) : ONE_OF(1, 4, 30), 1, worker);
	}
}

static void
a_full_link_starves_no_call(void **state)
{
	(void) state;
	for_each_seed(plan_full_link);
}

static void
long_lists_hold_up_no_shorter_call(void **state)
{
	(void) state;
	for_each_seed(plan_long_lists);
}

static void
bursts_are_served_at_once(void **state)
{
	(void) state;
	for_each_seed(plan_bursts);
}

static void
slow_streams_hold_up_no_other(void **state)
{
	(void) state;
	for_each_seed(plan_slow_streams);
}

static void
calls_inside_streams_finish(void **state)
{
	(void) state;
	for_each_seed(plan_nested_calls);
}

static void
unread_streams_hold_up_no_other(void **state)
{
	(void) state;
	for_each_seed(plan_unread_streams);
}

static void
a_paused_writer_gets_its_responses(void **state)
{
	(void) state;
	for_each_seed(plan_paused_writer);
}

static void
any_mixture_keeps_the_rules(void **state)
{
	(void) state;
	for_each_seed(plan_mixture);
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(a_full_link_starves_no_call),
		cmocka_unit_test(long_lists_hold_up_no_shorter_call),
		cmocka_unit_test(bursts_are_served_at_once),
		cmocka_unit_test(slow_streams_hold_up_no_other),
		cmocka_unit_test(calls_inside_streams_finish),
		cmocka_unit_test(unread_streams_hold_up_no_other),
		cmocka_unit_test(a_paused_writer_gets_its_responses),
		cmocka_unit_test(any_mixture_keeps_the_rules),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
