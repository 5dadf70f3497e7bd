/*
 * scratch.h
 *	  Temporary files for offline commands.
 *
 * src/include/base/port/scratch.h
 */
#ifndef PORT_SCRATCH_H
#define PORT_SCRATCH_H

/* $TMPDIR, or else /var/tmp, because /tmp is often in memory. */
extern const char *scratch_directory(void);
/* Creates an unlinked file that stays open across exec.  Returns -1 with errno. */
extern int scratch_file(const char *directory);
/* Returns the free disk space, or UINT64_MAX if it is unknown or `directory` is NULL. */
extern uint64_t scratch_free_bytes(const char *directory);

#endif /* PORT_SCRATCH_H */
