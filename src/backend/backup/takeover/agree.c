/*
 * agree.c
 *	  Lets the members of an etcd cluster agree, by probes, on the Raft log that is converted.
 *
 * It is a two-phase commit that the winner coordinates.  A member votes by fencing etcd, and shows its
 * vote by running as a rusd member.
 *
 * src/backend/backup/takeover/agree.c
 */
#include "rusd.h"

#include <signal.h>
#include <sys/mman.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/format/logposition.h"
#include "base/port/fork.h"
#include "base/port/largestatic.h"
#include "base/port/sharedmap.h"
#include "base/utils/advice.h"
#include "base/utils/config.h"
#include "base/utils/log.h"
#include "base/utils/match.h"
#include "bootstrap/startup/waiting.h"
#include "network/sandbox/confine.h"
#include "replication/history/awaited.h"
#include "replication/peer/probe.h"
#include "takeover_int.h"

/* A probe needs a few round trips, and each may take an election timeout. */
#define PROBE_TIMEOUT_MS ((int) Max(5000, 5 * config.election_timeout))
#define ROUND_PAUSE_MS 200
#define ABSTAIN_PAUSE_MS 5000
/* Precedes the report of a member that cannot take part. */
#define ABSTAINS_PREFIX "abstains\n"

StaticAssert(DECISION_TEXT_BYTES <= PROBE_EXTRA_BYTES, "a decision fits into a response");
StaticAssert(COPY_TEXT_BYTES <= PROBE_EXTRA_BYTES, "the hashes fit into a response");
StaticAssert(COPIES_TEXT_BYTES <= WAITING_REASON_BYTES, "a verdict fits into a reason");

typedef enum Round
{
	ROUND_COMPLETE,   /* all members have reported */
	ROUND_INCOMPLETE, /* `reason` says which has not */
	ROUND_DECIDED,    /* another member has won, and is fenced */
	ROUND_FAILED      /* the reason is logged */
} Round;

typedef struct ReportCollector
{
	const TakeoverPaths *paths;
	const EtcdDirectory *etcd;
	Addresses addresses;
	EtcdMembers *located;
	TakeoverCopy own;
	TakeoverCopy copies[CONFIG_MEMBERS_MAX]; /* member_id is 0 for a member that has not reported */
	bool has_responded[CONFIG_MEMBERS_MAX];
	LogPosition removed; /* the highest last term and applied index of etcd's removed members */
	bool is_incomplete;
	char logged[COPIES_TEXT_BYTES]; /* the last comparison result that was logged */
	char reason[WAITING_REASON_BYTES];
} ReportCollector;

static void
publish_text(const EtcdDirectory *etcd, const char *text, const char *reason)
{
	ProbeReport *report = LARGE_STATIC(ProbeReport);

	probe_report_init(report, PROBE_ETCD);
	report->cluster_id = etcd->cluster_id;
	report->member_id = etcd->member_id;
	report->last_term = etcd->last_term;
	report->last_index = etcd->last_index;
	(void) snprintf(report->extra, sizeof(report->extra), "%s", text);
	waiting_publish(report, reason);
}

static void
publish_copy(const ReportCollector *collector, const char *reason)
{
	char text[COPY_TEXT_BYTES];

	copy_encode(&collector->own, text);
	publish_text(collector->etcd, text, reason);
}

/* `member` may be NULL.  The result is valid until the next call. */
static const char *
explain_wait(StartReason why, const EtcdMember *member, const char *detail)
{
	char *text = *LARGE_STATIC(char[START_TEXT_BYTES]);
	const char *url = member != NULL && member->url_count > 0 ? member->urls[0] : "no URL";
	char name[256];

	if (member != NULL && member->id != 0)
		(void) snprintf(name, sizeof(name), "member %" PRIx64 " at %.200s", member->id, url);
	else
		(void) snprintf(name, sizeof(name), "the member at %.200s", url);
	start_explain(why, name, "", detail, text);
	return text;
}

static const char *
explain_step(const char *step)
{
	return explain_wait(REASON_TAKEOVER_WORKING, NULL, step);
}

typedef struct ProbeResult
{
	ProbeReport response;
	char error[PEER_ERROR_SIZE];
} ProbeResult;

