/*
 * test_shmem.c
 *	  The segment: layout, what a backend can still write after shm_restrict, and the life of slots.
 *
 * test/unit/base/test_shmem.c
 */
#include "rusd.h"

#include <fcntl.h>
#include <sys/mman.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/ipc/area.h"
#include "base/ipc/budgets.h"
#include "base/ipc/control.h"
#include "base/ipc/cputhrottle.h"
#include "base/ipc/inject.h"
#include "base/ipc/latch.h"
#include "base/ipc/leases.h"
#include "base/ipc/link.h"
#include "base/ipc/logtimes.h"
#include "base/ipc/marks.h"
#include "base/ipc/peerkey.h"
#include "base/ipc/positions.h"
#include "base/ipc/reachability.h"
#include "base/ipc/repairs.h"
#include "base/ipc/requests.h"
#include "base/ipc/ring.h"
#include "base/ipc/root.h"
#include "base/ipc/slot.h"
#include "base/ipc/sweep.h"
#include "base/ipc/timeline.h"
#include "base/ipc/tokens.h"
#include "storage/pagecache/checkpoint.h"
#include "storage/pagecache/page.h"
#include "storage/store/store.h"
#include "storage/wal/recovery.h"

#include "../fixtures/cmocka_all.h"
#include "../fixtures/ipc_fixture.h"

StaticAssert(sizeof(NodeRecovered) <= SHM_RECOVERED_BYTES, "region recovered");
StaticAssert(sizeof(HashKept) <= SHM_HASHES_BYTES, "region hashes_kept");
StaticAssert(sizeof(CheckpointRoot) <= SHM_CHECKPOINT_ROOT_BYTES, "region checkpoint_root");
StaticAssert(sizeof(PageMeta) == SHM_PAGE_META_BYTES, "region page_meta");
StaticAssert(PAGE_BYTES == SHM_FRAME_BYTES, "region frames");

#define SLOT 7 /* a backend in the middle */
#define BACKENDS 6

/* ---- what each region is for a backend, by the list, and where it is ---- */
typedef enum Rights
{
	RIGHTS_READ,
	RIGHTS_WRITE,
	RIGHTS_OWN
} Rights;

typedef struct Region
{
	const char *name;
	Rights rights;
	uint8_t *begin;
	uint64_t bytes;
} Region;

