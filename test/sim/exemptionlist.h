/*
 * exemptionlist.h
 *	  Where a simulator waives a check or ends a run early: EXEMPTION(name, limit, shares).
 *
 * The text gives the limit, as the fault model states it.  A share is the number of seeds in 1,000
 * that may use the exemption in a mode, and is 0 for the modes that are not named.  Keep it within twice
 * the real rate: a range fails if it should have met an exemption, and has not.  No include guard:
 * expanded several times.
 *
 * test/sim/exemptionlist.h
 */
/* ---- early ends ---- */
EXEMPTION(forks_without_id, "the run ends: two forks meet before either has a history ID",
		  [IN_DISASTERS] = 0.2, [IN_REPAIRS] = 0.2, [IN_AUTO] = 0.2, [IN_LIVENESS] = 0.2)
EXEMPTION(forgotten_write, "the run ends: a rolled-back leader reports a committed write as never appended",
		  [IN_DISASTERS] = 0.2, [IN_REPAIRS] = 0.2, [IN_AUTO] = 0.2, [IN_LIVENESS] = 0.2)
EXEMPTION(nothing_to_restore, "the run ends: no member and no backup is left",
		  [IN_DISASTERS] = 30, [IN_REPAIRS] = 31, [IN_LIVENESS] = 0.2)
EXEMPTION(out_of_member_ids, "the run ends: the simulator has no more member IDs",
		  [IN_AUTO] = 0.2)
EXEMPTION(no_core, "no fault lasts, because the members have no stable majority",
		  [IN_LIVENESS] = 0.2)
EXEMPTION(floors_end_seed, "the run ends: vote floors leave no majority",
		  [IN_LOST_LOGS] = 360)
/* ---- lost data ---- */
EXEMPTION(forgotten_promise, "a member takes part with less data than it had, so the history may fork",
		  [IN_DISASTERS] = 400, [IN_REPAIRS] = 120, [IN_AUTO] = 0.2, [IN_LIVENESS] = 10)
EXEMPTION(stale_read, "a quorum that has forgotten a leader serves a stale read",
		  [IN_DISASTERS] = 0.2, [IN_REPAIRS] = 0.2, [IN_LIVENESS] = 0.2)
EXEMPTION(corruption_looks_torn, "corruption at the end of the WAL looks like a torn write",
		  [IN_DISASTERS] = 45, [IN_REPAIRS] = 120, [IN_LIVENESS] = 10)
EXEMPTION(forgetful_wal_spared, "a WAL is spared, because it has already lost entries unnoticed",
		  [IN_REPAIRS] = 16)
EXEMPTION(snapshot_undone, "a lost control record undoes the installation of a snapshot",
		  [IN_DISASTERS] = 0.2, [IN_REPAIRS] = 0.2, [IN_LIVENESS] = 0.2)
EXEMPTION(restored_looks_empty, "an old history refuses a restored member as empty",
		  [IN_DISASTERS] = 3)
EXEMPTION(empty_joins_other, "an empty member follows another history that has added it too",
		  [IN_DISASTERS] = 1, [IN_REPAIRS] = 1, [IN_AUTO] = 0.2)
EXEMPTION(floor_of_other_history, "a leader of another history changes a vote floor",
		  [IN_DISASTERS] = 0.2, [IN_REPAIRS] = 0.2)
EXEMPTION(unknown_outcome, "a snapshot hides the outcome of a write",
		  [IN_ORDINARY] = 40, [IN_DISASTERS] = 11, [IN_REPAIRS] = 25, [IN_AUTO] = 0.2, [IN_LIVENESS] = 65)
/* ---- help from outside ---- */
EXEMPTION(repair_given_up, "a member cannot repair itself",
		  [IN_DISASTERS] = 220, [IN_REPAIRS] = 79, [IN_AUTO] = 16, [IN_LIVENESS] = 3)
