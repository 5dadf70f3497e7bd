/*
 * sending.c
 *	  A child process copies one file at a time: by a command, or into a directory.
 *
 * src/backend/backup/archiver/sending.c
 */
#include "rusd.h"

#include <dirent.h>
#include <fcntl.h>
#include <sched.h>
#include <signal.h>
#include <sys/prctl.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <sys/wait.h>
#include <unistd.h>

#include "archiver_int.h"
#include "base/format/part.h"
#include "base/ipc/process.h"
#include "base/port/clock.h"
#include "base/port/fs.h"
#include "base/port/largestatic.h"
#include "base/utils/config.h"
#include "base/utils/log.h"
#include "bootstrap/datadir/datadir.h"
#include "storage/wal/recovery.h"

/* ==== --archive-command ==== */

/*
 * The command runs in the folder with the data, as archive_command does in PostgreSQL.  So %p is a
 * short path that needs no quotes.
 */

/* Shells exit with this status if they cannot run a command. */
#define EXIT_CANNOT_RUN 126
#define COMMAND_BYTES (64 * 1024)

typedef struct Text
{
	char bytes[COMMAND_BYTES];
	size_t length;
} Text;

static void
archive_command_add(Text *text, const char *piece, size_t length)
{
	length = Min(length, sizeof(text->bytes) - 1 - text->length);
	memcpy(text->bytes + text->length, piece, length);
	text->length += length;
	text->bytes[text->length] = '\0';
}

/* Replaces %p by the path of the file, %f by its name, and %% by %.  Any other % stays as it is. */
static void
fill_in(Text *text, const char *command, const char *name)
{
	text->length = 0;
	for (const char *at = command; *at != '\0'; at++)
	{
		if (at[0] == '%' && at[1] == 'p')
			archive_command_add(text, ARCHIVE_FOLDER "/", strlen(ARCHIVE_FOLDER "/"));
		if (at[0] == '%' && (at[1] == 'p' || at[1] == 'f'))
			archive_command_add(text, name, strlen(name));
		else
			archive_command_add(text, at, 1);
		if (at[0] == '%' && (at[1] == 'p' || at[1] == 'f' || at[1] == '%'))
			at++;
	}
}

/* Runs --archive-command in the child.  The child then ends with the exit status of the command. */
does_not_return static void
command_run(const char *command, const char *name)
{
	Text *text = LARGE_STATIC(Text);
	int nothing = open("/dev/null", O_RDONLY);
	sigset_t none;

	fill_in(text, command, name);
	/* Set all signals to their defaults, as a shell does for a program that it starts. */
	for (int number = 1; number < NSIG; number++)
		(void) signal(number, SIG_DFL);
	sigemptyset(&none);
	(void) sigprocmask(SIG_SETMASK, &none, NULL);
	if (nothing >= 0)
		(void) dup2(nothing, STDIN_FILENO);
	/* The command must not inherit the node's locks and shared memory [archive-5]. */
	closefrom(STDERR_FILENO + 1);
	if (chdir(my_folder) == 0)
		(void) execl("/bin/sh", "sh", "-c", text->bytes, (char *) NULL);
	_exit(EXIT_CANNOT_RUN);
}

/* ==== --archive-dir ==== */

/*
 * Several members may copy into one directory at the same time.  Each writes under a name of its
 * own, and gives the file its real name when it is whole and synced.
 *
 * Runs in the child that copies a file.  It logs why it fails.
 */

#define PIECE_BYTES (256 * 1024)
#define NS_PER_S UINT64_C(1000000000)

typedef struct Copying
{
	const Place *place;
	const char *name;
	int directory;
	uint8_t piece[PIECE_BYTES];
	uint8_t other[PIECE_BYTES];
} Copying;

static bool
archive_place_fail(const Copying *copying, const char *why)
{
	log_warn("could not copy a file to the archive",
			 LOG_TEXT("directory", copying->place->directory), LOG_TEXT("file", copying->name),
			 LOG_TEXT("error", why));
	return false;
}

static ssize_t
read_piece(int file, uint8_t *piece)
{
	size_t length = 0;

	while (length < PIECE_BYTES)
	{
		ssize_t now = read(file, piece + length, PIECE_BYTES - length);

		if (now < 0 && errno != EINTR)
			return -1;
		if (now == 0)
			break;
		length += (size_t) Max(now, 0);
	}
	return (ssize_t) length;
}

