/*
 * rclone.c
 *	  Runs rclone, without a shell, for one operation at a time.  Shared with rusdctl.
 *
 * Only flags that rclone 1.60 has are used.
 *
 * src/backend/backup/archiver/rclone.c
 */
#include "rusd.h"

#include <fcntl.h>
#include <signal.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

#include "backup/archiver/rclone.h"

#define RCLONE_ARGUMENTS_MAX 12
/* Shorter values of credential variables are switches or versions. */
#define RCLONE_SECRET_MIN 6

static bool
rclone_failed(Rclone *rclone, const char *what)
{
	(void) snprintf(rclone->message, sizeof(rclone->message), "%s: %s", what, strerror(errno));
	return false;
}

/* ---- the process ---- */

static void
rclone_set_environment(void)
{
	static const struct
	{
		const char *name;
		const char *value;
		bool is_forced;
	} settings[] = {
		/* The caller retries, and must be able to report a failure soon. */
		{"RCLONE_RETRIES", "1", false},
		{"RCLONE_LOW_LEVEL_RETRIES", "2", false},
		{"RCLONE_CONTIMEOUT", "10s", false},
		{"RCLONE_TIMEOUT", "1m", false},
		{"RCLONE_TRANSFERS", "8", false},
		/* Saves a request per upload, and never creates a bucket whose name is a typo. */
		{"RCLONE_S3_NO_CHECK_BUCKET", "true", false},
		/* A listing would otherwise need a request per file. */
		{"RCLONE_USE_SERVER_MODTIME", "true", true},
		{"RCLONE_ASK_PASSWORD", "false", true},
		{"RCLONE_DRY_RUN", "false", true},
		{"TZ", "UTC", true},
	};
	/* Debug output has credentials, and progress would be mixed into the data. */
	static const char *const removed[] = {"RCLONE_VERBOSE", "RCLONE_LOG_LEVEL", "RCLONE_DUMP",
										  "RCLONE_PROGRESS"};

	for (size_t i = 0; i < lengthof(settings); i++)
		(void) setenv(settings[i].name, settings[i].value, settings[i].is_forced);
	for (size_t i = 0; i < lengthof(removed); i++)
		(void) unsetenv(removed[i]);
}

/* `files` become the standard input, output and error. */
does_not_return static void
rclone_exec(const char *program, const char *const *arguments, const int files[3], pid_t parent)
{
	char *argv[RCLONE_ARGUMENTS_MAX + 2] = {(char *) (uintptr_t) program};
	sigset_t none;

	if (prctl(PR_SET_PDEATHSIG, SIGKILL, 0, 0, 0) != 0 || getppid() != parent)
		_exit(1);
	for (int i = 0; i < RCLONE_ARGUMENTS_MAX && arguments[i] != NULL; i++)
		argv[i + 1] = (char *) (uintptr_t) arguments[i];
	for (int number = 1; number < NSIG; number++)
		(void) signal(number, SIG_DFL);
	sigemptyset(&none);
	(void) sigprocmask(SIG_SETMASK, &none, NULL);
	for (int i = 0; i < 3; i++)
		if (dup2(files[i], i) < 0)
			_exit(1);
	/* [archive-5] */
	closefrom(STDERR_FILENO + 1);
	rclone_set_environment();
	(void) execvp(program, argv);
	(void) dprintf(STDERR_FILENO, "could not run %s (--rclone-program): %s\n", program,
				   strerror(errno));
	_exit(1);
}

/* Returns a pipe from the standard output, or -1. */
static int
rclone_begin(Rclone *rclone, const char *const *arguments, const char *input)
{
	int given = memfd_create("rclone-input", MFD_CLOEXEC);
	int ends[2] = {-1, -1};
	pid_t parent = getpid();

	rclone->errors = memfd_create("rclone-errors", MFD_CLOEXEC);
	rclone->pid = -1;
	if (given >= 0 && rclone->errors >= 0 &&
		write(given, input, strlen(input)) == (ssize_t) strlen(input) &&
		lseek(given, 0, SEEK_SET) == 0 && pipe2(ends, O_CLOEXEC) == 0)
		rclone->pid = fork();
	if (rclone->pid == 0)
		rclone_exec(rclone->program, arguments, (int[]){given, ends[1], rclone->errors}, parent);
	if (rclone->pid < 0)
		(void) rclone_failed(rclone, "could not start rclone");
	if (given >= 0)
		close(given);
	if (ends[1] >= 0)
		close(ends[1]);
	if (rclone->pid > 0)
		return ends[0];
	if (ends[0] >= 0)
		close(ends[0]);
	if (rclone->errors >= 0)
		close(rclone->errors);
	return -1;
}

