/*
 * auto.c
 *	  Hosts under automatic membership: their candidates, probes and reconcilers.
 *
 * The decisions are the server's (membership/decide.h and reconcile.h).  This file does what
 * startup/auto.c and reconciler/reconciler.c do around them, and checks each decision.  Unlike a
 * real reconciler, one here does not wait for its probes and proposals, so they overtake each other.
 *
 * test/sim/auto.c
 */
#include "rusd.h"

#include "auto.h"
#include "base/ipc/requests.h"
#include "base/utils/config.h"
#include "bootstrap/startup/auto.h"

#define TICK_NS (50 * SIM_MS)
#define PROBE_NS SIM_SECOND
/* A leader that finds a member up to date has heard from it within this time. */
#define HEARD_NS (1200 * SIM_MS)

Host *
host_of(const Member *member)
{
	return &member->world->hosts->hosts[member->host];
}

static bool
is_any_id(uint64_t id)
{
	return id != 0;
}

/* A host never runs with the volume of another. */
static bool
is_any_url(const char *url)
{
	return *url != '\0';
}

void
auto_begin(World *world)
{
	SimHosts *all = world->hosts = calloc(1, sizeof(SimHosts));
	char text[SIM_HOSTS * 32], error[DECLARED_ERROR_BYTES];
	char *end = text;

	Check(all != NULL);
	config.name = config.initial_cluster_token = "sim";
	for (uint32_t i = 0; i < SIM_HOSTS; i++)
	{
		end += snprintf(end, 32, "h%u=http://h%u:2380,", i + 1, i + 1);
		Check(declared_parse(text, &all->lists[i + 1], error));
		member_init(world, i);
		world->members[i].state = MEMBER_GONE;
		all->hosts[i].number = world->members[i].host = i;
		all->hosts[i].member = &world->members[i];
		all->hosts[i].not_before = world->now + sim_below(&world->chaos, SIM_SECOND);
	}
	world->member_count = SIM_HOSTS;
	scale_begin(world);
	world_add_event(world, world->now, EVENT_HOSTS, 0, 0);
}

/* ---- processes ---- */

void
host_stop(Host *host, uint64_t until)
{
	if (host->member->state == MEMBER_UP)
		member_end(host->member, END_KILLED);
	host->member->state = MEMBER_GONE;
	host->state = HOST_STOPPED;
	host->not_before = until;
	host->leaves_at = 0;
}

static void
draw_id(World *world, Host *host)
{
	uint32_t number = host->has_started ? world->member_count : host->number;

	if (number >= SIM_MEMBERS)
	{
		sim_tell(world, NULL, SIM_OUT_OF_IDS, 0, 0);
		exempt(EXEMPT_out_of_member_ids);
		world->settled = true;
		return;
	}
	if (host->has_started)
		member_init(world, world->member_count++);
	host->has_started = true;
	host->member = &world->members[number];
	host->member->state = MEMBER_GONE;
	host->member->host = host->number;
	host->candidate.report.member_id = host->member->id;
	host->is_probing = false;
	sim_tell(world, host->member, host->data != NULL ? SIM_WAITS_REMOVED : SIM_WAITS_EMPTY,
			 host->number + 1, host->candidate.list->count);
}

static void
begin_waiting(World *world, Host *host, uint64_t history_id)
{
	const SimHosts *all = world->hosts;
	Candidate *candidate = &host->candidate;

	*candidate = (Candidate){.list = &all->lists[all->size]};
	probe_report_init(&candidate->report, host->data != NULL ? PROBE_REMOVED : PROBE_EMPTY);
	strcpy(candidate->report.name, all->lists[SIM_HOSTS].members[host->number].name);
	candidate->report.cluster_id = host->data != NULL ? world->cluster_id : 0;
	candidate->report.history_id = history_id;
	candidate_begin(candidate, world->now);
	host->state = HOST_WAITING;
	host->inviter = NULL;
	draw_id(world, host);
}

static void
run_member(Host *host, Member *member)
{
	host->state = HOST_RUNNING;
	host->member = host->data = member;
	member->state = MEMBER_DOWN;
	if (member->world->healed)
		member->disk->room = member->disk->power_left = UINT64_MAX;
	member_start(member);
}

void
auto_refuse_removed(Member *member)
{
	atomic_store(&member->shm->requests->member_removed, 1);
	if (host_of(member)->leaves_at == 0)
		host_of(member)->leaves_at = member->world->now + SIM_SECOND;
}

/* ---- bootstrap ---- */

