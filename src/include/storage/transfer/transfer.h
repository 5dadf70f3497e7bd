/*
 * transfer.h
 *	  Sends a Raft snapshot to another member in chunks, and reassembles it there.
 *
 * A snapshot consists of the pages that one root reaches, with their numbers, and the data of a
 * control record.  It is sent as a stream of bytes: a TransferHeader, a map of the pages, and the
 * pages in the order of their numbers, as they are on disk (doc/internals/formats/transfer.md).  The stream
 * is cut into chunks, and each chunk has its offset and a checksum.
 *
 * A published page never changes, so its number and birth identify it in every root.  A receiver
 * can therefore reuse a partial stream for any later root of the same sender.  It reports which
 * pages it has (TransferBase), and they are not sent again.  The sender keeps no state for this, so
 * another process of its node can send the rest.
 *
 * Data is received into the directory incoming/, and is complete once incoming/snapshot exists.
 * The applier installs it at raft's request (ShmRequests).  Only one snapshot is received at a
 * time.
 *
 * src/include/storage/transfer/transfer.h
 */
#ifndef TRANSFER_TRANSFER_H
#define TRANSFER_TRANSFER_H

#include "base/format/walformat.h"
#include "base/ipc/root.h"
#include "base/port/fs.h"
#include "storage/pagecache/page.h"

#define TRANSFER_MAGIC 0x504e5352 /* "RSNP" */
#define TRANSFER_VERSION 2
/* The version if pages are split: the stream also has the map of halves. */
#define TRANSFER_VERSION_HALVES 3

/*
 * What the receiver has from an interrupted stream: the pages of `root` whose numbers are lower
 * than `below`.  If all fields are 0, it has none.
 */
typedef struct TransferBase
{
	uint64_t incarnation; /* of the sender */
	/*
	 * The generation of the sender's data file.  If it has changed, the sender sends all pages
	 * again.
	 */
	uint64_t generation;
	uint64_t root;
	uint64_t below;
} TransferBase;

typedef struct TransferHeader
{
	uint32_t crc; /* of all that follows in this struct */
	uint32_t magic;
	uint32_t version;
	uint32_t page_bytes;
	uint64_t cluster_id;
	uint64_t member_id;   /* the sender */
	uint64_t incarnation; /* of the sender; together with root.number it identifies the snapshot */
	uint64_t page_count;
	TransferBase base;               /* pages that the receiver has, and that are not sent */
	RaftConfiguration configuration; /* the members at the root's applied index */
	RootState root;
} TransferHeader;

StaticAssert(sizeof(TransferHeader) == 1248, "format of the stream");

#define TRANSFER_CHUNK_MAGIC 0x4b4e4843 /* "CHNK" */

/* `length` bytes follow.  Chunks never split the header, a block of the map, or a page. */
typedef struct TransferChunk
{
	uint32_t crc; /* of everything that follows, the bytes of the stream included */
	uint32_t magic;
	uint64_t incarnation; /* incarnation and root identify the snapshot */
	uint64_t root;
	uint64_t offset; /* offset in the stream */
	uint32_t length;
	uint32_t digest; /* in the last chunk, of the numbers and births of all pages */
} TransferChunk;

StaticAssert(sizeof(TransferChunk) == 40, "format of the stream");

/* Space for one page, one block of the map, or the header. */
#define TRANSFER_CHUNK_BYTES_MIN (sizeof(TransferChunk) + PAGE_BYTES)

/* ---- sending: any process with a slot; it may have to wait for pages ---------------- */
typedef struct TransferSend TransferSend;

/*
 * Pins the newest root of this member.  If `base` names this member's incarnation and generation,
 * the pages that the receiver has are not sent.  Returns RUSD_AGAIN if no pin is free, or if
 * members are being changed.  Returns RUSD_TIMEOUT_WAIT_APPLIED if the state is being replaced.
 */
extern Status transfer_send_create(PageAccess *access, const TransferBase *base,
								   TransferSend **result);
/*
 * May this member send a snapshot at or above `index` for another member's repair?  Returns
 * RUSD_AGAIN while it lags, and an error if its own data is corrupt or differs from the majority's.
 */
extern Status transfer_may_repair(PageAccess *access, uint64_t index);
extern const TransferHeader *transfer_send_header(const TransferSend *send);
/* The number of pages that the receiver has already. */
extern uint64_t transfer_send_skipped_pages(const TransferSend *send);
/* How many bytes of the snapshot's pages were read, including those that are not sent. */
extern uint64_t transfer_send_progress(const TransferSend *send, uint64_t *total);
/*
 * Writes the next chunk.  `capacity` must be at least TRANSFER_CHUNK_BYTES_MIN.  A call reads only a
 * few runs of pages, and returns RUSD_AGAIN if that yields no chunk.  Returns RUSD_END when everything
 * was sent, and RUSD_SNAPSHOT_ENDED if the applier needed the pages of this snapshot.  After any
 * error the caller must begin again with a new one.
 */
