/*
 * members.c
 *	  Reconstructs the membership of an etcd cluster from a Raft snapshot file and later WAL entries.
 *
 * The "members" bucket of the database would be simpler, but it is not reliable.  A restore by etcd 3.4
 * leaves the old cluster's members there, and etcd 3.5.1 to 3.5.19 does not record promotions.  Every
 * version up to 3.7 writes the true list into its snapshot files, as a JSON dump of the v2 store.
 *
 * src/backend/etcdformat/etcddir/members.c
 */
#include "rusd.h"

#include <jansson.h>

#include "base/port/crc32c.h"
#include "base/port/largestatic.h"
#include "etcdformat/bolt/record.h"
#include "etcdformat/etcddir/members.h"
#include "etcdformat/etcdlog/etcdlog.h"

/* Member ids exceed jansson's integers, and v2 values may contain any character. */
#define JSON_FLAGS (JSON_DECODE_INT_AS_REAL | JSON_ALLOW_NUL)

/* A protobuf message, indexed by field number. */
typedef struct Fields
{
	RecordField of[5];
} Fields;

static bool
read_fields(Bytes message, Fields *fields)
{
	return record_fields(message, fields->of, lengthof(fields->of)) == RUSD_OK;
}

static json_t *
parse_json(Bytes text)
{
	return json_loadb((const char *) text.data, text.length, JSON_FLAGS, NULL);
}

/* `object` is etcd's RaftAttributes, or a Member, which includes them. */
static bool
read_attributes(const json_t *object, uint64_t id, EtcdMember *member)
{
	const json_t *urls = json_object_get(object, "peerURLs");

	*member = (EtcdMember){.id = id,
						   .is_learner = json_is_true(json_object_get(object, "isLearner")),
						   .url_count = (uint32_t) Min(json_array_size(urls), CONFIG_URLS_MAX)};
	for (uint32_t i = 0; i < member->url_count; i++)
	{
		const char *url = json_string_value(json_array_get(urls, i));

		if (url == NULL || strlen(url) >= CONFIG_URL_SIZE)
			return false;
		memcpy(member->urls[i], url, strlen(url) + 1);
	}
	return id != 0 && json_is_object(object) && member->url_count == json_array_size(urls);
}

/* Returns the position that the member has, or would have. */
static uint32_t
position_of(const EtcdMembers *members, uint64_t id)
{
	uint32_t position = 0;

	while (position < members->count && members->members[position].id < id)
		position++;
	return position;
}

const EtcdMember *
etcd_members_find(const EtcdMembers *members, uint64_t id)
{
	uint32_t position = position_of(members, id);

	if (position == members->count || members->members[position].id != id)
		return NULL;
	return &members->members[position];
}

static bool
insert_member(EtcdMembers *members, const EtcdMember *member)
{
	uint32_t position = position_of(members, member->id);
	EtcdMember *at = &members->members[position];

	if (members->count == CONFIG_MEMBERS_MAX || etcd_members_find(members, member->id) != NULL)
		return false;
	memmove(at + 1, at, (members->count++ - position) * sizeof(*at));
	*at = *member;
	return true;
}

static void
note_removed(EtcdMembers *members, uint64_t id)
{
	members->removed[members->removals++ % ETCD_REMOVED_KEPT] = id;
}

bool
etcd_members_was_removed(const EtcdMembers *members, uint64_t id)
{
	for (uint32_t i = 0; i < Min(members->removals, ETCD_REMOVED_KEPT); i++)
		if (members->removed[i] == id)
			return true;
	return false;
}

uint32_t
etcd_members_digest(const EtcdMembers *members)
{
	uint32_t crc = 0;

	for (uint32_t i = 0; i < members->count; i++)
	{
		const EtcdMember *member = &members->members[i];

		crc = crc32c(crc, &member->id, sizeof(member->id));
		crc = crc32c(crc, &member->is_learner, sizeof(member->is_learner));
		for (uint32_t k = 0; k < member->url_count; k++)
			crc = crc32c(crc, member->urls[k], strlen(member->urls[k]) + 1);
	}
	return crc;
}

/* ---- snapshot files ---- */

static json_t *
children_of(const json_t *node)
{
	return json_object_get(node, "Children");
}

static json_t *
child_of(const json_t *node, const char *name)
{
	return json_object_get(children_of(node), name);
}

