/*
 * deletes.c
 *	  Records large deletes in the server log and the timeline (ipc/timeline.h).  Process applier.
 *
 * Only the applier sees every delete with its count: that of an expired lease, of a client that has
 * disconnected, and of a script that opens a connection per key.
 *
 * src/backend/storage/applier/deletes.c
 */
#include "rusd.h"

#include "applier_int.h"
#include "base/ipc/area.h"
#include "base/ipc/slot.h"
#include "base/utils/log.h"
#include "base/utils/utf8.h"

/* A burst ends with a pause, and a long one gets a record every minute. */
#define BURST_PAUSE_NS (2 * NS_PER_S)
#define BURST_MAX_NS (60 * NS_PER_S)
/* Deletes that are further apart never add up to a record. */
#define BURST_GAP_NS (BURST_MAX_NS / LARGE_DELETE_KEYS)
/* The rate limit is no looser than that of the server log, which would drop any line. */
#define RECORD_INTERVAL_NS (10 * NS_PER_S)
#define RECORD_BURST_NS (30 * RECORD_INTERVAL_NS)

/* ---- records ---- */

/* Returns a time that is not after the entry's revision in the timeline, or 0 if it is unknown. */
static uint64_t
deleted_at_ms(const Applier *applier, const WalRecord *entry, uint64_t began_ns)
{
	uint64_t earliest_ns = times_earliest_ns(applier, entry->header.index, entry->end);

	return earliest_ns != 0 && began_ns <= earliest_ns + UINT64_C(2000000) * SPAN_MS
			   ? times_wall_ms(applier, Min(earliest_ns, began_ns))
			   : 0;
}

static void
log_delete(const LargeDelete *record)
{
	char key[UTF8_SHOWN_BYTES(DELETED_KEY_BYTES)], end[UTF8_SHOWN_BYTES(DELETED_KEY_BYTES)];
	char user[UTF8_SHOWN_BYTES(sizeof(record->user))];
	char address[UTF8_SHOWN_BYTES(sizeof(record->address))];
	Bytes range_end = deleted_keys_end(&record->keys);
	LogField fields[13];
	int count = 0;

	/* Like PostgreSQL's level LOG, this ranks with errors, but routine deletes are no warnings. */
	if (!log_enabled(LOG_ERROR))
		return;
	(void) utf8_show(record->keys.key, record->keys.key_length, key);
	(void) utf8_show(range_end.data, range_end.length, end);
	fields[count++] = LOG_TEXT("kind", delete_kind_name((DeleteKind) record->kind));
	if (record->time_ms != 0)
		fields[count++] = LOG_WALL("deleted-at", record->time_ms * 1000000);
	fields[count++] = LOG_INTEGER("revision", record->revision);
	if (record->kind == DELETE_BURST)
		fields[count++] = LOG_INTEGER("last-revision", record->last_revision);
	fields[count++] = LOG_UNSIGNED("keys", record->keys.count);
	if (record->lease != 0)
		fields[count++] = LOG_ID("lease-id", record->lease);
	if (record->member_id != 0)
		fields[count++] = LOG_ID("received-by", record->member_id);
	if (utf8_show((const uint8_t *) record->address, strlen(record->address), address) > 0)
		fields[count++] = LOG_TEXT("remote", address);
	if (utf8_show((const uint8_t *) record->user, strlen(record->user), user) > 0)
		fields[count++] = LOG_TEXT("user", user);
	if (record->suppressed != 0)
	{
		fields[count++] = LOG_UNSIGNED("suppressed", record->suppressed);
		fields[count++] = LOG_UNSIGNED("suppressed-keys", record->suppressed_keys);
	}
	fields[count++] = LOG_TEXT("key", key);
	fields[count++] = LOG_TEXT("range-end", end);
	log_write(LOG_INFO, __FILE__, __LINE__, "deleted many keys", fields, count);
}

/*
 * In a full table, the smallest record of the older half gives way.  Routine deletes thus displace
 * neither a recent record nor the rare huge one.
 */
static uint32_t
choose_record(const Timeline *timeline)
{
	int64_t revisions[TIMELINE_DELETES];
	uint64_t counts[TIMELINE_DELETES];
	uint32_t chosen = TIMELINE_DELETES;

	for (uint32_t i = 0; i < TIMELINE_DELETES; i++)
	{
		LargeDelete record;

		if (!timeline_read_delete(timeline, i, &record) || record.kind == DELETE_NONE)
			return i;
		revisions[i] = record.last_revision;
		counts[i] = record.keys.count;
	}
	for (uint32_t i = 0; i < TIMELINE_DELETES; i++)
	{
		uint32_t older = 0;

		for (uint32_t k = 0; k < TIMELINE_DELETES; k++)
			older += revisions[k] < revisions[i];
		if (older < TIMELINE_DELETES / 2 &&
			(chosen == TIMELINE_DELETES || counts[i] < counts[chosen] ||
			 (counts[i] == counts[chosen] && revisions[i] < revisions[chosen])))
			chosen = i;
	}
	return chosen;
}

