/*
 * heap.c
 *	  The memory of OpenSSL in the postmaster and in its children.
 *
 * A new process shares all pages with the postmaster until it writes into them.  malloc() would
 * write into most of them during a handshake: it keeps sizes and lists between the objects, and
 * fills the gaps between the postmaster's objects.  So a heap of its own serves OpenSSL.  It keeps
 * its books apart from the objects, and a new process gets only pages that the postmaster does not
 * use.  It takes the first gap that is large enough.  So what is left after a handshake lies close
 * together, and the other pages go back to the kernel.
 *
 * src/backend/tls/heap.c
 */
#include "rusd.h"

#include <sys/mman.h>
#include <unistd.h>

#include "tls/heap.h"

#ifndef __has_feature
#define __has_feature(x) 0
#endif
#if defined(__SANITIZE_ADDRESS__) || __has_feature(address_sanitizer)
#define WITH_SANITIZER true
#else
#define WITH_SANITIZER false
#endif

#define PIECE_BYTES 16
#define HEAP_PIECES (64 * 1024)
#define HEAP_ALIGNMENT 65536 /* the largest page of a machine */
/* The postmaster leaves this many pieces to its children. */
#define PIECES_LEFT (16 * 1024)
/*
 * Most objects of this size are buffers for records, which are taken and given back with each read
 * and write.  So the search for their place begins where the last one was.
 */
#define LARGE_PIECES (8192 / PIECE_BYTES)
/* The kernel promises memory in such steps. */
#define STEP_PIECES (64 * 1024 / PIECE_BYTES)
#define WORD_PIECES 64

/* A bit for each piece. */
typedef struct HeapWord
{
	uint64_t taken;
	uint64_t last; /* the last piece of an object */
} HeapWord;

typedef struct Heap
{
	uint8_t *memory; /* NULL if there is no heap */
	uint32_t begin;  /* what lies before this piece belongs to the parent process */
	uint32_t end;    /* this process takes no piece from here on */
	uint32_t usable; /* the pieces before this one can be written */
	uint32_t hint;   /* no piece between `begin` and this one is free */
	uint32_t large;  /* where the search for a large gap begins */
} Heap;

/* Each new process writes the first one, which lies with the other small variables. */
static Heap heap;
static HeapWord words[HEAP_PIECES / WORD_PIECES];

void
tls_heap_open(void)
{
	/* Lies beside the other variables, and so in the same page table. */
	static uint8_t place[HEAP_PIECES * PIECE_BYTES] __attribute__((aligned(HEAP_ALIGNMENT)));

	/* The sanitizer watches only malloc().  The kernel shall promise only what is used. */
	if (WITH_SANITIZER ||
		mmap(place, sizeof(place), PROT_NONE,
			 MAP_PRIVATE | MAP_ANONYMOUS | MAP_NORESERVE | MAP_FIXED, -1, 0) == MAP_FAILED)
		return;
	heap.memory = place;
	heap.end = HEAP_PIECES - PIECES_LEFT;
}

static uint32_t
pieces_of_page(void)
{
	return (uint32_t) sysconf(_SC_PAGESIZE) / PIECE_BYTES;
}

/* Returns the first piece from `at` on that is taken, or that is free, or `end` if there is none. */
static uint32_t
heap_find(uint32_t at, uint32_t end, bool taken)
{
	uint64_t flip = taken ? 0 : ~UINT64_C(0);
	uint64_t from = ~UINT64_C(0) << at % WORD_PIECES;

	for (; at < end; at = (at / WORD_PIECES + 1) * WORD_PIECES)
	{
		uint64_t found = (words[at / WORD_PIECES].taken ^ flip) & from;

		if (found != 0)
			return Min(end, at / WORD_PIECES * WORD_PIECES + (uint32_t) __builtin_ctzll(found));
		from = ~UINT64_C(0);
	}
	return end;
}

static uint32_t
heap_last_piece(uint32_t at)
{
	uint64_t from = ~UINT64_C(0) << at % WORD_PIECES;
	uint32_t word = at / WORD_PIECES;

	while ((words[word].last & from) == 0)
	{
		from = ~UINT64_C(0);
		word++;
		Check(word < lengthof(words));
	}
	return word * WORD_PIECES + (uint32_t) __builtin_ctzll(words[word].last & from);
}

