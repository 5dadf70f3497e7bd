/*
 * test_members_shares.c
 *	  Several members of a cluster: their users take turns.
 *
 * While the appliers stand still, no round can end.  So what is in the log then is all that a user
 * can put before the others.
 *
 * test/unit/test_members_shares.c
 */
#include "rusd.h"

#include <unistd.h>

#include "cmocka_all.h"
#include "ipc/area.h"
#include "ipc/budgets.h"
#include "ipc/positions.h"
#include "ipc/ring.h"
#include "ipc/root.h"
#include "ipc/slot.h"
#include "members_fixture.h"

#define STORM 7
#define OTHER 8
#define QUIET 9
/* Ten puts of so many pages, and a little more, are a share where several users write. */
#define FRAMES 50
#define SHARE 11
/* The store of these tests has pages for some 80 such puts at once. */
#define UNDER_WAY (4 * SHARE)

typedef struct Compact
{
	EntryHeader header;
	EntryCompact body;
} Compact;

typedef struct Grant
{
	EntryHeader header;
	EntryLeaseGrant body;
} Grant;

static Backend
begin_user(Node *node, uint64_t user)
{
	Backend backend = begin_backend(node);

	backend.user = user;
	backend.frames = FRAMES;
	return backend;
}

static void
put_many(Backend *backend, int count)
{
	backend->writer.outstanding = 0; /* these tests do not take the applier's answers */
	for (int i = 0; i < count; i++)
		(void) propose(backend, 10);
}

static void
hold_appliers(Net *net, bool stand)
{
	for (uint32_t i = 0; i < MEMBERS; i++)
		net->nodes[i].applier_stands = stand;
	settle(net);
}

/* A cluster in which different users have just written, so none of them is alone. */
static Net *
begin_mixed(void)
{
	Net *net = begin_ready();

	for (uint32_t i = 0; i < MEMBERS; i++)
	{
		Backend first = begin_user(&net->nodes[i], 1), second = begin_user(&net->nodes[i], 2);

		(void) propose(&first, 10);
		(void) propose(&second, 10);
		settle(net);
		slot_mark_dead(net->nodes[i].shm, first.writer.slot);
		slot_mark_dead(net->nodes[i].shm, second.writer.slot);
		settle(net);
		assert_int_equal(slot_free_dead(net->nodes[i].shm), 2);
	}
	for (uint32_t i = 0; i < MEMBERS; i++)
		net->nodes[i].seen_count = 0;
	return net;
}

static bool
is_of(const Seen *seen, const Backend *backend)
{
	return seen->entry.id.member_id == backend->node->id &&
		   seen->entry.id.slot == backend->writer.slot;
}

/* How many entries of `backend` are among the first `end` that were applied? */
static uint32_t
count_before(const Backend *backend, uint32_t end)
{
	const Node *node = backend->node;
	uint32_t count = 0;

	for (uint32_t i = 0; i < end; i++)
		count += is_of(&node->seen[i], backend);
	return count;
}

/* Returns behind how many entries the last one of `backend` stands. */
static uint32_t
place_of_last(const Backend *backend)
{
	const Node *node = backend->node;

	for (uint32_t i = node->seen_count; i > 0; i--)
		if (is_of(&node->seen[i - 1], backend))
			return i - 1;
	fail_msg("nothing of this backend was applied");
	return 0;
}

static bool
is_held(const Backend *backend)
{
	return atomic_load(&backend->node->shm->ring_tails[backend->writer.slot].held_since_ns) != 0;
}

/* ---- one member ------------------------------------------------------------------------------- */

/* [consensus-16] Also through a follower, and the other way round. */
static void
who_asks_little_waits_little(void **state)
{
	for (int way = 0; way < 4; way++)
	{
		Net *net = begin_mixed();
		Node *storms_at = way % 2 == 0 ? leader(net) : follower(net);
		Node *asks_at = way / 2 == 0 ? leader(net) : follower(net);
		Backend storm[3], quiet = begin_user(asks_at, QUIET);

		(void) state;
		hold_appliers(net, true);
		for (int i = 0; i < 3; i++)
		{
			storm[i] = begin_user(storms_at, STORM);
			put_many(&storm[i], 200);
		}
		settle(net);
		put_many(&quiet, 1);
		settle(net);
		hold_appliers(net, false);
		assert_in_range(place_of_last(&quiet), 1, UNDER_WAY);
		/* Nobody has lost anything. */
		for (int i = 0; i < 3; i++)
			assert_int_equal(count_before(&storm[i], storms_at->seen_count), 200);
		check_same(net);
		end_net(net);
	}
}

