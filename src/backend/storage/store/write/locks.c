/*
 * locks.c
 *	  Keeps the lock table (ipc/locks.h) in step with the keys; counts and logs lock waits.
 *
 * Applier only.  A lock key is NAME/LEASE with that lease attached, and is created as the only change
 * of a transaction that compares something.  The Lock and Election services and etcd's client-side
 * recipe both do that.  A lock key's create revision therefore identifies it.
 *
 * Nothing here changes the result of an entry.  If space is short, a key simply gets no table entry.
 *
 * src/backend/storage/store/write/locks.c
 */
#include "rusd.h"

#include <search.h>
#include <sys/queue.h>

#include "../store_int.h"
#include "base/activity/metrics.h"
#include "base/ipc/requests.h"
#include "base/utils/log.h"
#include "base/utils/utf8.h"
#include "storage/store/auth.h"

/* All names together may take this much memory per place of the table. */
#define NAME_BYTES_PER_PLACE 128
/* Limits on the work of one call of store_log_lock_waits(). */
#define LOG_LINES_MAX 32
#define HOLDER_SEARCH_MAX 1000
#define LOGGED_KEY_BYTES 256

/* The private part of an entry.  Its index in LockQueues.nodes is its place. */
typedef struct LockNode
{
	struct LockQueue *queue;
	TAILQ_ENTRY(LockNode) link; /* in the queue, or in the free list */
	TAILQ_ENTRY(LockNode) unlogged;
	LIST_ENTRY(LockNode) acquiring;
	int64_t revision;
	uint64_t gap; /* keys without an entry here that lie between the previous node and this one */
	bool is_waiting; /* the key belongs to a client of this member, and has not acquired the lock */
	bool is_logged;
	bool is_acquiring;
} LockNode;

TAILQ_HEAD(LockNodes, LockNode);

typedef struct LockQueue
{
	Bytes prefix; /* "NAME/"; first, so that a Bytes can be the search key */
	LIST_ENTRY(LockQueue) link;
	struct LockNodes nodes;
	uint64_t length;
	uint64_t gaps; /* the sum over its nodes */
	uint8_t bytes[];
} LockQueue;

struct LockQueues
{
	void *by_prefix; /* a tree of tsearch() */
	LIST_HEAD(, LockQueue) all;
	uint64_t name_bytes;
	struct LockNodes unlogged; /* is_waiting and not is_logged, oldest first */
	/* Waiters that became the oldest key during the current Raft entry, which may yet delete them. */
	LIST_HEAD(, LockNode) acquiring;
	struct LockNodes free;
	uint32_t end; /* this node and the later ones were never used */
	LockNode nodes[];
};

static int
compare_prefixes(const void *left, const void *right)
{
	const Bytes *a = left, *b = right;

	if (a->length != b->length)
		return a->length < b->length ? -1 : 1;
	return memcmp(a->data, b->data, a->length);
}

static LockQueue *
find_queue(const LockQueues *queues, Bytes prefix)
{
	LockQueue *const *found = tfind(&prefix, &queues->by_prefix, compare_prefixes);

	return found == NULL ? NULL : *found;
}

static uint32_t
place_of(const Store *store, const LockNode *node)
{
	return (uint32_t) (node - store->locks->nodes);
}

static LockEntry
entry_of(const Store *store, const LockNode *node)
{
	LockEntry entry;

	locks_read(store->shm, place_of(store, node), &entry);
	return entry;
}

/* Writes "NAME0", the end of the queue's range, into store->value. */
static Status
queue_range_end(Store *store, Bytes prefix, Bytes *end)
{
	Status status = scratch_reserve(&store->value, prefix.length);

	Assert(prefix.length > 0);
	if (status != RUSD_OK)
		return status;
	memcpy(store->value.data, prefix.data, prefix.length);
	store->value.data[prefix.length - 1]++;
	*end = (Bytes){store->value.data, prefix.length};
	return RUSD_OK;
}

