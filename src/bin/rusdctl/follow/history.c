/*
 * history.c
 *	  follow: verifies that the old cluster still has the history that the new one has copied.
 *
 * A restored or forced cluster may keep its ID, and grow past the copied revision.  So only the
 * data can tell, and the new cluster's own data is the evidence: nothing is lost when the command
 * restarts.  Nothing here changes that data.
 *
 * Equal hashes at the copied revision prove the same history.  Different hashes prove nothing,
 * because they also depend on compactions, on etcd's version and on the record that
 * --bump-revision leaves.  Then snapshots of both clusters decide.  They are also the only way to
 * compare passwords.
 *
 * src/bin/rusdctl/follow/history.c
 */
#include "rusd_fe.h"

#include "auth.pb-c.h"
#include "backup/restore/role.h"
#include "base/utils/array.h"
#include "etcdformat/bolt/record.h"
#include "etcdformat/bolt/schema.h"
#include "follow.h"

/* ==== the summary of a snapshot ==== */

/* Summaries are small, so only one snapshot at a time needs disk space. */

typedef struct Fingerprint
{
	int64_t main; /* 0 for users and roles */
	uint32_t sub;
	bool is_tombstone;
	uint64_t key;     /* digest of the key */
	uint64_t content; /* digest of the whole record */
} Fingerprint;

typedef struct Fingerprints
{
	Fingerprint *items;
	size_t count;
	size_t capacity;
} Fingerprints;

typedef struct Summary
{
	int64_t revision;
	int64_t compacted;
	uint64_t auth_revision;
	bool has_auth;
	Fingerprints versions; /* in the order of revisions */
	Fingerprints users;    /* each user, role, grant and permission */
} Summary;

/* 64-bit FNV-1a */
#define FNV_OFFSET_BASIS UINT64_C(0xcbf29ce484222325)
#define FNV_PRIME UINT64_C(0x100000001b3)

static uint64_t
fnv_add_number(uint64_t digest, uint64_t number)
{
	for (int shift = 0; shift < 64; shift += 8)
		digest = (digest ^ (uint8_t) (number >> shift)) * FNV_PRIME;
	return digest;
}

static uint64_t
fnv_add_bytes(uint64_t digest, Bytes bytes)
{
	for (size_t i = 0; i < bytes.length; i++)
		digest = (digest ^ bytes.data[i]) * FNV_PRIME;
	return fnv_add_number(digest, bytes.length);
}

static void
add_fingerprint(Fingerprints *list, Fingerprint fingerprint)
{
	if (!array_reserve(list->items, list->capacity, list->count + 1))
		ctl_fail(EXIT_ERROR, "out of memory");
	list->items[list->count++] = fingerprint;
}

static Status
summarize_version(Summary *summary, const BoltCursor *cursor)
{
	SchemaRevision revision;
	RecordKeyValue record;
	Fingerprint fingerprint;

	if (!schema_take_revision(cursor->key, &revision) ||
		record_key_value(cursor->value, &record) != RUSD_OK)
		return RUSD_DAMAGED;
	fingerprint = (Fingerprint){.main = (int64_t) revision.main,
								.sub = (uint32_t) revision.sub,
								.is_tombstone = revision.is_tombstone,
								.key = fnv_add_bytes(FNV_OFFSET_BASIS, record.key)};
	fingerprint.content = fnv_add_number(fingerprint.key, revision.main);
	if (!fingerprint.is_tombstone)
	{
		fingerprint.content =
			fnv_add_number(fingerprint.content, (uint64_t) record.create_revision);
		fingerprint.content = fnv_add_number(fingerprint.content, (uint64_t) record.version);
		fingerprint.content = fnv_add_number(fingerprint.content, (uint64_t) record.lease);
		fingerprint.content = fnv_add_bytes(fingerprint.content, record.value);
	}
	/* etcdutl --bump-revision has written a record without a key. */
	if (record.key.length > 0)
		add_fingerprint(&summary->versions, fingerprint);
	return RUSD_OK;
}

static void
summarize_auth(Summary *summary, char kind, Bytes name, Bytes second, Bytes third)
{
	uint64_t digest = fnv_add_number(FNV_OFFSET_BASIS, (uint64_t) kind);

	digest = fnv_add_bytes(fnv_add_bytes(fnv_add_bytes(digest, name), second), third);
	add_fingerprint(&summary->users, (Fingerprint){.key = digest, .content = digest});
}

