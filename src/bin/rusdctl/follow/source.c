/*
 * source.c
 *	  follow: the connection to the old cluster.
 *
 * An address may lead to another history after a restore, or through a load balancer.  So all data
 * comes over one connection, which history_verify() has checked [ctl-8].  Any failure closes it,
 * and nothing here reconnects by itself.
 *
 * src/bin/rusdctl/follow/source.c
 */
#include "rusd_fe.h"

#include <poll.h>

#include "../advise.h"
#include "../snapshotstream.h"
#include "follow.h"

/* A zero byte is the lowest key.  As a range end, it means an open range. */
static uint8_t zero_key[] = {0};

/* Each connection's history is verified. */
Source source = {.failover.wants_whole_history = true};

/* ---- exiting ---- */

void
follow_check_interrupts(void)
{
	struct pollfd interrupt = {.fd = interrupt_fd(), .events = POLLIN};

	if (poll(&interrupt, 1, 0) <= 0)
		return;
	ctl_complain("stopped at revision %" PRId64 "; run the same command to resume",
				 target.revision);
	leave(target.is_switch ? EXIT_INTERRUPTED : 0);
}

void
source_refuse(const char *finding)
{
	const char *endpoint = ctl.endpoints[source.failover.current];

	source_drop((CtlError){finding});
	ctl_fail(EXIT_ERROR,
			 "the old cluster %s.  It is at revision %" PRId64 " (%s).  The new cluster is intact "
			 "at revision %" PRId64 ", and may have the only copy of some writes.  Check --from.  "
			 "To keep the new cluster's data, stop the old cluster and run `%s`.  To copy the old "
			 "cluster again, stop all new members, run `rusdctl set-aside --data-dir=DATA_DIR` on "
			 "each, which keeps its data, and start them again",
			 finding, source.revision, endpoint, target.revision,
			 advised_text((Advised){"follow --switch --lost"}));
}

void
source_refuse_compacted(void)
{
	source_refuse(ctl_printf("has compacted changes that the new one lacks, after revision %" PRId64
							 ", or was restored with --bump-revision",
							 target.revision));
}

/* ---- the connection ---- */

/* A linearizable read: a member that responds has everything the cluster has acknowledged. */
static Etcdserverpb__RangeRequest
linearizable_read(void)
{
	Etcdserverpb__RangeRequest request = ETCDSERVERPB__RANGE_REQUEST__INIT;

	request.key = (ProtobufCBinaryData){sizeof(zero_key), zero_key};
	request.count_only = true;
	return request;
}

static Client *
source_open(const char *endpoint, CtlError *why)
{
	return ctl_open_as(&ctl.access, endpoint, Min(ctl.dial_timeout, ctl.command_timeout), why);
}

/*
 * The members of one cluster have the same ID, and linearizable reads from one after the other
 * never go backwards.  The first endpoint is read again at the end, to compare it with the last.
 */
void
source_check_endpoints(void)
{
	Etcdserverpb__RangeRequest request = linearizable_read();
	const Etcdserverpb__ResponseHeader *previous_header = NULL;
	size_t first = 0, previous = 0;

	for (size_t i = 0; i <= ctl.endpoint_count && ctl.endpoint_count > 1; i++)
	{
		size_t index = i < ctl.endpoint_count ? i : first;
		const Etcdserverpb__RangeResponse *reply = NULL;
		CtlError why;
		Client *client = source_open(ctl.endpoints[index], &why);

		if (client != NULL)
			reply = ctl_try(client, &range_method, &request.base, &why);
		client_close(client);
		/* history_verify() checks this endpoint if it is ever used. */
		if (reply == NULL)
			continue;
		if (previous_header == NULL)
			first = index;
		else if (reply->header->cluster_id != previous_header->cluster_id ||
				 reply->header->revision < previous_header->revision)
			ctl_fail(EXIT_ERROR,
					 "--from names two different clusters: %s has ID %s and revision %" PRId64
					 ", but %s has ID %s and revision %" PRId64,
					 ctl.endpoints[previous], hex_id(previous_header->cluster_id),
					 previous_header->revision, ctl.endpoints[index],
					 hex_id(reply->header->cluster_id), reply->header->revision);
		previous_header = reply->header;
		previous = index;
	}
}

/* An advertised URL such as localhost may lead to another server, even to the new cluster. */
static bool
member_responds(const char *url, uint64_t cluster_id, uint64_t member_id)
{
	Etcdserverpb__StatusRequest request = ETCDSERVERPB__STATUS_REQUEST__INIT;
	const Etcdserverpb__StatusResponse *reply = NULL;
	CtlError why;
	Client *client = source_open(url, &why);

	if (client != NULL)
		reply = ctl_try(client, &status_method, &request.base, &why);
	client_close(client);
	return reply != NULL && reply->header != NULL && reply->header->cluster_id == cluster_id &&
		   reply->header->member_id == member_id;
}

