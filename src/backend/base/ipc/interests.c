/*
 * interests.c
 *	  The applier's side of interest.h: compares each changed key with the ranges of all backends.
 *
 * One tree has the ranges of all backends.  Equal ranges are in it once, with a list of the slots
 * that have them.  A changed key costs a walk to the ranges that contain it.  The slots that have
 * these ranges are looked at once for each batch, however many changes it has.  A backend that was
 * woken is not woken again until it has told that it has read the changes (interest.c explains why
 * it misses nothing).
 *
 * What a backend has written is copied once, and any copy is valid.  Any 64 bytes are a bound, and
 * a range that does not begin below its end is empty.  If a table is wrong, its own backend is
 * woken without cause or not at all, and no other backend notices.
 *
 * src/backend/base/ipc/interests.c
 */
#include "rusd.h"

#include "base/ipc/area.h"
#include "base/ipc/latch.h"
#include "base/ipc/marks.h"
#include "base/ipc/rangetree.h"
#include "base/ipc/root.h"
#include "base/ipc/slot.h"
#include "base/ipc/sweep.h"

/*
 * When interests_take() has changed this many ranges in one turn, it leaves the remaining tables
 * for the next turn.
 */
#define RANGES_A_TURN 256

/*
 * If a changed key lies in no range, the applier can remember the whole gap between the ranges
 * around the key.  Further keys in this gap then need no search.  But finding the gap takes another
 * walk through the tree, so this is done only for every eighth such key.
 */
#define QUIET_EVERY 8

#define NO_MEMBER UINT32_MAX

/* A range that some backends watch.  node.place is the first Member with this range. */
typedef struct Watched
{
	RangeNode node;
	/*
	 * Revisions of the first and last change in this range since the last publication, or 0 if
	 * there was none.
	 */
	int64_t first;
	int64_t last;
	struct Watched *next; /* the next range in the list of changed ones, or of spare ones */
} Watched;

/*
 * One place in the table of ranges of a slot.  Its index in the array of all Members is slot *
 * INTEREST_RANGES + the number of the place in the table.
 */
typedef struct Member
{
	Watched *watched; /* NULL if the place has no range */
	uint32_t next;    /* the next member with the same range */
	uint32_t previous;
} Member;

typedef struct Listener
{
	Member *members;
	uint32_t capacity;
	uint32_t ranges;
	uint64_t taken;
	/*
	 * The revisions of the first and last change that concerns this backend since the last
	 * publication, or 0 if there was none.
	 */
	int64_t first;
	int64_t last;
	int64_t noted; /* the value of `last` at the last publication that concerned this backend */
	int64_t woken; /* the value of `noted` when the backend was last woken */
} Listener;

struct Interests
{
	Shm *shm;
	RangeNode *tree;
	InterestRange quiet; /* the gap between ranges in which a changed key was last found */
	uint32_t misses;     /* how many changed keys lay in no range and outside of `quiet` */
	Watched *changed;    /* ranges with changes since the last publication */
	Watched *spare;
	uint32_t *due; /* slots with changes since the last publication */
	uint32_t due_count;
	uint64_t marked[MARK_WORDS]; /* slots whose tables must still be taken */
	bool any_marked;             /* whether `marked` has a bit that is set */
	uint32_t next;               /* the slot after the one whose table was taken last */
	Sweep sweep;                 /* finds tables whose mark was lost */
	uint64_t heeded[MARK_WORDS]; /* slots whose backends may have ranges */
	Listener listeners[];
};

Status
interests_create(Shm *shm, Interests **result)
{
	uint32_t slots = shm->layout.slot_count;
	Interests *interests = calloc(1, sizeof(*interests) + slots * sizeof(Listener));

	if (interests == NULL)
		return RUSD_NO_MEMORY;
	interests->shm = shm;
	interests->due = calloc(slots, sizeof(*interests->due));
	if (interests->due == NULL)
	{
		free(interests);
		return RUSD_NO_MEMORY;
	}
	*result = interests;
	return RUSD_OK;
}

void
interests_destroy(Interests *interests)
{
	if (interests == NULL)
		return;
	for (uint32_t slot = 0; slot < interests->shm->layout.slot_count; slot++)
		interests_forget_slot(interests, slot);
	free(interests->due);
	free(interests);
}

/* ---- tables ---- */

static Member *
member_at(const Interests *interests, uint32_t number)
{
	return &interests->listeners[number / INTEREST_RANGES].members[number % INTEREST_RANGES];
}

