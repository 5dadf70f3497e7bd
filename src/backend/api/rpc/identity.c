/*
 * identity.c
 *	  Finds the user that a token or a certificate names, and caches it.
 *
 * src/backend/api/rpc/identity.c
 */
#include "rusd.h"

#include "api/auth/token.h"
#include "api/rpc/identity.h"
#include "api/rpc/rpc.h"
#include "base/port/crc32c.h"
#include "base/utils/match.h"
#include "storage/store/skip.h"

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
/* The cache may always hold this many tokens. */
#define CACHE_TOKENS_MIN 8
/*
 * It grows further only while this much memory is spare.  That exceeds MEMORY_FREE, so the cache never
 * takes what a connection needs for small requests when memory is short.
 */
#define CACHE_SPARE_BYTES (128 * 1024)
#define CACHE_IDLE_NS (60 * SECOND_NS)

/* ---- tokens ---- */

/* Returns the token of the request.  One "Bearer " at its beginning is removed (RPC-8). */
static Bytes
token_of(const RpcCall *call)
{
	Bytes token = call->token;

	(void) bytes_strip_prefix(&token, "Bearer ");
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
	if (identity->is_simple)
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
	identity->name_hash = auth_name_hash(name);
	if (status == RUSD_OK)
		status = auth_find_user(snapshot, name, work, user);
	if (status != RUSD_OK)
		return status;
	identity->number = user->number;
	identity->tokens_after = user->tokens_after;
	identity->credential = token_credential(user->hash);
	identity->is_admin = auth_has_role(user, auth_root);
	identity->roles = arena_alloc(&identity->arena, (user->role_count + 1) * sizeof(Bytes));
	if (identity->roles == NULL)
		return RUSD_MEMORY_EXCEEDED;
	for (; identity->role_count < user->role_count; identity->role_count++)
		if (identity_copy(&identity->arena, user->roles[identity->role_count],
						  &identity->roles[identity->role_count]) != RUSD_OK)
			return RUSD_MEMORY_EXCEEDED;
	if (identity->is_admin)
		return RUSD_OK;
	return permissions_load(snapshot, identity->roles, identity->role_count, &identity->arena, work,
							&identity->permissions);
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
	/*
	 * Without a credential, any change may have been that of the password.  A token from before a
	 * skip may have been issued, or withdrawn, by a lost history.  A standby learns of its source's
	 * skip only at the switchover, and until then sees it by the distance.  Such a token is invalid,
	 * not old, because only that error makes jetcd and Node's client log in again.
	 */
	identity->is_old = claims.credential == 0 && claims.revision < state->source_revision;
	if (claims.credential != 0 && claims.revision < state->source_revision &&
		(claims.revision < (uint64_t) skip_epoch(rpc->shm) ||
		 (state->is_standby && state->source_revision - claims.revision > REVISION_SKIP_MIN / 2)))
		return RUSD_INVALID_AUTH_TOKEN;
	identity->expires = claims.expires;
	status = look_again(rpc, identity, NULL);
	if (status != RUSD_OK)
		return status;
	status = identity_find_user(snapshot,
								(Bytes){(const uint8_t *) claims.username, claims.username_length},
								identity, work, &user);
	if (status != RUSD_OK && status != RUSD_NOT_FOUND)
		return status;
	return claims.credential == 0 || claims.credential == identity->credential
			   ? RUSD_OK
			   : RUSD_INVALID_AUTH_TOKEN;
}

/* ---- what a backend remembers ---- */

void
identity_destroy(Identity *identity)
{
	Arena arena = identity->arena;

	permissions_free(&identity->permissions);
	arena_destroy(&arena);
}

static uint32_t
token_hash(Bytes token)
{
	return token.length == 0 ? 0 : crc32c(0, token.data, token.length);
}

/* The result may come from an older state of users and roles. */
static Identity *
find_known(const Identities *identities, Bytes token)
{
	for (HashNode *node = hash_table_chain(&identities->by_token, token_hash(token)); node != NULL;
		 node = node->next)
		if (identity_is_same(((Identity *) node)->token, token))
			return (Identity *) node;
	return NULL;
}

static void
identity_forget(Identities *identities, Identity *identity)
{
	hash_table_remove(&identities->by_token, &identity->node);
	TAILQ_REMOVE(&identities->by_use, identity, link);
	identity_destroy(identity);
}

static bool
cache_is_large(const Identities *identities)
{
	return identities->by_token.count > CACHE_TOKENS_MIN;
}

static void
identity_remember(Rpc *rpc, Identity *identity)
{
	Identities *identities = &rpc->identities;

	hash_table_insert(&identities->by_token, &identity->node, token_hash(identity->token));
	TAILQ_INSERT_TAIL(&identities->by_use, identity, link);
	if (!cache_is_large(identities) || budget_has_spare(rpc->budget, CACHE_SPARE_BYTES))
		return;
	/* Evicting more than was added lets the cache shrink while memory is short. */
	for (int i = 0; i < 2 && cache_is_large(identities); i++)
		identity_forget(identities, TAILQ_FIRST(&identities->by_use));
}

