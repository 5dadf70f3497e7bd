/*
 * copies.c
 *	  Verified private copies of pages in the data file.
 *
 * The kernel may evict a mapped page and read it again between any two instructions, so a checksum
 * computed in place proves nothing about the next access.  This is the only file that reads the
 * mapping: it copies first, verifies the copy, and hands out only the copy [pagecache-8].
 *
 * Each process has a small set-associative LRU cache of copies.  The caller chooses the set, and so
 * controls which reads can evict a page that it is still using.  A published page never changes, so
 * its number and birth identify a copy for as long as the data file is the same.  The threads of a
 * backend never read pages at the same time.
 *
 * src/backend/storage/pagecache/copies.c
 */
#include "rusd.h"

#include <fcntl.h>
#include <sys/mman.h>

#include "base/port/crc32c.h"
#include "base/port/mapped.h"
#include "base/utils/log.h"
#include "pagecache_int.h"

/* All zero is an empty set, because no page has birth 0. */
typedef struct CopySet
{
	union
	{
		PageHeader header;
		uint8_t bytes[PAGE_BYTES];
	} pages[PAGE_COPY_WAYS];
	uint64_t last_use[PAGE_COPY_WAYS];
	uint64_t uses;
} CopySet;

StaticAssert(sizeof(CopySet) <= SHM_COPY_SET_BYTES, "a set fits into its mapping");

/* A set stays mapped as long as `shm` exists, so page_is_still() can always read a header. */
static CopySet *
copy_set(Shm *shm, uint32_t set)
{
	Check(set < SHM_COPY_SETS);
	if (unlikely(shm->page_copies[set] == NULL))
	{
		void *memory = mmap(NULL, SHM_COPY_SET_BYTES, PROT_READ | PROT_WRITE,
							MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);

		shm->page_copies[set] = memory == MAP_FAILED ? NULL : memory;
	}
	return shm->page_copies[set];
}

/* Returns the buffer that holds the page, or else the least recently used one. */
static PageHeader *
choose_copy(CopySet *set, uint64_t number, uint64_t birth)
{
	uint32_t chosen = 0;

	for (uint32_t way = 0; way < PAGE_COPY_WAYS; way++)
	{
		if (page_is_still(&set->pages[way].header, number, birth))
		{
			chosen = way;
			break;
		}
		if (set->last_use[way] < set->last_use[chosen])
			chosen = way;
	}
	set->last_use[chosen] = ++set->uses;
	return &set->pages[chosen].header;
}

/* Returns the defect, or NULL. */
static const char *
copy_and_verify(const Shm *shm, uint64_t number, uint64_t birth, PageIsSane is_sane,
				PageHeader *copy)
{
	const char *defect;

	if (!mapped_copy(copy, shm->file_pages + page_offset(number), page_length(number)))
		return "I/O error or truncated file";
	defect = page_defect(copy, number, is_sane);
	return defect == NULL && copy->birth != birth ? DEFECT_STALE : defect;
}

Status
page_copy(PageAccess *access, uint32_t set, uint64_t number, uint64_t birth, PageIsSane is_sane,
		  const PageHeader **page)
{
	Shm *shm = access->shm;
	CopySet *copies = copy_set(shm, set);
	Status status = copies == NULL ? RUSD_NO_MEMORY : page_map_file(shm);
	PageHeader *copy;

	Assert(birth != 0);
	if (status != RUSD_OK)
		return status;
	copy = choose_copy(copies, number, birth);
	if (!page_is_still(copy, number, birth))
	{
		const char *defect = copy_and_verify(shm, number, birth, is_sane, copy);

		if (unlikely(defect != NULL))
		{
			copy->birth = 0;
			return is_sane != NULL ? RUSD_AGAIN : corrupt_report(access, number, birth, defect);
		}
	}
	*page = copy;
	return RUSD_OK;
}

bool
page_copy_part(const Shm *shm, uint64_t number, uint32_t offset, uint32_t length, uint32_t crc,
			   void *to)
{
	uint32_t state = atomic_load_explicit(&page_meta_of(shm, number)->state, memory_order_relaxed);

	Assert(offset + length <= page_length(number));
	return shm->file_pages != NULL && (state == PAGE_STORED || state == PAGE_ABSENT) &&
		   mapped_copy(to, shm->file_pages + page_offset(number) + offset, length) &&
		   crc32c(0, to, length) == crc;
}

void
page_drop_copies(const Shm *shm)
{
	for (uint32_t set = 0; set < SHM_COPY_SETS; set++)
	{
		void *copies = shm->page_copies[set];

		/* madvise() refuses locked memory. */
		if (copies != NULL && madvise(copies, SHM_COPY_SET_BYTES, MADV_DONTNEED) != 0)
			memset(copies, 0, SHM_COPY_SET_BYTES);
	}
}

void
page_read_at_random(Shm *shm)
{
	shm->reads_at_random = true;
	if (shm->file_pages != NULL)
		(void) madvise((void *) (uintptr_t) shm->file_pages, shm->layout.frame_count * PAGE_BYTES,
					   MADV_RANDOM);
}

