/*
 * destination_int.h
 *	  Declarations for the code that accesses the archive, in a child of the archiver.
 *
 * src/backend/backup/archiver/destination_int.h
 */
#ifndef DESTINATION_INT_H
#define DESTINATION_INT_H

#include "archiver_int.h"
#include "base/utils/log.h"

#define USE_ANOTHER "keep it, and give this cluster an empty --archive-dir"
#define OTHER_CLUSTER "the directory belongs to another cluster: " USE_ANOTHER
#define OTHER_HISTORY                                                                              \
	"the directory belongs to another history of this cluster, as after a restore, "               \
	"--force-new-cluster or a copy of a data directory: " USE_ANOTHER

/* Logs the reason. */
static inline SendResult
destination_fail(const Destination *place, const char *why)
{
	const char *directory =
		place->settings->kind->has_histories ? place->view->history.name : place->storage.path;

	if (place->file == NULL)
		log_warn("cannot use the archive directory", LOG_TEXT("directory", directory),
				 LOG_TEXT("error", why));
	else
		log_warn("could not copy a file to the archive", LOG_TEXT("directory", directory),
				 LOG_TEXT("file", place->file), LOG_TEXT("error", why));
	return SEND_FAILED;
}

static inline SendResult
destination_result(const Destination *place, bool storage_succeeded)
{
	return storage_succeeded ? SEND_DONE : destination_fail(place, place->storage.message);
}

/* ---- owner.c ---- */
/* Reads the catalogue, which the caller frees, finds this history's directory, and stores its record. */
extern SendResult owner_locate(Destination *place, Catalog *catalog);
/* After that, finds out whether an automatic restore would use the directory. */
extern SendResult owner_judge(Destination *place, Catalog *catalog);
/* Logs why this member must not use the directory, and records that there. */
extern SendResult owner_refuse(Destination *place, const char *why);

/* ---- markers.c ---- */
/* May this history use a flat archive [archive-6]?  If it `claims`, the archive is marked as its own. */
extern SendResult markers_check(Destination *place, bool has_files, bool claims);

/* ---- scrub.c ---- */
/* In a check, spends the credit.  Returns false if the storage has failed to read a part. */
extern bool scrub_parts(Destination *place, const ArchivedFiles *listed, uint64_t base);

/* ---- chain.c ---- */
/* Compares a listing with this member's Raft log, and finds out how far it restores. */
extern SendResult chain_examine(Destination *place, ArchivedFiles *listed);
/* Is this member still too far behind the archive to compare them? */
extern bool chain_is_awaited(const Destination *place);
/* Does the last entry of the previous listing contradict this member's Raft log? */
extern bool chain_has_forked(const Destination *place);
/* Counts the first of these headers that the archive has.  Also reads the base and recent parts. */
extern uint32_t chain_read_back(Destination *place, const PartHeader *parts, uint32_t count);
/* Returns false if nothing was read.  header->magic is 0 if there is no intact header. */
extern bool chain_read_header(Storage *storage, const char *directory, const ArchivedFile *part,
							  PartHeader *header);

#endif /* DESTINATION_INT_H */
