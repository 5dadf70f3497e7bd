/*
 * test_restrictions.c
 *	  Which entries an auth change voids, in a live store and in a replay on top of a backup.
 *
 * test/unit/backup/test_restrictions.c
 */
#include "rusd.h"

#include "../fixtures/auth_fixture.h"
#include "../fixtures/cmocka_all.h"
#include "backup/restore/restore.h"
#include "base/utils/log.h"
#include "storage/store/import.h"

#define SEEDS 20
#define STEPS 1500
#define LEVEL_STEP 200
#define LAG_MAX 12
#define USERS 6
#define ROLES 4 /* role 0 is root */
#define KEYS 2
#define WRITE 1
#define READWRITE 2

static const Bytes none;
static const char *const user_names[USERS] = {"root", "eve", "dan", "cat", "bob", "ann"};
static const char *const role_names[ROLES] = {"root", "r1", "r2", "r3"};
static const char *const key_names[KEYS] = {"a", "b"};

static AuthState
state_now(Fixture *fixture)
{
	Snapshot snapshot = fixture_snapshot(fixture);
	AuthState state;

	assert_int_equal(auth_state(&snapshot, &state), RUSD_OK);
	snapshot_unpin(&snapshot);
	return state;
}

static void
raise_level(Fixture *fixture)
{
	(void) fixture_entry(fixture, ENTRY_LEVEL, &(EntryLevel){.level = LEVEL_OLDEST},
						 sizeof(EntryLevel));
}

/* The header that a backend writes in this state.  `number` is 0 for an admin or a login. */
static EntryHeader
header_of(const AuthState *state, const char *name, uint32_t number)
{
	uint32_t tag = auth_tag(state, auth_name_hash(bytes_of(name)));

	if (!state->enabled)
		return (EntryHeader){.id.member_id = 1};
	return (EntryHeader){.id.member_id = 1,
						 .flags = tag << ENTRY_TAG_SHIFT | number << ENTRY_USER_SHIFT,
						 .judged = auth_mark(state->revision)};
}

static bool
passes(Fixture *fixture, EntryHeader header, EntryKind kind)
{
	uint64_t body[16] = {0};
	size_t length = kind == ENTRY_TOKEN ? sizeof(EntryToken)
										: op_encode((uint8_t *) body, &(OpHeader){.kind = OP_PUT},
													bytes_of("key"), none, none);
	Status status = fixture_request(fixture, &header, kind, body, length).status;

	assert_true(status == RUSD_OK || status == RUSD_RIGHTS_CHANGED);
	return status == RUSD_OK;
}

/* ---- the model ---- */

typedef struct ModelUser
{
	bool exists;
	bool roles[ROLES];
	uint32_t credentials;  /* counts the changes that invalidate its tokens */
	uint32_t restrictions; /* counts the changes that may void its entries */
} ModelUser;

typedef struct Rights
{
	AuthState state;
	ModelUser users[USERS];
	int32_t types[ROLES][KEYS]; /* -1: no permission */
	uint32_t admin_restrictions;
	bool has_tags; /* if not, entries are written as below level 18 */
} Rights;

typedef struct Run
{
	RestoreFeed feed;
	Fixture *fixture;
	Rights rights[STEPS + 1];        /* after each step */
	WalRecordHeader *records[STEPS]; /* the entry of each step, from 0 */
	int64_t revisions[STEPS + 1];
	uint32_t step;
	uint32_t replayed;
} Run;

typedef struct Totals
{
	uint32_t survivors;  /* entries that outlived a change */
	uint32_t forbidden;  /* entries that had to be voided */
	uint32_t exposures;  /* pairs of an entry and another user that was restricted */
	uint32_t collisions; /* entries that these voided */
} Totals;

static bool
may_write(const Rights *rights, uint64_t user, uint64_t key)
{
	for (int role = 0; role < ROLES; role++)
		if (rights->users[user].roles[role] && (role == 0 || rights->types[role][key] >= WRITE))
			return true;
	return false;
}

static void
note_restriction(Rights *rights, ModelUser *user)
{
	user->restrictions++;
	rights->admin_restrictions += user->roles[0];
}

static void
note_role_restriction(Rights *rights, uint64_t role)
{
	for (ModelUser *user = rights->users; user < rights->users + USERS; user++)
		if (user->roles[role] && !user->roles[0])
			note_restriction(rights, user);
}

