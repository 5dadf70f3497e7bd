/*
 * quota.c
 *	  Checks that the writes of rusdctl recover fit the quota.
 *
 * A recovery that fills the store raises NOSPACE for every client, and stops halfway.  But the
 * source is saved by then, so a recovery that may still succeed gets only a warning.
 *
 * src/bin/rusdctl/recover/quota.c
 */
#include "rusd_fe.h"

#include "../advise.h"
#include "base/port/clock.h"
#include "recover.h"
#include "storage/store/estimate.h"

/* A rough model of the store.  Values that share pages can leave up to half of a page unused. */
#define MODEL_PAGE_BYTES 8192
#define MODEL_PUT_BYTES 24
#define MODEL_INDEX_DIVISOR 32
/* One client can use at most about this part of the quota beyond it (doc/reference/compaction.md#reserve). */
#define RESERVE_DIVISOR 8
#define SAMPLED_KEYS 16

/* Old values stay in the history, so an overwrite takes as much as a create. */
static uint64_t
space_needed(Plan *plan, bool is_compressed)
{
	uint64_t total = 0, left_in_page = 0;
	Step step;

	keyfile_rewind(&plan->steps);
	while (plan_next_write(plan, &step))
	{
		Bytes value = step.after.value;
		/* Until a compaction, a new key is stored twice. */
		uint64_t bytes = 2 * step.before.key.length + MODEL_PUT_BYTES +
						 (is_compressed ? store_compressed_length(value) : value.length);

		if (step.action == ACTION_DELETE)
			continue;
		if (bytes > MODEL_PAGE_BYTES / 2)
			total += bytes;
		else if (bytes <= left_in_page)
			left_in_page -= bytes;
		else
		{
			total += MODEL_PAGE_BYTES;
			left_in_page = MODEL_PAGE_BYTES - bytes;
		}
	}
	return total + total / MODEL_INDEX_DIVISOR;
}

/* Will the source values still be in the store after a compaction at this revision?  Samples them. */
static bool
values_outlive(Plan *plan, int64_t revision)
{
	Step step;

	if (plan->source_cluster_id != plan->cluster_id)
		return false;
	keyfile_rewind(&plan->steps);
	for (uint64_t i = 0; plan_next_write(plan, &step); i++)
	{
		KeyState then;

		if (i % (plan->writes / SAMPLED_KEYS + 1) != 0 || step.after.mod_revision > revision)
			continue;
		if (!cluster_read(step.before.key, revision, &then, &(const char *){NULL}) ||
			!same_content(&then, &step.after))
			return false;
	}
	return true;
}

/* May the leader's compaction near the quota make room?  How much it frees is unknown. */
static bool
compaction_may_help(Plan *plan, uint64_t history_ms, uint64_t needed, uint64_t limit)
{
	uint64_t now_ms = clock_os.wall_ns(&clock_os) / NS_PER_MS;
	const Rusdpb__RevisionTimesResponse *then = cluster_times(now_ms - Min(history_ms, now_ms - 1));
	Step first;

	keyfile_rewind(&plan->steps);
	if (then == NULL || !plan_next_write(plan, &first))
		return true;
	/* Is any history old enough, and not compacted yet? */
	if (then->at_max_revision <= 1 || !cluster_read(first.before.key, then->at_max_revision - 1,
													&(KeyState){0}, &(const char *){NULL}))
		return false;
	return 2 * needed <= limit || !values_outlive(plan, then->at_max_revision);
}

/* Returns why writes that exceed rusd's free quota may still succeed, or NULL. */
static const char *
why_it_may_fit(Plan *plan, uint64_t needed, uint64_t available, uint64_t quota)
{
	const Rusdpb__RevisionTimesResponse *settings = cluster_times(0);
	uint64_t reserve = quota / RESERVE_DIVISOR;

	if (settings != NULL && !settings->compacts_near_quota)
		return NULL;
	if (needed <= available + reserve || plan->transactions == 1)
		return "they may fit the reserve beyond it, but can raise the alarm NOSPACE";
	/* etcd does not report how much history it keeps. */
	if (needed <= quota + reserve &&
		(settings == NULL ||
		 compaction_may_help(plan, settings->quota_history_ms, needed, quota + reserve)))
		return "they fit only if the leader compacts enough old history meanwhile";
	return NULL;
}

