/*
 * alarms.c
 *	  Applies the entries that raise and end alarms, and lists the alarms.
 *
 * The table "alarm" of the system tree has a record for each alarm.  The key is "<member
 * id>/<type>".  The record is empty, unless the member says by itself that it is full (FullRecord).
 * RootState.alarms holds the types that any member has raised: store_apply() looks there.
 *
 * src/backend/store/alarms.c
 */
#include "rusd.h"

#include "store_int.h"
#include "utils/log.h"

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