/* Hosts that the seed does not know can give data to the others at any time. */
static void
check_bootstrap(World *world, const Host *seed)
{
	const Member *holder = NULL;

	for (const Host *host = world->hosts->hosts; host < world->hosts->hosts + SIM_HOSTS; host++)
	{
		if (host->data == NULL || host->data->log.last_index == 0)
			continue;
		if (host->number < seed->candidate.list->count)
			holder = host->data;
		else if (host->state == HOST_RUNNING)
			return;
	}
	if (holder != NULL)
		sim_violation(world, seed->member, "no bootstrap beside data", "m%u on h%u has entries",
					  holder->number + 1, holder->host + 1);
}

static void
bootstrap(World *world, Host *host)
{
	SimHosts *all = world->hosts;

	check_bootstrap(world, host);
	sim_tell(world, host->member, all->seed == NULL ? SIM_BOOTSTRAPS : SIM_BOOTSTRAPS_AGAIN,
			 host->candidate.list->count, 0);
	if (all->seed != NULL)
		world->history = history_create(world);
	all->seed = host->member;
	all->seed_list = host->candidate.list;
	host->member->history = world->history;
	run_member(host, host->member);
	scale_note_step(world, host);
}

uint32_t
auto_founding(const Member *member, Founding *founding)
{
	const SimHosts *all = member->world->hosts;

	if (member != all->seed)
		return 0;
	auto_seed_entries(all->seed_list, member->id, founding->entries);
	for (uint32_t i = 0; i < 2; i++)
	{
		Bytes *payload = &founding->entries[i].payload;

		Check(payload->length <= sizeof(founding->payloads[i]));
		memcpy(founding->payloads[i], payload->data, payload->length);
		free((void *) (uintptr_t) payload->data);
		payload->data = founding->payloads[i];
	}
	return 2;
}

/* ---- probes ---- */

static bool
is_reachable(World *world, const Member *from, const Member *to)
{
	const SimLink *link = &world->links[from->number][to->number];

	return link->blocked == 0 && sim_below(&world->wire, 1000) >= link->loss;
}

static void
forward_probe(World *world, const SimProbe *probe, bool is_lost)
{
	uint64_t delay = world->links[probe->sender->number][probe->to->member->number].delay_ns;

	if (is_lost)
		delay = PROBE_NS;
	else if (!world->healed && sim_percent(&world->wire, 8))
		delay += sim_below(&world->wire, 3 * SIM_SECOND);
	world_add_event(world, world->now + delay, EVENT_PROBE, 0,
					(uint32_t) (probe - world->hosts->probes));
}

/* The lists are prefixes of each other, so an index into one is the number of a host. */
static bool
send_probe(World *world, Host *from, uint32_t to, const ReconcileAction *action)
{
	SimProbe *probe = world->hosts->probes;

	while (probe->from != NULL)
		if (++probe == world->hosts->probes + SIM_PROBES)
			return false;
	probe->from = from;
	probe->to = &world->hosts->hosts[to];
	probe->sender = from->member;
	probe->incarnation = action != NULL ? from->member->shm->incarnation : 0;
	probe->action = action != NULL ? *action : (ReconcileAction){0};
	if (probe->action.request.removed_id != 0)
		probe->check = peer_key_begin(from->member->shm, probe->action.request.removed_id);
	probe->is_returning = false;
	forward_probe(world, probe, false);
	return true;
}

static bool
respond(World *world, SimProbe *probe)
{
	Host *host = probe->to;
	Member *member = host->member;

	if (host->state == HOST_WAITING && world->now >= host->not_before)
	{
		probe->report = host->candidate.report;
		if (probe->action.is_call)
		{
			host->request = probe->action.request;
			host->inviter = probe->sender->history;
		}
		return true;
	}
	if (member->state != MEMBER_UP || !probe_report_running(member->shm, &probe->report))
		return false;
	if (probe->action.is_call && probe_proves_removal(member->shm, &probe->action.request) &&
		key_proves_request(probe->sender, &probe->check, member))
	{
		sim_tell(world, member, SIM_TOLD_OF_REMOVAL, 0, 0);
		auto_refuse_removed(member);
	}
	return true;
}