/* Digests read and write access separately: the copy merges permissions and drops empty ranges. */
static Status
summarize_role(Summary *summary, const BoltCursor *cursor)
{
	RoleReader reader = {.rest = cursor->value};
	const RolePermission *permission = &reader.permission;
	Status status;

	summarize_auth(summary, 'R', cursor->key, (Bytes){0}, (Bytes){0});
	while ((status = role_next(&reader)) == RUSD_OK)
	{
		Bytes key = permission->key, end = permission->range_end;
		bool is_open = end.length == 1 && end.data[0] == 0;
		bool is_both = permission->type == AUTHPB__PERMISSION__TYPE__READWRITE;

		if (key.length == 0 || (end.length > 0 && !is_open && compare_bytes(key, end) >= 0))
			continue;
		if (is_both || permission->type == AUTHPB__PERMISSION__TYPE__READ)
			summarize_auth(summary, 'r', cursor->key, key, end);
		if (is_both || permission->type == AUTHPB__PERMISSION__TYPE__WRITE)
			summarize_auth(summary, 'w', cursor->key, key, end);
	}
	return status == RUSD_END ? RUSD_OK : status;
}

static Status
summarize_user(Summary *summary, const BoltCursor *cursor)
{
	Authpb__User *user = authpb__user__unpack(NULL, cursor->value.length, cursor->value.data);

	if (user == NULL)
		return RUSD_DAMAGED;
	if (user->options != NULL && user->options->no_password)
		summarize_auth(summary, 'N', cursor->key, (Bytes){0}, (Bytes){0});
	else
		summarize_auth(summary, 'U', cursor->key, (Bytes){user->password.data, user->password.len},
					   (Bytes){0});
	for (size_t i = 0; i < user->n_roles; i++)
		summarize_auth(summary, 'G', cursor->key,
					   (Bytes){(const uint8_t *) user->roles[i], strlen(user->roles[i])},
					   (Bytes){0});
	authpb__user__free_unpacked(user, NULL);
	return RUSD_OK;
}

static Status
summarize_bucket(Summary *summary, BoltFile *file, SchemaBucket bucket,
				 Status (*visit)(Summary *summary, const BoltCursor *cursor))
{
	BoltCursor cursor;
	Status status = bolt_first_of(&cursor, file, schema_bucket_names[bucket]);

	while (status == RUSD_OK && (status = visit(summary, &cursor)) == RUSD_OK)
		status = bolt_next(&cursor);
	return status == RUSD_END ? RUSD_OK : status;
}

static Status
summarize_settings(Summary *summary, BoltFile *file)
{
	Bytes value;
	Status status = bolt_find(file, schema_bucket_names[SCHEMA_AUTH], SCHEMA_AUTH_ENABLED, &value);

	summary->has_auth = status == RUSD_OK && value.length == 1 && value.data[0] == 1;
	return status == RUSD_NOT_FOUND ? RUSD_OK : status;
}

/* Reads the snapshot in `path`, and deletes the file. */
static Summary
summarize(const char *path)
{
	Summary summary = {0};
	BoltFile file;
	Status status;

	dbfile_open(&file, path);
	summary.revision = (int64_t) schema_newest_revision(&file);
	status = follow_file_compaction(&file, &summary.compacted);
	if (status == RUSD_OK)
		status = follow_file_auth_revision(&file, &summary.auth_revision);
	if (status == RUSD_OK)
		status = summarize_settings(&summary, &file);
	if (status == RUSD_OK)
		status = summarize_bucket(&summary, &file, SCHEMA_KEY, summarize_version);
	if (status == RUSD_OK)
		status = summarize_bucket(&summary, &file, SCHEMA_AUTH_ROLES, summarize_role);
	if (status == RUSD_OK)
		status = summarize_bucket(&summary, &file, SCHEMA_AUTH_USERS, summarize_user);
	follow_file_close(&file, path, status);
	return summary;
}

static void
summary_free(Summary *summary)
{
	free(summary->versions.items);
	free(summary->users.items);
}

/* ==== comparing summaries ==== */

static int
compare_fingerprints(const void *left, const void *right)
{
	const Fingerprint *a = left, *b = right;

	if (a->key != b->key)
		return a->key < b->key ? -1 : 1;
	if (a->main != b->main)
		return a->main < b->main ? -1 : 1;
	return (a->sub > b->sub) - (a->sub < b->sub);
}

/*
 * Returns a digest of the records that are live at `revision`, which compactions up to there do not
 * change.  Reorders the fingerprints up to that revision, and sets *count to their number.
 */
static uint64_t
digest_at(Fingerprints *list, int64_t revision, size_t *count)
{
	Fingerprint *items = list->items;
	uint64_t digest = 0;
	size_t n = 0;

	while (n < list->count && items[n].main <= revision)
		n++;
	if (n > 0)
		qsort(items, n, sizeof(Fingerprint), compare_fingerprints);
	for (size_t i = 0; i < n; i++)
		if (!items[i].is_tombstone && (i + 1 == n || items[i + 1].key != items[i].key))
			digest += items[i].content;
	*count = n;
	return digest;
}

