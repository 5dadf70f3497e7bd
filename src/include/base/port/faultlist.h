/*
 * faultlist.h
 *	  RUSD_FAULT(name, what the code does wrong if this fault is switched on): see port/fault.h.
 *
 * src/include/base/port/faultlist.h
 */
RUSD_FAULT(commit_of_an_older_term, "an entry of an earlier term is committed by counting")
RUSD_FAULT(vote_forgotten, "the vote is not written to the log, and forgotten at a crash")
RUSD_FAULT(vote_lost_with_a_segment, "an opening header does not repeat the newest vote")
RUSD_FAULT(message_before_flush,
		   "a message is sent before the log position it depends on is flushed")
RUSD_FAULT(acknowledged_by_index, "an index counts as durable because it was flushed once, even if "
								  "another entry has taken its place since")
RUSD_FAULT(committed_truncated, "a follower removes all entries behind those of an append message, "
								"even if they do not conflict")
RUSD_FAULT(published_below_floor, "walwriter publishes a commit position below the floor")
RUSD_FAULT(torn_tail_refused, "recovery treats a torn write as corruption")
RUSD_FAULT(wal_state_ahead_of_sync,
		   "wal/state records a position before the WAL is synced that far")
RUSD_FAULT(vote_before_wal_state, "a new term or vote is published before wal/state covers it")
RUSD_FAULT(segment_before_wal_state,
		   "a flush in a new segment is published before wal/state covers it")
RUSD_FAULT(wal_state_ignored, "recovery accepts a WAL that ends before the position in wal/state")
RUSD_FAULT(floor_ignored, "a member votes for a candidate below its vote floor")
RUSD_FAULT(floor_holder_campaigns, "a member with a vote floor campaigns")
RUSD_FAULT(floor_spares_old_leader,
		   "the leader of the vote floor's term gets the vote although it is below the floor")
RUSD_FAULT(floor_lowered_to_commit,
		   "an infinite vote floor is lowered to the leader's commit index")
RUSD_FAULT(floor_lowered_by_old_echo,
		   "a heartbeat for an earlier incarnation lowers the vote floor")
RUSD_FAULT(floor_ends_before_flush,
		   "a vote floor ends when an entry that is not flushed reaches it")
RUSD_FAULT(lost_log_without_floor,
		   "a leader replicates to a member that has lost entries, but gives it no vote floor")
RUSD_FAULT(floor_not_durable, "a restart forgets the vote floor")
RUSD_FAULT(floor_from_remaining_wal,
		   "an infinite vote floor has the term of the last entry that remains")
RUSD_FAULT(vote_dropped_with_wal, "the WAL that replaces a corrupt one lacks the vote")
RUSD_FAULT(torn_tail_sets_floor, "recovery takes a vote floor after a torn write")
RUSD_FAULT(wal_replaced_before_floor, "a corrupt WAL is replaced before the vote floor is durable")
RUSD_FAULT(repair_count_not_durable, "a restart forgets the recent repairs")
RUSD_FAULT(repair_drops_entries, "a repair of the store voids the entries after its snapshot")
RUSD_FAULT(repair_installs_older, "a repair installs a snapshot from a member that lags behind")
RUSD_FAULT(old_data_removed_first, "a member empties its corrupt data file before it has a new one")
RUSD_FAULT(voided_kept, "a reader of the log gives out entries that later ones have voided")
RUSD_FAULT(own_commit_not_logged, "the batches of a leader do not tell its commit position")
RUSD_FAULT(commit_not_stored, "the commit position that comes with entries is not stored with them")
RUSD_FAULT(replay_past_commit, "recovery treats the whole log as committed")
RUSD_FAULT(checkpoint_ahead_of_log, "a checkpoint does not wait until its log is flushed")
RUSD_FAULT(older_snapshot_installed, "a snapshot older than what is applied is installed")
RUSD_FAULT(snapshots_in_succession,
		   "a snapshot that comes while another one is being installed counts as installed too")
