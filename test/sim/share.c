/*
 * share.c
 *	  A file:// witness on a network share that members may fail to mount.
 *
 * Runs with disasters add and promote this witness while the cluster runs.  Each member creates,
 * confirms, votes and fences with the server's own state machines (witness/check.h and vote.h), one
 * request per step.  A member without the mount sees an empty directory of its own.
 *
 * test/sim/share.c
 */
#include "rusd.h"

#include "base/ipc/requests.h"
#include "replication/history/fence.h"
#include "replication/history/identity.h"
#include "sim.h"

#define WITNESS_ID (SIM_FIRST_ID + SIM_WITNESS)
#define SHARED SIM_MEMBERS /* the number of the real directory */
#define CHECK_EVERY_NS (250 * SIM_MS)
#define LOSS_PERCENT 2

/* ---- storage ---- */

static WitnessStored *
find_record(World *world, uint32_t directory, const char *name)
{
	ShareRecord *records = world->share.directories[directory];
	uint32_t i = 0;

	while (records[i].name[0] != '\0' && strcmp(records[i].name, name) != 0)
		Check(++i < lengthof(world->share.directories[0]));
	snprintf(records[i].name, sizeof(records[i].name), "%s", name);
	return &records[i].stored;
}

static void
note_update(Member *member, uint32_t directory, bool creates)
{
	World *world = member->world;

	if (creates && world->share.has_record && history_is_intact(world))
		sim_violation(world, member, "one witness record", "it creates a second record");
	if (creates)
		sim_tell(world, member, directory == SHARED ? SIM_RECORD_CREATED : SIM_RECORD_MISPLACED, 0,
				 0);
	world->share.has_record = true;
	snprintf(world->share.name, sizeof(world->share.name), "%s", member->asker.talk.name);
	world->share.updated_by |= 1u << member->number;
}

/* Returns false if the request or the reply is lost. */
static bool
serve(Member *member, const WitnessRequest *request, WitnessReply *reply)
{
	World *world = member->world;
	uint32_t directory = member->is_unmounted && !world->healed ? member->number : SHARED;
	WitnessStored *stored = find_record(world, directory, request->name);

	if (!world->healed && sim_percent(&world->wire, LOSS_PERCENT))
		return false;
	reply->has_replaced = request->replaces && request->number == stored->number;
	if (reply->has_replaced)
	{
		if (strcmp(request->name, member->asker.talk.name) == 0)
			note_update(member, directory, stored->number == 0);
		stored->number++;
		memcpy(stored->text, request->text, sizeof(stored->text));
	}
	reply->stored = *stored;
	return world->healed || !sim_percent(&world->wire, LOSS_PERCENT);
}

/* A voter that is added meanwhile is like one that is added afterwards: it confirms later. */
void
share_check_promotion(const History *history)
{
	World *world = history->world;

	sim_tell(world, NULL, SIM_WITNESS_PROMOTED, 0, 0);
	for (uint32_t i = 0; i < world->first_members; i++)
	{
		if (history->model.members[i] == MODEL_VOTER && !(world->share.updated_by >> i & 1))
			sim_violation(world, NULL, "one witness record",
						  "the witness is promoted, but m%u has never updated its record", i + 1);
	}
}

bool
share_stands_for(const Member *member)
{
	World *world = member->world;
	WitnessRecord record = {0};

	for (const ShareRecord *stored = world->share.directories[SHARED]; stored->name[0] != '\0';
		 stored++)
	{
		if (strcmp(stored->name, world->share.name) == 0)
			(void) witness_text_read(stored->stored.text, strlen(stored->stored.text), &record);
	}
	for (uint32_t i = 0; i < world->member_count; i++)
	{
		const Member *other = &world->members[i];
		const MemberLog *log = &other->log;
		uint64_t term = log->count > 0 ? log->records[log->count - 1].term : log->begin.term;

		if (other != member && other->state == MEMBER_UP &&
			world->history->model.members[i] == MODEL_VOTER && sim_term_counter(term) > record.term)
			return false;
	}
	return record.member == member->id;
}

/* ---- a member's link ---- */

