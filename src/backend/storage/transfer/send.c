/*
 * send.c
 *	  Sends a pinned root as a stream of chunks.
 *
 * Runs in any process that has a slot and can open files.  The births and deaths in shared memory
 * give the map of the root's pages.  The sender reads these once, in file order, and sends those that
 * the receiver lacks.  So the receiver writes forwards, and a single number tells which pages it has.
 *
 * A page can be compared with the pointer to it only when all have been read.  So the last part of
 * the stream is held back until then [transfer-6].
 *
 * src/backend/storage/transfer/send.c
 */
#include "rusd.h"

#include "base/ipc/positions.h"
#include "base/ipc/repairs.h"
#include "base/ipc/root.h"
#include "base/port/crc32c.h"
#include "base/utils/log.h"
#include "storage/btree/btree.h"
#include "storage/store/store.h"
#include "storage/wal/recovery.h"
#include "transfer_int.h"

/* A run includes fewer unused pages in a row than this, which cost less than another read. */
#define GAP_PAGES 8
#define ALL_TREES UINT32_MAX

struct TransferSend
{
	PageAccess *access;
	Snapshot snapshot;
	TransferHeader header;
	/* The map of the pages, but a page of which only halves are used has a bit of its own, too. */
	uint64_t *used;
	uint64_t *lacking; /* a bit for each page that the receiver lacks */
	uint64_t spared;
	uint64_t sent;       /* bytes of the stream */
	uint64_t next_page;  /* all lower pages are read */
	uint64_t pages_read; /* how many those are */
	uint64_t run_end;    /* of the last read, even if it has failed */
	PageRun run;
	uint64_t balance; /* tree_page_balance() of the pages that were read */
	uint64_t digest;  /* their tree_pointer_hash() */
	size_t held_bytes;
	uint8_t held[PAGE_BYTES]; /* the last part of the stream */
	uint32_t tree;            /* the next one to check (store_tree), or ALL_TREES if all are done */
	/* If the balance is not 0, a walk finds the reason. */
	bool is_walking;
	uint64_t *walked; /* allocated with `used`, like `lacking` */
	TreeWalk walk;
};

uint32_t
header_checksum(const TransferHeader *header)
{
	return crc32c(0, (const uint8_t *) header + sizeof(header->crc),
				  sizeof(*header) - sizeof(header->crc));
}

/*
 * Pins the root, and reads the configuration that belongs to it.  The applier publishes a new
 * configuration before the root that contains the change.  So the two belong together if the
 * configuration does not change while this function pins the root, and if its index is not above
 * the applied index of the root.
 *
 * The generation must not change either.  Once the root is pinned, the generation cannot change any
 * more.
 */
static Status
pin_with_members(TransferSend *send)
{
	const Shm *shm = send->access->shm;
	const _Atomic uint64_t *generation = &shm->root->data_generation;
	RaftConfiguration *configuration = &send->header.configuration;
	uint64_t before = atomic_load_explicit(generation, memory_order_acquire);
	uint64_t count = shm_configuration_read(shm, configuration);
	Status status = snapshot_pin(send->access, &send->snapshot);

	if (status != RUSD_OK)
		return status;
	send->header.base.generation = before;
	if (atomic_load_explicit(generation, memory_order_acquire) == before &&
		shm_configuration_read(shm, configuration) == count &&
		configuration->index <= send->snapshot.root.applied_index)
		return RUSD_OK;
	snapshot_unpin(&send->snapshot);
	return RUSD_AGAIN;
}

/*
 * Pages that the receiver has are not sent again.  But if they are from another incarnation or
 * generation, all pages are sent: a page may differ although its number and birth are the same.
 */
static void
take_base(TransferSend *send, const TransferBase *base)
{
	TransferHeader *header = &send->header;

	header->base.incarnation = header->incarnation;
	if (base->incarnation == header->incarnation && base->generation == header->base.generation &&
		base->root <= header->root.number)
		header->base = *base;
}

/* ---- the map ----------------------------------------------------------------- */

/* Sets the bit of a page or half. */
static void
map_add(uint64_t *map, uint64_t pages, uint64_t number)
{
	uint64_t bit = page_is_half(number) ? 64 * map_page_words(pages) + number - PAGE_HALF : number;

	map[bit / 64] |= UINT64_C(1) << (bit % 64);
}

