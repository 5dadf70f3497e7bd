/*
 * members.c
 *	  The records of members, their alarms and their peer key.
 *
 * src/backend/storage/store/system/members.c
 */
#include "rusd.h"

#include "../store_int.h"
#include "base/ipc/latch.h"
#include "base/ipc/peerkey.h"
#include "base/ipc/slot.h"
#include "base/utils/log.h"
#include "storage/store/declared.h"

/* The record of the alarm NOSPACE, if the member has raised it itself. */
typedef struct FullRecord
{
	int64_t since;        /* the revision at which the member became full */
	uint32_t state;       /* FullState */
	uint32_t quota_pages; /* as in EntryFull */
} FullRecord;
StaticAssert(sizeof(FullRecord) == 16, "disk format");

/* ==== alarms ==== */

/*
 * Applies the entries that raise and end alarms, and lists the alarms.
 *
 * The table "alarm" of the system tree has a record for each alarm.  The key is "<member
 * id>/<type>".  The record is empty, unless the member says by itself that it is full (FullRecord).
 * RootState.alarms holds the types that any member has raised: store_apply() looks there.
 */

#define TABLE "alarm"
/* Room for a key: an id, "/" and a number. */
#define KEY_BYTES 32

/* Reads the record of an alarm that a member has raised itself.  An empty record is that of a client. */
static FullRecord
full_record(const TreeCell *cell)
{
	FullRecord record = {.state = FULL_BY_CLIENT};

	if (cell->value_inline.length >= sizeof(record))
		memcpy(&record, inline_value(cell).data, sizeof(record));
	return record;
}

Status
store_alarms(const Snapshot *snapshot, AlarmMember *alarms, uint32_t max, uint32_t *count)
{
	RecordWalk walk;
	Status status;

	*count = 0;
	for (status = system_first(&walk, snapshot, TABLE, (Bytes){0}); status == RUSD_OK;
		 status = system_next(&walk))
	{
		FullRecord record = full_record(&walk.cursor.cell);
		AlarmMember alarm = {.full = record.state, .full_since = record.since};
		char key[KEY_BYTES] = "";

		memcpy(key, walk.key.data, Min(walk.key.length, sizeof(key) - 1));
		if (sscanf(key, "%" SCNx64 "/%u", &alarm.member_id, &alarm.alarm) != 2)
			return RUSD_DAMAGED;
		if (*count < max)
			alarms[*count] = alarm;
		*count += 1;
	}
	return status == RUSD_END ? RUSD_OK : status;
}

Status
store_has_corrupt_alarm(const Snapshot *snapshot, uint64_t member_id, bool *is_raised)
{
	AlarmMember alarms[CONFIG_MEMBERS_MAX * 2];
	uint32_t count;
	Status status = store_alarms(snapshot, alarms, lengthof(alarms), &count);

	*is_raised = false;
	for (uint32_t i = 0; status == RUSD_OK && i < Min(count, lengthof(alarms)); i++)
		*is_raised |= alarms[i].alarm == ALARM_CORRUPT && alarms[i].member_id == member_id;
	return status;
}

static uint64_t
alarms_member_of(const RecordWalk *walk)
{
	char digits[RECORD_ID_BYTES] = "";

	memcpy(digits, walk->key.data, sizeof(digits) - 1);
	return strtoull(digits, NULL, 16);
}

