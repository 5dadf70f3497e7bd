/*
 * test_config_guards.c
 *	  A security setting in a file, variable or flag takes effect or is reported [utils-7].
 *
 * test/unit/base/test_config_guards.c
 */
#include "rusd.h"

#include <unistd.h>

#include "../../../src/backend/base/utils/config_int.h"
#include "../fixtures/cmocka_all.h"
#include "../fixtures/config_fixture.h"

static void
unknown_keys_of_transport_security_are_reported(void **state)
{
	(void) state;
	file_reported(
		"name: a\nclient-transport-security:\n  client_cert_auth: true\n",
		"line 3: unknown key \"client-transport-security.client_cert_auth\", which may affect "
		"access control: did you mean \"client-transport-security.client-cert-auth\"?");
	file_reported(
		"peer-transport-security: {ca-path: x}\n",
		"line 1: unknown key \"peer-transport-security.ca-path\", which may affect access control");
	/* The right name in the wrong section. */
	file_reported("client-transport-security: {tls-min-version: TLS1.3}\n",
				  "line 1: unknown key \"client-transport-security.tls-min-version\", which may "
				  "affect access control: did you mean \"tls-min-version\"?");
	file_reported(
		"client-transport-security: {client-transport-security: {client-cert-auth: true}}\n",
		"line 1: unknown key \"client-transport-security.client-transport-security\", which may "
		"affect access control: did you mean \"client-transport-security\"?");
	/*
	 * An empty or false value cannot have been meant to keep anybody out.  The last key has no
	 * flag, because rusd behaves like that anyway.
	 */
	file_accepted("client-transport-security: {ca-file: , other: '', more: [], "
				  "skip-client-san-verification: true}\n");
	told("\"key\":\"client-transport-security.ca-file\",\"line\":1");
	file_refused(
		"client-transport-security: {skip-client-san-verification: maybe}\n",
		"line 1: \"client-transport-security.skip-client-san-verification\" must be true or "
		"false, but is a string");
}

static void
what_belongs_to_transport_security_is_reported_elsewhere(void **state)
{
	(void) state;
	/* The key is not indented, so the section is empty. */
	file_reported("client-transport-security:\nclient-cert-auth: true\n",
				  "line 2: unknown key \"client-cert-auth\", which may affect access control: did "
				  "you mean \"client-transport-security.client-cert-auth\"?");
	file_reported("peer-cert-allowed-cn: [a]\n",
				  "line 1: unknown key \"peer-cert-allowed-cn\", which may affect access control: "
				  "did you mean \"peer-transport-security.allowed-cn\"?");
	file_reported("clienttransportsecurity: {cert-file: a}\n",
				  "line 1: unknown key \"clienttransportsecurity\", which may affect access "
				  "control: did you mean \"client-transport-security\"?");
	/* The key is nested too deeply. */
	file_reported("name: a\nsecurity:\n  tls:\n  - trusted-ca-file: a\n",
				  "line 4: unknown key \"security.tls.-.trusted-ca-file\", which may affect access "
				  "control: did you mean \"client-transport-security.trusted-ca-file\"?");
	file_reported(
		"socket-options:\n  reuse-port: true\n  peer-transport-security: {auto-tls: true}\n",
		"line 3: unknown key \"socket-options.peer-transport-security\", which may affect access "
		"control: did you mean \"peer-transport-security\"?");
	/*
	 * A key with dots, as in other formats; then one that is nested more deeply than a line is
	 * long.
	 */
	file_reported(
		"client-transport-security.client-cert-auth: true\n",
		"line 1: unknown key \"client-transport-security\\.client-cert-auth\", which may affect "
		"access control: did you mean \"client-transport-security.client-cert-auth\"?");
	file_reported(
		"an-unknown-section-with-a-long-name:\n  and-a-second-one-that-is-as-long-as-it:\n"
		"    and-a-third-one-that-is-longer-than-the-two-before-it-are:\n"
		"      client-cert-auth: true\n",
		"line 4: unknown key \"...client-cert-auth\", which may affect access control: "
		"did you mean \"client-transport-security.client-cert-auth\"?");
	/* In a second document. */
	file_reported("---\n# a title\n---\nclient-transport-security: {client-cert-auth: true}\n",
				  "line 4: unknown key \"further document.client-transport-security\", which may "
				  "affect access control: did you mean \"client-transport-security\"?");
}

/* etcd passes over all keys of transport security at the top of a file.  What keeps nobody out may be there. */
static void
keys_without_restriction_are_passed_over_at_the_top(void **state)
{
	static const char *const harmless[] = {
		"cert-file: /c",
		"key-file: /k",
		"auto-tls: true",
		"auto_tls: false",
		"client-cert-file: /c",
		"client-key-file: /k",
		"client-cert-auth: false",
		"skip-client-san-verification: true",
		"peer-cert-file: /c",
		"peer-key-file: /k",
		"peer-auto-tls: true",
		"peer-client-cert-auth: false",
		"peer-skip-client-san-verification: true",
		"tls: {cert-file: /c, key-file: /k, client-cert-auth: false}",
	};
	static const char *const restricting[] = {
		"client-cert-auth: true",
		"trusted-ca-file: /a",
		"client-cert-allowed-hostname: a",
		"allowed-cn: a",
		"peer-client-cert-auth: true",
		"peer-trusted-ca-file: /a",
		"peer-cert-allowed-cn: a",
		"peer-cert-allowed-hostname: a",
		"tls: {cert-file: /c, client-cert-auth: true}",
		"client-transport-security: {certfile: /c}",
	};

	(void) state;
	for (size_t i = 0; i < lengthof(harmless); i++)
	{
		file_accepted(harmless[i]);
		told("unknown key in the configuration file - ignoring");
		assert_false(config_ignores_protection());
	}
	for (size_t i = 0; i < lengthof(restricting); i++)
	{
		write_config(restricting[i], strlen(restricting[i]));
		accepted(config_argument);
		assert_true(config_ignores_protection());
		told("which may affect access control");
	}
}

