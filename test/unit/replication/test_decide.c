/*
 * test_decide.c
 *	  start_decide() on all combinations of the facts that each mode uses, for up to three members.
 *
 * Safety: an irreversible action obeys doc/reference/fault-model.md.  Progress: an operator who follows the
 * advice, or waits if there is none, ends each state, and reaches a start.
 *
 * test/unit/replication/test_decide.c
 */
#include "rusd.h"

#include "base/utils/advice.h"
#include "replication/membership/decide.h"

#include "../fixtures/cmocka_all.h"

#define MEMBERS 3
#define STEPS_MAX 16

static const char *const advice[] = {
#define START_SECTION(title)
#define START_REASON(symbol, row, action, condition, message, text) text,
#include "replication/membership/reasonlist.h"
};

static bool is_reached[REASON_COUNT];
static bool advises_bootstrap[REASON_COUNT];

/* An odometer over all sequences of pick(). */
static int digits[32], limits[32], depth;

static int
pick(int count)
{
	limits[depth] = count;
	return digits[depth++];
}

static bool
next_combination(void)
{
	int at = depth - 1;

	for (depth = 0; at >= 0 && ++digits[at] == limits[at]; at--)
		digits[at] = 0;
	return at >= 0;
}

static void
violation(const char *rule)
{
	for (int i = 0; i < depth; i++)
		print_error("%d ", digits[i]);
	fail_msg("these picks violate %s", rule);
}

#define REQUIRE(rule) ((rule) ? (void) 0 : violation(#rule))

/* Members end at (1, 1) at most, so the archive can be ahead by its term or its index alone. */
static void
pick_archive_end(StartFacts *f)
{
	static const LogPosition ends[] = {{0, 0}, {1, 1}, {2, 0}, {0, 2}};

	f->archived = ends[pick(lengthof(ends))];
}

static bool
covers_archive(const StartFacts *f, const PeerFacts *peer)
{
	return f->archived.term <= term_untagged(peer->last_term) &&
		   f->archived.index <= peer->last_index;
}

static void
pick_empty_member(StartFacts *f)
{
	bool is_auto = f->mode == MODE_AUTO;

	f->forbids = pick(2);
	f->restores = is_auto && pick(2);
	f->has_target = f->restores && pick(2);
	f->has_recovery_target = f->has_target && pick(2);
	f->is_removed = is_auto && pick(2);
	f->is_seed = !f->is_removed && pick(2);
	f->has_unnamed_sign = pick(2);
	f->archive = pick(f->is_seed && f->restores ? ARCHIVE_RESTORABLE + 1 : ARCHIVE_OWNED + 1);
	/* Other members do not watch the owner. */
	if (f->archive == ARCHIVE_OWNED && !(f->is_seed && f->restores))
		f->archive = ARCHIVE_RESTORABLE;
	f->call = is_auto ? pick(LEADER_INVITES + 1) : LEADER_SILENT;
	f->has_snapshot = f->call == LEADER_SILENT && pick(2); /* a called member can only join */
	/* The local signs are independent of the peers, so two members are enough. */
	f->has_data_nearby = f->call == LEADER_SILENT && f->listed < MEMBERS && pick(2);
	f->expects_etcd = f->call == LEADER_SILENT && f->listed < MEMBERS && pick(2);
	f->expects_survivor = f->call == LEADER_SILENT && f->listed < MEMBERS && pick(2);
	f->has_rival = is_auto && pick(2);
	f->has_round = pick(2);
	f->is_confirmed = f->has_round && pick(2);
	f->count = MEMBERS;
	f->peers[0].state = PEER_SELF;
	for (int i = 1; i < f->count; i++)
	{
		int state = i < f->listed ? pick(PEER_STATE_COUNT - 1) : 0;

		f->peers[i].state = state + (state >= PEER_SELF);
		f->peers[i].sign = is_auto && i < f->listed ? SIGN_NONE : pick(SIGN_CALLING + 1);
		f->peers[i].last_term = term_tagged(1, 7);
		f->peers[i].last_index = 1;
	}
	if (f->archive >= ARCHIVE_FAULTY && start_newest(f) != START_NO_PEER)
		pick_archive_end(f);
}

