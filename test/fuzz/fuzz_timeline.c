/*
 * fuzz_timeline.c
 *	  Any bytes as the records of the file "timeline", behind valid checksums.
 *
 * test/fuzz/fuzz_timeline.c
 */
#include "rusd.h"

#include "base/ipc/timelinefile.h"
#include "base/port/crc32c.h"

#include "one_file.h"

/* The layout of doc/internals/formats/timeline.md. */
#define HEADER_BYTES 88
#define EXTENT_AT 16
#define SPANS_AT (HEADER_BYTES + TIMELINE_DELETES * (sizeof(LargeDelete) + 8))
#define SPANS 8

extern int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

/* Takes a record from the input, padded with zeros. */
static void
put_record(uint8_t *to, size_t bytes, uint64_t number, Bytes *input)
{
	const uint64_t seed[] = {1, number};
	size_t length = Min(bytes, input->length);
	uint64_t checksum;

	memset(to, 0, bytes);
	memcpy(to, input->data, length);
	*input = (Bytes){input->data + length, input->length - length};
	checksum = crc32c(crc32c(0, seed, sizeof(seed)), to, bytes);
	memcpy(to + bytes, &checksum, sizeof(checksum));
}

static void
load_and_query(const uint8_t *bytes, size_t size)
{
	static Timeline timeline;
	TimelineQuery query = {
		.limit = SPANS, .at_ms = 5000, .revision = INT64_MAX, .now_ms = INT64_MAX};
	RevisionSpan spans[SPANS];
	TimelineResult result;
	TimelineOwner owner;
	LargeDelete record;
	OneFile file;

	one_file_init(&file, bytes, size);
	timeline_reset(&timeline, 0);
	(void) timeline_load(&file.ops, &timeline, &owner);
	timeline_set_epoch(&timeline, 1);
	Check(timeline_query(&timeline, &query, spans, &result) && result.at_min <= result.at_max);
	for (uint32_t i = 1; i < result.count; i++)
		Check(spans[i].first > spans[i - 1].last && spans[i].latest_ms >= spans[i - 1].latest_ms);
	Check(timeline_read_delete(&timeline, 0, &record));
	if (record.kind != DELETE_NONE)
		Check(*delete_kind_name((DeleteKind) record.kind) != '\0' &&
			  deleted_keys_end(&record.keys).length <= DELETED_KEY_BYTES &&
			  strnlen(record.user, sizeof(record.user)) < sizeof(record.user));
}

int
LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	static uint8_t file[SPANS_AT + SPANS * (sizeof(RevisionSpan) + 8)] = "rusd timeline 1";
	const TimelineExtent extent = {.epoch = 1, .end = SPANS};
	Bytes input = {data, size};
	uint64_t checksum;

	if (size == 0)
		return 0;
	load_and_query(data, size);
	memcpy(file + EXTENT_AT, &extent, sizeof(extent));
	checksum = crc32c(0, file, HEADER_BYTES - sizeof(checksum));
	memcpy(file + HEADER_BYTES - sizeof(checksum), &checksum, sizeof(checksum));
	for (uint64_t i = 0; i < SPANS; i++)
		put_record(file + SPANS_AT + i * (sizeof(RevisionSpan) + 8), sizeof(RevisionSpan), i,
				   &input);
	put_record(file + HEADER_BYTES, sizeof(LargeDelete), 0, &input);
	load_and_query(file, sizeof(file));
	return 0;
}