/* These commands need the role root, which the user of a recovery may lack. */
static const char *
line_as_root(const char *command, bool is_root)
{
	if (is_root)
		return advised_line((Advised){command});
	return advised_line((Advised){command, .added = "--user=root",
								  .replaced = "user password password-file auth-jwt-token"});
}

const char *
quota_advice(const Plan *plan, bool has_alarm)
{
	bool is_rusd = cluster_is_rusd(), is_root = cluster_allows_root_calls();
	const char *commands = "";

	/* A second compaction at the same revision would fail. */
	if (plan->revision > 1 && cluster_read(plan->ranges[0].key, plan->revision - 1, &(KeyState){0},
										   &(const char *){NULL}))
		commands =
			line_as_root(ctl_printf("compaction --physical %" PRId64, plan->revision), is_root);
	else if (is_rusd)
		return "The history is already compacted: raise the server's --quota-backend-bytes, or "
			   "delete other keys and compact.";
	if (!is_rusd)
		commands = ctl_printf("%s%s%s", commands, line_as_root("defrag", is_root),
							  has_alarm ? line_as_root("alarm disarm", is_root) : "");
	return ctl_printf(
		"Raise the server's --quota-backend-bytes, or discard the history of all keys%s:%s",
		is_root ? "" : ", as a user with the role root", commands);
}

/* `hope` is the result of why_it_may_fit(). */
static void
report_excess(const Plan *plan, const Etcdserverpb__StatusResponse *status, uint64_t needed,
			  const char *hope, bool will_apply)
{
	const char *excess = ctl_printf(
		"the keys need about %s, but %s of the quota of %s are in use", human_bytes(needed),
		human_bytes((uint64_t) status->dbsizeinuse), human_bytes((uint64_t) status->dbsizequota));

	if (hope != NULL)
		excess = ctl_printf("%s (%s)", excess, hope);
	if (!will_apply)
		excess =
			ctl_printf("%s: do not compact yet, because only --apply saves the values", excess);
	if (!will_apply || hope != NULL)
	{
		defer_warning(excess);
		return;
	}
	print_warnings();
	ctl_fail(EXIT_ERROR,
			 "%s: nothing was written\n"
			 "%s\n"
			 "Or write regardless, which can raise the alarm NOSPACE for all clients:%s",
			 excess, quota_advice(plan, false), advise_again(plan, "--skip-quota-check"));
}

void
quota_check(Plan *plan, bool will_apply)
{
	const Etcdserverpb__StatusResponse *status;
	const char *hope = NULL;
	uint64_t available, needed;

	if (plan->writes == plan->totals[ACTION_DELETE])
		return;
	status = cluster_quota_status();
	if (status == NULL && plan->transactions > 1)
		defer_warning("the endpoint does not report its quota: check that the keys fit");
	if (status == NULL || status->dbsizequota < 0)
		return;
	available = (uint64_t) Max(status->dbsizequota - Max(status->dbsizeinuse, 0), 0);
	/* The plan need not be read if it fits even with half-empty pages. */
	if (3 * plan->write_bytes <= available)
		return;
	/* A full store accepts some writes, and decides on one transaction as a whole. */
	if (available == 0 && plan->transactions == 1)
		return;
	needed = space_needed(plan, false);
	if (needed > available && cluster_is_rusd())
	{
		needed = space_needed(plan, true);
		if (needed <= available)
			defer_warning("the keys fit the quota only if the members compress values, as they do "
						  "by default");
		else
			hope = why_it_may_fit(plan, needed, available, (uint64_t) status->dbsizequota);
	}
	if (needed > available)
		report_excess(plan, status, needed, hope, will_apply);
}
