/*
 * auto.c
 *	  The I/O around the decisions of a candidate (replication/membership/candidate.h).
 *
 * src/backend/bootstrap/startup/auto.c
 */
#include "rusd.h"

#include <sys/random.h>
#include <unistd.h>

#include "base/ipc/process.h"
#include "base/port/largestatic.h"
#include "base/utils/log.h"
#include "bootstrap/startup/auto.h"
#include "bootstrap/startup/waiting.h"
#include "etcdformat/ids/ids.h"
#include "replication/consensus/consensus.h"
#include "replication/membership/candidate.h"
#include "replication/membership/force.h"
#include "replication/membership/olddata.h"
#include "replication/peer/probe.h"

#define PROBE_MS 1000
#define SLEEP_MS 250

const DeclaredList *
auto_initial_list(void)
{
	DeclaredList *list = LARGE_STATIC(DeclaredList);
	char error[DECLARED_ERROR_BYTES];

	if (list->count == 0 && !declared_parse(config.initial_cluster, list, error))
	{
		log_error("invalid --initial-cluster", LOG_TEXT("error", error));
		_exit(EXIT_STOP);
	}
	return list;
}

void
auto_seed_entries(const DeclaredList *list, uint64_t member_id, InitialEntry entries[2])
{
	const DeclaredMember *seed = &list->members[0];
	EntryMember add = {.member_id = member_id,
					   .action = MEMBER_ADD,
					   .max_learners = 1,
					   .peer_url_count = seed->url_count};
	EntryMember declare = {.member_id = member_id,
						   .action = list->count > 1 ? MEMBER_DECLARE_FIRST : MEMBER_DECLARE,
						   .judged_at = 1};

	entries[0] =
		(InitialEntry){.kind = ENTRY_MEMBER, .payload = member_entry_encode(&add, "", seed->urls)};
	entries[1] = (InitialEntry){.kind = ENTRY_MEMBER,
								.payload = member_entry_encode(&declare, list->text, NULL)};
}

static uint64_t
draw_candidate_id(void)
{
	uint64_t id = 0;

	while (id == 0 || member_id_awaits_vote(id))
	{
		Check(getrandom(&id, sizeof(id), 0) == sizeof(id));
		id = member_id_of_candidate(id);
	}
	return id;
}

static void
prepare_candidate(Candidate *candidate, const StartupOrders *orders)
{
	bool has_old_data;
	Status status = olddata_exists(my_fs, &has_old_data);

	if (status != RUSD_OK)
		log_stop("could not read the data directory", LOG_TEXT("error", status_text(status)));
	candidate->list = auto_initial_list();
	probe_report_init(&candidate->report,
					  orders->is_removed || has_old_data ? PROBE_REMOVED : PROBE_EMPTY);
	candidate->report.member_id = draw_candidate_id();
	candidate->report.cluster_id = orders->cluster_id;
	candidate->report.history_id = orders->history_id;
	candidate_begin(candidate, clock_os.monotonic_ns(&clock_os));
}

static void
probe_next(Candidate *candidate)
{
	const DeclaredMember *target = &candidate->list->members[candidate->next];
	ProbeReport *report = LARGE_STATIC(ProbeReport);
	char error[PEER_ASK_ERROR_SIZE];
	Status status = probe_any(target->urls, target->url_count, NULL, PROBE_MS, report, error);

	candidate_take_report(candidate, status == RUSD_OK ? report : NULL, error);
}

bool
auto_wait(const StartupOrders *orders, void (*check_seed)(void), NodeBootstrap *join)
{
	Candidate *candidate = LARGE_STATIC(Candidate);
	CandidateAction action = CANDIDATE_PROBE;
	ProbeRequest request = {0};
	Status status;

	prepare_candidate(candidate, orders);
	waiting_publish(&candidate->report, candidate->reason);
	if (candidate_is_seed(candidate))
		check_seed();
	while (action != CANDIDATE_JOIN && action != CANDIDATE_BOOTSTRAP)
	{
		/* Queued requests come before the next probe, which may block in the resolver. */
		if (waiting_sleep(action == CANDIDATE_WAIT ? SLEEP_MS : 0, &request))
			action = candidate_take_request(candidate, &request, clock_os.monotonic_ns(&clock_os));
		else
			action = candidate_step(candidate, clock_os.monotonic_ns(&clock_os));
		if (action == CANDIDATE_PROBE)
			probe_next(candidate);
		if (action == CANDIDATE_REDRAW)
			candidate->report.member_id = draw_candidate_id();
		if (force_is_requested(my_fs))
			force_settle(my_fs, false, "this member was removed from its cluster");
		waiting_publish(&candidate->report, candidate->reason);
	}
	waiting_end();
	if (action == CANDIDATE_BOOTSTRAP)
		return true;
	*join = (NodeBootstrap){.cluster_id = request.cluster_id, .member_id = request.member_id};
	log_info("joining a cluster", LOG_ID("cluster-id", join->cluster_id),
			 LOG_ID("local-member-id", join->member_id));
	if (orders->is_removed && (status = olddata_set_aside(my_fs)) != RUSD_OK)
		log_stop("could not set the data of the removed member aside",
				 LOG_TEXT("error", status_text(status)));
	return false;
}
