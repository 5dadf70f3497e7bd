/*
 * test_config.c
 *	  Flags, variables, the file of --config-reload: what is taken, what is refused and how it is
 * said.
 *
 * test/unit/base/test_config.c
 */
#include "rusd.h"

#include <jansson.h>
#include <unistd.h>

#include "../../../src/backend/base/utils/config_int.h"
#include "../fixtures/cmocka_all.h"
#include "../fixtures/config_fixture.h"
#include "base/utils/log.h"

/* ---- values ---- */

static void
defaults_are_those_of_etcd(void **state)
{
	(void) state;
	accepted("");
	assert_string_equal(errors, "");
	assert_string_equal(config.name, "default");
	assert_string_equal(config.data_dir, "default.etcd");
	assert_string_equal(config.listen_client_urls, "http://localhost:2379");
	assert_string_equal(config.advertise_client_urls, "http://localhost:2379");
	assert_string_equal(config.listen_peer_urls, "http://localhost:2380");
	assert_string_equal(config.initial_cluster, "default=http://localhost:2380");
	assert_string_equal(config.initial_cluster_token, "etcd-cluster");
	assert_int_equal(config.heartbeat_interval, 100);
	assert_int_equal(config.election_timeout, 1000);
	assert_int_equal(config.max_txn_ops, 128);
	assert_int_equal(config.max_request_bytes, 1572864);
	assert_int_equal(config.max_concurrent_streams, 4294967295);
	assert_int_equal(config.grpc_keepalive_interval, INT64_C(7200000000000));
	assert_int_equal(config.warning_unary_request_duration, 300000000);
	assert_int_equal(config.checkpoint_interval, INT64_C(60000000000));
	assert_int_equal(config.wal_buffers, 16 << 20);
	assert_int_equal(config.backend_memory, 256 << 20);
	assert_int_equal(config.max_connections, 10000);
	assert_int_equal(config.quota_backend_bytes, 0);
	assert_true(config.pre_vote);
	assert_false(config.wal_keep_all);
	assert_false(config_is_set("name"));
}

static void
flags_are_written_as_in_go(void **state)
{
	(void) state;
	accepted(
		"-name a --data-dir b -max-txn-ops=3 --quota-backend-bytes=-1 -pre-vote=F --wal-keep-all");
	assert_string_equal(config.name, "a");
	assert_string_equal(config.data_dir, "b");
	assert_int_equal(config.max_txn_ops, 3);
	assert_int_equal(config.quota_backend_bytes, -1);
	assert_false(config.pre_vote);
	assert_true(config.wal_keep_all);
	assert_true(config_is_set("name"));
	assert_false(config_is_set("max-request-bytes"));
	/* The last flag of a name counts.  A value may begin with a dash, hold '=', or be empty. */
	accepted("--name a --name=b");
	assert_string_equal(config.name, "b");
	told("flag is given more than once: the last value is used\",\"flag\":\"name\"");
	accepted("--initial-cluster-token -x=y --data-dir {}");
	assert_string_equal(config.initial_cluster_token, "-x=y");
	assert_string_equal(config.data_dir, "default.etcd");
	accepted("--name= --");
	assert_string_equal(config.name, "");
	/* Numbers as Go reads them with base 0. */
	accepted("--max-txn-ops=0x10 --max-request-bytes=1_000_000 --heartbeat-interval=0b11 "
			 "--election-timeout=0o1750 --quota-backend-bytes=+010");
	assert_int_equal(config.max_txn_ops, 16);
	assert_int_equal(config.max_request_bytes, 1000000);
	assert_int_equal(config.heartbeat_interval, 3);
	assert_int_equal(config.election_timeout, 1000);
	assert_int_equal(config.quota_backend_bytes, 8);
	accepted("--quota-backend-bytes=8GiB --max-request-bytes=2MiB --backup-interval=0d");
	assert_int_equal(config.quota_backend_bytes, INT64_C(8) << 30);
	assert_int_equal(config.max_request_bytes, 2 << 20);
	accepted("--checkpoint-interval 1m30.5s --wal-buffers=8MiB --backend-memory=1GiB");
	assert_int_equal(config.checkpoint_interval, INT64_C(90500000000));
	assert_int_equal(config.wal_buffers, 8 << 20);
	assert_int_equal(config.backend_memory, 1 << 30);
}

