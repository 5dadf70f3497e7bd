/*
 * export.c
 *	  Supplies the pairs of all buckets in two passes: one to measure them, one to write them.
 *
 * Nearly all pairs are key versions, which the file stores in revision order.  Their total length does
 * not depend on the order, so the scan that finds them also measures them.  All other pairs are
 * measured in file order.
 *
 * Runs in backends.
 *
 * src/backend/etcdformat/export/export.c
 */
#include "rusd.h"

#include "auth.pb-c.h"
#include "base/ipc/work.h"
#include "base/utils/arena.h"
#include "etcdformat/bolt/digest.h"
#include "etcdformat/bolt/schema.h"
#include "etcdformat/bolt/write.h"
#include "etcdformat/export/export.h"
#include "lease.pb-c.h"
#include "network/json/compose.h"
#include "rpc.pb-c.h"
#include "storage/store/auth.h"
#include "storage/store/budget.h"
#include "storage/store/history.h"
#include "storage/store/lease.h"
#include "storage/store/restored.h"
#include "storage/store/skip.h"
#include "storage/store/system.h"
#include "storage/wal/recovery.h"

typedef struct ExportPair
{
	Bytes key;
	Bytes value;
} ExportPair;

typedef struct ExportList
{
	ExportPair *pairs; /* in ascending order of their keys */
	uint32_t count;
	uint32_t capacity;
} ExportList;

/* ---- leases, users and roles as the messages that etcd stores -------------------------------- */

/* These functions encode the current record of the walk.  Key and value are in the arena. */

/* Encodes a message into the arena. */
static Status
encode_message(const ProtobufCMessage *message, Arena *arena, Bytes *result)
{
	size_t length = protobuf_c_message_get_packed_size(message);
	uint8_t *buffer = arena_alloc(arena, length);

	if (buffer == NULL)
		return RUSD_MEMORY_EXCEEDED;
	*result = (Bytes){buffer, protobuf_c_message_pack(message, buffer)};
	return RUSD_OK;
}

static Status
encode_lease(const RecordWalk *walk, Arena *arena, ExportPair *pair)
{
	Leasepb__Lease message = LEASEPB__LEASE__INIT;
	uint8_t *key = arena_alloc(arena, SCHEMA_NUMBER_BYTES);
	LeaseState lease;
	Status status = lease_read_record(walk, &lease);

	if (key == NULL)
		return RUSD_MEMORY_EXCEEDED;
	if (status != RUSD_OK)
		return status;
	schema_put_number(key, (uint64_t) lease.id);
	pair->key = (Bytes){key, SCHEMA_NUMBER_BYTES};
	message.id = lease.id;
	message.ttl = lease.ttl;
	message.remainingttl = lease.remaining;
	message.granted_at = lease.granted_at;
	message.attached_at = lease.attached_at;
	message.attached_by = lease.attached_by;
	message.others_at = lease.others_at;
	return encode_message(&message.base, arena, &pair->value);
}

/* protobuf needs a NUL at the end of each name, which the stored names do not have. */
static Status
names_of_roles(const AuthUser *user, Arena *arena, char ***names)
{
	*names = arena_alloc(arena, user->role_count * sizeof(char *));
	if (*names == NULL)
		return RUSD_MEMORY_EXCEEDED;
	for (uint32_t i = 0; i < user->role_count; i++)
	{
		char *name = arena_zalloc(arena, user->roles[i].length + 1);

		if (name == NULL)
			return RUSD_MEMORY_EXCEEDED;
		memcpy(name, user->roles[i].data, user->roles[i].length);
		(*names)[i] = name;
	}
	return RUSD_OK;
}

static ProtobufCBinaryData
field_of(Bytes bytes)
{
	return (ProtobufCBinaryData){.len = bytes.length, .data = (uint8_t *) (uintptr_t) bytes.data};
}

static Status
encode_user(const RecordWalk *walk, Arena *arena, ExportPair *pair)
{
	Authpb__User message = AUTHPB__USER__INIT;
	Authpb__UserAddOptions options = AUTHPB__USER_ADD_OPTIONS__INIT;
	AuthUser user;
	Status status = auth_read_user(walk, arena, &pair->key, &user);

	if (status == RUSD_OK)
		status = names_of_roles(&user, arena, &message.roles);
	if (status != RUSD_OK)
		return status;
	message.name = field_of(pair->key);
	message.password = field_of(user.hash);
	message.n_roles = user.role_count;
	message.options = &options;
	options.no_password = user.no_password;
	return encode_message(&message.base, arena, &pair->value);
}

