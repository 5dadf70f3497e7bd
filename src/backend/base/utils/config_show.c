/*
 * config_show.c
 *	  Prints the effective settings and their sources, for --check-config.
 *
 * src/backend/base/utils/config_show.c
 */
#include "rusd.h"

#include "base/utils/configcheck.h"
#include "base/utils/instant.h"
#include "base/utils/units.h"
#include "base/utils/utf8.h"
#include "config_int.h"

static void
print_escaped(const char *text)
{
	char shown[UTF8_SHOWN_BYTES(4)];

	for (size_t rest = strlen(text); rest > 0;)
	{
		size_t size = Max(utf8_length((const uint8_t *) text, rest), (size_t) 1);

		(void) fwrite(shown, 1, utf8_show((const uint8_t *) text, size, shown), stdout);
		text += size;
		rest -= size;
	}
}

/* This output gets pasted into tickets, so it hides more than the server log does. */
static const char *
shown_value(const Param *param, char buffer[UNITS_TEXT_SIZE])
{
	const char *value = param_value(param, &config, buffer, UNITS_TEXT_SIZE);
	bool may_have_login = (param->type == PARAM_URLS || param->type == PARAM_STRINGS ||
						   strstr(value, "://") != NULL) &&
						  strchr(value, '@') != NULL;

	if (*value == '\0')
		return value;
	if (may_have_login ||
		config_list_has("discovery-token,restore-source", param->flag, strlen(param->flag)))
		return CONFIG_NOT_SHOWN;
	return config_shown(param, value);
}

static void
print_source(const Param *param)
{
	ParamSource source =
		strcmp(param->flag, "config-file") == 0 ? config_file_source : config_source(param);
	char variable[VARIABLE_SIZE];
	const char *separator = "";

	switch (source)
	{
		case SOURCE_DEFAULT:
			printf("%s", param_is_default(param, &config) ? "default" : "derived");
			break;
		case SOURCE_FLAG:
			printf("flag --%s", param->flag);
			break;
		case SOURCE_ETCD_VARIABLE:
		case SOURCE_RUSD_VARIABLE:
			param_variable(param, source == SOURCE_ETCD_VARIABLE ? "ETCD_" : "RUSD_", variable,
						   sizeof(variable));
			printf("variable %s", variable);
			break;
		case SOURCE_OLD_NAME:
			for (const Param *old = params + param_count; old < params + param_count_with_old;
				 old++)
			{
				if (config_source(old) == SOURCE_DEFAULT || param_today(old) != param)
					continue;
				printf("%slegacy name %s", separator, old->flag);
				separator = ", ";
			}
			break;
		case SOURCE_CONFIG_FILE:
		case SOURCE_FILE:
			printf("file ");
			print_escaped(source == SOURCE_FILE ? config.config_reload : config.config_file);
			break;
	}
}

void
config_print_settings(void)
{
	uint64_t target_ms = instant_of_parameter(config.restore_to_time);
	char text[INSTANT_TEXT_SIZE];

	for (const Param *param = params; param < params + param_count; param++)
	{
		if (strcmp(param->flag, "version") == 0)
			continue;
		printf("%s=", param->flag);
		print_escaped(shown_value(param, text));
		printf("  # ");
		if (strcmp(param->flag, "initial-cluster") == 0 && *config.members_file != '\0')
		{
			printf("file ");
			print_escaped(config.members_file);
		}
		else
			print_source(param);
		if (strcmp(param->flag, "restore-to-time") == 0 && *config.restore_to_time != '\0')
			printf("; %s%s", target_ms != 0 ? "up to " : "a restore would fail",
				   target_ms != 0 ? instant_format(text, target_ms) : "");
		printf("%s\n", param->status == PARAM_WARNED ? "; no effect" : "");
	}
}
