/*
 * model.c
 *	  What the database must hold: the committed entries, executed by the simplest means.
 *
 * It knows the keys of the workload only, and all their versions.  Each entry is executed when the
 * first member commits it, so entries come in the order of their indexes.
 *
 * test/sim/model.c
 */
#include "rusd.h"

#include "sim.h"

static void
tell(const History *history, SimEventKind kind, uint64_t a, uint64_t b)
{
	if (!history->is_replaying)
		sim_tell(history->world, NULL, kind, a, b);
}

static void
reset_members(Model *model, uint32_t voters)
{
	memset(model->full, 0, sizeof(model->full));
	model->key = (ModelKey){0};
	for (uint32_t i = 0; i < lengthof(model->members); i++)
		model->members[i] = i < voters ? MODEL_VOTER : MODEL_NO_MEMBER;
}

void
model_reset(Model *model, uint32_t voters)
{
	for (int i = 0; i < SIM_KEYS; i++)
		model->keys[i].count = 0;
	model->revision = 1;
	model->compacted = -1;
	model->acknowledged = 1;
	model->skip_above = 0;
	model->configuration_index = 0;
	model->first_size = model->declared_size = 0;
	memset(model->leases, 0, sizeof(model->leases));
	reset_members(model, voters);
}

void
model_restore(Model *model, uint32_t voters, bool skips)
{
	if (skips)
		model->skip_above = model->revision;
	reset_members(model, voters);
	model->configuration_index = voters;
	model->key.is_allowed = true;
	for (uint32_t i = 0; i < SIM_LEASES; i++)
		model->leases[i].is_restored = true;
}

bool
model_has_member(const History *history, uint32_t number)
{
	return history->model.members[number] == MODEL_VOTER ||
		   history->model.members[number] == MODEL_LEARNER;
}

uint32_t
model_count_members(const History *history, ModelMember what)
{
	uint32_t count = 0;

	for (uint32_t i = 0; i < SIM_MEMBERS; i++)
		count += history->model.members[i] == what;
	return count;
}

ModelVersion
model_value(const Model *model, uint32_t key, int64_t revision)
{
	for (uint32_t i = model->keys[key].count; i-- > 0;)
	{
		if (model->keys[key].versions[i].main <= revision)
			return model->keys[key].versions[i];
	}
	return (ModelVersion){0};
}

int64_t
model_last_change(const Model *model, int64_t revision)
{
	int64_t last = 0;

	for (uint32_t key = 0; key < SIM_KEYS; key++)
		last = Max(last, model_value(model, key, revision).main);
	return last;
}

int64_t
model_modified(const Model *model, uint32_t key)
{
	uint32_t count = model->keys[key].count;
	const ModelVersion *last = count == 0 ? NULL : &model->keys[key].versions[count - 1];

	return last == NULL || last->number == 0 ? 0 : last->main;
}

static void
add_version(Model *model, uint32_t key, uint64_t number, uint64_t length)
{
	ModelVersion **versions = &model->keys[key].versions;

	if (model->keys[key].count == model->keys[key].capacity)
	{
		model->keys[key].capacity = Max(2 * model->keys[key].capacity, 64);
		*versions = realloc(*versions, model->keys[key].capacity * sizeof(**versions));
		Check(*versions != NULL);
	}
	(*versions)[model->keys[key].count++] = (ModelVersion){model->revision + 1, number, length};
}

/* Keys are "k" and two digits; values begin with 16 hex digits, their number. */
static uint32_t
key_of(Bytes key)
{
	uint32_t number = (uint32_t) (key.data[1] - '0') * 10 + (uint32_t) (key.data[2] - '0');

	Check(key.length == 3 && number <= SIM_KEYS); /* the last one is only the end of ranges */
	return number;
}

static uint64_t
number_of(Bytes value)
{
	char digits[17];

	Check(value.length >= 16);
	memcpy(digits, value.data, 16);
	digits[16] = '\0';
	return strtoull(digits, NULL, 16);
}

/* ---- members that are full: what store/README says, by a list of all versions ---- */

/* The strictest state that a member has said, and since when the first one is full. */
static FullState
strictest(const Model *model, int64_t *since)
{
	FullState state = FULL_NOT;

	*since = INT64_MAX;
	for (uint32_t i = 0; i < SIM_MEMBERS; i++)
	{
		state = Max(state, (FullState) model->full[i].state);
		if (model->full[i].state != FULL_NOT)
			*since = Min(*since, model->full[i].since);
	}
	return state;
}

