/*
 * export.h
 *	  Streams a snapshot as a database file that etcd and its tools accept.
 *
 * The memory that it needs is independent of the data, except for members and alarms, but spare memory
 * saves scans.  Nothing is written to disk: the caller pulls the bytes at its own pace.
 *
 * src/include/etcdformat/export/export.h
 */
#ifndef EXPORT_EXPORT_H
#define EXPORT_EXPORT_H

#include "base/utils/arena.h"
#include "storage/store/snapshot.h"

typedef struct Export Export;

/* The snapshot must stay pinned until export_end(). */
extern Status export_create(const Snapshot *snapshot, Arena *arena, Export **result);
/* Does one slice of the measuring pass.  Call it again while it returns RUSD_AGAIN. */
extern Status export_measure(Export *export, uint64_t *length);
/*
 * After export_measure(): gets 1 to `max` bytes.  Returns RUSD_END after the last one, and
 * RUSD_AGAIN to yield: then call it again in a later event loop iteration.
 */
extern Status export_pull(Export *export, uint8_t *buffer, size_t max, size_t *got);
/* Once, after the last byte: writes the digest with which a saved file ends (bolt/read.h). */
extern void export_digest(Export *export, uint8_t *out);
/* Call it before the arena is destroyed, even if the export is not finished. */
extern void export_end(Export *export);

#endif /* EXPORT_EXPORT_H */
