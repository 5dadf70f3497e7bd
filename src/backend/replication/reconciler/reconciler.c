/*
 * reconciler.c
 *	  The process reconciler: the I/O around reconcile_step(), and the check before a forced cluster.
 *
 * src/backend/replication/reconciler/reconciler.c
 */
#include "rusd.h"

#include <unistd.h>

#include "base/ipc/area.h"
#include "base/ipc/latch.h"
#include "base/ipc/positions.h"
#include "base/ipc/process.h"
#include "base/ipc/repairs.h"
#include "base/ipc/requests.h"
#include "base/ipc/ring.h"
#include "base/port/largestatic.h"
#include "base/utils/log.h"
#include "etcdformat/ids/ids.h"
#include "network/sandbox/confine.h"
#include "replication/membership/decide.h"
#include "replication/membership/force.h"
#include "replication/membership/olddata.h"
#include "replication/membership/reconcile.h"
#include "replication/peer/probe.h"
#include "replication/reconciler/reconciler.h"
#include "restorenotice.h"
#include "storage/wal/recovery.h"
#include "survey.h"

#define BUSY_MS 50
#define IDLE_MS 200
/* The pause between two rounds of probes to all voters. */
#define SURVEY_NS (1000 * NS_PER_MS)
/* An ordinary join is over sooner, and is neither a condition nor worth a warning. */
#define PENDING_NS (5000 * NS_PER_MS)
#define LOG_AGAIN_NS (30000 * NS_PER_MS)
/* Members believe in their leader for up to two election timeouts after the quorum is lost. */
#define FORCE_ELECTIONS 4

static uint64_t
reconciler_now(void)
{
	return clock_os.monotonic_ns(&clock_os);
}

static void
reconciler_sleep(int ms)
{
	latch_reset(my_latch);
	if (!stop_requested)
		(void) latch_wait(my_latch, ms, WAIT_EVENT_RECONCILER_MAIN);
}

/* ---- rusdctl force-new-cluster ---- */

/* What the rounds of probes for one request have found.  This member is the first peer. */
typedef struct ForceCheck
{
	StartFacts facts;
	ProbeReport own;
	struct
	{
		char name[PROBE_NAME_BYTES];
		char error[200];
	} peers[START_PEERS_MAX];
} ForceCheck;

static bool
awaits_declared_size(void)
{
	return atomic_load(&my_shm->root->declared) == DECLARED_FIRST;
}

static PeerFacts
force_peer_facts(const ProbeReport *own, const ProbeReport *peer)
{
	if (peer->state != PROBE_MEMBER || peer->cluster_id != own->cluster_id)
		return (PeerFacts){.state = PEER_EMPTY};
	return (PeerFacts){peer->leader_id != 0 ? PEER_LED : PEER_SURVIVOR, SIGN_NONE, peer->member_id,
					   peer->last_term, peer->last_index};
}

/* Returns true if the member runs.  Evidence of life outlasts silence, which may be a forced restart. */
static bool
force_probe(ForceCheck *check, const StoreMember *member, int place)
{
	ProbeReport *peer = LARGE_STATIC(ProbeReport);
	PeerFacts *facts = &check->facts.peers[place];
	char error[PEER_ERROR_SIZE];
	ProbeOutcome outcome = probe_any((const char *const *) member->peer_urls,
									 member->peer_url_count, NULL, probe_timeout_ms(), peer, error);

	(void) snprintf(check->peers[place].name, PROBE_NAME_BYTES, "%s", member->name);
	if (outcome == PROBE_ANSWERED)
		*facts = force_peer_facts(&check->own, peer);
	else if ((PeerState) outcome >= facts->state || outcome == PROBE_STALLED)
	{
		facts->state = (PeerState) outcome;
		(void) snprintf(check->peers[place].error, sizeof(check->peers[place].error), "%.199s",
						error);
	}
	/* A member that has answered, and now rejects, is still running. */
	return outcome >= PROBE_STALLED && facts->id == member->id &&
		   (outcome != PROBE_ANSWERED || peer->history_id == check->own.history_id);
}

