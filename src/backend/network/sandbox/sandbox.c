/*
 * sandbox.c
 *	  The system call allowlist, and the interface to seccomp, Landlock and mseal().
 *
 * src/backend/network/sandbox/sandbox.c
 */
#include "rusd.h"

#include <fcntl.h>
#include <linux/fiemap.h>
#include <linux/fs.h>
#include <linux/sockios.h>
#include <netinet/in.h>
#include <sched.h>
#include <seccomp.h>
#include <signal.h>
#include <sys/ioctl.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/resource.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

#include "base/port/fork.h"
#include "network/sandbox/sandbox.h"

#ifndef SYS_mseal
#define SYS_mseal 462
#endif

#define FILTER_MAX 512 /* instructions */
/* A placeholder in compiled filters, which each process replaces with its PID. */
#define OWN_PID 0x7ffffff1

/* clang-format off */
#define BITS(n, mask, value) {n, SCMP_CMP_MASKED_EQ, mask, value}
#define IS(n, value) BITS(n, UINT32_MAX, value)
#define LACKS(n, flags) BITS(n, flags, 0)
#define IS_NULL(n) {n, SCMP_CMP_EQ, 0, 0}
#define ANY {0}
/* clang-format on */

/* libseccomp skips the calls that this architecture does not have. */
static const struct
{
	unsigned group;
	const char *names;
	struct scmp_arg_cmp arguments[2];
} allowlist[] = {
	{0, "read readv pread64 write writev recvfrom recvmsg shutdown close", {ANY}},
	{0, "poll ppoll epoll_create1 epoll_ctl epoll_wait epoll_pwait futex sched_yield", {ANY}},
	{0, "clock_gettime clock_nanosleep gettimeofday time getrandom getrusage sysinfo", {ANY}},
	{0, "getpid getppid gettid getuid geteuid getgid getegid sched_getaffinity", {ANY}},
	{0, "rt_sigaction rt_sigprocmask rt_sigreturn sigaltstack restart_syscall", {ANY}},
	{0, "brk munmap mremap rseq set_robust_list exit exit_group", {ANY}},
	{0, "getsockopt getsockname getpeername", {ANY}},
	{0, "setsockopt", {IS(1, SOL_SOCKET)}},
	{0, "setsockopt", {IS(1, IPPROTO_TCP)}},
	{0, "sendto", {LACKS(3, MSG_FASTOPEN)}}, /* an implicit connect() */
	{0, "sendmsg", {LACKS(2, MSG_FASTOPEN)}},
	{0, "ioctl", {IS(1, SIOCOUTQ)}},
	{0, "fcntl", {IS(1, F_GETFL)}},
	{0, "fcntl", {IS(1, F_SETFL), LACKS(2, O_ASYNC)}}, /* would send SIGIO */
	{0, "mmap mprotect", {LACKS(2, PROT_EXEC)}},
	{0, "madvise", {IS(2, MADV_DONTNEED)}},
	{0, "madvise", {IS(2, MADV_RANDOM)}},
	{0, "madvise", {IS(2, MADV_WILLNEED)}},
	{0, "madvise", {IS(2, MADV_DONTDUMP)}},
	{0, "madvise", {IS(2, MADV_HUGEPAGE)}},
	{0, "madvise", {IS(2, MADV_NOHUGEPAGE)}},
	{0, "clone", {BITS(0, CLONE_THREAD, CLONE_THREAD)}},
	{0, "kill", {IS(1, SIGURG)}},
	{0, "kill tgkill", {IS(0, OWN_PID)}},
	{0, "prctl", {IS(0, PR_SET_NAME)}},
	{0, "prlimit64", {IS_NULL(2)}},
	{0, "setpriority", {IS(0, PRIO_PROCESS), IS(1, 0)}},
	{SANDBOX_READ, "openat", {LACKS(2, O_ACCMODE | O_CREAT | O_TRUNC)}},
	{SANDBOX_READ, "fstat newfstatat statx fstatfs access faccessat faccessat2", {ANY}},
	{SANDBOX_READ, "lseek fadvise64 getdents64 readlinkat", {ANY}},
	{SANDBOX_READ, "fcntl", {IS(1, F_SETFD)}},
	{SANDBOX_READ, "ioctl", {IS(1, TCGETS)}}, /* stdio, on a device */
	{SANDBOX_READ, "prctl", {IS(0, PR_SET_NO_NEW_PRIVS)}},
	{SANDBOX_READ, "landlock_create_ruleset landlock_add_rule landlock_restrict_self", {ANY}},
	{SANDBOX_READ, "seccomp", {LACKS(1, UINT32_MAX & ~SECCOMP_FILTER_FLAG_SPEC_ALLOW)}},
	{SANDBOX_WRITE, "openat pwrite64 ftruncate fallocate fsync fdatasync sync_file_range", {ANY}},
	{SANDBOX_WRITE, "umask mkdirat linkat symlinkat unlinkat renameat renameat2", {ANY}},
	{SANDBOX_WRITE, "fcntl", {IS(1, F_OFD_GETLK)}},
	{SANDBOX_WRITE, "ioctl", {IS(1, FS_IOC_GETFLAGS)}},
	{SANDBOX_WRITE, "ioctl", {IS(1, FS_IOC_SETFLAGS)}},
	{SANDBOX_WRITE, "ioctl", {IS(1, FS_IOC_FIEMAP)}},
	{SANDBOX_ACCEPT, "accept4", {ANY}},
	{SANDBOX_INET, "bind connect uname", {ANY}},
	{SANDBOX_INET, "socket", {IS(0, AF_INET)}},
	{SANDBOX_INET, "socket", {IS(0, AF_INET6)}},
	{SANDBOX_INET, "setsockopt", {IS(1, IPPROTO_IPV6), IS(2, IPV6_V6ONLY)}},
	{SANDBOX_INET, "ioctl", {IS(1, SIOCGIFINDEX)}}, /* IPv6 zones */
	{SANDBOX_INET, "ioctl", {IS(1, SIOCGIFNAME)}},
	{SANDBOX_UNIX, "socket", {IS(0, AF_UNIX)}},
};

