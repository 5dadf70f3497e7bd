/*
 * hub.c
 *	  All watches of the backend: their places, and which of them a change concerns.
 *
 * src/backend/api/watch/hub.c
 */
#include "rusd.h"

#include "api/rpc/trace.h"
#include "api/watch/watch.h"
#include "base/ipc/root.h"

/* So many watches are a crowd.  An API server of Kubernetes usually has fewer, one for each resource. */
#define CROWD 250
#define CROWDED_NS UINT64_C(100000000)
/* While watches are queued, WatchHub.unsent is a lower bound that is raised at this interval. */
#define UNSENT_INTERVAL_NS UINT64_C(500000000)

/* ==== places ==== */

/* ---- memory, which counts towards --backend-memory ---- */

static void *
hub_take_memory(WatchHub *hub, size_t size)
{
	MemoryBudget *budget = hub->rpc->budget;
	void *memory;

	if (!budget->take(budget, size))
		return NULL;
	memory = calloc(1, size);
	if (memory == NULL)
		budget->give(budget, size);
	return memory;
}

static void
hub_give_memory(WatchHub *hub, void *memory, size_t size)
{
	free(memory);
	hub->rpc->budget->give(hub->rpc->budget, size);
}

/* ---- lists ---- */

static WatchList *
list_of(Watch *watch)
{
	switch ((WatchPlace) watch->place)
	{
		case WATCH_ASKED:
			return &watch->stream->hub->asked;
		case WATCH_WAITING:
		case WATCH_SEARCHED:
			return &watch->group->waiting[watch->place];
		case WATCH_QUEUED:
			return &watch->stream->hub->catch_up.queued;
		case WATCH_DUE:
			return &watch->stream->due;
		case WATCH_BEHIND:
			return &watch->stream->hub->behind;
		default:
			return NULL;
	}
}

/* Updates the hub's counters when a watch enters a list (by = 1) or leaves it (by = -1). */
static void
count_place(const Watch *watch, uint32_t by)
{
	WatchHub *hub = watch->stream->hub;

	if (watch->place == WATCH_WAITING || watch->place == WATCH_SEARCHED)
		hub->waiting[watch->place] += by;
	if (watch->place != WATCH_WAITING && watch->place != WATCH_ASKED)
		hub->late += by;
	if (unlikely(watch->place == WATCH_QUEUED))
		hub->catch_up.queued_count += by;
	if (unlikely(hub->late - hub->catch_up.queued_count >= CROWD))
		hub->crowded_until_ns = hub->rpc->now_ns + CROWDED_NS;
}

static void
enter_list(Watch *watch)
{
	WatchList *list = list_of(watch);

	if (list == NULL)
		return;
	watch->previous = list->last;
	if (list->last != NULL)
		list->last->next = watch;
	else
		list->first = watch;
	list->last = watch;
	count_place(watch, 1);
	/* A paused search has not compared this watch with the first changes of its revision. */
	watch->is_suspect =
		watch->place <= WATCH_SEARCHED && watch->stream->hub->paused[watch->place].revision != 0;
}

void
watch_to_place(Watch *watch, WatchPlace place)
{
	WatchList *list = list_of(watch);

	watch->stream->hub->has_moved = true;
	if (list != NULL)
	{
		if (watch->previous != NULL)
			watch->previous->next = watch->next;
		else
			list->first = watch->next;
		if (watch->next != NULL)
			watch->next->previous = watch->previous;
		else
			list->last = watch->previous;
		watch->next = watch->previous = NULL;
		count_place(watch, (uint32_t) -1);
	}
	if (place == WATCH_WAITING || place == WATCH_COMPACTED || place == WATCH_CANCELED)
		watch_plan_drop(watch);
	watch->place = place;
	enter_list(watch);
	if (unlikely(watch->since_ns != 0))
		catch_up_moved(watch);
}

void
watch_stream_wake(WatchStream *stream, uint64_t due_ns)
{
	WatchHub *hub = stream->hub;

	if (stream->call->list == LIST_HELD)
		call_to_list(stream->call, LIST_READY);
	hub->woken_ns = hub->woken == NULL ? due_ns : Min(hub->woken_ns, due_ns);
	if (stream->is_woken)
		return;
	stream->is_woken = true;
	stream->next_woken = hub->woken;
	hub->woken = stream;
}

/*
 * The streams share one batch of work [rpc-25].  So that none starves, the one that has waited
 * longest gets a slice in the next iteration even if the batch is spent.
 */
