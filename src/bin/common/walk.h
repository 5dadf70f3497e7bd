/*
 * walk.h
 *	  Finds the data in a data directory.
 *
 * src/bin/common/walk.h
 */
#ifndef COMMON_WALK_H
#define COMMON_WALK_H

/*
 * Returns the folder "member" of a data directory if it has data of rusd.  Otherwise returns the
 * directory itself, where earlier versions have their data.  The result is valid until the next call.
 */
extern const char *folder_with_data(const char *directory);

#endif /* COMMON_WALK_H */
