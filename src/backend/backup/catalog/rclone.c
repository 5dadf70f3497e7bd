/*
 * rclone.c
 *	  The storage back end that runs rclone, without a shell, once for each operation.
 *
 * Only flags that rclone 1.60 has are used.  Each run rereads its configuration and credential files.
 * To list a directory, rclone loads all of it, so only the top level is listed that way.
 *
 * src/backend/backup/catalog/rclone.c
 */
#include "rusd.h"

#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

#include "backup/catalog/catalog.h"
#include "base/port/clock.h"
#include "base/port/fork.h"
#include "storage_int.h"

#define RCLONE_ARGUMENTS_MAX 12
/* Shorter values of credential variables are switches or versions. */
#define RCLONE_SECRET_MIN 6
#define RCLONE_DEFAULT_TIMEOUT_S 300
/* A batch gets time for this rate, which is 1 s per request with eight files at once. */
#define RCLONE_FILES_PER_S 4
/* An upload prints nothing, however long it takes. */
#define RCLONE_NO_TIMEOUT UINT32_MAX

/* So many files of a doubtful listing are looked up. */
#define RCLONE_SAMPLE_FILES 8
/* With filename_encryption=obfuscate and any password, "name" becomes a name that begins so. */
#define OBFUSCATED_NAME "161."

/* The exit status for --error-on-no-transfer. */
#define RCLONE_NO_TRANSFER 9
/* Selects the files that the standard input names, without a listing. */
#define RCLONE_NAMED "--files-from-raw=-", "--no-traverse"
/* Without a size, a small file is sent with the checksum that S3 Object Lock requires. */
#define RCLONE_SMALL_BYTES 4096
#define RCLONE_CSV "--format=tsp", "--csv", "--separator=;"

typedef struct Rclone
{
	Storage *storage;
	pid_t pid;
	int stream;         /* connected to its standard output, or to its standard input */
	int errors;         /* a memory file with its standard error */
	uint32_t timeout_s; /* for its next output, or its exit */
} Rclone;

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
		/* Collecting garbage during startup takes a third of a short run. */
		{"GOGC", "400", false},
		{"GOMEMLIMIT", "64MiB", false},
		/* Older versions spend half of their startup on a table for their terminal library. */
		{"TCELL_MINIMIZE", "1", false},
		/* Read-ahead takes 16 MiB for each transfer by default. */
		{"RCLONE_BUFFER_SIZE", "1M", false},
		/* Saves a request per upload, and never creates a bucket whose name is a typo. */
		{"RCLONE_S3_NO_CHECK_BUCKET", "true", false},
		/* A listing would otherwise need a request per file. */
		{"RCLONE_USE_SERVER_MODTIME", "true", true},
		{"RCLONE_ASK_PASSWORD", "false", true},
		{"RCLONE_DRY_RUN", "false", true},
		{"RCLONE_NO_CHECK_DEST", "false", true},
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
rclone_exec(const char *program, const char *const *arguments, const int files[3])
{
	char *argv[RCLONE_ARGUMENTS_MAX + 2] = {(char *) (uintptr_t) program};

	for (int i = 0; i < RCLONE_ARGUMENTS_MAX && arguments[i] != NULL; i++)
		argv[i + 1] = (char *) (uintptr_t) arguments[i];
	signals_reset((const int[]){0});
	for (int i = 0; i < 3; i++)
		if (dup2(files[i], i) < 0)
			_exit(1);
	/* [archive-5] */
	closefrom(STDERR_FILENO + 1);
	rclone_set_environment();
	/* The remote may be a local path, and an archive has all values and password hashes. */
	(void) umask(S_IRWXG | S_IRWXO);
	(void) execvp(program, argv);
	(void) dprintf(STDERR_FILENO, "could not run %s (--rclone-program): %s\n", program,
				   strerror(errno));
	_exit(1);
}

