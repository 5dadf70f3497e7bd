/*
 * sort.h
 *	  External merge sort of key versions.
 *
 * src/include/backup/restore/sort.h
 */
#ifndef RESTORE_SORT_H
#define RESTORE_SORT_H

#include "storage/store/import.h"

typedef struct VersionSort VersionSort;

/* Takes ownership of an empty temporary file.  Returns NULL if there is no memory. */
extern VersionSort *version_sort_create(int file, size_t run_bytes);
extern void version_sort_destroy(VersionSort *sort);
/* The key and value must stay valid until the sort is destroyed. */
extern Status version_sort_add(VersionSort *sort, const ImportedVersion *version);
/* Visits the newest version of each key in key order, until `visit` fails. */
extern Status version_sort_finish(VersionSort *sort,
								  Status (*visit)(void *arg, const ImportedVersion *version),
								  void *arg);

#endif /* RESTORE_SORT_H */
