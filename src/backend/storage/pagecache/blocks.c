/*
 * blocks.c
 *	  Gives the data file disk blocks before a checkpoint needs them, and takes back spare ones when the disk is full.
 *
 * Checkpointer only.  The file grows only between checkpoints [pagecache-9].
 *
 * src/backend/storage/pagecache/blocks.c
 */
#include "rusd.h"

#include "base/ipc/latch.h"
#include "base/ipc/positions.h"
#include "base/ipc/requests.h"
#include "base/ipc/root.h"
#include "base/ipc/slot.h"
#include "base/utils/log.h"
#include "checkpoint_int.h"

/*
 * While the disk has room, the file has blocks for spare pages: one for every GROW_PART pages in
 * use, but at least GROW_PAGES_LEAST and at most GROW_PAGES.
 */
#define GROW_PART 4
#define GROW_PAGES_LEAST 128
#define GROW_PAGES 2048
/* The reserve is this part of the pages in use, but not more than 64 MiB. */
#define RESERVE_PART 8
#define RESERVE_PAGES_MOST 8192
/* This part of the reserve is left when the disk is found to be full.  Half of that is for deletions. */
#define LEFT_WHEN_FULL 0.75
/*
 * After so many checkpoints in a row have failed, nobody waits for one any more.  The first ones may fail only because
 * the log has not given up its spare segment yet.  Who went on then would make the next one too large.
 */
#define FAILURES_HOPELESS 4
/* When nothing was written for this time, the file is cut to what it needs. */
#define QUIET_NS UINT64_C(1000000000)

void
checkpointer_reserve(Checkpointer *checkpointer, uint64_t pages)
{
	FileOps *fs = checkpointer->fs;
	int64_t size = fs->size(fs, checkpointer->file);

	checkpointer->reserve = pages;
	/*
	 * Usually all pages of the file have blocks.  But the file of a received snapshot may have
	 * holes.  For such a file it is not known which pages have blocks.
	 */
	checkpointer->grown =
		size > 0 && checkpointer->record.generation == 0 ? (uint64_t) size / PAGE_BYTES : 0;
	/* The map files of an earlier version are too short for halves.  On a full disk they stay as they are. */
	if (checkpointer->grown > 0)
	{
		int64_t result =
			map_reserve(checkpointer->fs, checkpointer->record.generation, checkpointer->grown);

		if (result < 0)
			log_warn("could not preallocate the map files", LOG_ERRNO((int) -result));
		/* cp and tar turn preallocated blocks into holes. */
		result =
			fs->allocate == NULL ? 0 : fs->allocate(fs, checkpointer->file, 0, (uint64_t) size);
		if (result < 0 && result != -EOPNOTSUPP && result != -ENOSYS)
			log_warn("could not preallocate the data file", LOG_ERRNO((int) -result));
	}
}

/*
 * Returns how many pages the file needs for the pages in use and `ahead` new ones.  The applier
 * takes the lowest free page, so new pages first fill the gaps between used ones.
 */
static uint64_t
pages_to_have(const Checkpointer *checkpointer, uint64_t ahead)
{
	uint64_t frames = checkpointer->shm->layout.frame_count;
	RootState root;

	shm_root_read(checkpointer->shm, &root);
	return Min(frames, Max(root.pages_end, frames - root.pages_free + ahead));
}

/*
 * Returns the number of pages for which the file has blocks beyond those in use.  On a full disk what exists
 * goes on in them.  Each new value leaves an old one there, until its history may go.
 */
static uint64_t
reserve_of(const Checkpointer *checkpointer)
{
	uint64_t part = pages_to_have(checkpointer, 0) / RESERVE_PART;

	return Max(checkpointer->reserve, Min(part, (uint64_t) RESERVE_PAGES_MOST));
}

/*
 * Returns the number of new pages for which the file should have blocks in advance.  On a full disk
 * this is only the reserve, because the log needs the same disk.
 */
