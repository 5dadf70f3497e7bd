/*
 * interest.c
 *	  The ranges that a backend watches, as it shows them to the applier.
 *
 * src/backend/base/ipc/interest.c
 */
#include "rusd.h"

#include "base/ipc/area.h"
#include "base/ipc/latch.h"
#include "base/ipc/marks.h"
#include "base/ipc/rangetree.h"
#include "base/ipc/slot.h"

/* ==== ranges ==== */

/*
 * For any process, in private memory.  The tree is balanced by height (AVL).  It must stay balanced
 * in whatever order ranges come, because clients choose that order.
 */

StaticAssert(sizeof(InterestBound) == INTEREST_BOUND_BYTES, "bounds are compared as bytes");

/* ---- bounds ---- */

static void
set_bound(InterestBound *bound, const uint8_t *bytes, size_t length)
{
	InterestBound made = {{0}};

	if (length > 0)
		memcpy(made.bytes, bytes, length);
	made.bytes[INTEREST_KEY_BYTES] = (uint8_t) length;
	*bound = made;
}

void
bound_of_key(Bytes key, uint32_t limit, InterestBound *bound)
{
	set_bound(bound, key.data, Min(key.length, limit));
}

/* Sets *bound to a value above all keys. */
static void
set_infinite(InterestBound *bound)
{
	memset(bound, 0xff, sizeof(*bound));
}

/*
 * Sets *bound to the lowest value above all keys that begin with these bytes.  For "ab" that is
 * "ac".
 */
static void
set_behind_prefix(InterestBound *bound, const uint8_t *bytes, size_t length)
{
	while (length > 0 && bytes[length - 1] == 0xff)
		length--;
	if (length == 0)
	{
		set_infinite(bound);
		return;
	}
	set_bound(bound, bytes, length);
	bound->bytes[length - 1]++;
}

static void
set_end(InterestBound *bound, Bytes end, uint32_t limit)
{
	if (end.length <= limit)
		set_bound(bound, end.data, end.length);
	else
		set_behind_prefix(bound, end.data, limit);
}

void
range_cut(Bytes key, Bytes range_end, uint32_t limit, InterestRange *range)
{
	bound_of_key(key, limit, &range->begin);
	if (range_end.length == 1 && range_end.data[0] == 0)
		set_infinite(&range->end);
	else if (range_end.length > 0)
		set_end(&range->end, range_end, limit);
	else if (key.length < limit)
	{
		/*
		 * A single key ends at the next possible key, which is this one with a zero byte added.
		 * Bounds are filled up with zeros, so only the length in the last byte differs.
		 */
		range->end = range->begin;
		range->end.bytes[INTEREST_KEY_BYTES]++;
	}
	else
		set_behind_prefix(&range->end, key.data, limit);
}

static Bytes
range_tree_bytes_of(const InterestBound *bound)
{
	return (Bytes){.data = bound->bytes, .length = bound->bytes[INTEREST_KEY_BYTES]};
}

static void
range_cut_more(InterestRange *range, uint32_t limit)
{
	InterestRange old = *range;

	bound_of_key(range_tree_bytes_of(&old.begin), limit, &range->begin);
	if (old.end.bytes[INTEREST_KEY_BYTES] <= INTEREST_KEY_BYTES)
		set_end(&range->end, range_tree_bytes_of(&old.end), limit);
}

/* ---- the tree ---- */

static int
compare_ranges(const InterestRange *a, const InterestRange *b)
{
	int order = bound_compare(&a->begin, &b->begin);

	return order != 0 ? order : bound_compare(&a->end, &b->end);
}

static int32_t
height(const RangeNode *node)
{
	return node == NULL ? 0 : node->height;
}

/* To be called after the children of the node have changed. */
static void
refresh(RangeNode *node)
{
	node->height = 1 + Max(height(node->child[0]), height(node->child[1]));
	node->highest = &node->range.end;
	for (int side = 0; side < 2; side++)
		if (node->child[side] != NULL &&
			bound_compare(node->child[side]->highest, node->highest) > 0)
			node->highest = node->child[side]->highest;
}