static void
who_has_more_connections_gets_no_more(void **state)
{
	Net *net = begin_mixed();
	Node *leads = leader(net);
	Backend many[3], one = begin_user(leads, OTHER);
	uint32_t end, others = 0;

	(void) state;
	put_many(&one, 200);
	for (int i = 0; i < 3; i++)
	{
		many[i] = begin_user(leads, STORM);
		put_many(&many[i], 200);
	}
	settle(net);
	end = place_of_last(&one);
	for (int i = 0; i < 3; i++)
		others += count_before(&many[i], end);
	assert_in_range(others, 200 - 2 * SHARE, 200 + 2 * SHARE);
	/* The connections of a user take turns too. */
	for (int i = 0; i < 3; i++)
		assert_in_range(count_before(&many[i], end), others / 3 - 2 * SHARE,
						others / 3 + 2 * SHARE);
	end_net(net);
}

static void
cost_counts_not_requests(void **state)
{
	Net *net = begin_mixed();
	Node *leads = leader(net);
	Backend large = begin_user(leads, STORM), small = begin_user(leads, OTHER);

	(void) state;
	large.frames = 4 * FRAMES;
	put_many(&large, 200);
	put_many(&small, 200);
	settle(net);
	assert_in_range(count_before(&large, place_of_last(&small)), 200 / 4 - SHARE, 200 / 4 + SHARE);
	end_net(net);
}

/* A put that costs more than a share is taken as well.  Its user pays in the next rounds. */
/* Grants and puts have the same pages here.  But the leader will make a second entry for each grant. */
static void
a_grant_pays_for_the_end_of_its_lease(void **state)
{
	Net *net = begin_mixed();
	Backend grants = begin_user(leader(net), STORM), puts = begin_user(leader(net), OTHER);

	(void) state;
	atomic_store(&grants.node->shm->root->level, entry_level(ENTRY_LEASE_GRANT));
	grants.frames = puts.frames = 16;
	for (int64_t id = 1; id <= 200; id++)
	{
		Grant entry = {.body = {.id = id, .ttl = 5, .granted = 5}};

		(void) put_into_ring(&grants, ENTRY_LEASE_GRANT, (uint8_t *) &entry, sizeof(entry));
	}
	put_many(&puts, 200);
	settle(net);
	assert_in_range(count_before(&grants, place_of_last(&puts)), 90, 120);
	end_net(net);
}

static void
the_largest_request_fits(void **state)
{
	Net *net = begin_mixed();
	Node *leads = leader(net);
	Backend large = begin_user(leads, STORM), small = begin_user(leads, OTHER);

	(void) state;
	large.frames = 20 * SHARE * FRAMES / 10;
	put_many(&large, 10);
	put_many(&small, 200);
	settle(net);
	assert_int_equal(count_before(&large, leads->seen_count), 10);
	assert_in_range(count_before(&large, place_of_last(&small)), 200 / (2 * SHARE) - 2,
					200 / (2 * SHARE) + 2);
	end_net(net);
}

/*
 * The storm goes on for some rounds.  Each entry under way delays all by `each_ns`.  Returns how many
 * entries are under way at the end.
 */
static uint64_t
under_way_after(Net *net, Backend *storm, int times, bool is_idle, uint64_t each_ns)
{
	uint64_t taken = 0;

	for (int n = 0; n <= times; n++)
	{
		taken = control(storm->node).last_index;
		hold_appliers(net, true);
		put_many(storm, 120);
		settle(net);
		taken = control(storm->node).last_index - taken;
		net->now_ns += taken * each_ns;
		if (is_idle)
			atomic_fetch_add(&storm->node->shm->positions->applier_idles, 1);
		hold_appliers(net, false);
		for (uint32_t i = 0; i < MEMBERS; i++)
			net->nodes[i].seen_count = 0;
	}
	return taken;
}

/*
 * An applier without work needs more entries under way.  One that always has some does not, and neither
 * does one whose entries would only wait for something else.
 */
