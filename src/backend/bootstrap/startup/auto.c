/*
 * auto.c
 *	  The I/O around the decisions of a candidate (replication/membership/candidate.h).
 *
 * src/backend/bootstrap/startup/auto.c
 */
#include "rusd.h"

#include <fcntl.h>
#include <sys/random.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include "base/ipc/process.h"
#include "base/port/largestatic.h"
#include "base/utils/log.h"
#include "bootstrap/startup/archivehelper.h"
#include "bootstrap/startup/auto.h"
#include "bootstrap/startup/remote.h"
#include "bootstrap/startup/signs.h"
#include "bootstrap/startup/waiting.h"
#include "etcdformat/ids/ids.h"
#include "replication/consensus/consensus.h"
#include "replication/membership/candidate.h"
#include "replication/membership/force.h"
#include "replication/membership/olddata.h"
#include "replication/peer/probe.h"
#include "storage/wal/segment.h"

#define SLEEP_MS 250

const DeclaredList *
auto_initial_list(void)
{
	DeclaredList *list = LARGE_STATIC(DeclaredList);
	char error[DECLARED_ERROR_BYTES];

	if (list->count == 0 && !declared_parse(config.initial_cluster, list, error))
	{
		if (*config.members_file != '\0')
			log_error(
				"this member cannot bootstrap or join a cluster without a usable --members-file");
		else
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

/* Raises *arg to the modification time of a WAL segment. */
static bool
note_segment_time(void *arg, int directory, const char *name)
{
	uint64_t sequence, first_index;
	time_t *newest = arg;
	struct stat st;

	if (wal_segment_parse(name, &sequence, &first_index) && fstatat(directory, name, &st, 0) == 0)
		*newest = Max(*newest, st.st_mtime);
	return true;
}

static void
describe_last_write(Candidate *candidate)
{
	int directory = my_fs->open(my_fs, WAL_FOLDER, O_RDONLY | O_DIRECTORY);
	time_t newest = 0;
	struct tm utc;

	if (directory < 0)
		return;
	if (fs_each(directory, ".", note_segment_time, &newest) && newest != 0 &&
		gmtime_r(&newest, &utc) != NULL)
		(void) strftime(candidate->last_write, sizeof(candidate->last_write),
						", no write after %Y-%m-%dT%H:%M:%SZ", &utc);
	my_fs->close(my_fs, directory);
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
	candidate->report.revision = orders->revision;
	if (orders->is_removed)
		describe_last_write(candidate);
	candidate_begin(candidate, clock_os.monotonic_ns(&clock_os));
}

static void
probe_next(Candidate *candidate, const char *call_sign)
{
	const DeclaredMember *target = &candidate->list->members[candidate->next];
	ProbeReport *report = LARGE_STATIC(ProbeReport);
	char error[PEER_ERROR_SIZE];
	Status status =
		probe_any(target->urls, target->url_count, NULL, probe_timeout_ms(), report, error);

	candidate_take_report(candidate, status == RUSD_OK ? report : NULL, error);
	if (status != RUSD_OK && !candidate_is_seed(candidate))
		candidate->has_obstacle |=
			!probe_found_no_process(target->urls[target->url_count - 1], error);
	/* [membership-9] The file may shrink, so that the seed no longer probes that member. */
	if (candidate->has_seen_data && candidate_is_seed(candidate) && *config.members_file != '\0' &&
		*call_sign == '\0')
		sign_remember_list();
}

static void
update_signs(Candidate *candidate, const char *call_sign)
{
	bool restores;

	(void) snprintf(candidate->sign, sizeof(candidate->sign), "%s", call_sign);
	sign_in_archive(candidate->sign);
	candidate->is_ordered = signs_are_overridden();
	restores = archive_helper_poll(candidate->sign) && !candidate->is_ordered;
	/* Rounds that have allowed a restore do not count for an empty cluster. */
	if (restores != ((candidate->report.flags & PROBE_AWAITS_RESTORE) != 0))
		candidate->empty_rounds = 0;
	candidate->report.flags =
		(config.allow_bootstrap ? 0 : PROBE_FORBIDS) | (restores ? PROBE_AWAITS_RESTORE : 0) |
		(candidate->sign[0] != '\0' && !candidate->is_ordered ? PROBE_SAW_CLUSTER : 0);
}

/* [membership-1] An id of "member add" is free until its member has started, as with "existing". */
static CandidateAction
adopt_added_member(Candidate *candidate, NodeBootstrap *join)
{
	Status status = remote_find_own(&candidate->list->members[candidate->led], join);

	if (status == RUSD_OK && !member_id_is_candidate(join->member_id) &&
		join->cluster_id == candidate->running[candidate->led].cluster_id)
		return CANDIDATE_JOIN;
	if (status == RUSD_MEMBER_EXISTS)
		(void) snprintf(
			candidate->reason, sizeof(candidate->reason),
			"this member has no data, but the cluster has it as member %" PRIx64 ", and "
			"the leader has not offered to replace it: check that the volume is mounted; "
			"if it is lost, and this member is not declared or an upgrade is not "
			"finalized, run rusdctl member remove %" PRIx64 ", then add it again",
			join->member_id, join->member_id);
	return CANDIDATE_WAIT;
}

/*
 * A cluster with a leader holds all that any member of its history has committed.  A member that has
 * lost its WAL cannot read its history id.  But a cluster that was never forced or restored has had
 * only one history.
 */
static void
set_old_data_aside(const StartupOrders *orders, const ProbeRequest *leader, uint64_t member_id)
{
	bool is_held = orders->history_id == leader->history_id || orders->revision == 1 ||
				   (orders->history_id == 0 && orders->had_peers && leader->flags == 0 &&
					leader->revision >= orders->revision);
	Status status = olddata_set_aside(my_fs, is_held ? leader->history_id : 0, member_id);

	if (status != RUSD_OK)
		log_stop("could not set the data of the removed member aside",
				 LOG_TEXT("error", status_text(status)));
}

bool
auto_wait(const StartupOrders *orders, void (*check_seed)(void), NodeBootstrap *join)
{
	Candidate *candidate = LARGE_STATIC(Candidate);
	CandidateAction action = CANDIDATE_PROBE;
	char call_sign[CANDIDATE_REASON_BYTES] = "";
	ProbeRequest joined = {0};

	prepare_candidate(candidate, orders);
	sign_in_marker(call_sign);
	update_signs(candidate, call_sign);
	waiting_publish(&candidate->report, candidate->reason);
	if (candidate_is_seed(candidate))
		check_seed();
	while (action != CANDIDATE_JOIN && action != CANDIDATE_BOOTSTRAP)
	{
		WaitingCall call = {0};
		uint64_t now_ns;

		/* Queued calls come before the next probe, which may block in the resolver. */
		for (int ms = action == CANDIDATE_WAIT ? SLEEP_MS : 0;
			 call.request.cluster_id == 0 && waiting_sleep(ms, &call); ms = 0)
		{
			sign_in_call(&call, call_sign);
			candidate->has_seen_data |= call.member_urls[0] != '\0';
		}
		now_ns = clock_os.monotonic_ns(&clock_os);
		update_signs(candidate, call_sign);
		*join = (NodeBootstrap){.cluster_id = call.request.cluster_id,
								.member_id = call.request.member_id};
		action = call.request.cluster_id != 0
					 ? candidate_take_request(candidate, &call.request, now_ns)
					 : candidate_step(candidate, now_ns);
		if (action == CANDIDATE_PROBE)
			probe_next(candidate, call_sign);
		joined = call.request;
		if (action == CANDIDATE_ASK)
			joined.history_id = candidate->running[candidate->led].history_id;
		if (action == CANDIDATE_ASK)
			action = adopt_added_member(candidate, join);
		/* [start-8] The rounds continue during a restore, and must still agree at its end. */
		if (action == CANDIDATE_BOOTSTRAP &&
			(candidate->report.flags & PROBE_AWAITS_RESTORE) != 0 &&
			!archive_helper_restore(candidate->list))
			action = CANDIDATE_WAIT;
		if (action == CANDIDATE_REDRAW)
			candidate->report.member_id = draw_candidate_id();
		if (force_is_requested(my_fs))
			force_settle(my_fs, false, "this member was removed from its cluster");
		waiting_set_awaits_bootstrap(candidate_awaits_bootstrap(candidate, now_ns));
		waiting_publish(&candidate->report, candidate->reason);
	}
	waiting_end();
	if (action == CANDIDATE_BOOTSTRAP)
		return true;
	log_info("joining a cluster", LOG_ID("cluster-id", join->cluster_id),
			 LOG_ID("local-member-id", join->member_id));
	if (orders->is_removed)
		set_old_data_aside(orders, &joined, join->member_id);
	return false;
}
