/*
 * slot.c
 *	  Gives process slots out and takes them back; the traffic that a process has counted.
 *
 * src/backend/base/ipc/slot.c
 */
#include "rusd.h"

#include "base/ipc/area.h"
#include "base/ipc/latch.h"
#include "base/ipc/link.h"
#include "base/ipc/marks.h"
#include "base/ipc/requests.h"
#include "base/ipc/ring.h"
#include "base/ipc/slot.h"
#include "base/ipc/traffic.h"
#include "base/port/clock.h"
#include "base/port/crc32c.h"

/* ==== traffic ==== */

/*
 * Pure functions on one table, for backends, the collector and those who ask.
 */

/* A connection without keys counts once it has taken this much time. */
#define IDLE_NS (20 * NS_PER_MS)

static uint32_t
traffic_hash_of(Bytes name)
{
	uint32_t hash = crc32c((uint32_t) name.length, name.data, name.length);

	return hash == 0 ? 1 : hash;
}

TrafficSum
traffic_sum_since(const TrafficSum *now, const TrafficSum *before)
{
	if (now->reads < before->reads || now->writes < before->writes ||
		now->read_bytes < before->read_bytes || now->written_bytes < before->written_bytes ||
		now->examined_bytes < before->examined_bytes || now->events < before->events ||
		now->event_bytes < before->event_bytes || now->time_ns < before->time_ns)
		return *now;
	return (TrafficSum){.reads = now->reads - before->reads,
						.writes = now->writes - before->writes,
						.read_bytes = now->read_bytes - before->read_bytes,
						.written_bytes = now->written_bytes - before->written_bytes,
						.examined_bytes = now->examined_bytes - before->examined_bytes,
						.events = now->events - before->events,
						.event_bytes = now->event_bytes - before->event_bytes,
						.time_ns = now->time_ns - before->time_ns};
}

bool
traffic_is_idle(const TrafficTable *table)
{
	return traffic_cost(&table->total) == 0 && table->total.time_ns < IDLE_NS &&
		   table->slowest.took_ns == 0;
}

uint32_t
slow_request_checksum(const SlowRequest *request)
{
	size_t from = sizeof(request->checksum);

	return crc32c(0, (const uint8_t *) request + from, sizeof(*request) - from);
}

static void
rename_row(const Traffic *table, uint32_t row, uint32_t hash, Bytes name)
{
	TrafficRow *renamed = &table->rows[row];

	atomic_store_explicit(&table->hashes[row], 0, memory_order_relaxed);
	atomic_thread_fence(memory_order_release);
	renamed->sum = (TrafficSum){0};
	renamed->length = (uint32_t) name.length;
	if (name.length > 0)
		memcpy(renamed->name, name.data, name.length);
	atomic_store_explicit(&table->hashes[row], hash, memory_order_release);
}

uint32_t
traffic_row_of(const Traffic *table, Bytes name)
{
	uint32_t hash, row;
	uint32_t cheapest = 0;
	uint64_t least = UINT64_MAX;

	name.length = Min(name.length, TRAFFIC_NAME_BYTES);
	hash = traffic_hash_of(name);
	for (row = 0; row < table->room; row++)
		if (atomic_load_explicit(&table->hashes[row], memory_order_relaxed) == hash &&
			table->rows[row].length == name.length &&
			memcmp(table->rows[row].name, name.data, name.length) == 0)
			return row;
	for (row = 0; row < table->room; row++)
	{
		cheapest = table->costs[row] < least ? row : cheapest;
		least = Min(least, table->costs[row]);
	}
	rename_row(table, cheapest, hash, name);
	return cheapest;
}

void
traffic_add(const Traffic *table, Bytes name, const TrafficSum *sum)
{
	traffic_add_to(table, traffic_row_of(table, name), sum);
}

/* ---- tables of other processes ---- */

uint32_t
traffic_copy_row(const Traffic *table, uint32_t row, TrafficRow *copy)
{
	uint32_t hash = atomic_load_explicit(&table->hashes[row], memory_order_acquire);

	if (hash == 0)
		return 0;
	*copy = table->rows[row];
	if (copy->length > TRAFFIC_NAME_BYTES ||
		traffic_hash_of((Bytes){copy->name, copy->length}) != hash)
		return 0;
	return hash;
}

void
traffic_copy(const TrafficTable *from, TrafficTable *copy)
{
	const Traffic theirs = TRAFFIC_OF(&((TrafficTable *) (uintptr_t) from)->prefixes);

	copy->total = from->total;
	memcpy(copy->client, from->client, sizeof(copy->client));
	copy->client[sizeof(copy->client) - 1] = '\0';
	copy->slowest = from->slowest;
	if (copy->slowest.checksum != slow_request_checksum(&copy->slowest))
		copy->slowest = (SlowRequest){0};
	for (uint32_t row = 0; row < TRAFFIC_ROWS; row++)
		atomic_store_explicit(&copy->prefixes.hashes[row],
							  traffic_copy_row(&theirs, row, &copy->prefixes.rows[row]),
							  memory_order_relaxed);
}