static void
step_vote(Member *member)
{
	SimAsker *asker = &member->asker;
	World *world = member->world;
	WitnessReply reply;
	RaftMessage answer;
	Status status = RUSD_IO;

	if (serve(member, &asker->request, &reply))
		status = witness_vote_step(&asker->talk, &reply, &asker->request, &answer);
	else
		asker->talk.known = (WitnessStored){0};
	asker->is_asking = status == RUSD_AGAIN;
	if (status == RUSD_NOT_FOUND || status == RUSD_DAMAGED)
		sim_tell(world, member, status == RUSD_DAMAGED ? SIM_FENCE_MET : SIM_RECORD_MISSING, 0, 0);
	member->must_exit |= status == RUSD_DAMAGED && member->control.holds_witness;
	if (status != RUSD_OK)
		return;
	if (world->share.is_fenced && !answer.reject && history_is_intact(world))
		sim_violation(world, member, "a fenced witness does not vote", "it votes in term %" PRIu64,
					  answer.term);
	sim_tell(world, NULL, answer.reject ? SIM_WITNESS_REFUSES : SIM_WITNESS_AGREES, member->id,
			 asker->talk.question.term);
	member_takes_part(member);
	network_deliver(member, &answer);
}

static void
step_check(Member *member, const RaftConfiguration *configuration)
{
	SimAsker *asker = &member->asker;
	WitnessCheck *check = &asker->check;
	WitnessReply reply;

	if (configuration->index != check->configuration.index ||
		(check->step == CHECK_IDLE && member->world->now >= asker->check_at))
		witness_check_begin(check, configuration);
	if (check->step == CHECK_IDLE)
		return;
	if (serve(member, &check->request, &reply))
		witness_check_take(check, &reply);
	else
		witness_check_failed(check, false);
	asker->check_at = member->world->now + CHECK_EVERY_NS;
}

/* The status of the member says "not fenced" for as long as fence_pending is set. */
static void
step_fence(Member *member)
{
	World *world = member->world;
	_Atomic uint32_t *pending = &member->shm->requests->fence_pending;
	WitnessRequest *request = &member->asker.fence;
	WitnessReply reply;
	Status status = RUSD_IO;

	if (atomic_load(pending) != 0 && member->control.ready &&
		world->now < member->asker.started_at + FENCE_WAIT_NS / 2)
		sim_violation(world, member, "a fenced witness does not vote",
					  "it serves without waiting for the fence");
	memcpy(request->name, member->asker.talk.name, sizeof(request->name));
	if (atomic_load(pending) != 0 && serve(member, request, &reply))
		status = witness_fence_take(&reply, request);
	request->replaces = status == RUSD_AGAIN;
	if (status == RUSD_OK && fence_remove(&member->disk->ops, WITNESS_ID) == RUSD_OK)
		atomic_store(pending, 0);
	if (atomic_load(pending) != 0 || !member->volume.must_fence || member->volume.is_corrupt)
		return;
	if (witness_health_of(find_record(world, SHARED, request->name)) == WITNESS_USABLE &&
		history_is_intact(world))
		sim_violation(world, member, "a fenced witness does not vote",
					  "the record is intact, and the member does not warn of it");
	sim_tell(world, member, SIM_FENCED, 0, 0);
	world->share.is_fenced = true;
	member->volume.must_fence = false;
}

void
share_connect(Member *member)
{
	uint64_t cluster_id = member->world->cluster_id;

	member->asker = (SimAsker){
		.started_at = member->world->now,
		.check = {.cluster_id = cluster_id, .witness_id = WITNESS_ID, .member_id = member->id}};
	witness_name(cluster_id, WITNESS_ID, member->asker.talk.name);
}

void
share_ask(Member *member, const RaftMessage *question)
{
	SimAsker *asker = &member->asker;

	if (!witness_check_admits(&asker->check, question))
	{
		asker->check_at = 0;
		return;
	}
	witness_vote_begin(&asker->talk, question, &asker->request);
	asker->is_asking = true;
}

void
share_step(World *world)
{
	for (uint32_t i = 0; i < world->member_count; i++)
	{
		Member *member = &world->members[i];
		RaftConfiguration configuration;

		if (member->state != MEMBER_UP || sim_percent(&world->wire, 30))
			continue;
		if (member->asker.is_asking)
			step_vote(member);
		else if (node_members(member->shm, &configuration) &&
				 raft_configuration_find(&configuration, WITNESS_ID) < configuration.member_count)
			step_check(member, &configuration);
		step_fence(member);
		(void) member_end_if_cut(member);
	}
	world_add_event(world, world->now + 10 * SIM_MS, EVENT_SHARE, 0, 0);
}