/* An entry has one put at most on its path, so nothing was done before it.  A transaction always compares. */
static bool
goes_on(const Model *model, uint32_t key, uint64_t length, bool compares)
{
	const ModelVersion *versions = model->keys[key].versions;
	uint32_t last = model->keys[key].count;
	uint32_t first;
	int64_t since;

	if (strictest(model, &since) == FULL_NOT)
		return true;
	if (last == 0 ||
		(versions[last - 1].number == 0 && versions[last - 1].main <= model->compacted))
		return compares && strlen("k00") + length <= 256;
	last--;
	if (versions[last].number == 0)
		return length <= Max(versions[last - 1].length, 4096);
	for (first = last; first > 0 && versions[first - 1].number != 0 &&
					   versions[first].main > Max(since, model->compacted);)
		first--;
	return length <= Max(versions[last].length, versions[first].length + 4096);
}

static void
note_full(History *history, const EntryFull *full)
{
	uint32_t number = (uint32_t) (full->member_id - SIM_FIRST_ID);
	EntryFull *told = &history->model.full[number];

	if (history->model.members[number] == MODEL_REMOVED)
		return;
	tell(history, SIM_FULL, full->member_id, full->state);
	if (told->state == FULL_NOT)
		told->since = history->model.revision;
	told->state = full->state;
}

static void
delete_keys(Model *model, Committed *entry, uint32_t from, uint32_t end)
{
	for (uint32_t key = from; key < Min(end, SIM_KEYS); key++)
	{
		if (model_value(model, key, INT64_MAX).number == 0)
			continue;
		add_version(model, key, 0, 0);
		entry->changed = true;
		entry->value++;
	}
}

static void
execute(Model *model, Committed *entry, const uint8_t *ops, uint32_t length)
{
	uint32_t offset = 0;

	while (offset < length)
	{
		Op op;
		Op compare;

		op_at(ops, offset, &op);
		offset = op.next;
		switch (op.header->kind)
		{
			case OP_PUT:
				if (!goes_on(model, key_of(op.key), op.value.length, entry->kind == ENTRY_TXN))
				{
					entry->status = RUSD_NOSPACE;
					return;
				}
				add_version(model, key_of(op.key), number_of(op.value), op.value.length);
				entry->changed = true;
				break;
			case OP_DELETE:
				delete_keys(model, entry, key_of(op.key),
							op.range_end.length == 0 ? key_of(op.key) + 1 : key_of(op.range_end));
				break;
			case OP_TXN: /* one compare: that the key was last changed at this revision */
				op_at(ops, op.next, &compare);
				if (model_modified(model, key_of(compare.key)) != compare.header->number)
					offset = (uint32_t) op.header->number;
				else
					entry->value = 1;
				break;
			case OP_JUMP:
				offset = (uint32_t) op.header->number;
				break;
			default:
				break;
		}
	}
	if (entry->changed)
		model->revision++;
}

/* May it be done, and what is it then?  Ids are never used twice. */
static bool
judge_change(const History *history, const EntryMember *change, uint8_t *becomes)
{
	const Model *model = &history->model;
	uint8_t is = model->members[change->member_id - SIM_FIRST_ID];

	switch (change->action)
	{
		case MEMBER_ADD:
			*becomes = change->is_learner ? MODEL_LEARNER : MODEL_VOTER;
			return is == MODEL_NO_MEMBER;
		case MEMBER_PROMOTE:
			*becomes = MODEL_VOTER;
			return is == MODEL_LEARNER;
		case MEMBER_REMOVE:
			*becomes = MODEL_REMOVED;
			return is == MODEL_LEARNER ||
				   (is == MODEL_VOTER && (change->member_id == SIM_FIRST_ID + SIM_WITNESS ||
										  model_count_members(history, MODEL_VOTER) > 1));
		case MEMBER_DECLARE:
			*becomes = is;
			return is == MODEL_VOTER || is == MODEL_LEARNER;
		default:
			return false;
	}
}

/* Each member of a simulated list has one URL. */
static uint32_t
count_declared(const EntryMember *change, const uint8_t *body)
{
	const uint8_t *text = body + sizeof(*change) + sizeof(uint32_t);
	uint32_t count = 0;

	for (uint32_t i = 0; i < change->name_length; i++)
		count += text[i] == '=';
	return count;
}

