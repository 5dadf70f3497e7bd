/*
 * tokens.c
 *	  Decides what the directories of other tokens mean for the history of this one [restore-19].
 *
 * A later directory of a related token may be the cluster's successor, unless the cluster has seen it
 * while running.  Positions cannot tell a successor from a clone, and the times of files do not
 * survive a copy of the archive, so the cluster records that fact itself.
 *
 * src/backend/backup/catalog/tokens.c
 */
#include "rusd.h"

#include "archive_int.h"
#include "backup/catalog/lineage.h"

#define MARKER_SEEN "seen"

/* Has this other token a directory that has or names a history of the catalogue's token? */
static bool
is_related(const Catalog *catalog, uint64_t token)
{
	for (CatalogHistory *other = catalog->histories;
		 other < catalog->histories + catalog->history_count; other++)
		for (CatalogHistory *own = catalog->histories;
			 own < catalog->histories + catalog->history_count; own++)
			if (other->token == token && own->token == catalog->token &&
				(other->id == own->id || lineage_follows(catalog, other, own)))
				return true;
	return false;
}

static const char *
seen_detail(const CatalogHistory *own, const CatalogHistory *other, char detail[CATALOG_NAME_BYTES])
{
	(void) snprintf(detail, CATALOG_NAME_BYTES, "%016" PRIx64 "-%.42s", own->id, other->name);
	return detail;
}

static bool
has_seen(const Catalog *catalog, const CatalogHistory *own, const CatalogHistory *other)
{
	char detail[CATALOG_NAME_BYTES];

	return catalog_marker_ns(catalog, MARKER_SEEN, seen_detail(own, other, detail)) != 0;
}

/* ---- the running cluster ---- */

/* Does this directory of another token provably belong to another cluster, and matter? */
static bool
is_apart(Catalog *catalog, const CatalogHistory *own, CatalogHistory *other, uint64_t last_index)
{
	if (other->id != own->id)
		return other->sequence >= own->sequence && is_related(catalog, other->token);
	return catalog_measure(catalog, other)->end.index > last_index ||
		   directories_match(catalog, own, other) == LOGS_DIFFER;
}

bool
tokens_note_seen(Catalog *catalog, const CatalogHistory *own, uint64_t last_index)
{
	char detail[CATALOG_NAME_BYTES];

	/* The marker for its own directory tells a restore that this history stores them. */
	for (CatalogHistory *other = catalog->histories;
		 other < catalog->histories + catalog->history_count; other++)
		if (!has_seen(catalog, own, other) &&
			(other == own ||
			 (other->token != own->token && is_apart(catalog, own, other, last_index))) &&
			!catalog_put_marker(catalog, MARKER_SEEN, seen_detail(own, other, detail)))
			return false;
	return true;
}

/* ---- the restore ---- */

/* Returns the leader's time at the end of a directory, which a copy preserves, or `unknown`. */
static uint64_t
last_logged_ms(Catalog *catalog, CatalogHistory *history, uint64_t unknown)
{
	const ArchivedFile *file = &catalog_measure(catalog, history)->last_file;
	Archive reader = {.catalog = catalog};
	PartHeader *part = NULL;
	uint64_t wall_ms = 0;

	archive_set_location(&reader, history->name);
	if (history->end.index != 0 && !file->is_backup &&
		archive_read_part(&reader, file, false, &part) == RUSD_OK)
		wall_ms = part->last_ms;
	free(part);
	return wall_ms != 0 ? wall_ms : unknown;
}

static bool
has_outlived(Catalog *catalog, CatalogHistory *own, CatalogHistory *other)
{
	if (other->sequence < catalog_find(catalog, own->id)->sequence || has_seen(catalog, own, other))
		return true;
	/* The descendants of a clone are clones too. */
	for (CatalogHistory *clone = other;
		 clone != NULL && clone->token == other->token && clone->id != own->id;
		 clone = lineage_parent(catalog, catalog_measure(catalog, clone)))
		if (has_seen(catalog, own, clone))
			return true;
	/* Archives before 0.21 have no markers.  Such a history must have gone on after the other's end. */
	return !has_seen(catalog, own, own) && !lineage_replaces(catalog, other, own) &&
		   last_logged_ms(catalog, own, 0) > last_logged_ms(catalog, other, UINT64_MAX);
}

bool
tokens_is_drill(Catalog *catalog, CatalogHistory *own, CatalogHistory *other)
{
	uint64_t token = catalog->token;
	bool is_drill;

	catalog->token = own->token;
	is_drill = other->token != own->token && has_outlived(catalog, own, other);
	catalog->token = token;
	return is_drill;
}

/* Returns the directory that has the entries of `own`: a chosen one begins empty. */
static CatalogHistory *
source_of(Catalog *catalog, CatalogHistory *own)
{
	CatalogHistory *source = lineage_stand_in(catalog, own);

	return source != NULL && source->id == own->id ? source : own;
}

TokenVerdict
tokens_judge(Catalog *catalog, CatalogHistory *own)
{
	TokenVerdict verdict = {.furthest = own};
	CatalogHistory *source = source_of(catalog, own);

	for (CatalogHistory *other = catalog->histories;
		 other < catalog->histories + catalog->history_count; other++)
	{
		bool is_twin = other->id == own->id && !has_seen(catalog, own, other), is_further;

		if (other->token == own->token || other == source || !is_related(catalog, other->token))
			continue;
		is_further = is_twin && catalog_measure(catalog, other)->end.index >
									source_of(catalog, verdict.furthest)->end.index;
		if (is_twin && (!is_further || (other->has_backup && !other->was_refused)) &&
			directories_match(catalog, source, other) != LOGS_DIFFER)
		{
			other->is_twin = own->is_twin = true;
			verdict.furthest = is_further ? other : verdict.furthest;
		}
		else if (!has_outlived(catalog, own, other) && catalog_measure(catalog, other)->has_files)
			verdict.successor = other;
		else if (other->id != own->id && lineage_follows(catalog, other, own))
			verdict.descendant = other;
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
			directories_match(catalog, history, twin) != LOGS_DIFFER)
			return true;
	}
	return false;
}

/* As after a restore with a new token.  A clone that the running cluster has seen does not count. */
static bool
has_successor(Catalog *catalog, CatalogHistory *history)
{
	CatalogHistory *replacer = lineage_replacer(catalog, history, BY_OTHER_TOKEN);

	return replacer != NULL && !has_outlived(catalog, history, replacer);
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
		if (!history->is_current || has_successor(catalog, history) ||
			is_left_behind(catalog, history))
			continue;
		is_one = found == NULL || (found->id == history->id &&
								   directories_match(catalog, found, history) != LOGS_DIFFER);
		found = history;
	}
	if (found != NULL)
		catalog->token = found->token;
	return is_one && found != NULL && !catalog->is_incomplete;
}