/* No sandbox could allow all that a conversion does, so a child parses the network input. */
static bool
probe_confined(const EtcdMember *member, ProbeReport *response, char error[PEER_ERROR_SIZE])
{
	ProbeResult *result = shared_map_anonymous(sizeof(*result));
	pid_t pid = result == MAP_FAILED ? -1 : fork_process(DIES_WITH_PARENT);
	int wait_status = -1;

	if (pid == 0)
	{
		const char *urls[CONFIG_URLS_MAX];

		for (uint32_t i = 0; i < member->url_count; i++)
			urls[i] = member->urls[i];
		takeover_unlock();
		waiting_channel_close(false, false);
		confine(CONFINE_PEER_OUTGOING);
		_exit(probe_any(urls, member->url_count, NULL, PROBE_TIMEOUT_MS, &result->response,
						result->error) != PROBE_ANSWERED);
	}
	if (pid < 0)
		(void) snprintf(error, PEER_ERROR_SIZE, "could not fork: %s", strerror(errno));
	else
	{
		while (waitpid(pid, &wait_status, 0) < 0)
			Check(errno == EINTR);
		(void) snprintf(error, PEER_ERROR_SIZE, "%.*s", PEER_ERROR_SIZE - 1, result->error);
		*response = result->response;
		response->extra[sizeof(response->extra) - 1] = '\0';
	}
	if (result != MAP_FAILED)
		(void) munmap(result, sizeof(*result));
	return wait_status == 0;
}

/* Returns the member's response, which is valid until the next call, or NULL and an explanation. */
static const ProbeReport *
probe_member(const EtcdMember *member, StartReason *why, char error[PEER_ERROR_SIZE])
{
	ProbeReport *response = LARGE_STATIC(ProbeReport);

	if (!probe_confined(member, response, error))
		*why = REASON_TAKEOVER_SILENT;
	else if (response->state != PROBE_ETCD && response->state != PROBE_MEMBER)
		*why = REASON_TAKEOVER_EMPTY;
	else if (response->member_id != member->id)
	{
		*why = REASON_TAKEOVER_FOREIGN;
		(void) snprintf(error, PEER_ERROR_SIZE,
						"member %" PRIx64 " of cluster %" PRIx64 " responds instead",
						response->member_id, response->cluster_id);
	}
	else
		return response;
	return NULL;
}

/* Keeps the first reason of a round, unless a later one is final. */
static void
note_wait(ReportCollector *collector, const EtcdMember *member, StartReason why, const char *detail)
{
	if (collector->is_incomplete && why != REASON_TAKEOVER_FINISHED)
		return;
	collector->is_incomplete = true;
	(void) snprintf(collector->reason, sizeof(collector->reason), "%s",
					explain_wait(why, member, detail));
}

static Round
check_conflicts(ReportCollector *collector)
{
	for (uint32_t i = 0; i < collector->etcd->members.count; i++)
		for (uint32_t k = 0; k < i; k++)
		{
			const TakeoverReport *a = &collector->copies[k].report;
			const TakeoverReport *b = &collector->copies[i].report;
			const char *conflict =
				a->member_id != 0 && b->member_id != 0 ? report_conflict(a, b) : NULL;

			if (conflict == NULL)
				continue;
			/* This may be a removed member with an old member list, whose response the others need. */
			if (collector->addresses.list != NULL && a->members != b->members)
			{
				note_wait(collector,
						  &collector->located
							   ->members[a->member_id == collector->etcd->member_id ? i : k],
						  a->cluster_id != b->cluster_id ? REASON_TAKEOVER_FOREIGN
														 : REASON_TAKEOVER_LISTS_DIFFER,
						  conflict);
				continue;
			}
			log_error("cannot take over the etcd cluster: two members disagree",
					  LOG_ID("member-id", a->member_id), LOG_ID("other-member-id", b->member_id),
					  LOG_TEXT("error", conflict));
			return ROUND_FAILED;
		}
	return collector->is_incomplete ? ROUND_INCOMPLETE : ROUND_COMPLETE;
}

/* [takeover-2] */
static Round
accept_decision(const ReportCollector *collector, const ProbeReport *response, Decision *decision)
{
	*decision =
		(Decision){.winner = response->member_id, .origin = decision_origin(response->extra)};
	if (decision_covers(response->extra, &collector->own.report))
		return ROUND_DECIDED;
	log_error("etcd has run on this member since another one converted its data: stop all members, "
			  "run rusdctl undo-takeover on each, and start them again",
			  LOG_OFFLINE("undo-takeover"), LOG_ID("remote-peer-id", response->member_id));
	return ROUND_FAILED;
}

