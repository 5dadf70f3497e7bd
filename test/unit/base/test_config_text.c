/*
 * test_config_text.c
 *	  Configuration as people save and type it: the result of the plain text, or a message that names the cause.
 *
 * test/unit/base/test_config_text.c
 */
#include "rusd.h"

#include "../../../src/backend/base/utils/config_int.h"
#include "../fixtures/cmocka_all.h"
#include "../fixtures/config_fixture.h"

/* ---- files ---- */

static const char sample[] = "# who and where\n"
							 "name: n1\n"
							 "client-transport-security:\n"
							 "  client-cert-auth: true\n"
							 "  allowed-hostname:\n"
							 "  - a.example\n"
							 "initial-cluster-token: \"\xc3\xa4 \xe2\x82\xac \xf0\x9f\x98\x80\"\n";

static void
sample_is_understood(const void *bytes, size_t length)
{
	write_config(bytes, length);
	accepted(config_argument);
	assert_string_equal(config.name, "n1");
	assert_true(config.client_cert_auth);
	assert_string_equal(config.client_cert_allowed_hostname, "a.example");
	assert_string_equal(config.initial_cluster_token, "\xc3\xa4 \xe2\x82\xac \xf0\x9f\x98\x80");
	not_told("unknown key");
}

/* Gives each line this end. */
static size_t
with_line_ends(const char *end, char *out)
{
	size_t used = 0;

	for (const char *at = sample; *at != '\0'; at++)
	{
		if (*at != '\n')
			out[used++] = *at;
		else
		{
			memcpy(out + used, end, strlen(end));
			used += strlen(end);
		}
	}
	return used;
}

static size_t
as_utf16(bool big, bool mark, uint8_t *out)
{
	/*
	 * All of the text but the last line is ASCII.  In that line characters take more than a byte.
	 */
	static const uint16_t token[] = {0xe4, ' ', 0x20ac, ' ', 0xd83d, 0xde00, '"', '\n'};
	size_t ascii = (size_t) (strchr(sample, '"') + 1 - sample);
	size_t used = 0;

	for (size_t i = 0; i < mark + ascii + lengthof(token); i++)
	{
		uint16_t unit = i < mark           ? 0xfeff
						: i < mark + ascii ? (uint8_t) sample[i - mark]
										   : token[i - mark - ascii];

		out[used + big] = (uint8_t) unit;
		out[used + !big] = (uint8_t) (unit >> 8);
		used += 2;
	}
	return used;
}

static void
files_of_any_editor_say_the_same(void **state)
{
	char text[2 * sizeof(sample)];
	size_t length = sizeof(sample) - 1;

	(void) state;
	sample_is_understood(sample, length);
	sample_is_understood(sample, length - 1);
	sample_is_understood(text, with_line_ends("\r\n", text));
	sample_is_understood(text, with_line_ends("\r", text));
	sample_is_understood(text, with_line_ends(" \t \n", text));
	(void) snprintf(text, sizeof(text), "\xef\xbb\xbf%s", sample);
	sample_is_understood(text, length + 3);
	(void) snprintf(text, sizeof(text), "\ufeff\ufeff%s", strchr(sample, '\n') + 1);
	sample_is_understood(text, strlen(text));
	for (int big = 0; big < 2; big++)
		sample_is_understood(text, as_utf16(big, true, (uint8_t *) text));
	/* Two marks, as after iconv; then "y: 1" and "name: b". */
	write_config("\xff\xfe\xff\xfey\0:\0 \0001\0\n\0n\0a\0m\0e\0:\0 \0b\0", 28);
	accepted(config_argument);
	assert_string_equal(config.name, "b");
}

/* A header, or another file, was put before a file with a byte order mark. */
static void
later_marks_hide_no_key(void **state)
{
	static const char *const heads[] = {"# managed\n", "---\n", "max-txn-ops: 200\n",
										"client-transport-security:\n"};
	char text[200];

	(void) state;
	for (size_t i = 0; i < lengthof(heads); i++)
	{
		(void) snprintf(text, sizeof(text), "%s\ufeffname: a\ndata-dir: /b\n", heads[i]);
		write_config(text, strlen(text));
		accepted(config_argument);
		assert_string_equal(config.name, "a");
		assert_string_equal(config.data_dir, "/b");
	}
	/* "#", then "y: 1" and "name: c". */
	write_config("\xff\xfe#\0\n\0\xff\xfey\0:\0 \0001\0\n\0n\0a\0m\0e\0:\0 \0c\0", 32);
	accepted(config_argument);
	assert_string_equal(config.name, "c");
}

static void
bytes_are_refused(const void *bytes, size_t length, const char *reason)
{
	char want[400];

	write_config(bytes, length);
	(void) snprintf(want, sizeof(want), "%s: %s", config_path, reason);
	refused(config_argument, want);
}

