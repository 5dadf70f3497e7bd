/*
 * authchanges.c
 *	  Applies the entries that change users, roles and tokens.
 *
 * src/backend/storage/store/system/authchanges.c
 */
#include "rusd.h"

#include "../store_int.h"
#include "base/ipc/tokens.h"

/*
 * No member accepts more users than this.  All members must have the same limit, so never change
 * it.
 */
#define USERS_MAX (1024 * 1024)
#define PERMISSION_READWRITE 2 /* AuthPermission.type */

typedef struct AuthChange
{
	Store *store;
	Snapshot snapshot; /* the trees as they were before this entry */
	Arena *arena;
	AuthEntry entry;
} AuthChange;

/* The function sets *verdict to the result of the entry.  Before the call, *verdict is RUSD_OK. */
typedef Status AuthApply(AuthChange *change, Status *verdict);

/* ==== users ==== */

/*
 * Applies the entries that change users (AUTH-10 to AUTH-18).
 *
 * Applier only.  The checks have etcd's order.
 */

/* Finds the user whom the entry names.  Sets *verdict to RUSD_USER_NOT_FOUND if there is none. */
static Status
find_user(const AuthChange *change, AuthUser *user, Status *verdict)
{
	return auth_unless_missing(
		auth_find_user(&change->snapshot, change->entry.name, change->arena, user),
		RUSD_USER_NOT_FOUND, verdict);
}

static Status
write_user(const AuthChange *change, const AuthUser *user)
{
	Status status = user_put(change->store, change->entry.name, user);

	return status == RUSD_OK ? auth_changed(change->store) : status;
}

static Status
auth_user_add(AuthChange *change, Status *verdict)
{
	const AuthEntry *entry = &change->entry;
	Store *store = change->store;
	AuthUser user;
	Status status = auth_find_user(&change->snapshot, entry->name, change->arena, &user);

	if (status != RUSD_OK && status != RUSD_NOT_FOUND)
		return status;
	if (entry->name.length == 0)
		*verdict = RUSD_USER_EMPTY;
	else if (status == RUSD_OK)
		*verdict = RUSD_USER_EXISTS;
	else if (store->auth.users >= USERS_MAX)
		*verdict = RUSD_TOO_MANY_USERS;
	if (*verdict != RUSD_OK)
		return RUSD_OK;
	user = (AuthUser){.no_password = entry->option != 0, .tokens_after = store->index};
	if (!user.no_password)
		user.hash = entry->second;
	status = user_add(store, entry->name, &user);
	return status == RUSD_OK ? auth_changed(store) : status;
}

static Status
auth_user_delete(AuthChange *change, Status *verdict)
{
	Bytes name = change->entry.name;
	Store *store = change->store;
	AuthUser user;
	Status status;

	/* The user "root" cannot be deleted while authentication is on (AUTH-5). */
	if (store->auth.enabled && compare_bytes(name, auth_root) == 0)
	{
		*verdict = RUSD_INVALID_AUTH_MANAGEMENT;
		return RUSD_OK;
	}
	status = find_user(change, &user, verdict);
	if (status != RUSD_OK || *verdict != RUSD_OK)
		return status;
	status = restrict_user(store, name, &user);
	if (status == RUSD_OK)
		status = budget_forget_user(store, name);
	if (status == RUSD_OK)
		status = user_remove(store, name, user.number);
	return status == RUSD_OK ? auth_changed(store) : status;
}

static Status
auth_user_password(AuthChange *change, Status *verdict)
{
	AuthUser user;
	Status status = find_user(change, &user, verdict);

	if (status != RUSD_OK || *verdict != RUSD_OK)
		return status;
	if ((change->entry.flags & AUTH_IF_UNCHANGED) != 0 &&
		compare_bytes(user.hash, change->entry.third) != 0)
		return RUSD_OK;
	if ((change->entry.flags & AUTH_ALLOWS_PASSWORD) != 0)
		user.no_password = false;
	/* The new password is ignored if the user was created without one (AUTH-14). */
	if (!user.no_password)
		user.hash = change->entry.second;
	user.tokens_after = change->store->index;
	status = restrict_user(change->store, change->entry.name, &user);
	return status == RUSD_OK ? write_user(change, &user) : status;
}

