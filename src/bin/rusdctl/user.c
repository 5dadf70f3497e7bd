/*
 * user.c
 *	  The commands about users and roles, and how passwords are asked for.
 *
 * src/bin/rusdctl/user.c
 */
#include "rusd_fe.h"

#include <fcntl.h>
#include <signal.h>
#include <strings.h>
#include <sys/signalfd.h>
#include <termios.h>
#include <unistd.h>

#include "base/utils/utf8.h"
#include "ctl.h"

/* ==== passwords ==== */

/*
 * Asks a person for a new password, twice.  Ends the program if it is empty, or if the two differ.
 * If `is_interactive` is false, reads the password once, and takes an empty one too.
 */
static const char *
ask_new_password(const char *user, bool is_interactive)
{
	const char *password;

	/* Scripts create users for certificates with an empty line, or no line at all. */
	if (!is_interactive && !isatty(STDIN_FILENO))
	{
		password = user_take_line(STDIN_FILENO);
		return password != NULL ? password : "";
	}
	password = ask_password(ctl_printf("Password of %s: ", user));
	if (!is_interactive)
		return password;
	if (*password == '\0')
		ctl_fail(EXIT_BAD_ARGS, "empty password");
	if (strcmp(password,
			   ask_password(ctl_printf("Type password of %s again for confirmation: ", user))) != 0)
		ctl_fail(EXIT_BAD_ARGS, "given passwords are different");
	return password;
}

/* ==== auth enable, disable, status ==== */

static void
refuse_arguments(int argc, const char *name)
{
	if (argc != 0)
		ctl_fail(EXIT_BAD_ARGS, "auth %s command does not accept any arguments", name);
}

static int
run_enable(int argc, char **argv)
{
	Etcdserverpb__AuthEnableRequest request = ETCDSERVERPB__AUTH_ENABLE_REQUEST__INIT;
	Etcdserverpb__AuthRoleAddRequest role = ETCDSERVERPB__AUTH_ROLE_ADD_REQUEST__INIT;
	Etcdserverpb__AuthUserGrantRoleRequest grant = ETCDSERVERPB__AUTH_USER_GRANT_ROLE_REQUEST__INIT;
	char root[] = "root";
	CtlError why;

	(void) argv;
	refuse_arguments(argc, "enable");
	if (ctl_attempt(&auth_enable_method, &request.base, &why) == NULL)
	{
		if (why.status != RUSD_ROOT_ROLE_NOT_EXIST)
			ctl_fail(why.exit_status, "%s", why.text);
		/* The user "root" gets the role "root", which may not exist yet. */
		role.name = grant.user = grant.role = root;
		if (ctl_attempt(&role_add_method, &role.base, &why) == NULL &&
			why.status != RUSD_ROLE_EXISTS)
			ctl_fail(why.exit_status, "%s", why.text);
		(void) ctl_call(&user_grant_role_method, &grant.base);
		(void) ctl_call(&auth_enable_method, &request.base);
	}
	puts("Authentication Enabled"); /* whatever --write-out says, as in etcdctl */
	return 0;
}

static int
run_disable(int argc, char **argv)
{
	Etcdserverpb__AuthDisableRequest request = ETCDSERVERPB__AUTH_DISABLE_REQUEST__INIT;

	(void) argv;
	refuse_arguments(argc, "disable");
	(void) ctl_call(&auth_disable_method, &request.base);
	puts("Authentication Disabled"); /* whatever --write-out says, as in etcdctl */
	return 0;
}

static int
user_run_status(int argc, char **argv)
{
	Etcdserverpb__AuthStatusRequest request = ETCDSERVERPB__AUTH_STATUS_REQUEST__INIT;
	const Etcdserverpb__AuthStatusResponse *reply;

	(void) argv;
	refuse_arguments(argc, "status");
	reply = ctl_call(&auth_status_method, &request.base);
	if (print_encoded(&reply->base))
		return 0;
	if (ctl.format == OUTPUT_SIMPLE)
	{
		printf("Authentication Status: %s\nAuthRevision: %" PRIu64 "\n", yes_no(reply->enabled),
			   reply->authrevision);
		return 0;
	}
	if (ctl.format == OUTPUT_FIELDS)
		print_header(reply->header, (Field){0});
	print_record(
		(const Field[]){{"ENABLED", "Enabled", NULL, FIELD_BOOL, reply->enabled != 0},
						{"AUTH REVISION", "AuthRevision", NULL, FIELD_NUMBER, reply->authrevision}},
		2);
	return 0;
}