/* Fills RootState.alarms with the types that any member has raised, and tells raft this member's state. */
Status
alarms_recompute(Store *store)
{
	uint32_t own = FULL_NOT;
	uint64_t other = 0;
	uint32_t least = UINT32_MAX;
	bool serves = true;
	Snapshot snapshot;
	RecordWalk walk;
	Status status;

	store_building(store, &snapshot);
	store->state.alarms &= ROOT_FOLLOWS;
	for (status = system_first(&walk, &snapshot, TABLE, (Bytes){0}); status == RUSD_OK;
		 status = system_next(&walk))
	{
		const uint8_t *tail = walk.key.data + walk.key.length - 2;
		FullRecord record;

		if (memcmp(tail, "/2", 2) == 0)
			store->state.alarms |= ROOT_ALARM_CORRUPT;
		if (memcmp(tail, "/1", 2) != 0)
			continue;
		record = full_record(&walk.cursor.cell);
		store->state.alarms |=
			ROOT_ALARM_NOSPACE | (record.state == FULL_BY_CLIENT ? 0 : ROOT_FULL);
		serves &= record.state == FULL_SERVES;
		if (record.quota_pages != 0)
			least = Min(least, record.quota_pages);
		if (alarms_member_of(&walk) == store->member_id)
			own = record.state;
		else if (record.state != FULL_BY_CLIENT)
			other = alarms_member_of(&walk);
	}
	if ((store->state.alarms & ROOT_ALARM_NOSPACE) != 0 && serves)
		store->state.alarms |= ROOT_FULL_SERVES;
	atomic_store_explicit(&store->shm->root->full_quota_pages, least == UINT32_MAX ? 0 : least,
						  memory_order_relaxed);
	atomic_store_explicit(&store->shm->root->full_other, other, memory_order_relaxed);
	atomic_store_explicit(&store->shm->root->full, own, memory_order_release);
	return status == RUSD_END ? RUSD_OK : status;
}

Status
alarms_full_since(const Snapshot *snapshot, int64_t *revision)
{
	RecordWalk walk;
	Status status;

	*revision = snapshot->root.revision;
	for (status = system_first(&walk, snapshot, TABLE, (Bytes){0}); status == RUSD_OK;
		 status = system_next(&walk))
	{
		FullRecord record = full_record(&walk.cursor.cell);

		if (record.state != FULL_BY_CLIENT)
			*revision = Min(*revision, record.since);
	}
	return status == RUSD_END ? RUSD_OK : status;
}

static void
tell_alarm(const Store *store, const EntryAlarm *alarm)
{
	const char *kind = alarm->alarm == ALARM_NOSPACE ? "NOSPACE" : "CORRUPT";

	/* Only NOSPACE and CORRUPT make the cluster refuse requests. */
	if (alarm->alarm > ALARM_CORRUPT || store_repeats(store))
		return;
	if (alarm->action == ALARM_ACTIVATE)
		log_warn("alarm raised: writes are refused until it is disarmed", LOG_TEXT("alarm", kind),
				 LOG_ID("member-id", alarm->member_id));
	else
		log_info("alarm disarmed", LOG_TEXT("alarm", kind), LOG_ID("member-id", alarm->member_id));
}

static Bytes
alarm_key(char text[KEY_BYTES], uint64_t member_id, uint32_t alarm)
{
	int length = snprintf(text, KEY_BYTES, "%016" PRIx64 "/%u", member_id, alarm);

	return (Bytes){(const uint8_t *) text, (size_t) length};
}

Status
apply_alarm(Store *store, const EntryBody *body, ApplyResult *result)
{
	const EntryAlarm *alarm = (const EntryAlarm *) (const void *) body->data;
	char text[KEY_BYTES];
	Snapshot snapshot;
	TreeCell cell;
	Status status;
	Bytes key;
	bool active;

	/* The backend answers ALARM_GET itself (MAINT-2).  No alarm NONE is ever active (MAINT-3). */
	if (alarm->action == ALARM_GET || alarm->alarm == ALARM_NONE)
		return RUSD_OK;
	key = alarm_key(text, alarm->member_id, alarm->alarm);
	store_building(store, &snapshot);
	status = system_find(&snapshot, TABLE, key, &cell);
	if (status != RUSD_OK && status != RUSD_NOT_FOUND)
		return status;
	active = status == RUSD_OK;
	status = RUSD_OK;
	if (alarm->action == ALARM_ACTIVATE)
	{
		result->value = 1;
		/* From now on it is the client's alarm, and no member ends it. */
		if (!active || cell.value_length > 0)
		{
			tell_alarm(store, alarm);
			status = system_put(store, TABLE, key, (Bytes){0});
		}
	}
	else if (alarm->action == ALARM_DEACTIVATE)
	{
		result->value = active;
		if (active)
		{
			tell_alarm(store, alarm);
			status = system_remove(store, TABLE, key);
		}
	}
	return status == RUSD_OK ? alarms_recompute(store) : status;
}

