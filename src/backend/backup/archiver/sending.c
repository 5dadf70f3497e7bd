/*
 * sending.c
 *	  Runs a copy, a check or a heartbeat in a child process.
 *
 * src/backend/backup/archiver/sending.c
 */
#include "rusd.h"

#include <fcntl.h>
#include <signal.h>
#include <sys/sendfile.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <sys/wait.h>
#include <unistd.h>

#include "archiver_int.h"
#include "base/ipc/process.h"
#include "base/port/crc32c.h"
#include "base/port/fork.h"
#include "base/port/largestatic.h"
#include "base/utils/config.h"
#include "base/utils/log.h"
#include "bootstrap/datadir/datadir.h"

/* ==== --archive-command ==== */

/*
 * The command runs in the directory with the data, like PostgreSQL's archive_command, so %p is a
 * short path that needs no quoting.
 */

/* Shells exit with this status if they cannot run a command. */
#define EXIT_CANNOT_RUN 126
/* The kernel's limit for one argument. */
#define COMMAND_BYTES (128 * 1024)
#define COPY_STEP_BYTES (4 * 1024 * 1024)
/* It has a copy of the file under its full name, for commands that keep the name in %p. */
#define OUTGOING ARCHIVE_FOLDER "/outgoing"

/* Replaces %p by the path of the file, %f by its name, and %% by %.  Any other % stays as it is. */
static char *
expand_command(const char *command, const char *path, const char *name)
{
	char *line = *LARGE_STATIC(char[COMMAND_BYTES]), *end = line;

	for (const char *at = command; *at != '\0'; at++)
	{
		if (end + PATH_MAX >= line + COMMAND_BYTES)
			_exit(EXIT_CANNOT_RUN);
		if (at[0] == '%' && (at[1] == 'p' || at[1] == 'f'))
			end = stpcpy(end, *++at == 'p' ? path : name);
		else
		{
			at += at[0] == '%' && at[1] == '%';
			*end++ = *at;
		}
	}
	return line;
}

/*
 * gzip and its like refuse a file that has a second link, and remove their input even if the rest of the
 * command fails.  The copy is synced, because the command may move it to the archive.
 */
static bool
command_copy(const char *staged, const char *outgoing, uint64_t reserve_bytes)
{
	int from = open(staged, O_RDONLY | O_CLOEXEC);
	off_t bytes = lseek(from, 0, SEEK_END), done = 0;
	int to = open(outgoing, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, S_IRUSR | S_IWUSR);
	bool good = bytes > 0 && (uint64_t) fs_free_bytes(from) >= 2 * (uint64_t) bytes + reserve_bytes;

	/* One large sync at the end would delay WAL syncs. */
	while (good && done < bytes)
		good = sendfile(to, from, &done, COPY_STEP_BYTES) > 0 && my_fs->sync(my_fs, to) == 0;
	if (!good)
		(void) unlink(outgoing);
	return good;
}

/* The child exits with the status of the command. */
does_not_return static void
command_run(const Job *job, uint64_t reserve_bytes)
{
	char staged[PATH_MAX], named[PATH_MAX], *line;
	bool is_named;
	int dev_null = open("/dev/null", O_RDONLY);

	(void) snprintf(staged, sizeof(staged), ARCHIVE_FOLDER "/%s", job->name);
	(void) snprintf(named, sizeof(named), OUTGOING "/%s%s", job->prefix, job->name);
	if (chdir(my_folder) != 0)
		_exit(EXIT_CANNOT_RUN);
	(void) mkdir(OUTGOING, S_IRWXU);
	/* A file system may be nearly full, and have no links either. */
	is_named = command_copy(staged, named, reserve_bytes) || link(staged, named) == 0;
	line =
		expand_command(config.archive_command, is_named ? named : staged, named + sizeof(OUTGOING));
	/* Set all signals to their defaults, as a shell does for a program that it starts. */
	signals_reset((const int[]){0});
	if (dev_null >= 0)
		(void) dup2(dev_null, STDIN_FILENO);
	/* The command must not inherit the node's locks and shared memory [archive-5]. */
	closefrom(STDERR_FILENO + 1);
	(void) execl("/bin/sh", "sh", "-c", line, (char *) NULL);
	_exit(EXIT_CANNOT_RUN);
}

/* ==== the child ==== */

/* A command or a network file system may hang, so only the child blocks on them. */

/* Returns a number that differs for a copy of the directory, and for its mount point; or 0. */
static uint64_t
sending_directory_id(const char *path)
{
	int directory = open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
	char text[FS_IDENTITY_BYTES];
	struct statvfs volume;
	bool is_known =
		directory >= 0 && fs_identity(directory, text) && fstatvfs(directory, &volume) == 0;

	if (directory >= 0)
		close(directory);
	return is_known ? volume.f_fsid ^ crc32c(0, text, strlen(text)) : 0;
}

static SendResult
sending_run(const Job *job, Destination *place)
{
	uint64_t directory_id;

	place->was_claimed = archive_claim_load(my_fs, place->history_id, &directory_id);
	/*
	 * This process is unkillable while a file server is down, so it must not hold the locks of a
	 * node that has exited.
	 */
	log_close_others();
	place->view->directory_id = sending_directory_id(config.archive_dir);
	place->is_same_directory =
		place->was_claimed && directory_id != 0 && directory_id == place->view->directory_id;
	return destination_run(place, job);
}

pid_t
sending_begin(const Job *job, Destination place)
{
	pid_t pid = fork_process(DIES_WITH_PARENT);

	if (pid < 0)
	{
		log_warn("could not fork", LOG_TEXT("kind", "archiver"), LOG_ERRNO(errno));
		return 0;
	}
	/* The group lets sending_stop() kill a pipeline.  It exists whichever process runs first. */
	(void) setpgid(pid, pid);
	if (pid > 0)
		return pid;
	if (*config.archive_command != '\0')
		command_run(job, place.settings->reserve_bytes);
	_exit((int) sending_run(job, &place));
}

/* Does not log the command, which may contain a password or a key. */
SendResult
sending_poll(pid_t pid, const Job *job, bool *has_view)
{
	int wait_status = 0;
	pid_t ended = waitpid(pid, &wait_status, WNOHANG);
	int status = WEXITSTATUS(wait_status);

	Assert(pid > 0);
	*has_view = ended > 0 && WIFEXITED(wait_status);
	if (ended == 0 || (ended < 0 && errno == EINTR))
		return SEND_RUNNING;
	(void) staging_remove(my_folder, OUTGOING);
	if (WIFSIGNALED(wait_status))
		log_warn("archive copy was terminated by a signal: retrying later",
				 LOG_TEXT("file", job->name), LOG_TEXT("signal", strsignal(WTERMSIG(wait_status))));
	else if (ended > 0 && (status == 0 || (*config.archive_command == '\0' &&
										   status != SEND_FAILED && status < SEND_RUNNING)))
		return (SendResult) status;
	else if (*job->name != '\0')
		log_warn("archive copy failed: retrying later", LOG_TEXT("file", job->name),
				 LOG_INTEGER("exit-status", status));
	return SEND_FAILED;
}

void
sending_stop(pid_t pid)
{
	/* Do not wait for the exit, which may take long on a network file system. */
	if (pid != 0)
		(void) kill(-pid, SIGKILL);
	(void) staging_remove(my_folder, OUTGOING);
}