static void
bad_flags_are_usage_errors(void **state)
{
	(void) state;
	usage_error("--foo", "flag provided but not defined: -foo");
	usage_error("-foo=1 --name", "flag provided but not defined: -foo");
	usage_error("--name", "flag needs an argument: -name");
	usage_error("---name=x", "bad flag syntax: ---name=x");
	usage_error("--=x", "bad flag syntax: --=x");
	usage_error(
		"--max-txn-ops=x",
		"invalid value \"x\" for flag -max-txn-ops: parse error: it must be a whole number");
	usage_error("--max-txn-ops {}",
				"invalid value \"\" for flag -max-txn-ops: parse error: it must be a whole number");
	usage_error("--max-txn-ops=-1",
				"invalid value \"-1\" for flag -max-txn-ops: parse error: it must not be negative");
	usage_error(
		"--max-txn-ops=08",
		"invalid value \"08\" for flag -max-txn-ops: parse error: it must be a whole number");
	usage_error(
		"--max-txn-ops=1__0",
		"invalid value \"1__0\" for flag -max-txn-ops: parse error: it must be a whole number");
	usage_error("--max-txn-ops=18446744073709551616",
				"invalid value \"18446744073709551616\" for flag -max-txn-ops: value out of range");
	usage_error(
		"--max-concurrent-streams=4294967296",
		"invalid value \"4294967296\" for flag -max-concurrent-streams: value out of range");
	usage_error("--quota-backend-bytes=8GB", "invalid value \"8GB\" for flag -quota-backend-bytes: "
											 "not a size in bytes, KiB, MiB, GiB or TiB");
	usage_error(
		"--quota-backend-bytes=9223372036854775808",
		"invalid value \"9223372036854775808\" for flag -quota-backend-bytes: value out of range");
	usage_error("--grpc-keepalive-timeout=5",
				"invalid value \"5\" for flag -grpc-keepalive-timeout: parse error: a duration "
				"needs a unit, as in 30s or 1h30m");
	usage_error(
		"--wal-buffers=5MB",
		"invalid value \"5MB\" for flag -wal-buffers: not a size in bytes, KiB, MiB, GiB or TiB");
	usage_error(
		"--pre-vote=yes",
		"invalid boolean value \"yes\" for -pre-vote: parse error: it must be true or false");
	usage_error("--snapshot=5",
				"invalid boolean value \"5\" for -snapshot: parse error: it must be true or false");
	usage_error("--initial-cluster-state=old",
				"invalid value \"old\" for flag -initial-cluster-state: it must be one of "
				"new|existing|auto");
	usage_error(
		"--listen-client-urls=ftp://127.0.0.1:1",
		"invalid value \"ftp://127.0.0.1:1\" for flag -listen-client-urls: URL scheme must be "
		"http, https, unix, or unixs: ftp://127.0.0.1:1");
	usage_error(
		"--listen-peer-urls=http://127.0.0.1",
		"invalid value \"http://127.0.0.1\" for flag -listen-peer-urls: URL address does not "
		"have the form \"host:port\": http://127.0.0.1");
	usage_error("--listen-peer-urls=http://127.0.0.1:1/x",
				"invalid value \"http://127.0.0.1:1/x\" for flag -listen-peer-urls: URL must not "
				"contain a path: http://127.0.0.1:1/x");
	usage_error(
		"--feature-gates=Nonsense=true",
		"invalid value \"Nonsense=true\" for flag -feature-gates: unrecognized feature gate: "
		"Nonsense");
	usage_error("--feature-gates=LeaseCheckpoint",
				"invalid value \"LeaseCheckpoint\" for flag -feature-gates: missing bool value for "
				"feature gate: LeaseCheckpoint");
}

static void
stray_arguments_are_refused(void **state)
{
	(void) state;
	refused("--pre-vote true", "\"true\" is not a valid flag");
	refused("gateway start", "\"gateway\" is not a valid flag. rusd has no gateway: give clients "
							 "the URLs of all members, or use a TCP proxy");
	refused("grpc-proxy start", "\"grpc-proxy\" is not a valid flag. rusd has no gRPC proxy: "
								"connect clients directly to the members, or use etcd's proxy");
	refused("--name a -- --name b", "\"--name\" is not a valid flag");
	refused("- --foo", "\"-\" is not a valid flag");
	refused("--version x", "\"x\" is not a valid flag");
}

static void
help_and_version_go_to_standard_output(void **state)
{
	const char *needed;

	(void) state;
	assert_int_equal(parse("--name a --help"), 0);
	assert_string_equal(errors, "");
	/* The first screen has the flags that a beginner needs. */
	needed = strstr(output, "\n  --initial-cluster-state 'new'\n");
	assert_non_null(needed);
	assert_true(needed < strstr(output, "\n  --wal-dir ''\n"));
	for (int i = 0; i < param_count; i++)
	{
		char line[100];

		(void) snprintf(line, sizeof(line), "\n  --%s '", params[i].flag);
		if (strstr(output, line) == NULL)
			fail_msg("--help does not tell of --%s", params[i].flag);
	}
	assert_non_null(strstr(
		output,
		"--pre-vote 'true'\n    Run Raft's pre-vote phase before an election.\n    [no effect"));
	assert_int_equal(parse("-h"), 0);
	assert_int_equal(parse("--version"), 0);
	assert_int_equal(strncmp(output, "etcd Version: 3.7.1\nrusd Version: ", 34), 0);
	assert_non_null(strstr(output, "\nGit SHA: "));
	assert_string_equal(errors, "");
}

/* ---- what is refused, BOOT-10 to BOOT-15 ---- */

/* HTTP-2 */
static void
http_urls_are_apart(void **state)
{
	(void) state;
	accepted("--listen-client-http-urls=http://localhost:2381");
	refused("--listen-client-http-urls=http://localhost:2379",
			"--listen-client-urls and --listen-client-http-urls cannot both have the address of "
			"http://localhost:2379");
	refused("--listen-client-http-urls=http://host.name:1",
			"expected IP in URL for binding (http://host.name:1)");
	refused("--listen-client-http-urls=https://localhost:1",
			"TLS key/cert (--cert-file, --key-file) must be provided for client url "
			"https://localhost:1 with HTTPS scheme");
}

/* HTTP-3 */
static void
metrics_urls_are_clients_urls_without_clients(void **state)
{
	(void) state;
	accepted("--listen-metrics-urls=http://localhost:2381,unix:///run/metrics");
	assert_string_equal(config_served_urls(&config),
						"http://localhost:2379,http://localhost:2381,unix:///run/metrics");
	refused("--listen-metrics-urls=http://host.name:1",
			"expected IP in URL for binding (http://host.name:1)");
	refused("--listen-metrics-urls=https://localhost:1",
			"TLS key/cert (--cert-file, --key-file) must be provided for metrics url "
			"https://localhost:1 with HTTPS scheme");
}

