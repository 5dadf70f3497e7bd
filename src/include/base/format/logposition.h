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

/*
 * Does the last entry of a Raft log prove that it lacks a committed entry?  A shorter log lacks it
 * even with a later term, which it can reach after a rollback or in a forced cluster.
 */
static inline bool
logpos_lacks(LogPosition last, LogPosition committed)
{
	return logpos_compare(last, committed) < 0 || last.index < committed.index;
}

#endif /* FORMAT_LOGPOSITION_H */
