/*
 * sizing.c
 *	  Computes the size of shared memory, the number of connections, and how much memory the node can use.
 *
 * src/backend/postmaster/sizing.c
 */
#include "rusd.h"

#include <sys/resource.h>
#include <unistd.h>

#include "compare/compare.h"
#include "ipc/area.h"
#include "ipc/marks.h"
#include "ipc/slot.h"
#include "pagecache/checkpoint.h"
#include "pagecache/page.h"
#include "port/proc.h"
#include "postmaster_int.h"
#include "session/memory.h"
#include "store/store.h"
#include "tls/contexts.h"
#include "utils/config.h"
#include "utils/log.h"
#include "wal/recovery.h"

/* Slots of the processes compare, archiver and collector. */
#define HELPER_SLOTS 3
/*
 * This many connections to --listen-metrics-urls are allowed in addition to --max-connections.
 * Otherwise a health probe might find no free connection, and a supervisor would kill a healthy
 * member.
 */
#define METRICS_SLOTS 6
/*
 * This many connections to unix sockets are allowed in addition to --max-connections, so that an
 * operator can always connect.
 */
#define LOCAL_SLOTS 3

/*
 * One place in so many is reserved for clients at other addresses than the one that has used up
 * --max-connections.
 */
#define SPARE_PART 8

#define MIB ((uint64_t) 1024 * 1024)
/*
 * The data file may grow to this size, or to about twice its size at the start if that is larger.
 * There is a limit, because each process needs address space for three times this size.
 */
#define DATA_MOST (1024 * 1024 * MIB)
/* The shared buffers that are reserved for the entry that is being applied. */
#define ENTRY_BYTES (128 * MIB)
/*
 * The most that a backend takes besides its --backend-memory: variables, stack, heap, buffers,
 * MEMORY_FREE, page copies for trees of 5 levels, and what the kernel keeps for a process.  An idle
 * one takes less than half of it.
 */
#define BACKEND_FIXED (576 * 1024 + 6 * SHM_COPY_SET_BYTES)
/* The session, certificates and records of a TLS connection. */
#define TLS_FIXED (384 * 1024)
#define SOCKET_BUFFERS (256 * 1024)
/* What an idle connection takes, with its part of the kernel's memory. */
#define BACKEND_IDLE (256 * 1024)
#define TLS_IDLE (128 * 1024)
/*
 * Processes of other programs, and their threads, also count against the machine's limits on the
 * number of processes.
 */
#define PROCESSES_SPARE 32

/* Returns true if the list has a URL with this scheme. */
static bool
has_scheme(const char *list, const char *scheme)
{
	ConfigUrl urls[CONFIG_SERVED_MAX];
	int count = *list == '\0' ? 0 : config_urls(list, urls, CONFIG_SERVED_MAX);

	for (int i = 0; i < count; i++)
	{
		if (strcmp(urls[i].scheme, scheme) == 0)
			return true;
	}
	return false;
}

static uint64_t
round_up_to_power(uint64_t value)
{
	uint64_t power = 64 * 1024;

	while (power < value)
		power *= 2;
	return power;
}

/*
 * Returns the least size of the log's buffers.  A batch fills at most a quarter
 * of them, and must have room for the longest request.
 */
static uint64_t
least_log_bytes(void)
{
	return round_up_to_power(4 * ((uint64_t) config.max_request_bytes + 64 * 1024));
}

/* Raises a size to a power of two that is not below `least`.  Warns if that changes the size. */
static uint64_t
raised(const char *flag, uint64_t asked, uint64_t least)
{
	uint64_t bytes = Max(round_up_to_power(asked), least);

	if (bytes != asked)
		log_warn("increasing a size parameter: it must be a power of two and hold four requests of "
				 "--max-request-bytes",
				 LOG_TEXT("flag", flag), LOG_UNSIGNED("asked-bytes", asked),
				 LOG_UNSIGNED("bytes", bytes));
	return bytes;
}

uint64_t
sizing_segment_bytes(void)
{
	return round_up_to_power((uint64_t) config.wal_segment_size);
}

