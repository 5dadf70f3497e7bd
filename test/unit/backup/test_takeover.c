/*
 * test_takeover.c
 *	  The choice of the Raft log in a takeover, and the members that etcd's WAL entries result in.
 *
 * test/unit/backup/test_takeover.c
 */
#include "rusd.h"

#include <setjmp.h>
#include <stdarg.h>

#include <cmocka.h>

#include "backup/takeover/copies.h"
#include "etcdformat/etcddir/members.h"
#include "etcdformat/etcdlog/etcdlog.h"

static Decision decision;
static EtcdMembers members;

static uint64_t
winner_of(TakeoverReport a, TakeoverReport b)
{
	uint64_t winner;

	decision_make(&decision, (TakeoverReport[]){b, a}, 2);
	winner = decision.winner;
	decision_make(&decision, (TakeoverReport[]){a, b}, 2);
	assert_int_equal(decision.winner, winner);
	return winner;
}

static void
test_the_newest_log_of_a_voter_wins(void **state)
{
	const TakeoverReport own = {.member_id = 5, .term = 9, .last_term = 3, .last_index = 20};

	(void) state;
	assert_int_equal(winner_of(own, (TakeoverReport){6, .last_term = 3, .last_index = 21}), 6);
	assert_int_equal(winner_of(own, (TakeoverReport){6, .last_term = 3, .last_index = 20}), 5);
	assert_int_equal(
		winner_of(own, (TakeoverReport){1, .is_learner = 1, .last_term = 4, .last_index = 30}), 5);
	assert_int_equal(winner_of(own, (TakeoverReport){6, .last_term = 4, .last_index = 10}), 6);
	assert_int_equal(decision.term, 9);
	assert_int_equal(decision.index, 20);
}

static void
test_a_decision_covers_only_the_reported_log(void **state)
{
	static TakeoverReport reports[CONFIG_MEMBERS_MAX];
	TakeoverReport now;

	(void) state;
	memset(reports, 0xee, sizeof(reports));
	for (uint32_t i = 0; i < CONFIG_MEMBERS_MAX; i++)
		reports[i].member_id += i;
	decision_make(&decision, reports, CONFIG_MEMBERS_MAX);
	now = reports[CONFIG_MEMBERS_MAX - 1];
	now.term++;
	assert_true(decision_covers(decision.text, &now));
	now.last_index++;
	assert_false(decision_covers(decision.text, &now));
	now.last_index--;
	now.last_term++;
	assert_false(decision_covers(decision.text, &now));
	now.last_term--;
	now.member_id++;
	assert_false(decision_covers(decision.text, &now));
}

static void
test_a_decision_names_the_origin(void **state)
{
	const TakeoverReport own = {.member_id = 1};
	char text[DECISION_TEXT_BYTES];

	(void) state;
	decision_make(&decision, &own, 1);
	decision.origin = UINT64_MAX;
	decision_encode(&decision, text);
	assert_true(decision_covers(text, &own));
	assert_int_equal(decision_origin(text), UINT64_MAX);
	assert_int_equal(decision_origin(decision.text), 0);
}

/* Member i + 1 of three.  Its version of the key at revision `rotten` is wrong, unless that is 0. */
typedef struct Database
{
	uint64_t revision;
	uint64_t rotten;
	CopySummary summary;
	bool is_learner;
} Database;

static char verdict[COPIES_TEXT_BYTES];
static TakeoverCopy copies[3];

/* Member 1 wins. */
static CopiesResult
compare(Database first, Database second, Database third)
{
	const Database databases[] = {first, second, third};

	for (uint32_t i = 0; i < 3; i++)
		copies[i] = (TakeoverCopy){.report = {.member_id = i + 1,
											  .is_learner = databases[i].is_learner,
											  .revision = databases[i].revision},
								   .summary = databases[i].summary};
	for (uint32_t i = 0; i < 3; i++)
		for (uint32_t k = 0; k < 3; k++)
		{
			KeysHash point;

			if (k == i || !copy_common_point(&copies[i], &copies[k], &point))
				continue;
			point.hash = databases[i].rotten <= point.revision ? databases[i].rotten : 0;
			copies[i].hashes[copies[i].hash_count++] = point;
		}
	return copies_compare(copies, 3, 1, verdict);
}

static void
test_only_a_majority_outvotes_a_copy(void **state)
{
	const Database intact = {.revision = 9}, lagging = {.revision = 5};
	const Database rotten = {.revision = 9, .rotten = 7};

	(void) state;
	assert_int_equal(compare(intact, lagging, intact), COPIES_AGREE);
	copies[2].hash_count = 0;
	assert_int_equal(copies_compare(copies, 3, 1, verdict), COPIES_PENDING);
	assert_int_equal(compare(intact, rotten, intact), COPIES_USABLE);
	assert_int_equal(compare(rotten, intact, intact), COPIES_REFUSED);
	assert_non_null(
		strstr(verdict, "one version is on 1 (newest Raft log, revision 9), another on 2,3 "));
	assert_int_equal(compare(rotten, lagging, intact), COPIES_REFUSED);
	assert_int_equal(compare(intact, (Database){9, .is_learner = true}, rotten), COPIES_REFUSED);
	assert_int_equal(compare((Database){9, .summary.compacted = 6}, lagging, intact),
					 COPIES_USABLE);
	assert_int_equal(compare((Database){9, .summary.has_alarm = 1}, intact, intact),
					 COPIES_REFUSED);
	assert_int_equal(compare(intact, (Database){9, .summary.has_alarm = 1}, intact), COPIES_AGREE);
}

