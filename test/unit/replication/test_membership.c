/*
 * test_membership.c
 *	  The parsers of probes and declared lists, and the setting aside of a removed member's files.
 *
 * The simulator tests the decisions (test/sim/auto.c), except those of a census.
 *
 * test/unit/replication/test_membership.c
 */
#include "rusd.h"

#include <fcntl.h>

#include "../../sim/simdisk.h"
#include "replication/membership/candidate.h"
#include "replication/membership/census.h"
#include "replication/membership/olddata.h"
#include "replication/membership/probe.h"
#include "storage/store/declared.h"

#include "../fixtures/cmocka_all.h"

#define MUTATIONS 20000

/* Changes, inserts or deletes a few bytes.  The buffer has room for that. */
static void
mutate(SimRandom *random, char *text)
{
	static const char bytes[] = ",= \n:/0afx-\x80";

	for (uint64_t left = 1 + sim_below(random, 3); left > 0 && *text != '\0'; left--)
	{
		char *at = text + sim_below(random, strlen(text));
		uint64_t how = sim_below(random, 8);

		if (how < 2)
			memmove(at, at + 1, strlen(at));
		else if (how < 5)
			memmove(at + 1, at, strlen(at) + 1);
		if (how >= 2)
			*at = bytes[sim_below(random, sizeof(bytes))];
	}
}

static void
a_list_has_one_form(void **state)
{
	static DeclaredList list;
	static char long_text[DECLARED_BYTES + 1];
	char error[DECLARED_ERROR_BYTES];
	size_t used = 0;

	(void) state;
	assert_true(declared_parse("b=http://b:2,,a=HTTP://a:1,b=http://b:1,", &list, error));
	assert_string_equal(list.text, "a=http://a:1,b=http://b:1,b=http://b:2");
	assert_int_equal(list.count, 2);
	assert_int_equal(declared_find_url(&list, "http://b:2"), 1);
	for (int i = 0; i <= CONFIG_MEMBERS_MAX; i++)
		used += (size_t) sprintf(long_text + used, "m%d=http://m:%d,", i, i + 1);
	assert_false(declared_parse(long_text, &list, error));
	assert_string_equal(error, "more than 64 members");
	memset(long_text, ',', DECLARED_BYTES);
	assert_false(declared_parse(long_text, &list, error));
	assert_non_null(strstr(error, "longer"));
}

static void
an_accepted_list_reads_back(void **state)
{
	static DeclaredList list, again;
	SimRandom random = {1};
	char error[DECLARED_ERROR_BYTES];
	int accepted = 0;

	(void) state;
	for (int i = 0; i < MUTATIONS; i++)
	{
		char text[128] = "b=https://[::1]:2380,a=http://a.example:1,b=unix://path:0";

		mutate(&random, text);
		if (!declared_parse(text, &list, error))
			continue;
		accepted++;
		assert_true(declared_parse(list.text, &again, error));
		assert_string_equal(again.text, list.text);
	}
	assert_in_range(accepted, 1, MUTATIONS - 1);
}

static void
assert_reports_equal(const ProbeReport *a, const ProbeReport *b)
{
	assert_int_equal(a->state, b->state);
	assert_memory_equal(&a->token, &b->token,
						offsetof(ProbeReport, name) - offsetof(ProbeReport, token));
	assert_string_equal(a->name, b->name);
	assert_string_equal(a->extra, b->extra);
}

static void
an_accepted_probe_reads_back(void **state)
{
	static ProbeReport sent = {PROBE_REMOVED, 1,           UINT64_MAX, 3, 4, 5, 6, 7, 8, 9, 10,
							   "a name",      "more\ntext"};
	static ProbeReport got, again;
	static char text[PROBE_RESPONSE_BYTES];
	const ProbeRequest request = {1, 2, UINT64_MAX, 4, 5, 6, 7, 8};
	SimRandom random = {2};
	int accepted = 0;

	(void) state;
	for (int i = 0; i < MUTATIONS; i++)
	{
		ProbeRequest decoded;

		probe_request_encode(&request, text);
		if (i > 0)
			mutate(&random, text);
		decoded = probe_request_decode((Bytes){(const uint8_t *) text, strlen(text)});
		assert_true(i > 0 || memcmp(&decoded, &request, sizeof(request)) == 0);
		probe_report_encode(&sent, text);
		if (i > 0)
			mutate(&random, text);
		if (!probe_report_decode(text, &got))
			continue;
		accepted++;
		if (i == 0)
			assert_reports_equal(&got, &sent);
		probe_report_encode(&got, text);
		assert_true(probe_report_decode(text, &again));
		assert_reports_equal(&again, &got);
	}
	assert_in_range(accepted, 2, MUTATIONS - 1);
}