void
auto_move_probe(World *world, uint32_t number)
{
	SimProbe *probe = &world->hosts->probes[number];
	Host *host = probe->from;
	const ProbeReport *report = probe->has_report ? &probe->report : NULL;

	if (!probe->is_returning)
	{
		bool arrives = is_reachable(world, probe->sender, probe->to->member);

		probe->has_report = arrives && respond(world, probe) &&
							is_reachable(world, probe->to->member, probe->sender);
		probe->is_returning = true;
		forward_probe(world, probe, !arrives);
		return;
	}
	probe->from = NULL;
	if (host->member != probe->sender)
		return;
	if (probe->incarnation == 0 && host->state == HOST_WAITING)
	{
		Sighting seen = {.outcome = report != NULL ? PROBE_ANSWERED : PROBE_UNREACHABLE,
						 .report = report,
						 .error = "timeout"};

		candidate_take_sighting(&host->candidate, &seen, world->now);
		host->is_probing = false;
	}
	else if (probe->incarnation != 0 && probe->incarnation == host->reconciler_of)
		reconcile_take(&host->reconciler, &probe->action, report, "timeout");
}

/* ---- the steps of a host ---- */

static void
take_request(World *world, Host *host)
{
	History *history = host->inviter;
	bool joins = candidate_take_request(&host->candidate, &host->request, world->now);

	host->inviter = NULL;
	if (!joins && host->candidate.facts.call == LEADER_CALLS &&
		host->request.removed_id == host->candidate.report.member_id)
		draw_id(world, host);
	if (!joins)
		return;
	if (host->request.member_id != host->member->id)
		sim_violation(world, host->member, "an id belongs to one volume",
					  "it joins with the id of m%" PRIu64,
					  host->request.member_id - SIM_FIRST_ID + 1);
	sim_tell(world, host->member, host->data != NULL ? SIM_REJOINS : SIM_JOINS, history->number, 0);
	host->member->history = history;
	run_member(host, host->member);
	scale_note_step(world, host);
}

static void
step_candidate(World *world, Host *host)
{
	if (host->inviter != NULL)
	{
		take_request(world, host);
		return;
	}
	if (candidate_must_probe(&host->candidate, world->now))
		host->is_probing = send_probe(world, host, (uint32_t) host->candidate.next, NULL);
	else if (candidate_step(&host->candidate, world->now) == START_BOOTSTRAP)
		bootstrap(world, host);
}

/* As the postmaster does. */
static void
watch_member(World *world, Host *host)
{
	Member *member = host->member;
	RaftConfiguration others;
	RootHistory history;

	if (member->state != MEMBER_UP || atomic_load(&member->shm->requests->member_removed) == 0)
		host->leaves_at = 0;
	else if (host->leaves_at == 0)
	{
		(void) shm_configuration_read(member->shm, &others);
		for (uint32_t i = 0; i < others.member_count; i++)
			hello_reconnect(member, &world->members[others.members[i].id - SIM_FIRST_ID]);
	}
	else if (world->now >= host->leaves_at && shm_history_read(member->shm, &history))
	{
		host_stop(host, 0);
		begin_waiting(world, host, history.id);
		scale_note_step(world, host);
	}
}

void
auto_tick(World *world)
{
	SimHosts *all = world->hosts;

	scale_tick(world);
	for (Host *host = all->hosts; host < all->hosts + all->size && !world->settled; host++)
	{
		if (host->state == HOST_RUNNING)
			watch_member(world, host);
		else if (world->now < host->not_before)
			continue;
		else if (host->state == HOST_STOPPED && host->data != NULL)
			run_member(host, host->data);
		else if (host->state == HOST_STOPPED)
			begin_waiting(world, host, 0);
		else if (!host->is_probing)
			step_candidate(world, host);
	}
	world_add_event(world, world->now + TICK_NS, EVENT_HOSTS, 0, 0);
}

/* ---- the reconciler ---- */

static void
check_quorum(World *world, const Member *leader, const EntryMember *change)
{
	const RaftConfiguration *configuration = &host_of(leader)->reconciler.configuration;
	uint32_t place = raft_configuration_find(configuration, change->member_id);
	bool was_voter =
		place < configuration->member_count && !configuration->members[place].is_learner;
	bool is_voter = change->action == MEMBER_PROMOTE ||
					(change->action == MEMBER_ADD && change->is_learner == 0);
	uint32_t voters = 0, heard = 0;

	/* A paused raft has published what it knew before the pause. */
	if (was_voter == is_voter || leader->paused_until + HEARD_NS > world->now)
		return;
	for (uint32_t i = 0; i < world->member_count; i++)
	{
		uint64_t id = world->members[i].id;

		place = raft_configuration_find(configuration, id);
		if (id == change->member_id
				? !is_voter
				: place >= configuration->member_count || configuration->members[place].is_learner)
			continue;
		voters++;
		heard += id == leader->id || leader->hellos[i].heard_at + HEARD_NS > world->now;
	}
	if (2 * heard <= voters)
		sim_violation(world, leader, "a change keeps the quorum",
					  "only %u of the %u voters after its change have been heard lately", heard,
					  voters);
}

