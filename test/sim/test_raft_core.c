/*
 * test_raft_core.c
 *	  The core alone, in clusters of up to seven: everything around it as bad as allowed, by seeds.
 *
 * The simulator runs whole members.  Here a member is the core and a list of records that stands for
 * its log (coremodel.h), so a seed takes milliseconds, and a mistake of the core is found without the
 * rest.  Beside what the model checks at each step: progress once everything is healed.
 *
 *		test_raft_core [--seeds N] [--first S] [--lost-logs] [--first-failure] [--tell]
 *
 * test/sim/test_raft_core.c
 */
#include "coremodel.h"
#include "exemption.h"

#define SPELLS 3
#define STEPS 5000
#define HEAL_STEPS 10000
/* A leader that was alone a short time ago waits long before it goes back to the other members. */
#define TOGETHER_STEPS 200000

/* What a seed is bad at. */
typedef struct Mood
{
	uint32_t trouble; /* in 400 steps */
	uint32_t ticks;   /* percent of steps that are ticks: how fast time goes beside messages */
	uint32_t doom; /* percent of leaders and voters that crash soon after they have become that */
	uint32_t life; /* of a leader that is doomed, in what it does */
	/* For all of a seed: one leader after the other dies with a part of its entries sent, one at a time. */
	bool brief_leaders;
	bool has_witness; /* at the beginning */
	bool healing;
	bool is_quiet; /* time passes, and there is little to write */
	struct
	{
		uint32_t doom; /* acts until it crashes; 0: it does not */
		bool slow;     /* its clock stands still */
	} members[MEMBERS];
	bool is_blocked; /* vote floors leave no majority, so the seed ends */
	uint64_t transfers;
	bool loses_logs;
} Mood;

static uint32_t
count_floors(Model *model)
{
	uint32_t count = 0;

	for (uint64_t id = 1; id <= MEMBERS; id++)
		count += model_member(model, id)->vote_floor.term != 0;
	return count;
}

/* A second floor often ends the seed, as does one on a member that has served alone. */
static bool
loses_log(Model *model, const Member *member)
{
	bool is_first = count_floors(model) == (member->vote_floor.term != 0);
	bool was_alone =
		member->raft.witness.id != 0 &&
		model_record(model_witness(model, member->raft.witness.id)).member == member->id;

	return model->has_floors && member->raft.voters_count > 2 &&
		   sim_percent(&model->random, is_first && !was_alone ? 50 : 2);
}

static void
crash_some(Model *model, Mood *mood, Member *member)
{
	SimRandom *random = &model->random;

	model_crash(model, member, sim_percent(random, 50) ? sim_below(random, 60) : 0);
	mood->members[member->id - 1].doom = 0;
	if (!mood->healing && loses_log(model, member))
		model_lose_log(model, member);
}

/* ---- what a member does ----------------------------------------------------------------------- */

static void
flush_some(Model *model, Member *member)
{
	uint64_t sectors = (member->position - member->flushed) / 512;
	uint64_t more =
		sim_percent(&model->random, 70) ? sectors : 1 + sim_below(&model->random, sectors);

	model_flush(model, member, member->flushed + 512 * more);
}

/* The newest witness gets its vote or goes, or there is a new one. */
static void
change_witness(Model *model, RaftChange *change)
{
	static const RaftChangeKind kinds[] = {CHANGE_PROMOTE, CHANGE_REMOVE, CHANGE_ADD_WITNESS};

	change->kind = kinds[sim_below(&model->random, lengthof(kinds))];
	change->member_id = change->kind == CHANGE_ADD_WITNESS ? model_new_witness(model)
														   : MEMBERS + model->witness_count;
}

