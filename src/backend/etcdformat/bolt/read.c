/*
 * read.c
 *	  Reads a database file of etcd that is mapped into memory, without copying it.
 *
 * Nothing in the file is trusted.  A page must contain its own number, elements and their bytes
 * must lie within their page, and keys must rise over a whole walk.  So if pages point in a circle,
 * this is noticed when the first of them comes again.
 *
 * src/backend/etcdformat/bolt/read.c
 */
#include "rusd.h"

#include <fcntl.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/utils/reason.h"
#include "etcdformat/bolt/read.h"

/* The smallest and the largest page size that is accepted in a file of bbolt. */
#define PAGE_SIZE_LEAST 1024
#define PAGE_SIZE_MOST (16 * 1024 * 1024)
/* The size of every database is a multiple of this. */
#define SECTOR 512

#define bolt_read_damaged(file, ...)                                                               \
	status_because(RUSD_DAMAGED, (file)->message, sizeof((file)->message), __VA_ARGS__)

/* ---- the first two pages ---- */

uint64_t
bolt_meta_checksum(const BoltMeta *meta)
{
	const uint8_t *bytes = (const uint8_t *) meta;
	uint64_t sum = UINT64_C(0xcbf29ce484222325);

	for (size_t i = 0; i < offsetof(BoltMeta, checksum); i++)
		sum = (sum ^ bytes[i]) * UINT64_C(0x100000001b3);
	return sum;
}

typedef enum MetaState
{
	/* There is no BoltMeta at this place. */
	META_MISSING,
	/* The BoltMeta is of another version. */
	META_OTHER,
	META_DAMAGED,
	META_GOOD
} MetaState;

static MetaState
read_meta(Bytes bytes, uint64_t offset, BoltMeta *meta)
{
	if (bytes.length < sizeof(BoltPage) + sizeof(*meta) ||
		offset > bytes.length - sizeof(BoltPage) - sizeof(*meta))
		return META_MISSING;
	memcpy(meta, bytes.data + offset + sizeof(BoltPage), sizeof(*meta));
	if (meta->magic != BOLT_MAGIC)
		return META_MISSING;
	if (meta->version != BOLT_VERSION)
		return META_OTHER;
	if (meta->checksum != bolt_meta_checksum(meta) || meta->page_size < PAGE_SIZE_LEAST ||
		meta->page_size > PAGE_SIZE_MOST || (meta->page_size & (meta->page_size - 1)) != 0)
		return META_DAMAGED;
	return META_GOOD;
}

/* Searches for the second BoltMeta, because the first one does not show the size of a page. */
static MetaState
search_second(Bytes bytes, BoltMeta *meta)
{
	MetaState best = META_MISSING;

	for (uint64_t size = PAGE_SIZE_LEAST; best != META_GOOD && size <= PAGE_SIZE_MOST; size *= 2)
	{
		MetaState state = read_meta(bytes, size, meta);

		/* A tar file may have another meta page of its database at this offset. */
		if (state != META_GOOD || (meta->page_size == size && bytes.data[size] == 1))
			best = Max(best, state);
	}
	return best;
}

Status
bolt_choose_meta(BoltFile *file)
{
	BoltMeta second;
	MetaState state = read_meta(file->bytes, 0, &file->meta);
	MetaState other = state == META_GOOD ? read_meta(file->bytes, file->meta.page_size, &second)
										 : search_second(file->bytes, &second);

	if (other == META_GOOD && (state != META_GOOD || second.txid > file->meta.txid))
		file->meta = second;
	if (state == META_GOOD || other == META_GOOD)
		return RUSD_OK;
	switch (Max(state, other))
	{
		case META_MISSING:
			return bolt_read_damaged(file, "not an etcd database");
		case META_OTHER:
			return bolt_read_damaged(file, "unsupported database format version");
		default:
			return bolt_read_damaged(file, "both meta pages are corrupt");
	}
}

static void
find_digest(BoltFile *file, Bytes bytes)
{
	file->bytes = bytes;
	if (bytes.length % SECTOR == BOLT_DIGEST_BYTES)
	{
		file->bytes.length -= BOLT_DIGEST_BYTES;
		file->digest = bytes.data + file->bytes.length;
	}
}

