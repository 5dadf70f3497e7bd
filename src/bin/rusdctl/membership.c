/*
 * membership.c
 *	  The commands for automatic membership: member declare, force-new-cluster and bootstrap.
 *
 * src/bin/rusdctl/membership.c
 */
#include "rusd_fe.h"

#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <sys/stat.h>
#include <unistd.h>

#include "advise.h"
#include "base/utils/advice.h"
#include "bootstrap/datadir/datadir.h"
#include "ctl.h"
#include "replication/membership/force.h"
#include "storage/pagecache/checkpoint.h"
#include "storage/store/declared.h"
#include "storage/store/skip.h"

/* Both commands wait for elections, so the usual --command-timeout is too short. */
#define WAIT_NS (60 * NS_PER_S)
#define CALL_NS (5 * NS_PER_S)
#define POLL_MS 100

static int64_t
membership_deadline(void)
{
	return client_now() + (is_given("command-timeout") ? ctl.command_timeout : WAIT_NS);
}

/* ==== member declare ==== */

static bool clears_list;

Flag member_declare_flags[] = {
	{"clear", FLAG_BOOL, &clears_list, "remove the list, and keep the members"}, {0}};

/* Any other error may come from a member that is joining, leaving or without a leader. */
static bool
is_final_error(const CtlError *error)
{
	return (error->code == GRPC_INVALID_ARGUMENT && !error->is_etcd) ||
		   error->code == GRPC_UNIMPLEMENTED || error->status == RUSD_PERMISSION_DENIED ||
		   error->status == RUSD_AUTH_FAILED || error->status == RUSD_USER_EMPTY ||
		   error->status == RUSD_INVALID_AUTH_TOKEN || error->status == RUSD_LEVEL_TOO_LOW ||
		   error->status == RUSD_NO_PASSWORD_USER;
}

static const char *
list_leaving(const Rusdpb__DeclareResponse *reply)
{
	const char *text = "";

	for (size_t i = 0; i < reply->n_leaving; i++)
		text = ctl_printf("%s %" PRIx64, text, reply->leaving[i]);
	return text;
}

static const char *
escape_text(char *text)
{
	return table_bytes((ProtobufCBinaryData){strlen(text), (uint8_t *) text});
}

static void
print_declared(const Rusdpb__DeclareResponse *reply)
{
	if (print_encoded(&reply->base))
		return;
	if (*reply->list == '\0')
		printf("No members are declared\n");
	else
		printf("Declared members: %s\n", escape_text(reply->list));
	for (size_t i = 0; i < reply->n_joining; i++)
		printf("Not a voter yet: %s\n", escape_text(reply->joining[i]));
	if (reply->n_leaving > 0)
		printf("Not removed yet:%s\n", list_leaving(reply));
}

int
run_member_declare(int argc, char **argv)
{
	Rusdpb__DeclareRequest request = RUSDPB__DECLARE_REQUEST__INIT;
	const Rusdpb__DeclareResponse *last = NULL;
	int64_t deadline = membership_deadline();
	CtlError error = {""};
	Failover failover = {0};

	if (argc + clears_list > 1)
		ctl_fail(EXIT_BAD_ARGS, "member declare takes one list (NAME=URL,NAME=URL,...) or --clear");
	request.clear = clears_list;
	request.show = argc == 0 && !clears_list;
	if (request.show)
	{
		print_declared(ctl_call(&declare_method, &request.base));
		return 0;
	}
	if (argc == 1)
		request.list = argv[0];
	ctl.command_timeout = Min(ctl.command_timeout, CALL_NS);
	do
	{
		const void *reply = failover_call(&failover, &declare_method, &request.base, 0, &error);

		if (reply != NULL)
			last = reply;
		else if (is_final_error(&error))
			ctl_fail(EXIT_ERROR, "%s", error.text);
		else if (failover.client != NULL)
			failover_drop(&failover, &error);
	} while ((last == NULL || !last->done) && client_now() < deadline &&
			 poll(NULL, 0, POLL_MS) <= 0);
	client_close(failover.client);
	if (last == NULL)
		ctl_fail(EXIT_ERROR, "%s", error.text);
	if (!last->done)
		ctl_fail(
			EXIT_ERROR,
			"the list is in force, but these members are not known to be removed:%s\n"
			"Keep them running.  The leader removes them once a majority of the other voters is "
			"up to date; repeat this command to wait for that",
			list_leaving(last));
	print_declared(last);
	if (clears_list)
		ctl_complain(
			"Warning: a leader with --initial-cluster-state=auto declares the voters again: "
			"to prevent that, restart the members with \"existing\" first");
	return 0;
}

