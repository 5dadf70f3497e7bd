/*
 * test_export.c
 *	  A store as etcd's database file, read again and compared with the model of that store.
 *
 * test/unit/etcdformat/test_export.c
 */
#include "rusd.h"

#include "../fixtures/auth_fixture.h"
#include "../fixtures/cmocka_all.h"
#include "etcdformat/bolt/digest.h"
#include "etcdformat/bolt/read.h"
#include "etcdformat/bolt/schema.h"
#include "etcdformat/export/export.h"
#include "storage/store/import.h"

typedef struct Image
{
	uint8_t *bytes;
	BoltFile file;
} Image;

/* meanwhile: the store goes on while the file is made. */
static void
make_image(Fixture *fixture, bool meanwhile, Image *image)
{
	Snapshot snapshot = fixture_snapshot(fixture);
	Arena arena = {0};
	uint8_t digest[BOLT_DIGEST_BYTES], expected[BOLT_DIGEST_BYTES];
	Digest *own = digest_begin();
	Export *export;
	uint64_t length;
	uint64_t done;
	size_t got = 0;
	Status status;

	assert_int_equal(export_create(&snapshot, &arena, &export), RUSD_OK);
	while ((status = export_measure(export, &length)) == RUSD_AGAIN)
		if (meanwhile)
			fixture_history(fixture, 3);
	assert_int_equal(status, RUSD_OK);
	image->bytes = aligned_alloc(4096, length);
	for (done = 0; done < length; done += got)
	{
		do
			status = export_pull(export, image->bytes + done, Min(length - done, 5000), &got);
		while (status == RUSD_AGAIN);
		assert_int_equal(status, RUSD_OK);
		if (meanwhile)
			fixture_history(fixture, 3);
	}
	assert_int_equal(export_pull(export, image->bytes, 1, &got), RUSD_END);
	export_digest(export, digest);
	digest_add(own, image->bytes, length);
	digest_end(own, expected);
	assert_memory_equal(digest, expected, sizeof(digest));
	export_end(export);
	arena_destroy(&arena);
	snapshot_unpin(&snapshot);
	if (bolt_open_bytes(&image->file, (Bytes){image->bytes, length}) != RUSD_OK)
		fail_msg("%s", image->file.message);
}

static void
free_image(Image *image)
{
	bolt_close(&image->file);
	free(image->bytes);
}

static void
assert_bytes(Bytes bytes, const void *expected, size_t length)
{
	assert_int_equal(bytes.length, length);
	assert_memory_equal(bytes.data, expected, length);
}

static void
assert_value(Image *image, SchemaBucket bucket, const char *key, const void *value, size_t length)
{
	Bytes found;

	assert_int_equal(bolt_find(&image->file, schema_bucket_names[bucket], key, &found), RUSD_OK);
	assert_bytes(found, value, length);
}

static void
assert_text(Image *image, SchemaBucket bucket, const char *key, const char *value)
{
	assert_value(image, bucket, key, value, strlen(value));
}

static void
assert_record(const BoltCursor *cursor, const ModelVersion *version)
{
	SchemaRevision revision;
	Text record = {0};

	assert_true(schema_take_revision(cursor->key, &revision));
	assert_int_equal(revision.main, version->main);
	assert_int_equal(revision.sub, version->sub);
	assert_int_equal(revision.is_tombstone, version->tombstone);
	model_encode(version, true, true, &record);
	assert_bytes(cursor->value, record.data, record.length);
	text_free(&record);
}

/* The file has the versions of the model, in the order of revisions. */
static void
check_image(Fixture *fixture)
{
	size_t next = 0;
	BoltCursor cursor;
	Image image;
	Status status;

	make_image(fixture, false, &image);
	for (status = bolt_first_of(&cursor, &image.file, "key"); status == RUSD_OK;
		 status = bolt_next(&cursor))
	{
		assert_true(next < fixture->model.count);
		assert_record(&cursor, &fixture->model.versions[next++]);
	}
	assert_int_equal(status, RUSD_END);
	assert_int_equal(next, fixture->model.count);
	free_image(&image);
}

/* All that any key was since the last compaction, and what that one has kept (COMPACT-6). */
static void
has_every_revision(void **state)
{
	(void) state;
	for (uint64_t seed = 1; seed <= 20; seed++)
	{
		Fixture *fixture = fixture_create(8000, -1);
		Model *model = &fixture->model;

		fixture->seed = seed;
		fixture_history(fixture, 400);
		check_image(fixture);
		(void) fixture_compact(fixture, model->revision - (int64_t) random_below(fixture, 40),
							   false);
		fixture_finish_background(fixture);
		fixture_history(fixture, 40);
		model_compact(model, model->compacted);
		check_image(fixture);
		fixture_destroy(fixture);
	}
}

/* More keys lived at the compaction point than the export sorts at once. */
static void
has_many_old_versions(void **state)
{
	Fixture *fixture = fixture_create(8000, -1);

	(void) state;
	for (int i = 0; i < 2500; i++)
	{
		char key[16];

		(void) snprintf(key, sizeof(key), "key%04d", i * 7 % 2500);
		(void) fixture_put(fixture, key, "value");
	}
	(void) fixture_compact(fixture, 2400, false);
	fixture_finish_background(fixture);
	(void) fixture_delete(fixture, "key0100", "l");
	model_compact(&fixture->model, 2400);
	check_image(fixture);
	fixture_destroy(fixture);
}

