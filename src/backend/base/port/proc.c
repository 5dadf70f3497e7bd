/*
 * proc.c
 *	  What the kernel tells of processes: in /proc, and of control groups.
 *
 * src/backend/base/port/proc.c
 */
#include "rusd.h"

#include <fcntl.h>
#include <limits.h>
#include <sched.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "base/port/proc.h"
#include "base/port/sharedmap.h"

/* ==== /proc ==== */

bool
proc_read(pid_t pid, const char *name, char *text, size_t size)
{
	char path[64];
	ssize_t length;
	int file;

	(void) snprintf(path, sizeof(path), "/proc/%d/%s", (int) pid, name);
	file = open(path, O_RDONLY | O_CLOEXEC);
	if (file < 0)
		return false;
	length = read(file, text, size - 1);
	close(file);
	if (length <= 0)
		return false;
	text[length] = '\0';
	return true;
}

uint64_t
proc_kilobytes(const char *text, const char *name)
{
	const char *line = strstr(text, name);

	return line == NULL ? 0 : strtoull(line + strlen(name), NULL, 10) * 1024;
}

/* ==== limits of control groups ==== */

/*
 * Control groups are nested, and the limit of each group around the process holds for it too.  So
 * this reads all of them, up to the root of the mount.  A container cannot see the groups beyond
 * that, but version 1 reports their memory limit.
 */

typedef struct Controller
{
	const char *name;
	const char *file; /* name of the file with the limit in version 2 */
	const char *file_v1;
	/* A limit on time has a period.  It follows in the same file in version 2, and stands here in version 1. */
	const char *period_v1;
	const char *throttle; /* a second limit in version 2, or NULL */
	/* A line of memory.stat in version 1 that also covers invisible ancestors, or NULL. */
	const char *inherited_v1;
} Controller;

static const Controller controllers[] = {
	[CGROUP_MEMORY] = {"memory", "memory.max", "memory.limit_in_bytes", NULL, "memory.high",
					   "hierarchical_memory_limit "},
	[CGROUP_PIDS] = {"pids", "pids.max", "pids.max", NULL, NULL, NULL},
	[CGROUP_MILLICORES] = {"cpu", "cpu.max", "cpu.cfs_quota_us", "cpu.cfs_period_us", NULL, NULL},
};

/* One line of /proc/self/mountinfo. */
typedef struct Mount
{
	char root[PATH_MAX]; /* the control group that is mounted at `point` */
	char point[PATH_MAX];
	char type[32];
	char options[256];
} Mount;

static bool
list_has(const char *list, const char *word)
{
	size_t length = strlen(word);

	for (;;)
	{
		size_t item = strcspn(list, ",");

		if (item == length && memcmp(list, word, length) == 0)
			return true;
		if (list[item] == '\0')
			return false;
		list += item + 1;
	}
}

static FILE *
cgroup_open_file(const char *root, const char *mount, const char *group, const char *name)
{
	char *path;
	FILE *file;

	if (asprintf(&path, "%s%s%s/%s", root, mount, group, name) < 0)
		return NULL;
	file = fopen(path, "re");
	free(path);
	return file;
}

/*
 * Finds the control group of this process.  In version 1, `controller` is the controller whose
 * hierarchy is meant.  In version 2 it is NULL.
 */
static bool
own_group(const char *root, const char *controller, char group[PATH_MAX])
{
	FILE *file = cgroup_open_file(root, "/proc/self", "", "cgroup");
	char *line = NULL;
	size_t size = 0;
	bool found = false;

	while (file != NULL && !found && getline(&line, &size, file) > 0)
	{
		char *list = strchr(line, ':');
		char *path = list != NULL ? strchr(list + 1, ':') : NULL;

		if (path == NULL)
			continue;
		*path++ = '\0';
		path[strcspn(path, "\n")] = '\0';
		found = controller == NULL ? list[1] == '\0' : list_has(list + 1, controller);
		if (found)
			(void) snprintf(group, PATH_MAX, "%s", path);
	}
	free(line);
	if (file != NULL)
		fclose(file);
	return found;
}

/* Reads up to two numbers.  Returns how many there are; "max" and -1 are none. */
static int
read_numbers(FILE *file, long long *first, long long *second)
{
	int found;

	if (file == NULL)
		return 0;
	found = fscanf(file, "%lld %lld", first, second);
	fclose(file);
	return found > 0 && *first >= 0 ? found : 0;
}

