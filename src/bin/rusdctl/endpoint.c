/*
 * endpoint.c
 *	  The commands about endpoints.
 *
 * src/bin/rusdctl/endpoint.c
 */
#include "rusd_fe.h"

#include "admin.pb-c.h"
#include "base/format/entry.h"
#include "base/ipc/condition.h"
#include "base/ipc/repairs.h"
#include "ctl.h"

/* ==== asking all members ==== */

static const Etcdserverpb__MemberListResponse *any_member_list(void);

/* One endpoint's part of a command that asks all at once. */
typedef struct Inquiry
{
	Endpoint endpoint;
	MemberLink *link; /* for ask_members() */
	const RpcMethod *method;
	Call call;
	Client *client;
	bool is_starting;
	int64_t took_ns; /* for endpoint health */

	/* For the status table.  Each result may stay NULL. */
	bool wants_details;
	const char *metrics;
	const char *version;
	const Etcdserverpb__MemberListResponse *list;
} Inquiry;

static Answers ask_all(Inquiry *inquiries, const Endpoint *endpoints, size_t count,
					   const char *what);

/* Returns `count` copies of `model`, for ctl_at_once(). */
static Inquiry *
inquiries_begin(size_t count, Inquiry model)
{
	Inquiry *inquiries = ctl_alloc(count * sizeof(*inquiries));

	ctl_know_password(&ctl.access);
	for (size_t i = 0; i < count; i++)
		inquiries[i] = model;
	return inquiries;
}

static Answers
answers_of(const Inquiry *inquiries, size_t count)
{
	Endpoint *endpoints = ctl_alloc((count + 1) * sizeof(*endpoints));
	Answers answers = {.endpoints = endpoints, .count = count};

	answers.replies = ctl_alloc((count + 1) * sizeof(*answers.replies));
	answers.errors = ctl_alloc((count + 1) * sizeof(*answers.errors));
	for (size_t i = 0; i < count; i++)
	{
		endpoints[i] = inquiries[i].endpoint;
		answers.replies[i] = inquiries[i].call.reply;
		answers.errors[i] = answers.replies[i] == NULL ? inquiries[i].call.error.text : NULL;
		answers.failed |= answers.errors[i] != NULL;
	}
	return answers;
}

MemberLink *
all_members(size_t *count)
{
	const Etcdserverpb__MemberListResponse *list = any_member_list();
	MemberLink *members = ctl_alloc((list->n_members + 1) * sizeof(*members));

	*count = 0;
	for (size_t i = 0; i < list->n_members; i++)
		if (list->members[i]->n_clienturls > 0)
			members[(*count)++].endpoint =
				(Endpoint){list->members[i]->clienturls[0], list->members[i]};
	return members;
}

/* Connects to the first URL of the member that accepts a connection. */
static bool
connect_member(MemberLink *member, CtlError *error)
{
	const Etcdserverpb__Member *known = member->endpoint.member;

	if (member->client != NULL && client_is_lost(member->client))
		close_members(member, 1);
	for (size_t tried = 0; member->client == NULL && tried < known->n_clienturls; tried++)
	{
		member->endpoint.address = known->clienturls[member->url];
		member->client = ctl_open(member->endpoint.address, error);
		if (member->client == NULL)
			member->url = (member->url + 1) % known->n_clienturls;
	}
	return member->client != NULL;
}

void
ask_member_all(MemberLink *member, const RpcMethod *method, Call *calls, size_t count)
{
	CtlError error = {0};
	bool is_connected;

	while (count > 0 && calls[count - 1].reply != NULL)
		count--;
	is_connected = count > 0 && connect_member(member, &error);
	if (is_connected)
		ctl_try_all(member->client, method, calls, count);
	for (Call *call = calls; call < calls + count; call++)
	{
		if (call->reply != NULL)
			continue;
		if (!is_connected)
			call->error = error;
		else if (call->error.code == GRPC_UNIMPLEMENTED)
			call->error.text = NOT_RUSD;
		/* After an error, such as a timeout, the connection may be in any state. */
		close_members(member, 1);
	}
}

void *
ask_member(MemberLink *member, const RpcMethod *method, const ProtobufCMessage *request,
		   CtlError *error)
{
	Call call = {.request = request};

	ask_member_all(member, method, &call, 1);
	if (call.reply == NULL)
		*error = call.error;
	return call.reply;
}

static const char *explain_failure(const char *endpoint, const char *error, bool *is_starting);

static void
inquire_of_member(void *item)
{
	Inquiry *inquiry = item;

	ask_member_all(inquiry->link, inquiry->method, &inquiry->call, 1);
	inquiry->endpoint = inquiry->link->endpoint;
	/* A member that fetches a snapshot at its start shows its progress only there. */
	if (inquiry->method == &activity_method && inquiry->call.error.status == RUSD_DEADLINE_EXCEEDED)
		inquiry->call.error.text = explain_failure(inquiry->endpoint.address,
												   inquiry->call.error.text, &inquiry->is_starting);
}

