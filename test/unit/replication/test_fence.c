/*
 * test_fence.c
 *	  --force-new-cluster remembers the witness that it must fence.
 *
 * test/unit/replication/test_fence.c
 */
#include "rusd.h"

#include "../../sim/simdisk.h"
#include "base/format/entry.h"
#include "base/ipc/slot.h"
#include "bootstrap/startup/startup.h"
#include "replication/history/fence.h"

#include "../fixtures/cmocka_all.h"

#define WITNESS_ID 3
#define URL "file:///mnt/witness"

typedef struct AddEntry
{
	EntryHeader header;
	EntryMember member;
	uint32_t name_length;
	uint32_t url_length;
	char url[sizeof(WITNESS_URL URL)];
} AddEntry;

static Shm *shm;
static SimDisk *disk;
static char message[256];

/* Member 1 of a cluster with member 2 and a witness. */
static int
set_up(void **state)
{
	static const ShmLayout layout = {.slot_count = PROC_ESSENTIAL_COUNT + 1,
									 .wal_buffer_bytes = 512 * 1024,
									 .wal_segment_bytes = 1024 * 1024,
									 .frame_count = 64};
	AddEntry adds[WITNESS_ID];
	InitialEntry entries[WITNESS_ID];
	NodeBootstrap bootstrap = {
		.cluster_id = 77, .member_id = 1, .entries = entries, .entry_count = WITNESS_ID};

	(void) state;
	for (uint32_t i = 0; i < WITNESS_ID; i++)
	{
		adds[i] = (AddEntry){.member = {.member_id = i + 1,
										.action = MEMBER_ADD,
										.peer_url_count = 1,
										.judged_at = i},
							 .url_length = sizeof(adds[i].url) - 1,
							 .url = WITNESS_URL URL};
		entries[i] = (InitialEntry){
			ENTRY_MEMBER,
			{(const uint8_t *) &adds[i], offsetof(AddEntry, url) + adds[i].url_length}};
	}
	adds[WITNESS_ID - 1].member.is_learner = MEMBER_WITNESS | MEMBER_LEARNER;
	disk = sim_disk_create(1);
	assert_int_equal(shm_create(&layout, false, &shm), RUSD_OK);
	assert_int_equal(node_start(shm, &disk->ops, &bootstrap, message, sizeof(message)), RUSD_OK);
	return 0;
}

static int
tear_down(void **state)
{
	(void) state;
	sim_disk_destroy(disk);
	shm_destroy(shm);
	return 0;
}

static void
power_cycle(void)
{
	sim_disk_power_cut(disk);
	assert_int_equal(node_start(shm, &disk->ops, NULL, message, sizeof(message)), RUSD_OK);
}

/* [witness-6] */
static void
a_forced_member_waits_for_the_fence(void **state)
{
	char url[CONFIG_URL_SIZE];
	uint64_t id = 0, deadline_ns = 0;
	uint32_t removed;

	(void) state;
	assert_int_equal(node_force_single(shm, &disk->ops, &clock_os, FORCE_BY_FLAG, &removed, message,
									   sizeof(message)),
					 RUSD_OK);
	assert_true(fence_delays_serving(shm, 1, &deadline_ns));
	assert_false(fence_delays_serving(shm, deadline_ns, &deadline_ns));
	power_cycle();
	assert_true(fence_delays_serving(shm, 1, &deadline_ns));
	assert_int_equal(fence_next(&disk->ops, &id), RUSD_OK);
	assert_int_equal(id, WITNESS_ID);
	assert_int_equal(fence_read_url(&disk->ops, id, url), RUSD_OK);
	assert_string_equal(url, URL);
	assert_int_equal(fence_next(&disk->ops, &id), RUSD_END);
	assert_int_equal(fence_remove(&disk->ops, WITNESS_ID), RUSD_OK);
	power_cycle();
	assert_false(fence_delays_serving(shm, 1, &deadline_ns));
}

static void
an_interrupted_force_fences_nothing(void **state)
{
	uint64_t id = 0, deadline_ns = 0;

	(void) state;
	assert_int_equal(fence_prepare(shm, &disk->ops), RUSD_OK);
	power_cycle();
	assert_false(fence_delays_serving(shm, 1, &deadline_ns));
	assert_int_equal(fence_next(&disk->ops, &id), RUSD_END);
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_setup_teardown(a_forced_member_waits_for_the_fence, set_up, tear_down),
		cmocka_unit_test_setup_teardown(an_interrupted_force_fences_nothing, set_up, tear_down),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