const Command auth_group[] = {
	{"disable", "", "Disable authentication", run_disable,
	 .details = "Users and roles are preserved."},
	{"enable", "", "Enable authentication", run_enable,
	 .details = "The root user must exist.  It is granted the root role if necessary."},
	{"status", "", "Show whether authentication is enabled", user_run_status},
	{0}};

/* ==== what users and roles have in common ==== */

/* Returns the name of a user or role if it is the only argument.  Otherwise ends the program. */
static char *
name_argument(int argc, char **argv, const char *kind, const char *command)
{
	if (argc != 1)
		ctl_fail(EXIT_BAD_ARGS, "%s %s command requires %s name as its argument", kind, command,
				 kind);
	return argv[0];
}

/* Makes a change, and prints `sentence`, or a table with `name` in the column `what`. */
static int
user_change(const RpcMethod *method, const ProtobufCMessage *request, const char *what,
			const char *name, const char *sentence)
{
	print_change(ctl_call(method, request), (Field){what, NULL, NULL, FIELD_TEXT, .text = name},
				 sentence);
	return 0;
}

/* Runs "user delete", "role add" and "role delete", whose requests all have the name alone. */
static int
change_one(int argc, char **argv, const RpcMethod *method, bool is_role, const char *command,
		   const char *done)
{
	Etcdserverpb__AuthUserDeleteRequest request = ETCDSERVERPB__AUTH_USER_DELETE_REQUEST__INIT;

	request.name = name_argument(argc, argv, is_role ? "role" : "user", command);
	return user_change(method, &request.base, is_role ? "ROLE" : "USER", request.name,
					   ctl_printf("%s %s %s", is_role ? "Role" : "User", request.name, done));
}

static void
print_names(const Etcdserverpb__ResponseHeader *header, const char *fields, const char *column,
			char *const *names, size_t count)
{
	Table table = table_begin(&column, 1);

	if (ctl.format == OUTPUT_FIELDS)
	{
		print_header(header, (Field){0});
		printf("\"%s\" :", fields);
	}
	for (size_t i = 0; i < count; i++)
	{
		if (ctl.format == OUTPUT_FIELDS)
			printf(" %s", quoted(names[i], strlen(names[i])));
		else
			table_add(&table, (const char *const[]){names[i]});
	}
	if (ctl.format == OUTPUT_FIELDS)
		putchar('\n');
	else
		print_answer(&table);
}

/* Runs "user list" and "role list", whose messages have the same fields. */
static int
list_names(int argc, const char *kind, const RpcMethod *method, const char *fields,
		   const char *column)
{
	Etcdserverpb__AuthUserListRequest request = ETCDSERVERPB__AUTH_USER_LIST_REQUEST__INIT;
	const ProtobufCMessage *reply;
	const Etcdserverpb__AuthUserListResponse *list;

	if (argc != 0)
		ctl_fail(EXIT_BAD_ARGS, "%s list command requires no arguments", kind);
	reply = ctl_call(method, &request.base);
	list = (const Etcdserverpb__AuthUserListResponse *) reply;
	if (!print_encoded(reply))
		print_names(list->header, fields, column, list->users, list->n_users);
	return 0;
}

/* ==== role ==== */

static bool prefix, from_key;

static Flag permission_flags[] = {
	{"from-key", FLAG_BOOL, &from_key, "select all keys greater than or equal to KEY"},
	{"prefix", FLAG_BOOL, &prefix, "select all keys with the prefix KEY"},
	{0}};

/* in the order of Authpb__Permission__Type */
static const char *const types[] = {"READ", "WRITE", "READWRITE"};

/* ---- output ---- */

static bool
is_open(ProtobufCBinaryData end)
{
	return end.len == 1 && end.data[0] == 0;
}

static void
user_put_bytes(const char *before, ProtobufCBinaryData bytes, const char *behind)
{
	fputs(before, stdout);
	if (bytes.len > 0)
		fwrite(bytes.data, 1, bytes.len, stdout);
	fputs(behind, stdout);
}