static int
regions_of(Shm *shm, Region *regions)
{
	const ShmLayout *layout = &shm->layout;
	uint64_t slots = layout->slot_count;
	int count = 0;

#define RUSD_REGION(field, type, backends, owner, size, what)                                      \
	regions[count++] =                                                                             \
		(Region){#field, RIGHTS_##backends, (uint8_t *) (uintptr_t) shm->field, (size)};
#include "base/ipc/shmemlist.h"
#undef RUSD_REGION
	return count;
}

static void
layout_is_whole_pages_without_overlap(void **state)
{
	Shm *shm = fixture_shm(BACKENDS, false);
	Region regions[64];
	int count = regions_of(shm, regions);
	uint64_t page = (uint64_t) sysconf(_SC_PAGESIZE);
	bool writable_seen = false;

	(void) state;
	assert_true(shm_bytes(&shm->layout) == shm->total_bytes);
	for (int i = 0; i < count; i++)
	{
		assert_true((uintptr_t) regions[i].begin % page == 0);
		if (i > 0)
			assert_true(regions[i].begin >= regions[i - 1].begin + regions[i - 1].bytes);
		/* [ipc-6]: behind what backends may write, nothing that they may not. */
		writable_seen |= regions[i].rights >= RIGHTS_WRITE;
		assert_true(!writable_seen || regions[i].rights >= RIGHTS_WRITE);
		assert_int_equal(regions[i].begin[0], 0);
		assert_int_equal(regions[i].begin[regions[i].bytes - 1], 0);
	}
	assert_true(regions[count - 1].begin + regions[count - 1].bytes <=
				shm->base + shm->total_bytes);
	for (uint32_t slot = 1; slot < shm->layout.slot_count; slot++)
		assert_true((uint8_t *) shm->areas[slot] - (uint8_t *) shm->areas[slot - 1] >=
					(ptrdiff_t) sizeof(BackendArea));
	shm_destroy(shm);
}

static void
wal_buffers_appear_twice(void **state)
{
	Shm *shm = fixture_shm(1, false);
	uint64_t bytes = shm->layout.wal_buffer_bytes;

	(void) state;
	shm->wal_buffers[5] = 17;
	shm->wal_buffers[2 * bytes - 1] = 18;
	assert_int_equal(shm->wal_buffers[bytes + 5], 17);
	assert_int_equal(shm->wal_buffers[bytes - 1], 18);
	/* A run over the end is one piece. */
	memset(shm->wal_buffers + bytes - 100, 7, 200);
	assert_int_equal(shm->wal_buffers[99], 7);
	assert_int_equal(shm->wal_buffers[100], 0);
	assert_int_equal(atomic_load(&shm->control->change_count), 0);
	shm_destroy(shm);
}

static void
bad_layouts_are_refused(void **state)
{
	ShmLayout good = {.slot_count = 6,
					  .wal_buffer_bytes = 1 << 20,
					  .wal_segment_bytes = 1 << 20,
					  .frame_count = 16};
	ShmLayout layout;
	Shm *shm;

	(void) state;
	layout = good;
	layout.slot_count = PROC_ESSENTIAL_COUNT;
	assert_int_equal(shm_create(&layout, false, &shm), RUSD_INVALID);
	layout = good;
	layout.slot_count = MAX_SLOTS + 1;
	assert_int_equal(shm_create(&layout, false, &shm), RUSD_INVALID);
	layout = good;
	layout.wal_buffer_bytes = 3 << 20;
	assert_int_equal(shm_create(&layout, false, &shm), RUSD_INVALID);
	layout = good;
	layout.wal_buffer_bytes = 512;
	assert_int_equal(shm_create(&layout, false, &shm), RUSD_INVALID);
	layout = good;
	layout.wal_segment_bytes = (1 << 20) + 512;
	assert_int_equal(shm_create(&layout, false, &shm), RUSD_INVALID);
	layout = good;
	layout.frame_count = 0;
	assert_int_equal(shm_create(&layout, false, &shm), RUSD_INVALID);
}

static void
a_large_segment_costs_nothing_until_used(void **state)
{
	ShmLayout layout = {.slot_count = 1024 + PROC_ESSENTIAL_COUNT,
						.wal_buffer_bytes = 16 << 20,
						.wal_segment_bytes = 64 << 20,
						.frame_count = 4 << 20};
	Shm *shm;
	struct
	{
		uint64_t incarnation;
	} first;

	(void) state;
	assert_int_equal(shm_create(&layout, true, &shm), RUSD_OK);
	first.incarnation = shm->incarnation;
	shm_destroy(shm);
	assert_int_equal(shm_create(&layout, true, &shm), RUSD_OK);
	assert_true(shm->incarnation != 0 && shm->incarnation != first.incarnation);
	shm_destroy(shm);
}

/* ---- a backend ---- */

/* Counts this process's mappings of a memfd that have `flag` among their VmFlags. */
static int
count_mappings(const char *name, const char *flag)
{
	FILE *file = fopen("/proc/self/smaps", "r");
	char line[1024];
	bool has_name = false;
	int count = 0;

	assert_non_null(file);
	while (fgets(line, sizeof(line), file) != NULL)
	{
		has_name |= strstr(line, name) != NULL;
		if (strncmp(line, "VmFlags:", 8) != 0)
			continue;
		count += has_name && strstr(line, flag) != NULL;
		has_name = false;
	}
	(void) fclose(file);
	return count;
}

/* Run in a child: its exit status is the line of the first thing that is wrong, 0 if nothing is. */
#define MUST(condition)                                                                            \
	do                                                                                             \
	{                                                                                              \
		if (!(condition))                                                                          \
		{                                                                                          \
			fprintf(stderr, "# line %d: %s\n", __LINE__, #condition);                              \
			_exit(1);                                                                              \
		}                                                                                          \
	} while (0)

static void
in_child(void (*body)(Shm *shm, int memfd), Shm *shm)
{
	int memfd = shm->memfd;
	pid_t child = fork();
	int status;

	if (child == 0)
	{
		MUST(shm_restrict(shm, SLOT, 1) == RUSD_OK);
		body(shm, memfd);
		_exit(0);
	}
	assert_true(child > 0);
	assert_int_equal(waitpid(child, &status, 0), child);
	assert_int_equal(status, 0);
}

static void
child_tries_every_region(Shm *shm, int memfd)
{
	Region regions[64];
	int count = regions_of(shm, regions);

	(void) memfd;
	MUST(shm->wal_buffers == NULL);
	MUST(count_mappings("rusd-wal", "") == 0);
	for (int i = 0; i < count; i++)
	{
		Region *region = &regions[i];
		/* Each is one mapping: of a large one some hundred pages tell as much as all. */
		uint64_t step = AlignUp(region->bytes / 512 + 1, 4096);

		if (region->rights == RIGHTS_OWN)
			continue;
		for (uint64_t at = 0; at < region->bytes; at += step)
		{
			MUST(!read_faults(region->begin + at));
			MUST(write_faults(region->begin + at) == (region->rights == RIGHTS_READ));
		}
		MUST(write_faults(region->begin + region->bytes - 1) == (region->rights == RIGHTS_READ));
	}
	for (uint32_t slot = 0; slot < shm->layout.slot_count; slot++)
	{
		uint8_t *area = (uint8_t *) shm->areas[slot];

		MUST(!read_faults(area));
		MUST(write_faults(area) == (slot != SLOT));
		MUST(write_faults(area + sizeof(BackendArea) - 1) == (slot != SLOT));
	}
}

/* [ipc-1] */
static void
a_backend_writes_only_what_is_its_own(void **state)
{
	Shm *shm = fixture_shm(BACKENDS, true);

	(void) state;
	in_child(child_tries_every_region, shm);
	/* The postmaster and what it forks later still can. */
	assert_false(write_faults((volatile uint8_t *) shm->control));
	shm_destroy(shm);
}

/* A process with several connections can write their areas, and no others. */
static void
several_areas_may_be_ones_own(void **state)
{
	Shm *shm = fixture_shm(BACKENDS, true);
	pid_t child = fork();
	int status;

	(void) state;
	if (child == 0)
	{
		MUST(shm_restrict(shm, SLOT, 2) == RUSD_OK);
		for (uint32_t slot = 0; slot < shm->layout.slot_count; slot++)
		{
			uint8_t *area = (uint8_t *) shm->areas[slot];
			bool is_own = slot == SLOT || slot == SLOT + 1;

			MUST(write_faults(area) == !is_own);
			MUST(write_faults(area + sizeof(BackendArea) - 1) == !is_own);
		}
		_exit(0);
	}
	assert_true(child > 0);
	assert_int_equal(waitpid(child, &status, 0), child);
	assert_int_equal(status, 0);
	shm_destroy(shm);
}

static void
child_drops_page_tables(Shm *shm, int memfd)
{
	uint8_t *other = (uint8_t *) shm->areas[SLOT - 1], *frame = shm->frames + SHM_FRAME_BYTES;

	MUST(*frame == 7 && *other == 8);
	page_drop_tables(shm);
	MUST(*frame == 7 && *other == 8);
	child_tries_every_region(shm, memfd);
}

static void
dropping_page_tables_changes_no_right(void **state)
{
	Shm *shm = fixture_shm(BACKENDS, true);

	(void) state;
	shm->frames[SHM_FRAME_BYTES] = 7;
	*(uint8_t *) shm->areas[SLOT - 1] = 8;
	in_child(child_drops_page_tables, shm);
	shm_destroy(shm);
}

/* It cannot undo this: "mw" marks a mapping that mprotect() may make writable. */
static void
a_sender_only_reads_the_wal_buffers(void **state)
{
	Shm *shm = fixture_shm(BACKENDS, true);
	pid_t child;
	int status;

	(void) state;
	shm->wal_buffers[5] = 17;
	shm->wal_buffers[shm->layout.wal_buffer_bytes - 1] = 18;
	assert_int_equal(count_mappings("rusd-wal", " mw"), 2);
	assert_int_equal(count_mappings("rusd-wal", ""), 4);
	child = fork();
	if (child == 0)
	{
		MUST(shm_restrict_sender(shm, SLOT) == RUSD_OK);
		MUST(shm->wal_buffers[5] == 17 && shm->wal_buffers[shm->layout.wal_buffer_bytes + 5] == 17);
		MUST(shm->wal_buffers[2 * shm->layout.wal_buffer_bytes - 1] == 18);
		MUST(write_faults(shm->wal_buffers));
		MUST(count_mappings("rusd-wal", " mw") == 0);
		_exit(0);
	}
	assert_int_equal(waitpid(child, &status, 0), child);
	assert_int_equal(status, 0);
	shm_destroy(shm);
}

static void
frames_get_no_huge_pages(void **state)
{
	int before = count_mappings("rusd-pages", " nh");
	Shm *shm;

	(void) state;
	if (access("/sys/kernel/mm/transparent_hugepage", F_OK) != 0)
		skip();
	shm = fixture_shm(BACKENDS, true);
	page_drop_tables(shm);
	assert_int_equal(count_mappings("rusd-pages", " nh"), before + 2);
	shm_destroy(shm);
}

static void
child_tries_to_get_it_back(Shm *shm, int memfd)
{
	uint64_t page = (uint64_t) sysconf(_SC_PAGESIZE);
	uint64_t stride = shm_area_stride();
	char path[64];
	uint8_t *stretched;
	int again;

	MUST(mprotect(shm->control, page, PROT_READ | PROT_WRITE) != 0 && errno == EACCES);
	MUST(mprotect(shm->frames, page, PROT_READ | PROT_WRITE) != 0 && errno == EACCES);
	MUST(mprotect(shm->areas[SLOT + 1], page, PROT_READ | PROT_WRITE) != 0 && errno == EACCES);
	MUST(fcntl(memfd, F_GETFD) == -1 && errno == EBADF);

	/* The parent's descriptor, opened again, for writing even. */
	snprintf(path, sizeof(path), "/proc/%d/fd/%d", (int) getppid(), memfd);
	again = open(path, O_RDWR);
	if (again >= 0)
	{
		MUST(mmap(NULL, page, PROT_READ | PROT_WRITE, MAP_SHARED, again, 0) == MAP_FAILED);
		MUST(pwrite(again, "x", 1, 0) == -1 && errno == EPERM);
		MUST(ftruncate(again, 0) == -1 && errno == EPERM);
		MUST(fallocate(again, FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE, 0, (off_t) page) == -1);
		stretched = mmap(NULL, page, PROT_READ, MAP_SHARED, again, 0);
		MUST(stretched != MAP_FAILED);
		MUST(mprotect(stretched, page, PROT_READ | PROT_WRITE) != 0);
		close(again);
	}

	/*
	 * mremap asks no seals: a writable mapping can be stretched over what follows it in the file.
	 * Behind its area that is areas of other backends, and nothing else.
	 */
	stretched = mremap(shm->areas[SLOT], stride, 2 * stride, MREMAP_MAYMOVE);
	if (stretched != MAP_FAILED)
		stretched[stride] = 99;
}

/* What backends may only read; of a large region the beginning. */
static uint64_t
hash_readable(Shm *shm)
{
	Region regions[64];
	int count = regions_of(shm, regions);
	uint64_t hash = 0;

	for (int i = 0; i < count; i++)
		if (regions[i].rights <= RIGHTS_READ)
			hash = hash * 31 + fixture_hash(regions[i].begin, Min(regions[i].bytes, 8 << 20));
	return hash;
}

static void
nothing_gives_the_rights_back(void **state)
{
	Shm *shm = fixture_shm(BACKENDS, true);
	uint64_t before = hash_readable(shm);

	(void) state;
	in_child(child_tries_to_get_it_back, shm);
	assert_true(hash_readable(shm) == before);
	shm_destroy(shm);
}

static void
child_writes_what_it_may(Shm *shm, int memfd)
{
	(void) memfd;
	atomic_store(&shm->areas[SLOT]->applied_wanted, 42);
	marks_set(shm->proposal_marks, SLOT);
	latch_set(&shm->latches[PROC_RAFT]);
}

static void
what_a_backend_writes_is_seen(void **state)
{
	Shm *shm = fixture_shm(BACKENDS, true);
	uint32_t word = 0;
	uint64_t bits;

	(void) state;
	in_child(child_writes_what_it_may, shm);
	assert_int_equal(atomic_load(&shm->areas[SLOT]->applied_wanted), 42);
	assert_true(marks_take(shm->proposal_marks, &word, &bits));
	assert_int_equal(word, 0);
	assert_int_equal(bits, 1 << SLOT);
	word++;
	assert_false(marks_take(shm->proposal_marks, &word, &bits));
	assert_int_equal(atomic_load(&shm->latches[PROC_RAFT].word), 1);
	shm_destroy(shm);
}

static void
marks_of_all_slots_are_taken_once(void **state)
{
	Shm *shm = fixture_shm(BACKENDS, false);
	uint64_t bits;
	uint32_t found = 0;

	(void) state;
	for (uint32_t slot = 0; slot < MAX_SLOTS; slot += 37)
		marks_set(shm->page_marks, slot);
	for (uint32_t word = 0; marks_take(shm->page_marks, &word, &bits); word++)
		for (; bits != 0; bits &= bits - 1, found++)
			assert_int_equal((word * 64 + (uint32_t) __builtin_ctzll(bits)) % 37, 0);
	assert_int_equal(found, (MAX_SLOTS + 36) / 37);
	for (uint32_t word = 0; marks_take(shm->page_marks, &word, &bits); word++)
		fail();
	shm_destroy(shm);
}

static void
a_sweep_visits_each_live_slot_once_in_bounded_steps(void **state)
{
	static const uint32_t counts[] = {0, 1, SWEEP_SLOTS, SWEEP_SLOTS + 1, 3 * SWEEP_SLOTS};

	(void) state;
	for (uint32_t i = 0; i < lengthof(counts); i++)
	{
		_Atomic uint64_t live[MARK_WORDS] = {0};
		Shm shm = {.live_slots = live};
		Sweep sweep = {0};
		uint32_t first = MAX_SLOTS + 6 - 7 * counts[i]; /* every seventh slot, up to the last */

		for (uint32_t slot = first; slot < MAX_SLOTS; slot += 7)
			live[slot / 64] |= UINT64_C(1) << (slot % 64);
		for (int round = 0; round < 2; round++)
		{
			for (uint32_t seen = 0; seen < counts[i]; seen++)
			{
				if (seen > 0 && seen % SWEEP_SLOTS == 0)
					assert_int_equal(sweep_next(&sweep, &shm), MAX_SLOTS);
				assert_int_equal(sweep_next(&sweep, &shm), first + 7 * seen);
			}
			assert_int_equal(sweep_next(&sweep, &shm), MAX_SLOTS);
		}
	}
}

/* ---- slots ---- */

static void
count_dropped(void *arg, uint32_t slot)
{
	*(uint32_t *) arg = *(uint32_t *) arg * 100 + slot;
}

static void
count_calls(void *arg, uint32_t slot)
{
	(void) slot;
	++*(uint32_t *) arg;
}

/* Slots of a process with several connections are given out only by slot_allocate_among(). */
static void
slots_of_groups_are_kept_apart(void **state)
{
	Shm *shm = fixture_shm(5, false);
	uint32_t slot, first;

	(void) state;
	shm->layout.group_count = shm->layout.group_slots = 2;
	first = shm_first_pooled(&shm->layout);
	assert_true(slot_allocate(shm, &slot));
	assert_int_equal(slot, first - 1);
	assert_false(slot_allocate(shm, &slot));
	assert_true(slot_allocate_among(shm, first + 2, 2, &slot));
	assert_int_equal(slot, first + 2);
	assert_true(slot_allocate_among(shm, first + 2, 2, &slot));
	assert_false(slot_allocate_among(shm, first + 2, 2, &slot));
	shm_destroy(shm);
}

/* The slots of the dead have their bits in several words. */
static void
the_lowest_free_slot_is_given_out(void **state)
{
	static const uint32_t ended[] = {0, 62, 63, 64, 130};
	Shm *shm = fixture_shm(200, false);
	uint32_t first = shm_first_backend(&shm->layout), dropped = 0, seen_raft = 0, seen_applier = 0;
	uint32_t slot;

	(void) state;
	for (uint32_t i = 0; i < 200; i++)
	{
		assert_true(slot_allocate(shm, &slot));
		assert_int_equal(slot, first + i);
	}
	assert_false(slot_allocate(shm, &slot));
	/* The highest one becomes free first. */
	for (size_t i = lengthof(ended); i-- > 0;)
	{
		slot_mark_dead(shm, first + ended[i]);
		slot_acknowledge_dead(shm, shm->raft_acks, &seen_raft, count_calls, &dropped);
		slot_acknowledge_dead(shm, shm->applier_acks, &seen_applier, NULL, NULL);
		assert_int_equal(slot_free_dead(shm), 1);
	}
	assert_int_equal(dropped, lengthof(ended));
	for (size_t i = 0; i < lengthof(ended); i++)
	{
		assert_true(slot_allocate(shm, &slot));
		assert_int_equal(slot, first + ended[i]);
	}
	assert_false(slot_allocate(shm, &slot));
	/* All of them die before anybody looks. */
	for (size_t i = 0; i < lengthof(ended); i++)
		slot_mark_dead(shm, first + ended[i]);
	assert_int_equal(slot_free_dead(shm), 0);
	slot_acknowledge_dead(shm, shm->raft_acks, &seen_raft, NULL, NULL);
	slot_acknowledge_dead(shm, shm->applier_acks, &seen_applier, NULL, NULL);
	assert_int_equal(slot_free_dead(shm), lengthof(ended));
	assert_int_equal(atomic_load(&shm->requests->slots_live), 200 - lengthof(ended));
	shm_destroy(shm);
}

/* [ipc-8] */
static void
a_slot_is_given_out_again_only_when_all_have_let_go(void **state)
{
	Shm *shm = fixture_shm(2, false);
	uint32_t seen_raft = 0, seen_applier = 0, dropped = 0;
	uint32_t a, b, c;
	uint32_t generation;
	BackendArea *area;

	(void) state;
	assert_true(slot_allocate(shm, &a));
	assert_true(slot_allocate(shm, &b));
	assert_int_equal(a, PROC_ESSENTIAL_COUNT);
	assert_int_equal(b, PROC_ESSENTIAL_COUNT + 1);
	assert_false(slot_allocate(shm, &c));
	slot_set_pid(shm, a, 4711);
	generation = atomic_load(&shm->heads[a].generation);
	assert_true(slot_is_live(shm, a, generation));
	assert_false(slot_is_live(shm, a, generation + 1));

	/* It has used everything. */
	area = shm->areas[a];
	atomic_store(&area->snapshot_pins[3], 99);
	atomic_store(&area->held_revision, 5);
	atomic_store(&area->counters[1], 10);
	atomic_store(&area->proposal_head, 800);
	atomic_store(&shm->ring_tails[a].proposals, 640);
	atomic_store(&shm->raft_acks[a].replies, 3);
	atomic_store(&shm->applier_acks[a].replies, 300);

	slot_acknowledge_dead(shm, shm->raft_acks, &seen_raft, count_dropped, &dropped);
	assert_int_equal(dropped, 0);
	slot_mark_dead(shm, a);
	assert_false(slot_is_live(shm, a, generation));
	assert_int_equal(atomic_load(&shm->latches[PROC_RAFT].word), 1);
	assert_int_equal(atomic_load(&shm->latches[PROC_APPLIER].word), 1);
	assert_int_equal(slot_free_dead(shm), 0);
	assert_false(slot_allocate(shm, &c));

	slot_acknowledge_dead(shm, shm->raft_acks, &seen_raft, count_dropped, &dropped);
	assert_int_equal(dropped, a);
	assert_int_equal(atomic_load(&shm->ring_tails[a].proposals), 0);
	assert_int_equal(atomic_load(&shm->raft_acks[a].replies), 0);
	assert_int_equal(atomic_load(&shm->applier_acks[a].replies), 300);
	assert_int_equal(slot_free_dead(shm), 0);
	/* Once is enough. */
	slot_acknowledge_dead(shm, shm->raft_acks, &seen_raft, count_dropped, &dropped);
	assert_int_equal(dropped, a);

	slot_acknowledge_dead(shm, shm->applier_acks, &seen_applier, NULL, NULL);
	assert_int_equal(atomic_load(&shm->applier_acks[a].replies), 0);
	assert_int_equal(slot_free_dead(shm), 1);
	assert_int_equal(slot_free_dead(shm), 0);
	assert_int_equal(atomic_load(&shm->ended_counters[1]), 10);
	assert_int_equal(atomic_load(&area->snapshot_pins[3]), 0);
	assert_int_equal(atomic_load(&area->held_revision), 0);
	assert_int_equal(atomic_load(&area->proposal_head), 0);

	assert_true(slot_allocate(shm, &c));
	assert_int_equal(c, a);
	assert_int_equal(atomic_load(&shm->heads[a].generation), generation + 1);
	/* The other one was not touched by any of that. */
	assert_true(slot_is_live(shm, b, atomic_load(&shm->heads[b].generation)));
	shm_destroy(shm);
}

/* All counters are added up and cleared, but pages that no process has used get no memory. */
static void
unused_counters_take_no_memory(void **state)
{
	Shm *shm = fixture_shm(1, true);
	uint32_t seen_raft = 0, seen_applier = 0, slot;
	_Atomic uint64_t *last, *middle;

	(void) state;
	assert_true(slot_allocate(shm, &slot));
	last = &shm->areas[slot]->counters[SLOT_COUNTERS - 1];
	middle = &shm->areas[slot]->counters[SLOT_COUNTERS / 2];
	atomic_store(&shm->areas[slot]->counters[0], 2);
	atomic_store(last, 3);
	assert_false(shm_has_memory(shm, middle));
	slot_mark_dead(shm, slot);
	slot_acknowledge_dead(shm, shm->raft_acks, &seen_raft, NULL, NULL);
	slot_acknowledge_dead(shm, shm->applier_acks, &seen_applier, NULL, NULL);
	assert_int_equal(slot_free_dead(shm), 1);
	assert_int_equal(atomic_load(&shm->ended_counters[0]), 2);
	assert_int_equal(atomic_load(&shm->ended_counters[SLOT_COUNTERS - 1]), 3);
	assert_int_equal(atomic_load(&shm->areas[slot]->counters[0]), 0);
	assert_int_equal(atomic_load(last), 0);
	assert_true(shm_has_memory(shm, last));
	assert_false(shm_has_memory(shm, middle));
	shm_destroy(shm);
}

static void
an_old_acknowledgement_frees_no_later_life(void **state)
{
	Shm *shm = fixture_shm(1, false);
	uint32_t seen_raft = 0, seen_applier = 0;
	uint32_t slot;

	(void) state;
	for (int life = 0; life < 5; life++)
	{
		assert_true(slot_allocate(shm, &slot));
		slot_mark_dead(shm, slot);
		assert_int_equal(slot_free_dead(shm), 0);
		slot_acknowledge_dead(shm, shm->applier_acks, &seen_applier, NULL, NULL);
		assert_int_equal(slot_free_dead(shm), 0);
		slot_acknowledge_dead(shm, shm->raft_acks, &seen_raft, NULL, NULL);
		assert_int_equal(slot_free_dead(shm), 1);
	}
	shm_destroy(shm);
}

static void
no_reply_reaches_a_slots_successor(void **state)
{
	Shm *shm = fixture_shm(1, false);
	uint32_t seen_raft = 0, seen_applier = 0;
	ProposalWriter writer;
	Reply reply = {.sequence = 1}, taken;
	uint32_t slot;

	(void) state;
	assert_true(slot_allocate(shm, &slot));
	reply.generation = atomic_load(&shm->heads[slot].generation);
	slot_mark_dead(shm, slot);
	reply_put(shm, shm->applier_replies, slot, &reply); /* dropped: it is dead */
	slot_acknowledge_dead(shm, shm->applier_acks, &seen_applier, NULL, NULL);
	slot_acknowledge_dead(shm, shm->raft_acks, &seen_raft, NULL, NULL);
	assert_int_equal(slot_free_dead(shm), 1);
	assert_true(slot_allocate(shm, &slot));
	reply_put(shm, shm->applier_replies, slot, &reply); /* dropped: the generation is over */
	proposal_writer_init(&writer, shm, slot);
	assert_false(reply_take(&writer, &taken));
	reply.generation++;
	reply_put(shm, shm->applier_replies, slot, &reply);
	assert_true(reply_take(&writer, &taken));
	reply_put(shm, shm->applier_replies, UINT32_MAX, &reply); /* no such slot */
	shm_destroy(shm);
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(layout_is_whole_pages_without_overlap),
		cmocka_unit_test(wal_buffers_appear_twice),
		cmocka_unit_test(bad_layouts_are_refused),
		cmocka_unit_test(a_large_segment_costs_nothing_until_used),
		cmocka_unit_test(a_backend_writes_only_what_is_its_own),
		cmocka_unit_test(several_areas_may_be_ones_own),
		cmocka_unit_test(nothing_gives_the_rights_back),
		cmocka_unit_test(dropping_page_tables_changes_no_right),
		cmocka_unit_test(a_sender_only_reads_the_wal_buffers),
		cmocka_unit_test(frames_get_no_huge_pages),
		cmocka_unit_test(what_a_backend_writes_is_seen),
		cmocka_unit_test(marks_of_all_slots_are_taken_once),
		cmocka_unit_test(a_sweep_visits_each_live_slot_once_in_bounded_steps),
		cmocka_unit_test(slots_of_groups_are_kept_apart),
		cmocka_unit_test(the_lowest_free_slot_is_given_out),
		cmocka_unit_test(a_slot_is_given_out_again_only_when_all_have_let_go),
		cmocka_unit_test(unused_counters_take_no_memory),
		cmocka_unit_test(an_old_acknowledgement_frees_no_later_life),
		cmocka_unit_test(no_reply_reaches_a_slots_successor),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
