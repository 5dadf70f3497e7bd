/*
 * scrub.c
 *	  Reads the parts after the newest backup in rotation, and verifies their checksums [archive-22].
 *
 * src/backend/backup/archiver/scrub.c
 */
#include "rusd.h"

#include "destination_int.h"

/* Exceeds any part, and overflows no range request. */
#define READ_BYTES_MAX (UINT64_C(1) << 32)

/* One request, whose parts arrive concatenated and in any order. */
typedef struct ScrubBatch
{
	char names[SCRUB_CREDIT_MAX / SCRUB_PART_COST * PART_NAME_BYTES];
	ArchivedFile last;
	uint32_t count;
	uint64_t missing; /* the sum of the indexes in the names that have not arrived intact */
	uint64_t bytes;
	PartStream stream;
} ScrubBatch;

static bool
scrub_add(void *arg, const uint8_t *data, size_t length)
{
	ScrubBatch *batch = arg;

	batch->bytes += length;
	for (Bytes rest = {data, length}; rest.length > 0;)
		if (part_stream_add(&batch->stream, &rest))
			batch->missing -= batch->stream.header.first_index + batch->stream.header.last_index;
	return true;
}

/* The parts of a failed batch are read one by one, and so are those of unknown size. */
static void
scrub_choose(const Scrub *scrub, const ArchivedFiles *listed, uint64_t base, ScrubBatch *batch)
{
	int64_t credit = scrub->credit;
	char *end = batch->names;

	for (uint32_t i = 0; i < listed->count && credit > 0; i++)
	{
		const ArchivedFile *file = &listed->files[i];

		if (file->is_backup || archived_compare(file, &scrub->next) < 0 ||
			file->last_index <= base || file->last_index > scrub->end_index)
			continue;
		end = stpcpy(end + strlen(archived_name(file, end)), "\n");
		batch->last = *file;
		batch->count++;
		batch->missing += file->first_index + file->last_index;
		credit -= (int64_t) Max(file->bytes, SCRUB_PART_COST);
		if (file->bytes == 0 || file->first_index <= scrub->suspect_index)
			break;
	}
}

/* A failed request costs no credit, so the check that meets a bad part also identifies it. */
bool
scrub_parts(Destination *place, const ArchivedFiles *listed, uint64_t base)
{
	Scrub *scrub = &place->view->chain.scrub;

	for (int failures = 0; place->file == NULL && scrub->credit > 0;)
	{
		ScrubBatch batch = {.count = 0};
		bool is_read;

		/* Later parts may still be on their way, and a round must end although more arrive. */
		if (scrub->next.last_index == 0)
			scrub->end_index = place->sent_index;
		scrub_choose(scrub, listed, base, &batch);
		is_read = storage_get_heads(&place->storage, place->view->history.name, batch.names,
									READ_BYTES_MAX, scrub_add, &batch);
		if (batch.count == 0)
			*scrub = (Scrub){.rounds = scrub->rounds + 1};
		else if (is_read && batch.missing == 0 && batch.stream.offset == 0)
		{
			scrub->credit -= (int64_t) Max(batch.bytes, (uint64_t) batch.count * SCRUB_PART_COST);
			scrub->next = batch.last;
			scrub->next.last_index++;
			scrub->is_stuck = scrub->is_undelivered = false;
			failures = 0;
		}
		else if (failures++ == 0)
			scrub->suspect_index = Max(scrub->suspect_index, batch.last.first_index);
		else
		{
			scrub->credit -= is_read ? (int64_t) batch.bytes : 0;
			scrub->next = batch.last;
			scrub->is_stuck = true;
			scrub->is_undelivered = !is_read || batch.bytes == 0;
			return is_read;
		}
	}
	return true;
}