/* The role "root" may be granted even if it does not exist (AUTH-17). */
static Status
check_role(const AuthChange *change, Status *verdict)
{
	Bytes name = change->entry.second;
	AuthRole role;

	if (compare_bytes(name, auth_root) == 0)
		return RUSD_OK;
	return auth_unless_missing(auth_find_role(&change->snapshot, name, change->arena, &role),
							   RUSD_ROLE_NOT_FOUND, verdict);
}

static Status
auth_user_grant(AuthChange *change, Status *verdict)
{
	Bytes role = change->entry.second;
	AuthUser user;
	Status status = find_user(change, &user, verdict);

	if (status == RUSD_OK && *verdict == RUSD_OK)
		status = check_role(change, verdict);
	if (status != RUSD_OK || *verdict != RUSD_OK || auth_has_role(&user, role))
		return status;
	status = user_add_role(&user, role, change->arena);
	return status == RUSD_OK ? write_user(change, &user) : status;
}

static Status
auth_user_revoke(AuthChange *change, Status *verdict)
{
	const AuthEntry *entry = &change->entry;
	AuthUser user;
	Status status;

	/* The user "root" cannot lose the role "root" while authentication is on (AUTH-5). */
	if (change->store->auth.enabled && compare_bytes(entry->name, auth_root) == 0 &&
		compare_bytes(entry->second, auth_root) == 0)
	{
		*verdict = RUSD_INVALID_AUTH_MANAGEMENT;
		return RUSD_OK;
	}
	status = find_user(change, &user, verdict);
	if (status != RUSD_OK || *verdict != RUSD_OK)
		return status;
	if (!auth_has_role(&user, entry->second))
	{
		*verdict = RUSD_ROLE_NOT_GRANTED;
		return RUSD_OK;
	}
	status = restrict_user(change->store, entry->name, &user);
	user_remove_role(&user, entry->second);
	return status == RUSD_OK ? write_user(change, &user) : status;
}

/* ==== roles ==== */

/*
 * Applies the entries that change roles (AUTH-20 to AUTH-28).
 *
 * Applier only.  The checks have etcd's order.
 */

/* Finds the role that the entry names.  Sets *verdict to RUSD_ROLE_NOT_FOUND if there is none. */
static Status
find_role(const AuthChange *change, AuthRole *role, Status *verdict)
{
	return auth_unless_missing(
		auth_find_role(&change->snapshot, change->entry.name, change->arena, role),
		RUSD_ROLE_NOT_FOUND, verdict);
}

static Status
write_role(const AuthChange *change, const AuthRole *role)
{
	Status status = role_put(change->store, change->entry.name, role);

	return status == RUSD_OK ? auth_changed(change->store) : status;
}

static Status
auth_role_add(AuthChange *change, Status *verdict)
{
	static const AuthRole nothing;
	AuthRole role;
	Status status;

	if (change->entry.name.length == 0)
	{
		*verdict = RUSD_ROLE_EMPTY;
		return RUSD_OK;
	}
	status = auth_find_role(&change->snapshot, change->entry.name, change->arena, &role);
	if (status == RUSD_NOT_FOUND)
		return write_role(change, &nothing);
	*verdict = RUSD_ROLE_EXISTS;
	return status;
}

/*
 * Removes the role from all users who have it.  Writing a user changes the tree, so the search for
 * the next user begins again at the name of the user who was written.
 */
static Status
take_from_users(Store *store, Bytes role)
{
	Arena arena = {0};
	Bytes name = {0};
	Snapshot snapshot;
	AuthUser user;
	Status status;

	store_building(store, &snapshot);
	while ((status = user_with_role(&snapshot, role, name, &arena, &name, &user)) == RUSD_OK)
	{
		user_remove_role(&user, role);
		status = user_put(store, name, &user);
		if (status == RUSD_OK)
			status = scratch_reserve(&store->key, name.length);
		if (status != RUSD_OK)
			break;
		name.data = memcpy(store->key.data, name.data, name.length);
		store_building(store, &snapshot);
	}
	arena_destroy(&arena);
	return status == RUSD_END ? RUSD_OK : status;
}

