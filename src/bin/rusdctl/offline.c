/*
 * offline.c
 *	  Commands on files and on the data directories of stopped members.
 *
 * src/bin/rusdctl/offline.c
 */
#include "rusd_fe.h"

#include <fcntl.h>
#include <libgen.h>
#include <signal.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

#include "advise.h"
#include "backup/restore/commands.h"
#include "backup/takeover/takeover.h"
#include "base/port/filelock.h"
#include "base/port/forbidden.h"
#include "base/port/fork.h"
#include "base/port/fs.h"
#include "base/port/scratch.h"
#include "base/utils/config.h"
#include "base/utils/crash.h"
#include "base/utils/log.h"
#include "base/utils/progress.h"
#include "bootstrap/datadir/datadir.h"
#include "bootstrap/datadir/snapdb.h"
#include "ctl.h"
#include "etcdformat/bolt/digest.h"
#include "etcdformat/bolt/read.h"
#include "etcdformat/bolt/schema.h"
#include "etcdformat/etcdlog/etcdlog.h"
#include "replication/membership/olddata.h"
#include "snapshotstream.h"
#include "storage/pagecache/checkpoint.h"
#include "storage/wal/recovery.h"
#include "storage/wal/scanner.h"

/* ==== running the server's code ==== */

/*
 * [ctl-10] Variables that are meant for a server must not configure an offline command.  A restore
 * needs RUSD_SNAP_DB_INTERVAL, and only INJECT builds read RUSD_INJECT.
 */
static void
drop_server_variables(void)
{
	for (size_t i = 0; environ[i] != NULL;)
	{
		const char *name = ctl_printf("%.*s", (int) strcspn(environ[i], "="), environ[i]);
		const char *entry = environ[i];

		if ((strncmp(name, "ETCD_", 5) == 0 || strncmp(name, "RUSD_", 5) == 0) &&
			strcmp(name, "RUSD_SNAP_DB_INTERVAL") != 0 && strcmp(name, "RUSD_INJECT") != 0)
			(void) unsetenv(name);
		/* unsetenv() moves the later entries down. */
		i += environ[i] == entry;
	}
}

void
offline_begin(const char *command, const char *log_level, const char *const *flags)
{
	char *argv[16] = {ctl_printf("rusd"), ctl_printf("--log-format=console")};
	int argc = 2;
	int exit_status;

	fflush(stdout);
	drop_server_variables();
	forbidden_calls_hide();
	forbidden_calls_probe();
	crash_handlers_install("rusdctl");
	for (; flags != NULL && *flags != NULL; flags++)
	{
		Check((size_t) argc + 1 < lengthof(argv));
		argv[argc++] = ctl_printf("%s", *flags);
	}
	exit_status = config_parse(argc, argv);
	if (exit_status >= 0)
		exit(exit_status);
	if (log_open(log_level, config.log_format, config.log_outputs) != RUSD_OK)
		exit(EXIT_ERROR);
	log_set_process(command);
}

/* `data_dir` and `wal_dir` may be NULL. */
static void
offline_begin_member(const char *command, const char *log_level, const char *data_dir,
					 const char *wal_dir)
{
	offline_begin(command, log_level,
				  (const char *const[]){
					  ctl_printf("--wal-dir=%s", wal_dir != NULL ? wal_dir : ""),
					  data_dir != NULL ? ctl_printf("--data-dir=%s", data_dir) : NULL, NULL});
}

/* ==== data directories ==== */

const char *
data_etcd_file(const char *directory)
{
	return ctl_printf("%s/member/snap/db", directory);
}

const char *
data_etcd_log(const char *directory, const char *wal_dir)
{
	return wal_dir != NULL
			   ? wal_dir
			   : fs_follow(AT_FDCWD, ctl_printf("%s/member/wal", directory), ctl_alloc(PATH_MAX));
}

const DirFacts *
data_facts(const char *directory)
{
	DirFacts *facts = ctl_alloc(sizeof(*facts));

	(void) datadir_classify(directory, "", facts);
	return facts;
}