static bool
archive_place_write_piece(int file, const uint8_t *piece, size_t length)
{
	while (length > 0)
	{
		ssize_t now = write(file, piece, length);

		if (now < 0 && errno != EINTR)
			return false;
		piece += Max(now, 0);
		length -= (size_t) Max(now, 0);
	}
	return true;
}

static bool
archive_place_are_equal(Copying *copying, int file, int other)
{
	ssize_t length;

	do
	{
		length = read_piece(file, copying->piece);
		if (length < 0 || read_piece(other, copying->other) != length ||
			memcmp(copying->piece, copying->other, (size_t) length) != 0)
			return false;
	} while (length > 0);
	return true;
}

static bool
copy_bytes(Copying *copying, int from, int to)
{
	ssize_t length;

	while ((length = read_piece(from, copying->piece)) > 0)
	{
		if (!archive_place_write_piece(to, copying->piece, (size_t) length))
			return false;
	}
	return length == 0 && fsync(to) == 0;
}

/* The end of the temporary names that this member uses, and no other one. */
#define OWN_END_BYTES (1 + 16 + 1)

static char *
own_end_of(const Copying *copying, char end[OWN_END_BYTES])
{
	(void) snprintf(end, OWN_END_BYTES, ".%016" PRIx64, copying->place->member_id);
	return end;
}

/* Copies under a temporary name. */
static bool
archive_place_store(Copying *copying, int from)
{
	int directory = copying->directory;
	char mine[NAME_MAX + 1], end[OWN_END_BYTES];
	int to;
	bool good;

	(void) snprintf(mine, sizeof(mine), ".%s%s", copying->name, own_end_of(copying, end));
	to = openat(directory, mine, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0600);
	if (to < 0)
		return archive_place_fail(copying, strerror(errno));
	good = copy_bytes(copying, from, to) &&
		   renameat(directory, mine, directory, copying->name) == 0 &&
		   fs_sync_directory(directory) == 0;
	if (!good)
	{
		(void) archive_place_fail(copying, strerror(errno));
		(void) unlinkat(directory, mine, 0);
	}
	close(to);
	return good;
}

static bool
store_part(Copying *copying, int from)
{
	int there = openat(copying->directory, copying->name, O_RDONLY | O_CLOEXEC);
	bool equal;

	if (there < 0)
		return errno == ENOENT ? archive_place_store(copying, from)
							   : archive_place_fail(copying, strerror(errno));
	equal = archive_place_are_equal(copying, from, there);
	close(there);
	/* An earlier attempt may have failed between the rename and the sync. */
	if (equal && fs_sync_directory(copying->directory) != 0)
		return archive_place_fail(copying, strerror(errno));
	return equal || archive_place_fail(copying, "a different file with this name exists");
}

/* ---- whose directory it is ---- */

/* Prefixes of the empty files that name the owner.  An id of 16 hexadecimal digits follows. */
#define CLUSTER_OWNER "cluster-"
#define HISTORY_OWNER "history-"
#define OTHER_CLUSTER                                                                              \
	"the directory belongs to another cluster (see the files cluster-*): use a new --archive-dir"
#define OTHER_HISTORY                                                                              \
	"the directory belongs to another history of this cluster (see the files history-*): use a "   \
	"new --archive-dir after a restore or --force-new-cluster"

typedef struct Owners
{
	const char *prefix;
	char own[sizeof(CLUSTER_OWNER) + 16];
	bool others;
} Owners;

static bool
note_owner(void *arg, int directory, const char *name)
{
	Owners *owners = arg;

	(void) directory;
	owners->others |= strncmp(name, owners->prefix, strlen(owners->prefix)) == 0 &&
					  strcmp(name, owners->own) != 0;
	return true;
}

static bool
has_no_other_owner(const Copying *copying, Owners *owners, const char *refusal)
{
	if (!fs_each(copying->directory, ".", note_owner, owners))
		return archive_place_fail(copying, "could not read the directory");
	return !owners->others || archive_place_fail(copying, refusal);
}

/*
 * The first check keeps a refused cluster from leaving a file that would lock out the owner.  The second
 * one covers two clusters that start at the same moment: both may be refused then.
 */
static bool
claim_directory(const Copying *copying, const char *prefix, uint64_t id, const char *refusal)
{
	Owners owners = {.prefix = prefix};
	int file;

	(void) snprintf(owners.own, sizeof(owners.own), "%s%016" PRIx64, prefix, id);
	if (!has_no_other_owner(copying, &owners, refusal))
		return false;
	file = openat(copying->directory, owners.own, O_RDONLY | O_CREAT | O_CLOEXEC, 0600);
	if (file < 0)
		return archive_place_fail(copying, strerror(errno));
	close(file);
	return has_no_other_owner(copying, &owners, refusal);
}

