/*
 * follow.c
 *	  Live migration: applies the data of the source cluster.
 *
 * src/backend/storage/store/write/follow.c
 */
#include "rusd.h"

#include "../store_int.h"
#include "base/format/follow.h"
#include "base/ipc/leases.h"
#include "base/utils/log.h"
#include "storage/store/import.h"
#include "storage/store/lease.h"
#include "storage/store/restored.h"

/* ==== leases of the source ==== */

/*
 * A key may arrive before the TTL of its lease.  The lease is then created with a remaining time
 * above 0 (LEASE-60), which marks it as a placeholder.  When the TTL arrives, that is set to 0.
 */

/*
 * A placeholder keeps this TTL if the source is lost, so it is long enough for a client to renew.
 */
#define PLACEHOLDER_TTL_S 3600

/* Creates a placeholder for a key's lease if that does not exist, and then increments *created. */
static Status
ensure_lease(Store *store, int64_t id, uint64_t *created)
{
	LeaseState lease = {.id = id,
						.ttl = PLACEHOLDER_TTL_S,
						.remaining = PLACEHOLDER_TTL_S,
						.granted_at = store->index,
						.applied_ns = store->clock->monotonic_ns(store->clock)};
	LeaseState known;
	uint32_t slot;
	Status status;

	if (id == 0 || leases_find(store->shm, id, &slot, &known) == RUSD_OK)
		return RUSD_OK;
	(*created)++;
	status = lease_put_record(store, &lease);
	return status == RUSD_OK ? lease_tell(store, &lease) : status;
}

/* Detaches the key, and removes a placeholder lease that has no keys left. */
static Status
detach_from_lease(Store *store, int64_t id, Bytes key)
{
	LeaseState lease;
	uint32_t slot;
	Status status = lease_detach(store, id, key);

	if (status != RUSD_OK || id == 0 || leases_find(store->shm, id, &slot, &lease) != RUSD_OK ||
		lease.keys > 0 || lease.remaining == 0)
		return status;
	leases_remove(store->shm, id);
	return lease_remove_record(store, id);
}

/*
 * Mark and sweep: rusdctl follow sends all leases periodically, and this sets their `granted_at` to
 * the index of the entry.  An expired lease is not sent again, so follow_prune() recognizes it by
 * its old `granted_at`.  Sets result->value to the index of the entry.
 */
static Status
import_leases(Store *store, const EntryFollow *follow, ApplyResult *result)
{
	const EntryLeaseGrant *grants = (const EntryLeaseGrant *) (const void *) (follow + 1);
	Status status = RUSD_OK;

	if (leases_count(store->shm) + (uint64_t) follow->count > LEASES_MAX)
		result->status = RUSD_TOO_MANY_LEASES;
	for (uint32_t i = 0; i < follow->count && status == RUSD_OK && result->status == RUSD_OK; i++)
	{
		LeaseState lease;
		uint32_t slot;

		status = ensure_lease(store, grants[i].id, &(uint64_t){0});
		if (status != RUSD_OK)
			break;
		Check(leases_find(store->shm, grants[i].id, &slot, &lease) == RUSD_OK);
		lease.ttl = Min(grants[i].granted, LEASE_TTL_MAX);
		lease.remaining = 0;
		lease.granted_at = store->index;
		status = lease_put_record(store, &lease);
		if (status == RUSD_OK)
			leases_put(store->shm, &lease);
	}
	result->value = store->index;
	return status;
}

/*
 * Finds the leases that were not sent in an entry with the index `since` or a higher one.  Leases
 * with keys stay until the deletion of these keys was copied.
 */
static Status
find_ended(const Store *store, uint64_t since, int64_t *ids, uint32_t *count)
{
	Snapshot snapshot;
	RecordWalk walk;
	Status status;

	*count = 0;
	store_building(store, &snapshot);
	for (status = lease_first_record(&walk, &snapshot);
		 status == RUSD_OK && *count < FOLLOW_PRUNE_MAX; status = system_next(&walk))
	{
		LeaseState lease;
		uint32_t slot;

		status = lease_read_record(&walk, &lease);
		if (status != RUSD_OK)
			return status;
		Check(leases_find(store->shm, lease.id, &slot, &lease) == RUSD_OK);
		if (lease.granted_at < since && lease.keys == 0)
			ids[(*count)++] = lease.id;
	}
	return status == RUSD_END ? RUSD_OK : status;
}

