/*
 * links.c
 *	  Decides which links to other members there must be, and starts and ends their processes.
 *
 * Runs in the postmaster.  There are two links to each member of the configuration, and to each
 * member that has made a link to this one.  So a member that has just joined can answer, although
 * its configuration names nobody yet.  If a member cannot connect to this one, there is also a
 * connection that this member lends it (peer/accept.c).  There is one link to the witness.
 *
 * The postmaster reads the list of members from shared memory, where other processes write it, so
 * it does not trust the list.  Whatever the list says, there are never more processes than slots
 * for links.
 *
 * src/backend/postmaster/links.c
 */
#include "rusd.h"

#include <signal.h>

#include "base/ipc/area.h"
#include "base/ipc/latch.h"
#include "base/ipc/link.h"
#include "base/ipc/requests.h"
#include "base/ipc/root.h"
#include "base/ipc/slot.h"
#include "base/utils/log.h"
#include "postmaster_int.h"
#include "replication/history/identity.h"
#include "storage/wal/recovery.h"

/* A link that has ended is not started again before this time has passed. */
#define RESTART_NS UINT64_C(1000000000)
/*
 * If nobody has used a connection that this member has lent, the next pause is twice as long, up to
 * this time.
 */
#define PAUSE_MOST_NS (32 * RESTART_NS)
/* This many slots stay free for new connections, unless known members need them. */
#define SPARE_SLOTS 16
/*
 * The highest number of members that get links although the configuration does not know them yet.
 */
#define UNKNOWN_MAX 16
/*
 * The most connections of one member: two links, a transfer, and three broken ones that this node
 * has not noticed yet.
 */
#define OF_ONE_MEMBER 6
#define TELL_NS UINT64_C(1000000000)

/* The links that each member makes to each other one. */
static const LinkKind link_kinds[] = {LINK_CONTROL, LINK_ENTRIES};

typedef struct EndedLink
{
	uint64_t member_id;
	LinkKind kind;
	uint64_t ended_ns;
	uint64_t pause_ns; /* for so long no such link is started again */
} EndedLink;

static struct
{
	uint64_t wanted[LINK_SLOTS];
	uint32_t wanted_count;
	uint32_t known_count; /* the first known_count members in `wanted` are in the configuration */
	uint64_t witness;     /* 0: the configuration has none */
	uint64_t configuration_index;
	EndedLink ended[LINK_SLOTS]; /* the latest one is the last */
	uint32_t ended_count;
	uint64_t fetches_seen; /* the latest value of requests.fetch_count that was handled */
	bool has_told;         /* has logged that there are not enough slots */
	uint64_t told_room_ns; /* when it last logged that it has closed a connection to free a slot */
} links;

/* ---- which links there must be ---- */

static bool
links_is_wanted(uint64_t member_id)
{
	for (uint32_t i = 0; i < links.wanted_count; i++)
	{
		if (links.wanted[i] == member_id)
			return true;
	}
	return false;
}

/* Returns true if this is a connection that somebody has made to the port for members. */
static bool
is_accepted(const Shm *shm, uint32_t slot)
{
	const SlotHead *head = &shm->heads[slot];

	return atomic_load_explicit(&head->state, memory_order_relaxed) == SLOT_LIVE &&
		   atomic_load_explicit(&head->link, memory_order_relaxed) == LINK_ACCEPTED;
}

static void
want(const Shm *shm, uint64_t member_id)
{
	if (member_id != 0 && member_id != shm->recovered->member_id && !links_is_wanted(member_id) &&
		links.wanted_count < LINK_SLOTS)
		links.wanted[links.wanted_count++] = member_id;
}

static bool
want_members(const Shm *shm)
{
	RaftConfiguration configuration;

	if (!node_members(shm, &configuration))
		return false;
	links.wanted_count = 0;
	links.witness = 0;
	links.configuration_index = configuration.index;
	for (uint32_t i = 0; i < Min(configuration.member_count, CONFIG_MEMBERS_MAX); i++)
	{
		if (configuration_has_witness_at(&configuration, i))
			links.witness = configuration.members[i].id;
		else
			want(shm, configuration.members[i].id);
	}
	links.known_count = links.wanted_count;
	for (uint32_t slot = PROC_ESSENTIAL_COUNT; slot < shm_first_backend(&shm->layout) &&
											   links.wanted_count < links.known_count + UNKNOWN_MAX;
		 slot++)
	{
		if (is_accepted(shm, slot))
			want(shm, atomic_load_explicit(&shm->areas[slot]->link_member, memory_order_acquire));
	}
	return true;
}