/* Two histories must not share a directory, because the same index stands for different entries in each. */
static bool
archive_place_is_ours(const Copying *copying)
{
	const Place *place = copying->place;
	Owners histories = {.prefix = HISTORY_OWNER};
	HistoryIdentity own;

	if (!claim_directory(copying, CLUSTER_OWNER, place->cluster_id, OTHER_CLUSTER))
		return false;
	if (!fs_each(copying->directory, ".", note_owner, &histories))
		return archive_place_fail(copying, "could not read the directory");
	/* Read after the directory: if this cluster had an id by then, this member has tags [consensus-20]. */
	place->read_identity(&own);
	if (own.history.id != 0)
		return claim_directory(copying, HISTORY_OWNER, own.history.id, OTHER_HISTORY);
	return !histories.others || term_is_tagged(own.log_term) ||
		   archive_place_fail(copying, OTHER_HISTORY);
}

/* ---- what interrupted copies have left ---- */

static bool
archive_place_remove_unfinished(void *own_end, int directory, const char *name)
{
	const char *end = strrchr(name, '.');

	if (name[0] == '.' && end != NULL && strcmp(end, own_end) == 0)
		(void) unlinkat(directory, name, 0);
	return true;
}

/* ---- backups ---- */

/* Which backups can take the place of a new one: those from this index on, stored in this time. */
typedef struct Covering
{
	uint64_t least_index;
	uint64_t after_ns;
	uint64_t until_ns;
	bool found;
} Covering;

static uint64_t
written_ns(const struct stat *about)
{
	return (uint64_t) about->st_mtim.tv_sec * NS_PER_S + (uint64_t) about->st_mtim.tv_nsec;
}

static bool
note_covering(void *arg, int directory, const char *name)
{
	Covering *covering = arg;
	uint64_t index;
	struct stat about;

	if (backup_parse(name, &index) && index >= covering->least_index &&
		fstatat(directory, name, &about, 0) == 0)
		covering->found |=
			written_ns(&about) > covering->after_ns && written_ns(&about) <= covering->until_ns;
	return true;
}

/*
 * Was a backup stored less than half a backup interval before this one was taken, or since then?  The
 * present time does not matter, because copies of this one may have failed for days.  A file from
 * the future does not count, because a clock was wrong.
 */
static bool
is_covered(const Copying *copying, int from, uint64_t index)
{
	const Place *place = copying->place;
	Covering covering = {.least_index = place->is_wanted ? index : 0,
						 .until_ns = clock_os.wall_ns(&clock_os)};
	struct stat own;

	if (fstat(from, &own) != 0)
		return false;
	covering.after_ns = written_ns(&own) - Min(place->interval_ns / 2, written_ns(&own));
	return fs_each(copying->directory, ".", note_covering, &covering) && covering.found;
}

typedef struct Newer
{
	uint64_t index;
	bool found;
} Newer;

static bool
note_newer(void *arg, int directory, const char *name)
{
	Newer *newer = arg;
	uint64_t index;

	(void) directory;
	newer->found |= backup_parse(name, &index) && index > newer->index;
	return true;
}

typedef struct Backups
{
	uint64_t *indexes;
	uint32_t count;
	uint64_t oldest_kept;
} Backups;

static bool
note_backup(void *arg, int directory, const char *name)
{
	Backups *backups = arg;
	uint64_t index;
	uint64_t *more;

	(void) directory;
	if (!backup_parse(name, &index))
		return true;
	more = realloc(backups->indexes, (backups->count + 1) * sizeof(index));
	if (more == NULL)
		return true;
	backups->indexes = more;
	backups->indexes[backups->count++] = index;
	return true;
}

/* Compares two backups for qsort(): the newest one comes first. */
static int
archive_place_compare_indexes(const void *a, const void *b)
{
	uint64_t left = *(const uint64_t *) a;
	uint64_t right = *(const uint64_t *) b;

	return (left < right) - (left > right);
}

/* A part is needed if it has entries that came after the oldest backup that is kept. */
static bool
archive_place_remove_older(void *arg, int directory, const char *name)
{
	const Backups *backups = arg;
	uint64_t first, last;

	if (((backup_parse(name, &last) && last < backups->oldest_kept) ||
		 (part_parse(name, &first, &last) && last <= backups->oldest_kept)) &&
		unlinkat(directory, name, 0) != 0 && errno != ENOENT)
		log_warn("could not remove an expired archive file", LOG_TEXT("file", name),
				 LOG_ERRNO(errno));
	return true;
}

