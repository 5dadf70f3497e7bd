/*
 * budgets.c
 *	  The Admin methods that set, remove and list budgets (doc/reference/multi-tenancy.md).
 *
 * src/backend/api/views/budgets.c
 */
#include "rusd.h"

#include "admin.pb-c.h"
#include "api/services/services.h"
#include "base/format/entry.h"
#include "storage/store/budget.h"
#include "storage/store/usage.h"

/* ---- changes ---- */

static Status
budget_changed(RpcCall *call, const Reply *reply)
{
	Rusdpb__BudgetResponse response = RUSDPB__BUDGET_RESPONSE__INIT;
	Etcdserverpb__ResponseHeader header;

	header_fill_at(call->rpc, &header, reply->revision);
	response.header = &header;
	return call_answer_message(call, &response.base);
}

/* Proposes the limits for the user or the prefix that the request names. */
static Status
propose_budget(RpcCall *call, Bytes user, Bytes prefix, const uint64_t limits[BUDGET_LIMITS])
{
	uint8_t body[sizeof(EntryBudget) + BUDGET_NAME_MAX];
	Bytes name = user.length > 0 ? user : prefix;
	EntryBudget entry = {.of = user.length > 0 ? BUDGET_OF_USER : BUDGET_OF_PREFIX,
						 .name_length = (uint32_t) name.length};

	if ((user.length > 0) == (prefix.length > 0))
		return call_answer_failure(call, GRPC_INVALID_ARGUMENT,
								   "rusd: a budget needs either a user or a prefix");
	if (name.length > BUDGET_NAME_MAX)
		return call_answer_failure(call, GRPC_INVALID_ARGUMENT,
								   "rusd: the name of a budget has at most 256 bytes");
	memcpy(entry.limits, limits, sizeof(entry.limits));
	memcpy(body, &entry, sizeof(entry));
	memcpy(body + sizeof(entry), name.data, name.length);
	call->on_reply = budget_changed;
	return propose_body(call, ENTRY_BUDGET, body, sizeof(entry) + name.length);
}

Status
admin_budget_set(RpcCall *call)
{
	const Rusdpb__BudgetSetRequest *request = call->request;
	const uint64_t limits[BUDGET_LIMITS] = {[BUDGET_BYTES] = request->bytes,
											[BUDGET_WRITES] = request->writes,
											[BUDGET_WATCHES] = request->watches,
											[BUDGET_CONNECTIONS] = request->connections};
	bool is_user_budget = *request->user != '\0';
	bool has_any = false;

	for (uint32_t i = 0; i < BUDGET_LIMITS; i++)
	{
		has_any |= limits[i] != 0;
		if (limits[i] != 0 && is_user_budget == (i == BUDGET_BYTES))
			return call_answer_failure(
				call, GRPC_INVALID_ARGUMENT,
				"rusd: the budget was not set: use --bytes only with a prefix, and --writes, "
				"--watches or --connections only with a user");
	}
	if (!has_any)
		return call_answer_failure(call, GRPC_INVALID_ARGUMENT, "rusd: the budget has no limit");
	return propose_budget(call, bytes_of_text(request->user), bytes_of_data(request->prefix),
						  limits);
}

Status
admin_budget_remove(RpcCall *call)
{
	const Rusdpb__BudgetRemoveRequest *request = call->request;
	uint64_t limits[BUDGET_LIMITS];

	for (uint32_t i = 0; i < BUDGET_LIMITS; i++)
		limits[i] = BUDGET_NONE;
	return propose_budget(call, bytes_of_text(request->user), bytes_of_data(request->prefix),
						  limits);
}

/* ---- the list ---- */

static uint64_t
limit_of(const BudgetState *budget, BudgetLimit limit)
{
	return budget->limits[limit] == BUDGET_NONE ? 0 : budget->limits[limit];
}

static Status
fill_budget(RpcCall *call, const Snapshot *snapshot, const BudgetState *budget,
			Rusdpb__Budget *message)
{
	char *name = arena_zalloc(&call->arena, budget->length + 1);
	UsageSize size;
	Status status;

	if (name == NULL)
		return RUSD_MEMORY_EXCEEDED;
	memcpy(name, budget->name, budget->length);
	rusdpb__budget__init(message);
	message->bytes = limit_of(budget, BUDGET_BYTES);
	message->writes = budget->of == BUDGET_OF_USER ? limit_of(budget, BUDGET_WRITES) : 0;
	message->watches = limit_of(budget, BUDGET_WATCHES);
	message->connections = limit_of(budget, BUDGET_CONNECTIONS);
	if (budget->of == BUDGET_OF_USER)
	{
		BudgetState current;

		message->user = name;
		/* Only the table in shared memory has the user's number. */
		if (!budget_of_user(call->rpc->shm, (Bytes){budget->name, budget->length}, &current))
			return RUSD_OK;
		message->used_watches = budgets_count(call->rpc, current.user, BUDGET_WATCHES);
		message->used_connections = budgets_count(call->rpc, current.user, BUDGET_CONNECTIONS);
		return RUSD_OK;
	}
	message->prefix = (ProtobufCBinaryData){.len = budget->length, .data = (uint8_t *) name};
	status = usage_live(snapshot, bytes_of_data(message->prefix), &size);
	message->used_bytes = size.live_bytes;
	return status;
}

static Status
fill_budgets(RpcCall *call, const Snapshot *snapshot, BudgetOf of,
			 Rusdpb__BudgetListResponse *response)
{
	RecordWalk walk;
	BudgetState budget;
	Status status = budget_first(&walk, snapshot, of);

	for (; status == RUSD_OK; status = system_next(&walk))
	{
		Rusdpb__Budget *message = arena_alloc(&call->arena, sizeof(*message));

		status = message == NULL ? RUSD_MEMORY_EXCEEDED : budget_read(&walk, of, &budget);
		if (status == RUSD_OK)
			status = fill_budget(call, snapshot, &budget, message);
		if (status != RUSD_OK)
			return status;
		response->budgets[response->n_budgets++] = message;
	}
	return status == RUSD_END ? RUSD_OK : status;
}

Status
admin_budget_list(RpcCall *call)
{
	Rusdpb__BudgetListResponse response = RUSDPB__BUDGET_LIST_RESPONSE__INIT;
	Etcdserverpb__ResponseHeader header;
	SharedSnapshot *shared;
	Status status = snapshot_for_read(call, false, &shared);

	if (status != RUSD_OK)
		return status;
	response.budgets = arena_alloc(&call->arena, BUDGETS_MAX * sizeof(*response.budgets));
	if (response.budgets == NULL)
		return RUSD_MEMORY_EXCEEDED;
	status = fill_budgets(call, &shared->snapshot, BUDGET_OF_PREFIX, &response);
	if (status == RUSD_OK)
		status = fill_budgets(call, &shared->snapshot, BUDGET_OF_USER, &response);
	if (status != RUSD_OK)
		return status;
	header_fill_at(call->rpc, &header, shared->snapshot.root.revision);
	response.header = &header;
	return call_answer_message(call, &response.base);
}
