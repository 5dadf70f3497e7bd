/*
 * lineage.c
 *	  A directory is current unless another one replaces it up to its archived end.
 *
 * The entries of elections and restarts do not move that end, because no write is lost with them.
 *
 * A record applies only to earlier directories, so there is no cycle, and some directory is always
 * current.  A parent that goes on archiving becomes current again, without any message or clock.
 *
 * src/backend/backup/catalog/lineage.c
 */
#include "rusd.h"

#include "archive_int.h"
#include "backup/catalog/lineage.h"
#include "storage_int.h"

/* A directory that is missing from the archive has the sequence 0. */
static bool
entry_names(const Replaced *entry, const CatalogHistory *history)
{
	return entry->history_id == history->id &&
		   (entry->sequence == 0 || history->sequence == 0 || entry->sequence == history->sequence);
}

const Replaced *
lineage_next_entry(const Catalog *catalog, const CatalogHistory *later,
				   const CatalogHistory *earlier, uint32_t *at)
{
	while (*at < catalog->record_count)
	{
		const CatalogRecord *record = &catalog->records[(*at)++];

		if (record->sequence == later->sequence && record->id == later->id &&
			(earlier == NULL || entry_names(&record->replaced, earlier)))
			return &record->replaced;
	}
	return NULL;
}

/* Earlier versions store no record, and their directories keep the order of their numbers. */
static bool
follows_by_number(const CatalogHistory *later, const CatalogHistory *earlier)
{
	return !later->has_record && !earlier->has_record && later->token == earlier->token &&
		   later->sequence > earlier->sequence;
}

static bool
is_same_cluster(const CatalogHistory *a, const CatalogHistory *b)
{
	return a->id == b->id && a->token == b->token;
}

bool
lineage_follows(const Catalog *catalog, const CatalogHistory *later, const CatalogHistory *earlier)
{
	return later->sequence > earlier->sequence &&
		   (is_same_cluster(later, earlier) || follows_by_number(later, earlier) ||
			lineage_next_entry(catalog, later, earlier, &(uint32_t){0}) != NULL);
}

bool
lineage_is_inherited(const Catalog *catalog, const CatalogHistory *later, const Replaced *entry)
{
	const Replaced *its;

	for (const CatalogHistory *other = catalog->histories; other < later; other++)
		for (uint32_t at = 0; (its = lineage_next_entry(catalog, other, NULL, &at)) != NULL;)
			if (memcmp(its, entry, sizeof(*entry)) == 0 && lineage_follows(catalog, later, other))
				return true;
	return false;
}

/* Members use the previous directory of their history until they notice the next. */
static bool
has_outrun(Catalog *catalog, CatalogHistory *earlier, CatalogHistory *later)
{
	uint64_t index = catalog_measure(catalog, later)->end.index;
	const Replaced *entry;

	for (uint32_t at = 0; (entry = lineage_next_entry(catalog, later, earlier, &at)) != NULL;)
		index = Max(index, entry->up_to.index);
	return catalog_measure(catalog, earlier)->end.index > index;
}

/* Has this choice moved the directory to another token? */
static bool
has_moved(Catalog *catalog, const CatalogHistory *chosen, CatalogHistory *other)
{
	const Replaced *entry;

	if (!chosen->is_chosen || other->id != chosen->id || other->token == chosen->token ||
		!lineage_follows(catalog, chosen, other))
		return false;
	/* Members add entries for their former tokens too, and two directories can share a number. */
	for (CatalogHistory *own = catalog->histories; own < chosen; own++)
		if (is_same_cluster(own, chosen) &&
			(own->sequence == other->sequence || catalog_measure(catalog, own)->end.index >=
													 catalog_measure(catalog, other)->end.index))
			return false;
	for (uint32_t at = 0; (entry = lineage_next_entry(catalog, chosen, other, &at)) != NULL;)
		if (!lineage_is_inherited(catalog, chosen, entry))
			return true;
	return false;
}