/* Returns how many parts of this page the snapshot has: the whole page, or its halves. */
static uint32_t
parts_of(const TransferSend *send, uint64_t page, uint64_t numbers[2])
{
	uint32_t halves = map_halves(send->used, send->header.root.pages_end, page);
	uint32_t count = 0;

	if (halves == 0 && map_has(send->used, page))
		numbers[count++] = page;
	for (uint32_t half = 0; half < 2; half++)
		if ((halves >> half & 1) != 0)
			numbers[count++] = PAGE_HALF + 2 * page + half;
	return count;
}

/*
 * A split page is spared if the receiver has all halves that belong to the snapshot.  A birth of 0
 * means that the page is older than this incarnation or generation, and so older than the base.
 */
static void
note_part(TransferSend *send, uint64_t number)
{
	const Shm *shm = send->access->shm;
	TransferHeader *header = &send->header;
	uint64_t page = page_whole(number);

	if (!page_is_in_root(shm, number, header->root.number))
		return;
	send->spared += !map_has(send->used, page);
	map_add(send->used, header->root.pages_end, page);
	map_add(send->used, header->root.pages_end, number);
	if (page_is_half(number))
		header->version = TRANSFER_VERSION_HALVES;
	if (map_has(send->lacking, page) ||
		base_has(&header->base, page, atomic_load(&page_meta_of(shm, number)->birth)))
		return;
	map_add(send->lacking, header->root.pages_end, page);
	send->spared--;
	header->page_count++;
}

static Status
make_map(TransferSend *send)
{
	uint64_t pages = send->header.root.pages_end;

	send->used = calloc(2 * map_words(pages) + map_page_words(pages) + 1, sizeof(uint64_t));
	if (send->used == NULL)
		return RUSD_NO_MEMORY;
	send->walked = send->used + map_words(pages);
	send->lacking = send->walked + map_words(pages);
	for (uint64_t page = 0; page < pages; page++)
	{
		note_part(send, page);
		if (atomic_load(&send->access->shm->page_meta[page].state) != PAGE_SPLIT)
			continue;
		note_part(send, PAGE_HALF + 2 * page);
		note_part(send, PAGE_HALF + 2 * page + 1);
	}
	send->header.crc = header_checksum(&send->header);
	return RUSD_OK;
}

/* ---- beginning and end ------------------------------------------------------- */

Status
transfer_may_repair(PageAccess *access, uint64_t index)
{
	const Shm *shm = access->shm;
	Snapshot snapshot;
	bool differs = false;
	Status status = RUSD_OK;

	if (shm_data_is_corrupt(shm))
		return RUSD_DAMAGED;
	if (snapshot_pin(access, &snapshot) != RUSD_OK)
		return RUSD_AGAIN;
	if (snapshot.root.applied_index < index)
		status = RUSD_AGAIN;
	else if ((snapshot.root.alarms & ROOT_ALARM_CORRUPT) != 0)
		status = store_has_corrupt_alarm(&snapshot, shm->recovered->member_id, &differs);
	snapshot_unpin(&snapshot);
	return differs ? RUSD_DAMAGED : status;
}

Status
transfer_send_create(PageAccess *access, const TransferBase *base, TransferSend **result)
{
	const Shm *shm = access->shm;
	TransferSend *send = calloc(1, sizeof(*send));
	Status status;

	if (send == NULL)
		return RUSD_NO_MEMORY;
	send->access = access;
	send->snapshot.pin = -1;
	status = pin_with_members(send);
	send->header.magic = TRANSFER_MAGIC;
	send->header.version = TRANSFER_VERSION;
	send->header.page_bytes = PAGE_BYTES;
	send->header.cluster_id = shm->recovered->cluster_id;
	send->header.member_id = shm->recovered->member_id;
	send->header.incarnation = shm->incarnation;
	send->header.root = send->snapshot.root;
	take_base(send, base);
	if (status == RUSD_OK)
		status = make_map(send);
	if (status != RUSD_OK)
	{
		transfer_send_destroy(send);
		return status;
	}
	*result = send;
	return RUSD_OK;
}

void
transfer_send_destroy(TransferSend *send)
{
	if (send == NULL)
		return;
	if (send->snapshot.pin >= 0)
		snapshot_unpin(&send->snapshot);
	free(send->used);
	free(send);
}

uint64_t
transfer_send_skipped_pages(const TransferSend *send)
{
	return send->spared;
}

const TransferHeader *
transfer_send_header(const TransferSend *send)
{
	return &send->header;
}

