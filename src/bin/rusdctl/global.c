/*
 * global.c
 *	  The options of all commands.
 *
 * src/bin/rusdctl/global.c
 */
#include "rusd_fe.h"

#include "ctl.h"

Ctl ctl = {.dial_timeout = 2 * NS_PER_S,
		   .command_timeout = 5 * NS_PER_S,
		   .access.connect = {.cacert = "",
							  .cert = "",
							  .key = "",
							  .keepalive_time = 2 * NS_PER_S,
							  .keepalive_timeout = 6 * NS_PER_S}};

/* ---- global flags ---- */

static const char *endpoints_text = "127.0.0.1:2379";
const char *format_text = "simple";
static const char *user_text = "";
static const char *password_text = "";
static const char *jwt_token = "", *discovery = "", *discovery_name = "";
static int64_t max_request_bytes, max_recv_bytes, lock_timeout;
static bool insecure_transport = true, insecure_discovery = true;

Flag global_flags[] = {
	{"auth-jwt-token", FLAG_SECRET, &jwt_token, "token to send with each request"},
	{"cacert", FLAG_TEXT, &ctl.access.connect.cacert,
	 "CA bundle for verifying the server; the system CAs by default"},
	{"cert", FLAG_TEXT, &ctl.access.connect.cert, "client certificate; requires --key"},
	{"command-timeout", FLAG_DURATION, &ctl.command_timeout,
	 "timeout for each request, including the wait for an endpoint", "5s"},
	{"debug", FLAG_BOOL, &ctl.debug, "log calls and their results to standard error"},
	{"dial-timeout", FLAG_DURATION, &ctl.dial_timeout, "timeout for connecting to an endpoint",
	 "2s"},
	{"discovery-srv", FLAG_TEXT, &discovery, "domain whose SRV records name the endpoints",
	 .letter = 'd'},
	{"discovery-srv-name", FLAG_TEXT, &discovery_name,
	 "suffix of the SRV service names _etcd-client-ssl and _etcd-client"},
	{"endpoints", FLAG_LIST, &endpoints_text,
	 "server addresses, comma-separated or repeated; the first to respond is used",
	 "127.0.0.1:2379"},
	{"help", FLAG_BOOL, &ctl.help, "show general or command help", .letter = 'h'},
	{"hex", FLAG_BOOL, &ctl.hex,
	 "print keys and values as \\xNN and IDs in hexadecimal (in JSON, only for member commands)"},
	{"insecure-discovery", FLAG_BOOL, &insecure_discovery,
	 "if false, --discovery-srv accepts only https endpoints with certificates for its domain",
	 "true"},
	{"insecure-skip-tls-verify", FLAG_BOOL, &ctl.access.connect.skip_verify,
	 "skip server certificate verification; implies TLS for endpoints without a scheme"},
	{"insecure-transport", FLAG_BOOL, &insecure_transport,
	 "if false, use TLS for endpoints without a scheme", "true"},
	{"keepalive-time", FLAG_DURATION, &ctl.access.connect.keepalive_time,
	 "idle time before pinging the server, at least 10s; 0: never", "2s"},
	{"keepalive-timeout", FLAG_DURATION, &ctl.access.connect.keepalive_timeout,
	 "how long to wait for a ping response before disconnecting", "6s"},
	{"key", FLAG_TEXT, &ctl.access.connect.key, "private key for --cert"},
	{"max-recv-bytes", FLAG_INT, &max_recv_bytes, "accepted for compatibility; no effect"},
	{"max-request-bytes", FLAG_INT, &max_request_bytes, "accepted for compatibility; no effect"},
	{"password", FLAG_SECRET, &password_text, "password of --user"},
	{"password-file", FLAG_TEXT, &ctl.access.password_file,
	 "file whose first line is the password of --user"},
	{"user", FLAG_SECRET, &user_text, "NAME[:PASSWORD]; prompts if the password is omitted"},
	{"version", FLAG_BOOL, &ctl.version, "print the version of this program"},
	{"write-out", FLAG_TEXT, &format_text, "simple, fields, json, protobuf or table", "simple",
	 "simple fields json protobuf table", 'w'},
	/* Only etcdutl has this one: main() gives it its name. */
	{NULL, FLAG_DURATION, &lock_timeout, "accepted for compatibility; no effect"},
	{0}};

