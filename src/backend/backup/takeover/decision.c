/*
 * decision.c
 *	  Encodes the members' reports, and chooses the Raft log that is converted.
 *
 * The choice is Raft's election restriction (5.4.1), applied to all voters instead of a majority.
 *
 * src/backend/backup/takeover/decision.c
 */
#include "rusd.h"

#include "backup/takeover/decision.h"

#define REPORT_FIELDS (sizeof(TakeoverReport) / sizeof(uint64_t))

void
report_encode(const TakeoverReport *report, char text[REPORT_TEXT_BYTES])
{
	uint64_t fields[REPORT_FIELDS];
	size_t length = 0;

	memcpy(fields, report, sizeof(fields));
	for (size_t i = 0; i < REPORT_FIELDS; i++)
		length += (size_t) snprintf(text + length, REPORT_TEXT_BYTES - length, "%" PRIx64 "%c",
									fields[i], i + 1 < REPORT_FIELDS ? ' ' : '\n');
}

const char *
report_decode(const char *text, TakeoverReport *report)
{
	uint64_t fields[REPORT_FIELDS];

	for (size_t i = 0; i < REPORT_FIELDS; i++)
	{
		size_t digits = strspn(text, "0123456789abcdef");

		if (digits == 0 || digits > 16 || text[digits] != (i + 1 < REPORT_FIELDS ? ' ' : '\n'))
			return NULL;
		fields[i] = strtoull(text, NULL, 16);
		text += digits + 1;
	}
	memcpy(report, fields, sizeof(fields));
	return text;
}

const char *
report_conflict(const TakeoverReport *a, const TakeoverReport *b)
{
	if (a->cluster_id != b->cluster_id)
		return "they have different cluster IDs";
	if (a->members != b->members)
		return "they have different member lists: run etcd until all members are up to date";
	if (a->applied == b->applied && a->revision != b->revision)
		return "they have different revisions at the same applied index: replace the inconsistent "
			   "member, or restore the same snapshot on all";
	return NULL;
}

/* A learner could not be elected afterwards, and has no committed entry that all voters lack. */
static bool
report_beats(const TakeoverReport *a, const TakeoverReport *b)
{
	if (a->is_learner != b->is_learner)
		return a->is_learner < b->is_learner;
	if (a->last_term != b->last_term)
		return a->last_term > b->last_term;
	if (a->last_index != b->last_index)
		return a->last_index > b->last_index;
	return a->member_id < b->member_id;
}

void
decision_make(Decision *decision, const TakeoverReport *reports, uint32_t count)
{
	const TakeoverReport *best = &reports[0];

	Check(count > 0 && count <= CONFIG_MEMBERS_MAX);
	*decision = (Decision){.text = DECISION_PREFIX};
	for (uint32_t i = 0; i < count; i++)
	{
		if (report_beats(&reports[i], best))
			best = &reports[i];
		decision->term = Max(decision->term, reports[i].term);
		decision->index = Max(decision->index, Max(reports[i].last_index, reports[i].applied));
		report_encode(&reports[i], decision->text + strlen(decision->text));
	}
	decision->winner = best->member_id;
}

bool
decision_covers(const char *text, const TakeoverReport *own)
{
	TakeoverReport then;

	if (strncmp(text, DECISION_PREFIX, strlen(DECISION_PREFIX)) != 0)
		return false;
	text += strlen(DECISION_PREFIX);
	while ((text = report_decode(text, &then)) != NULL)
		if (then.member_id == own->member_id)
			return then.cluster_id == own->cluster_id && then.last_term == own->last_term &&
				   then.last_index == own->last_index;
	return false;
}