static void
combinations_are_refused_with_the_texts_of_etcd(void **state)
{
	static const char *const no_times[] = {"5x", "-5m", "-5", "2562048", "1h30"};

	(void) state;
	refused("--heartbeat-interval=0", "--heartbeat-interval must be >0 (set to 0ms)");
	refused("--election-timeout=0", "--election-timeout must be >0 (set to 0ms)");
	refused("--heartbeat-interval=300",
			"--election-timeout[1000ms] should be at least as 5 times as "
			"--heartbeat-interval[300ms]");
	refused("--election-timeout=60000",
			"--election-timeout[60000ms] is too long, and should be set "
			"less than 50000ms");
	accepted("--heartbeat-interval=10000 --election-timeout=50000");
	accepted("--leader-stall-timeout=1s");
	refused("--leader-stall-timeout=999ms",
			"--leader-stall-timeout must be 0 or at least --election-timeout");
	refused("--listen-client-urls=http://host.name:1 --advertise-client-urls=http://host.name:1",
			"expected IP in URL for binding (http://host.name:1)");
	refused("--listen-peer-urls=http://host:1", "expected IP in URL for binding (http://host:1)");
	refused("--listen-peer-urls=http://:1", "expected IP in URL for binding (http://:1)");
	accepted("--listen-peer-urls=http://[::1]:1,http://localhost:2,http://10.0.0.1:3");
	refused(
		"--initial-advertise-peer-urls=http://:1",
		"--initial-advertise-peer-urls \"http://:1\" must be \"host:port\" (unexpected empty host "
		"(http://:1))");
	accepted("--advertise-client-urls=http://host.name:1");
	refused("--listen-client-urls=http://127.0.0.1:1",
			"--advertise-client-urls is required when --listen-client-urls is set explicitly");
	refused("--initial-cluster=default=http://localhost:2380 --discovery-srv=example.com",
			"multiple discovery or bootstrap flags are set. Choose one of \"initial-cluster\", "
			"\"discovery-endpoints\" or \"discovery-srv\"");
	accepted("--initial-cluster= --discovery-srv=example.com");
	accepted("--initial-cluster=default=http://localhost:2380 --discovery-srv=");
	accepted("--raft-read-timeout=0s --raft-write-timeout=1m");
	assert_int_equal(config.raft_read_timeout, 5 * INT64_C(1000000000));
	assert_int_equal(config.raft_write_timeout, 60 * INT64_C(1000000000));
	refused("--auto-compaction-mode=never",
			"unknown auto-compaction-mode \"never\": it must be one of periodic|revision");
	for (size_t i = 0; i < lengthof(no_times); i++)
	{
		char flag[64];
		char want[160];

		(void) snprintf(flag, sizeof(flag), "--auto-compaction-retention=%s", no_times[i]);
		(void) snprintf(want, sizeof(want),
						"--auto-compaction-retention must be a duration such as 30m, or a number "
						"of hours (set to \"%s\")",
						no_times[i]);
		refused(flag, want);
	}
	refused("--auto-compaction-mode=revision --auto-compaction-retention=all",
			"--auto-compaction-retention must be a number of revisions, because of "
			"--auto-compaction-mode=revision (set to \"all\")");
	refused("--log-level=loud", "unknown log-level \"loud\": it must be one of "
								"debug|info|warn/warning|error|panic/dpanic|fatal");
	refused("--log-format=xml", "unknown log-format \"xml\": it must be one of json|console");
	refused("--logger=syslog", "unknown logger \"syslog\": it must be one of zap|capnslog");
	refused("--compact-hash-check-time=0s", "--compact-hash-check-time must be >0 (set to 0s)");
	refused("--tls-min-version=TLS1.3 --tls-max-version=TLS1.2",
			"min version (TLS1.3) is greater than max version (TLS1.2)");
	refused("--tls-min-version=TLS1.3 --cipher-suites=x",
			"cipher suites cannot be configured when only TLS1.3 is enabled");
}

/* Scripts pass variables that are empty. */
static void
empty_urls_do_not_count(void **state)
{
	(void) state;
	accepted("--listen-client-urls= --advertise-client-urls= --listen-peer-urls=");
	assert_string_equal(config.listen_client_urls, "http://localhost:2379");
	assert_string_equal(config.advertise_client_urls, "http://localhost:2379");
	assert_string_equal(config.listen_peer_urls, "http://localhost:2380");
	assert_false(config_is_set("listen-client-urls"));
}

/* People write these words in capitals, and scripts leave blanks or line ends around them. */
static void
words_are_taken_in_any_case(void **state)
{
	(void) state;
	accepted("--log-level=WARN --log-format=Console --auto-compaction-mode=Revision");
	assert_string_equal(config.log_level, "warn");
	assert_string_equal(config.log_format, "console");
	assert_string_equal(config.auto_compaction_mode, "revision");
	accepted("--log-level=Warning --initial-cluster-state=Existing --tls-max-version=tls1.3");
	assert_string_equal(config.log_level, "warn");
	assert_string_equal(config.initial_cluster_state, "existing");
	assert_string_equal(config.tls_max_version, "TLS1.3");
	accepted("--log-level=dpanic --log-format= --tls-min-version=");
	assert_string_equal(config.log_level, "panic");
	assert_string_equal(config.log_format, "json");
	assert_string_equal(config.tls_min_version, "TLS1.2");
	/* An empty value is refused, because a wrong guess could found a second cluster. */
	usage_error("--initial-cluster-state=",
				"invalid value \"\" for flag -initial-cluster-state: it "
				"must be one of new|existing|auto");
}