static void
shares_follow_the_applier(void **state)
{
	Net *net = begin_mixed();
	Backend storm = begin_user(leader(net), STORM);

	(void) state;
	assert_in_range(under_way_after(net, &storm, 0, false, 0), UNDER_WAY - 4, UNDER_WAY);
	assert_in_range(under_way_after(net, &storm, 12, true, 0), UNDER_WAY * 5 / 4, 119);
	assert_in_range(under_way_after(net, &storm, 16, false, 0), UNDER_WAY - 4, UNDER_WAY + 4);
	end_net(net);

	net = begin_mixed();
	storm = begin_user(leader(net), STORM);
	(void) under_way_after(net, &storm, 4, false, MS / 10);
	assert_in_range(under_way_after(net, &storm, 24, true, MS / 10), UNDER_WAY - 4,
					UNDER_WAY * 3 / 2);
	end_net(net);
}

/* ---- large entries ---------------------------------------------------------------------------- */

/* It crosses the ring in pieces. */
typedef struct Large
{
	Backend backend;
	ProposalPiece head;
	uint32_t offset;
	bool is_short; /* its work makes it large */
	alignas(8) uint8_t payload[130 * 1024];
} Large;

static void
begin_large(Large *large)
{
	static const uint8_t value[128 * 1024];
	OpHeader put = {.kind = OP_PUT};
	uint32_t length =
		op_encode(large->payload + sizeof(EntryHeader), &put, (Bytes){value, 1}, (Bytes){NULL, 0},
				  (Bytes){value, large->is_short ? 1 : sizeof(value)});

	large->backend.writer.outstanding = 0;
	large->offset = 0;
	large->head = (ProposalPiece){.sequence = proposal_begin(&large->backend.writer),
								  .total_length = length + sizeof(EntryHeader),
								  .kind = ENTRY_PUT,
								  .work = large->is_short ? sizeof(value) : 0,
								  .user = large->backend.user};
}

/* Returns false if the backend is held. */
static bool
go_on_with_large(Net *net, Large *large)
{
	while (large->offset < large->head.total_length && !is_held(&large->backend))
	{
		(void) proposal_put(&large->backend.writer, &large->head, large->payload, &large->offset);
		settle(net);
	}
	return !is_held(&large->backend);
}

/*
 * Each large entry takes a tick, and another user writes a small one in each tick if `beside` is not NULL.
 * Small ones of the first user are no reason for a rest.  Returns how many large ones are applied in 100 ticks.
 */
static uint32_t
large_ones_applied(Net *net, Node *node, Node *beside, bool is_short)
{
	static Large large;
	Backend own = begin_user(node, STORM);
	Backend small = begin_user(beside != NULL ? beside : node, QUIET);
	uint32_t proposed = 0;

	large = (Large){.backend = begin_user(node, STORM), .is_short = is_short};
	for (uint64_t end_ns = net->now_ns + 10000 * MS; net->now_ns < end_ns;)
	{
		put_many(&small, beside != NULL);
		settle(net);
		put_many(&own, 1);
		settle(net);
		assert_false(is_held(&small) || is_held(&own));
		hold_appliers(net, true);
		if (count_before(&large.backend, node->seen_count) == proposed)
		{
			begin_large(&large);
			proposed++;
		}
		if (!go_on_with_large(net, &large))
			ticks(net, 1);
		if (go_on_with_large(net, &large))
			ticks(net, 1);
		hold_appliers(net, false);
	}
	return count_before(&large.backend, node->seen_count);
}

/* He might do the same at each of the three members, so he gets a sixth of the time at one. */
static void
large_entries_leave_time_to_small_ones(void **state)
{
	(void) state;
	for (int way = 0; way < 12; way++)
	{
		Net *net = begin_with_log(16 << 20);
		Node *beside[] = {leader(net), follower(net), NULL};
		uint32_t applied =
			large_ones_applied(net, beside[way % 2], beside[way / 4], way / 2 % 2 == 1);

		if (beside[way / 4] == NULL)
			assert_int_equal(applied, 100);
		else
			assert_in_range(applied, 100 / 6 - 2, 100 / 6 + 4);
		end_net(net);
	}
}

/* ---- what matters most ------------------------------------------------------------------------ */

