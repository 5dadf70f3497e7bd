/*
 * test_rpc_full.c
 *	  What a backend refuses, and what it still proposes, when a member is full.
 *
 * test/unit/api/test_rpc_full.c
 */
#include "rusd.h"

#include "base/ipc/positions.h"

#include "../fixtures/rpc_fixture.h"

#include "../fixtures/cmocka_all.h"

static void
test_quota(void **state)
{
	AlarmMember alarms[4];
	uint32_t count;
	Snapshot snapshot;
	Client *client;

	(void) state;
	config.quota_mode = "etcd";
	config.quota_backend_bytes = 1;
	client = begin_put("", 1);
	/*
	 * QUOTA-5: the quota is checked before the request.  The call fails when the alarm is raised.
	 */
	assert_false(client->answered);
	serve_until(client);
	expect_failure(client, RUSD_NOSPACE);
	snapshot = fixture_snapshot(fixture);
	assert_int_equal(store_alarms(&snapshot, alarms, lengthof(alarms), &count), RUSD_OK);
	assert_int_equal(count, 1);
	assert_int_equal(alarms[0].member_id, MEMBER_ID);
	assert_int_equal(alarms[0].alarm, 1);
	if (snapshot.pin >= 0)
		snapshot_unpin(&snapshot);
	/* The alarm is active, so the put is refused at once. */
	client = begin_put("a", 1);
	assert_true(client->answered);
	assert_int_equal(serve(), 0);
	expect_failure(client, RUSD_NOSPACE);
	config.quota_backend_bytes = -1;
	client = begin_put("a", 1);
	serve_until(client);
	expect_failure(client, RUSD_NOSPACE); /* QUOTA-7: here the applier refuses it */
}

/* An unfinished compaction hides the size: puts neither pass the quota nor raise the alarm. */
static void
test_hidden_size(void **state)
{
	Etcdserverpb__DeleteRangeRequest request = ETCDSERVERPB__DELETE_RANGE_REQUEST__INIT;
	_Atomic uint32_t *is_replaying = &fixture->shm->root->is_replaying;
	Client *first, *second, *deleter;

	(void) state;
	config.quota_mode = "etcd";
	config.quota_backend_bytes = 1;
	atomic_store(is_replaying, 1);
	first = begin_put("a", 1);
	assert_int_equal(serve(), 0);
	request.key = (ProtobufCBinaryData){.data = (uint8_t[]){'a'}, .len = 1};
	deleter = call_begin("/etcdserverpb.KV/DeleteRange", &request);
	serve_until(deleter);
	assert_int_equal(deleter->code, 0);
	call_end(deleter);
	assert_false(first->answered);
	/* The puts fit.  The second one does not overtake the first. */
	config.quota_backend_bytes = 1 << 30;
	second = begin_put("b", 1);
	serve_until(first);
	serve_until(second);
	assert_int_equal(first->code, 0);
	assert_int_equal(second->code, 0);
	for (int i = 0; i < 2; i++)
	{
		Client *client = i == 0 ? first : second;
		Etcdserverpb__PutResponse *put;

		call_pull(client);
		put = etcdserverpb__put_response__unpack(NULL, client->reply.length, client->reply.data);
		assert_non_null(put);
		assert_int_equal(put->header->revision, store_root(fixture->store)->revision - 1 + i);
		etcdserverpb__put_response__free_unpacked(put, NULL);
		call_end(client);
	}
	/* This one does not. */
	config.quota_backend_bytes = 1;
	first = begin_put("c", 1);
	assert_int_equal(serve(), 0);
	assert_int_equal(store_root(fixture->store)->alarms, 0);
	atomic_store(is_replaying, 0);
	turn();
	serve_until(first);
	expect_failure(first, RUSD_NOSPACE);
}

/* A put that raft refuses because the disk has no room. */
static void
refuse_one(Status status)
{
	uint8_t bytes[PROPOSAL_PIECE_MAX];
	ProposalPiece piece;
	Reply reply = {.status = (uint32_t) status};

	assert_int_equal(proposal_take(fixture->shm, fixture->slot, &piece, bytes), RUSD_OK);
	assert_int_equal(piece.kind, ENTRY_PUT);
	reply.sequence = ((const EntryHeader *) (const void *) bytes)->id.sequence;
	reply.generation = ((const EntryHeader *) (const void *) bytes)->id.generation;
	reply_put(fixture->shm, fixture->shm->raft_replies, fixture->slot, &reply);
	turn();
}

