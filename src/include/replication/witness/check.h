/*
 * check.h
 *	  Creates the witness record, verifies that all voters share it, and fences it.
 *
 * A member that has read and updated the record stores a confirmation next to it: a second record,
 * named after the witness and the member.  A member that finds the confirmations of all voters
 * therefore knows that they use the same storage.  No message between members is needed.
 *
 * Like witness/vote.h, this does no I/O.  The caller sends check.request and passes in the result:
 *
 *		witness_check_begin(&check, &configuration);
 *		while (check.step != CHECK_IDLE)
 *			witness_check_take(&check, &reply), or witness_check_failed(&check, ...)
 *
 * Votes may be requested between any two steps.
 *
 * src/include/replication/witness/check.h
 */
#ifndef WITNESS_CHECK_H
#define WITNESS_CHECK_H

#include "replication/witness/store.h"

typedef enum WitnessHealth
{
	WITNESS_UNKNOWN, /* not checked yet, or unreachable */
	WITNESS_USABLE,
	WITNESS_MISSING,
	WITNESS_CORRUPT,
	WITNESS_READ_ONLY,
	WITNESS_FENCED
} WitnessHealth;

/* The meaning of the pending request. */
typedef enum WitnessCheckStep
{
	CHECK_IDLE,
	CHECK_READ,
	CHECK_CREATE,
	CHECK_DRY_RUN,
	CHECK_READ_OWN,  /* this member's confirmation */
	CHECK_UPDATE,    /* replaces the record with the same text */
	CHECK_CONFIRM,   /* writes this member's confirmation */
	CHECK_READ_OTHER /* the confirmation of the voter at `position` */
} WitnessCheckStep;

typedef struct WitnessCheck
{
	/* The caller sets these four fields once, and zeroes the rest. */
	uint64_t cluster_id;
	uint64_t witness_id;
	uint64_t member_id;
	/* A request to create the record may have been sent.  This must live as long as the Raft core. */
	bool has_created;
	bool may_create; /* the Raft core has allowed it */
	WitnessCheckStep step;
	WitnessRequest request;
	WitnessStored record;
	RaftConfiguration configuration;
	uint32_t position;
	/* The result of the last complete check. */
	WitnessHealth health;
	uint64_t unconfirmed;   /* if the record is usable: a voter without a confirmation, or 0 */
	uint64_t checked_index; /* of the configuration */
} WitnessCheck;

/* Classifies a record by its text. */
extern WitnessHealth witness_health_of(const WitnessStored *stored);

/* Abandons any check in progress, whose request must not be in flight. */
extern void witness_check_begin(WitnessCheck *check, const RaftConfiguration *configuration);
extern void witness_check_take(WitnessCheck *check, const WitnessReply *reply);
/* There is no reply.  `was_denied` means that the request has certainly written nothing. */
extern void witness_check_failed(WitnessCheck *check, bool was_denied);
/*
 * Must see every vote request of the Raft core, and returns false if the caller must drop it.  The
 * leader promotes a witness only if it responds, so a learner stays silent until all voters have
 * confirmed the record.
 */
extern bool witness_check_admits(WitnessCheck *check, const RaftMessage *vote_request);

/*
 * One step of fencing, which starts with a request that reads the record.  Returns RUSD_AGAIN with
 * the next *request, RUSD_OK if the record is fenced, and RUSD_NOT_FOUND if it is missing.
 */
extern Status witness_fence_take(const WitnessReply *reply, WitnessRequest *request);

#endif /* WITNESS_CHECK_H */