static const char *const member_files[] = {"control", "data.0", "map.0.1", "wal/state",
										   "wal/0000000000000001-0000000000000001"};

static SimDisk *
disk_with_member(uint64_t seed)
{
	SimDisk *disk = sim_disk_create(seed);
	FileOps *fs = &disk->ops;

	assert_int_equal(fs->mkdir(fs, "wal"), 0);
	for (size_t i = 0; i <= lengthof(member_files); i++)
	{
		int file = fs->open(fs, i < lengthof(member_files) ? member_files[i] : "data.txt",
							O_RDWR | O_CREAT);

		assert_int_equal(fs->pwrite(fs, file, "x", 1, 0), 1);
		assert_int_equal(fs->sync(fs, file), 0);
		fs->close(fs, file);
	}
	assert_int_equal(fs->sync_dir(fs, "wal") | fs->sync_dir(fs, "."), 0);
	return disk;
}

static void
files_are_set_aside_all_or_none(void **state)
{
	(void) state;
	for (uint64_t seed = 0; seed < 400; seed++)
	{
		SimDisk *disk = disk_with_member(seed);
		FileOps *fs = &disk->ops;
		bool is_done, exists;

		disk->power_left = seed % 30;
		is_done = olddata_set_aside(fs, 7, 1) == RUSD_OK;
		sim_disk_power_cut(disk);
		disk->power_left = UINT64_MAX;
		assert_int_equal(olddata_resume(fs), RUSD_OK);
		assert_int_equal(olddata_exists(fs, &exists), RUSD_OK);
		assert_true(exists || !is_done);
		for (size_t i = 0; i < lengthof(member_files); i++)
			assert_int_equal(sim_disk_inode(disk, member_files[i]) == NULL, exists);
		assert_int_equal(sim_disk_inode(disk, "wal/removed.state.old") != NULL, exists);
		assert_int_equal(olddata_delete(fs, 7), RUSD_OK);
		assert_null(sim_disk_inode(disk, "removed.control.old"));
		assert_non_null(sim_disk_inode(disk, "data.txt"));
		sim_disk_destroy(disk);
	}
}

static int64_t
no_room(FileOps *fs)
{
	(void) fs;
	return 1;
}

static void
a_full_disk_keeps_only_the_marker(void **state)
{
	SimDisk *disk = disk_with_member(1);
	bool exists;

	(void) state;
	disk->ops.room = no_room;
	assert_int_equal(olddata_set_aside(&disk->ops, 7, 1), RUSD_OK);
	assert_null(sim_disk_inode(disk, "data.0"));
	assert_null(sim_disk_inode(disk, "removed.data.0.old"));
	assert_int_equal(olddata_exists(&disk->ops, &exists), RUSD_OK);
	assert_true(exists);
	sim_disk_destroy(disk);
}

static int64_t
unknown_room(FileOps *fs)
{
	(void) fs;
	return -EOPNOTSUPP;
}

static void
a_disk_without_a_size_is_not_full(void **state)
{
	SimDisk *disk = disk_with_member(1);

	(void) state;
	disk->ops.room = unknown_room;
	assert_int_equal(olddata_set_aside(&disk->ops, 7, 1), RUSD_OK);
	assert_non_null(sim_disk_inode(disk, "removed.data.0.old"));
	sim_disk_destroy(disk);
}

static void
data_of_another_history_are_kept(void **state)
{
	(void) state;
	for (uint64_t held_by = 0; held_by <= 7; held_by += 7)
	{
		SimDisk *disk = disk_with_member(1);

		disk->ops.room = held_by == 0 ? no_room : NULL;
		assert_int_equal(olddata_set_aside(&disk->ops, held_by, 1), RUSD_OK);
		assert_int_equal(olddata_delete(&disk->ops, 0), RUSD_MEMBER_EXISTS);
		assert_int_equal(olddata_delete(&disk->ops, 8), RUSD_MEMBER_EXISTS);
		assert_int_equal(olddata_set_aside(&disk->ops, 8, 0xabc), RUSD_OK);
		assert_int_equal(olddata_delete(&disk->ops, 8), RUSD_OK);
		assert_non_null(sim_disk_inode(disk, "removed.data.0.old.abc"));
		sim_disk_destroy(disk);
	}
}