static bool
force_gather(PageAccess *access, ForceCheck *check)
{
	StartFacts *facts = &check->facts;
	uint32_t voters = 0, running = 0;
	StoreMember member;
	Status status;

	facts->is_removed = atomic_load(&my_shm->requests->member_removed) != 0;
	facts->peers[0] = force_peer_facts(&check->own, &check->own);
	memcpy(check->peers[0].name, check->own.name, PROBE_NAME_BYTES);
	facts->listed = 1;
	for (uint64_t after = 0; (status = survey_next_member(access, after, &member)) == RUSD_OK;)
	{
		bool runs = member.id == check->own.member_id ||
					(!member.is_witness && force_probe(check, &member, facts->listed++));

		after = member.id;
		voters += !member.is_learner;
		running += !member.is_learner && runs;
		store_member_free(&member);
	}
	facts->has_majority = 2 * running > voters;
	/* A lone seed leads and is its own majority, but neither makes it serve. */
	if (voters == 1 && running == 1 && awaits_declared_size())
	{
		facts->peers[0].state = PEER_SURVIVOR;
		facts->has_majority = false;
	}
	return status == RUSD_END;
}

/* Waits for the replay of the WAL.  Returns false if there is no need to probe the peers. */
static bool
force_read_own(ForceCheck *check)
{
	StartFacts *facts = &check->facts;

	for (; !stop_requested; reconciler_sleep(IDLE_MS))
	{
		bool is_known = atomic_load(&my_shm->positions->applied_index) >=
							my_shm->recovered->hard_state.commit_index &&
						probe_report_running(my_shm, &check->own);
		ControlState control;

		shm_control_read(my_shm, &control);
		facts->lacks_store =
			shm_store_is_missing(my_shm) || (is_known && check->own.state != PROBE_MEMBER);
		facts->is_only_voter = is_known && control.role == ROLE_LEADER &&
							   control.voters_count == 1 && !awaits_declared_size();
		if (facts->lacks_store || facts->is_only_voter)
		{
			StartDecision decision = start_decide(facts);

			force_settle_for(my_fs, decision.action == START_RUN, decision.reason);
			break;
		}
		if (is_known)
			return true;
	}
	return false;
}

/* Exits with EXIT_FORCE, or settles the request.  The startup process applies it. */
static void
check_force_request(PageAccess *access, ForceCheck *check)
{
	uint64_t end_ns =
		reconciler_now() + FORCE_ELECTIONS * (uint64_t) config.election_timeout * NS_PER_MS;
	StartReason logged = REASON_COUNT;

	for (; force_read_own(check); reconciler_sleep(IDLE_MS))
	{
		char text[START_TEXT_BYTES] = "could not read the members";

		check->facts.is_overdue = reconciler_now() >= end_ns || !check->facts.is_ordered;
		if (force_gather(access, check) && !stop_requested)
		{
			StartDecision decision = start_decide(&check->facts);
			int peer = Max(decision.peer, 0);

			if (decision.action == START_FORCE)
				_exit(decision.reason == REASON_FORCE ? EXIT_FORCE : EXIT_FORCE_UNCOMPARED);
			start_explain(decision.reason, check->peers[peer].name, "", check->peers[peer].error,
						  text);
			if (decision.action == START_REFUSE && peer > 0 && decision.reason != logged)
				log_info("a peer objects to rusdctl force-new-cluster", LOG_TEXT("reason", text));
			logged = decision.reason;
		}
		if (check->facts.is_overdue && !stop_requested)
		{
			force_settle(my_fs, false, text);
			return;
		}
	}
}

/* ---- the declared list ---- */

/* Returns the status of the applied entry, or why raft has refused it. */
static Status
propose_and_wait(ProposalWriter *writer, Bytes payload)
{
	ProposalPiece piece = {.total_length = (uint32_t) payload.length,
						   .kind = ENTRY_MEMBER,
						   .flags = PROPOSAL_FREES_SPACE,
						   .deadline_ns = reconciler_now() + config_request_limit_ns()};
	uint32_t offset = 0;
	Reply reply;

	piece.sequence = proposal_begin(writer);
	/* The ring is empty, because each earlier proposal has got its reply. */
	Check(proposal_put(writer, &piece, payload.data, &offset));
	proposal_wake(writer);
	/* Without a leader that takes any time, during which this process has nothing else to do. */
	for (;;)
	{
		latch_reset(my_latch);
		if (stop_requested)
			return RUSD_STOPPED;
		if (reply_take(writer, &reply))
			return reply.status < RUSD_STATUS_COUNT ? (Status) reply.status : RUSD_INVALID;
		(void) latch_wait(my_latch, IDLE_MS, WAIT_EVENT_RECONCILER_MAIN);
	}
}

/* Returns false if the change was refused.  The next step decides again. */
static bool
carry_out_change(Reconciler *reconciler, ProposalWriter *writer, const ReconcileAction *action)
{
	Status status = propose_and_wait(writer, action->payload);
	RaftChange change = raft_change_of_entry(0, action->payload.data);

	free((void *) (uintptr_t) action->payload.data);
	if (status == RUSD_OK)
		log_info(action->message, LOG_ID("member-id", change.member_id));
	else
		(void) snprintf(reconciler->problem, sizeof(reconciler->problem), "%s: %s", action->message,
						status_text(status));
	return status == RUSD_OK;
}