static Status
auth_role_delete(AuthChange *change, Status *verdict)
{
	Store *store = change->store;
	AuthRole role;
	Status status;

	/* The role "root" cannot be deleted while authentication is on (AUTH-5). */
	if (store->auth.enabled && compare_bytes(change->entry.name, auth_root) == 0)
	{
		*verdict = RUSD_INVALID_AUTH_MANAGEMENT;
		return RUSD_OK;
	}
	status = find_role(change, &role, verdict);
	if (status != RUSD_OK || *verdict != RUSD_OK)
		return status;
	status = restrict_role(store, change->entry.name);
	if (status == RUSD_OK)
		status = take_from_users(store, change->entry.name);
	if (status == RUSD_OK)
		status = role_remove(store, change->entry.name);
	return status == RUSD_OK ? auth_changed(store) : status;
}

/* A permission needs a key, and a range that is not empty (AUTH-24, AUTH-28). */
static bool
interval_is_valid(const AuthEntry *entry)
{
	return entry->second.length > 0 && (entry->third.length == 0 || is_zero_byte(entry->third) ||
										compare_bytes(entry->second, entry->third) < 0);
}

static bool
role_is_same(const AuthPermission *permission, const AuthEntry *entry)
{
	return compare_bytes(permission->key, entry->second) == 0 &&
		   compare_bytes(permission->range_end, entry->third) == 0;
}

/* Removes the permissions for the entry's range, from position `from` on. */
static void
remove_same(AuthRole *role, const AuthEntry *entry, uint32_t from)
{
	uint32_t kept = from;

	for (uint32_t i = from; i < role->permission_count; i++)
	{
		if (!role_is_same(&role->permissions[i], entry))
			role->permissions[kept++] = role->permissions[i];
	}
	role->permission_count = kept;
}

/*
 * Replaces the permissions for the entry's range, or adds one after all that have the same key.
 * Without AUTH_REPLACES_ALL, only the first permission with this key can be replaced (AUTH-25).
 */
static Status
permit(const AuthChange *change, AuthRole *role)
{
	const AuthEntry *entry = &change->entry;
	AuthPermission added = {.type = entry->option, .key = entry->second, .range_end = entry->third};
	bool replaces_all = (entry->flags & AUTH_REPLACES_ALL) != 0;
	uint32_t count = role->permission_count;
	AuthPermission *permissions;
	uint32_t first = 0;
	uint32_t place;

	while (first < count && compare_bytes(role->permissions[first].key, added.key) < 0)
		first++;
	for (place = first;
		 place < count && compare_bytes(role->permissions[place].key, added.key) == 0; place++)
	{
		if (!role_is_same(&role->permissions[place], entry) || (place > first && !replaces_all))
			continue;
		role->permissions[place].type = added.type;
		if (replaces_all)
			remove_same(role, entry, place + 1);
		/*
		 * The old type is not compared: a restore merges duplicates of a range, and a replay must
		 * still reach the same verdicts.
		 */
		return added.type == PERMISSION_READWRITE ? RUSD_OK
												  : restrict_role(change->store, entry->name);
	}
	permissions = arena_alloc(change->arena, (count + 1) * sizeof(added));
	if (permissions == NULL)
		return RUSD_NO_MEMORY;
	memcpy(permissions, role->permissions, place * sizeof(added));
	permissions[place] = added;
	memcpy(permissions + place + 1, role->permissions + place, (count - place) * sizeof(added));
	*role = (AuthRole){.permissions = permissions, .permission_count = count + 1};
	return RUSD_OK;
}

static Status
auth_role_permit(AuthChange *change, Status *verdict)
{
	AuthRole role;
	Status status;

	if (!interval_is_valid(&change->entry))
	{
		*verdict = RUSD_INVALID_AUTH_MANAGEMENT;
		return RUSD_OK;
	}
	status = find_role(change, &role, verdict);
	if (status != RUSD_OK || *verdict != RUSD_OK)
		return status;
	status = permit(change, &role);
	return status == RUSD_OK ? write_role(change, &role) : status;
}

