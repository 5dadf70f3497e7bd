/*
 * budget.c
 *	  The budget commands: quotas and rate limits of users and prefixes.
 *
 * src/bin/rusdctl/budget.c
 */
#include "rusd_fe.h"

#include "base/utils/units.h"
#include "ctl.h"

/* The server removes a limit that is set to this. */
#define NO_LIMIT UINT64_MAX

static const char *bytes_text = "", *connections_text = "", *watches_text = "", *writes_text = "";

static Flag set_flags[] = {
	{"bytes", FLAG_TEXT, &bytes_text,
	 "storage quota of a prefix, excluding old versions, in bytes, KiB, MiB or GiB"},
	{"connections", FLAG_TEXT, &connections_text, "maximum connections of a user per member"},
	{"watches", FLAG_TEXT, &watches_text, "maximum watches of a user per member"},
	{"writes", FLAG_TEXT, &writes_text, "rate limit of a user in writes per second"},
	{0}};

/* ---- set, remove ---- */

/* Parsed from "user NAME" or "prefix PREFIX".  The unused field is empty. */
typedef struct BudgetOwner
{
	char *user;
	ProtobufCBinaryData prefix;
} BudgetOwner;

static BudgetOwner
parse_owner(int argc, char **argv, const char *command)
{
	static char no_user[1];
	bool is_user = argc == 2 && strcmp(argv[0], "user") == 0;

	if (argc != 2 || *argv[1] == '\0' || (!is_user && strcmp(argv[0], "prefix") != 0))
		ctl_fail(
			EXIT_BAD_ARGS,
			"budget %s command requires \"user\" and a name, or \"prefix\" and a prefix, as its "
			"arguments",
			command);
	if (is_user)
		return (BudgetOwner){.user = argv[1]};
	return (BudgetOwner){.user = no_user, .prefix = {strlen(argv[1]), (uint8_t *) argv[1]}};
}

/* Returns 0 if the flag was not given. */
static uint64_t
parse_limit(const char *flag, const char *text)
{
	int64_t limit;

	if (*text == '\0')
		return 0;
	if (strcmp(text, "none") == 0)
		return NO_LIMIT;
	if (!size_parse(text, &limit) || limit <= 0)
		ctl_fail(EXIT_BAD_ARGS,
				 "invalid --%s: \"%s\" is neither a positive number (optionally with KiB, MiB, GiB "
				 "or TiB) nor \"none\"",
				 flag, text);
	return (uint64_t) limit;
}

static int
print_budget_change(const void *reply, char **argv, const char *done)
{
	bool is_user = strcmp(argv[0], "user") == 0;

	print_change(reply,
				 (Field){is_user ? "USER" : "PREFIX", NULL, NULL, FIELD_TEXT, .text = argv[1]},
				 ctl_printf("Budget of %s %s %s", argv[0], argv[1], done));
	return 0;
}

/* The budget is already set, so a failed lookup only costs the warning. */
static void
warn_if_exempt(char *name)
{
	Etcdserverpb__AuthUserGetRequest request = ETCDSERVERPB__AUTH_USER_GET_REQUEST__INIT;
	const Etcdserverpb__AuthUserGetResponse *user;
	bool is_exempt = strcmp(name, "root") == 0; /* it gets the role before authentication starts */

	request.name = name;
	user = ctl_attempt(&user_get_method, &request.base, &(CtlError){0});
	for (size_t i = 0; user != NULL && i < user->n_roles; i++)
		is_exempt |= strcmp(user->roles[i], "root") == 0;
	if (is_exempt)
		fprintf(
			stderr,
			"Warning: this budget has no effect on %s: the root role is exempt from user budgets\n",
			name);
}

static int
run_budget_set(int argc, char **argv)
{
	Rusdpb__BudgetSetRequest request = RUSDPB__BUDGET_SET_REQUEST__INIT;
	BudgetOwner owner = parse_owner(argc, argv, "set");
	const void *reply;

	request.user = owner.user;
	request.prefix = owner.prefix;
	request.bytes = parse_limit("bytes", bytes_text);
	request.writes = parse_limit("writes", writes_text);
	request.watches = parse_limit("watches", watches_text);
	request.connections = parse_limit("connections", connections_text);
	reply = ctl_call(&budget_set_method, &request.base);
	if (*owner.user != '\0')
		warn_if_exempt(owner.user);
	return print_budget_change(reply, argv, "updated");
}

