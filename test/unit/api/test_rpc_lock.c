/*
 * test_rpc_lock.c
 *	  Lock and Election: who has a lock, what is left of a client that goes at any moment, and what observers are told.
 *
 * test/unit/api/test_rpc_lock.c
 */
#include "rusd.h"

#include "../fixtures/rpc_fixture.h"
#include "admin.pb-c.h"
#include "base/ipc/latch.h"
#include "v3election.pb-c.h"
#include "v3lock.pb-c.h"

#include "../fixtures/cmocka_all.h"

/* More steps than any call has. */
#define MOMENTS 16

/* ---- the others ---- */

/* Lets all work be done.  Calls that are not answered then wait for another client. */
static void
settle(void)
{
	for (int i = 0; i < MOMENTS; i++)
	{
		(void) serve();
		pass();
	}
	assert_false(front_is_undoing(rpc));
}

/* Makes a whole call that need not wait for anybody. */
static void
call_now(const char *path, const void *request)
{
	Client *client = call_begin(path, request);

	settle();
	assert_true(client->answered);
	assert_string_equal(client->text, "");
	call_end(client);
}

static void
grant(int64_t lease)
{
	Etcdserverpb__LeaseGrantRequest request = ETCDSERVERPB__LEASE_GRANT_REQUEST__INIT;

	request.id = lease;
	request.ttl = 600;
	call_now("/etcdserverpb.Lease/LeaseGrant", &request);
}

static void
put(const char *key, const char *value)
{
	Etcdserverpb__PutRequest request = ETCDSERVERPB__PUT_REQUEST__INIT;

	request.key = data_of(bytes_of(key));
	request.value = data_of(bytes_of(value));
	call_now("/etcdserverpb.KV/Put", &request);
}

/* Counts the keys below a name. */
static size_t
count_keys(const char *name)
{
	char begin[16], end[16];
	Client *client;
	Etcdserverpb__RangeResponse *response;
	size_t count;

	snprintf(begin, sizeof(begin), "%s/", name);
	snprintf(end, sizeof(end), "%s0", name);
	client = begin_range(begin, end, true);
	response = range_response(client);
	count = response->n_kvs;
	etcdserverpb__range_response__free_unpacked(response, NULL);
	call_end(client);
	return count;
}

/* ---- locks ---- */

static Client *
begin_lock(const char *name, int64_t lease)
{
	V3lockpb__LockRequest request = V3LOCKPB__LOCK_REQUEST__INIT;

	request.name = data_of(bytes_of(name));
	request.lease = lease;
	return call_begin("/v3lockpb.Lock/Lock", &request);
}

static void
expect_locked(Client *client, const char *key, int64_t revision)
{
	V3lockpb__LockResponse *response;

	assert_true(client->answered);
	assert_string_equal(client->text, "");
	response = v3lockpb__lock_response__unpack(NULL, client->reply.length, client->reply.data);
	assert_non_null(response);
	assert_int_equal(response->header->revision, revision);
	assert_int_equal(bytes_order((Bytes){response->key.data, response->key.len}, bytes_of(key)), 0);
	v3lockpb__lock_response__free_unpacked(response, NULL);
}

static void
unlock(const char *key)
{
	V3lockpb__UnlockRequest request = V3LOCKPB__UNLOCK_REQUEST__INIT;

	request.key = data_of(bytes_of(key));
	call_now("/v3lockpb.Lock/Unlock", &request);
}

static uint32_t
budgeted_watches(void)
{
	assert_int_equal(rpc->accounts.count, 0);
	return rpc->anonymous.watches;
}

static void
test_one_after_the_other(void **state)
{
	Client *first, *second, *third;

	(void) state;
	for (int64_t lease = 0x1a; lease <= 0x1c; lease++)
		grant(lease);
	first = begin_lock("n", 0x1a);
	settle();
	expect_locked(first, "n/1a", 2);
	second = begin_lock("n", 0x1b);
	settle();
	third = begin_lock("n", 0x1c);
	settle();
	assert_false(second->answered || third->answered);
	assert_int_equal(budgeted_watches(), 2);
	/* The backend has nothing to do.  Only a change of the keys wakes it. */
	assert_int_equal(front_next_due(rpc), UINT64_MAX);
	put("other", "1");
	assert_false(second->answered || third->answered);
	unlock("n/1a");
	expect_locked(second, "n/1b", 6);
	assert_false(third->answered);
	/*
	 * The key of this waiting client is removed.  The client learns it when its turn comes
	 * (LOCK-4).
	 */
	unlock("n/1c");
	assert_false(third->answered);
	unlock("n/1b");
	assert_true(third->answered);
	assert_int_equal(third->code, 2);
	assert_string_equal(third->text, "mutex: session is expired");
	assert_int_equal(budgeted_watches(), 0);
	call_end(first);
	call_end(second);
	call_end(third);
	settle();
}

