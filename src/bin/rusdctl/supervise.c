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

/* Returns the first two IDs in /proc/NAME/stat, or false if the process is gone. */
static bool
read_process_ids(const char *name, pid_t *pid, pid_t *parent)
{
	char path[sizeof("/proc//stat") + NAME_MAX], text[256] = {0};
	const char *name_end;
	int file;

	snprintf(path, sizeof(path), "/proc/%s/stat", name);
	if ((file = open(path, O_RDONLY | O_CLOEXEC)) < 0)
		return false;
	(void) !read(file, text, sizeof(text) - 1);
	close(file);
	name_end = strrchr(text, ')');
	return name_end != NULL && sscanf(text, "%d", pid) == 1 &&
		   sscanf(name_end, ") %*c %d", parent) == 1;
}

/*
 * Adds the descendants of the family, and those of the process `adopter`.  Returns false if /proc
 * does not show our PID namespace.
 */
static bool
family_complete(Descendant **family, pid_t adopter)
{
	const struct dirent *entry;
	pid_t pid, parent;
	DIR *processes;

	if (!read_process_ids("self", &pid, &parent) || pid != getpid() ||
		(processes = opendir("/proc")) == NULL)
		return false;
	for (bool has_grown = true; has_grown; rewinddir(processes))
	{
		has_grown = false;
		while ((entry = readdir(processes)) != NULL)
			if (read_process_ids(entry->d_name, &pid, &parent) && !family_has(*family, pid) &&
				(parent == adopter || family_has(*family, parent)))
			{
				family_add(family, pid);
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
		(void) kill(one->pid, SIGCONT);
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