static void
commands_pass_the_writes_of_their_user(void **state)
{
	for (int way = 0; way < 2; way++)
	{
		Net *net = begin_mixed();
		Node *node = way == 0 ? leader(net) : follower(net);
		Backend storm = begin_user(node, STORM), command = begin_user(node, STORM);
		Compact compact = {.body = {.revision = 1}};

		(void) state;
		hold_appliers(net, true);
		put_many(&storm, 200);
		settle(net);
		(void) put_into_ring(&command, ENTRY_COMPACT, (uint8_t *) &compact, sizeof(compact));
		settle(net);
		hold_appliers(net, false);
		assert_in_range(place_of_last(&command), 1, UNDER_WAY);
		assert_int_equal(count_before(&storm, node->seen_count), 200);
		end_net(net);
	}
}

/* ---- a user who is alone ---------------------------------------------------------------------- */

static uint64_t
taken_while_appliers_stand(Net *net, Node *node)
{
	Backend storm = begin_user(node, STORM);
	uint64_t before = control(leader(net)).last_index;
	uint64_t taken;

	storm.frames = 0;     /* it counts as a put all the same */
	node->seen_count = 0; /* an earlier backend may have had the same slot */
	hold_appliers(net, true);
	put_many(&storm, 250);
	settle(net);
	taken = control(leader(net)).last_index - before;
	hold_appliers(net, false);
	assert_int_equal(count_before(&storm, node->seen_count), 250);
	slot_mark_dead(node->shm, storm.writer.slot);
	settle(net);
	assert_int_equal(slot_free_dead(node->shm), 1);
	return taken;
}

static void
nobody_waits_while_one_user_writes(void **state)
{
	Net *net = begin_ready();
	Node *nodes[] = {leader(net), follower(net)};
	Compact compact = {.body = {.revision = 1}};

	(void) state;
	for (size_t i = 0; i < lengthof(nodes); i++)
	{
		Backend quiet = begin_user(nodes[0], QUIET);

		/* The follower sees what was written at the leader.  A command of somebody else does not count. */
		ticks(net, 601);
		(void) put_into_ring(&quiet, ENTRY_COMPACT, (uint8_t *) &compact, sizeof(compact));
		settle(net);
		assert_int_equal(taken_while_appliers_stand(net, nodes[i]), 250);
		put_many(&quiet, 1);
		settle(net);
		assert_in_range(taken_while_appliers_stand(net, nodes[i]), 4, 249);
		slot_mark_dead(nodes[0]->shm, quiet.writer.slot);
		settle(net);
		assert_int_equal(slot_free_dead(nodes[0]->shm), 1);
	}
	end_net(net);
}

/* ---- backends that wait ----------------------------------------------------------------------- */

static void
who_waits_is_seen(void **state)
{
	Net *net = begin_mixed();
	Node *leads = leader(net);
	Backend storm = begin_user(leads, STORM), quiet = begin_user(leads, QUIET);
	const RingTails *tails = &leads->shm->ring_tails[storm.writer.slot];

	(void) state;
	hold_appliers(net, true);
	put_many(&storm, 200);
	put_many(&quiet, 1);
	settle(net);
	assert_true(is_held(&storm));
	assert_false(is_held(&quiet));
	assert_int_equal(atomic_load(&tails->held_ns), 0);
	ticks(net, 3);
	hold_appliers(net, false);
	assert_false(is_held(&storm));
	assert_int_equal(atomic_load(&tails->held_ns), 300 * MS);
	end_net(net);
}

/* The next backend in the slot belongs to somebody else, who has taken nothing. */
static void
a_backend_that_waits_may_die(void **state)
{
	Net *net = begin_mixed();
	Node *leads = leader(net);
	Backend storm[3], successor;
	uint32_t taken;

	(void) state;
	hold_appliers(net, true);
	for (int i = 0; i < 3; i++)
	{
		storm[i] = begin_user(leads, STORM);
		put_many(&storm[i], 200);
		settle(net);
		assert_true(is_held(&storm[i]));
	}
	slot_mark_dead(leads->shm, storm[1].writer.slot);
	/* The applier, too, has to know that the backend is dead. */
	hold_appliers(net, false);
	hold_appliers(net, true);
	assert_int_equal(slot_free_dead(leads->shm), 1);
	successor = begin_user(leads, QUIET);
	assert_int_equal(successor.writer.slot, storm[1].writer.slot);
	taken = leads->seen_count;
	put_many(&successor, 1);
	settle(net);
	assert_false(is_held(&successor));
	hold_appliers(net, false);
	assert_int_equal(count_before(&storm[0], leads->seen_count), 200);
	assert_int_equal(count_before(&storm[2], leads->seen_count), 200);
	assert_int_equal(leads->seen_count, taken + 1);
	end_net(net);
}

