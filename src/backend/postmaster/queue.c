/*
 * queue.c
 *	  The accept queue: connections that have been accepted and have no process yet.
 *
 * The kernel's queue is first in, first out, and does not show whose client has left or has sent
 * nothing.  So the postmaster empties it into this one, where epoll reports both.  accept.c decides
 * which list a connection is in, and when it leaves.
 *
 * src/backend/postmaster/queue.c
 */
#include "rusd.h"

#include <sys/epoll.h>
#include <sys/mman.h>
#include <sys/resource.h>
#include <unistd.h>

#include "base/ipc/clientid.h"
#include "base/utils/log.h"
#include "postmaster_int.h"

/* The queue holds as many connections as --max-connections, within these bounds. */
#define CAPACITY_MIN 2048
#define CAPACITY_MAX 16384
/* Entries are indexed by descriptor.  The kernel assigns the lowest free one. */
#define DESCRIPTORS_MAX (2 * CAPACITY_MAX)

typedef struct Queue
{
	Queued lists[QUEUE_NONE]; /* the heads of circular lists: `newer` is the oldest entry */
	uint32_t lengths[QUEUE_NONE];
	uint16_t waiting[ORIGIN_BUCKETS]; /* entries in the lists of clients */
	Queued entries[DESCRIPTORS_MAX];
} Queue;

static Queue *queue; /* not inherited */
static int events = -1;
/* Children close these descriptors. */
static uint64_t in_queue[DESCRIPTORS_MAX / 64];

bool
queue_open(void)
{
	struct rlimit files;

	if (getrlimit(RLIMIT_NOFILE, &files) == 0)
		(void) setrlimit(RLIMIT_NOFILE, &(struct rlimit){files.rlim_max, files.rlim_max});
	queue = mmap(NULL, sizeof(Queue), PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
	if (queue == MAP_FAILED || (events = epoll_create1(EPOLL_CLOEXEC)) < 0)
	{
		log_error("could not create the accept queue", LOG_ERRNO(errno));
		return false;
	}
	(void) madvise(queue, sizeof(Queue), MADV_DONTFORK);
	for (int i = 0; i < QUEUE_NONE; i++)
		queue->lists[i].older = queue->lists[i].newer = &queue->lists[i];
	return true;
}

void
queue_close(void)
{
	for (size_t word = 0; word < lengthof(in_queue); word++)
		for (; in_queue[word] != 0; in_queue[word] &= in_queue[word] - 1)
			close((int) word * 64 + __builtin_ctzll(in_queue[word]));
	if (events >= 0)
		close(events);
	events = -1;
	queue = NULL;
}

int
queue_descriptor(void)
{
	return events;
}

uint32_t
queue_capacity(void)
{
	uint32_t wanted = Min(Max(node.layout.connection_limit, CAPACITY_MIN), CAPACITY_MAX);
	struct rlimit files;

	Check(getrlimit(RLIMIT_NOFILE, &files) == 0);
	/* The postmaster needs descriptors for other things, too. */
	return (uint32_t) Min(files.rlim_cur / 2, wanted);
}

uint32_t
queue_length(QueueList list)
{
	return queue == NULL ? 0 : queue->lengths[list];
}

static uint16_t *
waiting_from(uint64_t origin)
{
	return &queue->waiting[client_of_origin(origin) % ORIGIN_BUCKETS];
}

uint32_t
queue_waiting_from(uint64_t origin)
{
	return *waiting_from(origin);
}

static void
link_entry(Queued *entry, QueueList list, uint64_t now_ns)
{
	Queued *head = &queue->lists[list];

	entry->list = list;
	entry->since_ns = now_ns;
	entry->older = head->older;
	entry->newer = head;
	head->older->newer = entry;
	head->older = entry;
	queue->lengths[list]++;
	if (list >= QUEUE_CONNECTED)
		++*waiting_from(entry->origin);
}

static void
unlink_entry(const Queued *entry)
{
	Assert(queue->lengths[entry->list] > 0);
	entry->older->newer = entry->newer;
	entry->newer->older = entry->older;
	queue->lengths[entry->list]--;
	if (entry->list >= QUEUE_CONNECTED)
		--*waiting_from(entry->origin);
}

bool
queue_add(int socket, uint32_t listen_number, uint64_t origin, uint64_t now_ns)
{
	/* Edge-triggered, because the input stays unread. */
	struct epoll_event event = {.events = EPOLLIN | EPOLLRDHUP | EPOLLET, .data.fd = socket};

	if (socket >= DESCRIPTORS_MAX || epoll_ctl(events, EPOLL_CTL_ADD, socket, &event) != 0)
		return false;
	queue->entries[socket] =
		(Queued){.socket = socket, .listen_number = listen_number, .origin = origin};
	link_entry(&queue->entries[socket], QUEUE_SILENT, now_ns);
	in_queue[socket / 64] |= UINT64_C(1) << socket % 64;
	return true;
}

void
queue_move(Queued *entry, QueueList list, uint64_t now_ns)
{
	unlink_entry(entry);
	link_entry(entry, list, now_ns);
}

int
queue_remove(Queued *entry)
{
	/* close() would not unregister a socket that another process has open. */
	Check(epoll_ctl(events, EPOLL_CTL_DEL, entry->socket, NULL) == 0);
	unlink_entry(entry);
	entry->list = QUEUE_NONE;
	in_queue[entry->socket / 64] &= ~(UINT64_C(1) << entry->socket % 64);
	return entry->socket;
}

Queued *
queue_next(QueueList list, const Queued *entry, bool newest_first)
{
	const Queued *from = entry != NULL ? entry : &queue->lists[list];
	Queued *next = newest_first ? from->older : from->newer;

	return next == &queue->lists[list] ? NULL : next;
}

uint32_t
queue_poll(Queued *changed[static QUEUE_POLL_MAX])
{
	struct epoll_event happened[QUEUE_POLL_MAX];
	int count = epoll_wait(events, happened, QUEUE_POLL_MAX, 0);

	for (int i = 0; i < count; i++)
	{
		changed[i] = &queue->entries[happened[i].data.fd];
		changed[i]->is_closed |= (happened[i].events & EPOLLRDHUP) != 0;
		changed[i]->is_reset |= (happened[i].events & EPOLLERR) != 0;
	}
	return (uint32_t) Max(count, 0);
}
