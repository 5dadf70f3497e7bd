/*
 * verify.h
 *	  Read-only access to the directory of a stopped member, however corrupt it is.
 *
 * Corruption is never an error here: it becomes a finding, and reading continues behind it.  A
 * function that returns an error could not do its work, for example for lack of memory.
 *
 * src/include/backup/verify/verify.h
 */
#ifndef VERIFY_VERIFY_H
#define VERIFY_VERIFY_H

#include "backup/verify/finding.h"
#include "base/utils/progress.h"
#include "storage/btree/verify.h"
#include "storage/pagecache/checkpoint.h"
#include "storage/store/scan.h"
#include "storage/wal/scanner.h"

/* Checks a stopped member.  `wal_path` may be "". */
extern const Findings *verify_member(const char *path, const char *wal_path);

/* ---- report.c: the findings of this process ---- */
extern void report_finding(Finding finding, const char *format, ...) printf_like(2, 3);
/* Reports why the command fails, and returns RUSD_INVALID. */
#define report_error(path, ...)                                                                    \
	(report_finding((Finding){.kind = FINDING_ERROR, .file = (path)}, __VA_ARGS__), RUSD_INVALID)
/* Adds an error if `status` is one and none was reported, and returns all findings. */
extern Findings *report_end(Status status, int64_t revision, uint64_t index);
/* Adds a zeroed item to a malloc'ed array, and returns it.  Ends the process without memory. */
extern void *array_append(void *array, size_t *count, size_t item_bytes);

/* ---- view.c ---- */
typedef struct View
{
	FileOps ops; /* only reads; an unreadable block reads as zeros */
	FileOps *data;
	char data_path[PATH_MAX];
	char wal_path[PATH_MAX];
	bool wal_is_linked;     /* found through a link next to the data */
	const char *wal_prefix; /* of the file names in the WAL directory */
	int hidden_copy;        /* this copy of the control record reads as zeros; -1: none */
	uint64_t unreadable_blocks;
	bool has_failed; /* a file could not be opened, which has been reported as an error */
} View;

/* `wal_path` is "" for the directory "wal" next to the data. */
extern Status view_open(View *view, const char *data_path, const char *wal_path);
extern void view_close(View *view);
/* Returns the path of a file for messages.  It is valid until the next call. */
extern const char *view_path(const View *view, const char *name);

/* ---- trees.c ---- */
typedef enum TreeKind
{
	TREE_SYSTEM,
	TREE_HISTORY,
	TREE_KEYS,
	TREE_DETACHED
} TreeKind;

/* A range of a tree in which cells are missing. */
typedef struct Gap
{
	TreeKind tree;
	TreeKey from;
	TreeKey to; /* exclusive */
	bool has_to;
	bool has_sum;
	bool may_be_inner;
	bool is_bridged; /* the map has led to all leaves below it */
	TreeSum sum;
	uint64_t page; /* the first of `pages` adjacent ones with the same defect */
	uint64_t pages;
	const char *defect;
} Gap;

typedef struct Checkpoint
{
	View *view;
	ControlRecord control;
	PageAccess access;
	Snapshot snapshot; /* reads in gaps fail with RUSD_DAMAGED */
	int file;
	uint64_t *map; /* NULL: it is corrupt, or no page is in use */
	uint64_t map_pages;
	bool map_is_corrupt;
	/* The results of the last scan. */
	bool was_scanned;
	uint64_t *reached; /* a map of the pages that the trees point to */
	Gap *gaps;
	size_t gap_count;
	Arena bounds;
} Checkpoint;

/* Receives the intact cells of a checkpoint, in no particular order. */
typedef struct CellSink CellSink;
struct CellSink
{
	/* `subtree` is set in a TREE_DETACHED, and `rank` is as in TreeVerifier. */
	Status (*cell)(CellSink *self, Checkpoint *checkpoint, TreeKind tree, const TreeCell *cell,
				   const ScannedClearing *subtree, uint64_t rank);
};

/* The caller has set `view` and `control`, and zeroed the rest.  It must not move the struct. */
extern Status checkpoint_open(Checkpoint *checkpoint);
extern void checkpoint_close(Checkpoint *checkpoint);
/* Finds the gaps.  With a sink, also uses the map to find the leaves below corrupt inner pages. */
extern Status checkpoint_scan(Checkpoint *checkpoint, CellSink *sink);
/* Reports the faults that the last scan has found. */
extern void checkpoint_report(const Checkpoint *checkpoint);
/* Returns a finding with the range of the gap.  It is valid as long as the gap. */
extern Finding gap_finding(const Checkpoint *checkpoint, const Gap *gap, FindingKind kind);

/* ---- walscan.c ---- */
typedef struct WalScan
{
	/* The caller may set on_entry, on_commit and arg.  Afterwards it holds the results. */
	WalScanner scanner;
	View *view;
	const ControlRecord *control; /* NULL: there is none */
	bool is_set_aside;            /* by a repair, so it is known to be corrupt */
	/* Private.  The entries of a pending fault are known when the next index has been read. */
	WalFault *pending;
	size_t pending_count;
	Progress progress;
	size_t segments_shown;
} WalScan;

/* Reads all segments, and reports their faults. */
extern Status wal_scan(WalScan *scan);

/* ---- directory.c ---- */
typedef struct Directory
{
	const char *path;
	View view;
	int locks[2];
	uint32_t version; /* 0: unknown */
	/* The newest first.  Pages of an older checkpoint may have been reused. */
	Checkpoint checkpoints[2];
	uint32_t checkpoint_count;
} Directory;

/* Keeps members from starting there, and reports faults of RUSD_VERSION and the control file. */
extern Status directory_open(Directory *directory, const char *path, const char *wal_path);
/* Also after a failed directory_open(). */
extern void directory_close(Directory *directory);
/* Sets `view` and `control` of the scan, and runs it. */
extern Status directory_scan_wal(Directory *directory, WalScan *scan);

#endif /* VERIFY_VERIFY_H */
