/*
 * fs_os.c
 *	  The files of the kernel.
 *
 * src/backend/base/port/fs_os.c
 */
#include "rusd.h"

#include <dirent.h>
#include <fcntl.h>
#include <limits.h>
#include <linux/fiemap.h>
#include <linux/fs.h>
#include <linux/magic.h>
#include <sys/ioctl.h>
#include <sys/mman.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <sys/vfs.h>
#include <unistd.h>

#include "base/port/fs.h"

/* ==== files and directories of their owner alone ==== */

/*
 * The mode is always 0600 or 0700, whatever the umask is.  So nobody else can read the files, even
 * if others may enter the directory around them.  A default ACL of that directory cannot give
 * anybody more than this mode.
 *
 * On btrfs, a block that is overwritten is written to a new place.  So on a full disk neither the
 * log nor the data could be written, although their files already have all their blocks.  The flag
 * FS_NOCOW_FL makes btrfs overwrite blocks in place.  It works only for empty files, and not
 * together with compression.  The kernel then keeps no checksums for these files, but the log and
 * the pages have their own.
 */

static bool
is_on_btrfs(int file)
{
	struct statfs status;

	return fstatfs(file, &status) == 0 && status.f_type == BTRFS_SUPER_MAGIC;
}

bool
fs_is_overwritten_in_place(int file)
{
	int flags = 0;

	return !is_on_btrfs(file) ||
		   (ioctl(file, FS_IOC_GETFLAGS, &flags) == 0 && (flags & FS_NOCOW_FL) != 0);
}

/* A copy may get the inode of a file that was just deleted.  Not every file system knows the time of birth. */
bool
fs_identity(int file, char text[FS_IDENTITY_BYTES])
{
	struct statx status;

	if (statx(file, "", AT_EMPTY_PATH, STATX_INO | STATX_BTIME, &status) != 0)
		return false;
	if ((status.stx_mask & STATX_BTIME) == 0)
		status.stx_btime = (struct statx_timestamp){.tv_sec = 0};
	snprintf(text, FS_IDENTITY_BYTES, "inode=%" PRIu64 " born=%" PRId64 ".%09u\n",
			 (uint64_t) status.stx_ino, (int64_t) status.stx_btime.tv_sec,
			 status.stx_btime.tv_nsec);
	return true;
}

/* Makes btrfs overwrite blocks in place.  That can fail, for example on zoned disks. */
static void
overwrite_in_place(int file)
{
	const int compression = FS_COMPR_FL | FS_NOCOMP_FL;
	int flags;

	if (!is_on_btrfs(file) || ioctl(file, FS_IOC_GETFLAGS, &flags) != 0 ||
		(flags & FS_NOCOW_FL) != 0)
		return;
	/*
	 * The file may have inherited compression from its directory.  It must be switched off first.
	 */
	if ((flags & compression) != 0)
	{
		flags &= ~compression;
		(void) ioctl(file, FS_IOC_SETFLAGS, &flags);
	}
	flags |= FS_NOCOW_FL;
	(void) ioctl(file, FS_IOC_SETFLAGS, &flags);
}

int
fs_create(int directory, const char *name, int flags)
{
	mode_t before = umask(0);
	int file = openat(directory, name, flags | O_CREAT | O_CLOEXEC | O_NOCTTY, 0600);

	(void) umask(before);
	if (file >= 0)
		overwrite_in_place(file);
	return file;
}

