/*
 * hashmarks.c
 *	  Hashes changes while they are written, so that a compaction need not read the history that it removes.
 *
 * Applier only.  The hash of a compaction covers all changes since the one before (MAINT-34), and their
 * removal waits for it.  Most of these changes have left the memory by then.  So the applier keeps a checksum of
 * all that it has written, and notes it from time to time in a mark.  The checksum of the changes between two
 * marks follows from those two.  The compaction reads only the changes before its first mark and behind its
 * last one.
 *
 * Marks are not stored.  After a start they begin with the first change that is replayed.
 *
 * src/backend/store/hashmarks.c
 */
#include "rusd.h"

#include "port/crc32c.h"
#include "store_int.h"

/*
 * Marks lie this part of the history apart.  So a compaction reads about this part of it, and a history of a
 * trillion revisions has fewer than HASH_MARKS.
 */
#define APART_PART 128

static const HashMark *
mark_at(const HashMarks *marks, uint64_t number)
{
	return &marks->ring[number % HASH_MARKS];
}

void
hash_marks_add(Store *store, Bytes key, const TreeValue *version)
{
	HashMarks *marks = &store->compaction.marks;
	int64_t apart = (store->main - store->state.compacted) / APART_PART;

	if (store->sub == 0 &&
		(marks->count == 0 || store->main - mark_at(marks, marks->count - 1)->main > apart))
	{
		marks->written.main = store->main;
		marks->ring[marks->count++ % HASH_MARKS] = marks->written;
	}
	hash_new_version((Place){.main = (uint64_t) store->main, .sub = (uint32_t) store->sub}, key,
					 version, &marks->written.crc, &marks->written.length);
}

void
hash_marks_forget(Store *store)
{
	store->compaction.marks.count = 0;
}

HashedPart
hash_marks_between(const HashMarks *marks, int64_t after, int64_t last)
{
	uint64_t first = marks->count - Min(marks->count, HASH_MARKS);
	uint64_t end = marks->count;
	const HashMark *from;
	const HashMark *to;

	while (first < end && mark_at(marks, first)->main <= after)
		first++;
	while (first < end && mark_at(marks, end - 1)->main > last + 1)
		end--;
	if (end - first < 2)
		return (HashedPart){.from = 0};
	from = mark_at(marks, first);
	to = mark_at(marks, end - 1);
	/* To join a checksum a second time takes it out again. */
	return (HashedPart){.from = from->main,
						.to = to->main,
						.length = to->length - from->length,
						.crc = crc32c_join(from->crc, to->crc, to->length - from->length)};
}