RUSD_FAULT(read_id_reused, "a read that is tried again has the same id as the first attempt")
RUSD_FAULT(read_before_first_commit,
		   "a leader answers reads before it has committed an entry of its term")
RUSD_FAULT(
	read_index_of_the_turn,
	"a read index leaves out what was committed after this turn of the raft process had begun")
RUSD_FAULT(stale_read_after_pause,
		   "a leader answers reads without asking the others whether it still leads")
RUSD_FAULT(change_used_at_append, "a change of members has its effect as soon as it is appended, "
								  "and keeps it even if the entry is voided")
RUSD_FAULT(second_change_early,
		   "a change of members is appended although the previous one has no effect yet")
RUSD_FAULT(forwarded_twice, "a forwarded proposal is sent again without knowing what became of it")
RUSD_FAULT(answer_to_successor,
		   "an answer goes to a slot even if another process has the slot by now")
RUSD_FAULT(deposed_leader_revokes, "a leader decides to revoke a lease, loses leadership, and "
								   "still appends this when it leads again in a later term")
RUSD_FAULT(renewals_not_taken_over, "a new leader counts the time of a lease from its grant, "
									"although the lease may have been renewed since")
RUSD_FAULT(control_not_synced,
		   "a start relies on a control record that a killed process may not have synced")
RUSD_FAULT(applied_ahead_of_state,
		   "a checkpoint says that entries are applied although its state lacks them")
RUSD_FAULT(own_disk_not_waited_for,
		   "a leader counts itself among those that have an entry before its own disk has it")
RUSD_FAULT(revision_from_records, "a start takes the revision from the newest record, although "
								  "compaction may have removed the newest one, a tombstone")
RUSD_FAULT(
	txn_checked_late,
	"a transaction finds out only after it has made changes that one of its reads is compacted")
RUSD_FAULT(stalled_leader_stays, "a leader that makes no progress stays the leader")
RUSD_FAULT(stale_rights,
		   "an entry has its effect although users or roles have changed since it was judged")
RUSD_FAULT(witness_compares_nothing,
		   "the witness votes for any higher term, whatever the member's log has")
RUSD_FAULT(witness_same_term,
		   "the witness takes an entry of the term in its record for a later one")
RUSD_FAULT(witness_votes_twice, "the witness votes for two members in one term")
RUSD_FAULT(witness_in_two_steps,
		   "the witness compares a question with a record that another question replaces meanwhile")
RUSD_FAULT(witness_forgets, "a witness that has lost its record begins with a new one")
RUSD_FAULT(witness_counted_when_asked,
		   "a leader counts the witness as soon as it has asked for its vote")
RUSD_FAULT(page_verified_once, "only the pager verifies a page, when it is first read")
RUSD_FAULT(page_verified_in_place,
		   "a reader verifies a page, but then reads it through the file mapping")
RUSD_FAULT(bad_page_skipped,
		   "the applier turns a corrupt page into the result of the entry, and continues")
RUSD_FAULT(witness_ahead_of_disk, "a leader that holds the witness does not wait for its own disk")
RUSD_FAULT(witness_endorser_assumed, "a candidate claims the vote of the member in the witness's record without having it")
RUSD_FAULT(witness_kept, "a leader still holds the witness in its next term")
RUSD_FAULT(witness_each_leader_creates,
		   "every leader creates a missing record while the witness is a learner")
RUSD_FAULT(witness_creator_repeats,
		   "the leader that added the witness creates the record again if it is missing")
RUSD_FAULT(witness_promoted_unconfirmed,
		   "a witness is promoted before all voters have confirmed its record")
RUSD_FAULT(witness_serve_before_fence,
		   "after --force-new-cluster, a member serves without waiting for the fence")
RUSD_FAULT(witness_missing_is_fenced, "a missing witness record counts as fenced")
RUSD_FAULT(removed_member_campaigns, "a member campaigns after a peer has reported its removal")
RUSD_FAULT(witness_replaced_at_once,
		   "a new witness takes the place of the old one in a single change")
