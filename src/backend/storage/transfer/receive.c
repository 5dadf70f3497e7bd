/*
 * receive.c
 *	  Takes the chunks of a snapshot and writes its pages to incoming/data, each at the place that
 *	  its number gives.
 *
 * It runs in a process that may block on the data file.  Everything is checked before it is
 * written.  So the file holds only pages of the sender's tree.  The file incoming/snapshot is
 * written last, when everything else is durable.  If that file is complete, the snapshot is
 * complete.
 *
 * If a connection breaks, the pages that have arrived stay in the file.  They belong to the root
 * that was being sent then.  A later stream may leave them out, if the file has them and none is
 * younger than that root.
 *
 * src/backend/storage/transfer/receive.c
 */
#include "rusd.h"

#include <fcntl.h>

#include "base/ipc/requests.h"
#include "base/ipc/root.h"
#include "base/port/crc32c.h"
#include "base/port/smallfile.h"
#include "base/utils/log.h"
#include "storage/btree/btree.h"
#include "storage/pagecache/checkpoint.h"
#include "storage/wal/recovery.h"
#include "transfer_int.h"

/* ---- the folder incoming/ -------------------------------------------------------------------- */

/*
 * The name of a file to remove.  A folder must not change while it is listed, so it is listed again
 * after each file that was removed.
 */
typedef struct Search
{
	char found[64];
} Search;

/* Computes the checksum of *incoming, including the array `used` at its end. */
static uint32_t
incoming_checksum(const TransferIncoming *incoming)
{
	return crc32c(0, (const uint8_t *) incoming + sizeof(incoming->crc),
				  incoming_bytes(incoming->bits) - sizeof(incoming->crc));
}

static Status
transfer_incoming_read_file(FileOps *fs, int file, uint64_t frame_count, TransferIncoming **result)
{
	TransferIncoming head;
	TransferIncoming *incoming;
	size_t bytes;
	ssize_t got = fs->pread(fs, file, &head, sizeof(head), 0);

	if (got < 0)
		return fs_status(got);
	if (got < (ssize_t) sizeof(head) || head.bits > frame_count)
		return RUSD_NOT_FOUND;
	bytes = incoming_bytes(head.bits);
	incoming = malloc(bytes);
	if (incoming == NULL)
		return RUSD_NO_MEMORY;
	got = fs->pread(fs, file, incoming, bytes, 0);
	if (got == (ssize_t) bytes && incoming->bits == head.bits &&
		incoming->crc == incoming_checksum(incoming))
	{
		*result = incoming;
		return RUSD_OK;
	}
	free(incoming);
	return got < 0 ? fs_status(got) : RUSD_DAMAGED;
}

Status
transfer_incoming_read(FileOps *fs, uint64_t frame_count, TransferIncoming **result)
{
	int file = fs->open(fs, INCOMING_SNAPSHOT_NAME, O_RDONLY);
	Status status;

	if (file == -ENOENT)
		return RUSD_NOT_FOUND;
	if (file < 0)
		return fs_status(file);
	status = transfer_incoming_read_file(fs, file, frame_count, result);
	fs->close(fs, file);
	return status;
}

static void
transfer_incoming_look_at(void *arg, const char *name)
{
	Search *search = arg;

	(void) snprintf(search->found, sizeof(search->found), INCOMING_FOLDER "/%s", name);
}

Status
transfer_incoming_remove(FileOps *fs)
{
	for (;;)
	{
		Search search = {{0}};
		int result = fs->list(fs, INCOMING_FOLDER, transfer_incoming_look_at, &search);

		if (result == -ENOENT || (result == 0 && search.found[0] == '\0'))
			return RUSD_OK;
		if (result == 0)
			result = fs->unlink(fs, search.found);
		if (result < 0)
			return fs_status(result);
	}
}

/* ---- receiving ------------------------------------------------------------------------------- */

/*
 * How many pages are written before the process waits for the disk.  With more, a sync of the log
 * would wait longer.  With fewer, the disk would be busy with too many writes.
 */
#define PAGES_PER_WRITE 16
/* The file is synced after this number of pages, so that a sync of the log never waits long. */
#define PAGES_PER_SYNC 4096
#define PAGES_PER_VERIFY 32

