/*
 * rpc.h
 *	  A connection to a server, and the calls on it: unary calls, and streams with many requests
 *	  and answers.
 *
 * client_send() and client_receive() make a unary call.  An Rpc is a stream.  A Client may have
 * many open streams at a time.  Unary calls can be made meanwhile: what arrives for the streams
 * waits in them.
 *
 * The functions for an Rpc never wait.  Only client_wait() does: it waits for all streams at once,
 * and for other descriptors that the command needs.  So a command is one loop:
 *
 *		Rpc *watch = rpc_open(client, &watch_method);
 *		struct pollfd others[] = {{.fd = interrupt_fd(), .events = POLLIN}};
 *
 *		rpc_send(watch, &request.base);
 *		while (!rpc_ended(watch, &code, &why))
 *		{
 *			while ((answer = rpc_next_message(watch)) != NULL)
 *				use it; protobuf_c_message_free_unpacked(answer, NULL);
 *			client_wait(client, others, lengthof(others), INT64_MAX);
 *			if (others[0].revents != 0)
 *				break;
 *		}
 *		rpc_close(watch);
 *
 * When a connection is lost, all its streams end with GRPC_UNAVAILABLE.  If the server has vanished
 * without closing the connection, that is noticed after --keepalive-time and --keepalive-timeout.
 * Streams are not opened again automatically.
 *
 * src/bin/rusdctl/rpc.h
 */
#ifndef RUSDCTL_RPC_H
#define RUSDCTL_RPC_H

#include <protobuf-c/protobuf-c.h>

#include "connect.h"

typedef struct Client Client;

/*
 * Connects and waits at most `timeout_ns` until the server answers.  On failure
 * returns NULL, and the caller must free *error.  `options` must outlive the client.
 *
 * After a failure, *is_transient is true if a later attempt may work.  *wrong_protocol is true if a
 * program accepts connections at the endpoint, but probably with another protocol than the endpoint
 * names, for example without TLS.
 */
extern Client *client_open(const char *endpoint, ConnectOptions *options, int64_t timeout_ns,
						   bool *is_transient, bool *wrong_protocol, char **error);

/* Closes the connection.  The caller must have closed all calls on it, by rpc_close(). */
extern void client_close(Client *client);

/* Call it before forking a child that continues to use the open connections [ctl-21]. */
extern void client_hand_over(void);

/* Returns whether the connection has ended.  Does not wait. */
extern bool client_is_lost(Client *client);

/* Attaches a pointer to the connection, so that its owner can find it again. */
extern void client_set_owner(Client *client, void *owner);
extern void *client_owner(const Client *client);

/*
 * Sets the token that is sent with every later call.  The text is copied.  If `token` is NULL, no
 * token is sent.
 */
extern void client_set_token(Client *client, const char *token);
/* Later reads and watches go past a revision skip, at which a client with a cache must start over. */
extern void client_want_whole_history(Client *client);

/*
 * Sends what is ready.  Then waits until the server sends something, one of `others` is ready (see
 * its `revents`), the connection is lost, or the deadline passes.  The caller must repeat this
 * until the whole answer has come.
 */
extern void client_wait(Client *client, struct pollfd *others, size_t other_count,
						int64_t deadline);

/* A method of the API, and how it may be called. */
typedef struct RpcMethod
{
	const char *path;
	const ProtobufCMessageDescriptor *reply;
	bool repeatable;   /* if one member cannot serve, the call may be sent again to another */
	bool needs_leader; /* asks the member to end the stream if it loses its leader */
	bool is_serial;    /* a member executes one such call at a time, and may take a while */
} RpcMethod;

typedef struct Rpc Rpc;

/*
 * Pass each result of client_send(), even NULL, to client_receive(), which closes it and returns the
 * gRPC status.  The caller must free *reply after GRPC_OK, and otherwise *error.
 */
extern Rpc *client_send(Client *client, const RpcMethod *method, const ProtobufCMessage *request,
						int64_t timeout_ns);
extern GrpcCode client_receive(Rpc *rpc, ProtobufCMessage **reply, char **error);

/*
 * Opens a stream without a deadline.  Returns NULL if there is no memory.  rpc_ended() reports all
 * other errors.
 */
extern Rpc *rpc_open(Client *client, const RpcMethod *method);

/* Copies a request.  The next client_wait() or client_receive() sends it. */
extern void rpc_send(Rpc *rpc, const ProtobufCMessage *request);

/* Tells the server that no further requests will come.  It may still send answers. */
extern void rpc_finish(Rpc *rpc);

/*
 * Returns the next answer, or NULL if none has arrived yet.  Does not wait.  The caller must free
 * the answer with protobuf_c_message_free_unpacked().
 */
extern ProtobufCMessage *rpc_next_message(Rpc *rpc);

/*
 * Returns true if the call has ended and the caller has taken all its answers.  *why is valid until
 * rpc_close().  If it returns false, it leaves *code and *why alone.
 */
extern bool rpc_ended(Rpc *rpc, GrpcCode *code, const char **why);

/*
 * Cancels the call if it has not ended.  The server learns that at the next client_wait() or
 * client_close().
 */
extern void rpc_close(Rpc *rpc);

#endif /* RUSDCTL_RPC_H */