static void
propose_some(Model *model, const Mood *mood, Member *member)
{
	SimRandom *random = &model->random;
	RaftChange change = {.judged_at = member->raft.configuration.index};
	bool is_change = !mood->healing && sim_percent(random, 8);
	Status status;

	if (mood->is_quiet && !sim_percent(random, 3))
		return;
	change.member_id = 1 + sim_below(random, MEMBERS);
	change.kind = (RaftChangeKind) (1 + sim_below(random, 4));
	if (is_change && mood->has_witness && sim_percent(random, 40))
		change_witness(model, &change);
	status = model_propose(model, member, is_change ? &change : NULL);
	if (status != RUSD_OK && member->raft.role == ROLE_LEADER && !is_change &&
		member->raft.transfer_to == 0 && !member->raft.witness.is_returning &&
		member->raft.span_count < member->raft.span_capacity)
		MODEL_FAIL(model, "leader %" PRIu64 " takes no proposal", member->id);
}

static uint64_t
some_gone(Model *model)
{
	return sim_percent(&model->random, model->breaks) ? sim_random(&model->random) : 0;
}

static void
do_one_thing(Model *model, Mood *mood, Member *member)
{
	SimRandom *random = &model->random;
	uint64_t what = sim_below(random, 100);

	if (what < (mood->healing ? 25 : mood->ticks))
	{
		if (!mood->members[member->id - 1].slow)
			model_step(model, member,
					   &(RaftEvent){.kind = RAFT_TICK,
									.random = sim_random(random),
									.is_deserted = sim_percent(random, model->breaks),
									.gone = some_gone(model)});
	}
	else if (what < 65)
		propose_some(model, mood, member);
	else if (what < 75)
		model_read(model, member, sim_percent(random, 50));
	else if (what < 77 && !mood->healing)
	{
		model_step(model, member,
				   &(RaftEvent){.kind = RAFT_TRANSFER,
								.member = sim_below(random, MEMBERS + 1),
								.gone = some_gone(model)});
		mood->transfers++;
	}
	else if (what < 79 && member->applied_index > 20 && member->flushed == member->position)
		model_step(model, member,
				   &(RaftEvent){.kind = RAFT_COMPACTED,
								.index = member->applied_index - sim_below(random, 20)});
	else if (what < 90)
	{
		if (sim_percent(random, 50))
			(void) model_begin_snapshot(model, member);
		else
			(void) model_end_snapshot(model, member, !mood->healing && sim_percent(random, 10));
	}
	else if (what < 94)
		lease_ask(model, member, sim_percent(random, 30));
	else if (what < 95)
		lease_revoke(model, member);
}

/* That member is alone, and all others hear each other; 0: nobody is. */
static void
isolate(Model *model, uint64_t alone)
{
	for (uint64_t id = 1; id <= MEMBERS; id++)
		for (uint64_t other = 1; other <= MEMBERS; other++)
			model->cut[id - 1][other - 1] = (id == alone) != (other == alone);
}

/* Who has become leader, or has voted, may not live long. */
static void
foretell(Model *model, Mood *mood, const Member *member, RaftRole role, uint64_t vote)
{
	uint32_t *doom = &mood->members[member->id - 1].doom;

	if (mood->healing || *doom != 0)
		return;
	if (member->raft.role == ROLE_LEADER && role != ROLE_LEADER)
	{
		if (sim_percent(&model->random, mood->doom))
			*doom = 1 + (uint32_t) sim_below(&model->random, mood->life);
		if (mood->brief_leaders)
			isolate(model, sim_percent(&model->random, 50) ? member->id : 0);
	}
	else if (member->raft.hard_state.vote != vote && member->raft.hard_state.vote != 0 &&
			 sim_percent(&model->random, mood->doom))
		*doom = 1 + (uint32_t) sim_below(&model->random, 3);
}

static void
act(Model *model, Mood *mood, Member *member)
{
	SimRandom *random = &model->random;
	uint64_t messages = sim_below(random, 6);
	RaftRole role = member->raft.role;
	uint64_t vote = member->raft.hard_state.vote;

	if (!member->is_alive || member->is_paused)
		return;
	if (!member->is_stalled && member->flushed < member->position && sim_percent(random, 60))
		flush_some(model, member);
	/* What has arrived is read before time goes on; who does not keep up is in trouble. */
	if (mood->healing)
		messages = member->inbox.count;
	for (; messages > 0 && member->inbox.count > 0; messages--)
		model_receive(model, member, mood->healing ? 0 : sim_below(random, member->inbox.count));
	do_one_thing(model, mood, member);
	model_end_turn(model, member);
	model_witnesses_act(model);
	foretell(model, mood, member, role, vote);
	if (mood->members[member->id - 1].doom > 0 && --mood->members[member->id - 1].doom == 0)
	{
		crash_some(model, mood, member);
		model_start(model, member);
	}
}