static uint64_t
pages_ahead(const Checkpointer *checkpointer)
{
	uint64_t used = pages_to_have(checkpointer, 0);

	if (shm_disk_is_full(checkpointer->shm))
		return reserve_of(checkpointer);
	return reserve_of(checkpointer) +
		   Min(Max(used / GROW_PART, (uint64_t) GROW_PAGES_LEAST), (uint64_t) GROW_PAGES);
}

/* Allocates disk blocks for the first `end` pages of the file.  Returns 0 or -errno. */
static int64_t
grow_to(Checkpointer *checkpointer, uint64_t end)
{
	FileOps *fs = checkpointer->fs;
	uint64_t from = checkpointer->grown * PAGE_BYTES;
	int64_t size = fs->size(fs, checkpointer->file);
	int64_t result;

	if (size < 0)
		return size;
	if (end <= checkpointer->grown)
		return 0;
	/* The map files need little room.  They grow first, before the data file can fill the disk. */
	result = map_reserve(fs, checkpointer->record.generation, end);
	if (result < 0)
		return result;
	result = -EOPNOTSUPP;
	if (fs->allocate != NULL)
		result = fs->allocate(fs, checkpointer->file, from, end * PAGE_BYTES - from);
	if (result == -EOPNOTSUPP || result == -ENOSYS)
	{
		/*
		 * Earlier pages may not be synced yet.  Their errors must not be taken for a lack of room,
		 * which the last sync may report.
		 */
		if (fs->sync(fs, checkpointer->file) < 0)
			return -EIO;
		/* checkpointer->run is free, because no checkpoint is under way. */
		memset(checkpointer->run, 0, RUN_PAGES * PAGE_BYTES);
		from = Max(from, (uint64_t) size);
		for (result = 0; result >= 0 && from < end * PAGE_BYTES; from += RUN_PAGES * PAGE_BYTES)
			result =
				fs->pwrite(fs, checkpointer->file, checkpointer->run,
						   Min((uint64_t) RUN_PAGES * PAGE_BYTES, end * PAGE_BYTES - from), from);
		/* NFS may tell only now that there is no room. */
		if (result >= 0)
			result = fs->sync(fs, checkpointer->file);
	}
	if (result >= 0)
		checkpointer->grown = end;
	else
	{
		/*
		 * The disk is full.  Removes the blocks that were just added to the file, because the log
		 * needs them.
		 */
		int undone = fs->truncate(fs, checkpointer->file, (uint64_t) size);

		if (undone < 0)
			log_warn("could not truncate the data file after failing to extend it",
					 LOG_ERRNO(-undone));
	}
	return Min(result, 0);
}

static uint64_t
limit_when_full(const Checkpointer *checkpointer)
{
	uint64_t left = (uint64_t) (LEFT_WHEN_FULL / 2 * (double) reserve_of(checkpointer));

	return Max(checkpointer->grown, left + 1) - left;
}

static void
publish_limit(Checkpointer *checkpointer, uint64_t limit)
{
	ShmRequests *requests = checkpointer->shm->requests;
	uint64_t before = atomic_load_explicit(&requests->data_limit, memory_order_relaxed);

	atomic_store_explicit(&requests->data_limit, limit, memory_order_release);
	if (limit != 0 && before == 0)
		log_warn("no disk space to extend the data file: rejecting writes that need space",
				 LOG_UNSIGNED("pages", limit));
	else if (limit == 0 && before != 0)
	{
		log_info("disk space for the data file is available again");
		latch_set(&checkpointer->shm->latches[PROC_RAFT]);
	}
}

static Status
cut_to(Checkpointer *checkpointer, int64_t size, uint64_t pages)
{
	FileOps *fs = checkpointer->fs;

	if (pages * PAGE_BYTES >= (uint64_t) size)
		return RUSD_OK;
	checkpointer->grown = Min(checkpointer->grown, pages);
	return fs_status(fs->truncate(fs, checkpointer->file, pages * PAGE_BYTES));
}

