/*
 * auto.c
 *	  The I/O around the decisions of a candidate (replication/membership/candidate.h).
 *
 * src/backend/bootstrap/startup/auto.c
 */
#include "rusd.h"

#include <fcntl.h>
#include <signal.h>
#include <sys/random.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include "base/ipc/process.h"
#include "base/port/largestatic.h"
#include "base/utils/instant.h"
#include "base/utils/log.h"
#include "bootstrap/datadir/snapdb.h"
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
}

/* The operator may change these while the member waits. */
static void
gather_files(Candidate *candidate)
{
	StartFacts *facts = &candidate->facts;

	signs_gather_local(facts, candidate->nearby);
	facts->is_ordered = order_is_fresh(my_fs, BOOTSTRAP_FILE);
	facts->has_snapshot = snapdb_examine(my_fs, &(uint64_t){0}) == SNAPDB_OWN;
}

static void
gather_settings(Candidate *candidate)
{
	gather_files(candidate);
	candidate->facts.forbids = !config.allow_bootstrap;
	candidate->facts.restores = config.restore_from_archive;
	candidate->facts.has_recovery_target =
		*config.restore_to_time != '\0' || config.restore_to_revision != 0;
	if (candidate->facts.has_recovery_target)
		(void) snprintf(candidate->report.extra, sizeof(candidate->report.extra),
						"%" PRId64 " %" PRIu64, config.restore_to_revision,
						instant_of_parameter(config.restore_to_time));
	candidate->facts.has_target =
		candidate->facts.has_recovery_target || *config.restore_source != '\0';
	/* With "new" this is the only look, because founders that start meanwhile fill the archive. */
	archive_helper_look(candidate, candidate->facts.mode == MODE_NEW);
	candidate_begin(candidate, clock_os.monotonic_ns(&clock_os));
	signs_load(candidate);
}

/* `founder` has the ids that follow from the flags with "new", and is NULL with "auto". */
static void
probe_next(Candidate *candidate, const NodeBootstrap *founder, uint64_t now_ns)
{
	bool is_listed = candidate->next < candidate->facts.listed;
	const DeclaredMember source = {.url_count = 1, .urls = {candidate->peers[candidate->next].url}};
	const DeclaredMember *target = is_listed ? &candidate->list->members[candidate->next] : &source;
	ProbeReport *report = LARGE_STATIC(ProbeReport);
	char error[PEER_ERROR_SIZE] = "";
	Sighting seen = {.outcome = probe_any(target->urls, target->url_count, NULL, probe_timeout_ms(),
										  report, error),
					 .report = report,
					 .error = error};
	bool runs = seen.outcome == PROBE_ANSWERED && report->state == PROBE_MEMBER;
	ConfigUrl url;

	/* etcd rejects probes, but has a member list. */
	if (founder != NULL && is_listed && (runs || seen.outcome == PROBE_REJECTED))
		remote_find_own(target, founder, &seen);
	/* A leader that calls adds this member itself, under the candidate id. */
	else if (runs && report->leader_id != 0 && (founder != NULL || now_ns >= candidate->listen_ns))
		remote_find_own(target, &(NodeBootstrap){.cluster_id = report->cluster_id}, &seen);
	/* Without TLS a survivor would answer, so this is a proxy whose member has not started. */
	if (founder != NULL && seen.outcome == PROBE_REJECTED &&
		config_urls(target->urls[0], &url, 1) == 1 && !config_url_has_tls(&url))
		seen.outcome = PROBE_UNREACHABLE;
	candidate_take_sighting(candidate, &seen, now_ns);
}

/* Queued calls come before the next probe, which may block.  Returns true if a leader invites. */
static bool
take_calls(Candidate *candidate)
{
	static bool is_leader_unnamed;
	StartFacts *facts = &candidate->facts;
	uint64_t now_ns = clock_os.monotonic_ns(&clock_os);
	int ms = now_ns < candidate->round_ns
				 ? (int) Min((candidate->round_ns - now_ns) / NS_PER_MS + 1, SLEEP_MS)
				 : 0;

	for (WaitingCall call; waiting_sleep(ms, &call); ms = 0)
	{
		now_ns = clock_os.monotonic_ns(&clock_os);
		if (call.request.cluster_id == 0)
		{
			facts->has_unnamed_sign &= !is_leader_unnamed;
			is_leader_unnamed = false;
			candidate_take_sign(candidate, call.member_urls, SIGN_CALLING, now_ns);
			continue;
		}
		/* A leader's probe has no URL.  It may be from any known peer, or from the next to connect. */
		if (facts->listed == 1 && facts->peers[0].state == PEER_SELF &&
			facts->peers[facts->count - 1].sign == SIGN_NONE && !facts->has_unnamed_sign)
			facts->has_unnamed_sign = is_leader_unnamed = true;
		if (candidate_take_request(candidate, &call.request, now_ns))
			return true;
		if (facts->call == LEADER_CALLS && call.request.removed_id == candidate->report.member_id)
			candidate->report.member_id = draw_candidate_id();
	}
	return false;
}

