/*
 * test_members_fairqueue.c
 *	  Fair scheduling and write budgets in a cluster of three members.
 *
 * While the appliers are stopped no round can end, so the log then holds all that a client can put
 * ahead of the others.
 *
 * test/unit/replication/test_members_fairqueue.c
 */
#include "rusd.h"

#include <unistd.h>

#include "../../../src/backend/replication/consensus/consensus_int.h"
#include "../fixtures/cmocka_all.h"
#include "../fixtures/members_fixture.h"
#include "base/ipc/area.h"

#define HEAVY 7
#define OTHER 8
#define LIGHT 9
#define LIMITED 5 /* the number of a user with a budget */
#define RATE 20

/* With this many pages each, QUANTUM_PUTS fill a quantum. */
#define PAGES 50
#define QUANTUM_PUTS 21
#define WINDOW_PUTS (2 * QUANTUM_PUTS)

/* One client's calls on one connection.  Like a backend, it redeems its tickets. */
typedef struct Writer
{
	Backend backend;
	uint32_t timeouts;
} Writer;

static Net *net;
static Writer writers[16];
static uint32_t writer_count;

static Writer *
add_writer(Node *node, ClientId client)
{
	Writer *writer = &writers[writer_count++];

	*writer = (Writer){.backend = begin_backend(node)};
	writer->backend.user = client;
	writer->backend.frames = PAGES;
	return writer;
}

static void
put_many(Writer *writer, int count)
{
	for (int i = 0; i < count; i++)
	{
		writer->backend.writer.outstanding = 0; /* the fixture's applier sends no replies */
		(void) propose(&writer->backend, 10);
	}
}

/* Runs until nothing happens any more without the clock advancing. */
static void
run(void)
{
	for (bool again = true; again;)
	{
		settle(net);
		again = false;
		for (Writer *writer = writers; writer < writers + writer_count; writer++)
			for (Reply reply;
				 writer->backend.node != NULL && (reply = answer(&writer->backend)).sequence != 0;)
			{
				writer->timeouts += reply.status == RUSD_TIMEOUT;
				if (reply.status != RUSD_AGAIN && reply.status != RUSD_LEADER_CHANGED)
					continue;
				writer->backend.flags = reply.flags == REPLY_ADMITTED ? PROPOSAL_ADMITTED : 0;
				put_many(writer, 1);
				writer->backend.flags = 0;
				again = true;
			}
	}
}

static void
run_for(int steps, uint64_t step_ns)
{
	for (run(); steps > 0; steps--)
	{
		net->now_ns += step_ns;
		run();
	}
}

static void
stop_appliers(bool stop)
{
	for (uint32_t i = 0; i < MEMBERS; i++)
		net->nodes[i].applier_stands = stop;
	run();
}

static void
kill_writer(Writer *writer)
{
	slot_mark_dead(writer->backend.node->shm, writer->backend.writer.slot);
	writer->backend.node = NULL;
}

static void
begin_idle(void)
{
	net = begin_with_log(16 << 20);
	writer_count = 0;
}

/* A cluster in which two clients have just written. */
static void
begin_contended(void)
{
	begin_idle();
	for (uint32_t user = 1; user <= 2; user++)
	{
		Writer *writer = add_writer(leader(net), client_of_user(user));

		put_many(writer, 1);
		run();
		kill_writer(writer);
	}
	run_for(1, 100 * MS);
	assert_int_equal(slot_free_dead(leader(net)->shm), 2);
	writer_count = 0;
	for (uint32_t i = 0; i < MEMBERS; i++)
		net->nodes[i].seen_count = 0;
}

static bool
is_of(const Seen *seen, const Writer *writer)
{
	return seen->entry.id.member_id == writer->backend.node->id &&
		   seen->entry.id.slot == writer->backend.writer.slot;
}