/* Keeps the table of an ended process for the collector, and clears it. */
static void
traffic_keep_ended(Shm *shm, uint32_t slot)
{
	TrafficTable *table = &shm->areas[slot]->traffic;
	EndedTraffic *ended = shm->ended_traffic;
	uint64_t head = atomic_load_explicit(&ended->head, memory_order_relaxed);
	EndedTable *place = &ended->places[head % ENDED_TRAFFIC_CAPACITY];

	if (!traffic_is_idle(table))
	{
		place->slot = slot;
		place->generation =
			atomic_load_explicit(&shm->heads[slot].generation, memory_order_relaxed);
		traffic_copy(table, &place->table);
		atomic_store_explicit(&ended->head, ++head, memory_order_release);
		/* A process that sees the table being cleared must also see the new head. */
		atomic_thread_fence(memory_order_release);
		/*
		 * The collector reads the ring every few seconds without being woken.  But the ring may be
		 * full before that.
		 */
		if (shm->layout.collector_slots != 0 && head % (ENDED_TRAFFIC_CAPACITY / 4) == 0)
			latch_set(&shm->latches[shm_collector_slot(&shm->layout)]);
	}
	/*
	 * Clear only the hashes, because a row with the hash 0 is unused.  Clearing the rows too would
	 * take memory for all of them.
	 */
	memset(table, 0, offsetof(TrafficTable, prefixes.rows));
}

/* ==== slots ==== */

/*
 * For the postmaster; raft and applier acknowledge deaths.
 *
 * The order of stores.  begin_life() stores the generation before it stores LIVE (release), so
 * whoever sees LIVE sees the new generation.  raft and applier put their ends of the rings back
 * before they store their acknowledgement (release).  The postmaster loads both acknowledgements
 * (acquire) before it clears the area and stores FREE.  So a new owner finds both ends of all its
 * rings at 0.
 */

static SlotState
slot_state_of(const Shm *shm, uint32_t slot)
{
	return atomic_load_explicit(&shm->heads[slot].state, memory_order_acquire);
}

static void
begin_life(Shm *shm, uint32_t slot, LinkKind link, uint64_t member_id)
{
	SlotHead *head = &shm->heads[slot];
	uint32_t generation = atomic_load_explicit(&head->generation, memory_order_relaxed) + 1;

	if (generation == 0) /* no process may have generation 0, because a new SlotAck has it */
		generation = 1;
	atomic_store_explicit(&head->pid, 0, memory_order_relaxed);
	atomic_store_explicit(&head->link, link, memory_order_relaxed);
	atomic_store_explicit(&head->member_id, member_id, memory_order_relaxed);
	atomic_store_explicit(&head->revoked, 0, memory_order_relaxed);
	atomic_store_explicit(&head->end_change_count, 0, memory_order_relaxed);
	for (size_t i = 0; i < lengthof(head->end_words); i++)
		atomic_store_explicit(&head->end_words[i], 0, memory_order_relaxed);
	atomic_store_explicit(&head->started_ns, clock_os.wall_ns(&clock_os), memory_order_relaxed);
	/* A process that sees this generation must also see the link's kind and the member's id. */
	atomic_store_explicit(&head->generation, generation, memory_order_release);
	atomic_store_explicit(&head->state, SLOT_LIVE, memory_order_release);
	atomic_fetch_or_explicit(&shm->live_slots[slot / 64], UINT64_C(1) << slot % 64,
							 memory_order_release);
	atomic_fetch_add_explicit(&shm->requests->slots_live, 1, memory_order_relaxed);
}

/* Takes the lowest free slot, so that the slots in use, and their marks, lie close together. */
static bool
allocate_between(Shm *shm, uint32_t begin, uint32_t end, uint32_t *slot)
{
	for (uint32_t i = begin; i < end; i++)
		if (slot_state_of(shm, i) == SLOT_FREE)
		{
			begin_life(shm, i, LINK_NONE, 0);
			*slot = i;
			return true;
		}
	return false;
}

bool
slot_allocate(Shm *shm, uint32_t *slot)
{
	/* No slot of a backend below free_from is free. */
	uint32_t begin = Max(shm->free_from, shm_first_backend(&shm->layout));
	bool found = allocate_between(shm, begin, shm_first_pooled(&shm->layout), slot);

	if (found)
		shm->free_from = *slot + 1;
	return found;
}

bool
slot_allocate_among(Shm *shm, uint32_t first, uint32_t count, uint32_t *slot)
{
	return allocate_between(shm, first, first + count, slot);
}

