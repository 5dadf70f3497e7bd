/*
 * serve.h
 *	  A connection of a member to rusd_witness.
 *
 * src/bin/rusd_witness/serve.h
 */
#ifndef SERVE_H
#define SERVE_H

#include <poll.h>

#include "network/tls/tls.h"

typedef struct Client Client;

/*
 * Takes over the socket, which must not block.  `context` is NULL for a connection without TLS.
 * Returns NULL if there is no memory, and has closed the socket then.
 */
extern Client *client_open(int socket, TlsContext *context, int directory, uint64_t now_ns);
extern void client_close(Client *client);
/* What to wait for before the next client_serve(). */
extern struct pollfd client_waits(const Client *client);
/*
 * Reads, answers and writes, as far as the socket allows.  Call it at least once a second, too.  Returns
 * false if the connection is over, and must be closed.
 */
extern bool client_serve(Client *client, uint64_t now_ns);
/* When this member has sent something last. */
extern uint64_t client_heard_ns(const Client *client);

#endif /* SERVE_H */
