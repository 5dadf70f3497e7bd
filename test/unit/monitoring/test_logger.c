/*
 * test_logger.c
 *	  Log files that are rotated: names, what becomes of old ones, and that no line is lost whoever is killed.
 *
 * test/unit/monitoring/test_logger.c
 */
#include "rusd.h"

#include <dirent.h>
#include <fcntl.h>
#include <poll.h>
#include <regex.h>
#include <sched.h>
#include <signal.h>
#include <sys/mman.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>
#include <zlib.h>

#include "../../../src/backend/monitoring/logger/logger_int.h"

#include "../fixtures/cmocka_all.h"

#define STAMP "[0-9]{4}-[0-9]{2}-[0-9]{2}T[0-9]{2}-[0-9]{2}-[0-9]{2}\\.[0-9]{3}"

static char directory[64];
static Logger logger;
static int writer;

/* ---- a logger in a process of its own ---- */

static int
set_up(void **state)
{
	int ends[2];

	(void) state;
	(void) snprintf(directory, sizeof(directory), "/tmp/test_logger.XXXXXX");
	if (mkdtemp(directory) == NULL || pipe2(ends, O_NONBLOCK | O_DIRECT) != 0)
		return -1;
	logger = (Logger){.pipe = ends[0], .file_count = 1, .rotation = {.max_bytes = 10000}};
	writer = ends[1];
	(void) snprintf(logger.paths[0], PATH_MAX, "%s/rusd.log", directory);
	logger.line =
		mmap(NULL, sizeof(*logger.line), PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);
	return logger.line == MAP_FAILED ? -1 : 0;
}

static int
tear_down(void **state)
{
	char command[PATH_MAX];
	DIR *files = opendir(directory);

	(void) state;
	for (struct dirent *entry; (entry = readdir(files)) != NULL;)
	{
		(void) snprintf(command, sizeof(command), "%s/%s", directory, entry->d_name);
		(void) unlink(command);
	}
	(void) closedir(files);
	(void) munmap(logger.line, sizeof(*logger.line));
	(void) close(logger.pipe);
	return rmdir(directory);
}

static pid_t
start(void)
{
	pid_t pid = fork();

	assert_true(pid >= 0);
	if (pid != 0)
		return pid;
	(void) close(writer);
	logger_main(&logger);
}

/* The logger ends when it has written everything. */
static void
finish(pid_t pid)
{
	int status;

	(void) close(writer);
	assert_int_equal(waitpid(pid, &status, 0), pid);
	assert_int_equal(status, 0);
}

/*
 * Puts a line into the pipe, and waits for room if need be.  From then on the line must not get
 * lost.
 */
static void
put(const char *text, size_t length)
{
	while (write(writer, text, length) < 0)
	{
		assert_int_equal(errno, EAGAIN);
		assert_int_equal(poll(&(struct pollfd){.fd = writer, .events = POLLOUT}, 1, -1), 1);
	}
}

/* ---- what is there ---- */

/* Finds the names that match and sorts them. */
static int
find(const char *pattern, struct dirent **found, int max)
{
	struct dirent **names;
	regex_t regex;
	int count = scandir(directory, &names, NULL, alphasort);
	int matching = 0;

	assert_true(count >= 0);
	assert_int_equal(regcomp(&regex, pattern, REG_EXTENDED | REG_NOSUB), 0);
	for (int i = 0; i < count; i++)
	{
		if (regexec(&regex, names[i]->d_name, 0, NULL, 0) == 0 && matching < max)
			found[matching++] = names[i];
		else
			free(names[i]);
	}
	free(names);
	regfree(&regex);
	return matching;
}

static int
count_of(const char *pattern)
{
	struct dirent *names[1000];
	int count = find(pattern, names, lengthof(names));

	for (int i = 0; i < count; i++)
		free(names[i]);
	return count;
}

/*
 * Reads a file of lines "n ....\n", which may be compressed.  Checks that each n is one more than
 * the one before.
 */
static void
read_file(const char *name, int *next)
{
	static char line[LOG_LINE_SIZE + 1];
	char path[PATH_MAX];
	gzFile file;

	(void) snprintf(path, sizeof(path), "%s/%s", directory, name);
	file = gzopen(path, "rb");
	assert_non_null(file);
	while (gzgets(file, line, sizeof(line)) != NULL)
	{
		assert_int_equal(atoi(line), *next);
		assert_int_equal(line[strlen(line) - 1], '\n');
		++*next;
	}
	assert_int_equal(gzclose(file), Z_OK);
}