/* Without this, the new directory could be missing after a power failure, with all that is in it. */
static int
sync_parent(int directory, const char *name)
{
	char path[PATH_MAX];
	int parent;
	int result;

	if (snprintf(path, sizeof(path), "%s/..", name) >= (int) sizeof(path))
	{
		errno = ENAMETOOLONG;
		return -1;
	}
	parent = openat(directory, path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
	if (parent < 0)
		return errno == EACCES ? 0 : -1;
	result = fs_sync_directory(parent);
	(void) close(parent);
	return result;
}

int
fs_sync_directory(int directory)
{
	return fsync(directory) == 0 || errno == EINVAL ? 0 : -1;
}

int
fs_create_directory(int directory, const char *name)
{
	mode_t before = umask(0);
	int result = mkdirat(directory, name, 0700);

	(void) umask(before);
	return result == 0 ? sync_parent(directory, name) : result;
}

/* ==== links to directories ==== */

#define LINK_PREFIX "rusd-link: "

/* Renamed into place, so that a crash leaves no partial link. */
static int
create_link_file(const char *target, int at, const char *path)
{
	char temporary[PATH_MAX];
	int file, error;
	bool good;

	if (snprintf(temporary, sizeof(temporary), "%s.tmp", path) >= (int) sizeof(temporary))
	{
		errno = ENAMETOOLONG;
		return -1;
	}
	file = fs_create(at, temporary, O_WRONLY | O_TRUNC);
	if (file < 0)
		return -1;
	good = dprintf(file, LINK_PREFIX "%s\n", target) > 0 && fdatasync(file) == 0;
	good = close(file) == 0 && good && renameat(at, temporary, at, path) == 0;
	error = errno;
	if (!good)
		(void) unlinkat(at, temporary, 0);
	errno = error;
	return good ? 0 : -1;
}

/* File systems refuse a symbolic link with EPERM, EOPNOTSUPP, ENOSYS, EACCES, EROFS or EIO. */
int
fs_link_create(const char *target, int at, const char *path)
{
	Check(*target == '/');
	if (symlinkat(target, at, path) == 0)
		return 0;
	return errno == EEXIST || fs_status(-errno) == RUSD_NO_ROOM
			   ? -1
			   : create_link_file(target, at, path);
}

const char *
fs_follow(int at, const char *path, char target[PATH_MAX])
{
	const size_t prefix = strlen(LINK_PREFIX);
	char text[sizeof(LINK_PREFIX) + PATH_MAX];
	struct stat about;
	int error = errno;
	bool is_file = fstatat(at, path, &about, 0) == 0 && S_ISREG(about.st_mode) &&
				   about.st_size < (off_t) sizeof(text);
	int file = is_file ? openat(at, path, O_RDONLY | O_NONBLOCK | O_CLOEXEC) : -1;
	ssize_t length = file < 0 ? -1 : read(file, text, sizeof(text) - 1);

	if (file >= 0)
		(void) close(file);
	errno = error;
	if (length <= (ssize_t) prefix + 1 || memcmp(text, LINK_PREFIX "/", prefix + 1) != 0 ||
		text[length - 1] != '\n')
		return path;
	text[length - 1] = '\0';
	return memcpy(target, text + prefix, (size_t) length - prefix);
}

bool
fs_link_read(int at, const char *path, char target[PATH_MAX])
{
	ssize_t length = readlinkat(at, path, target, PATH_MAX - 1);

	if (length < 0)
		return fs_follow(at, path, target) == target;
	target[length] = '\0';
	return true;
}

int
fs_open_directory(int at, const char *path)
{
	char target[PATH_MAX];
	int directory = openat(at, path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);

	if (directory < 0 && errno == ENOTDIR && fs_follow(at, path, target) == target)
		directory = open(target, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
	return directory;
}

/* ==== extents on XFS ==== */

/* The kernel blocks writes to a file while it unshares a range. */
#define UNSHARE_BYTES_MAX (UINT64_C(1) << 20)

bool
fs_is_xfs(int file)
{
	struct statfs status;

	return fstatfs(file, &status) == 0 && status.f_type == XFS_SUPER_MAGIC;
}

typedef struct Extent
{
	uint64_t begin;
	uint64_t end;
	bool is_shared;
} Extent;

/*
 * Finds the first extent between two offsets and clips it to them.  If there is none, the result
 * is empty and lies at `to`.  Returns 0 or -errno.
 */
static int
first_extent(int file, uint64_t from, uint64_t to, Extent *extent)
{
	union
	{
		uint8_t bytes[sizeof(struct fiemap) + sizeof(struct fiemap_extent)];
		struct fiemap map;
	} request = {.bytes = {0}};
	const struct fiemap_extent *found = request.map.fm_extents;

	*extent = (Extent){.begin = to, .end = to};
	request.map = (struct fiemap){.fm_start = from, .fm_length = to - from, .fm_extent_count = 1};
	if (ioctl(file, FS_IOC_FIEMAP, &request) != 0)
		return -errno;
	if (request.map.fm_mapped_extents > 0)
		*extent = (Extent){.begin = Max(found->fe_logical, from),
						   .end = Min(found->fe_logical + found->fe_length, to),
						   .is_shared = (found->fe_flags & FIEMAP_EXTENT_SHARED) != 0};
	return 0;
}

static int
allocate_range(int file, int mode, uint64_t from, uint64_t to)
{
	while (fallocate(file, mode, (off_t) from, (off_t) (to - from)) != 0)
		if (errno != EINTR)
			return -errno;
	return 0;
}

/* XFS wants free space for the whole range of a fallocate(), even where the file has blocks. */
static int
allocate_holes(int file, uint64_t from, uint64_t to)
{
	struct stat status;

	for (Extent extent; from < to; from = extent.end)
	{
		int result = first_extent(file, from, to, &extent);

		if (result == 0 && extent.begin > from)
			result = allocate_range(file, 0, from, extent.begin);
		if (result != 0)
			return result;
	}
	/* Some of the blocks may lie beyond the end of the file. */
	if (fstat(file, &status) != 0 ||
		(status.st_size < (off_t) to && ftruncate(file, (off_t) to) != 0))
		return -errno;
	return 0;
}

/* Returns the shared bytes of a file, and the offset of the first one; or -errno. */
static int64_t
count_shared(int file, uint64_t size, uint64_t *first)
{
	int64_t shared = 0;

	*first = size;
	for (Extent extent = {0}; extent.end < size;)
	{
		int result = first_extent(file, extent.end, size, &extent);

		if (result != 0)
			return result;
		if (extent.is_shared)
		{
			*first = Min(*first, extent.begin);
			shared += (int64_t) (extent.end - extent.begin);
		}
	}
	return shared;
}

int64_t
fs_unshare(int file, int64_t limit, int64_t keep_free)
{
	struct stat status;
	struct statvfs disk;
	Extent extent;
	int64_t shared;
	int64_t copied = 0;

	if (fstat(file, &status) != 0 || fstatvfs(file, &disk) != 0)
		return -errno;
	shared = count_shared(file, (uint64_t) status.st_size, &extent.end);
	if (shared <= 0)
		return shared;
	if ((int64_t) (disk.f_bavail * disk.f_frsize) < shared + keep_free)
		return -ENOSPC;
	while (extent.end < (uint64_t) status.st_size && copied < limit)
	{
		int result = first_extent(file, extent.end, (uint64_t) status.st_size, &extent);

		if (extent.is_shared)
		{
			extent.end = Min(extent.end, extent.begin + UNSHARE_BYTES_MAX);
			result = allocate_range(file, FALLOC_FL_UNSHARE_RANGE | FALLOC_FL_KEEP_SIZE,
									extent.begin, extent.end);
			copied += (int64_t) (extent.end - extent.begin);
		}
		if (result != 0)
			return result;
	}
	return copied;
}

/* ==== the functions of port/fs.h ==== */

/*
 * For all that may block on a disk: walwriter, pager, checkpointer, the postmaster at start, and
 * tools.  A handle is the file descriptor itself.  All names are relative to a descriptor of the
 * directory.  So it does not matter if the directory is renamed or the working directory changes.
 * Interrupted and partial transfers are repeated here, and nowhere else.
 */

typedef struct OsFiles
{
	FileOps ops; /* must be first: a FileOps * is cast to an OsFiles * */
	int directory;
	char linked[PATH_MAX]; /* the target if FS_LINKED_NAME is a link file, or "" */
} OsFiles;

static int
directory_of(FileOps *self)
{
	return ((OsFiles *) self)->directory;
}

/* Refuses names that lead out of the directory.  Such a name is a mistake in rusd, or an attack. */
static bool
name_is_inside(const char *name)
{
	if (name[0] == '/' || name[0] == '\0')
		return false;
	for (const char *part = name;; part++)
	{
		size_t length = strcspn(part, "/");

		if (length == 2 && part[0] == '.' && part[1] == '.')
			return false;
		part += length;
		if (*part == '\0')
			return true;
	}
}

const char *
fs_os_linked_path(FileOps *fs)
{
	const char *linked = ((OsFiles *) fs)->linked;

	return *linked != '\0' ? linked : FS_LINKED_NAME;
}

/* Checks *name, and replaces it with `path` if it leads through the link file. */
static bool
locate(FileOps *self, const char **name, char path[PATH_MAX])
{
	const char *linked = ((OsFiles *) self)->linked;
	const char *rest = *name + strcspn(*name, "/");

	if (!name_is_inside(*name))
		return false;
	if (*linked == '\0' || rest != *name + strlen(FS_LINKED_NAME) ||
		strncmp(*name, FS_LINKED_NAME, strlen(FS_LINKED_NAME)) != 0)
		return true;
	*name = path;
	return snprintf(path, PATH_MAX, "%s%s", linked, rest) < PATH_MAX;
}

static int
os_open(FileOps *self, const char *name, int flags)
{
	char path[PATH_MAX];
	int file;

	if (!locate(self, &name, path))
		return -EINVAL;
	do
		file = (flags & O_CREAT) != 0
				   ? fs_create(directory_of(self), name, flags)
				   : openat(directory_of(self), name, flags | O_CLOEXEC | O_NOCTTY);
	while (file < 0 && errno == EINTR);
	return file < 0 ? -errno : file;
}

static void
os_close(FileOps *self, int file)
{
	(void) self;
	/* Everything that had to be durable was synced before, and the sync has reported its errors. */
	(void) close(file);
}

static ssize_t
os_pread(FileOps *self, int file, void *buffer, size_t length, uint64_t offset)
{
	size_t done = 0;

	(void) self;
	while (done < length)
	{
		ssize_t n = pread(file, (char *) buffer + done, length - done, (off_t) (offset + done));

		if (n < 0 && errno == EINTR)
			continue;
		if (n < 0)
			return -errno;
		if (n == 0)
			break;
		done += (size_t) n;
	}
	return (ssize_t) done;
}

static ssize_t
os_pwrite(FileOps *self, int file, const void *buffer, size_t length, uint64_t offset)
{
	size_t done = 0;

	(void) self;
	while (done < length)
	{
		ssize_t n =
			pwrite(file, (const char *) buffer + done, length - done, (off_t) (offset + done));

		if (n < 0 && errno == EINTR)
			continue;
		if (n < 0)
			return -errno;
		/* On Linux, pwrite() never returns 0 here.  If it did, this loop might never end. */
		if (n == 0)
			return -EIO;
		done += (size_t) n;
	}
	return (ssize_t) done;
}

static int
os_write_back(FileOps *self, int file, uint64_t offset, uint64_t length)
{
	(void) self;
	/*
	 * Without WAIT_BEFORE the kernel leaves out a page that it is just writing, even if the page
	 * was changed since.
	 */
	if (sync_file_range(file, (off_t) offset, (off_t) length,
						SYNC_FILE_RANGE_WAIT_BEFORE | SYNC_FILE_RANGE_WRITE |
							SYNC_FILE_RANGE_WAIT_AFTER) == 0)
		return 0;
	/* Any error of the disk must be returned, because the kernel reports it only once. */
	return errno == ENOSYS || errno == EINVAL || errno == ESPIPE ? 1 : -EIO;
}

/* Without a flag that waits, the kernel keeps an error of the disk for the next sync. */
static void
os_write_soon(FileOps *self, int file, uint64_t offset, uint64_t length)
{
	(void) self;
	(void) sync_file_range(file, (off_t) offset, (off_t) length, SYNC_FILE_RANGE_WRITE);
}

static const uint8_t *
os_map(FileOps *self, int file, uint64_t length)
{
	void *bytes = mmap(NULL, length, PROT_READ, MAP_SHARED | MAP_NORESERVE, file, 0);

	(void) self;
	return bytes == MAP_FAILED ? NULL : bytes;
}

static void
os_unmap(FileOps *self, const uint8_t *bytes, uint64_t length)
{
	(void) self;
	(void) munmap((void *) (uintptr_t) bytes, length);
}

static void
os_expect(FileOps *self, int file, uint64_t offset, uint64_t length)
{
	(void) self;
	(void) posix_fadvise(file, (off_t) offset, (off_t) length, POSIX_FADV_WILLNEED);
}

/* The kernel counts units of 512 bytes, and includes what it reads ahead. */
static uint64_t
os_fetched(FileOps *self)
{
	struct rusage usage;

	(void) self;
	return getrusage(RUSAGE_SELF, &usage) == 0 ? (uint64_t) usage.ru_inblock * 512 : 0;
}

/*
 * Never repeat a sync, not even after EINTR.  The kernel may have dropped the pages that it could
 * not write, and the second sync would succeed without them.
 */
static int
os_sync(FileOps *self, int file)
{
	(void) self;
	return fdatasync(file) == 0 ? 0 : -errno;
}

static int64_t
os_size(FileOps *self, int file)
{
	struct stat st;

	(void) self;
	return fstat(file, &st) == 0 ? (int64_t) st.st_size : -errno;
}

static int
os_truncate(FileOps *self, int file, uint64_t length)
{
	int result;

	(void) self;
	do
		result = ftruncate(file, (off_t) length);
	while (result != 0 && errno == EINTR);
	return result == 0 ? 0 : -errno;
}

static int
os_allocate(FileOps *self, int file, uint64_t offset, uint64_t length)
{
	int result = allocate_range(file, 0, offset, offset + length);

	(void) self;
	if (fs_status(result) == RUSD_NO_ROOM && fs_is_xfs(file))
		return allocate_holes(file, offset, offset + length);
	return result;
}

static int
os_rename(FileOps *self, const char *from, const char *to)
{
	char from_path[PATH_MAX], to_path[PATH_MAX];
	int directory = directory_of(self);
	const char *slash;
	char reserved[PATH_MAX];
	int result;

	if (!locate(self, &from, from_path) || !locate(self, &to, to_path))
		return -EINVAL;
	result = renameat(directory, from, directory, to) == 0 ? 0 : -errno;
	slash = strrchr(to, '/');
	if (fs_status(result) != RUSD_NO_ROOM || slash == NULL)
		return result;
	snprintf(reserved, sizeof(reserved), "%.*s/" FS_RESERVED_ENTRY, (int) (slash - to), to);
	if (unlinkat(directory, reserved, 0) != 0)
		return result;
	return renameat(directory, from, directory, to) == 0 ? 0 : -errno;
}

static int
os_exchange(FileOps *self, const char *from, const char *to)
{
	char from_path[PATH_MAX], to_path[PATH_MAX];
	int directory = directory_of(self);

	if (!locate(self, &from, from_path) || !locate(self, &to, to_path))
		return -EINVAL;
	return renameat2(directory, from, directory, to, RENAME_EXCHANGE) == 0 ? 0 : -errno;
}

static int
os_unlink(FileOps *self, const char *name)
{
	char path[PATH_MAX];

	if (!locate(self, &name, path))
		return -EINVAL;
	return unlinkat(directory_of(self), name, 0) == 0 ? 0 : -errno;
}

static int
os_link(FileOps *self, const char *from, const char *to)
{
	char from_path[PATH_MAX], to_path[PATH_MAX];
	int directory = directory_of(self);

	if (!locate(self, &from, from_path) || !locate(self, &to, to_path))
		return -EINVAL;
	return linkat(directory, from, directory, to, 0) == 0 ? 0 : -errno;
}

static int
os_mkdir(FileOps *self, const char *name)
{
	if (!name_is_inside(name))
		return -EINVAL;
	return fs_create_directory(directory_of(self), name) == 0 ? 0 : -errno;
}

int64_t
fs_free_bytes(int file)
{
	struct statvfs disk;
	int64_t bytes;

	if (fstatvfs(file, &disk) != 0)
		return -errno;
	/* Some file systems without a size report no blocks, and others the largest number. */
	if (disk.f_blocks == 0 || disk.f_frsize == 0 || ckd_mul(&bytes, disk.f_bavail, disk.f_frsize))
		return -EOPNOTSUPP;
	return bytes;
}

static int64_t
os_room(FileOps *self)
{
	return fs_free_bytes(directory_of(self));
}

static int
os_sync_dir(FileOps *self, const char *name)
{
	int directory = os_open(self, name, O_RDONLY | O_DIRECTORY);
	int result;

	if (directory < 0)
		return directory;
	result = fs_sync_directory(directory) == 0 ? 0 : -errno;
	(void) close(directory);
	return result;
}

bool
fs_each(int at, const char *path, bool (*visit)(void *arg, int folder, const char *name), void *arg)
{
	int folder = fs_open_directory(at, path);
	DIR *list = folder < 0 ? NULL : fdopendir(folder);
	const struct dirent *entry;
	bool goes_on = true;
	int error = errno;

	if (list != NULL)
	{
		while (goes_on && (errno = 0, entry = readdir(list)) != NULL)
			goes_on = strcmp(entry->d_name, ".") == 0 || strcmp(entry->d_name, "..") == 0 ||
					  visit(arg, folder, entry->d_name);
		error = errno;
		closedir(list);
	}
	else if (folder >= 0)
		close(folder);
	errno = error;
	return list != NULL && goes_on && error == 0;
}

typedef struct Visitor
{
	void (*visit)(void *arg, const char *entry);
	void *arg;
} Visitor;

static bool
fs_pass_on(void *arg, int folder, const char *name)
{
	const Visitor *visitor = arg;

	(void) folder;
	visitor->visit(visitor->arg, name);
	return true;
}

static int
os_list(FileOps *self, const char *name, void (*visit)(void *arg, const char *entry), void *arg)
{
	char path[PATH_MAX];
	Visitor visitor = {visit, arg};

	if (!locate(self, &name, path))
		return -EINVAL;
	return fs_each(directory_of(self), name, fs_pass_on, &visitor) ? 0 : -errno;
}

static int
os_is_named(FileOps *self, int file, const char *name)
{
	char path[PATH_MAX];
	struct stat opened, named;

	if (!locate(self, &name, path))
		return -EINVAL;
	if (fstat(file, &opened) != 0 || fstatat(directory_of(self), name, &named, 0) != 0)
		return -errno;
	return opened.st_dev == named.st_dev && opened.st_ino == named.st_ino;
}

/* Suits all common logical block sizes. */
#define DIRECT_ALIGN UINT64_C(4096)
#define DIRECT_READ_BYTES (UINT64_C(256) * 1024)

/* Uses fcntl(), because open() would fail on a file system without O_DIRECT. */
static int
direct_open(FileOps *self, const char *name, int flags)
{
	int file = flags == O_RDONLY ? os_open(self, name, flags) : -EINVAL;

	if (file >= 0)
		(void) fcntl(file, F_SETFL, O_DIRECT);
	return file;
}

/*
 * With large kernel pages, a file system can have large blocks too.  btrfs then silently serves a
 * read that is not aligned to them from the OS page cache.
 */
static size_t
direct_alignment(int file)
{
	size_t page = (size_t) sysconf(_SC_PAGESIZE);
	struct stat status;

	if (page > DIRECT_ALIGN && fstat(file, &status) == 0 &&
		(size_t) status.st_blksize > DIRECT_ALIGN)
		return page;
	return DIRECT_ALIGN;
}

/* Reads whole blocks into an aligned buffer.  A short read means the end of the file. */
static ssize_t
direct_pread(FileOps *self, int file, void *buffer, size_t length, uint64_t offset)
{
	size_t align = direct_alignment(file);
	size_t capacity = Min(AlignUp(length, align) + align, DIRECT_READ_BYTES);
	uint8_t *blocks = aligned_alloc(align, capacity);
	ssize_t result = blocks == NULL ? -ENOMEM : 0;

	while (result >= 0 && (size_t) result < length)
	{
		uint64_t at = offset + (uint64_t) result;
		size_t skip = at % align;
		size_t wanted = Min(AlignUp(skip + length - (size_t) result, align), capacity);
		ssize_t got = pread(file, blocks, wanted, (off_t) (at - skip));
		size_t useful;

		if (got < 0 && errno == EINTR)
			continue;
		/* Some file systems accept the flag and refuse the read. */
		if (got < 0 && errno == EINVAL && fcntl(file, F_SETFL, 0) == 0)
			got = os_pread(self, file, blocks, wanted, at - skip);
		else if (got < 0)
			got = -errno;
		if (got < 0)
		{
			result = got;
			break;
		}
		useful = Min(Max((size_t) got, skip) - skip, length - (size_t) result);
		memcpy((uint8_t *) buffer + result, blocks + skip, useful);
		result += (ssize_t) useful;
		if ((size_t) got < wanted)
			break;
	}
	free(blocks);
	return result;
}

FileOps *
fs_os_open(const char *directory)
{
	OsFiles *files = calloc(2, sizeof(*files)); /* the second one is the uncached table */

	if (files == NULL)
	{
		errno = ENOMEM;
		return NULL;
	}
	files->ops = (FileOps){
		.open = os_open,
		.close = os_close,
		.pread = os_pread,
		.pwrite = os_pwrite,
		.write_back = os_write_back,
		.write_soon = os_write_soon,
		.map = os_map,
		.unmap = os_unmap,
		.expect = os_expect,
		.fetched = os_fetched,
		.sync = os_sync,
		.size = os_size,
		.truncate = os_truncate,
		.allocate = os_allocate,
		.rename = os_rename,
		.exchange = os_exchange,
		.unlink = os_unlink,
		.link = os_link,
		.mkdir = os_mkdir,
		.room = os_room,
		.sync_dir = os_sync_dir,
		.list = os_list,
		.is_named = os_is_named,
	};
	files->directory = open(directory, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
	if (files->directory < 0)
	{
		int error = errno;

		free(files);
		errno = error;
		return NULL;
	}
	(void) fs_follow(files->directory, FS_LINKED_NAME, files->linked);
	files[1] = files[0];
	files[1].ops.open = direct_open;
	files[1].ops.pread = direct_pread;
	files->ops.uncached = &files[1].ops;
	return &files->ops;
}

static int
never_sync(FileOps *self, int file)
{
	(void) self;
	(void) file;
	return 0;
}

static int
never_sync_dir(FileOps *self, const char *name)
{
	(void) self;
	(void) name;
	return 0;
}

void
fs_os_never_sync(FileOps *fs)
{
	fs->sync = never_sync;
	fs->sync_dir = never_sync_dir;
}

void
fs_os_close(FileOps *fs)
{
	if (fs == NULL)
		return;
	(void) close(directory_of(fs));
	free(fs);
}

Status
fs_status(int64_t result)
{
	if (result >= 0)
		return RUSD_OK;
	return result == -ENOSPC || result == -EDQUOT || result == -EFBIG ? RUSD_NO_ROOM : RUSD_IO;
}