/* The entries that the first members begin with tell what they know already. */
static void
change_members(History *history, Committed *entry, uint64_t index, const uint8_t *body)
{
	Model *model = &history->model;
	EntryMember change;
	uint32_t number;
	uint8_t becomes;

	memcpy(&change, body, sizeof(change));
	number = (uint32_t) (change.member_id - SIM_FIRST_ID);
	if (index <= history->first_entries)
	{
		model->configuration_index = index;
		model->members[number] = MODEL_VOTER;
		if (change.action == MEMBER_DECLARE_FIRST)
			model->first_size = count_declared(&change, body);
		if (change.action == MEMBER_DECLARE_FIRST || change.action == MEMBER_DECLARE)
			model->declared_size = count_declared(&change, body);
		return;
	}
	if (change.judged_at != model->configuration_index || !judge_change(history, &change, &becomes))
	{
		entry->status = RUSD_INVALID;
		return;
	}
	model->configuration_index = index;
	model->members[number] = becomes;
	key_model_change(history, number, change.action, index);
	if (change.action == MEMBER_DECLARE)
		model->declared_size = count_declared(&change, body);
	if (becomes == MODEL_REMOVED)
		model->full[number].state = FULL_NOT;
	tell(history, SIM_CONFIGURED, SIM_FIRST_ID + number, becomes);
	if (model_count_members(history, MODEL_VOTER) >= model->first_size)
		model->first_size = 0;
	if (becomes == MODEL_REMOVED && model_count_members(history, MODEL_VOTER) == 1 &&
		!history->is_replaying)
		network_note_last_voter(history->world, sim_term_counter(entry->term));
	operator_note_change(history, number, change.action);
	if (change.action == MEMBER_ADD && number != SIM_WITNESS && !history->is_replaying)
		member_join(history, number);
}

/* ---- leases ---- */

/* From that moment on.  Clocks of members run at half again the right rate at most (chaos.c). */
static uint64_t
end_from(const ModelLease *lease, uint64_t from)
{
	return from + (uint64_t) lease->ttl * SIM_SECOND * 2 / 3;
}

static ModelLease *
lease_of(History *history, int64_t id)
{
	Check(id > 0 && id <= SIM_LEASES);
	return &history->model.leases[id - 1];
}

static void
check_not_early(const History *history, const Member *member, const ModelLease *lease)
{
	if (lease->ran_out && lease->ended_at < lease->lives_until && history_is_intact(history->world))
		sim_violation(history->world, member, "no lease ends before its time",
					  "lease %" PRIu64 " of %" PRId64 " s has run out %" PRIu64
					  " ms before it could",
					  (uint64_t) (lease - history->model.leases) + 1, lease->ttl,
					  (lease->lives_until - lease->ended_at) / SIM_MS);
}

static void
grant_lease(History *history, uint64_t index, const EntryLeaseGrant *grant)
{
	ModelLease *lease = lease_of(history, grant->id);

	*lease =
		(ModelLease){.granted_at = index, .granted_ns = history->world->now, .ttl = grant->granted};
	if (!history->is_replaying)
		lease->lives_until = end_from(lease, history->world->now);
}

/* Nothing is attached to it: the revision stays. */
static void
revoke_lease(History *history, Committed *entry, const EntryLeaseRevoke *revoke)
{
	ModelLease *lease = lease_of(history, revoke->id);

	if (lease->granted_at == 0 || lease->ended_at != 0 ||
		(revoke->granted_at != 0 && revoke->granted_at != lease->granted_at && !lease->is_restored))
	{
		entry->status = RUSD_LEASE_NOT_FOUND;
		return;
	}
	lease->ended_at = history->world->now;
	lease->ran_out = revoke->granted_at != 0;
	if (lease->ran_out)
		tell(history, SIM_RAN_OUT, (uint64_t) revoke->id, 0);
	check_not_early(history, NULL, lease);
}

void
model_lease_renewed(World *world, const Member *member, uint64_t id, uint64_t asked)
{
	ModelLease *lease = lease_of(member->history, (int64_t) id);

	sim_tell(world, member, SIM_RENEWED, id, (world->now - asked) / SIM_US);
	lease->lives_until = Max(lease->lives_until, end_from(lease, asked));
	check_not_early(member->history, member, lease);
}

