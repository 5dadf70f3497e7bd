/*
 * heap.h
 *	  Binary max-heaps in arrays: the entry that sorts last is on top.
 *
 * DEFINE_HEAP(name, Entry, Order, comes_before) defines the functions of a heap of entries of this
 * type.  comes_before(order, a, b) gets pointers to two entries.
 *
 *		name_add(order, entries, count, entry)		entries[count] must be allocated
 *		name_replace(order, entries, count, entry)	replaces the top entry
 *		name_pop(order, entries, count)				moves the top entry to entries[count - 1]
 *		name_sort(order, entries, count)			sorts the heap in place (heapsort)
 *
 * src/include/base/utils/heap.h
 */
#ifndef UTILS_HEAP_H
#define UTILS_HEAP_H

#define DEFINE_HEAP(name, Entry, Order, comes_before)                                              \
	may_be_unused static void name##_add(Order order, Entry *entries, uint32_t count, Entry entry) \
	{                                                                                              \
		uint32_t hole = count;                                                                     \
                                                                                                   \
		for (; hole > 0 && comes_before(order, &entries[(hole - 1) / 2], &entry);                  \
			 hole = (hole - 1) / 2)                                                                \
			entries[hole] = entries[(hole - 1) / 2];                                               \
		entries[hole] = entry;                                                                     \
	}                                                                                              \
                                                                                                   \
	static void name##_replace(Order order, Entry *entries, uint32_t count, Entry entry)           \
	{                                                                                              \
		uint32_t hole = 0;                                                                         \
                                                                                                   \
		for (uint32_t child = 1; child < count; child = 2 * hole + 1)                              \
		{                                                                                          \
			if (child + 1 < count && comes_before(order, &entries[child], &entries[child + 1]))    \
				child++;                                                                           \
			if (!comes_before(order, &entry, &entries[child]))                                     \
				break;                                                                             \
			entries[hole] = entries[child];                                                        \
			hole = child;                                                                          \
		}                                                                                          \
		entries[hole] = entry;                                                                     \
	}                                                                                              \
                                                                                                   \
	static void name##_pop(Order order, Entry *entries, uint32_t count)                            \
	{                                                                                              \
		Entry top = entries[0];                                                                    \
                                                                                                   \
		name##_replace(order, entries, count - 1, entries[count - 1]);                             \
		entries[count - 1] = top;                                                                  \
	}                                                                                              \
                                                                                                   \
	may_be_unused static void name##_sort(Order order, Entry *entries, uint32_t count)             \
	{                                                                                              \
		for (; count > 1; count--)                                                                 \
			name##_pop(order, entries, count);                                                     \
	}

#endif /* UTILS_HEAP_H */