SandboxSupport sandbox_support;
static void (*report_denial)(int call);

/* ---- seccomp ---- */

/* Returns 0 or -errno, like libseccomp. */
static int
allow_calls(scmp_filter_ctx context, const char *names, const struct scmp_arg_cmp arguments[2])
{
	unsigned count = (arguments[0].op != 0) + (arguments[1].op != 0);
	char name[32];
	int result = 0;

	for (int length; result == 0 && sscanf(names, "%31s%n", name, &length) == 1; names += length)
		result = seccomp_rule_add_array(context, SCMP_ACT_ALLOW, seccomp_syscall_resolve_name(name),
										count, arguments);
	return result;
}

/* Returns 0 or -errno. */
static int
write_filter(const Sandbox *sandbox, int file)
{
	scmp_filter_ctx context = seccomp_init(SCMP_ACT_TRAP);
	int result;

	if (context == NULL)
		return -ENOMEM;
	/* The kernel evaluates a new filter for every call number, which a binary tree speeds up. */
	(void) seccomp_attr_set(context, SCMP_FLTATR_CTL_OPTIMIZE, 2);
	/* A filter cannot inspect the flags of clone3().  glibc falls back to clone(). */
	result = seccomp_rule_add(context, SCMP_ACT_ERRNO(ENOSYS), SCMP_SYS(clone3), 0);
	for (size_t i = 0; result == 0 && i < lengthof(allowlist); i++)
		if ((allowlist[i].group & ~sandbox->calls) == 0)
			result = allow_calls(context, allowlist[i].names, allowlist[i].arguments);
	return result == 0 ? seccomp_export_bpf(context, file) : result;
}

/* Uses a child, because every backend would inherit the heap that libseccomp leaves behind. */
bool
sandbox_compile(Sandbox *sandbox)
{
	struct sock_filter code[FILTER_MAX];
	ssize_t bytes = 0;
	int file, status;
	pid_t child;

	if (!sandbox_support.seccomp)
		return true;
	if ((file = memfd_create("rusd-filter", MFD_CLOEXEC)) < 0)
		return false;
	if ((child = fork_process(OUTLIVES_PARENT)) == 0)
		_exit(-write_filter(sandbox, file));
	if (child > 0 && waitpid(child, &status, 0) == child)
	{
		errno = WIFEXITED(status) ? WEXITSTATUS(status) : EINTR;
		if (status == 0)
			bytes = pread(file, code, sizeof(code), 0);
	}
	close(file);
	if (bytes <= 0)
		return false;
	sandbox->filter.len = (unsigned short) ((size_t) bytes / sizeof(code[0]));
	sandbox->filter.filter = malloc((size_t) bytes);
	Check((size_t) bytes < sizeof(code) && sandbox->filter.filter != NULL);
	memcpy(sandbox->filter.filter, code, (size_t) bytes);
	return true;
}

/* [sandbox-2] ENOSYS makes a library that tries a new system call fall back to an older one. */
static void
denial_handler(int signal_number, siginfo_t *info, void *context)
{
	static volatile sig_atomic_t last = -1;
	mcontext_t *machine = &((ucontext_t *) context)->uc_mcontext;
	int saved_errno = errno;

	(void) signal_number;
	if (info->si_code <= 0)
		return; /* sent by a process */
#if defined(__x86_64__)
	machine->gregs[REG_RAX] = -ENOSYS;
#elif defined(__aarch64__)
	machine->regs[0] = (uint64_t) -ENOSYS;
#else
#define UNKNOWN_ARCHITECTURE
	(void) machine;
#endif
	if (last != info->si_syscall)
		report_denial(last = info->si_syscall);
	errno = saved_errno;
}