static bool
has_finished(const ProbeReport *response)
{
	return response->state != PROBE_ETCD || text_has_prefix(response->extra, AWAITED_PREFIX);
}

/* Takes the response of the member at this position.  ROUND_INCOMPLETE: the round continues. */
static Round
take_response(ReportCollector *collector, uint32_t position, const ProbeReport *response,
			  Decision *decision)
{
	const EtcdMember *member = &collector->located->members[position];
	TakeoverCopy *copy = &collector->copies[position];
	StartReason why = REASON_TAKEOVER_MALFORMED;
	bool has_decided = text_has_prefix(response->extra, DECISION_PREFIX);
	TakeoverReport recorded;

	collector->has_responded[position] = true;
	if (has_finished(response) ||
		(has_decided && collector->addresses.list != NULL &&
		 !decision_find(response->extra, collector->etcd->member_id, &recorded)))
		why = REASON_TAKEOVER_FINISHED;
	else if (has_decided)
		return accept_decision(collector, response, decision);
	else if (text_has_prefix(response->extra, ABSTAINS_PREFIX))
		why = REASON_TAKEOVER_ABSTAINS;
	else if (copy_decode(response->extra, copy) && copy->report.member_id == member->id)
		return ROUND_INCOMPLETE;
	copy->report.member_id = 0;
	note_wait(collector, member, why, "");
	return ROUND_INCOMPLETE;
}

/* For a response with an ID that etcd's member list lacks. */
static void
check_removed(ReportCollector *collector, const EtcdMember *address, const ProbeReport *response)
{
	const char *text = response->extra;
	TakeoverReport report;

	text += text_has_prefix(text, ABSTAINS_PREFIX) ? strlen(ABSTAINS_PREFIX) : 0;
	if (has_finished(response))
		note_wait(collector, address, REASON_TAKEOVER_FINISHED, "");
	else if (!etcd_members_was_removed(&collector->etcd->members, response->member_id) ||
			 numbers_decode(text, &report, sizeof(report)) == NULL)
		note_wait(collector, address, REASON_TAKEOVER_LISTS_DIFFER, "");
	else
		collector->removed = (LogPosition){Max(collector->removed.term, report.last_term),
										   Max(collector->removed.index, report.applied)};
}

/* [takeover-7] Finds out which of etcd's members, if any, runs at a listed address. */
static Round
probe_listed(ReportCollector *collector, const DeclaredMember *listed, Decision *decision)
{
	const EtcdMembers *members = &collector->etcd->members;
	ProbeReport *response = LARGE_STATIC(ProbeReport);
	EtcdMember address = {.id = 0};
	char error[PEER_ERROR_SIZE];
	const EtcdMember *member;

	addresses_assign(&address, listed);
	if (!probe_confined(&address, response, error))
		note_wait(collector, &address, REASON_TAKEOVER_SILENT, error);
	else if (strncmp(response->name, listed->name, sizeof(response->name)) != 0)
		note_wait(collector, &address, REASON_TAKEOVER_MISMATCH, "--name");
	else if (response->token != probe_digest(config.initial_cluster_token))
		note_wait(collector, &address, REASON_TAKEOVER_MISMATCH, "--initial-cluster-token");
	else if (response->state == PROBE_EMPTY)
		return ROUND_INCOMPLETE;
	else if (response->cluster_id != collector->etcd->cluster_id)
		note_wait(collector, &address, REASON_TAKEOVER_FOREIGN, "it has data of another cluster");
	else if ((member = etcd_members_find(members, response->member_id)) == NULL)
		check_removed(collector, &address, response);
	else if (collector->has_responded[member - members->members])
		note_wait(collector, &address, REASON_TAKEOVER_DUPLICATE, "");
	else
	{
		uint32_t position = (uint32_t) (member - members->members);

		addresses_assign(&collector->located->members[position], listed);
		return take_response(collector, position, response, decision);
	}
	return ROUND_INCOMPLETE;
}

/* [takeover-7] A member that has moved may be a copy, and etcd's URLs may lead to the originals. */
static Round
probe_recorded(ReportCollector *collector, uint32_t position, Decision *decision)
{
	const EtcdMember *member = &collector->etcd->members.members[position];
	char error[PEER_ERROR_SIZE] = "";
	StartReason why = REASON_TAKEOVER_MISSING;
	const ProbeReport *response =
		collector->addresses.has_moved ? NULL : probe_member(member, &why, error);

	if (response != NULL)
		return take_response(collector, position, response, decision);
	note_wait(collector, member, why, error);
	return ROUND_INCOMPLETE;
}