/* Rotates the tree: the child on that side takes the node's place. */
static RangeNode *
lift(RangeNode *node, int side)
{
	RangeNode *child = node->child[side];

	node->child[side] = child->child[!side];
	child->child[!side] = node;
	refresh(node);
	refresh(child);
	return child;
}

/* Restores the balance after the height of one child has changed by one. */
static RangeNode *
balance(RangeNode *node)
{
	for (int side = 0; side < 2; side++)
	{
		RangeNode *child = node->child[side];

		if (height(child) <= height(node->child[!side]) + 1)
			continue;
		if (height(child->child[side]) < height(child->child[!side]))
			node->child[side] = lift(child, !side);
		return lift(node, side);
	}
	refresh(node);
	return node;
}

RangeNode *
range_find(RangeNode *tree, const InterestRange *range)
{
	while (tree != NULL)
	{
		int order = compare_ranges(range, &tree->range);

		if (order == 0)
			return tree;
		tree = tree->child[order > 0];
	}
	return NULL;
}

RangeNode *
range_insert(RangeNode *tree, RangeNode *node)
{
	int side;

	if (tree == NULL)
	{
		node->child[0] = node->child[1] = NULL;
		refresh(node);
		return node;
	}
	side = compare_ranges(&node->range, &tree->range) > 0;
	tree->child[side] = range_insert(tree->child[side], node);
	return balance(tree);
}

static RangeNode *
take_lowest(RangeNode *tree, RangeNode **lowest)
{
	if (tree->child[0] == NULL)
	{
		*lowest = tree;
		return tree->child[1];
	}
	tree->child[0] = take_lowest(tree->child[0], lowest);
	return balance(tree);
}

RangeNode *
range_remove(RangeNode *tree, RangeNode *node)
{
	RangeNode *next;
	int side;

	if (tree != node)
	{
		side = compare_ranges(&node->range, &tree->range) > 0;
		tree->child[side] = range_remove(tree->child[side], node);
		return balance(tree);
	}
	if (node->child[1] == NULL)
		return node->child[0];
	node->child[1] = take_lowest(node->child[1], &next);
	next->child[0] = node->child[0];
	next->child[1] = node->child[1];
	return balance(next);
}

/* ==== the backend's side of interest.h ==== */

/*
 * Equal ranges are kept once, with the number of their watches.  Each has a place in the table.  If
 * there are more ranges than places, all bounds are cut shorter until they fit, so that ranges with
 * the same beginning become one.  They stay short until the last watch has gone.  The same happens if too many
 * ranges overlap: the applier visits each range that contains a changed key, and all writers wait for that.
 *
 * Who may read what, and when.  The backend writes ranges and the list of changed places, then
 * stores the generation (release).  The applier loads it (acquire), copies the table, and stores
 * that generation as taken (release).  The backend loads that (acquire) before it writes a range
 * again.  So neither sees half of a range.  If the backend is killed before it stores the
 * generation, it has shown nothing.  If it is killed after that, but before it sets mark and latch,
 * the applier takes the table late or never, and nobody waits for it any more.
 *
 * Why a backend that sleeps misses no change.  The backend stores `seen`, then loads `published`.
 * The applier stores `published`, then loads `seen`.  All four are sequentially consistent, so at
 * least one of the two sees the other's store.  If it is the backend, it sets its own latch and
 * looks again.  If it is the applier, it wakes the backend.
 */

/* So many ranges of a backend may have a key in common. */
#define OVERLAP_MOST 16

/* A range in the table; its place is node.place. */
typedef struct Wanted
{
	RangeNode node;
	uint32_t watches;
	uint64_t ticket; /* the first generation of the table that has this range */
} Wanted;

struct Interest
{
	Shm *shm;
	uint32_t slot;
	uint32_t limit; /* the bounds of ranges are cut to this many bytes of a key */
	uint32_t count;
	RangeNode *tree;
	uint64_t shown; /* the generation of the table that the applier was last shown */
	bool is_changed;
	uint64_t changed[INTEREST_WORDS]; /* places that have changed after the generation `shown` */
	Wanted **places;                  /* NULL if the place is free */
	uint32_t capacity;                /* of `places` */
};