/* Unlike a start, reading needs only the database, whatever else is in the directory. */
static bool
has_etcd_database(const DirFacts *facts)
{
	return !facts->data->has_version && facts->kind != DIR_MEMBER &&
		   access(data_etcd_file(facts->top.path), F_OK) == 0;
}

bool
data_is_etcd(const char *directory)
{
	const DirFacts *facts = data_facts(directory);

	if (has_etcd_database(facts))
		return true;
	if (facts->data->has_control && (facts->data->has_version || facts->data == &facts->top))
		return false;
	errno = facts->cause->error;
	if (errno == 0 && access(directory, F_OK) == 0)
		ctl_fail(EXIT_ERROR, "%s: no rusd or etcd data found", directory);
	ctl_fail(EXIT_ERROR, "%s: %s", directory, strerror(errno));
}

does_not_return static void
fail_to_lock(const char *path)
{
	ctl_fail(EXIT_ERROR, "%s: " FILE_LOCK_UNKNOWN_TEXT ": %s", path, strerror(errno));
}

/* How long the children of a killed postmaster get to exit. */
#define ORPHANS_WAIT_MS 5000

static bool
is_flocked(const char *path, int wait_ms)
{
	int fd;
	FileLock result = file_lock(path, false, wait_ms, &fd);

	if (result == FILE_LOCK_UNKNOWN)
		fail_to_lock(path);
	if (fd >= 0)
		close(fd);
	return result == FILE_LOCK_BUSY;
}

pid_t
data_find_server(const char *directory)
{
	const char *path = ctl_printf("%s/" DATADIR_PID_FILE, directory);
	struct flock lock = {.l_type = F_RDLCK, .l_whence = SEEK_SET};
	/* O_NONBLOCK is there because `path` may be a pipe. */
	int fd = open(path, O_RDONLY | O_NONBLOCK | O_CLOEXEC);

	if (fd < 0 ? errno != ENOENT : fcntl(fd, F_GETLK, &lock) != 0)
		fail_to_lock(path);
	if (fd >= 0)
		close(fd);
	if (fd >= 0 && lock.l_type != F_UNLCK)
		return lock.l_pid > 0 ? lock.l_pid : -1;
	/* A node may have had no disk space for its pid file, and children outlive their postmaster. */
	if (is_flocked(ctl_printf("%s/" MEMBER_FOLDER "/" DATADIR_LOCK_FILE, directory),
				   ORPHANS_WAIT_MS))
		return -1;
	return is_flocked(ctl_printf("%s/" DATADIR_LOCK_FILE, directory), ORPHANS_WAIT_MS) ? -1 : 0;
}

/* A running member of etcd holds a lock on its database. */
static bool
data_is_in_use(const char *directory)
{
	return data_is_etcd(directory) ? is_flocked(data_etcd_file(directory), 0)
								   : data_find_server(directory) != 0;
}

void
data_check_stopped(const char *directory)
{
	if (data_is_in_use(directory))
		ctl_fail(EXIT_ERROR,
				 "%s is in use: stop the member, or use commands that work while it runs: "
				 "`rusdctl snapshot save NEW_FILE` with one endpoint, `rusdctl defrag` or "
				 "`rusdctl endpoint hashkv`",
				 directory);
}

static bool
cut_suffix(char *path, const char *suffix)
{
	char *tail = path + strlen(path) - Min(strlen(path), strlen(suffix));

	if (strcmp(tail, suffix) != 0)
		return false;
	*tail = '\0';
	return true;
}

