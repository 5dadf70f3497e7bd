/*
 * locks.c
 *	  Admin.Locks: the queues of all locks and elections, as this member sees them.
 *
 * The queues come from one snapshot, so they are complete even if the lock table is not.  Lock keys
 * are found among the names of the keys that are attached to leases, which reads no values.  The lock
 * table adds who created each key and when.
 *
 * src/backend/api/views/locks.c
 */
#include "rusd.h"

#include "admin.pb-c.h"
#include "api/rpc/connection.h"
#include "api/services/queue.h"
#include "api/services/services.h"
#include "base/ipc/locks.h"
#include "base/utils/heap.h"
#include "base/utils/utf8.h"
#include "storage/store/lease.h"

/* A key of the form NAME/LEASE. */
typedef struct FoundKey
{
	struct FoundKey *next;
	Bytes name;
	Rusdpb__LockKey message;
} FoundKey;

typedef struct Listing
{
	/* The search. */
	RecordWalk leases;
	LeaseKeys keys;
	int64_t lease; /* whose keys are being read; 0: `leases` is at the next one */
	Arena key_memory;
	FoundKey *found;
	size_t count;
	/* The response. */
	FoundKey **sorted; /* by name and create revision */
	uint32_t unsorted; /* this many of them are still a heap */
	size_t done;
	Rusdpb__Lock *unchecked; /* the newest lock, until find_blocker() has finished with it */
	Queue queue;             /* its range */
	Measuring search;
	Rusdpb__LocksResponse response;
} Listing;

/* ==== finding the keys ==== */

static char *
escape_text(RpcCall *call, const char *text)
{
	size_t length = utf8_complete_length((const uint8_t *) text, strlen(text));
	char *shown = arena_alloc(&call->arena, UTF8_SHOWN_BYTES(length));

	if (shown != NULL)
		(void) utf8_show((const uint8_t *) text, length, shown);
	return shown;
}

static Status
add_table_entry(RpcCall *call, Rusdpb__LockKey *message)
{
	const Rpc *rpc = call->rpc;
	char id[CONNECTION_ID_BYTES];
	LockEntry entry;

	if (locks_find(rpc->shm, message->create_revision, &entry) == LOCK_NO_INDEX)
		return RUSD_OK;
	message->in_table = true;
	message->member_id = entry.member_id;
	if (entry.queued_ns == 0)
		return RUSD_OK;
	message->has_times = true;
	message->queued_ms = (rpc->now_ns - Min(rpc->now_ns, entry.queued_ns)) / NS_PER_MS;
	message->advanced_ms = (rpc->now_ns - Min(rpc->now_ns, entry.advanced_ns)) / NS_PER_MS;
	if (entry.slot == 0)
		return RUSD_OK;
	connection_id_format(&(ConnectionId){.incarnation = (uint32_t) rpc->shm->incarnation,
										 .slot = entry.slot,
										 .generation = entry.generation},
						 0, id);
	message->connection = escape_text(call, id);
	message->address = escape_text(call, entry.address);
	message->user = escape_text(call, entry.user);
	message->user_unknown = entry.is_user_unknown;
	return message->connection != NULL && message->address != NULL && message->user != NULL
			   ? RUSD_OK
			   : RUSD_MEMORY_EXCEEDED;
}

/* Keeps the key at listing->keys if it has the form of a lock key, and the requested prefix. */
static Status
consider_key(RpcCall *call, const Snapshot *snapshot)
{
	Bytes wanted = bytes_of_data(((const Rusdpb__LocksRequest *) call->request)->prefix);
	Listing *listing = call->state;
	uint8_t *bytes = arena_alloc(&listing->key_memory, listing->keys.key_length);
	Bytes key = {bytes, listing->keys.key_length};
	FoundKey *found;
	RangeItem item;
	size_t prefix;
	Status status = bytes == NULL ? RUSD_MEMORY_EXCEEDED : lease_keys_read(&listing->keys, bytes);

	if (status != RUSD_OK)
		return status;
	prefix = lock_key_prefix(key, listing->lease);
	if (prefix < Max(wanted.length, 1) || compare_bytes((Bytes){bytes, wanted.length}, wanted) != 0)
		return RUSD_OK;
	status = range_get(snapshot, key, snapshot->root.revision + 1, 0, &item);
	if (status != RUSD_OK)
		return status;
	found = arena_alloc(&call->arena, sizeof(*found) + prefix);
	if (found == NULL)
		return RUSD_MEMORY_EXCEEDED;
	*found = (FoundKey){.next = listing->found,
						.name = {memcpy(found + 1, bytes, prefix), prefix - 1},
						.message = RUSDPB__LOCK_KEY__INIT};
	found->message.lease = listing->lease;
	found->message.create_revision = item.create_revision;
	listing->found = found;
	listing->count++;
	return add_table_entry(call, &found->message);
}

