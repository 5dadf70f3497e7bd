/*
 * trace.h
 *	  Tracing of sampled calls.  After trace_begin(), the functions need a call that has a trace.
 *
 * src/include/api/rpc/trace.h
 */
#ifndef RPC_TRACE_H
#define RPC_TRACE_H

#include "api/rpc/call.h"
#include "monitoring/tracing/record.h"

/* Sets call->trace if the new call is sampled.  Needs trace_ring. */
extern void trace_begin(RpcCall *call, Bytes traceparent);
/* The call is about to enter this stage and list. */
extern void trace_move(const RpcCall *call, CallStage stage, CallList list);
/* The call has just left LIST_REPLY with this reply. */
extern void trace_reply(const RpcCall *call, const Reply *reply);
/* The client has gone.  `code` is the gRPC status of a call that has no complete answer. */
extern void trace_end(const RpcCall *call, GrpcCode code);
/* An operation in a stream ends.  The caller has set the record's operation, keys and numbers. */
extern void trace_operation(const RpcCall *call, uint64_t start_ns, TraceRecord *record);

#endif /* RPC_TRACE_H */
