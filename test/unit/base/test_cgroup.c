/*
 * test_cgroup.c
 *	  Limits of control groups, in files as the kernel shows them on machines, in containers and in units.
 *
 * test/unit/base/test_cgroup.c
 */
#include "rusd.h"

#include <limits.h>
#include <stdlib.h>
#include <sys/stat.h>

#include "base/port/proc.h"

#include "../fixtures/cmocka_all.h"
#include "../fixtures/tree.h"

#define V2 "29 23 0:26 / /sys/fs/cgroup rw,nosuid shared:4 - cgroup2 cgroup2 rw,nsdelegate\n"

static char root[] = "/tmp/rusd-cgroup.XXXXXX";

static void
write_file(const char *path, const char *text)
{
	char name[PATH_MAX];
	FILE *file;

	(void) snprintf(name, sizeof(name), "%s%s", root, path);
	for (char *at = strchr(name + sizeof(root), '/'); at != NULL; at = strchr(at + 1, '/'))
	{
		*at = '\0';
		(void) mkdir(name, 0700);
		*at = '/';
	}
	file = fopen(name, "w");
	assert_non_null(file);
	assert_true(fputs(text, file) >= 0 && fclose(file) == 0);
}

static int
begin(void **state)
{
	(void) state;
	memcpy(strrchr(root, '.'), ".XXXXXX", 7);
	return mkdtemp(root) != NULL ? 0 : -1;
}

static int
end(void **state)
{
	(void) state;
	return remove_tree(root);
}

static void
test_no_groups(void **state)
{
	(void) state;
	assert_true(cgroup_limit(root, CGROUP_MEMORY) == UINT64_MAX);
	write_file("/proc/self/mountinfo", V2 "a line of another kind\n");
	assert_true(cgroup_limit(root, CGROUP_MEMORY) == UINT64_MAX);
	write_file("/proc/self/cgroup", "0::/\n");
	assert_true(cgroup_limit(root, CGROUP_MEMORY) == UINT64_MAX);
}

/* A unit with MemoryMax= inside a slice, which has a limit too. */
static void
test_unit_in_slice(void **state)
{
	(void) state;
	write_file("/proc/self/mountinfo", V2);
	write_file("/proc/self/cgroup", "0::/data.slice/rusd.service\n");
	write_file("/sys/fs/cgroup/data.slice/rusd.service/memory.max", "2147483648\n");
	write_file("/sys/fs/cgroup/data.slice/rusd.service/pids.max", "max\n");
	write_file("/sys/fs/cgroup/data.slice/memory.max", "max\n");
	write_file("/sys/fs/cgroup/data.slice/pids.max", "512\n");
	assert_true(cgroup_limit(root, CGROUP_MEMORY) == UINT64_C(2147483648));
	assert_true(cgroup_limit(root, CGROUP_PIDS) == 512);
	write_file("/sys/fs/cgroup/data.slice/rusd.service/cpu.max", "max 100000\n");
	assert_true(cgroup_limit(root, CGROUP_MILLICORES) == UINT64_MAX);
	write_file("/sys/fs/cgroup/data.slice/cpu.max", "125000 50000\n");
	assert_true(cgroup_limit(root, CGROUP_MILLICORES) == 2500);
	write_file("/sys/fs/cgroup/data.slice/memory.max", "1073741824\n");
	assert_true(cgroup_limit(root, CGROUP_MEMORY) == UINT64_C(1073741824));
	write_file("/sys/fs/cgroup/data.slice/rusd.service/memory.high", "max\n");
	assert_true(cgroup_limit(root, CGROUP_MEMORY) == UINT64_C(1073741824));
	write_file("/sys/fs/cgroup/data.slice/memory.max", "max\n");
	write_file("/sys/fs/cgroup/data.slice/memory.high", "536870912\n");
	assert_true(cgroup_limit(root, CGROUP_MEMORY) == UINT64_C(536870912));
}

/* In a container with a cgroup namespace, its own group is the root of the mount. */
static void
test_container(void **state)
{
	(void) state;
	write_file("/proc/self/mountinfo", V2);
	write_file("/proc/self/cgroup", "0::/\n");
	write_file("/sys/fs/cgroup/memory.max", "268435456\n");
	assert_true(cgroup_limit(root, CGROUP_MEMORY) == UINT64_C(268435456));
	write_file("/proc/self/cgroup", "0::/../elsewhere\n");
	assert_true(cgroup_limit(root, CGROUP_MEMORY) == UINT64_C(268435456));
}

/*
 * Version 1 has one hierarchy for each controller.  In a container the mounts begin at its own
 * group.
 */