#define AS_UTF8 " (save the file as UTF-8 text)"

static void
other_encodings_are_refused_with_the_line(void **state)
{
	static char text[100000];
	size_t length;

	(void) state;
	for (int big = 0; big < 2; big++)
		bytes_are_refused(text, as_utf16(big, false, (uint8_t *) text),
						  "line 1: control characters are not allowed" AS_UTF8);
	file_refused("name: a\ndata-dir: /Gr\xf6sse\n", "line 2: invalid trailing UTF-8 octet" AS_UTF8);
	file_refused("name: a\r\n\r\n# caf\xe9 au lait\r\n",
				 "line 3: invalid trailing UTF-8 octet" AS_UTF8);
	file_refused("name: a\r\r\x1a", "line 3: control characters are not allowed" AS_UTF8);
	/* U+4E0A contains the byte of a line end. */
	bytes_are_refused("\xff\xfe#\0\x0a\x4e\n\0\0\xdc", 10,
					  "line 2: unexpected low surrogate area" AS_UTF8);
	/* Beyond libyaml's first buffer, and in a document whose syntax errors are ignored. */
	length = (size_t) sprintf(text, "name: a\n---\nb: c\n");
	for (int i = 0; i < 9000; i++)
		length += (size_t) sprintf(text + length, "# more\r\n");
	text[length++] = '\xff';
	bytes_are_refused(text, length, "line 9004: invalid leading UTF-8 octet" AS_UTF8);
}

/* Neither a mark nor a line end that libyaml accepts is blamed for a syntax error. */
static void
syntax_errors_name_only_their_cause(void **state)
{
	(void) state;
	file_refused("\ufeffname: a\r\n- b\r\n",
				 "line 2: did not find expected key while parsing a block mapping");
	bytes_are_refused("\xff\xfe]\0", 4,
					  "line 1: did not find expected node content while parsing a block node");
}

#define AFTER_THE_END                                                                              \
	"text after the end of the document was never in effect: before you indent all keys "          \
	"equally, check that they describe this member, whose data may be in NAME.etcd or "            \
	"default.etcd"

static void
keys_after_the_document_are_refused(void **state)
{
	(void) state;
	file_refused(" name: a\ndata-dir: /x\n", "line 2: " AFTER_THE_END);
	file_refused("---\n  name: a\r\n\r\n # b\r\n data-dir: /x\r\n", "line 5: " AFTER_THE_END);
	file_refused(" name: a\ndata-dir: /x\n---\nname: b\n", "line 2: " AFTER_THE_END);
	file_refused("{\"name\": \"a\"}\n{\"data-dir\": \"/x\"}\n", "line 2: " AFTER_THE_END);
	file_refused("name: a\n...\ndata-dir: /x\n", "line 3: " AFTER_THE_END);

	for (const char *const *text = (const char *const[]){" name: a\n data-dir: /x\n",
														 "name: a\ndata-dir: /x\n...\n# end\n",
														 "name: a\ndata-dir: /x\n---\n]\n", NULL};
		 *text != NULL; text++)
	{
		write_config(*text, strlen(*text));
		accepted(config_argument);
		assert_string_equal(config.data_dir, "/x");
	}
}

static void
what_editors_put_there_is_named(void **state)
{
	(void) state;
	file_refused("name: a\nclient-transport-security:\n\tclient-cert-auth: true\n",
				 "line 3: found character that cannot start any token while scanning for the next "
				 "token; found a tab in the indentation (use spaces)");
	file_reported("client-transport-security:\n\xc2\xa0 client-cert-auth: true\n",
				  "line 2: unknown key \"\xc2\xa0 client-cert-auth\", which may affect access "
				  "control: did you mean \"client-transport-security.client-cert-auth\"? Found a "
				  "no-break space (U+00A0) instead of a plain one");
	file_refused("name:\xc2\xa0"
				 "a\nmax-txn-ops: 1\n",
				 "line 2: mapping values are not allowed in this context; in line 1 found a "
				 "no-break space (U+00A0) instead of a plain one");
	file_refused("name:\xc2\xa0"
				 "a\n",
				 "line 1: the file must be a mapping of names to values, but is a string; found a "
				 "no-break space (U+00A0) instead of a plain one");
	file_refused("name\xe2\x80\x8b: a\n",
				 "line 1: unknown key \"name\xe2\x80\x8b\": did you mean \"name\"? Found an "
				 "invisible character (U+200B) instead of a plain one");
	file_refused("name: \xe2\x80\x9c"
				 "a\xe2\x80\x9d\n",
				 "line 1: \"name\" has a typographic quote (U+201C) instead of a plain one");
	file_reported("client-transport-security: {client\xe2\x80\x93"
				  "cert-auth: true}\n",
				  "line 1: unknown key \"client-transport-security.client\xe2\x80\x93"
				  "cert-auth\", which may affect access control: did you mean "
				  "\"client-transport-security.client-cert-auth\"? Found a typographic dash "
				  "(U+2013) instead of a plain one");
	file_refused("name: a\ndata-dir: /Gr\ufffde\n",
				 "line 2: \"data-dir\" has an invalid UTF-8 byte (save the file as UTF-8)");
	/* The message does not blame a quote that stands in a comment. */
	file_refused("name: \"a # it\xe2\x80\x99s\n",
				 "line 2: found unexpected end of stream while scanning a quoted scalar");
	/* Such quotes within a quoted value are meant. */
	file_accepted("name: '\xe2\x80\x9c"
				  "a\xe2\x80\x9d'\ndata-dir: ' /a '\n");
	assert_string_equal(config.name, "\xe2\x80\x9c"
									 "a\xe2\x80\x9d");
	assert_string_equal(config.data_dir, " /a ");
	file_accepted("name: it\xe2\x80\x99s\xe2\x80\x93me\n");
}