/* Returns how many of the first `end` applied entries are the writer's. */
static uint32_t
count_before(const Writer *writer, uint32_t end)
{
	uint32_t count = 0;

	for (uint32_t i = 0; i < end; i++)
		count += is_of(&writer->backend.node->seen[i], writer);
	return count;
}

static uint32_t
applied(const Writer *writer)
{
	return count_before(writer, writer->backend.node->seen_count);
}

/* Returns how many entries were applied before the writer's last one. */
static uint32_t
place_of_last(const Writer *writer)
{
	uint32_t end = writer->backend.node->seen_count;

	assert_true(applied(writer) > 0);
	while (!is_of(&writer->backend.node->seen[end - 1], writer))
		end--;
	return end - 1;
}

static const RingTails *
tails_of(const Writer *writer)
{
	return &writer->backend.node->shm->ring_tails[writer->backend.writer.slot];
}

static bool
is_held(const Writer *writer)
{
	return atomic_load(&tails_of(writer)->held_since_ns) != 0;
}

/* Returns how many of `count` puts enter the log while nothing is applied. */
static uint64_t
in_flight_of(Writer *writer, int count)
{
	uint64_t before = control(leader(net)).last_index, taken;

	stop_appliers(true);
	put_many(writer, count);
	run();
	taken = control(leader(net)).last_index - before;
	stop_appliers(false);
	return taken;
}

/* ---- fair scheduling -------------------------------------------------------------------------- */

/* [consensus-16] Each of the two writes through the leader or a follower. */
static void
a_light_writer_waits_for_one_window(void **state)
{
	(void) state;
	for (int way = 0; way < 4; way++)
	{
		Writer *heavy[3], *light;

		begin_contended();
		light = add_writer(way / 2 == 0 ? leader(net) : follower(net), LIGHT);
		stop_appliers(true);
		for (int i = 0; i < 3; i++)
			put_many(heavy[i] = add_writer(way % 2 == 0 ? leader(net) : follower(net), HEAVY), 200);
		run();
		put_many(light, 1);
		run();
		stop_appliers(false);
		assert_in_range(place_of_last(light), 1, WINDOW_PUTS);
		for (int i = 0; i < 3; i++)
			assert_int_equal(applied(heavy[i]), 200);
		run_for(1, 100 * MS);
		check_same(net);
		end_net(net);
	}
}

/* [consensus-16] The light client's proposal is behind the heavy one's in the same ring. */
static void
a_backlog_does_not_block_its_ring(void **state)
{
	Writer *proxy;
	uint64_t sequence;

	(void) state;
	begin_contended();
	proxy = add_writer(leader(net), HEAVY);
	stop_appliers(true);
	put_many(proxy, 200);
	proxy->backend.user = LIGHT;
	sequence = propose(&proxy->backend, 10);
	proxy->backend.user = HEAVY;
	run();
	assert_true(proposal_is_taken(&proxy->backend.writer));
	stop_appliers(false);
	assert_int_equal(applied(proxy), 201);
	leader(net)->seen_count = WINDOW_PUTS + 1;
	assert_int_equal(times_applied(leader(net), &proxy->backend, sequence), 1);
	end_net(net);
}

static void
more_connections_get_no_more(void **state)
{
	Writer *one;

	(void) state;
	begin_contended();
	put_many(one = add_writer(leader(net), OTHER), 200);
	for (int i = 0; i < 3; i++)
		put_many(add_writer(leader(net), HEAVY), 200);
	run();
	assert_in_range(place_of_last(one), 400 - WINDOW_PUTS, 400 + WINDOW_PUTS);
	end_net(net);
}

/* Lets the appliers in `members`, a bit mask, catch up once.  No ticket is redeemed meanwhile. */
static void
apply_once(uint32_t members)
{
	for (uint32_t i = 0; i < MEMBERS; i++)
		net->nodes[i].applier_stands = (members >> i & 1) == 0;
	settle(net);
	stop_appliers(true);
}

static uint32_t
bit_of(const Node *node)
{
	return 1U << (node - net->nodes);
}