static bool
invite(Candidate *candidate, uint64_t history_id, uint64_t now_ns)
{
	const ProbeRequest request = {.token = candidate->report.token,
								  .name = probe_digest("a"),
								  .cluster_id = 1,
								  .history_id = history_id,
								  .member_id = candidate->report.member_id};

	return candidate_take_request(candidate, &request, now_ns);
}

static StartAction
sight(Candidate *candidate, Sighting seen, uint64_t now_ns)
{
	seen.error = "no answer";
	assert_true(candidate_must_probe(candidate, now_ns));
	candidate_take_sighting(candidate, &seen, now_ns);
	assert_false(candidate_must_probe(candidate, now_ns));
	return candidate_step(candidate, now_ns);
}

static void
run_round(Candidate *candidate, const ProbeReport *report, uint64_t now_ns)
{
	(void) sight(
		candidate,
		(Sighting){.outcome = report != NULL ? PROBE_ANSWERED : PROBE_REFUSED, .report = report},
		now_ns);
}

/* [membership-2] A member that has restarted between two probes may have had data meanwhile. */
static void
a_bootstrap_needs_two_equal_rounds(void **state)
{
	static DeclaredList list;
	static Candidate seed = {.list = &list, .report = {.member_id = 5, .name = "a"}};
	ProbeReport empty = {.member_id = 6, .name = "b"};
	const Sighting seen = {.outcome = PROBE_ANSWERED, .report = &empty};
	const uint64_t minute = UINT64_C(60000000000);
	char error[DECLARED_ERROR_BYTES];

	(void) state;
	assert_true(declared_parse("a=http://a:1,b=http://b:1", &list, error));
	candidate_begin(&seed, 0);
	assert_int_equal(sight(&seed, seen, minute), START_WAIT);
	empty.member_id++;
	assert_int_equal(sight(&seed, seen, 2 * minute), START_WAIT);
	assert_int_equal(sight(&seed, seen, 3 * minute), START_BOOTSTRAP);
}

/* [membership-9] Neither time nor a full backlog ends the wait, only a closed port or an order. */
static void
a_frozen_member_holds_back_the_founders(void **state)
{
	static DeclaredList list;
	static Candidate founder = {.list = &list, .report = {.name = "a"}, .facts.mode = MODE_NEW};
	const uint64_t hour = 3600 * NS_PER_S;
	char error[DECLARED_ERROR_BYTES];
	uint64_t now = 0;

	(void) state;
	assert_true(declared_parse("a=http://a:1,b=http://b:1", &list, error));
	candidate_begin(&founder, now);
#define AFTER(probe) sight(&founder, (Sighting){.outcome = PROBE_##probe}, now += hour)
	assert_int_equal(AFTER(UNREACHABLE), START_BOOTSTRAP);
	assert_int_equal(AFTER(STALLED), START_BLOCK);
	assert_int_equal(AFTER(UNREACHABLE), START_BLOCK);
	assert_int_equal(AFTER(REFUSED), START_BOOTSTRAP);
	founder.facts.is_ordered = true;
	assert_int_equal(AFTER(STALLED), START_BOOTSTRAP);
#undef AFTER
}

/* [membership-13] */
static void
only_its_source_ends_a_sign(void **state)
{
	static const ProbeReport empty,
		led = {.state = PROBE_MEMBER, .cluster_id = 1, .leader_id = 1, .last_term = 2},
		foreign = {
			.state = PROBE_MEMBER, .token = 9, .cluster_id = 1, .leader_id = 1, .last_term = 2};
	const Sighting endings[] = {
		{.outcome = PROBE_ANSWERED, .report = &empty},
		{.outcome = PROBE_ANSWERED, .report = &foreign, .standing = STANDING_ABSENT}};
	static DeclaredList list;
	static Candidate seed = {.list = &list, .report = {.member_id = 5, .name = "a"}};
	const uint64_t minute = UINT64_C(60000000000);
	char error[DECLARED_ERROR_BYTES];
	uint64_t now = 0;

	(void) state;
	assert_true(declared_parse("a=http://a:1", &list, error));
	candidate_begin(&seed, now);
	for (size_t i = 0; i < lengthof(endings); i++)
	{
		candidate_take_sign(&seed, "http://b:1", SIGN_CALLING, now += minute);
		assert_int_equal(sight(&seed, endings[i], now), START_REFUSE);
		for (ProbeOutcome outcome = 0; outcome <= PROBE_ANSWERED; outcome++)
			assert_int_equal(
				sight(&seed, (Sighting){.outcome = outcome, .report = &led}, now += minute),
				START_REFUSE);
		/* Its own cluster has removed it, as the first step of a replacement. */
		assert_int_equal(
			sight(
				&seed,
				(Sighting){.outcome = PROBE_ANSWERED, .report = &led, .standing = STANDING_ABSENT},
				now += minute),
			START_REFUSE);
		assert_non_null(strstr(seed.reason, "http://b:1"));
		assert_int_equal(sight(&seed, endings[i], now += minute), START_BOOTSTRAP);
	}
}

