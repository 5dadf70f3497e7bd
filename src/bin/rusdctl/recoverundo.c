/*
 * recoverundo.c
 *	  The undo file of rusdctl recover (doc/formats/undo.md).
 *
 * src/bin/rusdctl/recoverundo.c
 */
#include "rusd_fe.h"

#include <fcntl.h>
#include <libgen.h>
#include <unistd.h>

#include "base/port/fs.h"
#include "recover.h"

#define UNDO_MAGIC "rusd-undo-1"

static const Bytes undo_magic = {(const uint8_t *) UNDO_MAGIC, sizeof(UNDO_MAGIC) - 1};
static const char *unfinished_path;

/* Opens the file for reading.  Returns false unless it ends with its digest. */
static bool
open_verified(const char *path, KeyFile *file)
{
	/* O_NONBLOCK, because opening a FIFO would hang. */
	int descriptor = open(path, O_RDONLY | O_NONBLOCK | O_CLOEXEC);
	off_t size;
	bool is_intact;

	*file = (KeyFile){.name = path};
	if (descriptor < 0 || (size = lseek(descriptor, 0, SEEK_END)) < 0 ||
		lseek(descriptor, 0, SEEK_SET) != 0)
		keyfile_fail(file, "open");
	file->unread = (uint64_t) Max(size - BOLT_DIGEST_BYTES, 0);
	is_intact = digest_follows(descriptor, file->unread);
	if (lseek(descriptor, 0, SEEK_SET) != 0 || (file->stream = fdopen(descriptor, "r")) == NULL)
		keyfile_fail(file, "open");
	return is_intact;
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
	plan->ranges = ctl_alloc(plan->range_count * sizeof(*plan->ranges));
	for (size_t i = 0; i < plan->range_count; i++)
	{
		KeyState range = keyfile_expect(file);

		plan->ranges[i] = (RestoreRange){copy_bytes(range.key), copy_bytes(range.value)};
	}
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
	uint8_t digest[BOLT_DIGEST_BYTES];
	Step step;

	file->digest = digest_begin();
	if (file->digest == NULL)
		ctl_fail(EXIT_ERROR, "out of memory");
	keyfile_write(file, &(KeyState){.key = undo_magic,
									.mod_revision = plan->revision,
									.version = (int64_t) plan->range_count,
									.lease = (int64_t) plan->cluster_id});
	for (size_t i = 0; i < plan->range_count; i++)
		keyfile_write(file,
					  &(KeyState){.key = plan->ranges[i].key, .value = plan->ranges[i].range_end});
	while (plan_next_write(plan, &step))
	{
		keyfile_write(file, &step.before);
		keyfile_write(file, &step.after);
	}
	digest_end(file->digest, digest);
	file->digest = NULL;
	if (fwrite(digest, sizeof(digest), 1, file->stream) != 1 || fflush(file->stream) != 0)
		keyfile_fail(file, "write");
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
	int descriptor = open(path, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
	KeyFile file = {.name = path};
	int directory;

	if (descriptor < 0 && errno != EEXIST)
		keyfile_fail(&file, "create");
	keyfile_rewind(&plan->steps);
	if (descriptor >= 0)
	{
		unfinished_path = path;
		(void) atexit(remove_unfinished);
		file.stream = fdopen(descriptor, "w");
		if (file.stream == NULL)
			keyfile_fail(&file, "create");
		write_records(&file, plan);
	}
	else if (!open_verified(path, &file) || !covers_plan(&file, plan))
		ctl_fail(EXIT_ERROR,
				 "%s already exists, and does not cover this plan: keep it, and name another "
				 "--undo-file",
				 path);
	/* The run that wrote an existing file may have been killed before it got here. */
	directory = open(dirname(ctl_printf("%s", path)), O_RDONLY | O_DIRECTORY | O_CLOEXEC);
	if (directory < 0 || fsync(fileno(file.stream)) != 0 || fs_sync_directory(directory) != 0)
		keyfile_fail(&file, "sync");
	unfinished_path = NULL;
	close(directory);
	keyfile_close(&file);
}