Status
blocks_cut(Checkpointer *checkpointer)
{
	int64_t size = checkpointer->fs->size(checkpointer->fs, checkpointer->file);
	RootState root;
	uint64_t pages;

	if (size < 0)
		return RUSD_IO;
	/* A reader of an older root may still need any page that is not free. */
	shm_root_read(checkpointer->shm, &root);
	pages = Max(checkpointer->durable_end, root.pages_end);
	if (checkpointer->reserve != 0)
		pages = Max(pages, pages_to_have(checkpointer, pages_ahead(checkpointer)));
	return cut_to(checkpointer, size, pages);
}

/* Does nobody need the data file for this page, or for its halves? */
static bool
is_not_in_file(const Checkpointer *checkpointer, uint64_t number)
{
	const PageMeta *meta = page_meta_of(checkpointer->shm, number);
	const Release *release = &checkpointer->release;
	uint32_t state = atomic_load_explicit(&meta->state, memory_order_acquire);

	if (state == PAGE_SPLIT)
		return is_not_in_file(checkpointer, PAGE_HALF + 2 * number) &&
			   is_not_in_file(checkpointer, PAGE_HALF + 2 * number + 1);
	if (state != PAGE_RESIDENT)
		return state == PAGE_FREE;
	return page_whole(number) >= release->stayed_end ||
		   atomic_load_explicit(&meta->birth, memory_order_relaxed) > release->stayed_birth;
}

Status
blocks_give_back(Checkpointer *checkpointer)
{
	int64_t size = checkpointer->fs->size(checkpointer->fs, checkpointer->file);
	uint64_t pages;

	if (size < 0)
		return RUSD_IO;
	/* The file may end behind the first half of a page. */
	for (pages = Min(((uint64_t) size + PAGE_BYTES - 1) / PAGE_BYTES,
					 checkpointer->shm->layout.frame_count);
		 pages > checkpointer->durable_end && is_not_in_file(checkpointer, pages - 1); pages--)
		continue;
	return cut_to(checkpointer, size, pages);
}

/*
 * Asks the walwriter to give up log segments that it keeps for other members, or withdraws this
 * request.  Returns whether the request had been made before.
 */
static bool
want_room(Checkpointer *checkpointer, bool wanted)
{
	Shm *shm = checkpointer->shm;
	bool before = atomic_exchange_explicit(&shm->requests->room_wanted, wanted ? 1 : 0,
										   memory_order_acq_rel) != 0;

	if (wanted && !before)
		latch_set(&shm->latches[PROC_WALWRITER]);
	return before;
}

bool
blocks_are_short(const Checkpointer *checkpointer)
{
	return checkpointer->reserve != 0 &&
		   checkpointer->grown < pages_to_have(checkpointer, reserve_of(checkpointer));
}

/* The walwriter may be making the next segment and a spare one, and may take half of the rest. */
static uint64_t
room_beside_wal(const Shm *shm, int64_t room)
{
	return (uint64_t) Max(room - 2 * (int64_t) shm->layout.wal_segment_bytes, 0) / 2;
}

uint64_t
blocks_within_reach(const Shm *shm, FileOps *fs, int64_t file_bytes)
{
	int64_t room = fs->room == NULL ? -1 : fs->room(fs);

	return room < 0 || file_bytes < 0
			   ? 0
			   : ((uint64_t) file_bytes + room_beside_wal(shm, room)) / PAGE_BYTES;
}

/*
 * Tells how many pages may be in use before the next look, whatever the WAL takes until then.
 * Otherwise the fastest writers would use up the reserve before anybody finds the disk full.
 */
