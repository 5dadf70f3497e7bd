/*
 * witnessplays.c
 *	  Scenarios of the core: clusters with a witness.
 *
 * test/sim/witnessplays.c
 */
#include "scenario.h"

/* A leader notices after so many ticks that a member is silent. */
#define SILENCE ELECTION_TICKS

static WitnessRecord
record_of(Scenario *scenario)
{
	return model_record(model_witness(scenario->model, PAIR_WITNESS));
}

/* Member 2 is gone, and member 1 leads on with the vote of the witness. */
static void
go_on_alone(Scenario *scenario)
{
	crash(scenario, 2);
	tick(scenario, 1, SILENCE);
	settle(scenario);
	REQUIRE(scenario, raft_holds_witness(core_of(scenario, 1)));
}

static void
begin_alone(Scenario *scenario)
{
	begin_pair(scenario);
	go_on_alone(scenario);
}

/* Both tick, and everything is delivered after each tick. */
static void
pass_together(Scenario *scenario, uint32_t ticks)
{
	for (uint32_t i = 0; i < ticks; i++)
	{
		tick(scenario, 1, 1);
		settle(scenario);
		tick(scenario, 2, 1);
		settle(scenario);
	}
}

void
scenario_leader_goes_on_alone(Scenario *scenario)
{
	begin_pair(scenario);
	say(scenario,
		"Member 2 dies.  The leader asks for the vote in its own term, without an election.");
	go_on_alone(scenario);
	say(scenario, "From now on its own disk is enough, and it needs no further message.");
	propose(scenario, 1, 1);
	REQUIRE(scenario, core_of(scenario, 1)->commit_index == 3);
	scenario->model->witness_is_away = true;
	tick(scenario, 1, 3 * ELECTION_TICKS);
	propose(scenario, 1, 1);
	REQUIRE(scenario, core_of(scenario, 1)->commit_index == 4);
}

/* The leader is gone, and this member follows it. */
static void
take_over(Scenario *scenario, uint64_t member)
{
	tick(scenario, member, ELECTION_TICKS);
	settle(scenario);
	tick(scenario, member, 1);
	settle(scenario);
	REQUIRE(scenario, core_of(scenario, member)->role == ROLE_LEADER);
}

void
scenario_follower_takes_over(Scenario *scenario)
{
	begin_pair(scenario);
	say(scenario,
		"The leader dies.  Member 2 has an entry of term 2, and the witness has not voted in that "
		"term.  So member 2 has everything that was acknowledged.");
	crash(scenario, 1);
	take_over(scenario, 2);
	propose(scenario, 2, 1);
	REQUIRE(scenario, core_of(scenario, 2)->commit_index == 4);
}

void
scenario_old_log_is_refused(Scenario *scenario)
{
	quietly(scenario, begin_alone);
	say(scenario, "Member 2 is away, and member 1 leads term 2 with the vote of the witness.  It "
				  "acknowledges entry 3 alone, and dies.");
	propose(scenario, 1, 1);
	REQUIRE(scenario, core_of(scenario, 1)->commit_index == 3);
	crash(scenario, 1);
	say(scenario, "Member 2 comes back.  Its last entry is of term 2, too, but it lacks entry 3.");
	start(scenario, 2);
	for (int i = 0; i < 3; i++)
	{
		stand_for_election(scenario, 2);
		settle(scenario);
		tick(scenario, 2, 1);
	}
	REQUIRE(scenario, core_of(scenario, 2)->role != ROLE_LEADER);
	say(scenario, "It has to wait for member 1, which needs nobody but the witness.");
	start(scenario, 1);
	crash(scenario, 2);
	stand_for_election(scenario, 1);
	settle(scenario);
	tick(scenario, 1, 1);
	settle(scenario);
	REQUIRE(scenario, core_of(scenario, 1)->role == ROLE_LEADER);
	REQUIRE(scenario, term_of_entry(scenario, 1, 3) == 2);
}

