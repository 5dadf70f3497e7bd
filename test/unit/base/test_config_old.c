/*
 * test_config_old.c
 *	  Names that etcd 3.4, 3.5 and 3.6 had: as flags, variables and keys they mean what they meant.
 *
 * test/unit/base/test_config_old.c
 */
#include "rusd.h"

#include "../../../src/backend/base/utils/config_int.h"
#include "../fixtures/cmocka_all.h"
#include "../fixtures/config_fixture.h"

/* Returns a value that is no flag's default. */
static const char *
sample(ParamType type)
{
	switch (type)
	{
		case PARAM_BOOL:
			return "true";
		case PARAM_DURATION:
			return "7s";
		case PARAM_STRING:
		case PARAM_STRINGS:
			return "stdout";
		default:
			return "7";
	}
}

static void
expect_equal(const Config *left, const Config *right, const char *flag)
{
	for (int i = 0; i < param_count; i++)
	{
		const Param *param = &params[i];
		bool equal = param->default_text != NULL
						 ? strcmp(param_text(param, left), param_text(param, right)) == 0
						 : param_number(param, left) == param_number(param, right);

		if (!equal)
			fail_msg("--%s gives --%s another value than today's name does", flag, param->flag);
	}
}

/* Sets one flag to this value.  Returns false if the start was refused. */
static bool
take(const char *flag, const char *value)
{
	char argument[256];

	(void) snprintf(argument, sizeof(argument), "--%s=%s", flag, value);
	return parse(argument) == -1;
}

static void
an_old_name_does_what_todays_does(void **state)
{
	int compared = 0;

	(void) state;
	for (int i = param_count; i < param_count_with_old; i++)
	{
		const Param *old = &params[i];
		const char *value = sample(old->type);
		size_t length = strcspn(old->today, "*");
		char today[256];
		char line[512];
		Config config_of_old;
		bool taken;

		if (*old->today == '\0')
			continue;
		assert_non_null(param_today(old));
		taken = take(old->flag, value);
		config_of_old = config;
		(void) snprintf(line, sizeof(line),
						"\"msg\":\"flag has been renamed\",\"flag\":\"%s\",\"today\":\"--%.*s%s\"",
						old->flag, (int) length, old->today,
						old->today[length] == '*' ? value : "");
		if (taken)
			told(line);
		(void) snprintf(today, sizeof(today), "--%.*s%s", (int) length, old->today,
						old->today[length] == '*' ? value : "");
		assert_int_equal(taken, parse(today) == -1);
		expect_equal(&config_of_old, &config, old->flag);
		compared++;
	}
	assert_int_equal(compared, 28);
}

static void
values_are_told_apart(void **state)
{
	(void) state;
	accepted("--experimental-watch-progress-notify-interval=5s --experimental-max-learners 3");
	assert_int_equal(config.watch_progress_notify_interval, INT64_C(5000000000));
	assert_int_equal(config.max_learners, 3);
	accepted("--debug");
	assert_string_equal(config.log_level, "debug");
	accepted("--debug=false --log-level=warn");
	assert_string_equal(config.log_level, "warn");
	accepted("--logger=capnslog");
	assert_string_equal(config.log_format, "console");
	told("\"flag\":\"logger=capnslog\",\"today\":\"--log-format=console\"");
	accepted("--logger=capnslog --log-format=json");
	assert_string_equal(config.log_format, "json");
	/* A boolean that is on by default. */
	accepted("--experimental-txn-mode-write-with-shared-buffer=f");
	assert_string_equal(config.feature_gates, "TxnModeWriteWithSharedBuffer=false");
	/* Old flags of both kinds set gates. */
	accepted("--experimental-enable-lease-checkpoint "
			 "--feature-gates=TxnModeWriteWithSharedBuffer=false "
			 "--experimental-enable-lease-checkpoint-persist");
	assert_true(config_gate("LeaseCheckpoint"));
	assert_true(config_gate("LeaseCheckpointPersist"));
	assert_false(config_gate("TxnModeWriteWithSharedBuffer"));
	/* As with etcd 3.6. */
	accepted("--experimental-warning-apply-duration=2s --warning-apply-duration=1s");
	assert_int_equal(config.warning_apply_duration, INT64_C(2000000000));
	/* The flags of an earlier parse() are forgotten. */
	accepted("");
	assert_int_equal(config.warning_apply_duration, INT64_C(100000000));
	assert_string_equal(errors, "");
	usage_error("--experimental-max-learners=x",
				"invalid value \"x\" for flag -experimental-max-learners: parse error: it must be "
				"a whole number");
	usage_error(
		"--enable-v2=off",
		"invalid boolean value \"off\" for -enable-v2: parse error: it must be true or false");
}

