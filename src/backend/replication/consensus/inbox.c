/*
 * inbox.c
 *	  Takes in what other members send: messages, the entries of a leader, and whole states.
 *
 * Anybody who reaches the peer port can send a message.  So inbox_drain() checks each one before
 * anything is done with it.
 *
 * The entries of a leader go into the open batch of the log in the same step in which the core
 * accepts them.  The core may put records of its own before them.  So take_append() finds room for
 * both first.  If there is none, the message stays in its ring, and messages without entries are
 * taken meanwhile.
 *
 * take_append() may give the entries of one message to the core in parts, each as a message of its
 * own.  A part fits into one batch and holds at most one change of members.
 *
 * src/backend/replication/consensus/inbox.c
 */
#include "rusd.h"

#include "base/ipc/latch.h"
#include "base/ipc/positions.h"
#include "base/ipc/repairs.h"
#include "base/utils/log.h"
#include "consensus_int.h"

/* The limit lets a turn end even while other members flood this one with messages. */
#define MESSAGES_PER_TURN 4096
/*
 * A message may raise the term by at most this number.  Otherwise one message with the largest
 * possible term would leave no higher term for any later election.
 */
#define TERM_LEAP_MAX (UINT64_C(1) << 24)

/* ==== messages ==== */

/* Some of the entries of one message.  The core takes them together. */
typedef struct Part
{
	const uint8_t *data;
	uint64_t bytes;
	uint64_t last_index;
	uint64_t last_term;
	/* The entry among them that changes the members, or NULL if there is none. */
	const WalRecordHeader *change;
} Part;

static void
drop(Consensus *c, const PeerMessage *message, const char *why)
{
	if (!c->inbox.told_nonsense)
		log_warn("dropped a message from a peer", LOG_TEXT("reason", why),
				 LOG_ID("remote-peer-id", message->raft.from), LOG_UNSIGNED("kind", message->kind),
				 LOG_UNSIGNED("raft-kind", message->raft.kind));
	c->inbox.told_nonsense = true;
}

/* Returns a part without bytes if even the first entry cannot be taken. */
static Part
cut_part(const Consensus *c, const uint8_t *at, const uint8_t *end)
{
	uint64_t most = wal_batch_bytes_max(&c->shm->layout) - RECORDS_ROOM;
	Part part = {.data = at};

	while (at < end && part.change == NULL)
	{
		const WalRecordHeader *record = (const WalRecordHeader *) (const void *) at;
		uint64_t bytes = wal_record_bytes(record->length);

		if (part.bytes + bytes > most)
			break;
		if (record->kind == ENTRY_MEMBER)
		{
			if (c->raft.change_count == RAFT_CHANGES_MAX)
				break;
			part.change = record;
		}
		part.bytes += bytes;
		part.last_index = record->index;
		part.last_term = record->term;
		/* Only a single large entry is a reason to fragment a batch. */
		most = wal_unfragmented_bytes_max(&c->shm->layout) - RECORDS_ROOM;
		at += bytes;
	}
	return part;
}

static void
take_part(Consensus *c, const RaftMessage *message, const Part *part)
{
	RaftEvent event = {.kind = RAFT_RECEIVE, .message = message};
	const uint8_t *at = part->data;
	uint64_t last = c->raft.last_index;
	const RaftUpdate *update;
	uint64_t first;

	if (part->change != NULL)
		event.changes[event.change_count++] =
			raft_change_of_entry(part->change->index, (const uint8_t *) (part->change + 1));
	update = core_step(c, &event);
	first = update->append_count == 0 ? UINT64_MAX : update->append_first;
	/* [consensus-8] This cannot fail: take_append() has found room for these records. */
	Check(append_records(c));
	if (first <= last)
		append_void(c, first);
	while (at < part->data + part->bytes)
	{
		const WalRecordHeader *record = (const WalRecordHeader *) (const void *) at;

		if (record->index >= first)
			append_copy(c, record);
		at += wal_record_bytes(record->length);
	}
}

/* Returns false if the log has no room now. */
static bool
take_append(Consensus *c, const PeerMessage *message)
{
	const uint8_t *at = message->entries.data;
	const uint8_t *end = at + message->entries.length;
	const Raft *raft = &c->raft;
	RaftMessage rest = message->raft;

	do
	{
		Part part = cut_part(c, at, end);
		RaftMessage now = rest;

		if (part.bytes == 0)
		{
			drop(c, message, "oversized entry or too many membership changes");
			return true;
		}
		if (!append_room(c, part.bytes + RECORDS_ROOM) || !append_records(c))
			return false;
		now.last_index = part.last_index;
		while (now.runs[now.run_count - 1].first_index > now.last_index)
			now.run_count--;
		take_part(c, &now, &part);
		rest.index = part.last_index;
		rest.log_term = part.last_term;
		at += part.bytes;
	} while (at < end && raft->leader_id == rest.from && raft->hard_state.term == rest.term &&
			 raft->last_index >= rest.index);
	return true;
}

