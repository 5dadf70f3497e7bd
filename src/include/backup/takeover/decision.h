/*
 * decision.h
 *	  What members report for a takeover, and the choice of the Raft log that is converted.
 *
 * src/include/backup/takeover/decision.h
 */
#ifndef TAKEOVER_DECISION_H
#define TAKEOVER_DECISION_H

#include "base/format/walformat.h"

/* The fields are those of EtcdDirectory. */
typedef struct TakeoverReport
{
	uint64_t member_id;
	uint64_t cluster_id;
	uint64_t members; /* etcd_members_digest() */
	uint64_t is_learner;
	uint64_t term;
	uint64_t last_term;
	uint64_t last_index;
	uint64_t applied;
	uint64_t revision;
} TakeoverReport;

/* One line: each field in hexadecimal, and a separator. */
#define REPORT_TEXT_BYTES (sizeof(TakeoverReport) / sizeof(uint64_t) * 17 + 1)
#define DECISION_PREFIX "decided\n"
#define DECISION_TEXT_BYTES (sizeof(DECISION_PREFIX) + (CONFIG_MEMBERS_MAX + 1) * REPORT_TEXT_BYTES)

typedef struct Decision
{
	uint64_t winner;
	uint64_t term;                  /* the highest that any member has seen */
	uint64_t index;                 /* likewise */
	char text[DECISION_TEXT_BYTES]; /* DECISION_PREFIX, then all reports */
	uint64_t origin; /* of the converted data; 0: not known yet, or from an older version */
} Decision;

/*
 * Writes a struct of `size` bytes that has only uint64_t fields as one line.  Needs 17 bytes per field and
 * one more, and returns the end of the text.
 */
extern char *numbers_encode(const void *numbers, size_t size, char *text);
/* Returns the text after the line, or NULL if it is malformed. */
extern const char *numbers_decode(const char *text, void *numbers, size_t size);
/* Returns why these two members cannot be taken over together, or NULL. */
extern const char *report_conflict(const TakeoverReport *a, const TakeoverReport *b);

/* `reports` are those of all members, at most CONFIG_MEMBERS_MAX. */
extern void decision_make(Decision *decision, const TakeoverReport *reports, uint32_t count);
/* Finds the report that the decision with this text has for a member. */
extern bool decision_find(const char *text, uint64_t member_id, TakeoverReport *report);
/* Was the decision with this text made for the Raft log that the member has now? */
extern bool decision_covers(const char *text, const TakeoverReport *own);
/* The published text has the origin in a last line, which older versions ignore. */
extern void decision_encode(const Decision *decision, char text[DECISION_TEXT_BYTES]);
extern uint64_t decision_origin(const char *text);

#endif /* TAKEOVER_DECISION_H */
