/*
 * restored.h
 *	  The record that an automatic restore leaves in the system tree.
 *
 * src/include/base/format/restored.h
 */
#ifndef FORMAT_RESTORED_H
#define FORMAT_RESTORED_H

/* It never changes, and needs no feature level, because older versions ignore it. */
typedef struct RestoredRecord
{
	uint64_t restored_ms;    /* Unix time; 0: there is no record */
	uint64_t reached_ms;     /* later writes are missing; 0: unknown */
	int64_t revision;        /* before the skip */
	int64_t target_revision; /* the recovery target that was used, or 0 */
	uint64_t target_ms;
	uint64_t witness_id; /* of the archived cluster, or 0 */
	char source[256];    /* printable, and without quotes or backslashes */
} RestoredRecord;

StaticAssert(sizeof(RestoredRecord) == 304, "disk format");

#endif /* FORMAT_RESTORED_H */
