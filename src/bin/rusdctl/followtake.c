/*
 * followtake.c
 *	  follow: brings keys, users and leases of the old cluster to the new one.
 *
 * src/bin/rusdctl/followtake.c
 */
#include "rusd_fe.h"

#include <poll.h>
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

void
follow_heed_interrupts(void)
{
	struct pollfd interrupt = {.fd = interrupt_fd(), .events = POLLIN};

	if (poll(&interrupt, 1, 0) <= 0)
		return;
	ctl_complain("stopped at revision %" PRId64 "; run the same command to resume", taker.revision);
	leave(taker.is_switch ? EXIT_INTERRUPTED : 0);
}

void
follow_miss_old(int status, const char *why)
{
	if (!taker.is_looking)
		ctl_fail(status, "%s", why);
	if (!taker.is_missing_told)
		ctl_complain(
			"could not fetch leases, users and compactions from the old cluster: retrying (%s)",
			why);
	taker.is_missing_told = true;
	taker.misses_old = true;
}

Client *
follow_open(const char **endpoint)
{
	Etcdserverpb__RangeRequest request = any_read();
	const char *why = "no endpoint";

	for (size_t i = 0; i < ctl.endpoint_count; i++)
	{
		Client *client = ctl_open(ctl.endpoints[i], &(bool){false}, &why);

		*endpoint = ctl.endpoints[i];
		if (client != NULL && ctl_try(client, &range_method, &request.base, &why) != NULL)
			return client;
		client_close(client);
	}
	follow_miss_old(EXIT_BAD_CONNECTION, why);
	return NULL;
}

/* The entry that is being filled. */
static struct
{
	uint8_t *body; /* begins with an EntryFollow */
	size_t length;
	size_t room;
} filled;

/* ---- calls ---- */

/*
 * Calls the members in turn until one answers.  Returns NULL if the new cluster does not follow the
 * old one any more.
 */
static ProtobufCMessage *
call_taker(const RpcMethod *method, const ProtobufCMessage *request)
{
	static Client *client;
	static size_t endpoint;
	bool is_told = false;

	for (;;)
	{
		const void *mark = ctl_mark();
		const char *why = NULL;
		bool absent = false;
		char *text = NULL;
		ProtobufCMessage *reply;
		int code = RPC_UNAVAILABLE;

		if (client == NULL)
			client = ctl_open_as(&taker.access, taker.endpoints[endpoint], ctl.dial_timeout,
								 &absent, &why);
		if (client != NULL)
		{
			code = client_call(client, method, request, ctl.command_timeout, &reply, &text);
			why =
				code == RPC_OK ? NULL : ctl_rpc_error(code, text != NULL ? text : "out of memory");
			/* The same request may work at another member, or later. */
			absent = code == RPC_UNAVAILABLE || code == RPC_DEADLINE_EXCEEDED ||
					 (code != RPC_OK && strstr(why, "too many requests") != NULL);
			free(text);
		}
		if (code == RPC_OK)
			return reply;
		/*
		 * The new cluster already serves clients.  If it does so with authentication, it refuses our
		 * request because the request names no user.
		 */
		if (taker.revision > 0 &&
			(strstr(why, "follows no other one") != NULL ||
			 strstr(why, "data of its own") != NULL || strstr(why, "user name is empty") != NULL))
		{
			taker.has_ended = true;
			return NULL;
		}
		if (strstr(why, "user name is empty") != NULL)
			ctl_fail(EXIT_ERROR,
					 "request to the new cluster failed: %s (it must be empty, and started without "
					 "a root password)",
					 why);
		if (!absent || client_now() >= taker.deadline)
			ctl_fail(EXIT_ERROR, "request to the new cluster failed: %s", why);
		if (!is_told && endpoint + 1 == taker.endpoint_count)
		{
			ctl_complain("waiting for the new cluster (%s)", why);
			is_told = true;
		}
		client_close(client);
		client = NULL;
		endpoint = (endpoint + 1) % taker.endpoint_count;
		ctl_release(mark);
		ctl_pause();
		follow_heed_interrupts();
	}
}