/* Its puts cost as much as the others, but reserve so few pages that only the scheduler limits them. */
static Writer *
add_heavy_user(Node *node)
{
	Writer *writer = add_writer(node, client_of_user(HEAVY));

	writer->backend.frames = PATH_PAGES;
	writer->backend.work = (PAGES - PATH_PAGES) * 256;
	return writer;
}

#define WARM_UP 6
#define STEPS 24
#define BACKLOG 100

/*
 * A heavy user keeps a backlog on each of `members`.  In each step the leader applies what is
 * committed, and a light user writes through it.  Followers apply in every `period`-th step.  Returns
 * the mean number of heavy puts ahead of a light one.
 */
static uint32_t
mean_ahead(uint32_t members, int period)
{
	Writer *heavy[MEMBERS] = {NULL}, *light;
	uint32_t proposed[MEMBERS] = {0}, ahead = 0;
	const Raft *raft;

	begin_contended();
	raft = &leader(net)->consensus->raft;
	light = add_writer(leader(net), client_of_user(LIGHT));
	stop_appliers(true);
	for (uint32_t i = 0; i < members; i++)
		heavy[i] = add_heavy_user(&net->nodes[(leader(net) - net->nodes + 1 + i) % MEMBERS]);
	for (int step = -WARM_UP; step < STEPS; step++)
	{
		for (uint32_t i = 0; i < members; i++)
		{
			put_many(heavy[i], (int) (applied(heavy[i]) + BACKLOG - proposed[i]));
			proposed[i] = applied(heavy[i]) + BACKLOG;
		}
		run_for(1, MS);
		if (step >= 0)
			ahead += (uint32_t) (raft->last_index - raft->applied_index);
		put_many(light, 1);
		run();
		apply_once(step % period == 0 ? UINT32_MAX : bit_of(leader(net)));
		assert_int_equal(applied(light), step + WARM_UP + 1);
	}
	/* No member's backlog starves. */
	for (uint32_t i = 0; i < members; i++)
		assert_true(applied(heavy[i]) >= (uint32_t) (STEPS / period) * QUANTUM_PUTS / MEMBERS);
	end_net(net);
	return ahead / STEPS;
}

/* [consensus-25] */
static void
more_members_get_no_more(void **state)
{
	(void) state;
	for (int period = 1; period <= 2; period++)
		for (uint32_t members = 1; members <= MEMBERS; members++)
			assert_in_range(mean_ahead(members, period), QUANTUM_PUTS / 2, WINDOW_PUTS);
}

/* The same for puts of four quanta, each of which is charged 24 rounds of 1 ms. */
static void
more_members_get_no_more_large_entries(void **state)
{
	Writer *large[MEMBERS];
	uint32_t count = 0;

	(void) state;
	begin_contended();
	for (uint32_t i = 0; i < MEMBERS; i++)
	{
		large[i] = add_heavy_user(&net->nodes[i]);
		large[i]->backend.work = 1000 * 1000;
		put_many(large[i], 100);
	}
	run_for(480, MS);
	for (uint32_t i = 0; i < MEMBERS; i++)
		count += applied(large[i]);
	assert_in_range(count, 480 / 24, 480 / 24 + 2 * MEMBERS);
	end_net(net);
}

/* However much a user has written elsewhere, it keeps its part of a window, and soon all of it. */
static void
the_charge_for_remote_writes_is_bounded(void **state)
{
	Writer *near, *far;

	(void) state;
	begin_contended();
	near = add_heavy_user(leader(net));
	far = add_heavy_user(follower(net));
	put_many(far, 200);
	run_for(100, MS);
	assert_in_range(in_flight_of(near, WINDOW_PUTS), WINDOW_PUTS / MEMBERS, WINDOW_PUTS / 2);
	run_for(100, MS);
	put_many(far, 1);
	run();
	/* The current round is partly used.  An equal split between the two would allow half a window. */
	assert_in_range(in_flight_of(near, 200), QUANTUM_PUTS + 1, WINDOW_PUTS);
	end_net(net);
}