/* ---- trouble ---------------------------------------------------------------------------------- */

static void
start_all(Model *model)
{
	for (uint64_t id = 1; id <= MEMBERS; id++)
		if (!model_member(model, id)->is_alive)
			model_start(model, model_member(model, id));
}

/* It may not even notice that time passes. */
static void
cut_off_leader(Model *model, Mood *mood)
{
	const Member *leader = model_leader(model);

	if (leader != NULL)
		mood->members[leader->id - 1].slow = sim_percent(&model->random, 50);

	for (uint64_t id = 1; leader != NULL && id <= MEMBERS; id++)
		model->cut[leader->id - 1][id - 1] = model->cut[id - 1][leader->id - 1] =
			id != leader->id && sim_percent(&model->random, 80);
}

static void
make_trouble(Model *model, Mood *mood)
{
	SimRandom *random = &model->random;
	Member *member = model_member(model, 1 + sim_below(random, MEMBERS));

	switch (sim_below(random, 11))
	{
		case 0:
			if (member->is_alive)
				crash_some(model, mood, member);
			break;
		case 1:
		case 8:
			start_all(model);
			break;
		case 9:
			/* and back at once */
			if (member->is_alive)
				crash_some(model, mood, member);
			model_start(model, member);
			break;
		case 10:
			cut_off_leader(model, mood);
			break;
		case 2:
			member->is_paused = !member->is_paused;
			break;
		case 3:
			member->is_stalled = !member->is_stalled;
			break;
		case 4:
			for (int i = 0; i < MEMBERS; i++)
				for (int j = 0; j < MEMBERS; j++)
					model->cut[i][j] = sim_percent(random, 30);
			break;
		case 5:
			memset(model->cut, 0, sizeof(model->cut));
			for (int i = 0; i < MEMBERS; i++)
				mood->members[i].slow = false;
			break;
		case 6:
			model->loss = (uint32_t) sim_below(random, 30);
			break;
		default:
			model->cut[member->id - 1][sim_below(random, MEMBERS)] ^= true;
			break;
	}
}

static void
make_witness_trouble(Model *model)
{
	uint64_t what = sim_below(&model->random, 100);

	if (what < 60)
		model->witness_is_away = !model->witness_is_away;
	else if (what < 75)
	{
		/* It has lost its data.  It may not vote again, so it counts as away until it is replaced. */
		model->witnesses[model->witness_count - 1].stored = (WitnessStored){0};
	}
}

static void
heal(Model *model, Mood *mood)
{
	mood->healing = true;
	model->witness_is_away = false;
	memset(model->cut, 0, sizeof(model->cut));
	memset(mood->members, 0, sizeof(mood->members));
	model->loss = model->doubling = model->breaks = 0;
	model->carried_entries = 20;
	for (uint64_t id = 1; id <= MEMBERS; id++)
		model_member(model, id)->is_paused = model_member(model, id)->is_stalled = false;
	start_all(model);
}

/*
 * A member that is alone with a witness needs it for each election.  If the witness has lost its record, nobody
 * may lead after a restart of the member.
 */
static bool
is_lost(Model *model)
{
	const Raft *newest = &model_member(model, 1)->raft;

	for (uint64_t id = 2; id <= MEMBERS; id++)
		if (model_member(model, id)->raft.configuration.index > newest->configuration.index)
			newest = &model_member(model, id)->raft;
	return newest->witness.votes && newest->voters_count == 2 &&
		   model_witness(model, newest->witness.id)->stored.number == 0;
}

