/*
 * takeover.c
 *	  The processes that run a takeover from etcd (backup/takeover/README) before the node starts.
 *
 * A takeover has no shared memory and no rusd data directory, which the postmaster's loop needs.  So a
 * temporary listener stands in for it: it opens the ports, forks the takeover process, and forks a
 * responder per connection.  A bad certificate or a port in use thus fails before any file changes.
 *
 * src/backend/postmaster/takeover.c
 */
#include "rusd.h"

#include <signal.h>
#include <sys/wait.h>
#include <unistd.h>

#include "backup/takeover/takeover.h"
#include "base/port/fork.h"
#include "base/utils/log.h"
#include "bootstrap/startup/waiting.h"
#include "network/net/net.h"
#include "network/sandbox/confine.h"
#include "network/tls/contexts.h"
#include "postmaster_int.h"

#define LISTENER_POLL_MS 20

static bool
has_succeeded(int wait_status)
{
	if (WIFSIGNALED(wait_status))
		log_error("the takeover was interrupted, and is repeated or resumed at the next start: if "
				  "the kernel killed it, raise the memory limit",
				  LOG_TEXT("signal", strsignal(WTERMSIG(wait_status))));
	return wait_status == 0;
}

static void
accept_for_responders(void)
{
	struct pollfd listens[LISTEN_MAX + 1];
	bool serves = waiting_receive() != NULL;
	int count = serves && !accepting_is_paused() ? listen_count : 0;

	for (int i = 0; i < count; i++)
		listens[i] = (struct pollfd){
			.fd = accepting_may(&listen_sockets[i]) ? listen_sockets[i].fd : -1, .events = POLLIN};
	listens[count] = (struct pollfd){.fd = serves ? queue_descriptor() : -1, .events = POLLIN};
	(void) poll(listens, (nfds_t) count + 1, LISTENER_POLL_MS);
	for (int i = 0; i < count; i++)
		if (listens[i].revents != 0)
			accepting_take(&listen_sockets[i]);
	if (serves)
		accepting_serve();
}

static bool
run_listener(void)
{
	int wait_status = 0;
	pid_t takeover, ended;
	uint64_t look_ns = 0;
	bool is_outdated = false;

	log_set_process("listener");
	process_title("listener");
	if (!tls_contexts_open() || !listen_open() || !confine_prepare())
		return false;
	net_prepare();
	if ((takeover = child_fork(PROC_TAKEOVER, 0, NULL)) == 0)
		_exit(takeover_run() ? 0 : 1);
	if (takeover < 0)
		return false;
	log_set_limited();
	while ((ended = waitpid(-1, &wait_status, WNOHANG)) != takeover)
	{
		Child *responder = ended > 0 ? child_find(ended) : NULL;

		if (responder != NULL)
			responder->pid = 0;
		if (ended <= 0)
			accept_for_responders();
		if (clock_os.monotonic_ns(&clock_os) < look_ns)
			continue;
		look_ns = clock_os.monotonic_ns(&clock_os) + MEMBERS_FILE_LOOK_MS * NS_PER_MS;
		/* It may be waiting in vain with a wrong list.  takeover_if_due() starts over. */
		is_outdated |= members_file_load();
		if (is_outdated)
			(void) kill(takeover, SIGKILL);
	}
	/* A responder that was just forked still has the ports, which the postmaster is about to open. */
	children_kill_detached(PROC_RESPONDER);
	/* So may one that was displaced. */
	while (wait(NULL) > 0)
		continue;
	listen_close();
	return !is_outdated && has_succeeded(wait_status);
}

static bool
attempt_takeover(void)
{
	TakeoverNeed need = takeover_check();
	struct sigaction hangup;
	int wait_status = 0;
	pid_t listener;

	if (need != TAKEOVER_DUE)
		return need == TAKEOVER_NONE;
	process_title_hide(config_find_secret);
	/* SIGTERM keeps its default action, because a takeover may be killed at any point. */
	(void) sigaction(SIGHUP, &(struct sigaction){.sa_handler = SIG_IGN}, &hangup);
	(void) signal(SIGPIPE, SIG_IGN);
	(void) signal(SIGUSR1, SIG_IGN);
	(void) signal(SIGCHLD, SIG_DFL);
	if ((listener = fork_process(DIES_WITH_PARENT)) == 0)
		_exit(run_listener() ? 0 : 1);
	if (listener < 0)
		log_error("could not fork", LOG_TEXT("kind", "listener"), LOG_ERRNO(errno));
	while (listener > 0 && waitpid(listener, &wait_status, 0) < 0)
		Check(errno == EINTR);
	(void) sigaction(SIGHUP, &hangup, NULL);
	return listener > 0 && has_succeeded(wait_status);
}

bool
takeover_if_due(void)
{
	while (!attempt_takeover())
	{
		if (!members_file_load())
			return false;
		takeover_unlock();
	}
	return true;
}