/* Returns the memory of the machine, or of its control group if that has less. */
static uint64_t
usable_memory(void)
{
	long pages = sysconf(_SC_PHYS_PAGES);
	long bytes = sysconf(_SC_PAGESIZE);
	uint64_t machine = pages > 0 && bytes > 0 ? (uint64_t) pages * (uint64_t) bytes : 1024 * MIB;
	uint64_t allowed = cgroup_limit("", CGROUP_MEMORY);

	return Min(machine, allowed);
}

/*
 * Returns the length of the data in the last checkpoint.  The data file may be longer, because it
 * also has free pages.
 */
static uint64_t
data_file_bytes(void)
{
	static ControlRecord control;
	char name[DATA_NAME_BYTES];
	int file;
	int64_t bytes;

	if (control_read(my_fs, &control) == RUSD_OK)
		return control.root.pages_end * PAGE_BYTES;
	data_file_name(name, 0);
	file = my_fs->open(my_fs, name, 0);
	if (file < 0)
		return 0;
	bytes = my_fs->size(my_fs, file);
	my_fs->close(my_fs, file);
	return bytes > 0 ? (uint64_t) bytes : 0;
}

/*
 * Returns how long the data file may become.  With a quota, this is twice the quota.  Replaced
 * pages stay until a checkpoint releases them, and deletes must work even if the quota is used up.
 */
static uint64_t
data_bytes_most(void)
{
	uint64_t data_bytes = data_file_bytes();
	uint64_t quota = config_quota();
	int64_t room = my_fs->room(my_fs);
	uint64_t least = 2 * data_bytes + 256 * MIB + 8 * (uint64_t) config.max_request_bytes;

	return Max(
		Min(quota == UINT64_MAX ? data_bytes + (uint64_t) Max(room, 0) : 2 * quota, DATA_MOST),
		least);
}

/*
 * Returns how much memory new pages may use.  The kernel's file cache needs the rest, for pages
 * that are read often.  By default this is less than all data need, so that the kernel gets memory
 * back when the data become fewer.
 */
static uint64_t
buffer_bytes(void)
{
	uint64_t asked =
		(uint64_t) (config.shared_buffers != 0 ? config.shared_buffers : config.page_cache_size);
	uint64_t bytes = asked != 0 ? asked : Min(usable_memory() / 4, data_bytes_most() / 2);

	if (bytes > usable_memory())
		log_warn("--shared-buffers exceeds this node's memory limit",
				 LOG_UNSIGNED("shared-buffers-bytes", bytes),
				 LOG_UNSIGNED("memory-bytes", usable_memory()));
	return Max(bytes, (uint64_t) SHARED_BUFFERS_LEAST);
}

/* An existing WAL keeps its segment size, because its positions depend on it. */
static void
size_segments(ShmLayout *layout)
{
	uint64_t bytes;

	if (wal_segment_bytes_on_disk(my_fs, &bytes) != RUSD_OK)
		bytes = sizing_segment_bytes();
	else if (config_is_set("wal-segment-size") && bytes != sizing_segment_bytes())
		log_warn("--wal-segment-size has no effect: the existing WAL keeps its segment size",
				 LOG_UNSIGNED("segment-bytes", bytes));
	layout->wal_segment_bytes = bytes;
	/* Avoids fragments for requests that earlier versions accept, so that rollback works. */
	layout->wal_long_batches = bytes < least_log_bytes();
}

static bool
clients_have_tls(void)
{
	return *config.cert_file != '\0' || config.auto_tls;
}

/*
 * Returns how many processes the limits of the machine allow for connections, or UINT64_MAX.  *by
 * becomes the name of the limit.
 */
static uint64_t
processes_allowed(const char **by)
{
	uint64_t allowed = cgroup_limit("", CGROUP_PIDS);
	uint64_t others = PROCESSES_SPARE;
	struct rlimit limit;

	*by = "pids.max";
	if (getrlimit(RLIMIT_NPROC, &limit) == 0 && limit.rlim_cur != RLIM_INFINITY && geteuid() != 0 &&
		limit.rlim_cur < allowed)
	{
		allowed = limit.rlim_cur;
		*by = "RLIMIT_NPROC";
	}
	if (allowed == UINT64_MAX)
		return allowed;
	return allowed > others ? allowed - others : 1;
}

