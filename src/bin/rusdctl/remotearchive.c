/*
 * remotearchive.c
 *	  Downloads --archive-remote for a command, cleans up after it, and records rehearsals.
 *
 * The command runs in a child, so that even a crash leaves no copy of the data behind, and counts as a
 * failed rehearsal.
 *
 * src/bin/rusdctl/remotearchive.c
 */
#include "rusd_fe.h"

#include <ftw.h>
#include <signal.h>
#include <sys/prctl.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#include "backup/restore/fetch.h"
#include "base/port/scratch.h"
#include "ctl.h"
#include "remotearchive.h"

#define FILES_OPEN 16

const char *remote_archive;
const char *remote_archive_program = "rclone";

static void
remote_archive_warn(const char *text)
{
	(void) fprintf(stderr, "Warning: %s\n", text);
}

static int
remote_archive_remove(const char *path, const struct stat *about, int kind, struct FTW *place)
{
	(void) about;
	(void) kind;
	(void) place;
	return remove(path);
}

/* Passes the other signals of the set on to the child.  Returns its exit status. */
static int
remote_archive_wait(pid_t child, const sigset_t *signals)
{
	int wait_status = 0;
	pid_t ended;

	while ((ended = waitpid(child, &wait_status, WNOHANG)) == 0)
	{
		int number = sigwaitinfo(signals, NULL);

		if (number > 0 && number != SIGCHLD)
			(void) kill(child, number);
	}
	if (ended > 0 && WIFEXITED(wait_status))
		return WEXITSTATUS(wait_status);
	(void) fprintf(stderr, "Error: %s\n",
				   ended < 0 ? strerror(errno) : strsignal(WTERMSIG(wait_status)));
	return EXIT_ERROR;
}

static void
remote_archive_record(const Catalog *catalog, bool has_succeeded)
{
	/* Without a token, the path is that of a single history, where no member looks. */
	if (catalog->token != 0 &&
		!(has_succeeded ? catalog_put_marker(catalog, MARKER_REHEARSED, "") &&
							  catalog_remove_marker(catalog, MARKER_REHEARSAL_FAILED, "")
						: catalog_put_marker(catalog, MARKER_REHEARSAL_FAILED, "")))
		ctl_fail(EXIT_ERROR, "could not record the rehearsal in --archive-remote: %s",
				 catalog->storage->message);
	if (has_succeeded)
		printf("The latest backup and the WAL after it restore\n");
}

/* Returns in the child only. */
static void
remote_archive_supervise(const Fetch *fetch)
{
	pid_t parent = getpid();
	sigset_t signals, before;
	pid_t child;
	int status;

	sigemptyset(&signals);
	sigaddset(&signals, SIGCHLD);
	sigaddset(&signals, SIGHUP);
	sigaddset(&signals, SIGINT);
	sigaddset(&signals, SIGTERM);
	(void) sigprocmask(SIG_BLOCK, &signals, &before);
	(void) fflush(NULL);
	child = fork();
	if (child == 0)
	{
		if (prctl(PR_SET_PDEATHSIG, SIGKILL, 0, 0, 0) != 0 || getppid() != parent)
			_exit(EXIT_ERROR);
		(void) sigprocmask(SIG_SETMASK, &before, NULL);
		return;
	}
	if (child < 0)
		(void) fprintf(stderr, "Error: could not fork: %s\n", strerror(errno));
	status = child < 0 ? EXIT_ERROR : remote_archive_wait(child, &signals);
	if (nftw(fetch->directory, remote_archive_remove, FILES_OPEN, FTW_DEPTH | FTW_PHYS) != 0)
		remote_archive_warn(
			ctl_printf("could not remove %s: %s", fetch->directory, strerror(errno)));
	(void) sigprocmask(SIG_SETMASK, &before, NULL);
	if (fetch->purpose == FETCH_REHEARSAL)
		remote_archive_record(fetch->catalog, status == 0);
	exit(status);
}

static const char *
remote_archive_fetch(const char *scratch, const char *token, RestoreTarget target,
					 FetchPurpose purpose)
{
	static Storage storage;
	static Catalog catalog;
	char *directory = ctl_printf("%s/rusd-archive.XXXXXX", scratch);
	Fetch fetch = {.catalog = &catalog,
				   .directory = directory,
				   .target = target,
				   .purpose = purpose,
				   .warn = remote_archive_warn};

	storage = storage_remote(remote_archive_program, remote_archive);
	/* If it is ignored, the kernel discards the exit status of children. */
	(void) signal(SIGCHLD, SIG_DFL);
	if (!catalog_read(&catalog, &storage, token))
		ctl_fail(EXIT_ERROR, "could not read --archive-remote: %s", storage.message);
	if (token == NULL && catalog.has_other_token)
		ctl_fail(EXIT_ERROR, "--archive-remote has clusters with different tokens: %s",
				 purpose == FETCH_REHEARSAL ? "set --initial-cluster-token"
											: "add the subdirectory of one history to the path");
	if ((mkdir(scratch, 0700) != 0 && errno != EEXIST) || mkdtemp(directory) == NULL)
		ctl_fail(EXIT_IO, "could not create a directory in %s: %s", scratch, strerror(errno));
	remote_archive_supervise(&fetch);
	if (!fetch_archive(&fetch))
		ctl_fail(EXIT_ERROR, "--archive-remote: %s", fetch.message);
	(void) fprintf(stderr, "Downloaded %s%s and the WAL after it\n", fetch.history,
				   strrchr(fetch.backup, '/'));
	return directory;
}

const char *
remote_archive_download(bool has_local_source, RestoreTarget target, bool wants_all_wal)
{
	if (has_local_source)
		ctl_fail(EXIT_BAD_ARGS, "--archive-remote cannot be used with --archive or a file");
	return remote_archive_fetch(scratch_directory(), NULL, target,
								wants_all_wal ? FETCH_ALL_WAL : FETCH_MANUAL);
}

const char *
remote_archive_rehearse(const char *scratch, const char *token)
{
	return remote_archive_fetch(scratch, token, (RestoreTarget){.revision = 0}, FETCH_REHEARSAL);
}