static Status
encode_role(const RecordWalk *walk, Arena *arena, ExportPair *pair)
{
	Authpb__Role message = AUTHPB__ROLE__INIT;
	Authpb__Permission *permissions;
	AuthRole role;
	Status status = auth_read_role(walk, arena, &pair->key, &role);

	if (status != RUSD_OK)
		return status;
	permissions = arena_alloc(arena, role.permission_count * sizeof(*permissions));
	message.keypermission = arena_alloc(arena, role.permission_count * sizeof(permissions));
	if (permissions == NULL || message.keypermission == NULL)
		return RUSD_MEMORY_EXCEEDED;
	for (uint32_t i = 0; i < role.permission_count; i++)
	{
		authpb__permission__init(&permissions[i]);
		permissions[i].permtype = (Authpb__Permission__Type) role.permissions[i].type;
		permissions[i].key = field_of(role.permissions[i].key);
		permissions[i].range_end = field_of(role.permissions[i].range_end);
		message.keypermission[i] = &permissions[i];
	}
	message.name = field_of(pair->key);
	message.n_keypermission = role.permission_count;
	return encode_message(&message.base, arena, &pair->value);
}

/* ---- buckets that have only a few pairs ------------------------------------------------------ */

typedef struct ListBuilder
{
	const Snapshot *snapshot;
	Arena *arena;
	ExportList *lists; /* one for each bucket */
} ListBuilder;

/* Adds a pair.  Key and value are not copied. */
static Status
add_pair(const ListBuilder *lists, SchemaBucket bucket, Bytes key, Bytes value)
{
	ExportList *list = &lists->lists[bucket];

	if (list->count == list->capacity)
	{
		uint32_t capacity = Max(2 * list->capacity, 16);
		ExportPair *pairs = arena_alloc(lists->arena, capacity * sizeof(*pairs));

		if (pairs == NULL)
			return RUSD_MEMORY_EXCEEDED;
		if (list->count > 0)
			memcpy(pairs, list->pairs, list->count * sizeof(*pairs));
		list->pairs = pairs;
		list->capacity = capacity;
	}
	list->pairs[list->count++] = (ExportPair){key, value};
	return RUSD_OK;
}

/* Adds a pair with a copy of the value. */
static Status
add_copy(const ListBuilder *lists, SchemaBucket bucket, const char *key, Bytes value)
{
	uint8_t *copy = arena_alloc(lists->arena, value.length);

	if (copy == NULL)
		return RUSD_MEMORY_EXCEEDED;
	memcpy(copy, value.data, value.length);
	return add_pair(lists, bucket, bytes_of_text(key), (Bytes){copy, value.length});
}

static Status
add_number(const ListBuilder *lists, SchemaBucket bucket, const char *key, uint64_t number)
{
	uint8_t value[SCHEMA_NUMBER_BYTES];

	schema_put_number(value, number);
	return add_copy(lists, bucket, key, (Bytes){value, sizeof(value)});
}

static Status
add_revision(const ListBuilder *lists, const char *key, int64_t revision)
{
	uint8_t value[SCHEMA_REVISION_MAX];
	size_t length;

	if (revision < 0)
		return RUSD_OK;
	length = schema_put_revision(value, &(SchemaRevision){.main = (uint64_t) revision});
	return add_copy(lists, SCHEMA_META, key, (Bytes){value, length});
}

/* ---- members ---- */

/* Makes the key of a member: its id in hex. */
static Status
id_key(const ListBuilder *lists, uint64_t id, Bytes *key)
{
	char *digits = arena_alloc(lists->arena, 17);

	if (digits == NULL)
		return RUSD_MEMORY_EXCEEDED;
	*key = (Bytes){(const uint8_t *) digits, (size_t) snprintf(digits, 17, "%" PRIx64, id)};
	return RUSD_OK;
}

