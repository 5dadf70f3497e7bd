/*
 * test_interest.c
 *	  Who is woken by which key: against a model that compares each change with each watch, with nonsense in what a backend
 *	  writes, and between threads, where no change may be missed.
 *
 * Also run under the thread sanitizer (make check-tsan).
 *
 * test/unit/base/test_interest.c
 */
#include "rusd.h"

#include <pthread.h>
#include <sched.h>
#include <signal.h>

#include "base/ipc/area.h"
#include "base/ipc/latch.h"
#include "base/ipc/marks.h"
#include "base/ipc/rangetree.h"
#include "base/ipc/root.h"
#include "base/ipc/slot.h"
#include "base/ipc/sweep.h"

#include "../fixtures/cmocka_all.h"
#include "../fixtures/ipc_fixture.h"

#define BACKENDS 4
#define KEY_MAX 90
#define STEPS (UNDER_TSAN ? 200 : 5000)

typedef struct Watch
{
	uint8_t key[KEY_MAX];
	uint8_t end[KEY_MAX];
	size_t key_length;
	size_t end_length;
	uint64_t ticket;
} Watch;

/* A backend with its watches, and what it has to be told. */
typedef struct Watcher
{
	uint32_t slot;
	Interest *interest;
	Watch *watches;
	uint32_t count;
	int64_t seen;
	int64_t first; /* the first change after `seen` that concerns one of its watches; 0: none */
	bool is_exact; /* it must be told of no other change */
} Watcher;

typedef struct World
{
	Shm *shm;
	Interests *interests;
	int64_t revision;
	uint64_t seed;
	size_t longest; /* key */
	Watcher watchers[BACKENDS];
} World;

static void
begin_watcher(World *world, Watcher *watcher, uint32_t watches)
{
	*watcher = (Watcher){.watches = calloc(watches, sizeof(Watch))};
	assert_non_null(watcher->watches);
	assert_true(slot_allocate(world->shm, &watcher->slot));
	assert_int_equal(interest_create(world->shm, watcher->slot, &watcher->interest), RUSD_OK);
}

static void
end_watcher(Watcher *watcher)
{
	interest_destroy(watcher->interest);
	free(watcher->watches);
}

static World *
begin_world(uint32_t watches)
{
	World *world = calloc(1, sizeof(*world));

	assert_non_null(world);
	world->shm = fixture_shm(BACKENDS, false);
	world->revision = 1;
	world->seed = 7;
	assert_int_equal(interests_create(world->shm, &world->interests), RUSD_OK);
	for (int i = 0; i < BACKENDS; i++)
		begin_watcher(world, &world->watchers[i], watches);
	return world;
}

static void
end_world(World *world)
{
	for (int i = 0; i < BACKENDS; i++)
		end_watcher(&world->watchers[i]);
	interests_destroy(world->interests);
	shm_destroy(world->shm);
	free(world);
}

static uint32_t
draw(World *world, uint32_t below)
{
	return (uint32_t) (fixture_random(&world->seed) >> 33) % below;
}

/*
 * Uses only a few different bytes, so that keys often meet.  The lowest and the highest byte are
 * among them.
 */
static size_t
draw_key(World *world, uint8_t *key)
{
	static const uint8_t letters[] = {0x00, 'a', 'b', 0xff};
	size_t common = draw(world, 2) == 0 ? 0 : world->longest - 5;
	size_t length = common + 1 + draw(world, 5);

	memset(key, draw(world, 8) == 0 ? 0xff : 'k', common);
	for (size_t i = common; i < length; i++)
		key[i] = letters[draw(world, lengthof(letters))];
	return length;
}

static Bytes
key_of(const Watch *watch)
{
	return (Bytes){watch->key, watch->key_length};
}

static Bytes
end_of(const Watch *watch)
{
	return (Bytes){watch->end, watch->end_length};
}

static int
compare(Bytes a, Bytes b)
{
	int order = memcmp(a.data, b.data, Min(a.length, b.length));

	return order != 0 ? order : (a.length > b.length) - (a.length < b.length);
}

/* KV-20 to KV-23 */
static bool
watch_has(const Watch *watch, Bytes key)
{
	if (watch->end_length == 0)
		return compare(key, key_of(watch)) == 0;
	if (watch->end_length == 1 && watch->end[0] == 0)
		return compare(key, key_of(watch)) >= 0;
	return compare(key, key_of(watch)) >= 0 && compare(key, end_of(watch)) < 0;
}