/* [membership-8] */
static void
a_candidate_joins_neither_of_two_histories(void **state)
{
	static const ProbeReport other = {.state = PROBE_MEMBER, .cluster_id = 1, .history_id = 20};
	static DeclaredList list;
	static Candidate candidate = {.list = &list, .report = {.member_id = 5, .name = "a"}};
	const uint64_t minute = UINT64_C(60000000000);
	char error[DECLARED_ERROR_BYTES];

	(void) state;
	assert_true(declared_parse("a=http://a:1,b=http://b:1", &list, error));
	candidate_begin(&candidate, 0);
	/* It has not looked yet; then a listed member has another history; then that one is stopped. */
	assert_false(invite(&candidate, 10, 0));
	run_round(&candidate, &other, minute);
	assert_false(invite(&candidate, 10, minute));
	assert_non_null(strstr(candidate.reason, "joins neither: b does not share"));
	run_round(&candidate, NULL, 2 * minute);
	assert_true(invite(&candidate, 10, 2 * minute));
	/* Two leaders call, until one of them stops. */
	assert_false(invite(&candidate, 20, 2 * minute));
	assert_false(invite(&candidate, 10, 2 * minute));
	assert_true(invite(&candidate, 10, 3 * minute));
}

/* [membership-12] */
static void
only_a_member_without_a_cluster_awaits_bootstrap(void **state)
{
	static const ProbeReport running = {.state = PROBE_MEMBER, .cluster_id = 1};
	static const ProbeReport with_sign = {.member_id = 5, .name = "a", .flags = PROBE_SAW_CLUSTER};
	static DeclaredList list;
	static Candidate seed = {.list = &list, .report = {.member_id = 5, .name = "a"}};
	static Candidate other = {.list = &list, .report = {.member_id = 6, .name = "b"}};
	const uint64_t minute = UINT64_C(60000000000);
	char error[DECLARED_ERROR_BYTES];

	(void) state;
	assert_true(declared_parse("a=http://a:1,b=http://b:1", &list, error));
	candidate_begin(&seed, 0);
	candidate_begin(&other, 0);
	run_round(&seed, NULL, minute);
	assert_false(candidate_awaits_bootstrap(&seed, 2 * minute));
	assert_false(candidate_awaits_bootstrap(&other, minute));
	run_round(&other, NULL, minute);
	assert_false(candidate_awaits_bootstrap(&other, minute));
	assert_true(candidate_awaits_bootstrap(&other, 2 * minute));
	other.facts.has_unnamed_sign = true;
	assert_false(candidate_awaits_bootstrap(&other, 2 * minute));
	other.facts.has_unnamed_sign = false;
	(void) sight(&other, (Sighting){.outcome = PROBE_REJECTED}, 2 * minute);
	assert_false(candidate_awaits_bootstrap(&other, 3 * minute));
	run_round(&other, NULL, 3 * minute);
	assert_true(candidate_awaits_bootstrap(&other, 4 * minute));
	/* The seed still has the wrong archive flags, and must be replaced too. */
	run_round(&other, &with_sign, 4 * minute);
	assert_true(candidate_awaits_bootstrap(&other, 5 * minute));
	/* A member with data is not forgotten when it stops. */
	run_round(&other, &running, 5 * minute);
	run_round(&other, NULL, 6 * minute);
	assert_false(candidate_awaits_bootstrap(&other, 7 * minute));
}

/*
 * One letter for each member.  A digit is a voter that stays, with that file digest.  The others are
 * t: terminating, -: silent, w: a witness, j: a joining learner.  The first `listed` are in the file.
 */
