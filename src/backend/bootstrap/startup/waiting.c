/*
 * waiting.c
 *	  The channel between a process that waits for peers, the postmaster and the responders.
 *
 * It is a pair of datagram sockets.  The waiting process sends each new WaitingState to the
 * postmaster, whose responders inherit it.  Responders send the calls of other members back.
 *
 * src/backend/bootstrap/startup/waiting.c
 */
#include "rusd.h"

#include <poll.h>
#include <sys/socket.h>
#include <unistd.h>

#include "base/port/clock.h"
#include "base/port/largestatic.h"
#include "base/utils/log.h"
#include "bootstrap/startup/waiting.h"

#define LOG_AGAIN_NS UINT64_C(30000000000)

static int waiter_end = -1;
static int postmaster_end = -1;

/* The state that this process has sent or received last. */
static WaitingState *
current_state(void)
{
	return LARGE_STATIC(WaitingState);
}

static void
send_state(const WaitingState *state)
{
	size_t length = offsetof(WaitingState, response) + strlen(state->response) + 1;

	while (send(waiter_end, state, length, MSG_NOSIGNAL) < 0)
		if (errno != EINTR)
			log_stop("could not notify the postmaster", LOG_ERRNO(errno));
}

void
waiting_publish(const ProbeReport *report, const char *reason)
{
	static uint64_t log_again_ns;
	WaitingState *state = current_state();
	uint64_t now = clock_os.monotonic_ns(&clock_os);

	Check(*reason != '\0');
	if (strncmp(state->reason, reason, sizeof(state->reason) - 1) != 0 || now >= log_again_ns)
	{
		log_again_ns = now + LOG_AGAIN_NS;
		log_info("this member is waiting to start", LOG_TEXT("reason", reason));
	}
	(void) snprintf(state->reason, sizeof(state->reason), "%s", reason);
	probe_report_encode(report, state->response);
	send_state(state);
}

void
waiting_set_awaits_bootstrap(bool awaits)
{
	current_state()->awaits_bootstrap = awaits;
}

bool
waiting_sleep(int ms, WaitingCall *call)
{
	struct pollfd readable = {.fd = waiter_end, .events = POLLIN};

	(void) poll(&readable, call != NULL, ms);
	if (call == NULL || recv(waiter_end, call, sizeof(*call), MSG_DONTWAIT) != sizeof(*call))
		return false;
	call->member_urls[sizeof(call->member_urls) - 1] = '\0';
	return true;
}

void
waiting_end(void)
{
	current_state()->reason[0] = '\0';
	current_state()->awaits_bootstrap = false;
	send_state(current_state());
}

bool
waiting_channel_open(void)
{
	int ends[2];

	waiting_channel_close(false, false);
	current_state()->reason[0] = '\0';
	current_state()->awaits_bootstrap = false;
	if (socketpair(AF_UNIX, SOCK_DGRAM | SOCK_CLOEXEC, 0, ends) != 0)
	{
		log_error("could not create a socket pair", LOG_ERRNO(errno));
		return false;
	}
	waiter_end = ends[0];
	postmaster_end = ends[1];
	return true;
}

const WaitingState *
waiting_receive(void)
{
	WaitingState *state = current_state();

	while (recv(postmaster_end, state, sizeof(*state), MSG_DONTWAIT) > 0)
		state->reason[sizeof(state->reason) - 1] = state->response[sizeof(state->response) - 1] = 0;
	return state->reason[0] != '\0' ? state : NULL;
}

void
waiting_channel_close(bool may_wait, bool is_responder)
{
	if (!may_wait && waiter_end >= 0)
	{
		close(waiter_end);
		waiter_end = -1;
	}
	if (!is_responder && postmaster_end >= 0)
	{
		close(postmaster_end);
		postmaster_end = -1;
	}
}

void
waiting_pass(const WaitingCall *call)
{
	/* The caller tries again. */
	(void) send(postmaster_end, call, sizeof(*call), MSG_NOSIGNAL | MSG_DONTWAIT);
}