/* Returns the number on the line that begins with `name`, or UINT64_MAX.  Closes the file. */
static uint64_t
read_named_number(FILE *file, const char *name)
{
	uint64_t value = UINT64_MAX;
	char line[256];

	if (file == NULL)
		return value;
	while (value == UINT64_MAX && fgets(line, sizeof(line), file) != NULL)
		if (strncmp(line, name, strlen(name)) == 0)
			value = strtoull(line + strlen(name), NULL, 10);
	fclose(file);
	return value;
}

static uint64_t
read_limit(const char *root, const Mount *mount, const char *group, const Controller *controller)
{
	bool is_v1 = strcmp(mount->type, "cgroup") == 0;
	const char *name = is_v1 ? controller->file_v1 : controller->file;
	long long value, period = 1, unused;

	if (read_numbers(cgroup_open_file(root, mount->point, group, name), &value, &period) == 0)
		return UINT64_MAX;
	if (is_v1 && controller->period_v1 != NULL &&
		read_numbers(cgroup_open_file(root, mount->point, group, controller->period_v1), &period,
					 &unused) == 0)
		return UINT64_MAX;
	if (controller->period_v1 == NULL)
		return (uint64_t) value;
	/* The kernel limits a quota to 2^44 microseconds. */
	return period > 0 ? ((uint64_t) value * 1000 + (uint64_t) period - 1) / (uint64_t) period
					  : UINT64_MAX;
}

/* Returns the part of `group` that is a path below the mount point. */
static char *
group_in_mount(const Mount *mount, char *group)
{
	size_t above = strcmp(mount->root, "/") == 0 ? 0 : strlen(mount->root);

	if (strncmp(group, mount->root, above) == 0 && group[above] == '/' &&
		group[above + 1] != '\0' && strncmp(group, "/..", 3) != 0)
		return group + above;
	return strchr(group, '\0');
}

static uint64_t
least_around(const char *root, const Mount *mount, char *group, const Controller *controller)
{
	uint64_t least = UINT64_MAX;

	if (controller->inherited_v1 != NULL && strcmp(mount->type, "cgroup") == 0)
		least = read_named_number(cgroup_open_file(root, mount->point, group, "memory.stat"),
								  controller->inherited_v1);
	for (;;)
	{
		uint64_t here = read_limit(root, mount, group, controller);
		char *last = strrchr(group, '/');
		long long high, unused;

		least = Min(least, here);
		if (controller->throttle != NULL &&
			read_numbers(cgroup_open_file(root, mount->point, group, controller->throttle), &high,
						 &unused) > 0)
			least = Min(least, (uint64_t) high);
		if (last == NULL)
			return least;
		*last = '\0';
	}
}

static bool
read_mount(const char *line, Mount *mount)
{
	const char *rest = strstr(line, " - ");

	return rest != NULL &&
		   sscanf(line, "%*s %*s %*s %4095s %4095s", mount->root, mount->point) == 2 &&
		   sscanf(rest, " - %31s %*s %255s", mount->type, mount->options) == 2;
}

/* Returns a value of `group`, or UINT64_MAX if this mount has none.  May shorten `group`. */
typedef uint64_t GroupReader(const char *root, const Mount *mount, char *group,
							 const Controller *controller);

static uint64_t
least_of_mounts(const char *root, const Controller *controller, GroupReader *read_group)
{
	FILE *mounts = cgroup_open_file(root, "/proc/self", "", "mountinfo");
	char *line = NULL;
	size_t size = 0;
	uint64_t least = UINT64_MAX;
	char group[PATH_MAX];
	Mount mount;

	while (mounts != NULL && getline(&line, &size, mounts) > 0)
	{
		uint64_t here = UINT64_MAX;

		if (!read_mount(line, &mount))
			continue;
		if (strcmp(mount.type, "cgroup2") == 0 && own_group(root, NULL, group))
			here = read_group(root, &mount, group_in_mount(&mount, group), controller);
		else if (strcmp(mount.type, "cgroup") == 0 && list_has(mount.options, controller->name) &&
				 own_group(root, controller->name, group))
			here = read_group(root, &mount, group_in_mount(&mount, group), controller);
		least = Min(least, here);
	}
	free(line);
	if (mounts != NULL)
		fclose(mounts);
	return least;
}

uint64_t
cgroup_limit(const char *root, CgroupLimit limit)
{
	return least_of_mounts(root, &controllers[limit], least_around);
}

