/*
 * spelling.h
 *	  Tells how much a misspelled name differs from a known one.  For server and tools.
 *
 * src/include/base/utils/spelling.h
 */
#ifndef UTILS_SPELLING_H
#define UTILS_SPELLING_H

/* The greatest length of `right`.  A longer name counts as entirely different. */
#define SPELLING_MAX 63

/*
 * Returns how many letters must be added, removed, changed or swapped with a neighbour to make
 * `left` equal to `right`.  The result is exact only if it is below `limit`.
 */
extern size_t spelling_distance(const char *left, const char *right, size_t limit);

#endif /* UTILS_SPELLING_H */