/* Begins a call, and lets its client go after this many steps of backend, raft and applier. */
static bool
go_after(const char *name, int64_t lease, int steps)
{
	Client *client = begin_lock(name, lease);
	bool answered;

	for (int i = 0; i < steps; i++)
		if (i % 2 == 0)
			pass();
		else
			(void) serve();
	answered = client->answered;
	call_end(client);
	settle();
	return answered;
}

/*
 * [rpc-16] LOCK-7: the client goes at any moment.  If the server has granted a lease for it, the
 * lease must go too.
 */
static void
test_gone_at_any_moment(void **state)
{
	Client *holder;
	int answered = 0;

	(void) state;
	holder = begin_lock("n", 0);
	settle();
	assert_true(holder->answered);
	for (int steps = 0; steps < MOMENTS; steps++)
	{
		assert_false(go_after("n", 0, steps));
		assert_int_equal(count_keys("n"), 1);
	}
	/* Nobody else wants this lock.  The client has it if and only if it was told so. */
	for (int steps = 0; steps < MOMENTS; steps++)
	{
		answered += go_after("m", 0, steps);
		assert_int_equal(count_keys("m"), answered > 0);
		if (answered > 0)
			break;
	}
	assert_int_equal(answered, 1);
	call_end(holder);
	settle();
	assert_int_equal(count_keys("n"), 1);
}

/*
 * The waiting client's key is removed.  A key stays if another call holds the lock by it with the
 * same lease.
 */
static void
test_gone_with_a_lease_of_its_own(void **state)
{
	Client *holder, *again;

	(void) state;
	grant(0x1a);
	grant(0x1b);
	holder = begin_lock("n", 0x1a);
	settle();
	for (int steps = 0; steps < MOMENTS; steps++)
	{
		assert_false(go_after("n", 0x1b, steps));
		assert_int_equal(count_keys("n"), 1);
	}
	/* The lock is held by another call with this lease, so a client that goes does not end it. */
	for (int steps = 0; steps < MOMENTS; steps++)
		(void) go_after("n", 0x1a, steps);
	assert_int_equal(count_keys("n"), 1);
	again = begin_lock("n", 0x1a);
	settle();
	expect_locked(again, "n/1a", store_root(fixture->store)->revision);
	call_end(holder);
	call_end(again);
	settle();
}

/* The backend ends before it has undone everything.  It begins nothing new, and loses no memory. */
static void
test_backend_ends(void **state)
{
	Client *holder;

	(void) state;
	holder = begin_lock("n", 0);
	settle();
	call_end(holder);
	for (int steps = 0; steps < MOMENTS; steps++)
	{
		Client *client = begin_lock("n", 0);

		for (int i = 0; i < steps; i++)
			if (i % 2 == 0)
				pass();
			else
				(void) serve();
		call_end(client);
		front_destroy(rpc);
		assert_int_equal(budget.taken, 0);
		assert_int_equal(
			front_create(fixture->shm, fixture->slot, &fixture->reader, &budget.budget, &rpc),
			RUSD_OK);
		(void) serve();
		/* Replies for calls that have ended. */
		pass();
	}
}

/* ---- the lock table ---- */

#define CONTENDERS 12
#define CROWD 600 /* more than LOCK_BUCKETS */

typedef struct Contender
{
	Client *client; /* NULL: it has no call */
	const char *name;
	int64_t revision; /* of its key */
} Contender;

/* Changes keys as a client of another member does: the backend runs only if the applier wakes it. */
static void
change_elsewhere(OpKind kind, const char *key, const char *range_end)
{
	Latch *latch = &fixture->shm->latches[fixture->slot];
	OpHeader header = {.kind = (uint16_t) kind,
					   .key_length = (uint32_t) strlen(key),
					   .end_length = (uint32_t) strlen(range_end)};
	static const uint8_t padding[8];
	Text body = {0};

	header.length = (uint32_t) AlignUp(sizeof(header) + header.key_length + header.end_length, 8);
	text_add(&body, &header, sizeof(header));
	text_add(&body, key, header.key_length);
	text_add(&body, range_end, header.end_length);
	text_add(&body, padding, -body.length % 8);
	latch_reset(latch);
	fixture_entry(fixture, kind == OP_PUT ? ENTRY_PUT : ENTRY_DELETE_RANGE, body.data, body.length);
	text_free(&body);
	publish();
	if (latch_is_set(latch))
		settle();
}

