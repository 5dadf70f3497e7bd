/*
 * views.h
 *	  What operators learn of calls: the audit log, and calls that take long.
 *
 * src/include/api/views/views.h
 */
#ifndef VIEWS_VIEWS_H
#define VIEWS_VIEWS_H

#include "api/rpc/rpc.h"

/* ---- audit.c ---- */
/* Returns which kinds of calls --audit-log records, for Rpc.audited. */
extern uint8_t audit_kinds(void);
/* Writes a record of a call to the audit log.  `code` is the gRPC code with which the call ends. */
extern void audit_call(const RpcCall *call, int code);
/* Writes a record of a new watch of a stream to the audit log. */
extern void audit_watch(const RpcCall *call, Bytes key, Bytes range_end, int code);
/* Returns RUSD_AUDIT_FAILS if the call must be refused, because the audit log cannot be written. */
extern Status audit_allows(const RpcCall *call);

/* ---- slow.c ---- */
/*
 * Logs the call if it took long.  Call slow_look() before the answer is sent.  If the answer is
 * made while the client takes it, call slow_look_sent() at the end of the answer, too.
 */
extern void slow_look(RpcCall *call);
extern void slow_look_sent(const RpcCall *call);

#endif /* VIEWS_VIEWS_H */
