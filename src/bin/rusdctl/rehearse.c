/*
 * rehearse.c
 *	  Compares a rehearsed restore with the live cluster: its ID, its revision and its HashKV.
 *
 * A rehearsal must also work while the cluster is down, so only a difference is a failure.
 *
 * src/bin/rusdctl/rehearse.c
 */
#include "rusd_fe.h"

#include <sys/wait.h>
#include <unistd.h>

#include "ctl.h"
#include "rehearse.h"

/* Each look at the archive lists a whole history. */
#define POLL_NS (2 * NS_PER_S)

static struct
{
	uint64_t cluster_id;
	int64_t revision; /* at the start */
	int64_t wait_ns;
	int64_t deadline;
} live;

static void
warn_not_compared(const char *why)
{
	ctl_complain("Warning: the restored keys are not compared with the cluster: %s", why);
}

static bool
rehearsal_awaits(const Archive *archive)
{
	static bool is_last_look;
	int64_t until = Min(client_now() + POLL_NS, live.deadline);

	if (archive_has_target(archive) && archive->is_older_history)
		return false;
	if (archive->cluster_id != live.cluster_id)
		ctl_fail(EXIT_ERROR,
				 "the archive restores cluster %" PRIx64
				 ", but the endpoints belong to cluster %" PRIx64,
				 archive->cluster_id, live.cluster_id);
	if (archive_has_target(archive) || archive->revision >= live.revision)
		return false;
	if (is_last_look)
		ctl_fail(EXIT_ERROR,
				 "the archive ends at revision %" PRId64 ", but the cluster had revision %" PRId64
				 " more than %s ago (--archive-wait): check rusdctl endpoint status",
				 archive->revision, live.revision, go_duration(live.wait_ns));
	while (client_now() < until)
		ctl_pause();
	is_last_look = until == live.deadline;
	return true;
}

/* After a linearizable read, the member has every revision that its cluster can have archived. */
static void
check_not_ahead(const char *endpoint, int64_t revision)
{
	Etcdserverpb__RangeRequest request = ETCDSERVERPB__RANGE_REQUEST__INIT;
	const Etcdserverpb__RangeResponse *response;
	const char *error;

	request.key = (ProtobufCBinaryData){1, (uint8_t[]){0}};
	request.count_only = true;
	response = ctl_ask(endpoint, &range_method, &request.base, &error);
	if (response != NULL && response->header != NULL && response->header->revision < revision)
		ctl_fail(EXIT_ERROR,
				 "the archive restores revision %" PRId64 ", but the cluster is only at %" PRId64
				 ": they belong to different histories",
				 revision, response->header->revision);
}

static bool
rehearsal_hash(const Archive *archive, RestoredHash *hash)
{
	Etcdserverpb__HashKVRequest request = ETCDSERVERPB__HASH_KVREQUEST__INIT;
	const char *error = "the target lies in an older history";

	request.revision = archive->revision;
	for (size_t i = 0; i < ctl.endpoint_count && !archive->is_older_history; i++)
	{
		const Etcdserverpb__HashKVResponse *response;
		int64_t timeout = ctl.command_timeout;

		check_not_ahead(ctl.endpoints[i], archive->revision);
		/* A large store takes longer to hash than the default allows. */
		if (!is_given("command-timeout"))
			ctl.command_timeout = Max(timeout, live.wait_ns);
		response = ctl_ask(ctl.endpoints[i], &hashkv_method, &request.base, &error);
		ctl.command_timeout = timeout;
		if (response == NULL)
			continue;
		*hash = (RestoredHash){response->hash, archive->revision, response->compact_revision};
		return true;
	}
	warn_not_compared(error);
	return false;
}

static void
prepare_access(void)
{
	set_cluster();
	if (ctl.access.password_file != NULL)
		ctl_know_password(&ctl.access);
}

/* A missing certificate or password file ends the process, so a child tries them first. */
static bool
has_usable_access(void)
{
	int wait_status;
	pid_t child;

	(void) fflush(NULL);
	child = fork();
	if (child == 0)
	{
		prepare_access();
		_exit(ctl.access.user != NULL && ctl.access.password == NULL &&
			  ctl.access.jwt_token == NULL && !isatty(STDIN_FILENO));
	}
	return child > 0 && waitpid(child, &wait_status, 0) == child && wait_status == 0;
}

const RestoreCheck *
rehearsal_check(int64_t wait_ns)
{
	static const RestoreCheck check = {.awaits = rehearsal_awaits, .hash = rehearsal_hash};
	Etcdserverpb__StatusRequest request = ETCDSERVERPB__STATUS_REQUEST__INIT;
	const char *error = "no endpoint responds";

	if (!is_given("endpoints") && !is_given("discovery-srv"))
		return NULL;
	if (!has_usable_access())
	{
		warn_not_compared("the connection options or the password are unusable");
		return NULL;
	}
	prepare_access();
	for (size_t i = 0; i < ctl.endpoint_count; i++)
	{
		const Etcdserverpb__StatusResponse *status =
			ctl_ask(ctl.endpoints[i], &status_method, &request.base, &error);

		if (status == NULL || status->header == NULL || status->header->revision <= live.revision)
			continue;
		live.cluster_id = status->header->cluster_id;
		live.revision = status->header->revision;
	}
	live.wait_ns = Min(wait_ns, INT64_MAX / 2);
	live.deadline = client_now() + live.wait_ns;
	if (live.cluster_id != 0)
		return &check;
	warn_not_compared(error);
	return NULL;
}
