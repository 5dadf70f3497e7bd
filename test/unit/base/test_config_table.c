/*
 * test_config_table.c
 *	  Every parameter of configlist.h means the same in a file as on the command line.
 *
 * test/unit/base/test_config_table.c
 */
#include "rusd.h"

#include "../../../src/backend/base/utils/config_int.h"
#include "../fixtures/cmocka_all.h"
#include "../fixtures/config_fixture.h"

/* What editors and people put around a setting. */
static const struct
{
	const char *before;
	const char *after;
	bool applies;
} forms[] = {
	{"", "", true},
	{"\xef\xbb\xbf", "\r\n", true},
	{"# a title, with a=b\n\n", "  \n\n", true},
	{"  ", " # a remark\n", true},
	{"#", "\n", false},
	{"\xef\xbb\xbf  # ", "\r\n", false},
};

static const char *
other_choice(const Param *param)
{
	const char *last = strrchr(param->choices, '|') + 1;
	const char *choice = strcmp(last, param->default_text) != 0 ? last : param->choices;

	return config_keep_formatted("%.*s", (int) strcspn(choice, "|/"), choice);
}

/* Returns a value other than the default, as typed on the command line. */
static const char *
sample_value(const Param *param)
{
	switch (param_is_byte_count(param) ? PARAM_SIZE : param->type)
	{
		case PARAM_BOOL:
			return param->default_number ? "false" : "true";
		case PARAM_STRING:
			return "2026-12-21T13:03:20Z";
		case PARAM_STRINGS:
			return "read,auth";
		case PARAM_URLS:
		case PARAM_ORIGINS:
			return "http://127.0.0.1:1,http://127.0.0.1:2";
		case PARAM_ENUM:
		case PARAM_WORD:
			return other_choice(param);
		case PARAM_GATES:
			return "InitialCorruptCheck=true";
		case PARAM_DURATION:
			return "1m37s";
		case PARAM_SIZE:
			return "37MiB";
		default:
			return "37";
	}
}

static void
check_value(const Param *param, bool applies, const char *text)
{
	char error[CONFIG_ERROR_SIZE];
	Config expected;

	params_set_defaults(&expected);
	if (applies)
		assert_true(param_set(param, &expected, sample_value(param), error));
	assert_int_equal(param_is_default(param, &expected), !applies);
	if (param->default_text != NULL
			? strcmp(param_text(param, &config), param_text(param, &expected)) != 0
			: param_number(param, &config) != param_number(param, &expected))
		fail_msg("misread: %s", text);
}

/* Returns the setting as one line of YAML.  Sections use the flow style, where a comma needs quotes. */
static const char *
yaml_line(const char *key, const char *value)
{
	const char *dot = strchr(key, '.');

	if (dot == NULL)
		return config_keep_formatted("%s: %s", key, value);
	if (strchr(value, ',') != NULL && strchr("'[", *value) == NULL)
		value = config_keep_formatted("'%s'", value);
	return config_keep_formatted("%.*s: {%s}", (int) (dot - key), key, yaml_line(dot + 1, value));
}

/* Not config_parse(), because many values are only valid together with other parameters. */
static void
check_in_file(const Param *param, const char *value)
{
	for (size_t i = 0; i < lengthof(forms); i++)
	{
		const char *text = config_keep_formatted(
			"%s%s%s", forms[i].before, yaml_line(key_of_flag(param->flag), value), forms[i].after);
		char error[CONFIG_ERROR_SIZE];

		write_config(text, strlen(text));
		config_forget();
		if (!config_file_read(config_path, error))
			fail_msg("%s: %s", text, error);
		check_value(param, forms[i].applies, text);
	}
}

static void
configuration_file_takes_every_flag_value(void **state)
{
	(void) state;
	for (const Param *param = params; param < params + param_count; param++)
	{
		if (config_list_has("config-file,version", param->flag, strlen(param->flag)))
			continue;
		check_in_file(param, sample_value(param));
		if (param->type == PARAM_DURATION)
			check_in_file(param, "97000000000");
		if (param->type == PARAM_STRINGS)
			check_in_file(param, "[read, auth]");
	}
}

static void
reload_file_takes_every_reloadable_value(void **state)
{
	(void) state;
	for (const Param *param = params; param < params + param_count; param++)
		for (size_t i = 0; param->reload && i < lengthof(forms); i++)
		{
			const char *text =
				config_keep_formatted(i % 2 == 0 ? "%s%s = %s%s" : "%s%s=\"%s\"%s", forms[i].before,
									  param->flag, sample_value(param), forms[i].after);

			write_config(text, strlen(text));
			accepted(config_keep_formatted("--config-reload=%s", config_path));
			check_value(param, forms[i].applies, text);
		}
}

static void
a_forgotten_unit_is_logged(void **state)
{
	(void) state;
	file_accepted("level-delay: 30\n");
	assert_int_equal(config.level_delay, 30);
	told("counts nanoseconds");
	file_accepted("level-delay: 0\ngrpc-keepalive-timeout: 5000000000\n");
	not_told("counts nanoseconds");
}

static void
stray_spaces_in_secrets_are_found(void **state)
{
	static const char *const stray[] = {"a ",        " a",      "a\t\r\n", "\na",
										"a\u00a0\n", "\u200ba", "\ufeffa"};
	static const char *const clean[] = {"",         "\n", "a b\r\n", "\u00e0", "\u201ca\u201d",
										"\xff\x80 "};

	(void) state;
	for (size_t i = 0; i < lengthof(stray); i++)
		assert_true(text_has_stray_space(stray[i], strlen(stray[i])));
	for (size_t i = 0; i < lengthof(clean); i++)
		assert_false(text_has_stray_space(clean[i], strlen(clean[i])));
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		file_test(configuration_file_takes_every_flag_value),
		file_test(reload_file_takes_every_reloadable_value),
		file_test(a_forgotten_unit_is_logged),
		cmocka_unit_test(stray_spaces_in_secrets_are_found),
	};

	return cmocka_run_group_tests_name("config table", tests, NULL, NULL);
}
