/*
 * plan.c
 *	  Lets a watch that is far behind skip the revisions that do not concern it.
 *
 * There are two ways to find a watch's past events: scan the history, or follow the version chains of
 * the keys in its range (store/changed.h).  Which is cheaper is not known in advance, so they are
 * interleaved.  The watch scans as usual, and each change that it reads in vain earns credit for
 * building its plan, a sorted list of the revisions with events.  Once that is complete, the watch
 * reads only those.  The total work is within a small factor of the cheaper way.
 *
 * A plan is optional.  Without memory for it, the watch keeps scanning.
 *
 * src/backend/api/watch/plan.c
 */
#include "rusd.h"

#include "api/watch/watch.h"
#include "base/utils/array.h"
#include "storage/store/changed.h"

/* The plans of a connection list at most this many revisions: 1 MiB. */
#define PLANNED_REVISIONS_MAX (128 * 1024)
#define PLANNED_REVISIONS_MIN 8
/* An event costs one search to plan and one to read, so denser events are cheaper to scan for. */
#define PLANNED_EVENT_WORK (2 * SEARCH_WORK)
/* Limits the work in one iteration of the event loop. */
#define PLAN_CREDIT_MAX 20000

typedef enum PlanState
{
	PLAN_QUEUED,
	PLAN_READY,
	PLAN_ABANDONED /* kept so that the same revisions are not planned again */
} PlanState;

struct WatchPlan
{
	ChangedScan scan;
	Watch *watch;
	TAILQ_ENTRY(WatchPlan) link;
	PlanState state;
	uint32_t count;
	uint32_t capacity;
	int64_t *revisions;
};

static Status
plan_add_revision(WatchPlan *plan, int64_t revision)
{
	WatchHub *hub = plan->watch->stream->hub;
	MemoryBudget *budget = hub->rpc->budget;

	if (plan->count > 0 && plan->revisions[plan->count - 1] == revision)
		return RUSD_OK;
	if (plan->count == plan->capacity)
	{
		uint32_t more = Max(plan->capacity, PLANNED_REVISIONS_MIN);
		int64_t *revisions;

		if (hub->planned + more > PLANNED_REVISIONS_MAX ||
			!budget_take_spare(budget, more * sizeof(int64_t)))
			return RUSD_MEMORY_EXCEEDED;
		hub->planned += more;
		plan->capacity += more;
		revisions = realloc(plan->revisions, plan->capacity * sizeof(int64_t));
		if (revisions == NULL)
			return RUSD_NO_MEMORY;
		plan->revisions = revisions;
	}
	plan->revisions[plan->count++] = revision;
	return RUSD_OK;
}

static Status
plan_step(WatchPlan *plan, const Snapshot *snapshot, int64_t *credit)
{
	ChangedRevisions found;
	Status status = changed_step(&plan->scan, snapshot, credit, &found);

	for (uint32_t i = 0; i < found.count; i++)
	{
		Status added = plan_add_revision(plan, found.revisions[i]);

		if (added != RUSD_OK)
			return added;
	}
	return status;
}

static void
plan_set_state(WatchPlan *plan, PlanState state)
{
	WatchHub *hub = plan->watch->stream->hub;

	if (plan->state == PLAN_QUEUED)
		TAILQ_REMOVE(&hub->plans, plan, link);
	changed_end(&plan->scan);
	plan->state = state;
	if (state != PLAN_ABANDONED)
		return;
	hub->rpc->budget->give(hub->rpc->budget, plan->capacity * sizeof(int64_t));
	hub->planned -= plan->capacity;
	free(plan->revisions);
	plan->revisions = NULL;
	plan->count = plan->capacity = 0;
}

void
watch_plan_drop(Watch *watch)
{
	MemoryBudget *budget = watch->stream->hub->rpc->budget;

	if (watch->plan == NULL)
		return;
	plan_set_state(watch->plan, PLAN_ABANDONED);
	free(watch->plan);
	budget->give(budget, sizeof(WatchPlan));
	watch->plan = NULL;
}

static void
plan_create(Watch *watch, int64_t from)
{
	WatchHub *hub = watch->stream->hub;
	MemoryBudget *budget = hub->rpc->budget;

	if (!budget_take_spare(budget, sizeof(WatchPlan)))
		return;
	watch->plan = malloc(sizeof(WatchPlan));
	if (watch->plan == NULL)
	{
		budget->give(budget, sizeof(WatchPlan));
		return;
	}
	*watch->plan = (WatchPlan){.scan = {.key = watch->wish.key,
										.range_end = watch->wish.range_end,
										.from = from,
										.until = hub->seen},
							   .watch = watch,
							   .state = PLAN_QUEUED};
	TAILQ_INSERT_TAIL(&hub->plans, watch->plan, link);
}

void
watch_plans_credit(WatchHub *hub, uint32_t changes)
{
	if (!TAILQ_EMPTY(&hub->plans))
		hub->plan_credit = Min(hub->plan_credit + changes, PLAN_CREDIT_MAX);
}

void
watch_plan_consider(Watch *watch, uint32_t changes)
{
	WatchHub *hub = watch->stream->hub;
	const WatchBatch *batch = &hub->batch;
	uint32_t useful = batch->events * PLANNED_EVENT_WORK;

	if (watch->plan != NULL && batch->end > watch->plan->scan.until)
		watch_plan_drop(watch);
	if (batch->is_large || batch->end > hub->seen || changes < useful)
		return;
	if (watch->plan == NULL)
		plan_create(watch, batch->end);
	watch_plans_credit(hub, changes - useful);
}

Status
watch_plans_build(WatchHub *hub, Watch **ready)
{
	WatchPlan *plan;

	while ((plan = TAILQ_FIRST(&hub->plans)) != NULL && hub->plan_credit > 0)
	{
		SharedSnapshot *shared;
		Status status;

		/* Finished plans free their memory as their watches catch up. */
		if (hub->planned - plan->capacity > PLANNED_REVISIONS_MAX / 2)
			break;
		status = snapshot_current(hub->rpc, &shared);
		if (status != RUSD_OK)
			return status;
		plan->scan.from = Max(plan->scan.from, plan->watch->position);
		status = plan_step(plan, &shared->snapshot, &hub->plan_credit);
		if (status == RUSD_AGAIN)
			continue;
		/*
		 * The page cache has already reported a corrupt page.  Like a compaction, it ends the watch
		 * only if the history scan runs into it too.
		 */
		plan_set_state(plan, status == RUSD_OK ? PLAN_READY : PLAN_ABANDONED);
		if (status != RUSD_OK)
			continue;
		if (plan->count > 1)
			qsort(plan->revisions, plan->count, sizeof(int64_t), compare_uint64);
		*ready = plan->watch;
		return RUSD_OK;
	}
	return RUSD_END;
}

bool
watch_plan_covers(const Watch *watch, int64_t revision)
{
	const WatchPlan *plan = watch->plan;

	return plan != NULL && plan->state == PLAN_READY && revision >= plan->scan.from &&
		   revision <= plan->scan.until;
}

int64_t
watch_plan_next(const Watch *watch, int64_t revision)
{
	const WatchPlan *plan = watch->plan;
	uint32_t low = 0;

	if (!watch_plan_covers(watch, revision))
		return revision;
	for (uint32_t high = plan->count; low < high;)
	{
		uint32_t middle = low + (high - low) / 2;

		if (plan->revisions[middle] < revision)
			low = middle + 1;
		else
			high = middle;
	}
	return Min(low < plan->count ? plan->revisions[low] : INT64_MAX, plan->scan.until + 1);
}
