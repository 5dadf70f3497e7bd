/*
 * test_rpc_snapshot.c
 *	  Maintenance.Snapshot: how the file is cut into messages, and what ends it early.
 *
 * test/unit/api/test_rpc_snapshot.c
 */
#include "rusd.h"

#include <openssl/sha.h>

#include "../fixtures/rpc_fixture.h"
#include "base/ipc/positions.h"
#include "base/ipc/root.h"
#include "etcdformat/bolt/read.h"

#include "../fixtures/cmocka_all.h"

#define BLOB_BYTES (32 * 1024)

static void
put_many(int keys)
{
	static char value[3000];
	char key[32];

	memset(value, 'v', sizeof(value) - 1);
	for (int i = 0; i < keys; i++)
	{
		snprintf(key, sizeof(key), "k%04d", i);
		fixture_put(fixture, key, value);
	}
	store_publish(fixture->store);
}

static Client *
begin_snapshot(void)
{
	Etcdserverpb__SnapshotRequest request = ETCDSERVERPB__SNAPSHOT_REQUEST__INIT;

	return call_begin("/etcdserverpb.Maintenance/Snapshot", &request);
}

/* Begins a snapshot whose file was already measured. */
static Client *
begun_snapshot(void)
{
	Client *client = begin_snapshot();

	while (!client->answered)
		turn();
	assert_string_equal(client->text, "");
	return client;
}

static Etcdserverpb__SnapshotResponse *
next_message(Client *client)
{
	Etcdserverpb__SnapshotResponse *message;
	Text bytes = {0};

	assert_int_equal(stream_take(client, &bytes), RUSD_OK);
	message = etcdserverpb__snapshot_response__unpack(NULL, bytes.length, bytes.data);
	assert_non_null(message);
	text_free(&bytes);
	return message;
}

/* [rpc-23] MAINT-50 to MAINT-52 */
static void
is_framed_as_by_etcd(void **state)
{
	Client *client;
	Text database = {0};
	uint8_t digest[SHA256_DIGEST_LENGTH];
	size_t before = budget.taken;
	BoltFile file;
	Bytes value;

	(void) state;
	put_many(300);
	/* A cache takes more if memory is spare. */
	budget.budget.take_spare = NULL;
	/* Local, and allowed on learners (MAINT-54). */
	control.is_learner = 1;
	control.leader_id = 0;
	set_control();
	client = begun_snapshot();
	for (bool is_file = true; is_file;)
	{
		Etcdserverpb__SnapshotResponse *message = next_message(client);

		assert_null(message->header);
		assert_string_equal(message->version, "3.7.0");
		assert_true(message->blob.len == BLOB_BYTES || message->remaining_bytes == 0);
		assert_in_range(budget.taken - before, 0, 1024 * 1024);
		text_add(&database, message->blob.data, message->blob.len);
		is_file = message->remaining_bytes > 0;
		etcdserverpb__snapshot_response__free_unpacked(message, NULL);
		assert_false(client->last);
	}
	SHA256(database.data, database.length, digest);
	{
		Etcdserverpb__SnapshotResponse *message = next_message(client);

		assert_int_equal(message->remaining_bytes, 0);
		assert_int_equal(message->blob.len, sizeof(digest));
		assert_memory_equal(message->blob.data, digest, sizeof(digest));
		assert_string_equal(message->version, "3.7.0");
		etcdserverpb__snapshot_response__free_unpacked(message, NULL);
	}
	assert_true(client->last);
	call_end(client);
	assert_int_equal(handled(METHOD_SNAPSHOT, 0), 1);
	assert_int_equal(bolt_open_bytes(&file, (Bytes){database.data, database.length}), RUSD_OK);
	assert_int_equal(bolt_find(&file, "cluster", "clusterVersion", &value), RUSD_OK);
	bolt_close(&file);
	text_free(&database);
}

/* The applier ends old snapshots to make room. */
static void
end_old_snapshots(void)
{
	atomic_store(&fixture->shm->root->oldest_allowed_root, store_root(fixture->store)->number + 1);
}

static Status
take_one(Client *client)
{
	Text bytes = {0};
	Status status;

	/* It reads a batch of versions in several turns. */
	while ((status = stream_take(client, &bytes)) == RUSD_AGAIN)
		turn();
	text_free(&bytes);
	return status;
}

/*
 * At any moment the client goes, or the applier ends the snapshot.  Nothing may be left of the
 * call.
 */
static void
is_given_up(void **state)
{
	Client *client;

	(void) state;
	put_many(3000);
	client = begin_snapshot();
	assert_false(client->answered);
	call_end(client);
	client = begun_snapshot();
	assert_int_equal(take_one(client), RUSD_OK);
	call_end(client);
	assert_int_equal(handled(METHOD_SNAPSHOT, 1), 2);

	client = begun_snapshot();
	assert_int_equal(take_one(client), RUSD_OK);
	end_old_snapshots();
	assert_int_equal(take_one(client), RUSD_SNAPSHOT_ENDED);
	call_end(client);
	atomic_store(&fixture->shm->root->oldest_allowed_root, 0);
	client = begin_snapshot();
	assert_false(client->answered);
	end_old_snapshots();
	turn();
	expect_failure(client, RUSD_SNAPSHOT_ENDED);
	atomic_store(&fixture->shm->root->oldest_allowed_root, 0);
	assert_int_equal(handled(METHOD_SNAPSHOT, 8), 2);
}

static void
pass_seconds(int seconds)
{
	for (int i = 0; i < seconds; i++)
	{
		later(SECOND);
		front_rest(rpc);
	}
}

static void
set_leader(uint64_t leader_id, bool is_electing)
{
	control.reads_are_local = 0;
	control.leader_id = leader_id;
	control.is_electing = is_electing;
	set_control();
}

static void
expect_saved(Client *client, bool is_confirmed)
{
	Etcdserverpb__SnapshotResponse *message;

	for (int i = 0; i < 100 && !client->answered; i++)
		turn();
	assert_true(client->answered);
	message = next_message(client);
	assert_int_equal(message->header == NULL, is_confirmed);
	assert_true(is_confirmed || (message->header->raft_term == 0 && message->header->revision > 0));
	etcdserverpb__snapshot_response__free_unpacked(message, NULL);
	call_end(client);
}

/* MAINT-54.  The election timeout is 1 s. */
static void
waits_for_a_leader(void **state)
{
	Client *client;

	(void) state;
	atomic_store(&fixture->shm->positions->applied_index, 50);
	set_leader(MEMBER_ID + 1, false);
	client = begin_snapshot();
	pass_seconds(1);
	assert_true(answer_read_index(RUSD_OK, 51));
	pass_seconds(6);
	expect_failure(client, RUSD_SNAPSHOT_UNCONFIRMED);

	/* A failover is no loss of the quorum. */
	client = begin_snapshot();
	pass_seconds(2);
	set_leader(0, false);
	pass_seconds(1);
	set_leader(0, true);
	pass_seconds(2);
	assert_false(client->answered);
	set_leader(MEMBER_ID + 2, false);
	assert_true(answer_read_index(RUSD_OK, 50));
	expect_saved(client, true);

	client = begin_snapshot();
	pass_seconds(2);
	set_leader(0, false);
	pass_seconds(2);
	expect_saved(client, false);

	/* Nor can an endless election prevent the backup. */
	set_leader(0, true);
	client = begin_snapshot();
	pass_seconds(6);
	expect_saved(client, false);
	assert_true(answer_read_index(RUSD_OK, 50));
	turn();
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(is_framed_as_by_etcd),
		TEST(is_given_up),
		TEST(waits_for_a_leader),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
