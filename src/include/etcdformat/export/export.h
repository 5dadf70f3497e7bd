/*
 * export.h
 *	  Makes a database file from a snapshot.  etcd and its tools accept this file as one of their own.
 *
 * Memory does not grow with the state, except for members and alarms.  Nothing is written to a
 * disk: the caller takes the bytes of the file at its own speed.
 *
 * src/include/etcdformat/export/export.h
 */
#ifndef EXPORT_EXPORT_H
#define EXPORT_EXPORT_H

#include "base/utils/arena.h"
#include "storage/store/snapshot.h"

typedef struct Export Export;

/* The snapshot must stay pinned until export_end().  All memory counts against arena->budget. */
extern Status export_create(const Snapshot *snapshot, Arena *arena, Export **result);
/*
 * Measures a part of the export.  Returns RUSD_AGAIN if *length is not known yet.  The caller must
 * then call this again.
 */
extern Status export_measure(Export *export, uint64_t *length);
/*
 * Call it after export_measure().  Gets between one and `max` bytes.  Returns RUSD_END if there are
 * no more, and RUSD_AGAIN if the next ones take longer to find: then call it again in a later turn.
 */
extern Status export_pull(Export *export, uint8_t *buffer, size_t max, size_t *got);
/* Call it before the arena is destroyed, even if the export is not finished. */
extern void export_end(Export *export);

#endif /* EXPORT_EXPORT_H */
