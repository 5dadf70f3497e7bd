/*
 * methods.h
 *	  The methods of the API as a table, and who may call each of them.
 *
 * src/include/api/rpc/methods.h
 */
#ifndef RPC_METHODS_H
#define RPC_METHODS_H

#include <protobuf-c/protobuf-c.h>

#include "base/utils/arena.h"

typedef enum MethodNumber
{
#define RUSD_METHOD(symbol, service, method, messages, request, handler, rights, audit)            \
	METHOD_##symbol,
#include "api/rpc/methodlist.h"
#undef RUSD_METHOD
	METHOD_COUNT
} MethodNumber;

typedef enum MethodMessages
{
	MESSAGES_UNARY,
	MESSAGES_SERVER_STREAM,
	MESSAGES_BIDI_STREAM
} MethodMessages;

typedef struct RpcMethod
{
	const char *service;
	const char *method;
	const ProtobufCMessageDescriptor *request;
	MethodMessages messages;
	MethodNumber number;
} RpcMethod;

/* ---- methods.c ---- */
/* `path` is "/service/method".  Returns NULL if there is no such method. */
extern const RpcMethod *method_find(const char *path);
/* How early its calls are refused when memory runs out. */
extern NewWork method_work(const RpcMethod *method);

/* ---- methods.c ---- */
typedef enum Rights
{
	/*
	 * Users with the role root.  This must be 0, the value for a method that is missing in the
	 * table.
	 */
	RIGHTS_ADMIN,
	/* root, and users who ask about themselves or their roles (AUTH-15, AUTH-22) */
	RIGHTS_OWN,
	RIGHTS_KEYS,    /* users who may read or write the keys of the request */
	RIGHTS_USER,    /* any user, with or without roles */
	RIGHTS_VISITOR, /* anybody; but if a token is sent, it must be valid (AUTH-43) */
	RIGHTS_NOBODY   /* anybody, even with an invalid token */
} Rights;

/* Who may call this method with this request, if authentication is on? */
extern Rights method_rights(MethodNumber method, const void *request);
/*
 * Does the handler itself check the user's rights?  Such a handler finds the rights in the same
 * state of the store that it reads or changes.  With RIGHTS_KEYS all handlers do so.
 */
extern bool method_is_judged_late(MethodNumber method);
/*
 * If the user has got a right through another member a moment ago, this member may not have applied
 * that yet.  If this function returns true, the call may be refused only after this member has
 * applied everything that was committed when the request came.
 */
extern bool method_is_judged_by_newest(MethodNumber method);

#endif /* RPC_METHODS_H */
