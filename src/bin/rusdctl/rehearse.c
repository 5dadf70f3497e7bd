/*
 * rehearse.c
 *	  Compares a rehearsed restore with the live cluster: its ID, its revision and its HashKV.
 *
 * A recorded failure raises an alert, so it needs evidence against the archive.  A cluster that is
 * down, another cluster, or a write that is not yet due for archiving is none.
 *
 * src/bin/rusdctl/rehearse.c
 */
#include "rusd_fe.h"

#include <signal.h>
#include <sys/wait.h>
#include <unistd.h>

#include "advise.h"
#include "base/port/fork.h"
#include "ctl.h"
#include "rehearse.h"
#include "remotearchive.h"

/* Each look at the archive lists a whole history. */
#define POLL_NS (2 * NS_PER_S)
/* From the end of --archive-timeout until the part is in the archive. */
#define UPLOAD_GRACE_S 30

/* An endpoint at the start of the rehearsal. */
typedef struct LiveMember
{
	const char *endpoint;
	uint64_t cluster_id;
	uint64_t history_id; /* 0: unknown */
	int64_t revision;
	double timeout_s; /* its --archive-timeout; 0: it does not archive; -1: unknown */
} LiveMember;

static struct
{
	LiveMember *members; /* after select_members(), only those of the archived cluster */
	size_t count;
	int64_t revision; /* the highest of them */
	int64_t wait_ns;
	bool is_wait_given;
	int64_t began;
	int64_t deadline;
} live;

static void
warn_not_compared(const char *why)
{
	ctl_complain("Warning: the restored keys are not compared with the cluster: %s", why);
}

/* ---- what the members report ---- */

/* Returns "" if the endpoint has no metrics, for example behind a gRPC proxy. */
static const char *
fetch_metrics(const char *endpoint)
{
	const char *page =
		http_get(endpoint, "/metrics", &ctl.access.connect, ctl.command_timeout, &(CtlError){0});

	return page != NULL ? page : "";
}

/* Returns -1 if the page lacks the series. */
static double
series_value(const char *page, const char *series)
{
	const char *prefix = ctl_printf("\n%s ", series);
	const char *line = strstr(page, prefix);

	return line != NULL ? strtod(line + strlen(prefix), NULL) : -1;
}

static LiveMember
describe_member(const char *endpoint, const Etcdserverpb__ResponseHeader *header)
{
	static const char prefix[] = "\nrusd_history_info{history_id=\"";
	const char *page = fetch_metrics(endpoint);
	const char *line = strstr(page, prefix);

	return (LiveMember){.endpoint = endpoint,
						.cluster_id = header->cluster_id,
						.history_id = line != NULL ? strtoull(line + strlen(prefix), NULL, 16) : 0,
						.revision = header->revision,
						.timeout_s = series_value(page, "rusd_archive_timeout_seconds")};
}

/* Returns the revision that the archive must have by now, or -1 if the member does not say. */
static int64_t
revision_due_at(const char *endpoint)
{
	double waited_s = (double) (client_now() - live.began) / NS_PER_S;
	const char *page = fetch_metrics(endpoint);
	double timeout_s = series_value(page, "rusd_archive_timeout_seconds");
	double archived = series_value(page, "rusd_archive_revision");

	if (timeout_s == 0 || series_value(page, "rusd_condition{condition=\"archive-stopped\"}") > 0 ||
		series_value(page, "rusd_condition{condition=\"archive-behind\"}") > 0)
		return live.revision;
	/* --archive-command reports no revision.  A backup in the queue may delay the parts. */
	if (timeout_s > 0 && waited_s >= timeout_s + UPLOAD_GRACE_S &&
		series_value(page, "rusd_archive_waiting_bytes") == 0)
		return live.revision;
	if (archived >= (double) live.revision)
		return live.revision;
	return archived >= 0 ? (int64_t) archived : -1;
}

static void
lower_due(int64_t *due, const char *endpoint)
{
	int64_t revision = revision_due_at(endpoint);

	if (revision >= 0 && (*due < 0 || revision < *due))
		*due = revision;
}

/* Any member may be the one that writes to this archive, so the lowest revision counts. */
static int64_t
revision_due(void)
{
	Etcdserverpb__MemberListRequest request = ETCDSERVERPB__MEMBER_LIST_REQUEST__INIT;
	const Etcdserverpb__MemberListResponse *list = NULL;
	int64_t due = -1;

	for (size_t i = 0; i < live.count; i++)
	{
		lower_due(&due, live.members[i].endpoint);
		if (list == NULL)
			list = ctl_ask(live.members[i].endpoint, &member_list_method, &request.base,
						   &(CtlError){0});
	}
	for (size_t i = 0; list != NULL && i < list->n_members; i++)
	{
		const Etcdserverpb__Member *member = list->members[i];

		if (member->n_clienturls > 0 && list->header != NULL &&
			member->id != list->header->member_id)
			lower_due(&due, member->clienturls[0]);
	}
	return due;
}

/* ---- the comparison ---- */

/* Returns NULL for a member of the archived cluster.  Equal addresses give equal cluster IDs. */
static const char *
why_foreign(const Archive *archive, const LiveMember *member)
{
	uint64_t history_id = archive->listed.owner_id;
	CatalogHistory history;

	if (archive->cluster_id != member->cluster_id)
		return ctl_printf("the archive restores cluster %" PRIx64
						  ", but the endpoints belong to cluster %" PRIx64,
						  archive->cluster_id, member->cluster_id);
	if (history_id == 0 && catalog_parse_history(archive->history, &history))
		history_id = history.id;
	if (history_id != 0 && member->history_id != 0 && history_id != member->history_id)
		return ctl_printf("the archive restores history %" PRIx64
						  ", but the endpoints belong to history %" PRIx64,
						  history_id, member->history_id);
	return NULL;
}