static void
values_have_bounds(void **state)
{
	(void) state;
	refused("--max-connections=0", "--max-connections must be between 1 and 65536 (set to 0)");
	refused("--checkpoint-interval=1ms",
			"--checkpoint-interval must be between 100ms and 24h0m0s (set to 1ms)");
	refused("--shared-buffers=8191KiB",
			"--shared-buffers must be 0 or at least 8MiB (set to 8191KiB)");
	refused("--wal-buffers=1000", "--wal-buffers must be between 1MiB and 16GiB (set to 1000)");
	refused("--max-request-bytes=18446744073709551615",
			"--max-request-bytes must be between 0 and 1073741824 (set to 9223372036854775807)");
	assert_int_equal(parse("--name=Gr\xf6\xdf"
						   "e"),
					 1);
	told("--name must be valid UTF-8");
	accepted("--name=Gr\xc3\xb6\xc3\x9f"
			 "e");
	refused("--name=a,b", "--name must not contain ',' or '=' (set to \"a,b\")");
	refused("--log-outputs=systemd/journal",
			"--log-outputs: systemd/journal requires a systemd unit whose standard error goes to "
			"the journal; otherwise use stderr");
	refused("--log-outputs=tcp://host", "--log-outputs: the only URL scheme is file");
	refused("--log-outputs=file://host/log", "--log-outputs: a file URL must be file:///PATH or "
											 "file://localhost/PATH, without query or fragment");
	refused("--log-outputs=file:///a%0", "--log-outputs: a file URL has an invalid % escape");
	refused("--log-outputs=stderr,", "--log-outputs: an output name is empty or too long");
}

static void
expect_compaction(const char *arguments, uint64_t period_s, uint64_t revisions)
{
	uint64_t period_ns;
	uint64_t found;

	accepted(arguments);
	assert_true(config_auto_compaction(&config, &period_ns, &found));
	assert_int_equal(period_ns, period_s * 1000000000);
	assert_int_equal(found, revisions);
}

static void
compaction_keeps_time_or_revisions(void **state)
{
	(void) state;
	expect_compaction("", 0, 0);
	expect_compaction("--auto-compaction-retention=", 0, 0);
	expect_compaction("--auto-compaction-retention=8", 8 * 3600, 0);
	expect_compaction("--auto-compaction-retention=1h30m", 5400, 0);
	expect_compaction("--auto-compaction-retention=0s", 0, 0);
	expect_compaction("--auto-compaction-mode=revision", 0, 0);
	expect_compaction("--auto-compaction-mode=revision --auto-compaction-retention=1000", 0, 1000);
	expect_compaction("--auto-compaction-mode=revision --auto-compaction-retention=10m", 0,
					  UINT64_C(600000000000));
	assert_non_null(strstr(errors, "automatic compaction will never run"));
}

static void
unix_sockets_are_places_too(void **state)
{
	(void) state;
	accepted("--listen-client-urls=unix:///tmp/x,unix://relative "
			 "--advertise-client-urls=unix:///tmp/x");
	accepted("--listen-peer-urls=unix:///tmp/x --initial-advertise-peer-urls=unix://a:1");
}

static void
discovery_needs_token_and_endpoints(void **state)
{
	const char *const want = "both --discovery-token and --discovery-endpoints must be set";

	(void) state;
	refused("--discovery-token=x", want);
	refused("--discovery-endpoints=http://a:1", want);
	accepted("--discovery-token=x --discovery-endpoints=http://a:1,b:1");
	(void) setenv("ETCD_DISCOVERY_TOKEN", "x", 1);
	refused("", want);
}

/* Another value than the default. */
static void
other_value(const Param *param, char *value, size_t size)
{
	const char *last = param->choices == NULL ? "" : strrchr(param->choices, '|');

	if (param->type == PARAM_BOOL)
		(void) snprintf(value, size, "%s", param->default_number != 0 ? "false" : "true");
	else if (param->type == PARAM_DURATION)
		(void) snprintf(value, size, "77s");
	else
		(void) snprintf(value, size, "%s", last == NULL || *last == '\0' ? "77" : last + 1);
}

/* [utils-4] */
static void
every_flag_without_effect_is_told(void **state)
{
	(void) state;
	for (int i = 0; i < param_count; i++)
	{
		char value[64];
		char argument[128];
		char line[160];

		if (params[i].status != PARAM_WARNED)
			continue;
		other_value(&params[i], value, sizeof(value));
		(void) snprintf(argument, sizeof(argument), "--%s=%s", params[i].flag, value);
		accepted(argument);
		(void) snprintf(line, sizeof(line), "\"msg\":\"flag has no effect\",\"flag\":\"%s\",",
						params[i].flag);
		told(line);
	}
}

/* A flag that cannot be obeyed but breaks no promise is accepted.  The log says so once. */
static void
what_has_no_effect_is_told(void **state)
{
	(void) state;
	accepted("--distributed-tracing-sampling-rate=100 "
			 "--corrupt-check-time=1h --compact-hash-check-time=5m --downgrade-check-time=1s "
			 "--discovery-fallback=proxy --discovery-dial-timeout=1s");
	told("\"flag\":\"distributed-tracing-sampling-rate\",\"instead\":\"tracing is off");
	not_told("corrupt-check-time");
	told("\"flag\":\"discovery-fallback\",\"instead\":\"the member exits if discovery fails");
	accepted("--unsafe-no-fsync --memory-mlock --enable-pprof --enable-distributed-tracing "
			 "--distributed-tracing-sampling-rate=100");
	told("fsync is disabled");
	not_told("no effect");
}

#define HTTPS                                                                                      \
	"--listen-client-urls=https://127.0.0.1:1 --advertise-client-urls=https://127.0.0.1:1 "
#define PEER_HTTPS "--listen-peer-urls=https://127.0.0.1:2 --peer-cert-file=c --peer-key-file=k "