/* Without `input`, the caller writes the standard input to rclone->stream. */
static bool
rclone_begin(Rclone *rclone, Storage *storage, const char *const *arguments, const char *input,
			 uint32_t timeout_s)
{
	int given = memfd_create("rclone-input", MFD_CLOEXEC);
	int own = input != NULL ? 0 : 1;
	int ends[2] = {-1, -1};

	*rclone = (Rclone){storage, -1, -1, memfd_create("rclone-errors", MFD_CLOEXEC),
					   timeout_s != 0 ? timeout_s : RCLONE_DEFAULT_TIMEOUT_S};
	if (given >= 0 && rclone->errors >= 0 &&
		(input == NULL || storage_write_to(&given, (const uint8_t *) input, strlen(input))) &&
		lseek(given, 0, SEEK_SET) == 0 && pipe2(ends, O_CLOEXEC) == 0)
		rclone->pid = fork_process(DIES_WITH_PARENT);
	if (rclone->pid == 0)
		rclone_exec(storage->program, arguments,
					input != NULL ? (int[]){given, ends[1], rclone->errors}
								  : (int[]){ends[0], rclone->errors, rclone->errors});
	if (rclone->pid < 0)
		(void) storage_fail(storage, "could not start rclone: %s", strerror(errno));
	if (given >= 0)
		close(given);
	if (ends[0] >= 0)
		close(ends[1 - own]);
	rclone->stream = ends[own];
	if (rclone->pid < 0 && rclone->stream >= 0)
		close(rclone->stream);
	if (rclone->pid < 0 && rclone->errors >= 0)
		close(rclone->errors);
	return rclone->pid > 0;
}

/* A StorageSource for the standard output, which ends when rclone has exited. */
static ssize_t
rclone_read(void *arg, uint8_t *data, size_t capacity)
{
	Rclone *rclone = arg;
	uint64_t end_ns = clock_os.monotonic_ns(&clock_os) + rclone->timeout_s * UINT64_C(1000000000);
	struct pollfd output = {.fd = rclone->stream, .events = POLLIN};

	do
	{
		siginfo_t ended = {0};
		ssize_t got;

		if (poll(&output, 1, 1000) <= 0)
			continue;
		got = storage_read_from(&rclone->stream, data, capacity);
		if (got != 0 ||
			waitid(P_PID, (id_t) rclone->pid, &ended, WEXITED | WNOHANG | WNOWAIT) != 0 ||
			ended.si_pid != 0)
			return got;
		(void) poll(NULL, 0, 2);
	} while (clock_os.monotonic_ns(&clock_os) < end_ns);
	errno = ETIME;
	return -1;
}

static ssize_t
rclone_read_text(void *rclone, char *text, size_t capacity)
{
	return rclone_read(rclone, (uint8_t *) text, capacity);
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
		(void) storage_fail(rclone->storage, "rclone was terminated by signal %d",
							WTERMSIG(wait_status));
	else
		(void) storage_fail(rclone->storage, "rclone exit status %d: %.370s",
							WEXITSTATUS(wait_status), last);
}

/* Returns the exit status, or -1.  If the caller gives up, it passes its errno, and rclone is killed. */
static int
rclone_end(Rclone *rclone, int error)
{
	int wait_status = 0;
	pid_t ended;

	/* First, or it would take the closed pipe for the end of its input. */
	if (error != 0)
		(void) kill(rclone->pid, SIGKILL);
	close(rclone->stream);
	do
		ended = waitpid(rclone->pid, &wait_status, 0);
	while (ended < 0 && errno == EINTR);
	error = ended < 0 ? errno : error;
	if (WIFEXITED(wait_status) ? wait_status != 0 : error == 0)
		rclone_take_message(rclone, wait_status);
	else if (error == ETIME)
		(void) storage_fail(rclone->storage, "rclone has not responded for %" PRIu32 " seconds",
							rclone->timeout_s);
	else if (error != 0)
		(void) storage_fail(rclone->storage, "the transfer was abandoned: %s", strerror(error));
	close(rclone->errors);
	return error == 0 && WIFEXITED(wait_status) ? WEXITSTATUS(wait_status) : -1;
}

static int
rclone_run(Storage *storage, const char *const *arguments, const char *input, uint32_t timeout_s,
		   StorageSink *sink, void *arg)
{
	Rclone rclone;

	if (!rclone_begin(&rclone, storage, arguments, input, timeout_s))
		return -1;
	if (storage_pump(rclone_read, &rclone, sink, arg, UINT64_MAX) < 0)
		return rclone_end(&rclone, errno != 0 ? errno : ECANCELED);
	return rclone_end(&rclone, 0);
}

/* ---- operations ---- */