/* The file is absent, or with --snap-db-interval it may be older than the member's data. */
const char *
data_owning_db(const char *path)
{
	char *directory = ctl_printf("%s", path);
	BoltFile file;

	if (!cut_suffix(directory, "/" MEMBER_FOLDER "/snap/db"))
	{
		/* The path may be relative, or lead into a renamed copy of "member". */
		directory = ctl_alloc(PATH_MAX);
		if (strcmp(basename(ctl_printf("%s", path)), "db") != 0 ||
			realpath(dirname(ctl_printf("%s", path)), directory) == NULL ||
			!cut_suffix(directory, "/snap"))
			return NULL;
		(void) cut_suffix(directory, "/" MEMBER_FOLDER);
	}
	if (!data_facts(directory)->data->has_version)
		return NULL;
	/* An etcd that was started here by mistake leaves an empty database. */
	if (access(path, F_OK) == 0 &&
		snapdb_examine_path(data_facts(directory)->data->path) != SNAPDB_OWN)
	{
		if (bolt_open(&file, path) != RUSD_OK || schema_newest_revision(&file) > 1)
			ctl_fail(EXIT_ERROR,
					 "%s was not written by the rusd member in %s: move it away, then repeat this "
					 "command to use the member's data, or give the new path to use the file",
					 path, directory);
		bolt_close(&file);
	}
	return directory;
}

/* A child process exports, because it gives up root, which the caller needs for its own files. */
static pid_t
export_start(const char *directory, int file, int reading_end, int output)
{
	pid_t child;

	if (data_is_etcd(directory))
		ctl_fail(EXIT_ERROR, "%s is an etcd data directory: use `%s`", directory,
				 advised_text((Advised){"import --data-dir=NEW_DIR", .is_offline = true,
										.added = advised_word("--from-data-dir=", directory)}));
	data_check_stopped(directory);
	/* An inherited SIG_IGN would discard the exit status. */
	(void) signal(SIGCHLD, SIG_DFL);
	child = fork_process(OUTLIVES_PARENT);
	if (child < 0)
		ctl_fail(EXIT_ERROR, "could not start the export: %s", strerror(errno));
	if (child == 0)
	{
		/* A parent that has failed has said why, so the export then ends silently. */
		if (reading_end >= 0)
		{
			close(reading_end);
			/* At the exit, this would end the parent's upload to a mounted bucket. */
			close(output);
			(void) signal(SIGPIPE, SIG_DFL);
		}
		offline_begin_member("export", "warn", directory, NULL);
		_exit(restore_export_member(fdopen(file, "w")) ? 0 : EXIT_ERROR);
	}
	return child;
}

static void
export_wait(pid_t child)
{
	int status = 0;

	while (waitpid(child, &status, 0) < 0 && errno == EINTR)
		;
	if (WIFSIGNALED(status))
		ctl_fail(EXIT_ERROR, "the export was terminated: %s", strsignal(WTERMSIG(status)));
	if (WEXITSTATUS(status) != 0)
		leave(EXIT_ERROR);
}

void
data_export(const char *directory, int file)
{
	export_wait(export_start(directory, file, -1, -1));
}

void
data_export_to(const char *directory, void (*take)(Bytes data), int output)
{
	uint8_t buffer[64 * 1024];
	ssize_t length;
	pid_t child;
	int ends[2];

	if (pipe(ends) != 0)
		ctl_fail(EXIT_ERROR, "could not start the export: %s", strerror(errno));
	child = export_start(directory, ends[1], ends[0], output);
	close(ends[1]);
	while ((length = read(ends[0], buffer, sizeof(buffer))) != 0)
		if (length > 0)
			take((Bytes){buffer, (size_t) length});
		else if (errno != EINTR)
			ctl_fail(EXIT_IO, "could not read the export: %s", strerror(errno));
	close(ends[0]);
	export_wait(child);
}

/* ==== hashkv ==== */

static const char *data_dir;
static const char *wal_dir;
static int64_t revision;

Flag hashkv_flags[] = {
	{"rev", FLAG_INT, &revision, "compute the hash at this revision", "0: the newest"},
	{"data-dir", FLAG_TEXT, &data_dir,
	 "data directory of a stopped rusd or etcd member, instead of FILE"},
	{"wal-dir", FLAG_TEXT, &wal_dir, "dedicated WAL directory of an etcd member"},
	{0}};

