/*
 * test_config_file.c
 *	  The file of --config-file: names, types, lines of errors, and what counts beside it (BOOT-1,
 *	  BOOT-2).
 *
 * test/unit/base/test_config_file.c
 */
#include "rusd.h"

#include <unistd.h>

#include "../../../src/backend/base/utils/config_int.h"
#include "../fixtures/cmocka_all.h"
#include "../fixtures/config_fixture.h"

static void
values_have_the_types_of_etcd(void **state)
{
	(void) state;
	file_accepted("# a comment\n"
				  "name: n1\n"
				  "data-dir: '/tmp/a b'\n"
				  "max-txn-ops: 0x10\n"
				  "quota-backend-bytes: -1\n"
				  "pre-vote: no\n"
				  "grpc-keepalive-interval: 5000000000\n"
				  "election-timeout: 2000\n"
				  "listen-client-urls: http://127.0.0.1:1,http://[::1]:1\n"
				  "log-outputs: [stderr, \"/dev/null\"]\n"
				  "host-whitelist: '*'\n"
				  "auto-compaction-retention: \"0\"\n"
				  "socket-options:\n"
				  "  reuse-port: true\n"
				  "checkpoint-interval: 90s\n"
				  "wal-buffers: 8MiB\n"
				  "backend-memory: 10485760\n");
	assert_string_equal(config.name, "n1");
	assert_string_equal(config.data_dir, "/tmp/a b");
	assert_int_equal(config.max_txn_ops, 16);
	assert_int_equal(config.quota_backend_bytes, -1);
	assert_false(config.pre_vote);
	assert_int_equal(config.grpc_keepalive_interval, INT64_C(5000000000));
	assert_int_equal(config.election_timeout, 2000);
	assert_string_equal(config.listen_client_urls, "http://127.0.0.1:1,http://[::1]:1");
	assert_string_equal(config.log_outputs, "stderr,/dev/null");
	assert_true(config.socket_reuse_port);
	assert_int_equal(config.checkpoint_interval, INT64_C(90000000000));
	assert_int_equal(config.wal_buffers, 8 << 20);
	assert_int_equal(config.backend_memory, 10 << 20);
	/*
	 * What the file does not name has its default.  etcd wants no advertised URL if only a listened
	 * one is given.
	 */
	assert_string_equal(config.advertise_client_urls, "http://localhost:2379");
	assert_string_equal(config.initial_cluster, "n1=http://localhost:2380");
	assert_true(config_is_set("name"));
	assert_false(config_is_set("wal-keep-size"));
	assert_null(strstr(errors, "unknown key"));
}

static void
all_forms_of_yaml_do(void **state)
{
	(void) state;
	file_accepted(
		"{\"name\": \"js\", \"max-txn-ops\": 7, \"socket-options\": {\"reuse-port\": true}}");
	assert_string_equal(config.name, "js");
	assert_int_equal(config.max_txn_ops, 7);
	assert_true(config.socket_reuse_port);
	/*
	 * Anchors work; names may be in any case; null means the default.  Only the first document
	 * counts, and the log says so.
	 */
	file_accepted("Name: &x abc\ninitial-cluster-token: *x\nMAX-TXN-OPS: 2\n"
				  "data-dir:\nwal-keep-all: ~\nsocket-options:\n---\nname: second\n");
	assert_string_equal(config.name, "abc");
	assert_string_equal(config.initial_cluster_token, "abc");
	assert_int_equal(config.max_txn_ops, 2);
	assert_string_equal(config.data_dir, "abc.etcd");
	told("only the first document of the configuration file is read\",\"key\":\"---\",\"line\":7");
	/* Numbers as YAML 1.1 has them, and whole ones that are written as fractions. */
	file_accepted("max-txn-ops: 1_0\nquota-backend-bytes: 1e10\nsnapshot-count: 08\n"
				  "heartbeat-interval: 0b1010\nelection-timeout: 2000.0\nmax-wals: +5\n");
	assert_int_equal(config.max_txn_ops, 10);
	assert_int_equal(config.quota_backend_bytes, INT64_C(10000000000));
	assert_int_equal(config.snapshot_count, 8);
	assert_int_equal(config.heartbeat_interval, 10);
	assert_int_equal(config.election_timeout, 2000);
	assert_int_equal(config.max_wals, 5);
	file_accepted("quota-backend-bytes: 8GiB\n");
	assert_int_equal(config.quota_backend_bytes, INT64_C(8) << 30);
	/* A tag decides the type of a value. */
	file_accepted("name: !!str 12\nmax-txn-ops: !!int \"7\"\npre-vote: !!bool 'no'\n"
				  "initial-cluster-token: !mine yes\n");
	assert_string_equal(config.name, "12");
	assert_int_equal(config.max_txn_ops, 7);
	assert_false(config.pre_vote);
	assert_string_equal(config.initial_cluster_token, "yes");
	file_accepted("");
	assert_string_equal(config.name, "default");
	file_accepted("# nothing\n");
	assert_string_equal(config.name, "default");
	told("the configuration file is empty: using defaults");
}

