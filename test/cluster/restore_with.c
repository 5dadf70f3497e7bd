/*
 * restore_with.c
 *	  restore_with FILE FLAG...: restores a snapshot with server flags that rusdctl does not offer.
 *
 * With KEEP_REVISION in the environment, the member does not skip.
 *
 * test/cluster/restore_with.c
 */
#include "rusd.h"

#include "backup/restore/commands.h"
#include "base/utils/config.h"
#include "base/utils/log.h"

int
main(int argc, char **argv)
{
	Check(argc > 1 && config_parse(argc - 1, argv + 1) < 0);
	Check(log_open("info", "console", "stderr") == RUSD_OK);
	return !restore_directory(&(RestoreSource){.path = argv[1]}, 0,
							  getenv("KEEP_REVISION") == NULL);
}
