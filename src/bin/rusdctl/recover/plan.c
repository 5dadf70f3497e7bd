/*
 * plan.c
 *	  Chooses each key's action by a merge join of the source and the cluster's keys.
 *
 * src/bin/rusdctl/recover/plan.c
 */
#include "rusd_fe.h"

#include "../advise.h"
#include "base/utils/glob.h"
#include "base/utils/progress.h"
#include "recover.h"

/* The tags, lengths and revision of a comparison and an operation. */
#define STEP_OVERHEAD_BYTES 48

Bytes
selection_name(const RestoreRange *range)
{
	/* The API expresses the empty prefix as a zero byte, which no argument can contain. */
	return (Bytes){range->key.data, range->key.data[0] == 0 ? 0 : range->key.length};
}

bool
selection_has(const RestoreRange *range, Bytes key)
{
	Bytes name = selection_name(range);

	if (range->range_end.length > 0)
		key.length = Min(key.length, name.length);
	return compare_bytes(key, name) == 0;
}

bool
plan_reverts(const Plan *plan)
{
	return !plan->is_undelete && (plan->overwrites || plan->deletes_new);
}

bool
plan_matches(const Plan *plan, Bytes key)
{
	return plan->pattern == NULL || glob_matches(plan->pattern, key);
}

size_t
step_bytes(const Step *step)
{
	return 2 * step->before.key.length + step->after.value.length + STEP_OVERHEAD_BYTES;
}

static bool
is_write(Action action)
{
	return action <= ACTION_DELETE;
}

/* `recovered` is what the run that is being undone has written. */
static Action
choose_action(const Plan *plan, const KeyState *now, const KeyState *wanted,
			  const KeyState *recovered)
{
	if (now->lease != 0 || wanted->lease != 0)
		return ACTION_SKIP_LEASED;
	if (same_content(now, wanted))
		return ACTION_UNCHANGED;
	if (plan->is_undo && !same_content(now, recovered))
		return ACTION_KEEP_CHANGED;
	if (!key_exists(now))
		return ACTION_CREATE;
	if (!key_exists(wanted))
		return plan->deletes_new || plan->is_undo ? ACTION_DELETE : ACTION_KEEP_NEW;
	return plan->overwrites || plan->is_undo ? ACTION_OVERWRITE : ACTION_KEEP_CHANGED;
}

/* A step is stored as a byte with its action, and its two states. */
static void
add_step(Plan *plan, Step step, BatchSize *batch)
{
	bool is_kubernetes = is_kubernetes_object(step.after.key, step.after.value);

	plan->totals[step.action]++;
	plan->has_kubernetes |= is_kubernetes;
	if (is_write(step.action))
	{
		size_t bytes = step_bytes(&step);

		if (!batch_accepts(*batch, plan->batch_limit, bytes))
			*batch = (BatchSize){0};
		plan->transactions += batch->ops == 0;
		batch->ops++;
		batch->bytes += bytes;
		plan->writes++;
		plan->writes_kubernetes |= is_kubernetes;
		plan->write_bytes += bytes;
	}
	else
		step.before.value = step.after.value = (Bytes){0};
	if (putc((int) step.action, plan->steps.stream) == EOF)
		keyfile_fail(&plan->steps, "write");
	keyfile_write(&plan->steps, &step.before);
	keyfile_write(&plan->steps, &step.after);
}

bool
plan_next(Plan *plan, Step *step)
{
	int action;

	if (plan->steps.unread == 0)
		return false;
	action = getc(plan->steps.stream);
	if (action == EOF)
		keyfile_fail(&plan->steps, "read");
	Check(action < ACTION_COUNT);
	plan->steps.unread--;
	step->action = (Action) action;
	step->before = keyfile_expect(&plan->steps);
	step->after = keyfile_expect(&plan->steps);
	return true;
}

bool
plan_next_write(Plan *plan, Step *step)
{
	while (plan_next(plan, step))
		if (is_write(step->action))
			return true;
	return false;
}

void
plan_build(Plan *plan, KeyFile *source, KeyFile *current)
{
	Progress progress = progress_begin_plain("planning", source->unread + current->unread);
	KeyState then = {0}, now = {0}, recovered = {0};
	bool has_then = keyfile_read(source, &then);
	bool has_now = keyfile_read(current, &now);
	BatchSize batch = {0};

	plan->steps = keyfile_temporary();
	for (uint64_t count = 0; has_then || has_now; count++)
	{
		int order = !has_now ? -1 : !has_then ? 1 : compare_bytes(then.key, now.key);
		Step step = {.before = order >= 0 ? now : (KeyState){.key = then.key},
					 .after = order <= 0 ? then : (KeyState){.key = now.key}};

		if (plan->is_undo && order <= 0)
			recovered = keyfile_expect(source);
		/* An undo or undelete concerns only the keys in its source. */
		if (order <= 0 || !(plan->is_undo || plan->is_undelete))
		{
			step.action = choose_action(plan, &step.before, &step.after, &recovered);
			add_step(plan, step, &batch);
		}
		if (order <= 0)
			has_then = keyfile_read(source, &then);
		if (order >= 0)
			has_now = keyfile_read(current, &now);
		if (count % 256 == 0)
			progress_show(&progress, progress.all - source->unread - current->unread);
	}
	progress_end(&progress);
	keyfile_rewind(&plan->steps);
}
