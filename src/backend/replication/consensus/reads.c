/*
 * reads.c
 *	  Read indexes, and the word of a quorum that this member still leads.
 *
 * src/backend/replication/consensus/reads.c
 */
#include "rusd.h"

#include "base/ipc/latch.h"
#include "base/utils/array.h"
#include "base/utils/log.h"
#include "consensus_int.h"

/* ==== does this member lead? ==== */

/*
 * All callers share one round.  Those that ask while it is under way wait for the next one.  If a
 * round fails, another one begins as long as this member leads.  Callers check by themselves
 * whether the term is still the same.
 *
 * For confirm_is_fresh(), an answer of the quorum counts for one election timeout less a heartbeat.
 * When this member uses the answer, another one may lead already.  That does no harm, because a new
 * leader gives each lease an additional election timeout.  The time must not be much shorter,
 * because the answers of a quorum may take that long when members are far apart.
 *
 * A round that began after a request is valid for that request however long it takes, as for a read
 * index: any later leader starts its lease clock after the request was made.
 */

uint64_t
confirm_want(Consensus *c)
{
	c->confirm.wanted = c->confirm.begun + 1;
	return c->confirm.wanted;
}

uint64_t
confirm_index(const Consensus *c, uint64_t round)
{
	return c->confirm.answered >= round ? c->confirm.index : 0;
}

bool
confirm_is_fresh(Consensus *c, uint64_t round)
{
	const ClockOps *clock = c->options.clock;
	uint64_t heartbeat_ns = c->options.heartbeat_ns;
	uint64_t age_ns = c->now_ns - c->confirm.answered_ns;
	bool is_recent = c->confirm.answered_ns != 0 && age_ns + heartbeat_ns <= c->election_ns;

	if (age_ns >= heartbeat_ns && c->confirm.wanted <= c->confirm.answered)
		(void) confirm_want(c);
	/*
	 * This process may have stood still since the turn began, and another member may lead by now.
	 * So the time of the turn does not do.
	 */
	return (is_recent || (round != 0 && c->confirm.answered >= round)) &&
		   clock->monotonic_ns(clock) - c->now_ns < heartbeat_ns;
}

bool
confirm_is_due(const Consensus *c)
{
	return unlikely(c->confirm.wanted > c->confirm.answered) && c->confirm.read_id == 0;
}

void
confirm_begun(Consensus *c, uint64_t read_id)
{
	c->confirm.begun++;
	c->confirm.begun_ns = c->now_ns;
	c->confirm.read_id = read_id;
}

void
confirm_take(Consensus *c, const RaftUpdate *update)
{
	for (uint32_t i = 0; i < update->read_count; i++)
	{
		const RaftReadReady *ready = &update->reads[i];

		if (ready->read_id != c->confirm.read_id)
			continue;
		c->confirm.read_id = 0;
		if (ready->index == 0)
			continue;
		c->confirm.answered = c->confirm.begun;
		c->confirm.answered_ns = c->confirm.begun_ns;
		c->confirm.index = ready->index;
	}
}

/* ==== read indexes ==== */

/*
 * A linearizable read waits until everything up to its read index is applied.  All backends that
 * have asked share one attempt to get a read index (RAFT-22).  Those that ask while it is under way
 * wait for the next one.  If an attempt gets no answer within half an election timeout, another one
 * with the next id follows (RAFT-23).  A late answer still serves the requests that preceded its
 * attempt; otherwise no read would finish while round trips are slow.  The core refuses an attempt
 * when there is no leader or when the leader has committed nothing in its term.  Such an attempt is
 * repeated when something has changed.
 */

/*
 * The list cannot grow without limit, because each open request needs a free place for its answer
 * in the ring of its backend.
 */
void
reads_add(Consensus *c, uint32_t slot, uint32_t generation, uint64_t sequence)
{
	Reads *reads = &c->reads;

	Check(array_reserve(reads->list, reads->capacity, reads->count + 1));
	if (reads->count == 0)
		reads->told_ns = c->now_ns;
	reads->list[reads->count++] =
		(Waiter){.sequence = sequence, .slot = slot, .generation = generation};
	answers_owe(c, slot, generation, 1);
}

bool
reads_begin(Consensus *c, RaftEvent *event)
{
	Reads *reads = &c->reads;
	bool again = reads->asked > 0;

	if (again ? !reads->ask_again : reads->count == 0)
		return false;
	reads->ask_again = false;
	reads->asked_in_vain = false;
	reads->asked_ns = c->now_ns;
	*event = (RaftEvent){.kind = RAFT_READ};
	return true;
}

static void
answer_reads(Consensus *c, const RaftReadReady *read)
{
	Reads *reads = &c->reads;
	LatchBatch batch = {0};
	uint32_t done = 0;

	for (; done < reads->asked; done++)
	{
		const Waiter *waiter = &reads->list[done];
		Reply reply = {.sequence = waiter->sequence,
					   .generation = waiter->generation,
					   .status = RUSD_OK,
					   .value = read->index};

		/* Ids start at a random number in each incarnation, and may wrap around. */
		if (reads->attempt - read->read_id > reads->attempt - waiter->attempt)
			break;
		answers_owe(c, waiter->slot, waiter->generation, -1);
		answers_put(c, waiter->slot, &reply);
		latch_batch_set(&batch, &c->shm->latches[waiter->slot]);
	}
	latch_batch_wake(&batch);
	if (done == 0)
		return;
	reads->count -= done;
	reads->asked -= done;
	memmove(reads->list, reads->list + done, reads->count * sizeof(reads->list[0]));
	reads->told_ns = c->now_ns;
}

void
reads_take(Consensus *c, const RaftUpdate *update, bool has_other_leader)
{
	Reads *reads = &c->reads;
	bool has_changed = update->role_changed || update->committed || update->configured;

	if (update->read_id != 0)
	{
		reads->attempt = update->read_id;
		while (reads->asked < reads->count)
			reads->list[reads->asked++].attempt = update->read_id;
	}
	for (uint32_t i = 0; i < update->read_count; i++)
	{
		const RaftReadReady *read = &update->reads[i];

		if (read->index != 0)
			answer_reads(c, read);
		else if (read->read_id == reads->attempt && reads->asked > 0)
			reads->asked_in_vain = true;
	}
	if (reads->asked > 0)
		reads->ask_again |= has_other_leader || (has_changed && reads->asked_in_vain);
}

void
reads_tick(Consensus *c)
{
	Reads *reads = &c->reads;
	uint64_t patience_ns = c->election_ns / 2;

	if (reads->asked > 0 && (reads->asked_in_vain || c->now_ns - reads->asked_ns >= patience_ns))
		reads->ask_again = true;
	/* Logs a warning only if a backend waits and none was answered for a while. */
	if (reads->count == 0 || c->now_ns - reads->told_ns < patience_ns)
		return;
	reads->told_ns = c->now_ns;
	log_warn("waiting for ReadIndex response took too long, retrying",
			 LOG_UNSIGNED("sent-request-id", reads->attempt),
			 LOG_TIME("retry-timeout", patience_ns));
}

void
reads_forget_slot(Consensus *c, uint32_t slot)
{
	Reads *reads = &c->reads;
	uint32_t kept = 0, asked = 0;

	for (uint32_t i = 0; i < reads->count; i++)
		if (reads->list[i].slot != slot)
		{
			asked += i < reads->asked;
			reads->list[kept++] = reads->list[i];
		}
	reads->count = kept;
	reads->asked = asked;
}