/* It has moved parts without a backup to this token, which a further choice must undo. */
static bool
is_void_choice(Catalog *catalog, CatalogHistory *history)
{
	for (CatalogHistory *other = catalog->histories; other < history && !history->has_backup;
		 other++)
		if (has_moved(catalog, history, other) && catalog_measure(catalog, other)->has_files &&
			!other->has_backup)
			return true;
	return false;
}

CatalogHistory *
lineage_parent(Catalog *catalog, const CatalogHistory *history)
{
	CatalogHistory *parent = NULL;

	for (size_t i = (size_t) (history - catalog->histories); i > 0; i--)
	{
		CatalogHistory *other = &catalog->histories[i - 1];

		if (has_moved(catalog, history, other))
			return other;
		/* A chosen directory follows its rivals too, but does not descend from them. */
		if (!lineage_follows(catalog, history, other) ||
			(other->id != history->id && (history->is_chosen || parent != NULL)))
			continue;
		/* An entry also names another token's directory with the same number. */
		if (parent == NULL || parent->id != history->id ||
			(is_same_cluster(other, history) &&
			 (has_outrun(catalog, other, parent) ||
			  (other->sequence == parent->sequence && !parent->has_backup) ||
			  (history->is_chosen && is_void_choice(catalog, parent))) &&
			 other->has_backup))
			parent = other;
	}
	return parent;
}

CatalogHistory *
lineage_stand_in(Catalog *catalog, CatalogHistory *history)
{
	while (history != NULL && !catalog_measure(catalog, history)->has_backup)
		history =
			history->is_chosen || !history->has_files ? lineage_parent(catalog, history) : NULL;
	return history;
}

/* ---- the definition ---- */

/* Is the directory behind an earlier one of its history, which it replaces? */
static bool
was_rolled_back(const Catalog *catalog, const CatalogHistory *history)
{
	const Replaced *entry;

	for (uint32_t at = 0; (entry = lineage_next_entry(catalog, history, NULL, &at)) != NULL;)
		if (entry->history_id == history->id && history->has_backup &&
			entry->up_to.index > history->end.index)
			return true;
	return false;
}

/* An unreadable end is not covered. */
static bool
reaches_end(Catalog *catalog, LogPosition up_to, CatalogHistory *history)
{
	if (history->end.index > up_to.index)
		return false;
	if (up_to.term == 0 || history->end.index == 0)
		return true;
	if (history->end.term == 0)
		history->end.term =
			archive_peek_term_in(catalog->storage, history->name, &history->last_file);
	catalog->has_unknown_end |= history->end.term == 0;
	return history->end.term != 0 && !logpos_lacks(up_to, history->end);
}

/* A history with two branches is not covered by a mere position. */
static bool
entry_covers(Catalog *catalog, const Replaced *entry, CatalogHistory *history, bool only_writes)
{
	bool names_history = entry->sequence == 0;
	CatalogHistory *earlier;

	for (; history != NULL;
		 history = earlier != NULL && earlier->id == history->id ? earlier : NULL)
	{
		(void) catalog_measure(catalog, history);
		if (names_history && (history->was_refused || was_rolled_back(catalog, history)))
			return false;
		if (!reaches_end(catalog, entry->up_to, history) &&
			(!only_writes || !directory_is_idle_after(catalog, history, entry->up_to)))
			return false;
		/* Until it has a backup, it stands for the previous directory of its history. */
		earlier = history->has_backup || !names_history ? NULL : lineage_parent(catalog, history);
	}
	return true;
}

bool
lineage_covers(Catalog *catalog, const Replaced *entry, CatalogHistory *history)
{
	return entry_covers(catalog, entry, history, true);
}

bool
lineage_replaces(Catalog *catalog, CatalogHistory *later, CatalogHistory *earlier)
{
	const Replaced *entry;

	if (!lineage_follows(catalog, later, earlier))
		return false;
	if (follows_by_number(later, earlier))
		return true;
	for (uint32_t at = 0; (entry = lineage_next_entry(catalog, later, earlier, &at)) != NULL;)
		if (entry_covers(catalog, entry, earlier, later->id != earlier->id))
			return true;
	return is_same_cluster(later, earlier) && !has_outrun(catalog, earlier, later);
}