static void
misspelled_names_are_reported(void **state)
{
	(void) state;
	file_reported(
		"tls-min-verson: TLS1.3\n",
		"line 1: unknown key \"tls-min-verson\", which may affect access control: did you "
		"mean \"tls-min-version\"?");
	file_reported("cipher-suite: [a]\n", "line 1: unknown key \"cipher-suite\", which may affect "
										 "access control: did you mean \"cipher-suites\"?");
	file_reported("listen-client-url: http://127.0.0.1:1\n",
				  "line 1: unknown key \"listen-client-url\", which may affect access control: did "
				  "you mean \"listen-client-urls\"?");
	file_reported("auth_token: jwt\n",
				  "line 1: unknown key \"auth_token\", which may affect access "
				  "control: did you mean \"auth-token\"?");
}

/* Keys that people add for their own tools. */
static void
other_unknown_keys_are_passed_over(void **state)
{
	static const char *const names[] = {
		"initial-cluster-size", "tls", "auth", "ca", "x-vars",
	};
	char text[128];

	(void) state;
	for (size_t i = 0; i < lengthof(names); i++)
	{
		(void) snprintf(text, sizeof(text), "%s: {a: [b, {c: 1}]}\n", names[i]);
		file_accepted(text);
		told("unknown key in the configuration file - ignoring");
	}
	/* Templates: mappings and values that others name. */
	file_accepted("x-vars: {trusted-ca-file: &ca /a, server: &server {client-cert-auth: true}}\n"
				  "client-transport-security: {<<: *server, trusted-ca-file: *ca}\n");
	assert_true(config.client_cert_auth);
	assert_string_equal(config.trusted_ca_file, "/a");
	/* An anchor that nobody refers to does not turn a key at the top into a template. */
	file_accepted("trusted-ca-file: &ca /a\nclient-transport-security: {trusted-ca-file: *ca}\n");
	assert_string_equal(config.trusted_ca_file, "/a");
	file_reported("trusted-ca-file: &ca /a\n",
				  "line 1: unknown key \"trusted-ca-file\", which may affect access control: did "
				  "you mean \"client-transport-security.trusted-ca-file\"?");
	file_reported("client-transport-securty: &x {client-cert-auth: true}\n"
				  "peer-transport-security: *x\n",
				  "line 1: unknown key \"client-transport-securty\", which may affect access "
				  "control: did you mean \"client-transport-security\"?");
}

static void
values_that_mean_nothing_are_never_off(void **state)
{
	(void) state;
	file_refused(
		"client-transport-security: {client-cert-auth: \"true\"}\n",
		"line 1: \"client-transport-security.client-cert-auth\" must be true or false, but is a "
		"string");
	file_refused(
		"client-transport-security: {client-cert-auth: 1}\n",
		"line 1: \"client-transport-security.client-cert-auth\" must be true or false, but is a "
		"number");
	file_refused("client-transport-security: [client-cert-auth]\n",
				 "line 1: \"client-transport-security\" must be a mapping, but is a list");
	file_refused(
		"peer-transport-security: {allowed-cn: ['']}\n",
		"line 1: \"peer-transport-security.allowed-cn\" has an empty entry, or one with a comma, "
		"or is too long");
	file_reported("client-transport-security:\n  client-cert-auth:\n",
				  "line 2: \"client-transport-security.client-cert-auth\" has no value: set it to "
				  "true or false");
	file_accepted("client-transport-security: {client-cert-auth: on, auto-tls: No}\n");
	assert_true(config.client_cert_auth);
	assert_false(config.auto_tls);
}

/*
 * An empty entry may mean that nobody is allowed, or that there is no list.  With etcd nobody gets
 * in then.  rusd refuses the start if the list applies to a listener.
 */
static void
lists_of_names_have_no_holes(void **state)
{
	(void) state;
	accepted("--client-cert-allowed-hostname=");
	accepted("--peer-cert-allowed-cn=a,");
	told("--peer-cert-allowed-cn cannot take effect");
	refused("--listen-client-urls=https://127.0.0.1:1 --client-cert-allowed-hostname=",
			"--client-cert-allowed-hostname has an empty entry (set to \"\")");
	refused("--listen-peer-urls=https://127.0.0.1:1 --peer-cert-allowed-cn=a,",
			"--peer-cert-allowed-cn has an empty entry (set to \"a,\")");
	refused("--cipher-suites=,", "--cipher-suites has an empty entry (set to \",\")");
	accepted("--peer-cert-allowed-cn=a,b");
}