static void
tell_full(const Store *store, const EntryFull *entry)
{
	if (store_repeats(store))
		return;
	if (entry->state == FULL_NOT)
		log_info("a member is no longer full", LOG_ID("member-id", entry->member_id));
	else
		log_warn(
			entry->state == FULL_SERVES
				? "a member is full: existing keys remain writable, but new keys are rejected "
				  "until space is freed"
				: "a member has used up its reserve: rejecting all writes that do not free space",
			LOG_ID("member-id", entry->member_id));
}

Status
store_note_full(Store *store, const EntryFull *entry)
{
	FullRecord record = {.since = entry->since == 0 ? store->state.revision : entry->since,
						 .state = FULL_NOT};
	char text[KEY_BYTES];
	Bytes key = alarm_key(text, entry->member_id, ALARM_NOSPACE);
	Snapshot snapshot;
	TreeCell cell;
	Status status;

	store_building(store, &snapshot);
	status = system_find(&snapshot, TABLE, key, &cell);
	if (status == RUSD_OK)
		record = full_record(&cell);
	else if (status != RUSD_NOT_FOUND)
		return status;
	/* An alarm that a client has raised stays until a client ends it. */
	if (record.state == FULL_BY_CLIENT || record.state == entry->state)
		return RUSD_OK;
	tell_full(store, entry);
	record.state = entry->state;
	record.quota_pages = entry->quota_pages;
	status =
		entry->state == FULL_NOT
			? system_remove(store, TABLE, key)
			: system_put(store, TABLE, key, (Bytes){(const uint8_t *) &record, sizeof(record)});
	return status == RUSD_OK ? alarms_recompute(store) : status;
}

Status
store_forget_full(Store *store)
{
	AlarmMember alarms[CONFIG_MEMBERS_MAX];
	Snapshot snapshot;
	uint32_t count = 0;
	Status status;

	store_building(store, &snapshot);
	status = store_alarms(&snapshot, alarms, lengthof(alarms), &count);
	for (uint32_t i = 0; i < Min(count, lengthof(alarms)) && status == RUSD_OK; i++)
		status = store_note_full(store, &(EntryFull){.member_id = alarms[i].member_id});
	return status;
}

/* ==== the peer key, and the members that may lack it (network/peerkey/README) ==== */

#define PEER_KEY_RECORD "peer-key"

static Status
peer_key_save(Store *store)
{
	PeerKey *key = &store->peer_key;

	key->term = term_untagged(store->term);
	key->index = store->index;
	shm_peer_key_write(store->shm, key);
	latch_set(&store->shm->latches[PROC_WALWRITER]);
	return system_put(store, PEER_KEY_RECORD, (Bytes){0},
					  (Bytes){(const uint8_t *) key, sizeof(*key)});
}

static bool
replace_exempt(PeerKey *key, uint64_t old_id, uint64_t new_id)
{
	for (size_t i = 0; i < lengthof(key->exempt); i++)
		if (key->exempt[i] == old_id)
		{
			key->exempt[i] = new_id;
			return true;
		}
	return false;
}

/* For a member that is added or removed, or has stored the key. */
static Status
peer_key_set_exempt(Store *store, uint64_t member_id, bool is_exempt)
{
	if (store->peer_key.index == 0 ||
		!replace_exempt(&store->peer_key, is_exempt ? 0 : member_id, is_exempt ? member_id : 0))
		return RUSD_OK;
	return peer_key_save(store);
}