static const Census *
census_of(const char *members, uint32_t own, uint32_t listed)
{
	static Census census;

	census = (Census){.own_id = own + 1, .first_id = 1, .count = (uint32_t) strlen(members)};
	for (uint32_t i = 0; i < census.count; i++)
	{
		char letter = members[i];
		bool stays = letter >= '0' && letter <= '9';

		census.members[i] = (CensusMember){.id = i + 1,
										   .role = letter == 'w'   ? CENSUS_WITNESS
												   : letter == 'j' ? CENSUS_JOINING
																   : CENSUS_VOTER,
										   .presence = stays           ? PRESENCE_STAYING
													   : letter == 't' ? PRESENCE_STOPPING
																	   : PRESENCE_SILENT,
										   .file_digest = stays ? (uint64_t) (letter - '0') : 9,
										   .is_listed = i < listed};
	}
	return &census;
}

/* [membership-10] */
static void
a_file_is_declared_when_the_voters_agree(void **state)
{
	static const struct
	{
		const char *members;
		uint32_t own, listed;
		const char *objection;
	} cases[] = {
		{"111", 0, 3, NULL},
		{"112", 0, 3, "different file"},
		{"1tttt", 0, 1, NULL},
		{"1tt--", 0, 1, NULL},
		{"1tttt", 0, 2, NULL},           /* a listed member restarts at the same time */
		{"-11tt", 1, 3, NULL},           /* the first member is down */
		{"122", 0, 1, "different file"}, /* the members to be removed have seen a rollback */
		{"1--", 0, 3, "majority"},
		{"1-", 0, 2, "majority"},
		{"001", 2, 3, "majority"}, /* members without a file abstain */
		{"011", 2, 3, NULL},
		{"11wj", 0, 2, NULL},
		{"111", 2, 1, "only a voter"},
		{"111", 0, 0, "replace them all"},
	};

	(void) state;
	for (size_t i = 0; i < lengthof(cases); i++)
	{
		const char *objection =
			census_objects_to_file(census_of(cases[i].members, cases[i].own, cases[i].listed), 1);

		if (cases[i].objection == NULL
				? objection != NULL
				: objection == NULL || !strstr(objection, cases[i].objection))
			fail_msg("%s: %s", cases[i].members, objection != NULL ? objection : "no objection");
	}
}

/* [membership-11] */
static void
a_member_stops_unless_the_quorum_needs_it(void **state)
{
	static const struct
	{
		const char *members;
		uint32_t own;
		bool may_stop;
	} cases[] = {
		{"t", 0, true},     {"11t", 2, true},   {"1-t", 2, false},   {"t1-", 0, false},
		{"1tt", 1, false},  {"111tt", 4, true}, {"11ttt", 2, false}, {"1t", 1, false},
		{"ttt", 0, true},   {"ttt", 1, false},  {"-tt", 1, false},   {"1tw", 1, true},
		{"-tw", 1, false},  {"1jj", 1, false},  {"11j", 2, true},    {"111jj", 3, true},
		{"11tjj", 2, true}, {"1--", 3, true}, /* a read replica */
	};

	(void) state;
	for (size_t i = 0; i < lengthof(cases); i++)
		if (census_allows_stop(census_of(cases[i].members, cases[i].own, 0)) != cases[i].may_stop)
			fail_msg("%s: wrong decision for member %u", cases[i].members, cases[i].own);
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(a_list_has_one_form),
		cmocka_unit_test(an_accepted_list_reads_back),
		cmocka_unit_test(an_accepted_probe_reads_back),
		cmocka_unit_test(files_are_set_aside_all_or_none),
		cmocka_unit_test(a_full_disk_keeps_only_the_marker),
		cmocka_unit_test(a_disk_without_a_size_is_not_full),
		cmocka_unit_test(data_of_another_history_are_kept),
		cmocka_unit_test(a_bootstrap_needs_two_equal_rounds),
		cmocka_unit_test(a_frozen_member_holds_back_the_founders),
		cmocka_unit_test(only_its_source_ends_a_sign),
		cmocka_unit_test(a_candidate_joins_neither_of_two_histories),
		cmocka_unit_test(only_a_member_without_a_cluster_awaits_bootstrap),
		cmocka_unit_test(a_file_is_declared_when_the_voters_agree),
		cmocka_unit_test(a_member_stops_unless_the_quorum_needs_it),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
