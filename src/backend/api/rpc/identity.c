/*
 * identity.c
 *	  Finds the user that a token or a certificate names, and the keys that this user may read and write.
 *
 * src/backend/api/rpc/identity.c
 */
#include "rusd.h"

#include "api/auth/token.h"
#include "api/rpc/identity.h"
#include "api/rpc/rpc.h"
#include "auth.pb-c.h"

/* ==== the keys of a user ==== */

/*
 * Ranges that overlap or touch become one.  For example, permissions for [a, c) and [c, f) together
 * cover a request for [b, e).
 */

static int
compare_begins(const void *a, const void *b)
{
	return compare_bytes(((const KeyRange *) a)->begin, ((const KeyRange *) b)->begin);
}

static bool
is_zero(Bytes end)
{
	return end.length == 1 && end.data[0] == 0;
}

/* Returns true if the range ends at this key or at a later one. */
static bool
reaches(const KeyRange *range, Bytes key)
{
	return range->end.data == NULL || compare_bytes(range->end, key) >= 0;
}

/* ---- what is permitted ---- */

static bool
permits(const AuthPermission *permission, bool write)
{
	return permission->type == AUTHPB__PERMISSION__TYPE__READWRITE ||
		   permission->type ==
			   (write ? AUTHPB__PERMISSION__TYPE__WRITE : AUTHPB__PERMISSION__TYPE__READ);
}

/*
 * Gathers the ranges that these roles permit, sorts them, and unites those that overlap or touch.
 * Without a range_end, a range ends at the same key with a zero byte added (AUTH-28).
 */
static Status
permissions_unite_two(const AuthRole *roles, uint32_t count, bool write, Arena *arena,
					  KeyRanges *result)
{
	KeyRange *ranges;
	uint32_t most = 0, found = 0, last = 0;

	for (uint32_t i = 0; i < count; i++)
		most += roles[i].permission_count;
	ranges = arena_alloc(arena, (most + 1) * sizeof(*ranges));
	if (ranges == NULL)
		return RUSD_MEMORY_EXCEEDED;
	for (uint32_t i = 0; i < count; i++)
		for (uint32_t j = 0; j < roles[i].permission_count; j++)
		{
			const AuthPermission *permission = &roles[i].permissions[j];
			Bytes key = permission->key, end = permission->range_end;
			uint8_t *copy;

			if (!permits(permission, write))
				continue;
			copy = arena_zalloc(arena, key.length + 1 + end.length);
			if (copy == NULL)
				return RUSD_MEMORY_EXCEEDED;
			if (key.length > 0)
				memcpy(copy, key.data, key.length);
			if (end.length > 0)
				memcpy(copy + key.length + 1, end.data, end.length);
			ranges[found] = (KeyRange){.begin = {copy, key.length}, .end = {copy, key.length + 1}};
			if (is_zero(end))
				ranges[found].end = (Bytes){NULL, 0};
			else if (end.length > 0)
				ranges[found].end = (Bytes){copy + key.length + 1, end.length};
			found++;
		}
	qsort(ranges, found, sizeof(*ranges), compare_begins);
	for (uint32_t i = 1; i < found; i++)
	{
		if (!reaches(&ranges[last], ranges[i].begin))
			ranges[++last] = ranges[i];
		else if (ranges[i].end.data == NULL || !reaches(&ranges[last], ranges[i].end))
			ranges[last].end = ranges[i].end;
	}
	*result = (KeyRanges){.ranges = ranges, .count = Min(found, last + 1)};
	return RUSD_OK;
}

Status
permissions_unite(const AuthRole *roles, uint32_t count, Arena *arena, Permissions *permissions)
{
	Status status = permissions_unite_two(roles, count, false, arena, &permissions->read);

	return status == RUSD_OK ? permissions_unite_two(roles, count, true, arena, &permissions->write)
							 : status;
}

/* ---- what is asked for ---- */