/*
 * What the file holds in the place of a page: the page, or halves of it.  A birth is 0 if the file does not
 * hold that.  There may be a half that the snapshot does not need any more.
 */
typedef struct PageBirths
{
	uint64_t page;
	uint64_t halves[2];
} PageBirths;

struct TransferReceive
{
	Shm *shm;
	FileOps *fs;
	int file; /* handle of the file INCOMING_DATA_NAME */
	uint64_t offset;
	uint64_t next_page; /* the lowest number that the next page may have */
	uint64_t unsynced;  /* pages that are written and not synced */
	bool has_all;       /* all pages have arrived, and the map is as it will be installed */
	bool finished;
	uint32_t digest;   /* of the latest chunk */
	uint64_t verified; /* the pages below this have been read back */
	/* Tells which pages the file holds from earlier streams.  The sender may leave them out. */
	TransferBase base;
	PageBirths *births; /* for each page number */
	uint64_t birth_count;
	/*
	 * With room for all frames.  Until all pages have arrived, `used` is for header.root.pages_end pages, and
	 * has a bit for each page that is split, too.
	 */
	TransferIncoming *incoming;
	uint8_t *page; /* one page, aligned like a frame, followed by a run that is read back */
};

static Status
empty_folder(FileOps *fs)
{
	Status status = transfer_incoming_remove(fs);
	int result;

	if (status != RUSD_OK)
		return status;
	result = fs->mkdir(fs, INCOMING_FOLDER);
	if (result == 0)
		result = fs->sync_dir(fs, ".");
	return result == -EEXIST ? RUSD_OK : fs_status(result);
}

Status
transfer_receive_create(Shm *shm, FileOps *fs, TransferReceive **result)
{
	TransferReceive *receive;
	InstallOrder order;
	Status status;

	shm_install_read(shm, &order);
	if (order.count != atomic_load_explicit(&shm->requests->install_done, memory_order_acquire))
		return RUSD_AGAIN;
	receive = calloc(1, sizeof(*receive));
	if (receive == NULL)
		return RUSD_NO_MEMORY;
	receive->shm = shm;
	receive->fs = fs;
	receive->file = -1;
	receive->incoming = calloc(1, incoming_bytes(shm->layout.frame_count));
	receive->page = aligned_alloc(64, (1 + PAGES_PER_VERIFY) * PAGE_BYTES);
	status = receive->incoming == NULL || receive->page == NULL ? RUSD_NO_MEMORY : RUSD_OK;
	if (status == RUSD_OK)
		status = empty_folder(fs);
	if (status == RUSD_OK)
	{
		receive->file = fs->open(fs, INCOMING_DATA_NAME, O_RDWR | O_CREAT | O_EXCL);
		status = fs_status(Min(receive->file, 0));
	}
	if (status != RUSD_OK)
	{
		transfer_receive_destroy(receive);
		return status;
	}
	*result = receive;
	return RUSD_OK;
}

void
transfer_receive_destroy(TransferReceive *receive)
{
	if (receive == NULL)
		return;
	if (receive->file >= 0)
		receive->fs->close(receive->fs, receive->file);
	free(receive->incoming);
	free(receive->births);
	free(receive->page);
	free(receive);
}

/*
 * Sets *base to describe the pages that this member already has.  If several streams have been
 * interrupted, it describes the pages of the stream that got the furthest.
 */
void
transfer_receive_begin(TransferReceive *receive, TransferBase *base)
{
	const TransferHeader *header = &receive->incoming->header;

	if (receive->next_page > 0 && receive->next_page >= receive->base.below)
		receive->base = (TransferBase){.incarnation = header->incarnation,
									   .generation = header->base.generation,
									   .root = header->root.number,
									   .below = receive->next_page};
	receive->offset = 0;
	receive->next_page = 0;
	*base = receive->base;
}

uint64_t
transfer_receive_offset(const TransferReceive *receive)
{
	return receive->offset;
}

uint64_t
transfer_receive_length(const TransferReceive *receive)
{
	return stream_bytes(&receive->incoming->header);
}

/* ---- checking ---------------------------------------------------------------- */

