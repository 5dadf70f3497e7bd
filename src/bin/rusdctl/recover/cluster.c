/*
 * cluster.c
 *	  The requests of rusdctl recover.
 *
 * Only a read opens a connection, and every response is checked.  So a write goes only to an endpoint
 * that has shown the ID of the planned cluster [ctl-12].
 *
 * src/bin/rusdctl/recover/cluster.c
 */
#include "rusd_fe.h"

#include "base/utils/progress.h"
#include "recover.h"

/* An outage may last this many times --command-timeout: 30 s by default, for several elections. */
#define OUTAGE_TIMEOUTS 6
/*
 * Range limits keys, not bytes.  So pages start small, and double while they stay below the target
 * size.  They should be large, because the server counts the rest of the range for each page.
 */
#define PAGE_KEYS_FIRST 64
#define PAGE_KEYS_MAX 16384
#define PAGE_TARGET_BYTES (8 << 20)
/* If values suddenly get larger, a response is abandoned at this size. */
#define RESPONSE_BYTES_MAX (32 << 20)

static struct
{
	Failover failover;
	uint64_t id;
	int64_t revision;    /* the highest so far; 0: no response yet */
	bool has_huge_value; /* one that exceeds RESPONSE_BYTES_MAX */
} cluster;

int64_t
cluster_retry_deadline(void)
{
	/* A wrong endpoint or a standby is reported as promptly as by other commands. */
	int64_t timeouts = cluster.revision != 0 ? OUTAGE_TIMEOUTS : 1;

	return client_now() + timeouts * Min(Max(ctl.command_timeout, 0), 86400 * NS_PER_S);
}

void
cluster_forget_connection(void)
{
	cluster.failover.client = NULL;
}

/* All requests are linearizable, so only a restored cluster can report a lower revision. */
static bool
is_same_cluster(const Etcdserverpb__ResponseHeader *header, const char **error)
{
	if (header == NULL)
		*error = "the response has no header";
	else if (cluster.revision != 0 && header->cluster_id != cluster.id)
		*error = ctl_printf("the cluster ID has changed from %s to %s: check --endpoints",
							hex_id(cluster.id), hex_id(header->cluster_id));
	else if (header->revision < cluster.revision)
		*error = ctl_printf("the cluster was restored or replaced: its revision has decreased from "
							"%" PRId64 " to %" PRId64,
							cluster.revision, header->revision);
	else
	{
		cluster.id = header->cluster_id;
		cluster.revision = header->revision;
		return true;
	}
	return false;
}

/* Lowers request->limit if the response is too large for either side. */
static const Etcdserverpb__RangeResponse *
read_page(Etcdserverpb__RangeRequest *request, CtlError *error)
{
	for (;;)
	{
		const Etcdserverpb__RangeResponse *reply;

		ctl.access.connect.response_max = cluster.has_huge_value ? 0 : RESPONSE_BYTES_MAX;
		reply = failover_call(&cluster.failover, &range_method, &request->base,
							  cluster_retry_deadline(), error);
		if (reply != NULL)
		{
			*error = (CtlError){.exit_status = EXIT_ERROR};
			return is_same_cluster(reply->header, &error->text) ? reply : NULL;
		}
		if (cluster.failover.client == NULL || error->code != GRPC_RESOURCE_EXHAUSTED ||
			(request->limit <= 1 && cluster.has_huge_value))
			return NULL;
		/* Only a new connection gets another response_max. */
		failover_drop(&cluster.failover, error);
		cluster.has_huge_value |= request->limit <= 1;
		request->limit = Max(request->limit / 8, 1);
	}
}

static KeyState
state_of(const Mvccpb__KeyValue *kv)
{
	return (KeyState){.key = bytes_of_data(kv->key),
					  .value = bytes_of_data(kv->value),
					  .create_revision = kv->create_revision,
					  .mod_revision = kv->mod_revision,
					  .version = kv->version,
					  .lease = kv->lease};
}

