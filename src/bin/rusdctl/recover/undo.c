/*
 * undo.c
 *	  The undo file of rusdctl recover (doc/internals/formats/undo.md).
 *
 * src/bin/rusdctl/recover/undo.c
 */
#include "rusd_fe.h"

#include <fcntl.h>
#include <unistd.h>

#include "recover.h"

#define UNDO_MAGIC "rusd-undo-1"

static const Bytes undo_magic = {(const uint8_t *) UNDO_MAGIC, sizeof(UNDO_MAGIC) - 1};
static const char *unfinished_path;

/* Opens the file for reading.  Returns false unless it ends with its digest. */
static bool
open_verified(const char *path, KeyFile *file)
{
	/* O_NONBLOCK, because opening a FIFO would hang. */
	return keyfile_open_sealed(file, path, open(path, O_RDONLY | O_NONBLOCK | O_CLOEXEC));
}

static void
read_header(KeyFile *file, Plan *plan)
{
	KeyState header = keyfile_expect(file);

	if (compare_bytes(header.key, undo_magic) != 0 || header.version < 1 ||
		(uint64_t) header.version > file->unread)
		ctl_fail(EXIT_ERROR, "%s is not an undo file of this version", file->name);
	plan->source_cluster_id = (uint64_t) header.lease;
	plan->source_revision = header.mod_revision;
	plan->range_count = (size_t) header.version;
	plan->ranges = keyfile_read_ranges(file, plan->range_count);
}

KeyFile
undo_open(const char *path, Plan *plan)
{
	KeyFile file;

	if (!open_verified(path, &file))
		ctl_fail(EXIT_ERROR, "%s is corrupt, incomplete or not an undo file", path);
	read_header(&file, plan);
	return file;
}

/* Does the file already record every write of the plan, as it does after an interrupted run? */
static bool
covers_plan(KeyFile *file, Plan *plan)
{
	Plan earlier;
	Step step;

	read_header(file, &earlier);
	while (plan_next_write(plan, &step))
	{
		KeyState before, after;

		do
		{
			if (!keyfile_read(file, &before))
				return false;
			after = keyfile_expect(file);
		} while (compare_bytes(before.key, step.before.key) != 0);
		if (!same_content(&before, &step.before) || !same_content(&after, &step.after))
			return false;
	}
	return earlier.source_cluster_id == plan->cluster_id;
}

static void
write_records(KeyFile *file, Plan *plan)
{
	Step step;

	keyfile_write(file, &(KeyState){.key = undo_magic,
									.mod_revision = plan->revision,
									.version = (int64_t) plan->range_count,
									.lease = (int64_t) plan->cluster_id});
	keyfile_write_ranges(file, plan->ranges, plan->range_count);
	while (plan_next_write(plan, &step))
	{
		keyfile_write(file, &step.before);
		keyfile_write(file, &step.after);
	}
	keyfile_seal(file);
}

static void
remove_unfinished(void)
{
	if (unfinished_path != NULL)
		(void) unlink(unfinished_path);
}

void
undo_save(const char *path, Plan *plan)
{
	int descriptor = open(path, O_RDWR | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
	KeyFile file = {.name = path};

	if (descriptor < 0 && errno != EEXIST)
		keyfile_fail(&file, "create");
	keyfile_rewind(&plan->steps);
	if (descriptor >= 0)
	{
		unfinished_path = path;
		(void) atexit(remove_unfinished);
		file = keyfile_begin_sealed(path, descriptor);
		write_records(&file, plan);
	}
	else if (!open_verified(path, &file) || !covers_plan(&file, plan))
	{
		plan->undo_path = NULL;
		ctl_fail(EXIT_ERROR,
				 "%s already exists, and does not cover this plan: keep it, and name another "
				 "--undo-file",
				 printable(path));
	}
	/* The run that wrote an existing file may have been killed before it got here. */
	keyfile_sync(&file);
	unfinished_path = NULL;
	keyfile_close(&file);
}