/* The kernel truncates a larger request to the device's limit, which is at least this by default. */
#define READ_AHEAD_BYTES (128 * 1024)

void
read_ahead_add(ReadAhead *ahead, uint64_t number, uint32_t offset, uint64_t length)
{
	const Shm *shm = ahead->shm;
	uint64_t begin = page_offset(number) + offset;

	if (page_whole(number) >= shm->layout.frame_count || shm->file_pages == NULL ||
		atomic_load_explicit(&page_meta_of(shm, number)->state, memory_order_relaxed) ==
			PAGE_RESIDENT)
		return;
	ahead->ranges[ahead->count++] =
		(FileRange){begin - begin % shm_machine_page(), Min(begin + Min(length, READ_AHEAD_BYTES),
															shm->layout.frame_count * PAGE_BYTES)};
	if (ahead->count == lengthof(ahead->ranges))
		read_ahead_start(ahead);
}

static int
compare_ranges(const void *left, const void *right)
{
	uint64_t a = ((const FileRange *) left)->begin;
	uint64_t b = ((const FileRange *) right)->begin;

	return (a > b) - (a < b);
}

/* Ranges less than a page apart are merged, because another request costs more than the gap. */
void
read_ahead_start(ReadAhead *ahead)
{
	const FileRange *next = ahead->ranges;
	const FileRange *end = next + ahead->count;

	qsort(ahead->ranges, ahead->count, sizeof(FileRange), compare_ranges);
	while (next < end)
	{
		FileRange run = *next++;

		for (; next < end && next->begin < run.end + PAGE_BYTES &&
			   next->end - run.begin <= READ_AHEAD_BYTES;
			 next++)
			run.end = Max(run.end, next->end);
		(void) madvise((void *) (uintptr_t) (ahead->shm->file_pages + run.begin),
					   run.end - run.begin, MADV_WILLNEED);
	}
	ahead->count = 0;
}

Status
page_map_file(Shm *shm)
{
	uint64_t generation = atomic_load_explicit(&shm->root->data_generation, memory_order_acquire);
	char name[DATA_NAME_BYTES];
	int file;

	if (shm->file_pages != NULL)
		return RUSD_OK;
	if (shm->fs == NULL)
		return RUSD_STOPPED;
	data_file_name(name, generation);
	/* A read-only descriptor ensures that the mapping cannot be made writable. */
	file = shm->fs->open(shm->fs, name, O_RDONLY);
	if (file >= 0)
	{
		shm->file_pages = shm->fs->map(shm->fs, file, shm->layout.frame_count * PAGE_BYTES);
		shm->file_generation = generation;
		shm->fs->close(shm->fs, file);
	}
	if (shm->reads_at_random)
		page_read_at_random(shm);
	if (shm->file_pages != NULL)
		return RUSD_OK;
	log_error("the data file cannot be mapped into memory", LOG_TEXT("file", name),
			  LOG_ERRNO(file < 0 ? -file : errno));
	return RUSD_IO;
}

static uint32_t
checksum_of(const PageHeader *page, size_t length)
{
	return crc32c(0, (const uint8_t *) page + sizeof(page->crc), length - sizeof(page->crc));
}

uint32_t
page_checksum(const PageHeader *page)
{
	return checksum_of(page, page_length(page->number));
}

/* [pagecache-20] Stays within the page even if its structure has not been validated. */
void
page_seal(void *to, const PageHeader *page)
{
	const TreePage *tree = (const TreePage *) page;
	size_t length = page_length(page->number);
	bool is_tree = page->kind != PAGE_OVERFLOW, has_holes = is_tree && tree->garbage > 0;
	size_t head = is_tree ? sizeof(TreePage) + page->used * sizeof(TreeSlot)
						  : sizeof(OverflowPage) + page->used;
	size_t end = is_tree && !has_holes ? Min(tree->bottom, length) : length;

	memcpy(to, page, length);
	if (head < end)
		memset((uint8_t *) to + head, 0, end - head);
	for (const TreeSlot *s = tree->slots; has_holes && head < end && s < tree->slots + page->used;
		 s++)
		if ((size_t) s->offset + s->length <= length)
			memcpy((uint8_t *) to + s->offset, (const uint8_t *) page + s->offset, s->length);
	memcpy(to, &(uint32_t){checksum_of(to, length)}, sizeof(page->crc));
}

const char *
page_defect(const PageHeader *page, uint64_t number, PageIsSane is_sane)
{
	/* A corrupt header may have the number of a longer page. */
	if (page->crc != checksum_of(page, page_length(number)))
		return "checksum does not match";
	if (page->number != number)
		return "wrong page number: a write was misdirected";
	if (page->kind < PAGE_LEAF || page->kind > PAGE_OVERFLOW)
		return "unknown kind of page";
	if (is_sane != NULL && !is_sane(page))
		return "invalid page structure";
	return NULL;
}
