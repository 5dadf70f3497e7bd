/*
 * rlimits.c
 *	  Fits a node's mappings and files into RLIMIT_AS and RLIMIT_FSIZE.
 *
 * Shared memory is mostly untouched, but it counts in full as address space, and its two memfds count
 * as files.  Its size depends on the number of slots and of frames, so both are lowered.  The quota
 * is lowered with the frames.  A leader then transfers leadership or rejects writes in time
 * (consensus/capacity.c).
 *
 * src/backend/bootstrap/startup/rlimits.c
 */
#include "rusd.h"

#include <sys/resource.h>

#include "base/ipc/marks.h"
#include "base/ipc/slot.h"
#include "base/utils/config.h"
#include "base/utils/log.h"
#include "bootstrap/startup/rlimits.h"

/* The program, stacks, and the heap that neither the frames nor --backend-memory account for. */
#define PRIVATE_BYTES (UINT64_C(512) << 20)
/* The applier's sort memory and page lists take at most this fraction of the frames' size. */
#define PRIVATE_DIVISOR 12
/* The slots' areas get at most this fraction of the address space, to leave most for data. */
#define SLOTS_DIVISOR 8
/* Enough for the helpers and 128 connections with their reserves. */
#define BACKEND_SLOTS_MIN 192
/* A store reaches 125% of its quota, and a deletion can quadruple it (data_bytes_limit()). */
#define FRAMES_PER_QUOTA 5

static uint64_t
frame_bytes(const ShmLayout *layout)
{
	return layout->frame_count * SHM_FRAME_BYTES;
}

/* An essential process maps the frames and the WAL buffers twice, and the data file once. */
static uint64_t
address_space_needed(const ShmLayout *layout)
{
	return shm_bytes(layout) + 2 * layout->wal_buffer_bytes + 3 * frame_bytes(layout) +
		   frame_bytes(layout) / PRIVATE_DIVISOR + layout->backend_memory + PRIVATE_BYTES;
}

static uint64_t
file_size_needed(const ShmLayout *layout)
{
	return Max(Max(shm_bytes(layout), frame_bytes(layout)),
			   Max(layout->wal_segment_bytes, layout->wal_buffer_bytes));
}

typedef struct Limit
{
	int resource;
	const char *name;
	uint64_t (*needed)(const ShmLayout *layout);
} Limit;

static const Limit address_space = {.resource = RLIMIT_AS,
									.name = "address space (ulimit -v, LimitAS=)",
									.needed = address_space_needed};
static const Limit file_size = {.resource = RLIMIT_FSIZE,
								.name = "file size (ulimit -f, LimitFSIZE=)",
								.needed = file_size_needed};
static const Limit *const limits[] = {&address_space, &file_size};

static uint64_t
limit_bytes(const Limit *limit)
{
	struct rlimit found;

	return getrlimit(limit->resource, &found) == 0 ? found.rlim_cur : RLIM_INFINITY;
}

static ShmLayout
with_frames(const ShmLayout *layout, uint64_t frames)
{
	ShmLayout changed = *layout;

	changed.frame_count = frames;
	return changed;
}

static uint64_t
needed_with(const Limit *limit, const ShmLayout *layout, uint64_t frames)
{
	ShmLayout trial = with_frames(layout, frames);

	return limit->needed(&trial);
}

uint32_t
rlimits_slots(const ShmLayout *layout, uint64_t frames_min)
{
	uint64_t space = limit_bytes(&address_space), file = limit_bytes(&file_size);
	uint32_t slots_min = shm_first_backend(layout) + BACKEND_SLOTS_MIN;
	ShmLayout trial = with_frames(layout, Min(layout->frame_count, file / SHM_FRAME_BYTES));

	trial.slot_count =
		(uint32_t) Max(Min(space / SLOTS_DIVISOR / shm_area_stride(), MAX_SLOTS), slots_min);
	for (; trial.slot_count > slots_min; trial.slot_count--)
	{
		trial.connection_limit = trial.slot_count;
		if (shm_bytes(&trial) <= file && needed_with(&address_space, &trial, frames_min) <= space)
			break;
	}
	return trial.slot_count;
}

/* Bisects for the most frames, up to the layout's, that fit into the limit.  `fitting` frames do. */
static uint64_t
frames_within(const Limit *limit, const ShmLayout *layout, uint64_t fitting)
{
	uint64_t too_many = layout->frame_count + 1;

	Assert(fitting < too_many);
	while (too_many - fitting > 1)
	{
		uint64_t middle = fitting + (too_many - fitting) / 2;

		if (needed_with(limit, layout, middle) <= limit_bytes(limit))
			fitting = middle;
		else
			too_many = middle;
	}
	return fitting;
}

/* More address space also allows more slots, which take less than 1/6 of it with their rings. */
static uint64_t
needed_for_quota(const Limit *limit, const ShmLayout *layout)
{
	uint64_t bytes = limit->needed(layout);

	return limit == &address_space ? bytes + bytes / 5 : bytes;
}

static void
log_too_low(const Limit *limit, uint64_t needed)
{
	log_error("a process limit is too low: raise it to at least needed-bytes",
			  LOG_TEXT("limit", limit->name), LOG_UNSIGNED("limit-bytes", limit_bytes(limit)),
			  LOG_UNSIGNED("needed-bytes", needed));
}

bool
rlimits_fit(ShmLayout *layout, uint64_t frames_min)
{
	uint64_t frames = layout->frame_count, requested = config_quota();
	bool fits = true;

	Check(frames_min <= frames);
	for (size_t i = 0; i < lengthof(limits); i++)
	{
		uint64_t needed = needed_with(limits[i], layout, frames_min);

		if (needed > limit_bytes(limits[i]))
		{
			log_too_low(limits[i], needed);
			fits = false;
		}
	}
	for (size_t i = 0; fits && i < lengthof(limits); i++)
	{
		uint64_t allowed = frames_within(limits[i], layout, frames_min);
		uint64_t quota = allowed * SHM_FRAME_BYTES / FRAMES_PER_QUOTA;

		frames = Min(frames, allowed);
		if (allowed == layout->frame_count || quota >= requested)
			continue;
		log_warn("--quota-backend-bytes is lowered to fit a process limit: for the full quota, "
				 "raise the limit to needed-bytes",
				 LOG_TEXT("limit", limits[i]->name),
				 LOG_UNSIGNED("limit-bytes", limit_bytes(limits[i])),
				 LOG_UNSIGNED("needed-bytes", needed_for_quota(limits[i], layout)),
				 LOG_UNSIGNED("quota-bytes", quota));
		if (quota < config_quota())
			config_lower_quota(quota);
	}
	layout->frame_count = frames;
	layout->buffer_count = Min(layout->buffer_count, frames);
	layout->entry_count = Min(layout->entry_count, layout->buffer_count / 2);
	return fits;
}

uint64_t
rlimits_frames(const ShmLayout *layout, uint64_t frames_min)
{
	return Min(frames_within(&address_space, layout, frames_min),
			   frames_within(&file_size, layout, frames_min));
}

void
rlimits_explain(const ShmLayout *layout)
{
	for (size_t i = 0; i < lengthof(limits); i++)
		if (limits[i]->needed(layout) > limit_bytes(limits[i]))
			log_too_low(limits[i], limits[i]->needed(layout));
}
