/*
 * connection.h
 *	  Names of connections and of their requests, as operators see and type them.
 *
 * A name such as "5f3a91c0.133.4" has the incarnation of the node, the slot, and the slot's
 * generation.  For a request, its number follows: "5f3a91c0.133.4.27".  So no name is ever used for
 * two connections or requests, not even on different members.
 *
 * src/include/api/rpc/connection.h
 */
#ifndef RPC_CONNECTION_H
#define RPC_CONNECTION_H

#include "base/ipc/shmem.h"

#define CONNECTION_NAME_BYTES 64

typedef struct ConnectionName
{
	uint32_t incarnation; /* the lower half of Shm.incarnation */
	uint32_t slot;
	uint32_t generation;
} ConnectionName;

/* Returns false if the slot has no living backend. */
extern bool connection_of_slot(const Shm *shm, uint32_t slot, ConnectionName *name);
/* Writes the name of a request, or of the connection if `request` is 0. */
extern void connection_name_write(const ConnectionName *name, uint64_t request,
								  char text[static CONNECTION_NAME_BYTES]);

/*
 * Reads a name.  If it is the name of a connection, *request becomes 0.  Returns false if the text
 * is no name.
 */
extern bool connection_name_read(const char *text, ConnectionName *name, uint64_t *request);

#define CONNECTION_CLIENT_BYTES 640
/*
 * Describes the administrator who is the client of this backend, such as "root at 127.0.0.1:41234".
 * Returns `text`.  If the backend has already ended, the text says so.
 */
extern const char *connection_client(const Shm *shm, uint32_t slot, uint32_t generation,
									 char text[static CONNECTION_CLIENT_BYTES]);

#endif /* RPC_CONNECTION_H */
