/*
 * simulator.c
 *	  Seeds: runs them in processes side by side, counts, and cuts down those that fail.
 *
 *		simulator [--seeds N] [--first S] [--jobs J]
 *				  [--disasters | --repairs | --auto | --liveness]
 *		simulator --seed S [--trace] [what cutting down has found]
 *
 * A process that dies takes one seed with it, which counts as failed.  So does a seed that never ends.
 *
 * test/sim/simulator.c
 */
#include "rusd.h"

#include <getopt.h>
#include <signal.h>
#include <sys/mman.h>
#include <sys/time.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

#include "base/utils/log.h"
#include "sim.h"

#define CHAOS_NS (42 * SIM_SECOND)
#define DISASTERS_NS (9 * SIM_SECOND)
#define AUTO_NS (15 * SIM_SECOND)
#define JOBS_MAX 64
/* So many failing seeds are cut down; more are only named. */
#define CUT_DOWN_MAX 2
/* One seed in so many is run twice: a run must repeat itself. */
#define TWICE_EVERY 64
/* A range of so many seeds must have everything in it. */
#define COMPLETE_SEEDS 500
/* No checker sees a loop within a step.  So a run ends after so much processor time: fifty times the usual. */
#define ENDLESS_SECONDS 60

/* What a worker tells the parent: shared memory. */
typedef struct Worker
{
	pid_t pid;
	uint64_t next; /* the seed it is at, or will do next */
	uint64_t passed;
	uint64_t failed;
	uint64_t hash;
	uint64_t steps;
	uint64_t commits;
	uint64_t counts[SIM_EVENT_COUNT];
	uint64_t examples[SIM_EVENT_COUNT]; /* the last seed with each event */
	ExemptionCounts exemptions;
	uint64_t failing[CUT_DOWN_MAX]; /* the first seeds that failed */
} Worker;

typedef struct Range
{
	SimOptions options;
	uint64_t first;
	uint64_t seeds;
	uint64_t jobs;
	bool counts;
	bool stop_at_failure;
	bool ignores_shares;
	const char *program;
	Worker *workers;
} Range;

/* ---- one seed ---- */

static void
run_bounded(World *world, const SimOptions *options)
{
	struct itimerval limit = {.it_value.tv_sec = ENDLESS_SECONDS};

	Check(setitimer(ITIMER_VIRTUAL, &limit, NULL) == 0);
	exemptions_begin_seed(options->narrate);
	world_run(world, options);
}

static bool
run_seed(World *world, const SimOptions *options, Worker *worker)
{
	run_bounded(world, options);
	if (!world->failed && options->seed % TWICE_EVERY == 0 && !options->narrate)
	{
		uint64_t hash = world->trace.hash;

		run_bounded(world, options);
		if (world->trace.hash != hash)
			sim_violation(world, NULL, "a seed repeats a run",
						  "hashes are %" PRIx64 " and %" PRIx64, hash, world->trace.hash);
	}
	if (world->failed)
		printf("seed %" PRIu64 ": VIOLATION of %s\n", options->seed, world->failure);
	fflush(stdout);
	if (worker == NULL)
		return !world->failed;
	worker->steps += world->steps;
	worker->commits += world->history->check.count;
	worker->hash += world->trace.hash;
	trace_add_counts(worker->counts, &world->trace);
	exemptions_end_seed(&worker->exemptions, options->seed);
	for (int kind = 0; kind < SIM_EVENT_COUNT; kind++)
		if (world->trace.counts[kind] > 0)
			worker->examples[kind] = options->seed;
	return !world->failed;
}

static int
run_single(const SimOptions *options)
{
	World *world = world_create();
	bool good = run_seed(world, options, NULL);

	if (good)
		printf("seed %" PRIu64 ": %u members, %" PRIu64 " steps, %" PRIu64 " operations, %" PRIu64
			   " entries, hash %016" PRIx64 "\n",
			   options->seed, world->member_count, world->steps, world->ops_begun,
			   world->history->check.count, world->trace.hash);
	world_destroy(world);
	return good ? 0 : 1;
}

/* ---- many ---- */

static void
note_failure(Worker *worker)
{
	if (worker->failed < CUT_DOWN_MAX)
		worker->failing[worker->failed] = worker->next;
	worker->failed++;
}

/* One failure is enough, whoever has found it. */
static bool
may_stop(const Range *range)
{
	bool failed = false;

	for (uint64_t i = 0; i < range->jobs; i++)
		failed |= range->workers[i].failed > 0;
	return failed && range->stop_at_failure;
}

static void
work(const Range *range, Worker *worker)
{
	World *world = world_create();
	SimOptions options = range->options;

	while (worker->next < range->first + range->seeds && !may_stop(range))
	{
		options.seed = worker->next;
		if (run_seed(world, &options, worker))
			worker->passed++;
		else
			note_failure(worker);
		worker->next += range->jobs;
	}
	world_destroy(world);
	exit(0);
}

