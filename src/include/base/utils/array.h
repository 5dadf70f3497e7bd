/*
 * array.h
 *	  Grows and sorts arrays on the heap.
 *
 * src/include/base/utils/array.h
 */
#ifndef UTILS_ARRAY_H
#define UTILS_ARRAY_H

/*
 * Makes `items` hold at least `needed` elements, at least doubling `capacity` if it is too small.
 * Returns false, and changes nothing, if there is no memory.  Evaluates its arguments repeatedly.
 */
#define array_reserve(items, capacity, needed)                                                     \
	(likely((size_t) (needed) <= (size_t) (capacity)) || ({                                        \
		 size_t capacity_ = Max(Max(2 * (size_t) (capacity), (size_t) (needed)), (size_t) 16);     \
		 typeof(items) grown_ = reallocarray(items, capacity_, sizeof(*(items)));                  \
                                                                                                   \
		 if (grown_ != NULL)                                                                       \
			 (items) = grown_, (capacity) = (typeof(capacity)) capacity_;                          \
		 grown_ != NULL;                                                                           \
	 }))

/* For qsort() on 64-bit numbers that are not negative. */
static inline int
compare_uint64(const void *left, const void *right)
{
	uint64_t a = *(const uint64_t *) left, b = *(const uint64_t *) right;

	return (a > b) - (a < b);
}

#endif /* UTILS_ARRAY_H */