/*
 * Without SPEC_ALLOW, kernels before 5.16 turn on costly speculation mitigations.  gVisor rejects the
 * flag.
 */
static bool
load_filter(const struct sock_fprog *filter)
{
	long flags = SECCOMP_FILTER_FLAG_SPEC_ALLOW;

	return syscall(SYS_seccomp, SECCOMP_SET_MODE_FILTER, flags, filter) == 0 ||
		   (errno == EINVAL && syscall(SYS_seccomp, SECCOMP_SET_MODE_FILTER, 0L, filter) == 0);
}

static bool
install_filter(const struct sock_fprog *filter)
{
	const struct sigaction action = {.sa_sigaction = denial_handler, .sa_flags = SA_SIGINFO};
	struct sock_filter code[FILTER_MAX];
	sigset_t set;

	memcpy(code, filter->filter, filter->len * sizeof(code[0]));
	for (int i = 0; i < filter->len; i++)
		if (code[i].k == OWN_PID)
			code[i].k = (uint32_t) getpid();
	sigemptyset(&set);
	sigaddset(&set, SIGSYS);
	return sigaction(SIGSYS, &action, NULL) == 0 && sigprocmask(SIG_UNBLOCK, &set, NULL) == 0 &&
		   prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0) == 0 &&
		   load_filter(&(struct sock_fprog){filter->len, code});
}

/* ---- Landlock ---- */

static bool
grant_path(int ruleset, int directory, const char *name, uint64_t access)
{
	struct landlock_path_beneath_attr rule = {.allowed_access = access};
	bool done;

	rule.parent_fd = openat(directory, name, O_PATH | O_CLOEXEC);
	if (rule.parent_fd < 0)
		return errno == ENOENT || errno == EACCES;
	done = syscall(SYS_landlock_add_rule, ruleset, LANDLOCK_RULE_PATH_BENEATH, &rule, 0) == 0;
	close(rule.parent_fd);
	return done;
}

static bool
restrict_files(const Sandbox *sandbox, int directory)
{
	long version = syscall(SYS_landlock_create_ruleset, NULL, 0, LANDLOCK_CREATE_RULESET_VERSION);
	/* MAKE_SYM is the highest access right of version 1. */
	uint64_t handled = (2 * LANDLOCK_ACCESS_FS_MAKE_SYM - 1) | (version >= 3 ? FILES_TRUNCATE : 0);
	struct landlock_ruleset_attr attributes = {.handled_access_fs = handled};
	int ruleset = (int) syscall(SYS_landlock_create_ruleset, &attributes, sizeof(attributes), 0);
	bool done = true;

	if (ruleset < 0)
		return false;
	for (size_t i = 0; done && i < lengthof(sandbox->grants); i++)
		if (sandbox->grants[i].path != NULL && (directory >= 0 || *sandbox->grants[i].path == '/'))
			done = grant_path(ruleset, directory, sandbox->grants[i].path,
							  sandbox->grants[i].access & handled);
	done = done && prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0) == 0 &&
		   syscall(SYS_landlock_restrict_self, ruleset, 0) == 0;
	close(ruleset);
	return done;
}

/* ---- all mechanisms ---- */

bool
sandbox_enter(const Sandbox *sandbox, int directory)
{
	return (!sandbox_support.landlock || restrict_files(sandbox, directory)) &&
		   (!sandbox_support.seccomp || install_filter(&sandbox->filter));
}

bool
sandbox_seal(const void *begin, const void *end)
{
	return !sandbox_support.mseal ||
		   syscall(SYS_mseal, begin, (uintptr_t) end - (uintptr_t) begin, 0L) == 0;
}

/* Uses a child, because an outer filter such as systemd's may kill the process that tries. */
static bool
probe_mechanism(bool *mechanism)
{
	int status;
	pid_t child = fork_process(OUTLIVES_PARENT);

	if (child == 0)
	{
		struct sock_filter allow = BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_ALLOW);

		(void) prctl(PR_SET_DUMPABLE, 0, 0, 0, 0); /* SIGSYS would dump core */
		*mechanism = true;
		_exit(!sandbox_seal(NULL, NULL) || !sandbox_enter(&(Sandbox){.filter = {1, &allow}}, -1));
	}
	if (child < 0 || waitpid(child, &status, 0) != child)
		return false;
	*mechanism = status == 0;
	return true;
}

bool
sandbox_init(void (*report)(int call))
{
	report_denial = report;
	tzset(); /* the first gmtime_r() would open /etc/localtime */
#ifndef UNKNOWN_ARCHITECTURE
	if (!probe_mechanism(&sandbox_support.seccomp))
		return false;
#endif
	return probe_mechanism(&sandbox_support.landlock) && probe_mechanism(&sandbox_support.mseal);
}
