/*
 * test_shellcommand.c
 *	  A word of an advised command passes through a real shell unchanged.
 *
 * test/unit/base/test_shellcommand.c
 */
#include "rusd.h"

#include <stdio.h>

#include "base/utils/shellcommand.h"

#include "../fixtures/cmocka_all.h"

static void
assert_arrives(const char *shell, const char *word)
{
	char inner_buffer[1024], outer_buffer[4096], output[256];
	ShellCommand inner = shell_command(inner_buffer, sizeof(inner_buffer));
	ShellCommand outer = shell_command(outer_buffer, sizeof(outer_buffer));
	FILE *printed;

	shell_add(&inner, "printf %%s.");
	shell_add_text(&inner, "", word);
	shell_add(&outer, "%s -c", shell);
	shell_add_text(&outer, "", shell_text(&inner));
	printed = popen(shell_text(&outer), "r"); /* NOLINT(cert-env33-c): the shell is under test */
	assert_non_null(printed);
	assert_int_equal(fread(output, 1, sizeof(output), printed), strlen(word) + 1);
	assert_memory_equal(output, word, strlen(word));
	assert_int_equal(pclose(printed), 0);
}

static void
printable_words_pass_through_any_shell(void **state)
{
	static const char *const words[] = {"",    "/app/a", "a b", "$(echo x)", "`echo x`", "it's",
										"a\\", "~",      "*",   "a;b",       "#",        "\"é\""};

	(void) state;
	for (size_t i = 0; i < lengthof(words); i++)
		assert_arrives("sh", words[i]);
}

static void
every_byte_passes_through_bash(void **state)
{
	char word[256] = "";

	(void) state;
	for (int i = 1; i < 256; i++)
		word[i - 1] = (char) i;
	assert_arrives("bash", word + 128);
	word[128] = '\0';
	assert_arrives("bash", word);
	assert_arrives("bash", "\0011'$(echo x)'");
}

/* Pasted from a JSON log line, the word is wrong, but it is still one word of text. */
static void
a_quote_in_a_logged_word_cannot_end_it(void **state)
{
	char buffer[64];
	ShellCommand command = shell_command(buffer, sizeof(buffer));

	(void) state;
	command.is_for_log = true;
	shell_add_text(&command, "", "it's $(x)");
	assert_string_equal(shell_text(&command), "$'it\\047s $(x)'");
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
		cmocka_unit_test(printable_words_pass_through_any_shell),
		cmocka_unit_test(every_byte_passes_through_bash),
		cmocka_unit_test(a_quote_in_a_logged_word_cannot_end_it),
		cmocka_unit_test(plain_words_get_no_quotes),
		cmocka_unit_test(an_incomplete_command_becomes_a_comment),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