static void
add_watch(World *world, Watcher *watcher)
{
	Watch *watch = &watcher->watches[watcher->count++];

	watch->key_length = draw_key(world, watch->key);
	watch->end_length = 0;
	if (draw(world, 3) == 0)
		watch->end_length = draw_key(world, watch->end);
	else if (draw(world, 8) == 0)
	{
		watch->end_length = 1;
		watch->end[0] = 0;
	}
	assert_int_equal(interest_add(watcher->interest, key_of(watch), end_of(watch), &watch->ticket),
					 RUSD_OK);
}

static void
remove_watch(World *world, Watcher *watcher)
{
	Watch *watch = &watcher->watches[draw(world, watcher->count)];

	interest_remove(watcher->interest, key_of(watch), end_of(watch));
	*watch = watcher->watches[--watcher->count];
}

static void
change(World *world)
{
	uint8_t bytes[KEY_MAX];
	Bytes key = {bytes, draw_key(world, bytes)};

	world->revision++;
	interests_match(world->interests, key, world->revision);
	for (int i = 0; i < BACKENDS; i++)
	{
		Watcher *watcher = &world->watchers[i];
		bool concerned = false;

		for (uint32_t w = 0; w < watcher->count; w++)
			concerned |= interest_is_heard(watcher->interest, watcher->watches[w].ticket) &&
						 watch_has(&watcher->watches[w], key);
		if (concerned && watcher->first == 0)
			watcher->first = world->revision;
	}
}

static void
publish(World *world)
{
	RootState root = {.revision = world->revision};

	interests_note(world->interests);
	shm_root_write(world->shm, &root);
	interests_wake(world->interests);
}

static bool
is_woken(const World *world, const Watcher *watcher)
{
	return atomic_load(&world->shm->latches[watcher->slot].word) != 0;
}

/* Reads all that there is, if there is anything. */
static void
read_changes(World *world, Watcher *watcher)
{
	int64_t unread = interest_unread(watcher->interest, watcher->seen);

	if (watcher->first != 0)
	{
		assert_true(is_woken(world, watcher));
		assert_in_range(unread, watcher->seen + 1, watcher->first);
		assert_true(interests_oldest_unread(world->interests) <= watcher->first);
	}
	if (watcher->is_exact)
		assert_int_equal(unread, watcher->first);
	latch_reset(&world->shm->latches[watcher->slot]);
	watcher->seen = world->revision;
	watcher->first = 0;
	interest_tell(watcher->interest, watcher->seen);
	assert_int_equal(interest_unread(watcher->interest, watcher->seen), 0);
	assert_false(is_woken(world, watcher));
}

/* Lets the backend show its ranges, and the applier take them. */
static void
show_and_take(World *world, Watcher *watcher)
{
	const _Atomic uint64_t *taken = &world->shm->interest_lines[watcher->slot].taken;
	uint64_t before = atomic_load(taken);

	interest_show(watcher->interest);
	(void) interests_take(world->interests, draw(world, 4) == 0);
	if (atomic_load(taken) != before)
		assert_true(is_woken(world, watcher));
	latch_reset(&world->shm->latches[watcher->slot]);
}

/*
 * Adds and removes watches.  The backend may still be woken for a removed one, or for one that is
 * just being shown.
 */
static void
change_watches(World *world, Watcher *watcher, uint32_t watches)
{
	for (uint32_t i = draw(world, 1 + watches / 8); i > 0; i--)
		if (draw(world, 5) < 3 && watcher->count < watches)
			add_watch(world, watcher);
		else if (watcher->count > 0)
			remove_watch(world, watcher);
	watcher->is_exact = false;
	if (draw(world, 2) == 0)
		return;
	show_and_take(world, watcher);
	if (draw(world, 2) == 0)
		return;
	/* The first turn may have taken only an older state of the ranges. */
	show_and_take(world, watcher);
	for (uint32_t w = 0; w < watcher->count; w++)
		assert_true(interest_is_heard(watcher->interest, watcher->watches[w].ticket));
	/* If no bound is cut, the backend is woken only for keys that it watches. */
	watcher->is_exact = world->longest < INTEREST_KEY_BYTES && watches <= INTEREST_RANGES;
}