/* BOOT-14, BOOT-15 */
static void
tls_needs_what_it_needs(void **state)
{
	(void) state;
	refused(HTTPS, "TLS key/cert (--cert-file, --key-file) must be provided for client url "
				   "https://127.0.0.1:1 with HTTPS scheme");
	refused(HTTPS "--cert-file=c", "KeyFile and CertFile must both be present[key: , cert: c]");
	refused(HTTPS "--key-file=k", "KeyFile and CertFile must both be present[key: k, cert: ]");
	accepted(HTTPS "--key-file=k --cert-file=c");
	assert_string_equal(errors, "");
	accepted(HTTPS "--auto-tls");
	accepted(HTTPS "--auto-tls --key-file=k --cert-file=c");
	assert_non_null(strstr(errors, "ignoring automatic TLS since certs given"));
	refused("--listen-peer-urls=https://127.0.0.1:1",
			"TLS key/cert (--peer-cert-file, --peer-key-file) must be provided for peer url "
			"https://127.0.0.1:1 with HTTPS scheme");
	accepted("--listen-peer-urls=https://127.0.0.1:1 --peer-auto-tls");

	/* With http:// URLs these flags are ignored, with one warning for each. */
	accepted("--cert-file=c --client-cert-auth");
	assert_non_null(strstr(errors, "scheme is HTTP while key and cert files are present; ignoring "
								   "key and cert files\",\"url\":\"http://localhost:2379\""));
	assert_non_null(strstr(errors, "\"flag\":\"client-cert-auth\""));
	accepted("--peer-cert-file=c --peer-client-cert-auth");
	assert_non_null(strstr(errors, "\"url\":\"http://localhost:2380\""));
	assert_non_null(strstr(errors, "\"flag\":\"peer-client-cert-auth\""));

	accepted("--peer-client-cert-file=a");
	told("--peer-client-cert-file cannot take effect");
	accepted("--peer-client-key-file=a");
	told("--peer-client-key-file cannot take effect");
	accepted("--peer-cert-allowed-cn=a --peer-cert-allowed-hostname=b");
	told("--peer-cert-allowed-hostname cannot take effect");
	refused(PEER_HTTPS "--peer-cert-allowed-cn=a --peer-cert-allowed-hostname=b",
			"AllowedCN and AllowedHostname are mutually exclusive (cn=\"a\", hostname=\"b\")");
	refused(PEER_HTTPS "--peer-client-cert-file=a",
			"ClientKeyFile and ClientCertFile must both be present or "
			"both absent: [key: , cert: a]");
	refused(HTTPS
			"--key-file=k --cert-file=c --cipher-suites=TLS_ECDHE_RSA_WITH_AES_256_GCM_SHA384",
			"http2: TLSConfig.CipherSuites is missing an HTTP/2-required AES_128_GCM_SHA256 cipher "
			"(need at least one of TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256 or "
			"TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256)");
	accepted(HTTPS "--key-file=k --cert-file=c "
				   "--cipher-suites=TLS_X,TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256");
	refused(HTTPS "--key-file=k --cert-file=c "
				  "--cipher-suites=TLS_X,ECDHE-RSA-AES128-GCM-SHA256,TLS_Y",
			"unexpected TLS cipher suite \"ECDHE-RSA-AES128-GCM-SHA256\"");
	accepted("--cipher-suites=TLS_ECDHE_RSA_WITH_AES_256_GCM_SHA384");
}

static void
what_means_nothing_here_is_accepted_with_a_warning(void **state)
{
	(void) state;
	accepted("--snapshot-count=10000 --backend-batch-interval=0s");
	assert_string_equal(errors, "");
	accepted("--snapshot-count=5 --backend-bbolt-freelist-type=array --max-wals=4");
	assert_non_null(
		strstr(errors, "\"flag\":\"snapshot-count\",\"instead\":\"checkpoints replace"));
	assert_non_null(strstr(errors, "\"flag\":\"backend-bbolt-freelist-type\""));
	assert_non_null(strstr(errors, "\"flag\":\"max-wals\""));
	accepted("--snapshot --vv=true --test.coverprofile=0");
	assert_non_null(strstr(errors, "\"flag\":\"snapshot\""));
	assert_non_null(strstr(errors, "\"flag\":\"test.coverprofile\""));
	accepted("--feature-gates=InitialCorruptCheck=false,TxnModeWriteWithSharedBuffer=true");
	assert_string_equal(errors, "");
	accepted("--feature-gates=LeaseCheckpoint=true,FastLeaseKeepAlive=false,LeaseCheckpoint=false");
	assert_string_equal(errors, "");
	assert_false(config_gate("LeaseCheckpoint"));
	assert_false(config_gate("FastLeaseKeepAlive"));
	accepted("--feature-gates=LeaseCheckpoint=true,LeaseCheckpointPersist=true");
	assert_non_null(strstr(errors, "\"gate\":\"LeaseCheckpointPersist\""));
	assert_true(config_gate("LeaseCheckpoint"));
	assert_true(config_gate("FastLeaseKeepAlive"));
	accepted("");
	assert_true(config_gate("LeaseCheckpoint"));
	refused("--feature-gates=LeaseCheckpoint=false,LeaseCheckpointPersist=true",
			"--feature-gates: LeaseCheckpointPersist needs LeaseCheckpoint");
	accepted("--feature-gates=InitialCorruptCheck=true,CompactHashCheck=true");
	assert_string_equal(errors, "");
	assert_true(config_gate("InitialCorruptCheck"));
	assert_true(config_gate("CompactHashCheck"));
	/* AllAlpha and AllBeta set all gates of a kind, except for those that are named. */
	accepted("--feature-gates=SetMemberLocalAddr=false,AllAlpha=true,AllBeta=false");
	assert_true(config_gate("LeaseCheckpoint"));
	assert_false(config_gate("SetMemberLocalAddr"));
	assert_false(config_gate("FastLeaseKeepAlive"));
	told("\"gate\":\"PriorityRequest\"");
	/* Booleans are written as in Go, and blanks are ignored. */
	(void) setenv("ETCD_FEATURE_GATES", "LeaseCheckpoint = 1, SetMemberLocalAddr=T", 1);
	accepted("");
	assert_true(config_gate("LeaseCheckpoint"));
	assert_true(config_gate("SetMemberLocalAddr"));
	(void) unsetenv("ETCD_FEATURE_GATES");
	accepted("--feature-gates=TxnModeWriteWithSharedBuffer=false");
	assert_non_null(strstr(errors, "\"gate\":\"TxnModeWriteWithSharedBuffer\""));
	accepted("--max-request-bytes=11534336");
	assert_non_null(strstr(errors, "exceeded recommended request limit"));
}

