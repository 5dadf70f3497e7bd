/*
 * hello.c
 *	  Which members accept links from each other.
 *
 * The decisions are the server's (history/identity.h, peer_standing() and the peer key); this file
 * calls them in the order of peer/accept.c.  A link leads one way, and lasts until either member
 * restarts.  Runs without disasters check only the key, so that removed members keep disturbing the
 * cluster.
 *
 * test/sim/hello.c
 */
#include "rusd.h"

#include "../../src/backend/replication/peer/peer_int.h"
#include "base/ipc/repairs.h"
#include "sim.h"

/* The index of the entry that gave the applied state its identity, or 0. */
static uint64_t
identified_at(const Member *member)
{
	return member->state != MEMBER_UP || member->seen_applied == 0
			   ? 0
			   : member->history->check.entries[member->seen_applied - 1].identified_at;
}

/*
 * Has `other` left the history of `member` before that got its identity?  A member that has tagged
 * entries but no id yet cannot be told from a slow one; only the checks of Raft stop it.
 */
static bool
is_unrelated(const Member *member, const Member *other, const HistoryIdentity *identity)
{
	if (identity->history.id == 0 && member->history->source == other->history->source &&
		(term_is_tagged(identity->log_term) || identity->log_term <= BOOTSTRAP_TERM))
		return false;
	return !history_agrees(member->history, other->history,
						   Min(identified_at(member), other->seen_applied));
}

static bool
histories_conflict(const Member *from, const Member *to, const HistoryIdentity *sent,
				   const HistoryIdentity *own)
{
	World *world = from->world;
	bool conflicts = identity_conflicts(sent, own);

	if (conflicts && from->history == to->history && model_has_member(to->history, from->number) &&
		model_has_member(to->history, to->number) && history_is_intact(world) &&
		!from->volume.is_behind && !to->volume.is_behind)
		sim_violation(world, to, "no false alarm", "it refuses m%u, which has the same history",
					  from->number + 1);
	if (!conflicts && sent->is_member && own->is_member &&
		(is_unrelated(from, to, own) || is_unrelated(to, from, sent)))
		sim_violation(world, to, "histories never merge",
					  "it finds no mismatch between its history %u and history %u of m%u",
					  to->history->number, from->history->number, from->number + 1);
	return conflicts;
}

void
hello_check(const Member *from, const Member *to)
{
	HistoryIdentity sent, own;

	if (to->state == MEMBER_UP && identity_read(from->shm, &sent) && identity_read(to->shm, &own))
		(void) histories_conflict(from, to, &sent, &own);
}

static bool
open_link(Member *from, Member *to, SimHello *link)
{
	if (!key_opens_link(from, to))
		return false;
	link->from_incarnation = from->shm->incarnation;
	link->to_incarnation = to->shm->incarnation;
	link->is_settled = false;
	member_takes_part(from);
	return true;
}

static bool
shake_hands(Member *from, Member *to, SimHello *link)
{
	World *world = from->world;
	PageAccess access = member_access(to, PROC_PAGER);
	HistoryIdentity own;
	int code;

	if (!identity_read(from->shm, &link->identity) || !identity_read(to->shm, &own))
		return false;
	if (histories_conflict(from, to, &link->identity, &own))
	{
		sim_tell(world, to, SIM_HISTORY_REFUSED, from->id, 0);
		return false;
	}
	code =
		peer_standing(&access, &(PeerHello){.from = from->id, .log_term = link->identity.log_term});
	if (code == PEER_CODE_BOOTSTRAPPED)
	{
		sim_tell(world, to, SIM_EMPTY_REFUSED, from->id, 0);
		/*
		 * A joining member compares no histories, and may take a restored member for an empty one.  So
		 * may any member if the restored one has lost its store, which held its origin.
		 */
		if (!from->volume.is_behind && history_is_intact(world) &&
			!exempt_if(EXEMPT_restored_looks_empty,
					   from->history != to->history &&
						   (!own.is_member || shm_store_is_missing(from->shm))))
			sim_violation(world, from, "no false alarm", "m%u says that it has lost its data",
						  to->number + 1);
		from->must_exit |= key_proves(from, to, PROOF_REFUSAL);
	}
	if (code == PEER_CODE_REMOVED && world->options.is_auto && key_proves(from, to, PROOF_REFUSAL))
		auto_refuse_removed(from);
	return code == 0 && open_link(from, to, link);
}

static bool
is_open(const Member *to, SimHello *link, uint64_t incarnation)
{
	if (link->from_incarnation != incarnation || link->to_incarnation != to->shm->incarnation)
		return false;
	if (!identity_recheck(to->shm, &link->identity, &link->is_settled))
		link->to_incarnation = 0;
	return link->to_incarnation != 0;
}

bool
hello_connects(Member *from, Member *to)
{
	const World *world = from->world;
	SimHello *link = &to->hellos[from->number];

	if (!world->options.disasters)
		return from->state != MEMBER_UP || to->state != MEMBER_UP ||
			   (link->from_incarnation == from->shm->incarnation &&
				link->to_incarnation == to->shm->incarnation) ||
			   open_link(from, to, link);
	if (from->state != MEMBER_UP || to->state != MEMBER_UP ||
		world->links[from->number][to->number].blocked > 0 ||
		(world->now < world->split_until &&
		 (world->split >> from->number & 1) != (world->split >> to->number & 1)))
		return false;
	if (is_open(to, link, from->shm->incarnation))
		return true;
	link->to_incarnation = 0;
	return shake_hands(from, to, link);
}

void
hello_reconnect(Member *from, Member *to)
{
	to->hellos[from->number].to_incarnation = 0;
	(void) hello_connects(from, to);
}

/* Do two different entries of theirs have the same index and the same untagged term? */
static bool
untagged_entries_collide(const MemberLog *a, const MemberLog *b)
{
	for (uint32_t k = 0; k < a->count; k++)
	{
		const LogRecord *x = &a->records[k];

		for (uint32_t i = 0; i < b->count && !term_is_tagged(x->term); i++)
		{
			const LogRecord *y = &b->records[i];

			if (x->index == y->index && x->term == y->term && x->hash != y->hash)
				return true;
		}
	}
	return false;
}

bool
hello_delivers(Member *to, const SimParcel *parcel)
{
	World *world = to->world;
	uint64_t from = parcel->message.raft.from - SIM_FIRST_ID;

	if (!world->options.disasters)
		return true;
	if (parcel->to_incarnation != to->shm->incarnation ||
		!is_open(to, &to->hellos[from], parcel->from_incarnation))
		return false;
	to->hellos[from].heard_at = world->now;
	/* A documented limit: before a cluster has its id, a fork may go unnoticed. */
	if (!history_is_intact(world) && identified_at(to) == 0 &&
		identified_at(&world->members[from]) == 0 &&
		untagged_entries_collide(&to->log, &world->members[from].log))
	{
		sim_tell(world, to, SIM_UNPROTECTED, SIM_FIRST_ID + from, 0);
		exempt(EXEMPT_forks_without_id);
		world->settled = true;
	}
	return !world->settled;
}
