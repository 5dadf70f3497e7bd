/*
 * archive.c
 *	  Chooses the history and the backup from which a restore begins [restore-9].
 *
 * In this file, RUSD_END means that a history has nothing for the target, so an older one is tried.
 *
 * src/backend/backup/catalog/archive.c
 */
#include "rusd.h"

#include "archive_int.h"
#include "backup/catalog/lineage.h"
#include "backup/catalog/summary.h"
#include "etcdformat/bolt/schema.h"
#include "storage_int.h"

#define CHOOSE(directory)                                                                          \
	advice_choose(ADVICE_BUFFER, archive->catalog->storage->program,                               \
				  archive->catalog->storage->path, directory)
/* The space for the description of a directory in a message. */
#define CHOICE_BYTES 100
#define GIVE_UP_OTHERS "to give up all other writes, run"

#define WARN(...)                                                                                  \
	((void) archive_fail(archive, RUSD_OK, "", __VA_ARGS__), archive->warn(archive->message))

/* [restore-7]  A sign of later writes fails the replay of a restore, unless a target gives them up. */
static void
archive_doubt(Archive *archive, const char *sign, const char *name)
{
	if (archive->purpose < PURPOSE_MANUAL || archive_has_target(archive))
		WARN(NOT_LATEST "%s%s", sign, name);
	else
		(void) snprintf(archive->doubt, sizeof(archive->doubt), "%s%s", sign, name);
}

/* ---- the backup ---- */

/* Returns the nearest backup after or before `file`, or the first in that direction for NULL. */
static const ArchivedFile *
next_backup(const Archive *archive, const ArchivedFile *file, int step)
{
	const ArchivedFiles *listed = &archive->listed;
	int64_t i = step > 0 ? -1 : (int64_t) listed->count;

	if (file != NULL)
		i = file - listed->files;
	for (i += step; i >= 0 && i < listed->count; i += step)
		if (listed->files[i].is_backup)
			return &listed->files[i];
	return NULL;
}

static Status
read_position(Archive *archive, BoltFile *file)
{
	archive->index = archive->reached_index =
		backup_meta_number(file, SCHEMA_META_INDEX, UINT64_MAX);
	archive->term = backup_meta_number(file, SCHEMA_META_TERM, 0);
	archive->cluster_id = backup_meta_number(file, SCHEMA_META_CLUSTER, UINT64_MAX);
	archive->reached_ms = 0;
	if (archive->backup.status != RUSD_OK)
		return archive->backup.status;
	if (archive->index == UINT64_MAX || archive->cluster_id == UINT64_MAX)
		return archive_fail(archive, RUSD_INVALID, archive->backup.name,
							"the archive cannot be used with this snapshot: snapshots from etcd or "
							"an older rusd do not record their Raft log position");
	if (archive->cluster_id == 0)
		return archive_fail(
			archive, RUSD_INVALID, archive->backup.name,
			"the archive cannot be used with a backup that was salvaged with data loss");
	return RUSD_OK;
}

/* Opens the first usable backup from `file` on.  Each leads to the same state, given its WAL. */
static Status
open_usable_backup(Archive *archive, const ArchivedFile *file, int step)
{
	int64_t revision = archive->target.revision;
	DeferredFault fault = {.status = RUSD_END};

	for (; file != NULL; file = next_backup(archive, file, step))
	{
		Status status;

		if (file->last_index > archive->stop_index ||
			(revision != 0 && archive_peek_revision(archive, file) > revision))
			continue;
		status = archive_open_backup(archive, file);
		if (status == RUSD_OK && revision != 0 &&
			schema_newest_revision(&archive->backup.bolt) > (uint64_t) revision)
			continue;
		if (status == RUSD_OK)
			status = read_position(archive, &archive->backup.bolt);
		if (status == RUSD_OK || archive->purpose == PURPOSE_REHEARSAL)
			return status;
		if (fault.status == RUSD_END)
			fault_defer(&fault, archive, status);
		if (next_backup(archive, file, step) != NULL)
			archive->warn(archive->message);
	}
	return fault_raise(&fault, archive);
}

