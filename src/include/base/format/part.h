/*
 * part.h
 *	  A WAL archive part: a file of consecutive committed Raft log entries.
 *
 * Its bytes depend only on the entries and the cluster, so every member produces an identical file.
 * The header is followed by records as in a WAL batch: WalRecordHeader, payload, padding to 8
 * bytes.  doc/internals/formats/archive.md describes the format.
 *
 * src/include/base/format/part.h
 */
#ifndef FORMAT_PART_H
#define FORMAT_PART_H

#include "base/format/walformat.h"

#define PART_MAGIC 0x54524150 /* "PART" */
/* The version of parts below LEVEL_IN_PARTS.  Later ones have the level after their last entry. */
#define PART_VERSION 1

/*
 * Buffer size for a file name.  A part is named <first index>-<last index>.part, and a backup <last
 * index>.db.  Indexes have 16 hex digits.
 */
#define PART_NAME_BYTES 40
/* A cluster with a conflicting history leaves an empty file: this prefix and its cluster ID. */
#define ARCHIVE_REFUSED "refused-"
/* So does the owner of an --archive-dir, with its history ID. */
#define HISTORY_OWNER "history-"

typedef struct PartHeader
{
	uint32_t crc; /* of the rest of this struct */
	uint32_t magic;
	uint32_t version;
	uint32_t records_crc;
	uint64_t records_bytes;
	uint64_t cluster_id;
	uint64_t first_index;
	uint64_t last_index;
	uint64_t first_term;
	uint64_t last_term;
	/*
	 * The remaining fields are copied from the first and the last EntryPoint in the part.  They are
	 * all 0 if the part has no EntryPoint.
	 */
	uint64_t first_ms;
	uint64_t last_ms;
	int64_t first_revision;
	int64_t last_revision;
} PartHeader;

StaticAssert(sizeof(PartHeader) == 96, "disk format");

extern void part_begin(PartHeader *header, uint64_t cluster_id);
/* The index of the record must be one higher than that of the previous record. */
extern void part_add(PartHeader *header, const WalRecordHeader *record, const uint8_t *payload);
/* Only programs that know this feature level will then accept the part. */
extern void part_set_level(PartHeader *header, uint32_t level);
/* Fills in the checksum of the header.  Call this after the last part_add(). */
extern void part_seal(PartHeader *header);

/* The error for an intact header with a level above RUSD_LEVEL. */
extern const char part_too_new[];

/* Returns NULL if the file is valid, or else an error message.  bytes.data must be 8-aligned. */
extern const char *part_validate(Bytes bytes);
/* Like part_validate(), but checks only the header and the length of the file, which is fast. */
extern const char *part_validate_header(const PartHeader *header, size_t length);

/* Verifies concatenated parts by their checksums, in constant memory.  Starts zeroed. */
typedef struct PartStream
{
	PartHeader header;
	uint64_t offset; /* in the current part */
	uint32_t crc;
} PartStream;

/* Consumes a piece of *rest.  Returns true if that completes an intact part with stream->header. */
extern bool part_stream_add(PartStream *stream, Bytes *rest);

/* The part must have passed part_validate().  Both return NULL after the last record. */
extern const WalRecordHeader *part_first(const PartHeader *header);
extern const WalRecordHeader *part_next(const PartHeader *header, const WalRecordHeader *record);

/*
 * Returns the term of an entry that lies in the part, or 0 if the part is corrupt.  The part must
 * have passed part_validate_header().
 */
extern uint64_t part_term_at(const PartHeader *header, uint64_t index);
/*
 * Do two overlapping parts hold different entries at one index?  By Raft's log matching property,
 * the term of their last common entry decides.  A corrupt part conflicts with none.
 */
extern bool part_conflicts(const PartHeader *a, const PartHeader *b);

extern void part_name(char name[PART_NAME_BYTES], uint64_t first_index, uint64_t last_index);
extern bool part_parse(const char *name, uint64_t *first_index, uint64_t *last_index);
extern void backup_name(char name[PART_NAME_BYTES], uint64_t index);
extern bool backup_parse(const char *name, uint64_t *index);

#endif /* FORMAT_PART_H */
