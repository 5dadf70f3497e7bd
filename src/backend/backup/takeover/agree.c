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
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/port/largestatic.h"
#include "base/utils/config.h"
#include "base/utils/log.h"
#include "bootstrap/startup/waiting.h"
#include "network/sandbox/confine.h"
#include "replication/history/awaited.h"
#include "replication/peer/probe.h"
#include "takeover_int.h"

/* A probe needs a few round trips, and each may take an election timeout. */
#define PROBE_TIMEOUT_MS ((int) Max(5000, 5 * config.election_timeout))
#define ROUND_PAUSE_MS 200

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

typedef struct Gathering
{
	const TakeoverPaths *paths;
	const EtcdDirectory *etcd;
	TakeoverCopy own;
	TakeoverCopy copies[CONFIG_MEMBERS_MAX]; /* member_id is 0 for a member that has not reported */
	char logged[COPIES_TEXT_BYTES];          /* the last verdict in the server log */
	char reason[WAITING_REASON_BYTES];
} Gathering;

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
publish_copy(const Gathering *gathering, const char *reason)
{
	char text[COPY_TEXT_BYTES];

	copy_encode(&gathering->own, text);
	publish_text(gathering->etcd, text, reason);
}

static void
explain_wait(char reason[WAITING_REASON_BYTES], const EtcdMember *member, const char *why)
{
	(void) snprintf(reason, WAITING_REASON_BYTES,
					"the takeover from etcd waits for member %" PRIx64 " at %.200s: %.400s",
					member->id, member->url_count > 0 ? member->urls[0] : "no URL", why);
}

typedef struct ProbeResult
{
	ProbeReport response;
	char error[PEER_ASK_ERROR_SIZE];
} ProbeResult;

/* No sandbox could allow all that a conversion does, so a child parses the network input. */
static bool
probe_confined(const EtcdMember *member, ProbeReport *response, char error[PEER_ASK_ERROR_SIZE])
{
	ProbeResult *result =
		mmap(NULL, sizeof(*result), PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);
	pid_t parent = getpid();
	pid_t pid = result == MAP_FAILED ? -1 : fork();
	int wait_status = -1;

	if (pid == 0)
	{
		const char *urls[CONFIG_URLS_MAX];

		for (uint32_t i = 0; i < member->url_count; i++)
			urls[i] = member->urls[i];
		if (prctl(PR_SET_PDEATHSIG, SIGKILL, 0, 0, 0) != 0 || getppid() != parent)
			_exit(1);
		takeover_unlock();
		waiting_channel_close(false, false);
		confine(CONFINE_PEER_OUTGOING);
		_exit(probe_any(urls, member->url_count, NULL, PROBE_TIMEOUT_MS, &result->response,
						result->error) != RUSD_OK);
	}
	if (pid < 0)
		(void) snprintf(error, PEER_ASK_ERROR_SIZE, "could not fork: %s", strerror(errno));
	else
	{
		while (waitpid(pid, &wait_status, 0) < 0)
			Check(errno == EINTR);
		(void) snprintf(error, PEER_ASK_ERROR_SIZE, "%.*s", PEER_ASK_ERROR_SIZE - 1, result->error);
		*response = result->response;
		response->extra[sizeof(response->extra) - 1] = '\0';
	}
	if (result != MAP_FAILED)
		(void) munmap(result, sizeof(*result));
	return wait_status == 0;
}

/* Returns the member's response, which is valid until the next call, or NULL and an explanation. */
static const ProbeReport *
probe_member(const EtcdMember *member, char error[PEER_ASK_ERROR_SIZE])
{
	ProbeReport *response = LARGE_STATIC(ProbeReport);

	if (!probe_confined(member, response, error))
		return NULL;
	if (response->state != PROBE_ETCD && response->state != PROBE_MEMBER)
		(void) snprintf(error, PEER_ASK_ERROR_SIZE,
						"it has no data: check its --data-dir, or remove it in etcd first");
	else if (response->member_id != member->id)
		(void) snprintf(error, PEER_ASK_ERROR_SIZE,
						"member %" PRIx64 " of cluster %" PRIx64 " responds instead",
						response->member_id, response->cluster_id);
	else
		return response;
	return NULL;
}