Status
bolt_examine(BoltFile *file)
{
	Status status = bolt_choose_meta(file);

	if (status == RUSD_OK && file->meta.end > file->bytes.length / file->meta.page_size)
		return bolt_read_damaged(
			file,
			"file is truncated: it has %zu bytes, but the database has %" PRIu64
			" pages of %" PRIu32 " bytes",
			file->bytes.length + (file->digest != NULL ? BOLT_DIGEST_BYTES : 0), file->meta.end,
			file->meta.page_size);
	return status;
}

Status
bolt_open_bytes(BoltFile *file, Bytes bytes)
{
	*file = (BoltFile){.mapping = NULL};
	find_digest(file, bytes);
	return bolt_examine(file);
}

static Status
bolt_read_unreadable(BoltFile *file)
{
	(void) snprintf(file->message, sizeof(file->message), "%s", strerror(errno));
	return RUSD_IO;
}

void
bolt_attach(BoltFile *file, void *mapping, size_t bytes, BoltPager *pager)
{
	*file = (BoltFile){.mapping = mapping, .mapping_bytes = bytes, .pager = pager};
	find_digest(file, (Bytes){mapping, bytes});
}

static Status
map(BoltFile *file, int descriptor)
{
	struct stat about;
	void *mapping;

	if (fstat(descriptor, &about) != 0)
		return bolt_read_unreadable(file);
	if (!S_ISREG(about.st_mode))
		return bolt_read_damaged(file, "not a regular file");
	if (about.st_size == 0)
		return bolt_read_damaged(file, "file is empty");
	/* FUSE refuses MAP_SHARED for a file with direct I/O. */
	mapping = mmap(NULL, (size_t) about.st_size, PROT_READ, MAP_PRIVATE, descriptor, 0);
	if (mapping == MAP_FAILED)
		return bolt_read_unreadable(file);
	bolt_attach(file, mapping, (size_t) about.st_size, NULL);
	return RUSD_OK;
}

Status
bolt_map(BoltFile *file, const char *path)
{
	/* Without O_NONBLOCK, open() would wait for a writer if the file is a pipe. */
	int descriptor = open(path, O_RDONLY | O_CLOEXEC | O_NONBLOCK);
	Status status;

	*file = (BoltFile){.mapping = NULL};
	if (descriptor < 0)
		return bolt_read_unreadable(file);
	status = map(file, descriptor);
	(void) close(descriptor);
	return status;
}

Status
bolt_open(BoltFile *file, const char *path)
{
	Status status = bolt_map(file, path);

	if (status == RUSD_OK)
		status = bolt_examine(file);
	if (status != RUSD_OK)
		bolt_close(file);
	return status;
}

void
bolt_close(BoltFile *file)
{
	if (file->mapping != NULL)
		(void) munmap(file->mapping, file->mapping_bytes);
	file->mapping = NULL;
}

/* ---- pages ---- */

static BoltPage
header_of(Bytes page)
{
	BoltPage header;

	memcpy(&header, page.data, sizeof(header));
	return header;
}

/* Only the first page of a walk may be empty. */
static Status
bolt_read_enter(BoltCursor *cursor, Bytes page)
{
	BoltFile *file = cursor->file;
	BoltPage header = header_of(page);

	if (header.kind != BOLT_LEAF && header.kind != BOLT_BRANCH)
		return bolt_read_damaged(file, "page %" PRIu64 " has unexpected type %u", header.id,
								 header.kind);
	if (header.count > (page.length - sizeof(header)) / sizeof(BoltLeaf))
		return bolt_read_damaged(file, "page %" PRIu64 " cannot hold %u elements", header.id,
								 header.count);
	if (header.count == 0 && (cursor->depth > 0 || header.kind == BOLT_BRANCH))
		return bolt_read_damaged(file, "page %" PRIu64 " is empty", header.id);
	if (cursor->depth == BOLT_DEPTH_MAX)
		return bolt_read_damaged(file, "page %" PRIu64 " is too deep: page references form a cycle",
								 header.id);
	cursor->path[cursor->depth].page = page;
	cursor->path[cursor->depth++].position = 0;
	return RUSD_OK;
}