extern Status transfer_send_next(TransferSend *send, void *chunk, size_t capacity, size_t *length);
extern void transfer_send_destroy(TransferSend *send);

/* ---- receiving: a process that may block on the data file -------------------- */
typedef struct TransferReceive TransferReceive;

/* Empties the directory incoming/.  Returns RUSD_AGAIN if the snapshot in it is being installed. */
extern Status transfer_receive_create(Shm *shm, FileOps *fs, TransferReceive **result);
/* Begins a new stream.  *base says what this member has, and must be sent to the sender. */
extern void transfer_receive_begin(TransferReceive *receive, TransferBase *base);
/*
 * Checks and writes a chunk.  Ignores a duplicate chunk.
 *
 * Returns RUSD_DAMAGED if the chunk is corrupt, and RUSD_INVALID if it is out of order.  In both
 * cases nothing is written, and the caller must start a new stream with transfer_receive_begin().
 *
 * Returns RUSD_NOT_CAPABLE if the snapshot is from another cluster, or if this member has too few
 * frames.
 */
extern Status transfer_receive_chunk(TransferReceive *receive, const void *chunk, size_t length);
extern uint64_t transfer_receive_offset(const TransferReceive *receive);
/* The length of the stream, once a chunk was taken. */
extern uint64_t transfer_receive_length(const TransferReceive *receive);
/*
 * To be called after each chunk.  Returns RUSD_OK when the snapshot is complete and durable.  raft
 * may then order the applier to install it.  *header is valid as long as `receive`.  Returns
 * RUSD_AGAIN if more chunks have to come.  Returns RUSD_DAMAGED if pages of the map are missing.
 */
extern Status transfer_receive_finish(TransferReceive *receive, const TransferHeader **header);
/*
 * After transfer_receive_finish(), reads all pages back from the disk and checks them.  Returns
 * RUSD_AGAIN after each run of pages, and RUSD_DAMAGED if the disk has not kept one.
 */
extern Status transfer_receive_verify(TransferReceive *receive);
/* An incomplete snapshot stays in incoming/ until the next transfer or the next start. */
extern void transfer_receive_destroy(TransferReceive *receive);

/* ---- on the wire: any process ------------------------------------------------- */
/* Each connection has one compressed stream, so both ends must handle all chunks in order. */
typedef struct TransferPack TransferPack;
typedef struct TransferUnpack TransferUnpack;

/* The longest compressed form of a chunk with this number of bytes. */
#define TRANSFER_PACKED_MAX(bytes) ((bytes) + (bytes) / 128 + 1024)

/* Takes some MB of memory.  `chunk_max` is the length of the longest chunk. */
extern TransferPack *transfer_pack_create(size_t chunk_max);
/* *packed is valid until the next call. */
extern Status transfer_pack(TransferPack *pack, Bytes chunk, Bytes *packed);
extern void transfer_pack_destroy(TransferPack *pack);
extern TransferUnpack *transfer_unpack_create(size_t chunk_max);
/*
 * *chunk is valid until the next call.  If this returns RUSD_DAMAGED, the stream cannot be
 * continued.
 */
extern Status transfer_unpack(TransferUnpack *unpack, Bytes packed, Bytes *chunk);
extern void transfer_unpack_destroy(TransferUnpack *unpack);

/* ---- installing: applier; startup -------------------------------------------- */
/* The contents of incoming/snapshot.  `used` is a map for `bits` pages (pagecache/space.h). */
typedef struct TransferIncoming
{
	uint32_t crc; /* checksum of everything that follows, the map of used pages included */
	uint32_t reserved;
	uint64_t bits;
	TransferHeader header;
	uint64_t used[];
} TransferIncoming;

StaticAssert(sizeof(TransferIncoming) == 1264, "disk format");

/*
 * Reads the description of a complete snapshot.  The caller must free *result.  Returns
 * RUSD_NOT_FOUND if there is no complete snapshot, or if its map covers more than `frame_count`
 * pages.
 */
extern Status transfer_incoming_read(FileOps *fs, uint64_t frame_count, TransferIncoming **result);
extern Status transfer_incoming_remove(FileOps *fs);

#endif /* TRANSFER_TRANSFER_H */