/* Each remote header costs a request, so the storage's clock hints at where to begin. */
static Status
find_target_time(Archive *archive, const ArchivedFile *oldest)
{
	const ArchivedFile *hint = oldest;
	Status status;

	for (const ArchivedFile *file = oldest; file != NULL; file = next_backup(archive, file, 1))
		if (storage_is_remote(archive->catalog->storage) &&
			file->stored_ns / 1000000 <= archive->target.wall_ms)
			hint = file;
	status = archive_find_time(archive, hint->last_index);
	if (status != RUSD_INVALID && archive->stop_index == 0 && hint != oldest)
		status = archive_find_time(archive, oldest->last_index);
	return status;
}

/* Returns the newest backup after `oldest` that is known to precede archive->since, or `oldest`. */
static const ArchivedFile *
find_backup_before_since(Archive *archive, const ArchivedFile *oldest)
{
	const ArchivedFile *file = next_backup(archive, NULL, -1);
	uint64_t point_index = 0;

	if (archive->since.wall_ms != 0 && file != oldest)
	{
		archive->target.wall_ms = archive->since.wall_ms - 1;
		if (find_target_time(archive, oldest) == RUSD_OK)
			point_index = archive->stop_index;
		archive->target.wall_ms = 0;
		archive->stop_index = UINT64_MAX;
	}
	for (; file != oldest; file = next_backup(archive, file, -1))
	{
		int64_t revision = archive->since.revision != 0 ? archive_peek_revision(archive, file) : 0;

		if (file->last_index < point_index ||
			(revision != 0 && revision <= archive->since.revision))
			break;
	}
	return file;
}

/* Takes the oldest backup that is needed and has no gap after it, or else the newest. */
static Status
open_oldest_backup(Archive *archive, const ArchivedFile *file)
{
	PartCursor cursor = {.archive = archive, .from_index = file->last_index};
	uint64_t reach = file->last_index, after = 0; /* the entry after the last gap */
	const ArchivedFile *next;
	Status status;

	while ((status = part_cursor_next(&cursor)) == RUSD_OK)
	{
		if (cursor.part->first_index > reach + 1)
			after = cursor.part->first_index;
		reach = Max(reach, cursor.part->last_index);
	}
	part_cursor_close(&cursor);
	if (status != RUSD_END)
		return status;
	while (file->last_index + 1 < after && (next = next_backup(archive, file, 1)) != NULL)
		file = next;
	next = find_backup_before_since(archive, file);
	if (next == file || open_usable_backup(archive, next, -1) != RUSD_OK)
		return open_usable_backup(archive, file, 1);
	archive->has_older_backup = archive->index > file->last_index;
	return RUSD_OK;
}

static Status
choose_backup(Archive *archive)
{
	const ArchivedFile *oldest = next_backup(archive, NULL, 1);
	Status status = RUSD_OK;

	if (oldest == NULL && archive_has_target(archive))
		return RUSD_END;
	if (oldest == NULL)
		return archive_fail(archive, RUSD_NOT_FOUND, "",
							"this history has WAL parts but no backup");
	if (archive->purpose == PURPOSE_CHANGES && !archive_has_target(archive))
		return open_oldest_backup(archive, oldest);
	if (archive->target.wall_ms != 0)
		status = find_target_time(archive, oldest);
	return status == RUSD_OK ? open_usable_backup(archive, next_backup(archive, NULL, -1), -1)
							 : status;
}

bool
archive_skip_unreadable(Archive *archive)
{
	const ArchivedFile *file = next_backup(archive, NULL, 1);

	while (file != NULL && file->last_index <= archive->reached_index)
		file = next_backup(archive, file, 1);
	if (file == NULL || *archive->message == '\0')
		return false;
	archive->warn(archive->message);
	return open_usable_backup(archive, file, 1) == RUSD_OK;
}

/* ---- one history ---- */

