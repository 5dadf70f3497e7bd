/*
 * watchers.c
 *	  While faults last, a watch that requires a leader must deliver or end, on every member.
 *
 * Each member has one such watch, which delivers what the member applies.  The server's own code
 * decides when it ends, and it is then opened again.
 *
 * test/sim/watchers.c
 */
#include "rusd.h"

#include "api/rpc/rpc.h"
/* A macro of the metrics, and a function of the simulator. */
#undef observe
#include "sim.h"

#define ELECTION_NS SIM_SECOND
/* The bounds of doc/reference/fault-model.md. */
#define SILENCE_MAX_NS (17 * ELECTION_NS)
#define LOSER_MAX_NS (8 * ELECTION_NS)
#define PAUSE_NS (2 * ELECTION_NS)

static LeaderCheck
check_leader(Member *member, SimWatcher *watcher)
{
	static Rpc rpc;
	LeaderCheck check;

	rpc.shm = member->shm;
	rpc.control_change = UINT64_MAX;
	rpc.now_ns = member_clock(member);
	rpc.election_ns = ELECTION_NS;
	rpc.leader_watchers = 1;
	rpc.leader_check_ns = watcher->check_ns;
	rpc.leader_misses = watcher->misses;
	check = leader_watch_turn(&rpc);
	watcher->check_ns = rpc.leader_check_ns;
	watcher->misses = rpc.leader_misses;
	return check;
}

/* Returns for how long the cluster has been committing since the last call. */
static uint64_t
time_with_commits(World *world, const Member *leader)
{
	SimLiveness *liveness = &world->liveness;
	uint64_t elapsed = world->now - Max(liveness->watched_at, liveness->frozen_at);

	liveness->watched_at = world->now;
	if (leader == NULL)
		return 0;
	if (leader->control.commit_index != liveness->watched_commit ||
		leader->control.commit_index == leader->control.last_index)
		liveness->committed_at = world->now;
	liveness->watched_commit = leader->control.commit_index;
	return world->now - liveness->committed_at < PAUSE_NS ? elapsed : 0;
}

/*
 * A member with a working disk soon knows that the other one has won the witness's vote.  After a
 * slow flush it delays asking the witness, by up to 16 election timeouts.
 */
static bool
is_too_silent(const Member *member, const Member *leader, uint64_t silent_ns)
{
	const World *world = member->world;
	bool has_lost = leader->control.holds_witness && leader->control.voters_count == 3 &&
					member->control.leader_id == 0 &&
					world->links[leader->number][member->number].blocked > 0;
	bool is_slow = member->paused_until + SILENCE_MAX_NS >= world->now ||
				   world->liveness.sync_ns > 200 * SIM_MS;

	return silent_ns > SILENCE_MAX_NS ||
		   (has_lost && silent_ns > LOSER_MAX_NS && !exempt_if(EXEMPT_slow_loser, is_slow));
}

bool
watchers_step(World *world, const Member *leader)
{
	SimLiveness *liveness = &world->liveness;
	uint64_t elapsed = time_with_commits(world, leader);
	bool are_decided = true;

	for (uint32_t i = 0; i < world->member_count; i++)
	{
		Member *member = &world->members[i];
		SimWatcher *watcher = &liveness->watchers[i];
		LeaderCheck check;

		if (member->state != MEMBER_UP || !member->control.ready ||
			!model_has_member(world->history, i))
		{
			*watcher = (SimWatcher){0};
			continue;
		}
		check = check_leader(member, watcher);
		if (check == LEADER_AHEAD)
			sim_tell(world, member, SIM_WATCH_LAGS, 0, 0);
		if (check != LEADER_FOLLOWED && liveness->must_stay &&
			!liveness_excludes(world, member->id) &&
			!exempt_if(EXEMPT_lag_on_thin_link, liveness->bandwidth < 1024 * 1024))
			sim_violation(world, member, "healthy members keep their watches", "one has ended");
		if (check != LEADER_FOLLOWED || member->seen_applied >= watcher->awaited)
		{
			watcher->decided = watcher->awaited;
			watcher->awaited = world->history->check.count;
			watcher->silent_ns = 0;
		}
		else if (elapsed > 0 && is_too_silent(member, leader, watcher->silent_ns += elapsed))
			sim_violation(world, member, "a watch delivers or ends",
						  "it has lacked entry %" PRIu64 " for %" PRIu64 " ms", watcher->awaited,
						  watcher->silent_ns / SIM_MS);
		are_decided &= watcher->decided >= liveness->stable_index;
	}
	return are_decided;
}
