/*
 * segment.h
 *	  Reads segment files of the log: which ones exist, their headers, and their batches one after
 *	  another.
 *
 * Used by reader, recovery, walwriter (for the segments that it finds at its start) and the tools.
 *
 * src/include/storage/wal/segment.h
 */
#ifndef WAL_SEGMENT_H
#define WAL_SEGMENT_H

#include "base/format/walformat.h"
#include "base/port/fs.h"

#define WAL_FOLDER FS_LINKED_NAME
/* datadir/waldir.c uses these names while it moves the folder wal/ to --wal-dir. */
#define WAL_FOLDER_NEW "wal.new"
#define WAL_FOLDER_OLD "wal.old"
/* A segment that is being made, and not in the log yet.  After a crash this file is replaced. */
#define WAL_PREPARE_NAME "wal/prepare"
/*
 * A spare file that has its disk blocks already.  Recovery copies the last segment into it, so that
 * this works even on a full disk.
 */
#define WAL_SPARE_NAME "wal/spare"
/*
 * An empty file.  etcd looks for files *.wal here.  If it found none, it would take the folder for
 * its own, remove the log, and serve an empty store.  With this file it refuses to start.
 */
#define WAL_STOP_NAME "wal/log-of-rusd.wal"

typedef struct WalName
{
	uint64_t sequence;
	uint64_t first_index; /* the first index in the file's name */
} WalName;

/*
 * Lists the segments in ascending order.  The caller must free *names.  Returns RUSD_NOT_FOUND if
 * there is no folder.
 */
extern Status wal_list_segments(FileOps *fs, WalName **names, size_t *count);

typedef struct WalSegmentFile
{
	FileOps *fs;
	int file; /* -1: none is open */
	uint64_t sequence;
	uint64_t segment_bytes;
	uint64_t file_bytes; /* the actual size */
	uint32_t salt;
	bool is_opened; /* the opening header is valid, so the segment was in use */
	/* The last wal_segment_batch() found a plausible header, whatever the checksum was. */
	bool saw_batch_header;
	bool is_unreadable; /* a read of the open file has failed with EIO */
	WalSegmentHeader prepared;
	WalSegmentHeader opening;
	uint8_t *window;       /* buffer for reading; it is kept when another segment is opened */
	uint64_t window_begin; /* offset of the window in the file */
	uint64_t window_length;
	uint64_t window_capacity;
} WalSegmentFile;

extern void wal_segment_init(WalSegmentFile *segment, FileOps *fs);
/*
 * Opens a segment, and closes the file that was open before.  Returns RUSD_DAMAGED if the prepared
 * header or the length is wrong.  No crash causes that, because a file gets its name only when both
 * are right.
 */
extern Status wal_segment_open(WalSegmentFile *segment, const char *name, uint64_t sequence);
/* Like wal_segment_open(), but finds the file by its sequence number. */
extern Status wal_segment_find(WalSegmentFile *segment, uint64_t sequence);
extern void wal_segment_destroy(WalSegmentFile *segment);

/*
 * Reads the batch at `position`.  *batch is valid until the next call.  The caller must compare
 * previous_crc with the checksum of the previous batch.  Returns RUSD_END if there is no batch with
 * a right checksum.
 */
extern Status wal_segment_batch(WalSegmentFile *segment, uint64_t position,
								const WalBatchHeader **batch);

#endif /* WAL_SEGMENT_H */