/* Is the member a voter whose log and vote floor let it vote for this candidate? */
static bool
would_vote(Model *model, uint64_t id, const Raft *candidate)
{
	const RaftConfiguration *configuration = &candidate->configuration;
	uint32_t place = raft_configuration_find(configuration, id);
	VoteFloor last = {candidate->last_term, candidate->last_index};
	const Raft *voter;

	if (place == configuration->member_count || configuration->members[place].is_learner != 0)
		return false;
	voter = &model_member(model, id)->raft;
	return !vote_floor_is_below(last, (VoteFloor){voter->last_term, voter->last_index}) &&
		   !vote_floor_is_below(last, voter->vote_floor);
}

/* [raft-31] The member must campaign first, and be refused by the candidate. */
static bool
would_endorse(Model *model, uint64_t id, const Raft *candidate)
{
	const Raft *voter = would_vote(model, id, candidate) ? &model_member(model, id)->raft : NULL;

	return voter != NULL && voter->votes && !raft_has_vote_floor(voter) &&
		   !would_vote(model, candidate->member_id, voter);
}

/* Would the voters of its configuration elect this member, by their logs and vote floors? */
static bool
is_electable(Model *model, const Raft *raft)
{
	uint32_t votes = 0;

	for (uint32_t i = 0; i < raft->configuration.member_count; i++)
	{
		uint64_t id = raft->configuration.members[i].id;

		if ((raft->configuration.members[i].is_learner & MEMBER_LEARNER) != 0)
			continue;
		if (model_is_witness(id))
		{
			const Witness *witness = model_witness(model, id);
			WitnessRecord record = model_record(witness);
			RaftMessage question = {
				.from = raft->member_id,
				.term = INDEX_MAX,
				.log_term = raft->last_term,
				.endorser = would_endorse(model, record.member, raft) ? record.member : 0};

			votes += witness->stored.number != 0 && raft->change_count == 0 &&
					 witness_votes_for(&record, &question);
		}
		else
			votes += would_vote(model, id, raft);
	}
	return raft->votes && !raft_has_vote_floor(raft) && 2 * votes > raft->voters_count;
}

/* Do vote floors leave no majority, and does a member say so? */
static bool
is_blocked_by_floors(Model *model)
{
	bool is_reported = false;

	for (uint64_t id = 1; id <= MEMBERS; id++)
	{
		const Raft *raft = &model_member(model, id)->raft;

		if (is_electable(model, raft))
			return false;
		is_reported |= raft_blocking_floor(raft) != 0;
	}
	return is_reported;
}

/* NULL: twenty entries are committed, and all members have what was before; else why not. */
static const char *
lack_of_progress(Model *model, uint64_t before)
{
	const Member *leader = model_leader(model);

	if (leader == NULL)
		return is_lost(model) ? NULL : "nobody leads";
	if (model->committed_count < before + 20)
		return "nothing is committed";
	for (uint32_t i = 0; i < leader->raft.configuration.member_count; i++)
	{
		uint64_t id = leader->raft.configuration.members[i].id;

		if (!model_is_witness(id) && model_member(model, id)->applied_index < before)
			return "a member is left behind";
		if (!model_is_witness(id) && raft_has_vote_floor(&model_member(model, id)->raft))
			return "a vote floor does not end";
	}
	return NULL;
}

/* ---- the loss of one part ---------------------------------------------------------------------- */

/* Two members and a witness that has its record: this cluster is to go on whatever it loses. */
static bool
should_survive(Model *model)
{
	const Member *leader = model_leader(model);
	uint32_t members = 0;

	if (leader == NULL || !leader->raft.witness.votes ||
		model_witness(model, leader->raft.witness.id)->stored.number == 0)
		return false;
	for (uint32_t i = 0; i < leader->raft.configuration.member_count; i++)
		members += leader->raft.configuration.members[i].is_learner == 0;
	return members == 2;
}

/*
 * Does the witness have no say in this term, does each voter have an entry of it, and is none of them
 * about to stand for election?
 */
