/*
 * followtake.c
 *	  follow: brings keys, users and leases of the old cluster to the new one.
 *
 * src/bin/rusdctl/followtake.c
 */
#include "rusd_fe.h"

#include <unistd.h>

#include "auth.pb-c.h"
#include "backup/restore/role.h"
#include "base/utils/progress.h"
#include "etcdformat/bolt/record.h"
#include "etcdformat/bolt/schema.h"
#include "follow.h"
#include "follow.pb-c.h"

/* ==== entries for the new cluster ==== */

/*
 * The new cluster skips what it has already taken.  So each entry is sent again until some member
 * has taken it.
 */

/*
 * ENTRY_BYTES is far below the usual --max-request-bytes.  ENTRY_ITEMS limits how many pages the
 * new cluster reserves for an entry.
 */
#define ENTRY_BYTES ((size_t) 512 * 1024)
#define ENTRY_ITEMS 256
/* The limits for users and roles are lower, because each change writes the whole record. */
#define AUTH_BYTES 8192
#define AUTH_ITEMS 64

Taker taker = {.deadline = INT64_MAX};

/* The entry that is being filled. */
static struct
{
	uint8_t *body; /* begins with an EntryFollow */
	size_t length;
	size_t room;
} filled;

/* ---- calls ---- */

/* The connection to the new cluster, or NULL. */
static Client *taker_client;

/* Makes one call.  On failure returns NULL, and sets *absent if it may work elsewhere or later. */
static void *
try_taker(const RpcMethod *method, const ProtobufCMessage *request, bool *absent, const char **why)
{
	ProtobufCMessage *reply;
	char *text = NULL;
	int code = client_call(taker_client, method, request, ctl.command_timeout, &reply, &text);

	if (code == RPC_OK)
	{
		ctl_keep(reply);
		return reply;
	}
	*why = ctl_rpc_error(code, text != NULL ? text : "out of memory");
	*absent = code == RPC_UNAVAILABLE || code == RPC_DEADLINE_EXCEEDED ||
			  strstr(*why, "too many requests") != NULL;
	free(text);
	return NULL;
}

/* Notes the state of the new cluster.  Ends the program if it has lost what it had taken. */
static void
note_taker(const Etcdserverpb__ResponseHeader *header)
{
	if (taker.revision > 0 && (header->cluster_id != taker.id || header->revision < taker.revision))
		ctl_fail(EXIT_ERROR,
				 "the new cluster was restored or replaced: it has ID %s and revision %" PRId64
				 ", but had ID %s and revision %" PRId64
				 ".  Check --endpoints, and run this command again",
				 hex_id(header->cluster_id), header->revision, hex_id(taker.id), taker.revision);
	taker.id = header->cluster_id;
	taker.revision = header->revision;
}

/*
 * Sends an entry without effect over a new connection.  A real entry would leave a gap in a cluster
 * that was rolled back, and hide it by raising the revision.
 */
static bool
probe_taker(bool *absent, const char **why)
{
	EntryFollow entry = {.action = FOLLOW_VERSIONS, .source = taker.source};
	Rusdpb__TakeRequest request = RUSDPB__TAKE_REQUEST__INIT;
	const Rusdpb__TakeResponse *reply;

	request.entry = (ProtobufCBinaryData){sizeof(entry), (uint8_t *) &entry};
	reply = try_taker(&follow_take_method, &request.base, absent, why);
	if (reply != NULL)
		note_taker(reply->header);
	return reply != NULL;
}

/*
 * Call this if the new cluster has refused an entry.  Sets taker.has_ended if the reason is that it
 * has replaced the old cluster.  Returns if that is so, or if *absent has become true.
 */
