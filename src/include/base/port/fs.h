/*
 * fs.h
 *	  Files as a table of functions: the only way to the disk for the log, the data file and the control record.
 *
 * fs_os_open() gives the kernel's files.  Tests and the simulator have tables of their own, which
 * lose unsynced sectors, tear writes, fill up, fail and stall.
 *
 * Names are relative to the table's directory and must not contain "..".  Every function returns 0,
 * a handle or a count on success, and -errno on failure.  Interrupted and partial transfers are
 * repeated inside.  So pread() gives fewer bytes than asked for only at the end of the file, and
 * pwrite() never writes fewer.
 *
 * src/include/base/port/fs.h
 */
#ifndef FS_H
#define FS_H

typedef struct FileOps FileOps;
struct FileOps
{
	/*
	 * `flags` is O_RDONLY or O_RDWR, with O_CREAT, O_EXCL or O_TRUNC.  A new file has the mode
	 * 0600.
	 */
	int (*open)(FileOps *self, const char *name, int flags);
	void (*close)(FileOps *self, int file);
	ssize_t (*pread)(FileOps *self, int file, void *buffer, size_t length, uint64_t offset);
	ssize_t (*pwrite)(FileOps *self, int file, const void *buffer, size_t length, uint64_t offset);
	/*
	 * Waits until the disk has received this range.  This does not make the range durable, but a
	 * later sync() has less to do.  If write_back() or sync() fails, the caller must not try again.
	 * Returns 1 if this file system cannot wait: then only sync() tells that the disk has the range.
	 * May be NULL.
	 */
	int (*write_back)(FileOps *self, int file, uint64_t offset, uint64_t length);
	/* Gives this range to the disk, and does not wait for it.  The next sync() tells of errors.  May be NULL. */
	void (*write_soon)(FileOps *self, int file, uint64_t offset, uint64_t length);
	/*
	 * Maps the file into read-only memory, which always shows the present contents of the file,
	 * even after the file is closed.  Nobody may read behind the end of the file.  If the result is
	 * NULL, errno says why.
	 */
	const uint8_t *(*map)(FileOps *self, int file, uint64_t length);
	void (*unmap)(FileOps *self, const uint8_t *bytes, uint64_t length);
	/* Says that this range will be read soon.  Does not wait for the disk.  May be NULL. */
	void (*expect)(FileOps *self, int file, uint64_t offset, uint64_t length);
	/* How many bytes this process has read from disks so far, and not from the file cache.  May be NULL. */
	uint64_t (*fetched)(FileOps *self);
	/* Makes the data and the size of the file durable. */
	int (*sync)(FileOps *self, int file);
	int64_t (*size)(FileOps *self, int file);
	int (*truncate)(FileOps *self, int file, uint64_t length);
	/* Gives the file disk blocks for this range, and makes it longer if need be.  May be NULL. */
	int (*allocate)(FileOps *self, int file, uint64_t offset, uint64_t length);
	int (*rename)(FileOps *self, const char *from, const char *to);
	/* Two files get each other's names in one step.  May be NULL. */
	int (*exchange)(FileOps *self, const char *from, const char *to);
	int (*unlink)(FileOps *self, const char *name);
	/* Gives the file another name too.  May be NULL. */
	int (*link)(FileOps *self, const char *from, const char *to);
	int (*mkdir)(FileOps *self, const char *name);
	/* Returns how many bytes the disk has free; see fs_free_bytes().  May be NULL. */
	int64_t (*room)(FileOps *self);
	/* Syncs a directory.  Then files that were created, renamed or removed in it stay so. */
	int (*sync_dir)(FileOps *self, const char *name);
	/* Leaves out "." and "..". */
	int (*list)(FileOps *self, const char *name, void (*visit)(void *arg, const char *entry),
				void *arg);
	/* Returns 1 if the name refers to this open file, and 0 if to another one.  May be NULL. */
	int (*is_named)(FileOps *self, int file, const char *name);
	FileOps *uncached; /* see fs_uncached(); may be NULL */
};