bool
archive_find_end(Storage *storage, const char *directory, const ArchivedFiles *listed,
				 LogPosition *end)
{
	LogPosition known = {0};

	/* A part may end after a file that follows it, and the last one may be an unfinished upload. */
	for (uint32_t i = listed->count, failures = 0; i > 0 && failures < END_FILES_MAX; i--)
	{
		const ArchivedFile *file = &listed->files[i - 1];
		uint64_t term;

		if (file->last_index <= known.index)
			continue;
		term = archive_peek_term_in(storage, directory, file);
		if (term != 0)
			known = (LogPosition){term, file->last_index};
		failures += term == 0;
	}
	*end = (LogPosition){known.term, listed->last_index};
	return known.index == end->index ||
		   storage_fail(storage, "the file with entry %" PRIu64 " is corrupt or unreadable",
						end->index);
}

static bool
is_flat(const Catalog *catalog)
{
	return !catalog->has_own_token || (catalog->has_files && !storage_is_remote(catalog->storage));
}

static Status
use_given_backup(Archive *archive)
{
	Status status = read_position(archive, archive->file);
	uint64_t cluster_id = is_flat(archive->catalog) ? 0 : archive_read_end(archive);

	if (status == RUSD_OK && cluster_id != 0 && cluster_id != archive->cluster_id)
		return RUSD_END;
	if (status == RUSD_OK && archive->target.wall_ms != 0)
		status = archive_find_time(archive, archive->index);
	if (status == RUSD_OK && archive->index > archive->stop_index)
		return archive_fail(archive, RUSD_INVALID, "",
							"the backup was taken after the target time: use an older one");
	return status;
}

static Status
try_history(Archive *archive)
{
	if (archive->file != NULL)
		return use_given_backup(archive);
	if (archive->listed.count == 0)
		return RUSD_END;
	/* Without a target, the replay itself reaches the highest revision. */
	if (archive_has_target(archive) && archive->purpose != PURPOSE_CHANGES)
		(void) archive_read_end(archive);
	return choose_backup(archive);
}

/* In a bucket, a target may mean the other cluster's state, so only a choice settles a refusal. */
static Status
check_refusal(Archive *archive)
{
	const char *refusal = archive->listed.refusal;

	if (*refusal != '\0' && *archive->history != '\0' && archive->purpose >= PURPOSE_MANUAL)
		return archive_fail(
			archive, RUSD_INVALID, "",
			"another cluster ran at the same time, and may have later writes: to restore this "
			"directory without them, remove its file %s, or run `%s`; to keep that cluster "
			"instead, run the keep-this-command in its server log",
			refusal, CHOOSE(archive->history));
	if (*refusal != '\0')
		archive_doubt(archive,
					  "a restored, forced or copied cluster could not archive here, and may have "
					  "later writes; if it was only a test, remove the file ",
					  refusal);
	return RUSD_OK;
}

/* ---- all histories ---- */

static void
note_replaced(Archive *archive, const CatalogHistory *history, uint64_t last_index)
{
	lineage_add(&archive->lineage,
				(Replaced){history->sequence, history->id, .up_to.index = last_index});
}

static Status
open_flat(Archive *archive)
{
	Status status = archive_enter(archive, "");
	CatalogHistory named;

	if (catalog_parse_path(archive->catalog->storage->path, &named))
		note_replaced(archive, &named, archive->listed.last_index);
	if (status == RUSD_OK && archive->catalog->has_own_token)
		archive_doubt(archive, "the directory also has histories in subdirectories", "");
	if (status == RUSD_OK)
		status = check_refusal(archive);
	if (status == RUSD_OK)
		status = try_history(archive);
	if (status == RUSD_OK && archive->file == NULL && archive_has_fork(archive))
		archive_doubt(archive, "the archive holds two histories: name a backup of the right one",
					  "");
	return status;
}

/* A choice moves a history to the token in its name. */
static CatalogHistory
advised_name(const Archive *archive, const CatalogHistory *history)
{
	return catalog_name_history(history->sequence,
								archive->purpose == PURPOSE_UNATTENDED ? archive->catalog->token
																	   : history->token,
								history->id);
}