static void
explain_refusal(bool *absent, const char *why)
{
	Etcdserverpb__StatusRequest request = ETCDSERVERPB__STATUS_REQUEST__INIT;
	const Etcdserverpb__StatusResponse *status;
	bool follows_another = strstr(why, "follows another cluster") != NULL;

	/* A cluster that serves clients with authentication refuses us, because we name no user. */
	if (strstr(why, "user name is empty") != NULL)
	{
		taker.has_ended = taker.revision > 0;
		if (taker.has_ended)
			return;
		why = ctl_printf("%s (it must be empty, and started without a root password)", why);
	}
	else if (follows_another ||
			 (taker.revision > 0 && (strstr(why, "follows no other one") != NULL ||
									 strstr(why, "data of its own") != NULL)))
	{
		/* A cluster that was emptied or restored does not follow either. */
		status = try_taker(&status_method, &request.base, absent, &(const char *){NULL});
		if (status == NULL && *absent)
			return;
		if (status != NULL)
			note_taker(status->header);
		if (status != NULL && follows_another)
			source_refuse(ctl_printf("was restored or replaced: its ID %s is not the one that the "
									 "new cluster has copied",
									 hex_id(taker.source)));
		taker.has_ended = status != NULL;
		if (taker.has_ended)
			return;
	}
	ctl_fail(EXIT_ERROR, "request to the new cluster failed: %s", why);
}

/*
 * Calls the members in turn until one answers.  Returns NULL if the new cluster does not follow the
 * old one any more.
 */
static const Rusdpb__TakeResponse *
call_taker(const Rusdpb__TakeRequest *request)
{
	static size_t endpoint;
	bool is_told = false;

	while (!taker.has_ended)
	{
		const void *mark = ctl_mark();
		const Rusdpb__TakeResponse *reply = NULL;
		bool is_checked = taker_client != NULL || taker.revision == 0;
		const char *why = NULL;
		bool absent = false;

		if (taker_client == NULL)
			taker_client = ctl_open_as(&taker.access, taker.endpoints[endpoint], ctl.dial_timeout,
									   &absent, &why);
		if (taker_client != NULL && (is_checked || probe_taker(&absent, &why)))
			reply = try_taker(&follow_take_method, &request->base, &absent, &why);
		if (reply != NULL)
			return reply;
		if (!absent && taker_client != NULL)
			explain_refusal(&absent, why);
		if (taker.has_ended)
			break;
		if (!absent || client_now() >= taker.deadline)
			ctl_fail(EXIT_ERROR, "request to the new cluster failed: %s", why);
		if (!is_told && endpoint + 1 == taker.endpoint_count)
		{
			ctl_complain("waiting for the new cluster (%s)", why);
			is_told = true;
		}
		client_close(taker_client);
		taker_client = NULL;
		endpoint = (endpoint + 1) % taker.endpoint_count;
		ctl_release(mark);
		ctl_pause();
		follow_heed_interrupts();
	}
	return NULL;
}

/* Sends the entry.  Returns the number in the answer, whose meaning depends on the action. */
static uint64_t
send_entry(FollowAction action, uint64_t number, bool enabled)
{
	EntryFollow *follow = (EntryFollow *) (void *) filled.body;
	Rusdpb__TakeRequest request = RUSDPB__TAKE_REQUEST__INIT;
	const void *mark = ctl_mark();
	const Rusdpb__TakeResponse *reply;
	uint64_t result;

	/* No interrupt may end the program here: the user must learn whether FOLLOW_END has worked. */
	if (action != FOLLOW_END)
		follow_heed_interrupts();
	follow->action = action;
	follow->source = taker.source;
	follow->number = number;
	follow->enabled = enabled;
	request.entry = (ProtobufCBinaryData){filled.length, filled.body};
	reply = call_taker(&request);
	filled.length = 0;
	if (reply == NULL)
		return 0;
	note_taker(reply->header);
	result = reply->number;
	taker.has_new_lease |= action == FOLLOW_VERSIONS && result > 0;
	ctl_release(mark);
	return result;
}

/* ---- entries ---- */

/*
 * Adds an item of this length to the entry.  Returns the place of the item, which is filled with
 * zeros.  If `length` is 0, makes sure only that the entry has its EntryFollow.
 */
static uint8_t *
add_item(size_t length)
{
	size_t begin = Max(filled.length, sizeof(EntryFollow));
	size_t end = begin + AlignUp(length, 8);

	if (end > filled.room)
	{
		filled.room = Max(2 * filled.room, end);
		filled.body = realloc(filled.body, filled.room);
		if (filled.body == NULL)
			ctl_fail(EXIT_ERROR, "out of memory");
	}
	if (filled.length == 0)
		memset(filled.body, 0, sizeof(EntryFollow));
	((EntryFollow *) (void *) filled.body)->count += length > 0;
	memset(filled.body + begin, 0, end - begin);
	filled.length = end;
	return filled.body + begin;
}

