/*
 * test_shellcommand.c
 *	  A word of an advised command passes through a real shell unchanged.
 *
 * TEST_SHELL names the shell; test/cluster/keylisting.py runs this with bash, zsh and fish too.
 *
 * test/unit/base/test_shellcommand.c
 */
#include "rusd.h"

#include <stdio.h>

#include "base/utils/shellcommand.h"

#include "../fixtures/cmocka_all.h"

#define WORDS 400
#define WORD_BYTES 260

static char words[WORDS][WORD_BYTES];

/* The first two words have all bytes.  The others are random, and full of syntax. */
static int
make_words(void **state)
{
	static const char *const pieces[] = {
		"'",    "\\",        "\"",       "\\'",      "\n",         "\t",    "\r",    "\033",
		"\377", "\303",      "é",        "\u202e",   "\uf600",     " ",     "a",     "n",
		"1",    "$(echo x)", "(echo x)", "`echo x`", "; echo x; ", "$HOME", "$",     "~",
		"*",    "?",         "[1]",      "{a,b}",    "#",          "%s",    "%self", "=",
		":",    "=sh",       "!",        "^",        "&",          "|",     "-"};
	const char *given = getenv("TEST_SEED");
	unsigned seed = given != NULL ? (unsigned) strtoul(given, NULL, 10) : 1;

	(void) state;
	for (int i = 1; i < 256; i++)
		words[0][i - 1] = words[1][255 - i] = (char) i;
	for (size_t i = 2; i < WORDS; i++)
		for (int left = rand_r(&seed) % 9; left > 0; left--)
			(void) snprintf(words[i] + strlen(words[i]), WORD_BYTES - strlen(words[i]), "%s",
							pieces[(size_t) rand_r(&seed) % lengthof(pieces)]);
	return 0;
}

/* Runs a command that prints each of the words, followed by a NUL byte.  Returns that output. */
static Bytes
paste(bool is_for_log, bool has_json_escapes)
{
	static char text[100000], output[WORDS * WORD_BYTES];
	const char *shell = getenv("TEST_SHELL");
	ShellCommand command = shell_command(text, sizeof(text));
	FILE *script = tmpfile(), *printed;
	char line[200];
	size_t length;

	command.is_for_log = is_for_log;
	for (size_t i = 0; i < WORDS; i++)
		shell_add_text(&command, "", words[i]);
	assert_false(command.is_unusable);
	assert_non_null(script);
	fputs("printf '%s\\000' ", script);
	for (const char *at = text; *at != '\0'; at++)
	{
		/* Nothing can move the cursor, and no data begins a line. */
		assert_true((uint8_t) *at >= ' ' || (*at == '\n' && strchr("\n'", at[1]) != NULL));
		if (has_json_escapes && strchr("\"\\\n", *at) != NULL)
			fputc('\\', script);
		fputc(has_json_escapes && *at == '\n' ? 'n' : *at, script);
	}
	assert_int_equal(fflush(script), 0);
	(void) snprintf(line, sizeof(line), "%s /dev/fd/%d", shell != NULL ? shell : "sh",
					fileno(script));
	printed = popen(line, "r"); /* NOLINT(cert-env33-c,bugprone-command-processor): under test */
	assert_non_null(printed);
	length = fread(output, 1, sizeof(output), printed);
	assert_int_equal(pclose(printed), 0);
	assert_int_equal(fclose(script), 0);
	return (Bytes){(const uint8_t *) output, length};
}

static void
words_arrive_unchanged(void **state)
{
	(void) state;
	for (int is_for_log = 0; is_for_log <= 1; is_for_log++)
	{
		Bytes output = paste(is_for_log, false);

		for (size_t i = 0; i < WORDS; i++)
		{
			assert_true(output.length > strlen(words[i]));
			assert_string_equal((const char *) output.data, words[i]);
			bytes_skip(&output, strlen(words[i]) + 1);
		}
		assert_int_equal(output.length, 0);
	}
}

static size_t
count_of(const char *text, const char *part)
{
	size_t count = 0;

	for (; (text = strstr(text, part)) != NULL; text++)
		count++;
	return count;
}

/* Pasted from a JSON log line, a word may be wrong, and fish splits it at newlines.  But it is text. */
static void
logged_words_stay_text(void **state)
{
	Bytes output = paste(true, true);
	size_t expected = 0, found = 0;

	(void) state;
	for (size_t i = 0; i < WORDS; i++)
		expected += count_of(words[i], "echo");
	for (const char *word; output.length > 0; bytes_skip(&output, strlen(word) + 1))
	{
		word = (const char *) output.data;
		found += count_of(word, "echo");
	}
	assert_int_equal(found, expected);
}

static void
plain_words_get_no_quotes(void **state)
{
	char buffer[64];
	ShellCommand command = shell_command(buffer, sizeof(buffer));

	(void) state;
	shell_add(&command, "rusd");
	shell_add_text(&command, "--data-dir=", "/var/lib/rusd");
	shell_add_text(&command, "--name=", "a b");
	assert_string_equal(shell_text(&command), "rusd --data-dir=/var/lib/rusd --name='a b'");
}

static void
an_incomplete_command_becomes_a_comment(void **state)
{
	char buffer[16];
	ShellCommand command = shell_command(buffer, sizeof(buffer));

	(void) state;
	shell_add(&command, "rm -r");
	shell_add_text(&command, "", "/var/lib/rusd/old");
	assert_int_equal(shell_text(&command)[0], '#');
	command = shell_command(buffer, sizeof(buffer));
	shell_add_bytes(&command, "", (Bytes){(const uint8_t *) "a\0b", 3});
	assert_int_equal(shell_text(&command)[0], '#');
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(words_arrive_unchanged),
		cmocka_unit_test(logged_words_stay_text),
		cmocka_unit_test(plain_words_get_no_quotes),
		cmocka_unit_test(an_incomplete_command_becomes_a_comment),
	};

	return cmocka_run_group_tests(tests, make_words, NULL);
}