/* The core ignores such a message, and cannot log.  Only a member that has lost data causes it. */
static void
report_impossible(Consensus *c, const PeerMessage *message)
{
	const RaftMessage *raft = &message->raft;

	if (c->raft.role != ROLE_LEADER || raft->term != c->raft.hard_state.term)
		return;
	if (unlikely(raft->kind == MESSAGE_APPEND_ANSWER && !raft->reject &&
				 raft->index > c->raft.last_index))
		drop(c, message, "it acknowledges entries that this leader does not have");
}

/* Handles a message of the core.  Returns false if the log has no room for its entries now. */
static bool
take_raft(Consensus *c, const PeerMessage *message)
{
	RaftEvent event = {.kind = RAFT_RECEIVE, .message = &message->raft};

	/* A process that is about to exit waits until its whole log is flushed, so it drops entries. */
	if (message->entries.length > 0)
		return handover_is_leaving(c) || take_append(c, message);
	/* It also drops the probes for them, or the leader would send them again and again. */
	if (message->raft.kind == MESSAGE_APPEND && message->raft.index > c->raft.last_index &&
		handover_is_leaving(c))
		return true;
	/*
	 * The read index must also cover writes that were committed after this turn had begun, because
	 * clients may have been told of them.
	 */
	if (message->raft.kind == MESSAGE_READ)
		append_take_in(c);
	report_impossible(c, message);
	event.is_deserted = message->raft.kind <= MESSAGE_VOTE_ANSWER && core_is_deserted(c);
	core_step(c, &event);
	if (message->raft.kind == MESSAGE_HEARTBEAT)
		stalls_take_heartbeat(c, &message->raft);
	return true;
}

/* Handles a message.  Returns false if it has to wait until the log has room. */
static bool
inbox_take_message(Consensus *c, const PeerMessage *message)
{
	bool is_for_this_start = message->id.incarnation == c->shm->incarnation;

	if (message->kind == PEER_PROPOSE || message->kind == PEER_LEASES_ASK ||
		(message->kind == PEER_RAFT && message->raft.kind == MESSAGE_READ))
		c->outbox.asked_ns = c->now_ns;
	if (unlikely(blackhole_take_probe(c, message)))
		return true;
	blackhole_note_arrival(c, message);
	switch (message->kind)
	{
		case PEER_PROPOSE:
			return forwarded_take(c, message);
		case PEER_FENCE:
			forwarded_fence(c, message);
			return true;
		case PEER_LEASES_ASK:
			leaseasks_take(c, message);
			return true;
		/* Answers.  Those to questions that this member asked before it was started again are old. */
		case PEER_REFUSED:
			if (is_for_this_start)
				forward_refused(c, message);
			return true;
		case PEER_FENCED:
			if (is_for_this_start)
				requests_fenced(c, message->raft.term, message->number, message->last_index);
			return true;
		case PEER_LEASES_TELL:
			if (is_for_this_start)
				leaseasks_told(c, message);
			return true;
		default:
			return take_raft(c, message);
	}
}

/*
 * Would the message raise the term by more than TERM_LEAP_MAX?  A member that has only the log of a
 * new cluster accepts any term, because it has to learn the term of the other members.
 */
static bool
leaps(const Consensus *c, const PeerMessage *message)
{
	uint64_t own = c->raft.hard_state.term;

	return message->kind == PEER_RAFT && own > BOOTSTRAP_TERM &&
		   message->raft.term > own + TERM_LEAP_MAX;
}

bool
inbox_drain(Consensus *c, bool spares_log)
{
	PeerOps *peers = c->options.peers;
	PeerMessage *message = &c->inbox.received;
	uint32_t count;

	for (count = 0; count < MESSAGES_PER_TURN && !c->core.has_diverged; count++)
	{
		bool appends = append_records(c) && !append_is_full(c);

		/*
		 * The next event might cause more messages than the outbox has room for.  Closing the batch
		 * sends those that wait for it.
		 */
		if (c->outbox.waiting_count > OUTBOX_MAX - RAFT_MESSAGES_MAX && appends)
		{
			append_finish(c);
			outbox_release(c, c->append.wal.position);
		}
		if (!peers->receive(peers, appends && !spares_log && !history_awaits_skip(c), message))
			break;
		if (peer_message_check(message, c->raft.member_id) != RUSD_OK)
			drop(c, message, "malformed message");
		else if (leaps(c, message))
			drop(c, message, "term is too far ahead");
		else if (!inbox_take_message(c, message))
			peers->put_back(peers);
	}
	c->inbox.is_empty = count < MESSAGES_PER_TURN;
	return count > 0;
}

