/*
 * chain.c
 *	  Finds out whether the archived files are this member's history, and how far they restore.
 *
 * A copy or rollback of a data directory keeps all IDs, so the entries themselves are compared.  By
 * Raft's log matching property, an index and its tagged term identify everything up to that entry.
 * A part's header has both, and a checksum of its content, so only headers are compared.
 *
 * src/backend/backup/archiver/chain.c
 */
#include "rusd.h"

#include "backup/catalog/archive.h"
#include "base/port/clock.h"
#include "destination_int.h"
#include "etcdformat/bolt/format.h"

/* Each listing is followed by a look at this many of the newest parts. */
#define NEWEST_PARTS 8
#define HEADS_MAX (2 * BATCH_PARTS_MAX + NEWEST_PARTS + 2)

/* The first bytes of several files, as the storage has returned them. */
typedef struct Heads
{
	char names[HEADS_MAX * PART_NAME_BYTES];
	uint8_t bytes[HEADS_MAX * sizeof(PartHeader)];
	size_t length;
} Heads;

/* ---- headers ---- */

static bool
heads_wants(const Heads *heads, const ArchivedFile *file)
{
	char name[PART_NAME_BYTES];

	return strstr(heads->names, archived_name(file, name)) != NULL;
}

static void
heads_want(Heads *heads, ArchivedFile file)
{
	size_t used = strlen(heads->names);
	char name[PART_NAME_BYTES];

	if (file.last_index == 0 || heads_wants(heads, &file))
		return;
	Check(used + PART_NAME_BYTES <= sizeof(heads->names));
	(void) snprintf(heads->names + used, sizeof(heads->names) - used, "%s\n",
					archived_name(&file, name));
}

static void
heads_want_parts(Heads *heads, const PartHeader *parts, uint32_t count)
{
	for (uint32_t i = 0; i < count; i++)
		heads_want(heads, (ArchivedFile){parts[i].first_index, .last_index = parts[i].last_index});
}

static bool
heads_append(void *arg, const uint8_t *data, size_t length)
{
	Heads *heads = arg;

	errno = EOVERFLOW;
	if (length > sizeof(heads->bytes) - heads->length)
		return false;
	memcpy(heads->bytes + heads->length, data, length);
	heads->length += length;
	return true;
}

static bool
heads_read(Heads *heads, Storage *storage, const char *directory)
{
	return storage_get_heads(storage, directory, heads->names, sizeof(PartHeader), heads_append,
							 heads);
}

/* Files come in any order, and a truncated one shifts the rest. */
static bool
heads_find(const Heads *heads, const ArchivedFile *part, PartHeader *header)
{
	for (size_t at = 0; at + sizeof(*header) <= heads->length; at++)
	{
		memcpy(header, heads->bytes + at, sizeof(*header));
		if (header->first_index == part->first_index && header->last_index == part->last_index &&
			part_validate_header(header, sizeof(*header) + header->records_bytes) == NULL)
			return true;
	}
	*header = (PartHeader){.magic = 0};
	return false;
}

static bool
heads_have_backup(const Heads *heads)
{
	return memmem(heads->bytes, heads->length, &(uint32_t){BOLT_MAGIC}, sizeof(uint32_t)) != NULL;
}

bool
chain_read_header(Storage *storage, const char *directory, const ArchivedFile *part,
				  PartHeader *header)
{
	Heads heads = {.length = 0};
	bool good;

	heads_want(&heads, *part);
	good = heads_read(&heads, storage, directory);
	(void) heads_find(&heads, part, header);
	return good && heads.length > 0;
}

/* ---- whose entries ---- */

/* Can no Raft log have both entries?  Its terms never decrease, and an election has one tag. */
static bool
entries_conflict(LogPoint a, LogPoint b)
{
	if (a.term == 0 || b.term == 0 || a.term == b.term)
		return false;
	return a.index == b.index || (a.index < b.index) != (a.term < b.term) ||
		   (term_is_tagged(a.term) && term_is_tagged(b.term) &&
			term_untagged(a.term) == term_untagged(b.term));
}

