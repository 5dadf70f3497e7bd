/*
 * members.c
 *	  The configuration in use, what is known about each member, and the changes in the log.
 *
 * Raft 4.1: one member is added or removed at a time, so that any majority of the old configuration
 * and any majority of the new one share a member.
 *
 * Departure from Raft 4.1 ("a server always uses the latest configuration in its log, regardless of
 * whether the entry is committed"): as in etcd, a member uses a change when it knows that the
 * change is committed.  It does so before it handles anything else of the same message.  Two rules
 * keep members from being more than one change apart:
 *
 *	  - A leader appends a change only when an entry of its term is committed and the previous change
 *		is in use.  The first condition repairs a bug in the dissertation's single-server changes.
 *	  - A member that has a change in its log uses the configuration before it until it learns of the
 *		commit.  Entries, vote messages and their answers tell what is committed, and every batch of
 *		the log stores it.
 *
 * The leader judges a change by the configuration in use and writes the index of that configuration
 * into the change.  The change takes effect only on that configuration.
 *
 * src/backend/replication/raft/members.c
 */
#include "rusd.h"

#include "base/format/entry.h"
#include "raft_int.h"

/* ---- members -------------------------------------------------------------------------------- */

void
raft_progress_reset(Raft *raft, RaftProgress *progress, uint64_t id)
{
	*progress = (RaftProgress){.id = id, .state = PROGRESS_PROBE, .next = raft->last_index + 1};
}

RaftProgress *
raft_progress_of(Raft *raft, uint64_t member_id)
{
	uint32_t place = raft_configuration_find(&raft->configuration, member_id);

	return place == raft->configuration.member_count ? NULL : &raft->progress[place];
}

bool
raft_witness_is_there(const Raft *raft)
{
	return raft->witness.has_answered &&
		   raft->progress[raft->witness.place].silent_ticks <= 2 * raft_care_ticks(raft);
}

bool
raft_learner_is_ready(const Raft *raft, uint64_t member_id)
{
	uint32_t place = raft_configuration_find(&raft->configuration, member_id);

	if (raft->role != ROLE_LEADER || place == raft->configuration.member_count)
		return false;
	if (raft_is_witness(raft, place))
		return raft_witness_is_there(raft);
	return 10 * raft->progress[place].match >= 9 * raft->commit_index &&
		   !raft_may_have_floor(&raft->progress[place]);
}

/* A new witness has another record, so nothing that is known about the old one holds for it. */
static void
note_witness(Raft *raft)
{
	uint32_t place = raft_configuration_witness(&raft->configuration);
	uint64_t id =
		place < raft->configuration.member_count ? raft->configuration.members[place].id : 0;

	if (id != raft->witness.id)
		raft->witness = (RaftWitness){.id = id, .patience = RAFT_PATIENCE};
	raft->witness.place = place;
	raft->witness.votes = id != 0 && raft_is_voter(raft, place);
	/* A learner's response vouches only for the voters of that time (witness/check.h). */
	if (!raft->witness.votes)
		raft->witness.has_answered = false;
}

/*
 * Puts another configuration into use.  Keeps what is known about the members that are in both
 * configurations.
 */
void
raft_use_configuration(Raft *raft, const RaftConfiguration *configuration)
{
	RaftProgress before[CONFIG_MEMBERS_MAX];
	uint32_t count = raft->configuration.member_count;

	memcpy(before, raft->progress, count * sizeof(before[0]));
	raft->configuration = *configuration;
	raft->voters_count = 0;
	raft->votes = false;
	for (uint32_t i = 0; i < configuration->member_count; i++)
	{
		uint64_t id = configuration->members[i].id;
		uint32_t old = 0;

		while (old < count && before[old].id != id)
			old++;
		if (old < count)
			raft->progress[i] = before[old];
		else
			raft_progress_reset(raft, &raft->progress[i], id);
		if (!raft_is_voter(raft, i))
			continue;
		raft->voters_count++;
		raft->votes |= id == raft->member_id;
	}
	note_witness(raft);
}

/* ---- changes in the log --------------------------------------------------------------------- */

bool
raft_may_change(const Raft *raft)
{
	if (raft->role != ROLE_LEADER || raft->transfer_to != 0 || raft->witness.is_returning)
		return false;
	return raft->commit_index >= raft->term_first_index && raft->change_count == 0;
}

bool
raft_is_leaving(const Raft *raft)
{
	for (uint32_t i = 0; i < raft->change_count; i++)
		if (raft->changes[i].kind == CHANGE_REMOVE && raft->changes[i].member_id == raft->member_id)
			return true;
	return false;
}

const RaftChange *
raft_pending_shrink(const Raft *raft)
{
	const RaftChange *change = &raft->changes[0];
	uint32_t place;

	if (likely(raft->change_count == 0) || raft->voters_count != 2 || change->kind != CHANGE_REMOVE)
		return NULL;
	place = raft_configuration_find(&raft->configuration, change->member_id);
	return place < raft->configuration.member_count && raft_is_voter(raft, place) ? change : NULL;
}

bool
raft_must_leave_commit(const Raft *raft)
{
	const RaftChange *shrink = raft_pending_shrink(raft);

	return shrink != NULL && shrink->member_id == raft->member_id;
}

void
raft_note_change(Raft *raft, const RaftChange *change)
{
	Check(raft->change_count < RAFT_CHANGES_MAX);
	/* A change is in use or in this list, and the list is in the order of the log. */
	Check(change->index > raft->commit_index &&
		  (raft->change_count == 0 || change->index > raft->changes[raft->change_count - 1].index));
	raft->changes[raft->change_count++] = *change;
	/* [witness-2] If this member's own addition was voided, another leader may add the same id. */
	if (change->kind == CHANGE_ADD_WITNESS)
		raft->added_witness = 0;
}