static Round
check_conflicts(const Gathering *gathering)
{
	for (uint32_t i = 0; i < gathering->etcd->members.count; i++)
		for (uint32_t k = 0; k < i; k++)
		{
			const TakeoverReport *a = &gathering->copies[k].report;
			const TakeoverReport *b = &gathering->copies[i].report;
			const char *conflict =
				a->member_id != 0 && b->member_id != 0 ? report_conflict(a, b) : NULL;

			if (conflict == NULL)
				continue;
			log_error("cannot take over the etcd cluster: two members disagree",
					  LOG_ID("member-id", a->member_id), LOG_ID("other-member-id", b->member_id),
					  LOG_TEXT("error", conflict));
			return ROUND_FAILED;
		}
	return ROUND_COMPLETE;
}

static bool
has_prefix(const char *text, const char *prefix)
{
	return strncmp(text, prefix, strlen(prefix)) == 0;
}

/* [takeover-2] */
static Round
accept_decision(const Gathering *gathering, const ProbeReport *response, Decision *decision)
{
	*decision =
		(Decision){.winner = response->member_id, .origin = decision_origin(response->extra)};
	if (decision_covers(response->extra, &gathering->own.report))
		return ROUND_DECIDED;
	log_error("etcd has run on this member since another one converted its data: stop all members, "
			  "run rusdctl undo-takeover on each, and start them again",
			  LOG_ID("remote-peer-id", response->member_id));
	return ROUND_FAILED;
}