/* However long the client takes: it is what it was at the first moment. */
static void
is_of_one_moment(void **state)
{
	Fixture *fixture = fixture_create(20000, -1);
	BoltCursor cursor;
	Image image;
	Status status;
	int64_t revision;
	SchemaRevision last = {0};

	(void) state;
	fixture_history(fixture, 300);
	fixture_finish_background(fixture);
	revision = fixture->model.revision;
	make_image(fixture, true, &image);
	assert_true(fixture->model.revision > revision);
	for (status = bolt_first_of(&cursor, &image.file, "key"); status == RUSD_OK;
		 status = bolt_next(&cursor))
		assert_true(schema_take_revision(cursor.key, &last));
	assert_int_equal(status, RUSD_END);
	assert_int_equal(last.main, revision);
	free_image(&image);
	fixture_destroy(fixture);
}

/* What an etcd that goes on with the file has to know: without these it serves revisions of which keys are missing. */
static void
tells_of_compactions(void **state)
{
	Fixture *fixture = fixture_create(2000, -1);
	Image image;
	Bytes value;

	(void) state;
	(void) fixture_put(fixture, "a", "1");
	(void) fixture_put(fixture, "a", "2");
	(void) fixture_put(fixture, "a", "3");
	make_image(fixture, false, &image);
	assert_int_equal(bolt_find(&image.file, "meta", SCHEMA_META_SCHEDULED, &value), RUSD_NOT_FOUND);
	assert_int_equal(bolt_find(&image.file, "meta", SCHEMA_META_FINISHED, &value), RUSD_NOT_FOUND);
	free_image(&image);

	(void) fixture_compact(fixture, 2, false);
	fixture_finish_background(fixture);
	(void) fixture_compact(fixture, 4, false);
	make_image(fixture, false, &image);
	assert_value(&image, SCHEMA_META, SCHEMA_META_SCHEDULED, "\0\0\0\0\0\0\0\4_\0\0\0\0\0\0\0\0",
				 17);
	assert_value(&image, SCHEMA_META, SCHEMA_META_FINISHED, "\0\0\0\0\0\0\0\2_\0\0\0\0\0\0\0\0",
				 17);
	free_image(&image);
	fixture_destroy(fixture);
}

/* A revision that was raised above all changes is not lost while old versions are still being removed. */
static void
tells_a_raised_revision(void **state)
{
	Fixture *fixture = fixture_create(2000, -1);
	BoltCursor cursor;
	Image image;

	(void) state;
	(void) fixture_put(fixture, "a", "1");
	assert_int_equal(store_import_compaction(fixture->store, 1000), RUSD_OK);
	(void) store_publish(fixture->store);
	make_image(fixture, false, &image);
	assert_int_equal(bolt_last_of(&cursor, &image.file, "key"), RUSD_OK);
	assert_bytes(cursor.key, "\0\0\0\0\0\0\3\xe8_\0\0\0\0\0\0\0\0", 17);
	assert_int_equal(cursor.value.length, 0);
	free_image(&image);

	/* A finished compaction tells it by itself. */
	fixture_finish_background(fixture);
	make_image(fixture, false, &image);
	assert_int_equal(bolt_last_of(&cursor, &image.file, "key"), RUSD_OK);
	assert_bytes(cursor.key, "\0\0\0\0\0\0\0\2_\0\0\0\0\0\0\0\0", 17);
	free_image(&image);
	fixture_destroy(fixture);
}

static void
add_member(Fixture *fixture, uint64_t id, MemberAction action, bool is_learner)
{
	struct
	{
		EntryMember head;
		uint8_t strings[64];
	} member = {.head = {.action = action,
						 .member_id = id,
						 .is_learner = is_learner,
						 .name_length = 2,
						 .peer_url_count = 1}};
	uint32_t lengths[] = {2, 8};

	memcpy(member.strings, &lengths[0], 4);
	memcpy(member.strings + 4, "a\"", 2);
	memcpy(member.strings + 6, &lengths[1], 4);
	memcpy(member.strings + 10, "http://p", 8);
	(void) fixture_entry(fixture, ENTRY_MEMBER, &member, sizeof(EntryMember) + 18);
}

