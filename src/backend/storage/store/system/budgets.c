/*
 * budgets.c
 *	  Stores the budgets (quotas and rate limits) of users and prefixes in the system tree.
 *
 * Each kind has a table, with a record of its limits for each name.
 *
 * src/backend/storage/store/system/budgets.c
 */
#include "rusd.h"

#include "../store_int.h"
#include "storage/store/budget.h"
#include "storage/store/usage.h"

static const char *const tables[BUDGET_OF_END] = {
	[BUDGET_OF_PREFIX] = "budget-prefix", [BUDGET_OF_USER] = "budget-user"};

/* ---- functions for every process that has a snapshot ---- */

static Status
read_limits(PageAccess *access, const TreeCell *cell, uint64_t limits[BUDGET_LIMITS])
{
	const size_t bytes = BUDGET_LIMITS * sizeof(limits[0]);
	TreeHint hint = {0};

	return cell->value_length == bytes ? tree_read_value(access, cell, 0, limits, bytes, &hint)
									   : RUSD_DAMAGED;
}

Status
budget_first(RecordWalk *walk, const Snapshot *snapshot, BudgetOf of)
{
	return system_first(walk, snapshot, tables[of], (Bytes){0});
}

Status
budget_read(const RecordWalk *walk, BudgetOf of, BudgetState *budget)
{
	const TreeCursor *cursor = &walk->cursor;
	size_t head = strlen(walk->table) + 1;
	uint64_t length = cursor->cell.key_length - head;
	TreeHint hint = {0};
	Status status;

	if (length > sizeof(budget->name))
		return RUSD_DAMAGED;
	*budget = (BudgetState){.of = of, .length = (uint32_t) length};
	status = tree_read_key(cursor->access, &cursor->cell, head, budget->name, length, &hint);
	return status == RUSD_OK ? read_limits(cursor->access, &cursor->cell, budget->limits) : status;
}

/* ---- functions for the applier ---- */

static Status
load_kind(Store *store, const Snapshot *snapshot, BudgetOf of)
{
	RecordWalk walk;
	BudgetState budget;
	Status status = budget_first(&walk, snapshot, of);

	while (status == RUSD_OK)
	{
		status = budget_read(&walk, of, &budget);
		if (status == RUSD_OK && of == BUDGET_OF_USER)
			status = user_number(snapshot, (Bytes){budget.name, budget.length}, &budget.user);
		if (status != RUSD_OK)
			return status;
		budgets_put(store->shm, &budget);
		status = system_next(&walk);
	}
	return status == RUSD_END ? RUSD_OK : status;
}

Status
budgets_load(Store *store)
{
	Snapshot snapshot;
	Status status;

	store_building(store, &snapshot);
	budgets_clear(store->shm);
	status = load_kind(store, &snapshot, BUDGET_OF_PREFIX);
	if (status == RUSD_OK)
		status = load_kind(store, &snapshot, BUDGET_OF_USER);
	return status;
}

/* Returns RUSD_NOT_FOUND, and no limits, if the name has no budget. */
static Status
find_limits(const Snapshot *snapshot, BudgetOf of, Bytes name, uint64_t limits[BUDGET_LIMITS])
{
	TreeCell cell;
	Status status = system_find(snapshot, tables[of], name, &cell);

	for (uint32_t i = 0; i < BUDGET_LIMITS; i++)
		limits[i] = BUDGET_NONE;
	return status == RUSD_OK ? read_limits(snapshot->access, &cell, limits) : status;
}

static Status
remove_budget(Store *store, BudgetOf of, Bytes name)
{
	budgets_remove(store->shm, of, name);
	return system_remove(store, tables[of], name);
}

Status
budget_forget_user(Store *store, Bytes name)
{
	uint64_t limits[BUDGET_LIMITS];
	Snapshot snapshot;
	Status status;

	if (!budgets_exist(store->shm))
		return RUSD_OK;
	store_building(store, &snapshot);
	status = find_limits(&snapshot, BUDGET_OF_USER, name, limits);
	if (status == RUSD_NOT_FOUND)
		return RUSD_OK;
	return status == RUSD_OK ? remove_budget(store, BUDGET_OF_USER, name) : status;
}

/* Changes the limits that the entry names.  Returns true if any limit is left. */
static bool
change_limits(const EntryBudget *entry, uint64_t limits[BUDGET_LIMITS])
{
	bool has_limit = false;

	for (uint32_t i = 0; i < BUDGET_LIMITS; i++)
	{
		if (entry->limits[i] != 0)
			limits[i] = entry->limits[i];
		has_limit |= limits[i] != BUDGET_NONE;
	}
	return entry->of == BUDGET_OF_PREFIX ? limits[BUDGET_BYTES] != BUDGET_NONE : has_limit;
}

static Status
set_baseline(const Snapshot *snapshot, BudgetState *budget)
{
	UsageSize size;
	Status status = usage_live(snapshot, (Bytes){budget->name, budget->length}, &size);

	budget->limits[BUDGET_BASELINE] =
		size.live_bytes > budget->limits[BUDGET_BYTES] ? size.live_bytes : BUDGET_NONE;
	return status;
}

Status
apply_budget(Store *store, const EntryBody *body, ApplyResult *result)
{
	const EntryBudget *entry = (const EntryBudget *) (const void *) body->data;
	BudgetOf of = (BudgetOf) entry->of;
	Bytes name = entry_budget_name(body);
	BudgetState budget = {.of = of, .length = (uint32_t) name.length};
	Snapshot snapshot;
	Status found;
	Status status = RUSD_OK;

	store_building(store, &snapshot);
	memcpy(budget.name, name.data, name.length);
	found = find_limits(&snapshot, of, name, budget.limits);
	if (found != RUSD_OK && found != RUSD_NOT_FOUND)
		return found;
	if (!change_limits(entry, budget.limits))
	{
		if (found == RUSD_OK)
			return remove_budget(store, of, name);
		result->status = RUSD_BUDGET_NOT_FOUND;
		return RUSD_OK;
	}
	if (of == BUDGET_OF_USER)
		status = auth_unless_missing(user_number(&snapshot, name, &budget.user),
									 RUSD_USER_NOT_FOUND, &result->status);
	else if (store->checks_budgets)
		status = set_baseline(&snapshot, &budget); /* a restore supplies its own */
	if (found == RUSD_NOT_FOUND && !budgets_have_capacity(store->shm))
		result->status = RUSD_TOO_MANY_BUDGETS;
	if (status != RUSD_OK || result->status != RUSD_OK)
		return status;
	budgets_put(store->shm, &budget);
	return system_put(store, tables[of], name,
					  (Bytes){(const uint8_t *) budget.limits, sizeof(budget.limits)});
}
