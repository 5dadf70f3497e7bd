/*
 * test_rpc_inner.c
 *	  Calls that another call has begun: what they answer, when the owner learns of it, and what is left when somebody goes.
 *
 * test/unit/api/test_rpc_inner.c
 */
#include "rusd.h"

#include "../../../src/backend/api/front/front_int.h"
#include "../fixtures/rpc_fixture.h"
#include "api/rpc/call.h"

#include "../fixtures/cmocka_all.h"

/* A call that has begun an inner call, and what the test knows of it. */
typedef struct Owner
{
	InnerCall inner;
	RpcCall *call;
	int steps; /* after the first */
	bool answered;
	Status status;
} Owner;

static bool
owner_deliver(void *asker, const Answer *answer)
{
	Owner *owner = asker;

	assert_false(owner->answered);
	owner->answered = true;
	owner->status = answer->status;
	return false;
}

/* The second step of the owner: it ends with the status of the inner call. */
static Status
owner_goes_on(RpcCall *call)
{
	Owner *owner = call->state;

	owner->steps++;
	assert_null(owner->inner.call);
	return owner->inner.status != RUSD_OK ? owner->inner.status
										  : call_answer(call, call->rpc->scratch, 0);
}

static Status
owner_begins(RpcCall *call)
{
	Owner *owner = call->state;

	call->step = owner_goes_on;
	return inner_begin(&owner->inner);
}

static void
owner_gone(RpcCall *call)
{
	inner_end(&((Owner *) call->state)->inner);
}

static void
begin_owner(Owner *owner, CallStep handler, void *request, uint64_t deadline_ns)
{
	*owner = (Owner){.call = call_create(rpc)};
	owner->call->sink = (Sink){.deliver = owner_deliver, .asker = owner};
	owner->inner = (InnerCall){
		.owner = owner->call, .handler = handler, .request = request, .deadline_ns = deadline_ns};
	owner->call->state = owner;
	owner->call->on_gone = owner_gone;
	owner->call->step = owner_begins;
	call_start(owner->call);
}

static void
end_owner(const Owner *owner)
{
	call_gone(owner->call, 0);
}

static Etcdserverpb__PutRequest
put_request(const char *key)
{
	Etcdserverpb__PutRequest put = ETCDSERVERPB__PUT_REQUEST__INIT;

	put.key = data_of(bytes_of(key));
	return put;
}

/* The inner call does not call its owner back.  The owner has its next step in a later turn. */
static void
test_write_and_read(void **state)
{
	Etcdserverpb__PutRequest put = put_request("a");
	Etcdserverpb__RangeRequest range = ETCDSERVERPB__RANGE_REQUEST__INIT;
	Etcdserverpb__RangeResponse *response;
	Owner owner;

	(void) state;
	begin_owner(&owner, kv_put, &put, UINT64_MAX);
	assert_int_equal(serve(), 0);
	assert_int_equal(front_next_due(rpc), 0);
	turn();
	assert_int_equal(owner.steps, 0);
	assert_int_equal(serve(), 1);
	turn();
	assert_int_equal(owner.steps, 1);
	assert_true(owner.answered && owner.status == RUSD_OK);
	end_owner(&owner);

	/* A large one, which is made while it is taken. */
	for (int i = 0; i < 4; i++)
		put_now((const char *[]){"k0", "k1", "k2", "k3"}[i], 20000);
	range.key = data_of(bytes_of("k"));
	range.range_end = data_of(bytes_of("l"));
	begin_owner(&owner, kv_range, &range, UINT64_MAX);
	assert_false(owner.answered);
	turn();
	turn();
	assert_true(owner.answered && owner.status == RUSD_OK);
	response = etcdserverpb__range_response__unpack(NULL, owner.inner.message.length,
													owner.inner.message.data);
	assert_non_null(response);
	assert_int_equal(response->n_kvs, 4);
	assert_int_equal(response->kvs[3]->value.len, 20000);
	etcdserverpb__range_response__free_unpacked(response, NULL);
	end_owner(&owner);
	/* The metrics count no inner calls, because no client has asked for them. */
	assert_int_equal(handled(METHOD_RANGE, 0), 0);
}

static void
test_failure(void **state)
{
	Etcdserverpb__PutRequest put = put_request("");
	Owner owner;

	(void) state;
	begin_owner(&owner, kv_put, &put, UINT64_MAX);
	turn();
	turn();
	assert_true(owner.answered);
	assert_int_equal(owner.status, RUSD_EMPTY_KEY);
	end_owner(&owner);
}

/* The inner call has a deadline of its own, but never a later one than T_req. */
static void
test_deadline(void **state)
{
	Etcdserverpb__PutRequest put = put_request("a");
	Owner owner;

	(void) state;
	control.leader_id = 0;
	set_control();
	begin_owner(&owner, kv_put, &put, now_ns + SECOND);
	turn();
	assert_true(front_next_due(rpc) <= now_ns + SECOND);
	later(SECOND - 1);
	assert_false(owner.answered);
	later(1);
	assert_true(owner.answered);
	assert_int_equal(owner.status, RUSD_DEADLINE_EXCEEDED);
	end_owner(&owner);
	assert_int_equal(front_next_due(rpc), UINT64_MAX);

	/* This owner has no time limit, as a lock has none. */
	begin_owner(&owner, kv_put, &put, now_ns + 100 * SECOND);
	owner.call->bounded = false;
	turn();
	later(7 * SECOND);
	turn();
	assert_true(owner.answered);
	end_owner(&owner);
	control.leader_id = MEMBER_ID;
	set_control();
	turn();
	assert_int_equal(serve(), 0);
}

/*
 * If the owner ends, nothing more is proposed for it.  Answers to earlier proposals are still taken
 * from the rings.
 */
static void
test_owner_goes(void **state)
{
	Etcdserverpb__PutRequest put = put_request("a");
	Owner owner;

	(void) state;
	control.leader_id = 0;
	set_control();
	begin_owner(&owner, kv_put, &put, UINT64_MAX);
	turn();
	end_owner(&owner);
	control.leader_id = MEMBER_ID;
	set_control();
	assert_int_equal(front_next_due(rpc), 0);
	turn();
	turn();
	assert_int_equal(serve(), 0);
	assert_false(front_is_busy(rpc));

	put.prev_kv = true;
	begin_owner(&owner, kv_put, &put, UINT64_MAX);
	turn();
	end_owner(&owner);
	turn();
	assert_int_equal(rpc->writer.outstanding, 1);
	assert_int_equal(serve(), 1);
	turn();
}

/*
 * The request is freed with the owner.  So a reply that has already come must not be decoded with
 * it.
 */
static void
test_request_goes(void **state)
{
	Etcdserverpb__PutRequest *put = malloc(sizeof(*put));
	Owner owner;

	(void) state;
	*put = put_request("a");
	put->prev_kv = true;
	begin_owner(&owner, kv_put, put, UINT64_MAX);
	turn();
	assert_int_equal(serve(), 1);
	end_owner(&owner);
	/* If the backend still read the request, it would find a strange key here. */
	memset(put, 0xff, sizeof(*put));
	turn();
	free(put);
	assert_int_equal(rpc->writer.outstanding, 0);
	assert_false(front_is_busy(rpc));
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(test_write_and_read), TEST(test_failure),      TEST(test_deadline),
		TEST(test_owner_goes),     TEST(test_request_goes),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