static void
test_users_and_leases_are_compared_only_in_the_same_state(void **state)
{
	const Database other = {9,
							.summary = {.auth_revision = 2, .current_from = 10, .current_to = 12}};
	Database winner = {9, .summary = {.auth_revision = 3, .users_hash = 1, .leases_hash = 1}};

	(void) state;
	assert_int_equal(compare(winner, other, other), COPIES_AGREE);
	winner.summary.current_from = winner.summary.current_to = 13;
	assert_int_equal(compare(winner, other, other), COPIES_AGREE);
	winner.summary.auth_revision = 2;
	assert_int_equal(compare(winner, other, other), COPIES_REFUSED);
	winner.summary.users_hash = 0;
	assert_int_equal(compare(winner, other, other), COPIES_AGREE);
	winner.summary.current_from = 12;
	assert_int_equal(compare(winner, other, other), COPIES_REFUSED);
}

static void
test_conflicting_reports(void **state)
{
	const TakeoverReport own = {.applied = 7, .revision = 3};

	(void) state;
	assert_null(report_conflict(&own, &(TakeoverReport){.applied = 8, .revision = 4}));
	assert_non_null(report_conflict(&own, &(TakeoverReport){.applied = 7, .revision = 4}));
	assert_non_null(report_conflict(&own, &(TakeoverReport){.applied = 8, .revision = 2}));
	assert_non_null(report_conflict(&own, &(TakeoverReport){.applied = 6, .revision = 4}));
	assert_non_null(report_conflict(&own, &(TakeoverReport){.cluster_id = 1}));
	assert_non_null(report_conflict(&own, &(TakeoverReport){.members = 1}));
}

static bool
is_nine(void *arg, uint64_t id, bool is_first)
{
	(void) arg;
	return is_first || id == 9;
}

/* Applies a ConfChange, and returns the members as text: id, 'l' for a learner, URL. */
static const char *
change(uint8_t type, uint8_t id, const char *context)
{
	static char text[256];
	uint8_t message[128] = {2 << 3, type, 3 << 3, id, 4 << 3 | 2, (uint8_t) strlen(context)};
	size_t length = 0;

	memcpy(message + 6, context, strlen(context) + 1);
	if (!etcd_members_change(&members, (Bytes){message, 6 + strlen(context)}, is_nine, NULL))
		return "corrupt";
	for (uint32_t i = 0; i < members.count; i++)
		length += (size_t) snprintf(
			text + length, sizeof(text) - length, "%d%s=%.9s ", (int) members.members[i].id,
			members.members[i].is_learner ? "l" : "", members.members[i].urls[0]);
	return text;
}

#define AT(url) "{\"id\":18446744073709551615,\"peerURLs\":[\"" url "\"]}"
#define PROMOTE "{\"peerURLs\":null,\"isPromote\":true}"

static void
test_changes_are_validated_as_in_etcd(void **state)
{
	(void) state;
	assert_string_equal(change(ETCD_ADD_VOTER, 5, AT("a")), "5=a ");
	assert_string_equal(change(ETCD_ADD_VOTER, 5, AT("b")), "5=a ");
	assert_string_equal(change(ETCD_ADD_VOTER, 4, AT("a")), "5=a ");
	assert_string_equal(change(ETCD_ADD_LEARNER, 3, AT("b")), "3l=b 5=a ");
	assert_string_equal(change(ETCD_ADD_LEARNER, 8, AT("c")), "3l=b 5=a ");
	assert_string_equal(change(ETCD_ADD_LEARNER, 9, AT("c")), "3l=b 5=a 9l=c ");
	assert_string_equal(change(ETCD_UPDATE, 3, AT("a")), "3l=b 5=a 9l=c ");
	assert_string_equal(change(ETCD_UPDATE, 3, AT("d")), "3l=d 5=a 9l=c ");
	assert_string_equal(change(ETCD_ADD_VOTER, 3, PROMOTE), "3=d 5=a 9l=c ");
	assert_string_equal(change(ETCD_REMOVE, 5, ""), "3=d 9l=c ");
	assert_string_equal(change(ETCD_REMOVE, 5, ""), "3=d 9l=c ");
	assert_string_equal(change(ETCD_ADD_VOTER, 5, PROMOTE), "3=d 9l=c ");
	assert_string_equal(change(ETCD_UPDATE, 5, AT("e")), "3=d 9l=c ");
	/* A removed ID cannot return, but a rejected removal does not use it up. */
	assert_string_equal(change(ETCD_ADD_VOTER, 5, AT("a")), "3=d 9l=c ");
	assert_string_equal(change(ETCD_REMOVE, 4, ""), "3=d 9l=c ");
	assert_string_equal(change(ETCD_ADD_VOTER, 4, AT("a")), "3=d 4=a 9l=c ");
	assert_string_equal(change(ETCD_ADD_VOTER, 9, "{\"peerURLs\":[\"a\"],\"isPromote\":true}"),
						"3=d 4=a 9=c ");
	assert_string_equal(change(ETCD_ADD_VOTER, 6, "{"), "corrupt");
	assert_string_equal(change(ETCD_ADD_LEARNER + 1, 6, AT("f")), "corrupt");
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_the_newest_log_of_a_voter_wins),
		cmocka_unit_test(test_a_decision_covers_only_the_reported_log),
		cmocka_unit_test(test_a_decision_names_the_origin),
		cmocka_unit_test(test_only_a_majority_outvotes_a_copy),
		cmocka_unit_test(test_users_and_leases_are_compared_only_in_the_same_state),
		cmocka_unit_test(test_conflicting_reports),
		cmocka_unit_test(test_changes_are_validated_as_in_etcd),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
