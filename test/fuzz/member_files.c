/*
 * member_files.c
 *	  Turns an input into the data directory of a member, for verify and salvage.
 *
 * Each piece (pieces.h) has a byte for the file and the flags, three for an offset, and the bytes
 * to put there.  The rest of a file is zeros, and a file without a piece is missing.  Checksums are
 * computed before the pieces with PIECE_CORRUPTS are applied.
 *
 * test/fuzz/member_files.c
 */
#include "rusd.h"

#include "backup/verify/verify.h"
#include "base/port/crc32c.h"
#include "base/utils/log.h"
#include "member_files.h"
#include "pieces.h"
#include "storage/pagecache/space.h"

#define PIECE_FILE 0x0f
#define PIECE_TRUNCATES 0x40 /* the file ends with this piece */
#define PIECE_CORRUPTS 0x80

#define SEGMENTS 3
#define SEGMENT_BYTES 16384
#define MAP_BYTES 4096
#define MAP_BITS_MAX 4096
#define DATA_BYTES (64 * PAGE_BYTES)

enum
{
	FILE_VERSION,
	FILE_CONTROL,
	FILE_DATA,
	FILE_MAP,
	FILE_STATE = FILE_MAP + 2,
	FILE_SEGMENT,
	FILE_COUNT = FILE_SEGMENT + SEGMENTS
};

static const struct
{
	const char *name;
	size_t unit; /* the length is a multiple of it */
	size_t capacity;
} shapes[FILE_COUNT] = {{VERSION_FILE_NAME, 1, 32},
						{CONTROL_FILE, CONTROL_COPY_BYTES, 2 * CONTROL_COPY_BYTES},
						{"data.0", PAGE_BYTES, DATA_BYTES},
						{"map.0.0", MAP_BYTES, MAP_BYTES},
						{"map.0.1", MAP_BYTES, MAP_BYTES},
						{WAL_STATE_NAME, WAL_STATE_COPY_BYTES, 2 * WAL_STATE_COPY_BYTES},
						{"wal/0000000000000001-0000000000000001", SEGMENT_BYTES, SEGMENT_BYTES},
						{"wal/0000000000000002-0000000000000001", SEGMENT_BYTES, SEGMENT_BYTES},
						{"wal/0000000000000003-0000000000000001", SEGMENT_BYTES, SEGMENT_BYTES}};

alignas(8) static uint8_t contents[FILE_COUNT][DATA_BYTES];
static size_t lengths[FILE_COUNT];

static void
apply_pieces(Bytes input, uint8_t corrupts)
{
	for (Bytes piece; piece_next(&input, &piece);)
	{
		size_t file, offset, length;

		if (piece.length < 4 || (piece.data[0] & PIECE_CORRUPTS) != corrupts)
			continue;
		file = (piece.data[0] & PIECE_FILE) % FILE_COUNT;
		offset = (size_t) (piece.data[1] | piece.data[2] << 8 | piece.data[3] << 16) %
				 shapes[file].capacity;
		length = Min(piece.length - 4, shapes[file].capacity - offset);
		memcpy(contents[file] + offset, piece.data + 4, length);
		lengths[file] = (piece.data[0] & PIECE_TRUNCATES) != 0
							? offset + length
							: Max(lengths[file], AlignUp(offset + length, shapes[file].unit));
	}
}

/* ---- checksums ---- */

/* For the structures that begin with the checksum of their other bytes. */
static void
seal_block(void *block, size_t length)
{
	uint32_t crc = crc32c(0, (uint8_t *) block + sizeof(crc), length - sizeof(crc));

	memcpy(block, &crc, sizeof(crc));
}

static void
seal_control(ControlRecord *control)
{
	const MapHeader *map = (const MapHeader *) contents[FILE_MAP + control->map_file % 2];
	uint64_t words;

	if (control->magic == 0)
		return;
	/* A larger map only makes an allocation fail, which the sanitizers treat as a crash. */
	control->map_bits %= MAP_BITS_MAX;
	words = map->version == MAP_VERSION ? map_page_words(control->map_bits)
										: map_words(control->map_bits);
	control->map_crc = crc32c(0, map, sizeof(*map) + words * sizeof(uint64_t));
	seal_block(control, sizeof(*control));
}

static void
seal_pages(void)
{
	for (size_t offset = 0; offset < lengths[FILE_DATA]; offset += HALF_BYTES)
	{
		PageHeader *page = (PageHeader *) (contents[FILE_DATA] + offset);

		if (page->kind != 0 && page_offset(page->number) == offset)
			page->crc = page_checksum(page);
	}
}

/* *crc is the checksum of the previous batch. */
static void
seal_segment(uint8_t *segment, uint64_t sequence, uint32_t *crc)
{
	WalSegmentHeader *headers[] = {(WalSegmentHeader *) segment,
								   (WalSegmentHeader *) (segment + WAL_OPENING_OFFSET)};

	for (size_t i = 0; i < lengthof(headers); i++)
	{
		headers[i]->sequence = sequence;
		headers[i]->segment_bytes = SEGMENT_BYTES;
		headers[i]->previous_crc = *crc;
		wal_header_seal(headers[i]);
	}
	for (uint64_t offset = WAL_HEADER_BYTES; offset < SEGMENT_BYTES;)
	{
		WalBatchHeader *batch = (WalBatchHeader *) (segment + offset);

		if (batch->magic == WAL_BATCH_MAGIC)
			batch->position = sequence * SEGMENT_BYTES + offset;
		if (!wal_batch_plausible(batch, batch->position, batch->salt, SEGMENT_BYTES - offset))
		{
			offset += WAL_SECTOR;
			continue;
		}
		batch->previous_crc = *crc;
		wal_batch_seal(batch);
		*crc = batch->crc;
		offset += wal_batch_sectors(batch->length);
	}
}

const char *
member_files_write(Bytes input)
{
	const char *path = scratch_reset();
	uint32_t crc = 0;

	for (int file = 0; file < FILE_COUNT; file++)
	{
		memset(contents[file], 0, shapes[file].capacity);
		lengths[file] = 0;
	}
	apply_pieces(input, 0);
	for (size_t copy = 0; copy < 2; copy++)
	{
		seal_control((ControlRecord *) (contents[FILE_CONTROL] + copy * CONTROL_COPY_BYTES));
		seal_block(contents[FILE_STATE] + copy * WAL_STATE_COPY_BYTES, WAL_STATE_COPY_BYTES);
	}
	seal_pages();
	for (uint64_t i = 0; i < SEGMENTS; i++)
		seal_segment(contents[FILE_SEGMENT + i], i + 1, &crc);
	apply_pieces(input, PIECE_CORRUPTS);
	for (int file = 0; file < FILE_COUNT; file++)
		if (lengths[file] > 0)
			scratch_append(shapes[file].name, contents[file], lengths[file]);
	return path;
}

/* ---- findings ---- */

void
findings_begin(void)
{
	static bool is_open;

	if (!is_open)
		Check(log_open("panic", "console", "stderr") == RUSD_OK);
	is_open = true;
}

uint32_t
findings_end(void)
{
	Findings *findings = report_end(RUSD_OK, 0, 0);
	uint32_t kinds = 0;

	for (size_t i = 0; i < findings->count; i++)
	{
		const Finding *finding = &findings->items[i];

		Check(finding->kind <= FINDING_ERROR && finding->scope <= SCOPE_ENTRIES &&
			  *finding->message != '\0');
		kinds |= 1u << finding->kind;
	}
	free(findings->items);
	arena_destroy(&findings->strings);
	*findings = (Findings){0};
	return kinds;
}