/* Removes leases that have expired in the source cluster.  Sets result->value to their number. */
static Status
follow_prune(Store *store, const EntryFollow *follow, ApplyResult *result)
{
	int64_t ids[FOLLOW_PRUNE_MAX];
	uint32_t count;
	Status status = find_ended(store, follow->number, ids, &count);

	for (uint32_t i = 0; i < count && status == RUSD_OK; i++)
	{
		leases_remove(store->shm, ids[i]);
		status = lease_remove_record(store, ids[i]);
	}
	result->value = count;
	return status;
}

/* ==== entries ==== */

/*
 * Applies the data of the source cluster until this cluster replaces it.
 *
 * The record "follow" of the system tree identifies the source.  While it exists, RootState has
 * ROOT_FOLLOWS and store_apply() rejects client requests.  So this cluster has no revisions, leases
 * or users of its own that could collide with the copied ones.
 *
 * After an interruption the same data may be sent again.  Changes already applied are skipped.
 */

#define FOLLOW_RECORD_NAME "follow"

typedef struct FollowRecord
{
	uint64_t source;
	/* The source's auth revision when its users were copied, or 0 if that copy is incomplete. */
	uint64_t auth_revision;
	uint32_t auth_enabled;
	uint32_t reserved;
} FollowRecord;

StaticAssert(sizeof(FollowRecord) == 24, "disk format");

static Status
find_follow_record(const Snapshot *snapshot, FollowRecord *record)
{
	return system_read_fixed(snapshot, FOLLOW_RECORD_NAME, record, sizeof(*record));
}

static Status
follow_read_record(const Store *store, FollowRecord *record)
{
	Snapshot snapshot;

	store_building(store, &snapshot);
	return find_follow_record(&snapshot, record);
}

Status
auth_state_enforced(const Snapshot *snapshot, AuthState *state)
{
	FollowRecord record = {0};
	Status status = auth_state(snapshot, state);

	if (likely((snapshot->root.alarms & ROOT_FOLLOWS) == 0) || status != RUSD_OK)
		return status;
	state->is_standby = true;
	status = find_follow_record(snapshot, &record);
	state->enabled = record.auth_enabled != 0;
	state->source_revision = record.auth_revision;
	/* A salvage may have lost the record.  Only a source without root was certainly open. */
	if (status == RUSD_NOT_FOUND)
	{
		status = user_number(snapshot, auth_root, &(uint32_t){0});
		state->enabled = status == RUSD_OK;
	}
	return status == RUSD_NOT_FOUND ? RUSD_OK : status;
}

static Status
write_record(Store *store, const FollowRecord *record)
{
	return system_put(store, FOLLOW_RECORD_NAME, (Bytes){0},
					  (Bytes){(const uint8_t *) record, sizeof(*record)});
}

Status
store_export_standby(const Snapshot *snapshot, Arena *arena, Bytes *record)
{
	return system_read(snapshot, FOLLOW_RECORD_NAME, (Bytes){0}, arena, record);
}

Status
store_import_standby(Store *store, Bytes record)
{
	if (record.length != sizeof(FollowRecord))
		return RUSD_DAMAGED;
	store->state.alarms |= ROOT_FOLLOWS;
	return system_put(store, FOLLOW_RECORD_NAME, (Bytes){0}, record);
}

Status
store_import_standby_auth(Store *store, Bytes record)
{
	FollowRecord copied;

	if (record.length != sizeof(copied))
		return RUSD_DAMAGED;
	memcpy(&copied, record.data, sizeof(copied));
	if (copied.auth_enabled == 0)
		return RUSD_OK;
	return store_import_auth(store, true, Max(copied.auth_revision, store->auth.revision));
}

