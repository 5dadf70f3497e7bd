/*
 * shmem.c
 *	  The shared memory of a node, and how a backend gives up its right to write it.
 *
 * src/backend/base/ipc/shmem.c
 */
#include "rusd.h"

#include <fcntl.h>
#include <sys/mman.h>
#include <sys/random.h>
#include <unistd.h>

#include "base/ipc/area.h"
#include "base/ipc/budgets.h"
#include "base/ipc/control.h"
#include "base/ipc/cputhrottle.h"
#include "base/ipc/inject.h"
#include "base/ipc/interest.h"
#include "base/ipc/latch.h"
#include "base/ipc/leases.h"
#include "base/ipc/link.h"
#include "base/ipc/locks.h"
#include "base/ipc/logtimes.h"
#include "base/ipc/marks.h"
#include "base/ipc/peerkey.h"
#include "base/ipc/positions.h"
#include "base/ipc/reachability.h"
#include "base/ipc/repairs.h"
#include "base/ipc/requests.h"
#include "base/ipc/ring.h"
#include "base/ipc/root.h"
#include "base/ipc/shmem.h"
#include "base/ipc/slot.h"
#include "base/ipc/timeline.h"
#include "base/ipc/tokens.h"
#include "base/port/sharedmap.h"
#include "shmem_int.h"

/* What backends may do with a region. */
typedef enum ShmAccess
{
	SHM_READ,
	SHM_WRITE,
	SHM_OWN
} ShmAccess;

typedef struct ShmRegion
{
	const char *name;
	ShmAccess backends;
	uint64_t offset; /* from the beginning of the memfd */
	uint64_t bytes;
} ShmRegion;

/* ==== the frames and the WAL buffers ==== */

/*
 * Both have memory only where they are in use.  The kernel does not release memory of a file with
 * F_SEAL_FUTURE_WRITE, so unlike the regions each is an unsealed file.  Any process that can open
 * such a file can write it, so none keeps it open.  The postmaster maps it for writing and for
 * reading, and closes it before it forks.  A restricted process drops the first mapping.  It cannot
 * make the second one writable, because that was made from a read-only descriptor.
 *
 * Only /proc provides such a descriptor.  Without it there is no second mapping, and a restricted
 * process makes the first one read-only, which it could undo.
 */

/* The WAL buffers are mapped twice in a row, so that a batch that wraps around is contiguous. */
#define WAL_REPEATS 2
/* The working set is 2 MiB, but at most this fraction of the shared buffers. */
#define WORKING_SET_DIVISOR 16
#define WORKING_SET_FRAMES 256

static uint64_t
frames_bytes(const Shm *shm)
{
	return shm->layout.frame_count * SHM_FRAME_BYTES;
}

static uint64_t
wal_mapping_bytes(const Shm *shm)
{
	return WAL_REPEATS * shm->layout.wal_buffer_bytes;
}

static uint8_t *
map_repeated(int file, uint64_t bytes, uint32_t repeats, int protection)
{
	uint8_t *base = shared_map(NULL, repeats * bytes, protection, MAP_NORESERVE, file, 0);

	if (base == MAP_FAILED)
		return NULL;
	for (uint32_t i = 1; i < repeats; i++)
	{
		if (shared_map(base + i * bytes, bytes, protection, MAP_NORESERVE | MAP_FIXED, file, 0) !=
			MAP_FAILED)
			continue;
		(void) munmap(base, repeats * bytes);
		return NULL;
	}
	return base;
}

/* The second mapping repeats only the first `readonly_bytes`.  If that is 0, there is none. */
static Status
unsealed_create(const char *name, uint64_t bytes, uint32_t repeats, uint8_t **mapping,
				uint64_t readonly_bytes, uint8_t **readonly)
{
	int file = memfd_create(name, MFD_CLOEXEC);
	int again = -1;

	if (file >= 0 && ftruncate(file, (off_t) bytes) == 0)
		*mapping = map_repeated(file, bytes, repeats, PROT_READ | PROT_WRITE);
	if (*mapping != NULL && readonly_bytes > 0)
	{
		char path[64];

		(void) snprintf(path, sizeof(path), "/proc/self/fd/%d", file);
		again = open(path, O_RDONLY | O_CLOEXEC);
	}
	if (again >= 0)
	{
		*readonly = map_repeated(again, readonly_bytes, repeats, PROT_READ);
		close(again);
	}
	if (file >= 0)
		close(file);
	return *mapping == NULL || (again >= 0 && *readonly == NULL) ? RUSD_NO_MEMORY : RUSD_OK;
}