static void
carry_out_probe(Reconciler *reconciler, const ReconcileAction *action)
{
	ProbeReport *report = LARGE_STATIC(ProbeReport);
	char error[PEER_ERROR_SIZE];
	ProbeOutcome outcome =
		probe_any(action->target->urls, action->target->url_count,
				  action->is_call ? &action->request : NULL, probe_timeout_ms(), report, error);

	reconcile_take(reconciler, action, outcome == PROBE_ANSWERED ? report : NULL, error);
}

/* A problem that becomes a condition, and is logged now and then, if it lasts. */
typedef struct Pending
{
	Condition condition;
	const char *warning;
	const char *resolved;
	uint64_t since_ns;
	uint64_t log_again_ns;
} Pending;

/* `problem` is empty if there is none. */
static void
report_pending(Pending *pending, const char *problem)
{
	uint64_t now = reconciler_now();

	if (*problem == '\0')
	{
		pending->since_ns = pending->log_again_ns = 0;
		if (condition_clear(my_area, pending->condition))
			log_info(pending->resolved);
		return;
	}
	if (pending->since_ns == 0)
		pending->since_ns = now;
	if (now - pending->since_ns < PENDING_NS || now < pending->log_again_ns)
		return;
	pending->log_again_ns = now + LOG_AGAIN_NS;
	(void) condition_raise(my_area, pending->condition, CONDITION_NO_DETAIL);
	log_warn(pending->warning, LOG_TEXT("reason", problem));
}

static void
report_problem(const char *problem)
{
	static Pending pending = {.condition = CONDITION_MEMBERSHIP_PENDING,
							  .warning = "the members differ from the declared list",
							  .resolved = "this member no longer waits for a membership change"};

	report_pending(&pending, problem);
}

/* A stopping member's file may be outdated, so it only waits to be let go. */
static void
survey_if_due(Reconciler *reconciler, PageAccess *access, ProposalWriter *writer, bool *voter_stays)
{
	static Pending pending = {.condition = CONDITION_MEMBERS_FILE_PENDING,
							  .warning = "--members-file is not in force",
							  .resolved = "--members-file is in force"};
	static uint64_t due_ns;

	if (reconciler_now() < due_ns)
		return;
	if (atomic_load(&my_shm->requests->stop_delayed) != 0)
	{
		if (survey_allows_stop(access, reconciler_now(), voter_stays))
			_exit(EXIT_MAY_STOP);
	}
	else if (*config.members_file != '\0')
	{
		ReconcileAction action;
		const char *problem = survey_members_file(access, reconciler->initial, &action);

		if (action.kind == RECONCILE_PROPOSE && carry_out_change(reconciler, writer, &action))
			problem = NULL;
		report_pending(&pending, problem != NULL ? problem : "");
	}
	else
		return;
	due_ns = reconciler_now() + SURVEY_NS;
}

/*
 * The seed bootstraps if all members in its list are empty.  If those are no majority, that needs no
 * more than a fault which the cluster is meant to survive.
 */
static bool
initial_list_is_stale(const Reconciler *reconciler)
{
	const DeclaredList *initial = reconciler->initial;
	RaftConfiguration members;
	uint32_t voters = 0;

	if (initial == NULL || initial->count == 0 || !config.allow_bootstrap ||
		*config.members_file != '\0' || strcmp(initial->members[0].name, config.name) != 0)
		return false;
	(void) shm_configuration_read(my_shm, &members);
	for (uint32_t i = 0; i < members.member_count; i++)
		voters += !members.members[i].is_learner && !configuration_has_witness_at(&members, i);
	return 2 * initial->count <= voters;
}

static void
report_stale_list(const Reconciler *reconciler)
{
	static uint64_t since_ns;

	if (!initial_list_is_stale(reconciler))
	{
		since_ns = 0;
		(void) condition_clear(my_area, CONDITION_INITIAL_CLUSTER_STALE);
	}
	else if (since_ns == 0)
		since_ns = reconciler_now();
	else if (reconciler_now() - since_ns >= PENDING_NS &&
			 condition_raise(my_area, CONDITION_INITIAL_CLUSTER_STALE, CONDITION_NO_DETAIL))
		log_warn(
			"--initial-cluster lacks members of this cluster: after a volume loss, this member "
			"could bootstrap an empty one next to it; update the flag and restart",
			LOG_TEXT("initial-cluster", config.initial_cluster));
}