/*
 * Whether a file is accepted in which this key has a mapping.  For a key that rusd knows that is an
 * error.
 */
static bool
is_passed_over(const char *key)
{
	char error[CONFIG_ERROR_SIZE];
	char text[128];
	int length = snprintf(text, sizeof(text), "%s: {a: b}\n", key);

	return config_file_parse(text, (size_t) length, error);
}

static void
every_parameter_has_its_key(void **state)
{
	static const char nested[] =
		"client-transport-security: {cert-file: a, client-cert-auth: true, allowed-hostname: [b, "
		"c]}\n"
		"peer-transport-security: {cert-file: d, allowed-cn: [e], auto-tls: true}\n"
		"discovery-config: {token: f, client: {endpoints: [g], dial-timeout: 5, secure: {cert: "
		"h}}}\n";
	/* Keys that have another place, or no place in a file. */
	static const char *const not_here[] = {"config-file", "version", "socket-reuse-port",
										   "discovery-token"};
	static const char *const here[] = {"name", "client-crl-file", "raft-read-timeout",
									   "checkpoint-interval"};
	char error[CONFIG_ERROR_SIZE];

	(void) state;
	for (size_t i = 0; i < lengthof(not_here); i++)
		assert_true(is_passed_over(not_here[i]));
	for (size_t i = 0; i < lengthof(here); i++)
		assert_false(is_passed_over(here[i]));
	params_set_defaults(&config);
	assert_true(config_file_parse(nested, sizeof(nested) - 1, error));
	assert_string_equal(config.cert_file, "a");
	assert_true(config.client_cert_auth);
	assert_string_equal(config.client_cert_allowed_hostname, "b,c");
	assert_string_equal(config.peer_cert_file, "d");
	assert_string_equal(config.peer_cert_allowed_cn, "e");
	assert_true(config.peer_auto_tls);
	assert_string_equal(config.discovery_token, "f");
	assert_string_equal(config.discovery_endpoints, "g");
	assert_int_equal(config.discovery_dial_timeout, 5);
	assert_string_equal(config.discovery_cert, "h");
	/* In files for etcd 3.5 this is one name. */
	file_accepted("peer-transport-security: {allowed-cn: etcd-peer}\n");
	assert_string_equal(config.peer_cert_allowed_cn, "etcd-peer");
}