static int
run_budget_remove(int argc, char **argv)
{
	Rusdpb__BudgetRemoveRequest request = RUSDPB__BUDGET_REMOVE_REQUEST__INIT;
	BudgetOwner owner = parse_owner(argc, argv, "remove");

	request.user = owner.user;
	request.prefix = owner.prefix;
	return print_budget_change(ctl_call(&budget_remove_method, &request.base), argv, "removed");
}

/* ---- list ---- */

size_t
budget_rows(const Rusdpb__Budget *budget, BudgetRow rows[BUDGET_ROWS_MAX])
{
	size_t count = 0;

	if (budget->bytes != 0)
		rows[count++] =
			(BudgetRow){"bytes", human_bytes(budget->bytes), human_bytes(budget->used_bytes)};
	if (budget->writes != 0)
		rows[count++] = (BudgetRow){"writes/s", decimal(budget->writes), ""};
	if (budget->watches != 0)
		rows[count++] =
			(BudgetRow){"watches", decimal(budget->watches), decimal(budget->used_watches)};
	if (budget->connections != 0)
		rows[count++] = (BudgetRow){"connections", decimal(budget->connections),
									decimal(budget->used_connections)};
	return count;
}

static void
print_budget_fields(const Rusdpb__Budget *budget)
{
	const Field fields[] = {
		{NULL, "User", NULL, FIELD_TEXT, .text = budget->user},
		{NULL, "Prefix", NULL, FIELD_BYTES, .bytes = budget->prefix},
		{NULL, "Bytes", NULL, FIELD_NUMBER, budget->bytes},
		{NULL, "UsedBytes", NULL, FIELD_NUMBER, budget->used_bytes},
		{NULL, "Writes", NULL, FIELD_NUMBER, budget->writes},
		{NULL, "Watches", NULL, FIELD_NUMBER, budget->watches},
		{NULL, "UsedWatches", NULL, FIELD_NUMBER, budget->used_watches},
		{NULL, "Connections", NULL, FIELD_NUMBER, budget->connections},
		{NULL, "UsedConnections", NULL, FIELD_NUMBER, budget->used_connections}};

	print_fields(fields, lengthof(fields));
	putchar('\n');
}

static int
run_budget_list(int argc, char **argv)
{
	Rusdpb__BudgetListRequest request = RUSDPB__BUDGET_LIST_REQUEST__INIT;
	const Rusdpb__BudgetListResponse *list;
	Table table = table_begin((const char *const[]){"BUDGET", "LIMIT", "USED", "OF", "NAME"}, 5);

	(void) argv;
	if (argc != 0)
		ctl_fail(EXIT_BAD_ARGS, "budget list command requires no arguments");
	list = ctl_call(&budget_list_method, &request.base);
	if (print_encoded(&list->base))
		return 0;
	if (ctl.format == OUTPUT_FIELDS)
		print_header(list->header, (Field){0});
	for (size_t i = 0; i < list->n_budgets; i++)
	{
		const Rusdpb__Budget *budget = list->budgets[i];
		bool is_user = *budget->user != '\0';
		const ProtobufCBinaryData user = {strlen(budget->user), (uint8_t *) budget->user};
		const char *name = table_bytes(is_user ? user : budget->prefix);
		BudgetRow rows[BUDGET_ROWS_MAX];

		if (ctl.format == OUTPUT_FIELDS)
			print_budget_fields(budget);
		for (size_t k = 0, count = budget_rows(budget, rows); k < count; k++)
			table_add(&table, (const char *const[]){rows[k].what, rows[k].limit, rows[k].used,
													is_user ? "user" : "prefix", name});
	}
	if (ctl.format != OUTPUT_FIELDS)
		print_for_people(&table);
	return 0;
}

const Command budget_group[] = {
	{"list", "", "List all budgets and their usage", run_budget_list},
	{"remove", "user NAME | prefix PREFIX", "Remove all limits of a user or a prefix",
	 run_budget_remove},
	{"set", "user NAME | prefix PREFIX", "Set quotas or rate limits for a user or a prefix",
	 run_budget_set, set_flags,
	 "Unspecified limits are unchanged; \"none\" removes a limit.  Users with the root role are\n"
	 "exempt.  Requires a rusd server."},
	{0}};