static void
has_members_alarms_and_versions(void **state)
{
	static const uint64_t alarms[] = {0x80, 1};
	EntryFull full = {.member_id = 2, .state = FULL_SERVES};
	Fixture *fixture = fixture_create(2000, -1);
	BoltCursor cursor;
	Image image;

	(void) state;
	add_member(fixture, UINT64_MAX, MEMBER_ADD, false);
	add_member(fixture, 0xa1, MEMBER_ADD, true);
	add_member(fixture, 0xa2, MEMBER_ADD, false);
	add_member(fixture, 0xa2, MEMBER_REMOVE, false);
	for (size_t i = 0; i < lengthof(alarms); i++)
		(void) fixture_entry(
			fixture, ENTRY_ALARM,
			&(EntryAlarm){.action = ALARM_ACTIVATE, .alarm = 2, .member_id = alarms[i]},
			sizeof(EntryAlarm));
	(void) fixture_entry(fixture, ENTRY_FULL, &full, sizeof(full));
	full.since = 1; /* the revision of that entry */
	(void) fixture_entry(fixture, ENTRY_CLUSTER_VERSION, "3.7.0", 5);
	make_image(fixture, false, &image);
	assert_text(&image, SCHEMA_MEMBERS, "ffffffffffffffff",
				"{\"id\":18446744073709551615,\"peerURLs\":[\"http://p\"],\"name\":\"a\\\"\","
				"\"clientURLs\":[]}");
	assert_text(&image, SCHEMA_MEMBERS, "a1",
				"{\"id\":161,\"peerURLs\":[\"http://p\"],\"isLearner\":true,\"name\":\"a\\\"\","
				"\"clientURLs\":[]}");
	assert_text(&image, SCHEMA_MEMBERS_REMOVED, "a2", "removed");
	assert_text(&image, SCHEMA_META, SCHEMA_META_CONF_STATE,
				"{\"voters\":[18446744073709551615],\"learners\":[161],\"auto_leave\":false}");
	assert_text(&image, SCHEMA_META, SCHEMA_META_STORAGE, "3.6.0");
	assert_text(&image, SCHEMA_CLUSTER, SCHEMA_CLUSTER_VERSION, "3.6.0");
	/* In the order of the messages' bytes, not of ids. */
	assert_int_equal(bolt_first_of(&cursor, &image.file, "alarm"), RUSD_OK);
	assert_bytes(cursor.key, "\x08\x01\x10\x02", 4);
	assert_int_equal(cursor.value.length, 0);
	assert_int_equal(bolt_next(&cursor), RUSD_OK);
	/* A member says by itself that it is full. */
	assert_bytes(cursor.key, "\x08\x02\x10\x01", 4);
	assert_bytes(cursor.value, &full, sizeof(full));
	assert_int_equal(bolt_next(&cursor), RUSD_OK);
	assert_bytes(cursor.key, "\x08\x80\x01\x10\x02", 5);
	free_image(&image);
	fixture_destroy(fixture);
}

static void
has_leases_users_and_roles(void **state)
{
	EntryLeaseGrant grant = {.id = -2, .ttl = 60, .granted = 60};
	Fixture *fixture = fixture_create(2000, -1);
	BoltCursor cursor;
	Image image;

	(void) state;
	(void) fixture_entry(fixture, ENTRY_LEASE_GRANT, &grant, sizeof(grant));
	enable_auth(fixture);
	assert_int_equal(change_auth(fixture, AUTH_ROLE_ADD, 0, bytes_of("r"), (Bytes){0}, (Bytes){0}),
					 RUSD_OK);
	assert_int_equal(
		change_auth(fixture, AUTH_ROLE_PERMIT, 2, bytes_of("r"), bytes_of("a"), bytes_of("b")),
		RUSD_OK);
	assert_int_equal(
		change_auth(fixture, AUTH_USER_PASSWORD, 0, bytes_of("ann"), bytes_of("$2a$"), (Bytes){0}),
		RUSD_OK);
	assert_int_equal(
		change_auth(fixture, AUTH_USER_GRANT, 0, bytes_of("ann"), bytes_of("r"), (Bytes){0}),
		RUSD_OK);
	make_image(fixture, false, &image);
	assert_int_equal(bolt_first_of(&cursor, &image.file, "lease"), RUSD_OK);
	assert_bytes(cursor.key, "\xff\xff\xff\xff\xff\xff\xff\xfe", 8);
	assert_bytes(cursor.value, "\x08\xfe\xff\xff\xff\xff\xff\xff\xff\xff\x01\x10\x3c\xc8\x3e\x01",
				 16);
	assert_value(&image, SCHEMA_AUTH, SCHEMA_AUTH_ENABLED, "\1", 1);
	assert_value(&image, SCHEMA_AUTH_USERS, "ann", "\n\3ann\x12\4$2a$\x1a\1r\"\0", 16);
	assert_value(&image, SCHEMA_AUTH_ROLES, "r", "\n\1r\x12\x08\x08\2\x12\1a\x1a\1b", 13);
	free_image(&image);
	fixture_destroy(fixture);
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(has_every_revision),
		cmocka_unit_test(has_many_old_versions),
		cmocka_unit_test(is_of_one_moment),
		cmocka_unit_test(tells_of_compactions),
		cmocka_unit_test(tells_a_raised_revision),
		cmocka_unit_test(has_members_alarms_and_versions),
		cmocka_unit_test(has_leases_users_and_roles),
	};
	const struct CMUnitTest from_stored[] = {
		cmocka_unit_test(has_every_revision),
	};

	int failed = cmocka_run_group_tests_name("export", tests, NULL, NULL);

	failed += fixture_run_stored(from_stored, lengthof(from_stored), "unlinked fixed mixed");
	return failed + fixture_run_compressed("export", tests, lengthof(tests));
}
