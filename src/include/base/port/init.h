/*
 * init.h
 *	  Signal handling that every program sets up first.
 *
 * src/include/base/port/init.h
 */
#ifndef PORT_INIT_H
#define PORT_INIT_H

#include <signal.h>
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

#endif /* PORT_INIT_H */
