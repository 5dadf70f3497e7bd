/*
 * fuzz_part.c
 *	  Any bytes as a part of the archive.
 *
 * Once as they are, and once with right checksums and lengths, so that what lies behind them is
 * reached: whatever is accepted can be read from the first record to the last.
 *
 * test/fuzz/fuzz_part.c
 */
#include "rusd.h"

#include "base/format/part.h"
#include "base/port/crc32c.h"

extern int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void
read_part(const uint8_t *bytes, size_t size)
{
	const PartHeader *header = (const PartHeader *) (const void *) bytes;
	uint64_t index;

	if (part_validate((Bytes){bytes, size}) != NULL)
		return;
	index = header->first_index;
	for (const WalRecordHeader *record = part_first(header); record != NULL;
		 record = part_next(header, record))
		Check(record->index == index++);
	Check(index == header->last_index + 1);
}

int
LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	/* A copy, because a part is 8-aligned. */
	uint8_t *copy = malloc(Max(size, 1));
	PartHeader *header = (PartHeader *) (void *) copy;

	Check(copy != NULL);
	memcpy(copy, data, size);
	read_part(copy, size);
	if (size >= sizeof(*header))
	{
		header->magic = PART_MAGIC;
		header->version = PART_VERSION;
		header->records_bytes = size - sizeof(*header);
		header->records_crc = crc32c(0, copy + sizeof(*header), size - sizeof(*header));
		part_seal(header);
		read_part(copy, size);
	}
	free(copy);
	return 0;
}
