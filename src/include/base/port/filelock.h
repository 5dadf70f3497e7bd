/*
 * filelock.h
 *	  Uses flock() to check that a member is stopped, and to keep it from starting.
 *
 * src/include/base/port/filelock.h
 */
#ifndef PORT_FILELOCK_H
#define PORT_FILELOCK_H

typedef enum FileLock
{
	FILE_LOCK_FREE,   /* this process has the lock now, or the file does not exist */
	FILE_LOCK_BUSY,   /* another process has it */
	FILE_LOCK_UNKNOWN /* errno says why; the member may be running */
} FileLock;

#define FILE_LOCK_UNKNOWN_TEXT "could not take a lock, so the member may still be running"

/*
 * Locks a file or directory.  *file becomes the descriptor that holds the lock, or -1.  A shared lock
 * suffices against a running member, and needs no write access.
 */
must_check extern FileLock file_lock(const char *path, bool is_exclusive, int wait_ms, int *file);
/* The same for an open file, which stays open. */
must_check extern FileLock file_lock_open(int file, bool is_exclusive, int wait_ms);

#endif /* PORT_FILELOCK_H */