Status
interest_create(Shm *shm, uint32_t slot, Interest **result)
{
	Interest *interest = calloc(1, sizeof(*interest));

	if (interest == NULL)
		return RUSD_NO_MEMORY;
	interest->shm = shm;
	interest->slot = slot;
	interest->limit = INTEREST_KEY_BYTES;
	*result = interest;
	return RUSD_OK;
}

void
interest_destroy(Interest *interest)
{
	if (interest == NULL)
		return;
	for (uint32_t place = 0; place < interest->capacity; place++)
		free(interest->places[place]);
	free(interest->places);
	free(interest);
}

static bool
grow_places(Interest *interest)
{
	uint32_t capacity = Max(2 * interest->capacity, INTEREST_FIRST_RANGES);
	Wanted **places = realloc(interest->places, capacity * sizeof(Wanted *));

	if (places == NULL)
		return false;
	memset(places + interest->capacity, 0, (capacity - interest->capacity) * sizeof(Wanted *));
	interest->places = places;
	interest->capacity = capacity;
	return true;
}

static void
set_place(Interest *interest, uint32_t place, Wanted *wanted)
{
	interest->places[place] = wanted;
	interest->changed[place / 64] |= UINT64_C(1) << (place % 64);
	interest->is_changed = true;
}

/* Adds a new range.  The applier sees it with the next generation of the table. */
static void
insert(Interest *interest, Wanted *wanted)
{
	interest->tree = range_insert(interest->tree, &wanted->node);
	wanted->ticket = interest->shown + 1;
	set_place(interest, wanted->node.place, wanted);
	interest->count++;
}

static void
interest_forget(Interest *interest, Wanted *wanted)
{
	set_place(interest, wanted->node.place, NULL);
	free(wanted);
}

/* Moves the ranges of an old tree into interest->tree, and cuts their bounds to interest->limit. */
static void
insert_shorter(Interest *interest, RangeNode *tree)
{
	Wanted *wanted = (Wanted *) tree;
	Wanted *equal;

	if (tree == NULL)
		return;
	insert_shorter(interest, tree->child[0]);
	insert_shorter(interest, tree->child[1]);
	range_cut_more(&tree->range, interest->limit);
	equal = (Wanted *) range_find(interest->tree, &tree->range);
	if (equal == NULL)
	{
		insert(interest, wanted);
		return;
	}
	equal->watches += wanted->watches;
	interest_forget(interest, wanted);
}

/* The ends of those ranges that contain the begin of the range that was visited last. */
typedef struct Overlap
{
	const InterestBound *ends[OVERLAP_MOST];
	uint32_t count;
} Overlap;

/* Have OVERLAP_MOST ranges of the tree a key of `range` in common?  Visits them in the order of their begins. */
static bool
is_crowded(const RangeNode *node, const InterestRange *range, Overlap *overlap)
{
	for (; node != NULL && bound_compare(&range->begin, node->highest) < 0; node = node->child[1])
	{
		uint32_t open = 0;

		if (is_crowded(node->child[0], range, overlap))
			return true;
		if (bound_compare(&range->end, &node->range.begin) <= 0)
			return false;
		if (bound_compare(&node->range.end, &range->begin) <= 0)
			continue;
		for (uint32_t i = 0; i < overlap->count; i++)
			if (bound_compare(&node->range.begin, overlap->ends[i]) < 0)
				overlap->ends[open++] = overlap->ends[i];
		overlap->ends[open] = &node->range.end;
		overlap->count = open + 1;
		if (overlap->count == OVERLAP_MOST)
			return true;
	}
	return false;
}

