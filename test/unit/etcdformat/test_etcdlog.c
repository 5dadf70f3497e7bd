/*
 * test_etcdlog.c
 *	  Logs of etcd's shape: what counts of them is read, a torn end is cut, and damage is named.
 *
 * test/unit/etcdformat/test_etcdlog.c
 */
#include "rusd.h"

#include "base/port/crc32c.h"
#include "etcdformat/etcdlog/etcdlog.h"

#include "../fixtures/cmocka_all.h"

#define SECTOR 512
#define FILE_BYTES (16 * SECTOR)

enum
{
	METADATA = 1,
	ENTRY,
	HARD_STATE,
	CRC,
	STATE
};

/* A log file that is being written. */
typedef struct Writer
{
	uint8_t bytes[FILE_BYTES]; /* zeros behind the last record */
	size_t length;
	uint32_t crc;
} Writer;

/* ---- making ---- */

static uint8_t *
put_varint(uint8_t *at, uint64_t value)
{
	for (; value >= 0x80; value >>= 7)
		*at++ = (uint8_t) (value | 0x80);
	*at++ = (uint8_t) value;
	return at;
}

static uint8_t *
put_number(uint8_t *at, uint32_t field, uint64_t value)
{
	return put_varint(put_varint(at, field << 3), value);
}

static uint8_t *
put_data(uint8_t *at, uint32_t field, const void *data, size_t length)
{
	at = put_varint(put_varint(at, field << 3 | 2), length);
	memcpy(at, data, length);
	return at + length;
}

static void
write_record(Writer *writer, uint64_t type, const uint8_t *data, size_t length)
{
	uint8_t record[2048];
	uint8_t *end = put_number(record, 1, type);
	size_t bytes;
	size_t padding;
	uint64_t head;

	if (type != CRC)
		writer->crc = crc32c(writer->crc, data, length);
	end = put_number(end, 2, writer->crc);
	if (length > 0)
		end = put_data(end, 3, data, length);
	bytes = (size_t) (end - record);
	padding = (8 - bytes % 8) % 8;
	head = bytes | (padding == 0 ? 0 : (uint64_t) (0x80 | padding) << 56);
	assert_true(writer->length + sizeof(head) + bytes + padding <= sizeof(writer->bytes));
	memcpy(writer->bytes + writer->length, &head, sizeof(head));
	memcpy(writer->bytes + writer->length + sizeof(head), record, bytes);
	writer->length += sizeof(head) + bytes + padding;
}

static void
write_numbers(Writer *writer, uint64_t type, uint64_t first, uint64_t second, uint64_t third)
{
	uint8_t data[40];
	uint8_t *end = put_number(data, 1, first);

	end = put_number(end, 2, second);
	end = put_number(end, 3, third);
	write_record(writer, type, data, (size_t) (end - data));
}

static void
write_entry(Writer *writer, uint64_t index, uint64_t term, const char *text, size_t length)
{
	uint8_t data[1500];
	uint8_t *end = put_number(data, 1, ETCD_ENTRY_NORMAL);

	end = put_number(end, 2, term);
	end = put_number(end, 3, index);
	end = put_data(end, 4, text, length);
	write_record(writer, ENTRY, data, (size_t) (end - data));
}

static Writer
begin_file(uint32_t crc)
{
	Writer writer = {.crc = crc};

	write_record(&writer, CRC, NULL, 0);
	write_numbers(&writer, METADATA, 0xa, 0xc, 0);
	return writer;
}

static Bytes
whole(const Writer *writer)
{
	return (Bytes){writer->bytes, sizeof(writer->bytes)};
}

/* Lists the entries as "3:c 4:D". */
static const char *
texts(const EtcdLog *log)
{
	static char text[200];
	size_t used = 0;

	text[0] = '\0';
	for (size_t i = 0; i < log->count; i++)
		used +=
			(size_t) snprintf(text + used, sizeof(text) - used, "%s%" PRIu64 ":%.*s",
							  i > 0 ? " " : "", log->entries[i].index,
							  (int) Min(log->entries[i].data.length, 3), log->entries[i].data.data);
	return text;
}

/* ---- tests ---- */

static void
a_later_entry_replaces_all_from_its_index_on(void **state)
{
	Writer file = begin_file(0);
	EtcdLog log;

	(void) state;
	write_entry(&file, 1, 1, "a", 1);
	write_entry(&file, 2, 1, "b", 1);
	write_entry(&file, 3, 1, "c", 1);
	write_numbers(&file, HARD_STATE, 1, 0xa, 2);
	write_entry(&file, 4, 1, "d", 1);
	write_entry(&file, 3, 2, "C", 1);
	write_numbers(&file, HARD_STATE, 2, 0xa, 3);
	etcdlog_begin(&log, 1);
	assert_int_equal(etcdlog_read_segment(&log, whole(&file), true), RUSD_OK);
	assert_string_equal(texts(&log), "2:b 3:C");
	assert_int_equal(log.entries[1].term, 2);
	assert_int_equal(log.last, 3);
	assert_int_equal(log.committed, 3);
	assert_int_equal(log.member_id, 0xa);
	assert_int_equal(log.cluster_id, 0xc);
	etcdlog_close(&log);

	/* Entries that the database has are left out. */
	etcdlog_begin(&log, 3);
	assert_int_equal(etcdlog_read_segment(&log, whole(&file), true), RUSD_OK);
	assert_string_equal(texts(&log), "");
	assert_int_equal(log.last, 3);
	etcdlog_close(&log);
}

