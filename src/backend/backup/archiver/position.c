/*
 * position.c
 *	  Reads this member's history and its place in the Raft log from shared memory.
 *
 * src/backend/backup/archiver/position.c
 */
#include "rusd.h"

#include <sched.h>

#include "archiver_int.h"
#include "base/ipc/control.h"
#include "base/ipc/process.h"
#include "base/utils/config.h"

/* Once the history is known, a read fails only while the applier is changing it. */
void
archiver_read_identity(HistoryIdentity *identity)
{
	while (!identity_read(my_shm, identity))
		(void) sched_yield();
}

void
archiver_read_position(MemberPosition *position)
{
	uint64_t election_ns = (uint64_t) config.election_timeout * 1000000;
	/* A stalled Raft process cannot tell that its leader is gone. */
	bool is_fresh = shm_control_is_fresh(my_shm, archiver_now_ns(), election_ns);
	ControlState control;
	RootState root;

	shm_root_read(my_shm, &root);
	shm_control_read(my_shm, &control);
	*position = (MemberPosition){.applied = {root.applied_index, root.applied_term},
								 .revision = root.revision,
								 .last_index = Max(control.last_index, root.applied_index),
								 .election_term = control.term,
								 .has_leader = is_fresh && control.leader_id != 0};
	position->is_leader = position->has_leader && control.leader_id == control.member_id;
}