static void
misspelled_variables_are_reported(void **state)
{
	/* Kubernetes sets such variables for services, and some images have their own. */
	static const char *const others[] = {"ETCD_SERVICE_HOST",
										 "ETCD_SERVICE_PORT_CLIENT",
										 "ETCD_PORT_2379_TCP_ADDR",
										 "ETCD_CLIENT_SERVICE_HOST",
										 "ETCD_CLIENT_PORT",
										 "ETCD_PEER_SERVICE_PORT",
										 "ETCD_ROOT_PASSWORD",
										 "ETCD_CAFILE",
										 "ETCD_CLIENT_CA_FILE",
										 "ETCD_CERTFILE",
										 "ETCD_KEYFILE",
										 "ETCD_IMAGE_TAG",
										 "ETCD_ON_K8S",
										 "ETCD_CLUSTER_DOMAIN",
										 "ETCD_CONF_FILE",
										 "ETCD_DISABLE_PRESTOP",
										 "ETCD_SECRET",
										 "ETCD_HOST"};

	(void) state;
	(void) setenv("ETCD_CLIENT_CERT_AUT", "true", 1);
	reported("", "unknown environment variable ETCD_CLIENT_CERT_AUT, which may affect access "
				 "control; did you mean ETCD_CLIENT_CERT_AUTH?");
	(void) setenv("ETCD_CLIENT_CERT_AUT", "/certs/client.crt", 1);
	accepted("");
	not_told("may affect access control");
	(void) setenv("ETCD_CLIENT_CERT_AUT", "", 1);
	accepted("");
	not_told("may affect access control");
	(void) setenv("RUSD_TRUSTED-CA-FILE", "x", 1);
	reported("", "unknown environment variable RUSD_TRUSTED-CA-FILE, which may affect access "
				 "control; did you mean RUSD_TRUSTED_CA_FILE?");
	(void) unsetenv("RUSD_TRUSTED-CA-FILE");
	for (size_t i = 0; i < lengthof(others); i++)
		(void) setenv(others[i], "x", 1);
	accepted("");
	not_told("may affect access control");
	told("ETCD_CLIENT_PORT");
	(void) setenv("ETCD_CLIENT_CERT_AUTH", "yes", 1);
	refused(
		"",
		"invalid value \"yes\" for ETCD_CLIENT_CERT_AUTH: parse error: it must be true or false");
}

/*
 * Scripts keep a value in a variable of their own, and give it to the server as a flag.  A node without
 * an address listens on localhost alone.
 */
static void
a_misspelled_variable_is_harmless_where_nothing_is_lost(void **state)
{
	(void) state;
	(void) setenv("ETCD_LISTEN_PEER_URL", "http://127.0.0.1:1", 1);
	accepted("");
	not_told("may affect access control");
	/* Without the value, which may be a password. */
	told(
		"\"msg\":\"unrecognized environment variable\",\"environment-variable\":\"ETCD_LISTEN_PEER_"
		"URL\"");
	(void) setenv("ETCD_TRUSTED_CAFILE", "/ca", 1);
	reported("", "unknown environment variable ETCD_TRUSTED_CAFILE, which may affect access "
				 "control; did you mean ETCD_TRUSTED_CA_FILE?");
	accepted("--trusted-ca-file=/ca");
	not_told("may affect access control");
	(void) setenv("ETCD_TRUSTED_CA_FILE", "/ca", 1);
	accepted("");
	not_told("may affect access control");
}

static void
limits_without_effect_are_told(void **state)
{
	(void) state;
	accepted("--trusted-ca-file=a");
	told("an access control flag has no effect for a URL: without TLS, no certificates are "
		 "checked\",\"url\":\"http://localhost:2379\",\"flag\":\"trusted-ca-file\"");
	accepted("--peer-crl-file=a");
	told("\"url\":\"http://localhost:2380\",\"flag\":\"peer-crl-file\"");
	accepted("--listen-peer-urls=https://127.0.0.1:1 --peer-auto-tls");
	not_told("an access control flag");
}

static void
refused_with(const char *arguments, const char *part)
{
	assert_int_not_equal(parse(arguments), -1);
	told(part);
}

static void
reported_with(const char *arguments, const char *part)
{
	refused_with(config_keep_formatted("%s --strict-security", arguments), part);
	accepted(arguments);
	assert_true(config_ignores_protection());
	told(part);
}

/* Returns the arguments for this file and these flags. */
static const char *
next_to_file(const char *text, const char *flags)
{
	static char arguments[512];

	write_config(text, strlen(text));
	(void) snprintf(arguments, sizeof(arguments), "%s %s", flags, config_argument);
	return arguments;
}

/* Tries each restricting parameter, as a flag and as a variable. */
static void
restrictions_apply_next_to_a_file(void **state)
{
	(void) state;
	for (const Param *param = params; param < params + param_count; param++)
	{
		const char *value = param->type == PARAM_BOOL  ? (param->default_number ? "false" : "true")
							: param->type >= PARAM_INT ? "12"
							: param->type == PARAM_ORIGINS ? "http://a.example:1"
							: param->type == PARAM_WORD    ? "TLS1.3"
							: param->type == PARAM_ENUM    ? "refuse"
														   : "read";
		char text[128];
		const char *file = strcmp(param->flag, "peer-secret-file") != 0
							   ? "name: a\n"
							   : "listen-peer-urls: https://127.0.0.1:1\n"
								 "initial-advertise-peer-urls: https://127.0.0.1:1\n";

		if (param_role(param) != PARAM_RESTRICTS)
			continue;
		(void) snprintf(text, sizeof(text), "--%s=%s", param->flag, value);
		accepted(next_to_file(file, text));
		assert_false(param_is_default(param, &config));
		not_told("is ignored");
		param_variable(param, param_section(param)->own ? "RUSD_" : "ETCD_", text, sizeof(text));
		(void) setenv(text, value, 1);
		accepted(config_argument);
		assert_false(param_is_default(param, &config));
		not_told("is ignored");
		(void) unsetenv(text);
	}
	accepted(next_to_file("client-transport-security: {cert-file: , trusted-ca-file: ''}\n",
						  "--cert-file=c --trusted-ca-file=a"));
	assert_string_equal(config.cert_file, "c");
	assert_string_equal(config.trusted_ca_file, "a");
	accepted(next_to_file("name: a\n", "--root-password-file="));
	assert_true(config_is_set("root-password-file"));
}