void
lock_table_mark_incomplete(Store *store, int64_t revision)
{
	atomic_store_explicit(&store->shm->locks->complete_after, revision, memory_order_release);
}

/* ==== metrics and the server log ==== */

typedef struct LoggedText
{
	char text[UTF8_SHOWN_BYTES(LOGGED_KEY_BYTES)];
} LoggedText;

static const char *
logged(LoggedText *buffer, const void *data, size_t length)
{
	(void) utf8_show(data, Min(length, LOGGED_KEY_BYTES), buffer->text);
	return buffer->text;
}

#define LOG_BYTES(name, data, length) LOG_TEXT(name, logged(&(LoggedText){""}, data, length))
#define LOG_WAITER(queue, entry, now_ns)                                                           \
	LOG_BYTES("lock", (queue)->prefix.data, (queue)->prefix.length - 1),                           \
		LOG_TIME("waited", (now_ns) - (entry)->queued_ns), LOG_ID("lease-id", (entry)->lease),     \
		LOG_TEXT("client", (entry)->address),                                                      \
		LOG_BYTES("user", (entry)->user, strlen((entry)->user))

static void
begin_waiting(Store *store, LockNode *node)
{
	node->is_waiting = true;
	TAILQ_INSERT_TAIL(&store->locks->unlogged, node, unlogged);
	gauge_add(store->access.area, GAUGE_LOCK_WAITERS, 1);
}

static void
end_waiting(Store *store, LockNode *node)
{
	if (!node->is_waiting)
		return;
	node->is_waiting = false;
	if (!node->is_logged)
		TAILQ_REMOVE(&store->locks->unlogged, node, unlogged);
	if (node->is_acquiring)
		LIST_REMOVE(node, acquiring);
	gauge_add(store->access.area, GAUGE_LOCK_WAITERS, -1);
}

void
lock_table_applied(Store *store)
{
	LockNode *node;

	while ((node = LIST_FIRST(&store->locks->acquiring)) != NULL)
	{
		LockEntry entry = entry_of(store, node);

		end_waiting(store, node);
		observe(store->access.area, LOCK_WAIT, entry.advanced_ns - entry.queued_ns);
		if (node->is_logged)
			log_info("acquired a lock after a long wait",
					 LOG_WAITER(node->queue, &entry, entry.advanced_ns));
	}
}

/*
 * Finds the holder among the keys that are older than the first entry.  Leaves *holder empty if the
 * range is too large for the applier to search, or cannot be read.
 */
static void
search_holder(Store *store, const LockQueue *queue, LockEntry *holder)
{
	uint64_t left = HOLDER_SEARCH_MAX;
	RangeItem item, oldest = {.create_revision = INT64_MAX};
	Snapshot snapshot;
	RangeWalk walk;
	Bytes end;
	Status status = queue_range_end(store, queue->prefix, &end);

	*holder = (LockEntry){.revision = 0};
	if (status != RUSD_OK)
		return;
	store_building(store, &snapshot);
	walk_begin(&walk, &snapshot, queue->prefix, end, store->state.revision + 1, 0, true, false);
	walk.left = &left;
	while ((status = walk_next_item(&walk, &item)) == RUSD_OK)
		if (item.create_revision < oldest.create_revision)
			oldest = item;
	if (status == RUSD_END &&
		locks_find(store->shm, oldest.create_revision, holder) == LOCK_NO_INDEX)
		*holder = (LockEntry){.revision = oldest.create_revision, .lease = oldest.lease};
}

static void
log_wait(Store *store, const LockQueue *queue, const LockEntry *entry, uint64_t now_ns)
{
	LockEntry holder = entry_of(store, TAILQ_FIRST(&queue->nodes));

	if (TAILQ_FIRST(&queue->nodes)->gap > 0)
		search_holder(store, queue, &holder);
	log_warn("still waiting for a lock", LOG_WAITER(queue, entry, now_ns),
			 LOG_UNSIGNED("queue-length", queue->length + queue->gaps),
			 LOG_ID("holder-lease-id", holder.lease), LOG_ID("holder-member-id", holder.member_id),
			 LOG_TEXT("holder-client", holder.address),
			 LOG_BYTES("holder-user", holder.user, strlen(holder.user)));
}

