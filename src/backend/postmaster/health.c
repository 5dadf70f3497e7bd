/*
 * health.c
 *	  What the postmaster reports: helpers that keep failing, and its own progress.
 *
 * src/backend/postmaster/health.c
 */
#include "rusd.h"

#include "base/ipc/condition.h"
#include "base/ipc/requests.h"
#include "base/port/clock.h"
#include "base/utils/log.h"
#include "postmaster_int.h"

/*
 * A helper is failing after this many failures in a row, each within HELPER_GAP_MAX_NS of the last.
 * The gap is long because a snapshot transfer may run for minutes before it dies.  Failures closer
 * than HELPER_GAP_MIN_NS count as one, because a single event can end all peer processes.
 */
#define HELPER_FAILURES 3
#define HELPER_GAP_MIN_NS (NS_PER_S / 2)
#define HELPER_GAP_MAX_NS (600 * NS_PER_S)

void
node_note_helper_failure(ProcKind kind)
{
	static struct
	{
		uint32_t count;
		uint64_t last_ns;
	} failures[PROC_KIND_COUNT];
	static uint64_t until_ns;
	uint64_t now_ns = clock_os.monotonic_ns(&clock_os), gap_ns;
	char text[CONDITION_TEXT_BYTES];

	Check(child_death(kind) == DEATH_COUNTED);
	gap_ns = now_ns - failures[kind].last_ns;
	if (node.state != NODE_RUN || gap_ns < HELPER_GAP_MIN_NS)
		return;
	failures[kind].count = gap_ns > HELPER_GAP_MAX_NS ? 1 : failures[kind].count + 1;
	failures[kind].last_ns = now_ns;
	if (failures[kind].count < HELPER_FAILURES)
		return;
	if (now_ns >= until_ns)
	{
		condition_describe(CONDITION_HELPER_FAILING, (uint64_t) kind, text);
		log_error("a helper process is failing repeatedly", LOG_TEXT("condition", text));
	}
	/* The condition must outlast the wait for the next failure. */
	until_ns = Max(until_ns, now_ns + CONDITION_REPORT_NS + 2 * gap_ns);
	condition_report_for_postmaster(node.shm, CONDITION_HELPER_FAILING, (uint64_t) kind, until_ns);
}

void
node_note_progress(void)
{
	if (node.shm != NULL)
		atomic_fetch_add_explicit(&node.shm->requests->postmaster_progress, 1,
								  memory_order_relaxed);
}
