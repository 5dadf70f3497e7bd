/*
 * sharing.c
 *	  Connections of one client share a process: where processes are scarce, and if it connects very often.
 *
 * Usually each connection has a process of its own.  If the machine allows fewer processes than
 * --max-connections, only half of them serve one connection each (sizing.c).  When those are in use,
 * further connections come here.  Each other process serves connections of one client, so a client
 * that makes its process crash or hang hurts only itself.  A client is an address here.
 *
 * Such a process gets a group of slots when it is made, because it gives up the right to write all
 * others (shm_restrict()).  Each connection takes one of them, as if it had a process of its own.  So
 * nobody else has to know of this.  The postmaster passes the sockets on.  When a connection is over,
 * the process gives its slot back by an order (END_OVER).  Some time after the last one, the
 * postmaster closes its end of the socket, and the process ends.
 *
 * src/backend/postmaster/sharing.c
 */
#include "rusd.h"

#include <netinet/in.h>
#include <sys/resource.h>
#include <sys/socket.h>
#include <unistd.h>

#include "pagecache/page.h"
#include "postmaster_int.h"
#include "utils/log.h"
#include "utils/socket.h"

/* Room for all connections that a process may still have to take.  The kernel may allow less. */
#define QUEUE_BYTES (1024 * 1024)
/*
 * A process without connections stays for this time, because its client may come again.  It goes at
 * once if few groups are free.
 */
#define IDLE_NS (10 * NS_PER_S)

typedef struct Group
{
	pid_t pid;     /* the process that has these slots; 0: there is none */
	int socket;    /* for further connections; -1: the process gets none */
	uint32_t used; /* how many connections the process has */
	uint64_t begun_ns;
	uint64_t idle_since_ns;          /* if it has none */
	uint32_t listen_number;          /* where its client has connected */
	uint64_t file_generation;        /* of the data file that it can read */
	struct sockaddr_storage address; /* of its client */
} Group;

static Group *groups;
/*
 * A client's connection for which a process is being made.  The process inherits the descriptors,
 * but gets the connection like all others.
 */
static const Connection *waiting;

static uint32_t
first_slot(uint32_t group)
{
	return shm_first_shared(&node.layout) + group * node.layout.group_slots;
}

static uint32_t
group_number(uint32_t slot)
{
	return (slot - shm_first_shared(&node.layout)) / node.layout.group_slots;
}

static void
set_pid(uint32_t group, pid_t pid)
{
	groups[group].pid = pid;
	atomic_store_explicit(&node.shm->heads[first_slot(group)].group_pid, pid, memory_order_relaxed);
}

/* The process ends when it reads the end of the socket. */
static void
close_socket(Group *group)
{
	if (group->socket >= 0)
		close(group->socket);
	group->socket = -1;
}

/* A host may have several addresses in a network with IPv6, but a network also has several hosts. */
bool
sharing_is_same_address(const struct sockaddr_storage *one, const struct sockaddr_storage *other)
{
	const struct sockaddr_in6 *one6 = (const struct sockaddr_in6 *) one;
	const struct sockaddr_in6 *other6 = (const struct sockaddr_in6 *) other;

	if (one->ss_family != other->ss_family)
		return false;
	if (one->ss_family == AF_INET)
		return ((const struct sockaddr_in *) one)->sin_addr.s_addr ==
			   ((const struct sockaddr_in *) other)->sin_addr.s_addr;
	return one->ss_family == AF_INET6 && one6->sin6_scope_id == other6->sin6_scope_id &&
		   memcmp(&one6->sin6_addr, &other6->sin6_addr, sizeof(one6->sin6_addr)) == 0;
}

static bool
comes_from(const Group *group, const Connection *connection, const struct sockaddr_storage *address)
{
	return group->pid != 0 && group->socket >= 0 &&
		   group->listen_number == connection->listen_number &&
		   sharing_is_same_address(&group->address, address);
}

static bool
takes_more(const Group *group)
{
	return group->file_generation == node.shm->file_generation;
}

static bool
can_join(const Group *group, const Connection *connection, const struct sockaddr_storage *address)
{
	return comes_from(group, connection, address) && takes_more(group);
}

/* Ends processes that have had no connection for this time. */
static void
end_idle(uint64_t limit_ns)
{
	uint64_t now_ns = clock_os.monotonic_ns(&clock_os);

	for (uint32_t i = 0; groups != NULL && i < node.layout.group_count; i++)
		if (groups[i].socket >= 0 && groups[i].used == 0 &&
			now_ns - groups[i].idle_since_ns >= limit_ns)
			close_socket(&groups[i]);
}

void
sharing_end_idle(void)
{
	end_idle(IDLE_NS);
}

/* Is the group free, but for the slot `own`? */
static bool
is_unused(uint32_t group, uint32_t own)
{
	uint32_t first = first_slot(group), end = first + node.layout.group_slots;

	if (groups != NULL && groups[group].pid != 0)
		return false;
	if (own < first || own >= end)
		return slots_are_free(node.shm, first, end - first);
	return slots_are_free(node.shm, first, own - first) &&
		   slots_are_free(node.shm, own + 1, end - own - 1);
}

/*
 * Finds a group of slots that nobody uses but the slot `own`.  The last ones are for clients that have few
 * processes, so whoever has thousands of connections keeps nobody out.  Returns UINT32_MAX if there is none.
 */
static uint32_t
find_free(uint64_t origin, uint32_t own)
{
	uint32_t count = node.layout.group_count, free = 0, found = UINT32_MAX;

	for (uint32_t i = count; i-- > 0;)
	{
		if (!is_unused(i, own))
			continue;
		found = i;
		free++;
	}
	/* Makes room for the next client. */
	if (free <= GROUPS_SPARE(count) + 1)
		end_idle(0);
	return free > GROUPS_SPARE(count) || children_from(origin) < free ? found : UINT32_MAX;
}