static Status
bolt_load(BoltFile *file, uint64_t offset, uint64_t bytes)
{
	return file->pager != NULL ? file->pager->load(file->pager, offset, bytes) : RUSD_OK;
}

void
bolt_release_before(const BoltCursor *cursor)
{
	const BoltFile *file = cursor->file;
	uint64_t offset = file->bytes.length;

	if (file->pager == NULL)
		return;
	for (int i = 0; i < cursor->depth; i++)
		offset = Min(offset, (uint64_t) (cursor->path[i].page.data - file->bytes.data));
	file->pager->release(file->pager, offset);
}

static Status
enter_number(BoltCursor *cursor, uint64_t number)
{
	BoltFile *file = cursor->file;
	uint64_t size = file->meta.page_size;
	BoltPage header;
	Bytes page;
	Status status;

	if (number < 2 || number >= file->meta.end)
		return bolt_read_damaged(
			file, "reference to page %" PRIu64 ", but there are only %" PRIu64 " pages", number,
			file->meta.end);
	status = bolt_load(file, number * size, size);
	if (status != RUSD_OK)
		return status;
	page = (Bytes){file->bytes.data + number * size, size};
	header = header_of(page);
	if (header.id != number)
		return bolt_read_damaged(file, "page %" PRIu64 " has the header of page %" PRIu64, number,
								 header.id);
	if (header.overflow >= file->meta.end - number)
		return bolt_read_damaged(file, "page %" PRIu64 " extends beyond the end of the file",
								 number);
	page.length += header.overflow * size;
	status = bolt_load(file, number * size, page.length);
	return status == RUSD_OK ? bolt_read_enter(cursor, page) : status;
}

/* `offset` is where an element begins, and `pos` counts from there. */
static bool
bolt_read_take_bytes(Bytes page, uint64_t offset, uint64_t pos, uint64_t length, Bytes *bytes)
{
	if (offset + pos + length > page.length)
		return false;
	*bytes = (Bytes){page.data + offset + pos, length};
	return true;
}

/*
 * Reads a pair, and checks that its key is greater than the key of the previous pair.  If
 * `is_first` is set, there is no previous pair.
 */
static Status
take_pair(BoltCursor *cursor, bool is_first)
{
	BoltFile *file = cursor->file;
	Bytes page = cursor->path[cursor->depth - 1].page;
	uint32_t position = cursor->path[cursor->depth - 1].position;
	uint64_t offset = sizeof(BoltPage) + position * sizeof(BoltLeaf);
	Bytes before = cursor->key;
	BoltLeaf leaf;

	memcpy(&leaf, page.data + offset, sizeof(leaf));
	if (!bolt_read_take_bytes(page, offset, leaf.pos, leaf.key_len, &cursor->key) ||
		!bolt_read_take_bytes(page, offset, (uint64_t) leaf.pos + leaf.key_len, leaf.value_len,
							  &cursor->value))
		return bolt_read_damaged(file, "page %" PRIu64 " has an element out of bounds: %" PRIu32,
								 header_of(page).id, position);
	if (!is_first && compare_bytes(before, cursor->key) >= 0)
		return bolt_read_damaged(file, "page %" PRIu64 " has a key out of order: %" PRIu32,
								 header_of(page).id, position);
	cursor->is_bucket = (leaf.flags & BOLT_LEAF_BUCKET) != 0;
	return RUSD_OK;
}

/* Appends the page below the present branch element to the path. */
static Status
enter_child(BoltCursor *cursor)
{
	const uint8_t *elements = cursor->path[cursor->depth - 1].page.data + sizeof(BoltPage);
	BoltBranch branch;

	memcpy(&branch, elements + cursor->path[cursor->depth - 1].position * sizeof(branch),
		   sizeof(branch));
	return enter_number(cursor, branch.child);
}

/* Goes down from the end of the path to the next leaf, and reads a pair there. */
static Status
bolt_read_descend(BoltCursor *cursor, bool is_first)
{
	Status status = RUSD_OK;

	while (status == RUSD_OK)
	{
		if (header_of(cursor->path[cursor->depth - 1].page).kind == BOLT_LEAF)
			return take_pair(cursor, is_first);
		status = enter_child(cursor);
	}
	return status;
}

