/*
 * logposition.h
 *	  The order of positions in different copies of a Raft log.
 *
 * An index alone orders only the committed entries of one history: a deposed leader may have the
 * longest Raft log, and still lack committed entries.
 *
 * src/include/base/format/logposition.h
 */
#ifndef FORMAT_LOGPOSITION_H
#define FORMAT_LOGPOSITION_H

typedef struct LogPosition
{
	uint64_t term;
	uint64_t index;
} LogPosition;

/*
 * Raft 3.6.1: by term, then by index.  The result is that of strcmp().  Votes and backups have only
 * election terms, so the term of an entry needs term_untagged() to be compared with them.
 */
static inline int
logpos_compare(LogPosition a, LogPosition b)
{
	if (a.term != b.term)
		return a.term < b.term ? -1 : 1;
	return (a.index > b.index) - (a.index < b.index);
}

#endif /* FORMAT_LOGPOSITION_H */