static void
model_change(Rights *rights, AuthAction action, ModelUser *user, uint64_t role, uint64_t key,
			 int32_t type)
{
	switch (action)
	{
		case AUTH_DISABLE:
			for (int i = 0; i < USERS && rights->state.enabled; i++)
			{
				note_restriction(rights, &rights->users[i]);
				rights->users[i].credentials++;
			}
			break;
		case AUTH_USER_ADD:
			user->exists = true;
			break;
		case AUTH_USER_DELETE:
		case AUTH_USER_PASSWORD:
			note_restriction(rights, user);
			user->credentials++;
			user->exists = action != AUTH_USER_DELETE;
			if (!user->exists)
				memset(user->roles, 0, sizeof(user->roles));
			break;
		case AUTH_USER_GRANT:
			user->roles[role] = true;
			break;
		case AUTH_USER_REVOKE:
			note_restriction(rights, user);
			user->roles[role] = false;
			break;
		case AUTH_ROLE_DELETE:
			note_role_restriction(rights, role);
			memset(rights->types[role], -1, sizeof(rights->types[role]));
			for (int i = 0; i < USERS; i++)
				rights->users[i].roles[role] = false;
			break;
		case AUTH_ROLE_PERMIT:
			if (rights->types[role][key] >= 0 && type != READWRITE)
				note_role_restriction(rights, role);
			rights->types[role][key] = type;
			break;
		case AUTH_ROLE_FORBID:
			note_role_restriction(rights, role);
			rights->types[role][key] = -1;
			break;
		default:
			break;
	}
}

static void
random_change(Fixture *fixture, Rights *rights)
{
	static const AuthAction additions[] = {AUTH_ENABLE, AUTH_USER_ADD, AUTH_USER_GRANT,
										   AUTH_ROLE_ADD, AUTH_ROLE_PERMIT};
	AuthAction action = random_below(fixture, 2) == 0
							? additions[random_below(fixture, lengthof(additions))]
							: (AuthAction) (1 + random_below(fixture, AUTH_ACTION_END - 1));
	uint64_t user = random_below(fixture, USERS), role = random_below(fixture, ROLES);
	uint64_t key = random_below(fixture, KEYS);
	int32_t type = action == AUTH_ROLE_PERMIT ? (int32_t) random_below(fixture, 3) : 0;
	bool is_of_role = action >= AUTH_ROLE_ADD;

	/* Keeps authentication enabled most of the time. */
	if (action == AUTH_DISABLE && random_below(fixture, 4) != 0)
		action = AUTH_ENABLE;
	if (!rights->state.enabled && !is_of_role && user == 0)
		action = AUTH_ENABLE;
	if (is_of_role && role == 0)
		role = 1;
	if (change_auth(fixture, action, type,
					bytes_of(is_of_role ? role_names[role] : user_names[user]),
					bytes_of(is_of_role ? key_names[key] : role_names[role]), none) == RUSD_OK)
		model_change(rights, action, &rights->users[user], role, key, type);
}

/* Applies a request that the state `then` authorizes, or returns false.  Sets *kind. */
static bool
random_request(Fixture *fixture, const Rights *then, const Rights *now, Totals *totals,
			   EntryKind *kind)
{
	EntryHeader header;
	uint64_t user = random_below(fixture, USERS), key = random_below(fixture, KEYS);
	const ModelUser *was = &then->users[user], *is = &now->users[user];
	bool is_login = random_below(fixture, 4) == 0 && then->state.enabled && now->state.enabled;
	bool is_admin = was->roles[0] && !is_login;
	bool is_changed = then->state.revision != now->state.revision;
	uint32_t others = 0;
	bool passed;

	if (!was->exists || (!is_login && !may_write(then, user, key)))
		return false;
	*kind = is_login ? ENTRY_TOKEN : ENTRY_PUT;
	header = header_of(&then->state, user_names[user], !is_admin && !is_login);
	if (!then->has_tags)
		header.flags &= ~((uint32_t) ENTRY_TAG_MAX << ENTRY_TAG_SHIFT);
	passed = passes(fixture, header, *kind);
	for (uint64_t i = 0; i < USERS; i++)
		others += i != user && then->users[i].restrictions != now->users[i].restrictions;
	if (!now->state.enabled)
		assert_true(passed);
	else if (!then->state.enabled || !then->has_tags)
		assert_int_equal(passed, then->state.enabled && !is_changed);
	else if (is->credentials != was->credentials || (!is_login && !may_write(now, user, key)) ||
			 (is_admin && !is->roles[0]))
	{
		assert_false(passed);
		totals->forbidden++;
	}
	else if (is->restrictions != was->restrictions)
		return true; /* it may be voided */
	else if (others == 0 || (is_admin && then->admin_restrictions == now->admin_restrictions))
	{
		assert_true(passed);
		totals->survivors += is_changed;
	}
	else
	{
		totals->exposures += others;
		totals->collisions += !passed;
	}
	return true;
}

