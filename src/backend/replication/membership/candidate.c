/*
 * candidate.c
 *	  Decides whether an empty or removed member waits, joins a cluster or bootstraps one.
 *
 * Every such member probes the others in rounds, to tell the operator why it waits.  Only the seed
 * acts on the result.  Two rounds with the same candidate ids are a double collect, as in atomic
 * snapshots: all members were empty at one instant between the rounds.
 *
 * src/backend/replication/membership/candidate.c
 */
#include "rusd.h"

#include "base/port/fault.h"
#include "replication/membership/candidate.h"

#define SECOND_NS UINT64_C(1000000000)
#define SEED_ROUND_NS (SECOND_NS / 4)
#define OTHER_ROUND_NS (2 * SECOND_NS)
/* A leader repeats its probe well within this time. */
#define LEADER_SILENCE_NS (5 * SECOND_NS)

bool
candidate_is_seed(const Candidate *c)
{
	return c->report.state == PROBE_EMPTY && strcmp(c->list->members[0].name, c->report.name) == 0;
}

void
candidate_begin(Candidate *c, uint64_t now_ns)
{
	/* A list of one may be left over from before the cluster grew: its leader gets time to call. */
	c->bootstrap_ns = c->list->count == 1 ? now_ns + SECOND_NS : 0;
	(void) snprintf(c->reason, sizeof(c->reason), "looking for the members of --initial-cluster");
}

/* ---- rounds ---- */

static Sighting
judge_report(const Candidate *c, const ProbeReport *report, const char **text)
{
	*text = "responds with another --name or --initial-cluster-token";
	if (report->state == PROBE_MEMBER && report->leader_id != 0)
	{
		*text = "belongs to a running cluster, whose leader has not contacted this member: check "
				"that it is declared (rusdctl member declare) and reachable";
		return SIGHTING_LEADER;
	}
	if (report->state == PROBE_MEMBER)
	{
		*text = "has data but no leader: start the other members, or if a majority is lost for "
				"good, run rusdctl force-new-cluster on a survivor";
		return SIGHTING_DATA;
	}
	if (report->state == PROBE_ETCD)
	{
		*text = "has etcd's data, but this one is empty: check --data-dir, or replace this member "
				"in etcd first";
		return c->sighting == SIGHTING_DATA ? SIGHTING_MISMATCH : SIGHTING_DATA;
	}
	if (report->state != PROBE_EMPTY && !FAULT(auto_removed_is_empty))
	{
		*text = "has data from an earlier cluster: start that cluster, restore a backup, or empty "
				"all data directories";
		return c->sighting == SIGHTING_DATA ? SIGHTING_MISMATCH : SIGHTING_DATA;
	}
	if (report->token != c->report.token ||
		strcmp(report->name, c->list->members[c->next].name) != 0)
		return SIGHTING_MISMATCH;
	return SIGHTING_EMPTY;
}

void
candidate_take_report(Candidate *c, const ProbeReport *report, const char *error)
{
	const char *text = "does not respond: ";
	Sighting sighting = report == NULL ? SIGHTING_SILENCE : judge_report(c, report, &text);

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

static void
end_round(Candidate *c, uint64_t now_ns)
{
	/* [membership-2] Silence proves nothing: that member may have the only copy of the data. */
	bool all_are_empty = FAULT(auto_majority_empty) ? 2 * (c->empty_count + 1) > c->list->count
													: c->sighting == SIGHTING_EMPTY;

	if (!all_are_empty)
		c->empty_rounds = 0;
	else
		c->empty_rounds = c->has_changed ? 1 : c->empty_rounds + 1;
	if (c->sighting == SIGHTING_EMPTY)
		(void) snprintf(
			c->finding, sizeof(c->finding),
			c->report.state == PROBE_EMPTY
				? "all members are empty: %s will bootstrap the cluster"
				: "this member was removed, and no other has data: restore a backup, or "
				  "empty all data directories so that %s bootstraps a new cluster",
			c->list->members[0].name);
	if (now_ns >= c->leader_ns)
		memcpy(c->reason, c->finding, sizeof(c->reason));
	c->round_ns =
		now_ns +
		(candidate_is_seed(c) && c->sighting <= SIGHTING_SILENCE ? SEED_ROUND_NS : OTHER_ROUND_NS);
	c->next = c->empty_count = 0;
	c->has_changed = false;
	c->sighting = SIGHTING_EMPTY;
}

CandidateAction
candidate_step(Candidate *c, uint64_t now_ns)
{
	if (now_ns < c->round_ns)
		return CANDIDATE_WAIT;
	if (c->next < c->list->count && strcmp(c->list->members[c->next].name, c->report.name) == 0)
		c->next++;
	if (c->next < c->list->count)
		return CANDIDATE_PROBE;
	end_round(c, now_ns);
	return candidate_is_seed(c) && now_ns >= c->bootstrap_ns &&
				   c->empty_rounds >= (FAULT(auto_one_round) ? 1 : 2)
			   ? CANDIDATE_BOOTSTRAP
			   : CANDIDATE_WAIT;
}

/* ---- probes of a leader ---- */

static const char *
obstacle_of(const ProbeReport *own, const ProbeRequest *request)
{
	if (request->name != probe_digest(own->name))
		return "expects another --name at this URL";
	if (request->token != own->token)
		return "has another --initial-cluster-token";
	if ((own->cluster_id != 0 && own->cluster_id != request->cluster_id) ||
		(own->history_id != 0 && own->history_id != request->history_id))
		return "has another history than this member's data, as after force-new-cluster or a "
			   "restore: stop this member and empty its data directory";
	return NULL;
}

CandidateAction
candidate_take_request(Candidate *c, const ProbeRequest *request, uint64_t now_ns)
{
	const char *obstacle = obstacle_of(&c->report, request);

	c->leader_ns = c->bootstrap_ns = now_ns + LEADER_SILENCE_NS;
	(void) snprintf(
		c->reason, sizeof(c->reason), "the leader of cluster %" PRIx64 " %s", request->cluster_id,
		obstacle != NULL ? obstacle
						 : "adds this member once a majority of the voters is up to date");
	if (obstacle != NULL)
		return CANDIDATE_WAIT;
	if (FAULT(auto_keep_old_id) && request->member_id != 0)
		c->report.member_id = request->member_id;
	/* [membership-1] Any other id has promised what this member does not remember. */
	if (request->member_id == c->report.member_id)
		return CANDIDATE_JOIN;
	return request->removed_id == c->report.member_id ? CANDIDATE_REDRAW : CANDIDATE_WAIT;
}