static void
print_range_of(const Authpb__Permission *p)
{
	ProtobufCBinaryData end = prefix_end(p->key);

	user_put_bytes(p->range_end.len > 0 ? "\t[" : "\t", p->key, "");
	if (is_open(p->range_end))
		fputs(", <open ended>", stdout);
	else if (p->range_end.len > 0)
		user_put_bytes(", ", p->range_end, ")");
	if (p->key.len > 0 && end.len == p->range_end.len &&
		memcmp(end.data, p->range_end.data, end.len) == 0)
		user_put_bytes(" (prefix ", p->key, ")");
	putchar('\n');
}

/* Prints the permissions of a role, as role get does.  Fetches them unless `prefetched` is set. */
static void
print_role(const char *name, const Etcdserverpb__AuthRoleGetResponse *prefetched)
{
	Etcdserverpb__AuthRoleGetRequest request = ETCDSERVERPB__AUTH_ROLE_GET_REQUEST__INIT;
	const Etcdserverpb__AuthRoleGetResponse *r;
	Table table = table_begin((const char *const[]){"ROLE", "PERMISSION", "KEY", "RANGE END"}, 4);

	request.role = (char *) (uintptr_t) name;
	r = prefetched != NULL ? prefetched : ctl_call(&role_get_method, &request.base);
	if (print_encoded(&r->base))
		return;
	if (ctl.format == OUTPUT_SIMPLE)
	{
		printf("Role %s\n", name);
		for (unsigned kind = 0; kind < AUTHPB__PERMISSION__TYPE__READWRITE; kind++)
		{
			puts(kind == AUTHPB__PERMISSION__TYPE__READ ? "KV Read:" : "KV Write:");
			for (size_t i = 0; i < r->n_perm; i++)
				if (r->perm[i]->permtype == kind ||
					r->perm[i]->permtype == AUTHPB__PERMISSION__TYPE__READWRITE)
					print_range_of(r->perm[i]);
		}
		return;
	}
	if (ctl.format == OUTPUT_FIELDS)
		print_header(r->header, (Field){0});
	for (size_t i = 0; i < r->n_perm; i++)
	{
		const Authpb__Permission *p = r->perm[i];
		/* A server accepts any number as the type. */
		const char *type =
			p->permtype < lengthof(types) ? types[p->permtype] : decimal(p->permtype);

		if (ctl.format == OUTPUT_FIELDS)
			printf("\"PermType\" :  %s\n\"Key\" : %s\n\"RangeEnd\" : %s\n", type,
				   quoted(p->key.data, p->key.len), quoted(p->range_end.data, p->range_end.len));
		else
			table_add(&table, (const char *const[]){name, type, table_bytes(p->key),
													table_bytes(p->range_end)});
	}
	print_answer(&table);
}

/* ---- commands ---- */

static int
role_run_add(int argc, char **argv)
{
	return change_one(argc, argv, &role_add_method, true, "add", "created");
}

static int
role_run_delete(int argc, char **argv)
{
	return change_one(argc, argv, &role_delete_method, true, "delete", "deleted");
}

static int
role_run_get(int argc, char **argv)
{
	print_role(name_argument(argc, argv, "role", "get"), NULL);
	return 0;
}

static int
role_run_list(int argc, char **argv)
{
	(void) argv;
	return list_names(argc, "role", &role_list_method, "Roles", "ROLE");
}

/* The server refuses an empty key, so "\0" takes its place, the first possible key. */
static void
permission_range(int argc, char **argv, ProtobufCBinaryData *key, ProtobufCBinaryData *end)
{
	static uint8_t first[1];

	if (prefix && from_key)
		ctl_fail(EXIT_BAD_ARGS, "--from-key and --prefix flags are mutually exclusive");
	if (argc > 1 && (prefix || from_key))
		ctl_fail(EXIT_BAD_ARGS, "unexpected endkey argument with --%s flag",
				 prefix ? "prefix" : "from-key");
	key_range(argc, argv, prefix, from_key, key, end);
	if (key->len == 0)
		*key = (ProtobufCBinaryData){1, first};
}

