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
#include "shmem_int.h"

/* What backends may do with a region. */
typedef enum ShmAccess
{
	SHM_NONE,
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

/* ==== the frames of the page cache ==== */

/*
 * The frames have room for every page that the data file may have, but memory only for pages that
 * are written into them.  The applier gives that memory back when writes no longer need it.
 *
 * The kernel does not take memory back from a file with F_SEAL_FUTURE_WRITE.  All other regions are
 * in such a file, so the frames need another one, without that seal.  But whoever can open a file
 * without the seal can write it.  So no process keeps it open.  The postmaster maps it twice, for
 * writing and for reading only, and closes it before it forks.  A process that may not write the
 * frames gives up the first mapping.  Nobody can make the second mapping writable, because it was
 * made from a descriptor that could only read.
 *
 * Only /proc can give such a descriptor.  Without it there is no second mapping, and a process that
 * may not write the frames makes its own mapping read-only, which it could undo.
 */

static uint64_t
frames_bytes(const Shm *shm)
{
	return shm->layout.frame_count * SHM_FRAME_BYTES;
}

static uint8_t *
map_frames(const Shm *shm, int file, int rights)
{
	uint8_t *frames =
		file < 0 ? MAP_FAILED
				 : mmap(NULL, frames_bytes(shm), rights, MAP_SHARED | MAP_NORESERVE, file, 0);

	if (frames == MAP_FAILED)
		return NULL;
	/*
	 * A host may give huge pages to all shared memory.  Then one frame would take 2 MiB, and could not
	 * safely lose its memory alone (doc/design.md).  A kernel without huge pages refuses the call.
	 */
	(void) madvise(frames, frames_bytes(shm), MADV_NOHUGEPAGE);
	return frames;
}

/* `sealed` says that there will be processes that may only read the frames. */
static Status
frames_create(Shm *shm, bool sealed)
{
	int file = memfd_create("rusd-pages", MFD_CLOEXEC);
	int again = -1;

	if (file >= 0 && ftruncate(file, (off_t) frames_bytes(shm)) == 0)
		shm->frames = map_frames(shm, file, PROT_READ | PROT_WRITE);
	if (shm->frames != NULL && sealed)
	{
		char path[64];

		/* Open the file once more, without the right to write. */
		(void) snprintf(path, sizeof(path), "/proc/self/fd/%d", file);
		again = open(path, O_RDONLY | O_CLOEXEC);
		shm->frames_readonly = map_frames(shm, again, PROT_READ);
	}
	if (again >= 0)
		close(again);
	if (file >= 0)
		close(file);
	return shm->frames == NULL || (again >= 0 && shm->frames_readonly == NULL) ? RUSD_NO_MEMORY
																			   : RUSD_OK;
}

static void
frames_destroy(Shm *shm)
{
	if (shm->frames != NULL)
		(void) munmap(shm->frames, frames_bytes(shm));
	if (shm->frames_readonly != NULL && shm->frames_readonly != shm->frames)
		(void) munmap(shm->frames_readonly, frames_bytes(shm));
	shm->frames = shm->frames_readonly = NULL;
}

/* Gives up this process's right to write the frames. */
static void
frames_restrict(Shm *shm)
{
	if (shm->frames_readonly == NULL)
	{
		(void) mprotect(shm->frames, frames_bytes(shm), PROT_READ);
		shm->frames_readonly = shm->frames;
		return;
	}
	(void) munmap(shm->frames, frames_bytes(shm));
	shm->frames = shm->frames_readonly;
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
	uint64_t buffers = shm->layout.buffer_count;

	if (allowed != 0)
		buffers = Min(buffers, allowed);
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

uint64_t
frames_kept(const Shm *shm)
{
	uint64_t kept = atomic_load_explicit(&shm->positions->frames_kept, memory_order_relaxed);

	return frames_are_limited(shm) ? Min(kept, frames_allowed(shm)) : UINT64_MAX;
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
 * For the postmaster, tests and the simulator.  It is one memfd.  In the address space another
 * mapping of its beginning lies in front of it.  So the WAL buffers appear twice, one directly
 * after the other (W: wal_buffer_bytes):
 *
 * 		base						base + W					base + W + total
 * 		| memfd 0 .. W (again)		| memfd 0 .. total			|
 * 		| WAL buffers				| WAL buffers | control ... | areas
 *
 * The pages use no memory until they are written.  So a cache that is larger than what is used
 * costs only address space.  The frames are another memfd.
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
	uint64_t window = shm->layout.wal_buffer_bytes;
	int flags = MAP_SHARED | MAP_FIXED | MAP_NORESERVE;
	uint8_t *base;

	shm->memfd = memfd_create("rusd", MFD_CLOEXEC | MFD_ALLOW_SEALING);
	if (shm->memfd < 0 || ftruncate(shm->memfd, (off_t) shm->total_bytes) != 0)
		return RUSD_NO_MEMORY;
	base = mmap(NULL, shm->total_bytes + window, PROT_NONE,
				MAP_PRIVATE | MAP_ANONYMOUS | MAP_NORESERVE, -1, 0);
	if (base == MAP_FAILED)
		return RUSD_NO_MEMORY;
	shm->base = base;
	if (mmap(base, window, PROT_READ | PROT_WRITE, flags, shm->memfd, 0) == MAP_FAILED ||
		mmap(base + window, shm->total_bytes, PROT_READ | PROT_WRITE, flags, shm->memfd, 0) ==
			MAP_FAILED)
		return RUSD_NO_MEMORY;
	return RUSD_OK;
}

static Status
point_at_regions(Shm *shm, const ShmRegion *regions)
{
	uint8_t *file = shm->base + shm->layout.wal_buffer_bytes;
	const ShmRegion *region = regions;
	uint64_t stride = shm_area_stride();

#define RUSD_REGION(field, type, backends, owner, size, what)                                      \
	shm->field = (type *) (void *) (file + region++->offset);
#include "base/ipc/shmemlist.h"
#undef RUSD_REGION
	shm->wal_buffers = shm->base;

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
		status = frames_create(shm, sealed);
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

	return is_within(address, shm->base, shm->total_bytes + shm->layout.wal_buffer_bytes) ||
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
	const uint8_t *file = shm->base + shm->layout.wal_buffer_bytes;
	off_t offset = (const uint8_t *) address - file;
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
		munmap(shm->base, shm->total_bytes + shm->layout.wal_buffer_bytes);
	frames_destroy(shm);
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
 * The file is sealed with F_SEAL_FUTURE_WRITE, so no process can make such a mapping writable.  The
 * WAL buffers are unmapped at both addresses where they appear.  Then the descriptor is
 * closed.  The backend could open the file again through /proc of another process.  But it could
 * neither write it nor map it for writing.
 *
 * One gap is left: mremap() stretches a writable mapping over what follows it in the file, and the
 * seals do not prevent that.  Therefore only pages that backends may write follow a backend's
 * writable pages.  The order of the regions in shmemlist.h makes sure of that [ipc-6].
 */

/*
 * Replaces the log by an inaccessible mapping.  So no other memory gets these addresses, and a
 * stray pointer causes a fault.
 */
static Status
hide_log(Shm *shm, uint64_t visible)
{
	shm->wal_buffers = NULL;
	if (mmap(shm->base, shm->layout.wal_buffer_bytes + visible, PROT_NONE,
			 MAP_PRIVATE | MAP_ANONYMOUS | MAP_NORESERVE | MAP_FIXED, -1, 0) == MAP_FAILED)
		return RUSD_NO_MEMORY;
	return RUSD_OK;
}

static Status
remap_readonly(Shm *shm, uint64_t begin, uint64_t end, Bytes *mapping)
{
	uint8_t *at = shm->base + shm->layout.wal_buffer_bytes + begin;

	if (begin == end)
		return RUSD_OK;
	if (mmap(at, end - begin, PROT_READ, MAP_SHARED | MAP_FIXED | MAP_NORESERVE, shm->memfd,
			 (off_t) begin) == MAP_FAILED)
		return RUSD_NO_MEMORY;
	*mapping = (Bytes){at, end - begin};
	return RUSD_OK;
}

/* The WAL buffers are mapped twice, at adjacent addresses.  Makes both mappings read-only. */
static Status
keep_log_readonly(Shm *shm, uint64_t visible)
{
	Bytes log;

	if (mmap(shm->base, shm->layout.wal_buffer_bytes, PROT_READ,
			 MAP_SHARED | MAP_FIXED | MAP_NORESERVE, shm->memfd, 0) == MAP_FAILED)
		return RUSD_NO_MEMORY;
	return remap_readonly(shm, 0, visible, &log);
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
	uint64_t visible;  /* the first byte that backends may read */
	uint64_t writable; /* the first byte of the regions that this process may write */
	uint64_t own;
	Status status;

	Check(shm->memfd >= 0 && count > 0 && slot + count <= shm->layout.slot_count);
	shm_regions(&shm->layout, regions);
	Check(regions[0].backends == SHM_NONE && regions[1].backends == SHM_READ);
	visible = regions[1].offset;
	writable = regions[1].offset;
	for (int i = 1; i < own_region && regions[i].backends == SHM_READ; i++)
		writable = regions[i + 1].offset;
	own = regions[SHM_REGION_area_bytes].offset + slot * stride;

	status = remap_readonly(shm, visible, writable, &shm->readonly[0]);
	if (status == RUSD_OK)
		status = remap_readonly(shm, regions[SHM_REGION_area_bytes].offset, own, &shm->readonly[1]);
	if (status == RUSD_OK)
		status = remap_readonly(shm, own + count * stride, shm->total_bytes, &shm->readonly[2]);
	if (status == RUSD_OK)
		status = keeps_log ? keep_log_readonly(shm, visible) : hide_log(shm, visible);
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
