/*
 * test_config_merge.c
 *	  Merge keys, doubles and anchors of the file of --config-file: the results are those of etcd's library, but where something
 *	  that decides who is let in would be lost.
 *
 * test/unit/base/test_config_merge.c
 */
#include "rusd.h"

#include "../../../src/backend/base/utils/config_int.h"
#include "../fixtures/cmocka_all.h"
#include "../fixtures/config_fixture.h"

static void
merged_keys_count(void **state)
{
	(void) state;
	file_accepted("tls: &tls\n"
				  "  client-cert-auth: true\n"
				  "  trusted-ca-file: ca\n"
				  "client-transport-security:\n"
				  "  <<: *tls\n"
				  "  cert-file: c\n"
				  "  key-file: k\n"
				  "peer-transport-security: {<<: *tls, trusted-ca-file: other}\n");
	assert_true(config.client_cert_auth);
	assert_string_equal(config.trusted_ca_file, "ca");
	assert_string_equal(config.cert_file, "c");
	assert_true(config.peer_client_cert_auth);
	assert_string_equal(config.peer_trusted_ca_file, "other");
	/* There is no warning about a mapping that is merged somewhere. */
	not_told("unknown key");
	/*
	 * A merge at the top; of a mapping that stands there; by the tag !!merge; of a whole section.
	 */
	file_accepted("<<: {name: a, max-txn-ops: 3}\nname: b\n");
	assert_string_equal(config.name, "b");
	assert_int_equal(config.max_txn_ops, 3);
	file_accepted("!!merge <<: {client-transport-security: {client-cert-auth: true}}\n");
	assert_true(config.client_cert_auth);
	file_accepted("client-transport-security: &x {client-cert-auth: true}\n"
				  "peer-transport-security: *x\n");
	assert_true(config.client_cert_auth);
	assert_true(config.peer_client_cert_auth);
}

static void
of_several_mappings_the_first_counts(void **state)
{
	(void) state;
	file_accepted("one: &one {client-cert-auth: true}\n"
				  "two: &two {client-cert-auth: false, trusted-ca-file: two}\n"
				  "client-transport-security:\n"
				  "  <<: [*one, *two, {trusted-ca-file: three, cert-file: three}]\n");
	assert_true(config.client_cert_auth);
	assert_string_equal(config.trusted_ca_file, "two");
	assert_string_equal(config.cert_file, "three");
	/* A merged mapping may merge another one itself. */
	file_accepted("one: &one {trusted-ca-file: one, cert-file: one}\n"
				  "two: &two {<<: *one, cert-file: two, client-cert-auth: true}\n"
				  "client-transport-security: {<<: *two}\n");
	assert_true(config.client_cert_auth);
	assert_string_equal(config.trusted_ca_file, "one");
	assert_string_equal(config.cert_file, "two");
	file_accepted("client-transport-security: {<<: [], cert-file: a}\n");
	assert_string_equal(config.cert_file, "a");
}

static void
what_is_no_mapping_cannot_be_merged(void **state)
{
	(void) state;
	file_refused(
		"client-transport-security:\n  <<: 5\n",
		"line 2: the value of \"<<\" must be a mapping or a list of mappings, but is a number");
	file_refused(
		"x: &x\n<<: *x\n",
		"line 2: the value of \"<<\" must be a mapping or a list of mappings, but is null");
	file_refused(
		"name: a\n<<: [{a: b}, c]\n",
		"line 2: the value of \"<<\" must be a mapping or a list of mappings, but is a string");
	file_refused("x: &x {<<: *x}\n", "line 1: anchor \"x\" contains itself");
	/* A quoted << is an ordinary key. */
	file_accepted("'<<': {name: a}\n");
	assert_string_equal(config.name, "default");
	file_reported(
		"client-transport-security: {'<<': {client-cert-auth: true}}\n",
		"line 1: unknown key \"client-transport-security.<<\", which may affect access control");
}

