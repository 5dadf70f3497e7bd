/*
 * test_classify.c
 *	  The kinds of data directories.
 *
 * test/unit/bootstrap/test_classify.c
 */
#include "rusd.h"

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include "bootstrap/datadir/classify.h"
#include "bootstrap/datadir/datadir.h"
#include "etcdformat/etcdlog/etcdlog.h"

#include "../fixtures/cmocka_all.h"

#define MEMBER "member/RUSD_VERSION member/control "
#define LEGACY "RUSD_VERSION control "
#define ETCD_SEGMENT "0000000000000000-0000000000000000.wal"
#define FENCED "member/RUSD_VERSION member/snap/etcd.old/db member/wal/" ETCDLOG_FENCE "/ "

static char directory[PATH_MAX];
static DirFacts facts;

/* Replaces the contents of the working directory.  A name that ends with "/" is a directory. */
static void
lay_out(const char *names)
{
	char copy[1024], *rest;

	assert_true(directory_clear(directory));
	(void) snprintf(copy, sizeof(copy), "%s", names);
	for (char *name = strtok_r(copy, " ", &rest); name != NULL; name = strtok_r(NULL, " ", &rest))
	{
		for (char *slash = strchr(name, '/'); slash != NULL; slash = strchr(slash + 1, '/'))
		{
			*slash = '\0';
			assert_true(mkdir(name, 0700) == 0 || errno == EEXIST);
			*slash = '/';
		}
		if (name[strlen(name) - 1] != '/')
			assert_int_equal(close(creat(name, 0600)), 0);
	}
}

static void
each_layout_has_its_kind(void **state)
{
	static const struct
	{
		const char *names;
		DirKind kind;
		bool is_replaceable;
		const char *data;
	} cases[] = {
		{"", DIR_EMPTY, true, "."},
		{"archive/x data.1 member/wal/lost+found/ member/set-aside.1/x", DIR_EMPTY, true, "."},
		{"member/RUSD_VERSION member/postmaster.lock member/earlier-cluster member/bootstrap",
		 DIR_EMPTY, true, "./member"},
		{"member/data.txt", DIR_REMNANT, false, "."},
		{"member/data.1.csv member/map.1.png", DIR_REMNANT, false, "."},
		{"member/RUSD_VERSION member/removed.member", DIR_REMNANT, false, "./member"},
		{FENCED, DIR_REMNANT, false, "./member"},
		{MEMBER, DIR_MEMBER, false, "./member"},
		{MEMBER "member/snap/db member/restoring/ PG_VERSION", DIR_MEMBER, false, "./member"},
		{"member/RUSD_VERSION member/data.1", DIR_MEMBER, false, "./member"},
		{LEGACY DATADIR_MEMBER_MARK, DIR_MEMBER, false, "."},
		{"member/snap/db", DIR_ETCD, false, "."},
		{"member/wal/" ETCD_SEGMENT, DIR_ETCD, false, "."},
		{"member/control member/takeover/RUSD_VERSION", DIR_ETCD, false, "./member"},
		{FENCED "member/snap/db", DIR_STRAY_ETCD, false, "./member"},
		{MEMBER "member/undoing-takeover", DIR_UNDOING, false, "./member"},
		{"member/snap/db member/setting-aside/", DIR_SETTING_ASIDE, false, "."},
		{"member/restoring/ member/control", DIR_RESTORING, true, "./member"},
		{"member/restoring/ member/control member/postmaster.lock", DIR_RESTORING, false,
		 "./member"},
		{DATADIR_MEMBER_MARK, DIR_DETACHED, false, "."},
		{LEGACY MEMBER, DIR_TWO_LAYOUTS, false, "./member"},
		{"member/PG_VERSION", DIR_POSTGRES, false, "."},
		{"control", DIR_UNVERSIONED, false, "."},
		{"member/wal/log-of-rusd.wal", DIR_UNVERSIONED, false, "./member"},
		{"member", DIR_UNREADABLE, false, "."},
	};

	(void) state;
	for (size_t i = 0; i < lengthof(cases); i++)
	{
		lay_out(cases[i].names);
		if (datadir_classify(".", "", &facts) != cases[i].kind ||
			facts.is_replaceable != cases[i].is_replaceable ||
			strcmp(facts.data->path, cases[i].data) != 0)
			fail_msg("%s: kind %d, replaceable %d, data in %s", cases[i].names, (int) facts.kind,
					 facts.is_replaceable, facts.data->path);
	}
}

static void
no_marker_makes_data_pass_for_empty(void **state)
{
	static const char *const data[] = {"control", "member/control", "member/data.1",
									   "member/snap/db", "member/removed.control.old"};
	static const char *const markers[] = {"RUSD_VERSION",          "member/RUSD_VERSION",
										  "member/restoring/",     "member/bootstrap",
										  "member/setting-aside/", "member/takeover/"};

	(void) state;
	for (size_t i = 0; i < lengthof(data); i++)
		for (unsigned set = 0; set < 1U << lengthof(markers); set++)
		{
			char names[512];
			int length = snprintf(names, sizeof(names), "member/postmaster.lock %s", data[i]);

			for (size_t k = 0; k < lengthof(markers); k++)
				if ((set & 1U << k) != 0)
					length += snprintf(names + length, sizeof(names) - (size_t) length, " %s",
									   markers[k]);
			lay_out(names);
			if (datadir_classify(".", "", &facts) == DIR_EMPTY || facts.is_replaceable)
				fail_msg("%s", names);
		}
}

static void
other_volumes_count(void **state)
{
	(void) state;
	lay_out("disk/" ETCD_SEGMENT);
	assert_int_equal(datadir_classify("absent", "", &facts), DIR_EMPTY);
	assert_int_equal(datadir_classify("absent", "disk", &facts), DIR_ETCD);
	assert_int_equal(symlink("unmounted", "member"), 0);
	assert_int_equal(datadir_classify(".", "", &facts), DIR_UNREADABLE);
	assert_int_equal(errno, ENOENT);
	assert_false(facts.is_replaceable);
}

static int
enter_directory(void **state)
{
	const char *parent = getenv("TMPDIR");

	(void) state;
	(void) snprintf(directory, sizeof(directory), "%s/classify.XXXXXX",
					parent != NULL ? parent : "/tmp");
	return mkdtemp(directory) == NULL || chdir(directory) != 0;
}

static int
remove_directory(void **state)
{
	(void) state;
	return !directory_clear(directory) || rmdir(directory) != 0;
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(each_layout_has_its_kind),
		cmocka_unit_test(no_marker_makes_data_pass_for_empty),
		cmocka_unit_test(other_volumes_count),
	};

	return cmocka_run_group_tests(tests, enter_directory, remove_directory);
}