static void
run_model(size_t longest, uint32_t watches, uint32_t steps)
{
	World *world = begin_world(watches);

	world->longest = longest;
	for (uint32_t step = 0; step < steps; step++)
	{
		Watcher *watcher = &world->watchers[draw(world, BACKENDS)];

		read_changes(world, watcher);
		change_watches(world, watcher, watches);
		for (uint32_t batch = draw(world, 4); batch > 0; batch--)
		{
			for (uint32_t i = draw(world, 4); i > 0; i--)
				change(world);
			publish(world);
		}
	}
	end_world(world);
}

static void
short_keys_are_told_exactly(void **state)
{
	(void) state;
	run_model(20, 40, STEPS);
}

static void
long_keys_are_never_missed(void **state)
{
	(void) state;
	run_model(62, 40, STEPS);
	run_model(63, 40, STEPS);
	run_model(64, 40, STEPS);
	run_model(85, 40, STEPS);
}

static void
more_ranges_than_places_are_joined(void **state)
{
	(void) state;
	run_model(20, 3000, STEPS / 40);
	run_model(85, 3000, STEPS / 40);
}

/* ---- one thing at a time ---- */

static uint64_t
add(Watcher *watcher, const char *key, const char *end)
{
	uint64_t ticket;

	assert_int_equal(interest_add(watcher->interest, (Bytes){(const uint8_t *) key, strlen(key)},
								  (Bytes){(const uint8_t *) end, strlen(end)}, &ticket),
					 RUSD_OK);
	return ticket;
}

static void
put(World *world, const char *key)
{
	interests_match(world->interests, (Bytes){(const uint8_t *) key, strlen(key)},
					++world->revision);
	publish(world);
}

static bool
was_woken(World *world, const Watcher *watcher)
{
	bool woken = is_woken(world, watcher);

	latch_reset(&world->shm->latches[watcher->slot]);
	return woken;
}

#define PIDS (LATCH_BATCH_PIDS + 10)

/* Signals are counted and not sent.  If `world` is set, all its latches must be set before. */
static struct
{
	const World *world;
	int to[PIDS];
} signals;

extern int __wrap_kill(pid_t pid, int number);

int
__wrap_kill(pid_t pid, int number)
{
	assert_int_equal(number, SIGURG);
	assert_in_range(pid, 2, PIDS - 1);
	signals.to[pid]++;
	for (int i = 0; i < BACKENDS && signals.world != NULL; i++)
		assert_true(is_woken(signals.world, &signals.world->watchers[i]));
	return 0;
}

static void
pooled_backend_gets_one_signal_per_batch(void **state)
{
	World *world = begin_world(0);

	(void) state;
	for (int i = 0; i < BACKENDS; i++)
	{
		Watcher *watcher = &world->watchers[i];

		(void) add(watcher, "key", "");
		show_and_take(world, watcher);
		atomic_store(&world->shm->latches[watcher->slot].pid, 2 + i % 2);
		atomic_store(&world->shm->latches[watcher->slot].sleeping, LATCH_SLEEPS_POOLED);
	}
	signals = (typeof(signals)){.world = world};
	put(world, "key");
	signals.world = NULL;
	assert_int_equal(signals.to[2], 1);
	assert_int_equal(signals.to[3], 1);
	end_world(world);
}

static void
batch_survives_invalid_and_excess_pids(void **state)
{
	LatchBatch batch = {0};

	(void) state;
	memset(&signals, 0, sizeof(signals));
	for (int pid = -2; pid < PIDS; pid++)
		latch_batch_set(&batch, &(Latch){.sleeping = LATCH_SLEEPS_POOLED, .pid = pid});
	latch_batch_wake(&batch);
	for (int pid = 2; pid < PIDS; pid++)
		assert_int_equal(signals.to[pid], 1);
}

static void
equal_watches_cost_the_applier_nothing(void **state)
{
	World *world = begin_world(0);
	Watcher *watcher = &world->watchers[0];
	uint64_t ticket = add(watcher, "/registry/pods/", "/registry/pods0");

	(void) state;
	assert_false(interest_is_heard(watcher->interest, ticket));
	interest_show(watcher->interest);
	assert_true(interests_take(world->interests, false));
	assert_true(interest_is_heard(watcher->interest, ticket));
	for (int i = 0; i < 5000; i++)
		assert_true(interest_is_heard(watcher->interest,
									  add(watcher, "/registry/pods/", "/registry/pods0")));
	for (int i = 0; i < 5000; i++)
		interest_remove(watcher->interest, (Bytes){(const uint8_t *) "/registry/pods/", 15},
						(Bytes){(const uint8_t *) "/registry/pods0", 15});
	interest_show(watcher->interest);
	assert_false(interests_take(world->interests, true));
	put(world, "/registry/pods/default/a");
	assert_true(was_woken(world, watcher));
	end_world(world);
}

