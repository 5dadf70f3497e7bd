/*
 * identity.c
 *	  Reads and compares the history identity of members.  For any process.
 *
 * src/backend/startup/identity.c
 */
#include "rusd.h"

#include "ipc/control.h"
#include "ipc/positions.h"
#include "ipc/requests.h"
#include "port/fault.h"
#include "startup/identity.h"
#include "startup/startup.h"

bool
identity_read(const Shm *shm, HistoryIdentity *identity)
{
	const NodeRecovered *found = shm->recovered;
	const ShmPositions *positions = shm->positions;
	bool is_replayed = atomic_load_explicit(&positions->applied_position, memory_order_acquire) >=
					   found->commit_position;
	/* The WAL has a history entry that the store does not show yet. */
	bool is_pending = atomic_load_explicit(&positions->applied_index, memory_order_acquire) <
					  Min(found->history_index, found->hard_state.commit_index);
	RaftConfiguration members;
	ControlState control;

	/* Before the first checkpoint, the provisional id is only in the WAL too. */
	if (!is_replayed && (is_pending || found->applied_term <= BOOTSTRAP_TERM))
		return false;
	/* The applier publishes the history before the members, so read them in the opposite order. */
	if (!node_members(shm, &members) || !shm_history_read(shm, &identity->history))
		return false;
	shm_control_read(shm, &control);
	identity->log_term = Max(control.last_term, found->last_term);
	identity->is_member =
		raft_configuration_find(&members, found->member_id) < members.member_count ||
		atomic_load(&shm->requests->member_removed) != 0;
	/* A fork stays pending after replay if a joining member has committed only a part of its batch. */
	if (is_pending && identity->history.id != 0)
		identity->is_member = false;
	return true;
}

bool
identity_excludes(const HistoryIdentity *other, const HistoryIdentity *own)
{
	if (!other->is_member || !own->is_member)
		return false;
	if (other->history.origin != own->history.origin && !FAULT(origin_ignored))
		return true;
	if (other->history.id == 0)
		return other->history.provisional != 0 && own->history.provisional != 0 &&
			   other->history.provisional != own->history.provisional && !FAULT(id_ignored);
	if (own->history.id != 0)
		return own->history.id != other->history.id && !FAULT(id_ignored);
	/*
	 * [consensus-20] In a cluster with an id, the Raft log of each member ends with a tagged entry, or
	 * has no entry of an elected leader.  This exposes a second bootstrap, which gets neither tags nor
	 * an id as long as one of its members is absent.
	 */
	return own->log_term > BOOTSTRAP_TERM && !term_is_tagged(own->log_term) &&
		   !FAULT(untagged_log_accepted);
}

bool
identity_recheck(const Shm *shm, const HistoryIdentity *other, bool *is_settled)
{
	const RootHistory *history = &other->history;
	HistoryIdentity own;

	if (likely(*is_settled) || (history->id == 0 && history->provisional == 0) ||
		!identity_read(shm, &own))
		return true;
	if (identity_excludes(other, &own))
		return false;
	*is_settled = (own.is_member && own.history.id != 0) ||
				  (history->id == 0 && own.history.provisional == history->provisional);
	return true;
}

bool
identity_may_precede(const HistoryIdentity *other, const HistoryIdentity *own)
{
	return other->history.origin == own->history.origin && own->history.id != 0 &&
		   (other->history.id == 0 || other->history.id == own->history.parent);
}