static void
select_members(const Archive *archive)
{
	bool is_wait_useful = live.is_wait_given;
	const char *why = NULL;
	size_t kept = 0;

	for (size_t i = 0; i < live.count; i++)
	{
		LiveMember member = live.members[i];

		why = why_foreign(archive, &member);
		if (why != NULL)
			continue;
		live.members[kept++] = member;
		live.revision = Max(live.revision, member.revision);
		is_wait_useful |= member.timeout_s * NS_PER_S <= (double) live.wait_ns;
	}
	live.count = kept;
	live.deadline = live.began + (is_wait_useful ? live.wait_ns : 0);
	if (kept > 0)
		return;
	/* A flag asks for this comparison, whereas a variable may be set for the whole account. */
	if (option_count(global_flags, "endpoints") + option_count(global_flags, "discovery-srv") > 0)
		ctl_fail(EXIT_INCONCLUSIVE, "%s", why);
	warn_not_compared(why);
}

static void
report_lag(const Archive *archive, int64_t due)
{
	const char *lag = ctl_printf("the archive ends at revision %" PRId64
								 ", but the cluster had revision %" PRId64 " at the start",
								 archive->revision, live.revision);
	const char *advice = "set --archive-wait to 30s more than the server's --archive-timeout";

	if (archive->revision < due)
		ctl_fail(EXIT_ERROR,
				 "%s, and revision %" PRId64
				 " is overdue: check `%s` and the members' archive flags",
				 lag, due, advised_text((Advised){"endpoint status --cluster"}));
	if (live.is_wait_given)
		ctl_fail(EXIT_INCONCLUSIVE, "%s: %s", lag, advice);
	ctl_complain("Warning: %s: to test the later writes too, %s", lag, advice);
}

static void
stop_waiting(int number)
{
	(void) number;
	_exit(EXIT_INCONCLUSIVE);
}

static bool
rehearsal_awaits(const Archive *archive)
{
	static bool is_last_look;
	static int64_t due;
	int64_t until;

	if (archive_has_target(archive) && archive->is_older_history)
		return false;
	if (live.deadline == 0)
		select_members(archive);
	if (archive_has_target(archive) || archive->revision >= live.revision)
		return false;
	if (is_last_look)
	{
		report_lag(archive, due);
		return false;
	}
	/* The archive has been replayed, so a job's time limit says nothing about it any more. */
	(void) signal(SIGHUP, stop_waiting);
	(void) signal(SIGINT, stop_waiting);
	(void) signal(SIGTERM, stop_waiting);
	until = Min(client_now() + POLL_NS, live.deadline);
	while (client_now() < until)
		(void) poll(NULL, 0, (int) (Max(until - client_now(), 0) / NS_PER_MS) + 1);
	is_last_look = until == live.deadline;
	/* The members are asked first, so that the last listing has all that they report. */
	if (is_last_look)
		due = revision_due();
	return true;
}

/* After a linearizable read, the member has every revision that its cluster can have archived. */
static void
check_not_ahead(const char *endpoint, int64_t revision)
{
	Etcdserverpb__RangeRequest request = ETCDSERVERPB__RANGE_REQUEST__INIT;
	const Etcdserverpb__RangeResponse *response;
	CtlError error;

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
	CtlError error = {"the target lies in an older history"};

	if (live.count == 0)
		return false;
	request.revision = archive->revision;
	for (size_t i = 0; i < live.count && !archive->is_older_history; i++)
	{
		const Etcdserverpb__HashKVResponse *response;

		check_not_ahead(live.members[i].endpoint, archive->revision);
		response = ctl_ask(live.members[i].endpoint, &hashkv_method, &request.base, &error);
		if (response == NULL)
			continue;
		*hash = (RestoredHash){response->hash, archive->revision, response->compact_revision};
		return true;
	}
	warn_not_compared(error.text);
	return false;
}

/* ---- the start ---- */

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
	child = fork_process(OUTLIVES_PARENT);
	if (child == 0)
	{
		prepare_access();
		_exit(ctl.access.user != NULL && ctl.access.password == NULL &&
			  ctl.access.jwt_token == NULL && !isatty(STDIN_FILENO));
	}
	return child > 0 && waitpid(child, &wait_status, 0) == child && wait_status == 0;
}

const RestoreCheck *
rehearsal_check(int64_t wait_ns, bool is_wait_given)
{
	static const RestoreCheck check = {.awaits = rehearsal_awaits, .hash = rehearsal_hash};
	Etcdserverpb__StatusRequest request = ETCDSERVERPB__STATUS_REQUEST__INIT;
	CtlError error = {"no endpoint responds"};

	if (!is_given("endpoints") && !is_given("discovery-srv"))
		return NULL;
	if (!has_usable_access())
	{
		warn_not_compared("the connection options or the password are unusable");
		return NULL;
	}
	prepare_access();
	live.members = ctl_alloc(ctl.endpoint_count * sizeof(*live.members));
	for (size_t i = 0; i < ctl.endpoint_count; i++)
	{
		const Etcdserverpb__StatusResponse *status =
			ctl_ask(ctl.endpoints[i], &status_method, &request.base, &error);

		if (status != NULL && status->header != NULL)
			live.members[live.count++] = describe_member(ctl.endpoints[i], status->header);
	}
	live.wait_ns = Min(Max(wait_ns, 0), INT64_MAX / 2);
	live.is_wait_given = is_wait_given;
	live.began = client_now();
	if (live.count > 0)
		return &check;
	warn_not_compared(error.text);
	return NULL;
}
