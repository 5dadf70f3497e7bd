/*
 * spool.c
 *	  A B+tree in a temporary file, for more cells than fit into memory.
 *
 * Its root is never published, so all pages change in place.
 *
 * src/backend/backup/salvage/spool.c
 */
#include "rusd.h"

#include "backup/restore/spill.h"
#include "base/ipc/slot.h"
#include "salvage_int.h"

/* Only used frames take space.  The history stores a shared key prefix once, and the spool does not. */
#define SPOOL_GROWTH 64
#define SPOOL_FRAMES_MIN 65536

Status
spool_create(Spool *spool, const char *scratch, uint64_t input_bytes)
{
	ShmLayout layout = {.slot_count = PROC_ESSENTIAL_COUNT + 1,
						.wal_buffer_bytes = 1 << 20,
						.wal_segment_bytes = 1 << 20,
						.frame_count = input_bytes / PAGE_BYTES * SPOOL_GROWTH + SPOOL_FRAMES_MIN};
	Shm *shm;
	Status status = shm_create(&layout, false, &shm);

	*spool =
		(Spool){.writer = {.weigh = store_weigh_count, .root.page = PAGE_NONE, .halves = true}};
	if (status != RUSD_OK)
		return status;
	spool->writer.access = (PageAccess){.shm = shm};
	if (!spill_frames(shm, scratch))
		return report_error(scratch, "could not create a temporary file: %s", strerror(errno));
	return space_create(shm, 0, NULL, 0, &spool->writer.space);
}

void
spool_destroy(Spool *spool)
{
	if (spool->writer.space != NULL)
		space_destroy(spool->writer.space);
	if (spool->writer.access.shm != NULL)
	{
		spill_forget(spool->writer.access.shm);
		shm_destroy(spool->writer.access.shm);
	}
	*spool = (Spool){0};
}

Status
spool_seek(Spool *spool, const TreeKey *key, TreeCursor *cursor)
{
	return tree_seek(cursor, &spool->writer.access, spool->writer.root, key);
}

Status
spool_put(Spool *spool, const TreeKey *key, uint8_t flags, Bytes head, Bytes body)
{
	uint64_t bytes = key->bytes.length + head.length + body.length;
	TreeCursor cursor;
	int order = 1;
	Status status = spool_seek(spool, key, &cursor);

	if (status == RUSD_OK && cursor.cell.hi == key->hi && cursor.cell.lo == key->lo)
		status = tree_cell_compare(&spool->writer.access, &cursor.cell, key->bytes, &order);
	if (status != RUSD_END && (status != RUSD_OK || (order == 0 && cursor.cell.flags >= flags)))
		return status;
	if (2 * (bytes / TREE_OVERFLOW_BYTES + 2) + tree_insert_pages(&spool->writer) >
		space_pages_free(spool->writer.space))
		return RUSD_NO_MEMORY;
	spool->bytes += bytes;
	return tree_insert(&spool->writer, key, flags, head, body);
}