/* ---- flags and variables ---- */

/* Lists in YAML keep quotes, as in `- ETCD_NAME="a"`, and docker's --env-file keeps everything. */
static void
quotes_and_blanks_around_variables_are_left_out(void **state)
{
	static const char *const values[] = {"true\r",   "true ",  "\ttrue",       "true\n",
										 "\"true\"", "'true'", " \"true\"\r\n"};

	(void) state;
	for (size_t i = 0; i < lengthof(values); i++)
	{
		(void) setenv("ETCD_CLIENT_CERT_AUTH", values[i], 1);
		(void) setenv("ETCD_NAME", values[i], 1);
		(void) setenv("RUSD_PEER_CERT_ALLOWED_CN", values[i], 1);
		accepted("");
		assert_true(config.client_cert_auth);
		assert_string_equal(config.name, "true");
		assert_string_equal(config.peer_cert_allowed_cn, "true");
		told("\"msg\":\"ignoring quotes or whitespace around the value of an environment "
			 "variable\",\"environment-variable\":\"ETCD_NAME\"");
	}
	(void) clear_environment(state);
	/* Quotes and dashes inside a value belong to it, and so does one of two quotes. */
	(void) setenv("ETCD_NAME", "it's \"me\" \xe2\x80\x93 a", 1);
	(void) setenv("ETCD_INITIAL_CLUSTER_TOKEN", "\"", 1);
	accepted("");
	assert_string_equal(config.name, "it's \"me\" \xe2\x80\x93 a");
	assert_string_equal(config.initial_cluster_token, "\"");
	not_told("quotes or whitespace");
	(void) setenv("RUSD_ARCHIVE_COMMAND", "\"/my tools/copy\" \"%p\"", 1);
	accepted("");
	assert_string_equal(config.archive_command, "\"/my tools/copy\" \"%p\"");
	not_told("quotes or whitespace");
	/* Nothing in quotes is an empty value, and an empty variable counts as not set. */
	(void) setenv("ETCD_NAME", "\"\"", 1);
	accepted("");
	assert_string_equal(config.name, "default");
}

static void
what_only_looks_like_a_quote_is_refused_around_variables(void **state)
{
	static const struct
	{
		const char *value;
		const char *fault;
	} cases[] = {
		{"true\xc2\xa0", "a no-break space (U+00A0) instead of a plain one"},
		{"\xe2\x80\x9ctrue\xe2\x80\x9d", "a typographic quote (U+201C) instead of a plain one"},
	};
	/* A boolean, a text and a list are treated alike. */
	static const char *const names[] = {"ETCD_CLIENT_CERT_AUTH", "ETCD_NAME",
										"ETCD_PEER_CERT_ALLOWED_CN", "RUSD_TRUSTED_CA_FILE",
										"ETCD_LOG_LEVEL"};

	(void) state;
	for (size_t n = 0; n < lengthof(names); n++)
	{
		for (size_t i = 0; i < lengthof(cases); i++)
		{
			char want[400];

			(void) setenv(names[n], cases[i].value, 1);
			(void) snprintf(want, sizeof(want), "invalid value \"%s\" for %s: it contains %s",
							cases[i].value, names[n], cases[i].fault);
			refused("", want);
		}
		(void) unsetenv(names[n]);
	}
	(void) setenv("ETCD_NAME", "a  # the first", 1);
	refused("", "invalid value \"a  # the first\" for ETCD_NAME: remove the trailing comment where "
				"the variable is set");
	(void) unsetenv("ETCD_NAME");
	/* A byte order mark before the first line of a file. */
	(void) setenv("\xef\xbb\xbf"
				  "ETCD_DATA_DIR",
				  "/x", 1);
	refused("", "environment variable \xef\xbb\xbf"
				"ETCD_DATA_DIR begins with a byte order mark: save "
				"the file that sets it without one");
	(void) unsetenv("\xef\xbb\xbf"
					"ETCD_DATA_DIR");
}