void
archive_advise_choices(Archive *archive, const char *lead)
{
	Catalog *catalog = archive->catalog;
	char *end = archive->message + strlen(archive->message);
	bool has_current = false;

	for (uint32_t i = 0; i < catalog->history_count; i++)
		has_current |= catalog->histories[i].is_current &&
					   lineage_stand_in(catalog, &catalog->histories[i]) != NULL;
	for (uint32_t i = catalog->history_count; i > 0; i--)
	{
		CatalogHistory *history = &catalog->histories[i - 1], *source;
		Archive reader = {.catalog = catalog};
		const char *command = CHOOSE(advised_name(archive, history).name);
		size_t size = strlen(lead) + strlen(command) + CHOICE_BYTES;
		char time[INSTANT_TEXT_SIZE];

		if (history->token != catalog->token || (has_current && !history->is_current) ||
			(source = lineage_stand_in(catalog, history)) == NULL)
			continue;
		if (strlen(archive->message) + size >= sizeof(archive->message))
			break;
		if (archive_enter(&reader, source->name) == RUSD_OK)
			(void) archive_read_end(&reader);
		archive_close(&reader);
		end += snprintf(end, size, "%s `%s` (revision %" PRId64 ", %s)", lead, command,
						reader.highest_revision,
						instant_format(time, source->stored_ns / NS_PER_S * 1000));
		lead = " or";
	}
}

static Status
advise_choice(Archive *archive, Status status)
{
	archive_advise_choices(archive, ": " GIVE_UP_OTHERS);
	return status;
}

/* [restore-19]  Moves *current to the directory of this cluster that reaches furthest. */
static Status
check_other_tokens(Archive *archive, CatalogHistory **current)
{
	Catalog *catalog = archive->catalog;
	const CatalogHistory *own = *current;
	TokenVerdict verdict = tokens_judge(catalog, *current);
	CatalogHistory *successor = verdict.successor;

	*current = verdict.furthest;
	archive->question = successor != NULL ? ASKS_SUCCESSOR : ASKS_NOTHING;
	if (successor != NULL && lineage_stand_in(catalog, successor) == NULL)
		return advise_choice(
			archive,
			archive_fail(archive, RUSD_INVALID, "",
						 "its successor with another --initial-cluster-token has no backup"));
	if (successor != NULL)
		return archive_fail(
			archive, RUSD_INVALID, "",
			"%s, with another --initial-cluster-token, has replaced this token's history: use that "
			"token, or run `%s` to move it to this one, or `%s` to give up its writes",
			successor->name,
			CHOOSE(catalog_name_history(successor->sequence, catalog->token, successor->id).name),
			CHOOSE(own->name));
	if (verdict.descendant != NULL)
		WARN(NOT_LATEST "%s, with another --initial-cluster-token, descends from this history",
			 verdict.descendant->name);
	return RUSD_OK;
}

/* [restore-9]  Of several, a given backup selects its own, and a listing of changes the last active. */
static Status
find_current_history(Archive *archive, CatalogHistory **current)
{
	Catalog *catalog = archive->catalog;
	uint32_t count = lineage_mark_current(catalog);
	CatalogHistory *given =
		archive->file == NULL
			? NULL
			: catalog_find(catalog, backup_meta_number(archive->file, SCHEMA_META_HISTORY, 0));
	CatalogHistory *furthest;
	Status status = RUSD_OK;

	*current = NULL;
	for (uint32_t i = 0; i < catalog->history_count; i++)
		if (catalog->histories[i].is_current &&
			(*current == NULL || catalog->histories[i].stored_ns >= (*current)->stored_ns))
			*current = &catalog->histories[i];
	if (count > 1 && (furthest = lineage_only_history(catalog)) != NULL)
	{
		*current = furthest;
		count = 1;
	}
	/* A new token's directory begins empty. */
	for (CatalogHistory *own = catalog->histories, *source;
		 count == 0 && own < catalog->histories + catalog->history_count; own++)
		if (own->token == catalog->token && (source = lineage_stand_in(catalog, own)) != NULL &&
			source->id == own->id && lineage_replacer(catalog, own, BY_OWN_TOKEN) == NULL)
			*current = own;
	archive->question = count > 1 && given == NULL ? ASKS_HISTORY : ASKS_NOTHING;
	if (count > 1 && given != NULL)
		*current = given;
	else if (count > 1)
		status = advise_choice(
			archive, archive_fail(archive, RUSD_INVALID, "", "several histories are current"));
	else if (*current != NULL)
		status = check_other_tokens(archive, current);
	if (status != RUSD_OK && archive->purpose == PURPOSE_CHANGES)
	{
		archive->warn(archive->message);
		return RUSD_OK;
	}
	if (status != RUSD_OK)
		archive_show_histories(archive);
	return status;
}