/* Looks at the next attached key, or moves to the next lease.  Returns RUSD_END after the last. */
static Status
search_next(RpcCall *call, const Snapshot *snapshot)
{
	Listing *listing = call->state;
	LeaseState lease;
	Status status;

	if (listing->lease != 0)
		status = lease_keys_next(&listing->keys);
	else if ((status = lease_read_record(&listing->leases, &lease)) == RUSD_OK)
	{
		listing->lease = lease.id;
		status = lease_keys_first(&listing->keys, snapshot, lease.id);
	}
	if (status == RUSD_END)
	{
		listing->lease = 0;
		return system_next(&listing->leases);
	}
	arena_reset(&listing->key_memory);
	return status == RUSD_OK ? consider_key(call, snapshot) : status;
}

/* ==== the response ==== */

static bool
found_comes_before(const void *unused, FoundKey *const *left, FoundKey *const *right)
{
	int order = compare_bytes((*left)->name, (*right)->name);

	(void) unused;
	return order != 0 ? order < 0
					  : (*left)->message.create_revision < (*right)->message.create_revision;
}

typedef FoundKey *FoundPointer;
DEFINE_HEAP(found, FoundPointer, const void *, found_comes_before)

/* One step of a heapsort. */
static void
sort_next(RpcCall *call)
{
	Listing *listing = call->state;

	work_charge(call->rpc, 1);
	if (listing->found == NULL)
	{
		found_pop(NULL, listing->sorted, listing->unsorted--);
		return;
	}
	found_add(NULL, listing->sorted, listing->unsorted++, listing->found);
	listing->found = listing->found->next;
}

static Status
begin_response(RpcCall *call)
{
	Listing *listing = call->state;

	listing->sorted = arena_alloc(&call->arena, listing->count * sizeof(FoundKey *));
	listing->response.locks = arena_alloc(&call->arena, listing->count * sizeof(Rusdpb__Lock *));
	if (listing->sorted == NULL || listing->response.locks == NULL)
		return RUSD_MEMORY_EXCEEDED;
	/* Read after the entries, so that it covers any that were dropped meanwhile. */
	listing->response.complete_after = atomic_load(&call->rpc->shm->locks->complete_after);
	return RUSD_OK;
}

/* Any older key with the prefix blocks the whole queue (LOCK-10).  RUSD_AGAIN: call it again. */
static Status
find_blocker(RpcCall *call, Rusdpb__Lock *lock)
{
	Listing *listing = call->state;
	const Snapshot *snapshot = &call->kept->snapshot;
	CreatedKey oldest;
	RangeItem item;
	uint64_t keys;
	Status status =
		queue_count(call->rpc, snapshot, &listing->queue, snapshot->root.revision, &keys);

	if (status != RUSD_OK || keys == lock->n_queue)
		return status;
	status =
		queue_find(call, &listing->search, call->kept, &listing->queue, 0, &call->arena, &oldest);
	if (status != RUSD_OK || oldest.revision >= lock->queue[0]->create_revision)
		return status;
	status = range_get(snapshot, oldest.key, snapshot->root.revision + 1, 0, &item);
	if (status != RUSD_OK)
		return status;
	lock->blocker = arena_alloc(&call->arena, sizeof(*lock->blocker));
	if (lock->blocker == NULL)
		return RUSD_MEMORY_EXCEEDED;
	rusdpb__lock_key__init(lock->blocker);
	lock->blocker_key = field_of(oldest.key);
	lock->blocker->lease = item.lease;
	lock->blocker->create_revision = oldest.revision;
	return add_table_entry(call, lock->blocker);
}

