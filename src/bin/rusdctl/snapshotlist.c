/*
 * snapshotlist.c
 *	  snapshot list: shows the histories of an archive, and what each can restore.
 *
 * src/bin/rusdctl/snapshotlist.c
 */
#include "rusd_fe.h"

#include "advise.h"
#include "backup/catalog/summary.h"
#include "base/port/scratch.h"
#include "ctl.h"
#include "remotearchive.h"

static const char *local_archive, *listed_token;
static bool verifies_wal;
static List faults;

Flag snapshot_list_flags[] = {
	{"archive", FLAG_TEXT, &local_archive, "archive directory with backups and WAL parts"},
	REMOTE_ARCHIVE_FLAGS,
	{"initial-cluster-token", FLAG_TEXT, &listed_token, "list only the histories of this token"},
	{"verify-wal", FLAG_BOOL, &verifies_wal, "read every WAL part, even if there are many"},
	{0}};

static void
note_fault(const char *text)
{
	append(&faults, ctl_printf("%s", text));
}

/* ---- JSON ---- */

static void
print_json_range(const SummaryRange *range)
{
	char first[INSTANT_TEXT_SIZE], last[INSTANT_TEXT_SIZE];
	const Field fields[] = {
		{.json = "directory", FIELD_TEXT, .text = *range->directory ? range->directory : "."},
		{.json = "firstRevision", FIELD_SIGNED, (uint64_t) range->first_revision},
		{.json = "lastRevision", FIELD_SIGNED, (uint64_t) range->last_revision},
		{.json = "mayReachFurther", FIELD_BOOL, range->may_reach_further},
		{.json = range->first_ms != 0 ? "firstTime" : NULL,
		 FIELD_TEXT,
		 .text = summary_time(first, range->first_ms)},
		{.json = range->first_ms != 0 ? "lastTime" : NULL,
		 FIELD_TEXT,
		 .text = summary_time(last, range->last_ms)},
		{.json = "timeGapAfter", FIELD_BOOL, range->has_untimed_end},
		{.json = "gapAfter", FIELD_BOOL, range->has_gap_after}};

	putchar('{');
	print_json_fields(fields, lengthof(fields));
	putchar('}');
}

static void
print_json_history(const Summary *summary)
{
	const CatalogHistory *history = summary->history, *directory = NULL;
	char time[INSTANT_TEXT_SIZE];
	const Field fields[] = {
		{.json = "directory", FIELD_TEXT, .text = history != NULL ? history->name : "."},
		{.json = history != NULL ? "token" : NULL,
		 FIELD_TEXT,
		 .text = ctl_printf("%016" PRIx64, history != NULL ? history->token : 0)},
		{.json = "state", FIELD_TEXT, .text = summary_state(summary)},
		{.json = summary->replacer != NULL ? "replacedBy" : NULL,
		 FIELD_TEXT,
		 .text = summary->replacer != NULL ? summary->replacer->name : ""},
		{.json = "backups", FIELD_NUMBER, summary->backup_count},
		{.json = summary->backup_count > 0 ? "lastBackupTime" : NULL,
		 FIELD_TEXT,
		 .text = instant_format(time, summary->last_backup_ns / NS_PER_S * 1000)},
		{.json = "parts", FIELD_NUMBER, summary->part_count},
		{.json = "size", FIELD_SIZE, summary->bytes},
		{.json = "walVerified", FIELD_BOOL, !summary->has_unread_parts}};

	putchar('{');
	print_json_fields(fields, lengthof(fields));
	printf(",\"directories\":[%s", history == NULL ? "\".\"" : "");
	for (int n = 0; (directory = summary_directory(summary, directory)) != NULL; n++)
		printf("%s\"%s\"", n > 0 ? "," : "", directory->name);
	printf("],\"ranges\":[");
	for (uint32_t i = 0; i < summary->range_count; i++)
	{
		printf("%s", i > 0 ? "," : "");
		print_json_range(&summary->ranges[i]);
	}
	printf("]}");
}

static void
print_json_faults(void)
{
	printf("],\"faults\":[");
	for (size_t i = 0; i < faults.count; i++)
	{
		printf("%s", i > 0 ? "," : "");
		print_json_text(faults.items[i]);
	}
	puts("]}");
}

/* ---- the command ---- */

static void
print_history(const Summary *summary, bool is_first)
{
	size_t size =
		SUMMARY_ROW_BYTES * ((size_t) summary->catalog->history_count + summary->range_count + 1);

	if (ctl.format == OUTPUT_JSON)
	{
		printf("%s", is_first ? "" : ",");
		print_json_history(summary);
		return;
	}
	puts(summary_format(summary, "\n    ", ctl_alloc(size), size));
	if (summary->has_unread_parts)
		printf("    not all WAL parts were read: run `%s`\n",
			   advised_text((Advised){"snapshot list --verify-wal", .flags = snapshot_list_flags,
									  .is_offline = true}));
}

/* Returns the exit status. */
static int
print_histories(Catalog *catalog, const char *scratch)
{
	Summary summary = {.catalog = catalog,
					   .only_own_token = listed_token != NULL,
					   .depth = verifies_wal ? SUMMARY_ALL_WAL : SUMMARY_SMALL_WAL,
					   .scratch = scratch,
					   .warn = note_fault};
	bool is_unreadable = *catalog->wrapped != '\0', is_corrupt = false, is_empty = true;

	if (is_unreadable)
		note_fault("archive: " ARCHIVE_IS_WRAPPED);
	for (; summary_next(&summary); is_empty = false)
	{
		print_history(&summary, is_empty);
		is_unreadable |= summary.has_unreadable;
		is_corrupt |= summary.has_corrupt;
	}
	if (catalog->is_incomplete)
		note_fault("archive: a directory is unreadable, so the current history is unknown");
	if (is_unreadable || catalog->is_incomplete)
		return EXIT_ERROR;
	if (is_empty && ctl.format == OUTPUT_SIMPLE)
		puts("The archive is empty");
	return is_corrupt ? EXIT_CORRUPT : 0;
}

int
run_snapshot_list(int argc, char **argv)
{
	const Archive *archive;
	int status;

	(void) argv;
	if (argc != 0 || (local_archive == NULL && remote_archive == NULL))
		ctl_fail(EXIT_BAD_ARGS,
				 "snapshot list needs --archive-remote or --archive, and no arguments");
	if (ctl.format != OUTPUT_SIMPLE && ctl.format != OUTPUT_JSON)
		ctl_fail(EXIT_UNSUPPORTED, "snapshot list has only the output formats simple and json");
	/* With any token, an archive that has several is no error. */
	archive =
		archive_prepare(local_archive, scratch_directory(),
						listed_token != NULL ? listed_token : "", (RestoreTarget){0}, PURPOSE_KEYS);
	if (listed_token != NULL && archive->catalog->has_other_token &&
		!archive->catalog->has_own_token)
		ctl_fail(EXIT_ERROR, "the archive has no history with the token %s, but has others",
				 quoted(listed_token, strlen(listed_token)));
	if (ctl.format == OUTPUT_JSON)
		printf("{\"histories\":[");
	status = print_histories(archive->catalog, archive->scratch);
	if (ctl.format == OUTPUT_JSON)
		print_json_faults();
	for (size_t i = 0; i < faults.count; i++)
		ctl_complain("Error: %s", printable(faults.items[i]));
	return status;
}
