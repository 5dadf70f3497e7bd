/*
 * view.c
 *	  A FileOps table that can only read [verify-1].
 *
 * The server's readers use it unchanged.  It shows them a WAL that is elsewhere or was set aside, a
 * single copy of the control record, and zeros for blocks that the disk cannot read.
 *
 * src/backend/backup/verify/view.c
 */
#include "rusd.h"

#include <fcntl.h>
#include <sys/stat.h>

#include "backup/verify/verify.h"
#include "storage/wal/segment.h"

#define BLOCK_BYTES 4096

/* Returns the name within the WAL directory, or NULL. */
static const char *
name_in_wal(const char *name)
{
	static const char prefix[] = WAL_FOLDER "/";

	return strncmp(name, prefix, strlen(prefix)) == 0 ? name + strlen(prefix) : NULL;
}

const char *
view_path(const View *view, const char *name)
{
	static char path[2 * PATH_MAX];

	if (strcmp(name, WAL_FOLDER) == 0)
		(void) snprintf(path, sizeof(path), "%s", view->wal_path);
	else if (name_in_wal(name) != NULL)
		(void) snprintf(path, sizeof(path), "%s/%s%s", view->wal_path, view->wal_prefix,
						name_in_wal(name));
	else
		(void) snprintf(path, sizeof(path), "%s/%s", view->data_path, name);
	return path;
}

/* A file that is missing, irregular or on a bad block is corrupt.  Other errors prevent a check. */
static void
view_note_error(View *view, const char *path, int error)
{
	if (error == ENOENT || error == ENOTDIR || error == EIO || view->has_failed)
		return;
	view->has_failed = true;
	(void) report_error(path, "%s", strerror(error));
}

static int
view_open_file(FileOps *self, const char *name, int flags)
{
	const char *path = view_path((View *) self, name);
	struct stat st;
	int file;

	Check(flags == O_RDONLY);
	if (stat(path, &st) == 0 && !S_ISREG(st.st_mode))
		return -ENOENT;
	file = open(path, O_RDONLY | O_CLOEXEC);
	if (file >= 0)
		return file;
	view_note_error((View *) self, path, errno);
	return -ENOENT;
}

static ssize_t
view_pread(FileOps *self, int file, void *buffer, size_t length, uint64_t offset)
{
	View *view = (View *) self;
	ssize_t got;

	if (view->hidden_copy >= 0 && offset / CONTROL_COPY_BYTES == (uint64_t) view->hidden_copy)
		return 0;
	got = view->data->pread(view->data, file, buffer, length, offset);
	if (got >= 0)
		return got;
	memset(buffer, 0, length);
	for (size_t done = 0, part; done < length; done += part)
	{
		part = Min(length - done, BLOCK_BYTES - (offset + done) % BLOCK_BYTES);
		if (view->data->pread(view->data, file, (uint8_t *) buffer + done, part, offset + done) < 0)
			view->unreadable_blocks++;
	}
	return (ssize_t) length;
}

typedef struct ViewListing
{
	const char *prefix;
	void (*visit)(void *arg, const char *entry);
	void *arg;
} ViewListing;

static bool
view_visit(void *arg, int directory, const char *name)
{
	const ViewListing *listing = arg;

	(void) directory;
	if (strncmp(name, listing->prefix, strlen(listing->prefix)) == 0)
		listing->visit(listing->arg, name + strlen(listing->prefix));
	return true;
}

static int
view_list(FileOps *self, const char *name, void (*visit)(void *arg, const char *entry), void *arg)
{
	View *view = (View *) self;

	Check(strcmp(name, WAL_FOLDER) == 0);
	if (fs_each(AT_FDCWD, view->wal_path, view_visit, &(ViewListing){view->wal_prefix, visit, arg}))
		return 0;
	view_note_error(view, view->wal_path, errno);
	return -ENOENT;
}

Status
view_open(View *view, const char *data_path, const char *wal_path)
{
	*view = (View){.ops = {.open = view_open_file, .pread = view_pread, .list = view_list},
				   .data = fs_os_open(data_path),
				   .wal_prefix = "",
				   .hidden_copy = -1};
	if (view->data == NULL)
		return report_error(data_path, "%s", strerror(errno));
	/* The operating system's functions for an open file ignore their table. */
	view->ops.close = view->data->close;
	view->ops.size = view->data->size;
	view->ops.map = view->data->map;
	view->ops.unmap = view->data->unmap;
	(void) snprintf(view->data_path, PATH_MAX, "%s", data_path);
	if (*wal_path != '\0')
		(void) snprintf(view->wal_path, PATH_MAX, "%s", wal_path);
	else
	{
		char link[PATH_MAX];

		(void) snprintf(link, sizeof(link), "%s/" WAL_FOLDER, data_path);
		view->wal_is_linked = fs_link_read(AT_FDCWD, link, view->wal_path);
		if (fs_follow(AT_FDCWD, link, view->wal_path) == link)
			(void) snprintf(view->wal_path, PATH_MAX, "%s", link);
	}
	return RUSD_OK;
}

void
view_close(View *view)
{
	fs_os_close(view->data);
}
