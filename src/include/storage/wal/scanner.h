/*
 * scanner.h
 *	  Reads the WAL's files in order, and tells corruption from a torn write [wal-7].
 *
 * The caller zeroes a WalScanner and sets its input fields.  It then calls wal_scanner_open(),
 * optionally wal_scanner_rewind(), wal_scanner_run() and wal_scanner_finish(), and always
 * wal_scanner_close().  At a fault these return RUSD_DAMAGED or RUSD_IO and set `fault`, unless
 * `resumes` is set.  No file is changed.
 *
 * src/include/storage/wal/scanner.h
 */
#ifndef WAL_SCANNER_H
#define WAL_SCANNER_H

#include "base/format/membership.h"
#include "storage/wal/fragment.h"
#include "storage/wal/segment.h"
#include "storage/wal/state.h"

typedef enum WalFaultKind
{
	WAL_FAULT_MISSING,  /* a file does not exist or cannot be opened */
	WAL_FAULT_FILE,     /* a segment has a bad header or size, or a read has failed */
	WAL_FAULT_FOREIGN,  /* a segment belongs to another WAL */
	WAL_FAULT_LOST,     /* flushed batches are lost; on_resume() bounds their entries */
	WAL_FAULT_INVALID,  /* the same, because a batch has a valid checksum but invalid contents */
	WAL_FAULT_OUTDATED, /* the WAL does not continue the checkpoint */
	WAL_FAULT_TERM      /* the WAL contradicts the checkpoint */
} WalFaultKind;

typedef struct WalFault
{
	WalFaultKind kind;
	uint64_t sequence; /* of the segment; 0: the WAL as a whole */
	char file[WAL_NAME_BYTES];
	char text[192];
	uint64_t first_index; /* the affected entries, for WAL_FAULT_OUTDATED and WAL_FAULT_TERM */
	uint64_t last_index;
} WalFault;

typedef struct WalScanner WalScanner;
struct WalScanner
{
	/* Input. */
	FileOps *fs;
	bool resumes;        /* after a fault, continue with the next valid batch */
	bool is_live;        /* a member may be appending: ignore segments that it opens meanwhile */
	bool has_checkpoint; /* check the entries against each other and the next three fields */
	uint64_t applied_index;
	uint64_t applied_term;
	LogBegin log_begin;
	void *arg;

	/* Optional callbacks.  A status other than RUSD_OK ends the scan, and must not be RUSD_END. */
	void (*on_fault)(WalScanner *scanner, const WalFault *fault);
	/* The entries begin or resume after `index`.  last_index still has its previous value. */
	void (*on_resume)(WalScanner *scanner, uint64_t index);
	/* For each entry from log_begin on, before last_index and last_term change. */
	Status (*on_entry)(WalScanner *scanner, const WalBatchHeader *batch,
					   const WalRecordHeader *record);
	void (*on_commit)(WalScanner *scanner, uint64_t index, uint64_t term);
	/* For each whole batch, after its entries.  `position` is its end. */
	Status (*on_batch)(WalScanner *scanner, const WalBatchHeader *batch);

	/* Set by wal_scanner_open(). */
	WalName *names;
	size_t count;
	size_t next; /* the index in `names` of the segment to read */
	/* The newest intact opening header.  Without one, any valid header with sequence 0, or zeros. */
	WalSegmentHeader newest;
	WalState state;
	uint64_t flushed; /* the WAL is known to reach this position */

	/* The WAL as far as it has been read. */
	WalSegmentHeader opening; /* the last one */
	uint64_t sequence;        /* of the segment that contains `position` */
	uint64_t position;        /* the end of the last valid batch or opening header; 0: none yet */
	uint32_t crc;             /* of the last valid batch */
	uint64_t batch_bytes;
	bool is_torn; /* part of an unfinished write follows `position` */
	HardState hard_state;
	uint64_t last_index;
	uint64_t last_term;
	bool knows_index; /* no entry can have been lost after last_index */
	bool follows;     /* the entry at last_index was read, and the next one continues from it */
	RaftRun *runs;    /* the terms of the entries since the last loss */
	size_t run_count;
	WalFault fault;

	/* Private. */
	WalSegmentFile segment;
	WalAssembly assembly;
	size_t run_capacity;
	uint64_t term_at_checkpoint; /* of the entry at applied_index; 0: not read */
	uint64_t truncated_at;       /* the end of the last opened segment, if its file is too short */
	bool reported_loss;          /* since knows_index became false */
	bool skips_records;
};

/* Lists the segments, and reads wal/state.  Returns RUSD_NOT_FOUND if there is no segment. */
extern Status wal_scanner_open(WalScanner *scanner);
/* Replaces wal_scanner_open() if the caller sets `newest` and `flushed`.  Ignores later segments. */
extern Status wal_scanner_open_at(WalScanner *scanner, uint64_t first_sequence);
/*
 * Selects the first segment by going back from the newest: up to a gap in the numbers, or until the
 * checkpoint covers all earlier entries.  The default is the oldest segment.
 */
extern Status wal_scanner_rewind(WalScanner *scanner);
/* Reads until `position` reaches `limit`, or the segments end. */
extern Status wal_scanner_run(WalScanner *scanner, uint64_t limit);
/* After the last segment, checks that the WAL reaches all that is known to have been flushed. */
extern Status wal_scanner_finish(WalScanner *scanner);
/* For the tools: all of the above, with `is_live`. */
extern Status wal_scanner_read(WalScanner *scanner, uint64_t limit);
/* Afterwards only `names` and `runs` are invalid. */
extern void wal_scanner_close(WalScanner *scanner);

/*
 * Verifies only the checksum chain of a running member, from `position` up to `limit` <= `flushed`.
 * `crc` is needed unless a segment's first batch is at `position`.  Opens and closes the scanner.
 */
extern Status wal_scanner_check_chain(WalScanner *scanner, uint64_t segment_bytes, uint64_t limit);

/* Records a fault, also for a callback.  Returns RUSD_OK if the scan resumes, else RUSD_DAMAGED. */
extern Status wal_scanner_report(WalScanner *scanner, WalFaultKind kind, uint64_t sequence,
								 const char *format, ...) printf_like(4, 5);
/* Does wal/state prove that nothing in this segment was acknowledged [wal-10]? */
extern bool wal_scanner_is_beyond_state(const WalScanner *scanner, uint64_t sequence);
/* Returns the index in `names` of the first segment with this number or a higher one. */
extern size_t wal_scanner_find(const WalScanner *scanner, uint64_t sequence);

#endif /* WAL_SCANNER_H */
