/*
 * choose.c
 *	  snapshot choose: makes one history the current one of an archive.  It removes nothing.
 *
 * src/bin/rusdctl/choose.c
 */
#include "rusd_fe.h"

#include <signal.h>

#include "backup/catalog/lineage.h"
#include "ctl.h"
#include "remotearchive.h"

Flag choose_flags[] = {REMOTE_ARCHIVE_FLAGS, {0}};

int
run_choose(int argc, char **argv)
{
	Storage storage = storage_remote(remote_archive_program, remote_archive);
	CatalogHistory named, found;

	if (argc != 1 || remote_archive == NULL || !catalog_parse_history(argv[0], &named))
		ctl_fail(EXIT_BAD_ARGS, "snapshot choose needs --archive-remote, and the directory of a "
								"history as the server log names it: SEQUENCE-TOKEN-HISTORY");
	/* If it is ignored, the kernel discards the exit status of children. */
	(void) signal(SIGCHLD, SIG_DFL);
	if (!lineage_choose(&storage, argv[0], &found))
		ctl_fail(EXIT_ERROR, "could not choose a history in --archive-remote: %s", storage.message);
	printf("The history continues in %s; its members notice that within a minute\n", found.name);
	return 0;
}