/* Returns the last range that begins at the key or before it, or NULL if there is none. */
static const KeyRange *
range_before(const KeyRanges *ranges, Bytes key)
{
	uint32_t low = 0;
	uint32_t high = ranges->count;

	while (low < high)
	{
		uint32_t middle = low + (high - low) / 2;

		if (compare_bytes(ranges->ranges[middle].begin, key) <= 0)
			low = middle + 1;
		else
			high = middle;
	}
	return low == 0 ? NULL : &ranges->ranges[low - 1];
}

bool
ranges_cover(const KeyRanges *ranges, Bytes key, Bytes range_end)
{
	const KeyRange *range = range_before(ranges, key);

	if (range == NULL || (range->end.data != NULL && compare_bytes(range->end, key) <= 0))
		return false;
	if (range_end.length == 0)
		return true;
	return is_zero(range_end) ? range->end.data == NULL : reaches(range, range_end);
}

/* ==== who asks ==== */

/*
 * Runs in backends.  The letters of a token are secret.  They are only in the request that brings
 * the token, and in the memory of this backend.
 */

#define SECOND_NS UINT64_C(1000000000)
/*
 * A simple token expires if nobody looks it up for as long as --auth-token-ttl says.  A backend
 * remembers the user of a token, so it need not look the token up for each request.  But while a
 * token is in use, the backend still looks it up this many times during each --auth-token-ttl, to
 * keep the token from expiring.
 */
#define LOOKS_A_LIFE 16

/* ---- tokens ---- */

/* Returns the token of the request.  One "Bearer " at its beginning is removed (RPC-8). */
static Bytes
token_of(const RpcCall *call)
{
	static const char prefix[] = "Bearer ";
	const size_t length = sizeof(prefix) - 1;
	Bytes token = call->token;

	if (token.length >= length && memcmp(token.data, prefix, length) == 0)
		return (Bytes){token.data + length, token.length - length};
	return token;
}

/* Takes constant time, so that nobody can guess a token letter by letter. */
static bool
identity_is_same(Bytes a, Bytes b)
{
	uint8_t difference = 0;

	if (a.length != b.length || (a.data == NULL) != (b.data == NULL))
		return false;
	for (size_t i = 0; i < a.length; i++)
		difference |= a.data[i] ^ b.data[i];
	return difference == 0;
}

/*
 * Checks that the token is still valid, and sets identity->look_ns to the time of the next check.
 * The check also keeps a simple token from expiring.
 */
static Status
look_again(const Rpc *rpc, Identity *identity, TokenState *token)
{
	uint64_t wall_ns = clock_os.wall_ns(&clock_os);

	if (identity->token.data == NULL)
	{
		identity->look_ns = UINT64_MAX;
		return RUSD_OK;
	}
	if (tokens_kind() == TOKENS_SIMPLE)
	{
		identity->look_ns = rpc->now_ns + Min(SECOND_NS, token_ttl_ns() / LOOKS_A_LIFE);
		return tokens_use(rpc->shm, identity->digest, rpc->now_ns, token_ttl_ns(), token);
	}
	/* A JWT can expire only at a full second.  So the next check is at the next full second. */
	identity->look_ns = rpc->now_ns + SECOND_NS - wall_ns % SECOND_NS;
	return identity->expires > (int64_t) (wall_ns / SECOND_NS) ? RUSD_OK : RUSD_NOT_FOUND;
}

/*
 * Waits until this member has applied the entry that has issued the token (AUTH-32).  Without a
 * leader nobody knows whether there is such an entry.
 *
 * If no entry with this index can have issued a token before the request came in, the token is of
 * another cluster, or of this one before its data were restored.
 */
static Status
wait_for_token(RpcCall *call, uint64_t index)
{
	bool is_of_no_entry;

	if (rpc_control(call->rpc)->reads_are_local)
		is_of_no_entry =
			index > rpc_control(call->rpc)->commit_index && !index_is_applied(call->rpc, index);
	else
		is_of_no_entry = read_index_reached(call) == RUSD_OK && index > call->read_index;
	if (is_of_no_entry)
		return RUSD_INVALID_AUTH_TOKEN;
	(void) index_is_applied(call->rpc, index);
	return RUSD_AGAIN;
}