void
cluster_identify(Plan *plan)
{
	Etcdserverpb__RangeRequest request = ETCDSERVERPB__RANGE_REQUEST__INIT;
	CtlError error;

	/* The user may have no permission outside the selection. */
	request.key = field_of(plan->ranges[0].key);
	request.count_only = true;
	if (read_page(&request, &error) == NULL)
		ctl_fail(error.exit_status, "%s", error.text);
	plan->cluster_id = cluster.id;
	plan->revision = cluster.revision;
}

bool
cluster_read(Bytes key, int64_t revision, KeyState *state, const char **error)
{
	Etcdserverpb__RangeRequest request = ETCDSERVERPB__RANGE_REQUEST__INIT;
	const Etcdserverpb__RangeResponse *reply;
	CtlError why;

	request.key = field_of(key);
	request.revision = revision;
	reply = read_page(&request, &why);
	if (reply == NULL)
		*error = why.text;
	else
		*state = reply->n_kvs > 0 ? state_of(reply->kvs[0]) : (KeyState){.key = key};
	return reply != NULL;
}

/* Moves the request to the smallest key after `last`.  The caller frees *buffer. */
static void
continue_after(Etcdserverpb__RangeRequest *request, ProtobufCBinaryData last, uint8_t **buffer)
{
	free(*buffer);
	*buffer = calloc(1, last.len + 1);
	if (*buffer == NULL)
		ctl_fail(EXIT_ERROR, "out of memory");
	request->key = (ProtobufCBinaryData){last.len + 1, memcpy(*buffer, last.data, last.len)};
}

static void
copy_range(KeyFile *file, const Plan *plan, const RestoreRange *range, int64_t revision,
		   bool is_source)
{
	Progress progress =
		progress_begin_plain(is_source ? "reading the history" : "reading the cluster", 0);
	Etcdserverpb__RangeRequest request = ETCDSERVERPB__RANGE_REQUEST__INIT;
	uint8_t *next_key = NULL;
	uint64_t done = 0;

	request.key = field_of(range->key);
	request.range_end = field_of(range->range_end);
	request.revision = revision;
	request.limit = PAGE_KEYS_FIRST;
	for (bool more = true; more;)
	{
		const void *mark = ctl_mark();
		CtlError error;
		const Etcdserverpb__RangeResponse *reply = read_page(&request, &error);
		uint64_t bytes = 0;

		if (reply == NULL)
		{
			const char *remedy = is_source ? ctl_printf(": use --snapshot or an archive\n%s",
														advise_backups(plan, true))
										   : ": run the command again";

			progress_end(&progress);
			ctl_fail(EXIT_ERROR, "could not read revision %" PRId64 " (%s)%s", revision, error.text,
					 error.code == GRPC_OUT_OF_RANGE ? remedy : "");
		}
		for (size_t i = 0; i < reply->n_kvs; i++)
		{
			KeyState state = state_of(reply->kvs[i]);

			if (plan_matches(plan, state.key))
				keyfile_write(file, &state);
			bytes += state.key.length + state.value.length;
		}
		more = reply->more;
		if (more && reply->n_kvs == 0)
			ctl_fail(EXIT_ERROR, "the server has announced more keys, but sent none");
		if (more)
		{
			uint64_t average = bytes / reply->n_kvs + 1;

			continue_after(&request, reply->kvs[reply->n_kvs - 1]->key, &next_key);
			request.limit = Min(Min(2 * request.limit, PAGE_KEYS_MAX),
								(int64_t) (PAGE_TARGET_BYTES / average + 1));
			progress.all = done + average * (uint64_t) reply->count;
			done += bytes;
			progress_show(&progress, done);
		}
		ctl_release(mark);
	}
	progress_end(&progress);
	free(next_key);
}

KeyFile
cluster_copy(const Plan *plan, int64_t revision, bool is_source)
{
	KeyFile file = keyfile_temporary();

	for (size_t i = 0; i < plan->range_count; i++)
		copy_range(&file, plan, &plan->ranges[i], revision, is_source);
	keyfile_rewind(&file);
	return file;
}