static void
files_follow_each_other(void **state)
{
	Writer first = begin_file(0);
	Writer second;
	Writer other = begin_file(77);
	EtcdLog log;

	(void) state;
	write_entry(&first, 1, 1, "a", 1);
	second = begin_file(first.crc);
	write_entry(&second, 2, 1, "b", 1);
	etcdlog_begin(&log, 0);
	assert_int_equal(etcdlog_read_segment(&log, whole(&first), false), RUSD_OK);
	assert_int_equal(etcdlog_read_segment(&log, whole(&second), true), RUSD_OK);
	assert_string_equal(texts(&log), "1:a 2:b");
	etcdlog_close(&log);

	etcdlog_begin(&log, 0);
	assert_int_equal(etcdlog_read_segment(&log, whole(&first), false), RUSD_OK);
	assert_int_equal(etcdlog_read_segment(&log, whole(&other), true), RUSD_DAMAGED);
	assert_string_equal(log.message, "the record after entry 1 is corrupt");
	etcdlog_close(&log);
}

static void
entries_go_on_behind_a_state_only(void **state)
{
	Writer file = begin_file(0);
	Writer gap;
	EtcdLog log;

	(void) state;
	write_entry(&file, 1, 1, "a", 1);
	gap = file;
	write_entry(&gap, 9, 1, "x", 1);
	etcdlog_begin(&log, 0);
	assert_int_equal(etcdlog_read_segment(&log, whole(&gap), true), RUSD_DAMAGED);
	assert_string_equal(log.message, "entry 9 follows entry 1");
	etcdlog_close(&log);

	write_numbers(&file, STATE, 8, 1, 0);
	write_entry(&file, 9, 1, "x", 1);
	etcdlog_begin(&log, 0);
	assert_int_equal(etcdlog_read_segment(&log, whole(&file), true), RUSD_OK);
	assert_string_equal(texts(&log), "9:x");
	assert_int_equal(log.state, 8);
	etcdlog_close(&log);
}

/* Three entries, the last one over several sectors. */
static Writer
make_long(size_t *last)
{
	Writer file = begin_file(0);
	char text[1200];

	memset(text, 'l', sizeof(text));
	write_entry(&file, 1, 1, "a", 1);
	write_entry(&file, 2, 1, "b", 1);
	*last = file.length;
	write_entry(&file, 3, 1, text, sizeof(text));
	return file;
}

static void
a_record_that_was_cut_off_ends_the_log(void **state)
{
	size_t last;
	Writer file = make_long(&last);

	(void) state;
	for (size_t sector = last / SECTOR + 1; sector * SECTOR < file.length; sector++)
	{
		Writer torn = file;
		EtcdLog log;

		memset(torn.bytes + sector * SECTOR, 0, sizeof(torn.bytes) - sector * SECTOR);
		etcdlog_begin(&log, 0);
		assert_int_equal(etcdlog_read_segment(&log, whole(&torn), true), RUSD_OK);
		assert_string_equal(texts(&log), "1:a 2:b");
		etcdlog_close(&log);
		/* Another file follows, so a crash cannot have cut this one. */
		etcdlog_begin(&log, 0);
		assert_int_equal(etcdlog_read_segment(&log, whole(&torn), false), RUSD_DAMAGED);
		etcdlog_close(&log);
	}
}

/*
 * Cuts the file anywhere, or changes any bit.  The entries that are read must be among those that
 * were written.
 */
static void
nothing_else_is_ever_read(void **state)
{
	size_t last;
	Writer file = make_long(&last);
	EtcdLog log;

	(void) state;
	for (size_t length = 0; length <= file.length; length++)
	{
		uint8_t *copy = malloc(length + 1);
		const char *found;

		assert_non_null(copy);
		memcpy(copy, file.bytes, length);
		etcdlog_begin(&log, 0);
		assert_int_equal(etcdlog_read_segment(&log, (Bytes){copy, length}, true), RUSD_OK);
		found = texts(&log);
		assert_memory_equal(found, "1:a 2:b 3:lll", strlen(found));
		etcdlog_close(&log);
		free(copy);
	}
	for (size_t bit = 0; bit < file.length * 8; bit++)
	{
		const char *found;

		file.bytes[bit / 8] ^= (uint8_t) (1 << bit % 8);
		etcdlog_begin(&log, 0);
		(void) etcdlog_read_segment(&log, whole(&file), true);
		found = texts(&log);
		assert_memory_equal(found, "1:a 2:b 3:lll", strlen(found));
		etcdlog_close(&log);
		file.bytes[bit / 8] ^= (uint8_t) (1 << bit % 8);
	}
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(a_later_entry_replaces_all_from_its_index_on),
		cmocka_unit_test(files_follow_each_other),
		cmocka_unit_test(entries_go_on_behind_a_state_only),
		cmocka_unit_test(a_record_that_was_cut_off_ends_the_log),
		cmocka_unit_test(nothing_else_is_ever_read),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
