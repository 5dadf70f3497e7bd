/*
 * fuzz_etcddir.c
 *	  Any data directory of etcd: a database, snapshot files and WAL segments.
 *
 * The first byte of a piece (pieces.h) is its kind, and the second a number.  A refusal has an
 * explanation, and an accepted Raft state is consistent.
 *
 * test/fuzz/fuzz_etcddir.c
 */
#include "rusd.h"

#include "base/port/crc32c.h"
#include "etcdformat/etcddir/etcddir.h"
#include "pieces.h"

extern int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

#define PAGE 1024
#define PAGES 8
#define PIECE_MAX 2048
#define SEGMENTS_MAX 4

typedef enum PieceKind
{
	PIECE_PAGE,         /* that page of the database, without its ID */
	PIECE_RECORD,       /* a WAL record of that type, which gets a frame and a checksum */
	PIECE_SEGMENT,      /* a new segment begins at that index */
	PIECE_SNAPSHOT,     /* the raftpb.Snapshot at that index, which gets an envelope */
	PIECE_RAW_WAL,      /* bytes of the segment */
	PIECE_RAW_SNAPSHOT, /* bytes of the snapshot file at that index */
	PIECE_KINDS
} PieceKind;

typedef struct Files
{
	alignas(8) uint8_t pages[PAGES][PAGE];
	char segment[64];
	unsigned segments;
	uint32_t crc;
} Files;

/* Always five bytes, which protobuf allows. */
static uint8_t *
put_field(uint8_t *at, uint8_t tag, uint32_t value)
{
	*at++ = tag;
	for (int i = 0; i < 5; i++, value >>= 7)
		*at++ = (uint8_t) ((value & 0x7f) | (i < 4 ? 0x80 : 0));
	return at;
}

static void
write_record(Files *files, uint8_t type, Bytes data)
{
	uint8_t frame[PIECE_MAX + 32];
	uint8_t *at = put_field(frame + sizeof(uint64_t), 1 << 3, type);
	uint64_t length;

	files->crc = crc32c(files->crc, data.data, data.length);
	at = put_field(put_field(at, 2 << 3, files->crc), 3 << 3 | 2, (uint32_t) data.length);
	memcpy(at, data.data, data.length);
	length = (uint64_t) (at - frame) + data.length - sizeof(length);
	memcpy(frame, &length, sizeof(length));
	scratch_append(files->segment, frame, sizeof(length) + length);
}

static void
write_snapshot(uint8_t index, Bytes data, bool has_envelope)
{
	uint8_t envelope[12];
	char name[64];

	(void) snprintf(name, sizeof(name), "%016x-%016x.snap", 1, index);
	(void) put_field(put_field(envelope, 1 << 3, crc32c(0, data.data, data.length)), 2 << 3 | 2,
					 (uint32_t) data.length);
	if (has_envelope)
		scratch_append(name, envelope, sizeof(envelope));
	scratch_append(name, data.data, data.length);
}

static void
begin_segment(Files *files, uint8_t index)
{
	if (files->segments < SEGMENTS_MAX)
		(void) snprintf(files->segment, sizeof(files->segment), "wal/%016x-%016x.wal",
						files->segments++, index);
}

static void
write_database(Files *files)
{
	BoltMeta meta = {.magic = BOLT_MAGIC,
					 .version = BOLT_VERSION,
					 .page_size = PAGE,
					 .root.root = 2,
					 .end = PAGES,
					 .txid = UINT64_MAX,
					 .checksum = UINT64_C(14695981039346656037)};

	/* FNV-1a */
	for (size_t i = 0; i < offsetof(BoltMeta, checksum); i++)
		meta.checksum = (meta.checksum ^ ((const uint8_t *) &meta)[i]) * UINT64_C(1099511628211);
	for (uint64_t number = 0; number < PAGES; number++)
		memcpy(files->pages[number], &number, sizeof(number));
	memcpy(files->pages[0] + sizeof(BoltPage), &meta, sizeof(meta));
	scratch_append(ETCD_DATABASE, files->pages, sizeof(files->pages));
}

static void
write_piece(Files *files, PieceKind kind, uint8_t number, Bytes data)
{
	if (kind == PIECE_PAGE)
		memcpy(files->pages[number % PAGES] + sizeof(uint64_t), data.data,
			   Min(data.length, PAGE - sizeof(uint64_t)));
	else if (kind == PIECE_RECORD)
		write_record(files, number, data);
	else if (kind == PIECE_SEGMENT)
		begin_segment(files, number);
	else if (kind == PIECE_RAW_WAL)
		scratch_append(files->segment, data.data, data.length);
	else
		write_snapshot(number, data, kind == PIECE_SNAPSHOT);
}

static void
check_state(EtcdDirectory *directory)
{
	Check(etcd_members_find(&directory->members, directory->member_id) != NULL);
	Check(directory->snapshot_index <= directory->applied);
	Check(directory->applied <= directory->committed);
	Check(directory->last_term <= directory->term);
	Check(directory->pending_change == 0 || (directory->pending_change > directory->committed &&
											 directory->pending_change <= directory->last_index));
	Check(etcddir_check_source(directory) == !directory->has_alarm);
}

int
LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	static EtcdDirectory directory;
	const char *path = scratch_reset();
	Files files = {.segments = 0};
	char wal[PATH_MAX + 8];

	begin_segment(&files, 0);
	for (Bytes rest = {data, size}, piece; piece_next(&rest, &piece);)
		if (piece.length >= 2)
			write_piece(&files, piece.data[0] % PIECE_KINDS, piece.data[1],
						(Bytes){piece.data + 2, Min(piece.length - 2, PIECE_MAX)});
	write_database(&files);
	(void) snprintf(wal, sizeof(wal), "%s/wal", path);
	if (etcddir_read(&directory, path, wal))
		check_state(&directory);
	else
		Check(directory.message[0] != '\0');
	return 0;
}