/* Returns the last staged entry up to `index`, or the term 0.  A Raft snapshot leaves a gap there. */
static LogPoint
chain_staged_entry(const Destination *place, uint64_t index)
{
	Storage staging = place->settings->staging;
	Archive reader = {.catalog = &(Catalog){.storage = &staging}};
	LogPoint entry = {.index = 0};

	if (archive_list(&reader) == RUSD_OK)
		for (uint32_t i = 0; i < reader.listed.count; i++)
			if (!reader.listed.files[i].is_backup && reader.listed.files[i].first_index <= index)
				entry.index = Min(index, reader.listed.files[i].last_index);
	if (entry.index != 0)
		entry.term = archive_read_term(&reader, entry.index, &(bool){false});
	archive_close(&reader);
	return entry;
}

/* After a rollback, all entries since then are still staged, because nothing has been copied. */
static bool
chain_contradicts(const Destination *place, LogPoint archived)
{
	LogPoint staged = {.term = 0};
	MemberPosition own;

	place->settings->read_position(&own);
	if (archived.index > place->sent_index)
		staged = chain_staged_entry(place, archived.index);
	return entries_conflict(archived, own.applied) || entries_conflict(archived, staged);
}

bool
chain_has_forked(const Destination *place)
{
	return chain_contradicts(place, place->view->chain.end);
}

/*
 * Discarded parts cannot be compared with the archive's end, but the next staged entry can.  If a
 * member of this cluster was refused before, it may have been this one, so only a match will do.
 */
static bool
chain_has_lost_track(const Destination *place, const ArchivedFiles *listed)
{
	LogPoint end = place->view->chain.end, next;
	const char *refused_id = strchr(listed->refusal, '-');
	MemberPosition own;

	if (place->view->chain.is_own || end.index == 0 || end.index > place->sent_index)
		return false;
	next = chain_staged_entry(place, place->sent_index + 1);
	place->settings->read_position(&own);
	return entries_conflict(end, next) ||
		   (place->has_skipped && end.term != next.term && end.term != own.applied.term &&
			refused_id != NULL &&
			strtoull(refused_id + 1, NULL, 16) == place->settings->cluster_id);
}

/* A leader has every committed entry, and no term is later than its own, unless it is deposed. */
static bool
chain_is_beyond_leader(const Chain *chain, const MemberPosition *own, uint64_t last_index)
{
	return (own->is_leader && last_index > own->last_index) ||
		   (own->has_leader && term_untagged(chain->end.term) > own->election_term);
}

bool
chain_is_awaited(const Destination *place)
{
	const Chain *chain = &place->view->chain;
	MemberPosition own;

	place->settings->read_position(&own);
	return own.applied.index < chain->awaited_index &&
		   !chain_is_beyond_leader(chain, &own, chain->awaited_index);
}

/* [archive-6]  An archive that is ahead either awaits this member, or has a future that it left. */
static SendResult
chain_compare_end(Destination *place, uint64_t last_index)
{
	Chain *chain = &place->view->chain;
	uint64_t now_ns = clock_os.monotonic_ns(&clock_os);
	MemberPosition own;

	place->settings->read_position(&own);
	if (chain_is_beyond_leader(chain, &own, last_index))
	{
		chain->is_own = false;
		chain->ahead_ns = chain->ahead_ns != 0 ? chain->ahead_ns : now_ns;
		place->view->pause_ns = place->settings->deposed_ns / 4;
		return now_ns - chain->ahead_ns >= place->settings->deposed_ns
				   ? owner_refuse(place, OTHER_HISTORY)
				   : SEND_UNDECIDED;
	}
	chain->ahead_ns = 0;
	if (chain->is_own)
		return SEND_DONE;
	/* The goal stays fixed, so that a member that always lags a little still reaches it. */
	chain->awaited_index = chain->awaited_index != 0 ? chain->awaited_index : last_index;
	if (own.applied.index < Min(chain->awaited_index, last_index))
		return SEND_UNDECIDED;
	chain->awaited_index = 0;
	chain->is_own = true;
	return SEND_DONE;
}