static int
role_run_grant(int argc, char **argv)
{
	Etcdserverpb__AuthRoleGrantPermissionRequest request =
		ETCDSERVERPB__AUTH_ROLE_GRANT_PERMISSION_REQUEST__INIT;
	Authpb__Permission permission = AUTHPB__PERMISSION__INIT;
	size_t type = 0;

	if (argc < 3 || argc > 4)
		ctl_fail(EXIT_BAD_ARGS, "role grant command requires role name, permission type, and key "
								"[endkey] as its argument");
	while (type < lengthof(types) && strcasecmp(argv[1], types[type]) != 0)
		type++;
	if (type == lengthof(types))
		ctl_fail(EXIT_BAD_ARGS, "invalid permission type: %s", argv[1]);
	request.name = argv[0];
	request.perm = &permission;
	permission.permtype = (Authpb__Permission__Type) type;
	permission_range(argc - 2, argv + 2, &permission.key, &permission.range_end);
	return user_change(&role_grant_method, &request.base, "ROLE", request.name,
					   ctl_printf("Role %s updated", request.name));
}

static int
role_run_revoke(int argc, char **argv)
{
	Etcdserverpb__AuthRoleRevokePermissionRequest request =
		ETCDSERVERPB__AUTH_ROLE_REVOKE_PERMISSION_REQUEST__INIT;
	const char *what;

	if (argc < 2 || argc > 3)
		ctl_fail(EXIT_BAD_ARGS, "role revoke-permission command requires role name and key "
								"[endkey] as its argument");
	request.role = argv[0];
	permission_range(argc - 1, argv + 1, &request.key, &request.range_end);
	if (request.range_end.len == 0)
		what = ctl_printf("key %s", argv[1]);
	else if (is_open(request.range_end))
		what = ctl_printf("range [%s, <open ended>", argv[1]);
	else
		what = ctl_printf("range [%s, %.*s)", argv[1], (int) request.range_end.len,
						  (const char *) request.range_end.data);
	return user_change(&role_revoke_method, &request.base, "ROLE", request.role,
					   ctl_printf("Permission of %s is revoked from role %s", what, request.role));
}

const Command role_group[] = {
	{"add", "ROLE", "Create a role", role_run_add},
	{"delete", "ROLE", "Delete a role and revoke it from all users", role_run_delete},
	{"get", "ROLE", "Show the permissions of a role", role_run_get},
	{"grant-permission", "ROLE read|write|readwrite KEY [RANGE_END]",
	 "Grant a role read or write access to keys", role_run_grant, permission_flags,
	 "With RANGE_END, the permission covers [KEY, RANGE_END)."},
	{"list", "", "List the roles", role_run_list},
	{"revoke-permission", "ROLE KEY [RANGE_END]", "Revoke a permission from a role",
	 role_run_revoke, permission_flags, "KEY, RANGE_END and options must match the grant."},
	{0}};

/* ==== user ==== */

static bool is_interactive = true, no_password, with_permissions;
static const char *new_password = "";

static Flag add_flags[] = {
	{"interactive", FLAG_BOOL, &is_interactive,
	 "if false, read the password once from standard input", "true"},
	{"new-user-password", FLAG_SECRET, &new_password, "password of the user"},
	{"no-password", FLAG_BOOL, &no_password,
	 "create a user that authenticates only by certificate common name"},
	{0}};
static Flag passwd_flags[] = {{"interactive", FLAG_BOOL, &is_interactive,
							   "if false, read the password once from standard input", "true"},
							  {0}};
static Flag get_flags[] = {
	{"detail", FLAG_BOOL, &with_permissions, "also show the permissions of each role"}, {0}};

/* protobuf-c declares its texts without const, but does not change them. */
static char *
unchanged(const char *text)
{
	return (char *) (uintptr_t) text;
}

/* Adds a user.  The argument is USER or USER:PASSWORD. */
static int
user_run_add(int argc, char **argv)
{
	Etcdserverpb__AuthUserAddRequest request = ETCDSERVERPB__AUTH_USER_ADD_REQUEST__INIT;
	Authpb__UserAddOptions options = AUTHPB__USER_ADD_OPTIONS__INIT;
	char *colon;

	request.name = name_argument(argc, argv, "user", "add");
	request.options = &options;
	colon = strchr(request.name, ':');
	options.no_password = no_password;
	if (no_password)
		request.password = unchanged("");
	else if (*new_password != '\0')
		request.password = unchanged(new_password);
	else if (colon != NULL)
	{
		request.password = unchanged(concealed(colon + 1));
		*colon = '\0';
		if (*request.name == '\0')
			ctl_fail(EXIT_BAD_ARGS, "empty user name is not allowed");
	}
	else
		request.password = unchanged(ask_new_password(request.name, is_interactive));
	/* Otherwise "auth enable" would lock everybody out without notice. */
	if (!no_password && *request.password == '\0' && strcmp(request.name, "root") == 0)
		ctl_complain(
			"Warning: the password is empty: root will need a client certificate to log in");
	return user_change(&user_add_method, &request.base, "USER", request.name,
					   ctl_printf("User %s created", request.name));
}