RUSD_FAULT(removal_judged, "while members are full, a key may come back that was deleted before "
						   "the compaction point, if its deletion is not removed yet")
RUSD_FAULT(terms_repeat, "two leaders of the same election term give their entries the same tag")
RUSD_FAULT(committed_unchecked, "a member accepts messages that contradict its committed entries")
RUSD_FAULT(id_ignored, "members with different history ids accept each other")
RUSD_FAULT(origin_ignored, "members that were restored from different data accept each other")
RUSD_FAULT(untagged_log_accepted,
		   "a member with a history id accepts a member of a second bootstrap that has no id yet")
RUSD_FAULT(id_before_tags,
		   "a cluster gets its history id although a member has no tagged entry yet")
RUSD_FAULT(bind_uncommitted, "a leader takes its history id from an entry that is not committed")
RUSD_FAULT(write_before_id, "a restored cluster appends proposals before its history entry")
RUSD_FAULT(force_keeps_id, "--force-new-cluster keeps the history id")
RUSD_FAULT(auto_majority_empty, "the seed bootstraps when a majority of the members is empty")
RUSD_FAULT(auto_one_round, "the seed bootstraps after a single round of probes")
RUSD_FAULT(auto_removed_is_empty, "the seed takes a removed member for an empty one")
RUSD_FAULT(auto_archive_by_index, "a survivor is compared with the archive by index alone")
RUSD_FAULT(auto_serve_at_once,
		   "a new cluster serves clients before it has reached its declared size")
RUSD_FAULT(auto_keep_old_id, "an empty member takes the id that the cluster has for its name")
RUSD_FAULT(auto_stale_probe, "a leader acts on a probe from before the last membership change")
RUSD_FAULT(auto_join_as_voter, "a leader adds a candidate as a voter")
RUSD_FAULT(auto_remove_unchecked,
		   "a leader removes a voter although no majority of the others is up to date")
RUSD_FAULT(auto_hook_does_not_wait, "member declare returns before the removals are committed")
RUSD_FAULT(late_entries_resent, "a leader sends entries again that are still in flight")
RUSD_FAULT(slow_vote_is_lost, "an election times out while its votes are being flushed")
RUSD_FAULT(resigns_without_successor,
		   "a leader with a slow disk steps down although no member would do better")
RUSD_FAULT(cut_off_leader_stays, "a leader stays although only its heartbeats reach a majority")
RUSD_FAULT(shrink_not_recorded,
		   "the last voter acts on a removal before its WAL records the commit")
RUSD_FAULT(shrink_by_leaving_leader, "one of two voters commits its own removal")
RUSD_FAULT(lag_keeps_streams,
		   "a member that cannot follow its leader keeps streams that require one")
RUSD_FAULT(lost_election_goes_on,
		   "a candidate that the witness has not elected still counts on its vote")
RUSD_FAULT(own_vote_not_awaited, "a candidate leads before its own vote is durable")
RUSD_FAULT(stale_vote_counted, "a candidate counts a vote that it requested before its restart")
RUSD_FAULT(undo_takes_held_lock, "a cancelled waiter deletes its key although that holds the lock")
RUSD_FAULT(leads_without_key, "a candidate whose key was deleted wins the election")
RUSD_FAULT(archive_newest_wins, "a directory of the archive replaces all earlier ones")
RUSD_FAULT(archive_position_ignored, "a descendant replaces what its parent has archived later")
RUSD_FAULT(archive_token_hides_child, "a restore ignores a descendant with another token")
RUSD_FAULT(archive_parts_unordered, "parts are uploaded concurrently")
RUSD_FAULT(archive_parts_after_gap, "parts after a gap do not wait for a backup")
RUSD_FAULT(archive_backlog_unbounded, "the backlog of parts ignores the free space")
RUSD_FAULT(archive_heartbeat_backs_off, "failed heartbeats are retried with backoff")
RUSD_FAULT(archive_never_held, "a replaced history starts")
RUSD_FAULT(archive_choice_is_shallow, "a choice replaces only the directories of its own history")