static Status
auth_role_forbid(AuthChange *change, Status *verdict)
{
	uint32_t count;
	AuthRole role;
	Status status = find_role(change, &role, verdict);

	if (status != RUSD_OK || *verdict != RUSD_OK)
		return status;
	/* There may be several permissions for the same range (AUTH-25).  Remove all of them. */
	count = role.permission_count;
	remove_same(&role, &change->entry, 0);
	if (role.permission_count == count)
	{
		*verdict = RUSD_PERMISSION_NOT_GRANTED;
		return RUSD_OK;
	}
	status = restrict_role(change->store, change->entry.name);
	return status == RUSD_OK ? write_role(change, &role) : status;
}

/* ==== entries ==== */

/*
 * Applies entries of the kinds AUTH and TOKEN: users, roles, the switch of authentication, simple tokens.
 *
 * Applier only.  A backend has checked that the user may ask for this.  apply.c has checked that
 * the user has not been restricted since then.
 */

/* Switches authentication on, if there is a user "root" with the role "root" (AUTH-3). */
static Status
enable(AuthChange *change, Status *verdict)
{
	Store *store = change->store;
	AuthUser root;
	Status status;

	if (store->auth.enabled)
		return RUSD_OK;
	status = auth_find_user(&change->snapshot, auth_root, change->arena, &root);
	if (status != RUSD_OK && status != RUSD_NOT_FOUND)
		return status;
	if (status == RUSD_NOT_FOUND)
		*verdict = RUSD_ROOT_USER_NOT_EXIST;
	else if (!auth_has_role(&root, auth_root))
		*verdict = RUSD_ROOT_ROLE_NOT_EXIST;
	if (*verdict != RUSD_OK)
		return RUSD_OK;
	store->auth.enabled = true;
	store->withdrawn = ALL_USER_BUCKETS;
	return auth_keep(store);
}

static Status
disable(AuthChange *change, Status *verdict)
{
	Store *store = change->store;
	Status status;

	(void) verdict;
	if (!store->auth.enabled)
		return RUSD_OK;
	status = restrict_everyone(store);
	if (status != RUSD_OK)
		return status;
	store->auth.enabled = false;
	store->withdrawn = ALL_USER_BUCKETS; /* some connections need a login */
	store->auth.tokens_after = store->index;
	return auth_changed(store);
}

static AuthApply *const actions[AUTH_ACTION_END] = {
	[AUTH_ENABLE] = enable,
	[AUTH_DISABLE] = disable,
	[AUTH_USER_ADD] = auth_user_add,
	[AUTH_USER_DELETE] = auth_user_delete,
	[AUTH_USER_PASSWORD] = auth_user_password,
	[AUTH_USER_GRANT] = auth_user_grant,
	[AUTH_USER_REVOKE] = auth_user_revoke,
	[AUTH_ROLE_ADD] = auth_role_add,
	[AUTH_ROLE_DELETE] = auth_role_delete,
	[AUTH_ROLE_PERMIT] = auth_role_permit,
	[AUTH_ROLE_FORBID] = auth_role_forbid,
};

Status
auth_apply(Store *store, const AuthEntry *entry, Status *verdict)
{
	Arena arena = {0};
	AuthChange change = {.store = store, .arena = &arena, .entry = *entry};
	Status status;

	store_building(store, &change.snapshot);
	status = actions[entry->action](&change, verdict);
	arena_destroy(&arena);
	return status;
}

Status
apply_auth(Store *store, const EntryBody *body, ApplyResult *result)
{
	AuthEntry entry = entry_auth(body);

	return auth_apply(store, &entry, &result->status);
}

/*
 * The last part of a token is the index of this entry (AUTH-32).  The backend gets the index with
 * the answer.
 */
Status
apply_token(Store *store, const EntryBody *body, ApplyResult *result)
{
	const EntryToken *entry = (const EntryToken *) (const void *) body->data;
	TokenState token = {.index = store->index, .user = entry->user};

	if (!store->auth.enabled && (store->state.alarms & ROOT_FOLLOWS) == 0)
	{
		result->status = RUSD_AUTH_NOT_ENABLED;
		return RUSD_OK;
	}
	memcpy(token.digest, entry->digest, sizeof(token.digest));
	tokens_put(store->shm, &token, store->clock->monotonic_ns(store->clock));
	result->value = store->index;
	return RUSD_OK;
}
