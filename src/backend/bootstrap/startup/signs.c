/*
 * signs.c
 *	  Looks for signs of an earlier cluster before an empty one starts.
 *
 * A member whose volume is lost or not mounted looks exactly like a new one.  The evidence can only
 * come from elsewhere: from the archive, from the listed members, and from members that still call.
 *
 * src/backend/bootstrap/startup/signs.c
 */
#include "rusd.h"

#include <fcntl.h>

#include "base/format/part.h"
#include "base/ipc/process.h"
#include "base/port/largestatic.h"
#include "base/utils/config.h"
#include "base/utils/log.h"
#include "bootstrap/startup/signs.h"
#include "replication/membership/force.h"
#include "storage/wal/recovery.h"

/* If `list` is not stored, the file is empty, and so holds for any list. */
static void
sign_write(const char *list)
{
	int result = my_fs->open(my_fs, SIGN_FILE, O_WRONLY | O_CREAT | O_TRUNC);

	if (result >= 0)
	{
		(void) my_fs->pwrite(my_fs, result, list, strlen(list), 0);
		my_fs->close(my_fs, result);
		result = my_fs->sync_dir(my_fs, ".");
	}
	if (result < 0)
		log_warn("could not record that this member has seen an earlier cluster",
				 LOG_ERRNO(-result));
}

void
sign_remember(void)
{
	static bool is_done;

	if (!is_done)
		sign_write("");
	is_done = true;
}

void
sign_remember_list(void)
{
	static bool is_done;

	if (!is_done)
		sign_write(config.initial_cluster);
	is_done = true;
}

/* Is `text` a list whose URLs are all in --members-file? */
static bool
is_still_listed(const char *text)
{
	DeclaredList *then = LARGE_STATIC(DeclaredList);
	DeclaredList *now = LARGE_STATIC(DeclaredList);
	char error[DECLARED_ERROR_BYTES];

	if (*config.members_file == '\0' || !declared_parse(text, then, error) ||
		!declared_parse(config.initial_cluster, now, error))
		return false;
	for (uint32_t i = 0; i < then->count; i++)
		if (declared_find_url(now, then->members[i].urls[0]) == DECLARED_NONE)
			return false;
	return true;
}

/* A sign also prevents a restore, and "rusdctl bootstrap" does not lead to one. */
static const char *
sign_advice(void)
{
	return config.restore_from_archive
			   ? "; to restore --archive-remote if that cluster is lost, stop this member, and "
				 "remove its file " SIGN_FILE SIGN_OVERRIDE_ADVICE
			   : SIGN_OVERRIDE_ADVICE;
}

void
sign_in_marker(char sign[CANDIDATE_REASON_BYTES])
{
	int file = my_fs->open(my_fs, SIGN_FILE, O_RDONLY);
	char list[DECLARED_BYTES] = "";

	if (file >= 0)
	{
		(void) my_fs->pread(my_fs, file, list, sizeof(list) - 1, 0);
		my_fs->close(my_fs, file);
	}
	if (file != -ENOENT && !is_still_listed(list))
		(void) snprintf(
			sign, CANDIDATE_REASON_BYTES,
			"this member has no data, but has seen an earlier cluster at a previous start: "
			"check that the volume is mounted, or start that cluster and rejoin it%s",
			sign_advice());
}

/* Stops at the first backup or WAL part, and then sets *arg. */
static bool
is_no_archive_file(void *arg, int directory, const char *name)
{
	uint64_t first, last;
	bool *is_found = arg;

	(void) directory;
	*is_found = part_parse(name, &first, &last) || backup_parse(name, &first);
	return !*is_found;
}

void
sign_in_archive(char sign[CANDIDATE_REASON_BYTES])
{
	bool is_found = false;

	if (*config.archive_dir == '\0' ||
		fs_each(AT_FDCWD, config.archive_dir, is_no_archive_file, &is_found))
		return;
	if (is_found)
		(void) snprintf(
			sign, CANDIDATE_REASON_BYTES,
			"this member has no data, but --archive-dir has backups or WAL of an earlier cluster: "
			"check that the volume is mounted, or restore with rusdctl snapshot restore "
			"--archive" SIGN_OVERRIDE_ADVICE);
	else if (errno != ENOENT)
		(void) snprintf(
			sign, CANDIDATE_REASON_BYTES,
			"this member has no data, and cannot tell whether --archive-dir has backups or WAL of "
			"an earlier cluster (%s): make it readable" SIGN_OVERRIDE_ADVICE,
			strerror(errno));
}

/* Returns how many of the URLs in --initial-cluster are among `urls`, and sets *total. */
static int
count_listed(const char *urls, int *total)
{
	ConfigUrl parsed[CONFIG_URLS_MAX];
	int count = config_urls(urls, parsed, CONFIG_URLS_MAX), listed = 0;
	const char *list = config.initial_cluster;
	InitialUrl item;

	for (*total = 0; config_next_initial(&list, &item);)
	{
		if (item.name_length == strlen(config.name) &&
			memcmp(item.name, config.name, item.name_length) == 0)
			continue;
		(*total)++;
		for (int i = 0; i < count; i++)
			listed += strlen(parsed[i].text) == item.url_length &&
					  memcmp(parsed[i].text, item.url, item.url_length) == 0;
	}
	return listed;
}

void
sign_in_call(const WaitingCall *call, char sign[CANDIDATE_REASON_BYTES])
{
	bool is_leader = call->request.cluster_id != 0;
	int others;
	int listed = count_listed(call->member_urls, &others);

	/* A leader does not say where it runs, so it may be any listed member. */
	if (is_leader ? others > 0 : listed > 0)
		return;
	sign_remember();
	(void) snprintf(
		sign, CANDIDATE_REASON_BYTES,
		"this member has no data, but %s%s, which is not in --initial-cluster, has connected to "
		"it: check that the volume is mounted, or list all members of that "
		"cluster and rejoin it%s",
		is_leader ? "a leader" : "a member with data at ", call->member_urls, sign_advice());
}

void
sign_in_report(const char *name, const ProbeReport *report, char sign[CANDIDATE_REASON_BYTES])
{
	/* A member that has bootstrapped, but has never had a leader, has no data yet. */
	bool has_data = report->state == PROBE_REMOVED || report->last_term > BOOTSTRAP_TERM ||
					(report->flags & PROBE_RESTORED) != 0;

	if (has_data || (report->flags & PROBE_SAW_CLUSTER) != 0)
		(void) snprintf(
			sign, CANDIDATE_REASON_BYTES,
			"this member has no data, but %s %s an earlier cluster: check that the volume "
			"is mounted, or restore the same backup here, or join that cluster with member "
			"add and --initial-cluster-state=existing" SIGN_OVERRIDE_ADVICE,
			name, has_data ? "has the data of" : "has seen a sign of");
}

bool
signs_are_overridden(void)
{
	return order_is_fresh(my_fs, BOOTSTRAP_FILE);
}
