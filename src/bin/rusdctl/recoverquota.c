/*
 * recoverquota.c
 *	  Checks that the writes of rusdctl recover fit the quota.
 *
 * A recovery that fills the store raises NOSPACE for every client, and stops halfway.
 *
 * src/bin/rusdctl/recoverquota.c
 */
#include "rusd_fe.h"

#include "recover.h"
#include "storage/store/estimate.h"

/* A rough model of the store.  Values that share pages can leave up to half of a page unused. */
#define MODEL_PAGE_BYTES 8192
#define MODEL_PUT_BYTES 24
#define MODEL_INDEX_DIVISOR 32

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

static void
report_excess(const Plan *plan, const Etcdserverpb__StatusResponse *status, uint64_t needed,
			  bool will_apply)
{
	const char *excess = ctl_printf(
		"the keys need about %s, but %s of the quota of %s are in use", human_bytes(needed),
		human_bytes((uint64_t) status->dbsizeinuse), human_bytes((uint64_t) status->dbsizequota));

	if (!will_apply)
	{
		defer_warning(
			ctl_printf("%s: do not compact yet, because only --apply saves the values", excess));
		return;
	}
	print_warnings();
	ctl_fail(EXIT_ERROR,
			 "%s: nothing was written\n"
			 "Raise --quota-backend-bytes, or discard the history of all keys with \"rusdctl "
			 "compaction --physical %" PRId64 "\" (on etcd, also \"rusdctl defrag\").  "
			 "To write regardless, add --skip-quota-check.",
			 excess, plan->revision);
}

void
quota_check(Plan *plan, bool will_apply)
{
	const Etcdserverpb__StatusResponse *status;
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
	if (needed > available && cluster_may_compress())
	{
		needed = space_needed(plan, true);
		if (needed <= available)
			defer_warning("the keys fit the quota only if the members compress values, as they do "
						  "by default");
	}
	if (needed > available)
		report_excess(plan, status, needed, will_apply);
}