static const char *
rclone_path(const Storage *storage, const char *directory, const char *name, char path[PATH_MAX])
{
	size_t length = strlen(storage->path);
	bool is_ended = length == 0 || strchr(":/", storage->path[length - 1]) != NULL;

	/* A final slash saves the request with which rclone finds out whether the path is a file. */
	(void) snprintf(path, PATH_MAX, "%s%s%s%s%s", storage->path, is_ended ? "" : "/", directory,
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

/* The line is TIME;SIZE;NAME.  Directories have the size -1, and may have no time. */
static bool
rclone_parse_entry(char *line, StorageEntry *entry)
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
	*entry = (StorageEntry){.name = name + 1,
							.bytes = (uint64_t) Max(bytes, 0),
							.stored_ns = (uint64_t) Max(seconds, 1) * 1000000000};
	return true;
}

/*
 * Returns the number of entries with printable names, or -1.  `visit` may be NULL.  With `names`,
 * it only looks up those files.
 *
 * A wrong crypt password turns 1 name in 256 into random bytes, which may include newlines and NULs.
 * CSV quotes a name that spans lines.  No name of an archive needs quotes, so those are skipped.
 */
static int64_t
rclone_lsf(Storage *storage, const char *path, const char *names, bool streams,
		   StorageVisitor *visit, void *arg)
{
	const char *const plain[] = {"lsf", RCLONE_CSV, "--", path, NULL};
	const char *const streamed[] = {"lsf", RCLONE_CSV, "-R", "--files-only", "--", path, NULL};
	const char *const named[] = {"lsf", RCLONE_CSV, RCLONE_NAMED, "--", path, NULL};
	char *line = NULL;
	size_t capacity = 0;
	ssize_t length;
	bool is_in_quotes = false;
	StorageEntry entry;
	int64_t count = 0;
	Rclone rclone;
	FILE *lines;
	int error;

	if (!rclone_begin(&rclone, storage,
					  names != NULL ? named
					  : streams     ? streamed
									: plain,
					  names != NULL ? names : "", storage->timeout_s))
		return -1;
	lines = fopencookie(&rclone, "r", (cookie_io_functions_t){.read = rclone_read_text});
	if (lines == NULL)
		return rclone_end(&rclone, ENOMEM);
	for (error = 0; error == 0 && (length = getline(&line, &capacity, lines)) > 0;)
	{
		bool is_skipped = is_in_quotes, is_printable = true;

		for (ssize_t i = 0; i < length; i++)
		{
			is_in_quotes ^= line[i] == '"';
			is_skipped |= line[i] == '"' || line[i] == '\0';
			is_printable &= (line[i] >= ' ' && line[i] <= '~') || line[i] == '\n';
		}
		if (is_skipped)
			continue;
		errno = EBADMSG;
		if (!rclone_parse_entry(line, &entry) || (visit != NULL && !visit(arg, &entry)))
			error = errno;
		count += is_printable;
	}
	if (error == 0 && (!feof(lines) || is_in_quotes))
		error = feof(lines) ? EBADMSG : errno;
	free(line);
	(void) fclose(lines);
	return rclone_end(&rclone, error) == 0 ? count : -1;
}

/* ---- wrong passwords ---- */

/* What a listing of the top level has shown. */
typedef struct TopLevel
{
	StorageVisitor *visit;
	void *arg;
	bool has_files; /* a part or a backup */
	/* The highest token in the name of a history's directory, and of a MARKER_BEGUN. */
	uint64_t history_token, begun_token;
	char files[RCLONE_SAMPLE_FILES * NAME_BYTES + 1]; /* the first ones, one per line */
	int64_t file_count;
} TopLevel;

static bool
rclone_note_top_level(void *arg, const StorageEntry *entry)
{
	TopLevel *top = arg;
	const char *name = entry->name;
	/* Wrongly decrypted digits turn leading zeros into another digit. */
	bool has_zeros = strncmp(name, "000", 3) == 0;
	CatalogHistory history;

	top->has_files |= has_zeros && archived_parse(entry, &(ArchivedFile){0});
	if (has_zeros && catalog_parse_history(name, &history))
		top->history_token = Max(top->history_token, history.token);
	if (strncmp(name, MARKER_BEGUN "-", sizeof(MARKER_BEGUN)) == 0)
		top->begun_token = Max(top->begun_token, strtoull(name + sizeof(MARKER_BEGUN), NULL, 16));
	if (top->file_count < RCLONE_SAMPLE_FILES && strchr(name, '/') == NULL &&
		strlen(name) < NAME_BYTES)
	{
		(void) snprintf(top->files + strlen(top->files), NAME_BYTES + 1, "%s\n", name);
		top->file_count++;
	}
	return top->visit(top->arg, entry);
}

/* Counts stored directories by the checksum with which obfuscation begins a name. */
static bool
rclone_count_stored(void *counts, const StorageEntry *entry)
{
	char *end;
	unsigned long sum = strtoul(entry->name, &end, 10);

	if (end != entry->name && *end == '.' && sum <= UINT8_MAX && strchr(end, '/') != NULL)
		((int32_t *) counts)[sum]++;
	return true;
}

/* Takes a decrypted directory off that count.  The checksum adds up the code points of its name. */
static bool
rclone_count_decrypted(void *counts, const StorageEntry *entry)
{
	const uint8_t *at = (const uint8_t *) entry->name;
	int32_t own[UINT8_MAX + 1] = {0};
	uint8_t sum = 0;

	for (; *at != '/' && *at != '\0'; at++)
	{
		/* Only the last two bytes of a UTF-8 sequence reach the low 8 bits. */
		if (*at < 0x80)
			sum += *at;
		else if ((at[1] & 0xc0) != 0x80 && at > (const uint8_t *) entry->name)
			sum += (uint8_t) (at[-1] << 6 | (*at & 0x3f));
	}
	((int32_t *) counts)[sum] -= *at == '/';
	/* The remote may not obfuscate directory names at all. */
	(void) rclone_count_stored(own, entry);
	for (size_t i = 0; i < lengthof(own); i++)
		((int32_t *) counts)[i] -= own[i];
	return true;
}

static bool
rclone_refuse_password(Storage *storage, int length)
{
	return storage_fail(storage,
						"%.*s: has names that cannot be decrypted: use their password, or give a "
						"new password an empty location",
						Min(length, 100), storage->path);
}

/*
 * With filename_encryption=obfuscate, any password decrypts any name, but rclone does not verify the
 * checksum.  So this does, for the directories at each level of PATH.  `encoded` is PATH/NAME.
 */
static bool
rclone_check_obfuscated(Storage *storage, int length, const char *encoded, const TopLevel *top)
{
	const char *plain_end = storage->path + length + 1, *encoded_end = encoded;
	char path[PATH_MAX];
	int64_t found;

	for (; encoded_end != NULL; encoded_end = strchr(encoded_end + 1, '/'))
	{
		int32_t counts[UINT8_MAX + 1] = {0};

		(void) snprintf(path, sizeof(path), "%.*s,directory_name_encryption=false:%.*s", length,
						storage->path, (int) (encoded_end - encoded), encoded);
		if (rclone_lsf(storage, path, NULL, false, rclone_count_stored, counts) < 0)
			return false;
		(void) snprintf(path, sizeof(path), "%.*s", (int) (plain_end - storage->path),
						storage->path);
		if (rclone_lsf(storage, path, NULL, false, rclone_count_decrypted, counts) < 0)
			return false;
		for (size_t i = 0; i < lengthof(counts); i++)
			if (counts[i] > 0)
				return rclone_refuse_password(storage, length);
		plain_end += strspn(plain_end, "/");
		plain_end += strcspn(plain_end, "/");
	}
	/* The stored names of files cannot be listed, but one with a wrong checksum is not found. */
	found = top->file_count == 0 ? 0
								 : rclone_lsf(storage, rclone_path(storage, "", "", path),
											  top->files, false, NULL, NULL);
	return found >= 0 && (found >= top->file_count || rclone_refuse_password(storage, length));
}

static bool
rclone_append_text(void *text, const uint8_t *data, size_t length)
{
	size_t used = strlen(text);

	(void) snprintf((char *) text + used, PATH_MAX - used, "%.*s", (int) Min(length, PATH_MAX),
					(const char *) data);
	return true;
}

/*
 * A crypt remote skips the names that it cannot decrypt, and a wrong password also turns PATH into
 * an unused one.  So the root of the remote is listed with and without decrypting directory names.
 */
static bool
rclone_check_password(Storage *storage, bool is_empty, const TopLevel *top)
{
	const char *path = storage->path;
	int length = (*path == ':') + (int) strcspn(path + (*path == ':'), ":/");
	char root[PATH_MAX], name[PATH_MAX], encoded[PATH_MAX] = "";
	const char *last;
	int64_t stored, decrypted;
	int status;

	if (path[length] != ':')
		return true;
	/* Only crypt has this command. */
	status =
		rclone_run(storage,
				   (const char *[]){"backend", "encode", "--", rclone_path(storage, "", "", root),
									rclone_path(storage, "", "name", name) + length + 1, NULL},
				   "", storage->timeout_s, rclone_append_text, encoded);
	if (status != 0)
		return status > 0;
	last = strrchr(encoded, '/');
	if (strncmp(last != NULL ? last + 1 : encoded, OBFUSCATED_NAME, strlen(OBFUSCATED_NAME)) == 0)
		return rclone_check_obfuscated(storage, length, encoded, top);
	if (!is_empty)
		return true;
	(void) snprintf(root, sizeof(root), "%.*s,directory_name_encryption=false:", length, path);
	stored = rclone_lsf(storage, root, NULL, false, NULL, NULL);
	(void) snprintf(root, sizeof(root), "%.*s:", length, path);
	decrypted = stored <= 0 ? stored : rclone_lsf(storage, root, NULL, false, NULL, NULL);
	return decrypted >= 0 && (decrypted >= stored || rclone_refuse_password(storage, length));
}

static bool
rclone_list(Storage *storage, const char *directory, StorageVisitor *visit, void *arg)
{
	char path[PATH_MAX];
	TopLevel top = {.visit = visit, .arg = arg};
	int64_t count;

	(void) rclone_path(storage, directory, "", path);
	if (*directory != '\0')
		return rclone_lsf(storage, path, NULL, true, visit, arg) >= 0;
	count = rclone_lsf(storage, path, NULL, false, rclone_note_top_level, &top);
	/* Obfuscation shifts digits and letters separately, so a wrong password may get one kind right. */
	return count >= 0 &&
		   (top.has_files || (top.begun_token != 0 && top.begun_token == top.history_token) ||
			rclone_check_password(storage, count == 0, &top));
}

static bool
rclone_list_all(Storage *storage, StorageVisitor *visit, void *arg)
{
	char path[PATH_MAX];

	return rclone_lsf(storage, rclone_path(storage, "", "", path), NULL, true, visit, arg) >= 0;
}

/* ---- files ---- */

static bool
rclone_get(Storage *storage, const char *directory, const char *names, uint64_t offset,
		   uint64_t bytes, StorageSink *sink, void *arg)
{
	char path[PATH_MAX], start[32], length[32];

	(void) snprintf(start, sizeof(start), "--offset=%" PRIu64, offset);
	(void) snprintf(length, sizeof(length), "--count=%" PRIu64, bytes);
	return rclone_run(storage,
					  (const char *[]){"cat", RCLONE_NAMED, start, length, "--",
									   rclone_path(storage, directory, "", path), NULL},
					  names, storage->timeout_s, sink, arg) == 0;
}

/* rclone 1.60 deadlocks if the lookups of more than 16 named files fail. */
static uint32_t
rclone_batch_timeout(const Storage *storage, const char *names)
{
	char name[NAME_BYTES];
	uint32_t count = 0;

	while (storage_next_name(&names, name))
		count++;
	return (storage->timeout_s != 0 ? storage->timeout_s : RCLONE_DEFAULT_TIMEOUT_S) +
		   count / RCLONE_FILES_PER_S;
}

static bool
rclone_download(Storage *storage, const char *directory, const char *names, const char *local)
{
	char from[PATH_MAX], to[PATH_MAX];

	/* rclone resumes a broken download once for each low-level retry.  These are its defaults. */
	return rclone_run(storage,
					  (const char *[]){"copy", RCLONE_NAMED, "--low-level-retries=10",
									   "--retries=3", "--",
									   rclone_path(storage, directory, "", from),
									   rclone_local_path(local, to), NULL},
					  names, rclone_batch_timeout(storage, names), NULL, NULL) == 0;
}

/* Unlike "copyto", "copy" honours --immutable in all versions. */
static int
rclone_copy(Storage *storage, const char *from, const char *to, const char *names,
			bool only_compares)
{
	return rclone_run(
		storage,
		(const char *[]){"copy", RCLONE_NAMED, only_compares ? "--immutable" : "--ignore-times",
						 "--checksum", only_compares ? "--dry-run" : "--dry-run=false",
						 "--error-on-no-transfer", "--", from, to, NULL},
		names, RCLONE_NO_TIMEOUT, NULL, NULL);
}

/*
 * If its source is a directory, rclone takes a failed lookup for an absent file, and overwrites it.
 * If it is one file, rclone reports the failure, but may ignore --immutable, so a dry run compares.
 */
static PutResult
rclone_create(Storage *storage, const char *from, const char *to, const char *name)
{
	char file[PATH_MAX + NAME_MAX + 1];
	int status;

	(void) snprintf(file, sizeof(file), "%s/%s", from, name);
	status = rclone_run(storage,
						(const char *[]){"copy", "--immutable", "--ignore-existing",
										 "--error-on-no-transfer", "--", file, to, NULL},
						"", RCLONE_NO_TIMEOUT, NULL, NULL);
	if (status != RCLONE_NO_TRANSFER)
		return status == 0 ? PUT_STORED : PUT_FAILED;
	status = rclone_copy(storage, from, to, name, true);
	if (status == 0)
		(void) storage_fail(storage, "%s exists, but could not be compared", name);
	return status == RCLONE_NO_TRANSFER ? PUT_EXISTED : PUT_FAILED;
}

static PutResult
rclone_put(Storage *storage, const char *directory, const char *names, const char *local,
		   bool replaces)
{
	char from[PATH_MAX], to[PATH_MAX], name[NAME_BYTES];
	PutResult all = PUT_EXISTED;
	int count = 0, status = 0;

	/* rclone would skip a missing source as if it had been stored. */
	for (const char *rest = names; storage_next_name(&rest, name); count++)
	{
		(void) snprintf(from, sizeof(from), "%s/%s", local, name);
		if (access(from, F_OK) != 0)
		{
			(void) storage_fail(storage, "%s: %s", from, strerror(errno));
			return PUT_FAILED;
		}
	}
	(void) rclone_local_path(local, from);
	(void) rclone_path(storage, directory, "", to);
	if (replaces)
		return rclone_copy(storage, from, to, names, false) == 0 ? PUT_STORED : PUT_FAILED;
	/* Another member has usually stored all of a batch. */
	if (count > 1 && (status = rclone_copy(storage, from, to, names, true)) != 0)
		return status == RCLONE_NO_TRANSFER ? PUT_EXISTED : PUT_FAILED;
	while (all != PUT_FAILED && storage_next_name(&names, name))
	{
		PutResult result = rclone_create(storage, from, to, name);

		all = result == PUT_EXISTED ? all : result;
	}
	return all;
}

/* The caller ignores SIGPIPE, unless the file is empty. */
static bool
rclone_put_stream(Storage *storage, const char *directory, const char *name, uint64_t bytes,
				  StorageSource *source, void *arg)
{
	char path[PATH_MAX], size[32];
	const char *const arguments[] = {"rcat", size, "--",
									 rclone_path(storage, directory, name, path), NULL};
	Rclone rclone;

	(void) snprintf(size, sizeof(size), "--size=%" PRId64,
					bytes < RCLONE_SMALL_BYTES ? -1 : (int64_t) bytes);
	if (bytes == 0)
		return rclone_run(storage, arguments, "", storage->timeout_s, NULL, NULL) == 0;
	return rclone_begin(&rclone, storage, arguments, NULL, RCLONE_NO_TIMEOUT) &&
		   rclone_end(&rclone, storage_fill(rclone.stream, bytes, source, arg) ? 0 : errno) == 0;
}

static bool
rclone_remove(Storage *storage, const char *directory, const char *names)
{
	char path[PATH_MAX];

	return rclone_run(storage,
					  (const char *[]){"delete", RCLONE_NAMED, "--",
									   rclone_path(storage, directory, "", path), NULL},
					  names, rclone_batch_timeout(storage, names), NULL, NULL) == 0;
}

Storage
storage_remote(const char *program, const char *path)
{
	static const StorageOps ops = {.list = rclone_list,
								   .list_all = rclone_list_all,
								   .get = rclone_get,
								   .download = rclone_download,
								   .put = rclone_put,
								   .put_stream = rclone_put_stream,
								   .remove = rclone_remove};

	return (Storage){.ops = &ops, .path = path, .program = program};
}