Status
interest_add(Interest *interest, Bytes key, Bytes range_end, uint64_t *ticket)
{
	InterestRange range;
	Wanted *wanted;

	/* Shorter bounds make ranges equal, and equal ranges need only one place.  In the end all are equal. */
	for (;;)
	{
		RangeNode *tree = interest->tree;

		range_cut(key, range_end, interest->limit, &range);
		wanted = (Wanted *) range_find(tree, &range);
		if (wanted != NULL || (interest->count < INTEREST_RANGES &&
							   !is_crowded(tree, &range, &(Overlap){.count = 0})))
			break;
		Assert(interest->limit > 0);
		interest->limit--;
		interest->tree = NULL;
		interest->count = 0;
		insert_shorter(interest, tree);
	}
	if (wanted == NULL)
	{
		uint32_t place = 0;

		if (interest->count == interest->capacity && !grow_places(interest))
			return RUSD_NO_MEMORY;
		wanted = calloc(1, sizeof(*wanted));
		if (wanted == NULL)
			return RUSD_NO_MEMORY;
		wanted->node.range = range;
		/* Takes the lowest free place.  So a short table touches few pages of memory. */
		while (interest->places[place] != NULL)
			place++;
		wanted->node.place = place;
		insert(interest, wanted);
	}
	wanted->watches++;
	*ticket = wanted->ticket;
	return RUSD_OK;
}

void
interest_remove(Interest *interest, Bytes key, Bytes range_end)
{
	InterestRange range;
	Wanted *wanted;

	range_cut(key, range_end, interest->limit, &range);
	wanted = (Wanted *) range_find(interest->tree, &range);
	Check(wanted != NULL);
	if (--wanted->watches > 0)
		return;
	interest->tree = range_remove(interest->tree, &wanted->node);
	interest_forget(interest, wanted);
	if (--interest->count == 0)
		interest->limit = INTEREST_KEY_BYTES;
}

static uint64_t
taken(const Interest *interest)
{
	return atomic_load_explicit(&interest->shm->interest_lines[interest->slot].taken,
								memory_order_acquire);
}

void
interest_show(Interest *interest)
{
	static const InterestRange nothing;
	BackendArea *area = interest->shm->areas[interest->slot];

	if (!interest->is_changed || taken(interest) != interest->shown)
		return;
	for (uint32_t word = 0; word < INTEREST_WORDS; word++)
		for (uint64_t bits = interest->changed[word]; bits != 0; bits &= bits - 1)
		{
			uint32_t place = word * 64 + (uint32_t) __builtin_ctzll(bits);
			const Wanted *wanted = interest->places[place];

			*area_interest_range(area, place) = wanted == NULL ? nothing : wanted->node.range;
		}
	memcpy(area->interest.changed, interest->changed, sizeof(interest->changed));
	memset(interest->changed, 0, sizeof(interest->changed));
	interest->is_changed = false;
	interest->shown++;
	atomic_store_explicit(&area->interest.generation, interest->shown, memory_order_release);
	marks_set(interest->shm->interest_marks, interest->slot);
	latch_set(&interest->shm->latches[PROC_APPLIER]);
}

bool
interest_is_heard(const Interest *interest, uint64_t ticket)
{
	return taken(interest) >= ticket;
}

/*
 * The applier stores `first` before `last`, and this function loads `last` before `first`.  So if
 * it gets the new value of `last`, it also gets the new value of `first`.  It may get the old value
 * of `last` and the new value of `first`.  This does no harm, because the applier raises `first`
 * only when the backend has read all earlier changes.
 */
int64_t
interest_unread(const Interest *interest, int64_t seen)
{
	const InterestLine *line = &interest->shm->interest_lines[interest->slot];
	int64_t first;

	if (atomic_load_explicit(&line->last, memory_order_acquire) <= seen)
		return 0;
	first = atomic_load_explicit(&line->first, memory_order_relaxed);
	return Max(first, seen + 1);
}

void
interest_tell_unsent(Interest *interest, int64_t revision)
{
	atomic_store_explicit(&interest->shm->areas[interest->slot]->interest.unsent,
						  revision == INT64_MAX ? 0 : revision, memory_order_relaxed);
}

void
interest_tell(Interest *interest, int64_t seen)
{
	Shm *shm = interest->shm;
	InterestHead *head = &shm->areas[interest->slot]->interest;

	if (atomic_load_explicit(&head->seen, memory_order_relaxed) == seen)
		return;
	atomic_store_explicit(&head->seen, seen, memory_order_seq_cst);
	if (atomic_load_explicit(&shm->interest_lines[interest->slot].published, memory_order_seq_cst) >
		seen)
		latch_set(&shm->latches[interest->slot]);
}