uint64_t
sizing_shared_most(uint64_t processes)
{
	uint64_t groups = processes / 2;

	return processes - groups + (groups - GROUPS_SPARE(groups)) * GROUP_SLOTS_MOST;
}

uint32_t
sizing_share(ShmLayout *layout, uint64_t wanted, uint64_t processes, uint64_t slots)
{
	uint64_t groups = processes / 2, alone = processes - groups;
	uint64_t common = groups - GROUPS_SPARE(groups);
	uint64_t places = (wanted - Min(wanted, alone) + common - 1) / common;

	layout->processes_are_scarce = true;
	layout->spare_slots = 0;
	layout->group_count = (uint32_t) groups;
	layout->group_slots =
		(uint32_t) Max(2, Min(Min(places, GROUP_SLOTS_MOST), (slots - alone) / groups));
	return (uint32_t) alone;
}

/*
 * Returns how many connections the limits of the machine allow, at most config.max_connections.  If
 * nobody has given that number, idle connections must fit into the memory beside the shared buffers.
 * Also sets the layout's spare slots and groups.  The slots of groups are not in the number.
 */
static uint32_t
sizing_connections(ShmLayout *layout, uint64_t buffers)
{
	uint64_t wanted = (uint64_t) config.max_connections;
	bool is_wanted = config_is_set("max-connections");
	uint64_t memory = usable_memory() - Min(usable_memory() / 2, buffers);
	uint64_t idle = BACKEND_IDLE + (clients_have_tls() ? TLS_IDLE : 0);
	uint64_t slots =
		MAX_SLOTS - shm_first_backend(layout) - METRICS_SLOTS - layout->local_slots - HELPER_SLOTS;
	const char *by = "slots", *by_processes;
	uint64_t processes = processes_allowed(&by_processes);
	/*
	 * Connections with TLS before version 1.3 need a process each.  A group needs two slots, or it would be of
	 * no use.
	 */
	bool shares = processes > 1 && processes + processes / 2 < slots &&
				  (strcmp(config.tls_max_version, "TLS1.2") != 0 ||
				   has_scheme(config.listen_client_urls, "http") ||
				   has_scheme(config.listen_client_http_urls, "http"));
	uint64_t served = shares ? sizing_shared_most(processes) : processes;
	uint64_t allowed = slots;

	if (served < allowed)
	{
		allowed = served;
		by = by_processes;
	}
	if (!is_wanted && memory / idle < allowed)
	{
		allowed = memory / idle;
		by = "memory";
	}
	if (wanted > allowed)
	{
		uint64_t most = Max(allowed * SPARE_PART / (SPARE_PART + 1), 1);

		log_at(is_wanted ? LOG_WARN : LOG_INFO, "--max-connections is lowered to fit system limits",
			   LOG_UNSIGNED("asked", wanted), LOG_UNSIGNED("allowed", most), LOG_TEXT("by", by));
		wanted = most;
	}
	layout->threads_are_spare = processes / 3 >= wanted;
	layout->spare_slots = (uint32_t) Min(wanted / SPARE_PART + 1, allowed - Min(allowed, wanted));
	if (wanted + layout->spare_slots <= processes)
		return (uint32_t) wanted;
	log_info("the PID limit may not allow one backend per connection: above 50% of it, connections "
			 "from the same client share a backend",
			 LOG_UNSIGNED("processes", processes), LOG_TEXT("by", by_processes));
	return sizing_share(layout, wanted, processes, slots);
}

