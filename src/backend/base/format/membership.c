/*
 * membership.c
 *	  Applies membership changes to a configuration, identically in Raft, recovery and the applier.
 *
 * src/backend/base/format/membership.c
 */
#include "rusd.h"

#include "base/format/entry.h"
#include "base/format/membership.h"

uint32_t
raft_configuration_find(const RaftConfiguration *configuration, uint64_t member_id)
{
	uint32_t place = 0;

	while (place < configuration->member_count && configuration->members[place].id != member_id)
		place++;
	return place;
}

RaftChange
raft_change_of_entry(uint64_t index, const uint8_t *payload)
{
	EntryMember member;
	RaftChange change = {.index = index};

	/* The record may be unaligned in a message, so it is copied. */
	memcpy(&member, payload + sizeof(EntryHeader), sizeof(member));
	change.member_id = member.member_id;
	change.judged_at = member.judged_at;
	switch (member.action)
	{
		case MEMBER_ADD:
			if ((member.is_learner & MEMBER_WITNESS) != 0)
				change.kind = CHANGE_ADD_WITNESS;
			else
				change.kind = member.is_learner ? CHANGE_ADD_LEARNER : CHANGE_ADD_VOTER;
			break;
		case MEMBER_REMOVE:
			change.kind = CHANGE_REMOVE;
			break;
		case MEMBER_PROMOTE:
			change.kind = CHANGE_PROMOTE;
			break;
		default:
			change.kind = CHANGE_UPDATE;
			break;
	}
	return change;
}

/* Counts the voters that have a log, and leaves out the member at that place. */
static uint32_t
count_others(const RaftConfiguration *configuration, uint32_t place)
{
	uint32_t count = 0;

	for (uint32_t i = 0; i < configuration->member_count; i++)
		count += i != place && configuration->members[i].is_learner == 0;
	return count;
}

uint32_t
raft_configuration_witness(const RaftConfiguration *configuration)
{
	uint32_t place = 0;

	while (place < configuration->member_count &&
		   !configuration_has_witness_at(configuration, place))
		place++;
	return place;
}

/*
 * A witness is added as a learner, and gets its vote by a change of its own.  There is one at most.
 * Two of them would have to agree, and one that takes the place of another in a single change would
 * have another record.
 */
static Status
configuration_add_member(RaftConfiguration *configuration, const RaftChange *change)
{
	uint32_t count = configuration->member_count;
	uint32_t witness = raft_configuration_witness(configuration);
	uint64_t is_learner = change->kind == CHANGE_ADD_LEARNER ? MEMBER_LEARNER : 0;

	if (change->kind == CHANGE_ADD_WITNESS)
	{
		is_learner = MEMBER_LEARNER | MEMBER_WITNESS;
		if (witness < count)
			return RUSD_INVALID;
	}
	if (count == CONFIG_MEMBERS_MAX)
		return RUSD_INVALID;
	configuration->members[count].id = change->member_id;
	configuration->members[count].is_learner = is_learner;
	configuration->member_count++;
	return RUSD_OK;
}

/* Beside a single member a witness would only be one more thing that can fail. */
static Status
promote_member(RaftConfiguration *configuration, uint32_t place)
{
	uint64_t *is_learner = &configuration->members[place].is_learner;

	if ((*is_learner & MEMBER_LEARNER) == 0 ||
		((*is_learner & MEMBER_WITNESS) != 0 && count_others(configuration, place) < 2))
		return RUSD_INVALID;
	*is_learner &= ~(uint64_t) MEMBER_LEARNER;
	return RUSD_OK;
}

Status
raft_configuration_change(RaftConfiguration *configuration, const RaftChange *change)
{
	uint32_t place = raft_configuration_find(configuration, change->member_id);
	uint32_t count = configuration->member_count;
	bool exists = place < count;

	if (change->judged_at != configuration->index || change->member_id == 0)
		return RUSD_INVALID;
	switch (change->kind)
	{
		case CHANGE_ADD_VOTER:
		case CHANGE_ADD_LEARNER:
		case CHANGE_ADD_WITNESS:
			if (exists || configuration_add_member(configuration, change) != RUSD_OK)
				return RUSD_INVALID;
			break;
		case CHANGE_PROMOTE:
			if (!exists || promote_member(configuration, place) != RUSD_OK)
				return RUSD_INVALID;
			break;
		case CHANGE_REMOVE:
			if (!exists || count_others(configuration, place) == 0)
				return RUSD_INVALID;
			memmove(&configuration->members[place], &configuration->members[place + 1],
					(count - place - 1) * sizeof(configuration->members[0]));
			configuration->member_count--;
			memset(&configuration->members[count - 1], 0, sizeof(configuration->members[0]));
			break;
		case CHANGE_UPDATE:
			if (!exists)
				return RUSD_INVALID;
			break;
		default:
			return RUSD_INVALID;
	}
	configuration->index = change->index;
	return RUSD_OK;
}