/* Reports count only within one round, so that they are recent. */
static void
begin_round(ReportCollector *collector)
{
	*collector->located = collector->etcd->members;
	collector->removed = (LogPosition){0};
	collector->is_incomplete = false;
	for (uint32_t i = 0; i < collector->located->count; i++)
	{
		EtcdMember *member = &collector->located->members[i];

		collector->copies[i].report.member_id = 0;
		collector->has_responded[i] = member->id == collector->etcd->member_id;
		if (!collector->has_responded[i])
			continue;
		collector->copies[i] = collector->own;
		if (collector->addresses.own != NULL)
			addresses_assign(member, collector->addresses.own);
	}
}

static Round
gather_reports(ReportCollector *collector, Decision *decision)
{
	const DeclaredList *list = collector->addresses.list;
	Round round = ROUND_INCOMPLETE;
	LogPosition newest = {0};

	begin_round(collector);
	for (uint32_t i = 0; list != NULL && i < list->count && round == ROUND_INCOMPLETE; i++)
		if (&list->members[i] != collector->addresses.own)
			round = probe_listed(collector, &list->members[i], decision);
	for (uint32_t i = 0; i < collector->located->count && round == ROUND_INCOMPLETE; i++)
	{
		const TakeoverReport *report = &collector->copies[i].report;
		LogPosition last;

		if (!collector->has_responded[i])
			round = probe_recorded(collector, i, decision);
		last = (LogPosition){report->last_term, report->last_index};
		if (logpos_compare(last, newest) > 0)
			newest = last;
	}
	if (round != ROUND_INCOMPLETE)
		return round;
	round = check_conflicts(collector);
	/* After etcd's --force-new-cluster, the removed members may have continued on their own. */
	if (round != ROUND_COMPLETE || !logpos_lacks(newest, collector->removed))
		return round;
	note_wait(collector, NULL, REASON_TAKEOVER_REMOVED_NEWER, "");
	return ROUND_INCOMPLETE;
}

static bool
lists_others(const Addresses *addresses)
{
	return addresses->list != NULL && addresses->list->count > 1;
}

static TakeoverReport
own_report(const EtcdDirectory *etcd)
{
	return (TakeoverReport){.member_id = etcd->member_id,
							.cluster_id = etcd->cluster_id,
							.members = etcd_members_digest(&etcd->members),
							.is_learner =
								etcd_members_find(&etcd->members, etcd->member_id)->is_learner,
							.term = etcd->term,
							.last_term = etcd->last_term,
							.last_index = etcd->last_index,
							.applied = etcd->applied,
							.revision = etcd->revision};
}

/* Updates this member's hashes for the current reports, reusing those that still apply. */
static bool
update_hashes(ReportCollector *collector)
{
	TakeoverCopy next = collector->own;
	TakeoverCopy *own = NULL;

	next.hash_count = 0;
	for (uint32_t i = 0; i < collector->etcd->members.count; i++)
	{
		TakeoverCopy *other = &collector->copies[i];
		const KeysHash *known;
		KeysHash point;

		if (other->report.member_id == next.report.member_id)
			own = other;
		if (other == own || !copy_common_point(&next, other, &point) ||
			copy_find_hash(&next, &point) != NULL)
			continue;
		if ((known = copy_find_hash(&collector->own, &point)) != NULL)
			point = *known;
		else
		{
			publish_copy(collector, explain_step("hashes this member's keys"));
			if (!hashes_of_keys(collector->paths, &point))
				return false;
		}
		next.hashes[next.hash_count++] = point;
	}
	Check(own != NULL);
	*own = collector->own = next;
	return true;
}

/*
 * [takeover-5] Returns true if the winner may convert its data.  After a refusal all members keep
 * waiting, so that each can read the others' hashes and log the difference.
 */
static bool
choose_winner(ReportCollector *collector, Decision *decision)
{
	const EtcdMembers *members = &collector->etcd->members;
	TakeoverReport reports[CONFIG_MEMBERS_MAX];
	CopiesResult result;

	for (uint32_t i = 0; i < members->count; i++)
		reports[i] = collector->copies[i].report;
	decision_make(decision, reports, members->count);
	result = copies_compare(collector->copies, members->count, decision->winner, collector->reason);
	if (result >= COPIES_USABLE && strcmp(collector->reason, collector->logged) != 0)
	{
		if (result == COPIES_REFUSED)
			log_error("cannot take over the etcd cluster", LOG_TEXT("error", collector->reason));
		else
			log_warn("not every etcd member confirms the data that is converted",
					 LOG_TEXT("detail", collector->reason));
		memcpy(collector->logged, collector->reason, sizeof(collector->logged));
	}
	if (result == COPIES_PENDING || result == COPIES_REFUSED)
		return false;
	note_wait(collector, etcd_members_find(collector->located, decision->winner),
			  REASON_TAKEOVER_PEER_WORKING, "it converts its data for all members");
	return true;
}

