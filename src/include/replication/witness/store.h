/*
 * store.h
 *	  Stores witness records in a directory.
 *
 * Each record has a subdirectory, CLUSTER-WITNESS, of symbolic links named by version number.  The
 * target of the highest one is the record's text.  Creating a link writes name and text atomically
 * and fails if the name exists, so it is a compare-and-swap, even between machines that mount the
 * directory.
 *
 * Links are never deleted, so a stale listing, as NFS may return, only makes the next link fail.
 *
 * src/include/replication/witness/store.h
 */
#ifndef WITNESS_STORE_H
#define WITNESS_STORE_H

#include "replication/witness/witness.h"

/* "CLUSTER-WITNESS", both ids in hexadecimal, with a null byte */
#define WITNESS_NAME_MAX 34

typedef struct WitnessStored
{
	uint64_t number; /* the version, which each update raises; 0: no record */
	char text[WITNESS_TEXT_MAX];
} WitnessStored;

/*
 * No record has this number.  A request to replace it changes nothing, but returns an error if the
 * storage accepts no writes.
 */
#define WITNESS_DRY_RUN ((uint64_t) INT64_MAX)

/* A read or a compare-and-swap. */
typedef struct WitnessRequest
{
	char name[WITNESS_NAME_MAX];
	bool replaces;               /* false: only reads the record */
	uint64_t number;             /* the expected version; 0: no record */
	char text[WITNESS_TEXT_MAX]; /* the new record */
} WitnessRequest;

typedef struct WitnessReply
{
	bool has_replaced;    /* the compare-and-swap succeeded */
	WitnessStored stored; /* the current record */
} WitnessReply;

extern void witness_name(uint64_t cluster_id, uint64_t witness_id, char name[WITNESS_NAME_MAX]);

/*
 * Returns only durable data.  `directory` is a file descriptor.  Returns RUSD_IO with errno if the
 * record cannot be read, and RUSD_DAMAGED if it is too long.
 */
extern Status witness_store_read(int directory, const char *name, WitnessStored *stored);
/*
 * Replaces version `number`, or creates the record if that is 0.  Returns RUSD_OK once the new
 * record is durable, and RUSD_AGAIN if the version has changed.  After any other status, only a
 * read can determine the outcome.
 */
extern Status witness_store_replace(int directory, const char *name, uint64_t number,
									const char *text);
/*
 * Executes a request.  If the version has changed, the reply holds the current record.  The reply
 * is valid only after RUSD_OK.
 */
extern Status witness_store_serve(int directory, const WitnessRequest *request,
								  WitnessReply *reply);

#endif /* WITNESS_STORE_H */