/*
 * Members with the same data have the same hash.  For a running member "endpoint hashkv" prints
 * that hash.
 */
int
run_hashkv(int argc, char **argv)
{
	RestoreSource source = {.path = NULL};
	RestoredHash hash;

	if (argc != (data_dir == NULL))
		ctl_fail(EXIT_BAD_ARGS, "hashkv needs FILE, or --data-dir and no arguments");
	if (data_dir == NULL)
		data_dir = data_owning_db(argv[0]);
	if (data_dir == NULL)
	{
		BoltFile opened;

		source.path = snapshot_unpack(argv[0], scratch_directory());
		dbfile_open(&opened, source.path);
		bolt_close(&opened);
	}
	else
	{
		data_check_stopped(data_dir);
		if (data_is_etcd(data_dir))
		{
			source.path = data_etcd_file(data_dir);
			source.etcd_wal = data_etcd_log(data_dir, wal_dir);
		}
	}
	offline_begin_member("hashkv", "warn", data_dir, NULL);
	if (!restore_hash_source(&source, revision, &hash))
		return EXIT_ERROR;
	print_record((const Field[]){{"HASH", "Hash", "hash", FIELD_NUMBER, hash.hash},
								 {"HASH REVISION", "Hash revision", "hashRevision", FIELD_SIGNED,
								  (uint64_t) hash.revision},
								 {"COMPACT REVISION", "Compact revision", "compactRevision",
								  FIELD_SIGNED, (uint64_t) hash.compact_revision}},
				 3);
	return 0;
}

/* ==== inspect ==== */

/*
 * It only reads files.  So it can be used while a member of rusd runs on the directory.
 */

Flag inspect_flags[] = {
	{"data-dir", FLAG_TEXT, &data_dir, "the directory"},
	{"wal-dir", FLAG_TEXT, &wal_dir, "dedicated WAL directory of an etcd member"},
	{0}};

/* What the data directory holds.  The log may have newer entries than the database. */
typedef struct Held
{
	const char *program; /* "etcd" or "rusd" */
	const char *version; /* the version of the data, or "" if the data do not say it */
	uint64_t cluster_id;
	uint64_t member_id;
	uint64_t revision; /* newest revision in the database */
	uint64_t size;
	uint64_t applied;      /* index of the last log entry that the database contains */
	uint64_t last;         /* index of the last log entry */
	uint64_t applied_term; /* only for rusd */
} Held;

/* These two fill in what is readable, and return the first error or NULL. */
static const char *
read_held_etcd(const char *directory, const char *wal, Held *held)
{
	const char *path = data_etcd_file(directory);
	const char *error = NULL;
	BoltFile file;
	EtcdLog log;
	Bytes value;

	*held = (Held){.program = "etcd", .version = ""};
	if (bolt_open(&file, path) != RUSD_OK)
		error = ctl_printf("%s: %s", path, file.message);
	else
	{
		if (bolt_find(&file, schema_bucket_names[SCHEMA_CLUSTER], SCHEMA_CLUSTER_VERSION, &value) ==
			RUSD_OK)
			held->version =
				ctl_printf("%.*s", (int) Min(value.length, 100), (const char *) value.data);
		held->revision = schema_newest_revision(&file);
		held->size = file.bytes.length;
		if (bolt_find(&file, schema_bucket_names[SCHEMA_META], SCHEMA_META_INDEX, &value) ==
			RUSD_OK)
			(void) schema_take_number(value, &held->applied);
		/* The lookups above take a corrupt page for a missing key. */
		if (file.message[0] != '\0')
			error = ctl_printf("%s: %s", path, file.message);
		bolt_close(&file);
	}
	held->last = held->applied;
	if (etcdlog_open(&log, data_etcd_log(directory, wal), held->applied) != RUSD_OK)
		return error != NULL ? error : ctl_printf("could not read the WAL: %s", log.message);
	held->cluster_id = log.cluster_id;
	held->member_id = log.member_id;
	held->last = Max(log.last, held->applied);
	etcdlog_close(&log);
	return error;
}