/* A full disk raises the same alarm as the quota.  After it was disarmed, it is raised again. */
static void
test_full_disk(void **state)
{
	_Atomic uint32_t *no_room = &fixture->shm->segments->no_room;
	Client *client;

	(void) state;
	config.quota_mode = "etcd";
	/* Without a full disk this status raises no alarm. */
	client = begin_put("a", 1);
	refuse_one(RUSD_NOSPACE);
	expect_failure(client, RUSD_NOSPACE);
	assert_int_equal(serve(), 0);
	atomic_store(no_room, 1);
	client = begin_put("a", 1);
	refuse_one(RUSD_NOSPACE);
	assert_false(client->answered);
	serve_until(client);
	expect_failure(client, RUSD_NOSPACE);
	assert_int_equal(store_root(fixture->store)->alarms & ROOT_ALARM_NOSPACE, ROOT_ALARM_NOSPACE);
	client = begin_put("a", 1);
	refuse_one(RUSD_NOSPACE);
	expect_failure(client, RUSD_NOSPACE);
	assert_int_equal(serve(), 0);
	atomic_store(no_room, 0);
}

/* The flags of the next proposal, which is then applied. */
static uint16_t
flags_of_next(void)
{
	uint8_t bytes[PROPOSAL_PIECE_MAX];
	ProposalPiece piece;

	assert_int_equal(proposal_take(fixture->shm, fixture->slot, &piece, bytes), RUSD_OK);
	rpc_apply(&piece, bytes);
	turn();
	return piece.flags;
}

/* The first thing that is wrong with this member, as Status tells it. */
static void
expect_error(const char *text)
{
	Etcdserverpb__StatusRequest request = ETCDSERVERPB__STATUS_REQUEST__INIT;
	Client *client = call_begin("/etcdserverpb.Maintenance/Status", &request);
	Etcdserverpb__StatusResponse *status;

	call_pull(client);
	status = etcdserverpb__status_response__unpack(NULL, client->reply.length, client->reply.data);
	assert_non_null(status);
	assert_true(status->n_errors > 0);
	assert_string_equal(status->errors[0], text);
	etcdserverpb__status_response__free_unpacked(status, NULL);
	call_end(client);
}

/* With --quota-mode=serve the Raft log says who is full, and backends raise no alarm. */
static void
test_full_member(void **state)
{
	EntryFull full = {.member_id = MEMBER_ID, .state = FULL_SERVES};
	Client *client;

	(void) state;
	config.quota_backend_bytes = 1;
	client = begin_put("old", 1);
	assert_int_equal(flags_of_next(), 0);
	assert_true(client->answered);
	assert_int_equal(client->code, 0);
	call_end(client);
	(void) fixture_entry(fixture, ENTRY_FULL, &full, sizeof(full));
	(void) store_publish(fixture->store);
	client = begin_put("old", 1);
	assert_int_equal(flags_of_next(), PROPOSAL_GOES_ON);
	assert_true(client->answered);
	assert_int_equal(client->code, 0);
	call_end(client);
	/* The reserve does not pay for a new key.  Its fate is decided when it is applied. */
	client = begin_put("new", 1);
	assert_int_equal(flags_of_next(), PROPOSAL_GROWS);
	expect_failure(client, RUSD_NOSPACE);
	full.member_id = 1; /* the store of the fixture */
	(void) fixture_entry(fixture, ENTRY_FULL, &full, sizeof(full));
	(void) store_publish(fixture->store);
	expect_error("full: what exists goes on");
	full.state = FULL_NOT;
	(void) fixture_entry(fixture, ENTRY_FULL, &full, sizeof(full));
	(void) store_publish(fixture->store);
	/* A full disk does not raise the alarm of a client, either. */
	atomic_store(&fixture->shm->segments->no_room, 1);
	client = begin_put("new", 1);
	refuse_one(RUSD_NOSPACE);
	expect_failure(client, RUSD_NOSPACE);
	assert_int_equal(serve(), 0);
	atomic_store(&fixture->shm->segments->no_room, 0);
	config.quota_mode = "etcd";
	client = begin_put("old", 1);
	serve_until(client);
	expect_failure(client, RUSD_NOSPACE);
	assert_int_equal(store_root(fixture->store)->alarms, ROOT_ALARM_NOSPACE);
}

/* ---- HTTP ---- */

int
main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(test_quota),
		TEST(test_hidden_size),
		TEST(test_full_disk),
		TEST(test_full_member),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