/* Reports count only within one round, so that they are recent. */
static Round
gather_reports(Gathering *gathering, Decision *decision)
{
	const EtcdMembers *members = &gathering->etcd->members;
	Round round = ROUND_COMPLETE;

	for (uint32_t i = 0; i < members->count; i++)
	{
		const EtcdMember *member = &members->members[i];
		TakeoverCopy *copy = &gathering->copies[i];
		char error[PEER_ASK_ERROR_SIZE];
		const char *why = error;
		const ProbeReport *response;

		if (member->id == gathering->etcd->member_id)
		{
			*copy = gathering->own;
			continue;
		}
		response = probe_member(member, error);
		if (response != NULL &&
			(response->state == PROBE_MEMBER || has_prefix(response->extra, AWAITED_PREFIX)))
			why = "it has finished a takeover; if that was undone here, undo it on all members";
		else if (response != NULL && has_prefix(response->extra, DECISION_PREFIX))
			return accept_decision(gathering, response, decision);
		else if (response != NULL && copy_decode(response->extra, copy) &&
				 copy->report.member_id == member->id)
			continue;
		else if (response != NULL)
			why = "its report is malformed or has no hashes: run the same rusd on all members";
		copy->report.member_id = 0;
		if (round == ROUND_COMPLETE)
			explain_wait(gathering->reason, member, why);
		round = ROUND_INCOMPLETE;
	}
	return check_conflicts(gathering) == ROUND_FAILED ? ROUND_FAILED : round;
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

/* Makes the own hashes those for the present reports, and keeps the ones that still apply. */
static bool
update_hashes(Gathering *gathering)
{
	TakeoverCopy next = gathering->own;
	TakeoverCopy *own = NULL;

	next.hash_count = 0;
	for (uint32_t i = 0; i < gathering->etcd->members.count; i++)
	{
		TakeoverCopy *other = &gathering->copies[i];
		const KeysHash *known;
		KeysHash point;

		if (other->report.member_id == next.report.member_id)
			own = other;
		if (other == own || !copy_common_point(&next, other, &point) ||
			copy_find_hash(&next, &point) != NULL)
			continue;
		if ((known = copy_find_hash(&gathering->own, &point)) != NULL)
			point = *known;
		else
		{
			publish_copy(gathering, "the takeover from etcd hashes this member's keys");
			if (!hashes_of_keys(gathering->paths, &point))
				return false;
		}
		next.hashes[next.hash_count++] = point;
	}
	Check(own != NULL);
	*own = gathering->own = next;
	return true;
}

/*
 * [takeover-5] Returns true if the winner may convert its data.  After a refusal all members keep
 * waiting, so that each can read the others' hashes and tell the operator.
 */
static bool
choose_winner(Gathering *gathering, Decision *decision)
{
	const EtcdMembers *members = &gathering->etcd->members;
	TakeoverReport reports[CONFIG_MEMBERS_MAX];
	CopiesVerdict verdict;

	for (uint32_t i = 0; i < members->count; i++)
		reports[i] = gathering->copies[i].report;
	decision_make(decision, reports, members->count);
	verdict =
		copies_compare(gathering->copies, members->count, decision->winner, gathering->reason);
	if (verdict >= COPIES_USABLE && strcmp(gathering->reason, gathering->logged) != 0)
	{
		if (verdict == COPIES_REFUSED)
			log_error("cannot take over the etcd cluster", LOG_TEXT("error", gathering->reason));
		else
			log_warn("not every etcd member confirms the data that is converted",
					 LOG_TEXT("detail", gathering->reason));
		memcpy(gathering->logged, gathering->reason, sizeof(gathering->logged));
	}
	if (verdict == COPIES_PENDING || verdict == COPIES_REFUSED)
		return false;
	explain_wait(gathering->reason, etcd_members_find(members, decision->winner),
				 "it converts its data for all members");
	return true;
}

bool
agree_decide(const TakeoverPaths *paths, const EtcdDirectory *etcd, Decision *decision)
{
	static const char converting[] = "the takeover from etcd converts the data";
	Gathering *gathering = LARGE_STATIC(Gathering);

	gathering->paths = paths;
	gathering->etcd = etcd;
	gathering->own.report = own_report(etcd);
	/* With the flag, the operator has given up the other members, and the startup process removes them. */
	if (config.force_new_cluster || etcd->members.count == 1)
	{
		decision_make(decision, &gathering->own.report, 1);
		publish_text(etcd, "", converting);
		return true;
	}
	if (!hashes_summarize(paths, etcd, &gathering->own.summary))
		return false;
	publish_copy(gathering, "the takeover from etcd compares the members' Raft logs");
	for (;;)
	{
		Round round = gather_reports(gathering, decision);

		if (round == ROUND_DECIDED || round == ROUND_FAILED)
			return round == ROUND_DECIDED;
		if (round == ROUND_COMPLETE && !update_hashes(gathering))
			return false;
		if (round == ROUND_COMPLETE && choose_winner(gathering, decision) &&
			decision->winner == etcd->member_id)
			break;
		publish_copy(gathering, gathering->reason);
		(void) waiting_sleep(ROUND_PAUSE_MS, NULL);
	}
	publish_copy(gathering, converting);
	return true;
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
	return has_prefix(response->extra, AWAITED_PREFIX) &&
		   numbers_decode(response->extra + strlen(AWAITED_PREFIX), &awaited, sizeof(awaited)) !=
			   NULL &&
		   awaited == origin;
}

void
agree_confirm(const EtcdDirectory *etcd, const char *decision)
{
	if (config.force_new_cluster)
		return;
	publish_text(etcd, decision, "the takeover from etcd offers the converted data");
	for (uint32_t i = 0; i < etcd->members.count; i++)
	{
		const EtcdMember *member = &etcd->members.members[i];

		while (member->id != etcd->member_id)
		{
			char error[PEER_ASK_ERROR_SIZE], reason[WAITING_REASON_BYTES];
			const ProbeReport *response = probe_member(member, error);

			if (response != NULL && has_accepted(response, etcd, decision_origin(decision)))
				break;
			explain_wait(reason, member,
						 response == NULL ? error : "it has not accepted the converted data yet");
			publish_text(etcd, decision, reason);
			(void) waiting_sleep(ROUND_PAUSE_MS, NULL);
		}
	}
}