static Status
find_out(RpcCall *call, const Snapshot *snapshot, const AuthState *state, Bytes token,
		 Identity **result)
{
	Rpc *rpc = call->rpc;
	const char *certified = rpc->identities.certified;
	Arena arena = {.budget = rpc->budget, .first = ARENA_LEAST};
	Identity *identity = arena_alloc(&arena, sizeof(Identity));
	AuthUser user;
	Arena work;
	Status status;

	if (identity == NULL)
		return RUSD_MEMORY_EXCEEDED;
	*identity = (Identity){.arena = arena, .revision = state->revision};
	identity->is_simple =
		tokens_kind() == TOKENS_SIMPLE ||
		(state->is_standby && tokens_kind() == TOKENS_JWT && token_parse(token, &(uint64_t){0}));
	arena_init(&work, rpc->budget);
	if (token.data == NULL)
		status = identity_find_user(snapshot, bytes_of_text(certified), identity, &work, &user);
	else
		status = identity_copy(&identity->arena, token, &identity->token);
	if (status == RUSD_OK && token.data != NULL)
		status = identity->is_simple ? by_simple_token(call, snapshot, state, identity, &work)
				 : tokens_kind() == TOKENS_JWT ? by_jwt(rpc, snapshot, state, identity, &work)
											   : RUSD_NOT_FOUND;
	/* A user whom only a certificate names, but not the store, has no rights. */
	if (status == RUSD_NOT_FOUND)
		status = token.data != NULL ? RUSD_INVALID_AUTH_TOKEN : RUSD_OK;
	arena_destroy(&work);
	if (status != RUSD_OK)
	{
		identity_destroy(identity);
		return status;
	}
	identity_remember(rpc, identity);
	*result = identity;
	return RUSD_OK;
}

static bool
names_nobody(const RpcCall *call)
{
	return call->token.data == NULL && (call->by_gateway || !call->rpc->identities.is_certified);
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
	if (names_nobody(call))
		return RUSD_OK;
	known = find_known(&rpc->identities, token);
	if (unlikely(known == NULL || known->revision != state->revision))
	{
		if (known != NULL)
			identity_forget(&rpc->identities, known);
		status = find_out(call, snapshot, state, token, &known);
	}
	else if (unlikely(rpc->now_ns >= known->look_ns) && look_again(rpc, known, &ignored) != RUSD_OK)
	{
		identity_forget(&rpc->identities, known);
		status = RUSD_INVALID_AUTH_TOKEN;
	}
	if (status != RUSD_OK)
		return status;
	known->used_ns = rpc->now_ns;
	TAILQ_REMOVE(&rpc->identities.by_use, known, link);
	TAILQ_INSERT_TAIL(&rpc->identities.by_use, known, link);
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

static void
forget_again(Identities *identities)
{
	if (likely(identities->again == NULL))
		return;
	identity_destroy(identities->again);
	identities->again = NULL;
}

/* This memory is not in the budget, or a shortage would end calls that have lost nothing. */
static Status
load_again(Identities *identities, const Snapshot *snapshot, uint64_t revision, Bytes name)
{
	Identity loaded;
	Status status;

	if (identities->again != NULL && identities->again->revision == revision &&
		compare_bytes(identities->again->name, name) == 0)
		return RUSD_OK;
	forget_again(identities);
	status = identify_by_name(snapshot, name, &loaded);
	loaded.revision = revision;
	if (status == RUSD_OK)
		identities->again = arena_alloc(&loaded.arena, sizeof(loaded));
	if (identities->again == NULL)
	{
		identity_destroy(&loaded);
		return status == RUSD_OK ? RUSD_NO_MEMORY : status;
	}
	*identities->again = loaded;
	return RUSD_OK;
}

static Status
check_same_user(const Principal *was, const Identity *now, bool has_token, bool is_standby)
{
	bool is_same;

	/* A standby creates its users anew whenever it copies them, with the same password hashes. */
	if (is_standby)
		is_same = !has_token || was->credential == now->credential;
	else if (has_token)
		is_same = was->number == now->number && was->tokens_after == now->tokens_after;
	else
		is_same = was->number == now->number || was->number == 0 || was->number == ENTRY_STRANGER;
	return is_same ? RUSD_OK : has_token ? RUSD_INVALID_AUTH_TOKEN : RUSD_RIGHTS_CHANGED;
}

Status
identify_again(const RpcCall *call, const Snapshot *snapshot, const AuthState *state,
			   Identity **identity)
{
	const Principal *was = &call->principal;
	bool has_token = call->token.data != NULL;
	Bytes name = identity_name(call);
	Arena work = {0};
	Status status = RUSD_OK;

	if (names_nobody(call))
		return RUSD_USER_EMPTY;
	/* Nobody has verified a token that came while authentication was off. */
	if (has_token && was->number == 0)
		return RUSD_INVALID_AUTH_TOKEN;
	/* A unary call has no copy of the name, and its token may have left the cache. */
	if (name.data == NULL)
		status = auth_user_name(snapshot, was->number, &work, &name);
	if (status == RUSD_OK)
		status = load_again(&call->rpc->identities, snapshot, state->revision, name);
	arena_destroy(&work);
	if (status != RUSD_OK)
		return status == RUSD_NOT_FOUND ? RUSD_INVALID_AUTH_TOKEN : status;
	*identity = call->rpc->identities.again;
	return check_same_user(was, *identity, has_token, state->is_standby);
}

void
identities_init(Rpc *rpc)
{
	hash_table_init(&rpc->identities.by_token, rpc->budget);
	TAILQ_INIT(&rpc->identities.by_use);
}

uint64_t
identities_due(const Rpc *rpc)
{
	return cache_is_large(&rpc->identities)
			   ? TAILQ_FIRST(&rpc->identities.by_use)->used_ns + CACHE_IDLE_NS
			   : UINT64_MAX;
}

void
identities_tidy(Rpc *rpc)
{
	forget_again(&rpc->identities);
	while (identities_due(rpc) <= rpc->now_ns)
		identity_forget(&rpc->identities, TAILQ_FIRST(&rpc->identities.by_use));
}

void
identities_free(Rpc *rpc)
{
	forget_again(&rpc->identities);
	while (!TAILQ_EMPTY(&rpc->identities.by_use))
		identity_forget(&rpc->identities, TAILQ_FIRST(&rpc->identities.by_use));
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