bool
take_is_pending(void)
{
	return filled.length > 0;
}

static uint32_t
item_count(void)
{
	return filled.length == 0 ? 0 : ((const EntryFollow *) (const void *) filled.body)->count;
}

/* Sends an entry without items.  Nothing may be waiting for take_flush(). */
static uint64_t
send_alone(FollowAction action, uint64_t number, bool enabled)
{
	Check(!take_is_pending());
	(void) add_item(0);
	return send_entry(action, number, enabled);
}

CopiedUsers
take_begin(void)
{
	uint64_t result = send_alone(FOLLOW_BEGIN, 0, true);

	return (CopiedUsers){result & ~FOLLOW_AUTH_ENABLED, (result & FOLLOW_AUTH_ENABLED) != 0};
}

void
take_version(const EntryVersion *version, const void *key, const void *value)
{
	size_t length = sizeof(*version) + version->key_length + version->value_length;
	uint8_t *at;

	if (item_count() == ENTRY_ITEMS || (filled.length > 0 && filled.length + length > ENTRY_BYTES))
		(void) send_entry(FOLLOW_VERSIONS, 0, false);
	at = add_item(length);
	memcpy(at, version, sizeof(*version));
	memcpy(at + sizeof(*version), key, version->key_length);
	if (version->value_length > 0)
		memcpy(at + sizeof(*version) + version->key_length, value, version->value_length);
}

void
take_flush(void)
{
	if (filled.length == 0)
		(void) add_item(0);
	(void) send_entry(FOLLOW_VERSIONS, (uint64_t) taker.told, false);
}

void
take_compaction(int64_t revision)
{
	if (revision <= taker.compacted || revision > taker.revision)
		return;
	(void) send_alone(FOLLOW_COMPACT, (uint64_t) revision, false);
	taker.compacted = revision;
}

/* `strings` are the name of the user or role, and what else `action` needs (see AuthAction). */
static void
take_auth(AuthAction action, int32_t option, const ProtobufCBinaryData strings[3])
{
	EntryAuth auth = {.action = action,
					  .option = option,
					  .name_length = (uint32_t) strings[0].len,
					  .second_length = (uint32_t) strings[1].len,
					  .third_length = (uint32_t) strings[2].len};
	size_t length = (size_t) auth_item_length(&auth);
	uint8_t *at;

	if (item_count() == AUTH_ITEMS || (filled.length > 0 && filled.length + length > AUTH_BYTES))
		(void) send_entry(FOLLOW_USERS, 0, false);
	at = add_item(length);
	memcpy(at, &auth, sizeof(auth));
	at += sizeof(auth);
	for (size_t i = 0; i < 3; i++)
	{
		if (strings[i].len > 0)
			memcpy(at, strings[i].data, strings[i].len);
		at += strings[i].len;
	}
}

/*
 * Call this after all users and roles were sent, or if none has changed.  `revision` and `enabled`
 * describe the authentication of the old cluster.
 */
static void
take_users_end(uint64_t revision, bool enabled)
{
	/* The revision says that the new cluster has all users. */
	if (take_is_pending())
		(void) send_entry(FOLLOW_USERS, 0, false);
	(void) send_alone(FOLLOW_USERS, revision, enabled);
}

void
take_end(void)
{
	(void) send_alone(FOLLOW_END, 0, false);
}

const Etcdserverpb__HashKVResponse *
taker_hash(int64_t revision)
{
	Check(taker_client != NULL);
	return follow_hash_end(taker_client, follow_hash_begin(taker_client, revision),
						   &(const char *){NULL});
}

bool
taker_save(const char *path)
{
	const char *why;

	Check(taker_client != NULL);
	if (snapshot_fetch(taker_client, path, taker.deadline, &why) == 0)
		return true;
	/* Without this snapshot the connection stays unverified. */
	source_drop(ctl_printf("could not save a snapshot of the new cluster: %s", why));
	return false;
}

/* ==== the content of a snapshot ==== */

