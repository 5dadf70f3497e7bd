/*
 * fuzz_etcdlog.c
 *	  Any bytes as a log of etcd's, once as they are and once as records whose checksums are right.
 *
 * Reading stays within the file, and the entries have no gap.
 *
 * test/fuzz/fuzz_etcdlog.c
 */
#include "rusd.h"

#include "base/port/crc32c.h"
#include "etcdformat/etcdlog/etcdlog.h"

extern int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void
read_file(Bytes file, uint64_t applied)
{
	EtcdLog log;
	volatile uint8_t sink = 0;

	etcdlog_begin(&log, applied);
	(void) etcdlog_read_segment(&log, file, true);
	for (size_t i = 0; i < log.count; i++)
	{
		const EtcdEntry *entry = &log.entries[i];

		Check(entry->index > applied && entry->index == log.entries[0].index + i);
		for (size_t at = 0; at < entry->data.length; at++)
			sink ^= entry->data.data[at];
	}
	(void) sink;
	etcdlog_close(&log);
}

static uint8_t *
put_varint(uint8_t *at, uint64_t value)
{
	for (; value >= 0x80; value >>= 7)
		*at++ = (uint8_t) (value | 0x80);
	*at++ = (uint8_t) value;
	return at;
}

/* Each record: a byte for the type, one for the length, and its data. */
static void
read_right_records(const uint8_t *data, size_t size)
{
	/* Two bytes become at most 8 for the head, 2 + 6 + 2 before the data, and the padding. */
	uint8_t *file = calloc(1, 16 * size + 64);
	uint8_t *at = file;
	uint32_t crc = 0;

	Check(file != NULL);
	while (size >= 2)
	{
		uint8_t type = data[0] % 8;
		size_t length = Min(data[1] % 64, size - 2);
		uint8_t *record = at + sizeof(uint64_t);
		uint8_t *end = put_varint(put_varint(record, 1 << 3), type);
		uint64_t head;

		crc = crc32c(crc, data + 2, length);
		end = put_varint(put_varint(end, 2 << 3), crc);
		end = put_varint(put_varint(end, 3 << 3 | 2), length);
		memcpy(end, data + 2, length);
		end += length;
		head = (uint64_t) (end - record);
		memcpy(at, &head, sizeof(head));
		at = end;
		data += 2 + length;
		size -= 2 + length;
	}
	read_file((Bytes){file, (size_t) (at - file)}, 0);
	read_file((Bytes){file, (size_t) (at - file)}, 2);
	free(file);
}

int
LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	uint8_t *copy = malloc(size + 1);

	Check(copy != NULL);
	memcpy(copy, data, size);
	read_file((Bytes){copy, size}, 0);
	free(copy);
	read_right_records(data, size);
	return 0;
}