static void
unmap(uint8_t **mapping, uint64_t bytes)
{
	if (*mapping != NULL)
		Check(munmap(*mapping, bytes) == 0);
	*mapping = NULL;
}

static void
frames_unmap(Shm *shm)
{
	if (shm->frames_readonly != shm->frames)
		unmap(&shm->frames_readonly, frames_bytes(shm));
	unmap(&shm->frames, frames_bytes(shm));
}

static void
frames_restrict(Shm *shm)
{
	if (shm->frames_readonly == NULL)
	{
		Check(mprotect(shm->frames, frames_bytes(shm), PROT_READ) == 0);
		shm->frames_readonly = shm->frames;
		return;
	}
	unmap(&shm->frames, frames_bytes(shm));
	shm->frames = shm->frames_readonly;
}

static void
wal_buffers_unmap(Shm *shm)
{
	unmap(&shm->wal_buffers, wal_mapping_bytes(shm));
	unmap(&shm->wal_readonly, WAL_REPEATS * shm_machine_page());
}

/* Each read-only page grows to replace a writable mapping.  Until then it needs no address space. */
static Status
wal_buffers_restrict(Shm *shm)
{
	uint64_t size = shm->layout.wal_buffer_bytes, page = shm_machine_page();

	if (shm->wal_readonly == NULL)
		return mprotect(shm->wal_buffers, wal_mapping_bytes(shm), PROT_READ) == 0 ? RUSD_OK
																				  : RUSD_NO_MEMORY;
	/* Some kernels would count both against RLIMIT_AS. */
	Check(munmap(shm->wal_buffers, wal_mapping_bytes(shm)) == 0);
	for (uint32_t i = 0; i < WAL_REPEATS; i++)
		if (mremap(shm->wal_readonly + i * page, page, size, MREMAP_MAYMOVE | MREMAP_FIXED,
				   shm->wal_buffers + i * size) == MAP_FAILED)
			return RUSD_NO_MEMORY;
	shm->wal_readonly = NULL;
	return RUSD_OK;
}

void
shm_wal_buffers_empty(Shm *shm, uint64_t position, uint64_t bytes)
{
	uint64_t size = shm->layout.wal_buffer_bytes;

	Check((position | bytes) % shm_machine_page() == 0 && bytes <= size);
	/* With --memory-mlock this fails, and the buffers keep their memory. */
	(void) madvise(shm->wal_buffers + position % size, bytes, MADV_REMOVE);
}

bool
shm_frames_empty(Shm *shm, uint64_t offset, uint64_t bytes)
{
	uint8_t *begin = shm->frames + offset;
	uint64_t unit = shm->frames_per_page * SHM_FRAME_BYTES;

	/* The kernel would round the length up, and so destroy the next frames. */
	Check(offset % unit == 0 && (bytes % unit == 0 || offset + bytes == frames_bytes(shm)));
	if (madvise(begin, bytes, MADV_REMOVE) == 0)
		return true;
	/*
	 * The kernel refuses MADV_REMOVE with EINVAL if the frames are locked in memory
	 * (--memory-mlock).  In this case, unlocks them and tries again.
	 */
	return errno == EINVAL && munlock(shm->frames, frames_bytes(shm)) == 0 &&
		   madvise(begin, bytes, MADV_REMOVE) == 0;
}

uint64_t
frames_with_memory(const Shm *shm)
{
	return atomic_load_explicit(&shm->positions->frames_filled, memory_order_relaxed);
}

uint64_t
frames_with_pages(const Shm *shm)
{
	uint64_t vacated = atomic_load_explicit(&shm->positions->frames_vacated, memory_order_acquire);
	uint64_t given = atomic_load_explicit(&shm->positions->frames_given, memory_order_relaxed);

	return given - Min(given, vacated);
}

uint64_t
frames_allowed(const Shm *shm)
{
	uint64_t allowed = atomic_load_explicit(&shm->requests->buffers_allowed, memory_order_relaxed);
	uint64_t replay = atomic_load_explicit(&shm->requests->replay_buffers, memory_order_relaxed);
	uint64_t buffers = allowed != 0 ? allowed : shm->layout.buffer_count;

	return unlikely(replay != 0) ? Min(buffers, replay) : buffers;
}

static uint64_t
reserved_of(const Shm *shm, uint64_t buffers)
{
	return buffers < shm->layout.buffer_count ? Min(shm->layout.entry_count, buffers / 2)
											  : shm->layout.entry_count;
}

