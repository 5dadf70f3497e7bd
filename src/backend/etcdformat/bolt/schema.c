/*
 * schema.c
 *	  Names of buckets, and the encoding of numbers and revisions, as in etcd's database file.
 *
 * src/backend/etcdformat/bolt/schema.c
 */
#include "rusd.h"

#include <endian.h>

#include "etcdformat/bolt/schema.h"

#define SEPARATOR '_'
#define TOMBSTONE 't'

const char *const schema_bucket_names[SCHEMA_BUCKETS] = {
	[SCHEMA_ALARM] = "alarm",
	[SCHEMA_AUTH] = "auth",
	[SCHEMA_AUTH_ROLES] = "authRoles",
	[SCHEMA_AUTH_USERS] = "authUsers",
	[SCHEMA_CLUSTER] = "cluster",
	[SCHEMA_KEY] = "key",
	[SCHEMA_LEASE] = "lease",
	[SCHEMA_MEMBERS] = "members",
	[SCHEMA_MEMBERS_REMOVED] = "members_removed",
	[SCHEMA_META] = "meta",
};

void
schema_put_number(uint8_t out[SCHEMA_NUMBER_BYTES], uint64_t number)
{
	number = htobe64(number);
	memcpy(out, &number, sizeof(number));
}

bool
schema_take_number(Bytes bytes, uint64_t *number)
{
	if (bytes.length != SCHEMA_NUMBER_BYTES)
		return false;
	memcpy(number, bytes.data, sizeof(*number));
	*number = be64toh(*number);
	return true;
}

size_t
schema_put_revision(uint8_t out[SCHEMA_REVISION_MAX], const SchemaRevision *revision)
{
	schema_put_number(out, revision->main);
	out[SCHEMA_NUMBER_BYTES] = SEPARATOR;
	schema_put_number(out + SCHEMA_NUMBER_BYTES + 1, revision->sub);
	if (!revision->is_tombstone)
		return SCHEMA_REVISION_MAX - 1;
	out[SCHEMA_REVISION_MAX - 1] = TOMBSTONE;
	return SCHEMA_REVISION_MAX;
}

bool
schema_take_revision(Bytes bytes, SchemaRevision *revision)
{
	revision->is_tombstone = bytes.length == SCHEMA_REVISION_MAX;
	if (revision->is_tombstone && bytes.data[SCHEMA_REVISION_MAX - 1] != TOMBSTONE)
		return false;
	if (!revision->is_tombstone && bytes.length != SCHEMA_REVISION_MAX - 1)
		return false;
	return bytes.data[SCHEMA_NUMBER_BYTES] == SEPARATOR &&
		   schema_take_number((Bytes){bytes.data, SCHEMA_NUMBER_BYTES}, &revision->main) &&
		   schema_take_number((Bytes){bytes.data + SCHEMA_NUMBER_BYTES + 1, SCHEMA_NUMBER_BYTES},
							  &revision->sub);
}

/* The newest change may be compacted.  Then a compaction has its revision. */
uint64_t
schema_newest_revision(BoltFile *file)
{
	static const char *const compactions[] = {SCHEMA_META_SCHEDULED, SCHEMA_META_FINISHED};
	SchemaRevision found;
	uint64_t revision = 1;
	BoltCursor cursor;
	Bytes value;

	if (bolt_last_of(&cursor, file, schema_bucket_names[SCHEMA_KEY]) == RUSD_OK &&
		schema_take_revision(cursor.key, &found))
		revision = Max(revision, found.main);
	for (size_t i = 0; i < lengthof(compactions); i++)
	{
		if (bolt_find(file, schema_bucket_names[SCHEMA_META], compactions[i], &value) == RUSD_OK &&
			schema_take_revision(value, &found))
			revision = Max(revision, found.main);
	}
	return revision;
}