does_not_return static void
refuse_keys(int64_t revision)
{
	source_refuse(ctl_printf("has another history: its keys differ at revision %" PRId64
							 ", as after a restore or --force-new-cluster",
							 revision));
}

/*
 * Exits unless the new cluster's changes are a prefix of the old one's.  Returns the new cluster's
 * last complete revision: a command may have stopped in the middle of one.
 */
static int64_t
compare_keys(Summary *old, Summary *new)
{
	int64_t base = Max(old->compacted, new->compacted);
	const Fingerprint *old_items = old->versions.items, *new_items = new->versions.items;
	size_t o, n;

	Check(base <= new->revision);
	if (digest_at(&old->versions, base, &o) != digest_at(&new->versions, base, &n))
		refuse_keys(base);
	for (; n < new->versions.count; o++, n++)
		if (o == old->versions.count || old_items[o].content != new_items[n].content)
			refuse_keys(o == old->versions.count ? new_items[n].main
												 : Min(old_items[o].main, new_items[n].main));
	if (o == old->versions.count || old_items[o].main > new->revision)
		return new->revision;
	if (old_items[o].main < new->revision)
		refuse_keys(old_items[o].main);
	return new->revision - 1;
}

/* ==== verifying ==== */

/*
 * Like history_verify(), by snapshots.  Also returns 0, with the connection open, if the comparison
 * has to be repeated.
 */
static int64_t
compare_snapshots(const char *path, CopiedUsers users)
{
	Summary old = {0}, new;
	int64_t complete_revision = 0;
	bool has_same_users;

	if (!target_save(path))
		return 0;
	new = summarize(path);
	/* Another follow command may be copying meanwhile. */
	has_same_users = target_begin().revision == users.revision;
	if (has_same_users && !target.is_promoted && source_save(path))
	{
		bool has_skipped;

		old = summarize(path);
		/* A skip raises the auth revision, but its users are no newer for that. */
		has_skipped = users.revision > 1 && (uint64_t) source.skip.epoch > users.revision;
		if (old.compacted <= new.revision)
			complete_revision = compare_keys(&old, &new);
		if (has_skipped && users.is_enabled && !old.has_auth)
			source_refuse("has gone backwards, to before authentication was enabled");
		if ((old.auth_revision == users.revision || has_skipped) &&
			digest_at(&old.users, 0, &(size_t){0}) != digest_at(&new.users, 0, &(size_t){0}))
			source_refuse(ctl_printf("has another history: its users and roles differ at auth "
									 "revision %" PRIu64,
									 users.revision));
	}
	summary_free(&old);
	summary_free(&new);
	return complete_revision;
}

/* A hash that is not available counts as different, and so leaves the decision to snapshots. */
static bool
hashes_agree(int64_t revision)
{
	Rpc *call = follow_hash_begin(source.client, revision);
	const Etcdserverpb__HashKVResponse *new = target_hash(revision);
	const Etcdserverpb__HashKVResponse *old =
		follow_hash_end(source.client, call, &(const char *){NULL});

	return old != NULL && new != NULL && old->hash == new->hash;
}

/* Do the users and roles need a comparison of their own? */
static bool
must_compare_users(CopiedUsers users, const Etcdserverpb__AuthStatusResponse *old, int64_t revision)
{
	/* Auth revision 1 has no users. */
	if (users.revision <= 1)
		return false;
	/* Newer users are copied again as a whole, unless a skip may be what makes them look newer. */
	if (old->authrevision != users.revision)
		return old->authrevision > REVISION_SKIP_MIN;
	/* A history that has a later change of keys also has the users that were seen before it. */
	return source.seen_auth_revision != users.revision || source.seen_auth_at >= revision;
}

static int64_t
verify_once(const char *path)
{
	CopiedUsers users = target_begin();
	int64_t revision = target.revision;
	const Etcdserverpb__AuthStatusResponse *old;

	if (target.is_promoted || !source_read() || (old = source_users(users)) == NULL)
		return 0;
	if (source_is_compacted(revision))
	{
		/* Another follow command may have copied more meanwhile. */
		target_flush();
		if (target.revision == revision && !target.is_promoted)
			source_refuse_compacted();
		return 0;
	}
	if (source.client == NULL)
		return 0;
	if (!must_compare_users(users, old, revision) && (revision == 1 || hashes_agree(revision)))
		return revision;
	return source_read() ? compare_snapshots(path, users) : 0;
}

int64_t
history_verify(const char *path)
{
	for (;;)
	{
		const void *mark = ctl_mark();
		int64_t complete_revision = verify_once(path);

		ctl_release(mark);
		if (complete_revision > 0 || source.client == NULL || target.is_promoted)
			return complete_revision;
		ctl_pause();
	}
}