static void
a_lost_mark_is_found_among_many_slots(void **state)
{
	World world = {.shm = fixture_shm(SWEEP_SLOTS + 1, false)};
	Watcher *watcher = &world.watchers[0];
	uint32_t slot, word = 0;
	uint64_t ticket, bits;

	(void) state;
	assert_int_equal(interests_create(world.shm, &world.interests), RUSD_OK);
	for (uint32_t i = 0; i < SWEEP_SLOTS; i++)
		assert_true(slot_allocate(world.shm, &slot));
	begin_watcher(&world, watcher, 1);
	ticket = add(watcher, "a", "b");
	interest_show(watcher->interest);
	assert_true(marks_take(world.shm->interest_marks, &word, &bits));
	assert_false(interests_take(world.interests, true));
	assert_true(interests_take(world.interests, true));
	assert_true(interest_is_heard(watcher->interest, ticket));
	end_watcher(watcher);
	interests_destroy(world.interests);
	shm_destroy(world.shm);
}

/* Returns how many of the ranges that the backend shows contain the key. */
static uint32_t
shown_with(World *world, Watcher *watcher, const char *key)
{
	BackendArea *area = world->shm->areas[watcher->slot];
	InterestBound bound;
	uint32_t count = 0;

	show_and_take(world, watcher);
	bound_of_key((Bytes){(const uint8_t *) key, strlen(key)}, INTEREST_KEY_BYTES, &bound);
	for (uint32_t place = 0; place < INTEREST_RANGES; place++)
		count += bound_compare(&area_interest_range(area, place)->begin, &bound) <= 0 &&
				 bound_compare(&bound, &area_interest_range(area, place)->end) < 0;
	return count;
}

/* The applier visits each of them for each change.  Keys below a prefix have little in common, and stay as they are. */
static void
few_ranges_overlap(void **state)
{
	World *world = begin_world(0);
	Watcher *nested = &world->watchers[0], *staggered = &world->watchers[1],
			*usual = &world->watchers[2];

	(void) state;
	(void) add(usual, "a", "b");
	for (int i = 0; i < 900; i++)
	{
		char key[16], end[16];

		snprintf(key, sizeof(key), "a%03d", 899 - i);
		snprintf(end, sizeof(end), "z%03d", i);
		(void) add(nested, key, end);
		(void) add(usual, key, "");
		snprintf(key, sizeof(key), "a%03d", i);
		(void) add(staggered, key, end);
		assert_in_range(shown_with(world, nested, "m"), 1, 16);
		assert_in_range(shown_with(world, staggered, "m"), 1, 16);
	}
	assert_int_equal(shown_with(world, usual, "a123"), 2);
	assert_int_equal(shown_with(world, usual, "a1234"), 1);
	end_world(world);
}

static void
who_has_not_read_is_not_woken_again(void **state)
{
	World *world = begin_world(0);
	Watcher *watcher = &world->watchers[0];

	(void) state;
	(void) add(watcher, "a", "");
	show_and_take(world, watcher);
	put(world, "a");
	assert_true(was_woken(world, watcher));
	put(world, "b");
	put(world, "a");
	put(world, "a");
	assert_false(was_woken(world, watcher));
	assert_int_equal(interest_unread(watcher->interest, 1), 2);
	assert_int_equal(interests_oldest_unread(world->interests), 2);
	/* It has read a part before the other changes came.  It reads on from there. */
	interest_tell(watcher->interest, 2);
	assert_true(was_woken(world, watcher));
	assert_int_equal(interests_oldest_unread(world->interests), 3);
	interest_tell(watcher->interest, 5);
	assert_false(was_woken(world, watcher));
	assert_int_equal(interests_oldest_unread(world->interests), INT64_MAX);
	put(world, "b");
	assert_false(was_woken(world, watcher));
	put(world, "a");
	assert_true(was_woken(world, watcher));
	assert_int_equal(interest_unread(watcher->interest, 5), 7);
	end_world(world);
}