static void
a_lone_user_gets_a_quantum_on_each_member(void **state)
{
	Writer *heavy[MEMBERS];

	(void) state;
	begin_idle();
	for (uint32_t i = 0; i < MEMBERS; i++)
	{
		heavy[i] = add_heavy_user(&net->nodes[i]);
		heavy[i]->backend.work *= 4; /* 125 puts nearly fill a quantum */
	}
	for (uint32_t i = 0; i < 2 * MEMBERS; i++)
		assert_int_equal(in_flight_of(heavy[i % MEMBERS], 125), 125);
	end_net(net);
}

/* A connection that always has more to write must not keep the client's other ones waiting. */
static void
connections_of_a_client_alternate(void **state)
{
	Writer *first, *second;

	(void) state;
	begin_contended();
	stop_appliers(true);
	put_many(first = add_writer(leader(net), HEAVY), 150);
	run();
	put_many(second = add_writer(leader(net), HEAVY), 1);
	run();
	stop_appliers(false);
	stop_appliers(true);
	put_many(first, 100);
	stop_appliers(false);
	assert_in_range(count_before(first, place_of_last(second)), 150 - QUANTUM_PUTS,
					150 + QUANTUM_PUTS);
	end_net(net);
}

/* The second time, one put exceeds the quantum, and so counts twice per voter. */
static void
cost_counts_not_requests(void **state)
{
	(void) state;
	for (uint32_t times = 4; times <= 24; times += 20)
	{
		uint32_t cost = times > QUANTUM_PUTS ? 2 * MEMBERS * times : times;
		Writer *large, *small;

		begin_contended();
		large = add_writer(leader(net), client_of_user(HEAVY));
		large->backend.frames = times * PAGES;
		put_many(large, 60);
		put_many(small = add_writer(leader(net), OTHER), 200);
		run_for(500, MS);
		assert_int_equal(applied(large), 60);
		assert_in_range(count_before(large, place_of_last(small)), (200 - WINDOW_PUTS) / cost,
						(200 + WINDOW_PUTS) / cost + 1);
		end_net(net);
	}
}

static void
a_grant_pays_for_its_expiry(void **state)
{
	Writer *grants;
	uint64_t before;

	(void) state;
	begin_contended();
	grants = add_writer(leader(net), HEAVY);
	grants->backend.frames = PAGES - 16;
	stop_appliers(true);
	before = control(leader(net)).last_index;
	for (int64_t id = 1; id <= 200; id++)
	{
		struct
		{
			EntryHeader header;
			EntryLeaseGrant body;
		} entry = {.body = {.id = id, .ttl = 5, .granted = 5}};

		(void) put_into_ring(&grants->backend, ENTRY_LEASE_GRANT, (uint8_t *) &entry,
							 sizeof(entry));
	}
	settle(net);
	assert_in_range(control(leader(net)).last_index - before, WINDOW_PUTS - 2, WINDOW_PUTS);
	end_net(net);
}

/* A put of four quanta is charged 24, and a round without entries takes a millisecond. */
static void
a_large_entry_leaves_time_to_others(void **state)
{
	Writer *large;

	(void) state;
	begin_contended();
	large = add_writer(leader(net), client_of_user(HEAVY));
	large->backend.work = 1000 * 1000;
	put_many(large, 100);
	run_for(100, MS);
	assert_in_range(applied(large), 4, 5);
	end_net(net);
}

/* The clock stands still, so any round without entries would stop the writer. */
static void
a_client_without_a_user_has_no_idle_rounds(void **state)
{
	Writer *large;

	(void) state;
	begin_contended();
	large = add_writer(follower(net), HEAVY);
	large->backend.work = 1000 * 1000;
	put_many(large, 100);
	run();
	assert_int_equal(applied(large), 100);
	end_net(net);
}

