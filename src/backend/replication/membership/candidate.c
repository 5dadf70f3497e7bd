/*
 * candidate.c
 *	  Decides whether an empty or removed member waits, joins a cluster or bootstraps one.
 *
 * Every such member probes the others in rounds, to tell the operator why it waits.  Only the seed
 * bootstraps.  Two rounds with the same candidate ids are a double collect, as in atomic
 * snapshots: all members were empty at one instant between the rounds.  The rounds also show
 * whether two histories run at the listed addresses, in which case this member joins neither.
 *
 * src/backend/replication/membership/candidate.c
 */
#include "rusd.h"

#include "base/port/fault.h"
#include "base/utils/advice.h"
#include "replication/membership/candidate.h"

#define SECOND_NS UINT64_C(1000000000)
#define SEED_ROUND_NS (SECOND_NS / 4)
#define OTHER_ROUND_NS (2 * SECOND_NS)

/* A leader repeats its probe well within this time, even if other members are slow to respond. */
static uint64_t
leader_silence_ns(void)
{
	return 5 * (uint64_t) probe_timeout_ms() * (SECOND_NS / 1000);
}

bool
candidate_is_seed(const Candidate *c)
{
	return c->report.state == PROBE_EMPTY && strcmp(c->list->members[0].name, c->report.name) == 0;
}

void
candidate_begin(Candidate *c, uint64_t now_ns)
{
	/* The list may be left over from before the cluster grew: the other members get time to call. */
	c->bootstrap_ns = now_ns + probe_call_interval_ns();
	(void) snprintf(c->reason, sizeof(c->reason), "looking for the members of --initial-cluster");
}

/* ---- two histories ---- */

/* [membership-8] Returns true and sets the reason if a history other than this one is in reach. */
static bool
has_rival(Candidate *c, ProbeHistory history, uint64_t now_ns)
{
	const char *rival = NULL;

	for (size_t i = 0; i < lengthof(c->callers); i++)
		if (now_ns < c->callers[i].until_ns &&
			probe_histories_differ(c->callers[i].history, history))
			rival = "a leader that has contacted this member";
	for (uint32_t i = 0; i < c->list->count; i++)
		if (probe_histories_differ(c->running[i], history))
			rival = c->list->members[i].name;
	if (rival != NULL)
		(void) snprintf(
			c->reason, sizeof(c->reason),
			"two clusters with different histories are reachable, and this member joins neither: "
			"%s does not share the history of the leader of cluster %" PRIx64
			"; compare the members with rusdctl endpoint status, and stop the members of the "
			"unwanted cluster",
			rival, history.cluster_id);
	return rival != NULL;
}

static void
note_caller(Candidate *c, ProbeHistory history, uint64_t now_ns)
{
	if (probe_histories_differ(c->callers[0].history, history))
		c->callers[1] = c->callers[0];
	c->callers[0] = (Caller){history, now_ns + leader_silence_ns()};
}

/* ---- rounds ---- */

static Sighting
classify_report(const Candidate *c, const ProbeReport *report, const char **text)
{
	*text = "responds with another --name or --initial-cluster-token: compare the flags of both "
			"members";
	if (report->state == PROBE_MEMBER && report->leader_id != 0 && report->token != c->report.token)
		return SIGHTING_DATA;
	if (report->state == PROBE_MEMBER && report->leader_id != 0)
	{
		*text = "belongs to a running cluster, whose leader has not contacted this member: check "
				"that it is declared (rusdctl member declare) and reachable";
		return SIGHTING_LEADER;
	}
	if (report->state == PROBE_MEMBER)
	{
		*text =
			"has data but no leader: start the other members; if member add has just added "
			"this one, start it with --initial-cluster-state=existing; if a majority is lost for "
			"good, run rusdctl force-new-cluster on a survivor";
		return SIGHTING_DATA;
	}
	if (report->state == PROBE_ETCD)
	{
		*text = "has etcd's data, but this one is empty: check --data-dir, or remove this member "
				"in etcd first";
		return c->sighting == SIGHTING_DATA ? SIGHTING_MISMATCH : SIGHTING_DATA;
	}
	if (report->state != PROBE_EMPTY && !FAULT(auto_removed_is_empty))
	{
		*text = "has data from an earlier cluster: start that cluster, restore a backup, or run "
				"rusdctl set-aside on that member";
		return c->sighting == SIGHTING_DATA ? SIGHTING_MISMATCH : SIGHTING_DATA;
	}
	if (report->token != c->report.token ||
		strcmp(report->name, c->list->members[c->next].name) != 0)
		return SIGHTING_MISMATCH;
	*text = "runs with --initial-cluster-state=new: use auto on all members";
	if (report->member_id == 0)
		return SIGHTING_MISMATCH;
	/* A restored cluster is not an empty one, so neither the archive nor that flag is in its way. */
	if ((report->flags & c->report.flags & PROBE_AWAITS_RESTORE) != 0)
		return SIGHTING_EMPTY;
	*text = "has --allow-bootstrap=false: restore a backup, or remove the flag to start an empty "
			"cluster";
	if ((report->flags & PROBE_FORBIDS) != 0)
		return SIGHTING_SIGN;
	*text = "has seen a sign of an earlier cluster: its server log says which, and what to do";
	if ((report->flags & PROBE_SAW_CLUSTER) != 0 && !c->is_ordered)
		return SIGHTING_SIGN;
	return SIGHTING_EMPTY;
}

