/*
 * history.c
 *	  Sequences of committed entries, each with the model that executes it.
 *
 * Under the faults that Raft tolerates there is one history.  A forced new cluster and a restore
 * begin another one on purpose.  A member that forgets what it has promised (a lost or rolled-back
 * volume, or corruption that looks like a torn write) can cause a fork too, but only after the
 * last entry that it still knows to be committed.  Any other fork is a violation.
 *
 * Entries are identified by a hash chain, so the checks do not depend on the terms and history ids
 * that they test.
 *
 * test/sim/history.c
 */
#include "rusd.h"

#include "base/ipc/repairs.h"
#include "sim.h"

#define REQUEST_PLACES 16384

/* ---- requests ---- */

static uint32_t
request_place(const LogCheck *check, const RequestId *id)
{
	uint64_t mixed = (id->sequence * 0x9e3779b97f4a7c15 ^ id->incarnation) + id->slot * 7919 +
					 id->generation * 104729 + id->member_id;

	return (uint32_t) ((mixed ^ mixed >> 31) & check->request_mask);
}

static bool
same_request(const RequestId *a, const RequestId *b)
{
	return a->member_id == b->member_id && a->incarnation == b->incarnation &&
		   a->sequence == b->sequence && a->slot == b->slot && a->generation == b->generation;
}

uint64_t
history_find(const History *history, const RequestId *id)
{
	const LogCheck *check = &history->check;
	uint32_t place = request_place(check, id);

	for (; check->requests[place] != 0; place = (place + 1) & check->request_mask)
	{
		if (same_request(&check->entries[check->requests[place] - 1].id, id))
			return check->requests[place];
	}
	return 0;
}

/* Where it is in the table of refused requests, or where it would be. */
static RequestId *
refused_place(const LogCheck *check, const RequestId *id)
{
	uint32_t place = request_place(check, id);

	while (check->refused[place].member_id != 0 && !same_request(&check->refused[place], id))
		place = (place + 1) & check->request_mask;
	return &check->refused[place];
}

void
history_refuse(History *history, const RequestId *id)
{
	*refused_place(&history->check, id) = *id;
}

static void
note_request(History *history, const Member *member, uint64_t index)
{
	World *world = history->world;
	LogCheck *check = &history->check;
	const RequestId *id = &check->entries[index - 1].id;
	uint32_t place = request_place(check, id);

	if (id->member_id == 0)
		return;
	for (; check->requests[place] != 0; place = (place + 1) & check->request_mask)
	{
		if (same_request(&check->entries[check->requests[place] - 1].id, id))
			sim_violation(world, member, "no request executed twice",
						  "request %" PRIu64 " of slot %u is entry %u and entry %" PRIu64,
						  id->sequence, id->slot, check->requests[place], index);
	}
	if (refused_place(check, id)->member_id != 0)
		sim_violation(world, member, "what was refused is not executed",
					  "request %" PRIu64 " of slot %u was refused, and is entry %" PRIu64,
					  id->sequence, id->slot, index);
	Check(check->count <= check->request_mask / 2);
	check->requests[place] = (uint32_t) index;
}

/* ---- entries ---- */

static uint64_t
chain_at(const History *history, uint64_t index)
{
	return index == 0 ? 0 : history->check.entries[index - 1].chain;
}

static uint64_t
extend_chain(uint64_t chain, uint64_t term, uint64_t hash)
{
	SimRandom mixer = {chain ^ term};

	mixer.state = sim_random(&mixer) ^ hash;
	return sim_random(&mixer);
}

static bool
has_chain(const History *history, uint64_t index, uint64_t chain)
{
	return index <= history->check.count && chain_at(history, index) == chain;
}

bool
history_agrees(const History *a, const History *b, uint64_t index)
{
	return index <= a->check.count && has_chain(b, index, chain_at(a, index));
}

static Committed *
push_entry(LogCheck *check, const Committed *entry)
{
	if (check->count == check->capacity)
	{
		check->capacity = Max(2 * check->capacity, 1024);
		check->entries = realloc(check->entries, check->capacity * sizeof(Committed));
		Check(check->entries != NULL);
	}
	check->entries[check->count] = *entry;
	return &check->entries[check->count++];
}

/* ---- new histories ---- */