static void
compose_member(JsonCompose *json, const StoreMember *member)
{
	char head[40];

	json->length = 0;
	snprintf(head, sizeof(head), "{\"id\":%" PRIu64, member->id);
	json_add(json, head);
	json_add_list(json, "peerURLs", member->peer_urls, member->peer_url_count);
	if (member->is_learner)
		json_add(json, ",\"isLearner\":true");
	json_add(json, ",\"name\":");
	json_add_string(json, member->name);
	json_add_list(json, "clientURLs", member->client_urls, member->client_url_count);
	json_add(json, "}");
}

static Status
add_member(const ListBuilder *lists, const StoreMember *member)
{
	JsonCompose json = {0};
	Bytes key;
	Status status = id_key(lists, member->id, &key);

	compose_member(&json, member);
	json.size = json.length;
	json.buffer = arena_alloc(lists->arena, json.size);
	if (status != RUSD_OK || json.buffer == NULL)
		return RUSD_MEMORY_EXCEEDED;
	compose_member(&json, member);
	return add_pair(lists, SCHEMA_MEMBERS, key,
					(Bytes){(const uint8_t *) json.buffer, json.length});
}

/* Adds a list with the ids of all voters, or of all learners, as numbers. */
static Status
compose_ids(JsonCompose *json, const Snapshot *snapshot, const char *name, bool learners)
{
	StoreMember member;
	uint64_t after = 0;
	uint32_t count = 0;
	char number[32];
	Status status;

	while ((status = store_next_member(snapshot, after, &member)) == RUSD_OK)
	{
		after = member.id;
		if (member.is_learner == learners && !member.is_witness)
		{
			json_add(json, count == 0 ? name : ",");
			snprintf(number, sizeof(number), "%" PRIu64, member.id);
			json_add(json, number);
			count++;
		}
		store_member_free(&member);
	}
	json_add(json, count == 0 ? "" : "],");
	return status == RUSD_END ? RUSD_OK : status;
}

static Status
compose_configuration(JsonCompose *json, const Snapshot *snapshot)
{
	Status status;

	json->length = 0;
	json_add(json, "{");
	status = compose_ids(json, snapshot, "\"voters\":[", false);
	if (status == RUSD_OK)
		status = compose_ids(json, snapshot, "\"learners\":[", true);
	json_add(json, "\"auto_leave\":false}");
	return status;
}

static Status
add_configuration(const ListBuilder *lists)
{
	JsonCompose json = {0};
	Status status = compose_configuration(&json, lists->snapshot);

	if (status != RUSD_OK)
		return status;
	json.size = json.length;
	json.buffer = arena_alloc(lists->arena, json.size);
	if (json.buffer == NULL)
		return RUSD_MEMORY_EXCEEDED;
	status = compose_configuration(&json, lists->snapshot);
	return status == RUSD_OK ? add_pair(lists, SCHEMA_META, bytes_of_text(SCHEMA_META_CONF_STATE),
										(Bytes){(const uint8_t *) json.buffer, json.length})
							 : status;
}

static Status
list_members(const ListBuilder *lists)
{
	StoreMember member;
	uint64_t id = 0;
	Bytes key;
	Status status;

	while ((status = store_next_member(lists->snapshot, id, &member)) == RUSD_OK)
	{
		id = member.id;
		status = member.is_witness ? RUSD_OK : add_member(lists, &member);
		store_member_free(&member);
		if (status != RUSD_OK)
			return status;
	}
	if (status != RUSD_END)
		return status;
	for (id = 0; (status = store_next_removed(lists->snapshot, id, &id)) == RUSD_OK;)
	{
		status = id_key(lists, id, &key);
		if (status == RUSD_OK)
			status = add_pair(lists, SCHEMA_MEMBERS_REMOVED, key, bytes_of_text(SCHEMA_REMOVED));
		if (status != RUSD_OK)
			return status;
	}
	return status == RUSD_END ? add_configuration(lists) : status;
}

/* ---- the other buckets ---- */