void
candidate_take_report(Candidate *c, const ProbeReport *report, const char *error)
{
	const char *text = "does not respond: ";
	Sighting sighting = report == NULL ? SIGHTING_SILENCE : classify_report(c, report, &text);

	c->has_seen_data |= report != NULL && report->state != PROBE_EMPTY;
	c->running[c->next] =
		report != NULL && report->state == PROBE_MEMBER ? PROBE_HISTORY(report) : (ProbeHistory){0};
	if (sighting == SIGHTING_LEADER)
		c->led = c->next;
	if (report != NULL && sighting == SIGHTING_EMPTY)
	{
		c->has_changed |= c->ids[c->next] != report->member_id;
		c->ids[c->next] = report->member_id;
		c->empty_count++;
	}
	else if (sighting >= c->sighting)
	{
		c->sighting = sighting;
		(void) snprintf(c->finding, sizeof(c->finding), "%s %s%s", c->list->members[c->next].name,
						text, report == NULL ? error : "");
	}
	c->next++;
}

/* [membership-9] What speaks against a bootstrap even if all listed members are empty, or NULL. */
static const char *
own_objection(const Candidate *c)
{
	if (c->report.state != PROBE_EMPTY)
		return "this member was removed, and no other has data: restore a backup or this member's "
			   "directory (doc/disaster-recovery.md); to start an empty cluster, " ADVICE_SET_ASIDE;
	if ((c->report.flags & PROBE_AWAITS_RESTORE) != 0)
		return NULL;
	if ((c->report.flags & PROBE_FORBIDS) != 0)
		return BOOTSTRAP_FORBIDDEN;
	return c->sign[0] != '\0' && !(c->is_ordered && candidate_is_seed(c)) ? c->sign : NULL;
}

static void
end_round(Candidate *c, uint64_t now_ns)
{
	/* [membership-2] Silence proves nothing: that member may have the only copy of the data. */
	bool all_are_empty = FAULT(auto_majority_empty) ? 2 * (c->empty_count + 1) > c->list->count
													: c->sighting == SIGHTING_EMPTY;
	const char *objection = own_objection(c);

	if (!all_are_empty || objection != NULL)
		c->empty_rounds = 0;
	else
		c->empty_rounds = c->has_changed ? 1 : c->empty_rounds + 1;
	/* Another member's sign may be a wrong flag, which the rolling update is about to correct. */
	if (c->sighting > SIGHTING_SIGN || c->has_obstacle)
		c->quiet_ns = 0;
	else if (c->quiet_ns == 0)
		c->quiet_ns = now_ns;
	/* Of two members that have each seen a sign, neither must only point to the other. */
	if (objection != NULL && (c->sighting == SIGHTING_EMPTY || c->sighting == SIGHTING_SIGN))
		(void) snprintf(c->finding, sizeof(c->finding), "%.600s%s%.90s", objection,
						objection == c->sign ? " on " : "",
						objection == c->sign ? c->list->members[0].name : "");
	else if (c->sighting == SIGHTING_EMPTY)
		(void) snprintf(c->finding, sizeof(c->finding), "all members are empty: %s %s",
						c->list->members[0].name,
						(c->report.flags & PROBE_AWAITS_RESTORE) != 0
							? "is restoring --archive-remote"
							: "will bootstrap the cluster");
	if (now_ns >= c->leader_ns)
		memcpy(c->reason, c->finding, sizeof(c->reason));
	c->round_ns =
		now_ns +
		(candidate_is_seed(c) && c->sighting <= SIGHTING_SILENCE ? SEED_ROUND_NS : OTHER_ROUND_NS);
	c->next = c->empty_count = 0;
	c->has_changed = c->has_obstacle = false;
	c->has_round = true;
	c->sighting = SIGHTING_EMPTY;
}