/* ---- the bump of a standby that was restored below level 21 ---- */

/* Stored promotions depend on this record, so backups and replays keep one that exists. */
#define BUMP_RECORD_NAME "follow-bump"

Status
store_read_standby_bump(const Snapshot *snapshot, int64_t *revision)
{
	Status status;

	*revision = 0;
	status = system_read_fixed(snapshot, BUMP_RECORD_NAME, revision, sizeof(*revision));
	return status == RUSD_NOT_FOUND ? RUSD_OK : status;
}

Status
store_import_standby_bump(Store *store, int64_t revision)
{
	return system_put(store, BUMP_RECORD_NAME, (Bytes){0},
					  (Bytes){(const uint8_t *) &revision, sizeof(revision)});
}

/* Removes the record.  *revision is 0 if there was none. */
static Status
take_bump(Store *store, int64_t *revision)
{
	Snapshot snapshot;
	Status status;

	store_building(store, &snapshot);
	status = store_read_standby_bump(&snapshot, revision);
	return status == RUSD_OK && *revision != 0 ? system_remove(store, BUMP_RECORD_NAME, (Bytes){0})
											   : status;
}

/* ---- start ---- */

/*
 * Starts the migration.  If it is running, only sets result->value to FollowRecord.auth_revision.
 */
static Status
follow_begin_copy(Store *store, const EntryFollow *follow, ApplyResult *result)
{
	FollowRecord record = {.source = follow->source};

	if ((store->state.alarms & ROOT_FOLLOWS) != 0)
	{
		Status status = follow_read_record(store, &record);

		result->value = record.auth_revision;
		if (follow->enabled != 0 && record.auth_enabled != 0)
			result->value |= FOLLOW_AUTH_ENABLED;
		return status;
	}
	if (store->state.revision > 1 || store->auth.revision > 1 || leases_count(store->shm) > 0)
	{
		result->status = RUSD_NOT_EMPTY;
		return RUSD_OK;
	}
	store->state.alarms |= ROOT_FOLLOWS;
	if (!store_repeats(store))
		log_info("this cluster replicates from another cluster, and serves no clients until "
				 "'rusdctl follow --switch'",
				 LOG_ID("cluster-id", follow->source));
	return write_record(store, &record);
}

/* ---- versions of keys ---- */

/*
 * Finds the newest change that was copied.  Sets *main to 0 if there is none, or if a compaction
 * has removed it.
 */
static Status
find_last_change(Store *store, int64_t *main, uint64_t *sub)
{
	TreeCursor cursor;
	Status status = tree_seek_before(&cursor, &store->access, store->revisions.root, NULL);

	*main = status == RUSD_OK ? (int64_t) cursor.cell.hi : 0;
	*sub = status == RUSD_OK ? cursor.cell.lo : 0;
	return status == RUSD_END ? RUSD_OK : status;
}

/* If the lease of the key is not known yet, creates the lease and adds 1 to *created. */
static Status
import_one_version(Store *store, const EntryVersion *item, uint64_t *created)
{
	ImportedVersion version = {.main = item->main,
							   .sub = item->sub,
							   .is_tombstone = item->is_tombstone != 0,
							   .key = version_key(item),
							   .record = {.create_revision = item->create_revision,
										  .version = item->version,
										  .lease = item->lease},
							   .value = version_value(item)};
	int64_t old_lease;
	Status status = import_version(store, &version, &old_lease);

	if (status != RUSD_OK || old_lease == item->lease)
		return status;
	status = detach_from_lease(store, old_lease, version.key);
	if (status == RUSD_OK)
		status = ensure_lease(store, item->lease, created);
	return status == RUSD_OK ? lease_attach(store, item->lease, version.key) : status;
}

/*
 * Writes copied versions of keys into the store.  If a key is copied before its lease, creates the
 * lease, and counts it in result->value.
 */