static void
own_settings_apply_next_to_a_file(void **state)
{
	(void) state;
	(void) setenv("RUSD_BACKUP_INTERVAL", "1d", 1);
	(void) setenv("ETCD_ALLOW_BOOTSTRAP", "false", 1);
	(void) setenv("RUSD_ARCHIVE_DRI", "a", 1);
	accepted(next_to_file("archive-dir: ''\nbackup-interval: 24h",
						  "--archive-dir=a --sandbox=false --wal-keep-size=1000001"));
	assert_string_equal(config.archive_dir, "a");
	assert_int_equal(config.wal_keep_size, 1000001);
	assert_true(config.backup_interval > 0 && !config.allow_bootstrap && !config.sandbox);
	not_told("is ignored");
	told("unrecognized environment variable\",\"environment-variable\":\"RUSD_ARCHIVE_DRI");
	refused_with(next_to_file("allow-bootstrap: true", ""), "ETCD_ALLOW_BOOTSTRAP conflicts with");
	refused_with(next_to_file("archive-dir: b", "--archive-dir=a"), "--archive-dir conflicts with");
	refused_with(next_to_file("sandbox: false", "--sandbox"), "--sandbox conflicts with");
	refused_with(next_to_file("name: a", "--allow-bootstrap"), "is shadowed by");
	(void) setenv("ETCD_ALLOW_BOOTSTRAP", "no", 1);
	refused_with(config_argument, "for ETCD_ALLOW_BOOTSTRAP: parse error");
}

/* A new parameter in one of etcd's sections must not be missed. */
static void
own_settings_are_those_that_etcd_lacks(void **state)
{
	static char flags[1 << 14] = "\n";
	FILE *file = fopen("test/regress/etcd-3.7.4-flags", "r");

	(void) state;
	assert_non_null(file);
	assert_true(fread(flags + 1, 1, sizeof(flags) - 2, file) > 0);
	(void) fclose(file);
	for (const Param *param = params; param < params + param_count; param++)
		if (param_is_own(param) !=
			(strstr(flags, config_keep_formatted("\n%s\n", param->flag)) == NULL))
			fail_msg("param_is_own() is wrong for %s", param->flag);
}

static void
a_file_that_undoes_a_restriction_is_reported(void **state)
{
	static const char *const conflicts[][2] = {
		{"client-transport-security: {client-cert-auth: false}", "--client-cert-auth"},
		{"client-transport-security: {trusted-ca-file: a}", "--trusted-ca-file=b"},
		{"tls-min-version: TLS1.2", "--tls-min-version=TLS1.3"},
		{"experimental-peer-skip-client-san-verification: true",
		 "--peer-skip-client-san-verification=false"},
		{"name: a", "--listen-client-urls=https://127.0.0.1:1"},
	};
	char want[128];

	(void) state;
	for (size_t i = 0; i < lengthof(conflicts); i++)
	{
		(void) snprintf(want, sizeof(want), "%.*s conflicts with the configuration file",
						(int) strcspn(conflicts[i][1], "="), conflicts[i][1]);
		reported_with(next_to_file(conflicts[i][0], conflicts[i][1]), want);
	}
	refused_with(next_to_file("name: a", "--audit-log-kinds=all"), "must be a list of read");
	reported_with(next_to_file("name: a", "--cipher-suites="), "has an empty entry");
	(void) setenv("ETCD_TLS_MIN_VERSION", "TLSv1.2", 1);
	reported_with(config_argument, "ETCD_TLS_MIN_VERSION: unknown tls-min-version");
	assert_string_equal(config.tls_min_version, "TLS1.2");
	(void) unsetenv("ETCD_TLS_MIN_VERSION");
	(void) setenv("ETCD_CLIENT_CERT_AUTH", "true", 1);
	reported_with(next_to_file(conflicts[0][0], ""), "ETCD_CLIENT_CERT_AUTH conflicts with");
	reported_with(next_to_file("name: a", "--client-cert-auth"),
				  "ETCD_CLIENT_CERT_AUTH is shadowed");
	assert_true(config.client_cert_auth);
	(void) setenv("ETCD_CLIENT_CERT_AUTH", "yes", 1);
	reported_with(config_argument, "for ETCD_CLIENT_CERT_AUTH: parse error");
	/* Neither the same value, nor a weaker one, nor another certificate loses protection. */
	(void) setenv("ETCD_CLIENT_CERT_AUTH", "false", 1);
	accepted(next_to_file(
		"client-transport-security: {client-cert-auth: true, trusted-ca-file: a, cert-file: c}",
		"--trusted-ca-file=a --cert-file=d --peer-skip-client-san-verification --peer-auto-tls"));
	not_told("conflicts with");
	assert_true(config.client_cert_auth && !config.peer_skip_client_san_verification &&
				!config.peer_auto_tls);
	assert_string_equal(config.cert_file, "c");
}

static void
a_later_value_that_undoes_a_restriction_is_reported(void **state)
{
	(void) state;
	reported_with("--client-cert-auth --client-cert-auth=false", "is given twice");
	reported_with("--trusted-ca-file=a --trusted-ca-file=", "is given twice");
	reported_with("--client-crl-file=a --client-crl-file=b", "is given twice");
	accepted("--client-cert-auth=false --client-cert-auth --trusted-ca-file=a --trusted-ca-file=b "
			 "--bcrypt-cost=4 --bcrypt-cost=10 --sandbox=false --audit-log-users=");
	not_told("is given twice");
	(void) setenv("ETCD_CLIENT_CERT_AUTH", "true", 1);
	(void) setenv("RUSD_CLIENT_CERT_AUTH", "false", 1);
	reported_with("", "--client-cert-auth is given twice");
}