/*
 * Allocates the slot of "compare", "archiver" or "collector".  `count` is 1, or 0 if the layout has
 * no such slot.
 */
static bool
allocate_own(Shm *shm, uint32_t count, uint32_t slot)
{
	if (count == 0 || slot_state_of(shm, slot) != SLOT_FREE)
		return false;
	begin_life(shm, slot, LINK_NONE, 0);
	return true;
}

bool
slot_allocate_compare(Shm *shm, uint32_t *slot)
{
	*slot = shm_end_of_backends(&shm->layout);
	return allocate_own(shm, shm->layout.compare_slots, *slot);
}

bool
slot_allocate_archiver(Shm *shm, uint32_t *slot)
{
	*slot = shm_end_of_backends(&shm->layout) + shm->layout.compare_slots;
	return allocate_own(shm, shm->layout.archiver_slots, *slot);
}

bool
slot_allocate_reconciler(Shm *shm, uint32_t *slot)
{
	*slot =
		shm_end_of_backends(&shm->layout) + shm->layout.compare_slots + shm->layout.archiver_slots;
	return allocate_own(shm, shm->layout.reconciler_slots, *slot);
}

bool
slot_allocate_collector(Shm *shm, uint32_t *slot)
{
	*slot = shm_collector_slot(&shm->layout);
	return allocate_own(shm, shm->layout.collector_slots, *slot);
}

bool
slot_allocate_link(Shm *shm, LinkKind link, uint64_t member_id, uint32_t *slot)
{
	for (uint32_t i = PROC_ESSENTIAL_COUNT; i < shm_first_backend(&shm->layout); i++)
		if (slot_state_of(shm, i) == SLOT_FREE)
		{
			begin_life(shm, i, link, member_id);
			atomic_fetch_add_explicit(&shm->requests->links_made, 1, memory_order_release);
			*slot = i;
			return true;
		}
	return false;
}

void
slot_occupy(Shm *shm, uint32_t slot)
{
	Check(slot < PROC_ESSENTIAL_COUNT);
	begin_life(shm, slot, LINK_NONE, 0);
}

void
slot_set_pid(Shm *shm, uint32_t slot, pid_t pid)
{
	atomic_store_explicit(&shm->heads[slot].pid, pid, memory_order_release);
}

void
slot_mark_dead(Shm *shm, uint32_t slot)
{
	Check(slot_state_of(shm, slot) == SLOT_LIVE);
	atomic_store_explicit(&shm->heads[slot].pid, 0, memory_order_relaxed);
	atomic_store_explicit(&shm->heads[slot].state, SLOT_DEAD, memory_order_release);
	atomic_fetch_or_explicit(&shm->dead_slots[slot / 64], UINT64_C(1) << slot % 64,
							 memory_order_release);
	atomic_fetch_and_explicit(&shm->live_slots[slot / 64], ~(UINT64_C(1) << slot % 64),
							  memory_order_release);
	atomic_fetch_sub_explicit(&shm->requests->slots_live, 1, memory_order_relaxed);
	atomic_fetch_add_explicit(&shm->requests->slots_died, 1, memory_order_release);
	latch_set(&shm->latches[PROC_RAFT]);
	latch_set(&shm->latches[PROC_APPLIER]);
}

/*
 * Finds the place where the counters of ended links to this member are added up.  Returns NULL if
 * all places belong to other members.  In this case the counters are lost.
 */
static EndedPeer *
ended_peer(Shm *shm, uint64_t member_id)
{
	for (int i = 0; i < ENDED_PEERS; i++)
	{
		EndedPeer *peer = &shm->ended_peers[i];
		uint64_t found = atomic_load_explicit(&peer->member_id, memory_order_relaxed);

		if (found == 0)
			atomic_store_explicit(&peer->member_id, member_id, memory_order_relaxed);
		if (found == 0 || found == member_id)
			return peer;
	}
	return NULL;
}

/*
 * Adds the counters of the process to the sums of all ended processes, and clears them.  Each
 * process writes its own counters.  So a hostile process can make the sums wrong.  It can do no
 * other harm.
 *
 * Most processes use few pages of counters.  The others must not even be read, because the kernel
 * would give them memory, which the slot would keep.
 */
static void
take_counters(Shm *shm, BackendArea *area)
{
	int next = 0;

	for (int i = 0; i < SLOT_COUNTERS; i = next)
	{
		uint64_t bytes = shm_rest_of_page(&area->counters[i]);

		next = (int) Min((uint64_t) i + bytes / sizeof(uint64_t), SLOT_COUNTERS);
		if (!shm_has_memory(shm, &area->counters[i]))
			continue;
		for (int k = i; k < next; k++)
		{
			uint64_t counted = atomic_load_explicit(&area->counters[k], memory_order_relaxed);

			if (counted != 0)
				atomic_fetch_add_explicit(&shm->ended_counters[k], counted, memory_order_relaxed);
			atomic_store_explicit(&area->counters[k], 0, memory_order_relaxed);
		}
	}
}