static Status
check_chunk(const uint8_t *chunk, size_t length, TransferChunk *head)
{
	uint64_t blocks;

	if (length < sizeof(*head))
		return RUSD_DAMAGED;
	memcpy(head, chunk, sizeof(*head));
	if (head->magic != TRANSFER_CHUNK_MAGIC || head->length != length - sizeof(*head) ||
		head->crc != crc32c(0, chunk + sizeof(head->crc), length - sizeof(head->crc)))
		return RUSD_DAMAGED;
	if (head->offset == 0 && head->length < sizeof(TransferHeader))
		return RUSD_DAMAGED;
	blocks = head->length - (head->offset == 0 ? sizeof(TransferHeader) : 0);
	return blocks % PAGE_BYTES == 0 ? RUSD_OK : RUSD_DAMAGED;
}

static bool
is_same_base(const TransferBase *a, const TransferBase *b)
{
	return a->incarnation == b->incarnation && a->generation == b->generation &&
		   a->root == b->root && a->below == b->below;
}

/* Empties the file, because this stream does not build on the pages in it. */
static Status
forget_base(TransferReceive *receive)
{
	free(receive->births);
	receive->births = NULL;
	receive->birth_count = 0;
	receive->base = (TransferBase){0};
	return fs_status(receive->fs->truncate(receive->fs, receive->file, 0));
}

/* Makes room in `births` for this many pages. */
static Status
reserve_births(TransferReceive *receive, uint64_t count)
{
	PageBirths *births;

	if (count <= receive->birth_count)
		return RUSD_OK;
	births = realloc(receive->births, count * sizeof(PageBirths));
	if (births == NULL)
		return RUSD_NO_MEMORY;
	memset(births + receive->birth_count, 0, (count - receive->birth_count) * sizeof(PageBirths));
	receive->births = births;
	receive->birth_count = count;
	return RUSD_OK;
}

static Status
check_header(const TransferReceive *receive, const TransferHeader *header)
{
	const Shm *shm = receive->shm;

	if (header->crc != header_checksum(header) || header->magic != TRANSFER_MAGIC)
		return RUSD_DAMAGED;
	if ((header->version != TRANSFER_VERSION && header->version != TRANSFER_VERSION_HALVES) ||
		header->page_bytes != PAGE_BYTES || header->cluster_id != shm->recovered->cluster_id)
	{
		log_error("rejected a snapshot from another cluster or with an incompatible format version",
				  LOG_ID("cluster-id", header->cluster_id),
				  LOG_UNSIGNED("version", header->version));
		return RUSD_NOT_CAPABLE;
	}
	if (header->root.pages_end > shm->layout.frame_count)
	{
		log_error(
			"snapshot is too large for this node's data file: increase --quota-backend-bytes, "
			"disk space, or ulimit -v and -f",
			LOG_UNSIGNED("pages", header->root.pages_end),
			LOG_UNSIGNED("most-pages", shm->layout.frame_count));
		return RUSD_NOT_CAPABLE;
	}
	if (header->configuration.member_count > CONFIG_MEMBERS_MAX ||
		header->page_count > header->root.pages_end)
		return RUSD_DAMAGED;
	return header->base.below == 0 || is_same_base(&header->base, &receive->base) ? RUSD_OK
																				  : RUSD_DAMAGED;
}

static Status
transfer_receive_take_header(TransferReceive *receive, const uint8_t *bytes)
{
	TransferIncoming *incoming = receive->incoming;
	TransferHeader header;
	Status status;

	memcpy(&header, bytes, sizeof(header));
	status = check_header(receive, &header);
	if (status == RUSD_OK && header.base.below == 0)
		status = forget_base(receive);
	if (status == RUSD_OK)
		status = reserve_births(receive, header.root.pages_end);
	if (status != RUSD_OK)
		return status;
	receive->has_all = false;
	incoming->header = header;
	memset(incoming->used, 0, map_words(receive->shm->layout.frame_count) * sizeof(uint64_t));
	return RUSD_OK;
}

/*
 * Stores a block of the map of pages, or of the map of halves.  Returns RUSD_DAMAGED if the block names a
 * page whose number is not below `pages_end`.
 */
