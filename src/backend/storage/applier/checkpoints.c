/*
 * checkpoints.c
 *	  Hands roots to the checkpointer, and asks it for checkpoints.
 *
 * Process applier.  Nothing here blocks: a function that needs a checkpoint looks in each turn
 * whether it is done.
 *
 * src/backend/storage/applier/checkpoints.c
 */
#include "rusd.h"

#include "applier_int.h"
#include "base/ipc/control.h"
#include "base/ipc/latch.h"
#include "base/ipc/positions.h"
#include "base/ipc/requests.h"
#include "base/ipc/root.h"
#include "base/ipc/slot.h"
#include "storage/wal/recovery.h"

bool
checkpoint_is_done(const Applier *applier)
{
	return atomic_load_explicit(&applier->shm->requests->checkpoint_done, memory_order_acquire) >=
		   applier->checkpoint_asked;
}

bool
checkpoint_has_failed(const Applier *applier)
{
	return !checkpoint_is_done(applier) &&
		   atomic_load_explicit(&applier->shm->requests->checkpoint_failed, memory_order_acquire) >=
			   applier->checkpoint_asked;
}

void
checkpoint_ask_another(Applier *applier)
{
	applier->checkpoint_asked =
		atomic_fetch_add_explicit(&applier->shm->requests->checkpoint_wanted, 1,
								  memory_order_acq_rel) +
		1;
	latch_set(&applier->shm->latches[PROC_CHECKPOINTER]);
}

void
checkpoint_ask(Applier *applier)
{
	uint64_t durable =
		atomic_load_explicit(&applier->shm->positions->durable_root, memory_order_acquire);

	/* Without dead pages or a newer root, a checkpoint would free nothing. */
	if (!checkpoint_is_done(applier) || store_pages_dead(applier->store) == 0 ||
		store_root(applier->store)->number == durable)
		return;
	checkpoint_ask_another(applier);
}

/*
 * The term and the vote may be old.  That does no harm, because recovery finds the newest ones in
 * the part of the log that follows this root.
 */
HardState
hard_state(const Applier *applier, const RootState *root)
{
	const Shm *shm = applier->shm;
	HardState state = shm->recovered->hard_state;
	ControlState control;

	shm_control_read(shm, &control);
	if (control.term > state.term)
	{
		state.term = control.term;
		/*
		 * The applier does not know the vote, which is only in the log.  But a leader has certainly
		 * voted for itself.
		 */
		state.vote = control.role == ROLE_LEADER ? control.member_id : 0;
	}
	if (root->applied_index > state.commit_index)
	{
		state.commit_index = root->applied_index;
		state.commit_term = root->applied_term;
	}
	return state;
}

/*
 * Must be called before the applier begins to build the next root, because building a root changes
 * the bitmap of used pages.
 */
Status
checkpointer_serve(Applier *applier, bool *did)
{
	Shm *shm = applier->shm;
	CheckpointRoot *handed = shm->checkpoint_root;
	uint64_t wanted = atomic_load_explicit(&shm->requests->root_wanted, memory_order_acquire);
	Status status;

	if (wanted == atomic_load_explicit(&handed->root_given, memory_order_relaxed))
		return RUSD_OK;
	status = version_keep(applier);
	if (status != RUSD_OK)
		return status;
	store_hand_over(applier->store, handed);
	handed->log_position = applier->log_position;
	handed->hard_state = hard_state(applier, store_root(applier->store));
	handed->generation = atomic_load_explicit(&shm->root->data_generation, memory_order_relaxed);
	handed->log_begin = applier->log_begin;
	handed->configuration = applier->configuration;
	root_give(applier, wanted);
	*did = true;
	return RUSD_OK;
}

void
root_give(Applier *applier, uint64_t wanted)
{
	/* The release store makes sure that the checkpointer sees everything that was handed over. */
	atomic_store_explicit(&applier->shm->checkpoint_root->root_given, wanted, memory_order_release);
	latch_set(&applier->shm->latches[PROC_CHECKPOINTER]);
}