/* ---- room for known members ---- */

/*
 * Returns true if the configuration does not know this member.  `member_id` is 0 if the connection
 * has not said yet who it is.
 */
static bool
is_stranger(uint64_t member_id)
{
	for (uint32_t i = 0; i < links.known_count; i++)
	{
		if (links.wanted[i] == member_id)
			return false;
	}
	return true;
}

/* Returns the member that has made this connection, for itself or to lend it.  0: not known. */
static uint64_t
maker_of(const Shm *shm, uint32_t slot)
{
	const BackendArea *area = shm->areas[slot];
	uint64_t member = atomic_load_explicit(&area->link_member, memory_order_acquire);

	return member != 0 ? member : atomic_load_explicit(&area->link_lender, memory_order_relaxed);
}

static uint32_t
count_made(const Shm *shm, uint64_t member_id)
{
	uint32_t found = 0;

	for (uint32_t slot = PROC_ESSENTIAL_COUNT; slot < shm_first_backend(&shm->layout); slot++)
		found += is_accepted(shm, slot) && maker_of(shm, slot) == member_id;
	return found;
}

/*
 * Returns a connection that may be closed.  This is the oldest connection of a stranger.  If no
 * stranger is connected, it is the oldest connection of a member that has too many connections.
 * Returns NULL if no connection may be closed.
 */
static Child *
find_dispensable(const Shm *shm)
{
	Child *oldest = NULL;
	uint64_t oldest_ns = UINT64_MAX;
	bool is_strangers = false;

	for (uint32_t slot = PROC_ESSENTIAL_COUNT; slot < shm_first_backend(&shm->layout); slot++)
	{
		uint64_t member, began;
		bool strange;
		Child *child;

		if (!is_accepted(shm, slot))
			continue;
		member = maker_of(shm, slot);
		began = atomic_load_explicit(&shm->heads[slot].started_ns, memory_order_relaxed);
		strange = is_stranger(member);
		if ((is_strangers && !strange) || (is_strangers == strange && began >= oldest_ns) ||
			(!strange && count_made(shm, member) <= OF_ONE_MEMBER))
			continue;
		child = child_of_slot(
			-1, slot, atomic_load_explicit(&shm->heads[slot].generation, memory_order_relaxed));
		if (child == NULL || child->is_leaving)
			continue;
		oldest = child;
		oldest_ns = began;
		is_strangers = strange;
	}
	return oldest;
}

void
links_make_room(const Shm *shm)
{
	uint64_t now = clock_os.monotonic_ns(&clock_os);
	uint32_t room = 0;
	Child *child;

	for (uint32_t slot = PROC_ESSENTIAL_COUNT; slot < shm_first_backend(&shm->layout); slot++)
		room += atomic_load_explicit(&shm->heads[slot].state, memory_order_relaxed) == SLOT_FREE;
	if (room >= SPARE_SLOTS)
		return;
	child = find_dispensable(shm);
	if (child == NULL)
		return;
	child->is_leaving = true;
	(void) kill(child->pid, SIGTERM);
	if (now - links.told_room_ns < TELL_NS)
		return;
	links.told_room_ns = now;
	/* The id is 0 if the other end has not said who it is. */
	log_warn("too many connections to the peer port: closed one",
			 LOG_ID("remote-peer-id", atomic_load_explicit(&shm->areas[child->slot]->link_member,
														   memory_order_acquire)),
			 LOG_INTEGER("pid", child->pid));
}

/* ---- processes ---- */

static bool
start_link(Shm *shm, uint64_t member_id, LinkKind kind)
{
	uint32_t slot;

	links_make_room(shm);
	if (!slot_allocate_link(shm, kind, member_id, &slot))
	{
		if (!links.has_told)
			log_warn("all peer connection slots are in use", LOG_ID("remote-peer-id", member_id));
		links.has_told = true;
		return false;
	}
	links.has_told = false;
	if (child_start(kind == LINK_FETCH ? PROC_TRANSFER : PROC_PEER, slot, NULL))
		return true;
	pool_fork_failed(false);
	slot_mark_dead(shm, slot);
	node.slots_dead++;
	return false;
}