/*
 * Clears the area for the next process.
 *
 * The contents of the rings are not cleared, because that would take memory even for a slot that
 * has never had a large proposal.  They need not be cleared, because nobody reads them while head
 * and tail are 0.
 */
static void
clear_area(Shm *shm, uint32_t slot)
{
	BackendArea *area = shm->areas[slot];
	size_t kept = offsetof(BackendArea, held_revision);
	uint64_t member_id;
	EndedPeer *peer;

	take_counters(shm, area);
	atomic_store_explicit(&shm->claims[slot].memory_taken, 0, memory_order_relaxed);
	atomic_store_explicit(&shm->claims[slot].expires_ns, 0, memory_order_relaxed);
	atomic_store_explicit(&shm->claims[slot].borrowed, 0, memory_order_relaxed);
	atomic_store_explicit(&shm->claims[slot].hash_round, 0, memory_order_relaxed);
	member_id = atomic_load_explicit(&area->counted_member, memory_order_relaxed);
	peer = member_id == 0 ? NULL : ended_peer(shm, member_id);
	for (int i = 0; peer != NULL && i < PEER_COUNTERS; i++)
		atomic_fetch_add_explicit(
			&peer->counters[i], atomic_load_explicit(&area->peer_counters[i], memory_order_relaxed),
			memory_order_relaxed);
	traffic_keep_ended(shm, slot);
	conditions_keep_ended(shm, slot);
	memset((uint8_t *) area + kept, 0, offsetof(BackendArea, counters) - kept);
}

bool
slot_try_free(Shm *shm, uint32_t slot)
{
	uint32_t generation;

	if (slot_state_of(shm, slot) != SLOT_DEAD)
		return false;
	generation = atomic_load_explicit(&shm->heads[slot].generation, memory_order_relaxed);
	if (atomic_load_explicit(&shm->raft_acks[slot].generation, memory_order_acquire) !=
			generation ||
		atomic_load_explicit(&shm->applier_acks[slot].generation, memory_order_acquire) !=
			generation)
		return false;
	atomic_fetch_add_explicit(&shm->requests->counters_moved, 1, memory_order_relaxed);
	atomic_thread_fence(memory_order_release);
	clear_area(shm, slot);
	atomic_fetch_and_explicit(&shm->dead_slots[slot / 64], ~(UINT64_C(1) << slot % 64),
							  memory_order_relaxed);
	atomic_store_explicit(&shm->heads[slot].state, SLOT_FREE, memory_order_release);
	if (slot >= shm_first_backend(&shm->layout))
		shm->free_from = Min(shm->free_from, slot);
	atomic_fetch_add_explicit(&shm->requests->counters_moved, 1, memory_order_release);
	return true;
}

static uint32_t
next_dead(const Shm *shm, uint32_t from)
{
	return slot_next_among(shm->dead_slots, from);
}

uint32_t
slot_free_dead(Shm *shm)
{
	uint32_t freed = 0;

	for (uint32_t slot = next_dead(shm, PROC_ESSENTIAL_COUNT); slot < MAX_SLOTS;
		 slot = next_dead(shm, slot + 1))
		if (slot_try_free(shm, slot))
			freed++;
	return freed;
}

void
slot_acknowledge_dead(Shm *shm, SlotAck *acks, uint32_t *seen,
					  void (*dropped)(void *arg, uint32_t slot), void *arg)
{
	uint32_t died = atomic_load_explicit(&shm->requests->slots_died, memory_order_acquire);

	if (died == *seen)
		return;
	*seen = died;
	for (uint32_t slot = next_dead(shm, PROC_ESSENTIAL_COUNT); slot < MAX_SLOTS;
		 slot = next_dead(shm, slot + 1))
	{
		uint32_t generation;

		if (slot_state_of(shm, slot) != SLOT_DEAD)
			continue;
		generation = atomic_load_explicit(&shm->heads[slot].generation, memory_order_relaxed);
		if (atomic_load_explicit(&acks[slot].generation, memory_order_relaxed) == generation)
			continue;
		if (dropped != NULL)
			dropped(arg, slot);
		if (acks == shm->raft_acks)
		{
			atomic_store_explicit(&shm->ring_tails[slot].proposals, 0, memory_order_relaxed);
			atomic_store_explicit(&shm->ring_tails[slot].questions, 0, memory_order_relaxed);
			if (shm_is_link(&shm->layout, slot))
				link_forget(shm, slot);
		}
		atomic_store_explicit(&acks[slot].replies, 0, memory_order_relaxed);
		atomic_store_explicit(&acks[slot].generation, generation, memory_order_release);
	}
}
