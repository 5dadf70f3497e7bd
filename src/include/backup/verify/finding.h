/*
 * finding.h
 *	  The report that "rusd --verify" and "rusd --salvage" write to standard output for rusdctl.
 *
 * src/include/backup/verify/finding.h
 */
#ifndef VERIFY_FINDING_H
#define VERIFY_FINDING_H

#define FINDING_MAGIC 0x31444e46 /* "FND1" */

typedef enum FindingKind
{
	FINDING_CORRUPT, /* a fault in the input */
	FINDING_LOSS,    /* something that a salvaged backup lacks */
	FINDING_NOTE,
	FINDING_ERROR, /* why the command has failed */
	FINDING_RESULT /* ends a complete report: `first` is a revision, and `last` a Raft index */
} FindingKind;

typedef enum FindingScope
{
	SCOPE_NONE,
	SCOPE_KEYS,      /* [key, range_end) */
	SCOPE_RECORDS,   /* the same for names in the system tree */
	SCOPE_REVISIONS, /* [first, last] */
	SCOPE_ENTRIES
} FindingScope;

/* The file name, the message, the key and the range end follow it. */
typedef struct FindingHeader
{
	uint32_t magic;
	uint16_t kind;
	uint16_t scope;
	uint64_t first;
	uint64_t last; /* UINT64_MAX: unknown */
	uint32_t lengths[4];
} FindingHeader;

typedef struct Finding
{
	FindingKind kind;
	FindingScope scope;
	const char *file; /* may be NULL */
	uint64_t first;
	uint64_t last;
	Bytes key;
	Bytes range_end; /* empty: no end */
} Finding;

#endif /* VERIFY_FINDING_H */
