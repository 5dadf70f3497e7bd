/*
 * views.h
 *	  Audit logging, latencies and slow calls.
 *
 * src/include/api/views/views.h
 */
#ifndef VIEWS_VIEWS_H
#define VIEWS_VIEWS_H

#include "api/rpc/rpc.h"

/* ---- audit.c ---- */
/* Returns which kinds of calls --audit-log records, for Rpc.audited. */
extern uint8_t audit_kinds(void);
/* Audits a call that ends with the gRPC status `code`. */
extern void audit_call(const RpcCall *call, GrpcCode code);
/* Audits the creation of a watch on a stream. */
extern void audit_watch(const RpcCall *call, Bytes key, Bytes range_end, GrpcCode code);
/* Returns RUSD_AUDIT_FAILS if the call must be refused, because the audit log cannot be written. */
extern Status audit_allows(const RpcCall *call);

/* ---- slow.c ---- */
/*
 * Count the call's latency, and log it if it was slow.  Call slow_look() before sending the
 * response.  Call slow_look_gone() when the client has left without one, or has read one that was
 * produced meanwhile.
 */
extern void slow_look(RpcCall *call);
extern void slow_look_gone(const RpcCall *call, GrpcCode code);

#endif /* VIEWS_VIEWS_H */