static void
pick_survivor(StartFacts *f)
{
	static const PeerState states[] = {PEER_SURVIVOR,    PEER_LED,     PEER_EMPTY,   PEER_CLOSED,
									   PEER_UNREACHABLE, PEER_STALLED, PEER_REJECTED};

	f->is_removed = pick(2);
	f->lacks_store = pick(2);
	f->lacks_entries = pick(2);
	f->has_stale_flag = f->mode == MODE_FORCE_LOCAL && pick(2);
	f->is_only_voter = pick(2);
	f->archive = pick(2) ? ARCHIVE_FAULTY : ARCHIVE_EMPTY;
	f->has_majority = pick(2);
	f->is_overdue = pick(2);
	pick_archive_end(f);
	f->own = pick(f->listed);
	for (int i = 0; i < f->listed; i++)
	{
		f->peers[i].state = states[pick(i == f->own ? 2 : lengthof(states))];
		f->peers[i].id = (i + 1) % MEMBERS;
		f->peers[i].last_term = pick(2) ? term_tagged(1, 7) : 0;
		f->peers[i].last_index = pick(2);
	}
}

static void
pick_joining_member(StartFacts *f)
{
	for (int i = 1; i < f->listed; i++)
		f->peers[i].state = pick(PEER_STATE_COUNT);
}

static int
count_between(const StartFacts *f, PeerState first, PeerState last)
{
	int count = 0;

	for (int i = 0; i < f->listed; i++)
		count += f->peers[i].state >= first && f->peers[i].state <= last;
	return count;
}

#define COUNT(first, last) count_between(f, PEER_##first, PEER_##last)

static void
check_new_history(const StartFacts *f, StartDecision d)
{
	bool has_sign = f->has_unnamed_sign || f->peers[1].sign != SIGN_NONE ||
					f->peers[2].sign != SIGN_NONE || COUNT(HAS_SIGN, HAS_SIGN) > 0 ||
					f->has_data_nearby || f->expects_survivor;

	REQUIRE(f->has_round && !f->is_removed && COUNT(KNOWS, KNOWS) + COUNT(ETCD, ETCD) == 0);
	REQUIRE(!f->has_snapshot || d.action == START_RESTORE);
	if (d.reason == REASON_LATE_FOUNDER)
	{
		REQUIRE(f->mode == MODE_NEW && COUNT(HALF_JOINED, LED) == 0);
		REQUIRE(COUNT(EXPECTS, EXPECTS) > 0 || (!f->forbids && f->peers[1].sign == SIGN_CALLING &&
												f->peers[f->listed - 1].sign == SIGN_CALLING));
		return;
	}
	if (f->mode == MODE_AUTO)
	{
		REQUIRE(f->is_seed && f->is_confirmed && f->call == LEADER_SILENT);
		REQUIRE(COUNT(SELF, HAS_SIGN) == f->listed && COUNT(UNDECIDED, UNDECIDED) == 0);
	}
	if (d.action == START_RESTORE)
	{
		REQUIRE(f->restores && f->archive == ARCHIVE_RESTORABLE && !has_sign);
		return;
	}
	REQUIRE(!f->forbids && !f->has_target);
	REQUIRE(f->mode == MODE_NEW || COUNT(NEEDS_RESTORE, NEEDS_RESTORE) == 0);
	if (f->is_ordered)
		return;
	REQUIRE(!f->expects_etcd);
	REQUIRE(!has_sign && f->archive == ARCHIVE_EMPTY && COUNT(HALF_JOINED, KNOWS) == 0);
	REQUIRE(f->mode == MODE_NEW || COUNT(SELF, EMPTY) == f->listed);
	REQUIRE(COUNT(REJECTED, REJECTED) == 0 || f->is_confirmed);
	REQUIRE(COUNT(STALLED, STALLED) == 0);
}

static void
check_force(StartFacts *f)
{
	const PeerFacts *own = &f->peers[f->own];

	REQUIRE(!f->lacks_store && !f->lacks_entries && !f->has_stale_flag && !f->is_removed);
	if (f->mode == MODE_FORCE_LOCAL)
		return;
	REQUIRE(f->mode == MODE_FORCE && f->is_ordered && !f->has_majority);
	REQUIRE((f->archive == ARCHIVE_FAULTY) == (start_decide(f).reason == REASON_FORCE_UNCOMPARED));
	REQUIRE(COUNT(STALLED, REJECTED) + COUNT(LED, LED) == 0);
	REQUIRE(f->is_overdue || COUNT(CLOSED, UNREACHABLE) == 0);
	REQUIRE(covers_archive(f, own));
	for (f->own = 0; f->own < f->listed; f->own++)
	{
		const PeerFacts *other = &f->peers[f->own];

		if (other == own || other->state != PEER_SURVIVOR)
			continue;
		REQUIRE(2 * other->last_term + other->last_index <= 2 * own->last_term + own->last_index);
		REQUIRE(start_decide(f).action == START_REFUSE);
	}
}