/* ---- variables ---- */

static void
variables_stand_in_for_flags(void **state)
{
	(void) state;
	(void) setenv("ETCD_NAME", "fromenv", 1);
	(void) setenv("ETCD_MAX_TXN_OPS", "7", 1);
	(void) setenv("ETCD_DATA_DIR", "", 1);
	(void) setenv("RUSD_MAX_CONNECTIONS", "9", 1);
	accepted("");
	assert_string_equal(config.name, "fromenv");
	assert_string_equal(config.data_dir, "fromenv.etcd");
	assert_string_equal(config.initial_cluster, "fromenv=http://localhost:2380");
	assert_int_equal(config.max_txn_ops, 7);
	assert_int_equal(config.max_connections, 9);
	assert_true(config_is_set("name"));
	assert_false(config_is_set("data-dir"));
	assert_non_null(strstr(errors,
						   "\"msg\":\"recognized and used environment variable\","
						   "\"variable-name\":\"ETCD_NAME\",\"variable-value\":\"fromenv\""));
	/* If both variables are set, RUSD_NAME counts, and the log says so. */
	(void) setenv("RUSD_NAME", "ours", 1);
	accepted("");
	assert_string_equal(config.name, "ours");
	assert_non_null(strstr(errors, "shadowed by the RUSD_ variable"));
	/* An empty variable counts as not set, so it does not conflict with a flag. */
	accepted("--data-dir=x");
	assert_string_equal(config.data_dir, "x");
}

static void
variable_overrides_the_default_of_an_image(void **state)
{
	(void) state;
	accepted("--default-listen-client-urls=http://127.0.0.2:1");
	assert_string_equal(config.listen_client_urls, "http://127.0.0.2:1");
	refused("--default-listen-client-urls=http://example.org:1",
			"expected IP in URL for binding (http://example.org:1)");
	(void) setenv("ETCD_ADVERTISE_CLIENT_URLS", "http://example.org:2", 1);
	(void) setenv("ETCD_LISTEN_CLIENT_URLS", "http://127.0.0.3:2", 1);
	accepted("--default-listen-client-urls=http://127.0.0.2:1");
	assert_string_equal(config.listen_client_urls, "http://127.0.0.3:2");
}

static void
flag_and_variable_together_are_refused(void **state)
{
	(void) state;
	(void) setenv("ETCD_NAME", "a", 1);
	assert_int_equal(parse("--name=a"), 1);
	assert_non_null(strstr(errors,
						   "\"msg\":\"conflicting environment variable is shadowed by "
						   "corresponding command-line flag (either unset environment variable "
						   "or disable flag))\",\"environment-variable\":\"ETCD_NAME\""));
	(void) unsetenv("ETCD_NAME");
	(void) setenv("RUSD_NAME", "a", 1);
	assert_int_equal(parse("--name=a"), 1);
	assert_non_null(strstr(errors, "\"environment-variable\":\"RUSD_NAME\""));
}

/* Passwords must not get into the log or onto a terminal, whether they are accepted or not. */
static void
passwords_are_not_shown(void **state)
{
	(void) state;
	(void) setenv("ETCD_DISCOVERY_USER", "ann:secret", 1);
	(void) setenv("ETCD_DISCOVERY_PASSWORD", "secret", 1);
	accepted("");
	assert_string_equal(config.discovery_password, "secret");
	assert_non_null(strstr(errors, "\"variable-name\":\"ETCD_DISCOVERY_PASSWORD\""));
	assert_null(strstr(errors, "secret"));
	(void) setenv("ETCD_DISCOVERY_PASSWORD", "\xe2\x80\x9csecret", 1);
	assert_int_equal(parse(""), 1);
	assert_non_null(strstr(errors, "for ETCD_DISCOVERY_PASSWORD: "));
	assert_null(strstr(errors, "secret"));
	(void) unsetenv("ETCD_DISCOVERY_PASSWORD");
	assert_int_equal(parse("--discovery-password=\xe2\x80\x9csecret"), 2);
	assert_null(strstr(errors, "secret"));
	/* A shell command may hold the key of a store for backups. */
	(void) setenv("RUSD_ARCHIVE_COMMAND", "KEY=secret copy %p", 1);
	accepted("");
	assert_non_null(strstr(errors, "\"variable-name\":\"RUSD_ARCHIVE_COMMAND\""));
	assert_null(strstr(errors, "secret"));
	(void) unsetenv("RUSD_ARCHIVE_COMMAND");
}

static void
bad_variables_are_refused(void **state)
{
	(void) state;
	(void) setenv("ETCD_MAX_TXN_OPS", "many", 1);
	refused("",
			"invalid value \"many\" for ETCD_MAX_TXN_OPS: parse error: it must be a whole number");
}

static void
unknown_variables_are_told_of(void **state)
{
	(void) state;
	(void) setenv("ETCD_NONSENSE", "1", 1);
	(void) setenv("ETCD_VERSION", "v3.7.1", 1);
	(void) setenv("ETCD_UNSUPPORTED_ARCH", "arm", 1);
	(void) setenv("ETCD_MAX_CONNECTIONS", "3", 1);
	(void) setenv("RUSD_NONSENSE", "1", 1);
	(void) setenv("ETCDCTL_API", "3", 1);
	accepted("");
	assert_non_null(strstr(errors, "\"environment-variable\":\"ETCD_NONSENSE\""));
	assert_non_null(strstr(errors, "\"environment-variable\":\"ETCD_VERSION\""));
	assert_non_null(strstr(errors, "\"environment-variable\":\"ETCD_MAX_CONNECTIONS\""));
	assert_non_null(strstr(errors, "\"environment-variable\":\"RUSD_NONSENSE\""));
	assert_null(strstr(errors, "ETCD_UNSUPPORTED_ARCH"));
	assert_null(strstr(errors, "ETCDCTL_API"));
	assert_int_equal(config.max_connections, 10000);
}