/* etcd sets keys one after the other, so the last one counts.  The log says so. */
static void
of_two_equal_keys_the_last_counts(void **state)
{
	(void) state;
	file_accepted("name: a\nname: b\n");
	assert_string_equal(config.name, "b");
	told("duplicate key in the configuration file: using the last "
		 "value\",\"key\":\"name\",\"line\":2");
	file_accepted("name: a\n<<: {name: b}\n");
	assert_string_equal(config.name, "b");
	told("duplicate key");
	file_accepted("name: a\nname:\n");
	assert_string_equal(config.name, "default");
	file_accepted("name: a\nname: a\n");
	not_told("duplicate key");
	/* Spellings of one key are set in the order of their bytes.  null sets nothing. */
	file_accepted("max-txn-ops: 1\nMAX-TXN-OPS: 2\nName: a\nname: ~\n");
	assert_int_equal(config.max_txn_ops, 1);
	assert_string_equal(config.name, "a");
	/* An anchor may be defined again. */
	file_accepted("a: &x {name: a}\n<<: *x\nb: &x {max-txn-ops: 3}\nsocket-options: {<<: *x}\n");
	assert_string_equal(config.name, "a");
}

static void
who_is_let_in_has_one_answer(void **state)
{
	(void) state;
	file_reported(
		"client-transport-security:\n  client-cert-auth: true\n  client-cert-auth: false\n",
		"line 3: \"client-transport-security.client-cert-auth\" is also set in line 2, and that "
		"value would be ignored: remove one of them");
	file_reported(
		"client-transport-security:\n  client-cert-auth: true\n"
		"  <<: {client-cert-auth: false}\n",
		"line 3: \"client-transport-security.client-cert-auth\" is also set in line 2, and that "
		"value would be ignored: put \"<<\" before the keys that replace what it merges");
	file_reported("client-transport-security: {client-cert-auth: true}\n"
				  "client-transport-security: {cert-file: a}\n",
				  "line 2: \"client-transport-security\" is also set in line 1, and that value "
				  "would be ignored: remove one of them");
	file_reported("tls-min-version: TLS1.3\nTLS-min-version: TLS1.2\n",
				  "line 1: \"tls-min-version\" is also set in line 2, and that value would be "
				  "ignored: remove one of them");
	/* An empty key must not replace a merged value here.  For other keys it means the default. */
	file_reported(
		"client-transport-security:\n  <<: {trusted-ca-file: a}\n  trusted-ca-file:\n",
		"line 3: \"client-transport-security.trusted-ca-file\" is also set in line 2, and "
		"that value would be ignored: remove one of them");
	file_reported(
		"<<: {peer-transport-security: {client-cert-auth: true}}\npeer-transport-security:\n",
		"line 2: \"peer-transport-security\" is also set in line 1, and that value would be "
		"ignored: remove one of them");
	file_accepted("<<: {name: a}\nname:\n");
	assert_string_equal(config.name, "default");
	told("duplicate key");
	/*
	 * The first section sets nothing that matters, so the second one may replace it.  That happens
	 * if people add theirs behind that of a sample file.
	 */
	file_accepted("client-transport-security:\n  cert-file:\n  client-cert-auth: false\n"
				  "client-transport-security: {client-cert-auth: true}\n");
	assert_true(config.client_cert_auth);
	/* The same value twice is no contradiction.  A section's own key counts, not the merged one. */
	file_accepted("client-transport-security:\n  client-cert-auth: true\n  client-cert-auth: true\n"
				  "  <<: {client-cert-auth: true}\n");
	assert_true(config.client_cert_auth);
	file_accepted(
		"client-transport-security: {<<: {client-cert-auth: true}, client-cert-auth: false}\n");
	assert_false(config.client_cert_auth);
}

/*
 * A section replaces a merged one as a whole, as in etcd.  Keys that only the merged one had are
 * gone, and the log says so.  A restriction that is lost raises a condition.
 */