uint64_t
transfer_send_progress(const TransferSend *send, uint64_t *total)
{
	*total = (send->header.page_count + send->spared) * PAGE_BYTES;
	return send->pages_read * PAGE_BYTES;
}

/* ---- reading pages ----------------------------------------------------------- */

static bool
needs_file(const TransferSend *send, uint64_t page)
{
	uint64_t numbers[2];

	for (uint32_t i = parts_of(send, page, numbers); i-- > 0;)
		if (atomic_load(&page_meta_of(send->access->shm, numbers[i])->state) != PAGE_RESIDENT)
			return true;
	return false;
}

static void
read_run(TransferSend *send, uint64_t first)
{
	uint64_t limit = Min(first + PAGE_RUN_MAX, send->header.root.pages_end);
	uint64_t end = first + 1;

	for (uint64_t page = end; page < Min(limit, end + GAP_PAGES); page++)
		if (needs_file(send, page))
			end = page + 1;
	page_run_read(send->access->shm, &send->run, first, end - first);
	send->run_end = end;
}

/*
 * Reads the next page of the snapshot.  Copies it if the receiver lacks it, with zeros in the place of
 * an unused half.  A page of the data file is sealed too, as an earlier release may have written it.
 */
static Status
copy_page(TransferSend *send, uint8_t *to, size_t *length)
{
	uint64_t whole = send->next_page;
	uint64_t numbers[2];
	uint32_t count;

	while (!map_has(send->used, whole))
		whole++;
	if (whole >= send->run_end && needs_file(send, whole))
		read_run(send, whole);
	count = parts_of(send, whole, numbers);
	*length = map_has(send->lacking, whole) ? PAGE_BYTES : 0;
	if (page_is_half(numbers[0]))
		memset(to, 0, *length);
	for (uint32_t i = 0; i < count; i++)
	{
		const PageHeader *page;
		Status status =
			page_run_get(send->access, &send->run, numbers[i], tree_page_is_sane, &page);

		if (status != RUSD_OK)
			return status;
		send->balance += tree_page_balance(page);
		send->digest += tree_pointer_hash(page->number, page->birth);
		if (*length > 0)
			page_seal(to + page_offset(numbers[i]) % PAGE_BYTES, page);
	}
	send->next_page = whole + 1;
	send->pages_read++;
	return RUSD_OK;
}

/* ---- checking the pointers --------------------------------------------------- */

static Status
check_balance(TransferSend *send)
{
	Status status = RUSD_OK;
	TreeRoot root;

	for (uint32_t tree = 0; status == RUSD_OK; tree++)
		if ((status = store_tree(&send->snapshot, tree, &root)) == RUSD_OK)
			status = tree_root_add_balance(send->access, root, &send->balance);
	if (status != RUSD_END)
		return status;
	if (send->balance == 0)
	{
		send->tree = ALL_TREES;
		return RUSD_OK;
	}
	log_warn("the pages of a snapshot do not match the pointers to them: checking all trees");
	send->is_walking = true;
	return RUSD_OK;
}

/*
 * The trees are intact.  Either the disk has returned an old page only once, or the map has pages that
 * no tree reaches.  Those are harmless, and must not prevent every transfer.
 */
static Status
compare_births(TransferSend *send)
{
	uint64_t digest = 0;

	for (uint64_t whole = 0; whole < send->header.root.pages_end; whole++)
	{
		uint64_t numbers[2];

		for (uint32_t i = parts_of(send, whole, numbers); i-- > 0;)
		{
			uint64_t birth = atomic_load(&page_meta_of(send->access->shm, numbers[i])->birth);
			const PageHeader *page;

			if (birth == 0 && page_run_get(send->access, &send->run, numbers[i], tree_page_is_sane,
										   &page) == RUSD_OK)
				birth = page->birth;
			digest += tree_pointer_hash(numbers[i], birth);
		}
	}
	send->tree = ALL_TREES;
	return digest == send->digest ? RUSD_OK : RUSD_DAMAGED;
}