static int
user_run_delete(int argc, char **argv)
{
	return change_one(argc, argv, &user_delete_method, false, "delete", "deleted");
}

static void
print_roles(char *const *names, size_t count)
{
	Etcdserverpb__AuthRoleGetRequest *requests = ctl_alloc((count + 1) * sizeof(*requests));
	Call *calls = ctl_alloc((count + 1) * sizeof(*calls));

	for (size_t i = 0; i < count; i++)
	{
		etcdserverpb__auth_role_get_request__init(&requests[i]);
		requests[i].role = names[i];
		calls[i].request = &requests[i].base;
	}
	ctl_prefetch(&role_get_method, calls, count);
	for (size_t i = 0; i < count; i++)
	{
		putchar('\n');
		print_role(names[i], calls[i].reply);
	}
}

static int
user_run_get(int argc, char **argv)
{
	Etcdserverpb__AuthUserGetRequest request = ETCDSERVERPB__AUTH_USER_GET_REQUEST__INIT;
	const Etcdserverpb__AuthUserGetResponse *reply;

	request.name = name_argument(argc, argv, "user", "get");
	reply = ctl_call(&user_get_method, &request.base);
	if (with_permissions)
	{
		printf("User: %s\n", request.name);
		print_roles(reply->roles, reply->n_roles);
	}
	else if (ctl.format == OUTPUT_SIMPLE)
		printf("User: %s\nRoles:%s%s\n", request.name, reply->n_roles > 0 ? " " : "",
			   joined(reply->roles, reply->n_roles, " "));
	else if (!print_encoded(&reply->base))
		print_names(reply->header, "Roles", "ROLE", reply->roles, reply->n_roles);
	return 0;
}

static int
user_run_list(int argc, char **argv)
{
	(void) argv;
	return list_names(argc, "user", &user_list_method, "Users", "USER");
}

static int
run_passwd(int argc, char **argv)
{
	Etcdserverpb__AuthUserChangePasswordRequest request =
		ETCDSERVERPB__AUTH_USER_CHANGE_PASSWORD_REQUEST__INIT;

	request.name = name_argument(argc, argv, "user", "passwd");
	request.password = unchanged(ask_new_password(request.name, is_interactive));
	if (*request.password == '\0')
		ctl_fail(EXIT_BAD_ARGS, "empty password");
	return user_change(&user_passwd_method, &request.base, "USER", request.name,
					   "Password updated");
}

/* Runs "user grant-role" and "user revoke-role", whose requests have the same fields. */
static int
change_roles(int argc, char **argv, const RpcMethod *method, const char *command,
			 const char *column, const char *done)
{
	Etcdserverpb__AuthUserGrantRoleRequest request =
		ETCDSERVERPB__AUTH_USER_GRANT_ROLE_REQUEST__INIT;

	if (argc != 2)
		ctl_fail(EXIT_BAD_ARGS, "user %s requires user name and role name as its argument",
				 command);
	request.user = argv[0];
	request.role = argv[1];
	return user_change(method, &request.base, column, request.role,
					   ctl_printf("Role %s is %s user %s", request.role, done, request.user));
}

static int
user_run_grant(int argc, char **argv)
{
	return change_roles(argc, argv, &user_grant_role_method, "grant command", "GRANTED",
						"granted to");
}

static int
user_run_revoke(int argc, char **argv)
{
	return change_roles(argc, argv, &user_revoke_role_method, "revoke-role", "REVOKED",
						"revoked from");
}

const Command user_group[] = {
	{"add", "USER[:PASSWORD]", "Create a user", user_run_add, add_flags,
	 "Prompts twice for the password if it is omitted."},
	{"delete", "USER", "Delete a user", user_run_delete},
	{"get", "USER", "Show the roles of a user", user_run_get, get_flags},
	{"grant-role", "USER ROLE", "Grant a role to a user", user_run_grant},
	{"list", "", "List the users", user_run_list},
	{"passwd", "USER", "Change the password of a user", run_passwd, passwd_flags,
	 "Prompts twice for the new password."},
	{"revoke-role", "USER ROLE", "Revoke a role from a user", user_run_revoke},
	{0}};