/* A child that was lost before its first backup has still given up the writes after its target. */
static void
adopt_pending_target(Archive *archive, CatalogHistory *history)
{
	if (archive_has_target(archive) || archive->file != NULL || archive->purpose == PURPOSE_CHANGES)
		return;
	archive->target.revision = lineage_pending_target(archive->catalog, history);
	if (archive_has_target(archive))
		WARN("stopping at revision %" PRId64
			 " like an earlier restore, which has left no backup: for the later writes, run `%s`",
			 archive->target.revision, CHOOSE(history->name));
}

/* Returns RUSD_END if an earlier directory may stand in for a chosen one that has no backup. */
static Status
pass_chosen_directory(Archive *archive, bool was_chosen_again)
{
	if (archive->listed.wal_end == 0 || archive_has_target(archive))
		return RUSD_END;
	(void) archive_fail(archive, RUSD_OK, "",
						NOT_LATEST "this directory has WAL parts but no backup");
	if (!was_chosen_again && archive->purpose >= PURPOSE_MANUAL)
		return advise_choice(archive, RUSD_DAMAGED);
	archive->warn(archive->message);
	return RUSD_END;
}

/* No choice of such a directory would help, and choose_backup() says so. */
static bool
lacks_backup(const Archive *archive)
{
	return archive->listed.count > 0 && next_backup(archive, NULL, 1) == NULL &&
		   !archive->listed.is_chosen && !archive_has_target(archive) && archive->file == NULL;
}

/* Walks up the ancestors, and sets *source to the last. */
static Status
open_history_or_ancestor(Archive *archive, CatalogHistory *history, CatalogHistory **source)
{
	Catalog *catalog = archive->catalog;
	const ArchivedFiles *listed = &archive->listed;
	bool was_chosen = false;
	Status status = RUSD_END;

	while (history != NULL && status == RUSD_END)
	{
		CatalogHistory *parent = lineage_parent(catalog, catalog_measure(catalog, history));
		CatalogHistory *twin;

		status = archive_enter(archive, history->name);
		/* A choice has settled a refusal, and check_revision() finds its abandoned entries. */
		if (status == RUSD_OK && !was_chosen && !lacks_backup(archive))
			status = check_refusal(archive);
		if (status != RUSD_OK)
			return status;
		status = RUSD_END;
		if (listed->is_chosen && archived_newest_backup(listed) == NULL)
			status = pass_chosen_directory(archive, was_chosen);
		else if (listed->count > 0)
		{
			status = try_history(archive);
			archive->is_older_history |= status == RUSD_END;
			was_chosen = false;
			/* Only a target gives up writes. */
			if (status == RUSD_END && !archive_has_target(archive))
				archive->lineage.count = 0;
		}
		if (archive_has_target(archive) || listed->count == 0)
			note_replaced(archive, history, listed->last_index);
		else if (status == RUSD_OK)
			note_replaced(archive, history, Max(archive->index, listed->wal_end));
		was_chosen |= listed->is_chosen;
		*source = history;
		/* The walk must only go back, or it might never end. */
		if (status == RUSD_END && parent != NULL && parent->id != history->id &&
			(twin = tokens_judge(catalog, parent).furthest) < history)
			parent = twin;
		/* A given backup may belong to any history. */
		history = parent == NULL && archive->file != NULL && history > catalog->histories
					  ? history - 1
					  : parent;
	}
	return status;
}

