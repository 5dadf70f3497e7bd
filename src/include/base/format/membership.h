/*
 * membership.h
 *	  Roles, membership changes and terms, which Raft shares with recovery and the applier.
 *
 * src/include/base/format/membership.h
 */
#ifndef FORMAT_MEMBERSHIP_H
#define FORMAT_MEMBERSHIP_H

#include "base/format/walformat.h"

typedef enum RaftRole
{
	ROLE_FOLLOWER, /* also learners and members that were removed */
	ROLE_PRE_CANDIDATE,
	ROLE_CANDIDATE,
	ROLE_LEADER
} RaftRole;

/* Entries with the same term, up to the beginning of the next run. */
typedef struct RaftRun
{
	uint64_t first_index;
	uint64_t term;
} RaftRun;

/* A change of the members, as far as the core needs to know it. */
typedef enum RaftChangeKind
{
	CHANGE_ADD_VOTER = 1,
	CHANGE_ADD_LEARNER,
	CHANGE_PROMOTE,
	CHANGE_REMOVE,
	CHANGE_UPDATE,     /* changes only names and URLs */
	CHANGE_ADD_WITNESS /* as a learner; CHANGE_PROMOTE gives it a vote */
} RaftChangeKind;

typedef struct RaftChange
{
	RaftChangeKind kind;
	uint64_t member_id;
	/*
	 * The index of the configuration against which the change was checked.  If another
	 * configuration is in use when the change is committed, the change has no effect.
	 */
	uint64_t judged_at;
	uint64_t index; /* index of the entry with this change; for a proposal the core sets it */
} RaftChange;

/* The most changes in one message.  The caller must split a message with more of them. */
#define RAFT_CHANGES_MAX 4

/*
 * Applies a change to *configuration.  The result depends only on the two arguments, so that it is
 * the same on all members.  If the change is refused, returns RUSD_INVALID and leaves
 * *configuration as it was.
 */
extern Status raft_configuration_change(RaftConfiguration *configuration, const RaftChange *change);

/*
 * Returns the change that an entry of the kind ENTRY_MEMBER makes.  `payload` includes the
 * EntryHeader, and must have passed entry_check().  Recovery, core and applier all use this.
 */
extern RaftChange raft_change_of_entry(uint64_t index, const uint8_t *payload);

/*
 * Returns the place of the member in configuration->members.  If the member is not there, returns
 * configuration->member_count.
 */
extern uint32_t raft_configuration_find(const RaftConfiguration *configuration, uint64_t member_id);
/* The same for the witness. */
extern uint32_t raft_configuration_witness(const RaftConfiguration *configuration);

/* Is there a member other than this one and the witness, and thus another copy of the data? */
static inline bool
configuration_has_data_peer(const RaftConfiguration *configuration, uint64_t member_id)
{
	for (uint32_t i = 0; i < configuration->member_count; i++)
		if (configuration->members[i].id != member_id &&
			!configuration_has_witness_at(configuration, i))
			return true;
	return false;
}

#endif /* FORMAT_MEMBERSHIP_H */