void
store_log_lock_waits(Store *store, uint64_t now_ns)
{
	uint64_t limit_ns =
		atomic_load_explicit(&store->shm->requests->lock_wait_ns, memory_order_relaxed);

	for (int lines = 0; limit_ns != 0 && store->locks != NULL && lines < LOG_LINES_MAX; lines++)
	{
		LockNode *node = TAILQ_FIRST(&store->locks->unlogged);
		LockEntry entry;

		if (node == NULL)
			return;
		entry = entry_of(store, node);
		if (now_ns < entry.queued_ns + limit_ns)
			return;
		TAILQ_REMOVE(&store->locks->unlogged, node, unlogged);
		node->is_logged = true;
		log_wait(store, node->queue, &entry, now_ns);
	}
}

/* ==== queues ==== */

/*
 * Publishes the queue's length in its first entry.  `has_advanced`: a key ahead of that entry was
 * deleted.
 */
static void
update_first(Store *store, LockQueue *queue, bool has_advanced)
{
	LockNode *first = TAILQ_FIRST(&queue->nodes);
	LockEntry entry = entry_of(store, first);

	entry.ahead_revision = entry.ahead_lease = 0;
	entry.length = queue->length;
	entry.changed_at = store->main;
	if (has_advanced && entry.queued_ns != 0)
		entry.advanced_ns = store->clock->monotonic_ns(store->clock);
	locks_update(store->shm, place_of(store, first), &entry);
	if (!first->is_waiting || first->is_acquiring || first->gap > 0)
		return;
	first->is_acquiring = true;
	LIST_INSERT_HEAD(&store->locks->acquiring, first, acquiring);
}

/* Returns NULL if there is no memory for the name. */
static LockQueue *
create_queue(Store *store, Bytes prefix)
{
	LockQueues *queues = store->locks;
	LockQueue *queue;

	if (queues->name_bytes + prefix.length >
		(uint64_t) locks_capacity(&store->shm->layout) * NAME_BYTES_PER_PLACE)
		return NULL;
	queue = malloc(sizeof(*queue) + prefix.length);
	if (queue == NULL)
		return NULL;
	*queue = (LockQueue){.prefix = {queue->bytes, prefix.length}};
	memcpy(queue->bytes, prefix.data, prefix.length);
	TAILQ_INIT(&queue->nodes);
	if (tsearch(queue, &queues->by_prefix, compare_prefixes) == NULL)
	{
		free(queue);
		return NULL;
	}
	LIST_INSERT_HEAD(&queues->all, queue, link);
	queues->name_bytes += prefix.length;
	return queue;
}

static void
remove_node(Store *store, LockNode *node)
{
	end_waiting(store, node);
	locks_remove(store->shm, place_of(store, node));
	node->queue->length--;
	TAILQ_REMOVE(&node->queue->nodes, node, link);
	TAILQ_INSERT_HEAD(&store->locks->free, node, link);
}

static void
drop_queue(Store *store, LockQueue *queue)
{
	while (!TAILQ_EMPTY(&queue->nodes))
		remove_node(store, TAILQ_FIRST(&queue->nodes));
	(void) tdelete(queue, &store->locks->by_prefix, compare_prefixes);
	LIST_REMOVE(queue, link);
	store->locks->name_bytes -= queue->prefix.length;
	free(queue);
}

/* ==== a key is created ==== */

static bool
has_free_node(Store *store)
{
	uint32_t capacity = locks_capacity(&store->shm->layout);

	if (store->locks == NULL)
	{
		store->locks = calloc(1, sizeof(LockQueues) + capacity * sizeof(LockNode));
		if (store->locks == NULL)
			return false;
		TAILQ_INIT(&store->locks->unlogged);
		TAILQ_INIT(&store->locks->free);
	}
	return !TAILQ_EMPTY(&store->locks->free) || store->locks->end < capacity;
}