Answers
ask_members(MemberLink *members, size_t count, const RpcMethod *method,
			const ProtobufCMessage *request)
{
	Inquiry *inquiries =
		inquiries_begin(count, (Inquiry){.method = method, .call.request = request});

	for (size_t i = 0; i < count; i++)
		inquiries[i].link = &members[i];
	ctl_at_once(inquire_of_member, inquiries, count, sizeof(*inquiries));
	return answers_of(inquiries, count);
}

void
expect_reply(const Answers *answers)
{
	for (size_t i = 0; i < answers->count; i++)
		if (answers->replies[i] != NULL)
			return;
	ctl_fail(EXIT_ERROR, "%s",
			 answers->count > 0 ? answers->errors[0] : "no member has a client URL");
}

void
complain_of_members(const Answers *answers)
{
	for (size_t i = 0; i < answers->count; i++)
		if (answers->replies[i] == NULL)
			ctl_complain("%s: %s", answers->endpoints[i].address, answers->errors[i]);
}

void
close_members(MemberLink *members, size_t count)
{
	for (size_t i = 0; i < count; i++)
	{
		client_close(members[i].client);
		members[i].client = NULL;
	}
}

/* ==== endpoint status ==== */

/*
 * In the formats simple, fields and json the output is the same as etcdctl's.  The table is the
 * same only if this program was called as etcdctl.  Otherwise the table is made for people: it
 * shows who leads, who lags by how much, and who is ill.  doc/reference/rusdctl.md explains each state.
 */

static uint64_t
endpoint_member_of(const Etcdserverpb__StatusResponse *r)
{
	return r->header != NULL ? r->header->member_id : 0;
}

#define STATUS_FIELDS 19

/* The fields are etcdctl's. */
static void
status_fields(Field fields[STATUS_FIELDS], const Etcdserverpb__StatusResponse *r,
			  const char *endpoint)
{
	const Etcdserverpb__DowngradeInfo *downgrade = r->downgradeinfo;
	const char *target = downgrade != NULL ? downgrade->targetversion : "";
	int64_t unused = r->dbsize > 0 ? 100 - r->dbsizeinuse * 100 / r->dbsize : 0;
	const char *errors = "";

	for (size_t i = 0; i < r->n_errors; i++)
		errors = ctl_printf("%s%s%s", errors, i > 0 ? " " : "",
							quoted(r->errors[i], strlen(r->errors[i])));
	memcpy(fields,
		   (const Field[STATUS_FIELDS]){
			   {"ENDPOINT", NULL, NULL, FIELD_TEXT, .text = endpoint},
			   {"ID", NULL, NULL, FIELD_ID, endpoint_member_of(r)},
			   {"VERSION", "Version", NULL, FIELD_TEXT, .text = r->version},
			   {"STORAGE VERSION", "StorageVersion", NULL, FIELD_TEXT, .text = r->storageversion},
			   {"DB SIZE", "DBSize", NULL, FIELD_SIZE, (uint64_t) r->dbsize},
			   {"IN USE", "DBSizeInUse", NULL, FIELD_SIZE, (uint64_t) r->dbsizeinuse},
			   {"PERCENTAGE NOT IN USE", NULL, NULL, FIELD_WORD,
				.text = ctl_printf("%d%%", (int) unused)},
			   {"QUOTA", "DBSizeQuota", NULL, FIELD_SIZE, (uint64_t) r->dbsizequota},
			   {"IS LEADER", NULL, NULL, FIELD_BOOL, r->leader == endpoint_member_of(r)},
			   {NULL, "Leader", NULL, FIELD_NUMBER, r->leader},
			   {"IS LEARNER", "IsLearner", NULL, FIELD_BOOL, r->islearner != 0},
			   {"RAFT TERM", NULL, NULL, FIELD_NUMBER, r->raftterm},
			   {"RAFT INDEX", "RaftIndex", NULL, FIELD_NUMBER, r->raftindex},
			   {"RAFT APPLIED INDEX", "RaftAppliedIndex", NULL, FIELD_NUMBER, r->raftappliedindex},
			   {"ERRORS", NULL, NULL, FIELD_WORD, .text = joined(r->errors, r->n_errors, ", ")},
			   {NULL, "Errors", NULL, FIELD_WORD, .text = ctl_printf("[%s]", errors)},
			   {NULL, "Endpoint", NULL, FIELD_TEXT, .text = endpoint},
			   {"DOWNGRADE TARGET VERSION", "DowngradeTargetVersion", NULL, FIELD_TEXT,
				.text = target},
			   {"DOWNGRADE ENABLED", "DowngradeEnabled", NULL, FIELD_BOOL,
				downgrade != NULL && downgrade->enabled}},
		   STATUS_FIELDS * sizeof(Field));
}