static void
interests_leave(Interests *interests, uint32_t number)
{
	Member *member = member_at(interests, number);
	Watched *watched = member->watched;

	if (watched == NULL)
		return;
	member->watched = NULL;
	interests->listeners[number / INTEREST_RANGES].ranges--;
	if (member->next != NO_MEMBER)
		member_at(interests, member->next)->previous = member->previous;
	if (member->previous != NO_MEMBER)
		member_at(interests, member->previous)->next = member->next;
	else
		watched->node.place = member->next;
	if (watched->node.place != NO_MEMBER)
		return;
	interests->tree = range_remove(interests->tree, &watched->node);
	free(watched);
}

static void
interests_join(Interests *interests, uint32_t number, const InterestRange *range)
{
	Member *member = member_at(interests, number);
	Watched *watched = (Watched *) range_find(interests->tree, range);

	if (watched == NULL)
	{
		watched = interests->spare;
		interests->spare = watched->next;
		*watched = (Watched){.node = {.range = *range, .place = NO_MEMBER}};
		interests->tree = range_insert(interests->tree, &watched->node);
		interests->quiet = (InterestRange){0};
	}
	*member = (Member){watched, watched->node.place, NO_MEMBER};
	if (member->next != NO_MEMBER)
		member_at(interests, member->next)->previous = number;
	watched->node.place = number;
	interests->listeners[number / INTEREST_RANGES].ranges++;
}

static void
free_spare(Interests *interests)
{
	Watched *watched;

	while ((watched = interests->spare) != NULL)
	{
		interests->spare = watched->next;
		free(watched);
	}
}

/* Allocates all memory for the new table first.  Otherwise a lack of memory could lose changes. */
static bool
interests_reserve(Interests *interests, Listener *listener, const uint64_t *changed)
{
	uint32_t capacity = 0;

	for (uint32_t place = 0; place < INTEREST_RANGES; place++)
	{
		Watched *watched;

		if ((changed[place / 64] >> (place % 64) & 1) == 0)
			continue;
		capacity = place + 1;
		watched = calloc(1, sizeof(*watched));
		if (watched == NULL)
			return false;
		watched->next = interests->spare;
		interests->spare = watched;
	}
	if (capacity > listener->capacity)
	{
		uint32_t doubled = Min(Max(capacity, 2 * listener->capacity), INTEREST_RANGES);
		Member *members = realloc(listener->members, doubled * sizeof(*members));

		if (members == NULL)
			return false;
		memset(members + listener->capacity, 0, (doubled - listener->capacity) * sizeof(*members));
		listener->members = members;
		listener->capacity = doubled;
	}
	return true;
}

/*
 * Returns the number of changed ranges + 1, or 0 if there is no new table.  If there is no memory,
 * the slot stays marked, and is tried again.
 */
static uint32_t
take_table(Interests *interests, uint32_t slot)
{
	Shm *shm = interests->shm;
	Listener *listener = &interests->listeners[slot];
	const BackendArea *area = shm->areas[slot];
	uint64_t generation = atomic_load_explicit(&area->interest.generation, memory_order_acquire);
	uint64_t changed[INTEREST_WORDS];
	InterestRange range;
	uint32_t count = 0;

	if (generation == listener->taken ||
		atomic_load_explicit(&shm->heads[slot].state, memory_order_relaxed) != SLOT_LIVE)
		return 0;
	memcpy(changed, area->interest.changed, sizeof(changed));
	if (!interests_reserve(interests, listener, changed))
	{
		free_spare(interests);
		interests->marked[slot / 64] |= UINT64_C(1) << (slot % 64);
		interests->any_marked = true;
		return 0;
	}
	for (uint32_t word = 0; word < INTEREST_WORDS; word++)
		for (uint64_t bits = changed[word]; bits != 0; bits &= bits - 1, count++)
		{
			uint32_t place = word * 64 + (uint32_t) __builtin_ctzll(bits);

			memcpy(&range, area_interest_range(shm->areas[slot], place), sizeof(range));
			interests_leave(interests, slot * INTEREST_RANGES + place);
			if (bound_compare(&range.begin, &range.end) < 0)
				interests_join(interests, slot * INTEREST_RANGES + place, &range);
		}
	free_spare(interests);
	interests->heeded[slot / 64] |= UINT64_C(1) << (slot % 64);
	listener->taken = generation;
	atomic_store_explicit(&shm->interest_lines[slot].taken, generation, memory_order_release);
	latch_set(&shm->latches[slot]);
	return count + 1;
}

