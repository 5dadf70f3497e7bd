/*
 * finding.h
 *	  What rusdctl verify and salvage report.
 *
 * src/include/backup/verify/finding.h
 */
#ifndef VERIFY_FINDING_H
#define VERIFY_FINDING_H

#include "base/utils/arena.h"

typedef enum FindingKind
{
	FINDING_CORRUPT, /* a fault in the input */
	FINDING_LOSS,    /* something that a salvaged backup lacks */
	FINDING_NOTE,
	FINDING_ERROR /* why the command has failed */
} FindingKind;

typedef enum FindingScope
{
	SCOPE_NONE,
	SCOPE_KEYS,      /* [key, range_end) */
	SCOPE_RECORDS,   /* the same for names in the system tree */
	SCOPE_REVISIONS, /* [first, last] */
	SCOPE_ENTRIES
} FindingScope;

typedef struct Finding
{
	FindingKind kind;
	FindingScope scope;
	const char *file;    /* may be NULL, which becomes "" in Findings */
	const char *message; /* set by report_finding() */
	uint64_t first;
	uint64_t last; /* UINT64_MAX: unknown */
	Bytes key;
	Bytes range_end; /* empty: no end */
} Finding;

typedef struct Findings
{
	Finding *items;
	size_t count;
	bool has[FINDING_ERROR + 1]; /* by kind */
	int64_t revision;            /* of the verified checkpoint or the salvaged backup */
	uint64_t last_index;
	Arena strings;
} Findings;

#endif /* VERIFY_FINDING_H */