/*
 * [membership-12] A rolling update must be able to replace the members of a cluster that has never
 * started, but must not continue past a member that fails to join a running one.  It replaces the seed
 * last, so the seed need not pass, and a cluster that cannot bootstrap is never ready as a whole.
 */
bool
candidate_awaits_bootstrap(const Candidate *c, uint64_t now_ns)
{
	return !candidate_is_seed(c) && own_objection(c) == NULL && !c->has_seen_data &&
		   c->quiet_ns != 0 && now_ns - c->quiet_ns >= 2 * leader_silence_ns();
}

CandidateAction
candidate_step(Candidate *c, uint64_t now_ns)
{
	bool sees_leader = c->sighting == SIGHTING_LEADER;

	if (now_ns < c->round_ns)
		return CANDIDATE_WAIT;
	if (c->next < c->list->count && strcmp(c->list->members[c->next].name, c->report.name) == 0)
		c->next++;
	if (c->next < c->list->count)
		return CANDIDATE_PROBE;
	end_round(c, now_ns);
	if (now_ns < c->bootstrap_ns)
		return CANDIDATE_WAIT;
	/* A leader that calls adds this member itself, under the candidate id. */
	if (sees_leader && !has_rival(c, c->running[c->led], now_ns) &&
		!probe_histories_differ(PROBE_HISTORY(&c->report), c->running[c->led]))
		return CANDIDATE_ASK;
	return candidate_is_seed(c) && c->empty_rounds >= (FAULT(auto_one_round) ? 1 : 2)
			   ? CANDIDATE_BOOTSTRAP
			   : CANDIDATE_WAIT;
}

/* ---- probes of a leader ---- */

static void
explain_request(Candidate *c, const ProbeRequest *request, const char *text)
{
	(void) snprintf(c->reason, sizeof(c->reason), "the leader of cluster %" PRIx64 " %s",
					request->cluster_id, text);
}

/* Sets the reason in any case. */
static bool
may_join(Candidate *c, const ProbeRequest *request, uint64_t now_ns)
{
	const ProbeReport *own = &c->report;

	if (request->name != probe_digest(own->name))
		explain_request(c, request,
						"expects another --name at this URL: correct --name or the declared list");
	else if (request->token != own->token)
		explain_request(
			c, request,
			"has another --initial-cluster-token: use its token if this member is to join it");
	else if (probe_histories_differ(PROBE_HISTORY(own), PROBE_HISTORY(request)))
		(void) snprintf(
			c->reason, sizeof(c->reason),
			"the leader of cluster %" PRIx64 " has another history than this member's "
			"data, as after force-new-cluster or a restore: this member (revision %" PRIu64
			"%s) may have the only copy of writes that the cluster (revision %" PRIu64
			") lacks; see doc/disaster-recovery.md to keep them; to make this member "
			"join, " ADVICE_SET_ASIDE,
			request->cluster_id, own->revision, c->last_write, request->revision);
	else if (!has_rival(c, PROBE_HISTORY(request), now_ns))
	{
		explain_request(c, request, "adds this member once a majority of the voters is up to date");
		return true;
	}
	return false;
}

CandidateAction
candidate_take_request(Candidate *c, const ProbeRequest *request, uint64_t now_ns)
{
	c->leader_ns = c->bootstrap_ns = now_ns + leader_silence_ns();
	c->has_seen_data = true;
	note_caller(c, PROBE_HISTORY(request), now_ns);
	if (!may_join(c, request, now_ns) || !c->has_round)
		return CANDIDATE_WAIT;
	if (FAULT(auto_keep_old_id) && request->member_id != 0)
		c->report.member_id = request->member_id;
	/* [membership-1] Any other id has promised what this member does not remember. */
	if (request->member_id == c->report.member_id)
		return CANDIDATE_JOIN;
	return request->removed_id == c->report.member_id ? CANDIDATE_REDRAW : CANDIDATE_WAIT;
}