/* Only while the applier is idle, which here is because no disk flushes. */
static void
the_window_widens_for_a_slow_commit(void **state)
{
	(void) state;
	for (int is_idle = 0; is_idle < 2; is_idle++)
	{
		Writer *heavy;
		uint64_t before;

		begin_contended();
		heavy = add_writer(leader(net), HEAVY);
		before = control(leader(net)).last_index;
		for (uint32_t i = 0; i < MEMBERS; i++)
			net->nodes[i].disk_stands = is_idle;
		stop_appliers(true);
		put_many(heavy, 200);
		run_for(1, 5 * MS);
		assert_in_range(control(leader(net)).last_index - before,
						WINDOW_PUTS + is_idle * QUANTUM_PUTS - 3,
						WINDOW_PUTS + is_idle * QUANTUM_PUTS);
		end_net(net);
	}
}

/* Otherwise the whole backlog would be admitted, and wait in the rings ahead of light writers. */
static void
no_round_begins_without_memory(void **state)
{
	Writer *heavy;
	Shm *shm;

	(void) state;
	begin_contended();
	shm = leader(net)->shm;
	stop_appliers(true);
	put_many(heavy = add_writer(leader(net), HEAVY), 200);
	run();
	shm->layout.buffer_count = shm->layout.frame_count / 2;
	atomic_store(&shm->positions->frames_given, shm->layout.frame_count);
	stop_appliers(false);
	run_for(20, MS);
	assert_true(is_held(heavy) && proposal_is_taken(&heavy->backend.writer));
	atomic_store(&shm->positions->frames_given, 0);
	run_for(20, MS);
	assert_int_equal(applied(heavy), 200);
	end_net(net);
}

static void
propose_compaction(Writer *writer)
{
	struct
	{
		EntryHeader header;
		EntryCompact body;
	} entry = {.body = {.revision = 1}};

	(void) put_into_ring(&writer->backend, ENTRY_COMPACT, (uint8_t *) &entry, sizeof(entry));
}

static void
commands_pass_the_writes_of_their_client(void **state)
{
	Writer *command;

	(void) state;
	begin_contended();
	stop_appliers(true);
	put_many(add_writer(follower(net), HEAVY), 200);
	run();
	propose_compaction(command = add_writer(follower(net), HEAVY));
	run();
	stop_appliers(false);
	assert_in_range(place_of_last(command), 1, WINDOW_PUTS);
	end_net(net);
}

/* A follower learns of the second client from the log.  A command is no contention. */
static void
a_lone_writer_is_not_throttled(void **state)
{
	(void) state;
	for (int way = 0; way < 2; way++)
	{
		Writer *heavy, *light;

		begin_contended();
		heavy = add_writer(way == 0 ? leader(net) : follower(net), HEAVY);
		heavy->backend.frames = 0;
		light = add_writer(leader(net), LIGHT);
		put_many(heavy, 1);
		run();
		ticks(net, 601);
		propose_compaction(light);
		run();
		assert_int_equal(in_flight_of(heavy, 250), 250);
		put_many(light, 1);
		run();
		assert_in_range(in_flight_of(heavy, 250), 4, 249);
		end_net(net);
	}
}

static void
waiting_is_published(void **state)
{
	Writer *heavy, *light;

	(void) state;
	begin_contended();
	stop_appliers(true);
	put_many(heavy = add_writer(leader(net), HEAVY), 200);
	put_many(light = add_writer(leader(net), LIGHT), 1);
	run();
	assert_true(is_held(heavy));
	assert_false(is_held(light) || atomic_load(&tails_of(heavy)->held_by_budget));
	ticks(net, 3);
	stop_appliers(false);
	assert_false(is_held(heavy));
	assert_int_equal(atomic_load(&tails_of(heavy)->held_ns), 300 * MS);
	end_net(net);
}