Status
apply_peer_key(Store *store, const EntryBody *body, ApplyResult *result)
{
	EntryPeerKey entry;
	StoreMember member;
	Snapshot snapshot;
	Status status;

	(void) result;
	memcpy(&entry, body->data, sizeof(entry));
	if (entry.member_id != 0)
		return peer_key_set_exempt(store, entry.member_id, false);
	/* Successive leaders may each propose a key.  The first committed one counts. */
	if (store->peer_key.index != 0)
		return RUSD_OK;
	memcpy(store->peer_key.secret, entry.secret, PEER_KEY_BYTES);
	store_building(store, &snapshot);
	for (uint64_t after = 0; (status = store_next_member(&snapshot, after, &member)) == RUSD_OK;)
	{
		after = member.id;
		/* A witness never records the key, so its ID would stay open to all. */
		if (!member.is_witness)
			(void) replace_exempt(&store->peer_key, 0, member.id);
		store_member_free(&member);
	}
	return status == RUSD_END ? peer_key_save(store) : status;
}

Status
peer_key_load(Store *store)
{
	Snapshot snapshot;
	Status status;

	store_building(store, &snapshot);
	status = system_read_fixed(&snapshot, PEER_KEY_RECORD, &store->peer_key, sizeof(PeerKey));
	return status == RUSD_NOT_FOUND ? RUSD_OK : status;
}

/* ==== members ==== */

/*
 * The member table: records of the system tree.
 *
 * The value of a member is the EntryMember, with its strings, that would add this member.  The ids
 * of removed members stay, without a value.
 *
 * The same entries change this table and raft's configuration (raft/raft.h), and the two must
 * always have the same members.  So a backend checks a change before it proposes it (CLUSTER-13),
 * against the table that belongs to one configuration, and names that configuration in the entry.
 * If the configuration is still in use when the entry is committed, the applier does what the entry
 * says and checks nothing.
 */

#define MEMBERS "member"
#define REMOVED "removed"

static uint8_t *
put_text(uint8_t *out, const char *text)
{
	return put_string(out, (Bytes){.data = (const uint8_t *) text, .length = strlen(text)});
}

/* Copies the string into the member's buffer and ends it with a 0. */
static char *
keep_string(char **out, const uint8_t **next, const uint8_t *end)
{
	Bytes string = take_string(next, end);
	char *kept = *out;

	if (string.length > 0)
		memcpy(kept, string.data, string.length);
	kept[string.length] = '\0';
	*out += string.length + 1;
	return kept;
}

Status
store_decode_member(const uint8_t *bytes, size_t length, StoreMember *member)
{
	EntryMember head;
	const uint8_t *next = bytes + sizeof(head);
	const uint8_t *end = bytes + length;
	char *out;

	memset(member, 0, sizeof(*member));
	if (length < sizeof(head))
		return RUSD_DAMAGED;
	memcpy(&head, bytes, sizeof(head));
	/*
	 * In the record, four bytes of length come before each string.  In the copy, a 0 follows each
	 * string.
	 */
	member->buffer = out = malloc(length + 2 * MEMBER_URLS_MAX + 2);
	if (out == NULL)
		return RUSD_NO_MEMORY;
	member->id = head.member_id;
	member->is_learner = (head.is_learner & MEMBER_LEARNER) != 0;
	member->is_witness = (head.is_learner & MEMBER_WITNESS) != 0;
	member->name = keep_string(&out, &next, end);
	for (uint32_t i = 0; i < head.peer_url_count; i++)
	{
		if (i >= MEMBER_URLS_MAX)
			(void) take_string(&next, end);
		else
			member->peer_urls[member->peer_url_count++] = keep_string(&out, &next, end);
	}
	for (uint32_t i = 0; i < head.client_url_count && i < MEMBER_URLS_MAX; i++)
		member->client_urls[member->client_url_count++] = keep_string(&out, &next, end);
	return RUSD_OK;
}

void
store_member_free(StoreMember *member)
{
	free(member->buffer);
	member->buffer = NULL;
}

static Status
read_member(const Snapshot *snapshot, const TreeCell *cell, StoreMember *member)
{
	uint8_t *bytes = malloc(cell->value_length + 1);
	TreeHint hint = {0};
	Status status;

	if (bytes == NULL)
		return RUSD_NO_MEMORY;
	status = tree_read_value(snapshot->access, cell, 0, bytes, cell->value_length, &hint);
	if (status == RUSD_OK)
		status = store_decode_member(bytes, cell->value_length, member);
	free(bytes);
	return status;
}

