/*
 * exemption.h
 *	  Counts the seeds in which a simulator waives a check or ends early.
 *
 * test/sim/exemption.h
 */
#ifndef SIM_EXEMPTION_H
#define SIM_EXEMPTION_H

typedef enum Exemption
{
#define EXEMPTION(name, ...) EXEMPT_##name,
#include "exemptionlist.h"
#undef EXEMPTION
	EXEMPTION_COUNT
} Exemption;

typedef enum SimMode
{
	IN_ORDINARY,
	IN_DISASTERS,
	IN_REPAIRS,
	IN_AUTO,
	IN_LIVENESS,
	IN_ARCHIVE,
	IN_CORE,
	IN_LOST_LOGS,
	SIM_MODE_COUNT
} SimMode;

typedef struct ExemptionCounts
{
	uint64_t seeds[EXEMPTION_COUNT];
	uint64_t last_seed[EXEMPTION_COUNT];
} ExemptionCounts;

/* Records that the current seed uses the exemption.  It has no effect on the run. */
extern void exempt(Exemption exemption);
/* The same if it `applies`, which is returned.  Call it last, when the check would otherwise fail. */
extern bool exempt_if(Exemption exemption, bool applies);

/* A traced seed prints each exemption at its first use. */
extern void exemptions_begin_seed(bool is_traced);
extern void exemptions_end_seed(ExemptionCounts *counts, uint64_t seed);
extern void exemptions_add(ExemptionCounts *sum, const ExemptionCounts *counts);
/* Prints the counts of a range, and returns how many exceed their share or are unused. */
extern uint32_t exemptions_report(const ExemptionCounts *counts, SimMode mode, uint64_t seeds);

#endif /* SIM_EXEMPTION_H */