static void
start_worker(const Range *range, Worker *worker)
{
	pid_t pid;

	fflush(stdout);
	pid = fork();
	Check(pid >= 0);
	if (pid == 0)
		work(range, worker);
	worker->pid = pid;
}

/*
 * Waits for all; a worker that died goes on behind the seed that killed it.  After an endless seed it does not, and
 * nothing is cut down: each further try might take as long.
 */
static void
watch(Range *range)
{
	uint64_t running = range->jobs;

	while (running > 0)
	{
		int status;
		pid_t pid = waitpid(-1, &status, 0);
		Worker *worker = range->workers;

		Check(pid > 0);
		while (worker->pid != pid)
			worker++;
		running--;
		if (WIFEXITED(status) && WEXITSTATUS(status) == 0)
			continue;
		note_failure(worker);
		if (WIFSIGNALED(status) && WTERMSIG(status) == SIGVTALRM)
		{
			printf("seed %" PRIu64 ": VIOLATION: it does not end\n", worker->next);
			range->stop_at_failure = true;
			continue;
		}
		printf("seed %" PRIu64 ": VIOLATION: the simulator itself dies (%s %d)\n", worker->next,
			   WIFSIGNALED(status) ? "signal" : "status",
			   WIFSIGNALED(status) ? WTERMSIG(status) : WEXITSTATUS(status));
		worker->next += range->jobs;
		start_worker(range, worker);
		running++;
	}
}

/* ---- cutting down ---- */

/* Does it fail with these options?  In a process of its own, for it may die. */
static bool
fails(const SimOptions *options)
{
	int status;
	pid_t pid;

	fflush(stdout);
	pid = fork();
	Check(pid >= 0);
	if (pid == 0)
	{
		World *world = world_create();

		run_bounded(world, options);
		_exit(world->failed ? 1 : 0);
	}
	Check(waitpid(pid, &status, 0) == pid);
	return !(WIFEXITED(status) && WEXITSTATUS(status) == 0);
}

static void
cut_down(const Range *range, uint64_t seed)
{
	SimOptions options = range->options;

	options.seed = seed;
	for (int class = 0; class < CHAOS_CLASS_COUNT; class ++)
	{
		SimOptions trial = options;

		trial.without |= 1u << class;
		if (fails(&trial))
			options = trial;
	}
	for (uint32_t limit = 0; limit < SIM_FAULTS; limit++)
	{
		SimOptions trial = options;

		trial.fault_limit = limit;
		if (!fails(&trial))
			continue;
		options = trial;
		break;
	}
	for (uint32_t percent = 5; percent < options.op_percent; percent *= 2)
	{
		SimOptions trial = options;

		trial.op_percent = percent;
		if (!fails(&trial))
			continue;
		options = trial;
		break;
	}
	printf("repeat: %s --seed %" PRIu64 " --faults %u --ops %u", range->program, seed,
		   options.fault_limit, options.op_percent);
	for (int class = 0; class < CHAOS_CLASS_COUNT; class ++)
	{
		if (options.without >> class & 1)
			printf(" --without %s", chaos_class_name((FaultClass) class));
	}
	if (options.disasters)
		printf(options.is_auto ? " --auto" : options.is_repairs ? " --repairs" : " --disasters");
	if (options.is_liveness)
		printf(" --liveness");
	if (options.members != 0)
		printf(" --members %u", options.members);
	printf(" --trace\n");
}

/* ---- the whole ---- */

static void
cut_down_failures(const Range *range)
{
	for (uint64_t i = 0; i < range->jobs; i++)
	{
		const Worker *worker = &range->workers[i];

		for (uint64_t n = 0; n < Min(worker->failed, CUT_DOWN_MAX); n++)
			cut_down(range, worker->failing[n]);
	}
}

/* What all have done together, in the first one. */
static void
add_up(const Range *range)
{
	Worker *sum = range->workers;

	for (uint64_t i = 1; i < range->jobs; i++)
	{
		const Worker *worker = &range->workers[i];

		sum->passed += worker->passed;
		sum->failed += worker->failed;
		sum->hash += worker->hash;
		sum->steps += worker->steps;
		sum->commits += worker->commits;
		exemptions_add(&sum->exemptions, &worker->exemptions);
		for (int kind = 0; kind < SIM_EVENT_COUNT; kind++)
		{
			sum->counts[kind] += worker->counts[kind];
			sum->examples[kind] = Max(sum->examples[kind], worker->examples[kind]);
		}
	}
}

static SimMode
mode_of(const SimOptions *options)
{
	return options->is_liveness  ? IN_LIVENESS
		   : options->is_auto    ? IN_AUTO
		   : options->is_repairs ? IN_REPAIRS
		   : options->disasters  ? IN_DISASTERS
								 : IN_ORDINARY;
}