/*
 * The file has the versions of keys in the order of their revisions.  So after an interruption the
 * revision of the new cluster tells where to go on.
 */

/* ---- keys ---- */

/* Skips the versions that the new cluster already has. */
static Status
add_versions(BoltFile *file)
{
	Progress progress = progress_begin_plain("copying", file->bytes.length);
	uint64_t bytes = 0;
	BoltCursor cursor;
	Status status = bolt_first_of(&cursor, file, schema_bucket_names[SCHEMA_KEY]);

	while (status == RUSD_OK && !taker.has_ended)
	{
		SchemaRevision revision;
		RecordKeyValue record;

		if (!schema_take_revision(cursor.key, &revision) ||
			record_key_value(cursor.value, &record) != RUSD_OK)
			status = RUSD_DAMAGED;
		else
		{
			EntryVersion version = {.main = (int64_t) revision.main,
									.sub = revision.sub,
									.create_revision = record.create_revision,
									.version = record.version,
									.lease = record.lease,
									.key_length = (uint32_t) record.key.length,
									.value_length = (uint32_t) record.value.length,
									.is_tombstone = revision.is_tombstone};

			taker.told = version.main;
			/* etcdutl --bump-revision has written a record without a key. */
			if (taker.told >= taker.revision && record.key.length > 0)
				take_version(&version, record.key.data, record.value.data);
			bytes += cursor.key.length + cursor.value.length;
			progress_show(&progress, bytes);
			status = bolt_next(&cursor);
		}
	}
	progress_end(&progress);
	take_flush();
	return status == RUSD_END ? RUSD_OK : status;
}

Status
follow_file_compaction(BoltFile *file, int64_t *compacted)
{
	SchemaRevision revision = {0};
	Bytes value;
	Status status =
		bolt_find(file, schema_bucket_names[SCHEMA_META], SCHEMA_META_SCHEDULED, &value);

	if (status == RUSD_OK && !schema_take_revision(value, &revision))
		return RUSD_DAMAGED;
	*compacted = (int64_t) revision.main;
	return status == RUSD_NOT_FOUND ? RUSD_OK : status;
}

static Status
add_compaction(BoltFile *file)
{
	int64_t compacted;
	Status status = follow_file_compaction(file, &compacted);

	if (status == RUSD_OK && compacted > 0)
	{
		/*
		 * add_versions() has set taker.told to the last revision in the file.  That
		 * revision may be lower than the compacted one, because a compaction can remove all changes
		 * of a revision.
		 */
		taker.told = Max(taker.told, compacted);
		take_flush();
		take_compaction(compacted);
	}
	return status;
}

/* ---- users and roles ---- */

static ProtobufCBinaryData
data(Bytes bytes)
{
	return (ProtobufCBinaryData){bytes.length, (uint8_t *) (uintptr_t) bytes.data};
}

static Status
add_role(const BoltCursor *cursor)
{
	RoleReader reader = {.rest = cursor->value};
	const RolePermission *permission = &reader.permission;
	ProtobufCBinaryData name = data(cursor->key);
	Status status;

	take_auth(AUTH_ROLE_ADD, 0, (ProtobufCBinaryData[3]){name});
	while ((status = role_next(&reader)) == RUSD_OK)
		take_auth(
			AUTH_ROLE_PERMIT, permission->type,
			(ProtobufCBinaryData[3]){name, data(permission->key), data(permission->range_end)});
	return status == RUSD_END ? RUSD_OK : status;
}

static Status
add_user(const BoltCursor *cursor)
{
	Authpb__User *user = authpb__user__unpack(NULL, cursor->value.length, cursor->value.data);

	if (user == NULL)
		return RUSD_DAMAGED;
	take_auth(AUTH_USER_ADD, user->options != NULL && user->options->no_password,
			  (ProtobufCBinaryData[3]){user->name, user->password});
	for (size_t i = 0; i < user->n_roles; i++)
		take_auth(AUTH_USER_GRANT, 0,
				  (ProtobufCBinaryData[3]){user->name,
										   {strlen(user->roles[i]), (uint8_t *) user->roles[i]}});
	authpb__user__free_unpacked(user, NULL);
	return RUSD_OK;
}