static void
run_step(Run *run, Totals *totals)
{
	Fixture *fixture = run->fixture;
	const Rights *then =
		&run->rights[run->step - random_below(fixture, Min(run->step + 1, LAG_MAX))];
	Rights *now = &run->rights[run->step + 1];
	WalRecordHeader *record;
	EntryKind kind;

	*now = run->rights[run->step];
	if (run->step == LEVEL_STEP)
	{
		raise_level(fixture);
		kind = ENTRY_LEVEL;
		now->has_tags = true;
	}
	else if (random_below(fixture, 3) == 0 || !random_request(fixture, then, now, totals, &kind))
	{
		random_change(fixture, now);
		kind = ENTRY_AUTH;
	}
	now->state = state_now(fixture);
	record = run->records[run->step] = calloc(1, sizeof(*record) + fixture->payload.length);
	*record = (WalRecordHeader){.kind = (uint16_t) kind,
								.length = (uint32_t) fixture->payload.length,
								.index = fixture->index};
	memcpy(record + 1, fixture->payload.data, fixture->payload.length);
	run->revisions[++run->step] = store_root(fixture->store)->revision;
}

/* ---- replay ---- */

typedef struct Backup
{
	uint32_t step;
	char *bytes;
	size_t length;
} Backup;

static void
take_backup(Run *run, Backup *backup)
{
	Snapshot snapshot = fixture_snapshot(run->fixture);
	FILE *output = open_memstream(&backup->bytes, &backup->length);

	backup->step = run->step;
	assert_int_equal(restore_export(&snapshot, output), RUSD_OK);
	assert_int_equal(fclose(output), 0);
	snapshot_unpin(&snapshot);
}

/* Each put that passes raises the revision, so equal revisions mean equal verdicts. */
static Status
next_record(RestoreFeed *feed, const Store *store, const WalRecordHeader **record)
{
	Run *run = (Run *) feed;

	assert_int_equal(store_root(store)->revision, run->revisions[run->replayed]);
	if (run->replayed == STEPS)
		return RUSD_END;
	*record = run->records[run->replayed++];
	return RUSD_OK;
}

static void
replay(Run *run, const Backup *backup)
{
	BoltFile file;
	RestorePlan plan = {.file = &file, .feed = &run->feed, .segment_bytes = 1 << 20};
	char message[256];
	int64_t revision;

	run->feed = (RestoreFeed){.next = next_record, .bytes = 1 << 20, .longest_entry_bytes = 1024};
	run->replayed = backup->step;
	assert_int_equal(bolt_open_bytes(&file, (Bytes){(uint8_t *) backup->bytes, backup->length}),
					 RUSD_OK);
	if (restore_backup(&plan, NULL, &revision, message, sizeof(message)) != RUSD_OK)
		fail_msg("%s", message);
	assert_int_equal(run->replayed, STEPS);
	bolt_close(&file);
}

static void
run_seed(uint64_t seed, Totals *totals)
{
	Run *run = calloc(1, sizeof(*run));
	Fixture *fixture = run->fixture = fixture_create(4000, -1);
	Backup backups[STEPS / 190 + 1];
	size_t count = 0;

	fixture->seed = seed;
	assert_int_equal(change_auth(fixture, AUTH_USER_ADD, 0, auth_root, none, none), RUSD_OK);
	assert_int_equal(change_auth(fixture, AUTH_USER_GRANT, 0, auth_root, auth_root, none), RUSD_OK);
	run->rights[0] =
		(Rights){.state = state_now(fixture), .users[0] = {.exists = true, .roles = {true}}};
	memset(run->rights[0].types, -1, sizeof(run->rights[0].types));
	run->revisions[0] = 1;
	while (run->step < STEPS)
	{
		/* The first two precede the level, like the backups of an earlier version. */
		if (run->step % 190 == 0)
			take_backup(run, &backups[count++]);
		run_step(run, totals);
		if (run->step % 100 == 0)
			fixture_restart(fixture);
	}
	for (size_t i = 0; i < count; i++)
	{
		replay(run, &backups[i]);
		free(backups[i].bytes);
	}
	for (size_t i = 0; i < STEPS; i++)
		free(run->records[i]);
	fixture_destroy(fixture);
	free(run);
}

