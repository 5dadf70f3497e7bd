/*
 * bursts.c
 *	  Finds the deletes that stand out from those around them.
 *
 * The measure is the median of a run, per revision and per second, because a burst hardly moves it.
 *
 * src/bin/rusdctl/history/bursts.c
 */
#include "rusd_fe.h"

#include "../ctl.h"
#include "base/utils/array.h"
#include "bursts.h"

/* So many times the median stands out. */
#define CONTRAST 3
#define REVISION_MS 50
/* Under load, all revisions of a second have one time, so a burst may begin this much earlier. */
#define BLUR_MS 2000

void
burst_extend(Burst *burst, const Burst *later)
{
	size_t common = 0;

	while (common < Min(burst->prefix_length, later->prefix_length) &&
		   burst->prefix[common] == later->prefix[common])
		common++;
	burst->prefix_length = common;
	burst->keys += later->keys;
	burst->has_kubernetes |= later->has_kubernetes;
	burst->last_revision = later->last_revision;
	burst->last_ms = later->last_ms;
}

uint64_t
burst_pause_ms(const Burst *earlier, int64_t revision, uint64_t wall_ms)
{
	if (earlier->last_ms == 0 || wall_ms == 0)
		return (uint64_t) Min(revision - earlier->last_revision, INT32_MAX) * REVISION_MS;
	return wall_ms - Min(wall_ms, earlier->last_ms);
}

static uint64_t
median(uint64_t *counts, size_t count)
{
	qsort(counts, count, sizeof(*counts), compare_uint64);
	return count > 0 ? counts[(count - 1) / 2] : 0;
}

static void
join(Deletion *first, Deletion *deletion, BurstKind kind)
{
	if (deletion != first)
		burst_extend(&first->deletes, &deletion->deletes);
	first->deletes.kind = kind;
	deletion->first = first;
}

/* Makes a burst of the deletions from `begin` to before `end`, if they have enough keys. */
static bool
gather(Deletion *const *begin, Deletion *const *end, BurstKind kind)
{
	uint64_t keys = 0;

	for (Deletion *const *at = begin; at < end; at++)
		keys += (*at)->deletes.keys;
	for (Deletion *const *at = begin; at < end && keys >= BURST_KEYS_MIN; at++)
		join(*begin, *at, end - begin == 1 ? BURST_REQUESTS : kind);
	return keys >= BURST_KEYS_MIN;
}

/* Large requests of similar size that follow each other are the batches of one script. */
static void
find_large_requests(Deletion *run, size_t count, uint64_t *scratch)
{
	const Deletion *previous = NULL;
	uint64_t previous_keys = 0, large;

	for (size_t i = 0; i < count; i++)
		scratch[i] = run[i].deletes.keys;
	large = Max(CONTRAST * median(scratch, count), BURST_KEYS_MIN);
	for (Deletion *at = run; at < run + count; at++)
	{
		uint64_t keys = at->deletes.keys;
		bool continues = previous != NULL && at->at_ms - previous->at_ms <= BLUR_MS &&
						 Max(keys, previous_keys) < CONTRAST * Min(keys, previous_keys);

		if (keys < large)
			continue;
		join(continues ? previous->first : at, at, BURST_REQUESTS);
		previous = at;
		previous_keys = keys;
	}
}

/* Returns the keys of the second that begins at rest[*next], and moves *next past it. */
static uint64_t
take_second(Deletion *const *rest, size_t count, size_t *next)
{
	uint64_t second = rest[*next]->at_ms / MS_PER_S, keys = 0;

	for (; *next < count && rest[*next]->at_ms / MS_PER_S == second; ++*next)
		keys += rest[*next]->deletes.keys;
	return keys;
}

/* A peak rarely begins or ends with a second.  So it takes a second more, less the routine in it. */
static bool
gather_peak(Deletion *const *rest, size_t count, size_t begin, size_t end, uint64_t rate)
{
	uint64_t first_ms = rest[begin]->at_ms, last_ms = rest[end - 1]->at_ms;
	uint64_t routine_gap_ms = Max(MS_PER_S / (CONTRAST * rate), 1);

	while (begin > 0 && rest[begin - 1]->first == NULL &&
		   rest[begin - 1]->at_ms + MS_PER_S >= first_ms)
		begin--;
	while (end < count && rest[end]->at_ms <= last_ms + MS_PER_S)
		end++;
	while (begin + 1 < end && rest[begin]->deletes.keys <= rate &&
		   rest[begin + 1]->at_ms - rest[begin]->at_ms >= routine_gap_ms)
		begin++;
	while (begin + 1 < end && rest[end - 1]->deletes.keys <= rate &&
		   rest[end - 1]->at_ms - rest[end - 2]->at_ms >= routine_gap_ms)
		end--;
	return gather(rest + begin, rest + end, BURST_PEAK);
}

/* `rate` is the median of keys per second.  Returns whether there is a peak. */
static bool
find_peaks(Deletion *const *rest, size_t count, uint64_t rate)
{
	size_t begin = 0, end = 0;
	bool has_peak = false;

	for (size_t next = 0; next < count;)
	{
		size_t second = next;

		if (take_second(rest, count, &next) <= CONTRAST * rate)
			continue;
		if (end > 0 && rest[second]->at_ms > rest[end - 1]->at_ms + BURST_PAUSE_MS)
		{
			has_peak |= gather_peak(rest, count, begin, end, rate);
			end = 0;
		}
		begin = end > 0 ? begin : second;
		end = next;
	}
	return (end > 0 && gather_peak(rest, count, begin, end, rate)) || has_peak;
}

static size_t
list_routine(Deletion *run, size_t count, Deletion **rest)
{
	size_t listed = 0;

	for (Deletion *at = run; at < run + count; at++)
		if (at->first == NULL)
			rest[listed++] = at;
	return listed;
}

static void
set_undo_revisions(Deletion *run, size_t count)
{
	const Deletion *early = run;

	for (Deletion *at = run; at < run + count; at++)
	{
		bool is_one_revision = at->deletes.first_revision == at->deletes.last_revision;

		while (early->at_ms + BLUR_MS < at->at_ms)
			early++;
		at->deletes.undo_after = (is_one_revision ? at : early)->deletes.first_revision - 1;
	}
}

void
bursts_find(Deletion *run, size_t count)
{
	const void *mark = ctl_mark();
	uint64_t *scratch = ctl_alloc(count * sizeof(*scratch));
	Deletion **rest = ctl_alloc(count * sizeof(*rest));
	size_t rest_count, seconds = 0;
	uint64_t rate;
	bool is_background;

	find_large_requests(run, count, scratch);
	rest_count = list_routine(run, count, rest);
	for (size_t next = 0; next < rest_count;)
		scratch[seconds++] = take_second(rest, rest_count, &next);
	rate = median(scratch, seconds);
	is_background = find_peaks(rest, rest_count, rate) || rest_count < count;
	rest_count = list_routine(run, count, rest);
	/* A fast background may as well be the mistake. */
	if (!is_background || rate >= BURST_KEYS_MIN)
		(void) gather(rest, rest + rest_count, BURST_STEADY);
	for (size_t i = 0; i < rest_count; i++)
		if (rest[i]->first == NULL)
			(void) gather(rest + i, rest + i + 1, BURST_REQUESTS);
	set_undo_revisions(run, count);
	ctl_release(mark);
}