/* Sends the entry.  Returns the number in the answer, whose meaning depends on the action. */
static uint64_t
send_entry(FollowAction action, uint64_t number, bool enabled)
{
	EntryFollow *follow = (EntryFollow *) (void *) filled.body;
	Rusdpb__TakeRequest request = RUSDPB__TAKE_REQUEST__INIT;
	Rusdpb__TakeResponse *reply;
	uint64_t result;

	/* No interrupt may end the program here: the user must learn whether FOLLOW_END has worked. */
	if (action != FOLLOW_END)
		follow_heed_interrupts();
	follow->action = action;
	follow->source = taker.source;
	follow->number = number;
	follow->enabled = enabled;
	request.entry = (ProtobufCBinaryData){filled.length, filled.body};
	reply = (Rusdpb__TakeResponse *) call_taker(&follow_take_method, &request.base);
	filled.length = 0;
	if (reply == NULL)
		return 0;
	taker.revision = reply->header->revision;
	result = reply->number;
	taker.has_new_lease |= action == FOLLOW_VERSIONS && result > 0;
	protobuf_c_message_free_unpacked(&reply->base, NULL);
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

uint64_t
take_begin(void)
{
	return send_alone(FOLLOW_BEGIN, 0, false);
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

Etcdserverpb__HashKVResponse *
taker_hash(void)
{
	Etcdserverpb__HashKVRequest request = ETCDSERVERPB__HASH_KVREQUEST__INIT;

	return (Etcdserverpb__HashKVResponse *) call_taker(&hashkv_method, &request.base);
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
	Progress progress = progress_begin("copying", file->bytes.length);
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

static Status
add_compaction(BoltFile *file)
{
	SchemaRevision revision = {0};
	Bytes value;
	Status status =
		bolt_find(file, schema_bucket_names[SCHEMA_META], SCHEMA_META_SCHEDULED, &value);

	if (status == RUSD_OK && !schema_take_revision(value, &revision))
		return RUSD_DAMAGED;
	if (status == RUSD_OK)
	{
		/*
		 * add_versions() has set taker.told to the last revision in the file.  That
		 * revision may be lower than the compacted one, because a compaction can remove all changes
		 * of a revision.
		 */
		taker.told = Max(taker.told, (int64_t) revision.main);
		take_flush();
		take_compaction((int64_t) revision.main);
	}
	return status == RUSD_NOT_FOUND ? RUSD_OK : status;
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

static Status
add_users(BoltFile *file)
{
	const char *bucket = schema_bucket_names[SCHEMA_AUTH];
	uint64_t revision = 1;
	Bytes value;
	Status status = bolt_find(file, bucket, SCHEMA_AUTH_ENABLED, &value);
	bool enabled = status == RUSD_OK && value.length == 1 && value.data[0] == 1;

	if (status == RUSD_OK || status == RUSD_NOT_FOUND)
		status = bolt_find(file, bucket, SCHEMA_AUTH_REVISION, &value);
	if (status == RUSD_OK && !schema_take_number(value, &revision))
		status = RUSD_DAMAGED;
	while (send_alone(FOLLOW_FORGET, 0, false) > 0)
		;
	/* Roles come first, because a user can only get a role that exists. */
	if (status == RUSD_OK || status == RUSD_NOT_FOUND)
		status = each_of(file, SCHEMA_AUTH_ROLES, add_role);
	if (status == RUSD_OK)
		status = each_of(file, SCHEMA_AUTH_USERS, add_user);
	if (status == RUSD_OK)
		take_users_end(revision, enabled);
	return status;
}

/* ---- the file ---- */

void
follow_snapshot(const char *path, bool only_users)
{
	BoltFile file;
	Status status = RUSD_OK;

	if (access(path, F_OK) != 0)
	{
		/* A snapshot of a member that has everything the old cluster has acknowledged. */
		const char *endpoint, *why;
		Client *client = follow_open(&endpoint);
		int code;

		if (client == NULL)
			return;
		client_close(client);
		code = snapshot_save(endpoint, path, taker.deadline, &why);
		if (code != 0)
		{
			follow_miss_old(code, why);
			return;
		}
	}
	dbfile_open(&file, path);
	if (!only_users)
		status = add_versions(&file);
	if (status == RUSD_OK && !only_users)
		status = add_compaction(&file);
	if (status == RUSD_OK)
		status = add_users(&file);
	if (status != RUSD_OK)
		ctl_fail(EXIT_ERROR, "%s: %s", path,
				 *file.message != '\0' ? file.message : "a record is corrupt");
	bolt_close(&file);
	if (unlink(path) != 0)
		ctl_complain("%s: %s", path, strerror(errno));
}

/* ==== users and roles ==== */

/*
 * No call returns the hashes of passwords.  So users and roles are read from a snapshot.
 */

static struct
{
	const char *path;
	uint64_t revision; /* auth revision of the users that the new cluster has */
	/* whether authentication is on, as the new cluster was told, if it was told (`is_known`) */
	bool is_known;
	bool is_enabled;
} state;

/* Returns NULL if a periodic look has to end, because the old cluster does not answer. */
static const Etcdserverpb__AuthStatusResponse *
ask_users(void)
{
	Etcdserverpb__AuthStatusRequest request = ETCDSERVERPB__AUTH_STATUS_REQUEST__INIT;
	const char *why;
	int status;
	const Etcdserverpb__AuthStatusResponse *reply =
		ctl_attempt(&auth_status_method, &request.base, &status, &why);

	if (reply == NULL && strstr(why, "code = Unimplemented") != NULL)
		ctl_fail(EXIT_ERROR, "the old cluster must run etcd 3.5 or newer, or rusd: upgrade it "
							 "first, or restore a snapshot of it");
	if (reply == NULL)
		follow_miss_old(status, why);
	return reply;
}

void
follow_check_version(void)
{
	(void) ask_users();
}

void
follow_users_begin(const char *path, uint64_t revision)
{
	state.path = path;
	state.revision = revision;
}

/*
 * Returns true if the new cluster already has the present users and roles.  If they have changed,
 * copies them and returns false.  Also returns false if the old cluster does not answer.
 */
static bool
has_users(void)
{
	const Etcdserverpb__AuthStatusResponse *reply = ask_users();

	if (reply == NULL)
		return false;
	if (reply->authrevision != state.revision)
	{
		/* A command that was killed may have left an old file, but its users may be out of date. */
		(void) unlink(state.path);
		follow_snapshot(state.path, true);
		if (!taker.misses_old)
		{
			state.revision = take_begin();
			state.is_known = false;
		}
		return false;
	}
	if (!state.is_known || reply->enabled != state.is_enabled)
	{
		take_users_end(reply->authrevision, reply->enabled);
		state.is_known = true;
		state.is_enabled = reply->enabled;
	}
	return true;
}

/* The users may change again during a copy. */
void
follow_users(void)
{
	bool is_same = false;

	while (!is_same && !taker.has_ended && !taker.misses_old)
	{
		const void *mark = ctl_mark();

		is_same = has_users();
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
} Asking;

/* Stores the answer if it has come.  If the call has ended, closes it and returns true. */
static bool
follow_take_answer(Asking *asking, Rpc *call)
{
	Etcdserverpb__LeaseTimeToLiveResponse *answer =
		(Etcdserverpb__LeaseTimeToLiveResponse *) front_take(call);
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
		follow_miss_old(EXIT_ERROR, ctl_printf("could not fetch a lease from the old cluster: %s",
											   ctl_rpc_error(code, why)));
	rpc_close(call);
	return true;
}

static void
ask_all_leases(Client *client, Asking *asking)
{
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
				taker.misses_old)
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
	Client *client = follow_open(&(const char *){NULL});
	const char *why;

	if (client == NULL)
		return false;
	asking->list = ctl_try(client, &lease_list_method, &request.base, &why);
	if (asking->list == NULL)
		follow_miss_old(EXIT_ERROR, ctl_printf("could not list the old cluster's leases: %s", why));
	else
	{
		asking->found = ctl_alloc(asking->list->n_leases * sizeof(*asking->found));
		ask_all_leases(client, asking);
	}
	client_close(client);
	return !taker.misses_old;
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
