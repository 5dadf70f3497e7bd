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
#include "base/format/logposition.h"

#define DIGITS_MAX 16

char *
numbers_encode(const void *numbers, size_t size, char *text)
{
	for (size_t at = 0; at < size; at += sizeof(uint64_t))
	{
		uint64_t number;

		memcpy(&number, (const char *) numbers + at, sizeof(number));
		text += snprintf(text, DIGITS_MAX + 2, "%" PRIx64 "%c", number,
						 at + sizeof(number) < size ? ' ' : '\n');
	}
	return text;
}

const char *
numbers_decode(const char *text, void *numbers, size_t size)
{
	for (size_t at = 0; at < size; at += sizeof(uint64_t))
	{
		size_t digits = strspn(text, "0123456789abcdef");
		uint64_t number = strtoull(text, NULL, 16);

		if (digits == 0 || digits > DIGITS_MAX ||
			text[digits] != (at + sizeof(number) < size ? ' ' : '\n'))
			return NULL;
		memcpy((char *) numbers + at, &number, sizeof(number));
		text += digits + 1;
	}
	return text;
}

const char *
report_conflict(const TakeoverReport *a, const TakeoverReport *b)
{
	if (a->cluster_id != b->cluster_id)
		return "they have different cluster IDs";
	if (a->members != b->members)
		return "they have different member lists: run etcd until all members are up to date";
	if ((a->applied >= b->applied && a->revision < b->revision) ||
		(b->applied >= a->applied && b->revision < a->revision))
		return "they have different revisions that their applied indexes do not explain: remove "
			   "the "
			   "inconsistent member in etcd, or restore the same snapshot on all";
	return NULL;
}

/* A learner could not be elected afterwards, and has no committed entry that all voters lack. */
static bool
report_beats(const TakeoverReport *a, const TakeoverReport *b)
{
	int order = logpos_compare((LogPosition){a->last_term, a->last_index},
							   (LogPosition){b->last_term, b->last_index});

	if (a->is_learner != b->is_learner)
		return a->is_learner < b->is_learner;
	return order != 0 ? order > 0 : a->member_id < b->member_id;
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
		(void) numbers_encode(&reports[i], sizeof(reports[i]),
							  decision->text + strlen(decision->text));
	}
	decision->winner = best->member_id;
}

bool
decision_find(const char *text, uint64_t member_id, TakeoverReport *report)
{
	if (strncmp(text, DECISION_PREFIX, strlen(DECISION_PREFIX)) != 0)
		return false;
	text += strlen(DECISION_PREFIX);
	while ((text = numbers_decode(text, report, sizeof(*report))) != NULL)
		if (report->member_id == member_id)
			return true;
	return false;
}

bool
decision_covers(const char *text, const TakeoverReport *own)
{
	TakeoverReport recorded;

	return decision_find(text, own->member_id, &recorded) &&
		   recorded.cluster_id == own->cluster_id && recorded.last_term == own->last_term &&
		   recorded.last_index == own->last_index;
}

void
decision_encode(const Decision *decision, char text[DECISION_TEXT_BYTES])
{
	size_t length = strlen(decision->text);

	Check(length + DIGITS_MAX + 2 <= DECISION_TEXT_BYTES);
	memcpy(text, decision->text, length);
	(void) numbers_encode(&decision->origin, sizeof(decision->origin), text + length);
}

uint64_t
decision_origin(const char *text)
{
	TakeoverReport report;
	uint64_t origin;

	if (strncmp(text, DECISION_PREFIX, strlen(DECISION_PREFIX)) != 0)
		return 0;
	text += strlen(DECISION_PREFIX);
	for (const char *next; (next = numbers_decode(text, &report, sizeof(report))) != NULL;)
		text = next;
	return numbers_decode(text, &origin, sizeof(origin)) != NULL ? origin : 0;
}