static void
what_is_gone_asks_for_nothing_or_stops_the_start(void **state)
{
	(void) state;
	/* Old unit files for Patroni and others have it, though these use the v3 API today. */
	accepted("--enable-v2");
	told("\"flag\":\"enable-v2\",\"instead\":\"there is no v2 API");
	accepted("--enable-v2=false --proxy=off --proxy-failure-wait 5000 --experimental-enable-v2v3= "
			 "--log-package-levels=etcdserver=DEBUG --discovery= --discovery-proxy=http://p:1 "
			 "--next-cluster-version-compatible");
	told("\"msg\":\"flag has no effect\",\"flag\":\"enable-v2\",\"instead\":\"there is no v2 API");
	told("\"flag\":\"log-package-levels\",\"instead\":\"--log-level applies to all modules");
	refused("--experimental-enable-v2v3=/v2", "--experimental-enable-v2v3=/v2 is not supported: "
											  "there is no v2 API, as in etcd since 3.6");
	refused("--proxy=on",
			"--proxy=on is not supported: there is no v2 proxy, as in etcd since 3.6");
	refused("--proxy readonly",
			"--proxy=readonly is not supported: there is no v2 proxy, as in etcd since 3.6");
	refused("--discovery=https://discovery.etcd.io/x",
			"--discovery=https://discovery.etcd.io/x is not supported: v2 discovery is not "
			"supported, as in etcd since 3.7: use --initial-cluster or --discovery-srv");
}

static void
variables_have_old_names_too(void **state)
{
	(void) state;
	(void) setenv("ETCD_EXPERIMENTAL_WATCH_PROGRESS_NOTIFY_INTERVAL", "5s", 1);
	(void) setenv("ETCD_ENABLE_V2", "false", 1);
	accepted("");
	assert_int_equal(config.watch_progress_notify_interval, INT64_C(5000000000));
	told("\"today\":\"--watch-progress-notify-interval=5s\"");
	not_told("unrecognized environment variable");
	(void) unsetenv("ETCD_ENABLE_V2");
	(void) setenv("ETCD_PROXY", "on", 1);
	refused("", "--proxy=on is not supported: there is no v2 proxy, as in etcd since 3.6");
	(void) unsetenv("ETCD_PROXY");
	/* These names never had a form that begins with RUSD_. */
	(void) setenv("RUSD_ENABLE_V2", "true", 1);
	accepted("");
	told("unrecognized environment variable\",\"environment-variable\":\"RUSD_ENABLE_V2\"");
}

/* A long value is not cut. */
static void
a_value_comes_whole(void **state)
{
	static char value[20000];

	(void) state;
	memset(value, 'x', sizeof(value) - 1);
	(void) setenv("ETCD_EXPERIMENTAL_DISTRIBUTED_TRACING_SERVICE_NAME", value, 1);
	accepted("");
	assert_string_equal(config.distributed_tracing_service_name, value);
}

static void
files_have_old_names_too(void **state)
{
	(void) state;
	file_accepted("experimental-watch-progress-notify-interval: 5000000000\n"
				  "experimental-snapshot-catch-up-entries: 77\n"
				  "experimental-enable-lease-checkpoint: true\n"
				  "enable-v2: false\nproxy: 'off'\nproxy-read-timeout: 0\ndiscovery:\n"
				  "debug: true\n");
	assert_int_equal(config.watch_progress_notify_interval, INT64_C(5000000000));
	assert_int_equal(config.snapshot_catchup_entries, 77);
	assert_true(config_gate("LeaseCheckpoint"));
	assert_string_equal(config.log_level, "debug");
	not_told("unknown key");
	/* This was one string up to etcd 3.3, and a list in 3.4. */
	file_accepted("log-output: stdout\n");
	assert_string_equal(config.log_outputs, "stdout");
	file_accepted("log-output: [stderr, stdout]\n");
	assert_string_equal(config.log_outputs, "stderr,stdout");
	file_accepted("proxy: off\n");
	write_config("proxy: 'on'\n", 12);
	refused(config_argument,
			"--proxy=on is not supported: there is no v2 proxy, as in etcd since 3.6");
	/* Beside a file a flag is ignored, by its old name too. */
	write_config("name: a\n", 8);
	(void) snprintf(config_argument + strlen(config_argument),
					sizeof(config_argument) - strlen(config_argument), " --debug");
	accepted(config_argument);
	assert_string_equal(config.log_level, "info");
	told("flag is ignored: only the configuration file is used\",\"flag\":\"debug\"");
}

/* The sample file of etcd 3.3 has another name for this key. */
static void
a_sample_of_before_demands_certificates_of_peers(void **state)
{
	(void) state;
	file_accepted("peer-transport-security: {peer-client-cert-auth: false}\n");
	assert_false(config.peer_client_cert_auth);
	file_accepted("peer-transport-security: {peer-client-cert-auth: true}\n");
	assert_true(config.peer_client_cert_auth);
	/* With both names in a file, none takes back what the other demands. */
	file_accepted(
		"peer-transport-security: {peer-client-cert-auth: false, client-cert-auth: true}\n");
	assert_true(config.peer_client_cert_auth);
	file_accepted(
		"peer-transport-security: {peer-client-cert-auth: true, client-cert-auth: false}\n");
	assert_true(config.peer_client_cert_auth);
}

#define plain_test(function) cmocka_unit_test_setup(function, clear_environment)

int
main(void)
{
	const struct CMUnitTest tests[] = {
		plain_test(an_old_name_does_what_todays_does),
		plain_test(values_are_told_apart),
		plain_test(what_is_gone_asks_for_nothing_or_stops_the_start),
		plain_test(variables_have_old_names_too),
		plain_test(a_value_comes_whole),
		file_test(files_have_old_names_too),
		file_test(a_sample_of_before_demands_certificates_of_peers),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