/* ---- derived values, URL lists, the initial cluster ---- */

static void
addresses_replace_wildcards(void **state)
{
	(void) state;
	accepted("--name=a --listen-peer-urls=http://0.0.0.0:7001");
	/* If the machine has no route, there is no address to advertise, and the default stays. */
	if (strcmp(config.initial_advertise_peer_urls, "http://localhost:2380") != 0)
	{
		ConfigUrl url;

		assert_int_equal(config_urls(config.initial_advertise_peer_urls, &url, 1), 1);
		assert_string_equal(url.port, "7001");
		assert_string_not_equal(url.host, "0.0.0.0");
		assert_string_not_equal(url.host, "localhost");
	}
	accepted("--listen-peer-urls=http://0.0.0.0:7001 --initial-advertise-peer-urls=http://a.b:1");
	assert_string_equal(config.initial_advertise_peer_urls, "http://a.b:1");
	accepted("--name=n --initial-advertise-peer-urls=http://a.b:1,http://c.d:2");
	assert_string_equal(config.initial_cluster, "n=http://a.b:1,n=http://c.d:2");
}

static void
url_lists_are_taken_apart(void **state)
{
	ConfigUrl urls[3];

	(void) state;
	assert_int_equal(
		config_urls("http://a:1, HTTPS://[::1]:65535 ,http://a:1,unix:///x:0", urls, 3), 3);
	assert_string_equal(urls[0].text, "http://a:1");
	assert_string_equal(urls[0].host, "a");
	assert_string_equal(urls[0].port, "1");
	assert_string_equal(urls[1].text, "https://[::1]:65535");
	assert_string_equal(urls[1].scheme, "https");
	assert_string_equal(urls[1].host, "::1");
	assert_string_equal(urls[2].scheme, "unix");
	assert_string_equal(urls[2].host, "/x:0");
	assert_int_equal(config_urls("https://[10.0.0.1]:2379,http://[a]:1", urls, 3), 2);
	assert_string_equal(urls[0].text, "https://10.0.0.1:2379");
	assert_string_equal(urls[1].text, "http://a:1");
	assert_int_equal(config_urls("", urls, 3), 0);
	assert_int_equal(config_urls("http://a:1,http://b:1,http://c:1,http://d:1", urls, 3), -1);
	assert_int_equal(config_urls("http://a:1,", urls, 3), -1);
	assert_int_equal(config_urls("http://a:65536", urls, 3), -1);
	assert_int_equal(config_urls("http://a:", urls, 3), -1);
	assert_int_equal(config_urls("http://a:x", urls, 3), -1);
	assert_int_equal(config_urls("http://::1:2", urls, 3), -1);
	assert_int_equal(config_urls("http://u@a:2", urls, 3), -1);
	assert_int_equal(config_urls("http://a:1?x", urls, 3), -1);
	assert_int_equal(config_urls("a:1", urls, 3), -1);
}

static void
bootstrap_error(const char *arguments, const char *want)
{
	static InitialCluster cluster;
	FILE *err = tmpfile();
	int saved;
	Status status;

	accepted(arguments);
	assert_non_null(err);
	saved = catch_fd(STDERR_FILENO, err);
	status = config_initial_cluster(&cluster);
	release_fd(STDERR_FILENO, saved, err, errors, sizeof(errors));
	if (want == NULL && status != RUSD_OK)
		fail_msg("%s: %s", arguments, errors);
	if (want != NULL && (status != RUSD_INVALID || strstr(errors, want) == NULL))
		fail_msg("%s: %s is not \"%s\"", arguments, errors, want);
}

static void
initial_cluster_must_fit(void **state)
{
	(void) state;
	bootstrap_error("", NULL);
	bootstrap_error("--name=a --initial-cluster=a=http://localhost:2380", NULL);
	bootstrap_error("--name=a --initial-cluster=,a=http://localhost:2380,,", NULL);
	bootstrap_error("--name=a --initial-cluster=a=http://127.0.0.1:7 "
					"--initial-advertise-peer-urls=http://127.0.0.1:7",
					NULL);
	/* Names are resolved before two URLs are said to differ. */
	bootstrap_error("--name=a --initial-cluster=a=http://127.0.0.1:7 "
					"--initial-advertise-peer-urls=http://localhost:7",
					NULL);
	bootstrap_error("--name=a --initial-cluster=b=http://localhost:2380",
					"couldn't find local name \\\"a\\\" in the initial cluster configuration");
	bootstrap_error("--name=a --initial-cluster=a=http://127.0.0.1:7",
					"--initial-cluster has a=http://127.0.0.1:7 but missing from "
					"--initial-advertise-peer-urls=http://localhost:2380");
	bootstrap_error("--name=a --initial-cluster=a=http://127.0.0.1:7 "
					"--initial-cluster-state=existing",
					NULL);
	bootstrap_error("--name=a --initial-cluster=a=http://127.0.0.1:7 "
					"--initial-advertise-peer-urls=http://127.0.0.1:7,http://127.0.0.1:8",
					"--initial-advertise-peer-urls has http://127.0.0.1:8 but missing from "
					"--initial-cluster=a=http://127.0.0.1:7");
	bootstrap_error("--name=a --initial-cluster=a=http://localhost:2380,a=http://localhost:2380",
					"has duplicate url");
	bootstrap_error("--name=a --initial-cluster=a=http://localhost:2380,b=http://localhost:2380",
					"has duplicate url");
	bootstrap_error("--name=a --initial-cluster=a=http://localhost:2380,b=http://localhost:3",
					NULL);
	bootstrap_error("--initial-cluster=default", "empty URL given for");
	bootstrap_error("--initial-cluster=default=nonsense", "URL scheme must be");
}