/* What selects one of two histories that have reached the target revision. */
static const char *
advise_history(char buffer[ADVICE_BYTES], const Archive *archive, const CatalogHistory *history,
			   bool by_choice)
{
	CatalogHistory named = advised_name(archive, history);

	if (!by_choice && archive->command == NULL)
		(void) snprintf(buffer, ADVICE_BYTES, "%s", named.name);
	else
		(void) snprintf(buffer, ADVICE_BYTES, "`%.*s`", ADVICE_BYTES - 3,
						by_choice ? CHOOSE(named.name)
								  : archive_advise_command(ADVICE_BUFFER, archive, named.name,
														   archive->target.revision));
	return buffer;
}

/* [restore-18]  A choice names the history, until that has archived again. */
static Status
check_revision(Archive *archive, const CatalogHistory *current, CatalogHistory *source)
{
	Catalog *catalog = archive->catalog;
	bool by_choice = archive->purpose == PURPOSE_UNATTENDED || catalog->token == COMMAND_TOKEN;
	const CatalogHistory *rival;
	bool is_either;

	if ((current->is_chosen && !current->has_files && current->id == source->id) ||
		(rival = revision_find_rival(catalog, current, source, archive->target.revision)) == NULL)
		return RUSD_OK;
	archive->question = ASKS_TARGET;
	archive_show_histories(archive);
	is_either = revision_has_backup(catalog, rival, archive->target.revision);
	return archive_fail(archive, RUSD_INVALID, "",
						"revision %" PRId64
						" is ambiguous, because another history has reached it too%s: %s %s%s%s",
						archive->target.revision,
						is_either ? "" : ", but that one has no backup that is old enough",
						by_choice ? GIVE_UP_OTHERS : "add a directory to the archive's path:",
						advise_history(ADVICE_BUFFER, archive, source, by_choice),
						is_either ? " or " : "",
						is_either ? advise_history(ADVICE_BUFFER, archive, rival, by_choice) : "");
}

static Status
open_current_history(Archive *archive)
{
	Catalog *catalog = archive->catalog;
	bool names_revision = archive->target.revision != 0 && archive->file == NULL &&
						  archive->purpose != PURPOSE_CHANGES;
	CatalogHistory *current, *source = NULL;
	Status status;

	archive_set_location(archive, "");
	status = find_current_history(archive, &current);
	if (status == RUSD_OK && current != NULL)
		adopt_pending_target(archive, current);
	for (uint32_t i = 0; i < catalog->history_count && status == RUSD_OK && current != NULL; i++)
	{
		CatalogHistory *other = &catalog->histories[i];

		if (archive->purpose == PURPOSE_CHANGES || !lineage_follows(catalog, current, other))
			continue;
		/* There is no record to inherit. */
		if (!current->has_record)
			note_replaced(archive, other, catalog_measure(catalog, other)->end.index);
		/* Clients may have seen the revisions of a rival [restore-8]. */
		if (current->is_chosen && archive->purpose >= PURPOSE_MANUAL &&
			archive_enter(archive, other->name) == RUSD_OK)
			(void) archive_read_end(archive);
	}
	if (status == RUSD_OK && !catalog->is_incomplete)
		status = open_history_or_ancestor(archive, current, &source);
	/* A choice may have given up the history of the given backup. */
	if (status == RUSD_END && archive->file != NULL)
		status = open_history_or_ancestor(
			archive,
			catalog_find(catalog, backup_meta_number(archive->file, SCHEMA_META_HISTORY, 0)),
			&source);
	if (status == RUSD_OK && names_revision && source != NULL)
		status = check_revision(archive, current, source);
	for (uint32_t i = 0; i < catalog->history_count; i++)
		if (catalog->histories[i].is_twin && &catalog->histories[i] != source)
			note_replaced(archive, &catalog->histories[i], catalog->histories[i].end.index);
	if (status == RUSD_OK && current != NULL && !current->has_backup && !archive->is_older_history)
		WARN(NOT_LATEST "it stands in for %s, which has no backup yet", current->name);
	if (catalog->is_incomplete)
		return archive_fail(archive, RUSD_IO, "", "directory is unreadable: %s",
							catalog->storage->message);
	return status;
}