bool
agree_decide(const TakeoverPaths *paths, const EtcdDirectory *etcd, Decision *decision,
			 EtcdMembers *located)
{
	ReportCollector *collector = LARGE_STATIC(ReportCollector);

	collector->paths = paths;
	collector->etcd = etcd;
	collector->located = located;
	collector->own.report = own_report(etcd);
	if (!addresses_read(etcd, &collector->addresses))
		return false;
	begin_round(collector);
	/* With the flag, the operator has given up the other members, and the startup process removes them. */
	if (config.force_new_cluster ||
		(etcd->members.count == 1 && !lists_others(&collector->addresses)))
	{
		decision_make(decision, &collector->own.report, 1);
		publish_text(etcd, "", explain_step("converts the data"));
		return true;
	}
	if (!hashes_summarize(paths, etcd, &collector->own.summary))
		return false;
	publish_copy(collector, explain_step("compares the members' Raft logs"));
	for (;;)
	{
		Round round = gather_reports(collector, decision);

		if (round == ROUND_DECIDED || round == ROUND_FAILED)
			return round == ROUND_DECIDED;
		if (round == ROUND_COMPLETE && !update_hashes(collector))
			return false;
		if (round == ROUND_COMPLETE && choose_winner(collector, decision) &&
			decision->winner == etcd->member_id)
			break;
		publish_copy(collector, collector->reason);
		(void) waiting_sleep(ROUND_PAUSE_MS, NULL);
	}
	publish_copy(collector, explain_step("converts the data"));
	return true;
}

void
agree_abstain(const EtcdDirectory *etcd, StartReason reason)
{
	const TakeoverReport report = {
		.member_id = etcd->member_id, .cluster_id = etcd->cluster_id, .applied = etcd->applied};
	char text[sizeof(ABSTAINS_PREFIX) + REPORT_TEXT_BYTES] = ABSTAINS_PREFIX;
	Addresses addresses;

	if (config.force_new_cluster || !addresses_read(etcd, &addresses) || !lists_others(&addresses))
		return;
	(void) numbers_encode(&report, sizeof(report), text + strlen(text));
	for (;;)
	{
		publish_text(etcd, text, explain_wait(reason, NULL, ""));
		(void) waiting_sleep(ABSTAIN_PAUSE_MS, NULL);
	}
}

/* [takeover-6] A decision of an older version has no origin, and the members then run unbound. */
static bool
has_accepted(const ProbeReport *response, const EtcdDirectory *etcd, uint64_t origin)
{
	uint64_t awaited;

	/* A member with entries has bootstrapped again, or is left from an earlier takeover. */
	if (response->cluster_id != etcd->cluster_id || response->last_index != 0)
		return false;
	if (origin == 0)
		return response->state == PROBE_MEMBER;
	return text_has_prefix(response->extra, AWAITED_PREFIX) &&
		   numbers_decode(response->extra + strlen(AWAITED_PREFIX), &awaited, sizeof(awaited)) !=
			   NULL &&
		   awaited == origin;
}

void
agree_confirm(const EtcdDirectory *etcd, const char *decision)
{
	if (config.force_new_cluster)
		return;
	publish_text(etcd, decision, explain_step("offers the converted data"));
	for (uint32_t i = 0; i < etcd->members.count; i++)
	{
		const EtcdMember *member = &etcd->members.members[i];

		while (member->id != etcd->member_id)
		{
			char error[PEER_ERROR_SIZE];
			StartReason why = REASON_TAKEOVER_PEER_WORKING;
			const ProbeReport *response = probe_member(member, &why, error);

			if (response != NULL && has_accepted(response, etcd, decision_origin(decision)))
				break;
			publish_text(etcd, decision,
						 explain_wait(why, member,
									  response == NULL
										  ? error
										  : "it has not accepted the converted data yet"));
			(void) waiting_sleep(ROUND_PAUSE_MS, NULL);
		}
	}
}
