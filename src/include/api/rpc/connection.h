/*
 * connection.h
 *	  IDs of connections and requests, as operators see and type them.
 *
 * An ID such as "5f3a91c0.133.4" consists of the node's incarnation, the slot and the slot's
 * generation.  A request's ID appends its number: "5f3a91c0.133.4.27".  IDs are thus never reused,
 * even across members.
 *
 * src/include/api/rpc/connection.h
 */
#ifndef RPC_CONNECTION_H
#define RPC_CONNECTION_H

#include "base/ipc/shmem.h"

#define CONNECTION_ID_BYTES 64

typedef struct ConnectionId
{
	uint32_t incarnation; /* the lower half of Shm.incarnation */
	uint32_t slot;
	uint32_t generation;
} ConnectionId;

/* Returns false if the slot has no live backend. */
extern bool connection_id_of_slot(const Shm *shm, uint32_t slot, ConnectionId *name);
/* Formats the ID of a request, or of the connection if `request` is 0. */
extern void connection_id_format(const ConnectionId *name, uint64_t request,
								 char text[static CONNECTION_ID_BYTES]);

/* Parses an ID, and sets *request to 0 for a connection.  Returns false if it is malformed. */
extern bool connection_id_parse(const char *text, ConnectionId *name, uint64_t *request);

#define CONNECTION_CLIENT_BYTES 640
/*
 * Describes the administrator connected to this backend, such as "root at 127.0.0.1:41234", or says
 * that the connection has ended.  Returns `text`.
 */
extern const char *connection_describe_client(const Shm *shm, uint32_t slot, uint32_t generation,
											  char text[static CONNECTION_CLIENT_BYTES]);

#endif /* RPC_CONNECTION_H */
