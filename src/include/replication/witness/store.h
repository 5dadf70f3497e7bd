/*
 * store.h
 *	  The records of witnesses in a directory.
 *
 * Each record has a folder of its own, CLUSTER-WITNESS.  In it are symbolic links with numbers as
 * names.  The target of the link with the highest number is the text of the record.  Making a link
 * writes name and text at once, and fails if the name exists.  So comparing and writing are one step,
 * also between machines that have mounted the directory.
 *
 * Nobody deletes links.  So an outdated listing, as NFS may give it, only makes the next link fail.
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
	uint64_t number; /* rises with each replacement; 0: there is no record */
	char text[WITNESS_TEXT_MAX];
} WitnessStored;

/*
 * No record has this number.  A request to replace it changes nothing, but returns an error if the
 * storage accepts no writes.
 */
#define WITNESS_DRY_RUN ((uint64_t) INT64_MAX)

/* What a member asks of the witness. */
typedef struct WitnessRequest
{
	char name[WITNESS_NAME_MAX];
	bool replaces;               /* false: only reads the record */
	uint64_t number;             /* the record that is to be replaced; 0: there is none */
	char text[WITNESS_TEXT_MAX]; /* the new record */
} WitnessRequest;

typedef struct WitnessReply
{
	bool has_replaced;    /* the record is now that of the request */
	WitnessStored stored; /* the record, as it is now */
} WitnessReply;

extern void witness_name(uint64_t cluster_id, uint64_t witness_id, char name[WITNESS_NAME_MAX]);

/*
 * What this function gives out is durable.  `directory` is a descriptor.  Returns RUSD_IO with errno if
 * the record cannot be read, and RUSD_DAMAGED if it is too long.
 */
extern Status witness_store_read(int directory, const char *name, WitnessStored *stored);
/*
 * Replaces the record with this number.  0: creates the record.  Returns RUSD_OK when the new record is
 * durable, and RUSD_AGAIN if there is another record by now.  After any other status nobody knows
 * whether it was replaced, until somebody reads it.
 */
extern Status witness_store_replace(int directory, const char *name, uint64_t number,
									const char *text);
/*
 * Does what the request says.  If there is another record by now, the reply has that one.  After any
 * status but RUSD_OK there is no reply.
 */
extern Status witness_store_serve(int directory, const WitnessRequest *request,
								  WitnessReply *reply);

#endif /* WITNESS_STORE_H */
