/*
 * wire.h
 *	  The two requests to a witness, as messages of etcd's API.
 *
 * A member reads the record with a Range, and updates it with a Txn that compares its mod_revision.
 * So any rusd or etcd cluster can be a witness, as can rusd_witness.  These functions serve both
 * client and server, and do no I/O.
 *
 * src/include/replication/witness/wire.h
 */
#ifndef WITNESS_WIRE_H
#define WITNESS_WIRE_H

#include "replication/witness/store.h"

/* All messages of this file are shorter. */
#define WITNESS_MESSAGE_MAX 512

/* The path of the gRPC method. */
extern const char *witness_request_path(const WitnessRequest *request);
/* Both return the length. */
extern size_t witness_request_write(const WitnessRequest *request,
									uint8_t message[WITNESS_MESSAGE_MAX]);
extern size_t witness_reply_write(const WitnessReply *reply, const WitnessRequest *request,
								  uint8_t message[WITNESS_MESSAGE_MAX]);
/*
 * Returns RUSD_INVALID for any request that witness_request_write() does not make.  `path` is that of
 * the gRPC method.
 */
extern Status witness_request_read(const char *path, Bytes message, WitnessRequest *request);
/* Returns RUSD_INVALID for a message that is not a response to this request. */
extern Status witness_reply_read(Bytes message, const WitnessRequest *request, WitnessReply *reply);

#endif /* WITNESS_WIRE_H */