/* The store has users, the peers have no credentials, and the operator has not opted out. */
static bool
is_protected(const World *world)
{
	return world->options.seed % 5 < 2 && !chaos_is_left_out(world, CHAOS_PEER_KEY);
}

static void
check_data_is_lost(World *world, const Member *leader, const Member *member)
{
	if (host_of(member)->data == member ||
		(host_of(member)->member == member && host_of(member)->state == HOST_WAITING))
		sim_violation(world, leader, "a declared member stays",
					  "it removes m%u, which has not lost its data", member->number + 1);
}

static void
check_change(World *world, const Member *leader, const EntryMember *change)
{
	const Member *member = &world->members[change->member_id - SIM_FIRST_ID];
	bool is_declared = member->host < host_of(leader)->reconciler.roster.list.count;

	check_quorum(world, leader, change);
	if (change->action != MEMBER_REMOVE || !is_declared ||
		change->judged_at != leader->history->model.configuration_index)
		return;
	check_data_is_lost(world, leader, member);
	/* An empty host may be anybody's. */
	if (is_protected(world) && leader->control.ready &&
		leader->history->model.members[member->number] == MODEL_VOTER)
		sim_violation(world, leader, "no stranger is admitted",
					  "an empty host replaces the voter m%u of a protected store",
					  member->number + 1);
	sim_tell(world, leader, SIM_REPLACES, member->id, 0);
}

void
auto_fill_op(ClientOp *op, Bytes payload)
{
	op->kind = OP_IS_MEMBER;
	op->number = 0;
	op->piece = (ProposalPiece){.kind = ENTRY_MEMBER, .flags = PROPOSAL_FREES_SPACE};
	op->length = (uint32_t) payload.length;
	memcpy(op->payload, payload.data, payload.length);
	free((void *) (uintptr_t) payload.data);
}

/* The operator runs the command in the leader's message. */
static bool
follow_advice(const Member *leader, ClientOp *op)
{
	static const char command[] = "member remove ";
	World *world = leader->world;
	const Reconciler *reconciler = &host_of(leader)->reconciler;
	const char *found = strstr(reconciler->problem, command);
	EntryMember entry = {.action = MEMBER_REMOVE, .judged_at = reconciler->judged_at};

	if (found == NULL || world->now < world->admin.change_at)
		return false;
	world->admin.change_at = world->now + 200 * SIM_MS;
	entry.member_id = strtoull(found + strlen(command), NULL, 16);
	Check(is_protected(world) && entry.member_id - SIM_FIRST_ID < world->member_count);
	if (entry.judged_at == leader->history->model.configuration_index)
		check_data_is_lost(world, leader, &world->members[entry.member_id - SIM_FIRST_ID]);
	sim_tell(world, leader, SIM_REMOVAL_ADVISED, entry.member_id, 0);
	auto_fill_op(op, member_entry_encode(&entry, "", NULL));
	return true;
}

bool
auto_choose(Member *member, Client *client, ClientOp *op)
{
	World *world = member->world;
	Host *host = host_of(member);
	ReconcileAction action;
	EntryMember change;
	Status status;

	if (host->reconciler_of != member->shm->incarnation)
		host->reconciler = (Reconciler){.token = probe_digest(config.initial_cluster_token),
										.is_candidate_id = is_any_id,
										.is_own_url = is_any_url,
										.replaces_none = is_protected(world)};
	host->reconciler_of = member->shm->incarnation;
	status = reconcile_step(&host->reconciler, &client->access, member_clock(member), &action);
	if (status != RUSD_OK && status != RUSD_AGAIN)
		member_read_failed(member, "the reconciler", status);
	if (action.kind == RECONCILE_PROBE)
		(void) send_probe(world, host, action.declared, &action);
	if (action.kind != RECONCILE_PROPOSE)
		return member->control.ready &&
			   (follow_advice(member, op) || scale_choose(member, client, op));
	auto_fill_op(op, action.payload);
	memcpy(&change, op->payload + sizeof(EntryHeader), sizeof(change));
	sim_tell(world, member, SIM_RECONCILES, change.member_id, 0);
	sim_note(world, member, action.message);
	if (change.action != MEMBER_DECLARE)
		check_change(world, member, &change);
	scale_note_step(world, host);
	return true;
}
