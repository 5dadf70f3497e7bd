/*
 * apply.c
 *	  Writes a plan with optimistic concurrency control [ctl-12].
 *
 * src/bin/rusdctl/recover/apply.c
 */
#include "rusd_fe.h"

#include <poll.h>

#include "base/utils/progress.h"
#include "recover.h"

static bool
is_interrupted(void)
{
	return poll(&(struct pollfd){.fd = interrupt_fd(), .events = POLLIN}, 1, 0) > 0;
}

/*
 * Rereads a batch, and accounts for each key that has changed since planning.  Moves the other steps
 * to the front, and returns their number.  After an error, they include those that were not read.
 */
static size_t
drop_changed(Step *steps, size_t count, int64_t revision, Outcome *outcome)
{
	int64_t written_at = 0;
	size_t pending = 0;

	for (size_t i = 0; i < count; i++)
	{
		const void *mark = ctl_mark();
		const char *error;
		KeyState now = {0};

		if (outcome->error == NULL && !cluster_read(steps[i].before.key, revision, &now, &error))
			outcome->error = error;
		if (outcome->error != NULL || now.mod_revision == steps[i].before.mod_revision)
			steps[pending++] = steps[i];
		else if (same_content(&now, &steps[i].after))
		{
			outcome->done++;
			written_at = written_at != 0 ? written_at : now.mod_revision;
		}
		else
		{
			outcome->conflicts++;
			print_failed_key("conflict", steps[i].before.key);
		}
		if (outcome->error == NULL)
			ctl_release(mark);
	}
	/* A key that was written with the others and has been deleted again only looks unchanged. */
	if (revision == 0 && written_at != 0)
		return drop_changed(steps, pending, written_at, outcome);
	return pending;
}

static void
write_batch(Step *steps, size_t count, Outcome *outcome)
{
	int64_t deadline = cluster_retry_deadline();
	bool is_uncertain = false;

	while (count > 0 && outcome->error == NULL)
	{
		const char *error;
		WriteResult result = cluster_write(steps, count, &error);
		size_t sent = count;

		if (result == WRITE_DONE)
		{
			outcome->done += count;
			return;
		}
		if (result == WRITE_TOO_LARGE && count > 1)
		{
			outcome->was_split = true;
			write_batch(steps, count / 2, outcome);
			write_batch(steps + count / 2, count - count / 2, outcome);
			return;
		}
		is_uncertain |= result == WRITE_UNCERTAIN || result == WRITE_MISROUTED;
		if (result == WRITE_MISROUTED)
			outcome->error = error;
		/* Even after a refusal: etcd can apply the transaction that exceeds its quota. */
		count = drop_changed(steps, count, 0, outcome);
		if (outcome->error != NULL || count < sent)
			continue;
		if (result == WRITE_TOO_LARGE)
		{
			outcome->too_large++;
			print_failed_key("too-large", steps[0].before.key);
			return;
		}
		outcome->is_full = result == WRITE_NO_SPACE;
		if (outcome->is_full || result == WRITE_REFUSED || client_now() >= deadline ||
			is_interrupted())
			outcome->error = error;
		else
			ctl_pause();
	}
	if (is_uncertain)
		outcome->uncertain += count;
}

/* Copies what a transaction needs, which excludes the old value. */
static Step
copy_step(Step step)
{
	step.before.key = step.after.key = copy_bytes(step.before.key);
	step.before.value = (Bytes){0};
	step.after.value = copy_bytes(step.after.value);
	return step;
}

static void
write_plan(Plan *plan, Outcome *outcome)
{
	Progress progress = progress_begin_plain("writing", plan->write_bytes);
	Step *batch = ctl_alloc(Min(plan->batch_limit.ops, plan->writes) * sizeof(*batch));
	const void *mark = ctl_mark();
	uint64_t bytes = 0;
	Step step;

	keyfile_rewind(&plan->steps);
	for (bool more = plan_next_write(plan, &step); more && outcome->error == NULL;)
	{
		BatchSize size = {0};

		ctl_release(mark);
		for (; more && batch_accepts(size, plan->batch_limit, step_bytes(&step));
			 more = plan_next_write(plan, &step))
		{
			batch[size.ops++] = copy_step(step);
			size.bytes += step_bytes(&step);
		}
		if (is_interrupted())
			outcome->error = "interrupted";
		write_batch(batch, size.ops, outcome);
		bytes += size.bytes;
		progress_show(&progress, bytes);
	}
	progress_end(&progress);
}

void
plan_apply(Plan *plan)
{
	Outcome outcome = {0};

	write_plan(plan, &outcome);
	outcome.remaining =
		plan->writes - outcome.done - outcome.conflicts - outcome.too_large - outcome.uncertain;
	print_outcome(plan, &outcome);
	if (outcome.is_full && !is_interrupted())
	{
		cluster_identify(plan);
		ctl_fail(EXIT_ERROR,
				 "%s\nThe completed writes stay, but the rest needs space.\n%s\n"
				 "Once the alarm NOSPACE has cleared, run the command again.",
				 outcome.error, quota_advice(plan, true));
	}
	if (outcome.error != NULL)
		ctl_fail(is_interrupted() ? EXIT_INTERRUPTED : EXIT_ERROR,
				 "%s\nThe completed writes stay.  To continue, run the command again.",
				 outcome.error);
	if (outcome.too_large > 0)
		ctl_fail(EXIT_ERROR, "the keys marked too-large were not written: raise the server's "
							 "--max-request-bytes, and run the command again");
	if (outcome.conflicts > 0)
		ctl_fail(EXIT_ERROR, "other clients have changed the keys marked conflict since planning: "
							 "their writes were kept");
}
