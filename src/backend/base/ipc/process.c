/*
 * process.c
 *	  What every process except the postmaster does first, and what it knows of itself.
 *
 * src/backend/base/ipc/process.c
 */
#include "rusd.h"

#include <linux/capability.h>
#include <signal.h>
#include <stdarg.h>
#include <sys/prctl.h>
#include <sys/resource.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "base/ipc/area.h"
#include "base/ipc/inject.h"
#include "base/ipc/latch.h"
#include "base/ipc/process.h"
#include "base/ipc/slot.h"
#include "base/port/forbidden.h"
#include "base/port/mapped.h"
#include "base/port/resolve.h"
#include "base/utils/log.h"

/* ==== what ps shows ==== */

/*
 * The kernel shows the memory from argv[0] to the end of the arguments.  If the last byte of the
 * arguments is not 0 any more, the kernel goes on into the environment.  So the strings of both are
 * first copied to the heap.  After that their old memory, which is in one piece, can hold the
 * title.
 */

static char *title_area;
static size_t title_bytes;

/* Returns the end of those strings that follow `end` without a gap. */
static char *
title_extend(char *end, char **strings)
{
	for (; strings != NULL && *strings != NULL; strings++)
		if (*strings == end)
			end += strlen(end) + 1;
	return end;
}

static void
title_relocate(char **strings, char *copy)
{
	for (; strings != NULL && *strings != NULL; strings++)
		if ((uintptr_t) *strings - (uintptr_t) title_area < title_bytes)
			*strings = copy + (*strings - title_area);
}

/* If there is no memory, the process gets no title. */
void
process_title_init(int argc, char **argv)
{
	char *copy;

	if (argc == 0 || argv[0] == NULL)
		return;
	title_bytes = (size_t) (title_extend(title_extend(argv[0], argv), environ) - argv[0]);
	copy = malloc(title_bytes);
	if (copy == NULL)
		return;
	title_area = argv[0];
	memcpy(copy, title_area, title_bytes);
	title_relocate(argv, copy);
	title_relocate(environ, copy);
}

void
process_title(const char *format, ...)
{
	char text[256];
	char name[16];
	va_list args;
	int length;

	length = snprintf(text, sizeof(text), "rusd: ");
	va_start(args, format);
	vsnprintf(text + length, sizeof(text) - (size_t) length, format, args);
	va_end(args);

	/* top and the kernel show this name.  It has at most 15 bytes, so no blank follows "rusd:". */
	snprintf(name, sizeof(name), "rusd:%.10s", text + length);
	prctl(PR_SET_NAME, name, 0, 0, 0);
	if (title_area == NULL || title_bytes < 2)
		return;
	memset(title_area, 0, title_bytes);
	memcpy(title_area, text, Min(strlen(text), title_bytes - 1));
}

void
process_title_hide(const char *(*find_secret)(const char *before, const char *text))
{
	const char *before = "";
	size_t size;

	if (title_area == NULL)
		return;
	for (char *at = title_area; at < title_area + title_bytes; at += size + 1)
	{
		const char *secret = find_secret(before, at);

		size = strlen(at);
		if (secret != NULL)
			memset(at + (secret - at), 'x', strlen(secret));
		before = at;
	}
}

void
process_erase_environment(void)
{
	for (char **entry = environ; entry != NULL && *entry != NULL; entry++)
	{
		/* Parameters may point into their variables, and log lines need the time zone. */
		if (strncmp(*entry, "ETCD_", 5) != 0 && strncmp(*entry, "RUSD_", 5) != 0 &&
			strncmp(*entry, "TZ", 2) != 0)
			explicit_bzero(*entry, strlen(*entry));
	}
}

/* ==== the process ==== */

#define YIELDING_NICE 10

Shm *my_shm;
uint32_t my_slot;
uint32_t my_generation;
ProcKind my_kind;
Latch *my_latch;
BackendArea *my_area;
FileOps *my_fs;
const char *my_folder;
Listener my_listener;

volatile int stop_requested;

static const char *const kind_titles[] = {
#define RUSD_PROC(symbol, title, ...) title,
#include "base/ipc/proctypelist.h"
#undef RUSD_PROC
};

StaticAssert(lengthof(kind_titles) == PROC_KIND_COUNT, "a kind of process is missing");

/*
 * A terminal or a service manager may send SIGTERM to the whole process group.  Only backends obey
 * it.  All others obey only the postmaster, which stops them in order.  For example, a leader needs
 * its links to hand over.
 */
static void
stop_handler(int signal_number, siginfo_t *info, void *context)
{
	(void) signal_number;
	(void) context;
	if (my_kind != PROC_BACKEND && info->si_pid != getppid())
		return;
	stop_requested = 1;
	latch_set(my_latch);
	resolve_stop();
}

static void
quit_handler(int signal_number)
{
	(void) signal_number;
	_exit(2);
}

/*
 * Called when a page of the mapped data file could not be read from the disk, or when the kernel
 * has no memory for a page of shared memory.  The signal comes while the process uses that page,
 * never while it writes a log line, so this handler may write one.
 */
