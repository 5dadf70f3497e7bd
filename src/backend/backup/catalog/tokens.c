/*
 * tokens.c
 *	  Decides what the directories of other tokens mean for the history of this one [restore-19].
 *
 * A directory of the same history belongs to the same cluster, unless a data directory was copied.
 * A descendant is either the cluster's successor, or a clone next to it.  Positions cannot tell
 * these two apart, so this file also compares the times of the storage with each other.
 *
 * src/backend/backup/catalog/tokens.c
 */
#include "rusd.h"

#include "archive_int.h"
#include "backup/catalog/lineage.h"
#include "base/port/fault.h"

/* Copying an archive renews the times of its files, in any order. */
#define COPY_MARGIN_NS UINT64_C(2000000000)

/* Returns when the history last stored anything with the token of this directory. */
static uint64_t
last_sign_ns(Catalog *catalog, const CatalogHistory *history)
{
	uint64_t last_ns = 0;

	for (CatalogHistory *own = catalog->histories;
		 own < catalog->histories + catalog->history_count; own++)
		if (own->id == history->id && own->token == history->token)
			last_ns = Max(Max(last_ns, catalog_heartbeat_ns(catalog, own)),
						  catalog_measure(catalog, own)->stored_ns);
	return last_ns;
}

/* ---- the same history ---- */

typedef enum Twin
{
	TWIN_NONE,
	TWIN_SAME,  /* of the same cluster */
	TWIN_COPY,  /* or given up by a choice */
	TWIN_DOUBT, /* it may have later writes of the cluster */
} Twin;

/* Returns the entry up to which a copy would agree with its original. */
static uint64_t
common_index(const Catalog *catalog, const CatalogHistory *a, const CatalogHistory *b)
{
	const CatalogHistory *earlier = Min(a, b), *later = Max(a, b);
	const Replaced *entry;
	uint64_t index = 0;

	for (uint32_t at = 0; (entry = lineage_next_entry(catalog, later, earlier, &at)) != NULL;)
		index = Max(index, entry->up_to.index);
	return index;
}

/* Returns the directory that has the entries of `own`: a chosen one begins empty. */
static CatalogHistory *
source_of(Catalog *catalog, CatalogHistory *own)
{
	CatalogHistory *source = lineage_stand_in(catalog, own);

	return source != NULL && source->id == own->id ? source : own;
}

static Twin
classify_twin(Catalog *catalog, CatalogHistory *own, CatalogHistory *other)
{
	CatalogHistory *source;
	uint64_t index, common;
	bool is_further, has_stopped, is_same, has_lost_choice;
	LogMatch match;

	if (other->id != own->id || other->token == own->token ||
		!catalog_measure(catalog, other)->has_files || other == (source = source_of(catalog, own)))
		return TWIN_NONE;
	match = directories_match(catalog, source, other, &index);
	common = common_index(catalog, source, other);
	is_further = other->end.index > source->end.index;
	has_stopped = other > source && last_sign_ns(catalog, own) <= other->began_ns;
	has_lost_choice = own->is_chosen && other < own && last_sign_ns(catalog, other) < own->began_ns;
	/* After a rollback of all volumes, it may have the abandoned entries. */
	if (is_further && has_lost_choice && (own->has_files || source->was_refused))
		return TWIN_COPY;
	if (is_further)
		is_same = other->has_backup && !other->was_refused &&
				  (has_stopped ? match != LOGS_DIFFER : match == LOGS_AGREE && index > common);
	else
		is_same =
			match == LOGS_AGREE ||
			(match == LOGS_UNKNOWN && (other->end.index <= common ||
									   last_sign_ns(catalog, other) < last_sign_ns(catalog, own)));
	if (is_same)
		return TWIN_SAME;
	if (has_lost_choice)
		return TWIN_COPY;
	if (is_further ? has_stopped || match != LOGS_DIFFER : has_stopped && other->end.index > common)
		return TWIN_DOUBT;
	return TWIN_COPY;
}

/* Returns a directory in doubt, or NULL. */
static CatalogHistory *
find_twins(Catalog *catalog, CatalogHistory *own, TokenVerdict *verdict)
{
	CatalogHistory *doubt = NULL;

	for (CatalogHistory *other = catalog->histories;
		 other < catalog->histories + catalog->history_count; other++)
	{
		Twin twin = classify_twin(catalog, own, other);

		if (twin == TWIN_DOUBT)
			doubt = other;
		if (twin != TWIN_SAME)
			continue;
		if (other->end.index > source_of(catalog, verdict->furthest)->end.index)
			verdict->furthest = other;
		verdict->last_sign_ns = Max(verdict->last_sign_ns, last_sign_ns(catalog, other));
		other->is_twin = own->is_twin = true;
	}
	return doubt;
}

CatalogHistory *
tokens_furthest(Catalog *catalog, CatalogHistory *history)
{
	TokenVerdict verdict = {.furthest = history};

	(void) find_twins(catalog, history, &verdict);
	return verdict.furthest;
}

/* ---- descendants ---- */

/* Does the entry name this history, or an ancestor that has used the same token? */
static bool
names_family(const Catalog *catalog, const CatalogHistory *own, uint64_t id)
{
	for (const CatalogHistory *other = catalog->histories; other < own; other++)
		if (other->id == id && other->token == own->token && lineage_follows(catalog, own, other))
			return true;
	return id == own->id;
}

/* Does an entry stand for descent?  A choice also names rivals, and its children inherit that. */
static bool
is_descent(Catalog *catalog, CatalogHistory *later, const Replaced *entry)
{
	CatalogHistory *first = lineage_next_donor(catalog, later, entry, NULL);

	/* A history's entry for its former token may equal one that a choice has made later. */
	while (first != NULL && first->id == entry->history_id &&
		   !catalog_measure(catalog, first)->is_chosen)
		first = lineage_next_donor(catalog, later, entry, first);
	return !catalog_measure(catalog, first != NULL ? first : later)->is_chosen;
}