const Etcdserverpb__StatusResponse *
cluster_quota_status(void)
{
	Etcdserverpb__StatusRequest request = ETCDSERVERPB__STATUS_REQUEST__INIT;
	const Etcdserverpb__StatusResponse *status =
		ctl_try(cluster.failover.client, &status_method, &request.base, &(CtlError){0});

	return status != NULL && status->dbsizequota != 0 ? status : NULL;
}

const Rusdpb__RevisionTimesResponse *
cluster_times(uint64_t wall_ms)
{
	Rusdpb__RevisionTimesRequest request = RUSDPB__REVISION_TIMES_REQUEST__INIT;

	request.at_ms = wall_ms;
	return ctl_try(cluster.failover.client, &revision_times_method, &request.base, &(CtlError){0});
}

bool
cluster_is_rusd(void)
{
	Rusdpb__UpgradeRequest request = RUSDPB__UPGRADE_REQUEST__INIT;
	CtlError error;

	/* This only reads the feature level.  Even a refusal shows that the server has the method. */
	return ctl_try(cluster.failover.client, &upgrade_method, &request.base, &error) != NULL ||
		   error.code != GRPC_UNIMPLEMENTED;
}

bool
cluster_allows_root_calls(void)
{
	Etcdserverpb__AuthUserListRequest request = ETCDSERVERPB__AUTH_USER_LIST_REQUEST__INIT;
	CtlError error;

	return ctl_try(cluster.failover.client, &user_list_method, &request.base, &error) != NULL ||
		   error.code != GRPC_PERMISSION_DENIED;
}

/* A missing key has the mod_revision 0. */
static Etcdserverpb__Compare *
compare_revision(const KeyState *planned)
{
	Etcdserverpb__Compare *compare = ctl_alloc(sizeof(*compare));

	etcdserverpb__compare__init(compare);
	compare->key = field_of(planned->key);
	compare->result = ETCDSERVERPB__COMPARE__COMPARE_RESULT__EQUAL;
	compare->target = ETCDSERVERPB__COMPARE__COMPARE_TARGET__MOD;
	compare->target_union_case = ETCDSERVERPB__COMPARE__TARGET_UNION_MOD_REVISION;
	compare->mod_revision = planned->mod_revision;
	return compare;
}

WriteResult
cluster_write(const Step *steps, size_t count, const char **error)
{
	Etcdserverpb__TxnRequest request = ETCDSERVERPB__TXN_REQUEST__INIT;
	const Etcdserverpb__TxnResponse *response;
	CtlError why = {0};

	Check(cluster.failover.client != NULL);
	request.n_compare = request.n_success = count;
	request.compare = ctl_alloc(count * sizeof(*request.compare));
	request.success = ctl_alloc(count * sizeof(*request.success));
	for (size_t i = 0; i < count; i++)
	{
		ProtobufCBinaryData value = field_of(steps[i].after.value);

		request.compare[i] = compare_revision(&steps[i].before);
		request.success[i] = batch_operation(field_of(steps[i].before.key),
											 key_exists(&steps[i].after) ? &value : NULL);
	}
	response = ctl_try(cluster.failover.client, &txn_method, &request.base, &why);
	*error = why.text;
	/* Unknown may be a dropped proposal. */
	if (response == NULL && (why.is_transient || why.code == GRPC_UNKNOWN))
	{
		failover_drop(&cluster.failover, &why);
		return WRITE_UNCERTAIN;
	}
	if (response == NULL && why.status == RUSD_NOSPACE)
		return WRITE_NO_SPACE;
	if (response == NULL)
		return why.code == GRPC_INVALID_ARGUMENT ? WRITE_TOO_LARGE : WRITE_REFUSED;
	if (!is_same_cluster(response->header, error))
		return WRITE_MISROUTED;
	*error = "other clients keep changing the keys";
	return response->succeeded ? WRITE_DONE : WRITE_CONFLICT;
}