/* Its tickets must not reach the next backend in the slot. */
static void
a_waiting_backend_may_die(void **state)
{
	Writer *heavy[3], *successor;
	uint32_t slot;

	(void) state;
	begin_contended();
	stop_appliers(true);
	for (int i = 0; i < 3; i++)
		put_many(heavy[i] = add_writer(leader(net), HEAVY), 200);
	run();
	slot = heavy[1]->backend.writer.slot;
	kill_writer(heavy[1]);
	/* The applier acknowledges the death, but no ticket is redeemed meanwhile. */
	leader(net)->applier_stands = false;
	settle(net);
	assert_int_equal(slot_free_dead(leader(net)->shm), 1);
	successor = add_writer(leader(net), LIGHT);
	assert_int_equal(successor->backend.writer.slot, slot);
	put_many(successor, 1);
	stop_appliers(false);
	assert_false(is_held(successor));
	assert_int_equal(applied(successor) + successor->timeouts, 1);
	assert_int_equal(applied(heavy[0]) + applied(heavy[2]), 400);
	end_net(net);
}

static void
a_new_leader_takes_what_waits(void **state)
{
	Writer *heavy;
	Node *old;

	(void) state;
	begin_contended();
	stop_appliers(true);
	put_many(heavy = add_writer(old = leader(net), HEAVY), 200);
	run();
	isolate(net, old, true);
	run_for(3 * ELECTION, 100 * MS);
	assert_ptr_not_equal(leader(net), old);
	isolate(net, old, false);
	stop_appliers(false);
	run_for(3 * ELECTION, 100 * MS);
	assert_false(is_held(heavy));
	assert_int_equal(applied(heavy), 200);
	end_net(net);
}

/* ---- write budgets ---------------------------------------------------------------------------- */

static void
set_budget(uint32_t user, uint8_t name, uint64_t writes)
{
	BudgetState budget = {.of = BUDGET_OF_USER, .user = user, .length = 1, .name = {name}};

	for (uint32_t i = 0; i < BUDGET_LIMITS; i++)
		budget.limits[i] = i == BUDGET_WRITES ? writes : BUDGET_NONE;
	for (uint32_t i = 0; i < MEMBERS; i++)
		budgets_put(net->nodes[i].shm, &budget);
}

static uint32_t
applied_of(Writer *const *all, uint32_t count)
{
	return count == 0 ? 0 : applied(all[0]) + applied_of(all + 1, count - 1);
}

/* The rate holds in the whole cluster, through each member and through all of them. */
static void
a_budget_is_a_rate(void **state)
{
	(void) state;
	for (uint32_t way = 0; way <= MEMBERS; way++)
	{
		uint32_t count = way == MEMBERS ? MEMBERS : 1, before;
		Writer *limited[MEMBERS], *other;

		begin_contended();
		set_budget(LIMITED, 'u', RATE);
		for (uint32_t i = 0; i < count; i++)
		{
			limited[i] = add_writer(&net->nodes[(way + i) % MEMBERS], client_of_user(LIMITED));
			limited[i]->backend.frames = 15; /* so that the store has pages for all members */
			put_many(limited[i], 200);
		}
		run();
		put_many(other = add_writer(leader(net), OTHER), 100);
		run();
		assert_int_equal(applied(other), 100);
		/* Each member allows a burst before it learns of the others. */
		assert_in_range(applied_of(limited, count), RATE, count * (RATE + 1));
		run_for(30, 100 * MS);
		before = applied_of(limited, count);
		run_for(50, 100 * MS);
		assert_in_range(applied_of(limited, count) - before, 5 * RATE - 15, 5 * RATE + 15);
		for (uint32_t i = 0; i < count; i++)
			assert_true(atomic_load(&tails_of(limited[i])->held_by_budget));
		for (uint32_t i = 0; i < MEMBERS; i++)
		{
			budgets_remove(net->nodes[i].shm, BUDGET_OF_USER, (Bytes){(const uint8_t *) "u", 1});
			run_for(10, 100 * MS);
		}
		assert_int_equal(applied_of(limited, count), count * 200);
		run_for(1, 100 * MS);
		check_same(net);
		end_net(net);
	}
}