void
global_flags_prepare(void)
{
	if (is_etcdutl())
		global_flags[lengthof(global_flags) - 2].name = "timeout";
}

/* ---- from options to ctl ---- */

void
set_tls(ConnectOptions *connect, bool insecure)
{
	bool files = *connect->cacert != '\0' || *connect->cert != '\0' || *connect->key != '\0';
	char *error = files ? connection_load_files(connect) : NULL;

	connect->tls = files || connect->skip_verify || !insecure;
	if (error != NULL)
		ctl_fail(EXIT_BAD_ARGS, "%s", error);
}

/* Uses the endpoints that --discovery-srv finds, and ignores --endpoints. */
static void
discover(void)
{
	const char *error;
	size_t count;
	char **found = discover_endpoints(discovery, discovery_name, &count, &error);

	if (found == NULL)
		ctl_fail(EXIT_ERROR, "%s", error);
	ctl.endpoints = ctl_alloc((count + 1) * sizeof(*ctl.endpoints));
	for (size_t i = 0; i < count; i++)
	{
		if (!insecure_discovery && strncmp(found[i], "http://", 7) == 0)
			ctl_complain("ignoring discovered insecure endpoint \"%s\"", found[i]);
		else
			ctl.endpoints[ctl.endpoint_count++] = found[i];
	}
	if (!insecure_discovery)
		ctl.access.connect.server_name = discovery;
	if (ctl.endpoint_count == 0)
		ctl_fail(EXIT_ERROR, "%s names only endpoints without TLS: see --insecure-discovery",
				 discovery);
}

static void
set_endpoints(void)
{
	static const struct
	{
		const char *option, **value;
	} files[] = {{"cert", &ctl.access.connect.cert},
				 {"key", &ctl.access.connect.key},
				 {"cacert", &ctl.access.connect.cacert}};
	char *text = ctl_printf("%s", endpoints_text);
	size_t count = 1;

	/*
	 * An option may name a file by an empty text, as --cacert=$CA does in a script that has not set
	 * CA.  The command must not go on as if nobody had asked for that certificate.
	 */
	for (size_t i = 0; i < lengthof(files); i++)
		if (is_given(files[i].option) && **files[i].value == '\0')
			ctl_fail(EXIT_BAD_ARGS, "empty string is passed to --%s option", files[i].option);
	set_tls(&ctl.access.connect, insecure_transport);
	if (*discovery != '\0')
	{
		discover();
		return;
	}
	for (const char *at = text; *at != '\0'; at++)
		count += *at == ',';
	ctl.endpoints = ctl_alloc(count * sizeof(*ctl.endpoints));
	for (char *one; (one = strsep(&text, ",")) != NULL;)
	{
		/* Some programs leave quotes around the value of a variable. */
		one += strspn(one, " \t\n\"");
		one[strcspn(one, " \t\n\"")] = '\0';
		if (*one != '\0')
			ctl.endpoints[ctl.endpoint_count++] = one;
	}
	if (ctl.endpoint_count == 0)
		ctl_fail(EXIT_BAD_ARGS, "no endpoints given");
}

void
set_user(Access *access, const char *user, const char *password, const char *question)
{
	const char *colon = strchr(user, ':');

	if (*user == '\0')
		return;
	access->user = user;
	access->question = question;
	if (*password != '\0')
		access->password = password; /* with --password, a colon belongs to the name of the user */
	else if (colon != NULL)
	{
		access->user = ctl_printf("%.*s", (int) (colon - user), user);
		access->password = colon + 1;
	}
}

void
set_cluster(void)
{
	ctl.access.jwt_token = *jwt_token != '\0' ? jwt_token : NULL;
	set_endpoints();
	set_user(&ctl.access, user_text, password_text, "Password: ");
}
