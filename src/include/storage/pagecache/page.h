/*
 * page.h
 *	  The header of every page, and how a reader gets a page.
 *
 * The number of a page is its place in the data file: page n lies at n * PAGE_BYTES.  New pages are
 * written into frames of shared memory.  When the disk has received them from the checkpointer, their
 * frames may go to other pages, and readers find them in the file, which each
 * process has mapped.  So the kernel's file cache holds what is often read, and the data may be
 * larger than the memory.  A reader never gets a pointer into that mapping, only a verified copy.
 *
 * A published page never changes; a changed one gets a new number.  A page has its own number and
 * birth in its header, and every pointer to it names the birth too.  So readers notice a lost,
 * stale or misdirected write.
 *
 * src/include/storage/pagecache/page.h
 */
#ifndef PAGECACHE_PAGE_H
#define PAGECACHE_PAGE_H

#include "base/ipc/area.h"
#include "base/ipc/root.h"
#include "base/ipc/shmem.h"

#define PAGE_BYTES 8192
#define PAGE_NONE UINT64_MAX
/*
 * A page may be split.  Then each half is like a page of its own, but for its length: it has a header, a
 * birth, a state, and is written and freed alone.  Half h of page n has the number PAGE_HALF + 2n + h.
 *
 * A half is as long as a page of the kernel, and begins where one does.  So no write to the file touches the other one.
 */
#define HALF_BYTES (PAGE_BYTES / 2)
#define PAGE_HALF (UINT64_C(1) << 62)

typedef enum PageKind
{
	PAGE_LEAF = 1,
	PAGE_INNER,
	PAGE_OVERFLOW
} PageKind;

typedef struct PageHeader
{
	/* Checksum of the page's other bytes: set when it is written to disk, 0 in memory. */
	uint32_t crc;
	uint16_t kind; /* PageKind */
	uint16_t used; /* its meaning depends on kind */
	uint64_t number;
	uint64_t birth; /* number of the first root that reaches the page */
} PageHeader;

StaticAssert(sizeof(PageHeader) == 24, "disk format");

typedef struct TreeSlot
{
	/* The four key bytes that follow the page's prefix: big-endian, filled up with zero bytes. */
	uint32_t head;
	uint16_t offset;      /* of the cell, from the beginning of the page */
	uint16_t length : 15; /* of the cell */
	uint16_t packed : 1;  /* the layout of a leaf cell (btree/treecell.c) */
} TreeSlot;

typedef struct TreePage
{
	PageHeader header; /* `used` is the number of cells */
	uint16_t level;    /* 0 for a leaf */
	uint16_t bottom;   /* offset of the lowest cell, or PAGE_BYTES if there is none */
	uint16_t garbage;  /* unused bytes among the cells, between `bottom` and the end of the page */
	/*
	 * How many bytes all keys of the page have in common at their beginning.  Bytes in overflow
	 * pages do not count, nor does the first cell of an inner page, which has no key.
	 */
	uint16_t prefix;
	TreeSlot slots[];
} TreePage;

StaticAssert(sizeof(TreePage) == 32, "disk format");
StaticAssert(sizeof(TreeSlot) == 8, "disk format");

/* A page of a chain.  A chain holds the part of a long key or value that its cell has no room for. */
typedef struct OverflowPage
{
	PageHeader header; /* used is the number of data bytes */
	uint64_t next;     /* the next page of the chain; PAGE_NONE: this is the last one */
	uint64_t next_birth;
	uint8_t data[];
} OverflowPage;

/*
 * Where a page is.  For each state, the list names the process that may change it.
 *
 * FREE, BROKEN, SPLIT
 *                      The applier.
 * ABSENT, STORED       The pager.  The applier too, but only to make the page free.  Both use
 *                      compare-and-swap, so only the first of them succeeds.
 * BUSY                 The pager.
 * RESIDENT             The checkpointer if the latest checkpoint has the page, or if the one under
 *                      way has written it.  Else the applier.
 * LEAVING              The checkpointer.  Before its checkpoint ends, it gives all these pages another
 *                      state.
 *
 * The applier does not make a page free while a checkpoint needs it [pagecache-3].  So it never
 * changes a page at the same time as the checkpointer does.
 */