/* ==== changes that the declared list reverses ==== */

/* Without a quorum, the change itself reports the error, which this must not delay for long. */
#define SHOW_NS (2 * NS_PER_S)

/* Returns NULL for etcd, and after any other failure. */
static const Rusdpb__DeclareResponse *
fetch_declared(void)
{
	Rusdpb__DeclareRequest request = RUSDPB__DECLARE_REQUEST__INIT;
	int64_t timeout = ctl.command_timeout;
	const Rusdpb__DeclareResponse *reply;

	request.show = true;
	ctl.command_timeout = Min(timeout, SHOW_NS);
	reply = ctl_attempt(&declare_method, &request.base, &(CtlError){0});
	ctl.command_timeout = timeout;
	return reply;
}

/* Matches by a peer URL, or else by name, like store_match_declared(). */
static int
find_declared(const DeclaredList *list, const Etcdserverpb__MemberListResponse *members,
			  uint64_t id)
{
	for (size_t i = 0; i < members->n_members; i++)
	{
		const Etcdserverpb__Member *member = members->members[i];
		int found = DECLARED_NONE;

		if (member->id != id)
			continue;
		for (size_t k = 0; k < member->n_peerurls && found == DECLARED_NONE; k++)
			found = declared_find_url(list, member->peerurls[k]);
		return found != DECLARED_NONE ? found : declared_find_name(list, member->name);
	}
	return DECLARED_NONE;
}

void *
member_call_and_warn(const RpcMethod *method, const ProtobufCMessage *request, uint64_t id,
					 char *const *urls, size_t url_count)
{
	const Etcdserverpb__MemberListRequest listing = ETCDSERVERPB__MEMBER_LIST_REQUEST__INIT;
	/* These come first, because the endpoint may be the member that is removed. */
	const Etcdserverpb__MemberListResponse *members = ctl_call(&member_list_method, &listing.base);
	const Rusdpb__DeclareResponse *declared = fetch_declared();
	void *reply = ctl_call(method, request);
	DeclaredList *list = ctl_alloc(sizeof(*list));
	char error[DECLARED_ERROR_BYTES];
	const char *text, *command;
	int index;

	if (declared == NULL)
		declared = fetch_declared();
	if (declared == NULL || *declared->list == '\0' ||
		!declared_parse(declared->list, list, error) ||
		(index = find_declared(list, members, id)) == DECLARED_NONE)
		return reply;
	text = declared_with_urls(list, index, urls, url_count, ctl_alloc(DECLARED_BYTES));
	command = advised_line((Advised){"member declare", .added = advised_word("", text)});
	if (method == &member_remove_method)
		ctl_complain("Warning: " ADVICE_STILL_DECLARED ":%s", command);
	else if (!declared_has_urls(list, index, urls, url_count))
		ctl_complain("Warning: " ADVICE_DECLARED_ELSEWHERE ":%s", command);
	return reply;
}

/* ==== force-new-cluster ==== */

static const char *force_data_dir;

Flag force_new_cluster_flags[] = {
	{"data-dir", FLAG_TEXT, &force_data_dir, "data directory of the surviving member"}, {0}};

