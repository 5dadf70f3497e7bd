/*
 * heap.h
 *	  Heaps in arrays.  The entry that stands last in their order is on top.
 *
 * DEFINE_HEAP(name, Entry, Order, comes_before) defines the functions of a heap of entries of this
 * type.  comes_before(order, a, b) gets pointers to two entries.
 *
 *		name_add(order, entries, count, entry)		there is room for entries[count]
 *		name_replace(order, entries, count, entry)	the entry takes the place of the top one
 *		name_pop(order, entries, count)				the top one leaves the heap, to entries[count - 1]
 *		name_sort(order, entries, count)			the heap becomes an array in its order
 *
 * src/include/base/utils/heap.h
 */
#ifndef UTILS_HEAP_H
#define UTILS_HEAP_H

#define DEFINE_HEAP(name, Entry, Order, comes_before)                                              \
	may_be_unused static void name##_add(Order order, Entry *entries, uint32_t count, Entry entry) \
	{                                                                                              \
		uint32_t place = count;                                                                    \
                                                                                                   \
		for (; place > 0 && comes_before(order, &entries[(place - 1) / 2], &entry);                \
			 place = (place - 1) / 2)                                                              \
			entries[place] = entries[(place - 1) / 2];                                             \
		entries[place] = entry;                                                                    \
	}                                                                                              \
                                                                                                   \
	static void name##_replace(Order order, Entry *entries, uint32_t count, Entry entry)           \
	{                                                                                              \
		uint32_t place = 0;                                                                        \
                                                                                                   \
		for (uint32_t child = 1; child < count; child = 2 * place + 1)                             \
		{                                                                                          \
			if (child + 1 < count && comes_before(order, &entries[child], &entries[child + 1]))    \
				child++;                                                                           \
			if (!comes_before(order, &entry, &entries[child]))                                     \
				break;                                                                             \
			entries[place] = entries[child];                                                       \
			place = child;                                                                         \
		}                                                                                          \
		entries[place] = entry;                                                                    \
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
