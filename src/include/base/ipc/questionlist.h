/*
 * questionlist.h
 *	  The questions of a backend for its raft: RUSD_QUESTION(number, symbol, function, what).
 *
 * `function` is in consensus/intake.c and answers the question.  A request that adds an entry to
 * the log is a proposal instead; format/entrylist.h lists the kinds.
 *
 * src/include/base/ipc/questionlist.h
 */
RUSD_QUESTION(1, READ_INDEX, ask_read_index,
			  "which index must be applied before a read sees all that is committed now?  Reply.value")
RUSD_QUESTION(2, TRANSFER, ask_transfer, "make the member `value` the leader")
RUSD_QUESTION(3, KEEP_ALIVE, ask_lease, "renew the lease `value`, if it exists; Reply.lease")
RUSD_QUESTION(4, TIME_TO_LIVE, ask_lease, "how much time has the lease `value` left?  Reply.lease")
RUSD_QUESTION(5, RAISE_LEVEL, ask_raise_level, "do not wait for --level-delay")
RUSD_QUESTION(6, MEND, ask_mend, "fetch the state of the leader, because this member has wrong data")