/*
 * Returns a table for the same directory that reads from the disk itself (O_DIRECT), so that the OS
 * page cache cannot hide corruption.  It must only be used for reading.  Where the file system
 * refuses direct I/O, it reads through the cache.
 */
static inline FileOps *
fs_uncached(FileOps *fs)
{
	return fs->uncached != NULL ? fs->uncached : fs;
}

/*
 * File names are relative to `directory`, which must exist.  If the result is NULL, errno says why.
 */
extern FileOps *fs_os_open(const char *directory);
extern void fs_os_close(FileOps *fs);
/* From now on sync() and sync_dir() do nothing.  A crash of the machine then loses data. */
extern void fs_os_never_sync(FileOps *fs);

/*
 * Like openat() and mkdirat(), for the data directory.  Only the owner has access, whatever the
 * umask is.  On btrfs, fs_create() also tries to switch off copy-on-write for the new file.
 */
extern int fs_create(int directory, const char *name, int flags);
extern int fs_create_directory(int directory, const char *name);
/*
 * Syncs a directory.  Returns 0 also on a file system that cannot do that, for example vboxsf.
 * Returns -1 with errno.
 */
extern int fs_sync_directory(int directory);
/*
 * Calls visit() for each name in the folder, except for "." and "..".  `at` is the directory that
 * the path begins in, or AT_FDCWD.  Returns false if visit() has returned false.  Also returns
 * false if the folder cannot be read, and errno then says why.
 */
extern bool fs_each(int at, const char *path,
					bool (*visit)(void *arg, int folder, const char *name), void *arg);
/*
 * Makes a line of text that is the same as long as the file exists, and is another one for a copy of it.
 * Returns false with errno.
 */
#define FS_IDENTITY_BYTES 80
extern bool fs_identity(int file, char text[FS_IDENTITY_BYTES]);
/*
 * Links to directories.  Where the file system has no symbolic links, a link is a regular file that
 * holds the target's absolute path, like Git's "gitdir:" file.  The kernel does not follow such a link
 * file, but fs_each() and fs_open_directory() do, and a FileOps table does for FS_LINKED_NAME.
 */
#define FS_LINKED_NAME "wal"
/* Like symlinkat().  The caller must sync the directory. */
extern int fs_link_create(const char *target, int at, const char *path);
/* Returns true if `path` is a link of either kind. */
extern bool fs_link_read(int at, const char *path, char target[PATH_MAX]);
/* Returns the target if `path` is a link file, and otherwise `path`. */
extern const char *fs_follow(int at, const char *path, char target[PATH_MAX]);
/* Opens a directory for reading.  Returns -1 with errno. */
extern int fs_open_directory(int at, const char *path);
/* What fs_follow() returned for FS_LINKED_NAME when fs_os_open() made this table. */
extern const char *fs_os_linked_path(FileOps *fs);
/* Returns -errno if the free space is unknown, as on ramfs.  That does not mean a full disk. */
extern int64_t fs_free_bytes(int file);
/* Returns false only for files on btrfs that are copied on write. */
extern bool fs_is_overwritten_in_place(int file);
/*
 * XFS adds the new name of a file before it removes the old one, which may need a directory block.
 * If rename() finds no space, it deletes the empty file of this name to free a long enough entry.
 */
#define FS_RESERVED_ENTRY "directory-entry-reserved-for-renames-on-a-full-disk"
extern bool fs_is_xfs(int file);
/*
 * On XFS, copies about `limit` bytes of the blocks that the file shares with a reflink.  Returns the
 * bytes copied or -errno, and -ENOSPC if unsharing all of them would leave less than `keep_free`.
 */
extern int64_t fs_unshare(int file, int64_t limit, int64_t keep_free);

/* ENOSPC and EDQUOT become RUSD_NO_ROOM, any other error RUSD_IO. */
extern Status fs_status(int64_t result);

#endif /* FS_H */
