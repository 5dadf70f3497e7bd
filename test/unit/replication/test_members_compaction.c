/*
 * test_members_compaction.c
 *	  Automatic compaction (BOOT-60 to BOOT-64): when the leader makes one, and how far it goes.
 *
 * The revision of the store is the test's: it is the number of seconds since the members have begun, so a revision says when it was.
 *
 * test/unit/replication/test_members_compaction.c
 */
#include "rusd.h"

#include "../fixtures/cmocka_all.h"
#include "../fixtures/members_fixture.h"
#include "base/ipc/root.h"

#define HOUR 3600

static void
set_revision(Net *net, int64_t revision)
{
	for (uint32_t i = 0; i < MEMBERS; i++)
	{
		RootState root;

		shm_root_read(net->nodes[i].shm, &root);
		root.revision = revision;
		shm_root_write(net->nodes[i].shm, &root);
	}
}

/* Lets a second pass, in which a client writes. */
static void
write_a_second(Net *net)
{
	set_revision(net, (int64_t) (net->now_ns / (1000 * MS)));
	ticks(net, 10);
}

static int64_t
compacted(const Node *node)
{
	RootState root;

	shm_root_read(node->shm, &root);
	return root.compacted;
}

static uint32_t
compactions(const Node *node)
{
	uint32_t count = 0;

	for (uint32_t i = 0; i < node->seen_count; i++)
		count += node->seen[i].header.kind == ENTRY_COMPACT;
	return count;
}

/* Returns how many seconds pass until the next compaction. */
static int64_t
until_compaction(Net *net)
{
	uint32_t before = compactions(&net->nodes[0]);
	int64_t seconds = 0;

	for (; compactions(&net->nodes[0]) == before; seconds++)
	{
		assert_true(seconds < 4 * HOUR);
		write_a_second(net);
	}
	return seconds;
}

static int64_t
age_of_oldest(const Net *net)
{
	return (int64_t) (net->now_ns / (1000 * MS)) - compacted(&net->nodes[0]);
}

/*
 * BOOT-61: the first compaction comes after the period, and goes up to the revision at the start.
 * Then there is one in each period, which keeps a tenth more than the period.
 */
static void
a_short_period_is_kept(void **state)
{
	Net *net = begin_compacting(10000 * MS, 0);

	(void) state;
	assert_in_range(until_compaction(net), 6, 8); /* 4 s were needed to begin */
	for (int i = 0; i < 5; i++)
	{
		assert_int_equal(until_compaction(net), 10);
		assert_in_range(age_of_oldest(net), 11, 12);
	}
	check_same(net);
	end_net(net);
}

/* BOOT-61, BOOT-62: with a long period there is one compaction an hour. */
static void
a_long_period_is_kept(void **state)
{
	Net *net = begin_compacting(2 * HOUR * 1000 * MS, 0);

	(void) state;
	assert_in_range(until_compaction(net), 2 * HOUR - 10, 2 * HOUR + 10);
	for (int i = 0; i < 3; i++)
	{
		assert_int_equal(until_compaction(net), HOUR);
		assert_in_range(age_of_oldest(net), 2 * HOUR + 360, 2 * HOUR + 362);
	}
	end_net(net);
}

/* While nobody writes, there are no compactions, so nothing enters the log. */
static void
an_idle_store_is_left_alone(void **state)
{
	Net *net = begin_compacting(10000 * MS, 0);
	uint32_t before;
	int64_t last;

	(void) state;
	(void) until_compaction(net);
	last = (int64_t) (net->now_ns / (1000 * MS)) - 1;
	/* The last compaction is followed by one entry with the time, within a minute. */
	ticks(net, 900);
	assert_int_equal(compacted(&net->nodes[0]), last);
	before = net->nodes[0].seen_count;
	ticks(net, 600);
	assert_int_equal(net->nodes[0].seen_count, before);
	end_net(net);
}

/* BOOT-64: followers note the revisions too.  So a new leader need not wait for a whole period. */
static void
the_next_leader_goes_on(void **state)
{
	Net *net = begin_compacting(60000 * MS, 0);
	Node *old;

	(void) state;
	(void) until_compaction(net);
	old = leader(net);
	isolate(net, old, true);
	for (int i = 0; i < 20; i++)
		write_a_second(net);
	assert_true(leader(net) != old);
	assert_in_range(compacted(leader(net)), 5, 20);
	assert_int_equal(compacted(old), 1);
	/* The old leader follows now, and compacts nothing. */
	isolate(net, old, false);
	write_a_second(net);
	assert_true(until_compaction(net) > 30);
	check_same(net);
	end_net(net);
}

/* BOOT-61: a compaction that has failed is tried again after a tenth of the interval. */
static void
a_refused_one_is_made_again(void **state)
{
	Net *net = begin_compacting(10000 * MS, 0);

	(void) state;
	net->is_corrupt = true;
	(void) until_compaction(net);
	for (int i = 0; i < 5; i++)
		assert_int_equal(until_compaction(net), 1);
	assert_int_equal(compacted(&net->nodes[0]), -1);
	net->is_corrupt = false;
	assert_int_equal(until_compaction(net), 1);
	assert_int_equal(until_compaction(net), 10);
	end_net(net);
}

/* BOOT-63 */
static void
so_many_revisions_are_kept(void **state)
{
	Net *net = begin_compacting(0, 100);

	(void) state;
	set_revision(net, 100);
	ticks(net, 3100);
	assert_int_equal(compactions(&net->nodes[0]), 0);
	set_revision(net, 150);
	ticks(net, 2800);
	assert_int_equal(compactions(&net->nodes[0]), 0);
	ticks(net, 200);
	assert_int_equal(compacted(&net->nodes[0]), 50);
	ticks(net, 6000);
	assert_int_equal(compactions(&net->nodes[0]), 1);
	set_revision(net, 151);
	ticks(net, 3000);
	assert_int_equal(compacted(&net->nodes[0]), 51);
	end_net(net);
}

/* A client has compacted further than the leader would. */
static void
a_client_may_be_ahead(void **state)
{
	Net *net = begin_compacting(10000 * MS, 0);
	RootState root;

	(void) state;
	for (uint32_t i = 0; i < MEMBERS; i++)
	{
		shm_root_read(net->nodes[i].shm, &root);
		root.compacted = 20;
		shm_root_write(net->nodes[i].shm, &root);
	}
	assert_in_range(until_compaction(net), 26, 28);
	assert_in_range(compacted(&net->nodes[0]), 21, 31);
	end_net(net);
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(a_short_period_is_kept),      cmocka_unit_test(a_long_period_is_kept),
		cmocka_unit_test(an_idle_store_is_left_alone), cmocka_unit_test(the_next_leader_goes_on),
		cmocka_unit_test(a_refused_one_is_made_again), cmocka_unit_test(so_many_revisions_are_kept),
		cmocka_unit_test(a_client_may_be_ahead),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