uint64_t
frames_reserved(const Shm *shm)
{
	return reserved_of(shm, frames_allowed(shm));
}

bool
frames_are_limited(const Shm *shm)
{
	return frames_allowed(shm) < shm->layout.frame_count;
}

uint64_t
frames_most(const Shm *shm)
{
	/* Read once, because another process may change it. */
	uint64_t buffers = frames_allowed(shm);

	return buffers < shm->layout.frame_count ? buffers - reserved_of(shm, buffers) : UINT64_MAX;
}

uint64_t
frames_left(const Shm *shm)
{
	uint64_t most = frames_most(shm);

	return most - Min(most, frames_with_pages(shm));
}

bool
frames_exceed_working_set(const Shm *shm)
{
	/* Their memory can be released only after their neighbours' pages are evicted. */
	uint64_t stranded =
		atomic_load_explicit(&shm->positions->frames_stranded, memory_order_relaxed);
	uint64_t working_set = frames_allowed(shm) / WORKING_SET_DIVISOR;

	/* --memory-mlock asks for pages in memory, and does not lock the OS page cache. */
	if (!shm->layout.is_locked)
		working_set = Min(working_set, WORKING_SET_FRAMES);
	return frames_are_limited(shm) && frames_with_pages(shm) + stranded > working_set;
}

bool
frames_are_many(const Shm *shm)
{
	return frames_are_limited(shm) && FRAMES_RESERVE * frames_left(shm) < frames_most(shm);
}

bool
frames_are_full(const Shm *shm)
{
	bool stuck = atomic_load_explicit(&shm->requests->frames_stuck, memory_order_relaxed) != 0;

	return frames_are_limited(shm) &&
		   frames_with_pages(shm) >= (stuck ? frames_allowed(shm) : frames_most(shm));
}

/* ==== all regions ==== */

/*
 * The regions share one memfd.  Its pages take no memory until they are written, so a region that is
 * larger than needed costs only address space.
 */

uint64_t
shm_machine_page(void)
{
	static uint64_t page;

	if (page == 0)
		page = (uint64_t) sysconf(_SC_PAGESIZE);
	return page;
}

uint64_t
shm_area_stride(void)
{
	return AlignUp(sizeof(BackendArea), shm_machine_page());
}