static Status
import_versions(Store *store, const EntryFollow *follow, ApplyResult *result)
{
	const EntryVersion *version = follow_versions(follow);
	int64_t revision = store->state.revision;
	int64_t main;
	uint64_t sub;
	Status status = find_last_change(store, &main, &sub);

	if (leases_count(store->shm) + (uint64_t) follow->count > LEASES_MAX)
	{
		result->status = RUSD_TOO_MANY_LEASES;
		return status;
	}
	/* rusdctl follow names a revision only once it has verified that the source has this history. */
	if (status == RUSD_OK && follow->number != 0)
		status = take_bump(store, &(int64_t){0});
	for (uint32_t i = 0; i < follow->count && status == RUSD_OK;
		 i++, version = version_next(version))
	{
		if (version->main < revision ||
			(version->main == revision && (version->main != main || version->sub <= sub)))
			continue;
		status = import_one_version(store, version, &result->value);
		revision = main = version->main;
		sub = version->sub;
	}
	/*
	 * If the other cluster has compacted its newest changes, none of the copied versions has the
	 * newest revision of that cluster.  So the entry also names this revision, in follow->number.
	 */
	store_import_revision(store, Max(revision, (int64_t) follow->number));
	store->main = store->state.revision;
	return status;
}

/* ---- users and roles ---- */

/* Removes some users, or some roles if there are no users.  result->value is their number. */
static Status
remove_users_and_roles(Store *store, ApplyResult *result)
{
	static const struct
	{
		Status (*names)(const Snapshot *snapshot, Arena *arena, Bytes **names, uint32_t *count);
		AuthAction action;
	} kinds[] = {{.names = auth_user_names, .action = AUTH_USER_DELETE},
				 {.names = auth_role_names, .action = AUTH_ROLE_DELETE}};
	Status status = RUSD_OK;

	for (size_t i = 0; i < lengthof(kinds) && result->value == 0 && status == RUSD_OK; i++)
	{
		Arena arena = {0};
		Snapshot snapshot;
		Bytes *names;
		uint32_t count = 0;

		store_building(store, &snapshot);
		status = kinds[i].names(&snapshot, &arena, &names, &count);
		count = Min(count, FOLLOW_FORGET_MAX);
		for (uint32_t k = 0; k < count && status == RUSD_OK; k++)
			status = auth_apply(store, &(AuthEntry){.action = kinds[i].action, .name = names[k]},
								&result->status);
		result->value = count;
		arena_destroy(&arena);
	}
	return status;
}

static Status
save_auth_state(Store *store, uint64_t revision, bool enabled)
{
	FollowRecord record;
	Status status = follow_read_record(store, &record);

	record.auth_revision = revision;
	record.auth_enabled = enabled;
	return status == RUSD_OK ? write_record(store, &record) : status;
}

/*
 * May this refusal be ignored?  An entry may be sent twice, and old versions of etcd have accepted
 * permissions for empty ranges.
 */
static bool
is_harmless(AuthAction action, Status outcome)
{
	return outcome == RUSD_ROLE_EXISTS || outcome == RUSD_USER_EXISTS ||
		   (action == AUTH_ROLE_PERMIT && outcome == RUSD_INVALID_AUTH_MANAGEMENT);
}

/*
 * Applies changes of users and roles that were copied.  If a permission is refused, the changes
 * after it are still applied.  If any other change is refused, and is_harmless() is false, the
 * changes after it are not applied.
 *
 * Do not change this rule: stored entries must keep their effect.
 */
static Status
import_users(Store *store, const EntryFollow *follow, ApplyResult *result)
{
	const EntryAuth *item = (const EntryAuth *) (const void *) (follow + 1);
	Status refusal = RUSD_OK;
	Status status = RUSD_OK;

	store->withdrawn = ALL_USER_BUCKETS; /* a standby logs no restrictions */
	for (uint32_t i = 0; i < follow->count && status == RUSD_OK && result->status == RUSD_OK;
		 i++, item = auth_item_next(item))
	{
		AuthEntry entry = entry_auth(&(EntryBody){.data = (const uint8_t *) item});
		Status outcome = RUSD_OK;

		status = auth_apply(store, &entry, &outcome);
		if (is_harmless(entry.action, outcome))
			continue;
		if (entry.action == AUTH_ROLE_PERMIT)
			refusal = outcome != RUSD_OK ? outcome : refusal;
		else
			result->status = outcome;
	}
	if (status != RUSD_OK || result->status != RUSD_OK)
		return status;
	result->status = refusal;
	return save_auth_state(store, follow->number, follow->enabled != 0);
}