static void
publish_candidate(Candidate *candidate)
{
	if (candidate->facts.mode == MODE_AUTO)
	{
		candidate->report.flags = start_report_flags(&candidate->facts);
		waiting_set_awaits_bootstrap(
			candidate_awaits_bootstrap(candidate, clock_os.monotonic_ns(&clock_os)));
	}
	waiting_publish(&candidate->report, candidate->reason);
}

/* Gathers facts and decides, until this member may join or bootstrap, or has restored the archive. */
static void
await_decision(Candidate *candidate, const NodeBootstrap *founder)
{
	while (!take_calls(candidate))
	{
		uint64_t now_ns = clock_os.monotonic_ns(&clock_os);
		StartAction action = START_WAIT;

		signs_store(candidate);
		if (candidate_must_probe(candidate, now_ns))
			probe_next(candidate, founder, now_ns);
		else if (now_ns >= candidate->round_ns)
		{
			gather_files(candidate);
			if (founder == NULL)
				archive_helper_look(candidate, false);
			action = candidate_step(candidate, now_ns);
		}
		/* [start-8] The rounds continue during a restore, and must still agree at its end. */
		if (action == START_BOOTSTRAP || action == START_JOIN ||
			(action == START_RESTORE && archive_helper_restore(candidate->list)))
			break;
		signs_store(candidate);
		if (action == START_REFUSE && founder != NULL)
		{
			log_error("failed to bootstrap", LOG_TEXT("error", candidate->reason));
			_exit(EXIT_STOP);
		}
		if (force_is_requested(my_fs))
			force_settle_for(my_fs, false, REASON_FORCE_REMOVED);
		publish_candidate(candidate);
	}
}

void
founder_wait(const InitialCluster *cluster, const NodeBootstrap *start)
{
	Candidate *candidate = LARGE_STATIC(Candidate);
	DeclaredList *list = LARGE_STATIC(DeclaredList);

	/* After discovery, names need not be unique. */
	for (const InitialMember *from = cluster->members; list->count < cluster->count; from++)
	{
		DeclaredMember *to = &list->members[list->count++];

		to->name = from == cluster->own ? config.name : from->urls[0].text;
		for (int i = 0; i < from->url_count; i++)
			to->urls[to->url_count++] = from->urls[i].text;
	}
	candidate->list = list;
	candidate->facts.mode = MODE_NEW;
	candidate->founded_id = start->cluster_id;
	probe_report_init(&candidate->report, PROBE_EMPTY);
	gather_settings(candidate);
	/* A standalone node was never configured for other members, and need not wait for their calls. */
	if (cluster->count > 1 || config_is_set("initial-cluster"))
	{
		candidate->round_ns = candidate->listen_ns;
		publish_candidate(candidate);
		(void) kill(getppid(), SIGURG);
	}
	await_decision(candidate, start);
	for (int i = 0; i < candidate->facts.listed; i++)
		if (candidate->facts.peers[i].state == PEER_STALLED ||
			candidate->facts.peers[i].state == PEER_REJECTED)
			log_warn("bootstrapping without knowing whether a listed member has data",
					 LOG_TEXT("url", candidate->peers[i].url),
					 LOG_TEXT("error", candidate->peers[i].detail));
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
	ProbeRequest joined;

	prepare_candidate(candidate, orders);
	gather_settings(candidate);
	publish_candidate(candidate);
	if (candidate->facts.is_seed)
		check_seed();
	await_decision(candidate, NULL);
	waiting_end();
	if (candidate->decision.action != START_JOIN)
		return true;
	joined = candidate->callers[0].request;
	if (candidate->decision.reason == REASON_ADDED)
	{
		const CandidatePeer *peer = &candidate->peers[candidate->decision.peer];

		joined = (ProbeRequest){.cluster_id = peer->history.cluster_id,
								.history_id = peer->history.history_id,
								.member_id = peer->own_id};
	}
	*join = (NodeBootstrap){.cluster_id = joined.cluster_id, .member_id = joined.member_id};
	log_info("joining a cluster", LOG_ID("cluster-id", join->cluster_id),
			 LOG_ID("local-member-id", join->member_id));
	if (orders->is_removed)
		set_old_data_aside(orders, &joined, join->member_id);
	return false;
}