/* ---- error messages ---- */

/* Some services quote the access key, or a signed URL, in an error. */
static void
rclone_hide_credentials(char *text)
{
	static const char *const words[] = {"KEY", "SECRET", "PASS", "TOKEN", "SAS", "CREDENTIAL"};

	for (char **variable = environ; *variable != NULL; variable++)
	{
		const char *value = strchr(*variable, '=');
		bool is_secret = false;

		if (value == NULL || strlen(value + 1) < RCLONE_SECRET_MIN)
			continue;
		for (size_t i = 0; i < lengthof(words); i++)
			is_secret |=
				memmem(*variable, (size_t) (value - *variable), words[i], strlen(words[i])) != NULL;
		for (char *at = text; is_secret && (at = strstr(at, value + 1)) != NULL; at++)
			memset(at, '*', strlen(value + 1));
	}
	for (char *at = text; (at = strchr(at, '?')) != NULL; at++)
		memset(at + 1, '*', strcspn(at + 1, "\" \n"));
}

/* rclone ends with a summary that starts with "Failed to", and can have several lines. */
static void
rclone_take_message(Rclone *rclone, int wait_status)
{
	char text[8192];
	off_t size = lseek(rclone->errors, 0, SEEK_END);
	ssize_t length;
	char *last;

	(void) lseek(rclone->errors, Max(size - (off_t) sizeof(text) + 1, 0), SEEK_SET);
	length = read(rclone->errors, text, sizeof(text) - 1);
	while (length > 0 && text[length - 1] == '\n')
		length--;
	text[Max(length, 0)] = '\0';
	rclone_hide_credentials(text);
	last = strrchr(text, '\n');
	last = last != NULL ? last + 1 : text;
	for (char *at = text; (at = strstr(at, "Failed to ")) != NULL; at++)
		last = at;
	for (char *at = last; *at != '\0'; at++)
		if ((uint8_t) *at < ' ' || (uint8_t) *at > '~')
			*at = ' ';
	if (WIFSIGNALED(wait_status))
		(void) snprintf(rclone->message, sizeof(rclone->message),
						"rclone was terminated by signal %d", WTERMSIG(wait_status));
	else
		(void) snprintf(rclone->message, sizeof(rclone->message), "rclone exit status %d: %.370s",
						WEXITSTATUS(wait_status), last);
}

bool
rclone_end(Rclone *rclone, int output)
{
	char unread[4096];
	int wait_status = 0;
	ssize_t got;
	pid_t ended;

	if (output < 0)
		return false;
	do
		got = read(output, unread, sizeof(unread));
	while (got > 0 || (got < 0 && errno == EINTR));
	close(output);
	do
		ended = waitpid(rclone->pid, &wait_status, 0);
	while (ended < 0 && errno == EINTR);
	if (ended < 0)
		(void) rclone_failed(rclone, "could not wait for rclone");
	else if (wait_status != 0)
		rclone_take_message(rclone, wait_status);
	close(rclone->errors);
	return ended > 0 && wait_status == 0;
}

/* ---- operations ---- */

static const char *
rclone_path(const Rclone *rclone, const char *directory, const char *name, char path[PATH_MAX])
{
	size_t length = strlen(rclone->remote);
	bool is_ended = length == 0 || strchr(":/", rclone->remote[length - 1]) != NULL;

	/* A final slash saves the request with which rclone finds out whether the path is a file. */
	(void) snprintf(path, PATH_MAX, "%s%s%s%s%s", rclone->remote, is_ended ? "" : "/", directory,
					*directory != '\0' ? "/" : "", name);
	return path;
}

/* rclone would take a relative path with a colon for a remote. */
static const char *
rclone_local_path(const char *local, char path[PATH_MAX])
{
	(void) snprintf(path, PATH_MAX, "%s%s", *local == '/' ? "" : "./", local);
	return path;
}

static bool
rclone_run(Rclone *rclone, const char *const *arguments, const char *input)
{
	return rclone_end(rclone, rclone_begin(rclone, arguments, input));
}