/* Each member has the key /0/members/ID/raftAttributes, whose value is JSON again. */
static bool
load_store(EtcdMembers *members, const json_t *root)
{
	EtcdMember *member = LARGE_STATIC(EtcdMember);
	json_t *nodes = children_of(child_of(child_of(root, "0"), "members"));
	json_t *removed = children_of(child_of(child_of(root, "0"), "removed_members"));
	bool good = nodes != NULL;

	for (void *at = json_object_iter(removed); at != NULL; at = json_object_iter_next(removed, at))
		note_removed(members, strtoull(json_object_iter_key(at), NULL, 16));
	for (void *at = json_object_iter(nodes); good && at != NULL;
		 at = json_object_iter_next(nodes, at))
	{
		const json_t *node = child_of(json_object_iter_value(at), "raftAttributes");
		const char *value = json_string_value(json_object_get(node, "Value"));
		json_t *attributes;

		/* A removed member may have published its name once more. */
		if (value == NULL)
			continue;
		attributes = json_loads(value, JSON_FLAGS, NULL);
		good = read_attributes(attributes, strtoull(json_object_iter_key(at), NULL, 16), member) &&
			   insert_member(members, member);
		json_decref(attributes);
	}
	return good;
}

/* In older versions an update clears isLearner in the store, but the member stays a learner in Raft. */
static bool
load_learners(EtcdMembers *members, Bytes conf_state)
{
	RecordField field; /* raftpb.ConfState: voters, learners */
	Status status;

	while ((status = record_next(&conf_state, &field)) == RUSD_OK)
		if (field.number == 2 && etcd_members_find(members, field.value) != NULL)
			members->members[position_of(members, field.value)].is_learner = true;
	return status == RUSD_END;
}

bool
etcd_members_load(EtcdMembers *members, Bytes file, EtcdSnapshot *snapshot)
{
	Fields envelope; /* snappb.Snapshot: crc, data */
	Fields contents; /* raftpb.Snapshot: data, metadata */
	Fields metadata; /* raftpb.SnapshotMetadata: conf_state, index, term */
	const json_t *root;
	json_t *store;
	bool good;

	members->count = members->removals = 0;
	if (!read_fields(file, &envelope) || envelope.of[2].bytes.length == 0 ||
		crc32c(0, envelope.of[2].bytes.data, envelope.of[2].bytes.length) != envelope.of[1].value ||
		!read_fields(envelope.of[2].bytes, &contents) ||
		!read_fields(contents.of[2].bytes, &metadata))
		return false;
	store = parse_json(contents.of[1].bytes);
	root = json_object_get(store, "Root");
	*snapshot = (EtcdSnapshot){.index = metadata.of[2].value, .term = metadata.of[3].value};
	v2_keys_load(&snapshot->v2_keys, child_of(root, "1"));
	good = load_store(members, root) && load_learners(members, metadata.of[1].bytes);
	json_decref(store);
	return good;
}

/* ---- membership changes ---- */

static bool
has_url(const EtcdMember *member, const char *url)
{
	for (uint32_t i = 0; i < member->url_count; i++)
		if (strcmp(member->urls[i], url) == 0)
			return true;
	return false;
}

static bool
url_is_taken(const EtcdMembers *members, const EtcdMember *member)
{
	for (uint32_t i = 0; i < members->count; i++)
		for (uint32_t k = 0; k < member->url_count && members->members[i].id != member->id; k++)
			if (has_url(&members->members[i], member->urls[k]))
				return true;
	return false;
}

static bool
has_learner(const EtcdMembers *members)
{
	for (uint32_t i = 0; i < members->count; i++)
		if (members->members[i].is_learner)
			return true;
	return false;
}

bool
etcd_members_change(EtcdMembers *members, Bytes change, EtcdLearnerCheck *accepts_learner,
					void *arg)
{
	EtcdMember *member = LARGE_STATIC(EtcdMember);
	EtcdMember *old = NULL;
	Fields fields; /* raftpb.ConfChange: id, type, node_id, context */
	uint64_t type, id;
	json_t *context;
	bool is_promotion, good;

	if (!read_fields(change, &fields) || fields.of[2].value > ETCD_ADD_LEARNER)
		return false;
	type = fields.of[2].value;
	id = fields.of[3].value;
	if (etcd_members_find(members, id) != NULL)
		old = &members->members[position_of(members, id)];
	if (type == ETCD_REMOVE)
	{
		if (old == NULL)
			return true;
		memmove(old, old + 1, (size_t) (&members->members[--members->count] - old) * sizeof(*old));
		note_removed(members, id);
		return true;
	}
	context = parse_json(fields.of[4].bytes);
	is_promotion = type != ETCD_UPDATE && json_is_true(json_object_get(context, "isPromote"));
	good = read_attributes(context, id, member);
	json_decref(context);
	if (!good || etcd_members_was_removed(members, id) ||
		(!is_promotion && url_is_taken(members, member)))
		return good;
	if (old != NULL && is_promotion)
		old->is_learner = false;
	else if (old != NULL && type == ETCD_UPDATE)
	{
		member->is_learner = old->is_learner;
		*old = *member;
	}
	else if (old == NULL && !is_promotion && type != ETCD_UPDATE)
	{
		member->is_learner = type == ETCD_ADD_LEARNER;
		if (!member->is_learner || accepts_learner(arg, id, !has_learner(members)))
			return insert_member(members, member);
	}
	return true;
}
