/*
 * main.c
 *	  The command line of the archive simulation, its clock and its server log.
 *
 * test/sim/archive/main.c
 */
#include "rusd.h"

#include <getopt.h>
#include <stdarg.h>

#include "base/utils/log.h"
#include "world.h"

#define START_NS (1000 * NS_PER_S)
/* A range of this size must take every step of the operator. */
#define ALL_STEPS_SEEDS 500

World world;
static bool is_tracing;
static const char *only_rule;
static alignas(16) uint8_t seed_memory[256 * MIB];
static size_t seed_used;

static uint64_t
monotonic_ns(const ClockOps *self)
{
	(void) self;
	return world.now_ns;
}

static uint64_t
wall_ns(const ClockOps *self)
{
	return monotonic_ns(self) + 1800000000 * NS_PER_S;
}

/* Takes the place of port/clock.c. */
const ClockOps clock_os = {.monotonic_ns = monotonic_ns, .wall_ns = wall_ns};

#ifdef RUSD_INJECT
/* Injection points refer to it, which would link clock.c too.  None is ever set here. */
void
clock_warp(uint64_t ahead_ns, uint32_t rate_permille)
{
	(void) ahead_ns;
	(void) rate_permille;
	Check(false);
}
#endif

void *
seed_allocate(size_t bytes)
{
	void *memory = seed_memory + seed_used;

	seed_used += (bytes + 15) / 16 * 16;
	Check(seed_used <= sizeof(seed_memory));
	return memory;
}

void
trace(const char *format, ...)
{
	const Member *member = world.task != NULL ? world.task->member : NULL;
	va_list arguments;

	if (!is_tracing || world.has_failed)
		return;
	printf("%8.2f ", (double) (world.now_ns - START_NS) / 1e9);
	if (member != NULL)
		printf("s%td.m%td ", member->site - world.sites, member - member->site->members);
	va_start(arguments, format);
	vprintf(format, arguments);
	va_end(arguments);
	printf("\n");
}

static uint64_t failures;
static ExemptionCounts exemptions;

void
violation(const char *rule, const char *format, ...)
{
	bool is_first = !world.has_failed;
	va_list arguments;

	world.has_failed = true;
	if (!is_first || (only_rule != NULL && strcmp(rule, only_rule) != 0))
		return;
	failures++;
	printf("seed %" PRIu64 ": VIOLATION of \"%s\": ", world.seed, rule);
	va_start(arguments, format);
	vprintf(format, arguments);
	va_end(arguments);
	printf("\n");
}

/* The linker's --wrap dictates the name.  NOLINTBEGIN(bugprone-reserved-identifier) */
extern typeof(log_write) __wrap_log_write;

/* The operator reads advice from the server log. */
void
__wrap_log_write(LogLevel level, const char *file, int line, const char *message,
				 const LogField *fields, int count)
{
	const char *directory = "", *error = "", *command = NULL;

	(void) level;
	(void) file;
	(void) line;
	if (world.task != NULL && world.task->is_killed)
		return;
	for (int i = 0; i < count; i++)
	{
		directory = strcmp(fields[i].name, "directory") == 0 ? fields[i].text : directory;
		error = strcmp(fields[i].name, "error") == 0 ? fields[i].text : error;
		command = strcmp(fields[i].name, "keep-this-command") == 0 ? fields[i].text : command;
	}
	trace("logs: %.70s %s %.70s", message, directory, error);
	if (world.task != NULL && command != NULL)
		(void) snprintf(world.task->member->site->advice, CATALOG_NAME_BYTES, "%s",
						strrchr(command, ' ') + 1);
}
/* NOLINTEND(bugprone-reserved-identifier) */

static void
run_seed(uint64_t seed)
{
	memset(&world, 0, sizeof(world));
	seed_used = 0;
	world.seed = world.random.state = seed;
	world.now_ns = START_NS;
	world.bucket = objects_copy(&world.bucket);
	world.elsewhere = objects_copy(&world.bucket);
	world.bucket_bytes = UINT64_MAX;
	world.has_command = seed % 5 == 0;
	world.settings = (ArchiveSettings){
		.kind = &archive_kinds[world.has_command ? ARCHIVE_BY_COMMAND : ARCHIVE_TO_REMOTE],
		.storage = objects_storage(&world.bucket),

		.quota_bytes = QUOTA_BYTES,
		.reserve_bytes = 32 * MIB,
		.deposed_ns = 10 * NS_PER_S};
	world.settings.timeout_ns = (percent(50) ? 2 : 5) * NS_PER_S;
	world.settings.interval_ns = percent(60) ? (30 + below(90)) * NS_PER_S : 0;
	world.settings.keep = (uint32_t) below(3);
	world.settings.keep_bytes = (percent(30) ? 64 : 10240) * MIB;
	world.resolution_ns = (percent(25) ? 60 : 1) * NS_PER_S;
	world.copy_random.state = ~seed;
	world.volume_bytes = (percent(50) ? 400 : 10240) * MIB;
	world.write_percent = (uint32_t) below(world.has_command ? 30 : percent(30) ? 100 : 15);
	world.heavy_percent = percent(40) ? 80 : 0;
	for (Site *site = world.sites; site < world.sites + SITES; site++)
	{
		site->token = tokens[0];
		site->seed.member = &site->members[0];
		for (uint32_t i = 0; i < SITE_MEMBERS; i++)
			site->members[i].site = site;
	}
	exemptions_begin_seed(is_tracing);
	operator_play();
	exemptions_end_seed(&exemptions, seed);
}

int
main(int argc, char **argv)
{
	static const struct option options[] = {{"first", required_argument, NULL, 'f'},
											{"seeds", required_argument, NULL, 'n'},
											{"until", required_argument, NULL, 'u'},
											{"trace", no_argument, NULL, 't'},
											{0}};
	uint64_t first = 1, seeds = 1;

	for (int option; (option = getopt_long(argc, argv, "", options, NULL)) != -1;)
	{
		if (option == 'f' || option == 'n')
			*(option == 'f' ? &first : &seeds) = strtoull(optarg, NULL, 10);
		else if (option == 'u')
			only_rule = optarg;
		else if (option == 't')
			is_tracing = true;
		else
		{
			(void) fprintf(stderr, "usage: %s [--first N] [--seeds N] [--trace] [--until RULE]\n",
						   argv[0]);
			return 2;
		}
	}
	(void) setvbuf(stdout, NULL, _IOLBF, 0);
	for (uint64_t i = 0; i < seeds && (only_rule == NULL || failures == 0); i++)
		run_seed(first + i);
	failures += exemptions_report(&exemptions, IN_ARCHIVE, seeds);
	if (seeds >= ALL_STEPS_SEEDS && only_rule == NULL)
		failures += operator_report();
	printf("1..1\n%s 1 - %" PRIu64 " seeds from %" PRIu64 ", %" PRIu64 " failed\n",
		   failures == 0 ? "ok" : "not ok", seeds, first, failures);
	return failures != 0;
}