static Status
identity_copy(Arena *arena, Bytes bytes, Bytes *result)
{
	uint8_t *data = arena_alloc(arena, bytes.length + 1);

	if (data == NULL)
		return RUSD_MEMORY_EXCEEDED;
	if (bytes.length > 0)
		memcpy(data, bytes.data, bytes.length);
	*result = (Bytes){data, bytes.length};
	return RUSD_OK;
}

/* ---- users ---- */

static Status
find_permissions(const Snapshot *snapshot, Identity *identity, Arena *work)
{
	AuthRole *roles = arena_zalloc(work, (identity->role_count + 1) * sizeof(*roles));

	if (roles == NULL)
		return RUSD_MEMORY_EXCEEDED;
	for (uint32_t i = 0; i < identity->role_count; i++)
	{
		Status status = auth_find_role(snapshot, identity->roles[i], work, &roles[i]);

		/* A user may have the role root although the store has no record of that role (AUTH-3). */
		if (status != RUSD_OK && status != RUSD_NOT_FOUND)
			return status;
	}
	return permissions_unite(roles, identity->role_count, &identity->arena, &identity->permissions);
}

/*
 * Returns RUSD_NOT_FOUND if there is no such user.  In that case `identity` has the name, but no
 * rights.
 */
static Status
identity_find_user(const Snapshot *snapshot, Bytes name, Identity *identity, Arena *work,
				   AuthUser *user)
{
	Status status = identity_copy(&identity->arena, name, &identity->name);

	identity->number = ENTRY_STRANGER;
	if (status == RUSD_OK)
		status = auth_find_user(snapshot, name, work, user);
	if (status != RUSD_OK)
		return status;
	identity->number = user->number;
	identity->is_admin = auth_has_role(user, auth_root);
	identity->roles = arena_alloc(&identity->arena, (user->role_count + 1) * sizeof(Bytes));
	if (identity->roles == NULL)
		return RUSD_MEMORY_EXCEEDED;
	for (; identity->role_count < user->role_count; identity->role_count++)
		if (identity_copy(&identity->arena, user->roles[identity->role_count],
						  &identity->roles[identity->role_count]) != RUSD_OK)
			return RUSD_MEMORY_EXCEEDED;
	return find_permissions(snapshot, identity, work);
}

/* ---- tokens and certificates ---- */

static Status
by_simple_token(RpcCall *call, const Snapshot *snapshot, const AuthState *state, Identity *identity,
				Arena *work)
{
	TokenState token;
	AuthUser user;
	uint64_t index;
	Bytes name;
	Status status;

	if (!token_parse(identity->token, &index))
		return RUSD_NOT_FOUND;
	if (index > snapshot->root.applied_index)
		return wait_for_token(call, index);
	token_digest((const char *) identity->token.data, identity->digest);
	status = look_again(call->rpc, identity, &token);
	if (status == RUSD_OK && (token.index != index || index <= state->tokens_after))
		status = RUSD_NOT_FOUND;
	if (status == RUSD_OK)
		status = auth_user_name(snapshot, (uint32_t) token.user, work, &name);
	if (status == RUSD_OK)
		status = identity_find_user(snapshot, name, identity, work, &user);
	return status == RUSD_OK && index <= user.tokens_after ? RUSD_NOT_FOUND : status;
}

static Status
by_jwt(const Rpc *rpc, const Snapshot *snapshot, const AuthState *state, Identity *identity,
	   Arena *work)
{
	TokenClaims claims;
	AuthUser user;
	Status status = jwt_read(work, identity->token, clock_os.wall_ns(&clock_os), &claims);

	if (status != RUSD_OK)
		return status;
	identity->is_old = claims.revision < state->revision;
	identity->expires = claims.expires;
	status = look_again(rpc, identity, NULL);
	if (status != RUSD_OK)
		return status;
	status = identity_find_user(snapshot,
								(Bytes){(const uint8_t *) claims.username, claims.username_length},
								identity, work, &user);
	return status == RUSD_NOT_FOUND ? RUSD_OK : status;
}

/* ---- what a backend remembers ---- */

static void
identity_forget(Identity *identity)
{
	arena_destroy(&identity->arena);
	*identity = (Identity){.revision = 0};
}

