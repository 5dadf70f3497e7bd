/*
 * sending.c
 *	  Runs a copy, a check or a heartbeat in a child process, and delays retries.
 *
 * src/backend/backup/archiver/sending.c
 */
#include "rusd.h"

#include <fcntl.h>
#include <signal.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/statvfs.h>
#include <sys/wait.h>
#include <unistd.h>

#include "archiver_int.h"
#include "base/ipc/process.h"
#include "base/port/crc32c.h"
#include "base/port/largestatic.h"
#include "base/utils/config.h"
#include "base/utils/log.h"
#include "bootstrap/datadir/datadir.h"
#include "storage/wal/recovery.h"

/* ==== --archive-command ==== */

/*
 * The command runs in the directory with the data, like PostgreSQL's archive_command, so %p is a
 * short path that needs no quoting.
 */

/* Shells exit with this status if they cannot run a command. */
#define EXIT_CANNOT_RUN 126
#define COMMAND_BYTES (64 * 1024)

typedef struct CommandLine
{
	char bytes[COMMAND_BYTES];
	size_t length;
} CommandLine;

static void
command_append(CommandLine *line, const char *piece, size_t length)
{
	length = Min(length, sizeof(line->bytes) - 1 - line->length);
	memcpy(line->bytes + line->length, piece, length);
	line->length += length;
	line->bytes[line->length] = '\0';
}

/* Replaces %p by the path of the file, %f by its name, and %% by %.  Any other % stays as it is. */
static void
expand_command(CommandLine *line, const char *command, const char *name)
{
	line->length = 0;
	for (const char *at = command; *at != '\0'; at++)
	{
		if (at[0] == '%' && at[1] == 'p')
			command_append(line, ARCHIVE_FOLDER "/", strlen(ARCHIVE_FOLDER "/"));
		if (at[0] == '%' && (at[1] == 'p' || at[1] == 'f'))
			command_append(line, name, strlen(name));
		else
			command_append(line, at, 1);
		if (at[0] == '%' && (at[1] == 'p' || at[1] == 'f' || at[1] == '%'))
			at++;
	}
}

/* The child exits with the status of the command. */
does_not_return static void
command_run(const char *command, const char *name)
{
	CommandLine *line = LARGE_STATIC(CommandLine);
	int dev_null = open("/dev/null", O_RDONLY);
	sigset_t none;

	expand_command(line, command, name);
	/* Set all signals to their defaults, as a shell does for a program that it starts. */
	for (int number = 1; number < NSIG; number++)
		(void) signal(number, SIG_DFL);
	sigemptyset(&none);
	(void) sigprocmask(SIG_SETMASK, &none, NULL);
	if (dev_null >= 0)
		(void) dup2(dev_null, STDIN_FILENO);
	/* The command must not inherit the node's locks and shared memory [archive-5]. */
	closefrom(STDERR_FILENO + 1);
	if (chdir(my_folder) == 0)
		(void) execl("/bin/sh", "sh", "-c", line->bytes, (char *) NULL);
	_exit(EXIT_CANNOT_RUN);
}

/* ==== the child ==== */

/* A command or a network file system may hang, so only the child blocks on them. */

#define RETRY_DELAY_MAX_S 60
/* The timeout of a copy: 10 minutes, plus 10 µs for each queued byte. */
#define COPY_LIMIT_NS (600 * NS_PER_S)
#define BYTE_LIMIT_NS UINT64_C(10000)

/* A leader that has lost its quorum steps down after two election timeouts.  This adds a margin. */
#define DEPOSED_MARGIN_NS (8 * NS_PER_S)
/* A packed backup can be this much larger on its way. */
#define PACKED_RATIO_MAX 16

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

static void
sending_describe(const Sending *sending, const ArchiveQueue *queue, Destination *place)
{
	uint64_t unsent = queue->part_count > 0 ? queue->parts[0].first_index : queue->next_index;

	place->storage = *config.archive_remote != '\0'
						 ? storage_remote(config.rclone_program, config.archive_remote)
						 : storage_directory(config.archive_dir);
	place->storage.writer_id = my_shm->recovered->member_id;
	place->storage.skips_details = true;
	place->view = sending->view;
	place->file = *sending->name != '\0' ? sending->name : NULL;
	place->cluster_id = my_shm->recovered->cluster_id;
	place->read_identity = archiver_read_identity;
	place->read_position = archiver_read_position;
	place->sent_index = unsent - Min(unsent, 1);
	place->interval_ns = (uint64_t) config.backup_interval;
	place->keep = (uint32_t) config.backup_keep;
	place->replay_bytes_max = config_quota();
	place->deposed_ns = 2 * (uint64_t) config.election_timeout * 1000000 + DEPOSED_MARGIN_NS;
	place->disk_reserve_bytes = backup_reserve_bytes(my_shm);
}

