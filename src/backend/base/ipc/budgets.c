/*
 * budgets.c
 *	  The table of budgets.  The applier writes it; any process may read it.
 *
 * All of it changes under one count, by the rules of publish.c.  A reader loads the count again after
 * its search, and begins anew if the count has changed.  What it has met meanwhile may be nonsense, so
 * each place and length is bounded.
 *
 * src/backend/base/ipc/budgets.c
 */
#include "rusd.h"

#include <sched.h>

#include "base/ipc/budgets.h"
#include "shmem_int.h"

StaticAssert(sizeof(BudgetState) % sizeof(uint64_t) == 0, "BudgetState is whole words");

/* The name begins with this word. */
#define NAME_AT (offsetof(BudgetState, name) / sizeof(uint64_t))
StaticAssert(offsetof(BudgetState, name) % sizeof(uint64_t) == 0, "read_budget");

/* ---- any process ---- */

static uint32_t
load_count(const _Atomic uint32_t *count)
{
	return Min(atomic_load_explicit(count, memory_order_acquire), BUDGETS_MAX);
}

static void
copy_words(const _Atomic uint64_t *words, size_t from, size_t to, BudgetState *budget)
{
	for (size_t i = from; i < to; i++)
	{
		uint64_t word = atomic_load_explicit(&words[i], memory_order_acquire);

		memcpy((uint8_t *) budget + i * sizeof(word), &word, sizeof(word));
	}
}

/* Copies no more of the name than there is. */
static void
read_budget(const BudgetTable *table, uint32_t place, BudgetState *budget)
{
	const _Atomic uint64_t *words = table->words[place];

	copy_words(words, 0, NAME_AT, budget);
	budget->length = Min(budget->length, BUDGET_NAME_MAX);
	copy_words(words, NAME_AT,
			   NAME_AT + AlignUp(budget->length, sizeof(uint64_t)) / sizeof(uint64_t), budget);
}

/*
 * Finds the last budget in [from, to) whose name is not above `name`.  Returns its place, or `to` if
 * there is none.
 */
static uint32_t
last_up_to(const BudgetTable *table, uint32_t from, uint32_t to, Bytes name, BudgetState *budget)
{
	uint32_t low = from;
	uint32_t high = to;

	while (low < high)
	{
		uint32_t middle = low + (high - low) / 2;

		read_budget(table, middle, budget);
		if (compare_bytes((Bytes){budget->name, budget->length}, name) <= 0)
			low = middle + 1;
		else
			high = middle;
	}
	if (low == from)
		return to;
	read_budget(table, low - 1, budget);
	return low - 1;
}

static size_t
common_length(Bytes a, Bytes b)
{
	size_t most = Min(a.length, b.length);
	size_t common = 0;

	while (common < most && a.data[common] == b.data[common])
		common++;
	return common;
}

/*
 * The prefixes of a key come before it.  So the last name up to the key is the longest prefix, or has
 * all prefixes in common with the key.  In that case only what both have in common is looked for next.
 */
static bool
longest_prefix(const BudgetTable *table, Bytes key, BudgetState *budget, uint32_t *place)
{
	uint32_t end = load_count(&table->prefixes);

	while (end > 0)
	{
		size_t common;

		*place = last_up_to(table, 0, end, key, budget);
		if (*place == end)
			return false;
		common = common_length((Bytes){budget->name, budget->length}, key);
		if (common == budget->length)
			return true;
		key.length = common;
		end = *place;
	}
	return false;
}

/* Has the table stayed as it was when its count was `before`?  If not, gives way to the applier. */
static bool
has_stayed(const BudgetTable *table, uint64_t before)
{
	if ((before & 1) == 0 &&
		atomic_load_explicit(&table->change_count, memory_order_relaxed) == before)
		return true;
	sched_yield();
	return false;
}

bool
budget_of_key(const Shm *shm, Bytes key, BudgetState *budget, uint64_t *id)
{
	const BudgetTable *table = shm->budgets;
	uint64_t before;
	uint32_t place = 0;
	bool found;

	do
	{
		before = atomic_load_explicit(&table->change_count, memory_order_acquire);
		found = longest_prefix(table, key, budget, &place);
	} while (!has_stayed(table, before));
	*id = before * BUDGETS_MAX + place;
	return found;
}

