/*
 * test_lineage.c
 *	  Arrangements of directories that the archive simulation draws in one seed of many thousands.
 *
 * test/unit/backup/test_lineage.c
 */
#include "rusd.h"

#include <fcntl.h>
#include <ftw.h>
#include <sys/stat.h>
#include <unistd.h>

#include "../../../src/backend/backup/archiver/destination_int.h"
#include "../../../src/backend/backup/catalog/archive_int.h"
#include "../fixtures/cmocka_all.h"
#include "../fixtures/part_fixture.h"
#include "backup/catalog/lineage.h"
#include "backup/catalog/summary.h"

#define OWN "own"
#define OTHER "other"

static char folder[PATH_MAX / 2];
static Storage storage;
static Catalog catalog;

static int
set_up(void **state)
{
	(void) state;
	(void) snprintf(folder, sizeof(folder), "/tmp/test_lineage.XXXXXX");
	storage = storage_directory(folder);
	return mkdtemp(folder) == NULL;
}

static int
remove_one(const char *path, const struct stat *about, int kind, struct FTW *place)
{
	(void) about;
	(void) kind;
	(void) place;
	return remove(path);
}

static int
tear_down(void **state)
{
	(void) state;
	return nftw(folder, remove_one, 8, FTW_DEPTH | FTW_PHYS);
}

static void
read_catalog(const char *token)
{
	catalog_free(&catalog);
	assert_true(catalog_read(&catalog, &storage, token));
}

static void
add_part(const CatalogHistory *history, uint64_t first, uint64_t last)
{
	PartBytes part = part_make(7, first, last);
	char name[PART_NAME_BYTES], path[PATH_MAX];
	int file;

	part_name(name, first, last);
	(void) snprintf(path, sizeof(path), "%s/%s/%s", folder, history->name, name);
	file = open(path, O_WRONLY | O_CREAT, 0600);
	assert_int_equal(write(file, part.data, part.length), (ssize_t) part.length);
	close(file);
	free(part.data);
}

/* It has the entries up to `last`, and a file `mark` with the size of a whole backup. */
static CatalogHistory
add_directory(uint32_t sequence, const char *token, uint64_t id, uint64_t last, const char *mark)
{
	CatalogHistory history;
	char path[PATH_MAX];

	read_catalog(token);
	history = catalog_name_history(sequence, catalog.token, id);
	(void) snprintf(path, sizeof(path), "%s/%s", folder, history.name);
	assert_int_equal(mkdir(path, 0700), 0);
	assert_true(storage_touch(&storage, history.name, mark));
	(void) snprintf(path, sizeof(path), "%s/%s/%s", folder, history.name, mark);
	assert_int_equal(truncate(path, BOLT_DIGEST_BYTES), 0);
	assert_true(catalog_put_record(&catalog, &history, (Replaced){.history_id = 0}));
	if (last != 0)
		add_part(&history, 1, last);
	return history;
}

#define BACKUP "0000000000000005.db"

static void
replace(CatalogHistory later, CatalogHistory earlier, uint64_t index, int64_t revision)
{
	assert_true(catalog_put_record(&catalog, &later,
								   (Replaced){earlier.sequence, earlier.id, {0, index}, revision}));
}

static CatalogHistory *
find(CatalogHistory wanted)
{
	for (uint32_t i = 0; i < catalog.history_count; i++)
		if (strcmp(catalog.histories[i].name, wanted.name) == 0)
			return catalog_measure(&catalog, &catalog.histories[i]);
	fail();
	return NULL;
}

static void
check_as(CatalogHistory own)
{
	read_catalog(OWN);
	assert_true(tokens_note_seen(&catalog, find(own), UINT64_MAX));
}

/* Returns the number of the directory that stops a restore, or 0. */
static uint32_t
successor_of(CatalogHistory own)
{
	const CatalogHistory *successor;

	read_catalog(OWN);
	successor = tokens_judge(&catalog, find(own)).successor;
	return successor != NULL ? successor->sequence : 0;
}