static const char *
read_held_wal(FileOps *fs, Held *held)
{
	WalScanner scanner = {.fs = fs};
	Status status = wal_scanner_read(&scanner, UINT64_MAX);

	wal_scanner_close(&scanner);
	if (held->cluster_id == 0)
	{
		held->cluster_id = scanner.newest.cluster_id;
		held->member_id = scanner.newest.member_id;
	}
	held->last = Max(scanner.last_term != 0 ? scanner.last_index : 0, held->applied);
	if (status == RUSD_NOT_FOUND)
		return "could not read the WAL: no WAL files found";
	return status == RUSD_OK
			   ? NULL
			   : ctl_printf("could not read the WAL: %s: %s", scanner.fault.file,
							status == RUSD_NO_MEMORY ? "out of memory" : scanner.fault.text);
}

static const char *
read_held_rusd(const char *folder, Held *held)
{
	FileOps *fs = fs_os_open(folder);
	const char *error = NULL;
	const char *wal_error;
	ControlRecord control;
	uint32_t version = 0;
	Status status;

	*held = (Held){.program = "rusd", .version = ""};
	if (fs == NULL)
		return ctl_printf("%s: %s", data_dir, strerror(errno));
	status = version_file_read(fs, &version);
	if (status != RUSD_OK && status != RUSD_NOT_FOUND)
		error = ctl_printf("%s: " VERSION_FILE_NAME " is corrupt or unreadable", data_dir);
	if (control_read(fs, &control) != RUSD_OK)
		error = ctl_printf("%s: could not read the control record", data_dir);
	else
		*held = (Held){.program = "rusd",
					   .version = decimal(version),
					   .cluster_id = control.cluster_id,
					   .member_id = control.member_id,
					   .revision = (uint64_t) control.root.revision,
					   .size = control.root.pages_end * PAGE_BYTES,
					   .applied = control.root.applied_index,
					   .applied_term = control.root.applied_term};
	wal_error = read_held_wal(fs, held);
	fs_os_close(fs);
	return error != NULL ? error : wal_error;
}

static Held
read_held(bool is_etcd)
{
	Held held;
	const char *error = is_etcd ? read_held_etcd(data_dir, wal_dir, &held)
								: read_held_rusd(data_facts(data_dir)->data->path, &held);

	if (error != NULL)
		ctl_fail(EXIT_ERROR, "%s", error);
	return held;
}

int
run_inspect(int argc, char **argv)
{
	Held held;

	(void) argv;
	if (argc != 0 || data_dir == NULL)
		ctl_fail(EXIT_BAD_ARGS, "inspect needs --data-dir, and no arguments");
	held = read_held(data_is_etcd(data_dir));
	print_labeled(
		(const Field[]){
			{"PROGRAM", "Program", "program", FIELD_TEXT, .text = held.program},
			{"VERSION", "Version", "version", FIELD_TEXT, .text = held.version},
			{"CLUSTER ID", "ClusterID", "clusterID", FIELD_ID, held.cluster_id},
			{"MEMBER ID", "MemberID", "memberID", FIELD_ID, held.member_id},
			{"REVISION", "Revision", "revision", FIELD_NUMBER, held.revision},
			{"SIZE", "Size", "size", FIELD_SIZE, held.size},
			{"APPLIED INDEX", "AppliedIndex", "appliedIndex", FIELD_NUMBER, held.applied},
			{"LAST INDEX", "LastIndex", "lastIndex", FIELD_NUMBER, held.last},
			{"IN USE", "InUse", "inUse", FIELD_BOOL, data_is_in_use(data_dir)}},
		9);
	return 0;
}

/* ==== set-aside ==== */

Flag set_aside_flags[] = {
	{"data-dir", FLAG_TEXT, &data_dir, "data directory of the stopped member"},
	{"wal-dir", FLAG_TEXT, &wal_dir,
	 "the member's WAL directory, if the data directory has no link to it"},
	{0}};