static bool
is_own_url(const char *url)
{
	ConfigUrl own[CONFIG_URLS_MAX];
	int count = config_urls(config.initial_advertise_peer_urls, own, CONFIG_URLS_MAX);

	for (int i = 0; i < count; i++)
		if (strcmp(own[i].text, url) == 0)
			return true;
	return false;
}

/* Returns true when nothing is left to do. */
static bool
delete_old_data(const ControlState *control)
{
	RootHistory history;
	bool exists;
	Status status;

	if (!control->ready || control->is_learner || !shm_history_read(my_shm, &history))
		return false;
	status = olddata_exists(my_fs, &exists);
	if (status == RUSD_OK && exists && (status = olddata_delete(my_fs, history.id)) == RUSD_OK)
		log_info("deleted the data from before this member's removal");
	if (status == RUSD_MEMBER_EXISTS)
		log_warn(
			"keeping the data from before this member's removal: they may have writes that this "
			"cluster lacks",
			LOG_TEXT("files", OLDDATA_PREFIX "*"));
	else if (status != RUSD_OK)
		log_warn("could not delete the data from before this member's removal",
				 LOG_TEXT("files", OLDDATA_PREFIX "*"), LOG_TEXT("error", status_text(status)));
	return true;
}

/* A member with data starts with any --initial-cluster.  An invalid one then names no member. */
static const DeclaredList *
read_initial_list(void)
{
	DeclaredList *list = LARGE_STATIC(DeclaredList);
	char error[DECLARED_ERROR_BYTES];

	if (!declared_parse(config.initial_cluster, list, error))
		list->count = 0;
	return list;
}

static bool
guards_replacement(void)
{
	RootAuth auth;

	return config_guards_replacement(!shm_auth_read(my_shm, UINT64_MAX, &auth) ||
									 auth.enabled != 0);
}

does_not_return void
reconciler_main(bool (*archived_end)(uint64_t history_id, LogPosition *end))
{
	Reconciler *reconciler = LARGE_STATIC(Reconciler);
	PageAccess access = {.shm = my_shm, .area = my_area, .slot = my_slot, .wait = page_wait_latch};
	/* Before the sandbox, which allows writing only to a request that exists now. */
	bool has_request = force_is_requested(my_fs);
	ForceCheck *check = LARGE_STATIC(ForceCheck);
	bool is_clean = false, voter_stays = false;
	ProposalWriter writer;

	if (shm_restrict(my_shm, my_slot, 1) != RUSD_OK)
		_exit(1);
	check->facts.mode = MODE_FORCE;
	check->facts.is_ordered = order_is_fresh(my_fs, FORCE_FILE);
	has_request = has_request && force_read_own(check);
	/* The sandbox cannot run rclone. */
	if (has_request && !archived_end(check->own.history_id, &check->facts.archived))
		check->facts.archive = ARCHIVE_FAULTY;
	confine(CONFINE_RECONCILER);
	proposal_writer_init(&writer, my_shm, my_slot);
	reconciler->token = probe_digest(config.initial_cluster_token);
	reconciler->initial = config_is_auto() ? read_initial_list() : NULL;
	reconciler->is_candidate_id = member_id_is_candidate;
	reconciler->is_own_url = is_own_url;
	if (has_request)
		check_force_request(&access, check);
	while (!stop_requested)
	{
		ReconcileAction action;
		Status status;
		bool has_acted;

		reconciler->replaces_none = guards_replacement();
		status = reconcile_step(reconciler, &access, reconciler_now(), &action);
		has_acted = action.kind == RECONCILE_PROBE;
		if (status != RUSD_OK)
			(void) snprintf(reconciler->problem, sizeof(reconciler->problem),
							"could not read the members: %s", status_text(status));
		else if (action.kind == RECONCILE_PROPOSE)
			has_acted = carry_out_change(reconciler, &writer, &action);
		else if (action.kind == RECONCILE_PROBE)
			carry_out_probe(reconciler, &action);
		restore_notices_update(&access, reconciler_now());
		report_problem(reconciler->problem);
		report_stale_list(reconciler);
		survey_if_due(reconciler, &access, &writer, &voter_stays);
		reconciler->admits_none = config.restore_from_archive && !voter_stays &&
								  atomic_load(&my_shm->requests->stop_delayed) != 0;
		is_clean = is_clean || delete_old_data(&reconciler->control);
		if (!has_acted)
			reconciler_sleep(reconciler->problem[0] != '\0' ? BUSY_MS : IDLE_MS);
	}
	_exit(0);
}