static bool
has_content(Catalog *catalog, CatalogHistory *history)
{
	return history->has_files || catalog_measure(catalog, history)->has_files || history->is_chosen;
}

CatalogHistory *
lineage_replacer(Catalog *catalog, CatalogHistory *history, unsigned kinds)
{
	for (uint32_t i = catalog->history_count; i > 0; i--)
	{
		CatalogHistory *later = &catalog->histories[i - 1];

		if ((kinds & (later->token == catalog->token ? BY_OWN_TOKEN : BY_OTHER_TOKEN)) != 0 &&
			lineage_replaces(catalog, later, history) &&
			((kinds & BY_EMPTY) != 0 || has_content(catalog, later)))
			return later;
	}
	return NULL;
}

/* One that only another token has replaced stays marked, so that no stranger takes its place. */
uint32_t
lineage_mark_current(Catalog *catalog)
{
	uint32_t count = 0;

	for (uint32_t i = 0; i < catalog->history_count; i++)
	{
		CatalogHistory *history = &catalog->histories[i], *source;

		history->is_current = history->token == catalog->token &&
							  lineage_replacer(catalog, history, BY_OWN_TOKEN) == NULL &&
							  has_content(catalog, history);
		count += history->is_current;
		/* A directory is no rival of the one that it stands in for. */
		if (history->is_current && count > 1 &&
			(source = lineage_stand_in(catalog, history)) != NULL && source != history &&
			source->id == history->id && source->is_current)
		{
			source->is_current = false;
			count--;
		}
	}
	return count;
}

/* Without a choice, a history's second directory stems from members that began together. */
static bool
shares_log(Catalog *catalog, const CatalogHistory *history, const CatalogHistory *furthest)
{
	LogMatch match = directories_match(catalog, history, furthest);

	return match == LOGS_AGREE || (match == LOGS_UNKNOWN && !history->is_chosen &&
								   !furthest->is_chosen && !catalog->is_incomplete);
}

CatalogHistory *
lineage_only_history(Catalog *catalog)
{
	CatalogHistory *end = catalog->histories + catalog->history_count, *furthest = NULL;

	for (CatalogHistory *history = catalog->histories; history < end; history++)
		if (history->is_current && (furthest == NULL || history->end.index >= furthest->end.index))
			furthest = history;
	for (CatalogHistory *history = catalog->histories; history < end; history++)
		if (history->is_current && history != furthest &&
			(history->id != furthest->id || history->was_refused || !furthest->has_backup ||
			 !shares_log(catalog, history, furthest)))
			return NULL;
	for (CatalogHistory *history = catalog->histories; history < end; history++)
		history->is_twin |= history->is_current;
	return furthest;
}

int64_t
lineage_pending_target(Catalog *catalog, CatalogHistory *parent)
{
	CatalogHistory *child = lineage_replacer(catalog, parent, BY_OWN_TOKEN | BY_EMPTY);
	CatalogHistory *source = lineage_stand_in(catalog, parent);
	const Replaced *entry, *last = NULL;

	if (child == NULL || source == NULL || !lineage_replaces(catalog, child, source))
		return 0;
	/* Its own entry reaches further than inherited ones, which a listing may put first. */
	for (uint32_t at = 0; (entry = lineage_next_entry(catalog, child, parent, &at)) != NULL;)
		if ((last == NULL || entry->up_to.index > last->up_to.index ||
			 (entry->up_to.index == last->up_to.index && entry->revision > last->revision)) &&
			lineage_covers(catalog, entry, parent))
			last = entry;
	return last != NULL ? last->revision : 0;
}

/* ---- writing records ---- */

