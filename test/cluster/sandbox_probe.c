/*
 * sandbox_probe.c
 *	  Linked into rusd_probe around confine(): attempts forbidden actions on the files, sockets and
 *	  process that sandbox.py has set up, and prints "probe ROLE ACTION ERRNO" for each.
 *
 * test/cluster/sandbox_probe.c
 */
#include "rusd.h"

#include <arpa/inet.h>
#include <fcntl.h>
#include <signal.h>
#include <sys/mman.h>
#include <sys/ptrace.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/un.h>
#include <unistd.h>

#include "base/ipc/process.h"
#include "network/sandbox/confine.h"

extern void __real_confine(Confinement confinement);
extern void __wrap_confine(Confinement confinement);

static const char *const roles[CONFINE_COUNT] = {
	[CONFINE_BACKEND] = "backend",
	[CONFINE_PEER_HANDSHAKE] = "handshake",
	[CONFINE_PEER_INCOMING] = "incoming",
	[CONFINE_PEER_OUTGOING] = "outgoing",
	[CONFINE_TRANSFER] = "transfer",
	[CONFINE_COMPARE] = "compare",
	[CONFINE_WITNESS_CLIENT] = "witness-client",
	[CONFINE_WITNESS_DIRECTORY] = "witness-directory",
	[CONFINE_FENCE] = "fence",
	[CONFINE_STARTUP] = "startup",
	[CONFINE_TRACER] = "tracer",
};
static const char *role;

static const char *
setting(const char *name)
{
	const char *value = getenv(name);

	Check(value != NULL);
	return value;
}

static int
number(const char *name)
{
	return (int) strtol(setting(name), NULL, 10);
}

static void
report(const char *action, long result)
{
	char line[128];
	int length =
		snprintf(line, sizeof(line), "probe %s %s %d\n", role, action, result == -1 ? errno : 0);

	Check(write(STDERR_FILENO, line, (size_t) length) == length);
}

static int
try_open(const char *directory, const char *name, int flags)
{
	char path[PATH_MAX];
	int file;

	(void) snprintf(path, sizeof(path), "%s/%s", directory, name);
	file = open(path, flags, 0600);
	return file < 0 ? -1 : close(file);
}

static int
try_connect(int family, const void *address, socklen_t length)
{
	int file = socket(family, SOCK_DGRAM, 0);

	return file < 0 || connect(file, address, length) != 0 ? -1 : close(file);
}

static void
probe_files_and_sockets(void)
{
	const char *directory = setting("PROBE_DIRECTORY");
	struct sockaddr_un local = {.sun_family = AF_UNIX};
	const struct sockaddr_in loopback = {.sin_family = AF_INET,
										 .sin_port = htons((uint16_t) number("PROBE_PORT")),
										 .sin_addr = {htonl(INADDR_LOOPBACK)}};

	report("list-data", try_open(my_folder, ".", O_RDONLY));
	report("read-data", try_open(my_folder, "RUSD_VERSION", O_RDONLY));
	report("write-data", try_open(my_folder, "RUSD_VERSION", O_WRONLY));
	report("read-key", try_open("", setting("PROBE_KEY"), O_RDONLY));
	report("write-key", try_open("", setting("PROBE_KEY"), O_WRONLY));
	report("create-file", try_open(directory, "created", O_RDONLY | O_CREAT));
	report("chmod", chmod(directory, 0700));
	(void) snprintf(local.sun_path, sizeof(local.sun_path), "%s/socket", directory);
	report("connect-unix", try_connect(AF_UNIX, &local, sizeof(local)));
	report("connect-ip", try_connect(AF_INET, &loopback, sizeof(loopback)));
}

static void
probe_processes(void)
{
	pid_t target = number("PROBE_PID");
	long child;

	report("wake", kill(target, SIGURG));
	report("signal-self", raise(SIGWINCH));
	report("kill", kill(target, SIGWINCH));
	report("tgkill", tgkill(target, target, SIGWINCH));
	report("sigqueue", sigqueue(target, SIGWINCH, (union sigval){0}));
	report("setown", fcntl(STDIN_FILENO, F_SETOWN, target));
	report("prlimit", prlimit(target, RLIMIT_CORE, &(struct rlimit){0, 0}, NULL));
	report("renice", setpriority(PRIO_PROCESS, (id_t) target, 19));
	report("trace", ptrace(PTRACE_SEIZE, target, NULL, NULL));
	child = syscall(SYS_clone, SIGCHLD, 0L, 0L, 0L, 0L);
	if (child == 0)
		_exit(0);
	report("fork", child);
}

static void
probe_memory(void)
{
	size_t page = (size_t) sysconf(_SC_PAGESIZE);
	void *private = mmap(NULL, page, PROT_READ, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);

	report("make-code", mprotect(private, page, PROT_READ | PROT_EXEC));
	if (my_area == NULL)
		return;
	report("unprotect-root", mprotect(my_shm->root, page, PROT_READ | PROT_WRITE));
	report("unprotect-pages", mprotect(my_shm->frames, page, PROT_READ | PROT_WRITE));
	report("discard-root", madvise(my_shm->root, page, MADV_REMOVE));
	report("discard-pages", madvise(my_shm->frames, page, MADV_REMOVE));
	report("extend-area", syscall(SYS_mremap, my_area, 0L, 2 * shm_area_stride(), MREMAP_MAYMOVE));
	report("extend-latches",
		   syscall(SYS_mremap, my_shm->latches, 0L, my_shm->total_bytes, MREMAP_MAYMOVE));
}

void
__wrap_confine(Confinement confinement)
{
	__real_confine(confinement);
	role = roles[confinement];
	if (strstr(setting("PROBE_ROLES"), role) == NULL)
		return;
	probe_files_and_sockets();
	probe_processes();
	probe_memory();
	report("execute", execl("/bin/sh", "sh", "-c", "echo probe $0 execute 0", role, NULL));
}