/* Begins where the last call stopped, so that a busy backend does not hold up the others. */
bool
interests_take(Interests *interests, bool sweeps)
{
	uint32_t begin = interests->next, ranges = 0;
	const Shm *shm = interests->shm;
	uint32_t word = 0;
	uint64_t bits;

	for (; marks_take(shm->interest_marks, &word, &bits); word++)
	{
		interests->marked[word] |= bits;
		interests->any_marked = true;
	}
	interests->any_marked |= sweeps;
	for (uint32_t slot; sweeps && (slot = sweep_next(&interests->sweep, shm)) < MAX_SLOTS;)
		if (slot >= PROC_ESSENTIAL_COUNT)
			interests->marked[slot / 64] |= UINT64_C(1) << (slot % 64);
	if (likely(!interests->any_marked))
		return false;
	interests->any_marked = false;
	/*
	 * The loop handles the word with the slot `begin` twice.  The first time, it takes only `begin`
	 * and the higher slots.  The second time, at the end, it takes the lower slots.
	 */
	for (uint32_t i = 0; i <= MARK_WORDS; i++)
	{
		uint32_t word = (begin / 64 + i) % MARK_WORDS;
		uint64_t marked = interests->marked[word];

		if (i == 0)
			marked &= UINT64_MAX << (begin % 64);
		for (; marked != 0 && ranges < RANGES_A_TURN; marked &= marked - 1)
		{
			uint32_t slot = word * 64 + (uint32_t) __builtin_ctzll(marked);

			interests->marked[word] &= ~(UINT64_C(1) << (slot % 64));
			interests->next = slot + 1;
			if (slot < interests->shm->layout.slot_count)
				ranges += take_table(interests, slot);
		}
	}
	interests->any_marked |= ranges >= RANGES_A_TURN;
	return ranges > 0;
}

void
interests_forget_slot(Interests *interests, uint32_t slot)
{
	Listener *listener = &interests->listeners[slot];
	InterestLine *line = &interests->shm->interest_lines[slot];

	for (uint32_t place = 0; place < listener->capacity; place++)
		interests_leave(interests, slot * INTEREST_RANGES + place);
	free(listener->members);
	*listener = (Listener){0};
	interests->heeded[slot / 64] &= ~(UINT64_C(1) << (slot % 64));
	atomic_store_explicit(&line->taken, 0, memory_order_relaxed);
	atomic_store_explicit(&line->first, 0, memory_order_relaxed);
	atomic_store_explicit(&line->last, 0, memory_order_relaxed);
	atomic_store_explicit(&line->published, 0, memory_order_relaxed);
}

/* ---- changes ---- */

static void
note_change(Interests *interests, Watched *watched, int64_t revision)
{
	if (watched->first == 0)
	{
		watched->first = revision;
		watched->next = interests->changed;
		interests->changed = watched;
	}
	watched->last = revision;
}

/*
 * The tree is sorted by where ranges begin.  `highest` is the highest end in a subtree.  If this
 * end is not above the key, no range of the subtree contains the key, and the walk skips the
 * subtree.
 */
static bool
interests_match_one(Interests *interests, RangeNode *node, const InterestBound *key,
					int64_t revision)
{
	bool found = false;

	while (node != NULL)
	{
		RangeNode *below = node->child[0];

		if (bound_compare(key, &node->range.begin) < 0)
		{
			node = below;
			continue;
		}
		if (bound_compare(key, &node->range.end) < 0)
		{
			note_change(interests, (Watched *) node, revision);
			found = true;
		}
		if (below != NULL && bound_compare(key, below->highest) < 0)
			found |= interests_match_one(interests, below, key, revision);
		node = node->child[1];
	}
	return found;
}

static const InterestBound *
higher(const InterestBound *a, const InterestBound *b)
{
	return bound_compare(a, b) > 0 ? a : b;
}

/* Returns the gap around a key that lies in no range. */
static InterestRange
find_quiet(const RangeNode *node, const InterestBound *key)
{
	static const InterestBound lowest, highest = {{[0 ... sizeof(highest) - 1] = 0xff}};
	const InterestBound *before = &lowest, *behind = &highest;

	while (node != NULL)
	{
		bool above = bound_compare(key, &node->range.begin) < 0;

		if (above)
			behind = &node->range.begin;
		else
			before = higher(before, &node->range.end);
		if (!above && node->child[0] != NULL)
			before = higher(before, node->child[0]->highest);
		node = node->child[!above];
	}
	return (InterestRange){.begin = *before, .end = *behind};
}

void
interests_match(Interests *interests, Bytes key, int64_t revision)
{
	InterestBound bound;

	if (interests == NULL || interests->tree == NULL)
		return;
	bound_of_key(key, INTEREST_KEY_BYTES, &bound);
	/*
	 * Checks first whether the key lies in the gap that was found most recently, because one writer
	 * often changes many keys of the same gap in a row.
	 */
	if (bound_compare(&bound, &interests->quiet.end) < 0 &&
		bound_compare(&bound, &interests->quiet.begin) >= 0)
		return;
	if (!interests_match_one(interests, interests->tree, &bound, revision) &&
		interests->misses++ % QUIET_EVERY == 0)
		interests->quiet = find_quiet(interests->tree, &bound);
}