static void
heap_mark(uint32_t at, uint32_t count, bool taken)
{
	while (count > 0)
	{
		uint32_t here = Min(count, WORD_PIECES - at % WORD_PIECES);
		uint64_t bits = ~UINT64_C(0) >> (WORD_PIECES - here) << at % WORD_PIECES;
		uint64_t *word = &words[at / WORD_PIECES].taken;

		*word = taken ? *word | bits : *word & ~bits;
		at += here;
		count -= here;
	}
}

static bool
heap_grow(uint32_t needed)
{
	uint32_t usable = Min(AlignUp(needed, (uint32_t) STEP_PIECES), HEAP_PIECES);

	if (mprotect(heap.memory, (size_t) usable * PIECE_BYTES, PROT_READ | PROT_WRITE) != 0)
		return false;
	heap.usable = usable;
	return true;
}

void
tls_heap_inherit(void)
{
	uint32_t word = lengthof(words);

	if (heap.memory == NULL)
		return;
	while (word > 0 && words[word - 1].taken == 0)
		word--;
	heap.begin = heap.hint = heap.large = AlignUp(word * WORD_PIECES, pieces_of_page());
	heap.end = HEAP_PIECES;
}

void
tls_heap_leave(void)
{
	heap.end = heap.begin;
}

void *
tls_heap_take(size_t size)
{
	uint32_t count, at, next;

	if (heap.memory == NULL || size > (size_t) HEAP_PIECES * PIECE_BYTES)
		return NULL;
	count = Max((uint32_t) ((size + PIECE_BYTES - 1) / PIECE_BYTES), 1);
	if (count >= LARGE_PIECES)
		at = heap_find(heap.large, heap.end, false);
	else
		heap.hint = at = heap_find(heap.hint, heap.end, false);
	while (at + count <= heap.end && (next = heap_find(at, at + count, true)) < at + count)
		at = heap_find(next, heap.end, false);
	if (at + count > heap.end || (at + count > heap.usable && !heap_grow(at + count)))
		return NULL;
	if (count >= LARGE_PIECES)
		heap.large = at;
	heap_mark(at, count, true);
	words[(at + count - 1) / WORD_PIECES].last |= UINT64_C(1) << (at + count - 1) % WORD_PIECES;
	return heap.memory + (size_t) at * PIECE_BYTES;
}

bool
tls_heap_has(const void *memory)
{
	return heap.memory != NULL &&
		   (uintptr_t) memory - (uintptr_t) heap.memory < (size_t) HEAP_PIECES * PIECE_BYTES;
}

static uint32_t
heap_piece_of(const void *memory)
{
	return (uint32_t) (((const uint8_t *) memory - heap.memory) / PIECE_BYTES);
}

size_t
tls_heap_size(const void *memory)
{
	uint32_t at = heap_piece_of(memory);

	return (size_t) (heap_last_piece(at) - at + 1) * PIECE_BYTES;
}

void
tls_heap_give(const void *memory)
{
	uint32_t at = heap_piece_of(memory), last;

	/* What the parent process has taken would be free only here, in a page that it still uses. */
	if (at < heap.begin)
		return;
	last = heap_last_piece(at);
	words[last / WORD_PIECES].last &= ~(UINT64_C(1) << last % WORD_PIECES);
	heap_mark(at, last - at + 1, false);
	heap.hint = Min(heap.hint, at);
	if (last - at + 1 >= LARGE_PIECES)
		heap.large = Min(heap.large, at);
}

void
tls_heap_trim(void)
{
	uint32_t at = heap_find(heap.begin, heap.usable, false), next;
	uint32_t page = pieces_of_page();

	for (; at < heap.usable; at = heap_find(next, heap.usable, false))
	{
		uint32_t first = AlignUp(at, page), end;

		next = heap_find(at, heap.usable, true);
		end = next / page * page;
		if (first < end)
			(void) madvise(heap.memory + (size_t) first * PIECE_BYTES,
						   (size_t) (end - first) * PIECE_BYTES, MADV_DONTNEED);
	}
}