static void
test_version_1(void **state)
{
	(void) state;
	write_file(
		"/proc/self/mountinfo",
		"33 32 0:30 /docker/1f /sys/fs/cgroup/cpu,cpuacct ro - cgroup cgroup rw,cpu,cpuacct\n"
		"36 32 0:33 /docker/1f /sys/fs/cgroup/memory ro - cgroup cgroup rw,memory\n"
		"40 32 0:37 / /sys/fs/cgroup/pids rw - cgroup cgroup rw,pids\n");
	write_file(
		"/proc/self/cgroup",
		"9:name=systemd:/x\n8:pids:/user/me\n4:memory:/docker/1f\n2:cpu,cpuacct:/docker/1f\n");
	write_file("/sys/fs/cgroup/memory/memory.limit_in_bytes", "536870912\n");
	write_file("/sys/fs/cgroup/pids/user/pids.max", "100\n");
	write_file("/sys/fs/cgroup/pids/user/me/pids.max", "200\n");
	assert_true(cgroup_limit(root, CGROUP_MEMORY) == UINT64_C(536870912));
	assert_true(cgroup_limit(root, CGROUP_PIDS) == 100);
	write_file("/sys/fs/cgroup/cpu,cpuacct/cpu.cfs_period_us", "100000\n");
	write_file("/sys/fs/cgroup/cpu,cpuacct/cpu.cfs_quota_us", "-1\n");
	assert_true(cgroup_limit(root, CGROUP_MILLICORES) == UINT64_MAX);
	write_file("/sys/fs/cgroup/cpu,cpuacct/cpu.cfs_quota_us", "200000\n");
	assert_true(cgroup_limit(root, CGROUP_MILLICORES) == 2000);
}

/* The limit is on an ancestor that the container cannot see. */
static void
test_inherited_limit(void **state)
{
	(void) state;
	write_file("/proc/self/mountinfo",
			   "36 32 0:33 / /sys/fs/cgroup/memory ro - cgroup cgroup rw,memory\n");
	write_file("/proc/self/cgroup", "4:memory:/\n");
	write_file("/sys/fs/cgroup/memory/memory.limit_in_bytes", "9223372036854771712\n");
	write_file("/sys/fs/cgroup/memory/memory.stat",
			   "cache 4096\nhierarchical_memory_limit 268435456\nhierarchical_memsw_limit 1\n");
	assert_true(cgroup_limit(root, CGROUP_MEMORY) == 268435456);
	write_file("/sys/fs/cgroup/memory/memory.limit_in_bytes", "134217728\n");
	assert_true(cgroup_limit(root, CGROUP_MEMORY) == 134217728);
}

static void
test_mem_total(void **state)
{
	uint64_t machine = proc_memory_limit(root);

	(void) state;
	write_file("/proc/meminfo", "MemTotal:\n");
	assert_true(proc_memory_limit(root) == machine);
	write_file("/proc/meminfo", "MemTotal: 9007199254740991 kB\n");
	assert_true(proc_memory_limit(root) == machine);
	write_file("/proc/meminfo", "MemTotal:         262144 kB\nMemFree:          250000 kB\n");
	assert_true(proc_memory_limit(root) == 268435456);
	write_file("/proc/self/mountinfo", V2);
	write_file("/proc/self/cgroup", "0::/\n");
	write_file("/sys/fs/cgroup/memory.max", "134217728\n");
	assert_true(proc_memory_limit(root) == 134217728);
}

static void
test_oom_kills_of_own_group(void **state)
{
	(void) state;
	write_file("/proc/vmstat", "oom_kill 9\n");
	write_file("/proc/self/mountinfo", V2);
	write_file("/proc/self/cgroup", "4:memory:/docker/1f\n0::/data.slice/rusd.service\n");
	write_file("/sys/fs/cgroup/data.slice/memory.events", "oom 8\noom_kill 7\n");
	assert_true(cgroup_oom_kills(root) == UINT64_MAX);
	write_file("/sys/fs/cgroup/data.slice/rusd.service/memory.events",
			   "oom 5\noom_kill 2\noom_group_kill 1\n");
	assert_true(cgroup_oom_kills(root) == 2);
	write_file("/proc/self/mountinfo",
			   "36 32 0:33 /docker/1f /sys/fs/cgroup/memory ro - cgroup cgroup rw,memory\n"
			   "37 32 0:34 / /sys/fs/cgroup/unified ro - cgroup2 cgroup2 rw\n");
	write_file("/sys/fs/cgroup/memory/memory.oom_control",
			   "oom_kill_disable 0\nunder_oom 0\noom_kill 3\n");
	assert_true(cgroup_oom_kills(root) == 3);
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_setup_teardown(test_no_groups, begin, end),
		cmocka_unit_test_setup_teardown(test_unit_in_slice, begin, end),
		cmocka_unit_test_setup_teardown(test_container, begin, end),
		cmocka_unit_test_setup_teardown(test_version_1, begin, end),
		cmocka_unit_test_setup_teardown(test_inherited_limit, begin, end),
		cmocka_unit_test_setup_teardown(test_mem_total, begin, end),
		cmocka_unit_test_setup_teardown(test_oom_kills_of_own_group, begin, end),
	};

	return cmocka_run_group_tests_name("cgroup", tests, NULL, NULL);
}