static void
match_range(Interests *interests, RangeNode *node, const InterestRange *range, int64_t revision)
{
	while (node != NULL && bound_compare(&range->begin, node->highest) < 0)
	{
		match_range(interests, node->child[0], range, revision);
		if (bound_compare(&range->end, &node->range.begin) <= 0)
			return;
		if (bound_compare(&range->begin, &node->range.end) < 0)
			note_change(interests, (Watched *) node, revision);
		node = node->child[1];
	}
}

void
interests_match_range(Interests *interests, Bytes from, Bytes end, int64_t revision)
{
	static const uint8_t zero[1];
	InterestRange range;

	if (interests == NULL)
		return;
	range_cut(from, end.length > 0 ? end : (Bytes){zero, 1}, INTEREST_KEY_BYTES, &range);
	match_range(interests, interests->tree, &range, revision);
}

static void
add_due(Interests *interests, uint32_t slot, int64_t first, int64_t last)
{
	Listener *listener = &interests->listeners[slot];

	if (listener->first == 0)
	{
		interests->due[interests->due_count++] = slot;
		listener->first = first;
	}
	listener->first = Min(listener->first, first);
	listener->last = Max(listener->last, last);
}

void
interests_match_all(Interests *interests, int64_t revision)
{
	RootState before;

	shm_root_read(interests->shm, &before);
	for (uint32_t slot = 0; slot < interests->shm->layout.slot_count; slot++)
		if (interests->listeners[slot].ranges > 0 && before.revision < revision)
			add_due(interests, slot, before.revision + 1, revision);
}

static int64_t
seen_by(const Interests *interests, uint32_t slot)
{
	return atomic_load_explicit(&interests->shm->areas[slot]->interest.seen, memory_order_seq_cst);
}

void
interests_note(Interests *interests)
{
	Watched *watched;

	while ((watched = interests->changed) != NULL)
	{
		for (uint32_t number = watched->node.place; number != NO_MEMBER;
			 number = member_at(interests, number)->next)
			add_due(interests, number / INTEREST_RANGES, watched->first, watched->last);
		interests->changed = watched->next;
		watched->first = 0;
	}
	for (uint32_t i = 0; i < interests->due_count; i++)
	{
		uint32_t slot = interests->due[i];
		Listener *listener = &interests->listeners[slot];
		InterestLine *line = &interests->shm->interest_lines[slot];

		if (listener->noted <= seen_by(interests, slot))
			atomic_store_explicit(&line->first, listener->first, memory_order_relaxed);
		atomic_store_explicit(&line->last, listener->last, memory_order_release);
		listener->noted = listener->last;
	}
}

void
interests_wake(Interests *interests)
{
	LatchBatch batch = {0};

	for (uint32_t i = 0; i < interests->due_count; i++)
	{
		uint32_t slot = interests->due[i];
		Listener *listener = &interests->listeners[slot];

		atomic_store_explicit(&interests->shm->interest_lines[slot].published, listener->noted,
							  memory_order_seq_cst);
		if (listener->woken <= seen_by(interests, slot))
		{
			listener->woken = listener->noted;
			latch_batch_set(&batch, &interests->shm->latches[slot]);
		}
		listener->first = 0;
	}
	latch_batch_wake(&batch);
	interests->due_count = 0;
}

/*
 * Returns the oldest revision that the backend must still read or send, or INT64_MAX if there is
 * none.  Loads `seen` before `unsent`, because the backend stores them in the other order.
 */
static int64_t
unread_by(const Interests *interests, uint32_t slot)
{
	int64_t seen = seen_by(interests, slot);
	int64_t unsent =
		atomic_load_explicit(&interests->shm->areas[slot]->interest.unsent, memory_order_relaxed);
	int64_t first =
		atomic_load_explicit(&interests->shm->interest_lines[slot].first, memory_order_relaxed);

	if (unsent <= 0)
		unsent = INT64_MAX;
	return interests->listeners[slot].noted <= seen ? unsent : Min(unsent, Max(first, seen + 1));
}

int64_t
interests_oldest_unread(Interests *interests)
{
	int64_t oldest = INT64_MAX;

	for (uint32_t word = 0; word < MARK_WORDS; word++)
		for (uint64_t bits = interests->heeded[word]; bits != 0; bits &= bits - 1)
		{
			uint32_t slot = word * 64 + (uint32_t) __builtin_ctzll(bits);

			if (interests->listeners[slot].ranges > 0)
				oldest = Min(oldest, unread_by(interests, slot));
			else /* the slot has no ranges until take_table() reads its next table */
				interests->heeded[word] &= ~(bits & -bits);
		}
	return oldest;
}
