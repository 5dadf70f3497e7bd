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
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

#include "api/auth/token.h"
#include "backup/takeover/takeover.h"
#include "base/utils/log.h"
#include "bootstrap/startup/waiting.h"
#include "network/net/net.h"
#include "network/sandbox/confine.h"
#include "network/tls/contexts.h"
#include "postmaster_int.h"

#define LISTENER_POLL_MS 20

/* Returns the child's pid, or -1.  The child exits with the result of `run`. */
static pid_t
fork_step(const char *name, bool (*run)(pid_t parent))
{
	pid_t parent = getpid();
	pid_t pid = fork();

	if (pid < 0)
		log_error("could not fork", LOG_TEXT("kind", name), LOG_ERRNO(errno));
	if (pid != 0)
		return pid;
	log_set_process(name);
	process_title("%s", name);
	_exit(run(parent) ? 0 : 1);
}

/* [pm-6] */
static bool
ends_with(pid_t parent)
{
	return prctl(PR_SET_PDEATHSIG, SIGKILL, 0, 0, 0) == 0 && getppid() == parent;
}

static bool
has_succeeded(int wait_status)
{
	if (WIFSIGNALED(wait_status))
		log_error("the takeover was interrupted, and is repeated or resumed at the next start: if "
				  "the kernel killed it, raise the memory limit",
				  LOG_TEXT("signal", strsignal(WTERMSIG(wait_status))));
	return wait_status == 0;
}

static bool
run_takeover(pid_t parent)
{
	process_drop_privileges(true);
	logging_leave(false);
	child_close_inherited();
	waiting_channel_close(true, false);
	tls_contexts_keep(TLS_TO_PEERS);
	tokens_forget_key();
	return ends_with(parent) && takeover_run();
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
run_listener(pid_t parent)
{
	int wait_status = 0;
	pid_t takeover, ended;
	uint64_t look_ns = 0;
	bool is_outdated = false;

	if (!ends_with(parent) || !tls_contexts_open() || !listen_open() || !confine_prepare() ||
		!waiting_channel_open())
		return false;
	net_prepare();
	takeover = fork_step("takeover", run_takeover);
	if (takeover < 0)
		return false;
	log_set_limited();
	while ((ended = waitpid(-1, &wait_status, WNOHANG)) != takeover)
	{
		if (ended > 0)
			responder_ended(ended);
		else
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
	responders_kill();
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
	listener = fork_step("listener", run_listener);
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