/* ---- members that do not respond to Status ---- */

#define STARTING "starting: "

/*
 * Adds the page /conditions to the error of a failed call.  A member serves it even while it is
 * starting, or has no quorum for a login.
 */
static const char *
explain_failure(const char *endpoint, const char *error, bool *is_starting)
{
	const char *page =
		http_get(endpoint, "/conditions", &ctl.access.connect,
				 Min(Min(ctl.dial_timeout, ctl.command_timeout), NS_PER_S), &(CtlError){0});
	const char *body = page != NULL ? strstr(page, "\r\n\r\n") : NULL;
	const char *all = "";
	char *rest;

	if (body == NULL || strstr(page, "X-Rusd-State: ") == NULL)
		return error;
	for (char *line = strtok_r(ctl_printf("%.4096s", body), "\r\n", &rest); line != NULL;
		 line = strtok_r(NULL, "\r\n", &rest))
		all = ctl_printf("%s%s%s", all, *all != '\0' ? ", " : "",
						 table_bytes((ProtobufCBinaryData){strlen(line), (uint8_t *) line}));
	*is_starting = strstr(page, "X-Rusd-State: starting") != NULL;
	if (*is_starting)
		return ctl_printf(STARTING "%s", all);
	return *all != '\0' ? ctl_printf("%s; the member reports: %s", error, all) : error;
}

/* ---- the table ---- */

const char *
endpoint_state_of(const Etcdserverpb__StatusResponse *r, uint64_t term, uint64_t lag)
{
	const char *state = "";

	if (r->leader == 0)
		state = ", no leader";
	if (r->raftterm < term)
		state = ctl_printf("%s, old term", state);
	if (lag > APPLY_BACKLOG_MAX)
		state = ctl_printf("%s, lagging", state);
	if (member_errors(r).is_ill)
		state = ctl_printf("%s, ill", state);
	return *state != '\0' ? state + 2 : "ok";
}

/* Nobody can ask the witness itself.  Returns what a member says of it, or "". */
static const char *
error_of_witness(const Answers *a)
{
	for (size_t i = 0; i < a->count; i++)
	{
		const Etcdserverpb__StatusResponse *r = (const void *) a->replies[i];

		if (r != NULL && member_errors(r).witness != NULL)
			return member_errors(r).witness;
	}
	return "";
}

/* Does the member advertise this endpoint, which may lack its scheme? */
static bool
advertises(const Etcdserverpb__Member *member, const char *address)
{
	for (size_t i = 0; i < member->n_clienturls; i++)
	{
		const char *url = member->clienturls[i], *host = strstr(url, "://");

		if (strcmp(url, address) == 0 || (host != NULL && strcmp(host + 3, address) == 0))
			return true;
	}
	return false;
}

/* A learner or an unreachable member has no list of its own. */
static const char *
name_of(const Inquiry *all, size_t count, const Inquiry *one)
{
	const Etcdserverpb__StatusResponse *status = one->call.reply;

	if (one->endpoint.member != NULL)
		return one->endpoint.member->name;
	for (const Inquiry *other = all; other < all + count; other++)
		for (size_t i = 0; other->list != NULL && i < other->list->n_members; i++)
			if (status != NULL ? other->list->members[i]->id == endpoint_member_of(status)
							   : advertises(other->list->members[i], one->endpoint.address))
				return other->list->members[i]->name;
	return "";
}

static void
add_silent_row(Table *table, const Answers *a, const Inquiry *inquiry, const char *name,
			   uint64_t term)
{
	const Etcdserverpb__Member *m = inquiry->endpoint.member;
	const char *address = inquiry->endpoint.address, *error = "", *state = "not started";
	const char *role = m != NULL && m->islearner ? "learner" : "";

	if (m != NULL && is_witness(m))
	{
		role = "witness";
		error = error_of_witness(a);
		state = *error != '\0' ? "ill" : term == 0 ? "unknown" : "ok";
	}
	else if (*address != '\0')
	{
		error = inquiry->call.error.text + (inquiry->is_starting ? strlen(STARTING) : 0);
		state = inquiry->is_starting ? "starting" : "unreachable";
	}
	if (m != NULL && *address == '\0')
		address = joined(m->peerurls, m->n_peerurls, ",");
	table_add(table, (const char *const[]){address, m != NULL ? hex_id(m->id) : "", role, state, "",
										   "", "", "", "", "", "", error, name, ""});
}