/* Returns false if the reason is not one of forcing. */
static bool
follow_force_advice(StartFacts *f, StartDecision d)
{
	if (d.reason == REASON_FORCE_EXPIRED)
		f->is_ordered = true;
	else if (d.reason == REASON_FORCE_STALE_FLAG)
	{
		f->has_stale_flag = false;
		f->mode = MODE_FORCE;
	}
	else if (d.reason == REASON_FORCE_NO_STORE || d.reason == REASON_FORCE_REPAIRING)
		f->lacks_store = f->lacks_entries = false;
	else if (d.reason == REASON_FORCE_PROBING)
		f->is_overdue = true;
	else if (d.reason == REASON_FORCE_STALLED || d.reason == REASON_FORCE_REJECTED)
		f->peers[d.peer].state = PEER_CLOSED;
	else if (d.reason == REASON_FORCE_BEHIND || d.reason == REASON_FORCE_TIE ||
			 d.reason == REASON_NO_LEADER || d.reason == REASON_NOT_COMPARED)
	{
		/* Forcing would cancel a recovery. */
		REQUIRE(!f->has_recovery_target);
		/* The named member must accept the command. */
		f->mode = MODE_FORCE;
		f->own = d.peer;
		f->is_ordered = f->is_overdue = true;
		f->is_removed = false;
		REQUIRE(start_decide(f).action == START_FORCE);
	}
	else if (d.reason == REASON_TARGET_BLOCKED)
		f->peers[d.peer].state = PEER_EMPTY;
	else if (d.reason == REASON_FORCE_ARCHIVE || d.reason == REASON_ARCHIVE_NEWEST)
	{
		REQUIRE(!covers_archive(f, &f->peers[start_newest(f)]));
		*f = (StartFacts){.restores = true, .archive = ARCHIVE_RESTORABLE};
	}
	else
		return false;
	return true;
}

/* What time alone brings. */
static void
let_time_pass(StartFacts *f, StartDecision d)
{
	f->has_round = f->is_confirmed = true;
	f->is_seed |= d.reason == REASON_WILL_BOOTSTRAP || d.reason == REASON_WILL_RESTORE;
	if (f->archive == ARCHIVE_UNREAD || d.reason == REASON_OWNER_UNKNOWN)
		f->archive = ARCHIVE_RESTORABLE;
	if (f->call == LEADER_CALLS)
		f->call = LEADER_INVITES;
	if (d.peer != START_NO_PEER && f->peers[d.peer].state == PEER_UNDECIDED)
		f->peers[d.peer].state = PEER_EMPTY;
}

static void
follow_advice(StartFacts *f, StartDecision d)
{
	if (advises_bootstrap[d.reason])
	{
		REQUIRE(!f->restores || f->archive == ARCHIVE_OCCUPIED);
		f->is_ordered = true;
	}
	else if (d.reason == REASON_TWO_HISTORIES)
		f->has_rival = false;
	else if (f->call != LEADER_SILENT || d.reason == REASON_NOT_CALLED)
		f->call = LEADER_CALLS;
	else if (d.reason == REASON_NOT_REPLACED || d.reason == REASON_RAN_BEFORE)
		f->peers[d.peer].state = PEER_EXPECTS;
	else if (d.reason == REASON_OTHER_MEMBERS || d.reason == REASON_NO_CLUSTER)
		f->peers[0].state = PEER_EXPECTS;
	else if (d.reason == REASON_SNAP_DB)
		f->has_snapshot = false;
	else if (d.reason == REASON_NEARBY_BEFORE_RESTORE)
		f->has_data_nearby = false;
	else if (d.reason == REASON_NOTHING_TO_TAKE_OVER)
		f->expects_etcd = false;
	else if (d.reason == REASON_NOTHING_TO_FORCE_BEFORE_RESTORE)
		f->expects_survivor = false;
	else if (d.reason == REASON_REMOVED)
		f->is_removed = false;
	else if (d.reason == REASON_FORBIDDEN)
		f->forbids = false;
	else if (d.reason == REASON_ARCHIVE_FAULT || d.reason == REASON_NO_BACKUP)
		f->archive = ARCHIVE_RESTORABLE;
	else if (d.reason == REASON_OWNER_ALIVE)
		f->archive = ARCHIVE_WATCHED;
	else if (d.reason == REASON_SIGN_BEFORE_RESTORE)
	{
		/* A source that still has its data would renew the sign. */
		REQUIRE(strstr(advice[d.reason], "set-aside") != NULL);
		f->has_unnamed_sign = false;
		f->peers[1].sign = f->peers[2].sign = SIGN_NONE;
	}
	else
	{
		/* The named member is started, gets the right flags, or has its data set aside. */
		REQUIRE(d.peer > 0);
		f->peers[d.peer] = (PeerFacts){.state = PEER_EMPTY};
	}
}