typedef enum PageState
{
	PAGE_FREE,     /* no root reaches the page */
	PAGE_ABSENT,   /* it is in the data file, and the pager has to check it */
	PAGE_BUSY,     /* the pager checks it */
	PAGE_RESIDENT, /* it is in its frame */
	PAGE_STORED,   /* it is in the data file, and nobody reads a frame of it */
	/* It is in the data file, but somebody may still read its frame. */
	PAGE_LEAVING,
	PAGE_BROKEN, /* it is damaged, or the pager could not read it */
	PAGE_SPLIT   /* its halves have states of their own */
} PageState;

/*
 * There is a PageMeta for each page.  When a page is put into its place, `birth` is written first,
 * and then the state.
 */
typedef struct PageMeta
{
	_Atomic uint64_t birth;
	_Atomic uint32_t state; /* PageState */
	/*
	 * Used for an overflow page.  This is the distance to the next page of its chain: that page's
	 * number minus this page's number.  With it the applier can free a chain without reading the
	 * pages.  0: not known.
	 */
	_Atomic int32_t to_next;
	/* The first root without the page.  If it is not above `birth`, it is left from an earlier use. */
	_Atomic uint64_t death;
} PageMeta;

static inline bool
page_is_half(uint64_t number)
{
	return number >> 62 == 1; /* PAGE_NONE is no half */
}

/* Returns the page itself, or the one that the half belongs to. */
static inline uint64_t
page_whole(uint64_t number)
{
	return page_is_half(number) ? (number - PAGE_HALF) / 2 : number;
}

static inline size_t
page_length(uint64_t number)
{
	return page_is_half(number) ? HALF_BYTES : PAGE_BYTES;
}

/* Where the page begins in the data file. */
static inline uint64_t
page_offset(uint64_t number)
{
	return page_is_half(number) ? (number - PAGE_HALF) * HALF_BYTES : number * PAGE_BYTES;
}

/* The number must be that of a page, or of a half of one, that the layout has. */
static inline PageMeta *
page_meta_of(const Shm *shm, uint64_t number)
{
	return page_is_half(number) ? &shm->half_meta[number - PAGE_HALF] : &shm->page_meta[number];
}

/* For a page or a half that the caller has seen PAGE_RESIDENT, under a pin [pagecache-12]. */
static inline PageHeader *
page_in_frame(const Shm *shm, uint64_t number)
{
	ptrdiff_t frame = (ptrdiff_t) atomic_load_explicit(&shm->page_frames[page_whole(number)],
													   memory_order_relaxed) -
					  1;

	return (PageHeader *) (shm->frames + frame * PAGE_BYTES + page_offset(number) % PAGE_BYTES);
}

typedef enum FrameState
{
	FRAME_COLD, /* it has no page, and no memory */
	FRAME_WARM, /* it has no page, but memory */
	FRAME_IN_USE
} FrameState;

static inline FrameState
frame_state(const Shm *shm, uint64_t frame)
{
	return (FrameState) atomic_load_explicit(&shm->frame_states[frame], memory_order_relaxed);
}

/* Notes which page follows in the chain.  For the applier and the pager. */
static inline void
page_note_next(PageMeta *meta, uint64_t number, uint64_t next)
{
	int64_t distance = (int64_t) (next - number);

	if (next != PAGE_NONE && distance >= INT32_MIN && distance <= INT32_MAX)
		atomic_store_explicit(&meta->to_next, (int32_t) distance, memory_order_relaxed);
}

/* Pages that several reads lack, so that the disk can fetch them together. */
typedef struct PagesMissed
{
	uint32_t count;
	uint64_t numbers[1 + PAGES_NEXT];
} PagesMissed;

typedef bool (*PageIsSane)(const PageHeader *page);

/*
 * How a process reads pages.  If a page was not checked yet, page_fault() asks the pager for it and
 * calls wait().  If `area` and `wait` are both NULL, all pages must be in frames.
 */