/* Goes down to the last leaf, and reads the last pair there. */
static Status
descend_to_last(BoltCursor *cursor)
{
	Status status = RUSD_OK;

	while (status == RUSD_OK)
	{
		BoltPage header = header_of(cursor->path[cursor->depth - 1].page);

		cursor->path[cursor->depth - 1].position = header.count - 1u;
		if (header.kind == BOLT_LEAF)
			return take_pair(cursor, true);
		status = enter_child(cursor);
	}
	return status;
}

/* Begins a walk with the first page of a bucket.  Returns RUSD_END if the bucket is empty. */
static Status
enter_bucket(BoltCursor *cursor, BoltFile *file, const Bytes *bucket)
{
	BoltBucket head = file->meta.root;
	Status status;

	*cursor = (BoltCursor){.file = file};
	if (bucket != NULL)
	{
		if (bucket->length < sizeof(head))
			return bolt_read_damaged(file, "a bucket is too short: %zu bytes", bucket->length);
		memcpy(&head, bucket->data, sizeof(head));
	}
	if (head.root != 0 || bucket == NULL)
		status = enter_number(cursor, head.root);
	else if (bucket->length < sizeof(head) + sizeof(BoltPage))
		status =
			bolt_read_damaged(file, "an inline bucket is too short: %zu bytes", bucket->length);
	else
		status = bolt_read_enter(
			cursor, (Bytes){bucket->data + sizeof(head), bucket->length - sizeof(head)});
	if (status != RUSD_OK)
		return status;
	return header_of(cursor->path[0].page).count == 0 ? RUSD_END : RUSD_OK;
}

Status
bolt_first(BoltCursor *cursor, BoltFile *file, const Bytes *bucket)
{
	Status status = enter_bucket(cursor, file, bucket);

	return status == RUSD_OK ? bolt_read_descend(cursor, true) : status;
}

Status
bolt_next(BoltCursor *cursor)
{
	while (cursor->depth > 0)
	{
		uint32_t *position = &cursor->path[cursor->depth - 1].position;

		if (++*position < header_of(cursor->path[cursor->depth - 1].page).count)
			return bolt_read_descend(cursor, false);
		cursor->depth--;
	}
	return RUSD_END;
}

/* ---- searching by name ---- */

/*
 * Walks through the bucket from its beginning.  A real search is not worth it, because few buckets
 * are searched by name, and they have few keys.
 */
static Status
bolt_read_walk_to(BoltCursor *cursor, Status status, const char *name)
{
	Bytes wanted = {(const uint8_t *) name, strlen(name)};

	while (status == RUSD_OK && compare_bytes(cursor->key, wanted) != 0)
		status = bolt_next(cursor);
	return status;
}

static Status
enter_named(BoltCursor *cursor, BoltFile *file, const char *bucket)
{
	Status status = bolt_read_walk_to(cursor, bolt_first(cursor, file, NULL), bucket);
	Bytes found = cursor->value;

	if (status != RUSD_OK)
		return status;
	if (!cursor->is_bucket)
		return bolt_read_damaged(file, "%s is not a bucket", bucket);
	return enter_bucket(cursor, file, &found);
}

Status
bolt_first_of(BoltCursor *cursor, BoltFile *file, const char *bucket)
{
	Status status = enter_named(cursor, file, bucket);

	return status == RUSD_OK ? bolt_read_descend(cursor, true) : status;
}

Status
bolt_last_of(BoltCursor *cursor, BoltFile *file, const char *bucket)
{
	Status status = enter_named(cursor, file, bucket);

	return status == RUSD_OK ? descend_to_last(cursor) : status;
}

Status
bolt_find(BoltFile *file, const char *bucket, const char *key, Bytes *value)
{
	BoltCursor cursor;
	Status status = bolt_read_walk_to(&cursor, bolt_first_of(&cursor, file, bucket), key);

	*value = cursor.value;
	return status == RUSD_END ? RUSD_NOT_FOUND : status;
}
