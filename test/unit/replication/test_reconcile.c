/*
 * test_reconcile.c
 *	  What the reconciler does first on a lone seed whose list has three members.
 *
 * test/unit/replication/test_reconcile.c
 */
#include "rusd.h"

#include "../fixtures/cmocka_all.h"
#include "../fixtures/store_fixture.h"
#include "base/utils/log.h"
#include "replication/consensus/consensus.h"
#include "replication/membership/reconcile.h"

#define SEED 1
#define SEED_URL "http://a:2380"

static void
apply_member(Fixture *fixture, EntryMember member, const char *name)
{
	static const char *const urls[] = {SEED_URL};
	Bytes payload = member_entry_encode(&member, name, urls);

	assert_int_equal(fixture_entry(fixture, ENTRY_MEMBER, payload.data + sizeof(EntryHeader),
								   payload.length - sizeof(EntryHeader))
						 .status,
					 RUSD_OK);
	free((void *) payload.data);
}

static bool
is_seed_url(const char *url)
{
	return strcmp(url, SEED_URL) == 0;
}

static ReconcileKind
first_action(RootHistory history)
{
	Fixture *fixture = fixture_create(1000, -1);
	Reconciler *reconciler = calloc(1, sizeof(*reconciler));
	ReconcileAction action;

	assert_non_null(reconciler);
	reconciler->is_own_url = is_seed_url;
	apply_member(
		fixture,
		(EntryMember){
			.member_id = SEED, .action = MEMBER_ADD, .max_learners = 1, .peer_url_count = 1},
		"");
	apply_member(fixture,
				 (EntryMember){.member_id = SEED, .action = MEMBER_DECLARE_FIRST, .judged_at = 1},
				 "a=" SEED_URL ",b=http://b:2380,c=http://c:2380");
	(void) fixture_entry(fixture, ENTRY_LEVEL, &(EntryLevel){.level = RUSD_LEVEL},
						 sizeof(EntryLevel));
	(void) store_publish(fixture->store);
	shm_history_write(fixture->shm, &history);
	shm_configuration_write(
		fixture->shm,
		&(RaftConfiguration){.index = 2, .member_count = 1, .members = {{.id = SEED}}});
	shm_control_write(
		fixture->shm,
		&(ControlState){.member_id = SEED, .role = ROLE_LEADER, .configuration_index = 2});
	assert_int_equal(reconcile_step(reconciler, &fixture->reader, 1, &action), RUSD_OK);
	free((void *) action.payload.data);
	free(reconciler);
	fixture_destroy(fixture);
	return action.kind;
}

static void
a_seed_calls_others_only_with_a_history_id(void **state)
{
	(void) state;
	assert_int_equal(first_action((RootHistory){.provisional = 4}), RECONCILE_NOTHING);
	assert_int_equal(first_action((RootHistory){.id = 5}), RECONCILE_PROBE);
}

/* [membership-6] */
static void
a_forced_seed_does_not_wait_for_its_size(void **state)
{
	(void) state;
	assert_int_equal(first_action((RootHistory){.id = 6, .parent = 5}), RECONCILE_PROPOSE);
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(a_seed_calls_others_only_with_a_history_id),
		cmocka_unit_test(a_forced_seed_does_not_wait_for_its_size),
	};

	(void) log_set_level("error");
	return cmocka_run_group_tests(tests, NULL, NULL);
}