static void
a_root_password_is_never_ignored(void **state)
{
	static const char *const variables[][2] = {
		{"ETCD_ROOT_PASSWD", "did you mean ETCD_ROOT_PASSWORD_FILE?"},
		{"RUSD_ROT_PASSWORD", "did you mean RUSD_ROOT_PASSWORD_FILE?"},
		{"\xef\xbb\xbf"
		 "ETCD_ROOT_PASSWORD",
		 "byte order mark"},
	};
	static const char *const files[] = {"root-password: hunter2", "auth: {rootPassword: hunter2}",
										"client-transport-security: {root-password: hunter2}",
										"client-transport-securty: {root-password: hunter2}"};

	(void) state;
	for (size_t i = 0; i < lengthof(variables); i++)
	{
		(void) setenv(variables[i][0], "hunter2", 1);
		refused_with("", variables[i][1]);
		refused_with(next_to_file("name: a", ""), variables[i][1]);
		not_told("hunter2");
		(void) unsetenv(variables[i][0]);
	}
	for (size_t i = 0; i < lengthof(files); i++)
	{
		refused_with(next_to_file(files[i], ""), "which may affect access control");
		not_told("hunter2");
	}
	refused_with("--root-password-file=a --root-password-file=", "is given twice");
	refused_with(next_to_file("root-password-file: a", "--root-password-file=b"), "conflicts with");
	refused_with(next_to_file("root-password-file: a\nroot-password-file: b", ""), "is also set");
	refused_with(next_to_file("strict-security: false", "--strict-security"), "conflicts with");
	/* Other misspelled settings are only reported. */
	reported_with(next_to_file("audit_log: a", ""), "which may affect access control");
	reported_with(next_to_file("discovery-cacert: a", ""), "which may affect access control");
	(void) setenv("ETCD_AUDIT_LOG", "a", 1);
	reported_with(next_to_file("name: a", ""), "did you mean RUSD_AUDIT_LOG?");
}

#define CLIENT_TLS                                                                                 \
	"--listen-client-urls=https://127.0.0.1:1,http://127.0.0.1:2 "                                 \
	"--advertise-client-urls=https://127.0.0.1:1 --auto-tls "
#define PEER_TLS "--listen-peer-urls=https://127.0.0.1:3 --peer-cert-file=c --peer-key-file=k "

static void
restrictions_that_apply_to_nothing_are_reported(void **state)
{
	/* Flags, and the one that is reported. */
	static const char *const cases[][2] = {
		{"--client-cert-auth", "--client-cert-auth"},
		{"--cert-file=c --key-file=k --trusted-ca-file=a", "--trusted-ca-file"},
		{CLIENT_TLS "--client-crl-file=r", "--client-crl-file"},
		{"--peer-client-cert-auth --peer-trusted-ca-file=a", "--peer-client-cert-auth"},
		{"--listen-peer-urls=https://127.0.0.1:3 --peer-auto-tls --peer-trusted-ca-file=a",
		 "--peer-trusted-ca-file"},
		{PEER_TLS "--peer-cert-allowed-cn=a", "--peer-cert-allowed-cn"},
		{"--discovery-token=t --discovery-endpoints=http://127.0.0.1:4 --discovery-cacert=a",
		 "--discovery-cacert"},
		{"--audit-log-on-failure=refuse", "--audit-log-on-failure"},
		{CLIENT_TLS "--trusted-ca-file=a --client-crl-file=r", NULL},
		{PEER_TLS "--peer-auto-tls --peer-trusted-ca-file=a --peer-cert-allowed-cn=a", NULL},
		{"--peer-trusted-ca-file=a --cert-file=c --tls-min-version=TLS1.3", NULL},
		{"--discovery-cacert=a", NULL},
	};

	(void) state;
	for (size_t i = 0; i < lengthof(cases); i++)
	{
		if (cases[i][1] != NULL)
			reported_with(cases[i][0], config_keep_formatted("%s cannot take effect", cases[i][1]));
		else
			accepted(config_keep_formatted("%s --strict-security", cases[i][0]));
	}
}

#define LACKS "would lack a restriction"
#define CLIENT_PAIR "--cert-file=c --key-file=k "
#define PEER_PAIR "--peer-cert-file=c --peer-key-file=k "

/* A configuration with a setting that is lost.  The listen URL is added to the file, if there is one. */
typedef struct LostSetting
{
	const char *listener; /* client or peer */
	const char *scheme;
	const char *flags;
	const char *variable;
	const char *file;
} LostSetting;

/* Returns what parse() does. */
static int
parse_listening(const LostSetting *row, const char *host)
{
	const char *url = config_keep_formatted("%s://%s:1", row->scheme, host);
	const char *equals = row->variable != NULL ? strchr(row->variable, '=') : NULL;
	const char *name =
		equals != NULL
			? config_keep_formatted("%.*s", (int) (equals - row->variable), row->variable)
			: NULL;
	int result;

	if (name != NULL)
		assert_int_equal(setenv(name, equals + 1, 1), 0);
	result = parse(
		row->file != NULL
			? next_to_file(
				  config_keep_formatted("listen-%s-urls: '%s'\n%s", row->listener, url, row->file),
				  row->flags)
			: config_keep_formatted("--listen-%s-urls=%s --advertise-client-urls=http://a:1 %s",
									row->listener, url, row->flags));
	if (name != NULL)
		assert_int_equal(unsetenv(name), 0);
	return result;
}