static Status
report_no_backup(Archive *archive)
{
	if (archive->file != NULL)
		return archive_fail(archive, RUSD_NOT_FOUND, "",
							"no history belongs to the backup's cluster %" PRIx64,
							archive->cluster_id);
	if (archive->highest_revision != 0)
		return archive_fail(archive, RUSD_NOT_FOUND, "",
							"there is no backup that is old enough, or no WAL from it to the "
							"target: the archive ends near revision %" PRId64
							", which a restore without a target reaches",
							archive->highest_revision);
	return archive_fail(archive, RUSD_NOT_FOUND, "", "there is no backup %s",
						archive_has_target(archive) ? "that is old enough" : "of this cluster");
}

static void
warn_of_later_histories(Archive *archive)
{
	CatalogHistory source;

	if (archive->is_older_history)
		WARN("the %s lies in this older history: later histories are left out",
			 archive->file != NULL ? "backup" : "target");
	else if (catalog_parse_history(archive->history, &source) &&
			 catalog_restores(archive->catalog, catalog_find(archive->catalog, source.id)->sequence,
							  "")
				 .has_later_start)
		WARN(NOT_LATEST "an earlier restore has left no backup");
	else if (*archive->catalog->wrapped != '\0' && !is_flat(archive->catalog))
		WARN(NOT_LATEST "other entries of the archive look encrypted");
}

Status
archive_open(Archive *archive)
{
	Status status = is_flat(archive->catalog) ? open_flat(archive) : open_current_history(archive);

	if (status == RUSD_END)
		status = report_no_backup(archive);
	if (status == RUSD_NOT_FOUND && !archive_has_target(archive) && archive->file == NULL)
		return advise_choice(archive, status);
	if (status != RUSD_OK)
		return status;
	warn_of_later_histories(archive);
	if (archive->file == NULL)
		archive->file = &archive->backup.bolt;
	if (archive->purpose == PURPOSE_CHANGES)
		archive->target = (RestoreTarget){.revision = 0};
	if (!archive_has_target(archive) &&
		Max(archive->index, archive->listed.wal_end) < archive->listed.last_index)
		archive_doubt(
			archive, "the archive has a later backup than its WAL reaches: ",
			archived_stored_name(&archive->listed.last_file, (char[STORED_NAME_BYTES]){0}));
	return RUSD_OK;
}

void
archive_show_histories(const Archive *archive)
{
	Summary summary = {.catalog = archive->catalog};
	char row[SUMMARY_ROW_BYTES];

	while (archive->show != NULL && summary_next(&summary))
		archive->show(summary_format(&summary, "; ", row, sizeof(row)));
	summary_close(&summary);
}

Lineage
archive_lineage(const Archive *archive)
{
	Lineage lineage = archive->lineage;

	for (uint32_t i = 0; i < lineage.count && archive_has_target(archive); i++)
		lineage.entries[i].revision = archive->revision;
	return lineage;
}

Status
archive_open_history(Archive *archive, uint64_t history_id)
{
	Catalog *catalog = archive->catalog;
	const CatalogHistory *own = catalog_find(catalog, history_id);
	Status status = RUSD_OK;

	if (is_flat(catalog))
		return archive_enter(archive, "");
	for (uint32_t i = catalog->history_count; i > 0 && status == RUSD_OK; i--)
	{
		const CatalogHistory *history = &catalog->histories[i - 1];

		if (archive->listed.count == 0 && (own == NULL || history->id == history_id))
			status = archive_enter(archive, history->name);
		archive->is_older_history |= own != NULL && lineage_follows(catalog, history, own);
	}
	return status;
}
