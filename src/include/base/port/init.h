/*
 * init.h
 *	  Signal and core dump handling that every program sets up first.
 *
 * src/include/base/port/init.h
 */
#ifndef PORT_INIT_H
#define PORT_INIT_H

#include <signal.h>
#include <sys/prctl.h>
#include <sys/resource.h>
#include <unistd.h>

static void
end_by_signal(int signal_number)
{
	_exit(128 + signal_number);
}

/*
 * The kernel drops a signal to process 1 if the process has no handler for it.  So Ctrl-C and
 * "docker stop" would have no effect until the program sets handlers of its own.
 */
static inline void
handle_signals_as_init(void)
{
	if (getpid() != 1)
		return;
	(void) signal(SIGINT, end_by_signal);
	(void) signal(SIGTERM, end_by_signal);
}

static void
do_nothing_on_signal(int signal_number)
{
	(void) signal_number;
}

/*
 * Makes a write beyond RLIMIT_FSIZE fail with EFBIG, instead of killing the process without a message.
 * Unlike SIG_IGN, a handler is not inherited by the programs that this one runs.
 */
static inline void
survive_file_size_limit(void)
{
	(void) signal(SIGXFSZ, do_nothing_on_signal);
}

/*
 * Memory has secrets that must not reach a disk.  Only the dumpable flag stops a core_pattern that
 * names a socket.  exec() resets it, so the limit remains for other programs: 1 byte, because the
 * kernel ignores any other limit for a pipe.  Returns false with errno.
 */
static inline bool
forbid_core_dumps(void)
{
#ifdef RUSD_DEBUG
	return true;
#else
	(void) setrlimit(RLIMIT_CORE, &(struct rlimit){.rlim_cur = 1, .rlim_max = 1});
	return prctl(PR_SET_DUMPABLE, 0, 0, 0, 0) == 0;
#endif
}

#endif /* PORT_INIT_H */