/*
 * Returns the latest such link that has ended, or NULL if that is long ago.  It is remembered for
 * twice its pause, because the next pause may depend on it.
 */
static const EndedLink *
links_find_ended(uint64_t member_id, LinkKind kind, uint64_t now)
{
	const EndedLink *found = NULL;
	uint32_t kept = 0;

	for (uint32_t i = 0; i < links.ended_count; i++)
	{
		EndedLink *ended = &links.ended[kept];

		if (now - links.ended[i].ended_ns >= 2 * links.ended[i].pause_ns)
			continue;
		*ended = links.ended[i];
		kept++;
		if (ended->member_id == member_id && ended->kind == kind)
			found = ended;
	}
	links.ended_count = kept;
	return found;
}

static bool
has_just_ended(uint64_t member_id, LinkKind kind)
{
	uint64_t now = clock_os.monotonic_ns(&clock_os);
	const EndedLink *ended = links_find_ended(member_id, kind, now);

	return ended != NULL && now - ended->ended_ns < ended->pause_ns;
}

/*
 * Starts a process that fetches the state that raft wants.  Only one such process may run at a
 * time.  If the running process fetches from the wrong member, this function tells it to end.  If
 * the running process is already installing a state, it ends by itself.  Returns false if this
 * function must be called again later.
 */
static bool
update_fetch(Shm *shm)
{
	ShmRequests *requests = shm->requests;
	uint64_t count = atomic_load_explicit(&requests->fetch_count, memory_order_acquire);
	uint64_t from = atomic_load_explicit(&requests->fetch_from, memory_order_relaxed);
	const Child *child;

	if (count == links.fetches_seen)
		return true;
	child = child_of_link(shm, from, LINK_FETCH);
	if (child == NULL)
	{
		if (children_signal(PROC_TRANSFER, SIGTERM) > 0 || !start_link(shm, from, LINK_FETCH))
			return false;
	}
	else if (atomic_load_explicit(&shm->areas[child->slot]->fetch_is_over, memory_order_relaxed) !=
			 0)
		return false;
	links.fetches_seen = count;
	return true;
}

void
links_begin(void)
{
	links.fetches_seen = 0;
	links.ended_count = 0;
}

/* ---- connections for members that cannot make them ---- */

/* Has the member made all its links to this one? */
static bool
has_connected(const Shm *shm, uint64_t member_id)
{
	uint32_t found = 0;

	for (uint32_t slot = PROC_ESSENTIAL_COUNT; slot < shm_first_backend(&shm->layout); slot++)
		found += is_accepted(shm, slot) && atomic_load_explicit(&shm->areas[slot]->link_member,
																memory_order_acquire) == member_id;
	return found >= lengthof(link_kinds);
}

/* Returns the process of a connection that is lent to the member, and that it does not use yet. */
static const Child *
find_unused(const Shm *shm, uint64_t member_id)
{
	for (uint32_t slot = PROC_ESSENTIAL_COUNT; slot < shm_first_backend(&shm->layout); slot++)
	{
		const SlotHead *head = &shm->heads[slot];

		if (atomic_load_explicit(&head->state, memory_order_relaxed) == SLOT_LIVE &&
			atomic_load_explicit(&head->link, memory_order_relaxed) == LINK_LENT &&
			atomic_load_explicit(&head->member_id, memory_order_relaxed) == member_id &&
			atomic_load_explicit(&shm->areas[slot]->link_member, memory_order_acquire) == 0)
			return child_of_slot(PROC_PEER, slot,
								 atomic_load_explicit(&head->generation, memory_order_relaxed));
	}
	return NULL;
}

/*
 * If this member reaches another one, and a link from that member is missing, it lends a connection.
 * When the connection is used, it lends a further one.  Returns false if this function must be
 * called again later.
 */
static bool
update_loan(Shm *shm, uint64_t member_id)
{
	const BackendArea *area = link_open_to(shm, member_id);
	const Child *unused = find_unused(shm, member_id);

	if (area == NULL || area->link_urls[0] == '\0' || has_connected(shm, member_id))
	{
		if (unused == NULL)
			return true;
		/* The member would take half a TLS handshake for a fault, and warn of it. */
		if (atomic_load_explicit(&shm->areas[unused->slot]->link_is_up, memory_order_relaxed) == 0)
			return false;
		(void) kill(unused->pid, SIGTERM);
		return true;
	}
	if (unused != NULL)
		return true;
	/* Usually the member is just about to connect. */
	if (clock_os.monotonic_ns(&clock_os) -
				atomic_load_explicit(&area->link_up_ns, memory_order_relaxed) <
			RESTART_NS ||
		has_just_ended(member_id, LINK_ACCEPTED) || has_just_ended(member_id, LINK_LENT))
		return false;
	return start_link(shm, member_id, LINK_LENT);
}