static void
wrong_types_are_told_with_their_line(void **state)
{
	(void) state;
	file_refused(
		"a: 1\nname: 12\n",
		"line 2: \"name\" must be a string (in quotes if it looks like something else), but "
		"is a number");
	file_refused(
		"name: [a]\n",
		"line 1: \"name\" must be a string (in quotes if it looks like something else), but "
		"is a list");
	file_refused("\n\nheartbeat-interval: \"100\"\n",
				 "line 3: \"heartbeat-interval\" must be a whole number, but is a string");
	file_refused(
		"max-txn-ops: 1.5\n",
		"line 1: \"max-txn-ops\" must be a whole number, but is a fraction, or too large a "
		"number");
	file_refused(
		"max-txn-ops: -1\n",
		"line 1: invalid value \"-1\" of \"max-txn-ops\": parse error: it must not be negative");
	file_refused("grpc-keepalive-interval: 1.5\n",
				 "line 1: \"grpc-keepalive-interval\" must be a duration, such as 30s, but is a "
				 "fraction, or too large a number");
	file_refused("pre-vote: 1\n", "line 1: \"pre-vote\" must be true or false, but is a number");
	file_refused("log-outputs: 5\n",
				 "line 1: \"log-outputs\" must be a list of strings, but is a number");
	file_refused("log-outputs:\n- stderr\n- 5\n",
				 "line 3: \"log-outputs\" must be a list of strings, but contains a number");
	file_refused("listen-client-urls: [http://127.0.0.1:1]\n",
				 "line 1: \"listen-client-urls\" must be a comma-separated string, but is a list");
	file_refused("listen-client-urls: http://127.0.0.1:1,bad\n",
				 "line 1: invalid value \"http://127.0.0.1:1,bad\" of \"listen-client-urls\": URL "
				 "scheme must be http, https, unix, or unixs: bad");
	file_refused("name: a\nclient-transport-security: 5\n",
				 "line 2: \"client-transport-security\" must be a mapping, but is a number");
	file_refused(
		"client-transport-security:\n  cert-file: a\n  allowed-cn: [x]\n",
		"line 3: \"client-transport-security.allowed-cn\" is not supported by this version "
		"of rusd yet");
	file_refused("checkpoint-interval: soon\n",
				 "line 1: invalid value \"soon\" of \"checkpoint-interval\": parse error: a "
				 "duration needs a unit, as in 30s or 1h30m");
	file_refused("? [a]\n: b\n", "line 1: a key must be a string, but is a list");
	file_refused("name: a\n~: b\n", "line 2: a key must be a string, but is null");
	file_refused("max-txn-ops: !!int many\n",
				 "line 1: the value must be a number to match its tag");
	file_refused("- a\n- b\n",
				 "line 1: the file must be a mapping of names to values, but is a list");
}

static void
what_is_no_yaml_is_refused(void **state)
{
	(void) state;
	file_refused("name: a\n  bad: : yaml\n",
				 "line 2: mapping values are not allowed in this context");
	file_refused("name: \"a\n",
				 "line 2: found unexpected end of stream while scanning a quoted scalar");
	file_refused("name: *x\n", "line 1: the anchor \"x\" is not defined before this line");
	file_refused("name: a\tb: [\n", "line 1: mapping values are not allowed in this context");
	write_config("name: \xff\xfe\n", 9);
	assert_int_equal(parse(config_argument), 1);
	write_config("name: \"a\\0b\"\n", 13);
	assert_int_equal(parse(config_argument), 1);
	told("is too long or contains a NUL byte");
}

static void
files_that_cannot_be_read_are_refused(void **state)
{
	char want[128];
	static char large[1024 * 1024 + 2];

	(void) state;
	refused("--config-file=/nonexistent/file",
			"could not open /nonexistent/file: No such file or directory");
	refused("--config-file=/tmp", "/tmp: could not be read: Is a directory");
	memset(large, '#', sizeof(large) - 1);
	(void) snprintf(want, sizeof(want), "%s: file is larger than 1048576 bytes", config_path);
	write_config(large, sizeof(large) - 1);
	refused(config_argument, want);
}