static void
blocks_tell_room(const Checkpointer *checkpointer)
{
	FileOps *fs = checkpointer->fs;
	/* Beside the file of the last generation this one has no blocks yet. */
	bool is_known = checkpointer->reserve != 0 && !checkpointer->has_old && fs->room != NULL;
	int64_t room = is_known ? fs->room(fs) : -1;
	int64_t size = fs->size(fs, checkpointer->file);
	uint64_t more = (uint64_t) Max(room, 0) / 2 / PAGE_BYTES;
	uint64_t pages = checkpointer->grown + room_beside_wal(checkpointer->shm, room) / PAGE_BYTES;
	uint64_t left = (uint64_t) (LEFT_WHEN_FULL * (double) reserve_of(checkpointer));

	uint64_t reach = room < 0 || checkpointer->failures >= FAILURES_HOPELESS
						 ? 0
						 : blocks_within_reach(checkpointer->shm, fs, size);
	ShmRequests *requests = checkpointer->shm->requests;

	atomic_store_explicit(&requests->data_room, room < 0 ? 0 : Max(pages, left + 1) - left,
						  memory_order_relaxed);
	atomic_store_explicit(&requests->data_blocks, reach, memory_order_relaxed);
	/* It may be unknown which pages have blocks.  Deletions are the way out of a full disk, so for them all count. */
	atomic_store_explicit(&requests->data_most,
						  room < 0 || size < 0 ? 0 : (uint64_t) size / PAGE_BYTES + more,
						  memory_order_relaxed);
	atomic_store_explicit(&requests->data_for_deletions, left / 2, memory_order_relaxed);
}

/*
 * Was nothing written for a while?  Pages at the end of the file often become free only after the
 * last checkpoint, for example those that a defragmentation has moved.
 *
 * A replay publishes nothing for seconds, but takes pages.  It will need the end of the file again, and its
 * reads would have to wait while the kernel cuts that off.
 */
static bool
is_quiet(Checkpointer *checkpointer, uint64_t now)
{
	uint64_t taken =
		atomic_load_explicit(&checkpointer->shm->positions->pages_taken, memory_order_relaxed);

	if (taken != checkpointer->quiet_taken)
	{
		checkpointer->quiet_taken = taken;
		checkpointer->quiet_ns = now;
	}
	return now - checkpointer->quiet_ns >= QUIET_NS;
}

static Status
keep_reserve(Checkpointer *checkpointer)
{
	uint64_t now = checkpointer->clock->monotonic_ns(checkpointer->clock);
	int64_t size = checkpointer->fs->size(checkpointer->fs, checkpointer->file);
	int64_t result;
	bool was_wanted;
	Status status;

	if (size >= 0)
		atomic_store_explicit(&checkpointer->shm->positions->file_bytes, (uint64_t) size,
							  memory_order_relaxed);
	/*
	 * While `has_old` is set, the previous data file still exists.  Its blocks will soon be free,
	 * so this function does nothing until then.
	 */
	if (checkpointer->reserve == 0 || checkpointer->has_old)
		return RUSD_OK;
	if (is_quiet(checkpointer, now) || shm_disk_is_full(checkpointer->shm))
	{
		status = blocks_cut(checkpointer);
		if (status != RUSD_OK)
			return status;
	}
	if (!blocks_are_short(checkpointer))
	{
		publish_limit(checkpointer, 0);
		return RUSD_OK;
	}
	if (now < checkpointer->grow_at_ns)
		return RUSD_OK;
	result = grow_to(checkpointer, pages_to_have(checkpointer, pages_ahead(checkpointer)));
	was_wanted = want_room(checkpointer, fs_status(result) == RUSD_NO_ROOM);
	if (fs_status(result) == RUSD_NO_ROOM)
		result = grow_to(checkpointer, pages_to_have(checkpointer, reserve_of(checkpointer)));
	if (fs_status(result) == RUSD_NO_ROOM)
	{
		checkpointer->grow_at_ns = now + (was_wanted ? RETRY_NS : RETRY_SOON_NS);
		if (was_wanted)
			publish_limit(checkpointer, limit_when_full(checkpointer));
		return RUSD_OK;
	}
	if (result == 0)
		publish_limit(checkpointer, 0);
	return fs_status(result);
}

Status
blocks_keep(Checkpointer *checkpointer)
{
	Status status = keep_reserve(checkpointer);

	blocks_tell_room(checkpointer);
	return status;
}