static bool
descends_from(Catalog *catalog, CatalogHistory *later, const CatalogHistory *earlier)
{
	const Replaced *entry;

	for (uint32_t at = 0; (entry = lineage_next_entry(catalog, later, NULL, &at)) != NULL;)
		if (entry->history_id == earlier->id && is_descent(catalog, later, entry))
			return true;
	return later->id == earlier->id;
}

/* The descendants of a clone are clones too, so only the first of a line counts. */
static bool
branches_off(Catalog *catalog, const CatalogHistory *own, CatalogHistory *later)
{
	const Replaced *entry;

	for (uint32_t at = 0; (entry = lineage_next_entry(catalog, later, NULL, &at)) != NULL;)
	{
		CatalogHistory *donor = NULL;

		if (!names_family(catalog, own, entry->history_id) || !is_descent(catalog, later, entry))
			continue;
		do
			donor = lineage_next_donor(catalog, later, entry, donor);
		while (donor != NULL && (donor->token == own->token || donor->id == own->id ||
								 !catalog_measure(catalog, donor)->has_files ||
								 !descends_from(catalog, later, donor)));
		if (donor == NULL)
			return true;
	}
	return false;
}

/* A child looks unrelated until its seed has stored the record, but has a token of the cluster. */
static bool
may_lack_record(Catalog *catalog, const CatalogHistory *own, const CatalogHistory *later)
{
	for (const CatalogHistory *twin = catalog->histories; twin < later; twin++)
		if (twin->is_twin && twin->id == own->id && twin->token == later->token)
			return lineage_parent(catalog, later) == NULL;
	return false;
}

/* A choice continues a history in another directory. */
static const CatalogHistory *
first_directory(Catalog *catalog, const CatalogHistory *history)
{
	CatalogHistory *first = catalog->histories;

	while (first->id != history->id || first->token != history->token)
		first++;
	return catalog_measure(catalog, first);
}

/* Has a cluster with this token begun from that descendant? */
static bool
has_returned(Catalog *catalog, CatalogHistory *descendant)
{
	for (CatalogHistory *later = descendant + 1;
		 later < catalog->histories + catalog->history_count; later++)
		if (later->token == catalog->token && descends_from(catalog, later, descendant))
			return true;
	return false;
}

TokenVerdict
tokens_judge(Catalog *catalog, CatalogHistory *own)
{
	TokenVerdict verdict = {.furthest = own};
	CatalogHistory *begin = own;

	if (!catalog->has_other_token || FAULT(archive_token_hides_child))
		return verdict;
	verdict.last_sign_ns = last_sign_ns(catalog, own);
	verdict.successor = find_twins(catalog, own, &verdict);
	/* A descendant that begins during a choice gets the same number. */
	while (own->is_chosen && !FAULT(archive_same_number_missed) && begin > catalog->histories &&
		   begin[-1].sequence == own->sequence)
		begin--;
	for (CatalogHistory *later = begin; later < catalog->histories + catalog->history_count;
		 later++)
	{
		const CatalogHistory *first;
		bool is_replaced, is_silent;

		if (later->token == own->token || later->id == own->id)
			continue;
		if (verdict.successor != NULL && lineage_follows(catalog, later, verdict.successor) &&
			catalog_measure(catalog, later)->has_files)
			verdict.successor = later;
		if (!branches_off(catalog, own, later) &&
			(!may_lack_record(catalog, own, later) || FAULT(archive_record_assumed)))
			continue;
		verdict.descendant = catalog_measure(catalog, later);
		first = first_directory(catalog, later);
		is_replaced = lineage_replaces(catalog, later, own);
		is_silent = first >= begin &&
					verdict.last_sign_ns <= first->began_ns + (is_replaced ? COPY_MARGIN_NS : 0);
		if (later->has_files && (is_replaced ? is_silent || has_returned(catalog, later)
											 : is_silent && !FAULT(archive_abandoned_returns)))
			verdict.successor = later;
	}
	return verdict;
}

/* ---- without a token ---- */

/* Has a member with another token shared this history, and has that token a later one? */
static bool
is_left_behind(Catalog *catalog, const CatalogHistory *history)
{
	for (CatalogHistory *twin = catalog->histories;
		 twin < catalog->histories + catalog->history_count; twin++)
	{
		const CatalogHistory *successor;

		if (twin->id != history->id || twin->token == history->token)
			continue;
		catalog->token = twin->token;
		successor = lineage_replacer(catalog, twin, BY_OWN_TOKEN);
		if (successor != NULL && successor->id != twin->id &&
			directories_match(catalog, history, twin, &(uint64_t){0}) != LOGS_DIFFER)
			return true;
	}
	return false;
}

bool
lineage_adopt_token(Catalog *catalog)
{
	const CatalogHistory *found = NULL;
	bool is_one = true;

	for (CatalogHistory *history = catalog->histories;
		 is_one && history < catalog->histories + catalog->history_count; history++)
	{
		catalog->token = history->token;
		(void) lineage_mark_current(catalog);
		if (!history->is_current || is_left_behind(catalog, history))
			continue;
		is_one = found == NULL ||
				 (found->id == history->id &&
				  directories_match(catalog, found, history, &(uint64_t){0}) != LOGS_DIFFER);
		found = history;
	}
	if (found != NULL)
		catalog->token = found->token;
	return is_one && found != NULL && !catalog->is_incomplete;
}