/* Inherited entries outlast the directories in between.  Returns true if `other` is named. */
static bool
inherit_record(const Catalog *catalog, const CatalogHistory *own, const CatalogHistory *other,
			   Lineage *lineage)
{
	bool is_own = is_same_cluster(other, own), is_named = false, has_its_end = false;
	const Replaced *entry;

	for (uint32_t n = 0; n < lineage->count && other->sequence < own->sequence; n++)
	{
		is_named |= entry_names(&lineage->entries[n], other);
		has_its_end |=
			entry_names(&lineage->entries[n], other) && lineage->entries[n].sequence != 0;
	}
	for (uint32_t at = 0;
		 (is_own || is_named) && (entry = lineage_next_entry(catalog, other, NULL, &at)) != NULL;)
	{
		const CatalogHistory *last = catalog_find(catalog, entry->history_id);

		/* A snapshot may precede what a history has recorded about its own earlier directories. */
		if (entry->history_id == other->id && !is_own && !has_its_end)
			continue;
		/* A later directory, as after a choice, has overruled a claim on its history. */
		if (entry->history_id != other->id && !is_own &&
			(entry->history_id == own->id || (last != NULL && last > other)))
			continue;
		if (entry->history_id != 0 || lineage->count == 0)
			lineage_add(lineage, *entry);
	}
	return is_named;
}

/* A member that has tried another token must not extend what a choice has replaced. */
static bool
is_settled(const Catalog *catalog, const CatalogHistory *own, const Replaced *entry)
{
	for (const CatalogHistory *other = catalog->histories;
		 other < catalog->histories + catalog->history_count; other++)
		if (is_same_cluster(other, own) && other->sequence == entry->sequence &&
			entry->history_id == own->id)
			return lineage_next_entry(catalog, own, other, &(uint32_t){0}) != NULL;
	return false;
}

bool
lineage_synchronize(Catalog *catalog, const CatalogHistory *own, Lineage *lineage)
{
	const CatalogHistory *parent = NULL;

	/* The parent is the newest named history.  Others may be rivals, whose claims were not chosen. */
	for (const CatalogHistory *other = catalog->histories;
		 other < catalog->histories + catalog->history_count; other++)
		if (other->id == own->id && other->sequence < own->sequence)
			parent = other;
	for (uint32_t i = catalog->history_count; i > 0; i--)
	{
		const CatalogHistory *other = &catalog->histories[i - 1];

		if ((parent == NULL || parent->id == other->id) &&
			inherit_record(catalog, own, other, lineage))
			parent = other;
	}
	for (const Replaced *entry = lineage->entries; entry < lineage->entries + lineage->count;
		 entry++)
	{
		/* With its former token, a history returns to a directory that it has replaced. */
		bool applies = entry->history_id != 0 &&
					   (entry->history_id != own->id || entry->sequence < own->sequence);

		if (applies && !is_settled(catalog, own, entry) &&
			!catalog_put_record(catalog, own, *entry))
			return false;
	}
	return lineage->count == 0 || lineage_next_entry(catalog, own, NULL, &(uint32_t){0}) != NULL ||
		   catalog_put_record(catalog, own, (Replaced){.history_id = 0});
}

bool
lineage_choose(Storage *storage, const char *name, CatalogHistory *created)
{
	CatalogHistory named;
	Catalog catalog;
	bool good;

	Check(catalog_parse_history(name, &named));
	good = catalog_read_by_digest(&catalog, storage, named.token);
	*created = catalog_name_history(catalog.last_sequence + 1, named.token, named.id);
	/* A member whose directory was removed names the one that it would create. */
	if (good && (!catalog.has_own_token ||
				 (catalog_find(&catalog, named.id) == NULL && created->sequence != named.sequence)))
		good = storage_fail(storage, "it has no history %s", named.name);
	for (uint32_t i = 0; i < catalog.history_count && good; i++)
	{
		CatalogHistory *other = &catalog.histories[i];
		Replaced entry = {.sequence = other->sequence, .history_id = other->id};

		if (other->token != named.token &&
			(other->id != named.id ||
			 (other->sequence != named.sequence && other != catalog_find(&catalog, named.id))))
			continue;
		entry.up_to.index = catalog_measure(&catalog, other)->end.index;
		good = !catalog.is_incomplete && catalog_put_record(&catalog, created, entry);
	}
	catalog_free(&catalog);
	/* A record counts once its directory exists, so an interrupted choice changes nothing. */
	return good && storage_touch(storage, created->name, ARCHIVE_CHOSEN);
}
