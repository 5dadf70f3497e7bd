/*
 * mend.c
 *	  Replaces wrong data of this member by the state of the leader.
 *
 * Process compare asks for it when most members agree about other data (compare/README).  The log of
 * this member is right, and it has acknowledged what stands there.  So the state must not be older
 * than the log.  The core installs a state only if the log lacks its last entry, as for a member that
 * was away for long.  Therefore this member takes no more entries while it is mending (inbox.c).  Then
 * it fetches a state as soon as the leader has sent a newer entry.  In a quiet cluster that is the
 * entry with this member's name.
 *
 * Meanwhile the member counts for a commit as if it were away.  If the others cannot go on without it,
 * it gives up and takes entries again.  It may vote all the time, because it keeps its log.  If this
 * process ends before the state is installed, the member goes on as before.  In both cases process
 * compare asks again.
 *
 * src/backend/consensus/mend.c
 */
#include "rusd.h"

#include "consensus_int.h"
#include "utils/log.h"

/* The others have to commit something in this many election timeouts, if there is something. */
#define GIVE_UP_ELECTIONS 4

/* Have the others committed all that the leader has sent, or something new at least? */
static bool
others_go_on(Consensus *c)
{
	const Inbox *inbox = &c->inbox;
	bool is_new = inbox->dropped_commit > c->mend.commit;

	c->mend.commit = Max(c->mend.commit, inbox->dropped_commit);
	return is_new || (inbox->dropped_index > c->raft.last_index &&
					  inbox->dropped_commit >= inbox->dropped_index);
}

void
mend_step(Consensus *c)
{
	Mend *mend = &c->mend;
	const Takeover *takeover = &c->takeover;
	const Raft *raft = &c->raft;
	PeerOps *peers = c->options.peers;

	if (likely(!is_mending(c)))
		return;
	if (mend->begun != c->intake.mends_asked)
	{
		*mend = (Mend){.begun = c->intake.mends_asked,
					   .ended = mend->ended,
					   .installed = takeover->installed,
					   .going_ns = c->now_ns};
		announce_again(c);
	}
	if (takeover->is_frozen || others_go_on(c))
		mend->going_ns = c->now_ns;
	if (takeover->installed != mend->installed)
		mend->ended = mend->begun;
	else if (c->now_ns - mend->going_ns > GIVE_UP_ELECTIONS * c->election_ns)
	{
		mend->ended = mend->begun;
		log_warn(
			"postponing repair: the cluster cannot commit while this member fetches a snapshot");
	}
	else if (raft->role == ROLE_LEADER)
		handover_begin(c, "data is corrupt");
	/*
	 * It asks again and again, because the leader may have changed, its state may have been too old,
	 * and the process that fetches it may have died.  That does not disturb a transfer under way.
	 */
	else if (!takeover->is_frozen && c->inbox.dropped_index > raft->last_index &&
			 (mend->asked_ns == 0 || c->now_ns - mend->asked_ns >= c->election_ns))
	{
		mend->asked_ns = c->now_ns;
		peers->snapshot_wanted(peers, raft->leader_id, raft->last_index + 1);
	}
}