/*
 * Returns false if the backup does not fit on the disk.  If the directory is on the disk of the
 * data, the backup must also leave some room free.
 */
static bool
archive_place_has_room(const Copying *copying, int from)
{
	struct stat source, there;
	struct statvfs disk;
	uint64_t needed;

	if (fstat(from, &source) != 0 || fstat(copying->directory, &there) != 0 ||
		fstatvfs(copying->directory, &disk) != 0)
		return true;
	needed = (uint64_t) source.st_size +
			 (source.st_dev == there.st_dev ? copying->place->leaves_free : 0);
	return disk.f_bavail * disk.f_frsize >= needed ||
		   archive_place_fail(copying, "not enough disk space for the backup");
}

/*
 * Refuses a backup if the directory has one with a higher index.  This can happen after a restore,
 * because the cluster then continues from a lower index.  If the new backup were stored, it would
 * count as the oldest one, and would be removed first.
 */
static bool
store_backup(Copying *copying, int from)
{
	Newer newer = {.found = false};
	uint32_t keep;
	Backups backups = {.count = 0};

	(void) backup_parse(copying->name, &newer.index);
	/* In this order, a later backup that another member stores meanwhile counts as covering. */
	if (!fs_each(copying->directory, ".", note_newer, &newer))
		return archive_place_fail(copying, strerror(errno));
	if (is_covered(copying, from, newer.index))
		return fs_sync_directory(copying->directory) == 0 ||
			   archive_place_fail(copying, strerror(errno));
	if (newer.found)
		return archive_place_fail(copying,
								  "the directory has a later backup of this cluster: if the "
								  "cluster was restored since then, use a new --archive-dir");
	if (!archive_place_has_room(copying, from) || !archive_place_store(copying, from))
		return false;
	keep = copying->place->keep;
	(void) fs_each(copying->directory, ".", note_backup, &backups);
	if (keep > 0 && backups.count > keep)
	{
		qsort(backups.indexes, backups.count, sizeof(uint64_t), archive_place_compare_indexes);
		backups.oldest_kept = backups.indexes[keep - 1];
		(void) fs_each(copying->directory, ".", archive_place_remove_older, &backups);
	}
	free(backups.indexes);
	return true;
}

/* ---- one file ---- */

/*
 * Refuses the folder archive/ itself as --archive-dir.  Otherwise a file would be its own copy, and
 * would be removed as soon as it counts as copied.
 */
static bool
is_elsewhere(const Copying *copying, int from)
{
	struct stat source, there;

	if (fstat(from, &source) != 0 || fstatat(copying->directory, copying->name, &there, 0) != 0 ||
		source.st_dev != there.st_dev || source.st_ino != there.st_ino)
		return true;
	return archive_place_fail(
		copying, "this is the archive staging directory: choose another --archive-dir");
}

static bool
archive_place_copy_file(Copying *copying, int from)
{
	uint64_t index;
	char own_end[OWN_END_BYTES];

	if (!is_elsewhere(copying, from) || !archive_place_is_ours(copying))
		return false;
	/*
	 * A copy may have been killed, and its file may never be copied again.  This member copies one
	 * file at a time, so all temporary files with its ID are left over.
	 */
	(void) fs_each(copying->directory, ".", archive_place_remove_unfinished,
				   own_end_of(copying, own_end));
	return backup_parse(copying->name, &index) ? store_backup(copying, from)
											   : store_part(copying, from);
}

