/*
 * storage_call.c
 *	  storage_call RCLONE REMOTE TIMEOUT OPERATION NAMES: one call of the rclone back end.
 *
 * Local files are in the current directory.  It prints "done", "existed" or the error.
 *
 * test/cluster/storage_call.c
 */
#include "rusd.h"

#include <unistd.h>

#include "backup/catalog/storage.h"

static bool
print_entry(void *arg, const StorageEntry *entry)
{
	(void) arg;
	return puts(entry->name) >= 0;
}

int
main(int argc, char **argv)
{
	PutResult put = PUT_FAILED;
	Storage storage;
	bool good;

	Check(argc == 6);
	storage = storage_remote(argv[1], argv[2]);
	storage.timeout_s = (uint32_t) strtoul(argv[3], NULL, 10);
	if (strcmp(argv[4], "list") == 0)
		good = storage_list(&storage, "", print_entry, NULL);
	else if (strcmp(argv[4], "get") == 0)
		good = storage_get_heads(&storage, "history", argv[5], 100, storage_write_to,
								 &(int){STDOUT_FILENO});
	else if (strcmp(argv[4], "download") == 0)
		good = storage_download(&storage, "history", argv[5], ".");
	else if (strcmp(argv[4], "touch") == 0)
		good = storage_touch(&storage, "history", argv[5]);
	else if (strcmp(argv[4], "remove") == 0)
		good = storage_remove(&storage, "history", argv[5]);
	else
	{
		put = storage_put(&storage, "history", argv[5], ".", strcmp(argv[4], "replace") == 0);
		good = put != PUT_FAILED;
	}
	if (good)
		printf("%s", put == PUT_EXISTED ? "existed" : "done");
	else
		printf("failed: %s", storage.message);
	return 0;
}