static void
only_descendants_of_a_clone_are_clones(void **state)
{
	CatalogHistory own = add_directory(1, OWN, 1, 20, BACKUP);
	CatalogHistory clone = add_directory(2, OTHER, 2, 10, BACKUP), child, chosen, forced;

	(void) state;
	replace(clone, own, 10, 0);
	assert_int_equal(successor_of(own), 0);
	add_part(&clone, 11, 30);
	assert_int_equal(successor_of(own), 2);
	check_as(own);
	assert_int_equal(successor_of(own), 0);
	child = add_directory(3, OTHER, 3, 10, BACKUP);
	replace(child, clone, 30, 0);
	replace(child, own, 10, 0);
	assert_int_equal(successor_of(own), 0);
	/* The choice names the clone as a rival, and its child inherits that. */
	chosen = add_directory(4, OTHER, 1, 0, ARCHIVE_CHOSEN);
	replace(chosen, clone, 30, 0);
	forced = add_directory(5, OTHER, 4, 30, BACKUP);
	replace(forced, chosen, 20, 0);
	replace(forced, clone, 30, 0);
	assert_int_equal(successor_of(own), 5);
}

/* Returns the number of the directory that a command without a token reads, or 0. */
static uint32_t
adopted(void)
{
	uint32_t sequence = 0;

	read_catalog(NULL);
	if (!lineage_adopt_token(&catalog))
		return 0;
	assert_int_equal(lineage_mark_current(&catalog), 1);
	for (uint32_t i = 0; i < catalog.history_count; i++)
		sequence += catalog.histories[i].is_current ? catalog.histories[i].sequence : 0;
	return sequence;
}

/* Returns a bit for the number of each history that a listing calls current. */
static uint32_t
listed_as_current(void)
{
	Summary summary = {.catalog = &catalog};
	uint32_t current = 0;

	read_catalog(NULL);
	while (summary_next(&summary))
		current |= (uint32_t) summary.is_current << summary.history->sequence;
	return current;
}

static void
without_a_token_a_successor_is_taken_but_no_drill(void **state)
{
	CatalogHistory first = add_directory(1, "first", 1, 20, BACKUP);
	CatalogHistory own = add_directory(2, OWN, 2, 30, BACKUP), drill;

	(void) state;
	assert_int_equal(adopted(), 0);
	replace(own, first, 20, 0);
	assert_int_equal(adopted(), 2);
	drill = add_directory(3, OTHER, 3, 0, LINEAGE_NAME);
	replace(drill, own, 30, 0);
	assert_int_equal(adopted(), 2);
	add_part(&drill, 31, 40);
	assert_int_equal(adopted(), 3);
	assert_int_equal(listed_as_current(), 1 << 3);
	/* The cluster is still running, but has not archived its further entry yet. */
	check_as(own);
	assert_int_equal(adopted(), 0);
	assert_int_equal(listed_as_current(), 1 << 2 | 1 << 3);
	add_part(&own, 31, 35);
	assert_int_equal(adopted(), 0);
}

/* The time of an entry is its index in seconds. */
static void
logged_times_decide_only_without_markers(void **state)
{
	CatalogHistory own = add_directory(1, OWN, 1, 20, BACKUP), other;

	(void) state;
	other = add_directory(2, OTHER, 2, 10, BACKUP);
	/* The other's clock is behind, but it has all entries. */
	replace(other, own, 20, 0);
	assert_int_equal(successor_of(own), 2);
	add_part(&own, 21, 30);
	assert_int_equal(successor_of(own), 0);
	check_as(own);
	replace(add_directory(3, OTHER, 3, 10, BACKUP), own, 20, 0);
	assert_int_equal(successor_of(own), 3);
}

static void
a_pending_target_is_found_in_any_order(void **state)
{
	CatalogHistory parent = add_directory(1, OWN, 1, 20, BACKUP);
	CatalogHistory child = add_directory(2, OWN, 2, 0, LINEAGE_NAME);

	(void) state;
	replace(child, parent, 20, 0);
	replace(child, parent, 25, 70);
	read_catalog(OWN);
	for (uint32_t turn = 0; turn < catalog.record_count; turn++)
	{
		CatalogRecord first = catalog.records[0];

		assert_int_equal(lineage_pending_target(&catalog, find(parent)), 70);
		memmove(catalog.records, catalog.records + 1, (catalog.record_count - 1) * sizeof(first));
		catalog.records[catalog.record_count - 1] = first;
	}
}

