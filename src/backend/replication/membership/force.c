/*
 * force.c
 *	  Reads the request of "rusdctl force-new-cluster", and records its outcome.
 *
 * src/backend/replication/membership/force.c
 */
#include "rusd.h"

#include <fcntl.h>
#include <sys/stat.h>

#include "base/port/clock.h"
#include "base/utils/log.h"
#include "replication/membership/force.h"

bool
order_is_fresh(FileOps *fs, const char *name)
{
	int64_t now = (int64_t) (clock_os.wall_ns(&clock_os) / 1000000000);
	int file = fs->open(fs, name, O_RDONLY);
	struct stat about;
	/* A time in the future means a wrong clock, and says nothing about the age. */
	bool is_fresh = file >= 0 && fstat(file, &about) == 0 &&
					llabs(now - about.st_mtime) <= ORDER_VALID_MINUTES * 60;

	if (file >= 0)
		fs->close(fs, file);
	return is_fresh;
}

bool
force_is_requested(FileOps *fs)
{
	int file = fs->open(fs, FORCE_FILE, O_RDONLY);
	bool is_empty = file >= 0 && fs->size(fs, file) == 0;

	if (file >= 0)
		fs->close(fs, file);
	return is_empty;
}

void
force_settle(FileOps *fs, bool is_done, const char *text)
{
	char line[FORCE_OUTCOME_BYTES];
	int file = fs->open(fs, FORCE_FILE, O_RDWR);
	int result = file;

	log_warn(is_done ? "applied rusdctl force-new-cluster" : "refused rusdctl force-new-cluster",
			 LOG_TEXT("outcome", text));
	/* rusdctl has withdrawn the request. */
	if (file == -ENOENT)
		return;
	(void) snprintf(line, sizeof(line), "%s%.*s\n", is_done ? FORCE_DONE : FORCE_REFUSED,
					FORCE_OUTCOME_BYTES - 16, text);
	if (file >= 0)
	{
		/* A hole needs no disk space, and ends the request too. */
		result = fs->pwrite(fs, file, line, strlen(line), 0) > 0 ? 0 : fs->truncate(fs, file, 1);
		if (result == 0)
			result = fs->sync(fs, file);
		fs->close(fs, file);
	}
	if (result < 0)
		log_stop("could not record the outcome of rusdctl force-new-cluster: remove the named file",
				 LOG_TEXT("file", FORCE_FILE), LOG_ERRNO(-result));
}

void
force_settle_for(FileOps *fs, bool is_done, StartReason reason)
{
	char text[START_TEXT_BYTES];

	start_explain(reason, "", "", "", text);
	force_settle(fs, is_done, text);
}