static void
a_section_replaces_a_merged_one(void **state)
{
	static const char message[] =
		"ignoring a merged key: its section is replaced as a "
		"whole\",\"key\":\"client-transport-security.key-file\",\"line\":2";

	(void) state;
	file_reported(
		"all: &all\n  client-transport-security: &tls {trusted-ca-file: ca, cert-file: a}\n"
		"<<: *all\nclient-transport-security: {cert-file: b}\n",
		"line 2: \"client-transport-security.trusted-ca-file\" would be ignored, because line 4 "
		"replaces its whole section: merge inside the section");
	file_accepted("all: &all\n  client-transport-security: &tls {key-file: k, cert-file: a}\n"
				  "<<: *all\nclient-transport-security: {cert-file: b}\n");
	assert_string_equal(config.key_file, "");
	assert_string_equal(config.cert_file, "b");
	told(message);
	not_told("security.cert-file");
	file_accepted(
		"all: &all\n  client-transport-security: &tls {trusted-ca-file: ca, cert-file: a}\n"
		"<<: *all\nclient-transport-security: {<<: *tls, cert-file: b}\n");
	assert_string_equal(config.trusted_ca_file, "ca");
	not_told("ignoring a merged key");
}

/* Each level merges the level below it ten times. */
static void
bombs_are_refused(void **state)
{
	static char text[65536];
	size_t used = 0;

	(void) state;
	for (int level = 0; level < 20; level++)
	{
		used +=
			(size_t) snprintf(text + used, sizeof(text) - used, "l%d: &l%d {<<: [", level, level);
		for (int i = 0; i < 10 && level > 0; i++)
			used += (size_t) snprintf(text + used, sizeof(text) - used, "*l%d,", level - 1);
		used += (size_t) snprintf(text + used, sizeof(text) - used, "]}\n");
	}
	/* No section merges these mappings, so they do no harm. */
	file_accepted(text);
	(void) snprintf(text + used, sizeof(text) - used, "<<: *l19\n");
	write_config(text, strlen(text));
	assert_int_equal(parse(config_argument), 1);
	told("merges (\\\"<<\\\") add more than 100000 keys");
	/* The same with lists.  Each is looked at only once. */
	for (int level = used = 0; level < 20; level++)
	{
		used += (size_t) snprintf(text + used, sizeof(text) - used, "l%d: &l%d [", level, level);
		for (int i = 0; i < 10; i++)
			used += (size_t) snprintf(text + used, sizeof(text) - used,
									  level > 0 ? "*l%d," : "x%d,", level - 1);
		used += (size_t) snprintf(text + used, sizeof(text) - used, "]\n");
	}
	file_accepted(text);
	(void) snprintf(text + used, sizeof(text) - used, "log-outputs: *l19\n");
	write_config(text, strlen(text));
	assert_int_equal(parse(config_argument), 1);
	told("must be a list of strings, but contains a list");
}

static void
depth_and_anchors_have_bounds(void **state)
{
	static char text[65536];
	size_t used = 0;

	(void) state;
	memset(text, '[', 100);
	file_refused(text, "line 1: more than 99 levels");
	for (int i = 0; i < 1001; i++)
		used += (size_t) snprintf(text + used, sizeof(text) - used, "x%d: &x%d a\n", i, i);
	file_refused(text, "line 1001: more than 1000 anchors");
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		file_test(merged_keys_count),
		file_test(of_several_mappings_the_first_counts),
		file_test(what_is_no_mapping_cannot_be_merged),
		file_test(of_two_equal_keys_the_last_counts),
		file_test(who_is_let_in_has_one_answer),
		file_test(a_section_replaces_a_merged_one),
		file_test(bombs_are_refused),
		file_test(depth_and_anchors_have_bounds),
	};

	return cmocka_run_group_tests_name("config merge", tests, NULL, NULL);
}
