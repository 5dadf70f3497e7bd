/*
 * exemption.c
 *	  Counts the seeds in which a simulator waives a check or ends early.
 *
 * An exemption that grows, or a fault in the server that hides behind one, would otherwise leave a
 * range that passes and checks less.  So would a check that no longer runs, whose exemptions vanish.
 *
 * test/sim/exemption.c
 */
#include "rusd.h"

#include "exemption.h"

/* A range in which a share amounts to this many seeds does not miss the exemption by chance. */
#define EXPECTED_MIN 16

static const struct
{
	const char *name;
	const char *limit;
	double shares[SIM_MODE_COUNT];
} exemptions[] = {
#define EXEMPTION(name, limit, ...) {#name, limit, {__VA_ARGS__}},
#include "exemptionlist.h"
#undef EXEMPTION
};

static bool is_used[EXEMPTION_COUNT];
static bool is_tracing;

void
exempt(Exemption exemption)
{
	if (is_tracing && !is_used[exemption])
		printf("exemption %s: %s\n", exemptions[exemption].name, exemptions[exemption].limit);
	is_used[exemption] = true;
}

bool
exempt_if(Exemption exemption, bool applies)
{
	if (applies)
		exempt(exemption);
	return applies;
}

void
exemptions_begin_seed(bool is_traced)
{
	memset(is_used, 0, sizeof(is_used));
	is_tracing = is_traced;
}

void
exemptions_end_seed(ExemptionCounts *counts, uint64_t seed)
{
	for (int i = 0; i < EXEMPTION_COUNT; i++)
	{
		if (!is_used[i])
			continue;
		counts->seeds[i]++;
		counts->last_seed[i] = seed;
	}
}

void
exemptions_add(ExemptionCounts *sum, const ExemptionCounts *counts)
{
	for (int i = 0; i < EXEMPTION_COUNT; i++)
	{
		sum->seeds[i] += counts->seeds[i];
		sum->last_seed[i] = Max(sum->last_seed[i], counts->last_seed[i]);
	}
}

/* A short range may exceed a share by chance, so it gets three standard deviations on top. */
static uint64_t
seeds_allowed(double share, uint64_t seeds)
{
	uint64_t expected = (uint64_t) ((double) seeds * share / 1000 + 0.999);
	uint64_t deviation = 0;

	while (deviation * deviation < expected)
		deviation++;
	return expected + 3 * deviation;
}

uint32_t
exemptions_report(const ExemptionCounts *counts, SimMode mode, uint64_t seeds)
{
	uint32_t failed = 0;

	for (int i = 0; i < EXEMPTION_COUNT; i++)
	{
		double share = exemptions[i].shares[mode];
		uint64_t allowed = seeds_allowed(share, seeds);
		bool is_unused = counts->seeds[i] == 0 && (double) seeds * share >= 1000 * EXPECTED_MIN;

		if (share == 0 && counts->seeds[i] == 0)
			continue;
		printf("# exemption %-24s %5" PRIu64 " of at most %5" PRIu64 " seeds", exemptions[i].name,
			   counts->seeds[i], allowed);
		if (counts->seeds[i] > 0)
			printf(", last in %" PRIu64, counts->last_seed[i]);
		printf("%s\n", counts->seeds[i] > allowed ? ": EXCEEDS its share"
					   : is_unused                ? ": UNUSED, so it or its check is dead"
												  : "");
		failed += counts->seeds[i] > allowed || is_unused;
	}
	return failed;
}
