/*
 * follow.c
 *	  Validates FOLLOW entries, which carry data replicated from another cluster.
 *
 * The functions are pure, so any process or tool may call them.
 *
 * src/backend/base/format/follow.c
 */
#include "rusd.h"

#include "base/format/follow.h"

/* Returns the length of the item with its padding, or 0 if the item is malformed. */
typedef uint64_t ItemCheck(const void *item, size_t remaining);

static uint64_t
check_key_version(const void *item, size_t remaining)
{
	const EntryVersion *version = item;
	bool is_valid;

	if (remaining < sizeof(*version))
		return 0;
	is_valid = version->main > 0 && version->main < INT64_MAX && version->key_length > 0 &&
			   (version->is_tombstone == 0 ||
				(version->value_length == 0 && version->lease == 0 && version->version == 0));
	return is_valid ? sizeof(*version) +
						  AlignUp((uint64_t) version->key_length + version->value_length, 8)
					: 0;
}

static uint64_t
check_lease(const void *item, size_t remaining)
{
	const EntryLeaseGrant *grant = item;

	return remaining >= sizeof(*grant) && grant->id != 0 && grant->granted > 0 ? sizeof(*grant) : 0;
}

static uint64_t
check_auth(const void *item, size_t remaining)
{
	const EntryAuth *auth = item;

	/*
	 * AUTH_ENABLE and AUTH_DISABLE are not allowed here, because EntryFollow.enabled says whether
	 * authentication is on.
	 */
	return remaining >= sizeof(*auth) && auth->action > AUTH_DISABLE &&
				   auth->action < AUTH_ACTION_END
			   ? AlignUp(auth_item_length(auth), 8)
			   : 0;
}

static uint64_t
check_end(const void *item, size_t remaining)
{
	const EntryFollowEnd *end = item;

	return remaining == sizeof(*end) && (end->floor | end->epoch | end->term) >= 0 ? remaining : 0;
}

static const struct
{
	const char *name;
	ItemCheck *check; /* NULL if an entry with this action has no items */
} actions[FOLLOW_ACTION_END] = {
	[FOLLOW_BEGIN] = {"begin", NULL},
	[FOLLOW_VERSIONS] = {"versions", .check = check_key_version},
	[FOLLOW_LEASES] = {"leases", .check = check_lease},
	[FOLLOW_COMPACT] = {"compact", NULL},
	[FOLLOW_FORGET] = {"forget", NULL},
	[FOLLOW_USERS] = {"users", .check = check_auth},
	[FOLLOW_END] = {"end", .check = check_end},
	[FOLLOW_PRUNE] = {"prune", NULL},
};

bool
follow_entry_is_valid(const uint8_t *body, size_t length)
{
	const EntryFollow *follow = (const EntryFollow *) (const void *) body;
	size_t offset = sizeof(*follow);
	ItemCheck *check;

	if (length < sizeof(*follow) || follow->action >= FOLLOW_ACTION_END ||
		actions[follow->action].name == NULL || follow->number >= INT64_MAX)
		return false;
	check = actions[follow->action].check;
	for (uint32_t i = 0; i < follow->count; i++)
	{
		uint64_t item = check == NULL ? 0 : check(body + offset, length - offset);

		if (item == 0 || item > length - offset)
			return false;
		offset += item;
	}
	return offset == length;
}

const char *
follow_action_name(uint32_t action)
{
	return action < FOLLOW_ACTION_END && actions[action].name != NULL ? actions[action].name
																	  : "unknown";
}