/*
 * The connection, for example of a proxy, does not say who sent this request.  The Raft entry does,
 * unless it was an administrator.
 */
static void
describe_user(const Store *store, LockEntry *entry)
{
	Snapshot snapshot;
	Arena arena;
	Bytes name;

	store_building(store, &snapshot);
	arena_init(&arena, NULL);
	if (store->user != 0 && auth_user_name(&snapshot, store->user, &arena, &name) == RUSD_OK)
		memcpy(entry->user, name.data, Min(name.length, sizeof(entry->user) - 1));
	else
		entry->is_user_unknown = true;
	arena_destroy(&arena);
}

static void
describe_client(const Store *store, LockEntry *entry)
{
	const Shm *shm = store->shm;
	const RequestId *id = &store->request;
	ClientDetails facts;

	entry->member_id = id->member_id;
	if (id->member_id != store->member_id || id->incarnation != shm->incarnation ||
		id->slot >= shm->layout.slot_count)
		return;
	entry->queued_ns = entry->advanced_ns = store->clock->monotonic_ns(store->clock);
	/* The slot is checked afterwards, because it may have a new client by now. */
	if (!published_client_read(&shm->areas[id->slot]->client, &facts) ||
		!slot_is_live(shm, id->slot, id->generation))
		return;
	entry->slot = id->slot;
	entry->generation = id->generation;
	memcpy(entry->address, facts.address, sizeof(entry->address));
	if (facts.has_several_users)
		describe_user(store, entry);
	else
		memcpy(entry->user, facts.user, sizeof(entry->user));
}

/* `older` is the number of the other keys with the queue's prefix. */
static void
append_node(Store *store, LockQueue *queue, int64_t lease, uint64_t older)
{
	LockQueues *queues = store->locks;
	LockNode *last = TAILQ_LAST(&queue->nodes, LockNodes);
	LockNode *node = TAILQ_FIRST(&queues->free);
	LockEntry entry = {.revision = store->main, .lease = lease};

	if (node != NULL)
		TAILQ_REMOVE(&queues->free, node, link);
	else
		node = &queues->nodes[queues->end++];
	*node = (LockNode){.queue = queue,
					   .revision = store->main,
					   .gap = older - Min(older, queue->length + queue->gaps)};
	queue->gaps += node->gap;
	TAILQ_INSERT_TAIL(&queue->nodes, node, link);
	queue->length++;
	if (last != NULL)
	{
		LockEntry ahead = entry_of(store, last);

		entry.ahead_revision = ahead.revision;
		entry.ahead_lease = ahead.lease;
	}
	describe_client(store, &entry);
	locks_insert(store->shm, place_of(store, node), &entry);
	if (entry.queued_ns != 0 && older > 0)
		begin_waiting(store, node);
	update_first(store, queue, false);
}

/* Returns NULL if the table is full. */
static LockQueue *
queue_for_key(Store *store, Bytes prefix)
{
	LockQueue *queue;

	if (!has_free_node(store))
		return NULL;
	queue = find_queue(store->locks, prefix);
	return queue != NULL ? queue : create_queue(store, prefix);
}

Status
lock_table_put(Store *store, Bytes key, int64_t lease)
{
	Bytes prefix = {key.data, lock_key_prefix(key, lease)};
	LockQueue *queue;
	RangeItem item;
	TreeCell cell;
	uint64_t keys;
	Bytes end;
	Status status;

	if (prefix.length == 0)
		return RUSD_OK;
	status = store_find_live(store, key, &cell);
	if (status == RUSD_OK)
		status = item_from_cell(&cell, &item);
	if (status != RUSD_OK || item.create_revision != store->main)
		return status;
	status = queue_range_end(store, prefix, &end);
	if (status == RUSD_OK)
		status = count_keys_between(store, prefix, end, &keys);
	if (status != RUSD_OK)
		return status;
	queue = queue_for_key(store, prefix);
	if (queue != NULL)
		append_node(store, queue, lease, keys - 1);
	else
		lock_table_mark_incomplete(store, store->main);
	return RUSD_OK;
}