/* A watch that begins in the past has much to send, before any new change concerns it. */
static void
what_is_unsent_holds_compactions_whoever_noted_it(void **state)
{
	World *world = begin_world(0);
	Watcher *watcher = &world->watchers[0];

	(void) state;
	(void) add(watcher, "a", "");
	show_and_take(world, watcher);
	assert_int_equal(interests_oldest_unread(world->interests), INT64_MAX);
	interest_tell_unsent(watcher->interest, 5);
	interest_tell(watcher->interest, 100);
	assert_int_equal(interests_oldest_unread(world->interests), 5);
	interest_tell_unsent(watcher->interest, INT64_MAX);
	assert_int_equal(interests_oldest_unread(world->interests), INT64_MAX);
	end_world(world);
}

static void
an_installed_state_is_a_change_for_all_who_watch(void **state)
{
	World *world = begin_world(0);
	Watcher *watcher = &world->watchers[0];

	(void) state;
	(void) add(watcher, "a", "");
	show_and_take(world, watcher);
	world->revision = 1000000;
	publish(world); /* quiet all that time */
	world->revision = 2000000;
	interests_match_all(world->interests, world->revision);
	publish(world);
	assert_true(was_woken(world, watcher));
	assert_false(was_woken(world, &world->watchers[1]));
	assert_int_equal(interest_unread(watcher->interest, 1), 1000001);
	assert_int_equal(interest_unread(watcher->interest, 1500000), 1500001);
	interest_tell(watcher->interest, world->revision);
	interests_match_all(world->interests, world->revision);
	publish(world); /* no key has changed */
	assert_false(was_woken(world, watcher));
	end_world(world);
}

static void
forget(void *arg, uint32_t slot)
{
	interests_forget_slot(((World *) arg)->interests, slot);
}

static void
a_slot_begins_with_nothing(void **state)
{
	World *world = begin_world(0);
	Watcher *watcher = &world->watchers[2];
	uint32_t slot = watcher->slot;
	uint32_t seen_by_raft = 0, seen_by_applier = 0;

	(void) state;
	(void) add(watcher, "a", "b");
	show_and_take(world, watcher);
	put(world, "a");
	(void) add(watcher, "c", "");
	/* The backend is killed before the applier has taken its ranges. */
	interest_show(watcher->interest);
	slot_mark_dead(world->shm, slot);
	assert_false(interests_take(world->interests, true));
	slot_acknowledge_dead(world->shm, world->shm->raft_acks, &seen_by_raft, NULL, NULL);
	slot_acknowledge_dead(world->shm, world->shm->applier_acks, &seen_by_applier, forget, world);
	assert_int_equal(interests_oldest_unread(world->interests), INT64_MAX);
	assert_int_equal(slot_free_dead(world->shm), 1);
	end_watcher(watcher);
	begin_watcher(world, watcher, 0);
	assert_int_equal(watcher->slot, slot);
	latch_reset(&world->shm->latches[slot]);

	assert_false(interest_is_heard(watcher->interest, add(watcher, "x", "")));
	show_and_take(world, watcher);
	put(world, "a");
	put(world, "c");
	assert_false(was_woken(world, watcher));
	assert_int_equal(interest_unread(watcher->interest, 0), 0);
	put(world, "x");
	assert_true(was_woken(world, watcher));
	end_world(world);
}

/* ---- a backend that writes anything ---- */

static void
write_nonsense(World *world, uint32_t slot)
{
	BackendArea *area = world->shm->areas[slot];
	static const int64_t revisions[] = {INT64_MIN, -1, 0, 1, INT64_MAX - 1, INT64_MAX};

	for (uint32_t i = 0; i < INTEREST_WORDS; i++)
		area->interest.changed[i] = draw(world, 4) == 0 ? UINT64_MAX : fixture_random(&world->seed);
	for (uint32_t i = 0; i < 200; i++)
	{
		InterestRange *range = area_interest_range(area, draw(world, INTEREST_RANGES));

		memset(range, (int) draw(world, 3) - 1, sizeof(*range));
		for (uint32_t n = draw(world, 4); n > 0; n--)
			((uint8_t *) range)[draw(world, sizeof(*range))] = (uint8_t) draw(world, 256);
	}
	atomic_store(&area->interest.generation, draw(world, 5));
	atomic_store(&area->interest.seen, revisions[draw(world, lengthof(revisions))]);
	/* Marks slots that do not exist, too. */
	for (uint32_t i = 0; i < MARK_WORDS; i++)
		atomic_store(&world->shm->interest_marks->words[i], fixture_random(&world->seed));
	for (uint32_t i = 0; i < lengthof(world->shm->interest_marks->some); i++)
		atomic_store(&world->shm->interest_marks->some[i], fixture_random(&world->seed));
}

