/*
 * sending.c
 *	  A child process copies one file at a time: by a command, into a directory, or through rclone.
 *
 * src/backend/backup/archiver/sending.c
 */
#include "rusd.h"

#include <fcntl.h>
#include <signal.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

#include "archiver_int.h"
#include "base/ipc/process.h"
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

#define NS_PER_S UINT64_C(1000000000)
#define RETRY_DELAY_MAX_S 60
/* The timeout of a copy: 10 minutes, plus 10 µs for each queued byte. */
#define COPY_LIMIT_NS (600 * NS_PER_S)
#define BYTE_LIMIT_NS UINT64_C(10000)

/* Shared with the child, and valid only if that has succeeded. */
static RemoteState *child_state;

does_not_return static void
copy_child_main(const Sending *sending, pid_t parent)
{
	const char *name = sending->name;
	Destination place = {.directory = config.archive_dir,
						 .cluster_id = my_shm->recovered->cluster_id,
						 .member_id = my_shm->recovered->member_id,
						 .read_identity = owner_read_identity,
						 .index = sending->index,
						 .term = sending->term,
						 .interval_ns = (uint64_t) config.backup_interval,
						 .is_wanted = sending->is_wanted,
						 .keep = (uint32_t) config.backup_keep,
						 .disk_reserve_bytes = backup_reserve_bytes(my_shm)};
	char path[PATH_MAX];

	/* The process group lets sending_stop() kill a whole pipeline. */
	(void) setpgid(0, 0);
	if (prctl(PR_SET_PDEATHSIG, SIGKILL, 0, 0, 0) != 0 || getppid() != parent)
		_exit(SEND_FAILED);
	if (*config.archive_command != '\0')
		command_run(config.archive_command, name);
	place.was_claimed = archive_claim_exists(my_fs, sending->history_id);
	/*
	 * This process is unkillable while a file server is down, so it must not hold the locks of a
	 * node that has exited.
	 */
	log_close_others();
	if (*config.archive_remote != '\0')
		_exit((int) upload_send(&place, sending->history_id, name, child_state));
	(void) snprintf(path, sizeof(path), "%s/" ARCHIVE_FOLDER "/%s", my_folder, name);
	_exit((int) (*name == '\0' ? destination_check(&place) : destination_copy(&place, path, name)));
}

/* Returns false if this member is replaying or joining, and so does not know its history yet. */
static bool
read_history(Sending *sending)
{
	HistoryIdentity identity;
	RootState root;

	if (!identity_read(my_shm, &identity) || !identity.is_member)
		return false;
	/* The ID names the directory. */
	if (*config.archive_remote != '\0' && identity.history.id == 0)
		return false;
	sending->history_id = identity.history.id;
	if (!sending->is_foreign)
	{
		shm_root_read(my_shm, &root);
		sending->index = root.applied_index;
		sending->term = root.applied_term;
	}
	return true;
}

bool
sending_begin(Sending *sending, const char *name, uint64_t now_ns, uint64_t bytes)
{
	pid_t parent = getpid();

	Assert(sending->pid == 0 && (*name != '\0' || *config.archive_command == '\0'));
	if (*config.archive_command == '\0' && !read_history(sending))
		return false;
	/* Reaps the children that sending_stop() has killed. */
	while (waitpid(-1, NULL, WNOHANG) > 0)
		continue;
	(void) snprintf(sending->name, sizeof(sending->name), "%s", name);
	sending->began_ns = now_ns;
	sending->slow_ns = now_ns + COPY_LIMIT_NS;
	sending->limit_ns = sending->slow_ns + bytes * BYTE_LIMIT_NS;
	if (child_state == NULL)
		child_state = mmap(NULL, sizeof(*child_state), PROT_READ | PROT_WRITE,
						   MAP_SHARED | MAP_ANONYMOUS, -1, 0);
	Check(child_state != MAP_FAILED);
	*child_state = sending->remote;
	sending->pid = fork();
	if (sending->pid == 0)
		copy_child_main(sending, parent);
	if (sending->pid < 0)
	{
		log_warn("could not fork", LOG_TEXT("kind", "archiver"), LOG_ERRNO(errno));
		sending->pid = 0;
		return true;
	}
	/* Parent and child both make this call, so the group exists whichever of them runs first. */
	(void) setpgid(sending->pid, sending->pid);
	return true;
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

	if (result == SEND_DONE || result == SEND_GAP)
	{
		sending->failures = 0;
		sending->is_foreign = false;
		sending->remote = *child_state;
	}
	else if (result == SEND_UNDECIDED)
		sending->retry_ns = now_ns + NS_PER_S / 10;
	else if (result != SEND_RUNNING)
	{
		sending->retry_ns =
			now_ns + Min(UINT64_C(1) << Min(sending->failures, 16), RETRY_DELAY_MAX_S) * NS_PER_S;
		sending->failures++;
		sending->is_foreign |= result == SEND_FOREIGN;
		if (sending->is_foreign)
			sending->remote.history_id = 0;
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