SourceMembers
source_members(void)
{
	Etcdserverpb__MemberListRequest request = ETCDSERVERPB__MEMBER_LIST_REQUEST__INIT;
	const Etcdserverpb__MemberListResponse *list = ctl_call(&member_list_method, &request.base);
	SourceMembers found = {ctl_alloc((ctl.endpoint_count + list->n_members) * sizeof(char *))};

	for (size_t i = 0; i < ctl.endpoint_count; i++)
		found.endpoints[found.count++] = ctl.endpoints[i];
	/* A gRPC proxy lists only itself, without a header. */
	for (size_t i = 0; i < list->n_members && list->header != NULL; i++)
	{
		const Etcdserverpb__Member *member = list->members[i];

		for (size_t u = 0; u < member->n_clienturls; u++)
			if (member_responds(member->clienturls[u], list->header->cluster_id, member->id))
			{
				found.endpoints[found.count++] = member->clienturls[u];
				break;
			}
	}
	return found;
}

bool
source_connect(void)
{
	Check(source.client == NULL && source.watch == NULL);
	source.client = failover_connect(&source.failover, 0);
	if (source.client == NULL)
		source_drop(source.failover.error);
	return source.client != NULL;
}

void
source_drop(CtlError error)
{
	snprintf(source.why, sizeof(source.why), "%s", error.text);
	source.error = error;
	source.error.text = source.why;
	if (source.client != NULL && source.watch == NULL)
		failover_drop(&source.failover, &error);
	source.client = NULL;
}

void
source_end_watch(void)
{
	Check(source.watch != NULL && source.client == NULL);
	rpc_close(source.watch);
	source.watch = NULL;
	failover_drop(&source.failover, &source.error);
}

bool
source_wants_credentials(void)
{
	Status status = source.error.status;

	return status == RUSD_USER_EMPTY || status == RUSD_USER_NOT_FOUND ||
		   status == RUSD_AUTH_FAILED || status == RUSD_PERMISSION_DENIED ||
		   status == RUSD_INVALID_AUTH_TOKEN;
}

/* ---- calls ---- */

void
source_check_header(const Etcdserverpb__ResponseHeader *header)
{
	/* A gRPC proxy leaves the ID out of the responses that it generates. */
	if (header == NULL || header->cluster_id == 0)
		return;
	if (target.source_id == 0)
		target.source_id = header->cluster_id;
	/* Patroni refuses a lower term from the same cluster ID. */
	if (header->cluster_id == target.id)
		source.term = Max(source.term, header->raft_term);
	if (header->cluster_id == target.source_id)
		return;
	source.revision = header->revision;
	source_refuse(ctl_printf("was restored or replaced: its ID is %s instead of %s",
							 hex_id(header->cluster_id), hex_id(target.source_id)));
}

void *
source_call(const RpcMethod *method, const ProtobufCMessage *request)
{
	const ProtobufCFieldDescriptor *field =
		protobuf_c_message_descriptor_get_field_by_name(method->reply, "header");
	const Etcdserverpb__ResponseHeader *header;
	CtlError why;
	char *reply;

	Check(field != NULL);
	if (source.client == NULL)
		return NULL;
	reply = ctl_try(source.client, method, request, &why);
	if (reply == NULL)
	{
		source_drop(why);
		return NULL;
	}
	memcpy(&header, reply + field->offset, sizeof(header));
	source_check_header(header);
	return reply;
}

bool
source_read(void)
{
	const void *mark = ctl_mark();
	Etcdserverpb__RangeRequest request = linearizable_read();
	const Etcdserverpb__RangeResponse *reply = source_call(&range_method, &request.base);

	if (reply != NULL)
		source.revision = reply->header->revision;
	ctl_release(mark);
	/* The new cluster had its revision before this read began, so a lagging member has it too. */
	if (source.client != NULL && source.revision < target.revision)
		source_refuse("has gone backwards");
	return source.client != NULL;
}

bool
source_is_compacted(int64_t revision)
{
	Etcdserverpb__RangeRequest request = linearizable_read();
	CtlError why;

	request.revision = revision;
	if (source.client == NULL || ctl_try(source.client, &range_method, &request.base, &why) != NULL)
		return false;
	if (why.status == RUSD_COMPACTED)
		return true;
	source_drop(why);
	return false;
}

