/*
 * quota.c
 *	  Tells the log early that the quota will be used up, and below which prefixes most is written.
 *
 * What fills a store is nearly always what was written most lately: it leaves old versions, or new keys.
 * "rusdctl usage" counts what is there, but that takes a while, and nobody waits for it here.
 *
 * src/backend/monitoring/collector/quota.c
 */
#include "rusd.h"

#include "base/ipc/root.h"
#include "base/utils/config.h"
#include "base/utils/log.h"
#include "collector_int.h"
#include "storage/store/store.h"

/* Each stage begins at so many sixtieths of the quota. */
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
quota_stage(uint64_t quota, uint64_t used, uint32_t told)
{
	uint32_t stage = lengthof(stages) - 1;

	if (quota == UINT64_MAX)
		return 0;
	while (stage > 0 &&
		   used < quota / 60 * (stages[stage].sixtieths - (stage <= told ? QUOTA_DISTANCE : 0)))
		stage--;
	return stage;
}

/* The name comes from clients, and may have any bytes. */
static size_t
add_name(const TrafficRow *row, char *text, size_t size)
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
	bool named[lengthof(hour->prefixes.rows)] = {false};
	size_t at = 0;

	text[0] = '\0';
	for (int i = 0; i < QUOTA_PREFIXES; i++)
	{
		const TrafficRow *most = NULL;

		for (size_t row = 0; row < lengthof(named); row++)
			if (!named[row] && atomic_load(&hour->prefixes.hashes[row]) != 0 &&
				hour->prefixes.rows[row].sum.written_bytes >
					(most == NULL ? 0 : most->sum.written_bytes))
				most = &hour->prefixes.rows[row];
		if (most == NULL)
			return;
		named[most - hour->prefixes.rows] = true;
		if (at > 0 && at + 2 < size)
			at += (size_t) snprintf(text + at, size - at, ", ");
		at += add_name(most, text + at, size - at);
	}
}

void
quota_tell(uint32_t *told, const Shm *shm, const FiguresHour *before, const FiguresHour *hour)
{
	bool is_replaying = atomic_load_explicit(&shm->root->is_replaying, memory_order_acquire) != 0;
	uint64_t quota = config_quota();
	uint64_t used = is_replaying ? 0 : store_quota_used(shm);
	uint32_t stage = quota_stage(quota, used, *told);
	char names[QUOTA_PREFIXES * (TRAFFIC_NAME_BYTES + 2) + 1];
	bool is_young =
		before->hour + 1 == hour->hour && before->total.written_bytes > hour->total.written_bytes;

	if (stage > *told)
	{
		quota_describe(is_young ? before : hour, names, sizeof(names));
		log_warn(stages[stage].message, LOG_UNSIGNED("used-bytes", used),
				 LOG_UNSIGNED("quota-bytes", quota), LOG_TEXT("most-written", names));
	}
	*told = stage;
}