static bool
is_together(Model *model)
{
	const Member *leader = model_leader(model);
	const Raft *raft;

	if (leader == NULL || leader->raft.change_count > 0)
		return false;
	raft = &leader->raft;
	for (uint32_t i = 0; i < raft->configuration.member_count; i++)
	{
		uint64_t id = raft->configuration.members[i].id;

		if (raft->configuration.members[i].is_learner == 0 && id != leader->id &&
			(raft->progress[i].match < raft->term_first_index ||
			 model_member(model, id)->raft.leader_id != leader->id))
			return false;
	}
	return raft->witness.asked_term != raft->hard_state.term &&
		   raft->commit_index >= raft->term_first_index;
}

/* One of the three dies.  The others go on. */
static void
lose_one(Model *model, Mood *mood)
{
	SimRandom *random = &model->random;
	const Raft *raft;
	uint64_t before, lost;
	unsigned step = 0;

	mood->is_quiet = true;
	while (!is_together(model) && model->failure[0] == '\0' && ++step < TOGETHER_STEPS)
		act(model, mood, model_member(model, 1 + sim_below(random, MEMBERS)));
	if (step == TOGETHER_STEPS)
		MODEL_FAIL(model, "the leader does not go back to the other members");
	mood->is_quiet = false;
	if (model->failure[0] != '\0')
		return;
	raft = &model_leader(model)->raft;
	do
		lost = raft->configuration.members[sim_below(random, raft->configuration.member_count)].id;
	while (raft->configuration.members[raft_configuration_find(&raft->configuration, lost)]
			   .is_learner == MEMBER_LEARNER);
	if (model_is_witness(lost))
		model->witness_is_away = true;
	else
		crash_some(model, mood, model_member(model, lost));
	before = model->committed_count;
	for (step = 0;
		 step < HEAL_STEPS && model->failure[0] == '\0' && model->committed_count < before + 5;
		 step++)
		act(model, mood, model_member(model, 1 + sim_below(random, MEMBERS)));
	if (step == HEAL_STEPS)
		MODEL_FAIL(model, "nothing is committed without %" PRIu64, lost);
	model->counts.losses++;
	model->witness_is_away = false;
	start_all(model);
}

/* Trouble, then none, until there is progress. */
static void
run_spell(Model *model, Mood *mood)
{
	SimRandom *random = &model->random;
	const char *lack = "";
	uint64_t before;

	mood->healing = false;
	mood->doom = sim_percent(random, 50) ? 0 : (uint32_t) sim_below(random, 80);
	mood->ticks = 10 + (uint32_t) sim_below(random, 50);
	mood->life = 25;
	mood->trouble = 1 + (uint32_t) sim_below(random, 40);
	model->doubling = 2;
	model->breaks = 5;
	if (mood->brief_leaders)
	{
		model->carried_entries = 1;
		mood->doom = 90;
		mood->life = 20;
		mood->ticks = 45;
		mood->trouble = 0;
	}
	for (unsigned i = 0; i < STEPS && model->failure[0] == '\0'; i++)
	{
		act(model, mood, model_member(model, 1 + sim_below(random, MEMBERS)));
		if (sim_below(random, 400) < mood->trouble)
			make_trouble(model, mood);
		if (mood->has_witness && sim_below(random, 400) < mood->trouble)
			make_witness_trouble(model);
	}
	heal(model, mood);
	before = model->committed_count;
	for (unsigned i = 1; i <= HEAL_STEPS && model->failure[0] == '\0' && lack != NULL; i++)
	{
		act(model, mood, model_member(model, 1 + sim_below(random, MEMBERS)));
		if (i % 100 != 0)
			continue;
		mood->is_blocked = model_leader(model) == NULL && is_blocked_by_floors(model);
		lack = mood->is_blocked ? NULL : lack_of_progress(model, before);
	}
	if (mood->is_blocked)
		exempt(EXEMPT_floors_end_seed);
	if (lack != NULL)
		MODEL_FAIL(model, "no progress since all was healed: %s", lack);
	else if (should_survive(model))
		lose_one(model, mood);
}