static void
nonsense_harms_nobody_else(void **state)
{
	World *world = begin_world(40);
	Watcher *hostile = &world->watchers[0];

	(void) state;
	world->longest = 20;
	for (uint32_t step = 0; step < STEPS; step++)
	{
		Watcher *watcher = &world->watchers[1 + draw(world, BACKENDS - 1)];

		read_changes(world, watcher);
		change_watches(world, watcher, 40);
		write_nonsense(world, hostile->slot);
		(void) interests_take(world->interests, false);
		change(world);
		publish(world);
		(void) interests_oldest_unread(world->interests);
		if (draw(world, 50) == 0)
			interests_forget_slot(world->interests, hostile->slot);
	}
	end_world(world);
}

/* One backend shows new ranges in each turn, more than the applier takes in one. */
static void
who_shows_much_does_not_hold_up_others(void **state)
{
	World *world = begin_world(0);
	uint32_t busy = world->watchers[0].slot;
	Watcher *other = &world->watchers[1];
	InterestHead *head = &world->shm->areas[busy]->interest;
	uint64_t ticket = add(other, "a", "");

	(void) state;
	assert_true(busy < other->slot);
	interest_show(other->interest);
	for (uint64_t generation = 1; generation <= 3; generation++)
	{
		memset(head->changed, 0xff, sizeof(head->changed));
		atomic_store(&head->generation, generation);
		marks_set(world->shm->interest_marks, busy);
		assert_true(interests_take(world->interests, false));
	}
	assert_true(interest_is_heard(other->interest, ticket));
	assert_int_equal(atomic_load(&world->shm->interest_lines[busy].taken), 3);
	end_world(world);
}

/* ---- between threads ---- */

#define KEYS 16
#define ALWAYS 0 /* a key that all watch all the time */
#define ROUNDS (UNDER_TSAN ? 1000 : 10000)
#define CHANGES_A_ROUND 12
#define FOREVER (-1)
#define LAST ((int64_t) lengthof(changed_key) - 1)

static _Atomic uint8_t changed_key[ROUNDS * CHANGES_A_ROUND + 2]; /* by revision */
static _Atomic bool failed;

typedef struct Seen
{
	bool active;
	int64_t since;  /* its changes above this revision count */
	uint32_t count; /* how many of them were found */
} Seen;

typedef struct Reader
{
	World *world;
	Watcher *watcher;
	uint64_t seed;
	Seen keys[KEYS];
	uint32_t pending; /* the key of a watch that the applier does not know yet; KEYS: none */
	uint64_t ticket;
} Reader;

static Bytes
key_bytes(uint32_t key)
{
	static const uint8_t bytes[] = "abcdefghijklmnop";

	return (Bytes){bytes + key, 1};
}

/* Checks that all changes of this key were found since its watch began. */
static void
check_key(Reader *reader, uint32_t key)
{
	uint32_t count = 0;

	for (int64_t r = reader->keys[key].since + 1; r <= reader->watcher->seen; r++)
		count += atomic_load_explicit(&changed_key[r], memory_order_relaxed) == key;
	if (count != reader->keys[key].count)
		atomic_store(&failed, true);
}

static void
read_to(Reader *reader, int64_t revision)
{
	int64_t r = interest_unread(reader->watcher->interest, reader->watcher->seen);

	for (; r != 0 && r <= revision; r++)
	{
		Seen *seen = &reader->keys[atomic_load_explicit(&changed_key[r], memory_order_relaxed)];

		seen->count += seen->active && r > seen->since;
	}
	reader->watcher->seen = revision;
}

/* One watch at a time comes or goes. */
static void
change_one_watch(Reader *reader)
{
	uint32_t key = 1 + (uint32_t) (fixture_random(&reader->seed) >> 33) % (KEYS - 1);

	if (reader->pending != KEYS)
		return;
	if (!reader->keys[key].active)
	{
		reader->pending = key;
		if (interest_add(reader->watcher->interest, key_bytes(key), (Bytes){0}, &reader->ticket) !=
			RUSD_OK)
			abort();
		return;
	}
	check_key(reader, key);
	reader->keys[key].active = false;
	interest_remove(reader->watcher->interest, key_bytes(key), (Bytes){0});
}

