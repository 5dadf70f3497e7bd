/*
 * upgrade.c
 *	  Reports the status of a cluster upgrade, and finalizes it (doc/versions.md).
 *
 * Only the leader can respond, because it decides when to raise the cluster feature level
 * (consensus/announce.c).
 *
 * src/backend/api/views/upgrade.c
 */
#include "rusd.h"

#include "admin.pb-c.h"
#include "api/services/services.h"
#include "base/format/entry.h"
#include "base/ipc/control.h"
#include "base/ipc/link.h"
#include "base/ipc/root.h"
#include "base/utils/advice.h"

static uint32_t
cluster_level(const Rpc *rpc)
{
	return Max(atomic_load_explicit(&rpc->shm->root->level, memory_order_acquire), 1);
}

/* Lists the members that are disconnected or run an older version than this one. */
static size_t
find_missing(Rpc *rpc, uint64_t missing[CONFIG_MEMBERS_MAX])
{
	RaftConfiguration configuration;
	size_t count = 0;

	(void) shm_configuration_read(rpc->shm, &configuration);
	for (uint32_t i = 0; i < configuration.member_count; i++)
	{
		uint64_t id = configuration.members[i].id;
		const BackendArea *area = link_area_to(rpc->shm, id);

		if (id != rpc_control(rpc)->member_id && !configuration_has_witness_at(&configuration, i) &&
			(area == NULL ||
			 atomic_load_explicit(&area->link_level, memory_order_relaxed) < RUSD_LEVEL))
			missing[count++] = id;
	}
	return count;
}

Status
admin_upgrade(RpcCall *call)
{
	Rpc *rpc = call->rpc;
	Rusdpb__UpgradeResponse response = RUSDPB__UPGRADE_RESPONSE__INIT;
	Etcdserverpb__ResponseHeader header;
	uint64_t missing[CONFIG_MEMBERS_MAX];
	uint64_t raise_at_ns =
		atomic_load_explicit(&rpc->shm->control->level_rises_ns, memory_order_relaxed);

	if (rpc_control(rpc)->role != ROLE_LEADER)
		return RUSD_NOT_LEADER;
	response.level = cluster_level(rpc);
	response.newest = RUSD_LEVEL;
	if (response.level < RUSD_LEVEL)
	{
		response.waits_for = missing;
		response.n_waits_for = find_missing(rpc, missing);
		response.left_ms = raise_at_ns > rpc->now_ns ? (raise_at_ns - rpc->now_ns) / NS_PER_MS : 0;
	}
	header_fill_now(rpc, &header);
	response.header = &header;
	return call_answer_message(call, &response.base);
}

/* raft appends the new level to the Raft log only after it has replied. */
static Status
wait_for_level(RpcCall *call)
{
	if (cluster_level(call->rpc) >= RUSD_LEVEL)
		return admin_upgrade(call);
	return rpc_control(call->rpc)->role == ROLE_LEADER ? RUSD_AGAIN : RUSD_NOT_LEADER;
}

static Status
raise_replied(RpcCall *call, const Reply *reply)
{
	(void) reply;
	return call_go_on(call, wait_for_level);
}

Status
admin_finish_upgrade(RpcCall *call)
{
	static char refusal[ADVICE_BYTES + 256];
	uint64_t missing[CONFIG_MEMBERS_MAX];

	if (rpc_control(call->rpc)->role != ROLE_LEADER)
		return RUSD_NOT_LEADER;
	if (find_missing(call->rpc, missing) > 0)
	{
		(void) snprintf(
			refusal, sizeof(refusal),
			"not all members are connected and run the new version, so the cluster keeps serving "
			"at its current feature level: start or upgrade the members that `%s` names, then "
			"retry",
			advice_online(ADVICE_BUFFER, "endpoint status", NULL));
		return call_answer_failure(call, GRPC_FAILED_PRECONDITION, refusal);
	}
	call->on_reply = raise_replied;
	return ask(call, QUESTION_RAISE_LEVEL, 0);
}
