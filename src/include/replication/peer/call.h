/*
 * call.h
 *	  A single blocking gRPC call to another server, on a dedicated connection.  For the startup
 *	  process.
 *
 * src/include/replication/peer/call.h
 */
#ifndef PEER_CALL_H
#define PEER_CALL_H

#include "replication/peer/request.h"

typedef struct PeerCall
{
	const char *path;     /* the method, such as "/etcdserverpb.KV/Range" */
	const char *token;    /* the token from Authenticate; "": none */
	Bytes request;        /* the encoded message, which must not be empty */
	int connect_limit_ms; /* connect timeout for each address */
	int timeout_ms;       /* for all addresses together */
} PeerCall;

/*
 * Tries the URL's addresses in turn, until one responds.  *response is valid until the next call.
 * Sets *code to the gRPC code of the server's error, or 0.
 */
extern Status peer_call(const ConfigUrl *url, TlsContext *context, const PeerCall *call,
						Bytes *response, GrpcCode *code, char error[PEER_ERROR_SIZE]);

#endif /* PEER_CALL_H */