static Status
list_alarms(const ListBuilder *lists)
{
	AlarmMember *alarms;
	EntryFull *full;
	uint32_t count;
	uint32_t found;
	Status status = store_alarms(lists->snapshot, NULL, 0, &count);

	if (status != RUSD_OK || count == 0)
		return status;
	alarms = arena_alloc(lists->arena, count * sizeof(*alarms));
	full = arena_alloc(lists->arena, count * sizeof(*full));
	if (alarms == NULL || full == NULL)
		return RUSD_MEMORY_EXCEEDED;
	status = store_alarms(lists->snapshot, alarms, count, &found);
	for (uint32_t i = 0; i < count && status == RUSD_OK; i++)
	{
		Etcdserverpb__AlarmMember message = ETCDSERVERPB__ALARM_MEMBER__INIT;
		Bytes value = {0};
		Bytes key;

		message.memberid = alarms[i].member_id;
		message.alarm = (Etcdserverpb__AlarmType) alarms[i].alarm;
		full[i] = (EntryFull){.member_id = alarms[i].member_id,
							  .since = alarms[i].full_since,
							  .state = alarms[i].full};
		/* etcd ignores the value.  A restore needs it to replay the later entries of an archive. */
		if (alarms[i].full != FULL_BY_CLIENT)
			value = (Bytes){(const uint8_t *) &full[i], sizeof(full[i])};
		status = encode_message(&message.base, lists->arena, &key);
		if (status == RUSD_OK)
			status = add_pair(lists, SCHEMA_ALARM, key, value);
	}
	return status;
}

static Status
list_authentication(const ListBuilder *lists)
{
	AuthState state;
	uint8_t enabled;
	Status status = auth_state(lists->snapshot, &state);

	if (status != RUSD_OK)
		return status;
	enabled = state.enabled;
	status = add_copy(lists, SCHEMA_AUTH, SCHEMA_AUTH_ENABLED, (Bytes){&enabled, 1});
	/* Otherwise a root password would close the restored store [consensus-21]. */
	if (status == RUSD_OK && !state.enabled && state.tokens_after != 0)
		status = add_number(lists, SCHEMA_META, SCHEMA_META_AUTH_OFF, 1);
	return status == RUSD_OK ? add_number(lists, SCHEMA_AUTH, SCHEMA_AUTH_REVISION, state.revision)
							 : status;
}

/*
 * etcd refuses a file with a newer version than its own, and upgrades an older one.  Exported files
 * need nothing newer than 3.6.
 */
static Status
list_versions(const ListBuilder *lists)
{
	static const char version[] = "3.6.0";
	Status status = add_copy(lists, SCHEMA_CLUSTER, SCHEMA_CLUSTER_VERSION, bytes_of_text(version));

	return status == RUSD_OK
			   ? add_copy(lists, SCHEMA_META, SCHEMA_META_STORAGE, bytes_of_text(version))
			   : status;
}

/*
 * A compaction may be in progress, so the file has both its scheduled and its finished revision.
 * The server that opens the file completes it.
 */
static Status
list_positions(const ListBuilder *lists)
{
	const RootState *root = &lists->snapshot->root;
	Status status = add_number(lists, SCHEMA_META, SCHEMA_META_INDEX, root->applied_index);
	RootHistory history;

	if (status == RUSD_OK && shm_history_read(lists->snapshot->access->shm, &history) &&
		history.id != 0)
	{
		status = add_number(lists, SCHEMA_META, SCHEMA_META_HISTORY, history.id);
		if (status == RUSD_OK)
			status = add_number(lists, SCHEMA_META, SCHEMA_META_HISTORY_INDEX, root->applied_index);
	}
	if (status == RUSD_OK)
		status =
			add_number(lists, SCHEMA_META, SCHEMA_META_TERM, term_untagged(root->applied_term));
	if (status == RUSD_OK)
		status = add_number(lists, SCHEMA_META, SCHEMA_META_CLUSTER,
							lists->snapshot->access->shm->recovered->cluster_id);
	if (status == RUSD_OK)
		status = add_revision(lists, SCHEMA_META_SCHEDULED, root->compacted);
	return status == RUSD_OK ? add_revision(lists, SCHEMA_META_FINISHED, root->compaction_done)
							 : status;
}

static Status
list_witness(const ListBuilder *lists)
{
	uint64_t id;
	Status status = store_find_witness(lists->snapshot, &id, &(bool){false});

	return status == RUSD_OK && id != 0 ? add_number(lists, SCHEMA_META, SCHEMA_META_WITNESS, id)
										: status;
}