static bool
has_older_key(const Contender *contender)
{
	char begin[16], end[16];
	Client *client;
	Etcdserverpb__RangeResponse *response;
	bool found = false;

	snprintf(begin, sizeof(begin), "%s/", contender->name);
	snprintf(end, sizeof(end), "%s0", contender->name);
	client = begin_range(begin, end, true);
	response = range_response(client);
	for (size_t i = 0; i < response->n_kvs; i++)
		found |= response->kvs[i]->create_revision < contender->revision;
	etcdserverpb__range_response__free_unpacked(response, NULL);
	call_end(client);
	return found;
}

static void
contend_at_random(Contender *contender, int64_t lease)
{
	static const char *const names[] = {"a", "a", "a/b"};
	const char *name = names[random_below(fixture, lengthof(names))];
	uint64_t choice = random_below(fixture, 100);
	char key[32], end[32];

	snprintf(key, sizeof(key), "%s/%" PRIx64, contender->client != NULL ? contender->name : name,
			 (uint64_t) lease);
	snprintf(end, sizeof(end), "%s0", name);
	if (choice < 10)
		change_elsewhere(choice < 3 ? OP_PUT : OP_DELETE, choice % 2 == 0 ? "a/x" : "a/b/x", "");
	else if (choice < 12)
		change_elsewhere(OP_DELETE, key, end);
	else if (choice < 14)
	{
		pass();
		fixture_restart(fixture);
		settle();
	}
	else if (contender->client == NULL)
	{
		*contender = (Contender){begin_lock(name, lease), name, 0};
		settle();
		contender->revision = store_root(fixture->store)->revision;
	}
	else if (contender->client->answered || choice < 30)
	{
		if (choice % 2 == 0)
			change_elsewhere(OP_DELETE, key, "");
		call_end(contender->client);
		contender->client = NULL;
		settle();
		change_elsewhere(OP_DELETE, key, "");
	}
}

/* [rpc-24] [ipc-11] A call waits exactly as long as an older key exists, whatever the table lacks. */
static void
test_waits_match_keys(void **state)
{
	Contender contenders[CONTENDERS] = {{0}};

	(void) state;
	for (int64_t lease = 1; lease <= CONTENDERS; lease++)
		grant(lease);
	for (int step = 0; step < 1500; step++)
	{
		uint64_t chosen = random_below(fixture, CONTENDERS);

		contend_at_random(&contenders[chosen], (int64_t) chosen + 1);
		for (const Contender *c = contenders; c < contenders + CONTENDERS; c++)
			assert_true(c->client == NULL || c->client->answered != has_older_key(c));
	}
	for (const Contender *c = contenders; c < contenders + CONTENDERS; c++)
	{
		if (c->client != NULL)
			call_end(c->client);
		settle();
	}
}

/* Counts the keys of the only lock that Admin.Locks lists, and those of them that are in the table. */
static void
expect_listed(size_t keys, size_t in_table)
{
	Client *client =
		call_begin("/rusdpb.Admin/Locks", &(Rusdpb__LocksRequest) RUSDPB__LOCKS_REQUEST__INIT);
	Rusdpb__LocksResponse *response;

	settle();
	assert_true(client->answered);
	assert_string_equal(client->text, "");
	response = rusdpb__locks_response__unpack(NULL, client->reply.length, client->reply.data);
	assert_int_equal(response->n_locks, 1);
	assert_int_equal(response->locks[0]->n_queue, keys);
	for (size_t i = 0; i < keys; i++)
	{
		assert_int_equal(response->locks[0]->queue[i]->lease, i + 1);
		assert_int_equal(response->locks[0]->queue[i]->in_table, i < in_table);
	}
	rusdpb__locks_response__free_unpacked(response, NULL);
	call_end(client);
}

