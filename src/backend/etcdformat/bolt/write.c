/*
 * write.c
 *	  Writes a bbolt database file sequentially, by bulk loading its B+trees bottom-up.
 *
 * A full page is written, and becomes an element of its parent, which comes later in the file.  So
 * only one page per level is in memory.  The root bucket names the roots of all others, so it comes
 * last, at an offset that is known in advance.
 *
 * A page is full at FULL_BYTES, not at 4 KiB, because readers accept any length.  Long pages waste
 * little space whatever the order of the pairs, which keeps the estimate of tree_pages() tight.
 * The value that fills a leaf may have any length, and streams from the source to the caller
 * unbuffered.
 *
 * src/backend/etcdformat/bolt/write.c
 */
#include "rusd.h"

#include "etcdformat/bolt/write.h"

#define FULL_BYTES (64 * 1024)
/* Enough for any file, because each level has at most half as many pages as the one below it. */
#define LEVELS 32
#define META_PAGES 2
#define ROOT_PAGES 1

typedef union Element
{
	BoltLeaf leaf;
	BoltBranch branch;
} Element;

StaticAssert(sizeof(Element) == sizeof(BoltLeaf) && sizeof(Element) == sizeof(BoltBranch),
			 "elements of pages are alike");

#define ELEMENTS_MAX (FULL_BYTES / sizeof(Element) + 1)

/* The page of a level that is being filled or written. */
typedef struct Level
{
	/* Length of the page, including values that are not in `data`.  0 if the page is empty. */
	uint64_t bytes;
	uint32_t count;
	uint8_t *data; /* keys and values, in their order */
	size_t used;
	size_t capacity;
	Element elements[ELEMENTS_MAX];
} Level;

typedef enum WriterState
{
	METAS,
	BUCKETS,
	FREE_PAGES,
	ROOT,
	DONE
} WriterState;

struct BoltWriter
{
	BoltSource *source;
	const char *const *names;
	uint32_t buckets;
	Arena *arena;
	uint64_t pages; /* of the file */
	uint64_t next_page;
	WriterState state;
	uint32_t bucket;          /* the bucket whose pairs are being written */
	bool is_bucket_exhausted; /* the source has no more pairs of this bucket */
	uint64_t *roots;          /* page numbers of the roots of all finished buckets */
	Level *levels[LEVELS];
	/* The pending output, in file order. */
	/* The level whose page is being written, or NULL, for example for a meta page. */
	Level *page;
	uint32_t page_level;
	BoltPage head;
	Bytes ready[3];
	uint64_t value_left; /* bytes of a value that the source still has */
	uint64_t zeros;
	uint8_t metas[BOLT_PAGE_SIZE + sizeof(BoltPage) + sizeof(BoltMeta)];
};

/* ---- the length of the file ---- */

void
bolt_size_add(BoltSize *size, const BoltPair *pair)
{
	size->pairs++;
	size->key_bytes += pair->key.length;
	size->value_bytes += pair->value_length;
	size->longest_key = Max(size->longest_key, pair->key.length);
}

/*
 * Returns an upper bound on the file pages of a level, and sets *count to one on its tree pages, at
 * most `count_max`.  Every tree page but the last has at least FULL_BYTES, and may leave part of
 * its last file page empty.
 */
static uint64_t
level_pages(uint64_t bytes, uint64_t count_max, uint64_t *count)
{
	*count = Min(bytes / (FULL_BYTES - sizeof(BoltPage)) + 1, count_max);
	return (bytes + *count * sizeof(BoltPage)) / BOLT_PAGE_SIZE + *count;
}

static uint64_t
tree_pages(const BoltSize *size)
{
	uint64_t count;
	uint64_t pages =
		level_pages(size->pairs * sizeof(Element) + size->key_bytes + size->value_bytes,
					Max(size->pairs, 1), &count);

	/* Each page of a level needs an element, with its key, in the level above. */
	while (count > 1)
		pages +=
			level_pages(count * sizeof(Element) + Min(count * size->longest_key, size->key_bytes),
						(count + 1) / 2, &count);
	return pages;
}

/* ---- filling a page ---- */

/*
 * A branch page needs two elements even if their keys are long.  Otherwise the levels would not
 * shrink towards a root.
 */
