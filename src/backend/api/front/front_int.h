/*
 * front_int.h
 *	  What the files of front/ share: how calls begin for clients, and how their steps run.
 *
 * src/backend/api/front/front_int.h
 */
#ifndef FRONT_FRONT_INT_H
#define FRONT_FRONT_INT_H

#include "api/front/front.h"
#include "api/rpc/rpc.h"

#define TEXT_TYPE "Content-Type: text/plain; charset=utf-8\r\n"
#define NOSNIFF "X-Content-Type-Options: nosniff\r\n"

/* Clients reopen a watch stream after UNAVAILABLE, but give up after RESOURCE_EXHAUSTED. */
static inline int
failure_code(const RpcMethod *method, Status status)
{
	bool is_watch = method != NULL && method->number == METHOD_WATCH;

	return status_grpc_code(is_watch && status == RUSD_MEMORY_EXCEEDED ? RUSD_WATCH_ENDED : status);
}

/* ---- front.c ---- */
/* Runs the first step of a call. */
extern void call_start(RpcCall *call);
/*
 * Call it when the asker needs nothing more.  The asker is the client, or another call.  `code` is
 * the gRPC code that is counted if the client has not got the complete answer.
 */
extern void call_gone(RpcCall *call, GrpcCode code);

/* ---- requests.c, http.c, json.c ---- */
/*
 * These functions create a call, which the caller starts with call_start().  They return NULL if
 * the client has already got an error.
 */
extern RpcCall *grpc_call(Rpc *rpc, NetCall *net);
extern RpcCall *http_call(Rpc *rpc, NetHttp *http);
extern RpcCall *json_call(Rpc *rpc, NetHttp *http);

/* ---- json.c ---- */
/* Returns the part of the target after /v3/ or /v3beta/, or NULL if it begins with neither. */
extern const char *json_path(const char *target);
/*
 * Tries to change the connection to WebSocket.  If this returns true, net reports the request once
 * more when the first message of the WebSocket has come.
 */
extern bool json_upgrade(NetHttp *http);
extern Bytes json_token(const NetHttp *http);
/* Call it when the next message of a WebSocket has come. */
extern void json_message(NetHttp *http);

/* ---- jsonanswer.c ---- */
/*
 * An answer of at most this many bytes is sent in one piece.  A line of a stream is sent in one
 * piece if it is shorter than this.
 */
#define JSON_SMALL_TEXT 2048

/* The client that gets the answer, and the type of the answer's messages. */
typedef struct JsonAsker
{
	NetHttp *http;
	MemoryBudget *budget;
	const ProtobufCMessageDescriptor *type;
	/* header lines for a success; they must not change as long as the request lives */
	const char *headers;
	const char *failures; /* header lines for a failure */
	bool is_stream;
} JsonAsker;

/* Returns the HTTP status that belongs to a gRPC code. */
extern int json_http_status(GrpcCode code);
/* Writes {"code":...,"message":...} and returns its length, which is at most `room`. */
extern size_t json_write_status(GrpcCode code, const char *text, bool for_html, uint8_t *buffer,
								size_t room);
/* Writes {"error":{...}} and a newline. */
extern size_t json_write_error_line(GrpcCode code, const char *text, uint8_t *buffer, size_t room);
/*
 * Returns a source that writes the answer while the client takes it.  If this returns NULL, the
 * caller must close answer->source.
 */
extern NetSource *json_source(const JsonAsker *asker, const Answer *given);

/* ---- requests.c ---- */
/* The step after decoding: makes the checks of all methods, then runs call->method's handler. */
extern Status handle_method(RpcCall *call);
/*
 * Decodes a request.  The result points into `encoded`, which must not change while the request is
 * in use.  Returns RUSD_INVALID if the request is not valid, and *error then says why.
 */
extern Status request_decode(RpcCall *call, Bytes encoded, Arena *arena, const char **error);
/*
 * For a client that sends a single message.  Decodes the message, and runs the method's handler.
 * The call's first step must return the result.
 */
extern Status request_begin(RpcCall *call, Bytes encoded, Arena *arena);
/* Returns an arena for the next message.  Frees what was there for the previous one. */
extern Arena *request_next_arena(RpcCall *call);
/*
 * Reads the next message.  `half_closed` is true if the client has ended its stream.  If the result
 * is RUSD_OK, call->step must run.
 */
extern Status grpc_message(RpcCall *call, bool half_closed);

/* ---- origin.c ---- */
#define HTTP_ORIGIN_MAX 256
#define HTTP_CORS_SIZE (HTTP_ORIGIN_MAX + 200)

/* Does --host-whitelist allow the host that the request names? */
extern bool http_host_is_allowed(const NetHttp *http);
extern bool http_origin_is_allowed(const NetHttp *http, bool has_token);
/* The header lines for --cors, which are empty if the request's origin is not listed. */
extern const char *http_cors_lines(const NetHttp *http, char *lines, size_t size);

/* ---- http.c ---- */
/*
 * Returns a clean path, for example "/v3/kv/put" for "//v3/./kv/put".  The result lies in
 * http->arena.  Returns NULL if the path must stay as it is.
 */
extern const char *http_clean_path(NetHttp *http);

#endif /* FRONT_FRONT_INT_H */