Status
store_next_member(const Snapshot *snapshot, uint64_t after, StoreMember *member)
{
	char digits[RECORD_ID_BYTES];
	RecordWalk walk;
	Status status;

	if (after == UINT64_MAX)
		return RUSD_END;
	status = system_first(&walk, snapshot, MEMBERS, record_id(digits, after == 0 ? 0 : after + 1));
	return status == RUSD_OK ? read_member(snapshot, &walk.cursor.cell, member) : status;
}

static Status
write_member(Store *store, const StoreMember *member)
{
	EntryMember head = {.member_id = member->id,
						.is_learner = (member->is_learner ? MEMBER_LEARNER : 0) |
									  (member->is_witness ? MEMBER_WITNESS : 0),
						.name_length = (uint32_t) strlen(member->name),
						.peer_url_count = member->peer_url_count,
						.client_url_count = member->client_url_count};
	size_t length = sizeof(head) + 4 + head.name_length;
	char digits[RECORD_ID_BYTES];
	uint8_t *out;
	Status status;

	for (uint32_t i = 0; i < member->peer_url_count; i++)
		length += 4 + strlen(member->peer_urls[i]);
	for (uint32_t i = 0; i < member->client_url_count; i++)
		length += 4 + strlen(member->client_urls[i]);
	status = scratch_reserve(&store->value, length);
	if (status != RUSD_OK)
		return status;
	memcpy(store->value.data, &head, sizeof(head));
	out = put_text(store->value.data + sizeof(head), member->name);
	for (uint32_t i = 0; i < member->peer_url_count; i++)
		out = put_text(out, member->peer_urls[i]);
	for (uint32_t i = 0; i < member->client_url_count; i++)
		out = put_text(out, member->client_urls[i]);
	return system_put(store, MEMBERS, record_id(digits, member->id),
					  (Bytes){.data = store->value.data, .length = length});
}

static bool
shares_url(const StoreMember *a, const StoreMember *b)
{
	for (uint32_t i = 0; i < a->peer_url_count; i++)
	{
		for (uint32_t j = 0; j < b->peer_url_count; j++)
		{
			if (strcmp(a->peer_urls[i], b->peer_urls[j]) == 0)
				return true;
		}
	}
	return false;
}

/* What members_judge() needs to know of the other members. */
typedef struct Table
{
	bool removed;    /* a member with this id was removed earlier */
	bool url_in_use; /* another member has one of the URLs */
	uint32_t learners;
} Table;

static Status
look_at_table(const Snapshot *snapshot, const StoreMember *change, Table *table)
{
	uint64_t after = 0;
	StoreMember other;
	Status status = store_find_removed(snapshot, change->id);

	memset(table, 0, sizeof(*table));
	if (status != RUSD_OK && status != RUSD_NOT_FOUND)
		return status;
	table->removed = status == RUSD_OK;
	while ((status = store_next_member(snapshot, after, &other)) == RUSD_OK)
	{
		after = other.id;
		table->learners += other.is_learner && !other.is_witness;
		if (other.id != change->id && shares_url(&other, change))
			table->url_in_use = true;
		store_member_free(&other);
	}
	return status == RUSD_END ? RUSD_OK : status;
}

/*
 * Returns RUSD_OK if the change is allowed.  If there are several reasons to refuse it, returns the
 * one that comes first in CLUSTER-13.
 */