/* Starts the link if it is missing.  Returns false if this function must be called again later. */
static bool
update_link(Shm *shm, uint64_t member_id, LinkKind kind)
{
	return child_of_link(shm, member_id, kind) != NULL ||
		   (!has_just_ended(member_id, kind) && start_link(shm, member_id, kind));
}

/* Is this a link that the configuration does not need any more? */
static bool
is_obsolete(const SlotHead *head)
{
	uint32_t kind = atomic_load_explicit(&head->link, memory_order_relaxed);
	uint64_t member_id = atomic_load_explicit(&head->member_id, memory_order_relaxed);

	if (kind == LINK_WITNESS)
		return member_id != links.witness;
	return (kind == LINK_CONTROL || kind == LINK_ENTRIES || kind == LINK_LENT) &&
		   !links_is_wanted(member_id);
}

/* The witness link checks the record again after each membership change. */
static bool
update_witness(Shm *shm, bool members_changed)
{
	const Child *child = child_of_link(shm, links.witness, LINK_WITNESS);

	if (child != NULL && members_changed)
		latch_set(&shm->latches[child->slot]);
	return update_link(shm, links.witness, LINK_WITNESS);
}

/* Starts missing links, and ends links to members that are gone. */
bool
links_update(Shm *shm)
{
	bool complete = update_fetch(shm);
	uint64_t old_index = links.configuration_index;

	if (!want_members(shm))
		return false;
	for (uint32_t i = 0; i < links.wanted_count; i++)
	{
		for (size_t k = 0; k < lengthof(link_kinds); k++)
			complete = update_link(shm, links.wanted[i], link_kinds[k]) && complete;
		complete = update_loan(shm, links.wanted[i]) && complete;
	}
	if (links.witness != 0)
		complete = update_witness(shm, links.configuration_index != old_index) && complete;
	if (atomic_load(&shm->requests->fence_pending) != 0)
		complete = update_link(shm, 0, LINK_FENCE) && complete;
	for (uint32_t slot = PROC_ESSENTIAL_COUNT; slot < shm_first_backend(&shm->layout); slot++)
	{
		const SlotHead *head = &shm->heads[slot];
		const Child *child;

		if (atomic_load_explicit(&head->state, memory_order_relaxed) != SLOT_LIVE ||
			!is_obsolete(head))
			continue;
		child = child_of_slot(PROC_PEER, slot,
							  atomic_load_explicit(&head->generation, memory_order_relaxed));
		if (child != NULL)
			(void) kill(child->pid, SIGTERM);
	}
	return complete;
}

void
links_ended(const Shm *shm, uint32_t slot, bool has_succeeded)
{
	const SlotHead *head = &shm->heads[slot];
	uint64_t from = atomic_load_explicit(&shm->areas[slot]->link_member, memory_order_acquire);
	uint64_t now = clock_os.monotonic_ns(&clock_os);
	EndedLink ended = {.kind = (LinkKind) atomic_load_explicit(&head->link, memory_order_relaxed),
					   .ended_ns = now,
					   .pause_ns = RESTART_NS};
	const EndedLink *before;

	ended.member_id = ended.kind == LINK_ACCEPTED
						  ? from
						  : atomic_load_explicit(&head->member_id, memory_order_relaxed);
	if (ended.kind == LINK_WITNESS && ended.member_id == links.witness)
		atomic_store(&shm->requests->witness_link_ended, ended.member_id);
	if (ended.kind == LINK_FENCE && has_succeeded)
	{
		atomic_store(&shm->requests->fence_pending, 0);
		latch_set(&shm->latches[PROC_RAFT]);
	}
	before = links_find_ended(ended.member_id, ended.kind, now);
	if (before != NULL && ended.kind == LINK_LENT && from == 0)
		ended.pause_ns = Min(2 * before->pause_ns, PAUSE_MOST_NS);
	if (links.ended_count < LINK_SLOTS)
		links.ended[links.ended_count++] = ended;
}