does_not_return static void
bus_handler(int signal_number, siginfo_t *info, void *context)
{
	const char *cause =
		shm_contains(my_shm, info->si_addr)
			? "out of memory for a shared buffer page, possibly because of vm.overcommit_memory=2: "
			  "lower --shared-buffers or raise vm.overcommit_ratio"
			: "could not read the data file: check the kernel log for disk errors";

	(void) signal_number;
	(void) context;
	mapped_copy_abort();
	if (my_kind < PROC_ESSENTIAL_COUNT)
		log_stop(cause);
	log_error("terminating a connection", LOG_TEXT("error", cause));
	_exit(1);
}

/*
 * What each signal does.  A handler may be SIG_DFL or SIG_IGN.  If there is an informed handler, it
 * takes its place, and also learns who has sent the signal, or which address it is about.
 */
static const struct
{
	int number;
	void (*handler)(int signal_number);
	void (*informed)(int signal_number, siginfo_t *info, void *context);
} signals[] = {
	{SIGTERM, .informed = stop_handler},
	{SIGHUP, .handler = SIG_IGN},
	{SIGQUIT, .handler = quit_handler}, /* ends the process at once */
	/* A terminal sends SIGINT to all processes, but only the postmaster decides when they end. */
	{SIGINT, .handler = SIG_IGN},
	{SIGPIPE, .handler = SIG_IGN}, /* write() returns EPIPE instead */
	/* SIGUSR2 makes the postmaster read the injection points.  Other processes ignore it. */
	{SIGUSR1, .handler = SIG_IGN},
	{SIGUSR2, .handler = SIG_IGN},
	{SIGCHLD, .handler = SIG_DFL},
	{SIGALRM, .handler = SIG_DFL},
	{SIGBUS, .informed = bus_handler},
};

const char *
process_kind_title(ProcKind kind)
{
	return (unsigned) kind < PROC_KIND_COUNT ? kind_titles[kind] : "unknown";
}

void
process_act_for(uint32_t slot, uint32_t generation)
{
	my_slot = slot;
	my_generation = generation;
	my_latch = &my_shm->latches[slot];
	my_area = my_shm->areas[slot];
}

/* The slot and the latch must be set before the signal handlers, which use them, are installed. */
void
process_begin(ProcKind kind, uint32_t slot, uint32_t generation)
{
	sigset_t set;

	my_kind = kind;
	process_act_for(slot, generation);
	stop_requested = 0;

	latch_init(my_latch, kind >= PROC_ESSENTIAL_COUNT);
	/* No handler has SA_RESTART.  So a signal ends a wait, and the loop then looks at the flags. */
	for (size_t i = 0; i < lengthof(signals); i++)
	{
		struct sigaction action = {.sa_handler = signals[i].handler};

		if (signals[i].informed != NULL)
		{
			action.sa_sigaction = signals[i].informed;
			action.sa_flags = SA_SIGINFO;
		}
		sigemptyset(&action.sa_mask);
		sigaction(signals[i].number, &action, NULL);
	}
	/*
	 * If the latch uses SIGURG, the signal stays blocked except during a sleep.  Otherwise a wake
	 * just before a sleep would be lost.
	 */
	sigemptyset(&set);
	if (my_kind >= PROC_ESSENTIAL_COUNT)
		sigaddset(&set, SIGURG);
	sigprocmask(SIG_SETMASK, &set, NULL);
	inject_attach(my_shm->inject);
	/*
	 * Essential processes need no descriptor of the shared memory.  The other processes need it for
	 * shm_restrict().
	 */
	if (kind < PROC_ESSENTIAL_COUNT && my_shm->memfd >= 0)
	{
		close(my_shm->memfd);
		my_shm->memfd = -1;
	}
	/*
	 * Only a backend may wait for a full log pipe.  Any other process would keep all clients
	 * waiting.
	 */
	log_set_nonblocking(kind != PROC_BACKEND);
}

void
process_yields(void)
{
	if (!call_is_survivable(SYS_setpriority) || setpriority(PRIO_PROCESS, 0, YIELDING_NICE) != 0)
		log_debug("could not lower the priority of a process", LOG_ERRNO(errno));
}

void
process_drop_privileges(bool uses_files)
{
	struct __user_cap_header_struct header = {.version = _LINUX_CAPABILITY_VERSION_3};
	struct __user_cap_data_struct data[2] = {0};
	uint32_t kept = uses_files ? 1U << CAP_DAC_OVERRIDE : 0;

	/* Containers may forbid these calls.  Keeping a privilege is no reason to end the node. */
	(void) prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0);
	(void) syscall(SYS_capget, &header, data);
	kept &= data[0].permitted;
	memset(data, 0, sizeof(data));
	data[0].effective = data[0].permitted = kept;
	if (call_is_survivable(SYS_capset))
		(void) syscall(SYS_capset, &header, data);
}

bool
process_can_drop_privileges(void)
{
	struct __user_cap_header_struct header = {.version = _LINUX_CAPABILITY_VERSION_3};
	struct __user_cap_data_struct data[2] = {0};

	(void) syscall(SYS_capget, &header, data);
	/* Setting the present capabilities changes nothing. */
	return (data[0].permitted | data[1].permitted) == 0 ||
		   (call_is_survivable(SYS_capset) && syscall(SYS_capset, &header, data) == 0);
}
