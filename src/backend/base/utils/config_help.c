/*
 * config_help.c
 *	  Prints --help, --version, the usage line, and the text of doc/reference/parameters.md.
 *
 * Runs in the postmaster, before any fork.
 *
 * src/backend/base/utils/config_help.c
 */
#include "rusd.h"

#include <sys/utsname.h>

#include "base/utils/version.h"
#include "config_int.h"
#include "gitsha.h"

#define DEFAULT_SIZE 128

void (*config_libraries_hook)(void);

void
config_print_usage(FILE *to)
{
	(void) fputs("Usage:\n\n"
				 "  rusd [flags]\n"
				 "    Start a member.\n\n"
				 "  rusd --check-config [flags]\n"
				 "    Validate the configuration and show each setting, without starting.\n\n"
				 "  rusd --version\n"
				 "    Show version information.\n\n"
				 "  rusd -h | --help\n"
				 "    Show all flags, the ten most common first.\n",
				 to);
}

static void
print_flag(const Param *param)
{
	char buffer[DEFAULT_SIZE];

	printf("  --%s '%s'\n    %s", param->flag, param_default(param, buffer, sizeof(buffer)),
		   param->sentence);
	if (param->choices != NULL && *param->choices != '\0')
		printf(" One of: %s.", param->choices);
	if (param->reload)
		printf(" Reloadable with SIGHUP.");
	printf("\n");
	if (param->status == PARAM_WARNED)
		printf("    [no effect%s%s]\n", *param->note == '\0' ? "" : ": ", param->note);
	else if (*param->note != '\0')
		printf("    [%s]\n", param->note);
}

static const char *const needed[] = {
	"name",
	"data-dir",
	"listen-client-urls",
	"advertise-client-urls",
	"listen-peer-urls",
	"initial-advertise-peer-urls",
	"initial-cluster",
	"initial-cluster-state",
	"quota-backend-bytes",
	"config-file",
};

void
config_print_help(void)
{
	const ParamSection *section = NULL;

	config_print_usage(stdout);
	printf("\n");
	for (size_t i = 0; i < lengthof(needed); i++)
		print_flag(param_find(needed[i], strlen(needed[i])));
	printf(
		"\n"
		"Each flag has an environment variable, such as RUSD_DATA_DIR; etcd's flags also accept "
		"ETCD_*.\n"
		"With --config-file, other flags and variables are ignored, except security settings.\n");
	for (int i = 0; i < param_count; i++)
	{
		size_t n = 0;

		while (n < lengthof(needed) && strcmp(params[i].flag, needed[n]) != 0)
			n++;
		if (n < lengthof(needed))
			continue;
		if (param_section(&params[i]) != section)
		{
			section = param_section(&params[i]);
			printf("\n%s:\n", section->title);
		}
		print_flag(&params[i]);
	}
	(void) fflush(stdout);
}

void
config_print_version(void)
{
	struct utsname machine = {.sysname = "unknown", .machine = "unknown"};

	(void) uname(&machine);
	/* Scripts for etcd look for this line. */
	printf("etcd Version: %s\n", ETCD_VERSION_STRING);
	printf("rusd Version: %s\n", RUSD_VERSION_STRING);
	printf("Git SHA: %s\n", RUSD_GIT_SHA);
	printf("Compiler: %s\n",
#ifdef __clang__
		   "clang "
#else
		   "gcc "
#endif
		   __VERSION__);
	printf("OS/Arch: %s/%s\n", machine.sysname, machine.machine);
	if (config_libraries_hook != NULL)
		config_libraries_hook();
	(void) fflush(stdout);
}

/* Escapes what would end a cell of a Markdown table ('|') or begin HTML ('<'). */
static void
config_help_print_cell(const char *text)
{
	for (; *text != '\0'; text++)
	{
		if (*text == '|' || *text == '<')
			putchar('\\');
		putchar(*text);
	}
}

static void
print_row(const Param *param)
{
	char buffer[DEFAULT_SIZE];
	const char *by_default = param_default(param, buffer, sizeof(buffer));

	printf("| `%s` | %s | ", param->flag, param_type_name(param));
	if (*by_default == '\0')
		printf("empty");
	else
		printf("`%s`", by_default);
	printf(" | %s | ", param->status == PARAM_HONOURED ? "honoured" : "no effect");
	config_help_print_cell(param->sentence);
	if (param->choices != NULL && *param->choices != '\0')
	{
		printf(" One of: ");
		config_help_print_cell(param->choices);
		printf(".");
	}
	if (param->reload)
		printf(" Reloadable with SIGHUP.");
	if (*param->note != '\0')
	{
		printf(" *Instead: ");
		config_help_print_cell(param->note);
		printf(".*");
	}
	printf(" |\n");
}

static void
print_old_names(void)
{
	printf("\n"
		   "## Legacy flags\n\n"
		   "These names from etcd 3.4 to 3.6 still work as flags, `ETCD_` variables and "
		   "configuration keys.\n"
		   "A legacy name overrides the current one, which the server log reports. `*` stands for "
		   "the value.\n\n"
		   "| legacy | current |\n"
		   "|---|---|\n");
	for (int i = param_count; i < param_count_with_old; i++)
	{
		const Param *old = &params[i];

		if (*old->today != '\0')
			printf("| `%s` | `%s` |\n", old->flag, old->today);
		else if (strcmp(old->choices, "*") == 0)
			printf("| `%s` | no effect: %s |\n", old->flag, old->note);
		else
			printf("| `%s` | any value but `%s` prevents startup: %s |\n", old->flag,
				   *old->choices == '\0' ? "\"\"" : old->choices, old->note);
	}
}

void
config_print_markdown(void)
{
	const ParamSection *section = NULL;

	printf("# Server flags\n\n"
		   "Generated from `src/include/base/utils/configlist.h` by `make docs`; do not edit.\n\n"
		   "Flags use Go syntax: `-name value`, `--name value` or `--name=value`. If a flag is "
		   "repeated, the\n"
		   "last value wins. Durations look like `100ms` or `1d12h`. Sizes are in bytes, `KiB`, "
		   "`MiB`, `GiB`\n"
		   "or `TiB`.\n\n"
		   "Each flag has an environment variable, such as `RUSD_DATA_DIR` for `--data-dir`. "
		   "etcd's flags also\n"
		   "accept the prefix `ETCD_`; `RUSD_` takes precedence. Setting both a flag and its "
		   "variable is an\n"
		   "error. See [Configuration](configuration.md) for `--config-file` and reloading.\n\n"
		   "Flags marked *no effect* are accepted for compatibility; a non-default value logs a "
		   "warning.\n");
	for (int i = 0; i < param_count; i++)
	{
		if (param_section(&params[i]) != section)
		{
			section = param_section(&params[i]);
			printf(
				"\n## %s\n\n| flag | type | default | status | meaning |\n|---|---|---|---|---|\n",
				section->title);
		}
		print_row(&params[i]);
	}
	print_old_names();
	printf("\n## Ignored flags\n\nLike etcd, rusd accepts and ignores these Boolean flags:");
	for (int i = 0; i < ignored_flag_count; i++)
		printf("%s%c`%s`", i == 0 ? "" : ",", i % 4 == 0 ? '\n' : ' ', ignored_flags[i]);
	printf(".\n");
	(void) fflush(stdout);
}