bool
watch_stream_may_read(WatchStream *stream)
{
	WatchHub *hub = stream->hub;
	Rpc *rpc = hub->rpc;

	if (!account_try_run(stream->call))
	{
		watch_stream_wake(stream, stream->call->account->resume_ns);
		return false;
	}
	if (unlikely(stream == hub->favored) && hub->favor_end == 0)
		hub->favor_end = work_slice_end(rpc);
	if (!work_is_spent(rpc) || (stream == hub->favored && rpc->access->work < hub->favor_end))
	{
		stream->turn = rpc->turn;
		return true;
	}
	if (hub->starved == NULL || rpc->turn - stream->turn > rpc->turn - hub->starved->turn)
		hub->starved = stream;
	watch_stream_wake(stream, 0);
	return false;
}

/*
 * Call it if a change at that revision concerns the watch.  The watch becomes DUE, and will read
 * the changes of that revision and of all later ones.
 */
static void
watch_is_concerned(Watch *watch, int64_t revision)
{
	WatchHub *hub = watch->stream->hub;
	bool is_first = watch->stream->due.first == NULL;

	hub->catch_up.has_live_events |= !watch->is_catching_up;
	if (revision > 0)
		hub->unsent = Min(hub->unsent, revision);
	watch->position = revision;
	watch->last = watch->known = 0;
	watch_to_place(watch, WATCH_DUE);
	if (is_first)
		watch_stream_wake(watch->stream, 0);
}

void
watch_stop(Watch *watch)
{
	/* The client must first learn of an ASKED watch, and knows that a COMPACTED one is over. */
	if (watch->place != WATCH_ASKED && watch->place != WATCH_COMPACTED)
		watch_is_concerned(watch, 0);
}

void
watch_deny(Watch *watch, Status reason)
{
	if (watch->denied != RUSD_OK || watch->place == WATCH_COMPACTED)
		return;
	watch->denied = reason;
	watch->stream->denials++;
	watch_stop(watch);
}

void
watch_has_caught_up(Watch *watch)
{
	watch->is_catching_up = false;
	watch->last = 0;
	watch_to_place(watch, WATCH_WAITING);
}

void
watch_has_read(Watch *watch, bool found)
{
	const WatchHub *hub = watch->stream->hub;
	bool is_ahead = hub->is_searching && watch->position > hub->searched;

	if (found)
	{
		watch->has_had_events = true;
		watch->is_to_be_notified = false;
	}
	if (watch->position > hub->seen)
		watch_has_caught_up(watch);
	/*
	 * The watch has found events, so the revisions that follow often have more events for it.  It
	 * reads them at once.
	 *
	 * But it waits if it is catching up, the events that it has just read were found by a search
	 * (watch->known is not 0), and a search is still below the watch's position.  That search will
	 * find the next events.  A watch with a plan needs no search.
	 */
	else if (watch_plan_covers(watch, watch->position) ||
			 (found && (!is_ahead || watch->known == 0 || !watch->is_catching_up)))
		watch_to_place(watch, WATCH_DUE);
	else
	{
		watch->is_catching_up = true;
		watch->last = 0;
		watch_to_place(watch, is_ahead ? WATCH_SEARCHED : WATCH_BEHIND);
	}
}

/* ---- ids ---- */

static Watch **
hub_bucket_of(const WatchStream *stream, int64_t id)
{
	if (stream->hub->by_id == NULL)
		return &stream->hub->few;
	return &stream->hub->by_id[((uint64_t) id + stream->number * 61) % WATCH_BUCKETS];
}

static void
enter_bucket(Watch *watch)
{
	Watch **bucket = hub_bucket_of(watch->stream, watch->wish.id);

	watch->chain = *bucket;
	*bucket = watch;
}

/* Creates the hash table if one more watch needs it.  Returns false if there is no memory. */
static bool
reserve_bucket(WatchHub *hub)
{
	if (hub->by_id != NULL || hub->watch_count < WATCHES_UNHASHED)
		return true;
	hub->by_id = hub_take_memory(hub, WATCH_BUCKETS * sizeof(Watch *));
	if (hub->by_id == NULL)
		return false;
	while (hub->few != NULL)
	{
		Watch *watch = hub->few;

		hub->few = watch->chain;
		enter_bucket(watch);
	}
	return true;
}

Watch *
watch_find(const WatchStream *stream, int64_t id)
{
	Watch *watch = *hub_bucket_of(stream, id);

	while (watch != NULL && (watch->wish.id != id || watch->stream != stream))
		watch = watch->chain;
	return watch;
}

/* ---- groups ---- */

static WatchGroup *
enter_group(WatchHub *hub, const WatchWish *wish)
{
	InterestRange range;
	WatchGroup *group;

	range_cut(wish->key, wish->range_end, INTEREST_KEY_BYTES, &range);
	group = (WatchGroup *) range_find(hub->groups, &range);
	if (group == NULL)
	{
		group = hub_take_memory(hub, sizeof(*group));
		if (group == NULL)
			return NULL;
		group->node.range = range;
		hub->groups = range_insert(hub->groups, &group->node);
	}
	group->count++;
	return group;
}