bool
sizing_layout(ShmLayout *layout)
{
	uint64_t least = least_log_bytes();
	uint64_t buffers = buffer_bytes();
	uint64_t others = usable_memory() - Min(usable_memory() / 2, buffers);
	uint32_t connections;

	layout->frame_count = data_bytes_most() / PAGE_BYTES;
	layout->buffer_count = Min(buffers / PAGE_BYTES, layout->frame_count);
	layout->entry_count = Min(layout->buffer_count / 2, ENTRY_BYTES / PAGE_BYTES);
	/*
	 * The kernel's file cache may hold this many pages of the data file.  They take half of the
	 * memory that is left, because other files need the cache, too.
	 */
	layout->cached_count = Max(others / 2 / PAGE_BYTES, 1);
	/*
	 * The kernel can free only whole pages of its own page size.  With 16 or 64 KiB, emptying a frame
	 * would destroy its neighbours.
	 */
	if (sysconf(_SC_PAGESIZE) > HALF_BYTES)
	{
		log_warn(
			"--shared-buffers has no effect, because this kernel's memory pages are too large: all "
			"data must fit into memory");
		layout->buffer_count = layout->frame_count;
	}
	layout->retained_bytes = TABLES_MOST;
	layout->link_slots = LINK_SLOTS;
	layout->local_slots = NEAR_SLOTS;
	if (has_scheme(config_served_urls(&config), "unix") ||
		has_scheme(config_served_urls(&config), "unixs"))
		layout->local_slots += LOCAL_SLOTS;
	layout->metrics_slots = *config.listen_metrics_urls != '\0' ? METRICS_SLOTS : 0;
	layout->compare_slots = compare_is_wanted() ? 1 : 0;
	layout->archiver_slots = config_archives() ? 1 : 0;
	layout->collector_slots = 1;
	connections = sizing_connections(layout, buffers);
	layout->slot_count = shm_first_backend(layout) + connections + layout->spare_slots +
						 layout->metrics_slots + layout->local_slots + layout->compare_slots +
						 layout->archiver_slots + layout->collector_slots +
						 layout->group_count * layout->group_slots;
	layout->wal_buffer_bytes = raised("wal-buffers", (uint64_t) config.wal_buffers, least);
	size_segments(layout);
	return true;
}

void
sizing_log_bound(const ShmLayout *layout)
{
	uint64_t connections = shm_end_of_backends(layout) - shm_first_backend(layout);
	uint64_t buffers = layout->buffer_count * PAGE_BYTES;
	uint64_t short_rings = layout->slot_count - Min(layout->slot_count, LONG_RING_SLOTS);
	uint64_t shared =
		shm_bytes(layout) - short_rings * (PROPOSAL_RING_BYTES - SHORT_RING_BYTES) + buffers;
	uint64_t fixed = BACKEND_FIXED + SOCKET_BUFFERS + TABLES_LEAST + (tls_in_use() ? TLS_FIXED : 0);
	uint64_t monitors = layout->metrics_slots > 0 ? MEMORY_FOR_METRICS : 0;
	uint64_t reserved_groups =
		layout->processes_are_scarce ? GROUPS_SPARE(layout->group_count) : layout->group_count;
	/* One client may have so many. */
	uint64_t clients = connections - layout->metrics_slots - layout->local_slots -
					   layout->spare_slots - reserved_groups * layout->group_slots;
	uint64_t bound = shared + connections * fixed + TABLES_TOGETHER +
					 (uint64_t) config.backend_memory +
					 MEMORY_RESERVE((uint64_t) config.backend_memory) + monitors +
					 PROC_ESSENTIAL_COUNT * (fixed + TABLES_MOST) +
					 layout->buffer_count * TABLES_FOR_BUFFER + store_sorting_bytes(buffers);

	log_info("maximum memory use of this configuration", LOG_UNSIGNED("bound-bytes", bound),
			 LOG_UNSIGNED("shared-bytes", shared), LOG_UNSIGNED("shared-buffers-bytes", buffers),
			 LOG_UNSIGNED("max-connections", Min(clients, (uint64_t) config.max_connections)),
			 LOG_UNSIGNED("fixed-bytes-per-connection", fixed),
			 LOG_UNSIGNED("backend-memory-bytes", config.backend_memory));
}