/* ---- switchover ---- */

/* Sets result->value to 0 unless the entry skips or has an EntryFollowEnd. */
static Status
finish_migration(Store *store, const EntryFollow *follow, ApplyResult *result)
{
	int64_t bumped = 0;
	FollowRecord record;
	Status status = follow_read_record(store, &record);

	if (status != RUSD_OK)
		return status;
	if (record.auth_revision == 0)
	{
		result->status = RUSD_COPY_UNFINISHED;
		return RUSD_OK;
	}
	status = system_remove(store, FOLLOW_RECORD_NAME, (Bytes){0});
	if (status == RUSD_OK)
		status = store_import_auth(store, record.auth_enabled != 0, record.auth_revision);
	if (status == RUSD_OK)
		status = take_bump(store, &bumped);
	if (status == RUSD_OK && bumped > store->state.revision)
		status = store_import_compaction(store, bumped);
	if (status == RUSD_OK)
		status = skip_promote(store, follow);
	result->value = follow->number != 0 ? follow->number : follow->count;
	store->state.alarms &= ~(uint64_t) ROOT_FOLLOWS;
	if (!store_repeats(store))
		log_info("this cluster has replaced the old cluster, and serves clients from now on",
				 LOG_ID("cluster-id", record.source),
				 LOG_UNSIGNED("revision", (uint64_t) store->state.revision));
	return status;
}

/* ---- entries ---- */

/* Sets *outcome to an error unless the entry names the source of this cluster's migration. */
static Status
check_source(Store *store, const EntryFollow *follow, Status *outcome)
{
	FollowRecord record;
	Status status;

	if ((store->state.alarms & ROOT_FOLLOWS) == 0)
	{
		*outcome = follow->action == FOLLOW_BEGIN ? RUSD_OK : RUSD_NOT_FOLLOWING;
		return RUSD_OK;
	}
	status = follow_read_record(store, &record);
	/* FOLLOW_END may have source 0, because the ID of a lost cluster may be unknown. */
	if (status == RUSD_OK && record.source != follow->source &&
		(follow->action != FOLLOW_END || follow->source != 0))
		*outcome = RUSD_FOLLOWS_ANOTHER;
	return status;
}

Status
apply_follow(Store *store, const EntryBody *body, ApplyResult *result)
{
	const EntryFollow *follow = (const EntryFollow *) (const void *) body->data;
	EntryCompact compact = {.revision = (int64_t) follow->number};
	Status status = check_source(store, follow, &result->status);

	if (status != RUSD_OK || result->status != RUSD_OK)
		return status;
	switch ((FollowAction) follow->action)
	{
		case FOLLOW_BEGIN:
			return follow_begin_copy(store, follow, result);
		case FOLLOW_VERSIONS:
			return import_versions(store, follow, result);
		case FOLLOW_LEASES:
			return import_leases(store, follow, result);
		case FOLLOW_PRUNE:
			return follow_prune(store, follow, result);
		case FOLLOW_COMPACT:
			if (compact.revision <= store->state.compacted)
				return RUSD_OK;
			return apply_compact(store, &(EntryBody){.data = (const uint8_t *) &compact}, result);
		case FOLLOW_FORGET:
			status = save_auth_state(store, 0, false);
			return status == RUSD_OK ? remove_users_and_roles(store, result) : status;
		case FOLLOW_USERS:
			return import_users(store, follow, result);
		case FOLLOW_END:
			return finish_migration(store, follow, result);
		case FOLLOW_ACTION_END:
			break;
	}
	return RUSD_INVALID;
}