const Etcdserverpb__AuthStatusResponse *
source_users(CopiedUsers copied)
{
	Etcdserverpb__AuthStatusRequest request = ETCDSERVERPB__AUTH_STATUS_REQUEST__INIT;
	const Etcdserverpb__AuthStatusResponse *reply = source_call(&auth_status_method, &request.base);

	if (reply == NULL && source.error.code == GRPC_UNIMPLEMENTED)
		ctl_fail(EXIT_ERROR, "the old cluster must run etcd 3.5 or newer, or rusd: upgrade it "
							 "first, or restore a snapshot of it");
	if (reply != NULL && reply->authrevision < copied.revision)
		source_refuse(ctl_printf("has gone backwards: its users and roles have auth revision "
								 "%" PRIu64 " instead of %" PRIu64,
								 reply->authrevision, copied.revision));
	/* Disabling authentication raises the auth revision.  Enabling it does not. */
	if (reply != NULL && reply->authrevision == copied.revision && copied.is_enabled &&
		!reply->enabled)
		source_refuse("has gone backwards, to before authentication was enabled");
	return reply;
}

bool
source_save(const char *path)
{
	CtlError why;

	/* The read makes the snapshot current, and renews an expired token. */
	if (source_read() && snapshot_fetch(source.client, path, target.deadline, &why) != 0)
		source_drop(why);
	else if (source.client != NULL)
		(void) snapshot_peek(path, &source.skip);
	return source.client != NULL;
}

/*
 * The watch begins at a revision that the new cluster has.  If it began at the next one, it would
 * survive a compaction at that revision, which may have removed its deletions.
 */
void
source_watch(int64_t revision)
{
	Etcdserverpb__WatchRequest request = ETCDSERVERPB__WATCH_REQUEST__INIT;
	Etcdserverpb__WatchCreateRequest create = ETCDSERVERPB__WATCH_CREATE_REQUEST__INIT;
	Etcdserverpb__StatusRequest ask = ETCDSERVERPB__STATUS_REQUEST__INIT;
	const Etcdserverpb__StatusResponse *status;

	Check(source.client != NULL && source.watch == NULL);
	status = ctl_try(source.client, &status_method, &ask.base, &(CtlError){0});
	source.has_exact_progress = status != NULL && strverscmp(status->version, "3.6.0") >= 0;
	create.key = create.range_end = (ProtobufCBinaryData){sizeof(zero_key), zero_key};
	create.start_revision = revision;
	request.request_union_case = ETCDSERVERPB__WATCH_REQUEST__REQUEST_UNION_CREATE_REQUEST;
	request.create_request = &create;
	source.watch = rpc_open(source.client, &watch_method);
	if (source.watch == NULL)
		ctl_fail(EXIT_ERROR, "out of memory");
	rpc_send(source.watch, &request.base);
}

/* No event shows that the watch has passed a skip. */
void
source_ask_progress(void)
{
	Etcdserverpb__WatchRequest request = ETCDSERVERPB__WATCH_REQUEST__INIT;
	Etcdserverpb__WatchProgressRequest progress = ETCDSERVERPB__WATCH_PROGRESS_REQUEST__INIT;

	if (source.client == NULL || !source.has_exact_progress ||
		source.revision <= target.queued_revision)
		return;
	request.request_union_case = ETCDSERVERPB__WATCH_REQUEST__REQUEST_UNION_PROGRESS_REQUEST;
	request.progress_request = &progress;
	rpc_send(source.watch, &request.base);
}

/* ---- hashes ---- */

Rpc *
follow_hash_begin(Client *client, int64_t revision)
{
	Etcdserverpb__HashKVRequest request = ETCDSERVERPB__HASH_KVREQUEST__INIT;
	Rpc *call = rpc_open(client, &hashkv_method);

	if (call == NULL)
		ctl_fail(EXIT_ERROR, "out of memory");
	request.revision = revision;
	rpc_send(call, &request.base);
	rpc_finish(call);
	client_wait(client, NULL, 0, client_now());
	return call;
}

const Etcdserverpb__HashKVResponse *
follow_hash_end(Client *client, Rpc *call, const char **why)
{
	struct pollfd interrupt = {.fd = interrupt_fd(), .events = POLLIN};
	ProtobufCMessage *response;
	GrpcCode code;

	while ((response = rpc_next_message(call)) == NULL && !rpc_ended(call, &code, why))
	{
		if (client_now() >= target.deadline)
			ctl_fail(EXIT_ERROR, "timed out fetching a hash: raise --command-timeout");
		client_wait(client, &interrupt, 1, target.deadline);
		follow_check_interrupts();
	}
	if (response != NULL)
		ctl_keep(response);
	else
		*why = ctl_rpc_error(code, *why).text;
	rpc_close(call);
	return (const Etcdserverpb__HashKVResponse *) response;
}