void
scenario_members_return(Scenario *scenario)
{
	quietly(scenario, begin_alone);
	say(scenario,
		"Member 2 was away, and member 1 has led term 2 alone.  Now member 2 is back.  When it has "
		"kept up for two election timeouts, the leader begins a term with its vote.");
	propose(scenario, 1, 1);
	start(scenario, 2);
	pass_together(scenario, 2 * ELECTION_TICKS + 4);
	REQUIRE(scenario, core_of(scenario, 1)->role == ROLE_LEADER);
	REQUIRE(scenario, core_of(scenario, 1)->hard_state.term == 3);
	REQUIRE(scenario, record_of(scenario).term == 2);
	say(scenario,
		"The witness was not told.  Member 2 has an entry of term 3, and so it gets the vote when "
		"member 1 dies.");
	crash(scenario, 1);
	take_over(scenario, 2);
	REQUIRE(scenario, record_of(scenario).member == 2);
}

void
scenario_race_for_the_vote(Scenario *scenario)
{
	begin_pair(scenario);
	say(scenario,
		"The line between the members is cut.  Member 2 is first, because member 1 is slow.");
	part(scenario, MEMBER_IDS(1), MEMBER_IDS(2));
	take_over(scenario, 2);
	say(scenario, "Member 1 still leads term 2, but can answer nobody: the witness refuses it.");
	propose(scenario, 1, 1);
	tick(scenario, 1, SILENCE);
	settle(scenario);
	REQUIRE(scenario, core_of(scenario, 1)->role != ROLE_LEADER);
	REQUIRE(scenario, core_of(scenario, 1)->commit_index == 2);
	say(scenario, "The line is back, and member 1 takes over what member 2 has.");
	reunite(scenario);
	pass_together(scenario, 2);
	REQUIRE(scenario, core_of(scenario, 1)->leader_id == 2);
	REQUIRE(scenario, term_of_entry(scenario, 1, 3) == 3);
}

static void
begin_two_of_three(Scenario *scenario)
{
	begin_with_witness(scenario, 3);
	crash(scenario, 3);
	pass_together(scenario, SILENCE);
	REQUIRE(scenario, raft_holds_witness(core_of(scenario, 1)));
}

void
scenario_holder_loses_its_tail(Scenario *scenario)
{
	quietly(scenario, begin_two_of_three);
	say(scenario,
		"Of three members, member 3 is down, and member 1 leads with the witness.  It crashes when "
		"only member 2 has flushed entry 3.");
	stall(scenario, 1, true);
	propose(scenario, 1, 1);
	settle(scenario);
	crash(scenario, 1);
	start(scenario, 1);
	stall(scenario, 1, false);
	REQUIRE(scenario, core_of(scenario, 1)->last_index == 2);
	say(scenario, "Member 2 refuses the shorter log.");
	stand_for_election(scenario, 1);
	settle(scenario);
	REQUIRE(scenario, core_of(scenario, 1)->role == ROLE_PRE_CANDIDATE);
	say(scenario, "The witness refuses member 2 until it has the vote of member 1.");
	stand_for_election(scenario, 2);
	settle(scenario);
	tick(scenario, 2, 1);
	settle(scenario);
	REQUIRE(scenario, raft_holds_witness(core_of(scenario, 2)));
	REQUIRE(scenario, core_of(scenario, 2)->commit_index == 4);
	REQUIRE(scenario, term_of_entry(scenario, 1, 3) == 2);
}

void
scenario_witness_forgets(Scenario *scenario)
{
	quietly(scenario, begin_alone);
	say(scenario,
		"Member 1 leads alone.  The witness loses its data, and member 1 dies.  Without its record "
		"the witness does not vote, so member 2 cannot lead without entry 3.");
	propose(scenario, 1, 1);
	model_witness(scenario->model, PAIR_WITNESS)->stored.number = 0;
	crash(scenario, 1);
	start(scenario, 2);
	stand_for_election(scenario, 2);
	settle(scenario);
	tick(scenario, 2, ELECTION_TICKS);
	REQUIRE(scenario, core_of(scenario, 2)->role != ROLE_LEADER);
	say(scenario, "Both members together need no witness.");
	start(scenario, 1);
	elect(scenario, 1, MEMBER_IDS(2));
	REQUIRE(scenario, term_of_entry(scenario, 2, 3) == 2);
}
