/*
 * advice.c
 *	  The commands that rusdctl recover advises.
 *
 * An alternative source never inherits --overwrite or --delete-new, so it only creates missing keys.
 *
 * src/bin/rusdctl/recover/advice.c
 */
#include "rusd_fe.h"

#include "../advise.h"
#include "base/port/scratch.h"
#include "base/utils/instant.h"
#include "recover.h"

#define POINT_OPTIONS "deleted-since deleted-after-revision to-revision to-time"
#define WRITE_OPTIONS "apply other-cluster skip-quota-check max-txn-ops"

Selection *
plan_selections(const Plan *plan)
{
	Selection *selections = ctl_alloc(plan->range_count * sizeof(*selections));

	for (size_t i = 0; i < plan->range_count; i++)
		selections[i] = (Selection){plan->ranges[i].key, plan->ranges[i].range_end, plan->pattern};
	return selections;
}

/* Without a plan, the command selects no keys. */
static Advised
recover_command(const Plan *plan, const char *kept, const char *added)
{
	return (Advised){.command = "recover",
					 .selections = plan != NULL ? plan_selections(plan) : NULL,
					 .selection_count = plan != NULL ? plan->range_count : 0,
					 .flags = recover_flags,
					 .kept = kept,
					 .added = added};
}

static const char *
recover_line(const Plan *plan, const char *kept, const char *added)
{
	return advised_line(recover_command(plan, kept, added));
}

/* Only the user knows the endpoints of another cluster. */
static const char *
line_elsewhere(Advised advised)
{
	advised.replaced = "endpoints discovery-srv discovery-srv-name";
	advised.added =
		ctl_printf("--endpoints=ENDPOINTS %s", advised.added + strspn(advised.added, " "));
	return advised_line(advised);
}

/* The revision makes the name new whenever the keys may have changed. */
static const char *
new_undo_option(const Plan *plan)
{
	return advised_word(" --undo-file=",
						ctl_printf("%s/rusd-undo-%" PRIx64 "-%" PRId64, scratch_directory(),
								   plan->cluster_id, plan->revision));
}

static const char *
undo_option(const Plan *plan)
{
	if (plan->undo_path != NULL)
		return advised_word(" --undo-file=", plan->undo_path);
	return plan->overwrites || plan->deletes_new ? new_undo_option(plan) : "";
}

static Advised
same_command(const Plan *plan, const char *added)
{
	bool names_file = plan->is_undo || option_count(recover_flags, "resume") > 0;
	/* A saved source is found by the time as it was typed. */
	bool is_as_typed = plan->saved_path != NULL || plan->point == NULL;

	return recover_command(
		names_file ? NULL : plan,
		ctl_printf(SOURCE_OPTIONS " " WRITE_OPTIONS " undo resume overwrite delete-new %s",
				   is_as_typed ? POINT_OPTIONS : ""),
		ctl_printf("%s%s %s", is_as_typed ? "" : plan->point, undo_option(plan), added));
}

const char *
advise_again(const Plan *plan, const char *added)
{
	return advised_line(same_command(plan, added));
}

const char *
advise_clusters(const Plan *plan, uint64_t meant_id)
{
	const char *mix = advise_again(plan, "--other-cluster");

	if (meant_id == plan->cluster_id)
		return ctl_printf("To continue, add --other-cluster, which mixes its keys into this one:%s",
						  mix);
	return ctl_printf(
		"To leave this cluster unchanged and recover cluster %s, give its endpoints:%s\n"
		"Or add --other-cluster, which mixes the keys into this cluster and does not recover that "
		"one:%s",
		hex_id(meant_id),
		line_elsewhere(
			same_command(plan, meant_id != plan->source_cluster_id ? "--other-cluster" : "")),
		mix);
}

const char *
advise_resume(const Plan *plan, const char *path)
{
	return recover_line(NULL, WRITE_OPTIONS " overwrite delete-new",
						ctl_printf("%s %s", undo_option(plan), advised_word("--resume=", path)));
}

const char *
advise_saved(const char *path, const Plan *saved, bool is_elsewhere)
{
	Advised advised = recover_command(
		NULL, "",
		ctl_printf("%s%s%s %s", saved->overwrites ? " --overwrite" : "",
				   saved->deletes_new ? " --delete-new" : "",
				   saved->source_cluster_id != 0 && saved->source_cluster_id != saved->cluster_id
					   ? " --other-cluster"
					   : "",
				   advised_word("--resume=", path)));

	return is_elsewhere ? line_elsewhere(advised) : advised_line(advised);
}

const char *
advise_source(const Plan *plan, bool keeps_source, const char *added)
{
	return recover_line(plan, keeps_source ? SOURCE_OPTIONS " " WRITE_OPTIONS : WRITE_OPTIONS,
						added);
}

const char *
advise_earlier_state(const Plan *plan, uint64_t wall_ms)
{
	char when[INSTANT_TEXT_SIZE];

	return recover_line(plan, "overwrite delete-new max-txn-ops",
						ctl_printf("--to-time=%s", instant_format(when, wall_ms)));
}

const char *
advise_last_values(const Plan *plan, bool will_apply)
{
	return recover_line(plan, "max-txn-ops",
						ctl_printf("--deleted-after-revision=%" PRId64 "%s", plan->source_revision,
								   will_apply ? " --overwrite" : ""));
}

const char *
advise_history(const Plan *plan, size_t range, bool deletes_only)
{
	Selection selection = plan_selections(plan)[range];

	/* Such a key is more likely a prefix that lacks --prefix. */
	if (selection.range_end.length == 0 && selection.key.data[selection.key.length - 1] == '/')
		selection.range_end = bytes_of_data(prefix_end(field_of(selection.key)));
	return advised_line((Advised){.command = "history",
								  .selections = &selection,
								  .selection_count = 1,
								  .flags = recover_flags,
								  .kept = SOURCE_OPTIONS,
								  .added = deletes_only ? "--deletes-only" : NULL});
}

const char *
advise_backups(const Plan *plan, bool offers_archive)
{
	const char *snapshot = ctl_printf(
		"A snapshot from before the mistake has the keys as they were when it was saved, including "
		"any that were deleted on purpose later:%s",
		advise_source(plan, false, "--snapshot=FILE"));

	if (!offers_archive || plan->point == NULL)
		return snapshot;
	return ctl_printf("An archive has all changes since its oldest backup:%s\n%s",
					  advise_source(plan, false, ctl_printf("%s --archive=DIR", plan->point)),
					  snapshot);
}

const char *
advise_state_of_source(const Plan *plan)
{
	return ctl_printf(
		"Without %s, the source gives the keys as they were at its end.  Later changes are "
		"missing, and keys that were deleted on purpose return too:%s",
		option_count(recover_flags, "deleted-since") > 0 ? "--deleted-since"
														 : "--deleted-after-revision",
		advise_source(plan, true, NULL));
}
