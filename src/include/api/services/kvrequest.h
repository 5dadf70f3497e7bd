/*
 * kvrequest.h
 *	  Checks and translates the requests of KV.  These functions look only at the request, not at the store.
 *
 * src/include/api/services/kvrequest.h
 */
#ifndef SERVICES_KVREQUEST_H
#define SERVICES_KVREQUEST_H

#include "base/format/entry.h"
#include "base/utils/arena.h"
#include "rpc.pb-c.h"
#include "storage/store/range.h"

/* The checks of Range, Put and DeleteRange (KV-30, KV-70, KV-80). */
extern Status range_check(const Etcdserverpb__RangeRequest *range);
extern Status put_check(const Etcdserverpb__PutRequest *put);
extern Status delete_check(const Etcdserverpb__DeleteRangeRequest *request);
/* `view_main` and `view_sub` say which changes the reader sees (store/range.h). */
extern void range_spec(const Etcdserverpb__RangeRequest *range, int64_t view_main,
					   uint64_t view_sub, RangeSpec *spec);
/* `more` takes a tag and a byte, and `count` takes a tag and at most ten bytes. */
#define RANGE_TAIL_MAX 16
extern uint8_t *range_put_tail(uint8_t *at, bool more, int64_t count);
/* Return the header with which op_encode() writes the request. */
extern OpHeader put_op(const Etcdserverpb__PutRequest *put);
extern OpHeader delete_op(const Etcdserverpb__DeleteRangeRequest *request);
/*
 * Return how many bytes of the quota must still be free for the request (QUOTA-3).  Return 0 if the
 * request cannot make the store larger.
 */
extern uint64_t quota_cost_put(const Etcdserverpb__PutRequest *put);
extern uint64_t quota_cost_txn(const Etcdserverpb__TxnRequest *txn);

/* Checks the structure (TXN-2 to TXN-6), and that no key is put twice (TXN-10). */
extern Status txn_check(const Etcdserverpb__TxnRequest *txn, int64_t max_ops, Arena *arena);

/* Writes a program for the log (format/entry.h).  If `buffer` is NULL, only returns the length. */
extern uint64_t txn_encode(const Etcdserverpb__TxnRequest *txn, uint8_t *buffer);
/*
 * Returns true if the transaction has no compares, and if each of its operations is a put that does
 * not ask for the previous value.
 */
extern bool txn_answer_is_known(const Etcdserverpb__TxnRequest *txn);

#endif /* SERVICES_KVREQUEST_H */
