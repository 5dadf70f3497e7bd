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
#include "replication/peer/probe.h"
#include "takeover_int.h"

#define PROBE_TIMEOUT_MS 5000
#define ROUND_PAUSE_MS 200

StaticAssert(DECISION_TEXT_BYTES <= PROBE_EXTRA_BYTES, "a decision fits into a response");

typedef enum Round
{
	ROUND_COMPLETE,   /* all members have reported */
	ROUND_INCOMPLETE, /* `reason` says which has not */
	ROUND_DECIDED,    /* another member has won, and is fenced */
	ROUND_FAILED      /* the reason is logged */
} Round;

typedef struct Gathering
{
	const EtcdDirectory *etcd;
	TakeoverReport own;
	TakeoverReport reports[CONFIG_MEMBERS_MAX];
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
		_exit(probe_any(urls, member->url_count, NULL, &result->response, result->error) !=
			  RUSD_OK);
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
		(void) snprintf(error, PEER_ASK_ERROR_SIZE, "it has no data: remove it in etcd first");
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
	const TakeoverReport *reports = gathering->reports;

	for (uint32_t i = 0; i < gathering->etcd->members.count; i++)
		for (uint32_t k = 0; k < i; k++)
		{
			const char *conflict = reports[i].member_id != 0 && reports[k].member_id != 0
									   ? report_conflict(&reports[i], &reports[k])
									   : NULL;

			if (conflict == NULL)
				continue;
			log_error("cannot take over the etcd cluster: two members disagree",
					  LOG_ID("member-id", reports[k].member_id),
					  LOG_ID("other-member-id", reports[i].member_id), LOG_TEXT("error", conflict));
			return ROUND_FAILED;
		}
	return ROUND_COMPLETE;
}

/* [takeover-2] */
static Round
accept_decision(const Gathering *gathering, const ProbeReport *response, Decision *decision)
{
	*decision = (Decision){.winner = response->member_id};
	if (decision_covers(response->extra, &gathering->own))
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

	memset(gathering->reports, 0, sizeof(gathering->reports));
	for (uint32_t i = 0; i < members->count; i++)
	{
		const EtcdMember *member = &members->members[i];
		char error[PEER_ASK_ERROR_SIZE];
		const char *why = error;
		const ProbeReport *response;
		TakeoverReport report;

		if (member->id == gathering->own.member_id)
		{
			gathering->reports[i] = gathering->own;
			continue;
		}
		response = probe_member(member, error);
		if (response != NULL && response->state == PROBE_MEMBER)
			why = "it has finished a takeover; if that was undone here, undo it on all members";
		else if (response != NULL &&
				 strncmp(response->extra, DECISION_PREFIX, strlen(DECISION_PREFIX)) == 0)
			return accept_decision(gathering, response, decision);
		else if (response != NULL && report_decode(response->extra, &report) != NULL &&
				 report.member_id == member->id)
		{
			gathering->reports[i] = report;
			continue;
		}
		else if (response != NULL)
			why = "its report is malformed";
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

bool
agree_decide(const EtcdDirectory *etcd, Decision *decision)
{
	static const char converting[] = "the takeover from etcd converts the data";
	Gathering *gathering = LARGE_STATIC(Gathering);
	char report[REPORT_TEXT_BYTES];

	gathering->etcd = etcd;
	gathering->own = own_report(etcd);
	report_encode(&gathering->own, report);
	/* The operator has given up the other members, and the startup process will remove them. */
	if (config.force_new_cluster)
	{
		decision_make(decision, &gathering->own, 1);
		publish_text(etcd, "", converting);
		return true;
	}
	publish_text(etcd, report, "the takeover from etcd compares the members' Raft logs");
	for (;;)
	{
		Round round = gather_reports(gathering, decision);

		if (round == ROUND_DECIDED || round == ROUND_FAILED)
			return round == ROUND_DECIDED;
		if (round == ROUND_COMPLETE)
		{
			decision_make(decision, gathering->reports, etcd->members.count);
			if (decision->winner == etcd->member_id)
				break;
			explain_wait(gathering->reason, etcd_members_find(&etcd->members, decision->winner),
						 "it converts its data for all members");
		}
		publish_text(etcd, report, gathering->reason);
		(void) waiting_sleep(ROUND_PAUSE_MS, NULL);
	}
	publish_text(etcd, report, converting);
	return true;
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

			/* A member with entries has bootstrapped again, or is left from an earlier takeover. */
			if (response != NULL && response->state == PROBE_MEMBER &&
				response->cluster_id == etcd->cluster_id && response->last_index == 0)
				break;
			explain_wait(reason, member,
						 response == NULL ? error : "it has not accepted the converted data yet");
			publish_text(etcd, decision, reason);
			(void) waiting_sleep(ROUND_PAUSE_MS, NULL);
		}
	}
}