/* Adds the next name to the response, unless all its keys are known to be ordinary leased keys. */
static Status
add_next_lock(RpcCall *call)
{
	Listing *listing = call->state;
	FoundKey **keys = listing->sorted + listing->done;
	size_t count = 0;
	bool is_lock = false;
	Rusdpb__Lock *lock;

	for (; listing->done < listing->count && compare_bytes(keys[count]->name, keys[0]->name) == 0;
		 listing->done++, count++)
		is_lock |= keys[count]->message.in_table ||
				   keys[count]->message.create_revision <= listing->response.complete_after;
	work_charge(call->rpc, count);
	if (!is_lock)
		return RUSD_OK;
	lock = arena_alloc(&call->arena, sizeof(*lock));
	if (lock == NULL)
		return RUSD_MEMORY_EXCEEDED;
	rusdpb__lock__init(lock);
	lock->name = field_of(keys[0]->name);
	lock->queue = arena_alloc(&call->arena, count * sizeof(Rusdpb__LockKey *));
	if (lock->queue == NULL)
		return RUSD_MEMORY_EXCEEDED;
	for (; lock->n_queue < count; lock->n_queue++)
		lock->queue[lock->n_queue] = &keys[lock->n_queue]->message;
	listing->response.locks[listing->response.n_locks++] = lock;
	listing->unchecked = lock;
	return queue_of(call, keys[0]->name, &listing->queue);
}

/* ==== the call ==== */

static void
listing_end(RpcCall *call)
{
	Listing *listing = call->state;

	arena_destroy(&listing->key_memory);
	finish_range(call->rpc, &listing->search.open);
	snapshot_let_go(call);
}

static Status
respond_slice(RpcCall *call)
{
	Listing *listing = call->state;
	Etcdserverpb__ResponseHeader header;
	uint64_t work_end = work_slice_end(call->rpc);

	if (call->kept == NULL)
		return RUSD_SNAPSHOT_ENDED;
	while (listing->done < listing->count || listing->unchecked != NULL)
	{
		Status status = RUSD_OK;

		if (call->rpc->access->work >= work_end)
			return call_yield(call);
		if (listing->found != NULL || listing->unsorted > 1)
			sort_next(call);
		else if (listing->unchecked == NULL)
			status = add_next_lock(call);
		else if ((status = find_blocker(call, listing->unchecked)) == RUSD_OK)
			listing->unchecked = NULL;
		if (status != RUSD_OK)
			return status == RUSD_AGAIN ? call_yield(call) : status;
	}
	if (snapshot_is_ended(&call->kept->snapshot))
		return RUSD_SNAPSHOT_ENDED;
	header_fill_at(call->rpc, &header, call->kept->snapshot.root.revision);
	snapshot_let_go(call);
	listing->response.header = &header;
	return call_answer_message(call, &listing->response.base);
}

static Status
search_ended(RpcCall *call)
{
	Status status = begin_response(call);

	return status == RUSD_OK ? call_go_on(call, respond_slice) : status;
}

static Status
search_slice(RpcCall *call)
{
	Status status = call->kept == NULL ? RUSD_SNAPSHOT_ENDED : RUSD_OK;
	uint64_t work_end = work_slice_end(call->rpc);

	while (status == RUSD_OK && call->rpc->access->work < work_end)
		status = search_next(call, &call->kept->snapshot);
	if (status == RUSD_OK)
		call_to_list(call, LIST_SLICE);
	return status == RUSD_END ? search_ended(call) : status;
}

/* The read is serializable, so that locks can be examined without a quorum. */
Status
admin_locks(RpcCall *call)
{
	SharedSnapshot *shared;
	Listing *listing;
	Status status;

	call->keeps = true;
	status = snapshot_for_read(call, true, &shared);
	if (status == RUSD_OK)
		status = snapshot_keep(call, shared);
	if (status != RUSD_OK)
		return status;
	listing = arena_zalloc(&call->arena, sizeof(*listing));
	if (listing == NULL)
	{
		snapshot_let_go(call);
		return RUSD_MEMORY_EXCEEDED;
	}
	rusdpb__locks_response__init(&listing->response);
	arena_init(&listing->key_memory, call->rpc->budget);
	call->state = listing;
	call->on_gone = listing_end;
	call->bounded = false;
	status = lease_first_record(&listing->leases, &shared->snapshot);
	if (status == RUSD_END)
		return search_ended(call);
	return status == RUSD_OK ? call_go_on(call, search_slice) : status;
}
