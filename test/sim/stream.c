/*
 * stream.c
 *	  Peer connections while faults last: ordered, with a bandwidth, a queue and a largest message.
 *
 * As in a server, entries and proposals use one connection and all other messages another.  A message
 * that is too large for its path blocks the connection until a timeout replaces it.
 *
 * test/sim/stream.c
 */
#include "rusd.h"

#include "sim.h"

/* Simulated messages are about a hundredth of a server's, and so are their headers. */
#define HEADER_BYTES 2
#define QUEUE_BYTES (8 * SIM_MESSAGE_BYTES)
/* The default --raft-write-timeout, and a pause before the next connection. */
#define RECONNECT_NS (6 * SIM_SECOND)
/* Messages that were lost or reordered before the faults froze may cost a window. */
#define RESENT_BYTES_MAX (4 * SIM_MESSAGE_BYTES)

static bool
uses_entries_connection(const PeerMessage *message)
{
	return message->kind == PEER_PROPOSE || message->kind == PEER_FENCE ||
		   (message->kind == PEER_FENCED && message->payload.length > 0) ||
		   (message->kind == PEER_RAFT && message->raft.kind == MESSAGE_APPEND);
}

/* Counts entries that the connection has carried before in this term. */
static void
check_resending(const Member *from, const Member *to, SimStream *stream, const PeerMessage *message)
{
	const RaftMessage *raft = &message->raft;
	uint64_t repeated;

	/* The leader steps back when it finds that the member lacks earlier entries. */
	if (raft->term != stream->term || raft->index < stream->first_index || to->state != MEMBER_UP ||
		to->shm->incarnation != stream->incarnation)
	{
		stream->term = raft->term;
		stream->incarnation = to->state == MEMBER_UP ? to->shm->incarnation : 0;
		stream->first_index = stream->last_index = raft->index;
	}
	repeated = Min(Max(stream->last_index, raft->index), raft->last_index) - raft->index;
	stream->resent_bytes += message->entries.length * repeated / (raft->last_index - raft->index);
	stream->last_index = Max(stream->last_index, raft->last_index);
	if (stream->resent_bytes > RESENT_BYTES_MAX)
		sim_violation(from->world, from, "slow is not lost",
					  "it has sent %" PRIu64 " bytes again to m%u", stream->resent_bytes,
					  to->number + 1);
}

uint64_t
stream_time(const World *world, uint64_t bytes)
{
	return bytes * SIM_SECOND / world->liveness.bandwidth;
}

uint64_t
stream_send(const Member *from, const Member *to, const PeerMessage *message)
{
	World *world = from->world;
	SimLink *link = &world->links[from->number][to->number];
	SimStream *stream = uses_entries_connection(message) ? &link->entries : &link->control;
	uint64_t bytes = HEADER_BYTES + message->entries.length + message->payload.length;

	if (world->now >= stream->blocked_until && link->largest != 0 && bytes > link->largest)
	{
		sim_tell(world, from, SIM_BLACK_HOLE, to->id, bytes);
		stream->blocked_until = world->now + RECONNECT_NS;
	}
	if (world->now < stream->blocked_until ||
		stream->idle_at > world->now + stream_time(world, QUEUE_BYTES))
	{
		stream->term = 0;
		return 0;
	}
	if (message->entries.length > 0)
		check_resending(from, to, stream, message);
	stream->idle_at = Max(stream->idle_at, world->now) + stream_time(world, bytes);
	if (stream == &link->entries && bytes > HEADER_BYTES)
		link->busy_until = Max(link->busy_until, stream->idle_at + link->delay_ns);
	return stream->idle_at + link->delay_ns;
}

bool
stream_follows(const PeerMessage *message, const PeerMessage *earlier)
{
	return message->raft.from == earlier->raft.from && uses_entries_connection(message);
}