bool
sharing_allocate_alone(uint64_t origin, uint32_t *slot)
{
	uint32_t group = find_free(origin, UINT32_MAX);

	return group != UINT32_MAX && slot_allocate_among(node.shm, first_slot(group), 1, slot);
}

static bool
pass(uint32_t number, const Connection *connection)
{
	Group *group = &groups[number];
	PassedConnection passed = {.slot = 0};
	const int descriptors[] = {connection->socket};
	bool is_sent;

	if (!slot_allocate_among(node.shm, first_slot(number), node.layout.group_slots, &passed.slot))
		return false;
	slot_set_pid(node.shm, passed.slot, group->pid);
	(void) snprintf(passed.peer, sizeof(passed.peer), "%s", connection->peer);
	logging_make_badge(passed.slot, connection->peer, &passed.badge);
	/* Fails if the process has ended, or does not take what waits for it. */
	is_sent = socket_pass(group->socket, &passed, sizeof(passed), descriptors, 1, MSG_DONTWAIT);
	explicit_bzero(&passed.badge, sizeof(passed.badge));
	if (is_sent)
	{
		group->used++;
		close(connection->socket);
		return true;
	}
	endings_free_slot(passed.slot);
	return false;
}

/* Makes a process for a client.  It has no connection yet. */
static bool
begin_group(uint32_t number, const Connection *connection, const struct sockaddr_storage *address)
{
	Group *group = &groups[number];
	const int bytes = QUEUE_BYTES;
	uint64_t now_ns = clock_os.monotonic_ns(&clock_os);
	Connection several = *connection;
	int ends[2];

	if (socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0, ends) != 0)
	{
		log_warn("could not create a socket for a process", LOG_ERRNO(errno));
		return false;
	}
	(void) setsockopt(ends[0], SOL_SOCKET, SO_SNDBUF, &bytes, sizeof(bytes));
	*group = (Group){.socket = ends[0],
					 .begun_ns = now_ns,
					 .idle_since_ns = now_ns,
					 .listen_number = connection->listen_number,
					 .address = *address};
	several.socket = ends[1];
	several.places = node.layout.group_slots;
	waiting = connection;
	set_pid(number, child_start(node.shm, PROC_BACKEND, first_slot(number), &several));
	waiting = NULL;
	group->file_generation = node.shm->file_generation;
	close(ends[1]);
	if (group->pid == 0)
		close_socket(group);
	else if (node.layout.processes_are_scarce)
		log_info("approaching the PID limit: connections from the same client now share a backend",
				 LOG_INTEGER("pid", group->pid), LOG_TEXT("remote-addr", connection->peer));
	return group->pid != 0;
}

/*
 * The postmaster has a socket to each shared process, and such a process has many connections.  So
 * both need more open files than the soft limit may allow.
 */
static void
make_groups(void)
{
	struct rlimit files;

	if (getrlimit(RLIMIT_NOFILE, &files) == 0)
	{
		files.rlim_cur = files.rlim_max;
		(void) setrlimit(RLIMIT_NOFILE, &files);
	}
	groups = calloc(node.layout.group_count, sizeof(Group));
	Check(groups != NULL);
	for (uint32_t i = 0; i < node.layout.group_count; i++)
		groups[i].socket = -1;
}

static bool
pass_to_known(const Connection *connection, const struct sockaddr_storage *address)
{
	page_follow_file(node.shm);
	for (uint32_t i = 0; groups != NULL && i < node.layout.group_count; i++)
		if (can_join(&groups[i], connection, address) && pass(i, connection))
			return true;
	return false;
}

static bool
pass_to_new(const Connection *connection, const struct sockaddr_storage *address, uint32_t own)
{
	uint32_t number;

	if (groups == NULL)
		make_groups();
	number = find_free(connection->origin, own);
	return number != UINT32_MAX && begin_group(number, connection, address) &&
		   pass(number, connection);
}

bool
sharing_serve(const Connection *connection, const struct sockaddr_storage *address, uint32_t own)
{
	Assert(node.layout.processes_are_scarce);
	return address->ss_family != AF_UNIX && (connection->transport == TRANSPORT_PLAIN) &&
		   (pass_to_known(connection, address) || pass_to_new(connection, address, own));
}

/* Whatever the process says, only its own slots can be meant. */
void
sharing_take_back(uint32_t slot, uint32_t generation)
{
	Group *group;

	if (groups == NULL || slot < shm_first_shared(&node.layout) ||
		slot >= shm_end_of_backends(&node.layout) || !slot_is_live(node.shm, slot, generation))
		return;
	group = &groups[group_number(slot)];
	if (group->pid == 0 || group->used == 0)
		return;
	endings_free_slot(slot);
	if (--group->used == 0)
		group->idle_since_ns = clock_os.monotonic_ns(&clock_os);
}

void
sharing_ended(const Child *child)
{
	Group *group = &groups[group_number(child->slot)];

	for (uint32_t slot = slot_next_live(node.shm, child->slot); slot < child->slot + child->places;
		 slot = slot_next_live(node.shm, slot + 1))
		endings_free_slot(slot);
	close_socket(group);
	set_pid(group_number(child->slot), 0);
}

void
sharing_leave(void)
{
	/* This only reads the table.  A write would give each process a copy of its pages. */
	for (uint32_t i = 0; groups != NULL && i < node.layout.group_count; i++)
		if (groups[i].socket >= 0)
			close(groups[i].socket);
	if (waiting == NULL)
		return;
	close(waiting->socket);
}