bool
budget_of_user(const Shm *shm, Bytes name, BudgetState *budget)
{
	const BudgetTable *table = shm->budgets;
	uint64_t before;
	bool found;

	do
	{
		uint32_t end;

		before = atomic_load_explicit(&table->change_count, memory_order_acquire);
		end = load_count(&table->count);
		found =
			last_up_to(table, Min(load_count(&table->prefixes), end), end, name, budget) < end &&
			compare_bytes((Bytes){budget->name, budget->length}, name) == 0;
	} while (!has_stayed(table, before));
	return found;
}

uint64_t
budgets_changes(const Shm *shm)
{
	return atomic_load_explicit(&shm->budgets->change_count, memory_order_acquire);
}

bool
budget_at(const Shm *shm, uint32_t place, BudgetState *budget)
{
	uint64_t before = budgets_changes(shm);

	if ((before & 1) != 0 || place >= load_count(&shm->budgets->count))
		return false;
	read_budget(shm->budgets, place, budget);
	return atomic_load_explicit(&shm->budgets->change_count, memory_order_relaxed) == before;
}

/* ---- applier ---- */

static void
add_to_counts(BudgetTable *table, int by, bool is_prefix)
{
	uint32_t count = atomic_load_explicit(&table->count, memory_order_relaxed);
	uint32_t prefixes = atomic_load_explicit(&table->prefixes, memory_order_relaxed);

	atomic_store_explicit(&table->count, count + (uint32_t) by, memory_order_release);
	if (is_prefix)
		atomic_store_explicit(&table->prefixes, prefixes + (uint32_t) by, memory_order_release);
}

static void
write_budget(BudgetTable *table, uint32_t place, const BudgetState *budget)
{
	for (size_t i = 0; i < lengthof(table->words[place]); i++)
	{
		uint64_t word;

		memcpy(&word, (const uint8_t *) budget + i * sizeof(word), sizeof(word));
		atomic_store_explicit(&table->words[place][i], word, memory_order_release);
	}
}

static void
move_budget(BudgetTable *table, uint32_t from, uint32_t to)
{
	BudgetState budget;

	read_budget(table, from, &budget);
	write_budget(table, to, &budget);
}

/* Finds the place of a budget.  If there is none with this name, returns false and the place for it. */
static bool
find_place(const BudgetTable *table, uint32_t of, Bytes name, uint32_t *place)
{
	uint32_t prefixes = load_count(&table->prefixes);
	uint32_t from = of == BUDGET_OF_PREFIX ? 0 : prefixes;
	uint32_t end = of == BUDGET_OF_PREFIX ? prefixes : load_count(&table->count);
	BudgetState before;

	*place = last_up_to(table, from, end, name, &before);
	if (*place == end)
		*place = from;
	else if (compare_bytes((Bytes){before.name, before.length}, name) == 0)
		return true;
	else
		*place += 1;
	return false;
}

void
budgets_put(Shm *shm, const BudgetState *budget)
{
	BudgetTable *table = shm->budgets;
	uint32_t place;
	bool exists = find_place(table, budget->of, (Bytes){budget->name, budget->length}, &place);

	table_begin_change(&table->change_count);
	if (!exists)
	{
		uint32_t count = load_count(&table->count);

		Check(count < BUDGETS_MAX);
		for (uint32_t i = count; i > place; i--)
			move_budget(table, i - 1, i);
		add_to_counts(table, 1, budget->of == BUDGET_OF_PREFIX);
	}
	write_budget(table, place, budget);
	table_end_change(&table->change_count);
}

void
budgets_remove(Shm *shm, BudgetOf of, Bytes name)
{
	BudgetTable *table = shm->budgets;
	uint32_t place;

	if (!find_place(table, of, name, &place))
		return;
	table_begin_change(&table->change_count);
	for (uint32_t i = place + 1; i < load_count(&table->count); i++)
		move_budget(table, i, i - 1);
	add_to_counts(table, -1, of == BUDGET_OF_PREFIX);
	table_end_change(&table->change_count);
}

void
budgets_clear(Shm *shm)
{
	table_begin_change(&shm->budgets->change_count);
	atomic_store_explicit(&shm->budgets->count, 0, memory_order_release);
	atomic_store_explicit(&shm->budgets->prefixes, 0, memory_order_release);
	table_end_change(&shm->budgets->change_count);
}