static Status
list_standby(const ListBuilder *lists)
{
	Bytes record;
	int64_t bumped;
	Status status;

	if ((lists->snapshot->root.alarms & ROOT_FOLLOWS) == 0)
		return RUSD_OK;
	status = store_read_standby_bump(lists->snapshot, &bumped);
	if (status == RUSD_OK && bumped != 0)
		status = add_number(lists, SCHEMA_META, SCHEMA_META_STANDBY_BUMP, (uint64_t) bumped);
	if (status == RUSD_OK)
		status = store_export_standby(lists->snapshot, lists->arena, &record);
	if (status == RUSD_OK)
		status = add_copy(lists, SCHEMA_META, SCHEMA_META_STANDBY, record);
	/* A salvage may have lost the record. */
	return status == RUSD_NOT_FOUND ? RUSD_OK : status;
}

static Status
list_skip(const ListBuilder *lists)
{
	SkipRecord record;
	Status status = store_read_skip(lists->snapshot, &record);

	if (status != RUSD_OK || (record.floor | record.due_above | record.term) == 0)
		return status;
	return add_copy(lists, SCHEMA_META, SCHEMA_META_SKIP, skip_encode(&record));
}

static Status
list_restrictions(const ListBuilder *lists)
{
	Bytes record;
	Status status = auth_export_restrictions(lists->snapshot, lists->arena, &record);

	if (status == RUSD_OK)
		status = add_pair(lists, SCHEMA_META, bytes_of_text(SCHEMA_META_RESTRICTIONS), record);
	return status == RUSD_NOT_FOUND ? RUSD_OK : status;
}

static Status
add_budget(const ListBuilder *lists, const BudgetState *budget)
{
	const size_t head = sizeof(SCHEMA_META_BUDGET);
	EntryBudget entry = {.of = budget->of, .name_length = budget->length};
	uint8_t *key = arena_alloc(lists->arena, head + budget->length);
	uint8_t *value = arena_alloc(lists->arena, sizeof(entry) + budget->length);

	if (key == NULL || value == NULL)
		return RUSD_MEMORY_EXCEEDED;
	memcpy(key, SCHEMA_META_BUDGET, head - 1);
	key[head - 1] = (uint8_t) ('0' + budget->of);
	memcpy(key + head, budget->name, budget->length);
	memcpy(entry.limits, budget->limits, sizeof(entry.limits));
	memcpy(value, &entry, sizeof(entry));
	memcpy(value + sizeof(entry), budget->name, budget->length);
	return add_pair(lists, SCHEMA_META, (Bytes){key, head + budget->length},
					(Bytes){value, sizeof(entry) + budget->length});
}

static Status
list_budgets(const ListBuilder *lists)
{
	BudgetState budget;
	RecordWalk walk;

	for (BudgetOf of = BUDGET_OF_PREFIX; of < BUDGET_OF_END; of++)
	{
		Status status = budget_first(&walk, lists->snapshot, of);

		while (status == RUSD_OK)
		{
			status = budget_read(&walk, of, &budget);
			if (status == RUSD_OK)
				status = add_budget(lists, &budget);
			if (status == RUSD_OK)
				status = system_next(&walk);
		}
		if (status != RUSD_END)
			return status;
	}
	return RUSD_OK;
}

static int
compare_pairs(const void *a, const void *b)
{
	return compare_bytes(((const ExportPair *) a)->key, ((const ExportPair *) b)->key);
}

/* Builds the small buckets in the arena.  The large ones are streamed pair by pair. */
static Status
build_small_buckets(const Snapshot *snapshot, Arena *arena, ExportList lists[SCHEMA_BUCKETS])
{
	static Status (*const builders[])(const ListBuilder *lists) = {
		list_members, list_alarms,  list_authentication, list_versions,     list_positions,
		list_budgets, list_witness, list_standby,        list_restrictions, list_skip};
	ListBuilder all = {.snapshot = snapshot, .arena = arena, .lists = lists};
	Status status = RUSD_OK;

	for (size_t i = 0; i < lengthof(builders) && status == RUSD_OK; i++)
		status = builders[i](&all);
	for (uint32_t bucket = 0; bucket < SCHEMA_BUCKETS; bucket++)
		if (lists[bucket].count > 0)
			qsort(lists[bucket].pairs, lists[bucket].count, sizeof(ExportPair), compare_pairs);
	return status;
}

/* ---- all pairs -------------------------------------------------------------------------------- */

/* A slice takes a few tenths of a millisecond. */
#define PAIRS_PER_SLICE 2000