void
model_lease_missed(World *world, const Member *member, uint64_t id, uint64_t asked)
{
	const ModelLease *lease = lease_of(member->history, (int64_t) id);

	sim_tell(world, member, SIM_NO_LEASE, id, 0);
	if (lease->granted_at != 0 && lease->granted_ns < asked && lease->ended_at == 0 &&
		history_is_intact(world))
		sim_violation(world, member, "a lease that is there is found",
					  "there is no lease %" PRIu64 ", a client is told, but entry %" PRIu64
					  " has granted it",
					  id, lease->granted_at);
}

uint64_t
model_draw_lease(History *history)
{
	uint64_t first = sim_below(&history->world->work, SIM_LEASES);

	for (uint64_t i = 0; i < SIM_LEASES; i++)
	{
		const ModelLease *lease = &history->model.leases[(first + i) % SIM_LEASES];

		if (lease->granted_at != 0 && lease->ended_at == 0)
			return (first + i) % SIM_LEASES + 1;
	}
	return 0;
}

/* ---- entries ---- */

/* Successive leaders may each propose a restore's skip.  The first one counts. */
static void
skip(History *history, const EntrySkip *entry)
{
	Model *model = &history->model;
	int64_t from = model->revision;

	if (entry->reason == SKIP_RESTORED && model->skip_above == 0)
		return;
	model->revision = entry->revision > from ? entry->revision : from + 1000000000;
	if (entry->reason != SKIP_RESTORED)
		return;
	model->skip_above = 0;
	tell(history, SIM_SKIPPED, (uint64_t) from, (uint64_t) model->revision);
}

static void
raise_level(History *history, uint32_t level)
{
	if (history->model.compacted > 0)
		tell(history, SIM_CHANGED_OVER, level, (uint64_t) history->model.revision);
	key_model_level(history, level);
}

void
model_apply(History *history, Committed *entry, uint64_t index, const uint8_t *payload,
			uint32_t length)
{
	Model *model = &history->model;
	const uint8_t *body = payload + sizeof(EntryHeader);
	EntryCompact compact;
	int64_t since;

	entry->status = RUSD_OK;
	entry->changed = false;
	entry->value = 0;
	if ((entry->kind == ENTRY_PUT || entry->kind == ENTRY_TXN ||
		 entry->kind == ENTRY_LEASE_GRANT) &&
		strictest(model, &since) == FULL_STOPS)
		entry->status = RUSD_NOSPACE;
	else if (entry->kind == ENTRY_FULL)
		note_full(history, (const EntryFull *) (const void *) body);
	else if (entry->kind == ENTRY_PUT || entry->kind == ENTRY_DELETE_RANGE ||
			 entry->kind == ENTRY_TXN)
		execute(model, entry, body, length - (uint32_t) sizeof(EntryHeader));
	else if (entry->kind == ENTRY_COMPACT)
	{
		memcpy(&compact, body, sizeof(compact));
		if (compact.revision > model->revision)
			entry->status = RUSD_FUTURE_REV;
		else if (compact.revision <= model->compacted)
			entry->status = RUSD_COMPACTED;
		else
			model->compacted = compact.revision;
	}
	else if (entry->kind == ENTRY_LEVEL)
		raise_level(history, ((const EntryLevel *) (const void *) body)->level);
	else if (entry->kind == ENTRY_PEER_KEY)
		key_model_apply(history, (const EntryPeerKey *) (const void *) body, index);
	else if (entry->kind == ENTRY_MEMBER)
		change_members(history, entry, index, body);
	else if (entry->kind == ENTRY_HISTORY &&
			 ((const EntryHistory *) (const void *) body)->action == HISTORY_FORK)
		model->first_size = 0;
	else if (entry->kind == ENTRY_SKIP)
		skip(history, (const EntrySkip *) (const void *) body);
	else if (entry->kind == ENTRY_LEASE_GRANT)
		grant_lease(history, index, (const EntryLeaseGrant *) (const void *) body);
	else if (entry->kind == ENTRY_LEASE_REVOKE)
		revoke_lease(history, entry, (const EntryLeaseRevoke *) (const void *) body);
	if (entry->changed && model->skip_above != 0)
		sim_violation(history->world, NULL, "a restored cluster skips before any write",
					  "entry %" PRIu64 " issues revision %" PRId64, index, model->revision);
	entry->configuration = model->configuration_index;
	entry->revision = model->revision;
	entry->compacted = model->compacted;
}
