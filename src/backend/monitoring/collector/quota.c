/*
 * quota.c
 *	  Warns before the quota is exhausted, and names the most written prefixes.
 *
 * A store is nearly always filled by recent writes, which leave old versions or new keys.  "rusdctl
 * usage" counts the actual contents, but is too slow to run here.
 *
 * src/backend/monitoring/collector/quota.c
 */
#include "rusd.h"

#include "base/ipc/root.h"
#include "base/utils/advice.h"
#include "base/utils/config.h"
#include "base/utils/log.h"
#include "collector_int.h"
#include "storage/store/store.h"

/* Each stage's threshold, in sixtieths of the quota. */
static const struct
{
	uint32_t sixtieths;
	const char *message;
} stages[] = {
	{0, ""},
	{45, "75% of the quota is used: run rusdctl usage to see what can be freed"},
	{54, "90% of the quota is used: run rusdctl usage to see what can be freed"},
};

uint32_t
quota_stage(uint64_t quota, uint64_t used, uint32_t previous_stage)
{
	uint32_t stage = lengthof(stages) - 1;

	if (quota == UINT64_MAX)
		return 0;
	while (stage > 0 &&
		   used < quota / 60 *
					  (stages[stage].sixtieths - (stage <= previous_stage ? QUOTA_HYSTERESIS : 0)))
		stage--;
	return stage;
}

/* The name comes from clients, and may contain any bytes. */
static size_t
format_prefix(const TrafficRow *row, char *text, size_t size)
{
	size_t length = 0;

	if (row->length == 0)
	{
		snprintf(text, size, "(no prefix)");
		return strlen(text);
	}
	for (; length < row->length && length + 1 < size; length++)
		text[length] =
			row->name[length] >= ' ' && row->name[length] < 127 ? (char) row->name[length] : '?';
	text[length] = '\0';
	return length;
}

void
quota_describe(const FiguresHour *hour, char *text, size_t size)
{
	bool is_listed[lengthof(hour->prefixes.rows)] = {false};
	size_t at = 0;

	Assert(size > 0);
	text[0] = '\0';
	for (int i = 0; i < QUOTA_PREFIXES; i++)
	{
		const TrafficRow *heaviest = NULL;

		for (size_t row = 0; row < lengthof(is_listed); row++)
			if (!is_listed[row] && atomic_load(&hour->prefixes.hashes[row]) != 0 &&
				hour->prefixes.rows[row].sum.written_bytes >
					(heaviest == NULL ? 0 : heaviest->sum.written_bytes))
				heaviest = &hour->prefixes.rows[row];
		if (heaviest == NULL)
			return;
		is_listed[heaviest - hour->prefixes.rows] = true;
		if (at > 0 && at + 2 < size)
			at += (size_t) snprintf(text + at, size - at, ", ");
		at += format_prefix(heaviest, text + at, size - at);
	}
}

void
quota_warn_on_new_stage(uint32_t *previous_stage, const Shm *shm, const FiguresHour *previous_hour,
						const FiguresHour *hour)
{
	bool is_replaying = atomic_load_explicit(&shm->root->is_replaying, memory_order_acquire) != 0;
	uint64_t quota = config_quota();
	uint64_t used = is_replaying ? 0 : store_quota_used(shm);
	uint32_t stage = quota_stage(quota, used, *previous_stage);
	char names[QUOTA_PREFIXES * (TRAFFIC_NAME_BYTES + 2) + 1];
	bool use_previous_hour = previous_hour->hour + 1 == hour->hour &&
							 previous_hour->total.written_bytes > hour->total.written_bytes;

	if (stage > *previous_stage)
	{
		quota_describe(use_previous_hour ? previous_hour : hour, names, sizeof(names));
		log_warn(stages[stage].message, LOG_ONLINE("usage", "usage"),
				 LOG_UNSIGNED("used-bytes", used), LOG_UNSIGNED("quota-bytes", quota),
				 LOG_TEXT("most-written", names));
	}
	*previous_stage = stage;
}