static bool
is_full(const Level *level, uint32_t number)
{
	return level->bytes >= FULL_BYTES && level->count >= (number == 0 ? 1 : 2);
}

static Level *
level_get(BoltWriter *writer, uint32_t number)
{
	Level *level;

	Check(number < LEVELS);
	level = writer->levels[number];
	if (level != NULL)
		return level;
	level = arena_alloc(writer->arena, sizeof(*level));
	if (level == NULL)
		return NULL;
	level->capacity = FULL_BYTES;
	level->data = arena_alloc(writer->arena, level->capacity);
	level->bytes = level->used = level->count = 0;
	writer->levels[number] = level;
	return level->data == NULL ? NULL : level;
}

static uint8_t *
level_reserve(const BoltWriter *writer, Level *level, size_t length)
{
	if (level->used + length > level->capacity)
	{
		size_t capacity = 2 * (level->used + length);
		uint8_t *data = arena_alloc(writer->arena, capacity);

		if (data == NULL)
			return NULL;
		memcpy(data, level->data, level->used);
		level->data = data;
		level->capacity = capacity;
	}
	return level->data + level->used;
}

/*
 * Adds an element with its key.  The caller adds the value.  Until the page is complete, the
 * element's `pos` counts from the beginning of level->data.
 */
static Status
add_element(const BoltWriter *writer, Level *level, Element element, Bytes key,
			uint64_t value_length)
{
	uint8_t *at = level_reserve(writer, level, key.length);

	if (at == NULL)
		return RUSD_MEMORY_EXCEEDED;
	if (key.length > 0)
		memcpy(at, key.data, key.length);
	level->elements[level->count++] = element;
	level->used += key.length;
	level->bytes +=
		(level->bytes == 0 ? sizeof(BoltPage) : 0) + sizeof(element) + key.length + value_length;
	return RUSD_OK;
}

static Status
add_pair(BoltWriter *writer, Level *level, const BoltPair *pair)
{
	Element element = {.leaf = {.pos = (uint32_t) level->used,
								.key_len = (uint32_t) pair->key.length,
								.value_len = (uint32_t) pair->value_length}};
	uint8_t *at;
	Status status = add_element(writer, level, element, pair->key, pair->value_length);

	if (status != RUSD_OK)
		return status;
	if (is_full(level, 0))
	{
		writer->value_left = pair->value_length;
		return RUSD_OK;
	}
	at = level_reserve(writer, level, pair->value_length);
	if (at == NULL)
		return RUSD_MEMORY_EXCEEDED;
	level->used += pair->value_length;
	return writer->source->read(writer->source, at, pair->value_length);
}

static Status
fill_leaf(BoltWriter *writer, Level *leaf)
{
	Status status = RUSD_OK;

	while (status == RUSD_OK && !is_full(leaf, 0))
	{
		BoltPair pair;

		status = writer->source->next(writer->source, &pair);
		if (status == RUSD_OK)
			status = add_pair(writer, leaf, &pair);
	}
	writer->is_bucket_exhausted = status == RUSD_END;
	return status == RUSD_END ? RUSD_OK : status;
}

/* ---- writing a page ---- */

/* Starts to write the complete page of level `number` at the next file offset. */
static Status
begin_page(BoltWriter *writer, uint32_t number)
{
	Level *level = writer->levels[number];
	uint64_t bytes = Max(level->bytes, sizeof(BoltPage));
	uint64_t pages = (bytes + BOLT_PAGE_SIZE - 1) / BOLT_PAGE_SIZE;

	for (uint32_t i = 0; i < level->count; i++)
	{
		uint32_t data_offset = (level->count - i) * (uint32_t) sizeof(Element);

		if (number == 0)
			level->elements[i].leaf.pos += data_offset;
		else
			level->elements[i].branch.pos += data_offset;
	}
	writer->page = level;
	writer->page_level = number;
	writer->head = (BoltPage){.id = writer->next_page,
							  .kind = number == 0 ? BOLT_LEAF : BOLT_BRANCH,
							  .count = (uint16_t) level->count,
							  .overflow = (uint32_t) (pages - 1)};
	writer->ready[0] = (Bytes){(const uint8_t *) &writer->head, sizeof(writer->head)};
	writer->ready[1] =
		(Bytes){(const uint8_t *) level->elements, level->count * sizeof(level->elements[0])};
	writer->ready[2] = (Bytes){level->data, level->used};
	writer->zeros = pages * BOLT_PAGE_SIZE - bytes;
	writer->next_page += pages;
	/* The last page of the file is reserved for the root bucket. */
	return writer->next_page > writer->pages - (writer->state == ROOT ? 0 : ROOT_PAGES)
			   ? RUSD_DAMAGED
			   : RUSD_OK;
}

