/*
 * copies.c
 *	  Decides from the members' hashes whether the winner's database may replace the others.
 *
 * Stopped members have different revisions and compactions, so each pair has its own common point.
 *
 * src/backend/backup/takeover/copies.c
 */
#include "rusd.h"

#include "backup/takeover/copies.h"

/* Further members are left out of a message. */
#define ID_LIST_BYTES (7 * 17 + 1)

void
copy_encode(const TakeoverCopy *copy, char text[COPY_TEXT_BYTES])
{
	Check(copy->hash_count <= lengthof(copy->hashes));
	text = numbers_encode(&copy->report, sizeof(copy->report), text);
	text = numbers_encode(&copy->summary, sizeof(copy->summary), text);
	for (uint32_t i = 0; i < copy->hash_count; i++)
		text = numbers_encode(&copy->hashes[i], sizeof(KeysHash), text);
}

bool
copy_decode(const char *text, TakeoverCopy *copy)
{
	copy->hash_count = 0;
	text = numbers_decode(text, &copy->report, sizeof(copy->report));
	if (text != NULL)
		text = numbers_decode(text, &copy->summary, sizeof(copy->summary));
	while (text != NULL && *text != '\0' && copy->hash_count < lengthof(copy->hashes))
		text = numbers_decode(text, &copy->hashes[copy->hash_count++], sizeof(KeysHash));
	return text != NULL;
}

bool
copy_common_point(const TakeoverCopy *a, const TakeoverCopy *b, KeysHash *point)
{
	*point = (KeysHash){.compacted = Max(a->summary.compacted, b->summary.compacted),
						.revision = Min(a->report.revision, b->report.revision)};
	return point->compacted <= point->revision;
}

const KeysHash *
copy_find_hash(const TakeoverCopy *copy, const KeysHash *point)
{
	for (uint32_t i = 0; i < copy->hash_count; i++)
		if (copy->hashes[i].compacted == point->compacted &&
			copy->hashes[i].revision == point->revision)
			return &copy->hashes[i];
	return NULL;
}

static bool
lacks_hash(const TakeoverCopy *copy, const TakeoverCopy *other)
{
	KeysHash point;

	return copy != other && copy_common_point(copy, other, &point) &&
		   copy_find_hash(copy, &point) == NULL;
}

/* Returns what differs, or NULL.  Both members must have published their hashes. */
static const char *
find_difference(const TakeoverCopy *a, const TakeoverCopy *b)
{
	const CopySummary *x = &a->summary, *y = &b->summary;
	uint64_t to = Min(x->current_to, y->current_to);
	bool is_same_state = to != 0 && Max(x->current_from, y->current_from) <= to;
	KeysHash point;

	if (a == b)
		return NULL;
	if (copy_common_point(a, b, &point) &&
		copy_find_hash(a, &point)->hash != copy_find_hash(b, &point)->hash)
		return "keys";
	if ((is_same_state || x->auth_revision == y->auth_revision) && x->users_hash != y->users_hash)
		return "users or roles";
	if (is_same_state && x->leases_hash != y->leases_hash)
		return "leases or authentication settings";
	return NULL;
}

/* [takeover-5] A member that lags behind the difference agrees with both sides, and has no say. */
static bool
is_outvoted(const TakeoverCopy *copies, uint32_t count, const TakeoverCopy *dissenter,
			const TakeoverCopy *winner)
{
	uint32_t voters = 0, votes = 0;

	for (const TakeoverCopy *copy = copies; copy < copies + count; copy++)
	{
		if (copy->report.is_learner)
			continue;
		voters++;
		votes += find_difference(copy, winner) == NULL && find_difference(copy, dissenter) != NULL;
	}
	return 2 * votes > voters;
}

static void
list_add(char list[ID_LIST_BYTES], const TakeoverCopy *copy)
{
	size_t length = strlen(list);

	if (length + 17 < ID_LIST_BYTES)
		(void) snprintf(list + length, ID_LIST_BYTES - length, "%s%" PRIx64, length > 0 ? "," : "",
						copy->report.member_id);
}

static void
explain_difference(const TakeoverCopy *copies, uint32_t count, const TakeoverCopy *dissenter,
				   const TakeoverCopy *winner, const char *consequence,
				   char text[COPIES_TEXT_BYTES])
{
	char with_winner[ID_LIST_BYTES] = "", with_dissenter[ID_LIST_BYTES] = "";

	for (const TakeoverCopy *copy = copies; copy < copies + count; copy++)
	{
		bool differs_from_winner = find_difference(copy, winner) != NULL;

		if (differs_from_winner != (find_difference(copy, dissenter) != NULL))
			list_add(differs_from_winner ? with_dissenter : with_winner, copy);
	}
	(void) snprintf(text, COPIES_TEXT_BYTES,
					"the etcd members have different %.40s: one version is on %s (newest Raft log, "
					"revision %" PRIu64 "), another on %s (revision %" PRIu64 "); %.200s",
					find_difference(dissenter, winner), with_winner, winner->report.revision,
					with_dissenter, dissenter->report.revision, consequence);
}

static CopiesResult
compare_with(const TakeoverCopy *copies, uint32_t count, const TakeoverCopy *winner,
			 char text[COPIES_TEXT_BYTES])
{
	const TakeoverCopy *outvoted = NULL;
	char uncompared[ID_LIST_BYTES] = "";
	KeysHash point;

	for (const TakeoverCopy *copy = copies; copy < copies + count; copy++)
	{
		if (!copy_common_point(copy, winner, &point) && copy != winner)
			list_add(uncompared, copy);
		if (find_difference(copy, winner) == NULL)
			continue;
		if (!is_outvoted(copies, count, copy, winner))
		{
			char difference[COPIES_TEXT_BYTES];

			explain_difference(copies, count, copy, winner, "nothing was changed", difference);
			start_explain(REASON_TAKEOVER_DIFFERS, "", "", difference, text);
			return COPIES_REFUSED;
		}
		outvoted = copy;
	}
	if (outvoted != NULL)
		explain_difference(copies, count, outvoted, winner, "the majority's version is used", text);
	else if (*uncompared != '\0')
		(void) snprintf(text, COPIES_TEXT_BYTES,
						"the keys of %s were not compared, because a compaction has left no common "
						"revision",
						uncompared);
	return *text != '\0' ? COPIES_USABLE : COPIES_AGREE;
}

CopiesResult
copies_compare(const TakeoverCopy *copies, uint32_t count, uint64_t winner,
			   char text[COPIES_TEXT_BYTES])
{
	const TakeoverCopy *best = NULL;
	char name[32];

	*text = '\0';
	for (const TakeoverCopy *copy = copies; copy < copies + count; copy++)
	{
		if (copy->report.member_id == winner)
			best = copy;
		(void) snprintf(name, sizeof(name), "member %" PRIx64, copy->report.member_id);
		for (uint32_t k = 0; k < count; k++)
			if (lacks_hash(copy, &copies[k]))
				start_explain(REASON_TAKEOVER_PEER_WORKING, name, "", "it is hashing its keys",
							  text);
	}
	Check(best != NULL);
	if (*text != '\0')
		return COPIES_PENDING;
	if (!best->summary.has_alarm)
		return compare_with(copies, count, best, text);
	(void) snprintf(name, sizeof(name), "member %" PRIx64, winner);
	start_explain(REASON_TAKEOVER_ALARM, name, "", "", text);
	return COPIES_REFUSED;
}