/* Two members with different tokens have taken one number, and the record names both directories. */
static void
a_choice_continues_the_directory_with_a_backup(void **state)
{
	const char *tokens[] = {OWN, OTHER};

	(void) state;
	/* The digests of the tokens order the two directories. */
	for (uint32_t i = 0; i < 2; i++)
	{
		CatalogHistory own = add_directory(2 * i + 1, tokens[i], i + 1, 20, BACKUP), chosen;

		(void) add_directory(2 * i + 1, tokens[1 - i], i + 1, 20, LINEAGE_NAME);
		chosen = add_directory(2 * i + 2, tokens[i], i + 1, 0, ARCHIVE_CHOSEN);
		replace(chosen, own, 20, 0);
		read_catalog(tokens[i]);
		assert_ptr_equal(lineage_stand_in(&catalog, find(chosen)), find(own));
	}
}

static void
a_choice_undoes_a_move_without_a_backup(void **state)
{
	CatalogHistory own = add_directory(1, OWN, 1, 20, BACKUP);
	CatalogHistory other = add_directory(2, OTHER, 1, 30, LINEAGE_NAME);
	CatalogHistory moved = add_directory(3, OWN, 1, 0, ARCHIVE_CHOSEN), again;

	(void) state;
	replace(moved, own, 20, 0);
	replace(moved, other, 30, 0);
	again = add_directory(4, OWN, 1, 0, ARCHIVE_CHOSEN);
	replace(again, own, 20, 0);
	read_catalog(OWN);
	assert_null(lineage_stand_in(&catalog, find(moved)));
	assert_ptr_equal(lineage_stand_in(&catalog, find(again)), find(own));
}

static void
a_member_does_not_extend_a_choice(void **state)
{
	CatalogHistory first = add_directory(1, OWN, 1, 30, BACKUP);
	CatalogHistory chosen = add_directory(2, OWN, 1, 0, ARCHIVE_CHOSEN);
	Lineage remembered = {.count = 1, .entries = {{first.sequence, first.id, {0, 30}, 0}}};

	(void) state;
	replace(chosen, first, 20, 0);
	read_catalog(OWN);
	assert_true(lineage_synchronize(&catalog, find(chosen), &remembered));
	read_catalog(OWN);
	assert_false(lineage_replaces(&catalog, find(chosen), find(first)));
}

static bool has_records;

static void
read_position(MemberPosition *position)
{
	*position = (MemberPosition){.applied = {30, 1}, .last_index = 30, .has_records = has_records};
}

static bool
is_held(uint64_t id)
{
	ArchiveSettings settings = {.token = OWN, .read_position = read_position};
	ArchiveView view = {.exists = false};
	Destination place = {.settings = &settings,
						 .storage = storage,
						 .view = &view,
						 .history_id = id,
						 .is_held = true};
	SendResult result;

	do
	{
		catalog_free(&catalog);
		result = owner_locate(&place, &catalog);
	} while (result == SEND_UNDECIDED);
	assert_int_equal(result, SEND_DONE);
	return view.is_replaced;
}

/* The cluster has taken the token of its successor. */
static void
only_a_longer_directory_frees_a_replaced_cluster(void **state)
{
	CatalogHistory first = add_directory(1, OTHER, 1, 20, BACKUP);
	CatalogHistory second = add_directory(2, OTHER, 1, 30, BACKUP);

	(void) state;
	replace(add_directory(3, OWN, 2, 10, BACKUP), second, 30, 0);
	assert_true(is_held(1));
	add_part(&first, 21, 40);
	assert_false(is_held(1));
}

static void
only_an_old_cluster_is_held_by_a_higher_number(void **state)
{
	CatalogHistory own = add_directory(1, OWN, 1, 30, BACKUP);
	CatalogHistory later = add_directory(2, OWN, 2, 10, BACKUP);

	(void) state;
	assert_false(is_held(1));
	assert_true(storage_remove(&storage, "", "lineage-1-1-0-0-0-0-0\nlineage-2-2-0-0-0-0-0\n"));
	assert_true(is_held(1));
	has_records = true;
	assert_false(is_held(1));
	read_catalog(OWN);
	replace(later, own, 30, 0);
	assert_true(is_held(1));
	has_records = false;
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)

int
main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(only_descendants_of_a_clone_are_clones),
		TEST(without_a_token_a_successor_is_taken_but_no_drill),
		TEST(logged_times_decide_only_without_markers),
		TEST(a_pending_target_is_found_in_any_order),
		TEST(a_choice_continues_the_directory_with_a_backup),
		TEST(a_choice_undoes_a_move_without_a_backup),
		TEST(a_member_does_not_extend_a_choice),
		TEST(only_a_longer_directory_frees_a_replaced_cluster),
		TEST(only_an_old_cluster_is_held_by_a_higher_number),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