static void
check_lost_settings(const LostSetting *rows, size_t count, bool restrict_access)
{
	static const char *const local[] = {"localhost", "127.8.9.1", "[::1]", "[::ffff:127.0.0.1]"};
	static const char *const exposed[] = {"0.0.0.0", "[::]", "192.0.2.1", "[::ffff:192.0.2.1]"};

	for (const LostSetting *row = rows; row < rows + count; row++)
		for (size_t i = 0; i < lengthof(local); i++)
		{
			if (parse_listening(row, local[i]) != -1 || !config_ignores_protection() ||
				parse_listening(row, exposed[i]) != (restrict_access ? 1 : -1))
				fail_msg("row %td: %s", row - rows, errors);
			told(restrict_access ? LACKS : "ignoring a security setting");
		}
}

#define CLIENTS_MTLS "client-transport-security: {cert-file: c, key-file: k, trusted-ca-file: a"
#define PEERS_MTLS "peer-transport-security: {cert-file: c, key-file: k, trusted-ca-file: a"

static void
a_lost_restriction_is_refused_beyond_loopback(void **state)
{
	static const LostSetting rows[] = {
		{"client", "http", "--client-cert-auth", NULL, NULL},
		{"client", "http", "", "ETCD_TRUSTED_CA_FILE=a", NULL},
		{"client", "http", "--client-crl-file=r", NULL, NULL},
		{"client", "http", "", NULL, "client-transport-security: {allowed-hostname: [a]}"},
		{"client-http", "http", "--trusted-ca-file=a", NULL, NULL},
		{"client", "https", "--auto-tls --client-crl-file=r", NULL, NULL},
		{"metrics", "https", "--auto-tls --client-cert-allowed-hostname=a", NULL, NULL},
		{"peer", "http", "--peer-client-cert-auth", NULL, NULL},
		{"peer", "http", "--peer-trusted-ca-file=a --peer-cert-allowed-cn=a", NULL, NULL},
		{"peer", "https", "--peer-auto-tls --peer-trusted-ca-file=a", NULL, NULL},
		{"peer", "https", "--peer-auto-tls --peer-client-cert-auth", NULL, NULL},
		{"peer", "https", PEER_PAIR "--peer-crl-file=r", NULL, NULL},
		{"peer", "https", PEER_PAIR "--peer-cert-allowed-hostname=a", NULL, NULL},
		/* Misspelled or misplaced. */
		{"client", "https", "--auto-tls", "ETCD_CLIENT_CERT_AUT=true", NULL},
		{"client", "https", "--auto-tls",
		 "\xef\xbb\xbf"
		 "ETCD_TRUSTED_CA_FILE=a",
		 NULL},
		{"peer", "https", PEER_PAIR "--peer-trusted-ca-file=a", "RUSD_PEER_CRLFILE=r", NULL},
		{"client", "https", CLIENT_PAIR, NULL, "client-transport-security: {client_cert_auth: on}"},
		{"client", "https", CLIENT_PAIR, NULL, "client-transport-security: {client-cert-auth: }"},
		{"client", "https", CLIENT_PAIR, NULL, "trusted-ca-file: a"},
		{"client", "https", CLIENT_PAIR, NULL, "a: b\n---\n" CLIENTS_MTLS "}"},
		{"client", "https", "", NULL, CLIENTS_MTLS ", crl-file: a}"},
		{"client", "https", "", NULL, CLIENTS_MTLS ", allowed_cn: a}"},
		{"peer", "https", "", NULL, PEERS_MTLS ", allowed-cns: [a]}"},
		{"peer", "https", "", NULL, PEERS_MTLS "}\nallowed-cn: [a]"},
		{"peer", "https", PEER_PAIR, NULL, "peer-transport-securty: {client-cert-auth: true}"},
		{"peer", "https", PEER_PAIR, NULL, "peer-transport-securty: &x {trusted-ca-file: a}"},
		/* Former names. */
		{"client", "https", CLIENT_PAIR, "ETCD_CA_FILE=a", NULL},
		{"client", "https", CLIENT_PAIR "--trusted-ca-file=", "ETCD_CA_FILE=a", NULL},
		{"client", "https", CLIENT_PAIR, "ETCD_CA_FILE=a", "name: a"},
		{"client", "https", CLIENT_PAIR, NULL, "client-transport-security: {ca-file: a}"},
		{"client", "https", CLIENT_PAIR, NULL, "ca-file: a"},
		{"peer", "https", PEER_PAIR, "ETCD_PEER_CA_FILE=a", NULL},
		{"peer", "https", PEER_PAIR, NULL, "peer-ca-file: a"},
		{"peer", "https", PEER_PAIR, NULL, "x: &ca a\npeer-transport-security: {ca-file: *ca}"},
		/* Replaced. */
		{"client", "https", "--auto-tls --trusted-ca-file=a --trusted-ca-file=", NULL, NULL},
		{"client", "https", "--client-crl-file=r", NULL, CLIENTS_MTLS "}\nclient-crl-file: s"},
		{"client", "https", "--client-crl-file=r", "ETCD_CLIENT_CRL_FILE=s", CLIENTS_MTLS "}"},
		{"client", "https", CLIENT_PAIR, "ETCD_CLIENT_CERT_AUTH=yes", "name: a"},
		{"client", "https", CLIENT_PAIR "--client-cert-auth", NULL,
		 "client-transport-security: {client-cert-auth: false}"},
		{"peer", "https", "--peer-cert-allowed-cn=a,", NULL, PEERS_MTLS "}"},
		{"peer", "https", "", NULL, PEERS_MTLS ", allowed-cn: a}\n" PEERS_MTLS "}"},
		{"peer", "https", "", NULL, "<<: {" PEERS_MTLS ", allowed-cn: a}}\n" PEERS_MTLS "}"},
	};

	(void) state;
	check_lost_settings(rows, lengthof(rows), true);
	refused_with("--listen-peer-urls=http://0.0.0.0:1 " PEER_PAIR "--peer-trusted-ca-file=a",
				 LACKS);
	refused_with("--listen-client-urls=http://0.0.0.0:1 --advertise-client-urls=http://a:1 "
				 "--listen-metrics-urls=https://0.0.0.0:2 --auto-tls --trusted-ca-file=a",
				 "http://0.0.0.0:1 " LACKS);
}