static void
leave_group(WatchHub *hub, WatchGroup *group)
{
	if (--group->count > 0)
		return;
	hub->groups = range_remove(hub->groups, &group->node);
	hub_give_memory(hub, group, sizeof(*group));
}

/* ---- watches ---- */

static size_t
hub_size_of(const WatchWish *wish)
{
	return sizeof(Watch) + wish->key.length + wish->range_end.length +
		   (wish->is_traced ? sizeof(uint64_t) : 0);
}

/* Unaligned.  It is not a field, so that only traced watches pay for it. */
static void *
trace_start_of(Watch *watch)
{
	return watch->bytes + watch->wish.key.length + watch->wish.range_end.length;
}

static void
trace_watch(Watch *watch)
{
	const WatchWish *wish = &watch->wish;
	TraceRecord record = {.operation = TRACE_WATCH,
						  .numbers = {wish->start, wish->options & WATCH_PROGRESS,
									  wish->options & WATCH_PREVIOUS,
									  wish->options & WATCH_FRAGMENTS}};
	uint64_t start_ns;

	memcpy(&start_ns, trace_start_of(watch), sizeof(start_ns));
	trace_key_set(&record.keys[0], wish->key);
	/* etcd reports an open end as empty. */
	if (wish->range_end.length != 1 || wish->range_end.data[0] != 0)
		trace_key_set(&record.keys[1], wish->range_end);
	trace_operation(watch->stream->call, start_ns, &record);
}

static void
count_watch(const WatchStream *stream, int32_t by)
{
	gauge_add(stream->hub->rpc->area, GAUGE_WATCHERS, by);
	stream->hub->watch_count += (uint32_t) by;
	stream->call->watches += (uint32_t) by;
	account_add_watches(stream->call->account, by);
}

Status
watch_create(WatchStream *stream, const WatchWish *wish, WatchAnswer *created)
{
	WatchHub *hub = stream->hub;
	Watch *watch = reserve_bucket(hub) ? hub_take_memory(hub, hub_size_of(wish)) : NULL;

	if (watch == NULL)
		return RUSD_MEMORY_EXCEEDED;
	watch->stream = stream;
	/* The request is freed before the watch ends. */
	watch->wish = *wish;
	watch->wish.key.data = memcpy(watch->bytes, wish->key.data, wish->key.length);
	if (wish->range_end.length > 0)
		watch->wish.range_end.data =
			memcpy(watch->bytes + wish->key.length, wish->range_end.data, wish->range_end.length);
	if (unlikely(wish->is_traced))
		memcpy(trace_start_of(watch), &hub->rpc->now_ns, sizeof(uint64_t));
	watch->group = enter_group(hub, wish);
	if (watch->group == NULL ||
		interest_add(hub->interest, wish->key, wish->range_end, &watch->ticket) != RUSD_OK)
	{
		if (watch->group != NULL)
			leave_group(hub, watch->group);
		watch_free(watch);
		return RUSD_MEMORY_EXCEEDED;
	}
	watch->created = created;
	watch->place = WATCH_ASKED;
	enter_list(watch);
	enter_bucket(watch);
	watch->older = stream->newest;
	if (stream->newest != NULL)
		stream->newest->newer = watch;
	else
		stream->oldest = watch;
	stream->newest = watch;
	count_watch(stream, 1);
	return RUSD_OK;
}

void
watch_free(Watch *watch)
{
	hub_give_memory(watch->stream->hub, watch, hub_size_of(&watch->wish));
}

void
watch_end(Watch *watch)
{
	WatchStream *stream = watch->stream;
	WatchHub *hub = stream->hub;
	Watch **at = hub_bucket_of(stream, watch->wish.id);

	count_watch(stream, -1);
	stream->denials -= watch->denied != RUSD_OK;
	if (unlikely(watch->wish.is_traced))
		trace_watch(watch);
	if (watch->since_ns != 0)
		catch_up_abandon(watch);
	while (*at != watch)
		at = &(*at)->chain;
	*at = watch->chain;
	if (stream->unchecked == watch)
		stream->unchecked = watch->newer;
	if (watch->older != NULL)
		watch->older->newer = watch->newer;
	else
		stream->oldest = watch->newer;
	if (watch->newer != NULL)
		watch->newer->older = watch->older;
	else
		stream->newest = watch->older;
	watch_to_place(watch, WATCH_CANCELED);
	interest_remove(hub->interest, watch->wish.key, watch->wish.range_end);
	leave_group(hub, watch->group);
	if (hub->batch.reader == watch)
		hub->batch.reader = NULL;
	/*
	 * While a message of this watch is being sent, the watch is still needed.  It is freed after
	 * the rest of the message was sent.
	 */
	if (stream->large == NULL || stream->large->watch != watch)
		watch_free(watch);
}