static void
release_held(Applier *applier, uint64_t now_ns, bool is_final)
{
	DeleteLog *log = &applier->deletes;
	/* The offset makes a new bucket full, however recently the machine has booted. */
	uint64_t earned = now_ns + RECORD_BURST_NS;

	if (log->held.kind == DELETE_NONE ||
		(!is_final && bucket_level(&log->rate, earned, RECORD_BURST_NS) < RECORD_INTERVAL_NS))
		return;
	bucket_take(&log->rate, earned, RECORD_BURST_NS, RECORD_INTERVAL_NS, 0);
	log->held.recorded_ms = times_wall_ms(applier, now_ns);
	log_delete(&log->held);
	timeline_write_delete(applier->shm->timeline, choose_record(applier->shm->timeline),
						  &log->held);
	log->held.kind = DELETE_NONE;
}

/* Of the records that exceed the rate, the largest is kept, so a flood cannot hide it. */
static void
submit_record(Applier *applier, const LargeDelete *record, uint64_t now_ns)
{
	LargeDelete *held = &applier->deletes.held;

	if (held->kind == DELETE_NONE)
		*held = *record;
	else
	{
		uint64_t suppressed = held->suppressed + 1;
		uint64_t keys = held->suppressed_keys + Min(held->keys.count, record->keys.count);

		if (record->keys.count > held->keys.count)
			*held = *record;
		held->suppressed = suppressed;
		held->suppressed_keys = keys;
	}
	release_held(applier, now_ns, false);
}

/* ---- clients ---- */

void
deletes_forget_slot(Applier *applier, uint32_t slot)
{
	const Shm *shm = applier->shm;
	DeleteLog *log = &applier->deletes;
	Departed *departed = &log->departed[log->departed_count++ % DEPARTED_MAX];

	departed->slot = slot;
	departed->generation = atomic_load(&shm->heads[slot].generation);
	(void) published_client_read(&shm->areas[slot]->client, &departed->client);
}

/* Returns false unless this member has received the request, and still knows its connection. */
static bool
find_client(const Applier *applier, const RequestId *id, ClientDetails *client)
{
	const Shm *shm = applier->shm;

	if (id->member_id != shm->recovered->member_id || id->incarnation != shm->incarnation ||
		id->slot >= shm->layout.slot_count)
		return false;
	/* An area is not cleared before this process has acknowledged the death of its slot. */
	if (atomic_load(&shm->heads[id->slot].generation) == id->generation &&
		atomic_load(&shm->applier_acks[id->slot].generation) != id->generation)
		return published_client_read(&shm->areas[id->slot]->client, client);
	for (uint32_t i = 0; i < DEPARTED_MAX; i++)
	{
		const Departed *departed = &applier->deletes.departed[i];

		if (departed->slot != id->slot || departed->generation != id->generation)
			continue;
		*client = departed->client;
		return true;
	}
	return false;
}

/* A connection publishes only its latest user, who need not have sent this request. */
static const char *
certain_user(const ClientDetails *client)
{
	return client->has_several_users ? "" : client->user;
}

static void
set_client(LargeDelete *record, const ClientDetails *client)
{
	(void) snprintf(record->address, sizeof(record->address), "%s", client->address);
	(void) snprintf(record->user, sizeof(record->user), "%s", certain_user(client));
}

/* An entry names its user by number, unless that is an administrator. */
static void
complete_user(Applier *applier, LargeDelete *record, uint32_t user_number)
{
	if (record->user[0] == '\0' && user_number != 0)
		store_user_name(applier->store, user_number, record->user, sizeof(record->user));
}

/* ---- bursts ---- */

/* Compares addresses without their ports. */
static bool
is_same_host(const char *a, const char *b)
{
	const char *port = strrchr(a, ':');

	return port != NULL ? strncmp(a, b, (size_t) (port - a) + 1) == 0 : strcmp(a, b) == 0;
}

/* Returns the client's burst, or else an unused one, or else the smallest. */
static Burst *
find_burst(DeleteLog *log, const ClientDetails *client, uint32_t user_number, bool *is_own)
{
	Burst *spare = log->burst_count < BURSTS_MAX ? &log->bursts[log->burst_count] : log->bursts;

	for (Burst *burst = log->bursts; burst < log->bursts + log->burst_count; burst++)
	{
		*is_own = burst->latest_ns != 0 && burst->user_number == user_number &&
				  is_same_host(burst->record.address, client->address) &&
				  strcmp(burst->record.user, certain_user(client)) == 0;
		if (*is_own)
			return burst;
		if (burst->latest_ns == 0 ||
			(spare->latest_ns != 0 && burst->record.keys.count < spare->record.keys.count))
			spare = burst;
	}
	*is_own = false;
	return spare;
}