/* Adds an element for the written page to the level above. */
static Status
end_page(BoltWriter *writer)
{
	Level *level = writer->page;
	Level *parent = level_get(writer, writer->page_level + 1);
	Bytes key = {0};
	Element element;

	if (parent == NULL)
		return RUSD_MEMORY_EXCEEDED;
	if (level->count > 0)
		key = (Bytes){level->data, writer->page_level == 0 ? level->elements[0].leaf.key_len
														   : level->elements[0].branch.key_len};
	element.branch = (BoltBranch){
		.pos = (uint32_t) parent->used, .key_len = (uint32_t) key.length, .child = writer->head.id};
	writer->page = NULL;
	level->bytes = level->used = level->count = 0;
	return add_element(writer, parent, element, key, 0);
}

/* ---- what comes next ---- */

static bool
is_top(const BoltWriter *writer, uint32_t number)
{
	for (uint32_t parent = number + 1; parent < LEVELS; parent++)
		if (writer->levels[parent] != NULL && writer->levels[parent]->count > 0)
			return false;
	return true;
}

/*
 * Call it repeatedly once all pairs of a bucket are in leaves.  Each call starts to write the
 * lowest unfinished page.  Returns RUSD_END when the bucket's root is written.
 */
static Status
close_bucket(BoltWriter *writer)
{
	for (uint32_t number = 1;; number++)
	{
		Level *level = writer->levels[number];

		if (level->count == 0)
			continue;
		if (level->count > 1 || !is_top(writer, number))
			return begin_page(writer, number);
		writer->roots[writer->bucket] = level->elements[0].branch.child;
		level->bytes = level->used = level->count = 0;
		return RUSD_END;
	}
}

static Status
advance_bucket(BoltWriter *writer)
{
	Status status;

	for (uint32_t number = 1; number < LEVELS && writer->levels[number] != NULL; number++)
		if (is_full(writer->levels[number], number))
			return begin_page(writer, number);
	if (writer->is_bucket_exhausted)
		return close_bucket(writer);
	status = fill_leaf(writer, writer->levels[0]);
	/* An empty leaf is written only if the bucket has no other leaf. */
	if (status == RUSD_OK && writer->levels[0]->count == 0 && !is_top(writer, 0))
		return close_bucket(writer);
	return status == RUSD_OK ? begin_page(writer, 0) : status;
}

static void
begin_metas(BoltWriter *writer)
{
	for (uint64_t id = 0; id < META_PAGES; id++)
	{
		uint8_t *at = writer->metas + id * BOLT_PAGE_SIZE;
		BoltPage head = {.id = id, .kind = BOLT_META};
		BoltMeta meta = {.magic = BOLT_MAGIC,
						 .version = BOLT_VERSION,
						 .page_size = BOLT_PAGE_SIZE,
						 .root = {.root = writer->pages - ROOT_PAGES},
						 .freelist = BOLT_NO_FREELIST,
						 .end = writer->pages,
						 .txid = id};

		meta.checksum = bolt_meta_checksum(&meta);
		memcpy(at, &head, sizeof(head));
		memcpy(at + sizeof(head), &meta, sizeof(meta));
	}
	writer->ready[0] = (Bytes){writer->metas, sizeof(writer->metas)};
	writer->zeros = META_PAGES * BOLT_PAGE_SIZE - sizeof(writer->metas);
	writer->next_page = META_PAGES;
}