/* ==== searches in the history ==== */

Status
watch_wants(const Watch *watch, const ChangeWalk *walk, bool *wanted)
{
	uint8_t refused = walk->change.is_delete ? WATCH_NO_DELETES : WATCH_NO_PUTS;

	*wanted = false;
	if ((watch->wish.options & refused) != 0 || walk->change.main < watch->wish.start)
		return RUSD_OK;
	return change_is_in(walk, watch->wish.key, watch->wish.range_end, wanted);
}

/*
 * Records that the change of this revision concerns the watch.  watch->position becomes the
 * revision of the first such change.  watch->last becomes the revision of the latest such change.
 * The watch stays in its list, so that the search can find more changes for it.
 */
static void
watch_search_find(Watch *watch, int64_t revision)
{
	WatchHub *hub = watch->stream->hub;

	if (watch->last == 0)
	{
		watch->position = revision;
		watch->next_found = hub->found;
		hub->found = watch;
		hub->found_count++;
	}
	watch->last = revision;
}

/* The same, but if many keys were deleted at once, for any of them. */
static Status
wants_any(const Watch *watch, const ChangeWalk *walk, bool *wanted)
{
	*wanted = false;
	if (!walk->change.is_cleared)
		return watch_wants(watch, walk, wanted);
	if ((watch->wish.options & WATCH_NO_DELETES) != 0 || walk->change.main < watch->wish.start)
		return RUSD_OK;
	return changes_clear(walk, watch->wish.key, watch->wish.range_end, wanted);
}

static Status
search_group(const WatchGroup *group, WatchPlace place, const ChangeWalk *walk)
{
	PageAccess *access = walk->snapshot->access;
	Status status = RUSD_OK;

	access->work++;
	for (Watch *watch = group->waiting[place].first; watch != NULL && status == RUSD_OK;
		 watch = watch->next)
	{
		bool wanted = false;

		access->work++;
		if (walk->change.main >= watch->position)
			status = wants_any(watch, walk, &wanted);
		if (status == RUSD_OK && wanted)
			watch_search_find(watch, walk->change.main);
	}
	return status;
}

static Status
search_groups(const RangeNode *node, WatchPlace place, const InterestBound *key,
			  const ChangeWalk *walk)
{
	Status status = RUSD_OK;

	while (status == RUSD_OK && node != NULL && bound_compare(key, node->highest) < 0)
	{
		status = search_groups(node->child[0], place, key, walk);
		if (status != RUSD_OK || bound_compare(key, &node->range.begin) < 0)
			return status;
		if (bound_compare(key, &node->range.end) < 0)
			status = search_group((const WatchGroup *) node, place, walk);
		node = node->child[1];
	}
	return status;
}

/* The same for all groups whose range overlaps with this one. */
static Status
search_range(const RangeNode *node, WatchPlace place, const InterestRange *range,
			 const ChangeWalk *walk)
{
	Status status = RUSD_OK;

	while (status == RUSD_OK && node != NULL && bound_compare(&range->begin, node->highest) < 0)
	{
		status = search_range(node->child[0], place, range, walk);
		if (status != RUSD_OK || bound_compare(&range->end, &node->range.begin) <= 0)
			return status;
		if (bound_compare(&range->begin, &node->range.end) < 0)
			status = search_group((const WatchGroup *) node, place, walk);
		node = node->child[1];
	}
	return status;
}

/*
 * Cuts the key to INTEREST_KEY_BYTES.  The ranges of groups are cut to the same length, so the two
 * can be compared.
 */
static Status
bound_of_change(const ChangeWalk *walk, InterestBound *bound)
{
	const TreeCell *cell = &walk->change.cell;
	uint64_t length = Min(cell->key_length, INTEREST_KEY_BYTES);
	uint8_t bytes[INTEREST_KEY_BYTES];
	TreeHint hint = {0};
	Status status = RUSD_OK;

	if (likely(cell->key_inline.length >= length))
		bound_of_key(inline_key(cell), INTEREST_KEY_BYTES, bound);
	else
	{
		status = tree_read_key(walk->snapshot->access, cell, 0, bytes, length, &hint);
		bound_of_key((Bytes){bytes, length}, INTEREST_KEY_BYTES, bound);
	}
	return status;
}

