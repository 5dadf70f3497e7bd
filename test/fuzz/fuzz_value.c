/*
 * fuzz_value.c
 *	  Any bytes as a stored version, and as a value to compress.
 *
 * A version is either corrupt or reads the same in one piece and in many, and it is never longer
 * than COMPRESSION_RATIO_MAX allows.  A compressed value reads back unchanged.
 *
 * test/fuzz/fuzz_value.c
 */
#include "rusd.h"

#include "../../src/backend/storage/store/layout/layout_int.h"
#include "../../src/backend/storage/store/reading.h"
#include "base/port/crc32c.h"

extern int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

/* The whole version is inline, so no page is read.  On success the caller frees value->data. */
static Status
read_version(Bytes stored, Bytes *value)
{
	TreeCell cell = {.shared = stored.data,
					 .value_inline = {0, (uint32_t) stored.length},
					 .value_length = stored.length,
					 .value_overflow_page = PAGE_NONE,
					 .flags = RECORD_LIVE,
					 .packed = true};
	PageAccess access = {0};
	RangeItem item;
	uint32_t crc = 0;
	uint8_t *bytes;
	Status status = item_from_cell(&cell, &item);

	if (status != RUSD_OK)
		return status;
	Check(item.value_length <= COMPRESSION_RATIO_MAX * stored.length);
	bytes = malloc(Max(item.value_length, 1));
	Check(bytes != NULL);
	status = value_read(&access, &item, 0, bytes, item.value_length, &(ValueReader){0});
	Check(value_checksum(&access, &item, &crc) == status);
	Check(status != RUSD_OK || crc == crc32c(0, bytes, item.value_length));
	if (status == RUSD_OK)
		*value = (Bytes){bytes, item.value_length};
	else
		free(bytes);
	return status;
}

static void
round_trip(Bytes value)
{
	static Compressor *compressor;
	VersionHead head = {.record.version = 1, .original_length = value.length};
	uint8_t *stored;
	uint8_t *end;
	Bytes frames;
	Bytes again;

	if (!value_compress(&compressor, value, &frames))
		return;
	Check(frames.length < value.length);
	stored = malloc(VERSION_HEAD_MAX + frames.length);
	Check(stored != NULL);
	end = mempcpy(version_head_pack(stored, 0, &head), frames.data, frames.length);
	Check(read_version((Bytes){stored, (size_t) (end - stored)}, &again) == RUSD_OK);
	Check(compare_bytes(again, value) == 0);
	free((void *) (uintptr_t) again.data);
	free(stored);
}

int
LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	Bytes value = {0};
	Status status = size > 0 ? read_version((Bytes){data, size}, &value) : RUSD_DAMAGED;

	Check(status == RUSD_OK || status == RUSD_DAMAGED);
	round_trip(status == RUSD_OK ? value : (Bytes){data, size});
	free((void *) (uintptr_t) value.data);
	return 0;
}