/* What waits at the old leader goes to the new one, and nobody waits for rounds of the old term. */
static void
a_new_leader_takes_what_waits(void **state)
{
	Net *net = begin_mixed();
	Node *leads = leader(net);
	Backend storm = begin_user(leads, STORM);

	(void) state;
	hold_appliers(net, true);
	put_many(&storm, 200);
	settle(net);
	isolate(net, leads, true);
	ticks(net, 3 * ELECTION);
	assert_ptr_not_equal(leader(net), leads);
	isolate(net, leads, false);
	hold_appliers(net, false);
	ticks(net, 3 * ELECTION);
	assert_false(is_held(&storm));
	assert_true(proposal_is_taken(&storm.writer));
	for (uint64_t sequence = 1; sequence <= 200; sequence++)
		assert_in_range(times_applied(leads, &storm, sequence), 0, 1);
	end_net(net);
}

/* ---- budgets ---------------------------------------------------------------------------------- */

#define NUMBER 5 /* of the user with a budget */
#define BUDGETED (STORM | (uint64_t) NUMBER << PROPOSAL_USER_SHIFT)
#define WRITES 20

static void
set_budget_of(Net *net, uint32_t user, char name, uint64_t writes)
{
	BudgetState budget = {
		.of = BUDGET_OF_USER, .user = user, .length = 1, .name = {(uint8_t) name}};

	for (uint32_t i = 0; i < BUDGET_LIMITS; i++)
		budget.limits[i] = i == BUDGET_WRITES ? writes : BUDGET_NONE;
	for (uint32_t i = 0; i < MEMBERS; i++)
		budgets_put(net->nodes[i].shm, &budget);
}

static void
set_budget(Net *net, uint64_t writes)
{
	set_budget_of(net, NUMBER, 'u', writes);
}

static uint32_t
count_all(const Backend *backends, uint32_t count)
{
	uint32_t sum = 0;

	for (uint32_t i = 0; i < count; i++)
		sum += count_before(&backends[i], backends[i].node->seen_count);
	return sum;
}

/* The rate holds in the whole cluster, whichever members the user asks. */
static void
a_budget_is_a_rate(void **state)
{
	for (uint32_t way = 0; way <= MEMBERS; way++)
	{
		Net *net = begin_mixed();
		Node *leads = leader(net);
		Backend storm[MEMBERS], other = begin_user(leads, OTHER);
		uint32_t count = way == MEMBERS ? MEMBERS : 1;
		uint32_t before;

		(void) state;
		set_budget(net, WRITES);
		for (uint32_t i = 0; i < count; i++)
		{
			storm[i] = begin_user(&net->nodes[(way + i) % MEMBERS], BUDGETED);
			storm[i].frames = 15; /* so that the store has room for what comes from all members */
			put_many(&storm[i], 200);
		}
		settle(net);
		put_many(&other, 100);
		settle(net);
		assert_int_equal(count_before(&other, leads->seen_count), 100);
		/* Each member lets him write for a second at once, before it knows of the others. */
		before = count_all(storm, count);
		assert_in_range(before, WRITES, count * (WRITES + 1));
		ticks(net, 30);
		before = count_all(storm, count);
		ticks(net, 50);
		assert_in_range(count_all(storm, count) - before, 5 * WRITES - 15, 5 * WRITES + 15);
		for (uint32_t i = 0; i < count; i++)
			assert_int_equal(
				atomic_load(&storm[i].node->shm->ring_tails[storm[i].writer.slot].held_by_budget),
				is_held(&storm[i]));
		/* Without the budget nobody waits any more.  The store has no room for all members at once. */
		for (uint32_t i = 0; i < MEMBERS; i++)
		{
			budgets_remove(net->nodes[i].shm, BUDGET_OF_USER, (Bytes){(const uint8_t *) "u", 1});
			ticks(net, 10);
		}
		assert_int_equal(count_all(storm, count), count * 200);
		check_same(net);
		end_net(net);
	}
}

