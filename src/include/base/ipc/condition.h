/*
 * condition.h
 *	  Named conditions of a member: the faults and waits that an operator must see.
 *
 * A process raises a condition in its own area, so each word has one writer [ipc-1].  The member
 * has a condition while any of its processes has it.  The areas of processes that serve clients are
 * ignored.  Conditions appear in the Status RPC and in /metrics; conditionlist.h lists them.
 *
 * src/include/base/ipc/condition.h
 */
#ifndef IPC_CONDITION_H
#define IPC_CONDITION_H

#include "base/ipc/shmem.h"

typedef enum Condition
{
#define RUSD_CONDITION(symbol, name, effect, detail, text) CONDITION_##symbol,
#include "base/ipc/conditionlist.h"
#undef RUSD_CONDITION
	CONDITION_COUNT
} Condition;

typedef enum ConditionEffect
{
	EFFECT_NOTICE,  /* rusdctl shows the member as ok, so a rolling restart continues */
	EFFECT_WARNING, /* rusdctl shows it as ill, but it is fit: other clients see no Status error */
	EFFECT_UNFIT,   /* a Status error for all clients; the member remains ready */
	EFFECT_UNREADY, /* /readyz and /health fail */
	EFFECT_CORRUPT  /* they fail too, and the member does not lead while another one can */
} ConditionEffect;

typedef enum ConditionDetail
{
	DETAIL_NONE,
	DETAIL_MEMBER,
	DETAIL_PAGE,
	DETAIL_SEGMENT,
	DETAIL_PROCESS, /* a ProcKind */
	DETAIL_CAUSE    /* an ArchiveCause, whose text replaces the condition's */
} ConditionDetail;

typedef enum ArchiveCause
{
	CAUSE_TWO_HISTORIES,
	CAUSE_OTHER_COPY,
	CAUSE_LEADER_APART
} ArchiveCause;

#define CONDITION_NO_DETAIL UINT64_MAX
/* How long condition_report() lasts.  This must exceed the interval at which peers reconnect. */
#define CONDITION_REPORT_NS (10 * UINT64_C(1000000000))
#define CONDITION_TEXT_BYTES 192

typedef struct ConditionState
{
	_Atomic uint64_t until_ns; /* monotonic clock; 0: clear; UINT64_MAX: until it is cleared */
	_Atomic uint64_t detail;
} ConditionState;

/* The conditions of a member at one moment. */
typedef struct Conditions
{
	bool is_raised[CONDITION_COUNT];
	uint64_t details[CONDITION_COUNT];
} Conditions;

/*
 * Raises a condition until the caller clears it or exits.  `own` is the caller's area.  Returns
 * true if the caller had not raised it yet, which is the time to log the cause.
 */
extern bool condition_raise(BackendArea *own, Condition condition, uint64_t detail);
/*
 * Raises a condition for CONDITION_REPORT_NS, even if the caller exits.  This suits an event that
 * recurs while its cause lasts, such as a refused connection.
 */
extern void condition_report(BackendArea *own, Condition condition, uint64_t detail,
							 uint64_t now_ns);
/* Returns true if the caller had raised or reported the condition. */
extern bool condition_clear(BackendArea *own, Condition condition);

/* Raises or clears it.  Returns true if this has raised it. */
static inline bool
condition_set(BackendArea *own, Condition condition, bool is_raised, uint64_t detail)
{
	if (is_raised)
		return condition_raise(own, condition, detail);
	(void) condition_clear(own, condition);
	return false;
}

/* For the postmaster: keeps the reports of a process that has exited. */
extern void conditions_keep_ended(Shm *shm, uint32_t slot);
/* For the postmaster, which has no area.  No other process may report this condition. */
extern void condition_set_for_postmaster(Shm *shm, Condition condition, bool is_raised);
/* Likewise, but raises the condition until that time. */
extern void condition_report_for_postmaster(Shm *shm, Condition condition, uint64_t detail,
											uint64_t until_ns);

extern void conditions_read(const Shm *shm, uint64_t now_ns, Conditions *conditions);
/* Returns the text of a raised condition with this effect, or NULL if there is none. */
extern const char *conditions_find(const Shm *shm, uint64_t now_ns, ConditionEffect effect);
extern ConditionEffect condition_effect(Condition condition);
extern const char *condition_name(Condition condition);
extern void condition_describe(Condition condition, uint64_t detail,
							   char text[CONDITION_TEXT_BYTES]);

#endif /* IPC_CONDITION_H */
