/*
 * condition.c
 *	  Raises, clears and collects the conditions of a member.
 *
 * src/backend/base/ipc/condition.c
 */
#include "rusd.h"

#include "base/ipc/area.h"
#include "base/ipc/condition.h"
#include "base/ipc/slot.h"

#define UNTIL_CLEARED UINT64_MAX

static const struct
{
	const char *name;
	ConditionEffect effect;
	ConditionDetail detail;
	const char *text;
} condition_table[CONDITION_COUNT] = {
#define RUSD_CONDITION(symbol, name, effect, detail, text)                                         \
	{name, EFFECT_##effect, DETAIL_##detail, text},
#include "base/ipc/conditionlist.h"
#undef RUSD_CONDITION
};

static const char *const process_names[] = {
#define RUSD_PROC(symbol, title, ...) [PROC_##symbol] = title,
#include "base/ipc/proctypelist.h"
#undef RUSD_PROC
};

static const char *const archive_causes[] = {
	[CAUSE_TWO_HISTORIES] =
		"the archive has two current histories, which prevents an automatic restore: "
		"choose one as the server log says; clients are unaffected",
	[CAUSE_OTHER_COPY] = "a copy of this cluster has written to its directory in the archive: "
						 "choose one as the server log says; clients are unaffected",
	[CAUSE_LEADER_APART] =
		"the leader does not archive where this member does: see the server log; "
		"clients are unaffected"};

/* Returns the previous value of until_ns. */
static uint64_t
condition_store(ConditionState *state, uint64_t detail, uint64_t until_ns)
{
	atomic_store_explicit(&state->detail, detail, memory_order_relaxed);
	return atomic_exchange_explicit(&state->until_ns, until_ns, memory_order_release);
}

bool
condition_raise(BackendArea *own, Condition condition, uint64_t detail)
{
	Assert(condition < CONDITION_COUNT);
	return condition_store(&own->conditions[condition], detail, UNTIL_CLEARED) != UNTIL_CLEARED;
}

void
condition_report(BackendArea *own, Condition condition, uint64_t detail, uint64_t now_ns)
{
	Assert(condition < CONDITION_COUNT);
	condition_store(&own->conditions[condition], detail, now_ns + CONDITION_REPORT_NS);
}

bool
condition_clear(BackendArea *own, Condition condition)
{
	Assert(condition < CONDITION_COUNT);
	return atomic_exchange(&own->conditions[condition].until_ns, 0) != 0;
}

/* Compare, archiver, reconciler and collector have the slots that follow those of the backends. */
static uint32_t
end_of_reporters(const ShmLayout *layout)
{
	return shm_end_of_backends(layout) + layout->compare_slots + layout->archiver_slots +
		   layout->reconciler_slots + layout->collector_slots;
}

void
conditions_keep_ended(Shm *shm, uint32_t slot)
{
	const ShmLayout *layout = &shm->layout;

	if ((slot >= shm_first_backend(layout) && slot < shm_end_of_backends(layout)) ||
		slot >= end_of_reporters(layout))
		return;
	for (int i = 0; i < CONDITION_COUNT; i++)
	{
		const ConditionState *state = &shm->areas[slot]->conditions[i];
		uint64_t until_ns = atomic_load(&state->until_ns);

		if (until_ns != UNTIL_CLEARED && until_ns > atomic_load(&shm->ended_conditions[i].until_ns))
			condition_store(&shm->ended_conditions[i], atomic_load(&state->detail), until_ns);
	}
}

void
condition_set_for_postmaster(Shm *shm, Condition condition, bool is_raised)
{
	Assert(condition < CONDITION_COUNT);
	condition_store(&shm->ended_conditions[condition], CONDITION_NO_DETAIL,
					is_raised ? UNTIL_CLEARED : 0);
}

void
condition_report_for_postmaster(Shm *shm, Condition condition, uint64_t detail, uint64_t until_ns)
{
	Assert(condition < CONDITION_COUNT);
	condition_store(&shm->ended_conditions[condition], detail, until_ns);
}

static void
conditions_merge(Conditions *conditions, const ConditionState *states, uint64_t now_ns)
{
	for (int i = 0; i < CONDITION_COUNT; i++)
	{
		if (conditions->is_raised[i] || atomic_load(&states[i].until_ns) <= now_ns)
			continue;
		conditions->is_raised[i] = true;
		conditions->details[i] = atomic_load(&states[i].detail);
	}
}

static void
conditions_merge_slots(Conditions *conditions, const Shm *shm, uint32_t first, uint32_t end,
					   uint64_t now_ns)
{
	/* Reading the area of a slot that was never used would allocate memory for it. */
	for (uint32_t slot = first; slot < end; slot++)
		if (slot < PROC_ESSENTIAL_COUNT || atomic_load(&shm->heads[slot].state) != SLOT_FREE)
			conditions_merge(conditions, shm->areas[slot]->conditions, now_ns);
}

void
conditions_read(const Shm *shm, uint64_t now_ns, Conditions *conditions)
{
	const ShmLayout *layout = &shm->layout;

	memset(conditions, 0, sizeof(*conditions));
	conditions_merge_slots(conditions, shm, 0, shm_first_backend(layout), now_ns);
	conditions_merge_slots(conditions, shm, shm_end_of_backends(layout), end_of_reporters(layout),
						   now_ns);
	/* Last, because the postmaster copies a report here before it clears the area. */
	conditions_merge(conditions, shm->ended_conditions, now_ns);
}

const char *
conditions_find(const Shm *shm, uint64_t now_ns, ConditionEffect effect)
{
	Conditions conditions;

	conditions_read(shm, now_ns, &conditions);
	for (int i = 0; i < CONDITION_COUNT; i++)
		if (conditions.is_raised[i] && condition_table[i].effect == effect)
			return condition_table[i].text;
	return NULL;
}

ConditionEffect
condition_effect(Condition condition)
{
	Assert(condition < CONDITION_COUNT);
	return condition_table[condition].effect;
}

const char *
condition_name(Condition condition)
{
	Assert(condition < CONDITION_COUNT);
	return condition_table[condition].name;
}

void
condition_describe(Condition condition, uint64_t detail, char text[CONDITION_TEXT_BYTES])
{
	const char *what = condition_table[condition].text;
	char shown[32] = "";
	int advice_at;

	switch (detail == CONDITION_NO_DETAIL ? DETAIL_NONE : condition_table[condition].detail)
	{
		case DETAIL_MEMBER:
			snprintf(shown, sizeof(shown), " (member %" PRIx64 ")", detail);
			break;
		case DETAIL_PAGE:
			snprintf(shown, sizeof(shown), " (page %" PRIu64 ")", detail);
			break;
		case DETAIL_SEGMENT:
			snprintf(shown, sizeof(shown), " (segment %016" PRIx64 ")", detail);
			break;
		case DETAIL_PROCESS:
			snprintf(shown, sizeof(shown), " (%s)",
					 detail < lengthof(process_names) ? process_names[detail] : "unknown");
			break;
		case DETAIL_CAUSE:
			what = detail < lengthof(archive_causes) ? archive_causes[detail] : what;
			break;
		default:
			break;
	}
	advice_at = (int) strcspn(what, ";");
	snprintf(text, CONDITION_TEXT_BYTES, "%.*s%s%s", advice_at, what, shown, what + advice_at);
}