/* Manifests for Kubernetes have arguments like `- --data-dir="/a"`, whose quotes YAML keeps. */
static void
flags_are_read_like_variables(void **state)
{
	(void) state;
	accepted("--name=a\r --data-dir=\"/a\" --client-cert-auth='true' --wal-dir=\"\"");
	assert_string_equal(config.name, "a");
	assert_string_equal(config.data_dir, "/a");
	assert_string_equal(config.wal_dir, "");
	assert_true(config.client_cert_auth);
	told("\"msg\":\"ignoring quotes or whitespace around the value of a "
		 "flag\",\"flag\":\"data-dir\"");
	accepted("--name=a");
	not_told("quotes or whitespace");
	usage_error("--client-cert-auth\r",
				"flag provided but not defined: -client-cert-auth\\x0d: found a carriage return "
				"(save the file with Unix line endings)");
	usage_error("--client\xe2\x80\x91"
				"cert-auth",
				"flag provided but not defined: -client\xe2\x80\x91"
				"cert-auth: found a typographic dash (U+2011) instead of a plain one");
	refused("\xe2\x80\x94name=a", "\"\xe2\x80\x94name=a\" is not a valid flag: found a typographic "
								  "dash (U+2014) instead of a plain one");
	refused("--name=a \r", "\"\r\" is not a valid flag: found a carriage return (save the file "
						   "with Unix line endings)");
}

#define NOT_UTF8 "; found an invalid UTF-8 byte (save the file as UTF-8)"

/* For the file of --config-reload. */
static void
lines_of_the_reload_file_are_read_alike(void **state)
{
	static const char *const texts[] = {"log-level=error", "\xef\xbb\xbflog-level=error\r\n",
										" log-level = error \t\n", "# G\xf6thes\rlog-level=error\r",
										"\ufeff# one file\n\ufefflog-level=error # \x01\xff\r\n"};
	char arguments[200];

	(void) state;
	(void) snprintf(arguments, sizeof(arguments), "--config-reload=%s", config_path);
	for (size_t i = 0; i < lengthof(texts); i++)
	{
		write_config(texts[i], strlen(texts[i]));
		accepted(arguments);
		assert_string_equal(config.log_level, "error");
	}
	write_config("# \0\nlog-level=error", 19);
	accepted(arguments);
	assert_string_equal(config.log_level, "error");
	/* UTF-16 with and without a mark, and after a comment.  A NUL must not end the file. */
	write_config("\xff\xfel\0=\0", 6);
	refused(arguments, "expected name=value: \ufffd\ufffdl\ufffd" NOT_UTF8);
	write_config("\0l\0=", 4);
	refused(arguments, "expected name=value: \ufffdl\ufffd" NOT_UTF8);
	write_config("#\0\n\0l\0=\0", 8);
	refused(arguments, "expected name=value: \ufffdl\ufffd" NOT_UTF8);
	write_config("log-level=warn\0x\n", 17);
	refused(arguments, "expected name=value: log-level" NOT_UTF8);
	write_config("log-level=\u201cwarn\u201d\n", 21);
	refused(arguments, "expected name=value: log-level; found a typographic quote (U+201C) instead "
					   "of a plain one");
	write_config("warning-apply-duration=\"1\"\n", 27);
	refused(arguments, "invalid value for warning-apply-duration: parse error: a duration needs a "
					   "unit, as in 30s or 1h30m");
	write_config("log\xe2\x80\x93level=warn\n", 18);
	refused(arguments, "unknown parameter log\xe2\x80\x93level; found a typographic dash "
					   "(U+2013) instead of a plain one");
	write_config("discovery-pasword=secret\n", 25);
	refused(arguments, "unknown parameter discovery-pasword");
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		file_test(files_of_any_editor_say_the_same),
		file_test(what_editors_put_there_is_named),
		file_test(later_marks_hide_no_key),
		file_test(other_encodings_are_refused_with_the_line),
		file_test(syntax_errors_name_only_their_cause),
		file_test(keys_after_the_document_are_refused),
		file_test(quotes_and_blanks_around_variables_are_left_out),
		file_test(what_only_looks_like_a_quote_is_refused_around_variables),
		file_test(flags_are_read_like_variables),
		file_test(lines_of_the_reload_file_are_read_alike),
	};

	return cmocka_run_group_tests_name("config text", tests, NULL, NULL);
}