/* Visits one page, as any reader would, so that the pager learns which one is corrupt. */
static Status
walk_on(TransferSend *send)
{
	uint64_t pages = send->header.root.pages_end;
	const PageHeader *page;
	Status status = RUSD_OK;

	if (!send->walk.begun)
	{
		send->walk = (TreeWalk){.access = send->access};
		status = store_tree(&send->snapshot, send->tree, &send->walk.root);
	}
	if (status != RUSD_OK)
		return status == RUSD_END ? compare_births(send) : status;
	status = tree_walk_next(&send->walk, &page);
	if (status == RUSD_END)
	{
		send->walk.begun = false;
		send->tree++;
		return RUSD_OK;
	}
	if (status != RUSD_OK)
		return status;
	/* In a tree only one way leads to a page. */
	if (!map_reaches(send->used, pages, page->number) ||
		map_reaches(send->walked, pages, page->number))
		return RUSD_DAMAGED;
	map_add(send->walked, pages, page->number);
	return RUSD_OK;
}

/* ---- sending ---------------------------------------------------------------- */

/* Copies a block of the map of pages, or of the map of halves.  Bits after the last page are 0. */
static void
copy_map_block(const TransferSend *send, uint64_t block, uint8_t *to)
{
	uint64_t pages = send->header.root.pages_end;
	uint64_t blocks = map_blocks(pages);
	bool is_of_pages = block < blocks;
	const uint64_t *map = is_of_pages ? send->used : send->used + map_page_words(pages);
	uint64_t words = map_page_words(is_of_pages ? pages : 2 * pages);
	uint64_t first = (is_of_pages ? block : block - blocks) * (PAGE_BYTES / sizeof(uint64_t));
	uint64_t count = Min(words - first, PAGE_BYTES / sizeof(uint64_t));

	memset(to, 0, PAGE_BYTES);
	memcpy(to, map + first, count * sizeof(uint64_t));
}

static void
transfer_send_seal(TransferSend *send, uint8_t *chunk, uint64_t offset, uint32_t length)
{
	TransferChunk head = {.magic = TRANSFER_CHUNK_MAGIC,
						  .incarnation = send->header.incarnation,
						  .root = send->header.root.number,
						  .offset = offset,
						  .length = length};

	if (offset + length == stream_bytes(&send->header))
		head.digest = stream_digest(send->digest);
	memcpy(chunk, &head, sizeof(head));
	head.crc = crc32c(0, chunk + sizeof(head.crc), sizeof(head) - sizeof(head.crc) + length);
	memcpy(chunk, &head.crc, sizeof(head.crc));
}

/* Takes one step, which may yield the part of the stream at offset `at`, of at most a page. */
static Status
copy_next(TransferSend *send, uint64_t at, uint8_t *to, size_t *length)
{
	const TransferHeader *header = &send->header;
	Status status = RUSD_OK;

	*length = 0;
	if (send->tree == ALL_TREES)
	{
		memcpy(to, send->held, *length = send->held_bytes);
		return RUSD_OK;
	}
	if (send->held_bytes == 0 && at == 0)
		memcpy(to, header, *length = sizeof(*header));
	else if (send->held_bytes == 0 && at < stream_head_bytes(header))
	{
		copy_map_block(send, (at - sizeof(*header)) / PAGE_BYTES, to);
		*length = PAGE_BYTES;
	}
	else if (send->pages_read < header->page_count + send->spared)
		status = copy_page(send, to, length);
	else
		status = send->is_walking ? walk_on(send) : check_balance(send);
	if (at + *length == stream_bytes(header))
	{
		memcpy(send->held, to, send->held_bytes = *length);
		*length = 0;
	}
	return status;
}

Status
transfer_send_next(TransferSend *send, void *chunk, size_t room, size_t *length)
{
	uint8_t *to = (uint8_t *) chunk + sizeof(TransferChunk);
	uint64_t left = stream_bytes(&send->header) - send->sent;
	size_t bytes = 0;

	Check(room >= TRANSFER_CHUNK_BYTES_MIN);
	room -= sizeof(TransferChunk);
	if (snapshot_is_ended(&send->snapshot))
		return RUSD_SNAPSHOT_ENDED;
	if (left == 0)
		return RUSD_END;
	for (int step = 0; step < PAGE_RUN_MAX && bytes < left && room - bytes >= PAGE_BYTES; step++)
	{
		size_t part;
		Status status = copy_next(send, send->sent + bytes, to + bytes, &part);

		Check(status != RUSD_AGAIN); /* PageAccess.wait() must block */
		if (status != RUSD_OK)
			return status;
		bytes += part;
	}
	if (bytes == 0)
		return RUSD_AGAIN;
	transfer_send_seal(send, chunk, send->sent, (uint32_t) bytes);
	send->sent += bytes;
	*length = sizeof(TransferChunk) + bytes;
	return RUSD_OK;
}