/* One connection has more waits than there are buckets, and they acquire the lock in order. */
static void
test_many_waits(void **state)
{
	static Client *clients[CROWD];
	char key[32];

	(void) state;
	for (int i = 0; i < CROWD; i++)
	{
		grant(i + 1);
		clients[i] = begin_lock("n", i + 1);
		settle();
	}
	/* Ordinary leased keys are not listed, and make the listing take several slices. */
	for (uint32_t i = 0; i < KEYS_PER_SLICE; i++)
		numbered_put_leased(fixture, i, 1, CROWD / 2);
	publish();
	expect_listed(CROWD, CROWD);
	/* The client goes between two slices. */
	call_end(
		call_begin("/rusdpb.Admin/Locks", &(Rusdpb__LocksRequest) RUSDPB__LOCKS_REQUEST__INIT));
	for (int i = 0; i < CROWD; i++)
	{
		assert_true(clients[i]->answered && clients[i]->code == 0);
		assert_true(i + 1 == CROWD || !clients[i + 1]->answered);
		call_end(clients[i]);
		snprintf(key, sizeof(key), "n/%x", (unsigned) i + 1);
		change_elsewhere(OP_DELETE, key, "");
	}
	assert_null(rpc->lock_waits);
}

/* A name that is too long for the table still works, and is listed. */
static void
test_long_name(void **state)
{
	size_t length = 200000;
	char *name = calloc(1, length + sizeof("/1"));
	Client *first, *second;

	(void) state;
	memset(name, 'n', length);
	grant(1);
	grant(2);
	first = begin_lock(name, 1);
	settle();
	second = begin_lock(name, 2);
	settle();
	assert_true(first->answered && !second->answered);
	expect_listed(2, 0);
	memcpy(name + length, "/1", sizeof("/1"));
	change_elsewhere(OP_DELETE, name, "");
	assert_true(second->answered && second->code == 0);
	call_end(first);
	call_end(second);
	free(name);
}

/* ---- elections ---- */

static Client *
begin_campaign(const char *name, int64_t lease, const char *value)
{
	V3electionpb__CampaignRequest request = V3ELECTIONPB__CAMPAIGN_REQUEST__INIT;

	request.name = data_of(bytes_of(name));
	request.lease = lease;
	request.value = data_of(bytes_of(value));
	return call_begin("/v3electionpb.Election/Campaign", &request);
}

static Client *
begin_observe(const char *name)
{
	V3electionpb__LeaderRequest request = V3ELECTIONPB__LEADER_REQUEST__INIT;
	Client *client;

	request.name = data_of(bytes_of(name));
	client = call_begin("/v3electionpb.Election/Observe", &request);
	settle();
	assert_true(client->answered);
	return client;
}

/* Takes the next message through a window of any size.  value NULL: there must be none. */
static void
expect_observed(Client *client, const char *value, int64_t revision)
{
	static uint8_t piece[64 * 1024];
	V3electionpb__LeaderResponse *response;
	NetMessage message;
	Text whole = {0};
	Status status = net_source_next(client->source, piece, random_below(fixture, 100), &message);

	if (value == NULL)
	{
		assert_int_equal(status, RUSD_AGAIN);
		return;
	}
	assert_int_equal(status, RUSD_OK);
	text_add(&whole, piece, message.got);
	while (whole.length < message.length)
	{
		size_t got = 0;

		assert_int_equal(client->source->pull(client->source, piece,
											  1 + random_below(fixture, sizeof(piece) - 1), &got),
						 RUSD_OK);
		text_add(&whole, piece, got);
	}
	response = v3electionpb__leader_response__unpack(NULL, whole.length, whole.data);
	assert_non_null(response);
	assert_int_equal(response->header->revision, revision);
	assert_int_equal(
		bytes_order((Bytes){response->kv->value.data, response->kv->value.len}, bytes_of(value)),
		0);
	v3electionpb__leader_response__free_unpacked(response, NULL);
	text_free(&whole);
}

/*
 * [rpc-17] ELECT-7, ELECT-8: an observer gets each value of a leader in order, whenever it reads.
 * Then it gets the next leader.
 */