static int
first_line(const char *name)
{
	static char line[LOG_LINE_SIZE];
	char path[PATH_MAX];
	gzFile file;

	(void) snprintf(path, sizeof(path), "%s/%s", directory, name);
	file = gzopen(path, "rb");
	assert_non_null(file);
	assert_non_null(gzgets(file, line, sizeof(line)));
	(void) gzclose(file);
	return atoi(line);
}

/*
 * Reads all old files and the newest one.  Checks that they have all lines from first to last, each
 * once.
 */
static int
read_all(int first)
{
	struct dirent *names[1000];
	int count = find("^rusd-" STAMP "\\.log(\\.gz)?$", names, lengthof(names));
	int next = first;

	for (int i = 0; i < count; i++)
	{
		read_file(names[i]->d_name, &next);
		free(names[i]);
	}
	read_file("rusd.log", &next);
	return next;
}

static void
put_lines(int first, int count)
{
	char line[200];

	for (int i = first; i < first + count; i++)
		put(line, (size_t) snprintf(line, sizeof(line), "%d %0*d\n", i, 20 + i % 150, 0));
}

/* ---- tests ---- */

static void
full_files_are_renamed(void **state)
{
	struct dirent *names[100];
	struct stat st;
	char path[PATH_MAX];
	int count;
	pid_t pid = start();

	(void) state;
	put_lines(0, 1000);
	finish(pid);
	assert_int_equal(read_all(0), 1000);
	count = find("^rusd-" STAMP "\\.log$", names, lengthof(names));
	assert_in_range(count, 8, 12);
	while (count > 0)
	{
		(void) snprintf(path, sizeof(path), "%s/%s", directory, names[--count]->d_name);
		assert_int_equal(stat(path, &st), 0);
		assert_in_range(st.st_size, 9800, 10000);
		free(names[count]);
	}
}

static void
old_files_are_compressed_and_go(void **state)
{
	struct dirent *names[3];
	int first = 0;
	pid_t pid;

	(void) state;
	logger.rotation.compress = true;
	logger.rotation.max_backups = 3;
	pid = start();
	put_lines(0, 1000);
	/*
	 * The logger compresses and removes old files while it writes lines.  It goes on until all
	 * processes have ended that could write one.
	 */
	while (count_of("^rusd-" STAMP "\\.log\\.gz$") != 3 || count_of("^rusd-" STAMP "\\.log$") != 0)
		;
	assert_int_equal(find("\\.gz$", names, lengthof(names)), 3);
	first = first_line(names[0]->d_name);
	for (int i = 0; i < 3; i++)
		free(names[i]);
	finish(pid);
	assert_in_range(first, 600, 750);
	assert_int_equal(read_all(first), 1000);
}

static void
touch(const char *name)
{
	char path[PATH_MAX];

	(void) snprintf(path, sizeof(path), "%s/%s", directory, name);
	assert_int_equal(close(open(path, O_CREAT | O_WRONLY, 0600)), 0);
}

/* Old log files are removed.  Files whose names only look similar stay. */
static void
aged_files_go(void **state)
{
	pid_t pid;

	(void) state;
	touch("rusd-2020-01-02T03-04-05.678.log");
	touch("rusd-2020-01-02T03-04-05.678.log.gz");
	touch("rusd-2020-01-02T03-04-05.678.txt");
	touch("rusd-old.log");
	touch("other-2020-01-02T03-04-05.678.log");
	touch("rusd-9999-01-02T03-04-05.678.log");
	logger.rotation.max_days = 2;
	pid = start();
	put_lines(0, 1);
	while (count_of("^rusd-2020.*log") != 0)
		;
	finish(pid);
	assert_int_equal(count_of("[a-z]"), 5);
}

/* Does all work with old files that can be done now. */
static void
look(void)
{
	oldfiles_look();
	while (oldfiles_step(&logger))
		;
}

/* Makes a log file with this number, and rotates it. */
static void
rotate(int number)
{
	FILE *file = fopen(logger.paths[0], "w");

	assert_non_null(file);
	assert_true(fprintf(file, "%d\n", number) > 0);
	assert_int_equal(fclose(file), 0);
	assert_true(oldfile_rename(logger.paths[0], &logger.rotation));
	look();
}