/* A user writes through so many members, and perhaps another one writes too.  Returns how many entries he gets under way. */
static uint64_t
under_way_through(uint32_t members, bool is_alone)
{
	Net *net = begin_mixed();
	Backend storm[MEMBERS], other = begin_user(leader(net), OTHER);
	uint64_t before, count;

	for (uint32_t i = 0; i < members; i++)
	{
		storm[i] = begin_user(&net->nodes[i], BUDGETED);
		storm[i].frames = 15;
	}
	/* The second time the members know who writes. */
	for (int time = 0; time < 2; time++)
	{
		ticks(net, 5);
		put_many(&other, is_alone ? 0 : 1);
		for (uint32_t i = 0; i < members; i++)
			put_many(&storm[i], 1);
		settle(net);
	}
	before = control(leader(net)).last_index;
	hold_appliers(net, true);
	for (uint32_t i = 0; i < members; i++)
		put_many(&storm[i], 200);
	settle(net);
	count = control(leader(net)).last_index - before;
	end_net(net);
	return count;
}

static void
who_asks_three_members_gets_half_as_much_again(void **state)
{
	uint64_t through_one = under_way_through(1, false);

	(void) state;
	/* Each member gives him every third round.  That is two of the four that are under way. */
	assert_in_range(under_way_through(MEMBERS, false), through_one / 2, through_one * MEMBERS / 2);
	assert_in_range(under_way_through(MEMBERS, true), through_one * 7 / 4, through_one * MEMBERS);
}

/* For a while another user writes so many entries for eight of the first one.  Returns the backend of the first one. */
static Backend
begin_lead(Net *net, uint64_t user, int of_other)
{
	Backend storm = begin_user(leader(net), user),
			other = begin_user(leader(net), user == OTHER ? BUDGETED : OTHER);

	storm.frames = other.frames = 15;
	for (int i = 0; i < 128; i++)
	{
		put_many(&other, of_other);
		put_many(&storm, 8);
		settle(net);
		for (uint32_t member = 0; member < MEMBERS; member++)
			net->nodes[member].seen_count = 0;
	}
	put_many(&storm, 1);
	settle(net);
	return storm;
}

/* Returns how many entries that user gets under way, some ticks later. */
static uint64_t
under_way_beside(uint64_t user, int of_other, int later)
{
	Net *net = begin_ready();
	Backend storm = begin_lead(net, user, of_other);
	uint64_t before, count;

	ticks(net, later);
	before = control(leader(net)).last_index;
	hold_appliers(net, true);
	put_many(&storm, 200);
	settle(net);
	count = control(leader(net)).last_index - before;
	end_net(net);
	return count;
}

static void
a_lead_over_busy_users_costs(void **state)
{
	uint64_t most = under_way_beside(BUDGETED, 1, 0);

	(void) state;
	assert_in_range(under_way_beside(BUDGETED, 2, 0), most / 5, most / 3);
	assert_in_range(under_way_beside(BUDGETED, 4, 0), most / 3, most * 3 / 5);
	assert_in_range(under_way_beside(BUDGETED, 8, 0), most * 3 / 4, most * 5 / 4);
	/* Not when they have stopped, and not for administrators. */
	assert_in_range(under_way_beside(BUDGETED, 2, 5), most * 3 / 4, most * 5 / 4);
	assert_in_range(under_way_beside(OTHER, 2, 0), most * 3 / 4, most * 5 / 4);
}

/* The shares have grown.  Then a user has a lead, and the applier has always work.  Returns what he gets under way soon after. */
static uint64_t
under_way_after_growth(int grown)
{
	Net *net = begin_mixed();
	Backend first = begin_user(leader(net), BUDGETED), storm;
	uint64_t count;

	(void) under_way_after(net, &first, grown, true, 0);
	storm = begin_lead(net, BUDGETED, 2);
	count = under_way_after(net, &storm, 3, false, 0);
	end_net(net);
	return count;
}

static void
shares_shrink_fast_beside_a_lead(void **state)
{
	uint64_t least = under_way_after_growth(0);

	(void) state;
	assert_in_range(under_way_after_growth(16), least, least * 5 / 4);
}

/* Returns how many entries that user gets in one turn of raft. */
static uint64_t
at_once_beside(int of_other)
{
	Net *net = begin_ready();
	Backend storm = begin_lead(net, BUDGETED, of_other);
	uint64_t before = control(storm.node).last_index;
	uint64_t sleep_ns, count;

	put_many(&storm, 200);
	assert_int_equal(consensus_step(storm.node->consensus, &sleep_ns), RUSD_OK);
	count = control(storm.node).last_index - before;
	end_net(net);
	return count;
}