static Status
begin_root(BoltWriter *writer)
{
	Level *level = writer->levels[0];

	for (uint32_t i = 0; i < writer->buckets; i++)
	{
		Bytes name = {(const uint8_t *) writer->names[i], strlen(writer->names[i])};
		BoltBucket bucket = {.root = writer->roots[i]};
		Element element = {.leaf = {.flags = BOLT_LEAF_BUCKET,
									.pos = (uint32_t) level->used,
									.key_len = (uint32_t) name.length,
									.value_len = sizeof(bucket)}};
		Status status = add_element(writer, level, element, name, sizeof(bucket));
		uint8_t *at = status == RUSD_OK ? level_reserve(writer, level, sizeof(bucket)) : NULL;

		if (at == NULL)
			return RUSD_MEMORY_EXCEEDED;
		memcpy(at, &bucket, sizeof(bucket));
		level->used += sizeof(bucket);
	}
	Check(level->bytes <= ROOT_PAGES * BOLT_PAGE_SIZE);
	return begin_page(writer, 0);
}

static Status
begin_next_output(BoltWriter *writer)
{
	Status status = writer->page != NULL && writer->state == BUCKETS ? end_page(writer) : RUSD_OK;

	if (status != RUSD_OK)
		return status;
	switch (writer->state)
	{
		case METAS:
			begin_metas(writer);
			writer->state = writer->buckets > 0 ? BUCKETS : FREE_PAGES;
			return RUSD_OK;
		case BUCKETS:
			status = advance_bucket(writer);
			if (status != RUSD_END)
				return status;
			writer->is_bucket_exhausted = false;
			if (++writer->bucket == writer->buckets)
				writer->state = FREE_PAGES;
			return RUSD_OK;
		case FREE_PAGES:
			writer->zeros = (writer->pages - ROOT_PAGES - writer->next_page) * BOLT_PAGE_SIZE;
			writer->next_page = writer->pages - ROOT_PAGES;
			writer->state = ROOT;
			return RUSD_OK;
		case ROOT:
			status = begin_root(writer);
			writer->state = DONE;
			return status;
		default:
			return RUSD_END;
	}
}

/* ---- the bytes of the file ---- */

Status
bolt_writer_create(BoltSource *source, const char *const *names, const BoltSize *sizes,
				   uint32_t buckets, Arena *arena, BoltWriter **result)
{
	BoltWriter *writer = arena_zalloc(arena, sizeof(*writer));

	if (writer == NULL)
		return RUSD_MEMORY_EXCEEDED;
	writer->source = source;
	writer->names = names;
	writer->buckets = buckets;
	writer->arena = arena;
	writer->roots = arena_zalloc(arena, buckets * sizeof(writer->roots[0]));
	if (writer->roots == NULL || level_get(writer, 0) == NULL)
		return RUSD_MEMORY_EXCEEDED;
	writer->pages = META_PAGES + ROOT_PAGES;
	for (uint32_t i = 0; i < buckets; i++)
		writer->pages += tree_pages(&sizes[i]);
	*result = writer;
	return RUSD_OK;
}

uint64_t
bolt_writer_length(const BoltWriter *writer)
{
	return writer->pages * BOLT_PAGE_SIZE;
}

static size_t
copy_ready_bytes(BoltWriter *writer, uint8_t *buffer, size_t max)
{
	size_t done = 0;

	for (size_t i = 0; i < lengthof(writer->ready); i++)
		done += bytes_take(&writer->ready[i], buffer + done, max - done);
	return done;
}

Status
bolt_writer_pull(BoltWriter *writer, uint8_t *buffer, size_t max, size_t *got)
{
	size_t length;
	size_t done;
	Status status = RUSD_OK;

	for (*got = 0; status == RUSD_OK && *got < max; *got += done)
	{
		done = copy_ready_bytes(writer, buffer + *got, max - *got);
		if (done > 0)
			continue;
		length = Min(writer->value_left, max - *got);
		if (length > 0)
		{
			status = writer->source->read(writer->source, buffer + *got, length);
			writer->value_left -= length;
			done = length;
			continue;
		}
		done = Min(writer->zeros, max - *got);
		memset(buffer + *got, 0, done);
		writer->zeros -= done;
		if (done == 0)
			status = begin_next_output(writer);
	}
	return (status == RUSD_END || status == RUSD_AGAIN) && *got > 0 ? RUSD_OK : status;
}