static int
run_range(Range *range)
{
	const Worker *sum;
	SimMode mode = mode_of(&range->options);
	uint64_t failed;
	uint32_t exceeded;

	range->workers = mmap(NULL, range->jobs * sizeof(Worker), PROT_READ | PROT_WRITE,
						  MAP_SHARED | MAP_ANONYMOUS, -1, 0);
	Check(range->workers != MAP_FAILED);
	sum = range->workers;
	for (uint64_t i = 0; i < range->jobs; i++)
	{
		range->workers[i].next = range->first + i;
		start_worker(range, &range->workers[i]);
	}
	watch(range);
	if (!range->stop_at_failure && !range->counts)
		cut_down_failures(range);
	add_up(range);
	if (range->counts)
		trace_print_counts(sum->counts, sum->examples);
	exceeded = exemptions_report(&sum->exemptions, mode, range->seeds);
	failed = sum->failed + (range->ignores_shares ? 0 : exceeded);
	if (range->seeds >= COMPLETE_SEEDS)
		failed += trace_missing(sum->counts, mode);
	if (range->options.is_repairs)
		trace_print_repairs(sum->counts);
	printf("# %" PRIu64 " steps, %" PRIu64 " entries committed, hash %016" PRIx64 "\n", sum->steps,
		   sum->commits, sum->hash);
	printf("%" PRIu64 " passed, %" PRIu64 " failed\n", sum->passed, failed);
	return failed == 0 ? 0 : 1;
}

static uint32_t
class_bit(const char *name)
{
	for (int class = 0; class < CHAOS_CLASS_COUNT; class ++)
	{
		if (strcmp(name, chaos_class_name((FaultClass) class)) == 0)
			return 1u << class;
	}
	fprintf(stderr, "there is no class of faults %s\n", name);
	exit(2);
}

/* What the command line says. */
typedef struct Command
{
	Range range;
	bool single;
	bool cut_down;
} Command;

static bool
take_option(Command *command, int option, const char *text)
{
	uint64_t number = text == NULL ? 0 : strtoull(text, NULL, 10);
	Range *range = &command->range;

	switch (option)
	{
		case 'n':
			range->seeds = number;
			break;
		case 'f':
			range->first = number;
			break;
		case 'j':
			range->jobs = Max(Min(number, JOBS_MAX), 1);
			break;
		case 's':
			range->options.seed = number;
			command->single = true;
			break;
		case 't':
			range->options.narrate = true;
			break;
		case 'w':
			range->options.without |= class_bit(text);
			break;
		case 'l':
			range->options.fault_limit = (uint32_t) number;
			break;
		case 'o':
			range->options.op_percent = (uint32_t) Max(number, 1);
			break;
		case 'm':
			range->options.members = (uint32_t) Min(number, 7);
			break;
		case 'a':
		case 'd':
		case 'r':
			range->options.disasters = true;
			range->options.is_auto = option == 'a';
			range->options.is_repairs = option == 'r';
			range->options.chaos_ns = option == 'a' ? AUTO_NS : DISASTERS_NS;
			break;
		case 'L':
			range->options.is_liveness = true;
			range->options.chaos_ns = DISASTERS_NS;
			break;
		case 'c':
			range->counts = true;
			break;
		case 'C':
			command->cut_down = true;
			break;
		case 'i':
			range->ignores_shares = true;
			break;
		case '1':
			range->stop_at_failure = true;
			break;
		default:
			return false;
	}
	return true;
}

int
main(int argc, char **argv)
{
	static const struct option long_options[] = {
		{"seeds", required_argument, NULL, 'n'},   {"first", required_argument, NULL, 'f'},
		{"jobs", required_argument, NULL, 'j'},    {"seed", required_argument, NULL, 's'},
		{"trace", no_argument, NULL, 't'},         {"without", required_argument, NULL, 'w'},
		{"faults", required_argument, NULL, 'l'},  {"ops", required_argument, NULL, 'o'},
		{"members", required_argument, NULL, 'm'}, {"counts", no_argument, NULL, 'c'},
		{"cut-down", no_argument, NULL, 'C'},      {"first-failure", no_argument, NULL, '1'},
		{"disasters", no_argument, NULL, 'd'},     {"auto", no_argument, NULL, 'a'},
		{"repairs", no_argument, NULL, 'r'},       {"liveness", no_argument, NULL, 'L'},
		{"ignore-shares", no_argument, NULL, 'i'}, {NULL, 0, NULL, 0}};
	Command command = {
		.range = {.options = {.chaos_ns = CHAOS_NS, .fault_limit = SIM_FAULTS, .op_percent = 100},
				  .first = 1,
				  .seeds = 100,
				  .jobs = 2,
				  .program = argv[0]}};
	int option;

	while ((option = getopt_long(argc, argv, "", long_options, NULL)) >= 0)
	{
		if (!take_option(&command, option, optarg))
			return 2;
	}
	Check(log_set_level(command.range.options.narrate ? "warn" : "panic") == RUSD_OK);
	/* A trace must be complete even if an assertion ends the process. */
	setvbuf(stdout, NULL, _IOLBF, 0);
	if (!command.single)
		return run_range(&command.range);
	if (!command.cut_down)
		return run_single(&command.range.options);
	cut_down(&command.range, command.range.options.seed);
	return 0;
}