/* Smaller shares would cost his backends a wake for every few entries. */
static void
a_lead_costs_whole_rounds(void **state)
{
	uint64_t share = at_once_beside(8);

	(void) state;
	assert_in_range(share, 25, 40);
	assert_int_equal(at_once_beside(2), share);
}

/* Also if their numbers have the same place in raft's table, and the budget of the first one ends. */
static void
users_are_told_apart(void **state)
{
	const uint32_t other = NUMBER + 4 * BUDGETS_MAX;
	Net *net = begin_mixed();
	Node *leads = leader(net);
	Backend first = begin_user(leads, BUDGETED);
	Backend second = begin_user(leads, STORM | (uint64_t) other << PROPOSAL_USER_SHIFT);

	(void) state;
	set_budget(net, 10);
	set_budget_of(net, other, 'v', 20);
	put_many(&first, 100);
	put_many(&second, 200);
	settle(net);
	assert_in_range(count_before(&first, leads->seen_count), 10, 11);
	assert_in_range(count_before(&second, leads->seen_count), 20, 21);
	for (uint32_t i = 0; i < MEMBERS; i++)
		budgets_remove(net->nodes[i].shm, BUDGET_OF_USER, (Bytes){(const uint8_t *) "u", 1});
	ticks(net, 20);
	assert_int_equal(count_before(&first, leads->seen_count), 100);
	assert_in_range(count_before(&second, leads->seen_count), 55, 65);
	end_net(net);
}

/* An administrator has the number 0, and commands do not count. */
static void
administrators_have_no_budget(void **state)
{
	Net *net = begin_mixed();
	Node *leads = leader(net);
	Backend storm = begin_user(leads, BUDGETED), admin = begin_user(leads, STORM);
	Backend command = begin_user(leads, BUDGETED);
	Compact compact = {.body = {.revision = 1}};

	(void) state;
	set_budget(net, 1);
	put_many(&storm, 10);
	put_many(&admin, 100);
	(void) put_into_ring(&command, ENTRY_COMPACT, (uint8_t *) &compact, sizeof(compact));
	settle(net);
	assert_in_range(count_before(&storm, leads->seen_count), 1, 2);
	assert_int_equal(count_before(&admin, leads->seen_count), 100);
	assert_int_equal(count_before(&command, leads->seen_count), 1);
	end_net(net);
}

/* Who has given up does not use up the budget of those who have not. */
static void
late_writes_cost_nothing(void **state)
{
	Net *net = begin_mixed();
	Node *leads = leader(net);
	Backend storm = begin_user(leads, BUDGETED);
	uint32_t taken;

	(void) state;
	set_budget(net, 10);
	storm.deadline_ns = net->now_ns + 1000 * MS;
	put_many(&storm, 150);
	storm.deadline_ns = 0;
	put_many(&storm, 50);
	ticks(net, 10);
	taken = count_before(&storm, leads->seen_count);
	assert_in_range(taken, 18, 22);
	ticks(net, 10);
	assert_in_range(count_before(&storm, leads->seen_count), taken + 8, taken + 12);
	end_net(net);
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(who_asks_little_waits_little),
		cmocka_unit_test(who_has_more_connections_gets_no_more),
		cmocka_unit_test(cost_counts_not_requests),
		cmocka_unit_test(a_grant_pays_for_the_end_of_its_lease),
		cmocka_unit_test(the_largest_request_fits),
		cmocka_unit_test(shares_follow_the_applier),
		cmocka_unit_test(large_entries_leave_time_to_small_ones),
		cmocka_unit_test(commands_pass_the_writes_of_their_user),
		cmocka_unit_test(nobody_waits_while_one_user_writes),
		cmocka_unit_test(who_waits_is_seen),
		cmocka_unit_test(a_backend_that_waits_may_die),
		cmocka_unit_test(a_new_leader_takes_what_waits),
		cmocka_unit_test(a_budget_is_a_rate),
		cmocka_unit_test(who_asks_three_members_gets_half_as_much_again),
		cmocka_unit_test(a_lead_over_busy_users_costs),
		cmocka_unit_test(shares_shrink_fast_beside_a_lead),
		cmocka_unit_test(a_lead_costs_whole_rounds),
		cmocka_unit_test(users_are_told_apart),
		cmocka_unit_test(administrators_have_no_budget),
		cmocka_unit_test(late_writes_cost_nothing),
	};

	alarm(120);
	return cmocka_run_group_tests(tests, NULL, NULL);
}