static Status
take_map_block(TransferReceive *receive, const uint8_t *bytes, uint64_t block)
{
	TransferIncoming *incoming = receive->incoming;
	uint64_t pages_end = incoming->header.root.pages_end;
	uint64_t blocks = map_blocks(pages_end);
	bool is_of_pages = block < blocks;
	uint64_t *map = is_of_pages ? incoming->used : incoming->used + map_page_words(pages_end);
	uint64_t end = is_of_pages ? pages_end : 2 * pages_end;
	uint64_t first = (is_of_pages ? block : block - blocks) * MAP_BLOCK_PAGES;

	for (uint64_t i = 0; i < PAGE_BYTES / sizeof(uint64_t); i++)
	{
		uint64_t place = first + i * 64;
		uint64_t word;

		memcpy(&word, bytes + i * sizeof(word), sizeof(word));
		if (word != 0 && (place >= end || (end - place < 64 && word >> (end - place) != 0)))
			return RUSD_DAMAGED;
		if (place < end)
			map[place / 64] = word;
	}
	return RUSD_OK;
}

/*
 * Allocates blocks for all pages first, if the file system can.  A transfer that cannot be
 * completed must not fill the disk: the log and the checkpoints need the rest.
 */
static Status
reserve_room(TransferReceive *receive)
{
	FileOps *fs = receive->fs;
	const TransferIncoming *incoming = receive->incoming;
	uint64_t words = map_page_words(incoming->header.root.pages_end);
	uint64_t end;
	int result = 0;

	if (fs->allocate == NULL)
		return RUSD_OK;
	for (uint64_t word = 0; word < words && result == 0; word = end + 1)
	{
		for (end = word; end < words && incoming->used[end] != 0;)
			end++;
		if (end > word)
			result = fs->allocate(fs, receive->file, word * 64 * PAGE_BYTES,
								  (end - word) * 64 * PAGE_BYTES);
	}
	if (result == -EOPNOTSUPP || result == -ENOSYS)
		return RUSD_OK;
	if (fs_status(result) == RUSD_NO_ROOM)
	{
		log_error("not enough disk space to receive a snapshot: keeping the current data until "
				  "space is available",
				  LOG_UNSIGNED("needed-bytes", incoming->header.root.pages_used * PAGE_BYTES));
		/* Some blocks may be allocated already, so they are released. */
		(void) forget_base(receive);
	}
	return fs_status(result);
}

static bool
receive_is_used(const TransferIncoming *incoming, uint64_t page)
{
	return page < incoming->header.root.pages_end && map_has(incoming->used, page);
}

/* Returns which halves of the page belong to the snapshot: 0 if it is whole. */
static uint32_t
halves_needed(const TransferIncoming *incoming, uint64_t page)
{
	return map_halves(incoming->used, incoming->header.root.pages_end, page);
}

static PageHeader
head_at(const uint8_t *bytes)
{
	PageHeader head;

	memcpy(&head, bytes, sizeof(head));
	return head;
}

/* If the page is split, its first half may be missing: then there are zeros. */
static uint64_t
number_in(const uint8_t *bytes)
{
	PageHeader first = head_at(bytes);

	return page_whole(first.kind != 0 ? first.number : head_at(bytes + HALF_BYTES).number);
}

/* Returns the births of what the snapshot needs of this page, which was sent. */
static PageBirths
births_in(const TransferIncoming *incoming, const uint8_t *bytes, uint64_t page)
{
	uint32_t halves = halves_needed(incoming, page);
	PageBirths births = {.page = halves == 0 ? head_at(bytes).birth : 0};

	for (uint32_t half = 0; half < 2; half++)
		if ((halves >> half & 1) != 0)
			births.halves[half] = head_at(bytes + half * HALF_BYTES).birth;
	return births;
}

/* Returns the highest birth of what the snapshot needs of this page, or 0 if some of that is missing. */
static uint64_t
youngest(const TransferIncoming *incoming, const PageBirths *births, uint64_t page)
{
	uint32_t halves = halves_needed(incoming, page);
	uint64_t first = (halves & 1) != 0 ? births->halves[0] : births->halves[1];
	uint64_t second = (halves & 2) != 0 ? births->halves[1] : births->halves[0];

	if (halves == 0)
		return births->page;
	return first == 0 || second == 0 ? 0 : Max(first, second);
}