/* The clock was ahead when the first of these files was named. */
static void
the_newest_files_stay_when_the_clock_goes_back(void **state)
{
	struct dirent *names[3];

	(void) state;
	(void) close(writer);
	touch("rusd-2999-12-31T23-59-59.998.log");
	logger.rotation.max_backups = 2;
	for (int i = 1; i <= 4; i++)
	{
		logger.rotation.local_time = i % 2 == 0;
		rotate(i);
	}
	assert_int_equal(find("^rusd-" STAMP "\\.log$", names, lengthof(names)), 2);
	assert_string_equal(names[0]->d_name, "rusd-3000-01-01T00-00-00.001.log");
	assert_int_equal(first_line(names[0]->d_name), 3);
	assert_int_equal(first_line(names[1]->d_name), 4);
	free(names[0]);
	free(names[1]);
}

/* By a clock that is far ahead all files are too old.  One goes now, and one when another comes. */
static void
aged_files_go_one_by_one(void **state)
{
	(void) state;
	(void) close(writer);
	touch("rusd-2020-01-02T03-04-05.678.log");
	touch("rusd-2020-01-03T03-04-05.678.log");
	touch("rusd-2020-01-04T03-04-05.678.log.gz");
	logger.rotation.max_days = 2;
	look();
	assert_false(oldfiles_step(&logger));
	assert_int_equal(count_of("^rusd-2020"), 2);
	assert_int_equal(count_of("^rusd-2020-01-02"), 0);
	rotate(1);
	assert_int_equal(count_of("^rusd-2020"), 1);
	rotate(2);
	rotate(3);
	assert_int_equal(count_of("^rusd-" STAMP), 3);
}

/* The name is of a clock that was ahead, so the last write tells the age. */
static void
a_file_from_the_future_goes_when_it_is_old(void **state)
{
	const struct timespec times[2] = {{.tv_sec = 1577934245}, {.tv_sec = 1577934245}};
	char path[PATH_MAX];

	(void) state;
	(void) close(writer);
	touch("rusd-2999-01-02T03-04-05.678.log");
	logger.rotation.max_days = 2;
	look();
	assert_int_equal(count_of("^rusd-2999"), 1);
	(void) snprintf(path, sizeof(path), "%s/rusd-2999-01-02T03-04-05.678.log", directory);
	assert_int_equal(utimensat(AT_FDCWD, path, times, 0), 0);
	look();
	assert_int_equal(count_of("^rusd-2999"), 0);
}

/*
 * The logger is killed again and again, at any instruction.  Each line that went into the pipe must
 * be in the files, once and whole.
 */
static void
a_killed_logger_loses_nothing(void **state)
{
	enum
	{
		LINES = 5000,
		PARTS = 25
	};
	_Atomic int *parts =
		mmap(NULL, sizeof(*parts), PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);
	int done = 0;
	pid_t feeder;
	pid_t pid;
	int kills = 0;
	int status;

	(void) state;
	assert_true(parts != MAP_FAILED);
	feeder = fork();
	if (feeder == 0)
	{
		/* Each part waits for a kill, or one logger might write all lines while we stand still. */
		for (int part = 0; part < PARTS; part++)
		{
			while (atomic_load(parts) < part)
				(void) sched_yield();
			put_lines(part * (LINES / PARTS), LINES / PARTS);
		}
		_exit(0);
	}
	for (done = 0; done == 0; kills++)
	{
		pid = start();
		for (volatile int i = 0; i < kills % 97 * (5000 + 20 * kills); i++)
			;
		assert_int_equal(kill(pid, SIGKILL), 0);
		assert_int_equal(waitpid(pid, &status, 0), pid);
		atomic_fetch_add(parts, 1);
		done = waitpid(feeder, &status, WNOHANG);
	}
	assert_int_equal(status, 0);
	finish(start());
	fprintf(stderr, "kills %d\n", kills);
	assert_true(kills > 20);
	assert_int_equal(read_all(0), LINES);
	(void) munmap(parts, sizeof(*parts));
}

/* The name is so long that no time can be added to it. */
static void
a_file_that_cannot_be_renamed_grows(void **state)
{
	char told[4 * LOG_LINE_SIZE] = "";
	char name[NAME_MAX + 1] = "";
	char *first;
	int saved = dup(STDERR_FILENO);
	int ends[2];
	int next = 0;
	pid_t pid;

	(void) state;
	memset(name, 'x', NAME_MAX - 10);
	(void) snprintf(logger.paths[0], PATH_MAX, "%s/%s", directory, name);
	assert_int_equal(pipe(ends), 0);
	assert_true(dup2(ends[1], STDERR_FILENO) >= 0);
	pid = start();
	assert_true(dup2(saved, STDERR_FILENO) >= 0);
	(void) close(ends[1]);
	put_lines(0, 1000);
	finish(pid);
	read_file(name, &next);
	assert_int_equal(next, 1000);
	assert_true(read(ends[0], told, sizeof(told) - 1) > 0);
	first = strstr(told, "could not rename a full log file");
	assert_non_null(first);
	assert_null(strstr(first + 1, "could not rename"));
	(void) close(ends[0]);
	(void) close(saved);
}