/* BOOT-1: flags and variables do not count beside it, but flags must be right. */
static void
the_file_takes_the_place_of_all_others(void **state)
{
	char more[512];

	(void) state;
	write_config("name: file\n", 11);
	(void) snprintf(more, sizeof(more), "--name=flag --max-txn-ops=5 %s", config_argument);
	assert_int_equal(setenv("ETCD_NAME", "variable", 1), 0);
	assert_int_equal(setenv("RUSD_MAX_TXN_OPS", "9", 1), 0);
	assert_int_equal(setenv("ETCD_UNHEARD_OF", "9", 1), 0);
	accepted(more);
	assert_string_equal(config.name, "file");
	assert_int_equal(config.max_txn_ops, 128);
	told("loaded server configuration, other configuration command line flags and environment "
		 "variables will be ignored if provided");
	/* The log names each flag that does not count. */
	told("flag is ignored: only the configuration file is used\",\"flag\":\"name\"");
	told("flag is ignored: only the configuration file is used\",\"flag\":\"max-txn-ops\"");
	not_told("\"flag\":\"config-file\"");
	told("environment variable is ignored: only the configuration file is "
		 "used\",\"environment-variable\":\"ETCD_NAME\"");
	told("\"environment-variable\":\"RUSD_MAX_TXN_OPS\"");
	not_told("ETCD_UNHEARD_OF");
	(void) snprintf(more, sizeof(more), "--foo %s", config_argument);
	usage_error(more, "flag provided but not defined: -foo");
	/* Named by a variable. */
	assert_int_equal(unsetenv("ETCD_NAME"), 0);
	assert_int_equal(setenv("ETCD_CONFIG_FILE", config_path, 1), 0);
	accepted("--name=flag");
	assert_string_equal(config.name, "file");
	assert_string_equal(config.config_file, config_path);
	assert_int_equal(setenv("RUSD_CONFIG_FILE", "/nonexistent/file", 1), 0);
	refused("", "could not open /nonexistent/file: No such file or directory");
}

/* The checks for flags are made for a file too. */
static void
combinations_are_checked(void **state)
{
	(void) state;
	write_config("heartbeat-interval: 300\n", 24);
	refused(config_argument, "--election-timeout[1000ms] should be at least as 5 times as "
							 "--heartbeat-interval[300ms]");
	write_config("auto-compaction-mode: never\n", 28);
	refused(config_argument,
			"unknown auto-compaction-mode \"never\": it must be one of periodic|revision");
	write_config("discovery-config: {token: x}\n", 29);
	refused(config_argument, "both --discovery-token and --discovery-endpoints must be set");
}

static void
unknown_keys_are_told_of_with_their_line(void **state)
{
	char many[400] = "";

	(void) state;
	file_accepted("name: a\nnonsense: [1, {b: c}]\nreuse_port: true\nsocket-options:\n  other: 1\n"
				  "version: true\nexperimental-nothing: true\n");
	assert_string_equal(config.name, "a");
	assert_false(config.socket_reuse_port);
	told("unknown key in the configuration file - ignoring");
	told("\"key\":\"nonsense\",\"line\":2");
	told("\"key\":\"reuse_port\",\"line\":3,\"belongs-to\":\"socket-options.reuse-port\"");
	told("\"key\":\"socket-options.other\",\"line\":5");
	told("\"key\":\"version\",\"line\":6");
	told("\"key\":\"experimental-nothing\",\"line\":7");
	/* A template that was not filled in leaves empty values. */
	file_accepted("initial-cluster-state: ''\nlog-level: ''\nlog-format:\nlog-outputs: []\n");
	assert_string_equal(config.initial_cluster_state, "new");
	assert_string_equal(config.log_outputs, "default");
	/* A second file does not inherit the values of the first. */
	file_accepted("name: a\n");
	not_told("unknown key");
	/* Lists of names have room for 32. */
	for (int i = 0; i < 40; i++)
		(void) snprintf(many + strlen(many), sizeof(many) - strlen(many), "x%d: 1\n", i);
	file_accepted(many);
	told("\"left-out\":8");
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		file_test(values_have_the_types_of_etcd),
		file_test(all_forms_of_yaml_do),
		file_test(every_parameter_has_its_key),
		file_test(wrong_types_are_told_with_their_line),
		file_test(what_is_no_yaml_is_refused),
		file_test(files_that_cannot_be_read_are_refused),
		file_test(the_file_takes_the_place_of_all_others),
		file_test(combinations_are_checked),
		file_test(unknown_keys_are_told_of_with_their_line),
	};

	return cmocka_run_group_tests_name("config file", tests, NULL, NULL);
}