static void *
read_and_sleep(void *arg)
{
	Reader *reader = arg;
	Watcher *watcher = reader->watcher;
	Latch *latch = &reader->world->shm->latches[watcher->slot];
	RootState root;

	for (;;)
	{
		bool heard;

		latch_reset(latch);
		heard = reader->pending != KEYS && interest_is_heard(watcher->interest, reader->ticket);
		shm_root_read(reader->world->shm, &root);
		read_to(reader, root.revision);
		if (heard)
		{
			reader->keys[reader->pending] = (Seen){.active = true, .since = root.revision};
			reader->pending = KEYS;
		}
		change_one_watch(reader);
		interest_show(watcher->interest);
		interest_tell(watcher->interest, watcher->seen);
		if (watcher->seen == LAST || atomic_load(&failed))
			break;
		(void) latch_wait(latch, FOREVER, WAIT_EVENT_NONE); /* a lost wake: the test does not end */
	}
	for (uint32_t key = 0; key < KEYS; key++)
		if (reader->keys[key].active)
			check_key(reader, key);
	return NULL;
}

/*
 * A round ends with a change that concerns all readers.  The next one begins when all have read it.
 * So most of them sleep then.
 */
static void
change_in_rounds(World *world)
{
	for (int round = 0; round < ROUNDS && !atomic_load(&failed); round++)
	{
		for (int i = 1; i <= CHANGES_A_ROUND; i++)
		{
			uint32_t key = i == CHANGES_A_ROUND ? ALWAYS : 1 + draw(world, KEYS - 1);

			world->revision++;
			atomic_store_explicit(&changed_key[world->revision], (uint8_t) key,
								  memory_order_relaxed);
			interests_match(world->interests, key_bytes(key), world->revision);
			if (i == CHANGES_A_ROUND || draw(world, 3) == 0)
			{
				publish(world);
				(void) interests_take(world->interests, false);
			}
		}
		while (interests_oldest_unread(world->interests) != INT64_MAX && !atomic_load(&failed))
			if (!interests_take(world->interests, false))
				sched_yield();
	}
}

static void
sleepers_miss_no_change(void **state)
{
	World *world = begin_world(0);
	Reader readers[BACKENDS];
	pthread_t threads[BACKENDS];

	(void) state;
	for (uint32_t i = 0; i < BACKENDS; i++)
	{
		uint64_t ticket;

		readers[i] = (Reader){.world = world, .watcher = &world->watchers[i], .seed = i + 1};
		readers[i].pending = KEYS;
		readers[i].watcher->seen = world->revision;
		readers[i].keys[ALWAYS] = (Seen){.active = true, .since = world->revision};
		assert_int_equal(
			interest_add(readers[i].watcher->interest, key_bytes(ALWAYS), (Bytes){0}, &ticket),
			RUSD_OK);
		show_and_take(world, readers[i].watcher);
	}
	publish(world);
	for (uint32_t i = 0; i < BACKENDS; i++)
		assert_int_equal(pthread_create(&threads[i], NULL, read_and_sleep, &readers[i]), 0);
	change_in_rounds(world);
	for (uint32_t i = 0; i < BACKENDS; i++)
	{
		if (atomic_load(&failed))
			latch_set(&world->shm->latches[readers[i].watcher->slot]);
		pthread_join(threads[i], NULL);
	}
	assert_false(atomic_load(&failed));
	end_world(world);
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(short_keys_are_told_exactly),
		cmocka_unit_test(long_keys_are_never_missed),
		cmocka_unit_test(more_ranges_than_places_are_joined),
		cmocka_unit_test(equal_watches_cost_the_applier_nothing),
		cmocka_unit_test(a_lost_mark_is_found_among_many_slots),
		cmocka_unit_test(pooled_backend_gets_one_signal_per_batch),
		cmocka_unit_test(batch_survives_invalid_and_excess_pids),
		cmocka_unit_test(few_ranges_overlap),
		cmocka_unit_test(who_has_not_read_is_not_woken_again),
		cmocka_unit_test(what_is_unsent_holds_compactions_whoever_noted_it),
		cmocka_unit_test(an_installed_state_is_a_change_for_all_who_watch),
		cmocka_unit_test(a_slot_begins_with_nothing),
		cmocka_unit_test(nonsense_harms_nobody_else),
		cmocka_unit_test(who_shows_much_does_not_hold_up_others),
		cmocka_unit_test(sleepers_miss_no_change),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
