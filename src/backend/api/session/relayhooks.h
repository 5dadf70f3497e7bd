/*
 * relayhooks.h
 *	  What net calls in a metrics relay: the source of a large response, and the memory budget.
 *
 * src/backend/api/session/relayhooks.h
 */
#ifndef SESSION_RELAYHOOKS_H
#define SESSION_RELAYHOOKS_H

#include "network/net/net.h"

#define RELAY_BUFFER_BYTES 8192
#define RELAY_STREAMS_MAX 16

/* The backend's response to one request. */
typedef struct RelayResponse
{
	NetSource source; /* first, because its functions cast it */
	int backend;
	NetHttp *http;     /* NULL if the client's request has ended */
	bool is_awaited;   /* it was requested, and has not been passed to net yet */
	bool is_streaming; /* net has `source` */
	bool is_starved;   /* `source` waits for the backend */
	uint64_t unread;   /* bytes of the body that are still to come from the backend */
	size_t start, end; /* the unused part of `text` */
	char text[RELAY_BUFFER_BYTES];
} RelayResponse;

/* A fixed amount for each connection, so that none can take a probe's memory. */
typedef struct RelayMemory
{
	MemoryBudget budget; /* first, because its functions cast it */
	MemoryBudget reserve;
	size_t used;
} RelayMemory;

extern void relay_response_init(RelayResponse *response, int backend);
extern void relay_memory_init(RelayMemory *memory);

static inline bool
relay_must_wait(ssize_t result)
{
	return result < 0 && (errno == EAGAIN || errno == EINTR);
}

#endif /* SESSION_RELAYHOOKS_H */