static Status
members_judge(const EntryMember *entry, const StoreMember *old, const Table *table)
{
	if (table->removed)
		return RUSD_MEMBER_NOT_FOUND;
	if (entry->action == MEMBER_ADD)
	{
		if (old != NULL)
			return RUSD_MEMBER_EXISTS;
		if (table->url_in_use)
			return RUSD_PEER_URL_EXISTS;
		return entry->is_learner == MEMBER_LEARNER && table->learners >= entry->max_learners
				   ? RUSD_TOO_MANY_LEARNERS
				   : RUSD_OK;
	}
	if (old == NULL)
		return RUSD_MEMBER_NOT_FOUND;
	if (entry->action == MEMBER_UPDATE && table->url_in_use)
		return RUSD_PEER_URL_EXISTS;
	if (entry->action == MEMBER_UPDATE && old->is_witness)
		return RUSD_WITNESS_STAYS;
	if (entry->action == MEMBER_PROMOTE && !old->is_learner)
		return RUSD_MEMBER_NOT_LEARNER;
	return RUSD_OK;
}

/* Reads the member with this id.  Sets *exists to false if there is none. */
static Status
find_member(const Snapshot *snapshot, uint64_t id, StoreMember *member, bool *exists)
{
	char digits[RECORD_ID_BYTES];
	TreeCell cell;
	Status status = system_find(snapshot, MEMBERS, record_id(digits, id), &cell);

	*exists = status == RUSD_OK;
	if (*exists)
		status = read_member(snapshot, &cell, member);
	return status == RUSD_NOT_FOUND ? RUSD_OK : status;
}

Status
store_judge_member(const Snapshot *snapshot, const uint8_t *body, size_t length)
{
	EntryMember entry;
	StoreMember change;
	StoreMember old = {0};
	Table table;
	bool exists = false;
	Status status = store_decode_member(body, length, &change);

	if (status != RUSD_OK)
		return status;
	memcpy(&entry, body, sizeof(entry));
	status = find_member(snapshot, change.id, &old, &exists);
	if (status == RUSD_OK)
		status = look_at_table(snapshot, &change, &table);
	if (status == RUSD_OK)
		status = members_judge(&entry, exists ? &old : NULL, &table);
	store_member_free(&old);
	store_member_free(&change);
	return status;
}

Status
store_find_removed(const Snapshot *snapshot, uint64_t id)
{
	char digits[RECORD_ID_BYTES];
	TreeCell cell;

	return system_find(snapshot, REMOVED, record_id(digits, id), &cell);
}

Status
store_next_removed(const Snapshot *snapshot, uint64_t after, uint64_t *id)
{
	char digits[RECORD_ID_BYTES] = "";
	RecordWalk walk;
	Status status;

	if (after == UINT64_MAX)
		return RUSD_END;
	status = system_first(&walk, snapshot, REMOVED, record_id(digits, after == 0 ? 0 : after + 1));
	if (status != RUSD_OK)
		return status;
	if (walk.key.length != sizeof(digits) - 1)
		return RUSD_DAMAGED;
	memcpy(digits, walk.key.data, walk.key.length);
	*id = strtoull(digits, NULL, 16);
	return RUSD_OK;
}

static Status
remove_member(Store *store, uint64_t id)
{
	char digits[RECORD_ID_BYTES];
	Bytes key = record_id(digits, id);
	Status status = system_remove(store, MEMBERS, key);

	if (status == RUSD_OK)
		status = system_put(store, REMOVED, key, (Bytes){0});
	/* It cannot say any more that it has room. */
	return status == RUSD_OK ? store_note_full(store, &(EntryFull){.member_id = id}) : status;
}

/*
 * Logs a change.  `member` describes the member after the change.  But if the member was removed,
 * it describes the member as it was before.
 */
static void
tell_change(const Store *store, uint32_t action, const StoreMember *member)
{
	static const char *const changes[] = {[MEMBER_ADD] = "added",
										  [MEMBER_REMOVE] = "removed",
										  [MEMBER_UPDATE] = "updated",
										  [MEMBER_PROMOTE] = "promoted"};
	char urls[512] = "";
	size_t used = 0;

	if (action == MEMBER_PUBLISH || store_repeats(store))
		return;
	for (uint32_t i = 0; i < member->peer_url_count && used < sizeof(urls); i++)
		used += (size_t) snprintf(urls + used, sizeof(urls) - used, "%s%s", i == 0 ? "" : ",",
								  member->peer_urls[i]);
	log_info("the members have changed", LOG_TEXT("change", changes[action]),
			 LOG_ID("member-id", member->id), LOG_TEXT("name", member->name),
			 LOG_TEXT("peer-urls", urls), LOG_BOOL("is-learner", member->is_learner));
}

