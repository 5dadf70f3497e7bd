/*
 * room.c
 *	  Finds free pages for the trees being built: takes dead ones back, and ends readers that hold the rest.
 *
 * Applier only.
 *
 * src/backend/store/room.c
 */
#include "rusd.h"

#include "ipc/area.h"
#include "ipc/latch.h"
#include "ipc/positions.h"
#include "ipc/requests.h"
#include "ipc/root.h"
#include "ipc/slot.h"
#include "store_int.h"

uint64_t
store_pages_free(const Store *store)
{
	uint64_t most = atomic_load_explicit(&store->shm->requests->data_blocks, memory_order_relaxed);
	uint64_t free = space_pages_free(store->space);
	uint64_t taken = store->shm->layout.frame_count - free;

	return most == 0 ? free : Min(free, most - Min(taken, most));
}

uint64_t
store_pages_dead(const Store *store)
{
	return space_pages_dead(store->space);
}

/*
 * Returns the number of the oldest root that a snapshot pin holds, or UINT64_MAX if there is none.
 */
static uint64_t
oldest_snapshot(const Shm *shm)
{
	uint64_t oldest = UINT64_MAX;

	for (uint32_t slot = PROC_ESSENTIAL_COUNT; slot < shm->layout.slot_count; slot++)
	{
		if (atomic_load_explicit(&shm->heads[slot].state, memory_order_relaxed) != SLOT_LIVE)
			continue;
		for (int pin = 0; pin < SNAPSHOT_PINS; pin++)
		{
			uint64_t root =
				atomic_load_explicit(&shm->areas[slot]->snapshot_pins[pin], memory_order_relaxed);

			if (root != 0)
				oldest = Min(oldest, root);
		}
	}
	return oldest;
}

/* Does nothing while a reader still holds a snapshot that was ended earlier. */
static void
end_oldest_snapshot(Store *store)
{
	_Atomic uint64_t *allowed = &store->shm->root->oldest_allowed_root;
	uint64_t oldest = oldest_snapshot(store->shm);

	if (oldest >= store->state.number ||
		oldest < atomic_load_explicit(allowed, memory_order_relaxed))
		return;
	atomic_store_explicit(allowed, oldest + 1, memory_order_release);
	/*
	 * This fence pairs with the fence in snapshot_pin(), and with the atomic accesses of
	 * snapshot_pin_reply().  Either those functions see that their snapshot has ended, or this
	 * function sees their pin.
	 */
	atomic_thread_fence(memory_order_seq_cst);
	for (uint32_t slot = PROC_ESSENTIAL_COUNT; slot < store->shm->layout.slot_count; slot++)
	{
		for (int pin = 0; pin < SNAPSHOT_PINS; pin++)
		{
			if (atomic_load_explicit(&store->shm->areas[slot]->snapshot_pins[pin],
									 memory_order_relaxed) == oldest)
			{
				latch_set(&store->shm->latches[slot]);
				break;
			}
		}
	}
}

void
store_end_snapshots(Store *store, uint64_t root)
{
	Shm *shm = store->shm;

	atomic_store_explicit(&shm->root->oldest_allowed_root, root, memory_order_seq_cst);
	for (uint32_t slot = PROC_ESSENTIAL_COUNT; slot < shm->layout.slot_count; slot++)
	{
		if (atomic_load_explicit(&shm->heads[slot].state, memory_order_relaxed) == SLOT_LIVE)
			latch_set(&shm->latches[slot]);
	}
}

bool
store_is_pinned(Store *store)
{
	return space_is_pinned(store->space);
}

bool
store_empty_frames(Store *store)
{
	return space_empty_frames(store->space);
}

void
store_collect_frames(Store *store)
{
	space_collect_frames(store->space);
}

bool
store_give_back(Store *store)
{
	return space_give_back(store->space);
}

bool
store_make_room(Store *store, uint64_t pages)
{
	uint64_t before = store->state.pages_free;
	/* This is read first, so that all that the checkpoint has released is taken back below. */
	bool is_durable = atomic_load_explicit(&store->shm->positions->durable_root,
										   memory_order_acquire) == store->state.number;

	space_reclaim(store->space);
	/* If only the disk lacks room, a checkpoint may help.  After it, only readers hold the pages. */
	if ((is_durable ? store_pages_free(store) : space_pages_free(store->space)) < pages)
		end_oldest_snapshot(store);
	return space_pages_free(store->space) != before;
}