uint64_t
proc_memory_limit(const char *root)
{
	long pages = sysconf(_SC_PHYS_PAGES);
	long bytes = sysconf(_SC_PAGESIZE);
	uint64_t machine = pages > 0 && bytes > 0 ? (uint64_t) pages * (uint64_t) bytes : 1 << 30;
	/* LXCFS shows a container's limit here, but sysconf() still reports the host's memory. */
	uint64_t kib = read_named_number(cgroup_open_file(root, "/proc", "", "meminfo"), "MemTotal:");
	uint64_t allowed = cgroup_limit(root, CGROUP_MEMORY);

	if (kib > 0 && kib < machine / 1024)
		machine = kib * 1024;
	return Min(machine, allowed);
}

/* The kernel counts a kill in the victim's cgroup, whichever limit has caused it. */
static uint64_t
read_oom_kills(const char *root, const Mount *mount, char *group, const Controller *controller)
{
	const char *name = strcmp(mount->type, "cgroup") == 0 ? "memory.oom_control" : "memory.events";

	(void) controller;
	return read_named_number(cgroup_open_file(root, mount->point, group, name), "oom_kill ");
}

uint64_t
cgroup_oom_kills(const char *root)
{
	return least_of_mounts(root, &controllers[CGROUP_MEMORY], read_oom_kills);
}

/* ==== constants that all processes share ==== */

/*
 * The loader writes addresses into some pages, and then makes them read-only.  To the kernel these
 * pages are still private memory, which it promises to each new process.  So they are replaced by a
 * mapping of a sealed file in memory with the same bytes, which nobody can make writable.
 */

/* Each library has one such mapping.  What exceeds the number stays as it is. */
#define MAPPINGS_MAX 64

typedef struct Mapping
{
	uint8_t *begin;
	size_t length;
} Mapping;

/*
 * Finds the mappings of files that are private and read-only, and in which something was written.
 * Returns how many there are; without /proc none.
 */
static int
find_mappings(Mapping found[MAPPINGS_MAX])
{
	FILE *maps = fopen("/proc/self/smaps", "re");
	char line[512];
	Mapping now = {0};
	bool fits = false;
	int count = 0;

	while (maps != NULL && count < MAPPINGS_MAX && fgets(line, sizeof(line), maps) != NULL)
	{
		uintptr_t begin, end;
		unsigned long inode, kilobytes;
		char rights[5];

		if (sscanf(line, "%" SCNxPTR "-%" SCNxPTR " %4s %*x %*s %lu", &begin, &end, rights,
				   &inode) == 4)
		{
			now = (Mapping){(uint8_t *) begin, end - begin};
			fits = inode != 0 && strcmp(rights, "r--p") == 0;
		}
		else if (fits && sscanf(line, "Anonymous: %lu", &kilobytes) == 1 && kilobytes > 0)
			found[count++] = now;
	}
	if (maps != NULL)
		(void) fclose(maps);
	return count;
}

/* The address sanitizer stops write() because there are gaps between the variables. */
static bool
copy_to_file(int file, const Mapping *mappings, int count)
{
	for (int i = 0; i < count; i++)
		if (syscall(SYS_write, file, mappings[i].begin, mappings[i].length) !=
			(long) mappings[i].length)
			return false;
	return fcntl(file, F_ADD_SEALS, F_SEAL_FUTURE_WRITE | F_SEAL_GROW | F_SEAL_SHRINK) == 0;
}

size_t
constants_share(void)
{
	Mapping found[MAPPINGS_MAX];
	int count = find_mappings(found);
	int file = memfd_create("rusd-constants", MFD_CLOEXEC | MFD_ALLOW_SEALING);
	off_t offset = 0;
	size_t shared = 0;

	/* If the kernel refuses anything, the constants stay as they are, which costs only memory. */
	if (file < 0)
		return 0;
	if (copy_to_file(file, found, count))
		for (int i = 0; i < count; i++)
		{
			if (shared_map(found[i].begin, found[i].length, PROT_READ, MAP_FIXED, file, offset) !=
				MAP_FAILED)
				shared += found[i].length;
			offset += (off_t) found[i].length;
		}
	close(file);
	return shared;
}

/* ==== cores ==== */

static uint64_t millicores_allowed = UINT64_MAX;

void
proc_read_core_limit(void)
{
	millicores_allowed = Max(cgroup_limit("", CGROUP_MILLICORES), 1);
}

uint32_t
proc_millicores(void)
{
	cpu_set_t cores;

	return sched_getaffinity(0, sizeof(cores), &cores) == 0
			   ? (uint32_t) Min((uint64_t) CPU_COUNT(&cores) * 1000, millicores_allowed)
			   : 1000;
}

uint32_t
proc_cores(void)
{
	return (proc_millicores() + 999) / 1000;
}