/* Returns what is wrong with receive->page, or with one of its halves. */
static const char *
find_defect(const TransferReceive *receive, uint64_t page, uint32_t halves)
{
	const char *defect = NULL;

	if (halves == 0)
		return page_defect((const PageHeader *) receive->page, page, tree_page_is_sane);
	for (uint32_t half = 0; half < 2 && defect == NULL; half++)
		if ((halves >> half & 1) != 0)
			defect = page_defect((const PageHeader *) (receive->page + half * HALF_BYTES),
								 PAGE_HALF + 2 * page + half, tree_page_is_sane);
	return defect;
}

/*
 * Checks that the page belongs to this snapshot, that its number is not below `from`, and that the
 * receiver does not have it yet.
 */
static Status
transfer_receive_check_page(TransferReceive *receive, const uint8_t *bytes, uint64_t from,
							uint64_t *number)
{
	const TransferIncoming *incoming = receive->incoming;
	const char *defect = "unexpected page";

	memcpy(receive->page, bytes, PAGE_BYTES);
	*number = number_in(bytes);
	if (*number >= from && receive_is_used(incoming, *number))
	{
		PageBirths births = births_in(incoming, bytes, *number);
		uint64_t birth = youngest(incoming, &births, *number);

		if (birth > incoming->header.root.number)
			defect = "page is newer than the root";
		else if (!base_has(&incoming->header.base, *number, birth))
			defect = find_defect(receive, *number, halves_needed(incoming, *number));
	}
	if (defect == NULL)
		return RUSD_OK;
	log_error("snapshot page is corrupt", LOG_UNSIGNED("page", *number),
			  LOG_TEXT("defect", defect));
	return RUSD_DAMAGED;
}

/* ---- writing ----------------------------------------------------------------- */

/* Writes pages that are neighbours in the file. */
static Status
transfer_receive_write_run(TransferReceive *receive, const uint8_t *pages, uint64_t first,
						   uint64_t count)
{
	FileOps *fs = receive->fs;
	uint64_t part;

	for (uint64_t done = 0; done < count; done += part)
	{
		uint64_t offset = (first + done) * PAGE_BYTES;
		ssize_t result;

		part = Min(count - done, PAGES_PER_WRITE);
		result =
			fs->pwrite(fs, receive->file, pages + done * PAGE_BYTES, part * PAGE_BYTES, offset);
		if (result >= 0 && fs->write_back != NULL)
			result = fs->write_back(fs, receive->file, offset, part * PAGE_BYTES);
		if (result < 0)
			return fs_status(result);
	}
	receive->unsynced += count;
	if (receive->unsynced < PAGES_PER_SYNC)
		return RUSD_OK;
	receive->unsynced = 0;
	return fs->sync(fs, receive->file) < 0 ? RUSD_IO : RUSD_OK;
}

/*
 * Checks all pages before it writes the first, so that a chunk is taken completely or not at all.
 */
static Status
take_pages(TransferReceive *receive, const uint8_t *pages, uint64_t count)
{
	uint64_t from = receive->next_page;
	uint64_t run = 1;
	Status status = RUSD_OK;

	for (uint64_t i = 0; i < count && status == RUSD_OK; i++)
	{
		uint64_t number = 0;

		status = transfer_receive_check_page(receive, pages + i * PAGE_BYTES, from, &number);
		from = number + 1;
	}
	for (uint64_t i = 0; i < count && status == RUSD_OK; i += run)
	{
		uint64_t first = number_in(pages + i * PAGE_BYTES);

		/*
		 * Marks these pages as missing before they are written, because a write that fails may
		 * leave anything in their place.
		 */
		for (run = 0; i + run < count && number_in(pages + (i + run) * PAGE_BYTES) == first + run;
			 run++)
			receive->births[first + run] = (PageBirths){0};
		status = transfer_receive_write_run(receive, pages + i * PAGE_BYTES, first, run);
		for (uint64_t k = 0; k < run && status == RUSD_OK; k++)
			receive->births[first + k] =
				births_in(receive->incoming, pages + (i + k) * PAGE_BYTES, first + k);
	}
	if (status == RUSD_OK)
		receive->next_page = from;
	return status;
}