static bool
note_modification(void *arg, int folder, const char *name)
{
	time_t *newest = arg;
	struct stat about;

	/* The segments of rusd and of etcd. */
	if (strspn(name, "0123456789abcdef") == 16 && fstatat(folder, name, &about, 0) == 0 &&
		S_ISREG(about.st_mode))
		*newest = Max(*newest, about.st_mtime);
	return true;
}

static void
print_set_aside(const char *path)
{
	const char *member = ctl_printf("%s/" MEMBER_FOLDER, path);
	bool is_etcd = has_etcd_database(data_facts(path));
	char *wal = ctl_alloc(PATH_MAX);
	char written[32] = "unknown";
	time_t newest = 0;
	struct tm parts;
	const char *error;
	Held held;

	data_dir = path;
	error = is_etcd ? read_held_etcd(path, NULL, &held) : read_held_rusd(member, &held);
	if (realpath(data_etcd_log(path, NULL), wal) == NULL)
		*wal = '\0';
	(void) fs_each(AT_FDCWD, wal, note_modification, &newest);
	if (newest != 0 && gmtime_r(&newest, &parts) != NULL)
		(void) strftime(written, sizeof(written), "%Y-%m-%dT%H:%M:%SZ", &parts);
	if (ctl.format != OUTPUT_SIMPLE)
	{
		print_record(
			(const Field[]){
				{"PATH", "Path", "path", FIELD_TEXT, .text = path},
				{"WAL", "WAL", "wal", FIELD_TEXT, .text = wal},
				{"PROGRAM", "Program", "program", FIELD_TEXT, .text = held.program},
				{"CLUSTER ID", "ClusterID", "clusterID", FIELD_ID, held.cluster_id},
				{"MEMBER ID", "MemberID", "memberID", FIELD_ID, held.member_id},
				{"REVISION", "Revision", "revision", FIELD_NUMBER, held.revision},
				{"LAST INDEX", "LastIndex", "lastIndex", FIELD_NUMBER, held.last},
				{"LAST WRITE", "LastWrite", "lastWrite", FIELD_TEXT, .text = written},
				{"ERROR", "Error", "error", FIELD_TEXT, .text = error != NULL ? error : ""}},
			9);
		return;
	}
	printf("Data set aside in %s\n", path);
	if (*wal != '\0')
		printf("Its WAL is in %s, last written at %s\n", wal, written);
	if (held.cluster_id != 0)
		printf("It holds %s member %" PRIx64 " of cluster %" PRIx64 ": revision %" PRIu64
			   " or later, last index %" PRIu64 "\n",
			   held.program, held.member_id, held.cluster_id, held.revision, held.last);
	if (error != NULL)
		printf("It may hold more: %s\n", error);
	if (is_etcd && fs_link_read(AT_FDCWD, ctl_printf("%s/wal", member), wal))
		printf("If you start etcd again, move that WAL first: etcd clears its WAL directory\n");
}

int
run_set_aside(int argc, char **argv)
{
	(void) argv;
	if (argc != 0 || data_dir == NULL || *data_dir == '\0')
		ctl_fail(EXIT_BAD_ARGS, "set-aside needs --data-dir, and no arguments");
	if (ctl.format == OUTPUT_PROTOBUF)
		ctl_fail(EXIT_UNSUPPORTED, "protobuf not supported as output format");
	offline_begin_member("set-aside", "info", data_dir, wal_dir);
	if (datadir_set_aside(print_set_aside) == 0)
		fprintf(ctl.format == OUTPUT_SIMPLE ? stdout : stderr,
				"Nothing set aside: %s has no member\n", data_dir);
	return 0;
}

/* ==== opening a file ==== */

#define PART_BYTES ((size_t) 4 * 1024 * 1024)

static const char *
snapshot_text_of(const uint8_t *digest)
{
	const char *text = decimal(digest[0]);

	for (size_t i = 1; i < BOLT_DIGEST_BYTES; i++)
		text = ctl_printf("%s %u", text, digest[i]);
	return text;
}