static void
other_lost_settings_are_only_reported(void **state)
{
	static const LostSetting rows[] = {
		/* The listener is not affected. */
		{"peer", "http", "--client-cert-auth", NULL, NULL},
		{"client", "http", "--peer-client-cert-auth", NULL, NULL},
		{"metrics", "http", "--trusted-ca-file=a", NULL, NULL},
		{"client", "http", "", NULL, "peer-transport-securty: {client-cert-auth: true}"},
		/* The setting does not limit who may connect. */
		{"client", "http", "--audit-log-on-failure=refuse", NULL, NULL},
		{"client", "http", "", NULL, "tls-min-verson: TLS1.3"},
		{"client", "http", "", NULL, "client-transport-security: {certfile: c, other: false}"},
		{"client", "http", "", NULL, "client-transport-securty: {auto-tls: true}"},
		{"client", "http", "", "ETCD_CLIENT_CERT_AUT=false", NULL},
		{"peer", "http", "--peer-client-cert-file=c", NULL, NULL},
		/* Another setting has the same effect. */
		{"client", "https", "", NULL, CLIENTS_MTLS ", client_cert_auth: true}"},
		{"client", "https", "--client-crl-file=r", "ETCD_CLIENT_CRL_FILE=r", CLIENTS_MTLS "}"},
		{"peer", "https", "", NULL, PEERS_MTLS "}\n" PEERS_MTLS "}"},
	};

	(void) state;
	check_lost_settings(rows, lengthof(rows), false);
	accepted("--listen-client-urls=unix:///a --advertise-client-urls=unix:///a --client-cert-auth");
	accepted("--listen-client-urls=http://0.0.0.0:1,https://0.0.0.0:1 " CLIENT_PAIR
			 "--advertise-client-urls=http://a:1 --trusted-ca-file=a --strict-security");
	accepted("--listen-peer-urls=http://0.0.0.0:1 --peer-client-cert-file=c "
			 "--peer-client-key-file=k --peer-trusted-ca-file=a --strict-security");
	accepted(
		"--listen-peer-urls=http://0.0.0.0:1 --initial-advertise-peer-urls=https://a:1 " PEER_PAIR
		"--peer-trusted-ca-file=a --strict-security");
}

static void
former_names_are_harmless_next_to_the_present_ones(void **state)
{
	static const LostSetting rows[] = {
		{"client", "https", CLIENT_PAIR "--trusted-ca-file=a", "ETCD_CA_FILE=b", NULL},
		{"client", "https", "", "ETCD_CA_FILE=b", CLIENTS_MTLS ", ca-file: b}"},
		{"client", "https", CLIENT_PAIR, "ETCD_CA_FILE=\"\"", NULL},
		{"peer", "https", PEER_PAIR "--peer-trusted-ca-file=a", "ETCD_PEER_CA_FILE=b", NULL},
		{"peer", "https", PEER_PAIR "--peer-trusted-ca-file=a", NULL,
		 "peer-transport-security: {ca-file: b}"},
	};

	(void) state;
	for (size_t i = 0; i < lengthof(rows); i++)
		if (parse_listening(&rows[i], "0.0.0.0") != -1 || config_ignores_protection())
			fail_msg("row %zu: %s", i, errors);
	assert_int_equal(parse("--ca-file=a"), 2);
	assert_int_equal(parse("--peer-ca-file=a"), 2);
	(void) setenv("ETCD_PEER_CA_FILE", "a", 1);
	reported("", "ETCD_PEER_CA_FILE is a name of etcd 3.3, and has no effect: set "
				 "--peer-trusted-ca-file instead");
}

#define PLAIN_PEERS "--listen-peer-urls=http://0.0.0.0:1 " PEER_PAIR "--peer-trusted-ca-file=a "
#define DECLINED "--peer-client-cert-auth=false "

static void
declined_peer_files_are_a_warning(void **state)
{
	static const LostSetting in_file = {"peer", "http", "", NULL,
										PEERS_MTLS ", client-cert-auth: false}"};

	(void) state;
	accepted(PLAIN_PEERS DECLINED "--strict-security");
	assert_false(config_ignores_protection());
	told("an access control flag has no effect");
	accepted(PLAIN_PEERS DECLINED "--peer-trusted-ca-file=a --peer-auto-tls --peer-crl-file=r");
	accepted("--listen-peer-urls=http://0.0.0.0:1 " DECLINED "--peer-crl-file=r");
	refused_with(PLAIN_PEERS DECLINED "--peer-cert-allowed-cn=a", LACKS);
	refused_with(PLAIN_PEERS "--peer-client-cert-auth " DECLINED, LACKS);
	refused_with("--listen-peer-urls=https://0.0.0.0:1 " PEER_PAIR DECLINED "--peer-crl-file=r",
				 LACKS);
	assert_int_equal(parse_listening(&in_file, "0.0.0.0"), 1);
	told(LACKS);
	(void) setenv("ETCD_PEER_CLIENT_CERT_AUTH", "false", 1);
	accepted(PLAIN_PEERS "--strict-security");
}