typedef struct PageAccess PageAccess;
struct PageAccess
{
	Shm *shm;
	BackendArea *area; /* where page_fault() writes which page it wants */
	uint32_t slot;
	/*
	 * Waits for the page that page_fault() has asked for.  If this returns RUSD_OK, page_fault()
	 * looks at the page again.  If this returns any other status, page_fault() returns that status.
	 *
	 * After RUSD_AGAIN the pager still reads the page.  page_is_awaited() tells when it has
	 * finished.
	 */
	Status (*wait)(PageAccess *access);
	void *arg;
	/* While this is set, page_fault() does not wait.  It notes the page here, and returns RUSD_AGAIN. */
	PagesMissed *missed;
	uint64_t waited_ns; /* how long a backend has waited for pages so far; 0 in other processes */
	/*
	 * The work that was done through this access so far.  The unit is one step of a cursor.  Backends
	 * limit it per event loop iteration (rpc/rpc.h).
	 */
	uint64_t work;
	/* Bytes of the keys and values that reads have visited.  A backend takes them for its statistics. */
	uint64_t examined;
	/* The process will soon want most leaves, as when the log is repeated after a start. */
	bool wants_neighbours;
	/*
	 * Set by tree_scan_begin().  The process validates absent pages with it and leaves them absent, so
	 * that it does not delay others in the pager's queue.
	 */
	PageIsSane scan_check;
	bool scans_values;
};

/*
 * The wait() of essential processes.  It resets the latch, which may have been set for other work.
 * So the caller's loop must look at all its work afterwards.
 */
extern Status page_wait_latch(PageAccess *access);

/*
 * The slow path of page_get().  After RUSD_DAMAGED the caller must report an error, and not guess
 * an answer.
 */
extern Status page_fault(PageAccess *access, uint32_t set, uint64_t number, uint64_t birth,
						 const PageHeader **page);

/*
 * Asks the pager to raise CONDITION_VALUE_CORRUPT for a bad value in valid pages.  The access must
 * have an area.
 */
extern void page_report_value(PageAccess *access);

#define PAGE_COPY_WAYS 4
/* Visiting a page, usually for a binary search, counts this much in PageAccess.work. */
#define PAGE_WORK 3

/*
 * Gets a page that the caller's snapshot, or the applier's own tree, reaches.  The result is a frame
 * or a verified private copy.  A copy may be overwritten once the process has got PAGE_COPY_WAYS other
 * pages in the same `set`.  A caller that keeps the pointer longer must check page_is_still().
 */
static inline Status
page_get_in(PageAccess *access, uint32_t set, uint64_t number, uint64_t birth,
			const PageHeader **page)
{
	const PageMeta *meta;

	access->work += PAGE_WORK;
	/* No number of a page, or a half. */
	if (unlikely(number >= access->shm->layout.frame_count))
		return page_fault(access, set, number, birth, page);
	meta = &access->shm->page_meta[number];
	if (atomic_load_explicit(&meta->state, memory_order_acquire) != PAGE_RESIDENT ||
		unlikely(atomic_load_explicit(&meta->birth, memory_order_relaxed) != birth))
		return page_fault(access, set, number, birth, page);
	*page = page_in_frame(access->shm, number);
	return RUSD_OK;
}

/* The same in set 0, for a caller that uses one page at a time. */
static inline Status
page_get(PageAccess *access, uint64_t number, uint64_t birth, const PageHeader **page)
{
	return page_get_in(access, 0, number, birth, page);
}

/* Does a pointer that was obtained under the current pin still point to this page? */
static inline bool
page_is_still(const PageHeader *page, uint64_t number, uint64_t birth)
{
	return page->number == number && page->birth == birth;
}

/* Unlike a copy, a frame stays valid as long as the pin [pagecache-12]. */
static inline bool
page_is_frame(const Shm *shm, const PageHeader *page)
{
	return (uintptr_t) page - (uintptr_t) shm->frames < shm->layout.frame_count * PAGE_BYTES;
}

/*
 * Copies part of a page from the data file again, and verifies it against the checksum that it had in
 * a verified copy.  After false, the caller must get the whole page, which reports any corruption.
 */
extern bool page_copy_part(const Shm *shm, uint64_t number, uint32_t offset, uint32_t length,
						   uint32_t crc, void *to);