History *
history_create(World *world)
{
	History *history;
	LogCheck *check;

	Check(world->history_count < SIM_HISTORIES);
	if (world->histories[world->history_count] == NULL)
		world->histories[world->history_count] = calloc(1, sizeof(History));
	history = world->histories[world->history_count];
	Check(history != NULL);
	history->world = world;
	history->number = world->history_count++;
	history->first_entries = world->first_entries;
	history->source = NULL;
	history->is_replaying = false;
	check = &history->check;
	free(check->requests);
	free(check->refused);
	*check = (LogCheck){.entries = check->entries,
						.capacity = check->capacity,
						.request_mask = REQUEST_PLACES - 1,
						.requests = calloc(REQUEST_PLACES, sizeof(uint32_t)),
						.refused = calloc(REQUEST_PLACES, sizeof(RequestId))};
	Check(check->requests != NULL && check->refused != NULL);
	model_reset(&history->model, world->options.is_auto ? 0 : world->first_members);
	return history;
}

void
history_destroy(History *history)
{
	if (history == NULL)
		return;
	for (uint32_t i = 0; i < SIM_KEYS; i++)
		free(history->model.keys[i].versions);
	free(history->check.entries);
	free(history->check.requests);
	free(history->check.refused);
	free(history);
}

/* Brings the model of a new history to the state that `from` had after `count` entries. */
static void
replay(History *history, const History *from, uint64_t count)
{
	uint64_t index = 1;

	if (from->source != NULL)
	{
		replay(history, from->source, from->source_index);
		model_restore(&history->model, history->world->first_members, from->skips);
		index += from->first_entries;
	}
	history->first_entries = from->first_entries;
	history->is_replaying = true;
	for (; index <= count; index++)
	{
		Committed entry = from->check.entries[index - 1];

		model_apply(history, &entry, index, entry.payload, entry.length);
	}
	history->is_replaying = false;
}

History *
history_fork(const History *parent, uint64_t count)
{
	History *history = history_create(parent->world);

	history->source = parent->source;
	history->source_index = parent->source_index;
	history->skips = parent->skips;
	replay(history, parent, count);
	for (uint64_t index = 1; index <= count; index++)
	{
		(void) push_entry(&history->check, &parent->check.entries[index - 1]);
		note_request(history, NULL, index);
	}
	return history;
}

History *
history_restore(const History *source, uint64_t source_index, uint32_t count, bool skips)
{
	History *history = history_create(source->world);
	const Model *model = &history->model;

	replay(history, source, source_index);
	model_restore(&history->model, history->world->first_members, skips);
	history->skips = skips;
	history->source = source;
	history->source_index = source_index;
	history->first_entries = count;
	/* These entries are in no WAL: only the state after the last one exists. */
	for (uint32_t i = 0; i < count; i++)
		(void) push_entry(&history->check,
						  &(Committed){.term = BOOTSTRAP_TERM,
									   .chain = extend_chain(history->number, BOOTSTRAP_TERM, i),
									   .identified_at = count,
									   .revision = model->revision,
									   .compacted = model->compacted,
									   .configuration = model->configuration_index});
	return history;
}

/* ---- members ---- */

bool
history_is_intact(const World *world)
{
	return world->safe_index == UINT64_MAX;
}

/*
 * Members that have forgotten a term can confirm the leader of an earlier one, or elect a second
 * leader in it.  Their reads then belong to a fork that shows only with the first differing commit.
 */
bool
history_excuses_read(const Member *member, uint64_t index)
{
	const LogCheck *check = &member->history->check;
	uint64_t newest = check->entries[check->count - 1].term;

	if (index < member->world->safe_index || member->control.term > sim_term_counter(newest) ||
		(member->control.last_term == newest && term_is_tagged(newest)))
		return false;
	sim_tell(member->world, member, SIM_FORK_READ, index, 0);
	exempt(EXEMPT_stale_read);
	return true;
}

/*
 * An empty member knows only its own id and the cluster id, which a bootstrap or restore derives again.
 * Any leader that has it as a member may fill it: its invitation may have outlived the inviting
 * cluster, or it may have lost all restored files.
 */
void
history_note_message(Member *member, const RaftMessage *message)
{
	History *history = member->world->members[message->from - SIM_FIRST_ID].history;

	if ((message->kind != MESSAGE_APPEND && message->kind != MESSAGE_SNAPSHOT) ||
		history == member->history || member->log.last_index != 0 ||
		shm_store_is_missing(member->shm) ||
		history->model.members[member->number] == MODEL_NO_MEMBER)
		return;
	sim_tell(member->world, member, SIM_JOINS_OTHER, history->number, 0);
	exempt(EXEMPT_empty_joins_other);
	member->history = history;
}

