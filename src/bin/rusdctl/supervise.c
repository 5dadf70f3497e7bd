/*
 * supervise.c
 *	  Runs a program that must not outlive a lock.
 *
 * The program stays in rusdctl's process group, so that it can use the terminal and gets its
 * signals.  The group may include unrelated processes, so the program's descendants are found in
 * /proc instead.  The program's parent is a separate process, which survives rusdctl and adopts
 * orphaned descendants.
 *
 * src/bin/rusdctl/supervise.c
 */
#include "rusd_fe.h"

#include <dirent.h>
#include <fcntl.h>
#include <signal.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/port/fork.h"
#include "base/utils/match.h"
#include "ctl.h"
#include "supervise.h"

/* ==== terminating a process tree ==== */

/* A parent comes before its children. */
typedef struct Descendant
{
	pid_t pid;
	struct Descendant *next;
} Descendant;

static bool
family_has(const Descendant *family, pid_t pid)
{
	while (family != NULL && family->pid != pid)
		family = family->next;
	return family != NULL;
}

/* Stops the process, so that it cannot start another one unnoticed. */
static void
family_add(Descendant **family, pid_t pid)
{
	while (*family != NULL)
		family = &(*family)->next;
	*family = ctl_alloc(sizeof(**family));
	**family = (Descendant){.pid = pid};
	(void) kill(pid, SIGSTOP);
}

typedef struct ProcessStatus
{
	pid_t pid, parent;  /* 0 if the process is gone */
	bool is_first;      /* of its PID namespace */
	bool takes_sigterm; /* it is caught, blocked or pending */
} ProcessStatus;

static ProcessStatus
read_status(const char *name)
{
	ProcessStatus status = {0};
	char line[512];
	FILE *file;

	snprintf(line, sizeof(line), "/proc/%s/status", name);
	if ((file = fopen(line, "re")) == NULL)
		return status;
	while (fgets(line, sizeof(line), file) != NULL)
		if (text_has_prefix(line, "SigCgt:") || text_has_prefix(line, "SigBlk:") ||
			text_has_prefix(line, "ShdPnd:"))
			status.takes_sigterm |= strtoull(strchr(line, ':') + 1, NULL, 16) >> (SIGTERM - 1) & 1;
		else if (text_has_prefix(line, "NSpid:"))
			status.is_first = strstr(line, "\t1\n") != NULL;
		else if (sscanf(line, "Pid: %d", &status.pid) != 1)
			(void) sscanf(line, "PPid: %d", &status.parent);
	fclose(file);
	return status;
}

/*
 * Adds the descendants of the family, and those of the process `adopter`.  Returns false if /proc
 * does not show our PID namespace.
 */
static bool
family_complete(Descendant **family, pid_t adopter)
{
	const struct dirent *entry;
	ProcessStatus one;
	DIR *processes;

	if (read_status("self").pid != getpid() || (processes = opendir("/proc")) == NULL)
		return false;
	for (bool has_grown = true; has_grown; rewinddir(processes))
	{
		has_grown = false;
		while ((entry = readdir(processes)) != NULL)
			if ((one = read_status(entry->d_name)).pid != 0 && !family_has(*family, one.pid) &&
				(one.parent == adopter || family_has(*family, one.parent)))
			{
				family_add(family, one.pid);
				has_grown = true;
			}
	}
	closedir(processes);
	return true;
}

void
kill_family(pid_t program)
{
	Descendant *family = NULL;

	family_add(&family, program);
	(void) family_complete(&family, program);
	for (; family != NULL; family = family->next)
		(void) kill(family->pid, SIGKILL);
}

/* Prints only at the end, because standard error may block, or be a pipe to a stopped process. */
static void
terminate_family(pid_t program)
{
	Descendant *family = NULL;
	pid_t refused = 0;
	bool is_complete;

	family_add(&family, program);
	is_complete = family_complete(&family, getpid());
	for (const Descendant *one = family; one != NULL; one = one->next)
		if (kill(one->pid, SIGTERM) != 0 && errno != ESRCH)
			refused = one->pid;
	for (const Descendant *one = family; one != NULL; one = one->next)
	{
		ProcessStatus now = read_status(ctl_printf("%d", (int) one->pid));

		/* The kernel has dropped the signal for such a process, unless it was in sigwait(). */
		(void) kill(one->pid,
					is_complete && now.is_first && !now.takes_sigterm ? SIGKILL : SIGCONT);
	}
	ctl_complain("the lock is lost: sent SIGTERM to the program");
	if (!is_complete)
		ctl_complain("cannot find the program's children without /proc: they may still run");
	if (refused != 0)
		ctl_complain("no permission to signal process %d: it may still run", (int) refused);
}

/* ==== the supervisor process ==== */

static void
reap_orphans(pid_t program)
{
	for (;;)
	{
		siginfo_t ended = {0};

		if (waitid(P_ALL, 0, &ended, WEXITED | WNOHANG | WNOWAIT) != 0 || ended.si_pid == 0 ||
			ended.si_pid == program)
			return;
		(void) waitpid(ended.si_pid, NULL, 0);
	}
}

static int
supervisor_main(char *const *argv, int lifeline, const char **error)
{
	struct pollfd fds[] = {{.events = POLLIN}, {.fd = lifeline, .events = POLLIN}};
	Program program;
	int status;

	/* With another name, it also survives "killall rusdctl". */
	(void) prctl(PR_SET_NAME, "lock-supervisor", 0, 0, 0);
	(void) prctl(PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0);
	if (!program_start(&program, argv, NULL, SIGTERM, error))
		return EXIT_ERROR;
	fds[0].fd = program.fd;
	while (!program_has_ended(&program))
	{
		reap_orphans(program.pid);
		if (poll(fds, lengthof(fds), -1) < 0 || fds[1].revents == 0)
			continue;
		terminate_family(program.pid);
		fds[1].fd = -1;
	}
	status = program_end(&program, error);
	if (status != 0 || fds[1].fd >= 0)
		return status;
	*error = "session expired";
	return EXIT_ERROR;
}

int
supervise(char *const *argv, int lifeline, const char **error, bool *has_ended)
{
	struct
	{
		int status;
		char error[PIPE_BUF - sizeof(int)];
	} result = {0};
	const char *why = "";
	pid_t supervisor;
	int ends[2];

	*has_ended = true;
	if (pipe2(ends, O_CLOEXEC) != 0 || (supervisor = fork_process(OUTLIVES_PARENT)) < 0)
	{
		*error = ctl_printf("could not start a process: %s", strerror(errno));
		return EXIT_ERROR;
	}
	if (supervisor == 0)
	{
		result.status = supervisor_main(argv, lifeline, &why);
		snprintf(result.error, sizeof(result.error), "%s", why);
		(void) !write(ends[1], &result, sizeof(result));
		_exit(0);
	}
	close(ends[1]);
	*has_ended = read(ends[0], &result, sizeof(result)) == (ssize_t) sizeof(result);
	close(ends[0]);
	(void) waitpid(supervisor, NULL, 0);
	if (!*has_ended)
	{
		*error = "the program's supervisor died: the program got SIGTERM, and the lock will expire";
		return EXIT_ERROR;
	}
	if (result.status != 0)
		*error = ctl_printf("%s", result.error);
	return result.status;
}