void
dbfile_open(BoltFile *file, const char *path)
{
	Status status = bolt_map(file, path);
	uint8_t found[BOLT_DIGEST_BYTES];

	if (status == RUSD_OK && file->digest != NULL)
	{
		Bytes bytes = file->bytes;
		Progress progress = progress_begin_plain("checking", bytes.length);
		Digest *digest = digest_begin();

		if (digest == NULL)
			ctl_fail(EXIT_ERROR, "out of memory");
		for (size_t done = 0; done < bytes.length; done += PART_BYTES)
		{
			digest_add(digest, bytes.data + done, Min(PART_BYTES, bytes.length - done));
			(void) madvise(file->mapping, file->mapping_bytes, MADV_DONTNEED);
			progress_show(&progress, done);
		}
		digest_end(digest, found);
		progress_end(&progress);
		/* Say it as etcdutl does, because scripts look for it. */
		if (memcmp(found, file->digest, sizeof(found)) != 0)
			ctl_fail(EXIT_ERROR, "expected sha256 [%s], got [%s]: %s is corrupt or was modified",
					 snapshot_text_of(file->digest), snapshot_text_of(found), snapshot_name(path));
	}
	if (status != RUSD_OK || bolt_examine(file) != RUSD_OK)
		ctl_fail(EXIT_ERROR, "%s: %s", snapshot_name(path), file->message);
}

/* ==== undo-takeover ==== */

static bool discards_writes;

Flag undo_takeover_flags[] = {
	{"data-dir", FLAG_TEXT, &data_dir, "data directory of the stopped member"},
	{"wal-dir", FLAG_TEXT, &wal_dir,
	 "etcd's dedicated WAL directory, if the takeover did not finish"},
	{"discard-writes", FLAG_BOOL, &discards_writes,
	 "accept the loss of all writes since the takeover"},
	{0}};

static bool
member_has(const char *name)
{
	const char *path = ctl_printf("%s/" MEMBER_FOLDER "/%s", data_dir, name);

	if (access(path, F_OK) == 0)
		return true;
	if (errno != ENOENT && errno != ENOTDIR)
		ctl_fail(EXIT_ERROR, "%s: %s", path, strerror(errno));
	return false;
}

static bool
may_have_writes(void)
{
	Held held;

	/* What a removed or corrupt member has left cannot show that it has no writes. */
	if (!member_has(VERSION_FILE_NAME) || !member_has(CONTROL_FILE))
		return true;
	data_check_stopped(data_dir);
	held = read_held(false);
	/* The conversion leaves no entry in the WAL, and none of a later term. */
	return held.last > held.applied || held.applied_term > BOOTSTRAP_TERM ||
		   member_has(OLDDATA_PREFIX "member");
}

int
run_undo_takeover(int argc, char **argv)
{
	(void) argv;
	if (argc != 0 || data_dir == NULL)
		ctl_fail(EXIT_BAD_ARGS, "undo-takeover needs --data-dir, and no arguments");
	/* A member that is still staged has never run. */
	if (!discards_writes && member_has(SNAP_FOLDER "/" DATADIR_ETCD_OLD) &&
		!member_has(DATADIR_TAKEOVER "/" VERSION_FILE_NAME) && !member_has(DATADIR_UNDOING) &&
		may_have_writes())
		ctl_fail(EXIT_ERROR,
				 "%s: rusd may have acknowledged writes since the takeover: to keep them, use "
				 "`%s` and `etcdutl snapshot restore NEW_FILE --data-dir=NEW_DIR`; to lose them, "
				 "add --discard-writes",
				 data_dir,
				 advised_text((Advised){"snapshot save NEW_FILE", .is_offline = true,
										.added = advised_word("--data-dir=", data_dir)}));
	offline_begin_member("undo-takeover", "info", data_dir, wal_dir);
	return takeover_undo() ? 0 : EXIT_ERROR;
}