/* Computes the offsets in the memfd, in the order of the list. */
static void
layout_regions(const ShmLayout *layout, ShmRegion *regions, uint64_t *total)
{
	uint64_t slots = layout->slot_count;
	uint64_t page = shm_machine_page();
	uint64_t offset = 0;
	ShmRegion *region = regions;

#define RUSD_REGION(field, type, backends, owner, size, what)                                      \
	*region++ = (ShmRegion){#field, SHM_##backends, 0, (size)};
#include "base/ipc/shmemlist.h"
#undef RUSD_REGION

	for (region = regions; region < regions + SHM_REGION_COUNT; region++)
	{
		region->offset = offset;
		offset = AlignUp(offset + region->bytes, page);
	}
	*total = offset;
}

static void
shm_regions(const ShmLayout *layout, ShmRegion regions[SHM_REGION_COUNT])
{
	uint64_t total;

	layout_regions(layout, regions, &total);
}

static bool
layout_is_sane(const ShmLayout *layout)
{
	uint64_t buffers = layout->wal_buffer_bytes;
	uint64_t segment = layout->wal_segment_bytes;

	return layout->link_slots <= LINK_SLOTS &&
		   layout->slot_count > shm_first_backend(layout) + layout->compare_slots +
									layout->archiver_slots + layout->reconciler_slots +
									layout->collector_slots +
									layout->group_count * layout->group_slots &&
		   layout->slot_count <= MAX_SLOTS && buffers >= shm_machine_page() &&
		   (buffers & (buffers - 1)) == 0 && segment != 0 && (segment & (segment - 1)) == 0 &&
		   layout->frame_count > 0 && layout->frame_count < UINT64_C(1) << 40 &&
		   layout->buffer_count <= layout->frame_count && buffers <= UINT64_C(1) << 40;
}

bool
shm_disk_is_full(const Shm *shm)
{
	return atomic_load_explicit(&shm->segments->no_room, memory_order_relaxed) != 0 ||
		   atomic_load_explicit(&shm->requests->data_limit, memory_order_relaxed) != 0;
}

uint64_t
shm_bytes(const ShmLayout *layout)
{
	ShmRegion regions[SHM_REGION_COUNT];
	uint64_t total;

	layout_regions(layout, regions, &total);
	return total;
}

/*
 * From here on no process, not even this one, can make another writable mapping.  Linux before 5.1
 * does not have the seal for that, and the others must do.
 */
static bool
shmem_seal(const Shm *shm)
{
	int seals = F_SEAL_SHRINK | F_SEAL_GROW | F_SEAL_SEAL;

	return fcntl(shm->memfd, F_ADD_SEALS, seals | F_SEAL_FUTURE_WRITE) == 0 ||
		   (errno == EINVAL && fcntl(shm->memfd, F_ADD_SEALS, seals) == 0);
}

static Status
map_segment(Shm *shm)
{
	uint8_t *base;

	shm->memfd = memfd_create("rusd", MFD_CLOEXEC | MFD_ALLOW_SEALING);
	if (shm->memfd < 0 || ftruncate(shm->memfd, (off_t) shm->total_bytes) != 0)
		return RUSD_NO_MEMORY;
	base = shared_map(NULL, shm->total_bytes, PROT_READ | PROT_WRITE, MAP_NORESERVE, shm->memfd, 0);
	if (base == MAP_FAILED)
		return RUSD_NO_MEMORY;
	shm->base = base;
	return RUSD_OK;
}

static Status
point_at_regions(Shm *shm, const ShmRegion *regions)
{
	const ShmRegion *region = regions;
	uint64_t stride = shm_area_stride();

#define RUSD_REGION(field, type, backends, owner, size, what)                                      \
	shm->field = (type *) (void *) (shm->base + region++->offset);
#include "base/ipc/shmemlist.h"
#undef RUSD_REGION

	shm->areas = calloc(shm->layout.slot_count, sizeof(*shm->areas));
	if (shm->areas == NULL)
		return RUSD_NO_MEMORY;
	for (uint32_t slot = 0; slot < shm->layout.slot_count; slot++)
		shm->areas[slot] = (BackendArea *) (void *) (shm->area_bytes + slot * stride);
	return RUSD_OK;
}

Status
shm_create(const ShmLayout *layout, bool sealed, Shm **result)
{
	ShmRegion regions[SHM_REGION_COUNT];
	Shm *shm;
	Status status;

	if (!layout_is_sane(layout))
		return RUSD_INVALID;
	shm = calloc(1, sizeof(*shm));
	if (shm == NULL)
		return RUSD_NO_MEMORY;
	shm->layout = *layout;
	if (layout->buffer_count == 0)
		shm->layout.buffer_count = layout->frame_count;
	shm->memfd = -1;
	shm->frames_per_page = Max(shm_machine_page() / SHM_FRAME_BYTES, 1);
	layout_regions(layout, regions, &shm->total_bytes);

	status = map_segment(shm);
	if (status == RUSD_OK)
		status = unsealed_create("rusd-pages", frames_bytes(shm), 1, &shm->frames,
								 sealed ? frames_bytes(shm) : 0, &shm->frames_readonly);
	if (status == RUSD_OK)
		status =
			unsealed_create("rusd-wal", layout->wal_buffer_bytes, WAL_REPEATS, &shm->wal_buffers,
							sealed ? shm_machine_page() : 0, &shm->wal_readonly);
	if (status == RUSD_OK)
		status = point_at_regions(shm, regions);
	while (status == RUSD_OK && shm->incarnation == 0)
		if (getrandom(&shm->incarnation, sizeof(shm->incarnation), 0) != sizeof(shm->incarnation))
			status = RUSD_IO;
	if (status == RUSD_OK && sealed && !shmem_seal(shm))
		status = RUSD_NO_MEMORY;
	if (status != RUSD_OK)
	{
		shm_destroy(shm);
		return status;
	}
	if (!sealed)
	{
		close(shm->memfd);
		shm->memfd = -1;
	}
	*result = shm;
	return RUSD_OK;
}

static bool
is_within(const void *address, const void *begin, uint64_t bytes)
{
	return begin != NULL && (uintptr_t) address - (uintptr_t) begin < bytes;
}

bool
shm_contains(const Shm *shm, const void *address)
{
	uint64_t frames = shm->layout.frame_count * SHM_FRAME_BYTES;

	return is_within(address, shm->base, shm->total_bytes) ||
		   is_within(address, shm->wal_buffers, wal_mapping_bytes(shm)) ||
		   is_within(address, shm->frames, frames) ||
		   is_within(address, shm->frames_readonly, frames);
}

uint64_t
shm_rest_of_page(const void *address)
{
	return shm_machine_page() - (uintptr_t) address % shm_machine_page();
}

bool
shm_has_memory(const Shm *shm, const void *address)
{
	off_t offset = (const uint8_t *) address - shm->base;
	off_t found;

	if (shm->memfd < 0)
		return true;
	found = lseek(shm->memfd, offset, SEEK_DATA);
	/* ENXIO: there is nothing but holes from here to the end of the file. */
	return found < 0 ? errno != ENXIO : found == offset;
}

void
shm_destroy(Shm *shm)
{
	if (shm->base != NULL)
		munmap(shm->base, shm->total_bytes);
	frames_unmap(shm);
	wal_buffers_unmap(shm);
	for (size_t set = 0; set < SHM_COPY_SETS; set++)
		if (shm->page_copies[set] != NULL)
			munmap(shm->page_copies[set], SHM_COPY_SET_BYTES);
	if (shm->file_pages != NULL)
		shm->fs->unmap(shm->fs, shm->file_pages, shm->layout.frame_count * SHM_FRAME_BYTES);
	if (shm->memfd >= 0)
		close(shm->memfd);
	free(shm->areas);
	free(shm);
}

/* ==== the rights of a backend ==== */

/*
 * For backends, at their start.  The inherited mapping is writable, and mprotect() could be undone.
 * So everything that the backend may not write is mapped again, read-only, over the old mapping.
 * The file is sealed with F_SEAL_FUTURE_WRITE, so no process can make such a mapping writable.  Then
 * the descriptor is closed.  The backend could open the file again through /proc of another process.
 * But it could neither write it nor map it for writing.
 *
 * One gap is left: mremap() stretches a writable mapping over what follows it in the file, and the
 * seals do not prevent that.  Therefore only pages that backends may write follow a backend's
 * writable pages.  The order of the regions in shmemlist.h makes sure of that [ipc-6].
 */

static Status
remap_readonly(Shm *shm, uint64_t begin, uint64_t end, Bytes *mapping)
{
	uint8_t *at = shm->base + begin;

	if (begin == end)
		return RUSD_OK;
	if (shared_map(at, end - begin, PROT_READ, MAP_FIXED | MAP_NORESERVE, shm->memfd,
				   (off_t) begin) == MAP_FAILED)
		return RUSD_NO_MEMORY;
	*mapping = (Bytes){at, end - begin};
	return RUSD_OK;
}

/*
 * After this call, the process has only the rights of a backend, with two exceptions.  If
 * `keeps_log` is set, it can still read the log.  And it can still write some regions that backends
 * can only read.  `own_region` is the first of these regions, or SHM_REGION_COUNT if there are
 * none.
 */
static Status
restrict_rights(Shm *shm, uint32_t slot, uint32_t count, bool keeps_log, int own_region)
{
	ShmRegion regions[SHM_REGION_COUNT];
	uint64_t stride = shm_area_stride();
	uint64_t writable = 0; /* the first byte of the regions that this process may write */
	uint64_t own;
	Status status;

	Check(shm->memfd >= 0 && count > 0 && slot + count <= shm->layout.slot_count);
	shm_regions(&shm->layout, regions);
	for (int i = 0; i < own_region && regions[i].backends == SHM_READ; i++)
		writable = regions[i + 1].offset;
	own = regions[SHM_REGION_area_bytes].offset + slot * stride;

	status = remap_readonly(shm, 0, writable, &shm->readonly[0]);
	if (status == RUSD_OK)
		status = remap_readonly(shm, regions[SHM_REGION_area_bytes].offset, own, &shm->readonly[1]);
	if (status == RUSD_OK)
		status = remap_readonly(shm, own + count * stride, shm->total_bytes, &shm->readonly[2]);
	if (!keeps_log)
		wal_buffers_unmap(shm);
	else if (status == RUSD_OK)
		status = wal_buffers_restrict(shm);
	frames_restrict(shm);
	close(shm->memfd);
	shm->memfd = -1;
	return status;
}

Status
shm_restrict(Shm *shm, uint32_t slot, uint32_t count)
{
	return restrict_rights(shm, slot, count, false, SHM_REGION_COUNT);
}

Status
shm_restrict_sender(Shm *shm, uint32_t slot)
{
	return restrict_rights(shm, slot, 1, true, SHM_REGION_COUNT);
}

Status
shm_restrict_collector(Shm *shm, uint32_t slot)
{
	return restrict_rights(shm, slot, 1, false, SHM_REGION_taken_traffic);
}
