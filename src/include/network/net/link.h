/*
 * link.h
 *	  gRPC over HTTP/2 for both ends of a peer link, and for clients.
 *
 * One member dials and opens the stream, with a path and some fields.  The other one looks at them,
 * and accepts or refuses.  Then both may send any number of messages.  This code knows nothing of
 * members, sockets and processes.
 *
 * The dialling end can also call the methods of a server of the etcd API, one after the other.  A
 * client that needs concurrent calls uses net_link_connect() and LinkCall, without handlers.
 *
 * A NetLink belongs to one process, so there are no locks.  net_link_receive() calls the handlers.
 * net_link_accept(), net_link_refuse() and net_link_output() may also call on_end().
 *
 * src/include/network/net/link.h
 */
#ifndef NET_LINK_H
#define NET_LINK_H

typedef struct NetLink NetLink;

typedef struct NetLinkField
{
	const char *name; /* in lower case; not a pseudo-header such as ":path" */
	const char *value;
} NetLinkField;

/* A hello has 15 with those of gRPC, and a proxy may add its own. */
#define NET_LINK_FIELDS_MAX 24
/*
 * The gRPC code RESOURCE_EXHAUSTED.  on_end() gets it if a message from the other side is longer
 * than message_max.
 */
#define NET_LINK_TOO_LONG 8

typedef struct NetLinkHandlers
{
	void *arg;
	/*
	 * The stream has begun.  The accepting end gets the path and the fields of the request.  The
	 * dialling end gets NULL as `path`, and the fields of the answer.  `fields` is valid only
	 * during the call.  This handler may be NULL.
	 */
	void (*on_open)(void *arg, const char *path, const NetLinkField *fields, uint32_t count);
	/* A message has come.  `data` is aligned to 8 bytes and valid only during the call. */
	void (*on_message)(void *arg, const uint8_t *data, size_t length);
	/* No more messages will come.  `text` is the reason, in the words of the other side. */
	void (*on_end)(void *arg, GrpcCode grpc_code, const char *text);
} NetLinkHandlers;

/* A message from the other side that is longer than message_max ends the connection. */
extern Status net_link_dial(const char *authority, const char *path, const NetLinkField *fields,
							uint32_t count, const NetLinkHandlers *handlers, uint32_t message_max,
							NetLink **result);
/*
 * Begins the next stream over the same connection, with the same handlers.  For the dialling end, after
 * on_end(), and not in a handler.  Messages that are still queued are lost.  Returns RUSD_INVALID if the
 * other side takes no further stream, because it is about to close the connection.
 */
extern Status net_link_dial_again(NetLink *link, const char *authority, const char *path,
								  const NetLinkField *fields, uint32_t count);
/* The caller must not have read any byte of the connection yet. */
extern Status net_link_listen(const NetLinkHandlers *handlers, uint32_t message_max,
							  NetLink **result);
extern void net_link_destroy(NetLink *link);

/* The accepting end must call one of these two functions, once, in on_open() or later. */
extern void net_link_accept(NetLink *link, const NetLinkField *fields, uint32_t count);
/* `extra` may be NULL. */
extern void net_link_refuse(NetLink *link, GrpcCode grpc_code, const char *text,
							const NetLinkField *extra);
/* For on_end(): the fields that came with the status.  Returns their number. */
extern uint32_t net_link_end_fields(const NetLink *link, const NetLinkField **fields);

/*
 * Takes bytes that have come from the socket.  After an error the caller must close the connection.
 * RUSD_INVALID means that the bytes are not valid, or that the other side does not read the answers
 * that its frames need.
 */
extern Status net_link_receive(NetLink *link, const uint8_t *data, size_t length);
/* Has a message begun to arrive, and not ended? */
extern bool net_link_has_partial(const NetLink *link);
/*
 * Queues a copy of all parts as one message, which must not be empty.  The queue has no limit, so
 * the caller must look at net_link_unsent() before.
 */
extern Status net_link_put(NetLink *link, const Bytes *parts, uint32_t count);
/*
 * Ends this side of the stream.  The other side is informed of that after the last queued message.
 */
extern void net_link_finish(NetLink *link);
/* Bytes of queued messages that net_link_output() has not taken yet. */
extern size_t net_link_unsent(const NetLink *link);
/*
 * *output becomes the bytes that the caller must write to the socket next.  They stay the same
 * until net_link_written() says how many of them the socket has taken.
 */
extern Status net_link_output(NetLink *link, Bytes *output);
extern void net_link_written(NetLink *link, size_t length);
/*
 * Sends a ping with this number.  The other side answers with the same number as soon as it reads
 * the ping.  net_link_answered() returns the number in the latest answer, or 0 if none has come.
 * The other side may have made it up.
 */
extern void net_link_ping(NetLink *link, uint64_t number);
extern uint64_t net_link_answered(const NetLink *link);

/* ---- concurrent calls ---- */

typedef struct LinkCall LinkCall;

typedef struct LinkCallResult
{
	GrpcCode code;    /* gRPC status */
	const char *text; /* valid until link_call_close() */
	bool is_reset;    /* the server has dropped the stream without a status */
} LinkCallResult;

/*
 * Creates a client's connection, which has no stream of its own.  `authority` is not copied.  A call
 * fails if more than buffer_max bytes of its responses are unread.
 */
extern Status net_link_connect(const char *authority, bool has_tls, uint32_t buffer_max,
							   NetLink **result);
/* Has the server sent SETTINGS, which proves that it speaks HTTP/2? */
extern bool net_link_is_established(const NetLink *link);
/*
 * Replaces the handlers of a dialled link.  Also prepares a connection of net_link_connect() that has
 * made no calls for net_link_dial_again().
 */
extern void net_link_set_handlers(NetLink *link, const NetLinkHandlers *handlers,
								  uint32_t message_max);
/* Has GOAWAY ended the connection?  It lets the calls in progress finish first. */
extern bool net_link_is_closed(const NetLink *link);

/* Returns NULL if there is no memory.  link_call_ended() reports all other errors. */
extern LinkCall *link_call_open(NetLink *link, const char *path, const NetLinkField *fields,
								uint32_t count);
/* Queues a request, which the caller must write to the result at once.  NULL: the call has failed. */
extern uint8_t *link_call_append(LinkCall *call, size_t length);
/* Half-closes the stream after the queued requests. */
extern void link_call_finish(LinkCall *call);
/* Takes the next response, if there is one.  It is valid until the next net_link_receive(). */
extern bool link_call_next(LinkCall *call, Bytes *message);
/* Ends the call with a local error and drops its unread responses.  The first such error stays. */
printf_like(3, 4) extern void link_call_fail(LinkCall *call, GrpcCode code, const char *format,
											 ...);
extern bool link_call_has_response(const LinkCall *call);
/* Returns true, and sets *result, if the call has ended.  Responses may still be unread. */
extern bool link_call_ended(const LinkCall *call, LinkCallResult *result);
/* Cancels the call if necessary, and frees it.  All calls must be closed before their link. */
extern void link_call_close(LinkCall *call);

#endif /* NET_LINK_H */
