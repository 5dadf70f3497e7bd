/*
 * fuzz_bolt.c
 *	  Any bytes as a database file of etcd's, once as they are and once as the pages of one whose first page is right.
 *
 * A walk stays within the file and ends, and so does what is read of the records.
 *
 * test/fuzz/fuzz_bolt.c
 */
#include "rusd.h"

#include "etcdformat/bolt/read.h"
#include "etcdformat/bolt/record.h"
#include "etcdformat/bolt/schema.h"

extern int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

#define PAGE 1024
#define PAGES 16

static void
touch(const BoltFile *file, Bytes bytes)
{
	volatile uint8_t sink = 0;

	Check(bytes.data >= file->bytes.data &&
		  bytes.data + bytes.length <= file->bytes.data + file->bytes.length);
	for (size_t i = 0; i < bytes.length; i += 64)
		sink ^= bytes.data[i];
	if (bytes.length > 0)
		sink ^= bytes.data[bytes.length - 1];
	(void) sink;
}

static void
read_pair(const BoltFile *file, const BoltCursor *cursor)
{
	SchemaRevision revision;
	RecordKeyValue record;

	touch(file, cursor->key);
	touch(file, cursor->value);
	(void) schema_take_revision(cursor->key, &revision);
	if (record_key_value(cursor->value, &record) != RUSD_OK)
		return;
	if (record.key.length > 0)
		touch(file, record.key);
	if (record.value.length > 0)
		touch(file, record.value);
}

static void
read_file(Bytes bytes)
{
	/* No page is met twice, and none has more pairs than fit into all of them. */
	size_t pages = bytes.length / PAGE + 1;
	size_t most = pages * pages * (PAGE / sizeof(BoltLeaf));
	BoltFile file;
	BoltCursor bucket;
	Status status = bolt_open_bytes(&file, bytes);

	if (status == RUSD_OK && bolt_last_of(&bucket, &file, "key") == RUSD_OK)
		read_pair(&file, &bucket);
	for (status = status == RUSD_OK ? bolt_first(&bucket, &file, NULL) : status; status == RUSD_OK;
		 status = bolt_next(&bucket))
	{
		BoltCursor cursor;
		size_t pairs = 0;

		read_pair(&file, &bucket);
		for (Status inner = bolt_first(&cursor, &file, &bucket.value); inner == RUSD_OK;
			 inner = bolt_next(&cursor))
		{
			read_pair(&file, &cursor);
			Check(++pairs <= most);
		}
	}
}

/* The first page is right, and each says its own number; all else is as it comes. */
static void
make_right(uint8_t *pages)
{
	BoltMeta meta = {.magic = BOLT_MAGIC,
					 .version = BOLT_VERSION,
					 .page_size = PAGE,
					 .root.root = 2,
					 .end = PAGES,
					 .txid = UINT64_MAX};
	uint64_t sum = UINT64_C(14695981039346656037);

	for (size_t i = 0; i < offsetof(BoltMeta, checksum); i++)
		sum = (sum ^ ((const uint8_t *) &meta)[i]) * UINT64_C(1099511628211);
	meta.checksum = sum;
	for (uint64_t number = 0; number < PAGES; number++)
		memcpy(pages + number * PAGE, &number, sizeof(number));
	memcpy(pages + sizeof(BoltPage), &meta, sizeof(meta));
}

int
LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	alignas(8) static uint8_t pages[PAGES * PAGE];
	uint8_t *copy = malloc(size + 1);

	Check(copy != NULL);
	memcpy(copy, data, size);
	read_file((Bytes){copy, size});
	free(copy);
	memset(pages, 0, sizeof(pages));
	memcpy(pages, data, Min(size, sizeof(pages)));
	make_right(pages);
	read_file((Bytes){pages, sizeof(pages)});
	return 0;
}
