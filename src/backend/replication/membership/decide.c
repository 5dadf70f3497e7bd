/*
 * decide.c
 *	  Maps the facts about a member to an action and a reason.  The first rule that applies wins.
 *
 * src/backend/replication/membership/decide.c
 */
#include "rusd.h"

#include "base/utils/advice.h"
#include "replication/membership/decide.h"

static const struct
{
	const char *row;
	StartAction action;
	const char *message;
	const char *advice;
} start_reasons[] = {
#define START_SECTION(title)
#define START_REASON(symbol, row, action, condition, message, advice)                              \
	{row, START_##action, message, advice},
#include "replication/membership/reasonlist.h"
};

/* Sets of peer states. */
#define IS(state) (1u << PEER_##state)
#define ABSENT (IS(CLOSED) | IS(UNREACHABLE))
#define PRESENT (IS(STALLED) | IS(REJECTED))

#define DECISION(reason, peer)                                                                     \
	((StartDecision){start_reasons[REASON_##reason].action, REASON_##reason, peer})
/* Each rule returns from the function if it applies.  A PEER_RULE applies if there is such a peer. */
#define RULE(applies, reason)                                                                      \
	do                                                                                             \
	{                                                                                              \
		if (applies)                                                                               \
			return DECISION(reason, START_NO_PEER);                                                \
	} while (0)
#define PEER_RULE(peer, reason)                                                                    \
	do                                                                                             \
	{                                                                                              \
		if ((peer) != START_NO_PEER)                                                               \
			return DECISION(reason, peer);                                                         \
	} while (0)

static int
listed_in(const StartFacts *f, uint32_t states)
{
	for (int i = 0; i < f->listed; i++)
		if ((states >> f->peers[i].state & 1) != 0)
			return i;
	return START_NO_PEER;
}

static int
sign_among(const StartFacts *f, int first, int end, PeerSign least)
{
	for (int i = first; i < end; i++)
		if (f->peers[i].sign >= least)
			return i;
	return START_NO_PEER;
}

static bool
log_is_newer(const PeerFacts *a, const PeerFacts *b)
{
	return logpos_compare((LogPosition){a->last_term, a->last_index},
						  (LogPosition){b->last_term, b->last_index}) > 0;
}

static bool
archive_is_ahead(const StartFacts *f, const PeerFacts *peer)
{
	LogPosition last = {term_untagged(peer->last_term), peer->last_index};

	return logpos_lacks(last, f->archived);
}

/* The order is total, so only one member acts if all are forced at once. */
int
start_newest(const StartFacts *f)
{
	int best = listed_in(f, IS(SURVIVOR));

	for (int i = best + 1; best != START_NO_PEER && i < f->listed; i++)
		if (f->peers[i].state == PEER_SURVIVOR && !log_is_newer(&f->peers[best], &f->peers[i]) &&
			(log_is_newer(&f->peers[i], &f->peers[best]) || f->peers[i].id < f->peers[best].id))
			best = i;
	return best;
}

/* "rusdctl bootstrap" overrides signs, but not settings. */
static bool
overrides_signs(const StartFacts *f)
{
	return f->is_ordered && !f->forbids && !f->has_target;
}

/* [membership-9] What this member would do if all listed members were empty. */
static StartDecision
decide_alone(const StartFacts *f)
{
	int source = sign_among(f, f->listed, f->count, SIGN_STORED);

	RULE(f->is_removed, REMOVED);
	/* [archive-9] */
	RULE(f->has_snapshot && (!f->restores || overrides_signs(f)), SNAP_DB);
	RULE(overrides_signs(f), BOOTSTRAP);
	RULE(f->forbids && !f->restores, FORBIDDEN);
	RULE(f->has_data_nearby && f->restores, NEARBY_BEFORE_RESTORE);
	RULE(f->has_data_nearby, NEARBY);
	if (source != START_NO_PEER || f->has_unnamed_sign)
	{
		if (f->restores)
			return DECISION(SIGN_BEFORE_RESTORE, source);
		PEER_RULE(sign_among(f, f->listed, f->count, SIGN_SEEN), UNLISTED);
		return DECISION(REMEMBERED, source);
	}
	RULE(f->expects_survivor && f->restores, NOTHING_TO_FORCE_BEFORE_RESTORE);
	RULE(f->expects_survivor, NOTHING_TO_FORCE);
	RULE(f->archive == ARCHIVE_UNREAD, READING);
	RULE(f->archive == ARCHIVE_FAULTY, ARCHIVE_FAULT);
	RULE(f->archive == ARCHIVE_OWNED, OWNER_ALIVE);
	RULE(f->archive >= ARCHIVE_WATCHED && f->restores, RESTORE);
	RULE(f->has_target, NO_BACKUP);
	RULE(f->forbids, FORBIDDEN);
	RULE(f->archive != ARCHIVE_EMPTY, ARCHIVE_IN_USE);
	RULE(f->has_snapshot, SNAP_DB);
	/* The flag may stay set after a takeover, so it must not prevent a restore. */
	RULE(f->expects_etcd, NOTHING_TO_TAKE_OVER);
	return DECISION(BOOTSTRAP, START_NO_PEER);
}

uint64_t
start_report_flags(const StartFacts *f)
{
	StartAction action = decide_alone(f).action;

	return (f->forbids || f->has_target ? PROBE_FORBIDS : 0) |
		   (action != START_BOOTSTRAP ? PROBE_SAW_CLUSTER : 0) |
		   (action == START_RESTORE ? PROBE_AWAITS_RESTORE : 0) |
		   (action == START_WAIT ? PROBE_UNDECIDED : 0);
}

static StartDecision
decide_among_empty(const StartFacts *f)
{
	StartDecision own = decide_alone(f);
	bool restores = own.action == START_RESTORE;

	PEER_RULE(listed_in(f, IS(OTHER_TARGET)), TARGETS_DIFFER);
	/* Of two members that have each seen a sign, neither must only point to the other. */
	if (!restores && own.action != START_BOOTSTRAP)
		return own;
	PEER_RULE(listed_in(f, IS(FORBIDS)), PEER_FORBIDS);
	if (f->is_seed && !restores)
		PEER_RULE(listed_in(f, IS(NEEDS_RESTORE) | (overrides_signs(f) ? 0 : IS(AWAITS_RESTORE))),
				  ARCHIVES_DIFFER);
	if (!f->is_seed || !overrides_signs(f))
		PEER_RULE(listed_in(f, IS(HAS_SIGN)), PEER_SIGN);
	PEER_RULE(listed_in(f, IS(UNDECIDED)), LOOKING);
	RULE(restores && f->archive == ARCHIVE_WATCHED, OWNER_UNKNOWN);
	if (f->is_seed && f->is_confirmed)
		return own;
	RULE(restores, WILL_RESTORE);
	return DECISION(WILL_BOOTSTRAP, START_NO_PEER);
}

static StartDecision
decide_auto(const StartFacts *f)
{
	int newest = start_newest(f);

	/* [membership-5] [membership-8] */
	RULE(f->call == LEADER_OTHER_NAME, OTHER_NAME);
	RULE(f->call == LEADER_OTHER_TOKEN, OTHER_TOKEN);
	RULE(f->call == LEADER_OTHER_HISTORY, OTHER_HISTORY);
	RULE(f->has_rival, TWO_HISTORIES);
	RULE(!f->has_round, LOOKING);
	RULE(f->call == LEADER_INVITES, INVITED);
	RULE(f->call == LEADER_CALLS, BEING_ADDED);
	/* [membership-1] */
	PEER_RULE(listed_in(f, IS(KNOWS)), NOT_REPLACED);
	PEER_RULE(listed_in(f, IS(EXPECTS)), ADDED);
	PEER_RULE(listed_in(f, IS(LED)), NOT_CALLED);
	if (newest != START_NO_PEER)
	{
		/* The advice is to force only where decide_force() would agree. */
		PEER_RULE(listed_in(f, PRESENT), SILENT);
		if (f->archive == ARCHIVE_UNREAD)
			return DECISION(COMPARING, newest);
		if (archive_is_ahead(f, &f->peers[newest]))
			return DECISION(ARCHIVE_NEWEST, newest);
		/* Forcing would cancel the recovery. */
		if (f->has_recovery_target)
			return DECISION(TARGET_BLOCKED, newest);
		return f->archive == ARCHIVE_FAULTY ? DECISION(NOT_COMPARED, newest)
											: DECISION(NO_LEADER, newest);
	}
	PEER_RULE(listed_in(f, IS(ETCD)), PEER_ETCD);
	PEER_RULE(listed_in(f, IS(REMOVED)), PEER_REMOVED);
	PEER_RULE(listed_in(f, IS(FOREIGN) | IS(MISMATCH)), MISMATCH);
	PEER_RULE(listed_in(f, IS(NOT_AUTO)), MIXED_MODES);
	/* [membership-2] Silence proves nothing: that member may have the only copy of the data. */
	PEER_RULE(listed_in(f, ABSENT | PRESENT), SILENT);
	PEER_RULE(listed_in(f, IS(HALF_JOINED)), HALF_JOINED);
	return decide_among_empty(f);
}

static StartDecision
decide_new(const StartFacts *f)
{
	const uint32_t data = IS(HALF_JOINED) | IS(REMOVED) | IS(SURVIVOR) | IS(LED);
	StartDecision own = decide_alone(f);
	int callers = 0;

	/* A call does not prove that a cluster expects this member: the caller may have been removed. */
	for (int i = 0; i < f->listed && !f->forbids; i++)
		callers += f->peers[i].sign == SIGN_CALLING;
	RULE(f->has_snapshot, SNAP_DB);
	RULE(!f->has_round, LOOKING);
	PEER_RULE(listed_in(f, IS(KNOWS)), RAN_BEFORE);
	PEER_RULE(listed_in(f, IS(ETCD)), PEER_ETCD);
	/* The callers refuse a member that has run before, and the rest cannot form a quorum. */
	if (listed_in(f, data | IS(FOREIGN) | IS(HAS_SIGN)) == START_NO_PEER)
		RULE(listed_in(f, IS(EXPECTS)) != START_NO_PEER || 2 * callers >= f->listed, LATE_FOUNDER);
	if (f->forbids || overrides_signs(f))
		return own;
	PEER_RULE(listed_in(f, data), PEER_HAS_DATA);
	PEER_RULE(listed_in(f, IS(FOREIGN)), REINSTALL);
	PEER_RULE(listed_in(f, IS(HAS_SIGN)), PEER_SIGN);
	PEER_RULE(sign_among(f, 0, f->listed, SIGN_SEEN), SOURCE_SILENT);
	PEER_RULE(listed_in(f, IS(STALLED)), STALLED);
	if (!f->is_confirmed)
	{
		/* A survivor rejects a new machine until DNS has the address for its certificate. */
		PEER_RULE(listed_in(f, IS(REJECTED)), REJECTED);
		PEER_RULE(sign_among(f, 0, f->listed, SIGN_STORED), LOOKING);
	}
	PEER_RULE(sign_among(f, 0, f->listed, SIGN_STORED), REMEMBERED);
	return own;
}

static StartDecision
decide_existing(const StartFacts *f)
{
	/* One is enough, because a member that lags may not know of "member add" yet. */
	PEER_RULE(listed_in(f, IS(EXPECTS)), ADDED);
	/* It must not vote again, because it has lost entries that it had acknowledged. */
	PEER_RULE(listed_in(f, IS(KNOWS)), RAN_BEFORE);
	PEER_RULE(listed_in(f, IS(ETCD)), PEER_ETCD);
	PEER_RULE(listed_in(f, IS(FOREIGN)), OTHER_MEMBERS);
	return DECISION(NO_CLUSTER, START_NO_PEER);
}

static StartDecision
decide_force(const StartFacts *f)
{
	int newest = start_newest(f);

	RULE(f->has_stale_flag, FORCE_STALE_FLAG);
	RULE(f->lacks_store, FORCE_NO_STORE);
	RULE(f->lacks_entries, FORCE_REPAIRING);
	RULE(f->mode == MODE_FORCE_LOCAL && f->is_removed, FORCE_NO_MEMBER);
	RULE(f->mode == MODE_FORCE_LOCAL, FORCE);
	RULE(f->is_only_voter, FORCE_NEEDLESS);
	RULE(!f->is_ordered, FORCE_EXPIRED);
	RULE(f->is_removed, FORCE_REMOVED);
	PEER_RULE(listed_in(f, IS(LED)), FORCE_HAS_LEADER);
	/* Such a member may be serving, or have the newest Raft log. */
	PEER_RULE(listed_in(f, IS(STALLED)), FORCE_STALLED);
	PEER_RULE(listed_in(f, IS(REJECTED)), FORCE_REJECTED);
	RULE(f->has_majority, FORCE_MAJORITY);
	Check(newest != START_NO_PEER);
	RULE(archive_is_ahead(f, &f->peers[newest]), FORCE_ARCHIVE);
	if (newest != f->own)
		return log_is_newer(&f->peers[newest], &f->peers[f->own]) ? DECISION(FORCE_BEHIND, newest)
																  : DECISION(FORCE_TIE, newest);
	if (!f->is_overdue)
		PEER_RULE(listed_in(f, ABSENT), FORCE_PROBING);
	/* The archive may be lost with the other members, and forcing does not change it. */
	RULE(f->archive == ARCHIVE_FAULTY, FORCE_UNCOMPARED);
	return DECISION(FORCE, START_NO_PEER);
}

StartDecision
start_decide(const StartFacts *f)
{
	if (f->mode == MODE_FORCE || f->mode == MODE_FORCE_LOCAL)
		return decide_force(f);
	if (f->mode == MODE_EXISTING)
		return decide_existing(f);
	return f->mode == MODE_NEW ? decide_new(f) : decide_auto(f);
}

/* Returns the value of a placeholder of reasonlist.h. */
static const char *
start_placeholder(char buffer[ADVICE_BYTES], const char *at, const char *member, const char *seed,
				  const char *detail)
{
#define IS_NAMED(name) (strncmp(at, name, strlen(name)) == 0)
	if (IS_NAMED("<member>"))
		return member;
	if (IS_NAMED("<detail>"))
		return detail;
	if (IS_NAMED("<seed>"))
		return seed != NULL ? seed : "each member that refuses";
	if (IS_NAMED("<bootstrap>"))
		return seed == NULL || advice_is_own_name(seed) ? advice_offline(buffer, "bootstrap")
														: "rusdctl bootstrap --data-dir=DATA_DIR";
	if (IS_NAMED("<set-aside>"))
		return advice_offline(buffer, "set-aside");
	if (IS_NAMED("<force-new-cluster>"))
		return advice_offline(buffer, "force-new-cluster");
	if (IS_NAMED("<salvage>"))
		return advice_offline(buffer, "salvage NEW_FILE");
	if (IS_NAMED("<save>"))
		return advice_offline(buffer, "snapshot save NEW_FILE");
	if (IS_NAMED("<member add>"))
		return advice_add_self(buffer);
	if (IS_NAMED("<restore archive>"))
		return advice_restore(buffer, NULL);
	Check(IS_NAMED("<restore snapshot>"));
	return advice_restore(buffer, "SNAPSHOT");
#undef IS_NAMED
}

void
start_explain(StartReason reason, const char *member, const char *seed, const char *detail,
			  char text[START_TEXT_BYTES])
{
	const size_t limit = START_TEXT_BYTES - 64; /* the row always fits */
	const char *advice = start_reasons[reason].advice;
	char pattern[START_TEXT_BYTES], buffer[ADVICE_BYTES];
	size_t used = 0;

	(void) snprintf(pattern, sizeof(pattern), "%s%s%s", start_reasons[reason].message,
					*advice != '\0' ? ": " : "", advice);
	for (const char *at = pattern; *at != '\0' && used < limit; at++)
	{
		const char *value;

		if (*at != '<')
		{
			text[used++] = *at;
			continue;
		}
		value = start_placeholder(buffer, at, member, seed, detail);
		/* Half a command could name another directory. */
		if (value == buffer && strlen(value) >= limit - used)
			break;
		(void) snprintf(text + used, limit - used, "%s", value);
		used += strlen(text + used);
		at += strcspn(at, ">");
	}
	(void) snprintf(text + used, START_TEXT_BYTES - used, " (doc/reference/starting.md#%s)",
					start_reasons[reason].row);
}