/* Looks for watches that the present change concerns, or those that are deleted together with it. */
static Status
search_change(const WatchHub *hub, WatchPlace place, const ChangeWalk *walk)
{
	static const uint8_t zero[1];
	InterestBound key;
	InterestRange range;
	Status status;

	if (walk->change.is_cleared)
	{
		range_cut(key_bound_bytes(&walk->from),
				  walk->end.length > 0 ? key_bound_bytes(&walk->end) : (Bytes){zero, 1},
				  INTEREST_KEY_BYTES, &range);
		return search_range(hub->groups, place, &range, walk);
	}
	status = bound_of_change(walk, &key);
	return status == RUSD_OK ? search_groups(hub->groups, place, &key, walk) : status;
}

/*
 * Wakes the watches that the search has found.  `known` is the revision up to which the search has
 * looked at all changes.  It is 0 if the search has stopped early, because it had found every
 * watch.
 */
static void
tell_found(WatchHub *hub, int64_t known)
{
	Watch *watch;

	while ((watch = hub->found) != NULL)
	{
		int64_t last = watch->last;

		hub->found = watch->next_found;
		watch_is_concerned(watch, watch->position);
		watch->last = known == 0 ? 0 : last;
		watch->known = known;
	}
	hub->found_count = 0;
}

/*
 * Stops a search before this change, in the middle of a revision.  A watch cannot read that revision
 * yet, so those that were found only there stay where they are, as suspects.
 */
static void
pause_search(WatchHub *hub, WatchPlace place, const Change *change)
{
	Watch *watch;

	while ((watch = hub->found) != NULL)
	{
		hub->found = watch->next_found;
		watch->last = 0;
		watch->is_suspect = true;
		if (watch->position < change->main)
			watch_is_concerned(watch, watch->position);
	}
	hub->found_count = 0;
	hub->paused[place] = (SearchPause){.revision = change->main, .sub = change->sub};
}

/* Finds watches without looking at changes: all of them, or the suspects of revision `from`. */
static void
find_unseen(WatchHub *hub, WatchPlace place, int64_t from, bool all)
{
	for (const WatchStream *stream = hub->streams; stream != NULL; stream = stream->next)
		for (Watch *watch = stream->oldest; watch != NULL; watch = watch->newer)
			if (watch->place == place && (all || (watch->is_suspect && watch->position <= from)))
				watch_search_find(watch, Max(from, watch->position));
}

/*
 * Looks for changes after the revision *seen, for the watches whose WatchPlace is `place`.  If a
 * change concerns such a watch, the watch becomes DUE.  Sets *seen to `until`, or to a lower
 * revision if there are more than `most` changes, or more than a batch of work.  Returns RUSD_AGAIN
 * if no snapshot is free now.
 */
static Status
watch_search(WatchHub *hub, WatchPlace place, uint32_t most, int64_t until, int64_t *seen)
{
	int64_t from = *seen + 1, revision = from;
	int64_t begin;
	const PageAccess *access = hub->rpc->access;
	uint64_t work_end = access->work + WORK_PER_BATCH;
	uint64_t sub = hub->paused[place].revision == from ? hub->paused[place].sub : 0;
	SharedSnapshot *shared;
	uint32_t count = 0;
	ChangeWalk walk;
	Status status = snapshot_current(hub->rpc, &shared);

	if (status != RUSD_OK)
		return status;
	/*
	 * If a compaction has removed changes that the search needs, nothing tells any more which keys
	 * these changes concerned.  So each watch that still needed them finds that its position is
	 * compacted, and is cancelled (WATCH-30), even if none of them concerned it.  The search must not read
	 * what is left of these changes: the keys of a clearing go before its record.
	 */
	begin = changes_begin(&shared->snapshot);
	hub->paused[place].revision = 0;
	if (from < begin || sub > 0)
		find_unseen(hub, place, from, from < begin);
	for (status = changes_from(&walk, &shared->snapshot, (uint64_t) Max(from, begin),
							   from < begin ? 0 : sub);
		 status == RUSD_OK && walk.change.main <= until; status = changes_next_whole(&walk))
	{
		bool is_spent = count > 0 && access->work >= work_end;

		if (walk.change.main != revision && (count >= most || is_spent))
		{
			*seen = walk.change.main - 1;
			tell_found(hub, *seen);
			return RUSD_OK;
		}
		if (is_spent)
		{
			*seen = walk.change.main - 1;
			pause_search(hub, place, &walk.change);
			return RUSD_OK;
		}
		revision = walk.change.main;
		count++;
		watch_plans_credit(hub, 1);
		status = search_change(hub, place, &walk);
		if (status != RUSD_OK || hub->found_count == hub->waiting[place])
			break;
	}
	tell_found(hub, status != RUSD_END && hub->found_count == hub->waiting[place] ? 0 : until);
	if (status != RUSD_OK && status != RUSD_END)
		return status;
	*seen = until;
	return RUSD_OK;
}

