/*
 * init.h
 *	  Makes signals work in a program that may be process 1 of a container.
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

#endif /* PORT_INIT_H */