static SendResult
sending_run(const Sending *sending, Destination place, const ArchiveQueue *queue)
{
	char staging[PATH_MAX];
	HistoryIdentity own;
	uint64_t directory_id;
	bool parent_claimed;

	sending_describe(sending, queue, &place);
	(void) snprintf(staging, sizeof(staging), "%s/" ARCHIVE_FOLDER, my_folder);
	place.staging = staging;
	archiver_read_identity(&own);
	parent_claimed = archive_claim_load(my_fs, own.history.parent, &directory_id);
	place.was_claimed = archive_claim_load(my_fs, place.history_id, &directory_id);
	/*
	 * This process is unkillable while a file server is down, so it must not hold the locks of a
	 * node that has exited.
	 */
	log_close_others();
	place.view->directory_id =
		sending_directory_id(storage_is_remote(&place.storage) ? staging : config.archive_dir);
	if (directory_id != 0 && directory_id == place.view->directory_id)
	{
		place.is_same_directory = place.was_claimed;
		place.forced_from = parent_claimed ? own.history.parent : 0;
	}
	if (sending->job == SEND_CHECK)
		return destination_check(&place);
	if (sending->job == SEND_PARTS)
		return destination_copy_parts(&place, queue->parts, sending->part_count);
	if (sending->job == SEND_BACKUP)
		return destination_copy_backup(&place, queue->backup_index);
	if (catalog_put_heartbeat(&place.storage, config.initial_cluster_token,
							  place.view->history.sequence,
							  catalog_heartbeat_s((uint64_t) config.archive_timeout)))
		return SEND_DONE;
	log_warn("could not write the heartbeat to the archive",
			 LOG_TEXT("error", place.storage.message));
	return SEND_FAILED;
}

void
sending_begin(Sending *sending, Destination place, const ArchiveQueue *queue, uint64_t now_ns)
{
	uint64_t bytes = sending->job == SEND_PARTS || sending->job == SEND_BACKUP ? queue->bytes : 0;
	pid_t parent = getpid();

	Assert(sending->pid == 0);
	(void) snprintf(sending->name, sizeof(sending->name), "%s",
					sending->job == SEND_BACKUP ? queue->backup : "");
	if (sending->job == SEND_PARTS)
		(void) archived_name(&queue->parts[0], sending->name);
	bytes *= strstr(sending->name, PACKED_SUFFIX) != NULL ? PACKED_RATIO_MAX : 1;
	memcpy(sending->parts, queue->parts, sizeof(sending->parts));
	sending->history_id = place.history_id;
	sending->began_ns = now_ns;
	sending->slow_ns = now_ns + COPY_LIMIT_NS;
	sending->limit_ns = sending->slow_ns + bytes * BYTE_LIMIT_NS;
	sending->has_view = false;
	if (sending->view == NULL)
		sending->view = mmap(NULL, sizeof(ArchiveView), PROT_READ | PROT_WRITE,
							 MAP_SHARED | MAP_ANONYMOUS, -1, 0);
	Check(sending->view != MAP_FAILED);
	*sending->view = *place.view;
	sending->view->pause_ns = NS_PER_S / 10;
	sending->pid = fork();
	if (sending->pid < 0)
	{
		log_warn("could not fork", LOG_TEXT("kind", "archiver"), LOG_ERRNO(errno));
		sending->pid = 0;
		return;
	}
	/* The group lets sending_stop() kill a pipeline.  It exists whichever process runs first. */
	(void) setpgid(sending->pid, sending->pid);
	if (sending->pid > 0)
		return;
	if (prctl(PR_SET_PDEATHSIG, SIGKILL, 0, 0, 0) != 0 || getppid() != parent)
		_exit(SEND_FAILED);
	if (*config.archive_command != '\0')
		command_run(config.archive_command, sending->name);
	_exit((int) sending_run(sending, place, queue));
}

/* Does not log the command, which may contain a password or a key. */
static SendResult
reap_copy(Sending *sending, uint64_t now_ns)
{
	int wait_status = 0;
	pid_t ended = waitpid(sending->pid, &wait_status, WNOHANG);
	int status = WEXITSTATUS(wait_status);

	Assert(sending->pid > 0);
	if (ended == 0 || (ended < 0 && errno == EINTR))
	{
		if (now_ns < sending->limit_ns)
			return SEND_RUNNING;
		sending_stop(sending);
		log_warn("archive copy timed out: retrying later", LOG_TEXT("file", sending->name));
		return SEND_FAILED;
	}
	sending->pid = 0;
	sending->has_view = ended > 0 && WIFEXITED(wait_status);
	if (WIFSIGNALED(wait_status))
		log_warn("archive copy was terminated by a signal: retrying later",
				 LOG_TEXT("file", sending->name),
				 LOG_TEXT("signal", strsignal(WTERMSIG(wait_status))));
	else if (ended > 0 && (status == 0 || (*config.archive_command == '\0' &&
										   status != SEND_FAILED && status < SEND_RUNNING)))
		return (SendResult) status;
	else if (*sending->name != '\0')
		log_warn("archive copy failed: retrying later", LOG_TEXT("file", sending->name),
				 LOG_INTEGER("exit-status", status));
	return SEND_FAILED;
}

SendResult
sending_poll(Sending *sending, uint64_t now_ns)
{
	/* Without a child, the fork has failed. */
	SendResult result = sending->pid == 0 ? SEND_FAILED : reap_copy(sending, now_ns);

	if (result == SEND_DONE)
		sending->failures = 0;
	else if (result == SEND_UNDECIDED)
		sending->retry_ns = now_ns + sending->view->pause_ns;
	else if (result != SEND_RUNNING)
	{
		sending->retry_ns =
			now_ns + Min(UINT64_C(1) << Min(sending->failures, 16), RETRY_DELAY_MAX_S) * NS_PER_S;
		sending->failures++;
	}
	return result;
}

void
sending_stop(Sending *sending)
{
	/* Do not wait for the exit, which may take long on a network file system. */
	if (sending->pid != 0)
		(void) kill(-sending->pid, SIGKILL);
	sending->pid = 0;
}
