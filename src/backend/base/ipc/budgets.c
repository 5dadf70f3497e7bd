/*
 * budgets.c
 *	  The shared table of budgets (quotas and rate limits).
 *
 * The applier writes it; any process may read it.  One sequence lock protects the whole table
 * (publish.c).  A reader repeats its search if the counter has changed.  Until then it may see torn
 * data, so every index and length is clamped.
 *
 * src/backend/base/ipc/budgets.c
 */
#include "rusd.h"

#include <sched.h>

#include "base/ipc/budgets.h"
#include "shmem_int.h"

StaticAssert(sizeof(BudgetState) % sizeof(uint64_t) == 0, "BudgetState is whole words");

/* Index of the word at which the name begins. */
#define NAME_WORD (offsetof(BudgetState, name) / sizeof(uint64_t))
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

/* Copies only the used part of the name. */
static void
read_budget(const BudgetTable *table, uint32_t index, BudgetState *budget)
{
	const _Atomic uint64_t *words = table->words[index];

	copy_words(words, 0, NAME_WORD, budget);
	budget->length = Min(budget->length, BUDGET_NAME_MAX);
	copy_words(words, NAME_WORD,
			   NAME_WORD + AlignUp(budget->length, sizeof(uint64_t)) / sizeof(uint64_t), budget);
}

/*
 * Binary search for the last budget in [from, to) whose name is <= `name`.  Returns its index, or
 * `to` if there is none.
 */
static uint32_t
find_floor(const BudgetTable *table, uint32_t from, uint32_t to, Bytes name, BudgetState *budget)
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
	size_t limit = Min(a.length, b.length);
	size_t common = 0;

	while (common < limit && a.data[common] == b.data[common])
		common++;
	return common;
}

/*
 * A key's prefixes sort before it.  So the last name <= the key either is its longest prefix, or
 * starts with every prefix of the key in the table.  In the latter case the search is repeated for
 * their common prefix.
 */
static bool
longest_prefix(const BudgetTable *table, Bytes key, BudgetState *budget, uint32_t *index)
{
	uint32_t end = load_count(&table->prefixes);

	while (end > 0)
	{
		size_t common;

		*index = find_floor(table, 0, end, key, budget);
		if (*index == end)
			return false;
		common = common_length((Bytes){budget->name, budget->length}, key);
		if (common == budget->length)
			return true;
		key.length = common;
		end = *index;
	}
	return false;
}

/* Validates a read that began at `sequence`.  On failure, yields the CPU to the applier. */
static bool
read_is_consistent(const BudgetTable *table, uint64_t sequence)
{
	if ((sequence & 1) == 0 &&
		atomic_load_explicit(&table->change_count, memory_order_relaxed) == sequence)
		return true;
	sched_yield();
	return false;
}

bool
budget_of_key(const Shm *shm, Bytes key, BudgetState *budget, uint64_t *id)
{
	const BudgetTable *table = shm->budgets;
	uint64_t sequence;
	uint32_t index = 0;
	bool found;

	do
	{
		sequence = atomic_load_explicit(&table->change_count, memory_order_acquire);
		found = longest_prefix(table, key, budget, &index);
	} while (!read_is_consistent(table, sequence));
	*id = sequence * BUDGETS_MAX + index;
	return found;
}

bool
budget_of_user(const Shm *shm, Bytes name, BudgetState *budget)
{
	const BudgetTable *table = shm->budgets;
	uint64_t sequence;
	bool found;

	do
	{
		uint32_t end;

		sequence = atomic_load_explicit(&table->change_count, memory_order_acquire);
		end = load_count(&table->count);
		found =
			find_floor(table, Min(load_count(&table->prefixes), end), end, name, budget) < end &&
			compare_bytes((Bytes){budget->name, budget->length}, name) == 0;
	} while (!read_is_consistent(table, sequence));
	return found;
}

uint64_t
budgets_change_count(const Shm *shm)
{
	return atomic_load_explicit(&shm->budgets->change_count, memory_order_acquire);
}

bool
budget_at(const Shm *shm, uint32_t index, BudgetState *budget)
{
	uint64_t sequence = budgets_change_count(shm);

	if ((sequence & 1) != 0 || index >= load_count(&shm->budgets->count))
		return false;
	read_budget(shm->budgets, index, budget);
	return atomic_load_explicit(&shm->budgets->change_count, memory_order_relaxed) == sequence;
}

/* ---- applier ---- */

static void
add_to_counts(BudgetTable *table, int delta, bool is_prefix)
{
	uint32_t count = atomic_load_explicit(&table->count, memory_order_relaxed);
	uint32_t prefixes = atomic_load_explicit(&table->prefixes, memory_order_relaxed);

	atomic_store_explicit(&table->count, count + (uint32_t) delta, memory_order_release);
	if (is_prefix)
		atomic_store_explicit(&table->prefixes, prefixes + (uint32_t) delta, memory_order_release);
}

static void
write_budget(BudgetTable *table, uint32_t index, const BudgetState *budget)
{
	for (size_t i = 0; i < lengthof(table->words[index]); i++)
	{
		uint64_t word;

		memcpy(&word, (const uint8_t *) budget + i * sizeof(word), sizeof(word));
		atomic_store_explicit(&table->words[index][i], word, memory_order_release);
	}
}

static void
move_budget(BudgetTable *table, uint32_t from, uint32_t to)
{
	BudgetState budget;

	read_budget(table, from, &budget);
	write_budget(table, to, &budget);
}

/* Finds the index of a budget.  If it does not exist, returns false and the insertion point. */
static bool
find_index(const BudgetTable *table, uint32_t of, Bytes name, uint32_t *index)
{
	uint32_t prefixes = load_count(&table->prefixes);
	uint32_t from = of == BUDGET_OF_PREFIX ? 0 : prefixes;
	uint32_t end = of == BUDGET_OF_PREFIX ? prefixes : load_count(&table->count);
	BudgetState nearest;

	*index = find_floor(table, from, end, name, &nearest);
	if (*index == end)
		*index = from;
	else if (compare_bytes((Bytes){nearest.name, nearest.length}, name) == 0)
		return true;
	else
		*index += 1;
	return false;
}

void
budgets_put(Shm *shm, const BudgetState *budget)
{
	BudgetTable *table = shm->budgets;
	uint32_t index;
	bool exists = find_index(table, budget->of, (Bytes){budget->name, budget->length}, &index);

	table_begin_change(&table->change_count);
	if (!exists)
	{
		uint32_t count = load_count(&table->count);

		Check(count < BUDGETS_MAX);
		for (uint32_t i = count; i > index; i--)
			move_budget(table, i - 1, i);
		add_to_counts(table, 1, budget->of == BUDGET_OF_PREFIX);
	}
	write_budget(table, index, budget);
	table_end_change(&table->change_count);
}

void
budgets_remove(Shm *shm, BudgetOf of, Bytes name)
{
	BudgetTable *table = shm->budgets;
	uint32_t index;

	if (!find_index(table, of, name, &index))
		return;
	table_begin_change(&table->change_count);
	for (uint32_t i = index + 1; i < load_count(&table->count); i++)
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