/* Takes what follows the header: first the blocks of the map, then pages. */
static Status
transfer_receive_take_blocks(TransferReceive *receive, const uint8_t *bytes, uint64_t offset,
							 uint64_t length)
{
	uint64_t pages_begin = stream_head_bytes(&receive->incoming->header);
	bool has_map = offset >= pages_begin;
	Status status = RUSD_OK;

	for (; length > 0 && offset < pages_begin; offset += PAGE_BYTES, length -= PAGE_BYTES)
	{
		status = take_map_block(receive, bytes, (offset - sizeof(TransferHeader)) / PAGE_BYTES);
		if (status != RUSD_OK)
			return status;
		bytes += PAGE_BYTES;
	}
	if (!has_map && offset >= pages_begin)
		status = reserve_room(receive);
	if (status != RUSD_OK)
		return status;
	return take_pages(receive, bytes, length / PAGE_BYTES);
}

Status
transfer_receive_chunk(TransferReceive *receive, const void *chunk, size_t length)
{
	const TransferHeader *header = &receive->incoming->header;
	const uint8_t *bytes = (const uint8_t *) chunk + sizeof(TransferChunk);
	size_t head_bytes = 0;
	TransferChunk head;
	Status status = check_chunk(chunk, length, &head);

	if (status != RUSD_OK)
		return status;
	if (receive->offset > 0 &&
		(head.incarnation != header->incarnation || head.root != header->root.number))
		return RUSD_INVALID;
	if (head.offset + head.length <= receive->offset)
		return RUSD_OK;
	if (head.offset != receive->offset)
		return RUSD_INVALID;
	if (head.offset == 0)
	{
		status = transfer_receive_take_header(receive, bytes);
		if (status != RUSD_OK)
			return status;
		head_bytes = sizeof(*header);
	}
	if (head.offset + head.length > stream_bytes(header))
		return RUSD_DAMAGED;
	status = transfer_receive_take_blocks(receive, bytes + head_bytes, head.offset + head_bytes,
										  head.length - head_bytes);
	if (status != RUSD_OK)
		return status;
	receive->offset += head.length;
	receive->digest = head.digest;
	return RUSD_OK;
}

/* ---- the end ------------------------------------------------------------------ */

static bool
has_root(const TransferIncoming *incoming, const TreeRoot *root)
{
	return root->page == PAGE_NONE ||
		   (receive_is_used(incoming, root->page) && halves_needed(incoming, root->page) == 0);
}

static uint64_t
births_hash(const PageBirths *births, uint64_t page, uint32_t halves)
{
	uint64_t sum = halves == 0 ? tree_pointer_hash(page, births->page) : 0;

	for (uint32_t half = 0; half < 2; half++)
		if ((halves >> half & 1) != 0)
			sum += tree_pointer_hash(PAGE_HALF + 2 * page + half, births->halves[half]);
	return sum;
}

/*
 * Checks that the file has all pages, also those that were not sent [transfer-6].  Sets *end to the
 * highest page number plus 1.
 */
static bool
is_all_there(const TransferReceive *receive, uint64_t *end)
{
	const TransferIncoming *incoming = receive->incoming;
	const TransferHeader *header = &incoming->header;
	uint64_t sent = 0;
	uint64_t sum = 0;

	*end = 0;
	for (uint64_t page = 0; page < header->root.pages_end; page++)
	{
		uint64_t birth = youngest(incoming, &receive->births[page], page);

		if (!receive_is_used(incoming, page) && halves_needed(incoming, page) == 0)
			continue;
		if (!receive_is_used(incoming, page) || birth == 0)
			return false;
		sent += !base_has(&header->base, page, birth);
		sum += births_hash(&receive->births[page], page, halves_needed(incoming, page));
		*end = page + 1;
	}
	if (receive->digest != stream_digest(sum))
		return false;
	return sent == header->page_count && has_root(incoming, &header->root.keys) &&
		   has_root(incoming, &header->root.revisions) && has_root(incoming, &header->root.system);
}