EXEMPTION(no_repair_source, "no member can supply an intact store",
		  [IN_DISASTERS] = 6, [IN_REPAIRS] = 10, [IN_LIVENESS] = 0.2)
EXEMPTION(corrupt_before_election, "a store is corrupt before the first election",
		  [IN_DISASTERS] = 3, [IN_REPAIRS] = 5, [IN_LIVENESS] = 0.2)
EXEMPTION(lagging_replaced, "the operator replaces a member that has lost data and lags",
		  [IN_DISASTERS] = 7, [IN_REPAIRS] = 1, [IN_LIVENESS] = 0.2)
EXEMPTION(key_lost, "the operator replaces a member that was reverted to before the peer key, or has lost its copies",
		  [IN_DISASTERS] = 35, [IN_REPAIRS] = 1, [IN_LIVENESS] = 0.2)
EXEMPTION(quorum_lost, "lost members or vote floors leave no majority, so the operator recovers",
		  [IN_DISASTERS] = 100, [IN_REPAIRS] = 95, [IN_AUTO] = 300, [IN_LIVENESS] = 0.2)
EXEMPTION(list_lost, "forcing has lost the declared list",
		  [IN_AUTO] = 0.2)
EXEMPTION(witness_remounted, "the last voter gets its lost witness record back",
		  [IN_ORDINARY] = 1, [IN_LIVENESS] = 0.2)
EXEMPTION(removed_member_kept, "a removed member returns, because the witness loses its data",
		  [IN_ORDINARY] = 4, [IN_LIVENESS] = 1)
/* ---- lasting faults ---- */
EXEMPTION(leader_outside_core, "members need not catch up with a faulty leader that commits",
		  [IN_LIVENESS] = 3)
EXEMPTION(witness_costs_term, "a leader that has asked the witness may start a new term",
		  [IN_LIVENESS] = 0.2)
EXEMPTION(lag_on_thin_link, "a healthy member on a thin link ends its watches",
		  [IN_LIVENESS] = 0.2)
EXEMPTION(slow_loser, "on slow disks, the loser of the witness's vote keeps its watches longer",
		  [IN_LIVENESS] = 1)
/* ---- the archive ---- */
EXEMPTION(objects_lost, "the bucket has lost objects, so the latest state is checked only at the end",
		  [IN_ARCHIVE] = 200)
EXEMPTION(rolled_back_writes, "writes between a rollback of all volumes and a choice are not owed",
		  [IN_ARCHIVE] = 10)
EXEMPTION(branched_revision, "a revision names two states of a rolled-back history",
		  [IN_ARCHIVE] = 0.05)
EXEMPTION(chosen_revision, "a choice decides between two states of a revision",
		  [IN_ARCHIVE] = 25)
EXEMPTION(untimed_write, "a target time is ambiguous, because a write has no recorded time",
		  [IN_ARCHIVE] = 20)
EXEMPTION(parts_without_backup, "parts without a backup make a restore ask for a choice",
		  [IN_ARCHIVE] = 0.05)
EXEMPTION(seed_record_missing, "a restore asks for a choice, because the seed's record is missing",
		  [IN_ARCHIVE] = 0.05)
EXEMPTION(unproven_backup, "a starting member replaces a backup that no part covers, as after a rollback",
		  [IN_ARCHIVE] = 2.5)
EXEMPTION(unknown_tail, "no part shows that a replaced history ends without writes",
		  [IN_ARCHIVE] = 16)
EXEMPTION(drill_is_recent, "the cluster has not completed a check since a drill began",
		  [IN_ARCHIVE] = 70)
EXEMPTION(related_token_is_recent, "nor since a related token began any other directory",
		  [IN_ARCHIVE] = 27)
EXEMPTION(leader_with_other_flags, "a member with other flags releases a superseded cluster",
		  [IN_ARCHIVE] = 1)
EXEMPTION(flags_without_leader, "members with different flags report nothing without a leader",
		  [IN_ARCHIVE] = 0.05)
