/*
 * question.h
 *	  Questions: requests of a backend to raft that add no entry to the log.
 *
 * They have a ring of their own in the backend's area, and raft empties it at every turn.  So a
 * proposal that waits for room does not hold up a question.  raft answers through the ring of its
 * replies, as it does for proposals.
 *
 * src/include/base/ipc/question.h
 */
#ifndef IPC_QUESTION_H
#define IPC_QUESTION_H

#include "base/ipc/area.h"
#include "base/ipc/ring.h"

typedef enum QuestionKind
{
#define RUSD_QUESTION(number, symbol, function, what) QUESTION_##symbol = number,
#include "base/ipc/questionlist.h"
#undef RUSD_QUESTION
} QuestionKind;

/* ---- backend ---- */
/* True if another request may be opened, and the ring has space.  Nothing signals new space. */
extern bool question_may_begin(const ProposalWriter *writer);
/*
 * To be called only if question_may_begin() returns true.  The caller must call proposal_wake()
 * afterwards.
 */
extern uint64_t question_put(ProposalWriter *writer, QuestionKind kind, uint64_t value);

/* ---- raft ---- */
static inline bool
question_exists(const Shm *shm, uint32_t slot)
{
	return atomic_load_explicit(&shm->areas[slot]->question_head, memory_order_relaxed) !=
		   atomic_load_explicit(&shm->ring_tails[slot].questions, memory_order_relaxed);
}
/*
 * Copies the next question, which the caller must check.  If the ring is in a wrong state, empties
 * it and returns RUSD_INVALID.
 */
extern Status question_take(Shm *shm, uint32_t slot, Question *question);

#endif /* IPC_QUESTION_H */