/* [store-10] */
static void
verdicts_match_the_model(void **state)
{
	Totals totals = {0};

	(void) state;
	for (uint64_t seed = 1; seed <= SEEDS; seed++)
		run_seed(seed, &totals);
	assert_true(totals.survivors > 1000 && totals.forbidden > 200 && totals.exposures > 1000);
	assert_in_range(totals.collisions, 1, 2 * totals.exposures / ENTRY_TAG_MAX);
}

/* ---- limits ---- */

static Fixture *
create_with_holders(uint32_t count)
{
	Fixture *fixture = fixture_create(4000, -1);
	Bytes role = bytes_of("shared");

	enable_auth(fixture);
	assert_int_equal(change_auth(fixture, AUTH_ROLE_ADD, 0, role, none, none), RUSD_OK);
	for (uint32_t i = 0; i < count; i++)
	{
		char name[20];

		snprintf(name, sizeof(name), "user-%u", i);
		assert_int_equal(change_auth(fixture, AUTH_USER_ADD, 0, bytes_of(name), none, none),
						 RUSD_OK);
		assert_int_equal(change_auth(fixture, AUTH_USER_GRANT, 0, bytes_of(name), role, none),
						 RUSD_OK);
	}
	return fixture;
}

/* A user that was evicted from the log stays restricted. */
static void
overflow_voids_everyone(void **state)
{
	Fixture *fixture = create_with_holders(3 * RESTRICTIONS_MAX);
	AuthState before = state_now(fixture);
	AuthState after;

	(void) state;
	assert_int_equal(change_auth(fixture, AUTH_ROLE_DELETE, 0, bytes_of("shared"), none, none),
					 RUSD_OK);
	after = state_now(fixture);
	assert_int_equal(change_auth(fixture, AUTH_ROLE_ADD, 0, bytes_of("new"), none, none), RUSD_OK);
	for (uint32_t i = 0; i < 3 * RESTRICTIONS_MAX; i++)
	{
		char name[20];

		snprintf(name, sizeof(name), "user-%u", i);
		assert_false(passes(fixture, header_of(&before, name, 4 + i), ENTRY_PUT));
		assert_true(passes(fixture, header_of(&after, name, 4 + i), ENTRY_PUT));
	}
	assert_true(passes(fixture, header_of(&before, "root", 0), ENTRY_PUT));
	fixture_destroy(fixture);
}

/* Whichever name a user has, restricting another one again and again cannot starve it. */
static void
collisions_do_not_repeat(void **state)
{
	Fixture *fixture = create_with_holders(0);
	uint32_t voided[500] = {0};

	(void) state;
	for (int round = 0; round < 20; round++)
	{
		AuthState before = state_now(fixture);

		assert_int_equal(change_auth(fixture, AUTH_USER_PASSWORD, 0, bytes_of("ann"), none, none),
						 RUSD_OK);
		for (uint32_t i = 0; i < lengthof(voided); i++)
		{
			char name[20];

			snprintf(name, sizeof(name), "user-%u", i);
			voided[i] += !passes(fixture, header_of(&before, name, 4), ENTRY_PUT);
			assert_in_range(voided[i], 0, 4);
		}
	}
	fixture_destroy(fixture);
}

static void
format_is_stable(void **state)
{
	Fixture *fixture = create_with_holders(0);
	static const uint8_t record[RESTRICTION_LOG_BYTES + 16];
	static const size_t bad_lengths[] = {0, 15, 24, sizeof(record)};
	AuthState at = {.enabled = true, .revision = 41};

	(void) state;
	assert_int_equal(auth_name_hash(bytes_of("123456789")), 0xe3069283);
	assert_int_equal(auth_tag(&at, 0xe3069283), 55);
	at.is_standby = true;
	assert_int_equal(auth_tag(&at, 0xe3069283), 0);
	for (size_t i = 0; i < lengthof(bad_lengths); i++)
		assert_int_equal(store_import_restrictions(fixture->store, (Bytes){record, bad_lengths[i]}),
						 RUSD_DAMAGED);
	fixture_destroy(fixture);
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(verdicts_match_the_model),
		cmocka_unit_test(overflow_voids_everyone),
		cmocka_unit_test(collisions_do_not_repeat),
		cmocka_unit_test(format_is_stable),
	};

	Check(log_set_level("error") == RUSD_OK);
	return cmocka_run_group_tests(tests, NULL, NULL);
}