/* ==== states ==== */

/*
 * A state that was fetched from another member replaces the store and the log of this one.
 *
 * First begin_takeover() tells the core that a state is to be installed.  From then until the
 * applier is done the log does not change, and no further entry becomes committed.  The applier
 * gets the order to install the state only after it has applied everything that this log allows
 * (give_order).  So raft knows which requests the applier has answered.  The applier will never
 * answer the others, because their entries are either in the state or nowhere.
 */

static bool
begin_takeover(Consensus *c)
{
	Takeover *takeover = &c->takeover;
	PeerOps *peers = c->options.peers;
	RaftEvent event = {.kind = RAFT_SNAPSHOT_INSTALLING};

	if (!peers->snapshot_fetched(peers, &takeover->index, &takeover->term,
								 &takeover->configuration))
		return false;
	event.index = takeover->index;
	event.log_term = takeover->term;
	/* A repair has begun to overwrite incoming/. */
	takeover->is_frozen = !applier_is_paused(c) && core_step(c, &event)->propose_status == RUSD_OK;
	takeover->is_ordered = false;
	/* A repeated offer that the postmaster has not acted on would start a second transfer. */
	if (takeover->is_frozen)
		atomic_store_explicit(&c->shm->requests->fetch_index, 0, memory_order_relaxed);
	else
		log_info("discarding a received snapshot that is no longer needed",
				 LOG_UNSIGNED("index", takeover->index),
				 LOG_UNSIGNED("commit-index", c->raft.commit_index));
	return true;
}

void
takeover_order(Consensus *c, InstallOrder order)
{
	order.count = c->takeover.order.count + 1;
	c->takeover.order = order;
	shm_install_write(c->shm, &order);
	latch_set(&c->shm->latches[PROC_APPLIER]);
}

static bool
give_order(Consensus *c)
{
	Takeover *takeover = &c->takeover;
	const Shm *shm = c->shm;

	if (!shm_store_is_missing(shm) &&
		atomic_load_explicit(&shm->positions->applied_position, memory_order_acquire) <
			positions_committed(shm->positions))
		return false;
	append_take_in(c);
	if (!append_records(c))
		return false;
	append_finish(c);
	/*
	 * Some of the entries that become void here may be committed.  They are not applied yet,
	 * because the applier waits for whole batches.  But nothing is lost, because the fetched state
	 * contains all committed entries of this log.
	 */
	append_void(c, c->append.root.applied_index + 1);
	requests_state_comes(c);
	takeover->is_ordered = true;
	takeover_order(c, (InstallOrder){.index = takeover->index,
									 .term = takeover->term,
									 .log_begin = c->append.wal.position});
	return true;
}

static bool
finish_takeover(Consensus *c)
{
	Takeover *takeover = &c->takeover;
	const ShmRequests *requests = c->shm->requests;
	RaftEvent event = {.kind = RAFT_SNAPSHOT_INSTALLED,
					   .index = takeover->index,
					   .log_term = takeover->term,
					   .position = takeover->order.log_begin,
					   .configuration = &takeover->configuration};

	if (atomic_load_explicit(&requests->install_done, memory_order_acquire) !=
		takeover->order.count)
		return false;
	event.failed = atomic_load_explicit(&requests->install_status, memory_order_relaxed) != RUSD_OK;
	takeover->is_frozen = takeover->is_ordered = false;
	if (!event.failed)
		wal_appender_begin_behind(&c->append.wal, takeover->index);
	core_step(c, &event);
	return true;
}

bool
takeover_step(Consensus *c)
{
	Takeover *takeover = &c->takeover;
	PeerOps *peers = c->options.peers;
	RaftEvent sent = {.kind = RAFT_SNAPSHOT_SENT};
	bool gets_on = false;

	/* Tells the core what became of the states that this member was sending to others. */
	while (peers->snapshot_sent(peers, &sent.member, &sent.failed))
		core_step(c, &sent);
	if (!takeover->is_frozen)
		gets_on = begin_takeover(c);
	if (takeover->is_frozen && !takeover->is_ordered)
		gets_on |= give_order(c);
	else if (takeover->is_ordered)
		gets_on |= finish_takeover(c);
	return gets_on;
}