static void
test_observe(void **state)
{
	char value[16];
	Client *client, *late, *leader, *next;

	(void) state;
	grant(1);
	grant(2);
	client = begin_observe("e");
	expect_observed(client, NULL, 0);
	client->resumed = false;
	put("x", "1");
	assert_false(client->resumed);
	leader = begin_campaign("e", 1, "one");
	settle();
	assert_true(leader->answered && client->resumed);
	put("x", "2");
	expect_observed(client, "one", 3);
	expect_observed(client, NULL, 0);
	late = begin_observe("e");
	expect_observed(late, "one", 4);
	next = begin_campaign("e", 2, "next");
	settle();
	for (int i = 0; i < 50; i++)
	{
		snprintf(value, sizeof(value), "%d", i);
		put("e/1", value);
	}
	for (int i = 0; i < 50; i++)
	{
		snprintf(value, sizeof(value), "%d", i);
		expect_observed(client, value, 6 + i);
	}
	expect_observed(client, NULL, 0);
	client->resumed = false;
	assert_false(next->answered);
	unlock("e/1");
	assert_true(next->answered && client->resumed);
	expect_observed(client, "next", 56);
	expect_observed(client, NULL, 0);
	/*
	 * An observer that has read nothing meanwhile still gets the old values, then the present
	 * leader.
	 */
	expect_observed(late, "0", 6);
	call_end(late);
	call_end(leader);
	call_end(next);
	call_end(client);
	settle();
}

/* A slow observer hears of the next leader, though nothing is left of the one before. */
static void
test_observe_after_compaction(void **state)
{
	EntryCompact compact = {0};
	Client *observer, *leader, *next;

	(void) state;
	grant(1);
	grant(2);
	leader = begin_campaign("e", 1, "one");
	settle();
	observer = begin_observe("e");
	expect_observed(observer, "one", 2);
	next = begin_campaign("e", 2, "next");
	settle();
	unlock("e/1");
	put("x", "1");
	compact.revision = store_root(fixture->store)->revision;
	fixture_entry(fixture, ENTRY_COMPACT, &compact, sizeof(compact));
	fixture_finish_background(fixture);
	settle();
	expect_observed(observer, "next", compact.revision);
	expect_observed(observer, NULL, 0);
	call_end(observer);
	call_end(leader);
	call_end(next);
	settle();
}

/* ---- retries ---- */

#define RETRIERS 3

typedef struct Retrier
{
	Client *call;
	Client *abandoned; /* the server has not yet noticed that its client has left */
	bool holds;
} Retrier;

static void
end_if_open(Client **client)
{
	if (*client != NULL)
		call_end(*client);
	*client = NULL;
}

static void
retry_at_random(Retrier *retrier, int64_t lease)
{
	uint64_t choice = random_below(fixture, 10);
	char key[32];

	snprintf(key, sizeof(key), "n/%" PRIx64, (uint64_t) lease);
	if (choice < 3)
		end_if_open(&retrier->abandoned);
	else if (retrier->holds && choice == 3)
	{
		retrier->holds = false;
		unlock(key);
	}
	else if (retrier->call == NULL && (!retrier->holds || choice == 4))
		retrier->call = choice % 2 == 0 ? begin_lock("n", lease) : begin_campaign("n", lease, "");
	if (retrier->abandoned == NULL && (retrier->holds || random_below(fixture, 3) == 0))
	{
		retrier->abandoned = retrier->call;
		retrier->call = NULL;
	}
	else if (retrier->holds)
		end_if_open(&retrier->call);
}

/* [rpc-16] Clients give up and retry at any step, and the server notices that at any later one. */
static void
test_retries_with_the_same_lease(void **state)
{
	Retrier retriers[RETRIERS] = {{0}};
	int acquired = 0, holders = 0;

	(void) state;
	for (int64_t lease = 1; lease <= RETRIERS; lease++)
		grant(lease);
	for (int step = 0; step < 20000 && holders <= 1; step++)
	{
		uint64_t chosen = random_below(fixture, RETRIERS + 2);

		holders = 0;
		if (chosen < RETRIERS)
			retry_at_random(&retriers[chosen], (int64_t) chosen + 1);
		else if (chosen == RETRIERS)
			pass();
		else
			(void) serve();
		for (Retrier *r = retriers; r < retriers + RETRIERS; r++)
		{
			if (r->call != NULL && r->call->answered)
			{
				r->holds = r->call->code == 0;
				acquired += r->holds;
				end_if_open(&r->call);
			}
			holders += r->holds;
		}
	}
	for (Retrier *r = retriers; r < retriers + RETRIERS; r++)
	{
		end_if_open(&r->call);
		end_if_open(&r->abandoned);
	}
	settle();
	assert_in_range(holders, 0, 1);
	assert_true(acquired > 100);
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(test_one_after_the_other),
		TEST(test_gone_at_any_moment),
		TEST(test_gone_with_a_lease_of_its_own),
		TEST(test_backend_ends),
		TEST(test_waits_match_keys),
		TEST(test_many_waits),
		TEST(test_long_name),
		TEST(test_observe),
		TEST(test_observe_after_compaction),
		TEST(test_retries_with_the_same_lease),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