static Status
each_of(BoltFile *file, SchemaBucket bucket, Status (*add)(const BoltCursor *cursor))
{
	BoltCursor cursor;
	Status status = bolt_first_of(&cursor, file, schema_bucket_names[bucket]);

	while (status == RUSD_OK)
	{
		status = add(&cursor);
		if (status == RUSD_OK)
			status = bolt_next(&cursor);
	}
	return status == RUSD_END ? RUSD_OK : status;
}

Status
follow_file_auth_revision(BoltFile *file, uint64_t *revision)
{
	Bytes value;
	Status status = bolt_find(file, schema_bucket_names[SCHEMA_AUTH], SCHEMA_AUTH_REVISION, &value);

	*revision = 1;
	if (status == RUSD_OK && !schema_take_number(value, revision))
		return RUSD_DAMAGED;
	return status == RUSD_NOT_FOUND ? RUSD_OK : status;
}

static Status
add_users(BoltFile *file)
{
	const char *bucket = schema_bucket_names[SCHEMA_AUTH];
	uint64_t revision = 1;
	Bytes value;
	Status status = bolt_find(file, bucket, SCHEMA_AUTH_ENABLED, &value);
	bool enabled = status == RUSD_OK && value.length == 1 && value.data[0] == 1;

	if (status == RUSD_OK || status == RUSD_NOT_FOUND)
		status = follow_file_auth_revision(file, &revision);
	while (status == RUSD_OK && send_alone(FOLLOW_FORGET, 0, false) > 0)
		;
	/* Roles come first, because a user can only get a role that exists. */
	if (status == RUSD_OK)
		status = each_of(file, SCHEMA_AUTH_ROLES, add_role);
	if (status == RUSD_OK)
		status = each_of(file, SCHEMA_AUTH_USERS, add_user);
	if (status == RUSD_OK)
		take_users_end(revision, enabled);
	return status;
}

/* ---- the file ---- */

void
follow_file_end(BoltFile *file, const char *path, Status status)
{
	if (status != RUSD_OK)
		ctl_fail(EXIT_ERROR, "%s: %s", path,
				 *file->message != '\0' ? file->message : "a record is corrupt");
	bolt_close(file);
	if (unlink(path) != 0)
		ctl_complain("%s: %s", path, strerror(errno));
}

void
follow_snapshot(const char *path, bool only_users)
{
	BoltFile file;
	Status status = RUSD_OK;

	dbfile_open(&file, path);
	if (!only_users)
		status = add_versions(&file);
	if (status == RUSD_OK && !only_users)
		status = add_compaction(&file);
	if (status == RUSD_OK)
		status = add_users(&file);
	follow_file_end(&file, path, status);
}

/* ==== users and roles ==== */

/*
 * No call returns the hashes of passwords.  So users and roles are read from a snapshot.
 */

/*
 * Returns true if the new cluster already has the present users and roles.  If they have changed,
 * copies them and returns false.  Also returns false if the old cluster does not answer.
 */
static bool
has_users(const char *path)
{
	CopiedUsers copied = take_begin();
	const Etcdserverpb__AuthStatusResponse *reply = source_users(copied);

	if (reply == NULL || taker.has_ended)
		return false;
	if (reply->authrevision != copied.revision)
	{
		if (source_save(path))
			follow_snapshot(path, true);
		return false;
	}
	if (reply->enabled && !copied.is_enabled)
		take_users_end(reply->authrevision, true);
	if (source.seen_users != copied.revision && source_read())
	{
		source.seen_users = copied.revision;
		source.seen_users_at = source.revision;
	}
	return true;
}

/* The users may change again during a copy. */
void
follow_users(const char *path)
{
	bool is_same = false;

	while (!is_same && !taker.has_ended && source.client != NULL)
	{
		const void *mark = ctl_mark();

		is_same = has_users(path);
		ctl_release(mark);
	}
}

/* ==== leases ==== */

/*
 * The list of leases has only ids.  So the time of each lease is asked for in a request of its own,
 * with up to ASKED_AT_ONCE requests under way at a time.
 */

#define ASKED_AT_ONCE 200

typedef struct Asking
{
	const Etcdserverpb__LeaseLeasesResponse *list;
	size_t next; /* index in `list` of the next lease to ask for */
	Rpc *calls[ASKED_AT_ONCE];
	size_t under_way;
	EntryLeaseGrant *found;
	size_t count;
	const char *failure; /* NULL if no request has failed */
} Asking;

