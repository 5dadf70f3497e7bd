/*
 * targetrevision.c
 *	  Finds out whether another history has reached a target revision with other writes [restore-18].
 *
 * Histories share their revisions up to the one at which they forked.  Where that is unknown, they
 * share none, so a doubt leads to an error and never to another state.
 *
 * src/backend/backup/catalog/targetrevision.c
 */
#include "rusd.h"

#include "archive_int.h"
#include "backup/catalog/lineage.h"

/* Returns the entry that names the state with which a history began, or NULL. */
static const Replaced *
find_origin(Catalog *catalog, uint64_t id, CatalogHistory **source)
{
	CatalogHistory *first = catalog->histories;
	const Replaced *entry, *origin = NULL;

	while (first->id != id)
		first++;
	*source = NULL;
	/* A restore also names the later directories that it has passed over. */
	for (CatalogHistory *other = catalog->histories; other < first; other++)
	{
		if (*source != NULL && (other->id != (*source)->id ||
								catalog_measure(catalog, other)->end.index <= (*source)->end.index))
			continue;
		for (uint32_t at = 0; (entry = lineage_next_entry(catalog, first, other, &at)) != NULL;)
		{
			/* Members that were restored one by one have recorded different ends. */
			if (lineage_is_inherited(catalog, first, entry) ||
				(*source == other && entry->up_to.index >= origin->up_to.index))
				continue;
			origin = entry;
			*source = catalog_measure(catalog, other);
		}
	}
	return catalog_measure(catalog, first)->is_chosen ? NULL : origin;
}

/*
 * Walks up the ancestors for as long as they share the revision, and returns the last.  On the way
 * to `wanted`, one that was restored to its end shares whatever it has.
 */
static uint64_t
find_writer(Catalog *catalog, uint64_t id, int64_t revision, CatalogHistory *wanted)
{
	CatalogHistory *source;
	const Replaced *origin;

	while ((wanted == NULL || id != wanted->id) &&
		   (origin = find_origin(catalog, id, &source)) != NULL)
	{
		bool is_shared = revision <= origin->revision;

		if (origin->revision == 0 && wanted != NULL)
			is_shared = lineage_covers(catalog, origin, source->id == wanted->id ? wanted : source);
		if (origin->revision == 0 && !is_shared)
			is_shared = revision <= directory_revision_at(catalog, source, origin->up_to);
		if (!is_shared || source->id == id)
			break;
		id = source->id;
	}
	return id;
}

bool
revision_has_backup(Catalog *catalog, const CatalogHistory *history, int64_t revision)
{
	Archive reader = {.catalog = catalog};
	bool has_backup = false;

	if (archive_enter(&reader, history->name) == RUSD_OK)
		for (uint32_t i = 0; i < reader.listed.count && !has_backup; i++)
			has_backup = reader.listed.files[i].is_backup &&
						 archive_peek_revision(&reader, &reader.listed.files[i]) <= revision;
	archive_close(&reader);
	return has_backup;
}

/*
 * A write adds one revision, so a target below that bound precedes a skip.  The history has then
 * reached it only if it has an earlier backup, as a promoted standby does.
 */
static bool
may_have_reached(Catalog *catalog, const CatalogHistory *history, int64_t revision)
{
	Archive reader = {.catalog = catalog};

	if (archive_enter(&reader, history->name) == RUSD_OK)
		(void) archive_read_end(&reader);
	archive_close(&reader);
	return reader.highest_revision == 0 ||
		   (revision <= reader.highest_revision &&
			(revision >= reader.highest_revision - (int64_t) history->end.index ||
			 revision_has_backup(catalog, history, revision)));
}

static bool
differs_at(Catalog *catalog, CatalogHistory *source, CatalogHistory *other, int64_t revision)
{
	LogMatch match;

	if (other->id != source->id)
		return find_writer(catalog, other->id, revision, source) != source->id &&
			   find_writer(catalog, source->id, revision, NULL) !=
				   find_writer(catalog, other->id, revision, NULL);
	/* After a rollback of all volumes, one history has two branches. */
	match = directories_match(catalog, source, other);
	return match == LOGS_DIFFER || (match == LOGS_UNKNOWN && other < source && other->was_refused);
}

CatalogHistory *
revision_find_rival(Catalog *catalog, const CatalogHistory *current, CatalogHistory *source,
					int64_t revision)
{
	CatalogHistory *rival = NULL;

	/* The replay will fail.  For the current history, the other one may be what was meant. */
	if (source->id != current->id && !may_have_reached(catalog, source, revision))
		return NULL;
	for (uint32_t i = catalog->history_count; i > 0; i--)
	{
		CatalogHistory *other = &catalog->histories[i - 1];

		/* An ancestor that shares the revision is known from the records, without a request. */
		if (other != source &&
			(other->token == catalog->token || lineage_follows(catalog, current, other)) &&
			catalog_measure(catalog, other)->has_files &&
			(other->id == source->id ||
			 find_writer(catalog, source->id, revision, other) != other->id) &&
			may_have_reached(catalog, other, revision) &&
			differs_at(catalog, source, other, revision))
		{
			if (revision_has_backup(catalog, other, revision))
				return other;
			rival = other;
		}
	}
	return rival;
}
