/*
 * members.c
 *	  The member table: records of the system tree.
 *
 * The value of a member is the EntryMember, with its strings, that would add this member.  The ids
 * of removed members stay, without a value.
 *
 * The same entries change this table and raft's configuration (raft/raft.h), and the two must
 * always have the same members.  So a backend checks a change before it proposes it (CLUSTER-13),
 * against the table that belongs to one configuration, and names that configuration in the entry.
 * If the configuration is still in use when the entry is committed, the applier does what the entry
 * says and checks nothing.
 *
 * src/backend/store/members.c
 */
#include "rusd.h"

#include "store_int.h"
#include "utils/log.h"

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
	/* A removed member may still publish its name and URLs.  That changes nothing. */
	if (status == RUSD_OK && !exists && entry.action != MEMBER_ADD)
		result->status = RUSD_MEMBER_NOT_FOUND;
	else if (status == RUSD_OK)
		status = change_member(store, entry.action, exists ? &old : NULL, &change);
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