/* ==== the turn of the backend ==== */

/*
 * In one turn, the watches that are WAITING look at CHANGES_A_TURN new changes, and the search of
 * the history looks at CHANGES_A_SEARCH old changes.  Both then finish the revision, unless that takes
 * more than a batch of work.
 */
#define CHANGES_A_TURN 10000
#define CHANGES_A_SEARCH 2000

static void
search_failed(WatchHub *hub, Status status)
{
	if (status == RUSD_AGAIN)
	{
		hub->due_ns = Min(hub->due_ns, hub->rpc->now_ns + RETRY_NS);
		return;
	}
	for (WatchStream *stream = hub->streams; stream != NULL; stream = stream->next)
	{
		stream->call->ending = status;
		watch_stream_wake(stream, 0);
	}
}

void
watch_hub_look(WatchHub *hub)
{
	Rpc *rpc = hub->rpc;
	uint64_t change = atomic_load_explicit(&rpc->shm->root->change_count, memory_order_acquire);
	RootState root;
	int64_t unread = 0;
	Status status;

	if (!hub->is_behind && change == hub->root_change)
		return;
	hub->root_change = change;
	hub->is_behind = false;
	/*
	 * Read the root before interest_unread().  Otherwise a change that comes between the two calls
	 * would be counted in hub->seen, although interest_unread() has not reported it.
	 */
	shm_root_read(rpc->shm, &root);
	hub->compacted = root.compacted;
	if (hub->waiting[WATCH_WAITING] > 0)
		unread = interest_unread(hub->interest, hub->seen);
	if (unread == 0 || unread > root.revision)
	{
		hub->seen = root.revision;
		return;
	}
	hub->seen = unread - 1;
	status = watch_search(hub, WATCH_WAITING, CHANGES_A_TURN, root.revision, &hub->seen);
	hub->is_behind = hub->seen < root.revision;
	if (status != RUSD_OK)
		search_failed(hub, status);
	else if (hub->is_behind)
		hub->due_ns = 0;
}

/* ---- the history ---- */

static void
build_plans(WatchHub *hub)
{
	Watch *watch;
	Status status;

	while ((status = watch_plans_build(hub, &watch)) == RUSD_OK)
	{
		if (watch->place == WATCH_SEARCHED)
			watch_is_concerned(watch, Max(watch->position, hub->searched + 1));
		else if (watch->place == WATCH_BEHIND)
			watch_is_concerned(watch, watch->position);
	}
	if (status != RUSD_END)
		search_failed(hub, status);
}

/*
 * One search serves all watches that are BEHIND.  They need not read the history one by one.
 *
 * The search starts at the oldest revision that any of them still has to read.  A watch that has
 * read further is skipped until the search comes to its position.
 */
static void
search_history(WatchHub *hub)
{
	Watch *watch;
	Status status;

	if (!hub->is_searching && hub->behind.first != NULL)
	{
		hub->searched = INT64_MAX;
		for (watch = hub->behind.first; watch != NULL; watch = watch->next)
			hub->searched = Min(hub->searched, watch->position - 1);
		while ((watch = hub->behind.first) != NULL)
			watch_to_place(watch, WATCH_SEARCHED);
		hub->is_searching = true;
	}
	if (!hub->is_searching)
		return;
	status = watch_search(hub, WATCH_SEARCHED, CHANGES_A_SEARCH, hub->seen, &hub->searched);
	if (status != RUSD_OK)
		search_failed(hub, status);
	else if (hub->searched >= hub->seen)
	{
		hub->is_searching = false;
		/* The search has found no events for the watches that are still SEARCHED. */
		for (WatchStream *stream = hub->streams; stream != NULL && hub->waiting[WATCH_SEARCHED] > 0;
			 stream = stream->next)
			for (watch = stream->oldest; watch != NULL; watch = watch->newer)
				if (watch->place == WATCH_SEARCHED)
					watch_has_caught_up(watch);
	}
	if (status == RUSD_OK && (hub->is_searching || hub->behind.first != NULL))
		hub->due_ns = 0;
}

/* ---- the turn ---- */

static bool
is_heard(const WatchHub *hub, const Watch *watch)
{
	return watch != NULL && interest_is_heard(hub->interest, watch->ticket);
}

