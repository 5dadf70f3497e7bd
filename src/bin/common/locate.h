/*
 * locate.h
 *	  Finds the data in a data directory.
 *
 * src/bin/common/locate.h
 */
#ifndef COMMON_LOCATE_H
#define COMMON_LOCATE_H

/*
 * Returns the folder "member" of a data directory if it has data of rusd.  Otherwise returns the
 * directory itself, where earlier versions have their data.  The result is valid until the next call.
 */
extern const char *folder_with_data(const char *directory);

#endif /* COMMON_LOCATE_H */
