/*
 * budgets.h
 *	  The table of all budgets (quotas and rate limits of users and prefixes) at the applied index.
 *
 * Only the applier writes it, from the records of the system tree (store/system/budgets.c).  Any
 * process may read it.
 *
 * src/include/base/ipc/budgets.h
 */
#ifndef IPC_BUDGETS_H
#define IPC_BUDGETS_H

#include "base/format/entry.h"
#include "base/ipc/shmem.h"

/* Never change this: members with different versions of rusd must refuse the same budgets. */
#define BUDGETS_MAX 1024

typedef struct BudgetState
{
	uint64_t limits[BUDGET_LIMITS]; /* BUDGET_NONE: unlimited */
	uint32_t of;                    /* BudgetOf */
	uint32_t user;                  /* AuthUser.number; 0 for a prefix */
	uint32_t length;
	uint32_t reserved;
	uint8_t name[BUDGET_NAME_MAX];
} BudgetState;

typedef struct BudgetTable
{
	cache_aligned _Atomic uint64_t change_count;
	/* Budgets of prefixes come first.  Both parts are sorted by name. */
	_Atomic uint32_t count;
	_Atomic uint32_t prefixes;
	_Atomic uint64_t words[BUDGETS_MAX][sizeof(BudgetState) / sizeof(uint64_t)];
} BudgetTable;

/* ---- any process ---- */
/* The only cost to a request if no budget exists. */
static inline bool
budgets_exist(const Shm *shm)
{
	return atomic_load_explicit(&shm->budgets->count, memory_order_relaxed) != 0;
}

/*
 * Finds the longest prefix of the key that has a budget.  To find the next shorter one, search
 * again with that prefix minus its last byte.  *id identifies the budget until any budget changes.
 */
extern bool budget_of_key(const Shm *shm, Bytes key, BudgetState *budget, uint64_t *id);
extern bool budget_of_user(const Shm *shm, Bytes name, BudgetState *budget);
/* Returns a counter that changes with every update. */
extern uint64_t budgets_change_count(const Shm *shm);
/*
 * Reads the budget at a zero-based index.  Returns false past the end, or during a concurrent
 * update, which the caller detects with budgets_change_count().
 */
extern bool budget_at(const Shm *shm, uint32_t index, BudgetState *budget);

/* ---- applier ---- */
static inline bool
budgets_have_capacity(const Shm *shm)
{
	return atomic_load_explicit(&shm->budgets->count, memory_order_relaxed) < BUDGETS_MAX;
}

/* Adds a budget, or replaces the one with the same name.  Adding requires budgets_have_capacity(). */
extern void budgets_put(Shm *shm, const BudgetState *budget);
extern void budgets_remove(Shm *shm, BudgetOf of, Bytes name);
extern void budgets_clear(Shm *shm);

#endif /* IPC_BUDGETS_H */