/* Stores the answer if it has come.  If the call has ended, closes it and returns true. */
static bool
follow_take_answer(Asking *asking, Rpc *call)
{
	Etcdserverpb__LeaseTimeToLiveResponse *answer =
		(Etcdserverpb__LeaseTimeToLiveResponse *) rpc_next_message(call);
	const char *why;
	int code;

	/*
	 * Only a granted time of 0 means that the lease has ended.  Under the alarm CORRUPT, a lease
	 * stays although its remaining time is 0.
	 */
	if (answer != NULL && answer->grantedttl > 0)
		asking->found[asking->count++] = (EntryLeaseGrant){
			.id = answer->id, .ttl = answer->grantedttl, .granted = answer->grantedttl};
	if (answer != NULL)
		protobuf_c_message_free_unpacked(&answer->base, NULL);
	if (!rpc_ended(call, &code, &why))
		return false;
	if (code != RPC_OK)
		asking->failure = ctl_printf("could not fetch a lease: %s", ctl_rpc_error(code, why));
	rpc_close(call);
	return true;
}

static void
ask_all_leases(Asking *asking)
{
	Client *client = source.client;
	Etcdserverpb__LeaseTimeToLiveRequest request = ETCDSERVERPB__LEASE_TIME_TO_LIVE_REQUEST__INIT;

	do
	{
		for (size_t i = 0; i < ASKED_AT_ONCE; i++)
		{
			if (asking->calls[i] != NULL && follow_take_answer(asking, asking->calls[i]))
			{
				asking->calls[i] = NULL;
				asking->under_way--;
			}
			if (asking->calls[i] != NULL || asking->next == asking->list->n_leases ||
				asking->failure != NULL)
				continue;
			asking->calls[i] = rpc_open(client, &lease_time_method);
			if (asking->calls[i] == NULL)
				ctl_fail(EXIT_ERROR, "out of memory");
			request.id = asking->list->leases[asking->next++]->id;
			rpc_send(asking->calls[i], &request.base);
			rpc_finish(asking->calls[i]);
			asking->under_way++;
		}
		if (asking->under_way > 0)
			client_wait(client, NULL, 0, client_now() + ctl.command_timeout);
		if (client_now() > taker.deadline)
			ctl_fail(EXIT_ERROR, "timed out fetching the old cluster's leases");
		follow_heed_interrupts();
	} while (asking->under_way > 0);
}

/* Returns false if the old cluster has not answered everything. */
static bool
ask_old(Asking *asking)
{
	Etcdserverpb__LeaseLeasesRequest request = ETCDSERVERPB__LEASE_LEASES_REQUEST__INIT;

	/* etcd lists the leases that the member has applied, so the member must be current. */
	asking->list = source_read() ? source_call(&lease_list_method, &request.base) : NULL;
	if (asking->list == NULL)
		return false;
	asking->found = ctl_alloc(asking->list->n_leases * sizeof(*asking->found));
	ask_all_leases(asking);
	if (asking->failure != NULL)
		source_drop(asking->failure);
	return source.client != NULL;
}

int64_t
follow_leases(void)
{
	const void *mark = ctl_mark();
	Asking asking = {0};
	int64_t shortest = 0;
	uint64_t begun;

	taker.has_new_lease = false;
	begun = send_alone(FOLLOW_LEASES, 0, false);
	if (ask_old(&asking))
	{
		for (size_t i = 0; i < asking.count; i++)
		{
			memcpy(add_item(sizeof(asking.found[i])), &asking.found[i], sizeof(asking.found[i]));
			if (item_count() == ENTRY_ITEMS || i + 1 == asking.count)
				(void) send_entry(FOLLOW_LEASES, 0, false);
		}
		while (send_alone(FOLLOW_PRUNE, begun, false) > 0)
			;
	}
	else
		taker.has_new_lease = true;
	for (size_t i = 0; i < asking.count; i++)
		shortest = i == 0 ? asking.found[i].granted : Min(shortest, asking.found[i].granted);
	ctl_release(mark);
	return shortest;
}