/* The history in which `chain` follows the member's entries before `index`; it may be a new one. */
static History *
find_or_fork(Member *member, uint64_t index, uint64_t chain)
{
	World *world = member->world;

	for (uint32_t i = 0; i < world->history_count; i++)
	{
		if (has_chain(world->histories[i], index, chain))
			return world->histories[i];
	}
	sim_tell(world, member, SIM_FORKED, index, world->history_count);
	return history_fork(member->history, index - 1);
}

/* A leader has appended a request after one sequence of entries, so it must follow no other. */
static void
check_not_merged(const Member *member, uint64_t index, const Committed *entry)
{
	World *world = member->world;

	for (uint32_t i = 0; i < world->history_count && entry->id.member_id != 0; i++)
	{
		const History *other = world->histories[i];

		if (history_find(other, &entry->id) == index &&
			other->check.entries[index - 1].term == entry->term &&
			!has_chain(other, index, entry->chain))
			sim_violation(world, member, "histories never merge",
						  "entry %" PRIu64 " of history %u is committed in history %u", index, i,
						  member->history->number);
	}
}

/* Successive leaders may each propose an id, and only the first one counts. */
static bool
changes_identity(const Member *member, const Committed *entry)
{
	EntryHistory body;

	memcpy(&body, entry->payload + sizeof(EntryHeader), sizeof(body));
	/* The entries that stand for a restore have no kind: they give an origin, but no id. */
	if (body.action != HISTORY_START || entry->identified_at == 0 ||
		member->history->check.entries[entry->identified_at - 1].kind != ENTRY_HISTORY)
		return true;
	sim_tell(member->world, member, SIM_ID_REPEATED, entry->identified_at, 0);
	return false;
}

void
history_commit(Member *member, const LogRecord *record)
{
	World *world = member->world;
	History *history = member->history;
	uint64_t index = record->index;
	Committed entry = {.term = record->term,
					   .seen_term = Max(member->control.term, sim_term_counter(record->term)),
					   .hash = record->hash,
					   .id = record->id,
					   .kind = record->kind,
					   .length = record->length,
					   .payload = record->payload};

	if (index > history->check.count + 1)
	{
		sim_violation(world, member, "commitment goes forward",
					  "entry %" PRIu64 " is committed, but only %" PRIu64 " were before", index,
					  history->check.count);
		return;
	}
	entry.chain = extend_chain(chain_at(history, index - 1), entry.term, entry.hash);
	if (index <= history->check.count && !has_chain(history, index, entry.chain))
	{
		if (index <= world->safe_index)
			sim_violation(world, member, "state machine safety",
						  "entry %" PRIu64 " is committed with term %" PRIu64
						  ", elsewhere with term %" PRIu64,
						  index, entry.term, history->check.entries[index - 1].term);
		else
			history = member->history = find_or_fork(member, index, entry.chain);
	}
	if (index <= history->check.count)
		return;
	entry.identified_at = index > 1 ? history->check.entries[index - 2].identified_at : 0;
	if (entry.kind == ENTRY_HISTORY && changes_identity(member, &entry))
		entry.identified_at = index;
	check_not_merged(member, index, &entry);
	model_apply(history, push_entry(&history->check, &entry), index, entry.payload, entry.length);
	note_request(history, member, index);
}

static bool
has_entry(const History *history, const LogBegin *begin)
{
	return history != NULL && begin->index <= history->check.count &&
		   history->check.entries[begin->index - 1].term == begin->term;
}

void
history_install(Member *member, const LogBegin *begin)
{
	World *world = member->world;
	History *to = has_entry(member->volume.fetched_history, begin) ? member->volume.fetched_history
																   : member->history;
	uint64_t shared = Min(member->log.committed_index, begin->index);

	if (!has_entry(to, begin))
		sim_violation(world, member, "state machine safety",
					  "a state of entry %" PRIu64 " of term %" PRIu64
					  " is installed, which is not committed",
					  begin->index, begin->term);
	else if (!history_agrees(member->history, to, Min(shared, world->safe_index)))
		sim_violation(world, member, "histories never merge",
					  "a Raft snapshot of history %u replaces history %u", to->number,
					  member->history->number);
	else if (!history_agrees(member->history, to, shared))
		sim_tell(world, member, SIM_FORK_REPLACED, member->history->number, to->number);
	else if (to != member->history && member->log.committed_index > begin->index)
	{
		/* A repair keeps the Raft log, whose later entries decide the history. */
		sim_tell(world, member, SIM_FORK_KEPT, member->history->number, to->number);
		return;
	}
	member->history = to;
}