static void
finish_burst(Applier *applier, Burst *burst, uint64_t now_ns)
{
	if (burst->record.keys.count >= LARGE_DELETE_KEYS || burst->is_continued)
	{
		complete_user(applier, &burst->record, burst->user_number);
		submit_record(applier, &burst->record, now_ns);
	}
	burst->latest_ns = 0;
}

/* A burst that is too small for a record is forgotten, so it must not end within a larger one. */
static bool
is_due(const Burst *burst, uint64_t now_ns)
{
	return now_ns - burst->began_ns >= BURST_MAX_NS &&
		   (burst->record.keys.count >= LARGE_DELETE_KEYS || burst->is_continued ||
			now_ns - burst->latest_ns >= BURST_GAP_NS);
}

static void
add_to_burst(Applier *applier, const WalRecord *record, const EntryHeader *entry, uint64_t began_ns,
			 uint64_t now_ns)
{
	DeleteLog *log = &applier->deletes;
	int64_t revision = store_root(applier->store)->revision;
	ClientDetails client;
	bool is_own, is_continued = false;
	Burst *burst;

	if (!find_client(applier, &entry->id, &client))
		return;
	burst = find_burst(log, &client, entry_user(entry), &is_own);
	is_own = is_own && now_ns - burst->latest_ns < BURST_PAUSE_NS;
	if (burst->latest_ns != 0 && (!is_own || is_due(burst, now_ns)))
	{
		is_continued = is_own && burst->record.keys.count >= LARGE_DELETE_KEYS;
		finish_burst(applier, burst, now_ns);
	}
	if (burst->latest_ns == 0)
	{
		*burst = (Burst){.began_ns = now_ns,
						 .is_continued = is_continued,
						 .user_number = entry_user(entry),
						 .record = {.kind = DELETE_BURST,
									.time_ms = deleted_at_ms(applier, record, began_ns),
									.revision = revision,
									.member_id = entry->id.member_id}};
		set_client(&burst->record, &client);
		log->burst_count = Max(log->burst_count, (uint32_t) (burst - log->bursts) + 1);
	}
	burst->latest_ns = Max(now_ns, 1);
	burst->record.last_revision = revision;
	deleted_keys_merge(&burst->record.keys, store_deleted(applier->store));
}

/* ---- entries ---- */

static void
record_large(Applier *applier, const WalRecord *entry, const EntryHeader *header, uint64_t began_ns,
			 uint64_t now_ns)
{
	LargeDelete record = {.kind =
							  entry->header.kind == ENTRY_TXN ? DELETE_TRANSACTION : DELETE_RANGE,
						  .time_ms = deleted_at_ms(applier, entry, began_ns),
						  .revision = store_root(applier->store)->revision,
						  .member_id = header->id.member_id,
						  .keys = *store_deleted(applier->store)};
	ClientDetails client;

	record.last_revision = record.revision;
	if (entry->header.kind == ENTRY_LEASE_REVOKE)
	{
		EntryLeaseRevoke revoke;

		memcpy(&revoke, entry->payload + sizeof(*header), sizeof(revoke));
		record.kind = revoke.granted_at != 0 ? DELETE_LEASE_EXPIRED : DELETE_LEASE_REVOKED;
		record.lease = revoke.id;
	}
	if (find_client(applier, &header->id, &client))
		set_client(&record, &client);
	complete_user(applier, &record, entry_user(header));
	submit_record(applier, &record, now_ns);
}

void
deletes_note_entry(Applier *applier, const WalRecord *entry, const EntryHeader *header,
				   uint64_t began_ns, uint64_t now_ns)
{
	const DeletedKeys *keys = store_deleted(applier->store);

	if (keys->count >= LARGE_DELETE_KEYS)
		record_large(applier, entry, header, began_ns, now_ns);
	else if (keys->count > 0)
		add_to_burst(applier, entry, header, began_ns, now_ns);
}

void
deletes_flush(Applier *applier, uint64_t now_ns, bool is_final)
{
	DeleteLog *log = &applier->deletes;

	for (Burst *burst = log->bursts; burst < log->bursts + log->burst_count; burst++)
		if (burst->latest_ns != 0 && (is_final || now_ns >= burst->latest_ns + BURST_PAUSE_NS))
			finish_burst(applier, burst, now_ns);
	while (log->burst_count > 0 && log->bursts[log->burst_count - 1].latest_ns == 0)
		log->burst_count--;
	release_held(applier, now_ns, is_final);
}
