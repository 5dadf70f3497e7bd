/*
 * bench_interest.c
 *	  What watches cost the applier: a changed key compared with the ranges of all backends, and a table taken.
 *
 * usage: bench_interest
 *
 * test/bench/bench_interest.c
 */
#include "rusd.h"

#include <time.h>

#include "base/ipc/interest.h"
#include "base/ipc/latch.h"
#include "base/ipc/root.h"
#include "base/ipc/slot.h"

#define CHANGES 2000000
#define BATCH 512
#define CHANGED_KEYS 65536
#define WATCHERS 1000

static double
now_us(void)
{
	struct timespec now;

	clock_gettime(CLOCK_PROCESS_CPUTIME_ID, &now);
	return (double) now.tv_sec * 1e6 + (double) now.tv_nsec / 1e3;
}

static Bytes
object_key(char *buffer, size_t size, uint32_t number)
{
	int length =
		snprintf(buffer, size, "/registry/pods/namespace-%03u/name-%06u", number % 100, number);

	return (Bytes){(const uint8_t *) buffer, (size_t) length};
}

typedef struct World
{
	Shm *shm;
	Interests *interests;
	int64_t revision;
} World;

static void
begin(World *world)
{
	ShmLayout layout = {.slot_count = PROC_ESSENTIAL_COUNT + WATCHERS,
						.wal_buffer_bytes = 1 << 20,
						.wal_segment_bytes = 1 << 22,
						.frame_count = 16};

	Check(shm_create(&layout, false, &world->shm) == RUSD_OK);
	Check(interests_create(world->shm, &world->interests) == RUSD_OK);
	world->revision = 1;
}

static void
end(World *world)
{
	interests_destroy(world->interests);
	shm_destroy(world->shm);
}

static Interest *
new_backend(World *world)
{
	Interest *interest;
	uint32_t slot;

	Check(slot_allocate(world->shm, &slot) &&
		  interest_create(world->shm, slot, &interest) == RUSD_OK);
	return interest;
}

static double
take(World *world, Interest *interest)
{
	double began;

	interest_show(interest);
	began = now_us();
	while (interests_take(world->interests, false))
		;
	return now_us() - began;
}

/* Changes of keys that are spread over so many; returns what one costs, publications and wakes included. */
static double
change(World *world, uint32_t different)
{
	static char keys[CHANGED_KEYS][64];
	static Bytes bytes[CHANGED_KEYS];
	RootState root = {0};
	double began;

	for (uint32_t i = 0; i < CHANGED_KEYS; i++)
		bytes[i] = object_key(keys[i], sizeof(keys[i]), i * 7919 % different);
	began = now_us();
	for (uint32_t n = 1; n <= CHANGES; n++)
	{
		interests_match(world->interests, bytes[n % CHANGED_KEYS], ++world->revision);
		if (n % BATCH != 0)
			continue;
		interests_note(world->interests);
		root.revision = world->revision;
		shm_root_write(world->shm, &root);
		interests_wake(world->interests);
	}
	return (now_us() - began) * 1000 / CHANGES;
}

/* As many watches of one key each, over as few backends as can hold them. */
static void
many_ranges(uint32_t ranges)
{
	World world;
	Interest *interest = NULL;
	Interest *all[WATCHERS];
	uint32_t backends = 0;
	double taken = 0;
	uint64_t ticket;
	char key[64];

	begin(&world);
	for (uint32_t i = 0; i < ranges; i++)
	{
		if (i % INTEREST_RANGES == 0)
			interest = all[backends++] = new_backend(&world);
		Check(interest_add(interest, object_key(key, sizeof(key), i), (Bytes){0}, &ticket) ==
			  RUSD_OK);
		if (i % INTEREST_RANGES == INTEREST_RANGES - 1 || i == ranges - 1)
			taken += take(&world, interest);
	}
	(void) printf("%6u ranges: %.1f ns a change; taken in %.2f us each\n", ranges,
				  change(&world, Max(2 * ranges, 1000)), ranges == 0 ? 0 : taken / ranges);
	for (uint32_t i = 0; i < backends; i++)
		interest_destroy(all[i]);
	end(&world);
}

/* All watch all pods, and none of them sleeps or reads. */
static void
many_watchers(void)
{
	World world;
	Interest *all[WATCHERS];
	uint64_t ticket;

	begin(&world);
	for (uint32_t i = 0; i < WATCHERS; i++)
	{
		all[i] = new_backend(&world);
		Check(interest_add(all[i], (Bytes){(const uint8_t *) "/registry/pods/", 15},
						   (Bytes){(const uint8_t *) "/registry/pods0", 15}, &ticket) == RUSD_OK);
		(void) take(&world, all[i]);
	}
	(void) printf("%6u backends that watch them all: %.1f ns a change, in batches of %u\n",
				  WATCHERS, change(&world, 100000), BATCH);
	for (uint32_t i = 0; i < WATCHERS; i++)
		interest_destroy(all[i]);
	end(&world);
}

int
main(void)
{
	many_ranges(0);
	many_ranges(100);
	many_ranges(10000);
	many_ranges(100000);
	many_watchers();
	return 0;
}