static void
check_combination(StartFacts *f)
{
	StartDecision d = start_decide(f), before;

	is_reached[d.reason] = true;
	REQUIRE(d.reason != REASON_REJECTED || !f->is_confirmed);
	for (int steps = 0; d.action <= START_REFUSE; steps++)
	{
		REQUIRE((d.action == START_WAIT) == (*advice[d.reason] == '\0'));
		/* The cluster needs no forcing, or not here. */
		if (d.reason == REASON_FORCE_HAS_LEADER || d.reason == REASON_FORCE_MAJORITY ||
			d.reason == REASON_FORCE_REMOVED || d.reason == REASON_FORCE_NO_MEMBER)
			return;
		if (!follow_force_advice(f, d))
			(d.action == START_WAIT ? let_time_pass : follow_advice)(f, d);
		before = d;
		d = start_decide(f);
		REQUIRE(steps < STEPS_MAX && (d.reason != before.reason || d.peer != before.peer));
	}
	if (d.action == START_FORCE)
		check_force(f);
	else if (d.action == START_RUN)
		REQUIRE(f->is_only_voter && !f->lacks_store);
	else if (f->mode == MODE_EXISTING)
		REQUIRE(d.action == START_JOIN && f->peers[d.peer].state == PEER_EXPECTS);
	else if (d.action != START_JOIN)
		check_new_history(f, d);
	else
		REQUIRE(f->has_round && !f->has_rival &&
				(f->call == LEADER_INVITES ||
				 (f->call == LEADER_SILENT && COUNT(EXPECTS, EXPECTS) > 0 &&
				  COUNT(KNOWS, KNOWS) == 0)));
}

static void
all_decisions_are_safe_and_lead_to_a_start(void **state)
{
	static StartFacts f;
	uint64_t count = 0;

	(void) state;
	for (int i = 0; i < REASON_COUNT; i++)
		advises_bootstrap[i] = strstr(advice[i], "<bootstrap>") != NULL;
	do
	{
		memset(&f, 0, offsetof(StartFacts, peers) + MEMBERS * sizeof(PeerFacts));
		f.mode = pick(MODE_FORCE + 1);
		f.listed = 1 + pick(MEMBERS);
		f.is_ordered = pick(2);
		if (f.mode == MODE_EXISTING)
			pick_joining_member(&f);
		else
			(f.mode >= MODE_FORCE_LOCAL ? pick_survivor : pick_empty_member)(&f);
		check_combination(&f);
		count++;
	} while (next_combination());
	print_message("# %" PRIu64 " combinations\n", count);
	for (int i = 0; i < REASON_TAKEOVER_WORKING; i++)
		if (!is_reached[i])
			fail_msg("reason %d is never given", i);
}

/* Each command is in backquotes and clears a variable that would conflict.  No placeholder is left. */
static void
assert_has_advice(const char *text, const char *pattern)
{
	const char *last = strrchr(pattern, '>');

	assert_non_null(strstr(text, last != NULL ? last + 1 : pattern));
	assert_null(strstr(text, "`<"));
	for (const char *at = text; (at = strstr(at, "rusdctl ")) != NULL; at++)
	{
		const char *endpoints = strstr(at, "--endpoints");
		const char *lead =
			endpoints != NULL && endpoints < strchr(at, '`') ? "`ETCDCTL_ENDPOINTS= " : "`";

		assert_memory_equal(at - strlen(lead), lead, strlen(lead));
	}
}

static void
messages_keep_their_advice_and_row(void **state)
{
	char text[START_TEXT_BYTES], name[2 * START_TEXT_BYTES] = "";

	(void) state;
	memset(name, 'x', sizeof(name) - 1);
	for (StartReason reason = 0; reason < REASON_COUNT; reason++)
	{
		start_explain(reason, "<member>", "<seed>", "<detail>", text);
		assert_has_advice(text, advice[reason]);
		assert_null(strstr(text, "delete"));
		start_explain(reason, name, name, name, text);
		assert_non_null(strstr(text, " (doc/reference/starting.md#"));
		assert_int_equal(text[strlen(text) - 1], ')');
	}
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(all_decisions_are_safe_and_lead_to_a_start),
		cmocka_unit_test(messages_keep_their_advice_and_row),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