/* The server must be able to write the file, even if this command runs as root. */
static int
create_request(const char *member_dir, const char *owned_file, const char *path)
{
	int directory = open(member_dir, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
	struct stat owner;
	int file = -1;

	if (directory >= 0 && fstatat(directory, owned_file, &owner, 0) == 0 &&
		(unlink(path) == 0 || errno == ENOENT))
		file = open(path, O_RDONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
	if (file < 0 || (geteuid() == 0 && fchown(file, owner.st_uid, owner.st_gid) != 0) ||
		fsync(file) != 0 || fs_sync_directory(directory) != 0)
	{
		const char *error = strerror(errno);

		if (file >= 0)
			(void) unlink(path);
		ctl_fail(EXIT_ERROR, "%s: %s", path, error);
	}
	close(directory);
	return file;
}

static int
await_outcome(int file, const char *path)
{
	struct pollfd interrupt = {.fd = interrupt_fd(), .events = POLLIN};
	int64_t deadline = membership_deadline();
	char outcome[FORCE_OUTCOME_BYTES] = "";

	while (pread(file, outcome, sizeof(outcome) - 1, 0) == 0 && client_now() < deadline &&
		   poll(&interrupt, 1, POLL_MS) <= 0)
		;
	/* A request that nobody waits for must not take effect much later. */
	(void) unlink(path);
	if (pread(file, outcome, sizeof(outcome) - 1, 0) <= 0 || outcome[0] == '\0')
		ctl_fail(EXIT_ERROR,
				 "the server has reported no outcome, and the request is withdrawn: see "
				 "the server log");
	outcome[strcspn(outcome, "\n")] = '\0';
	if (strncmp(outcome, FORCE_DONE, strlen(FORCE_DONE)) != 0)
		ctl_fail(EXIT_ERROR, "%s", escape_text(outcome));
	printf("Forced a new cluster: %s\n", escape_text(outcome + strlen(FORCE_DONE)));
	return 0;
}

int
run_force_new_cluster(int argc, char **argv)
{
	const char *member_dir, *path;
	pid_t server;
	int file;

	(void) argv;
	if (argc != 0 || force_data_dir == NULL)
		ctl_fail(EXIT_BAD_ARGS, "force-new-cluster needs --data-dir, and no arguments");
	if (data_is_etcd(force_data_dir))
		ctl_fail(EXIT_ERROR, "%s is an etcd data directory", force_data_dir);
	/* If locks do not work, fail before there is a request to leave behind. */
	(void) data_find_server(force_data_dir);
	member_dir = data_facts(force_data_dir)->data->path;
	path = ctl_printf("%s/" FORCE_FILE, member_dir);
	(void) interrupt_fd();
	puts("If writes may be lost, " SKIP_NOTICE ".  With N, an upgrade cannot be rolled back.");
	file = create_request(member_dir, CONTROL_FILE, path);
	server = data_find_server(force_data_dir);
	if (server > 0 && kill(server, SIGHUP) == 0)
		return await_outcome(file, path);
	/* The request would lie unseen until some later restart, when the peers may be down too. */
	if (server != 0)
	{
		(void) unlink(path);
		ctl_fail(EXIT_ERROR,
				 "a server uses this directory, but cannot be signaled: give the server's own "
				 "--data-dir, and run the command in its container and as its user; or stop it "
				 "first");
	}
	printf("Start the member within %d minutes to force a new cluster.  It refuses if a peer then "
		   "has a leader or a newer Raft log.\nThe outcome is in its server log and in %s.  "
		   "Remove that file to withdraw the request.\n",
		   ORDER_VALID_MINUTES, path);
	return 0;
}

/* ==== bootstrap ==== */

static const char *bootstrap_data_dir;

Flag bootstrap_flags[] = {
	{"data-dir", FLAG_TEXT, &bootstrap_data_dir, "data directory of the empty member"}, {0}};

int
run_bootstrap(int argc, char **argv)
{
	const DirFacts *facts;
	const char *member_dir;

	(void) argv;
	if (argc != 0 || bootstrap_data_dir == NULL)
		ctl_fail(EXIT_BAD_ARGS, "bootstrap needs --data-dir, and no arguments");
	facts = data_facts(bootstrap_data_dir);
	member_dir = facts->member.path;
	if (facts->member.has_control || facts->top.has_control)
		ctl_fail(EXIT_ERROR, "%s has the data of a member, which starts without this command",
				 bootstrap_data_dir);
	/* The order must answer a refusal that the operator has seen. */
	if (access(ctl_printf("%s/" DATADIR_LOCK_FILE, member_dir), F_OK) != 0)
		ctl_fail(EXIT_ERROR, "%s: %s; start the member first, and read why it does not bootstrap",
				 member_dir, strerror(errno));
	close(create_request(member_dir, DATADIR_LOCK_FILE,
						 ctl_printf("%s/" BOOTSTRAP_FILE, member_dir)));
	printf("For %d minutes, this member may start an empty cluster despite signs of an earlier "
		   "one.  Start it, unless it is waiting.\n",
		   ORDER_VALID_MINUTES);
	return 0;
}
