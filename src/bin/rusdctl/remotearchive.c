/*
 * remotearchive.c
 *	  Prepares an archive for a command, cleans up after it, and records rehearsals.
 *
 * The command runs in a child, so that even a crash leaves no copy of the data behind, and counts as a
 * failed rehearsal.
 *
 * src/bin/rusdctl/remotearchive.c
 */
#include "rusd_fe.h"

#include <ftw.h>
#include <signal.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#include "backup/catalog/lineage.h"
#include "base/port/fork.h"
#include "ctl.h"
#include "remotearchive.h"

#define FILES_OPEN 16

const char *remote_archive;
const char *remote_archive_program = "rclone";
const char *archive_token;
const char *archive_token_hint;
/* None was given, and the archive has several that lead to one history. */
static bool has_adopted_token;

static void
remote_archive_warn(const char *text)
{
	(void) fprintf(stderr, "Warning: %s\n", text);
}

static void
remote_archive_show(const char *row)
{
	(void) fprintf(stderr, "%s\n", row);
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
	/* No member looks into the directory of a single history, or where a command copies to. */
	if (catalog->token != 0 && catalog->token != COMMAND_TOKEN &&
		!(has_succeeded ? catalog_put_marker(catalog, MARKER_REHEARSED, "") &&
							  catalog_remove_marker(catalog, MARKER_REHEARSAL_FAILED, "")
						: catalog_put_marker(catalog, MARKER_REHEARSAL_FAILED, "")))
		ctl_fail(EXIT_ERROR, "could not record the rehearsal in the archive: %s",
				 catalog->storage->message);
}

static void
remote_archive_record_all(Catalog *catalog, bool has_succeeded)
{
	if (!has_adopted_token)
		remote_archive_record(catalog, has_succeeded);
	for (uint32_t i = 0; i < catalog->history_count && has_adopted_token; i++)
	{
		uint32_t first = 0;

		catalog->token = catalog->histories[i].token;
		while (catalog->histories[first].token != catalog->token)
			first++;
		if (first == i)
			remote_archive_record(catalog, has_succeeded);
	}
	if (has_succeeded)
		printf("The latest backup and the WAL after it restore\n");
}

/* Returns in the child only. */
static void
remote_archive_supervise(const Archive *archive)
{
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
	client_hand_over();
	child = fork_process(DIES_WITH_PARENT);
	if (child == 0)
	{
		(void) sigprocmask(SIG_SETMASK, &before, NULL);
		return;
	}
	if (child < 0)
		(void) fprintf(stderr, "Error: could not fork: %s\n", strerror(errno));
	status = child < 0 ? EXIT_ERROR : remote_archive_wait(child, &signals);
	if (nftw(archive->scratch, remote_archive_remove, FILES_OPEN, FTW_DEPTH | FTW_PHYS) != 0)
		remote_archive_warn(
			ctl_printf("could not remove %s: %s", archive->scratch, strerror(errno)));
	(void) sigprocmask(SIG_SETMASK, &before, NULL);
	if (status == EXIT_INCONCLUSIVE)
		ctl_fail(
			EXIT_ERROR,
			"the comparison with the cluster is incomplete, so this rehearsal is not recorded");
	if (archive->purpose == PURPOSE_REHEARSAL && !archive_has_target(archive))
		remote_archive_record_all(archive->catalog, status == 0);
	else if (archive->purpose == PURPOSE_REHEARSAL && status == 0)
		printf("The archive restores to the target\n");
	exit(status);
}

static void
remote_archive_read(Catalog *catalog, Storage *storage, const char *flag, const char *token)
{
	catalog_free(catalog);
	if (!catalog_read(catalog, storage, token))
		ctl_fail(EXIT_ERROR, "could not read %s: %s", flag, printable(storage->message));
	/* The files of --archive-command name no token. */
	if (catalog->has_prefixed && !catalog->has_own_token)
	{
		catalog->token = COMMAND_TOKEN;
		catalog->has_own_token = true;
	}
}

static void
remote_archive_select(const Archive *archive, Storage *storage, const char *flag)
{
	Catalog *catalog = archive->catalog;
	const char *token = archive_token != NULL ? archive_token : archive_token_hint;

	remote_archive_read(catalog, storage, flag, token);
	/* Members that were restored before this one may have begun a directory, but have no backup. */
	if (archive_token == NULL && token != NULL && lineage_mark_current(catalog) == 0 &&
		!catalog->is_incomplete)
		remote_archive_read(catalog, storage, flag, token = NULL);
	if (!catalog->has_other_token || (token != NULL && catalog->has_own_token))
		return;
	has_adopted_token = token == NULL && lineage_adopt_token(catalog);
	if (has_adopted_token)
		return;
	if (catalog->is_incomplete)
		ctl_fail(EXIT_ERROR, "could not read %s: %s", flag, printable(storage->message));
	archive_show_histories(archive);
	/* The token of a restore is the new cluster's, which must not be that of an archived one. */
	if (archive->purpose == PURPOSE_MANUAL)
		ctl_fail(EXIT_ERROR,
				 "%s has clusters with different tokens: add the directory of one current history "
				 "to the path",
				 flag);
	ctl_fail(EXIT_ERROR, "%s has %s: set %s, or add the directory of one history to the path", flag,
			 token == NULL ? "clusters with different tokens" : "no history with this token",
			 token == NULL ? "--initial-cluster-token" : "another --initial-cluster-token");
}

Archive *
archive_prepare(const char *local, const char *scratch, const char *token, RestoreTarget target,
				ArchivePurpose purpose)
{
	static Storage storage;
	static Catalog catalog;
	static Archive archive;
	const char *flag = local != NULL ? "--archive" : "--archive-remote";
	char *directory = ctl_printf("%s/rusd-archive.XXXXXX", scratch);

	if (local != NULL && remote_archive != NULL)
		ctl_fail(EXIT_BAD_ARGS, "--archive-remote cannot be used with --archive");
	if (local != NULL && *local == '\0')
		ctl_fail(EXIT_ERROR, "--archive is empty");
	storage = local != NULL ? storage_directory(local)
							: storage_remote(remote_archive_program, remote_archive);
	archive = (Archive){.catalog = &catalog,
						.target = target,
						.purpose = purpose,
						.warn = remote_archive_warn,
						.show = remote_archive_show};
	/* If it is ignored, the kernel discards the exit status of children. */
	(void) signal(SIGCHLD, SIG_DFL);
	if (token != NULL)
		remote_archive_read(&catalog, &storage, flag, token);
	else
		remote_archive_select(&archive, &storage, flag);
	if (local != NULL && purpose != PURPOSE_REHEARSAL)
		return &archive;
	if ((mkdir(scratch, 0700) != 0 && errno != EEXIST) || mkdtemp(directory) == NULL)
		ctl_fail(EXIT_IO, "could not create a directory in %s: %s", scratch, strerror(errno));
	archive.scratch = directory;
	remote_archive_supervise(&archive);
	return &archive;
}