/* The watch may now send its events, from its position on. */
static void
watch_hub_release(Watch *watch)
{
	WatchHub *hub = watch->stream->hub;
	int64_t start = watch->position;

	if (unlikely(watch->denied != RUSD_OK || watch->wish.is_far_ahead))
		watch_is_concerned(watch, 0);
	else if (start > hub->seen)
		watch_to_place(watch, WATCH_WAITING);
	else if (!watch->is_catching_up)
		watch_is_concerned(watch, start);
	else if (catch_up_needs_admission(watch))
	{
		watch->since_ns = hub->rpc->now_ns;
		hub->unsent = Min(hub->unsent, start);
		watch_to_place(watch, WATCH_QUEUED);
	}
	else
		/*
		 * If the watch wants to start at a compacted revision, it must be cancelled (WATCH-23).
		 * Its position is set to 0 then.  That is below every compacted revision, so the first read
		 * cancels the watch.
		 */
		watch_is_concerned(watch, start < hub->compacted ? 0 : start);
}

/*
 * hub->seen was read after the applier had begun to look for changes in the range of the watch.  So
 * the applier reports every change above hub->seen.  The watch finds the changes up to hub->seen in
 * the history.
 */
static void
watch_hub_begin(Watch *watch)
{
	WatchStream *stream = watch->stream;
	WatchHub *hub = stream->hub;
	int64_t start = watch->wish.start;

	watch->created->revision = hub->seen;
	watch->created->is_ready = true;
	if ((watch->wish.options & WATCH_PROGRESS) != 0 && stream->tick_ns == UINT64_MAX)
		stream->tick_ns = hub->rpc->now_ns + stream->period_ns;
	hub->tick_ns = Min(hub->tick_ns, stream->tick_ns);
	watch->is_catching_up = start != 0 && start <= hub->seen;
	watch->position = start != 0 ? start : hub->seen + 1;
	watch_hub_release(watch);
	watch_stream_wake(stream, 0);
}

/*
 * Sends a notification to each watch that has had no events since its previous notification was due
 * (WATCH-51).
 */
static void
notify_streams(WatchHub *hub)
{
	uint64_t now_ns = hub->rpc->now_ns;

	hub->tick_ns = UINT64_MAX;
	for (WatchStream *stream = hub->streams; stream != NULL; stream = stream->next)
	{
		bool is_due = stream->tick_ns <= now_ns;

		if (is_due)
			stream->tick_ns = UINT64_MAX;
		for (Watch *watch = stream->oldest; is_due && watch != NULL; watch = watch->newer)
		{
			if ((watch->wish.options & WATCH_PROGRESS) == 0)
				continue;
			stream->tick_ns = now_ns + stream->period_ns;
			if (!watch->has_had_events && watch->place == WATCH_WAITING &&
				watch->wish.start <= hub->seen)
			{
				watch->is_to_be_notified = true;
				watch_is_concerned(watch, hub->seen + 1);
			}
			watch->has_had_events = false;
		}
		hub->tick_ns = Min(hub->tick_ns, stream->tick_ns);
	}
}

/* `begun` watches have begun in this iteration. */
static void
admit_queued(WatchHub *hub, uint32_t begun)
{
	for (Watch *watch = catch_up_admit(hub); watch != NULL; watch = watch->next_found)
		watch_is_concerned(watch, watch->position);
	for (const Watch *watch = hub->catch_up.queued.last;
		 begun > 0 && watch != NULL && watch->since_ns == hub->rpc->now_ns;
		 watch = watch->previous, begun--)
		count(hub->rpc->area, COUNTER_WATCHES_QUEUED, 1);
}

void
watches_turn(Rpc *rpc)
{
	WatchHub *hub = rpc->watches;
	uint32_t heard = 0;

	if (hub == NULL)
		return;
	hub->favored = hub->starved;
	hub->favor_end = 0;
	hub->starved = NULL;
	hub->due_ns = UINT64_MAX;
	/*
	 * A watch can begin when the applier has started to report changes in its range.  Such watches
	 * are the first in the list.
	 */
	for (const Watch *watch = hub->asked.first; is_heard(hub, watch); watch = watch->next)
		heard++;
	watch_hub_look(hub);
	for (uint32_t i = 0; i < heard && !hub->is_behind; i++)
		watch_hub_begin(hub->asked.first);
	catch_up_begin_turn(hub);
	if (unlikely(hub->catch_up.queued.first != NULL))
		admit_queued(hub, heard);
	build_plans(hub);
	search_history(hub);
	if (hub->tick_ns <= rpc->now_ns)
		notify_streams(hub);
}

RpcCall *
watches_next_woken(Rpc *rpc)
{
	WatchHub *hub = rpc->watches;
	WatchStream *stream = hub == NULL ? NULL : hub->woken;

	if (stream == NULL)
		return NULL;
	hub->woken = stream->next_woken;
	stream->is_woken = false;
	return stream->call;
}

