/*
 * call.h
 *	  Calls a method of another server by gRPC, over a connection of its own.
 *
 * For the startup process, which does nothing else until the call has ended.
 *
 * src/include/replication/peer/call.h
 */
#ifndef PEER_CALL_H
#define PEER_CALL_H

#include "replication/peer/ask.h"

typedef struct PeerCall
{
	const char *path;  /* the method, such as "/etcdserverpb.KV/Range" */
	const char *token; /* the token from Authenticate; "": none */
	Bytes request;     /* the encoded message, which must not be empty */
	int reach_ms;      /* the most time to connect to one address */
	int timeout_ms;    /* the most time for all addresses together */
} PeerCall;

/*
 * Calls the URL's addresses in turn, until one answers.  *answer is valid until the next call of
 * this function.  *code becomes the gRPC code of the server's error, or 0.
 */
extern Status peer_call(const ConfigUrl *url, TlsContext *context, const PeerCall *call,
						Bytes *answer, int *code, char error[PEER_ASK_ERROR_SIZE]);

#endif /* PEER_CALL_H */
