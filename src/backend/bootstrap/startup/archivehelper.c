/*
 * archivehelper.c
 *	  The startup process's helper for --archive-remote, and the channel to it.
 *
 * Each request gets one reply, and at most one request is outstanding.
 *
 * src/backend/bootstrap/startup/archivehelper.c
 */
#include "rusd.h"

#include <fcntl.h>
#include <signal.h>
#include <sys/socket.h>
#include <unistd.h>

#include "base/ipc/process.h"
#include "base/port/clock.h"
#include "base/port/fork.h"
#include "base/port/largestatic.h"
#include "base/port/smallfile.h"
#include "base/utils/config.h"
#include "base/utils/log.h"
#include "bootstrap/datadir/datadir.h"
#include "bootstrap/startup/archivehelper.h"
#include "bootstrap/startup/waiting.h"
#include "storage/pagecache/checkpoint.h"

#define LOOK_AGAIN_NS UINT64_C(5000000000)

static ArchiveHandler *archive_handler;
static int helper_socket = -1;
static bool helper_is_busy;
static bool list_may_be_owner;
static uint64_t helper_look_ns;
static ArchiveReply helper_reply; /* the last one */

does_not_return static void
archive_helper_main(int socket, ArchiveHandler *handler)
{
	ArchiveRequest *request = LARGE_STATIC(ArchiveRequest);

	waiting_channel_close(false, false);
	log_set_process("restore");
	process_title("restore");
	while (recv(socket, request, sizeof(*request), 0) == sizeof(*request))
	{
		ArchiveReply reply = {.state = ARCHIVE_FAULTY, .history_id = request->history_id};

		request->members[sizeof(request->members) - 1] = '\0';
		handler(request, &reply);
		(void) send(socket, &reply, sizeof(reply), MSG_NOSIGNAL);
	}
	_exit(0);
}

void
archive_helper_start(ArchiveHandler *handler)
{
	pid_t pid;
	int ends[2];

	archive_handler = handler;
	if ((*config.archive_remote == '\0' && *config.restore_source == '\0') ||
		strcmp(config.initial_cluster_state, "existing") == 0)
		return;
	if (socketpair(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC, 0, ends) != 0)
		log_stop("could not create a socket pair", LOG_ERRNO(errno));
	pid = fork_process(DIES_WITH_PARENT);
	if (pid < 0)
		log_stop("could not fork", LOG_TEXT("kind", "restore"), LOG_ERRNO(errno));
	close(ends[pid == 0 ? 0 : 1]);
	if (pid == 0)
		archive_helper_main(ends[1], handler);
	helper_socket = ends[0];
	helper_reply.state = ARCHIVE_UNREAD;
}

static void
archive_helper_ask(ArchiveRequestKind kind, const DeclaredList *list, uint64_t history_id)
{
	ArchiveRequest *request = LARGE_STATIC(ArchiveRequest);

	Assert(!helper_is_busy);
	request->kind = kind;
	request->may_be_owner = list_may_be_owner;
	request->history_id = history_id;
	(void) snprintf(request->members, sizeof(request->members), "%s", list->text);
	request->is_seed = strcmp(list->members[0].name, config.name) == 0;
	if (send(helper_socket, request, sizeof(*request), MSG_NOSIGNAL) != sizeof(*request))
		log_stop("the restore process has exited");
	helper_is_busy = true;
}

static void
archive_helper_receive(int flags)
{
	ssize_t got;

	do
		got = recv(helper_socket, &helper_reply, sizeof(helper_reply), flags);
	while (got < 0 && errno == EINTR);
	if (got < 0 && errno == EAGAIN)
		return;
	if (got != sizeof(helper_reply))
		log_stop("the restore process has exited");
	helper_is_busy = false;
	helper_look_ns = clock_os.monotonic_ns(&clock_os) + LOOK_AGAIN_NS;
	/* An extra look just before the deadline would delay the one that decides. */
	if (helper_reply.due_ns != 0 && helper_reply.due_ns < helper_look_ns + LOOK_AGAIN_NS / 2)
		helper_look_ns = helper_reply.due_ns;
}

void
archive_helper_look(Candidate *candidate, bool waits)
{
	int newest = start_newest(&candidate->facts);
	uint64_t history_id = newest == START_NO_PEER ? 0 : candidate->peers[newest].history.history_id;
	bool is_due =
		helper_reply.state != ARCHIVE_BUILT && clock_os.monotonic_ns(&clock_os) >= helper_look_ns;
	ArchiveReply reply = {.state = helper_socket < 0 ? ARCHIVE_EMPTY : ARCHIVE_UNREAD,
						  .history_id = history_id};

	list_may_be_owner = false;
	for (int i = 0; i < candidate->facts.listed; i++)
		list_may_be_owner |= candidate->facts.peers[i].state < PEER_SELF ||
							 candidate->facts.peers[i].state >= PEER_HALF_JOINED;
	if (helper_socket >= 0 && !helper_is_busy && (is_due || helper_reply.history_id != history_id))
		archive_helper_ask(ARCHIVE_LOOK, candidate->list, history_id);
	if (helper_is_busy)
		archive_helper_receive(waits ? 0 : MSG_DONTWAIT);
	if (helper_reply.history_id == history_id)
		reply = helper_reply;
	if (*config.archive_dir != '\0')
		archive_handler(&(ArchiveRequest){.kind = ARCHIVE_LOOK_DIRECTORY}, &reply);
	/* The advice for an occupied archive is an empty cluster, which a source rules out. */
	if (reply.state == ARCHIVE_OCCUPIED && *config.restore_source != '\0' &&
		newest == START_NO_PEER)
	{
		size_t length = strlen(reply.text);

		reply.state = ARCHIVE_FAULTY;
		(void) snprintf(reply.text + length, sizeof(reply.text) - length,
						": --restore-source is only used if this member's own archive is empty");
	}
	candidate->facts.archive = reply.state;
	candidate->facts.archived = reply.end;
	memcpy(candidate->archive_detail, reply.text, sizeof(reply.text));
}

bool
archive_helper_restore(const DeclaredList *list)
{
	if (helper_is_busy)
		return false;
	if (helper_reply.state == ARCHIVE_RESTORABLE)
		archive_helper_ask(ARCHIVE_BUILD, list, 0);
	else if (helper_reply.state == ARCHIVE_BUILT)
	{
		/* Waits, so that this member cannot join a cluster while the files move in. */
		archive_helper_ask(ARCHIVE_INSTALL, list, 0);
		archive_helper_receive(0);
	}
	return archive_helper_has_restored();
}

bool
archive_helper_has_restored(void)
{
	return helper_reply.state == ARCHIVE_INSTALLED;
}

/* [start-9] */
void
archive_helper_finish_install(void)
{
	if (fs_probe(my_fs, DATADIR_RECOVERED "/" VERSION_FILE_NAME) != -ENOENT)
	{
		/* An older version knows nothing of the directory, and may have started a member next to it. */
		if (fs_probe(my_fs, DATADIR_RECOVERED "/" CONTROL_FILE) != -ENOENT &&
			fs_probe(my_fs, CONTROL_FILE) != -ENOENT)
			log_stop("found both a member and an unfinished restore: move the named directory away",
					 LOG_TEXT("path", my_folder), LOG_TEXT("directory", DATADIR_RECOVERED));
		if (!staging_move_in(my_folder, DATADIR_RECOVERED))
			_exit(EXIT_STOP);
	}
	(void) staging_remove(my_folder, DATADIR_RECOVERED);
	(void) staging_remove(my_folder, DATADIR_RECOVERING);
}