static void
print_status_table(const Answers *a, const Inquiry *inquiries)
{
	static const char *const head[] = {
		"ENDPOINT", "ID",      "ROLE",   "STATE", "LAG",    "RAFT TERM", "RAFT INDEX",
		"VERSION",  "DB SIZE", "IN USE", "QUOTA", "ERRORS", "NAME",      "RUSD VERSION"};
	Table table = table_begin(head, lengthof(head));
	const Etcdserverpb__StatusResponse *leader = NULL;
	uint64_t term = 0, index = 0; /* the highest of all answers */

	for (size_t i = 0; i < a->count; i++)
	{
		const Etcdserverpb__StatusResponse *r = (const void *) a->replies[i];

		term = Max(term, r != NULL ? r->raftterm : 0);
		index = Max(index, r != NULL ? r->raftindex : 0);
		if (r != NULL && r->leader == endpoint_member_of(r) && r->raftterm == term)
			leader = r;
	}
	/* A follower's index is higher only because it has responded later, as after a restart. */
	if (leader != NULL && leader->raftterm == term)
		index = leader->raftindex;
	for (size_t i = 0; i < a->count; i++)
	{
		const Etcdserverpb__StatusResponse *r = (const void *) a->replies[i];
		const char *name = name_of(inquiries, a->count, &inquiries[i]);
		uint64_t lag;

		if (r == NULL)
		{
			add_silent_row(&table, a, &inquiries[i], name, term);
			continue;
		}
		lag = index - Min(index, r->raftappliedindex);
		table_add(&table, (const char *const[]){
							  a->endpoints[i].address, hex_id(endpoint_member_of(r)),
							  r->leader == endpoint_member_of(r) ? "leader"
							  : r->islearner                     ? "learner"
																 : "follower",
							  endpoint_state_of(r, term, lag), decimal(lag), decimal(r->raftterm),
							  decimal(r->raftindex), r->version, human_bytes((uint64_t) r->dbsize),
							  human_bytes((uint64_t) r->dbsizeinuse),
							  r->dbsizequota > 0 ? human_bytes((uint64_t) r->dbsizequota) : "",
							  joined(r->errors, r->n_errors, ", "), name,
							  inquiries[i].version != NULL ? inquiries[i].version : ""});
	}
	print_table(&table);
}

/* Returns a URL of the leader, or NULL.  Where only followers were asked, they know it. */
static const char *
leader_address(const Answers *a)
{
	const Etcdserverpb__MemberListRequest request = ETCDSERVERPB__MEMBER_LIST_REQUEST__INIT;
	const Etcdserverpb__MemberListResponse *list;
	const char *asked = NULL;
	uint64_t leader = 0;

	for (size_t i = 0; i < a->count; i++)
	{
		const Etcdserverpb__StatusResponse *r = (const void *) a->replies[i];

		if (r == NULL || r->leader == 0)
			continue;
		asked = a->endpoints[i].address;
		leader = r->leader;
		if (leader == endpoint_member_of(r))
			return asked;
	}
	list =
		asked == NULL ? NULL : ctl_ask(asked, &member_list_method, &request.base, &(CtlError){0});
	for (size_t i = 0; list != NULL && i < list->n_members; i++)
		if (list->members[i]->id == leader && list->members[i]->n_clienturls > 0)
			return list->members[i]->clienturls[0];
	return NULL;
}

/*
 * After an upgrade the cluster waits before it uses what only the new version knows.  Its leader
 * tells for what.  Servers that cannot tell it, and users who may not ask, see nothing here.
 */
static void
print_upgrade(const Answers *a)
{
	const Rusdpb__UpgradeRequest request = RUSDPB__UPGRADE_REQUEST__INIT;
	const char *address = leader_address(a);
	const Rusdpb__UpgradeResponse *upgrade;
	const char *missing = "";

	upgrade =
		address == NULL ? NULL : ctl_ask(address, &upgrade_method, &request.base, &(CtlError){0});
	if (upgrade == NULL || upgrade->level >= upgrade->newest)
		return;
	for (size_t i = 0; i < upgrade->n_waits_for; i++)
		missing = ctl_printf("%s%s%s", missing, i > 0 ? ", " : "", hex_id(upgrade->waits_for[i]));
	printf("Upgrade: the cluster has level %u, the new version supports %u. ", upgrade->level,
		   upgrade->newest);
	if (upgrade->n_waits_for > 0)
		printf("Waiting for members that are unreachable or run an older version: %s.\n", missing);
	else
		printf("The level rises in %s, or with finish-upgrade; rollback is possible until then.\n",
			   go_duration((int64_t) (upgrade->left_ms / 1000 * 1000 * NS_PER_MS)));
}

