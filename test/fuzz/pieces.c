/*
 * pieces.c
 *	  For targets that turn their input into a directory of files.
 *
 * test/fuzz/pieces.c
 */
#include "rusd.h"

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/port/fs.h"
#include "pieces.h"

#define SEPARATOR "@@@@"

static char scratch_path[PATH_MAX];
static int scratch = -1;

bool
piece_next(Bytes *rest, Bytes *piece)
{
	const uint8_t *end;
	size_t taken;

	if (rest->length == 0)
		return false;
	end = memmem(rest->data, rest->length, SEPARATOR, strlen(SEPARATOR));
	*piece = (Bytes){rest->data, end != NULL ? (size_t) (end - rest->data) : rest->length};
	taken = Min(piece->length + strlen(SEPARATOR), rest->length);
	*rest = (Bytes){rest->data + taken, rest->length - taken};
	return true;
}

static bool
remove_file(void *arg, int folder, const char *name)
{
	(void) arg;
	return unlinkat(folder, name, 0) == 0 || errno == EISDIR;
}

static void
remove_files(void)
{
	Check(fs_each(scratch, "wal", remove_file, NULL) && fs_each(scratch, ".", remove_file, NULL));
}

static void
scratch_remove(void)
{
	remove_files();
	Check(unlinkat(scratch, "wal", AT_REMOVEDIR) == 0 && rmdir(scratch_path) == 0);
}

const char *
scratch_reset(void)
{
	if (scratch < 0)
	{
		const char *parent = getenv("TMPDIR");

		(void) snprintf(scratch_path, sizeof(scratch_path), "%s/rusd-fuzz.XXXXXX",
						parent != NULL ? parent : "/tmp");
		Check(mkdtemp(scratch_path) != NULL);
		scratch = open(scratch_path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
		Check(scratch >= 0 && mkdirat(scratch, "wal", 0700) == 0 && atexit(scratch_remove) == 0);
	}
	remove_files();
	return scratch_path;
}

void
scratch_append(const char *name, const void *bytes, size_t length)
{
	int file = openat(scratch, name, O_WRONLY | O_CREAT | O_APPEND | O_CLOEXEC, 0600);

	Check(file >= 0 && write(file, bytes, length) == (ssize_t) length);
	close(file);
}
