/*
 * send.c
 *	  Sends a pinned root as a stream of chunks.
 *
 * Runs in any process with a slot.  First it walks all trees, some hundred pages in a turn,
 * and sets a bit for each page that the root reaches.  Then it sends the pages that the receiver
 * lacks, in the order of their numbers.  So the receiver writes forwards, and a single number tells
 * which pages it has.
 *
 * src/backend/storage/transfer/send.c
 */
#include "rusd.h"

#include "base/ipc/positions.h"
#include "base/ipc/repairs.h"
#include "base/ipc/root.h"
#include "base/port/crc32c.h"
#include "base/port/fault.h"
#include "storage/btree/btree.h"
#include "storage/store/store.h"
#include "storage/wal/recovery.h"
#include "transfer_int.h"

#define PAGES_PER_LOOK 256
#define ALL_TREES UINT32_MAX

struct TransferSend
{
	PageAccess *access;
	Snapshot snapshot;
	TransferHeader header;
	/* These fields are used first, while the sender looks for the pages of the root. */
	uint32_t tree; /* the tree that is being walked (store_tree), or ALL_TREES if all are done */
	TreeWalk walk;
	/* The map of the pages, but a page of which only halves are used has a bit of its own, too. */
	uint64_t *used;
	uint64_t *lacking; /* a bit for each page that the receiver lacks */
	uint64_t spared;
	/* These fields are used while the sender sends the pages that it has found. */
	uint64_t sent;      /* bytes of the stream */
	uint64_t next_page; /* all lower pages are sent */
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
	if (snapshot.root.applied_index < index && !FAULT(repair_installs_older))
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
	send->used = calloc(map_words(shm->layout.frame_count), sizeof(uint64_t));
	send->lacking = calloc(map_page_words(shm->layout.frame_count), sizeof(uint64_t));
	status = send->used == NULL || send->lacking == NULL ? RUSD_NO_MEMORY : pin_with_members(send);
	if (status != RUSD_OK)
	{
		transfer_send_destroy(send);
		return status;
	}
	send->header.magic = TRANSFER_MAGIC;
	send->header.version = TRANSFER_VERSION;
	send->header.page_bytes = PAGE_BYTES;
	send->header.cluster_id = shm->recovered->cluster_id;
	send->header.member_id = shm->recovered->member_id;
	send->header.incarnation = shm->incarnation;
	send->header.root = send->snapshot.root;
	take_base(send, base);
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
	free(send->lacking);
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

/* ---- looking for pages ------------------------------------------------------ */

/* Returns which halves of the page belong to the snapshot: 0 if it is whole. */
static uint32_t
halves_of(const TransferSend *send, uint64_t page)
{
	return map_halves(send->used, send->access->shm->layout.frame_count, page);
}

/* Sets a bit of the map.  In a tree only one way leads to a page, so it must not be set. */
static Status
note_bit(uint64_t *map, uint64_t place)
{
	if (map_has(map, place))
		return RUSD_DAMAGED;
	map[place / 64] |= UINT64_C(1) << (place % 64);
	return RUSD_OK;
}

/* A page that is split is spared if the receiver has all halves that belong to the snapshot. */
static Status
note_page(TransferSend *send, const PageHeader *header)
{
	uint64_t page = page_whole(header->number);
	bool is_known = page_is_half(header->number) && halves_of(send, page) != 0;
	Status status = is_known ? RUSD_OK : note_bit(send->used, page);

	if (status == RUSD_OK && page_is_half(header->number))
	{
		send->header.version = TRANSFER_VERSION_HALVES;
		status = note_bit(send->used + map_page_words(send->access->shm->layout.frame_count),
						  header->number - PAGE_HALF);
	}
	if (status != RUSD_OK)
		return status;
	send->spared += !is_known;
	if (base_has(&send->header.base, page, header->birth) || map_has(send->lacking, page))
		return RUSD_OK;
	send->spared--;
	send->header.page_count++;
	return note_bit(send->lacking, page);
}

/* Looks at a few hundred pages.  Returns RUSD_AGAIN if there are more. */
static Status
transfer_send_look(TransferSend *send)
{
	for (uint32_t pages = 0; send->tree != ALL_TREES; pages++)
	{
		const PageHeader *page;
		Status status = RUSD_OK;

		if (pages == PAGES_PER_LOOK)
			return RUSD_AGAIN;
		if (!send->walk.begun)
		{
			send->walk = (TreeWalk){.access = send->access};
			status = store_tree(&send->snapshot, send->tree, &send->walk.root);
		}
		if (status == RUSD_END)
		{
			send->tree = ALL_TREES;
			continue;
		}
		if (status == RUSD_OK)
			status = tree_walk_next(&send->walk, &page);
		if (status == RUSD_OK)
			status = note_page(send, page);
		else if (status == RUSD_END)
		{
			send->walk.begun = false;
			send->tree++;
			status = RUSD_OK;
		}
		if (status != RUSD_OK)
			return status;
	}
	send->header.crc = header_checksum(&send->header);
	return RUSD_OK;
}

/* ---- sending ---------------------------------------------------------------- */

/*
 * Returns the next page to send.  Its number is `next_page` or higher.  The caller makes sure that
 * there is such a page.
 */
static uint64_t
page_to_send(const TransferSend *send)
{
	uint64_t word = send->next_page / 64;
	uint64_t bits = send->lacking[word] & (UINT64_MAX << (send->next_page % 64));

	while (bits == 0)
		bits = send->lacking[++word];
	return word * 64 + (uint64_t) __builtin_ctzll(bits);
}

/*
 * The walk has read this page, so page_meta has its birth.  The pin keeps the page in its place.
 * A frame has no checksum yet, whereas a verified copy keeps the one from the data file.
 */
static Status
copy_page(TransferSend *send, uint64_t number, uint8_t *to)
{
	const PageMeta *meta = page_meta_of(send->access->shm, number);
	uint64_t birth = atomic_load_explicit(&meta->birth, memory_order_relaxed);
	const PageHeader *page;
	uint32_t crc;
	Status status;

	if (page_is_absent(send->access->shm, number))
		page_expect_run(send->access, number + 1, PAGES_NEXT);
	status = page_get(send->access, number, birth, &page);
	if (status != RUSD_OK)
		return status;
	memcpy(to, page, page_length(number));
	crc = page_is_frame(send->access->shm, page) ? page_checksum(page) : page->crc;
	memcpy(to, &crc, sizeof(crc));
	return RUSD_OK;
}

/* In the place of a half that does not belong to the snapshot there are zeros. */
static Status
copy_halves(TransferSend *send, uint64_t page, uint8_t *to)
{
	Status status = RUSD_OK;

	memset(to, 0, PAGE_BYTES);
	for (uint32_t half = 0; half < 2 && status == RUSD_OK; half++)
		if ((halves_of(send, page) >> half & 1) != 0)
			status = copy_page(send, PAGE_HALF + 2 * page + half, to + half * HALF_BYTES);
	return status;
}

/* Copies a block of the map of pages, or of the map of halves.  Bits after the last frame are 0. */
static void
copy_map_block(const TransferSend *send, uint64_t block, uint8_t *to)
{
	uint64_t frames = send->access->shm->layout.frame_count;
	uint64_t blocks = map_blocks(send->header.root.pages_end);
	bool is_of_pages = block < blocks;
	const uint64_t *map = is_of_pages ? send->used : send->used + map_page_words(frames);
	uint64_t words = map_page_words(is_of_pages ? frames : 2 * frames);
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

	memcpy(chunk, &head, sizeof(head));
	head.crc = crc32c(0, chunk + sizeof(head.crc), sizeof(head) - sizeof(head.crc) + length);
	memcpy(chunk, &head.crc, sizeof(head.crc));
}

/* Copies the next part of the stream, which is at most a page long. */
static Status
copy_next(TransferSend *send, uint64_t at, uint8_t *to, size_t *length)
{
	uint64_t page;
	Status status;

	*length = PAGE_BYTES;
	if (at == 0)
	{
		*length = sizeof(send->header);
		memcpy(to, &send->header, sizeof(send->header));
		return RUSD_OK;
	}
	if (at < stream_head_bytes(&send->header))
	{
		copy_map_block(send, (at - sizeof(send->header)) / PAGE_BYTES, to);
		return RUSD_OK;
	}
	page = page_to_send(send);
	status = halves_of(send, page) != 0 ? copy_halves(send, page, to) : copy_page(send, page, to);
	if (status == RUSD_OK)
		send->next_page = page + 1;
	return status;
}

Status
transfer_send_next(TransferSend *send, void *chunk, size_t room, size_t *length)
{
	uint8_t *to = (uint8_t *) chunk + sizeof(TransferChunk);
	uint64_t begin = send->sent;
	uint64_t first_page = send->next_page;
	size_t bytes = 0;
	Status status;

	Check(room >= TRANSFER_CHUNK_BYTES_MIN);
	room = Min(room - sizeof(TransferChunk), (size_t) UINT32_MAX);
	if (snapshot_is_ended(&send->snapshot))
		return RUSD_SNAPSHOT_ENDED;
	if (send->tree != ALL_TREES)
	{
		status = transfer_send_look(send);
		return status == RUSD_OK ? RUSD_AGAIN : status;
	}
	if (begin == stream_bytes(&send->header))
		return RUSD_END;
	while (begin + bytes < stream_bytes(&send->header) && room - bytes >= PAGE_BYTES)
	{
		size_t part;

		status = copy_next(send, begin + bytes, to + bytes, &part);
		if (status != RUSD_OK)
		{
			send->next_page = first_page;
			return status;
		}
		bytes += part;
	}
	transfer_send_seal(send, chunk, begin, (uint32_t) bytes);
	send->sent = begin + bytes;
	*length = sizeof(TransferChunk) + bytes;
	return RUSD_OK;
}
