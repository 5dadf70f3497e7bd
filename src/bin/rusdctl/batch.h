/*
 * batch.h
 *	  Collects puts and deletes into transactions, for make-mirror and recover.
 *
 * src/bin/rusdctl/batch.h
 */
#ifndef RUSDCTL_BATCH_H
#define RUSDCTL_BATCH_H

#include "ctl.h"

/* The server's default for --max-txn-ops. */
#define BATCH_DEFAULT_OPS 128

typedef struct BatchSize
{
	size_t ops;
	size_t bytes;
} BatchSize;

/* An empty batch accepts an operation of any size. */
extern bool batch_accepts(BatchSize used, BatchSize limit, size_t bytes);
/* Returns a put, or a delete if `value` is NULL.  It refers to the bytes until ctl_release(). */
extern Etcdserverpb__RequestOp *batch_operation(ProtobufCBinaryData key,
												const ProtobufCBinaryData *value);
/* Returns the value of --max-txn-ops, or ends the program if it is invalid. */
extern size_t batch_checked_ops(int64_t max_ops);

#endif /* RUSDCTL_BATCH_H */