/* Makes the map one for incoming->bits pages, in which a page that is split has no bit of its own. */
static void
settle_map(TransferIncoming *incoming)
{
	for (uint64_t page = 0; page < incoming->bits; page++)
		if (halves_needed(incoming, page) != 0)
			incoming->used[page / 64] &= ~(UINT64_C(1) << (page % 64));
	memmove(incoming->used + map_page_words(incoming->bits),
			incoming->used + map_page_words(incoming->header.root.pages_end),
			map_page_words(2 * incoming->bits) * sizeof(uint64_t));
}

static Status
write_incoming(TransferReceive *receive)
{
	FileOps *fs = receive->fs;
	TransferIncoming *incoming = receive->incoming;
	int result;

	incoming->crc = incoming_checksum(incoming);
	result = fs_write_small(fs, INCOMING_SNAPSHOT_NAME, O_CREAT | O_EXCL, incoming,
							incoming_bytes(incoming->bits));
	return fs_status(result < 0 ? result : fs->sync_dir(fs, INCOMING_FOLDER));
}

Status
transfer_receive_finish(TransferReceive *receive, const TransferHeader **result)
{
	TransferIncoming *incoming = receive->incoming;
	const TransferHeader *header = &incoming->header;
	Status status;

	if (receive->offset == 0 || receive->offset < stream_bytes(header))
		return RUSD_AGAIN;
	if (!receive->has_all)
	{
		if (!is_all_there(receive, &incoming->bits))
		{
			/* A stream that builds on these pages would fail again. */
			receive->next_page = 0;
			receive->base = (TransferBase){0};
			return RUSD_DAMAGED;
		}
		settle_map(incoming);
		receive->has_all = true;
	}
	if (!receive->finished)
	{
		if (receive->fs->sync(receive->fs, receive->file) < 0)
			return RUSD_IO;
		status = write_incoming(receive);
		if (status != RUSD_OK)
			return status;
	}
	receive->finished = true;
	*result = header;
	return RUSD_OK;
}

/* ---- verifying ---------------------------------------------------------------- */

/* The map is settled by now.  A birth reveals a lost write over a page of an earlier stream. */
static const char *
stored_defect(TransferReceive *receive, const uint8_t *bytes, uint64_t page)
{
	const TransferIncoming *incoming = receive->incoming;
	const PageBirths *births = &receive->births[page];
	uint32_t halves = map_halves(incoming->used, incoming->bits, page);

	if (halves == 0 && !map_has(incoming->used, page))
		return NULL;
	if ((halves == 0 && head_at(bytes).birth != births->page) ||
		((halves & 1) != 0 && head_at(bytes).birth != births->halves[0]) ||
		((halves & 2) != 0 && head_at(bytes + HALF_BYTES).birth != births->halves[1]))
		return "not the page that was written";
	memcpy(receive->page, bytes, PAGE_BYTES);
	return find_defect(receive, page, halves);
}

static Status
verify_run(TransferReceive *receive, FileOps *disk, int file)
{
	uint64_t count = Min(receive->incoming->bits - receive->verified, PAGES_PER_VERIFY);
	uint8_t *run = receive->page + PAGE_BYTES;
	ssize_t got = disk->pread(disk, file, run, count * PAGE_BYTES, receive->verified * PAGE_BYTES);

	if (got < 0)
		return fs_status(got);
	memset(run + got, 0, count * PAGE_BYTES - (size_t) got);
	for (uint64_t i = 0; i < count; i++, receive->verified++)
	{
		const char *defect = stored_defect(receive, run + i * PAGE_BYTES, receive->verified);

		if (defect == NULL)
			continue;
		log_error("a page of the received snapshot is corrupt on disk: check the disk",
				  LOG_UNSIGNED("page", receive->verified), LOG_TEXT("defect", defect));
		return RUSD_DAMAGED;
	}
	return receive->verified < receive->incoming->bits ? RUSD_AGAIN : RUSD_OK;
}

Status
transfer_receive_verify(TransferReceive *receive)
{
	FileOps *disk = fs_uncached(receive->fs);
	int file = disk->open(disk, INCOMING_DATA_NAME, O_RDONLY);
	Status status;

	Check(receive->finished);
	if (file < 0)
		return fs_status(file);
	status = verify_run(receive, disk, file);
	disk->close(disk, file);
	return status;
}
