/*
 * intercept.c
 *	  The checks before any handler (RPC-1 to RPC-6, in this order).  Also ends streams that have lost their leader (RPC-7).
 *
 * src/backend/api/rpc/intercept.c
 */
#include "rusd.h"

#include "api/rpc/rpc.h"
#include "base/ipc/control.h"
#include "base/utils/config.h"

/* If this many checks in a row find no leader, all streams that need a leader are ended. */
#define LEADER_MISSES_MAX 3
/* On slow disks an election takes longer than that, and no other member could serve the stream. */
#define ELECTION_MISSES_MAX 16

/*
 * May a learner answer this call (RPC-3)?  With --learner-serves it answers all that changes no data
 * of the cluster, but not MemberList: etcd's clients take their endpoints from that list and leave
 * learners out, so they would all go to the voters.
 */
static bool
served_by_learner(const RpcCall *call)
{
	switch (call->method->number)
	{
		case METHOD_STATUS:
		case METHOD_SNAPSHOT:
		/* These methods report only what a member knows of itself. */
		case METHOD_ACTIVITY:
		case METHOD_LOCKS:
		case METHOD_TRAFFIC:
		case METHOD_FIGURES:
		case METHOD_REVISION_TIMES:
			return true;
		case METHOD_RANGE:
			return config.learner_serves ||
				   ((const Etcdserverpb__RangeRequest *) call->request)->serializable;
		case METHOD_ALARM:
			return config.learner_serves &&
				   ((const Etcdserverpb__AlarmRequest *) call->request)->action ==
					   ETCDSERVERPB__ALARM_REQUEST__ALARM_ACTION__GET;
		/* kv_txn() refuses those that may write. */
		case METHOD_TXN:
		case METHOD_RANGE_STREAM:
		case METHOD_WATCH:
		case METHOD_LEADER:
		case METHOD_OBSERVE:
		case METHOD_LEASE_LEASES:
		case METHOD_LEASE_TIME_TO_LIVE:
		/* A login adds a token to the log, by way of the leader.  Without it users could not read. */
		case METHOD_AUTHENTICATE:
		case METHOD_FOLLOW_LOGIN:
		case METHOD_AUTH_STATUS:
		case METHOD_USER_GET:
		case METHOD_USER_LIST:
		case METHOD_ROLE_GET:
		case METHOD_ROLE_LIST:
		case METHOD_HASH:
		case METHOD_HASH_KV:
		case METHOD_HEALTH_CHECK:
		case METHOD_HEALTH_LIST:
		case METHOD_HEALTH_WATCH:
		/* These methods concern only this member: its file, and its clients. */
		case METHOD_DEFRAGMENT:
		case METHOD_USAGE:
		case METHOD_CANCEL:
		case METHOD_TERMINATE:
			return config.learner_serves;
		default:
			return false;
	}
}

Status
follows_status(const RpcCall *call)
{
	/* Services that report on this cluster, and the one by which it gets the other one's data. */
	static const char *const served[] = {"etcdserverpb.Maintenance", "etcdserverpb.Cluster",
										 "grpc.health.v1.Health", "rusdpb.Follow", "rusdpb.Admin"};

	if (likely(atomic_load_explicit(&call->rpc->shm->root->follows, memory_order_acquire) == 0) ||
		call->method == NULL)
		return RUSD_OK;
	for (size_t i = 0; i < lengthof(served); i++)
		if (strcmp(call->method->service, served[i]) == 0)
			return RUSD_OK;
	switch (call->method->number)
	{
		case METHOD_PUT:
		case METHOD_DELETE_RANGE:
		case METHOD_TXN:
		case METHOD_COMPACT:
		case METHOD_AUTHENTICATE:
			return RUSD_NOT_CONNECTED;
		default:
			return RUSD_FOLLOWING;
	}
}

Status
follows_refusal(const RpcCall *call, Status status)
{
	if (judge_is_refusal(status) && !call->verdict.allows && call->method != NULL &&
		atomic_load_explicit(&call->rpc->shm->root->follows, memory_order_acquire) != 0 &&
		strcmp(call->method->service, "rusdpb.Follow") == 0)
		return RUSD_STANDBY_PROTECTED;
	return status;
}

static bool
intercept_leader_is_known(const Rpc *rpc, const ControlState *control)
{
	return control->leader_id != 0 && shm_control_is_fresh(rpc->shm, rpc->now_ns, rpc->election_ns);
}

Status
leader_status(const RpcCall *call, const ControlState *control)
{
	const Rpc *rpc = call->rpc;

	if (likely(intercept_leader_is_known(rpc, control)))
		return RUSD_OK;
	return control->leader_id != 0 && rpc->now_ns - call->begun_ns < rpc->election_ns
			   ? RUSD_AGAIN
			   : RUSD_NO_LEADER;
}

/* The leader renews leases, so a lagging member still serves keep-alive streams. */
bool
leader_watch_ends(const RpcCall *call, LeaderCheck check)
{
	if (!call->needs_leader || check == LEADER_FOLLOWED)
		return false;
	return check == LEADER_LOST ||
		   (call->method != NULL &&
			(call->method->number == METHOD_WATCH || call->method->number == METHOD_OBSERVE));
}

Status
intercept(RpcCall *call, const ControlState *control)
{
	Status status = RUSD_OK;

	if (unlikely(!control->ready))
		return RUSD_AGAIN;
	if (unlikely(control->is_learner) && !served_by_learner(call))
		return RUSD_NOT_SUPPORTED_FOR_LEARNER;
	if (call->bad_version)
		return RUSD_INVALID_CLIENT_API_VERSION;
	/* etcd counts at this point.  A call that has to wait comes here again. */
	count(call->rpc->area,
		  request_counter(call->api_version, call->method->messages != MESSAGES_UNARY),
		  !call->is_counted);
	call->is_counted = true;
	if (unlikely(control->is_lagging) && leader_watch_ends(call, LEADER_AHEAD))
		return RUSD_NO_LEADER;
	if (unlikely(call->needs_leader))
		status = leader_status(call, control);
	/* A leadership transfer takes milliseconds, but "no leader" makes a watcher start over. */
	if (unlikely(status == RUSD_NO_LEADER) && control->is_electing &&
		call->rpc->now_ns - call->begun_ns < call->rpc->election_ns)
		return RUSD_AGAIN;
	return status != RUSD_OK ? status : follows_status(call);
}

/* ---- streams that need a leader: RPC-7 ---- */

void
leader_watch_begin(const RpcCall *call)
{
	Rpc *rpc = call->rpc;

	if (!call->needs_leader || rpc->leader_watchers++ > 0)
		return;
	rpc->leader_check_ns = rpc->now_ns + rpc->election_ns;
	rpc->leader_misses = 0;
}

void
leader_watch_end(const RpcCall *call)
{
	call->rpc->leader_watchers -= call->needs_leader;
}

LeaderCheck
leader_watch_turn(Rpc *rpc)
{
	const ControlState *control;

	if (likely(rpc->leader_watchers == 0) || rpc->now_ns < rpc->leader_check_ns)
		return LEADER_FOLLOWED;
	control = rpc_control(rpc);
	rpc->leader_check_ns = rpc->now_ns + rpc->election_ns;
	rpc->leader_misses = intercept_leader_is_known(rpc, control) ? 0 : rpc->leader_misses + 1;
	if (rpc->leader_misses >= (control->is_electing ? ELECTION_MISSES_MAX : LEADER_MISSES_MAX))
		return LEADER_LOST;
	return control->is_lagging ? LEADER_AHEAD : LEADER_FOLLOWED;
}