/* Builds the member's new record from the old one and the fields that this action changes. */
static Status
change_member(Store *store, uint32_t action, const StoreMember *old, const StoreMember *change)
{
	StoreMember next = old != NULL ? *old : *change;

	switch (action)
	{
		case MEMBER_UPDATE:
			memcpy(next.peer_urls, change->peer_urls, sizeof(next.peer_urls));
			next.peer_url_count = change->peer_url_count;
			break;
		case MEMBER_PROMOTE:
			next.is_learner = false;
			break;
		case MEMBER_PUBLISH:
			next.name = change->name;
			memcpy(next.client_urls, change->client_urls, sizeof(next.client_urls));
			next.client_url_count = change->client_url_count;
			break;
		default:
			break;
	}
	tell_change(store, action, &next);
	return action == MEMBER_REMOVE ? remove_member(store, next.id) : write_member(store, &next);
}

static Status
declared_apply(Store *store, uint32_t action, const char *text)
{
	char record[1 + DECLARED_BYTES];

	record[0] = *text == '\0'                    ? DECLARED_NOT
				: action == MEMBER_DECLARE_FIRST ? DECLARED_FIRST
												 : DECLARED_SET;
	(void) snprintf(record + 1, DECLARED_BYTES, "%s", text);
	atomic_store(&store->shm->root->declared, (uint8_t) record[0]);
	if (!store_repeats(store))
		log_info(*text == '\0' ? "the declared list was removed" : "members were declared",
				 LOG_TEXT("list", text));
	return system_put(store, DECLARED_RECORD, (Bytes){0},
					  (Bytes){(const uint8_t *) record, 1 + strlen(record + 1)});
}

Status
apply_member(Store *store, const EntryBody *body, ApplyResult *result)
{
	EntryMember entry;
	StoreMember change;
	StoreMember old = {0};
	Snapshot snapshot;
	bool exists = false;
	Status status = store_decode_member(body->data, body->length, &change);

	result->value = store->index;
	if (status != RUSD_OK)
		return status;
	memcpy(&entry, body->data, sizeof(entry));
	store_building(store, &snapshot);
	status = find_member(&snapshot, change.id, &old, &exists);
	if (status == RUSD_OK && entry.action >= MEMBER_DECLARE)
		status = declared_apply(store, entry.action, change.name);
	/* A removed member may still publish its name and URLs.  That changes nothing. */
	else if (status == RUSD_OK && !exists && entry.action != MEMBER_ADD)
		result->status = RUSD_MEMBER_NOT_FOUND;
	else if (status == RUSD_OK)
		status = change_member(store, entry.action, exists ? &old : NULL, &change);
	if (status == RUSD_OK && !change.is_witness &&
		entry.action == (exists ? MEMBER_REMOVE : MEMBER_ADD))
		status = peer_key_set_exempt(store, change.id, !exists);
	store_member_free(&old);
	store_member_free(&change);
	return status;
}

Status
apply_full(Store *store, const EntryBody *body, ApplyResult *result)
{
	const EntryFull *entry = (const EntryFull *) (const void *) body->data;
	Snapshot snapshot;
	Status status;

	(void) result;
	store_building(store, &snapshot);
	status = store_find_removed(&snapshot, entry->member_id);
	/* The member was removed meanwhile, and would never take it back. */
	if (status != RUSD_NOT_FOUND)
		return status;
	return store_note_full(store, entry);
}

Status
store_own_removed(Store *store, bool *removed)
{
	Snapshot snapshot;
	Status status;

	store_building(store, &snapshot);
	status = store_find_removed(&snapshot, store->member_id);
	*removed = status == RUSD_OK;
	return status == RUSD_NOT_FOUND ? RUSD_OK : status;
}
