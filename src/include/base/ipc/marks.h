/*
 * marks.h
 *	  Marks: bitmaps that tell a consumer which slots have something new, one bit for each slot.
 *
 * Any process sets marks.  The consumer takes them, by exchanging words with 0.  The consumer looks
 * at every turn, and usually finds no mark or one.  So it first reads the two words of `some`,
 * which tell which of the 128 words to look at.
 *
 * src/include/base/ipc/marks.h
 */
#ifndef IPC_MARKS_H
#define IPC_MARKS_H

#define MARK_WORDS 256 /* for up to 16,384 slots */
#define MAX_SLOTS (MARK_WORDS * 64)

typedef struct Marks
{
	cache_aligned _Atomic uint64_t
		some[MARK_WORDS / 64]; /* a bit for each word in which a mark was set */
	cache_aligned _Atomic uint64_t words[MARK_WORDS];
} Marks;

/* The caller must then set the consumer's latch. */
extern void marks_set(Marks *marks, uint32_t slot);
/*
 * Only the consumer calls this.  It finds the next word that has marks, and removes its marks.  The
 * search begins at the word *word, and sets *word to the word that it has found.  Bit n of *bits
 * stands for the slot *word * 64 + n.  Before the next call, the caller adds 1 to *word.  Returns
 * false if there are no more marks.
 */
extern bool marks_take(Marks *marks, uint32_t *word, uint64_t *bits);

extern bool marks_exist(const Marks *marks);

#endif /* IPC_MARKS_H */