/* The line is TIME;SIZE;NAME.  Directories have the size -1, and may have no time. */
static bool
rclone_parse_entry(char *line, RcloneEntry *entry)
{
	struct tm utc = {0};
	char *size = strchr(line, ';');
	char *name = size == NULL ? NULL : strchr(size + 1, ';');
	long long bytes;
	time_t seconds;

	if (name == NULL)
		return false;
	name[strcspn(name, "\n")] = '\0';
	bytes = strtoll(size + 1, NULL, 10);
	seconds = strptime(line, "%Y-%m-%d %H:%M:%S", &utc) != NULL ? timegm(&utc) : 0;
	*entry = (RcloneEntry){.name = name + 1,
						   .bytes = (uint64_t) Max(bytes, 0),
						   .stored_ns = (uint64_t) Max(seconds, 1) * 1000000000};
	return true;
}

bool
rclone_list(Rclone *rclone, const char *directory, RcloneVisitor *visit, void *arg)
{
	char path[PATH_MAX], line[2 * PATH_MAX];
	int output = rclone_begin(rclone,
							  (const char *[]){"lsf", "--format=tsp", "--",
											   rclone_path(rclone, directory, "", path), NULL},
							  "");
	FILE *lines = output < 0 ? NULL : fdopen(fcntl(output, F_DUPFD_CLOEXEC, 0), "r");
	bool good = lines != NULL;
	RcloneEntry entry;

	while (good && fgets(line, sizeof(line), lines) != NULL)
		good = rclone_parse_entry(line, &entry) && visit(arg, &entry);
	if (lines != NULL)
	{
		good &= !ferror(lines);
		(void) fclose(lines);
	}
	if (!rclone_end(rclone, output))
		return false;
	if (!good)
		(void) snprintf(rclone->message, sizeof(rclone->message),
						"could not read rclone's listing");
	return good;
}

int
rclone_read(Rclone *rclone, const char *directory, const char *name)
{
	char path[PATH_MAX];

	return rclone_begin(
		rclone, (const char *[]){"cat", "--", rclone_path(rclone, directory, name, path), NULL},
		"");
}

int
rclone_read_to_memory(Rclone *rclone, const char *directory, const char *name)
{
	char piece[32 * 1024];
	int output = rclone_read(rclone, directory, name);
	int file = output < 0 ? -1 : memfd_create("rclone-output", MFD_CLOEXEC);
	bool good = file >= 0;
	ssize_t got;

	while (good && (got = read(output, piece, sizeof(piece))) != 0)
		good = got < 0 ? errno == EINTR : write(file, piece, (size_t) got) == got;
	if (output >= 0 && !good)
		(void) rclone_failed(rclone, "could not read rclone's output");
	if (rclone_end(rclone, output) && good)
		return file;
	if (file >= 0)
		close(file);
	return -1;
}

bool
rclone_download(Rclone *rclone, const char *directory, const char *names, const char *local)
{
	char from[PATH_MAX], to[PATH_MAX];

	return *names == '\0' || rclone_run(rclone,
										(const char *[]){"copy", "--files-from-raw=-", "--",
														 rclone_path(rclone, directory, "", from),
														 rclone_local_path(local, to), NULL},
										names);
}

bool
rclone_upload(Rclone *rclone, const char *local, const char *name, const char *directory,
			  bool replaces)
{
	char from[PATH_MAX], to[PATH_MAX];

	/* Unlike "copyto", "copy" honours --immutable in all versions. */
	return rclone_run(rclone,
					  (const char *[]){"copy", "--files-from-raw=-", "--no-traverse",
									   replaces ? "--ignore-times" : "--immutable", "--checksum",
									   "--", rclone_local_path(local, from),
									   rclone_path(rclone, directory, "", to), NULL},
					  name);
}

bool
rclone_touch(Rclone *rclone, const char *directory, const char *name)
{
	char path[PATH_MAX];

	return rclone_run(
		rclone, (const char *[]){"rcat", "--", rclone_path(rclone, directory, name, path), NULL},
		"");
}

bool
rclone_remove(Rclone *rclone, const char *directory, const char *names)
{
	char path[PATH_MAX];

	return *names == '\0' ||
		   rclone_run(rclone,
					  (const char *[]){"delete", "--files-from-raw=-", "--",
									   rclone_path(rclone, directory, "", path), NULL},
					  names);
}