/* Like page_get(), for a caller that lacks the birth but knows that its pinned root has the page. */
extern Status page_get_pinned(PageAccess *access, uint64_t number, const PageHeader **page);

/*
 * To be called after PageAccess.wait() has returned RUSD_AGAIN.  Returns true until the pager has
 * finished with the page that this process has asked for.
 */
extern bool page_is_awaited(PageAccess *access);

/*
 * Waits until the pager has dealt with all of these pages, and empties the list.  The caller needs no pin,
 * because no page is touched.  Failures are left to whoever reads the page.
 */
extern void page_fetch_missed(PageAccess *access, PagesMissed *missed);

/* Only a hint: the page may leave its frame at any time. */
static inline bool
page_is_resident(const Shm *shm, uint64_t number)
{
	return number < shm->layout.frame_count &&
		   atomic_load_explicit(&shm->page_meta[number].state, memory_order_relaxed) ==
			   PAGE_RESIDENT;
}

/* Does this root, which the caller has pinned, reach the page or half?  Reads no page. */
extern bool page_is_in_root(const Shm *shm, uint64_t number, uint64_t root);

/* Must the pager check this page before anybody can read it? */
static inline bool
page_is_absent(const Shm *shm, uint64_t number)
{
	return page_whole(number) < shm->layout.frame_count &&
		   atomic_load_explicit(&page_meta_of(shm, number)->state, memory_order_relaxed) ==
			   PAGE_ABSENT;
}

/*
 * Asks the processor to load a part of a page into its cache, because it will be read soon.  The page
 * need not exist: the processor ignores an address that it cannot read.
 */
static inline void
page_prefetch(const PageAccess *access, uint64_t number, uint32_t from, uint32_t to)
{
	const Shm *shm = access->shm;
	const uint8_t *page;

	if (number >= shm->layout.frame_count)
		return;
	prefetch(&shm->page_meta[number]);
	if (atomic_load_explicit(&shm->page_frames[number], memory_order_relaxed) != 0)
		page = (const uint8_t *) page_in_frame(shm, number);
	else if (shm->file_pages != NULL)
		page = shm->file_pages + number * PAGE_BYTES;
	else
		return;
	for (uint32_t line = from; line < to; line += CACHE_LINE)
		prefetch(page + line);
}

/*
 * Names the pages that this process will want after the next page_get(), so that the pager can read
 * them early.  There are PAGES_NEXT of them at most.
 */
extern void page_expect(PageAccess *access, const uint64_t *numbers, uint32_t count);
/* The same for `count` pages, or halves, that follow each other in the file.  It is a guess, so only some are named. */
extern void page_expect_run(PageAccess *access, uint64_t first, uint64_t count);

/*
 * Maps the data file for this process, unless it is mapped already.  Returns RUSD_STOPPED if this
 * process cannot open files.  A backend inherits the mapping of the postmaster.
 */
extern Status page_map_file(Shm *shm);
extern void page_drop_file(Shm *shm);
/* Empties this process's cache of copies and returns its memory to the kernel. */
extern void page_drop_copies(const Shm *shm);

static inline bool
page_file_is_old(const Shm *shm)
{
	return unlikely(atomic_load_explicit(&shm->root->data_generation, memory_order_relaxed) !=
					shm->file_generation);
}

/* To be called after a root was read, and before its pages are read. */
static inline void
page_follow_file(Shm *shm)
{
	if (page_file_is_old(shm))
		page_drop_file(shm);
}

/* Would the data not fit into the file cache, even if no other file were there? */
static inline bool
page_cache_is_scarce(const Shm *shm, uint64_t pages_end)
{
	return shm->layout.cached_count > 0 && pages_end > 2 * shm->layout.cached_count;
}

/* From now on the kernel reads no other pages around one that this process touches in the data file. */
extern void page_read_at_random(Shm *shm);

typedef struct FileRange
{
	uint64_t begin;
	uint64_t end;
} FileRange;

/* Enough reads at a time to keep a disk busy.  More would delay the WAL and the reads of clients. */
#define READ_AHEAD_BATCH 32

