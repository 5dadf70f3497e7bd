/*
 * test_place.c
 *	  Copies in --archive-dir, where other members store theirs too.
 *
 * test/unit/backup/test_place.c
 */
#include "rusd.h"

#include <fcntl.h>
#include <ftw.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include "../../../src/backend/backup/archiver/archiver_int.h"
#include "../fixtures/cmocka_all.h"
#include "base/format/part.h"
#include "base/port/clock.h"
#include "base/port/fs.h"

#define NS_PER_S UINT64_C(1000000000)
#define HOUR 3600
#define OWN_INDEX 100

static char directory[] = "/tmp/rusd-place.XXXXXX";
static char own_path[64]; /* the backup that waits for its copy */
static char own_name[PART_NAME_BYTES];

static void
read_identity(HistoryIdentity *identity)
{
	*identity = (HistoryIdentity){.history.id = 3, .is_member = true};
}

static const char *
path_of(const char *name)
{
	static char path[128];

	(void) snprintf(path, sizeof(path), "%s/archive/%s", directory, name);
	return path;
}

/* Makes a file that was written so many seconds ago. */
static void
make_file(const char *path, int age)
{
	time_t written = (time_t) (clock_os.wall_ns(&clock_os) / NS_PER_S) - age;
	const struct timespec times[] = {{.tv_sec = written}, {.tv_sec = written}};
	int file = open(path, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0600);

	assert_true(file >= 0);
	assert_int_equal(write(file, "state", 5), 5);
	assert_int_equal(futimens(file, times), 0);
	assert_int_equal(close(file), 0);
}

static bool
is_there(const char *name)
{
	return access(path_of(name), F_OK) == 0;
}

static int
set_up(void **state)
{
	(void) state;
	backup_name(own_name, OWN_INDEX);
	if (mkdtemp(directory) == NULL || mkdir(path_of(""), 0700) != 0)
		return -1;
	(void) snprintf(own_path, sizeof(own_path), "%s/waits", directory);
	return 0;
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
	return nftw(directory, remove_one, 8, FTW_DEPTH | FTW_PHYS);
}

static bool
copy_backup(bool is_wanted)
{
	char archive[64];
	const Place place = {.directory = archive,
						 .cluster_id = 1,
						 .member_id = 2,
						 .read_identity = read_identity,
						 .interval_ns = 24 * HOUR * NS_PER_S,
						 .is_wanted = is_wanted};

	(void) snprintf(archive, sizeof(archive), "%s/archive", directory);
	return place_copy(&place, own_path, own_name);
}

typedef struct Case
{
	uint64_t index; /* of another member's backup */
	int age;        /* how long ago that backup was stored, in seconds */
	int own_age;    /* how long ago this member took its own one */
	bool is_wanted;
	bool succeeds;
	bool is_stored;
} Case;

static void
one_of_several_backups_is_stored(void **state)
{
	static const Case cases[] = {
		/* Another member has just stored one. */
		{.index = 90, .age = HOUR, .succeeds = true},
		{.index = 110, .age = HOUR, .succeeds = true},
		/* It does not have the entries that are missing in the archive. */
		{.index = 90, .age = HOUR, .is_wanted = true, .succeeds = true, .is_stored = true},
		/* It has them. */
		{.index = 110, .age = HOUR, .own_age = 2 * HOUR, .is_wanted = true, .succeeds = true},
		{.index = 110, .age = 2 * HOUR, .own_age = HOUR, .is_wanted = true, .succeeds = true},
		/* The own one could not be copied for days. */
		{.index = 110, .age = 40 * HOUR, .own_age = 50 * HOUR, .succeeds = true},
		{.index = 90, .age = 40 * HOUR, .own_age = HOUR, .succeeds = true, .is_stored = true},
		/* The cluster was restored to an earlier state. */
		{.index = 110, .age = 40 * HOUR},
		{.index = 110, .age = 40 * HOUR, .is_wanted = true},
		/* The clock was wrong. */
		{.index = 90, .age = -HOUR, .succeeds = true, .is_stored = true},
	};

	(void) state;
	for (size_t i = 0; i < lengthof(cases); i++)
	{
		const Case *now = &cases[i];
		char other[PART_NAME_BYTES];

		backup_name(other, now->index);
		make_file(path_of(other), now->age);
		make_file(own_path, now->own_age);
		assert_int_equal(copy_backup(now->is_wanted), now->succeeds);
		assert_int_equal(is_there(own_name), now->is_stored);
		(void) unlink(path_of(own_name));
		assert_int_equal(unlink(path_of(other)), 0);
	}
}

typedef bool Visit(void *arg, int folder, const char *name);
bool __real_fs_each(int at, const char *path, Visit *visit, void *arg);
bool __wrap_fs_each(int at, const char *path, Visit *visit, void *arg);

static int scans_left; /* until another member's backup arrives */
static char arriving[PART_NAME_BYTES];

bool
__wrap_fs_each(int at, const char *path, Visit *visit, void *arg)
{
	if (scans_left > 0 && --scans_left == 0)
		make_file(path_of(arriving), 1);
	return __real_fs_each(at, path, visit, arg);
}

static void
a_later_backup_may_arrive_before_any_scan(void **state)
{
	int scan = 0;

	(void) state;
	backup_name(arriving, OWN_INDEX + 1);
	make_file(own_path, 0);
	do
	{
		scans_left = ++scan;
		assert_true(copy_backup(false));
		(void) unlink(path_of(own_name));
	} while (unlink(path_of(arriving)) == 0);
	scans_left = 0;
	assert_true(scan > 2);
}

/* Whatever was copied when the process was killed, and whether or not it is copied again. */
static void
interrupted_copies_are_removed(void **state)
{
	static const char *const own[] = {".0000000000000064.db.0000000000000002",
									  ".0000000000000001-0000000000000009.part.0000000000000002"};
	static const char other[] = ".0000000000000064.db.0000000000000003";
	char covering[PART_NAME_BYTES];

	(void) state;
	for (size_t i = 0; i < lengthof(own); i++)
		make_file(path_of(own[i]), 0);
	make_file(path_of(other), 0);
	backup_name(covering, OWN_INDEX + 1);
	make_file(path_of(covering), 0);
	make_file(own_path, 0);
	assert_true(copy_backup(false));
	assert_false(is_there(own_name));
	for (size_t i = 0; i < lengthof(own); i++)
		assert_false(is_there(own[i]));
	assert_true(is_there(other));
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(one_of_several_backups_is_stored),
		cmocka_unit_test(a_later_backup_may_arrive_before_any_scan),
		cmocka_unit_test(interrupted_copies_are_removed),
	};

	return cmocka_run_group_tests_name("place", tests, set_up, tear_down);
}
