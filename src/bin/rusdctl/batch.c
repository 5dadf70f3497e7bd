/*
 * batch.c
 *	  Collects puts and deletes into transactions, for make-mirror and recover.
 *
 * src/bin/rusdctl/batch.c
 */
#include "rusd_fe.h"

#include "batch.h"

bool
batch_accepts(BatchSize used, BatchSize limit, size_t bytes)
{
	return used.ops == 0 || (used.ops < limit.ops && used.bytes + bytes <= limit.bytes);
}

Etcdserverpb__RequestOp *
batch_operation(ProtobufCBinaryData key, const ProtobufCBinaryData *value)
{
	Etcdserverpb__RequestOp *op = ctl_alloc(sizeof(*op));

	etcdserverpb__request_op__init(op);
	if (value != NULL)
	{
		op->request_case = ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_PUT;
		op->request_put = ctl_alloc(sizeof(*op->request_put));
		etcdserverpb__put_request__init(op->request_put);
		op->request_put->key = key;
		op->request_put->value = *value;
	}
	else
	{
		op->request_case = ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_DELETE_RANGE;
		op->request_delete_range = ctl_alloc(sizeof(*op->request_delete_range));
		etcdserverpb__delete_range_request__init(op->request_delete_range);
		op->request_delete_range->key = key;
	}
	return op;
}

size_t
batch_checked_ops(int64_t max_ops)
{
	if (max_ops < 1 || max_ops > INT32_MAX)
		ctl_fail(EXIT_BAD_ARGS, "--max-txn-ops must be at least 1");
	return (size_t) max_ops;
}