/* Parts of the data file that this process will read soon. */
typedef struct ReadAhead
{
	const Shm *shm;
	uint32_t count;
	FileRange ranges[READ_AHEAD_BATCH];
} ReadAhead;

/* Adds bytes that begin in a page, unless that has a frame.  The number need not be valid. */
extern void read_ahead_add(ReadAhead *ahead, uint64_t number, uint32_t offset, uint64_t length);
/* Starts asynchronous reads in file order, and empties the list. */
extern void read_ahead_start(ReadAhead *ahead);

/* ---- tables.c ---- */
/*
 * Backends share ShmLayout.retained_bytes for their page tables, but each may have TABLES_LEAST, of
 * which it needs half for itself.  No process should have more than TABLES_MOST.
 */
#define TABLES_LEAST (256 * 1024)
#define TABLES_MOST (4 * 1024 * 1024)
/*
 * The applier writes into all frames that have memory.  Without page tables it would have two page
 * faults for each.  A frame takes 16 bytes of them, and the pages that it reads in the file take more.  So
 * the applier may have this many bytes more for each of the buffers.
 */
#define TABLES_FOR_BUFFER 128
/* Returns how many bytes of page tables a backend may have now. */
extern uint64_t page_tables_share(const Shm *shm);
/* Frees the page tables of this process for shared memory and for the data file. */
extern void page_drop_tables(const Shm *shm);
/* Does that if the page tables of this process have reached about `most` bytes. */
extern void page_trim_tables(const Shm *shm, uint64_t most);
/* Opens the file in /proc that page_trim_tables() reads, before a sandbox forbids that. */
extern void page_tables_open(void);

/* ---- pageread.c: pager ---- */

typedef struct Pager Pager;

/*
 * Makes the data file if there is none.  The process that writes into the file must make its name
 * durable.  In the server, `is_sane` is tree_page_is_sane().
 */
extern Status pager_create(Shm *shm, FileOps *fs, PageIsSane is_sane, Pager **result);
/*
 * Checks every page that a process has asked for or named, and wakes those who asked.  A damaged
 * page becomes PAGE_BROKEN, and its readers get RUSD_DAMAGED.  Then checks some of Shm.replay_pages.
 *
 * Returns RUSD_AGAIN if there is nothing to do, and RUSD_DAMAGED if no checkpoint has the damaged page.
 * Then the node must stop before one has it: the next start repeats the page from the log.
 */
extern Status pager_step(Pager *pager);
extern void pager_destroy(Pager *pager);

/* Consecutive pages of the data file in private memory, for a reader in file order. */
#define PAGE_RUN_MAX 32
typedef struct PageRun
{
	uint64_t first;
	uint64_t count;
	alignas(8) uint8_t bytes[PAGE_RUN_MAX * PAGE_BYTES];
} PageRun;

/*
 * Reads up to PAGE_RUN_MAX pages of a pinned root at once, past the OS page cache if the data does not
 * fit there.  The process must be able to open files.  Errors are left to page_run_get().
 */
extern void page_run_read(const Shm *shm, PageRun *run, uint64_t first, uint64_t count);
/*
 * Like page_get(), for a page or half that page_is_in_root() has named.  It is taken from `run` if it
 * is there and intact.  The caller must compare its birth with the pointer to it.
 */
extern Status page_run_get(PageAccess *access, const PageRun *run, uint64_t number,
						   PageIsSane is_sane, const PageHeader **page);

/*
 * Changes the states of pages and halves from PAGE_FREE to PAGE_ABSENT, because the recovered checkpoint
 * has them.  The map (space.h) is for `pages` pages.
 */
extern void pages_mark_stored(Shm *shm, const uint64_t *map, uint64_t pages);

/* Computes the checksum that the page has on disk. */
extern uint32_t page_checksum(const PageHeader *page);
/* Copies a page for writing or sending: with zeros in its unused bytes, and with a checksum. */
extern void page_seal(void *to, const PageHeader *page);
/*
 * Returns what is wrong with a page that was read from disk, or NULL if it is sound.  `is_sane` may
 * be NULL.
 */
extern const char *page_defect(const PageHeader *page, uint64_t number, PageIsSane is_sane);

#endif /* PAGECACHE_PAGE_H */