static void
a_file_that_was_moved_is_made_anew(void **state)
{
	char moved[PATH_MAX];
	struct stat st;
	pid_t pid = start();
	int next = 0;

	(void) state;
	put_lines(0, 1);
	while (stat(logger.paths[0], &st) != 0 || st.st_size == 0)
		;
	(void) snprintf(moved, sizeof(moved), "%s/moved", directory);
	assert_int_equal(rename(logger.paths[0], moved), 0);
	put_lines(1, 1);
	finish(pid);
	read_file("moved", &next);
	assert_int_equal(next, 1);
	read_file("rusd.log", &next);
	assert_int_equal(next, 2);
}

/*
 * An earlier try has failed in a file that was then renamed.  The new file has no room either.  It
 * stays empty, although the line was to begin further behind.
 */
static void
a_line_that_fails_leaves_nothing(void **state)
{
	static char line[3000];
	LogFile log = {.path = logger.paths[0], .file = -1};
	_Atomic int64_t begin = 1000;
	struct rlimit before;
	struct stat st;

	(void) state;
	(void) signal(SIGXFSZ, SIG_IGN);
	assert_int_equal(getrlimit(RLIMIT_FSIZE, &before), 0);
	assert_int_equal(setrlimit(RLIMIT_FSIZE, &(struct rlimit){2000, before.rlim_max}), 0);
	assert_false(logfile_write(&log, &logger.rotation, line, sizeof(line), &begin));
	assert_int_equal(setrlimit(RLIMIT_FSIZE, &before), 0);
	assert_int_equal(fstat(log.file, &st), 0);
	assert_int_equal(st.st_size, 0);
	(void) close(log.file);
	(void) close(writer);
}

static void
parameters(void **state)
{
	Rotation rotation;
	char error[ROTATION_ERROR_SIZE];

	(void) state;
	assert_int_equal(rotation_parse("{}", &rotation, error), RUSD_OK);
	assert_int_equal(rotation.max_bytes, 100 * 1024 * 1024);
	assert_int_equal(rotation_parse("{\"MaxSize\": 7, \"maxage\": 3, \"maxbackups\": null, "
									"\"localtime\": true, \"compress\": true, \"x\": [1]}",
									&rotation, error),
					 RUSD_OK);
	assert_int_equal(rotation.max_bytes, 7 * 1024 * 1024);
	assert_int_equal(rotation.max_days, 3);
	assert_int_equal(rotation.max_backups, 0);
	assert_true(rotation.local_time && rotation.compress);
	assert_int_equal(rotation_parse("{\"maxsize\": \"7\"}", &rotation, error), RUSD_INVALID);
	assert_string_equal(error, "invalid log rotation config: maxsize");
	assert_int_equal(rotation_parse("{\"maxsize\": 7", &rotation, error), RUSD_INVALID);
	assert_int_equal(rotation_parse("", &rotation, error), RUSD_INVALID);
	assert_int_equal(rotation_parse("[]", &rotation, error), RUSD_INVALID);
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(parameters),
		cmocka_unit_test_setup_teardown(full_files_are_renamed, set_up, tear_down),
		cmocka_unit_test_setup_teardown(old_files_are_compressed_and_go, set_up, tear_down),
		cmocka_unit_test_setup_teardown(aged_files_go, set_up, tear_down),
		cmocka_unit_test_setup_teardown(the_newest_files_stay_when_the_clock_goes_back, set_up,
										tear_down),
		cmocka_unit_test_setup_teardown(aged_files_go_one_by_one, set_up, tear_down),
		cmocka_unit_test_setup_teardown(a_file_from_the_future_goes_when_it_is_old, set_up,
										tear_down),
		cmocka_unit_test_setup_teardown(a_file_that_cannot_be_renamed_grows, set_up, tear_down),
		cmocka_unit_test_setup_teardown(a_file_that_was_moved_is_made_anew, set_up, tear_down),
		cmocka_unit_test_setup_teardown(a_line_that_fails_leaves_nothing, set_up, tear_down),
		cmocka_unit_test_setup_teardown(a_killed_logger_loses_nothing, set_up, tear_down),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