struct Export
{
	BoltSource source;
	const Snapshot *snapshot;
	Arena *arena;
	Arena pair_arena; /* holds the last encoded pair */
	ExportList lists[SCHEMA_BUCKETS];
	BoltSize sizes[SCHEMA_BUCKETS];
	HistoryReader *history;
	HistorySize history_size;
	BoltWriter *writer;
	uint64_t pulled; /* bytes */
	Digest *digest;  /* of those; NULL after export_digest() */
	/* The position of the source. */
	uint32_t bucket;
	bool begun; /* the first pair of the bucket was returned */
	uint32_t position;
	int64_t newest;      /* revision of the last version that was returned */
	bool emitted_marker; /* the empty record of next_key() was returned */
	RecordWalk records;
	/* The value of the last pair: either complete in `value`, or streamed by `record`. */
	Bytes value;
	HistoryRecord record;
	uint8_t revision[SCHEMA_REVISION_MAX];
};

/* ---- pairs ---- */

static Status
next_listed(Export *export, BoltPair *pair)
{
	const ExportList *list = &export->lists[export->bucket];

	if (export->position == list->count)
		return RUSD_END;
	export->value = list->pairs[export->position].value;
	*pair = (BoltPair){list->pairs[export->position].key, export->value.length};
	export->position++;
	return RUSD_OK;
}

static Status
next_version(Export *export, BoltPair *pair)
{
	const HistoryRecord *record = &export->record;
	SchemaRevision revision;
	Status status = history_next(export->history, &export->record);

	if (status != RUSD_OK)
		return status;
	export->newest = record->main;
	revision = (SchemaRevision){
		.main = (uint64_t) record->main, .sub = record->sub, .is_tombstone = record->is_delete};
	*pair = (BoltPair){{export->revision, schema_put_revision(export->revision, &revision)},
					   record->length};
	return RUSD_OK;
}

/* Is a compaction still removing versions? */
static bool
is_compacting(const Export *export)
{
	const RootState *root = &export->snapshot->root;

	return root->compaction_done < root->compacted;
}

/*
 * etcd derives its revision only from records and finished compactions.  After a skip, or a restore
 * with --bump-revision, the highest revision has no change.  So the export ends with an empty record
 * at that revision, as etcdutl's does.
 */
static Status
next_key(Export *export, BoltPair *pair)
{
	Status status = export->emitted_marker ? RUSD_END : next_version(export, pair);
	const RootState *root = &export->snapshot->root;
	SchemaRevision revision = {.main = (uint64_t) root->revision};

	if (status != RUSD_END || export->emitted_marker ||
		(root->revision == 1 && root->compacted < 1) || export->newest >= root->revision ||
		(root->compacted == root->revision && !is_compacting(export)))
		return status;
	export->emitted_marker = true;
	*pair = (BoltPair){.key = {export->revision, schema_put_revision(export->revision, &revision)}};
	return RUSD_OK;
}

typedef struct Table
{
	Status (*first)(RecordWalk *walk, const Snapshot *snapshot);
	Status (*read)(const RecordWalk *walk, Arena *arena, ExportPair *pair);
} Table;

static const Table tables[SCHEMA_BUCKETS] = {
	[SCHEMA_AUTH_ROLES] = {.first = auth_first_role, .read = encode_role},
	[SCHEMA_AUTH_USERS] = {.first = auth_first_user, .read = encode_user},
	[SCHEMA_LEASE] = {.first = lease_first_record, .read = encode_lease},
};

static Status
next_record(Export *export, BoltPair *pair)
{
	const Table *table = &tables[export->bucket];
	ExportPair encoded;
	Status status = export->begun ? system_next(&export->records)
								  : table->first(&export->records, export->snapshot);

	if (status != RUSD_OK)
		return status;
	arena_reset(&export->pair_arena);
	status = table->read(&export->records, &export->pair_arena, &encoded);
	if (status != RUSD_OK)
		return status;
	export->value = encoded.value;
	*pair = (BoltPair){encoded.key, encoded.value.length};
	return RUSD_OK;
}

static void
begin_bucket(Export *export, uint32_t bucket)
{
	export->bucket = bucket;
	export->begun = false;
	export->position = 0;
}

static Status
source_next(BoltSource *source, BoltPair *pair)
{
	Export *export = (Export *) source;
	Status status;

	if (export->bucket == SCHEMA_KEY)
		status = next_key(export, pair);
	else if (tables[export->bucket].first != NULL)
		status = next_record(export, pair);
	else
		status = next_listed(export, pair);
	export->begun = true;
	if (status == RUSD_END)
		begin_bucket(export, export->bucket + 1);
	return status;
}

