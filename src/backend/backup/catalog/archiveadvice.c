/*
 * archiveadvice.c
 *	  The commands and flags that the errors of a restore advise.
 *
 * src/backend/backup/catalog/archiveadvice.c
 */
#include "rusd.h"

#include "archive_int.h"

const char *
archive_advise_command(char buffer[ADVICE_BYTES], const Archive *archive, const char *directory,
					   int64_t revision)
{
	const Storage *storage = archive->catalog->storage;
	ShellCommand command = shell_command(buffer, ADVICE_BYTES);
	char path[PATH_MAX + CATALOG_NAME_BYTES];

	command.is_for_log = true;
	shell_add(&command, "%s", archive->command);
	(void) snprintf(path, sizeof(path), "%s%s%s", storage->path, *directory != '\0' ? "/" : "",
					directory);
	if (storage_is_remote(storage))
		advice_add_remote(&command, storage->program, storage->path, directory);
	else
		shell_add_text(&command, "--archive=", path);
	shell_add(&command, "--to-revision %" PRId64, revision);
	return shell_text(&command);
}

const char *
archive_advise_revision(char buffer[ADVICE_BYTES], const Archive *archive, int64_t revision)
{
	if (archive->purpose == PURPOSE_UNATTENDED)
		(void) snprintf(buffer, ADVICE_BYTES, "start with --restore-to-revision %" PRId64 "%s",
						revision,
						archive->target.wall_ms != 0 ? " instead of --restore-to-time" : "");
	else if (archive->command == NULL)
		(void) snprintf(buffer, ADVICE_BYTES, "use --to-revision %" PRId64 "%s", revision,
						archive->target.wall_ms != 0 ? " instead of --to-time" : "");
	else if (snprintf(buffer, ADVICE_BYTES, "run `%s`",
					  archive_advise_command(ADVICE_BUFFER, archive, "", revision)) >= ADVICE_BYTES)
		(void) snprintf(buffer, ADVICE_BYTES, "use --to-revision %" PRId64, revision);
	return buffer;
}
