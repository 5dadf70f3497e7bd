/*
 * serve.h
 *	  A member's connection to rusd_witness.
 *
 * src/bin/rusd_witness/serve.h
 */
#ifndef SERVE_H
#define SERVE_H

#include <poll.h>

#include "network/tls/tls.h"

typedef struct Client Client;

/*
 * Takes ownership of the nonblocking socket, even on failure.  `context` is NULL for a connection
 * without TLS.  Returns NULL if out of memory.
 */
extern Client *client_open(int socket, TlsContext *context, int directory, uint64_t now_ns);
extern void client_close(Client *client);
/* What to wait for before the next client_serve(). */
extern struct pollfd client_pollfd(const Client *client);
/*
 * Reads, serves and writes until the socket would block.  Must also be called at least once per
 * second.  Returns false if the connection has ended and must be closed.
 */
extern bool client_serve(Client *client, uint64_t now_ns);
/* Returns the time of the last input from the member. */
extern uint64_t client_last_input_ns(const Client *client);

#endif /* SERVE_H */