#define SECURE_PEERS                                                                               \
	"--listen-peer-urls=https://0.0.0.0:1 --initial-advertise-peer-urls=https://a:1 "

/* [membership-15] */
static void
only_credentials_or_the_flag_let_an_empty_machine_in(void **state)
{
	static const struct
	{
		const char *flags;
		bool with_users, without_users;
	} rows[] = {
		{"--name=a", true, false},
		{CLIENT_TLS "--trusted-ca-file=a", true, true},
		{CLIENT_TLS "--trusted-ca-file=a " DECLINED, false, false},
		{SECURE_PEERS "--peer-auto-tls", true, false},
		{SECURE_PEERS "--peer-secret-file=s", false, false},
		{SECURE_PEERS PEER_PAIR "--peer-trusted-ca-file=a", false, false},
		{"--listen-peer-urls=https://0.0.0.0:1,http://127.0.0.1:2 " PEER_PAIR
		 "--peer-trusted-ca-file=a",
		 true, false},
	};

	(void) state;
	for (size_t i = 0; i < lengthof(rows); i++)
	{
		accepted(rows[i].flags);
		assert_int_equal(config_guards_replacement(true), rows[i].with_users);
		assert_int_equal(config_guards_replacement(false), rows[i].without_users);
	}
	file_accepted("peer-transport-security: {client-cert-auth: false}\n");
	assert_true(config_guards_replacement(true));
	(void) setenv("ETCD_PEER_CLIENT_CERT_AUTH", "false", 1);
	accepted("--name=a");
	assert_true(config_guards_replacement(true));
}

#define BOTH_SCHEMES(host)                                                                         \
	"--listen-client-urls=https://0.0.0.0:1,http://" host                                          \
	":2 --advertise-client-urls=https://a:1 --trusted-ca-file=a " CLIENT_PAIR

static void
a_plain_url_next_to_required_certificates_is_reported(void **state)
{
	(void) state;
	reported_with(BOTH_SCHEMES("0.0.0.0") "--client-cert-auth",
				  "cannot take effect at an http URL");
	reported_with(
		BOTH_SCHEMES("[::1]") "--client-cert-auth --listen-client-http-urls=HTTP://[::]:3",
		"cannot take effect at an http URL");
	accepted(BOTH_SCHEMES(
		"127.0.0.1") "--client-cert-auth --listen-metrics-urls=http://0.0.0.0:3 --strict-security");
	(void) setenv("ETCD_CLIENT_CERT_AUT", "true", 1);
	refused_with(BOTH_SCHEMES("0.0.0.0"), LACKS);
}

static void
no_listener_trusts_the_system_cas(void **state)
{
	(void) state;
	refused_with(CLIENT_TLS "--client-cert-auth", "set --trusted-ca-file to the CA");
	refused_with(CLIENT_TLS "--client-cert-auth --client-cert-allowed-hostname=a", "needs a CA");
	refused_with("--listen-metrics-urls=unixs:///a --auto-tls --client-cert-auth", "needs a CA");
	refused_with(PEER_TLS "--peer-client-cert-auth", "set --peer-trusted-ca-file to the CA");
	(void) setenv("ETCD_TRUSTED_CAFILE", "a", 1);
	refused_with(CLIENT_TLS "--client-cert-auth", "did you mean ETCD_TRUSTED_CA_FILE?");
	accepted("--listen-peer-urls=https://0.0.0.0:1 --initial-advertise-peer-urls=https://a:1 "
			 "--peer-secret-file=s --peer-client-cert-auth");
}

#define plain_test(function) cmocka_unit_test_setup(function, clear_environment)

int
main(void)
{
	const struct CMUnitTest tests[] = {
		file_test(unknown_keys_of_transport_security_are_reported),
		file_test(what_belongs_to_transport_security_is_reported_elsewhere),
		file_test(keys_without_restriction_are_passed_over_at_the_top),
		file_test(misspelled_names_are_reported),
		file_test(other_unknown_keys_are_passed_over),
		file_test(values_that_mean_nothing_are_never_off),
		plain_test(lists_of_names_have_no_holes),
		plain_test(misspelled_variables_are_reported),
		plain_test(a_misspelled_variable_is_harmless_where_nothing_is_lost),
		plain_test(limits_without_effect_are_told),
		file_test(restrictions_apply_next_to_a_file),
		file_test(own_settings_apply_next_to_a_file),
		file_test(own_settings_are_those_that_etcd_lacks),
		file_test(a_file_that_undoes_a_restriction_is_reported),
		plain_test(a_later_value_that_undoes_a_restriction_is_reported),
		file_test(a_root_password_is_never_ignored),
		plain_test(restrictions_that_apply_to_nothing_are_reported),
		file_test(a_lost_restriction_is_refused_beyond_loopback),
		file_test(other_lost_settings_are_only_reported),
		file_test(former_names_are_harmless_next_to_the_present_ones),
		file_test(a_plain_url_next_to_required_certificates_is_reported),
		file_test(declined_peer_files_are_a_warning),
		file_test(only_credentials_or_the_flag_let_an_empty_machine_in),
		plain_test(no_listener_trusts_the_system_cas),
	};

	return cmocka_run_group_tests_name("config guards", tests, NULL, NULL);
}
