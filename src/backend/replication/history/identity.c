/*
 * identity.c
 *	  Reads and compares the history identity of members.  For any process.
 *
 * src/backend/replication/history/identity.c
 */
#include "rusd.h"

#include "base/ipc/control.h"
#include "base/ipc/positions.h"
#include "base/ipc/repairs.h"
#include "base/ipc/requests.h"
#include "replication/history/identity.h"
#include "storage/wal/recovery.h"

bool
node_members(const Shm *shm, RaftConfiguration *configuration)
{
	const NodeRecovered *recovered = shm->recovered;
	uint64_t applied = atomic_load_explicit(&shm->positions->applied_index, memory_order_acquire);

	if (!shm_configuration_try_read(shm, configuration))
		return false;
	if (applied < recovered->hard_state.commit_index || configuration->member_count == 0)
		*configuration = recovered->configuration;
	return true;
}

uint64_t
identity_log_term(const Shm *shm)
{
	const NodeRecovered *found = shm->recovered;
	ControlState control;
	uint64_t term;

	shm_control_read(shm, &control);
	term = Max(control.last_term, found->last_term);
	/* After a WAL repair the Raft log may look like that of a new member, or of a second bootstrap. */
	if (!term_is_tagged(term) && found->state.floor.term > BOOTSTRAP_TERM)
		return term_tagged(found->state.floor.term, 0);
	return term;
}

static bool
has_not_applied_own_addition(const Shm *shm)
{
	RaftConfiguration applied;

	return shm_configuration_try_read(shm, &applied) &&
		   raft_configuration_find(&applied, shm->recovered->member_id) >= applied.member_count;
}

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

	/* Like a joining member, one without a store relies on the tagged terms of its Raft log. */
	if (shm_store_is_missing(shm))
	{
		*identity = (HistoryIdentity){.log_term = identity_log_term(shm)};
		return true;
	}
	/* Before the first checkpoint, the provisional id is only in the WAL too. */
	if (!is_replayed && (is_pending || found->applied_term <= BOOTSTRAP_TERM))
		return false;
	/* The applier publishes the history before the members, so read them in the opposite order. */
	if (!node_members(shm, &members) || !shm_history_read(shm, &identity->history))
		return false;
	if (identity->history.origin == 0)
		identity->history.origin = found->awaited_origin;
	identity->log_term = identity_log_term(shm);
	identity->is_member =
		raft_configuration_find(&members, found->member_id) < members.member_count ||
		atomic_load(&shm->requests->member_removed) != 0;
	/* The entry stays pending after replay if a joining member has committed only a part of its batch. */
	if (is_pending && (identity->history.id != 0 || has_not_applied_own_addition(shm)))
		identity->is_member = false;
	return true;
}

bool
identity_is_awaiting(const Shm *shm, const HistoryIdentity *own)
{
	return !own->is_member && shm->recovered->awaited_origin != 0 &&
		   own->history.origin == shm->recovered->awaited_origin;
}

bool
identity_excludes(const HistoryIdentity *other, const HistoryIdentity *own)
{
	if (!other->is_member)
		return false;
	/* [takeover-6] A joining member may pass through earlier ids, but an origin never changes. */
	if (!own->is_member)
		return own->history.origin != 0 && own->history.origin != other->history.origin;
	if (other->history.origin != own->history.origin)
		return true;
	if (other->history.id == 0)
		return other->history.provisional != 0 && own->history.provisional != 0 &&
			   other->history.provisional != own->history.provisional;
	if (own->history.id != 0)
		return own->history.id != other->history.id;
	/*
	 * [consensus-20] In a cluster with an id, the Raft log of each member ends with a tagged entry, or
	 * has no entry of an elected leader.  This exposes a second bootstrap, which gets neither tags nor
	 * an id as long as one of its members is absent.
	 */
	return own->log_term > BOOTSTRAP_TERM && !term_is_tagged(own->log_term);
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