/* Returns the value of a metric with the label `file`, or 0 if the page lacks it. */
static uint64_t
metric_of_file(const char *page, const char *name, RepairFile file)
{
	const char *series = ctl_printf("\n%s{file=\"%s\"} ", name, repair_file_name(file));
	const char *line = strstr(page, series);

	return line != NULL ? strtoull(line + strlen(series), NULL, 10) : 0;
}

static void
print_restore(const char *metrics)
{
	const char *line = strstr(metrics, "\nrusd_restore_timestamp_seconds{");
	char source[256], revision[24], reached[40];

	if (line != NULL &&
		sscanf(strchr(line, '{'), "{source=\"%255[^\"]\",revision=\"%23[0-9]\",reached=\"%39[^\"]",
			   source, revision, reached) == 3)
		printf("  Restored from %s, up to revision %s (%s).\n", source, revision, reached);
}

static void
print_notices(const char *address, const char *metrics)
{
	static const struct
	{
		ConditionEffect effect;
		const char *series;
		const char *text;
	} conditions[] = {
#define RUSD_CONDITION(symbol, name, effect, detail, text)                                         \
	{EFFECT_##effect, "\nrusd_condition{condition=\"" name "\"} 1", text},
#include "base/ipc/conditionlist.h"
#undef RUSD_CONDITION
	};

	for (size_t i = 0; i < lengthof(conditions); i++)
		if (conditions[i].effect == EFFECT_NOTICE && strstr(metrics, conditions[i].series) != NULL)
		{
			printf("Warning from %s: %s.\n", address, conditions[i].text);
			if (i == CONDITION_RESTORED)
				print_restore(metrics);
		}
}

/* Repairs and notices are not in the Status response, so that the member stays ok. */
static void
print_footnotes(const Inquiry *inquiries, size_t count)
{
	for (size_t i = 0; i < count; i++)
	{
		const char *address = inquiries[i].endpoint.address, *page = inquiries[i].metrics;
		const char *all = "";

		for (RepairFile file = 0; page != NULL && file < REPAIR_FILE_COUNT; file++)
		{
			uint64_t found = metric_of_file(page, "rusd_corruptions_total", file);
			uint64_t repaired = metric_of_file(page, "rusd_repairs_total", file);

			if (found > 0 || repaired > 0)
				all = ctl_printf("%s%s%s: %" PRIu64 " found, %" PRIu64 " repaired", all,
								 *all != '\0' ? "; " : "", repair_file_name(file), found, repaired);
		}
		if (*all != '\0')
			printf("Corruption on %s since it started (%s). Check its disk.\n", address, all);
		if (page != NULL)
			print_notices(address, page);
	}
}

/* ---- the command ---- */

static int
endpoint_run_status(int argc, char **argv)
{
	static const Etcdserverpb__StatusResponse none = ETCDSERVERPB__STATUS_RESPONSE__INIT;
	Etcdserverpb__StatusRequest request = ETCDSERVERPB__STATUS_REQUEST__INIT;
	bool for_people = ctl.format == OUTPUT_TABLE && !is_etcdctl();
	Field fields[STATUS_FIELDS];
	const Endpoint *endpoints;
	size_t count;
	Inquiry *inquiries;
	Table table;
	Answers a;

	(void) argv;
	expect_no_arguments(argc, "endpoint status");
	/* A script for etcd may take any error for a failed member. */
	request.warnings = !is_etcdctl();
	endpoints = chosen_endpoints(for_people, &count);
	inquiries = inquiries_begin(count, (Inquiry){.method = &status_method,
												 .call.request = &request.base,
												 .wants_details = for_people});
	a = ask_all(inquiries, endpoints, count, for_people ? NULL : "status");
	if (for_people)
	{
		print_status_table(&a, inquiries);
		print_upgrade(&a);
		print_footnotes(inquiries, count);
	}
	if (for_people || print_answers_encoded(&a, "Status"))
		return a.failed ? EXIT_ERROR : 0;
	status_fields(fields, &none, "");
	table = table_for(fields, lengthof(fields));
	for (size_t i = 0; i < count; i++)
	{
		const Etcdserverpb__StatusResponse *r = (const Etcdserverpb__StatusResponse *) a.replies[i];

		if (r == NULL)
			continue;
		if (ctl.format == OUTPUT_FIELDS)
			print_header(r->header, (Field){0});
		status_fields(fields, r, endpoints[i].address);
		table_add_fields(&table, fields, lengthof(fields));
	}
	print_answer(&table);
	return a.failed ? EXIT_ERROR : 0;
}

/* ==== endpoint health, hashkv ==== */

bool whole_cluster;
static int64_t hash_revision;

Flag cluster_flags[] = {
	{"cluster", FLAG_BOOL, &whole_cluster, "use all endpoints from the member list"}, {0}};

static Flag endpoint_hashkv_flags[] = {
	{"cluster", FLAG_BOOL, &whole_cluster, "use all endpoints from the member list"},
	{"rev", FLAG_INT, &hash_revision, "compute the hash at this revision", "0: now"},
	{0}};

/* ---- endpoints ---- */

/*
 * Asks the endpoints one after another for the list of members, and returns the first answer.
 * Unlike in etcdctl, this works even if the quorum is lost, because an endpoint does not ask the
 * other members.
 */
static const Etcdserverpb__MemberListResponse *
any_member_list(void)
{
	Etcdserverpb__MemberListRequest request = ETCDSERVERPB__MEMBER_LIST_REQUEST__INIT;
	const Etcdserverpb__MemberListResponse *reply;
	CtlError error;

	reply = ctl_attempt(&member_list_method, &request.base, &error);
	/* A member may accept connections, but fail to answer.  Another one may still know the list. */
	for (size_t i = 0; reply == NULL && i < ctl.endpoint_count; i++)
		reply = ctl_ask(ctl.endpoints[i], &member_list_method, &request.base, &(CtlError){0});
	if (reply != NULL)
		return reply;
	for (size_t i = 0; i < ctl.endpoint_count; i++)
	{
		const char *why = explain_failure(ctl.endpoints[i], "", &(bool){false});

		if (*why != '\0')
			error.text =
				ctl_printf("%s\n%s: %s", error.text, ctl.endpoints[i], why + strspn(why, "; "));
	}
	ctl_fail(EXIT_ERROR, "failed to fetch endpoints from etcd cluster member list: %s", error.text);
}

void
expect_no_arguments(int argc, const char *command)
{
	if (argc != 0)
		ctl_fail(EXIT_BAD_ARGS,
				 "%s command accepts no arguments: use --endpoints to select servers", command);
}

Endpoint *
chosen_endpoints(bool all, size_t *count)
{
	const Etcdserverpb__MemberListResponse *reply;
	Endpoint *list;
	size_t n = 0;

	if (!whole_cluster)
	{
		list = ctl_alloc(ctl.endpoint_count * sizeof(*list));
		for (; n < ctl.endpoint_count; n++)
			list[n].address = ctl.endpoints[n];
		*count = n;
		return list;
	}
	reply = any_member_list();
	for (size_t i = 0; i < reply->n_members; i++)
		n += Max(reply->members[i]->n_clienturls, 1);
	list = ctl_alloc((n + 1) * sizeof(*list));
	n = 0;
	for (size_t i = 0; i < reply->n_members; i++)
	{
		const Etcdserverpb__Member *m = reply->members[i];

		for (size_t k = 0; k < m->n_clienturls; k++)
			list[n++] = (Endpoint){m->clienturls[k], m};
		if (m->n_clienturls == 0 && all)
			list[n++] = (Endpoint){"", m};
	}
	*count = n;
	return list;
}

static void
inquiry_connect(void *item)
{
	Inquiry *inquiry = item;

	if (*inquiry->endpoint.address != '\0')
		inquiry->client = ctl_await(inquiry->endpoint.address, &inquiry->call.error);
}

static void
fetch_details(Inquiry *inquiry)
{
	static const char series[] = "\nrusd_version{version=\"";
	const Etcdserverpb__MemberListRequest members = ETCDSERVERPB__MEMBER_LIST_REQUEST__INIT;
	Rusdpb__FiguresRequest request = RUSDPB__FIGURES_REQUEST__INIT;
	const Rusdpb__FiguresResponse *figures;
	const char *at;

	if (inquiry->endpoint.member == NULL)
		inquiry->list =
			ctl_try(inquiry->client, &member_list_method, &members.base, &(CtlError){0});
	inquiry->metrics =
		http_get(inquiry->endpoint.address, "/metrics", &ctl.access.connect,
				 Min(Min(ctl.dial_timeout, ctl.command_timeout), 2 * NS_PER_S), &(CtlError){0});
	if (inquiry->metrics != NULL && (at = strstr(inquiry->metrics, series)) != NULL)
	{
		at += strlen(series);
		inquiry->version = ctl_printf("%.*s", (int) strcspn(at, "\"\n"), at);
		return;
	}
	/* With --listen-client-http-urls the port has no pages.  This call needs the root role. */
	request.since_ms = INT64_MAX;
	figures = ctl_try(inquiry->client, &figures_method, &request.base, &(CtlError){0});
	inquiry->version = figures != NULL ? figures->version : NULL;
}

static void
inquiry_ask(void *item)
{
	Inquiry *inquiry = item;
	Call *call = &inquiry->call;

	if (inquiry->client != NULL)
		call->reply = ctl_try(inquiry->client, inquiry->method, call->request, &call->error);
	if (call->reply != NULL && inquiry->wants_details)
		fetch_details(inquiry);
	client_close(inquiry->client);
	if (call->reply == NULL && call->error.text != NULL && inquiry->method == &status_method)
		call->error.text =
			explain_failure(inquiry->endpoint.address, call->error.text, &inquiry->is_starting);
}

/*
 * Sends the request to all endpoints, and prints errors.  `what` is the word for the request in
 * these errors, such as "status".  If it is NULL, no errors are printed.
 */
static Answers
ask_all(Inquiry *inquiries, const Endpoint *endpoints, size_t count, const char *what)
{
	Answers a;

	for (size_t i = 0; i < count; i++)
		inquiries[i].endpoint = endpoints[i];
	/* Connections and logins take different times, but the responses should show one moment. */
	ctl_at_once(inquiry_connect, inquiries, count, sizeof(*inquiries));
	ctl_at_once(inquiry_ask, inquiries, count, sizeof(*inquiries));
	a = answers_of(inquiries, count);
	for (size_t i = 0; i < count && what != NULL; i++)
		if (a.errors[i] != NULL)
			ctl_complain("Failed to get the %s of endpoint %s (%s)", what, endpoints[i].address,
						 a.errors[i]);
	return a;
}

bool
print_answers_encoded(const Answers *a, const char *name)
{
	const char *comma = "[";

	if (ctl.format != OUTPUT_JSON && ctl.format != OUTPUT_PROTOBUF)
		return false;
	for (size_t i = 0; i < a->count; i++)
	{
		if (a->replies[i] == NULL)
			continue;
		if (ctl.format == OUTPUT_PROTOBUF)
		{
			print_protobuf(a->replies[i], true);
			continue;
		}
		printf("%s{\"Endpoint\":", comma);
		print_json_text(a->endpoints[i].address);
		printf(",\"%s\":", name);
		print_json(a->replies[i]);
		putchar('}');
		comma = ",";
	}
	if (ctl.format == OUTPUT_JSON)
		puts(*comma == '[' ? "null" : "]"); /* as etcdctl does */
	return true;
}

/* ---- hashkv ---- */

static int
endpoint_run_hashkv(int argc, char **argv)
{
	Etcdserverpb__HashKVRequest request = ETCDSERVERPB__HASH_KVREQUEST__INIT;
	Field fields[] = {{"ENDPOINT", "Endpoint", NULL, FIELD_TEXT},
					  {"HASH", "Hash", NULL, FIELD_NUMBER},
					  {"HASH REVISION", "HashRevision", NULL, FIELD_SIGNED}};
	Table table = table_for(fields, lengthof(fields));
	const Endpoint *endpoints;
	const char *error = NULL; /* the error of the last endpoint that has failed */
	size_t count;
	Answers a;
	bool is_encoded;

	(void) argv;
	expect_no_arguments(argc, "endpoint hashkv");
	request.revision = hash_revision;
	endpoints = chosen_endpoints(false, &count);
	a = ask_all(
		inquiries_begin(count, (Inquiry){.method = &hashkv_method, .call.request = &request.base}),
		endpoints, count, "hash");
	is_encoded = print_answers_encoded(&a, "HashKV");
	for (size_t i = 0; i < count; i++)
	{
		const Etcdserverpb__HashKVResponse *r = (const Etcdserverpb__HashKVResponse *) a.replies[i];

		error = a.errors[i] != NULL ? a.errors[i] : error;
		if (r == NULL || is_encoded)
			continue;
		if (ctl.format == OUTPUT_FIELDS)
			print_header(r->header, (Field){0});
		fields[0].text = endpoints[i].address;
		fields[1].number = r->hash;
		fields[2].number = (uint64_t) r->hash_revision;
		table_add_fields(&table, fields, lengthof(fields));
	}
	print_answer(&table);
	if (error != NULL)
		ctl_fail(EXIT_ERROR, "%s", error);
	return 0;
}

/* ---- health ---- */

/*
 * Returns NULL if the endpoint is healthy, otherwise the reason why it is not.  An endpoint is
 * healthy even if it refuses our read because we have no permission (CLIENT-40).
 */
static const char *
ailment(const char *endpoint)
{
	Etcdserverpb__RangeRequest read = ETCDSERVERPB__RANGE_REQUEST__INIT;
	Etcdserverpb__AlarmRequest alarms = ETCDSERVERPB__ALARM_REQUEST__INIT;
	const Etcdserverpb__StatusRequest request = ETCDSERVERPB__STATUS_REQUEST__INIT;
	const Etcdserverpb__StatusResponse *status;
	const Etcdserverpb__AlarmResponse *reply;
	const char *error;
	CtlError failure;
	Client *client = ctl_await(endpoint, &failure);

	if (client == NULL)
		return failure.text;
	read.key = (ProtobufCBinaryData){6, (uint8_t *) (uintptr_t) "health"};
	if (ctl_try(client, &range_method, &read.base, &failure) == NULL &&
		failure.status != RUSD_PERMISSION_DENIED)
	{
		client_close(client);
		return failure.text;
	}
	/* etcdctl does not call Status here, so a user who may not call it must not fail the check. */
	status = ctl_try(client, &status_method, &request.base, &failure);
	error = status != NULL ? member_errors(status).unfit : NULL;
	reply = error != NULL ? NULL : ctl_try(client, &alarm_method, &alarms.base, &failure);
	client_close(client);
	if (error != NULL)
		return error;
	if (reply == NULL)
		return "Unable to fetch the alarm list";
	if (reply->n_alarms == 0)
		return NULL;
	error = "Active Alarm(s): ";
	for (size_t i = 0; i < reply->n_alarms; i++)
		error = ctl_printf("%s%s ", error, alarm_name(reply->alarms[i]->alarm));
	return error;
}

static void
inquire_of_health(void *item)
{
	Inquiry *inquiry = item;
	int64_t began = client_now();

	inquiry->call.error.text = ailment(inquiry->endpoint.address);
	inquiry->took_ns = client_now() - began;
}

static int
run_health(int argc, char **argv)
{
	Field fields[] = {{"ENDPOINT", "Endpoint", "endpoint", FIELD_TEXT},
					  {"HEALTH", "Health", "health", FIELD_BOOL},
					  {"TOOK", "Took", "took", FIELD_WORD},
					  {"ERROR", "Error", "error", FIELD_WORD}};
	Table table = table_for(fields, lengthof(fields));
	const Endpoint *endpoints;
	size_t count;
	Inquiry *inquiries;
	bool ill = false;

	(void) argv;
	expect_no_arguments(argc, "endpoint health");
	if (ctl.format == OUTPUT_PROTOBUF)
		ctl_fail(
			EXIT_UNSUPPORTED,
			"protobuf not supported as output format: etcd has no protobuf message for health");
	endpoints = chosen_endpoints(false, &count);
	inquiries = inquiries_begin(count, (Inquiry){0});
	for (size_t i = 0; i < count; i++)
		inquiries[i].endpoint = endpoints[i];
	ctl_at_once(inquire_of_health, inquiries, count, sizeof(*inquiries));
	for (size_t i = 0; i < count; i++)
	{
		const char *endpoint = endpoints[i].address;
		const char *wrong = inquiries[i].call.error.text;
		const char *took = go_duration(inquiries[i].took_ns);

		fields[0].text = endpoint;
		fields[1].number = wrong == NULL;
		fields[2].text = took;
		fields[3].text = wrong != NULL ? wrong : "";
		ill |= wrong != NULL;
		if (ctl.format == OUTPUT_JSON)
		{
			fputs(i == 0 ? "[{" : ",{", stdout);
			print_json_fields(fields, wrong != NULL ? 4 : 3);
			putchar('}');
		}
		else if (ctl.format != OUTPUT_SIMPLE)
			table_add_fields(&table, fields, lengthof(fields));
		else if (wrong == NULL)
			printf("%s is healthy: successfully committed proposal: took = %s\n", endpoint, took);
		else
			ctl_complain("%s is unhealthy: failed to commit proposal: %s", endpoint, wrong);
	}
	if (ctl.format == OUTPUT_TABLE)
		print_table(&table);
	else if (ctl.format == OUTPUT_JSON)
		puts(count > 0 ? "]" : "[]");
	if (ill)
		ctl_fail(EXIT_ERROR, "unhealthy cluster");
	return 0;
}

/* ---- the group ---- */

const Command endpoint_group[] = {
	{"hashkv", "", "Print the key history hash of each endpoint", endpoint_run_hashkv,
	 endpoint_hashkv_flags},
	{"health", "", "Check that each endpoint serves reads and has no alarm", run_health,
	 cluster_flags, "Exits with status 1 if any endpoint is unhealthy."},
	{"status", "", "Show the size, role and Raft position of each endpoint", endpoint_run_status,
	 cluster_flags,
	 "The table format shows the leader, replication lag in entries, and unhealthy members."},
	{0}};

bool
is_witness(const Etcdserverpb__Member *member)
{
	return member->n_peerurls == 1 &&
		   strncmp(member->peerurls[0], WITNESS_URL, strlen(WITNESS_URL)) == 0;
}

const char *
alarm_name(Etcdserverpb__AlarmType alarm)
{
	static const char *const names[] = {"NONE", "NOSPACE", "CORRUPT"};

	return (size_t) alarm < lengthof(names) ? names[alarm] : ctl_printf("%d", (int) alarm);
}