/* ==== keys are deleted ==== */

/* Returns the queue that the entry has left, or NULL if that is empty now. */
static const LockQueue *
remove_entry(Store *store, uint32_t place, const LockEntry *entry)
{
	LockNode *node = &store->locks->nodes[place];
	LockNode *next = TAILQ_NEXT(node, link);
	LockQueue *queue = node->queue;

	if (next != NULL)
		next->gap += node->gap;
	else
		queue->gaps -= node->gap;
	remove_node(store, node);
	if (queue->length == 0)
	{
		drop_queue(store, queue);
		return NULL;
	}
	if (next != NULL && entry->ahead_revision != 0)
	{
		LockEntry behind = entry_of(store, next);

		behind.ahead_revision = entry->ahead_revision;
		behind.ahead_lease = entry->ahead_lease;
		locks_update(store->shm, place_of(store, next), &behind);
	}
	update_first(store, queue, entry->ahead_revision == 0);
	return queue;
}

/* A key with the queue's prefix was deleted that had no entry in this queue. */
static void
narrow_gap(Store *store, LockQueue *queue, int64_t revision)
{
	LockNode *node = TAILQ_FIRST(&queue->nodes);

	if (queue->gaps == 0 || revision >= TAILQ_LAST(&queue->nodes, LockNodes)->revision)
		return;
	while (node->revision <= revision)
		node = TAILQ_NEXT(node, link);
	/* An imported key may be older than the nodes without having been counted. */
	if (node->gap == 0)
		return;
	node->gap--;
	queue->gaps--;
	if (node == TAILQ_FIRST(&queue->nodes))
		update_first(store, queue, true);
}

void
lock_table_delete(Store *store, Bytes key, int64_t create_revision)
{
	const LockQueue *own = NULL;
	LockEntry entry;
	uint32_t place;

	locks_release(&store->lock_releases, create_revision);
	if (likely(store->locks == NULL || store->locks->by_prefix == NULL))
		return;
	place = locks_find(store->shm, create_revision, &entry);
	if (place != LOCK_NO_INDEX)
		own = remove_entry(store, place, &entry);
	/* Any older key with the prefix blocks a lock, even a key of another lock (LOCK-10). */
	for (size_t length = 1; length <= key.length; length++)
	{
		LockQueue *queue = key.data[length - 1] == '/'
							   ? find_queue(store->locks, (Bytes){key.data, length})
							   : NULL;

		if (queue != NULL && queue != own)
			narrow_gap(store, queue, create_revision);
	}
}

static bool
lies_inside(Bytes bound, Bytes prefix)
{
	return bound.length > prefix.length && memcmp(bound.data, prefix.data, prefix.length) == 0;
}

void
lock_table_delete_range(Store *store, Bytes from, Bytes end)
{
	LockQueue *queue = store->locks == NULL ? NULL : LIST_FIRST(&store->locks->all);

	locks_release_all(&store->lock_releases);
	for (LockQueue *next; queue != NULL; queue = next)
	{
		Bytes prefix = queue->prefix;

		next = LIST_NEXT(queue, link);
		if (lies_inside(from, prefix) || lies_inside(end, prefix))
			lock_table_mark_incomplete(store,
									   store->main); /* some keys may survive their entries */
		else if (compare_bytes(from, prefix) > 0 ||
				 (end.length > 0 && compare_bytes(end, prefix) <= 0))
			continue;
		drop_queue(store, queue);
	}
}

/* ==== the store is opened or replaced ==== */

void
lock_table_open(Store *store)
{
	locks_clear(store->shm);
	lock_table_mark_incomplete(store, store->state.revision);
	locks_release_all(&store->lock_releases);
	if (store->access.area != NULL)
		atomic_store_explicit(&store->access.area->gauges[GAUGE_LOCK_WAITERS], 0,
							  memory_order_relaxed);
}

void
lock_table_close(Store *store)
{
	if (store->locks != NULL)
		tdestroy(store->locks->by_prefix, free);
	free(store->locks);
}