/* A name may stand there more than once, with one URL each time. */
static void
initial_cluster_is_taken_apart(void **state)
{
	static InitialCluster cluster;

	(void) state;
	accepted("--name=b --initial-advertise-peer-urls=http://127.0.0.1:2,http://127.0.0.1:4 "
			 "--initial-cluster=c=http://127.0.0.1:1,b=http://127.0.0.1:2,a=http://127.0.0.1:3,"
			 "b=http://127.0.0.1:4");
	assert_int_equal(config_initial_cluster(&cluster), RUSD_OK);
	assert_int_equal(cluster.count, 3);
	assert_ptr_equal(cluster.own, &cluster.members[1]);
	assert_int_equal(cluster.own->url_count, 2);
	assert_string_equal(cluster.own->urls[1].text, "http://127.0.0.1:4");
	assert_int_equal(cluster.members[2].name_length, 1);
	assert_memory_equal(cluster.members[2].name, "a", 1);
	assert_string_equal(cluster.members[0].urls[0].text, "http://127.0.0.1:1");
}

/* ---- SIGHUP ---- */

static char reload_path[64];

static void
write_reload_file(const char *text)
{
	FILE *file = fopen(reload_path, "we");

	assert_non_null(file);
	(void) fputs(text, file);
	assert_int_equal(fclose(file), 0);
}

static Status
reload(void)
{
	FILE *err = tmpfile();
	int saved = catch_fd(STDERR_FILENO, err);
	Status status = config_reload();

	release_fd(STDERR_FILENO, saved, err, errors, sizeof(errors));
	return status;
}

static void
file_is_read_again(void **state)
{
	char arguments[2000];

	(void) state;
	(void) snprintf(reload_path, sizeof(reload_path), "/tmp/test_config.XXXXXX");
	(void) close(mkstemp(reload_path));
	write_reload_file("# a comment\n\n  log-level=warn\nwarning-apply-duration=1s\n");
	(void) snprintf(arguments, sizeof(arguments), "--config-reload=%s", reload_path);
	accepted(arguments);
	assert_string_equal(config.log_level, "warn");
	assert_int_equal(config.warning_apply_duration, 1000000000);

	write_reload_file("log-level=error\n");
	assert_int_equal(reload(), RUSD_OK);
	assert_string_equal(config.log_level, "error");
	/* A value that was removed from the file is again what it was without the file. */
	assert_int_equal(config.warning_apply_duration, 100000000); /* [utils-6] */
	assert_false(log_enabled(LOG_WARN));
	assert_true(log_enabled(LOG_ERROR));

	/* A line may be long. */
	(void) snprintf(arguments, sizeof(arguments), "log-level=%*s", 1500, "warn");
	write_reload_file(arguments);
	assert_int_equal(reload(), RUSD_OK);
	assert_string_equal(config.log_level, "warn");
	write_reload_file("log-level=error\n");
	assert_int_equal(reload(), RUSD_OK);

	/* If anything in the file is wrong, nothing of it is applied. */
	(void) log_set_level("info");
	write_reload_file("log-level=info\nname=b\n");
	assert_int_equal(reload(), RUSD_INVALID);
	assert_non_null(strstr(errors, "name cannot be changed without a restart"));
	write_reload_file("log-level=loud\n");
	assert_int_equal(reload(), RUSD_INVALID);
	assert_non_null(strstr(errors, "unknown log-level"));
	write_reload_file("log-level\n");
	assert_int_equal(reload(), RUSD_INVALID);
	write_reload_file("warning-apply-duration=5\n");
	assert_int_equal(reload(), RUSD_INVALID);
	assert_string_equal(config.log_level, "error"); /* [utils-6] */
	assert_int_equal(unlink(reload_path), 0);
	assert_int_equal(reload(), RUSD_IO);
	assert_string_equal(config.log_level, "error");
	/* A file that is named must be there. */
	assert_int_equal(parse(arguments), 1);
	(void) log_set_level("info");
}

#define config_test(function) cmocka_unit_test_setup(function, clear_environment)

int
main(void)
{
	const struct CMUnitTest tests[] = {
		config_test(defaults_are_those_of_etcd),
		config_test(flags_are_written_as_in_go),
		config_test(bad_flags_are_usage_errors),
		config_test(stray_arguments_are_refused),
		config_test(help_and_version_go_to_standard_output),
		config_test(http_urls_are_apart),
		config_test(metrics_urls_are_clients_urls_without_clients),
		config_test(combinations_are_refused_with_the_texts_of_etcd),
		config_test(values_have_bounds),
		config_test(empty_urls_do_not_count),
		config_test(words_are_taken_in_any_case),
		config_test(compaction_keeps_time_or_revisions),
		config_test(unix_sockets_are_places_too),
		config_test(discovery_needs_token_and_endpoints),
		config_test(what_has_no_effect_is_told),
		config_test(every_flag_without_effect_is_told),
		config_test(tls_needs_what_it_needs),
		config_test(what_means_nothing_here_is_accepted_with_a_warning),
		config_test(variables_stand_in_for_flags),
		config_test(variable_overrides_the_default_of_an_image),
		config_test(flag_and_variable_together_are_refused),
		config_test(passwords_are_not_shown),
		config_test(bad_variables_are_refused),
		config_test(unknown_variables_are_told_of),
		config_test(addresses_replace_wildcards),
		config_test(url_lists_are_taken_apart),
		config_test(initial_cluster_must_fit),
		config_test(initial_cluster_is_taken_apart),
		config_test(file_is_read_again),
	};

	return cmocka_run_group_tests_name("config", tests, NULL, NULL);
}