static int64_t
oldest_of(const WatchList *list, int64_t oldest)
{
	for (const Watch *watch = list->first; watch != NULL; watch = watch->next)
		/* a watch that has started below the compacted revision has the position 0 */
		if (watch->position > 0)
			oldest = Min(oldest, watch->position);
	return oldest;
}

void
watches_rest(Rpc *rpc)
{
	WatchHub *hub = rpc->watches;
	int64_t unsent;

	if (hub == NULL)
		return;
	catch_up_rest(hub);
	/*
	 * Find the oldest revision whose events must still be sent.  A compaction waits until they are
	 * sent, but only for a limited time (WATCH-32).  This revision may be far below hub->seen,
	 * because hub->seen is what the backend has read, not what it has sent.
	 *
	 * If clients are slow, it takes long to look at all watches that have something to send.  So the
	 * result is kept until a watch gets another WatchPlace.
	 */
	if (hub->has_moved &&
		(hub->catch_up.queued.first == NULL || rpc->now_ns >= hub->unsent_ns + UNSENT_INTERVAL_NS))
	{
		hub->unsent_ns = rpc->now_ns;
		hub->unsent = oldest_of(&hub->behind, oldest_of(&hub->catch_up.queued, INT64_MAX));
		for (const WatchStream *stream = hub->streams; stream != NULL; stream = stream->next)
			hub->unsent = oldest_of(&stream->due, hub->unsent);
		hub->has_moved = false;
	}
	unsent = hub->unsent;
	if (hub->waiting[WATCH_SEARCHED] > 0)
		unsent = Min(unsent, hub->searched + 1);
	interest_show(hub->interest);
	interest_tell_unsent(hub->interest, unsent);
	interest_tell(hub->interest, hub->seen);
	if (hub->late == hub->late_told)
		return;
	/*
	 * Each client has now got as much as it can receive.  A watch that still has something to send
	 * counts as slow.
	 */
	gauge_add(rpc->area, GAUGE_SLOW_WATCHERS, (int64_t) hub->late - hub->late_told);
	gauge_add(rpc->area, GAUGE_PENDING_EVENTS, (int64_t) hub->late - hub->late_told);
	hub->late_told = hub->late;
}

uint64_t
watches_due(const Rpc *rpc)
{
	const WatchHub *hub = rpc->watches;
	uint64_t due_ns, catch_up_ns;

	if (hub == NULL)
		return UINT64_MAX;
	/*
	 * Returns 0 if a watch can begin now, because the backend must not sleep before that watch has
	 * begun.  The applier has already woken the backend for this watch, and will not do so again.
	 * While hub->is_behind is true, no watch can begin.
	 */
	if (!hub->is_behind && is_heard(hub, hub->asked.first))
		return 0;
	/* A watch falls behind while its stream is flushed, which is after watches_turn(). */
	if (!hub->is_searching && hub->behind.first != NULL)
		return 0;
	catch_up_ns = catch_up_due(hub);
	due_ns = Min(hub->woken == NULL ? UINT64_MAX : hub->woken_ns, Min(hub->due_ns, hub->tick_ns));
	return Min(due_ns, catch_up_ns);
}

/* ---- the hub ---- */

Status
watch_hub(Rpc *rpc, WatchHub **result)
{
	WatchHub *hub = rpc->watches;

	*result = hub;
	if (hub != NULL)
		return RUSD_OK;
	if (!rpc->budget->take(rpc->budget, sizeof(*hub)))
		return RUSD_MEMORY_EXCEEDED;
	hub = calloc(1, sizeof(*hub));
	if (hub == NULL || interest_create(rpc->shm, rpc->slot, &hub->interest) != RUSD_OK)
	{
		free(hub);
		rpc->budget->give(rpc->budget, sizeof(*hub));
		return RUSD_MEMORY_EXCEEDED;
	}
	hub->rpc = rpc;
	TAILQ_INIT(&hub->plans);
	TAILQ_INIT(&hub->catch_up.running);
	hub->unsent = INT64_MAX;
	hub->is_behind = hub->has_moved = true;
	hub->due_ns = hub->tick_ns = UINT64_MAX;
	*result = rpc->watches = hub;
	return RUSD_OK;
}

void
watches_free(Rpc *rpc)
{
	if (rpc->watches == NULL)
		return;
	/* All watches have ended, so this gives up the token and any claim to it. */
	catch_up_rest(rpc->watches);
	interest_destroy(rpc->watches->interest);
	if (rpc->watches->by_id != NULL)
		hub_give_memory(rpc->watches, rpc->watches->by_id, WATCH_BUCKETS * sizeof(Watch *));
	free(rpc->watches);
	rpc->budget->give(rpc->budget, sizeof(*rpc->watches));
	rpc->watches = NULL;
}