/* The two users' flows start at the same place of the table. */
static void
each_user_has_its_own_budget(void **state)
{
	Writer *first, *second, *root, *command;

	(void) state;
	begin_contended();
	set_budget(LIMITED, 'u', 10);
	set_budget(LIMITED + FLOWS, 'v', 20);
	put_many(first = add_writer(leader(net), client_of_user(LIMITED)), 100);
	put_many(second = add_writer(leader(net), client_of_user(LIMITED + FLOWS)), 100);
	put_many(root = add_writer(leader(net), LIMITED), 100);
	propose_compaction(command = add_writer(leader(net), client_of_user(LIMITED)));
	run();
	assert_in_range(applied(first), 10, 11);
	assert_in_range(applied(second), 20, 21);
	assert_int_equal(applied(root), 100);
	assert_int_equal(applied(command), 1);
	end_net(net);
}

static void
abandoned_writes_cost_nothing(void **state)
{
	Writer *limited;
	uint32_t before;

	(void) state;
	begin_contended();
	set_budget(LIMITED, 'u', 10);
	limited = add_writer(leader(net), client_of_user(LIMITED));
	limited->backend.deadline_ns = net->now_ns + 1000 * MS;
	put_many(limited, 150);
	limited->backend.deadline_ns = 0;
	put_many(limited, 50);
	run_for(10, 100 * MS);
	before = applied(limited);
	assert_in_range(before, 18, 22);
	assert_in_range(limited->timeouts, 128, 132);
	run_for(10, 100 * MS);
	assert_in_range(applied(limited), before + 8, before + 12);
	end_net(net);
}

static void
budgets_apply_without_fair_scheduling(void **state)
{
	Writer *limited;

	(void) state;
	begin_contended();
	leader(net)->consensus->options.fair_scheduling_off = true;
	assert_int_equal(in_flight_of(add_writer(leader(net), HEAVY), 70), 70);
	set_budget(LIMITED, 'u', RATE);
	put_many(limited = add_writer(leader(net), client_of_user(LIMITED)), 100);
	run_for(10, 100 * MS);
	assert_in_range(applied(limited), 2 * RATE, 2 * RATE + 1);
	end_net(net);
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(a_light_writer_waits_for_one_window),
		cmocka_unit_test(a_backlog_does_not_block_its_ring),
		cmocka_unit_test(more_connections_get_no_more),
		cmocka_unit_test(more_members_get_no_more),
		cmocka_unit_test(more_members_get_no_more_large_entries),
		cmocka_unit_test(the_charge_for_remote_writes_is_bounded),
		cmocka_unit_test(a_lone_user_gets_a_quantum_on_each_member),
		cmocka_unit_test(connections_of_a_client_alternate),
		cmocka_unit_test(cost_counts_not_requests),
		cmocka_unit_test(a_grant_pays_for_its_expiry),
		cmocka_unit_test(a_large_entry_leaves_time_to_others),
		cmocka_unit_test(a_client_without_a_user_has_no_idle_rounds),
		cmocka_unit_test(the_window_widens_for_a_slow_commit),
		cmocka_unit_test(no_round_begins_without_memory),
		cmocka_unit_test(commands_pass_the_writes_of_their_client),
		cmocka_unit_test(a_lone_writer_is_not_throttled),
		cmocka_unit_test(waiting_is_published),
		cmocka_unit_test(a_waiting_backend_may_die),
		cmocka_unit_test(a_new_leader_takes_what_waits),
		cmocka_unit_test(a_budget_is_a_rate),
		cmocka_unit_test(each_user_has_its_own_budget),
		cmocka_unit_test(abandoned_writes_cost_nothing),
		cmocka_unit_test(budgets_apply_without_fair_scheduling),
	};

	alarm(120);
	return cmocka_run_group_tests(tests, NULL, NULL);
}