static void
run_seed(Model *model, Mood *mood, uint64_t seed)
{
	SimRandom *random = &model->random;

	memset(mood, 0, offsetof(Mood, transfers));
	model_reset(model, seed);
	model->has_floors = model->logs_may_be_lost = mood->loses_logs;
	model->options.election_ticks = 5 + (uint32_t) sim_below(random, 10);
	model->options.ill_ticks = 25;
	model->options.window_bytes = UINT64_C(1024) << sim_below(random, 5);
	model->options.message_bytes = UINT64_C(512) << sim_below(random, 4);
	/* In these seeds the core runs out of places for batches. */
	if (seed % 4 == 3)
		model->span_capacity = 2 + (uint32_t) (seed / 4 % 10);
	mood->brief_leaders = sim_percent(random, 40);
	if (mood->brief_leaders)
		model->options.message_bytes = 512;
	mood->has_witness = seed % 3 == 2;
	if (mood->has_witness)
		model_bootstrap(model, sim_percent(random, 70) ? 2 : 4, true);
	else
		model_bootstrap(model, mood->brief_leaders ? 3 : 1 + (uint32_t) sim_below(random, 5),
						false);
	start_all(model);
	for (unsigned i = 0; i < SPELLS && model->failure[0] == '\0' && !mood->is_blocked; i++)
		run_spell(model, mood);
}

static void
print_counts(const Model *model, const Mood *mood)
{
	printf("# leaders %" PRIu64 ", commits %" PRIu64 ", snapshots %" PRIu64
		   ", configurations %" PRIu64 ", crashes %" PRIu64 ", transfers %" PRIu64
		   ", reads %" PRIu64 ", leases kept alive %" PRIu64 ", revoked %" PRIu64
		   ", votes of witnesses %" PRIu64 ", losses survived %" PRIu64 "\n",
		   model->counts.leaders, model->counts.commits, model->counts.snapshots,
		   model->counts.changes, model->counts.crashes, mood->transfers, model->counts.reads,
		   model->counts.kept_alive, model->counts.revoked, model->counts.votes,
		   model->counts.losses);
	if (mood->loses_logs)
		printf("# vote floors %" PRIu64 "\n", model->counts.floors);
}

/* Number of seeds that failed; if it does not go on, it ends with the first. */
static FILE *tell_to; /* NULL: nobody wants to know what happens */
static bool with_lost_logs;

static uint64_t
run_seeds(uint64_t first, uint64_t seeds, bool go_on)
{
	Model *model = model_new();
	Mood mood = {.loses_logs = with_lost_logs};
	ExemptionCounts exemptions = {0};
	uint64_t failed = 0;

	model->tell = tell_to;

	for (uint64_t seed = first; seed < first + seeds && (go_on || failed == 0); seed++)
	{
		exemptions_begin_seed(tell_to != NULL);
		run_seed(model, &mood, seed);
		exemptions_end_seed(&exemptions, seed);
		if (model->failure[0] == '\0')
			continue;
		printf("# seed %" PRIu64 ": %s\n", seed, model->failure);
		failed++;
		if (go_on)
			model_print(model, stdout);
	}
	if (go_on)
	{
		print_counts(model, &mood);
		failed += exemptions_report(&exemptions, with_lost_logs ? IN_LOST_LOGS : IN_CORE, seeds);
	}
	model_free(model);
	return failed;
}

int
main(int argc, char **argv)
{
	uint64_t seeds = 500, first = 1, failed;
	bool go_on = true;

	for (int i = 1; i < argc; i++)
	{
		if (strcmp(argv[i], "--tell") == 0)
			tell_to = stdout;
		with_lost_logs |= strcmp(argv[i], "--lost-logs") == 0;
		go_on &= strcmp(argv[i], "--first-failure") != 0;
	}
	for (int i = 1; i + 1 < argc; i += 2)
	{
		if (strcmp(argv[i], "--seeds") == 0)
			seeds = strtoull(argv[i + 1], NULL, 10);
		else if (strcmp(argv[i], "--first") == 0)
			first = strtoull(argv[i + 1], NULL, 10);
	}
	failed = run_seeds(first, seeds, go_on);
	if (go_on)
		printf("%" PRIu64 " passed, %" PRIu64 " failed\n", seeds - failed, failed);
	return failed != 0;
}