/* Compares the headers that were read, and drops the parts without one from the listing. */
static SendResult
chain_compare_parts(Destination *place, const Heads *heads, ArchivedFiles *listed, uint64_t base)
{
	Chain *chain = &place->view->chain;
	uint32_t kept = 0;

	chain->end = (LogPoint){.index = 0};
	chain->unreadable = (ArchivedFile){.last_index = 0};
	for (uint32_t i = 0; i < listed->count; i++)
	{
		ArchivedFile file = listed->files[i];
		PartHeader header;

		listed->files[kept++] = file;
		/* A listing without details has no times. */
		if (file.is_backup ||
			(!heads_wants(heads, &file) && (file.stored_ns == 0 || file.bytes > sizeof(header))))
			continue;
		if (!heads_find(heads, &file, &header) ||
			(file.bytes != 0 && part_validate_header(&header, file.bytes) != NULL))
		{
			if (file.last_index > base && chain->unreadable.last_index == 0)
				chain->unreadable = file;
			kept--;
		}
		else if (header.cluster_id != place->settings->cluster_id)
			return owner_refuse(place, OTHER_CLUSTER);
		else if (chain_contradicts(place, (LogPoint){header.first_index, header.first_term}) ||
				 chain_contradicts(place, (LogPoint){header.last_index, header.last_term}))
			return owner_refuse(place, OTHER_HISTORY);
		else if (header.last_index > chain->end.index)
			chain->end = (LogPoint){header.last_index, header.last_term};
	}
	listed->count = kept;
	return SEND_DONE;
}

/* ---- how far they restore ---- */

/* `base` is the newest backup if it is usable, and else empty. */
static void
chain_measure(Chain *chain, const ArchivedFiles *listed, ArchivedFile base, uint64_t sent_index)
{
	const ArchivedFile *bad = &chain->scrub.next;
	uint64_t bytes = 0;

	if (base.last_index != chain->base.last_index)
		chain->replay_bytes = 0;
	chain->base = base;
	chain->replay_parts = 0;
	for (uint32_t i = 0; i < listed->count; i++)
	{
		chain->replay_parts += listed->files[i].last_index > base.last_index;
		bytes += listed->files[i].last_index > base.last_index ? listed->files[i].bytes : 0;
	}
	chain->replay_bytes = Max(chain->replay_bytes, bytes);
	chain->reach = base.last_index == 0 ? 0 : archived_reach(listed, base.last_index);
	if (chain->scrub.is_stuck && bad->last_index > base.last_index)
	{
		chain->reach = Min(chain->reach, Max(base.last_index, bad->first_index - 1));
		if (!chain->has_gap)
			log_error("an archived WAL part is corrupt or unreadable: a restore would stop there",
					  LOG_TEXT("file", archived_name(bad, (char[PART_NAME_BYTES]){0})));
	}
	chain->has_gap = chain->reach < Max(sent_index, 1);
}

/* The staged parts may have a gap where the archive ends, so their beginning is compared too. */
static void
chain_want_staged(const Destination *place, const ArchivedFiles *listed, Heads *heads)
{
	for (uint32_t i = 0, parts = 0; i < listed->count && !place->view->chain.is_own; i++)
		if (!listed->files[i].is_backup && listed->files[i].last_index > place->sent_index &&
			parts++ < NEWEST_PARTS)
			heads_want(heads, listed->files[i]);
}

/* The last part is read again each time, so that an idle member notices its loss. */
static void
chain_forget_recent(Chain *chain)
{
	if (chain->recent_count > 1)
		chain->recent[0] = chain->recent[chain->recent_count - 1];
	chain->recent_count = Min(chain->recent_count, 1);
}