bool
place_copy(const Place *place, const char *path, const char *name)
{
	Copying *copying = LARGE_STATIC(Copying);
	int from;
	bool good;

	copying->place = place;
	copying->name = name;
	copying->directory = open(place->directory, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
	if (copying->directory < 0)
		return archive_place_fail(copying, strerror(errno));
	from = open(path, O_RDONLY | O_CLOEXEC);
	if (from < 0)
		good = archive_place_fail(copying, strerror(errno));
	else
		good = archive_place_copy_file(copying, from);
	if (from >= 0)
		close(from);
	close(copying->directory);
	return good;
}

/* ==== the child ==== */

/*
 * A command may hang, and so may a directory on another machine.  Only the child waits for them.
 *
 * Runs in process archiver.
 */

#define PAUSE_MOST_S 60
/* A copy hangs if it takes longer than ten minutes, and 10 µs for each byte that waits. */
#define COPY_LIMIT_NS (600 * NS_PER_S)
#define BYTE_LIMIT_NS UINT64_C(10000)

/* A member that is replaying or joining does not know yet which history it archives. */
static bool
history_is_known(void)
{
	HistoryIdentity identity;

	return identity_read(my_shm, &identity) && identity.is_member;
}

/* Once the history is known, a read fails only while the applier is changing it. */
static void
read_own_identity(HistoryIdentity *identity)
{
	while (!identity_read(my_shm, identity))
		(void) sched_yield();
}

does_not_return static void
copy(const Sending *sending, const char *name, pid_t parent)
{
	Place place = {.directory = config.archive_dir,
				   .cluster_id = my_shm->recovered->cluster_id,
				   .member_id = my_shm->recovered->member_id,
				   .read_identity = read_own_identity,
				   .interval_ns = (uint64_t) config.backup_interval,
				   .is_wanted = sending->is_wanted,
				   .keep = (uint32_t) config.backup_keep,
				   .leaves_free = backup_leaves_free(my_shm)};
	char path[PATH_MAX];

	/* The process group lets sending_stop() end all programs of a pipeline. */
	(void) setpgid(0, 0);
	if (prctl(PR_SET_PDEATHSIG, SIGKILL, 0, 0, 0) != 0 || getppid() != parent)
		_exit(1);
	if (*config.archive_command != '\0')
		command_run(config.archive_command, name);
	/*
	 * On a file system whose server is gone, nothing can end this process.  It must not keep the
	 * locks of a node that has ended.
	 */
	log_close_others();
	(void) snprintf(path, sizeof(path), "%s/" ARCHIVE_FOLDER "/%s", my_folder, name);
	_exit(place_copy(&place, path, name) ? 0 : 1);
}

bool
sending_begin(Sending *sending, const char *name, uint64_t now_ns, uint64_t bytes)
{
	pid_t parent = getpid();
	pid_t pid;

	if (*config.archive_command == '\0' && !history_is_known())
		return false;
	/* Reaps the children that sending_stop() has killed. */
	while (waitpid(-1, NULL, WNOHANG) > 0)
		continue;
	pid = fork();
	if (pid == 0)
		copy(sending, name, parent);
	if (pid < 0)
	{
		log_warn("could not fork", LOG_TEXT("kind", "archiver"), LOG_ERRNO(errno));
		return false;
	}
	/* Parent and child both make this call, so the group exists whichever of them runs first. */
	(void) setpgid(pid, pid);
	sending->pid = pid;
	sending->slow_ns = now_ns + COPY_LIMIT_NS;
	sending->limit_ns = sending->slow_ns + bytes * BYTE_LIMIT_NS;
	(void) snprintf(sending->name, sizeof(sending->name), "%s", name);
	return true;
}

Status
sending_look(Sending *sending, uint64_t now_ns)
{
	int wait_status = 0;
	pid_t ended = waitpid(sending->pid, &wait_status, WNOHANG);
	bool runs = ended == 0 || (ended < 0 && errno == EINTR);

	if (runs && now_ns < sending->limit_ns)
		return RUSD_AGAIN;
	if (runs)
		sending_stop(sending);
	sending->pid = 0;
	if (ended > 0 && WIFEXITED(wait_status) && WEXITSTATUS(wait_status) == 0)
	{
		sending->failures = 0;
		return RUSD_OK;
	}
	/* Does not log the command, which may contain a password or a key. */
	if (runs)
		log_warn("archive copy timed out: retrying later", LOG_TEXT("file", sending->name));
	else if (WIFSIGNALED(wait_status))
		log_warn("archive copy was terminated by a signal: retrying later",
				 LOG_TEXT("file", sending->name),
				 LOG_TEXT("signal", strsignal(WTERMSIG(wait_status))));
	else
		log_warn("archive copy failed: retrying later", LOG_TEXT("file", sending->name),
				 LOG_INTEGER("exit-status", WEXITSTATUS(wait_status)));
	sending->retry_ns =
		now_ns + Min(UINT64_C(1) << Min(sending->failures, 16), PAUSE_MOST_S) * NS_PER_S;
	sending->failures++;
	return RUSD_IO;
}

void
sending_stop(Sending *sending)
{
	/*
	 * Does not wait until the child has ended, because that may take long if the directory is on
	 * another machine.
	 */
	if (sending->pid != 0)
		(void) kill(-sending->pid, SIGKILL);
	sending->pid = 0;
}