static Status
source_read(BoltSource *source, uint8_t *buffer, size_t length)
{
	Export *export = (Export *) source;

	if (export->bucket == SCHEMA_KEY && !export->emitted_marker)
		return history_read(&export->record.encoder, export->snapshot, buffer, length);
	(void) bytes_take(&export->value, buffer, length);
	return RUSD_OK;
}

/* ---- the file ---- */

Status
export_create(const Snapshot *snapshot, Arena *arena, Export **result)
{
	Export *export = arena_zalloc(arena, sizeof(*export));
	Status status;

	if (export == NULL)
		return RUSD_MEMORY_EXCEEDED;
	export->source = (BoltSource){.next = source_next, .read = source_read};
	export->snapshot = snapshot;
	export->arena = arena;
	arena_init(&export->pair_arena, arena->budget);
	status = history_open(snapshot, arena, &export->history);
	if (status != RUSD_OK)
		return status;
	*result = export;
	export->digest = digest_begin();
	if (export->digest == NULL)
		return RUSD_MEMORY_EXCEEDED;
	return build_small_buckets(snapshot, arena, export->lists);
}

static Status
measure_keys(Export *export)
{
	HistorySize *size = &export->history_size;
	uint64_t records;
	Status status = history_measure(export->history, PAIRS_PER_SLICE, size);

	if (status != RUSD_END)
		return status;
	records = size->records + is_compacting(export);
	export->sizes[SCHEMA_KEY] =
		(BoltSize){.pairs = records,
				   .key_bytes = records * (SCHEMA_REVISION_MAX - 1) + size->deletions,
				   .value_bytes = size->bytes,
				   .longest_key = SCHEMA_REVISION_MAX};
	begin_bucket(export, SCHEMA_KEY + 1);
	return RUSD_OK;
}

static Status
measure_others(Export *export)
{
	for (uint32_t i = 0; i < PAIRS_PER_SLICE; i++)
	{
		uint32_t bucket = export->bucket;
		BoltPair pair;
		Status status = source_next(&export->source, &pair);

		if (status != RUSD_OK)
			return status == RUSD_END ? RUSD_OK : status;
		bolt_size_add(&export->sizes[bucket], &pair);
	}
	return RUSD_OK;
}

static void
show_progress(const Export *export)
{
	const HistorySize *scanned = history_scan_progress(export->history);
	BackendArea *area = export->snapshot->access->area;

	if (scanned != NULL)
		work_show(area, WORK_EXPORT_SCAN, scanned->records, scanned->records_expected);
	else if (export->pulled > 0)
		work_show(area, WORK_EXPORT, export->pulled, bolt_writer_length(export->writer));
}

Status
export_measure(Export *export, uint64_t *length)
{
	PageAccess *access = export->snapshot->access;
	Status status;

	if (export->bucket < SCHEMA_BUCKETS)
	{
		tree_scan_begin(access, false);
		status = export->bucket == SCHEMA_KEY ? measure_keys(export) : measure_others(export);
		tree_scan_end(access);
		show_progress(export);
		return status == RUSD_OK ? RUSD_AGAIN : status;
	}
	begin_bucket(export, 0);
	status = bolt_writer_create(&export->source, schema_bucket_names, export->sizes, SCHEMA_BUCKETS,
								export->arena, &export->writer);
	if (status == RUSD_OK)
		*length = bolt_writer_length(export->writer);
	return status;
}

Status
export_pull(Export *export, uint8_t *buffer, size_t max, size_t *got)
{
	PageAccess *access = export->snapshot->access;
	Status status;

	tree_scan_begin(access, false);
	status = bolt_writer_pull(export->writer, buffer, max, got);
	tree_scan_end(access);
	digest_add(export->digest, buffer, *got);
	export->pulled += *got;
	show_progress(export);
	return status;
}

void
export_digest(Export *export, uint8_t *out)
{
	digest_end(export->digest, out);
	export->digest = NULL;
}

void
export_end(Export *export)
{
	export_digest(export, NULL);
	work_show(export->snapshot->access->area, WORK_NONE, 0, 0);
	history_close(export->history);
	arena_destroy(&export->pair_arena);
}