/* The result may come from an older state of users and roles. */
static Identity *
find_known(Identities *identities, Bytes token)
{
	for (int i = 0; i < IDENTITIES; i++)
	{
		Identity *identity = &identities->places[i];

		if (identity->revision != 0 && identity_is_same(identity->token, token))
			return identity;
	}
	return NULL;
}

static Identity *
unused_for_longest(Identities *identities)
{
	Identity *oldest = &identities->places[0];

	for (int i = 1; i < IDENTITIES; i++)
		if (identities->places[i].used < oldest->used)
			oldest = &identities->places[i];
	return oldest;
}

static Status
find_out(RpcCall *call, const Snapshot *snapshot, const AuthState *state, Bytes token,
		 Identity *identity)
{
	Rpc *rpc = call->rpc;
	const char *certified = rpc->identities.certified;
	AuthUser user;
	Arena work;
	Status status;

	identity_forget(identity);
	arena_init(&identity->arena, rpc->budget);
	arena_init(&work, rpc->budget);
	if (token.data == NULL)
		status =
			identity_find_user(snapshot, (Bytes){(const uint8_t *) certified, strlen(certified)},
							   identity, &work, &user);
	else
		status = identity_copy(&identity->arena, token, &identity->token);
	if (status == RUSD_OK && token.data != NULL)
		status = tokens_kind() == TOKENS_SIMPLE
					 ? by_simple_token(call, snapshot, state, identity, &work)
				 : tokens_kind() == TOKENS_JWT ? by_jwt(rpc, snapshot, state, identity, &work)
											   : RUSD_NOT_FOUND;
	/* A user whom only a certificate names, but not the store, has no rights. */
	if (status == RUSD_NOT_FOUND)
		status = token.data != NULL ? RUSD_INVALID_AUTH_TOKEN : RUSD_OK;
	arena_destroy(&work);
	if (status == RUSD_OK)
		identity->revision = state->revision;
	else
		identity_forget(identity);
	return status;
}

Status
identify(RpcCall *call, const Snapshot *snapshot, const AuthState *state, Identity **identity)
{
	Rpc *rpc = call->rpc;
	Bytes token = token_of(call);
	TokenState ignored;
	Identity *known;
	Status status = RUSD_OK;

	*identity = NULL;
	if (token.data == NULL && (call->by_gateway || !rpc->identities.is_certified))
		return RUSD_OK;
	known = find_known(&rpc->identities, token);
	if (unlikely(known == NULL || known->revision != state->revision))
	{
		known = known != NULL ? known : unused_for_longest(&rpc->identities);
		status = find_out(call, snapshot, state, token, known);
	}
	else if (unlikely(rpc->now_ns >= known->look_ns) && look_again(rpc, known, &ignored) != RUSD_OK)
	{
		identity_forget(known);
		status = RUSD_INVALID_AUTH_TOKEN;
	}
	if (status != RUSD_OK)
		return status;
	known->used = ++rpc->identities.uses;
	*identity = known;
	return RUSD_OK;
}

Bytes
identity_name(const RpcCall *call)
{
	Identities *identities = &call->rpc->identities;
	Bytes token = token_of(call);
	const Identity *known;

	if (call->user.data != NULL)
		return call->user;
	if (token.data == NULL)
		return call->by_gateway ? token
								: (Bytes){(const uint8_t *) identities->certified,
										  strlen(identities->certified)};
	known = find_known(identities, token);
	return known == NULL ? (Bytes){NULL, 0} : known->name;
}

void
identities_free(Rpc *rpc)
{
	for (int i = 0; i < IDENTITIES; i++)
		identity_forget(&rpc->identities.places[i]);
}

Status
identify_by_name(const Snapshot *snapshot, Bytes name, Identity *identity)
{
	AuthUser user;
	Arena work = {0};
	Status status;

	*identity = (Identity){.revision = 0};
	status = identity_find_user(snapshot, name, identity, &work, &user);
	arena_destroy(&work);
	return status == RUSD_NOT_FOUND ? RUSD_OK : status;
}