SendResult
chain_examine(Destination *place, ArchivedFiles *listed)
{
	Chain *chain = &place->view->chain;
	const ArchivedFile *newest = archived_newest_backup(listed);
	ArchivedFile base = newest != NULL ? *newest : (ArchivedFile){.last_index = 0};
	Heads heads = {.length = 0};
	uint64_t last_part = 0;
	SendResult result;
	bool is_read;

	heads_want(&heads, base);
	heads_want(&heads, chain->unreadable);
	heads_want_parts(&heads, chain->recent, chain->recent_count);
	for (uint32_t i = listed->count, parts = 0; i > 0; i--)
	{
		const ArchivedFile *file = &listed->files[i - 1];

		if (!file->is_backup && (parts++ < NEWEST_PARTS))
			heads_want(&heads, *file);
		last_part = Max(last_part, file->is_backup ? 0 : file->last_index);
	}
	chain_want_staged(place, listed, &heads);
	is_read = listed->count == 0 || heads_read(&heads, &place->storage, place->view->history.name);
	/* Files that are listed but stay unreadable, as with another password, count as missing. */
	if ((!heads_have_backup(&heads) || scrub_parts(place, listed, base.last_index) ||
		 chain->has_gap) &&
		is_read)
		chain->read_failures = 0;
	else if (++chain->read_failures < UNREADABLE_AFTER_FAILURES)
		return destination_result(place, false);
	else if (chain->read_failures == UNREADABLE_AFTER_FAILURES)
		log_error("archived files are unreadable: check the password and permissions",
				  LOG_TEXT("error", place->storage.message));
	/* A backup has no tagged term.  If no part covers it, it may stem from before a rollback. */
	if (!chain->was_listed && place->sent_index != 0 &&
		(last_part != 0 || (place->was_claimed && place->settings->kind->has_histories)) &&
		base.last_index > Max(last_part, place->sent_index))
		chain->unproven = base;
	chain->was_listed = true;
	result = chain_compare_parts(place, &heads, listed, base.last_index);
	/* rclone omits a file whose HEAD request has failed, so that is no proof of corruption. */
	chain->unread_ends =
		chain->end.index < last_part && !chain->is_own && is_read ? chain->unread_ends + 1 : 0;
	if (result == SEND_DONE && place->settings->kind->has_histories && 0 < chain->unread_ends &&
		chain->unread_ends <= UNREADABLE_AFTER_FAILURES)
		return SEND_UNDECIDED;
	/* After a refusal, only a comparison shows which side this member is on. */
	if (result == SEND_DONE && place->settings->kind->has_histories && *listed->refusal != '\0' &&
		!chain->is_own && chain->end.index < last_part)
		result = owner_refuse(place, OTHER_HISTORY);
	if (result == SEND_DONE && chain_has_lost_track(place, listed))
		result = owner_refuse(place, OTHER_HISTORY);
	if (result == SEND_DONE)
		result = chain_compare_end(place, Max(last_part, base.last_index));
	if (result != SEND_DONE)
		return result;
	chain->last_index = Max(chain->last_index, Max(last_part, base.last_index));
	chain->has_backup = base.last_index != 0;
	chain->is_locked = !is_read && !heads_have_backup(&heads);
	if (!heads_have_backup(&heads) || (base.last_index == chain->unproven.last_index &&
									   base.stored_ns == chain->unproven.stored_ns))
		base = (ArchivedFile){.last_index = 0};
	chain_measure(chain, listed, base, place->sent_index);
	chain_forget_recent(chain);
	return SEND_DONE;
}

static uint32_t
heads_count_prefix(const Heads *heads, const PartHeader *parts, uint32_t count)
{
	uint32_t found = 0;

	while (found < count &&
		   memmem(heads->bytes, heads->length, &parts[found], sizeof(*parts)) != NULL)
		found++;
	return found;
}

uint32_t
chain_read_back(Destination *place, const PartHeader *parts, uint32_t count)
{
	ArchiveView *view = place->view;
	Chain *chain = &view->chain;
	Heads heads = {.length = 0};

	heads_want(&heads, chain->base);
	heads_want_parts(&heads, chain->recent, chain->recent_count);
	heads_want_parts(&heads, parts, count);
	/* What is missing because of a failure leads to a listing, which reports that. */
	(void) heads_read(&heads, &place->storage, view->history.name);
	if (heads_have_backup(&heads) &&
		heads_count_prefix(&heads, chain->recent, chain->recent_count) == chain->recent_count)
		chain_forget_recent(chain);
	else
		view->doubts++;
	return heads_count_prefix(&heads, parts, count);
}

void
chain_extend(Chain *chain, const PartHeader *part, bool is_read_back)
{
	if (chain->recent_count == BATCH_PARTS_MAX || (is_read_back && chain->recent_count == 1))
		chain->recent_count--;
	chain->recent[chain->recent_count++] = *part;
	chain->last_index = Max(chain->last_index, part->last_index);
	chain->replay_bytes += part->last_index > chain->base.last_index ? part->records_bytes : 0;
	if (chain->reach == 0 || part->first_index > chain->reach + 1)
		return;
	if (part->last_index > chain->reach)
	{
		chain->reach = part->last_index;
		chain->replay_parts++;
	}
	if (part->last_ms != 0 && part->last_index > chain->base.last_index)
		chain->point = (RecoveryPoint){part->last_index, part->last_revision, part->last_ms};
}
