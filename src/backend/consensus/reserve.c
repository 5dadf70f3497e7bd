/*
 * reserve.c
 *	  What a member does when its quota is nearly used up: arithmetic and notes alone.  Runs in process raft.
 *
 * The reserve is a quarter of the quota, beyond it.  The data file has room for twice the quota, so as much
 * again is left for deletions and compactions.  The reserve has to last until old versions may go, because each
 * write that replaces a value leaves one.  So a directory of keys may take only a part of it in that
 * time, and so may a user.  Otherwise one client that writes without end would stop the heartbeats of all others.
 *
 * src/backend/consensus/reserve.c
 */
#include "rusd.h"

#include "port/crc32c.h"
#include "reserve.h"

/* The reserve is the quota divided by this. */
#define RESERVE_PART 4
/* A state becomes better only if this part of the quota has become free. */
#define DISTANCE_PART 16
/* History goes when only this part of the quota is left. */
#define NEAR_PART 8
/* A directory may take this part of what is left of the reserve. */
#define DIRECTORY_PART 4
/* The same for a user.  His directories may be many, and others need the rest. */
#define USER_PART 2
/* New keys may take this part of the reserve.  They stay, while what exists only leaves old versions. */
#define NEW_PART 4

FullState
reserve_state(uint64_t quota, uint64_t used, FullState told)
{
	uint64_t distance = quota / DISTANCE_PART;

	if (quota == UINT64_MAX)
		return FULL_NOT;
	if (used >= quota + quota / RESERVE_PART - (told == FULL_STOPS ? distance : 0))
		return FULL_STOPS;
	return used >= quota - (told != FULL_NOT ? distance : 0) ? FULL_SERVES : FULL_NOT;
}

bool
reserve_is_near(uint64_t quota, uint64_t used)
{
	return used >= quota - quota / NEAR_PART;
}

uint64_t
reserve_left(uint64_t quota, uint64_t used)
{
	uint64_t reserve = quota / RESERVE_PART;

	if (used <= quota)
		return reserve;
	return reserve - Min(used - quota, reserve);
}

bool
reserve_takes_new(uint64_t whole, uint64_t left)
{
	return left >= whole - whole / NEW_PART;
}

int64_t
reserve_note(Reserve *reserve, uint64_t now_ns, int64_t revision)
{
	uint64_t place = reserve->notes % HISTORY_NOTES;
	int64_t oldest =
		reserve->notes < HISTORY_NOTES ? reserve->old_revision : reserve->revisions[place];

	if (now_ns < reserve->next_note_ns)
		return 0;
	reserve->next_note_ns = now_ns + reserve->history_ns / HISTORY_NOTES;
	reserve->revisions[place] = revision;
	reserve->notes++;
	return oldest;
}

/* What was taken counts less and less, until history of that time may go. */
static void
let_pass(Ration *ration, uint64_t now_ns, uint64_t history_ns)
{
	double passed = (double) (now_ns - ration->at_ns) / (double) Max(history_ns, 1);

	ration->bytes *= 1 - Min(passed, 1.0);
	ration->at_ns = now_ns;
}

/* While half of the ration is left, an entry fits, however long it is. */
static bool
fits(const Ration *ration, double bytes, double most)
{
	return ration->bytes <= most / 2 || ration->bytes + bytes <= most;
}

bool
reserve_ration(Reserve *reserve, uint64_t now_ns, const Taker *taker, uint64_t bytes, uint64_t left)
{
	Bytes key = taker->key;
	const uint8_t *end = key.length == 0 ? NULL : memrchr(key.data, '/', key.length);
	size_t length = end == NULL ? 0 : (size_t) (end - key.data);
	Ration *directory = &reserve->directories[crc32c(0, key.data, length) % RATIONS];
	Ration *user = &reserve->users[taker->user % RATIONS];
	double added = (double) bytes;

	let_pass(directory, now_ns, reserve->history_ns);
	let_pass(user, now_ns, reserve->history_ns);
	if (!fits(directory, added, (double) left / DIRECTORY_PART) ||
		(taker->user != 0 && taker->has_others && !fits(user, added, (double) left / USER_PART)))
		return false;
	directory->bytes += added;
	user->bytes += added;
	return true;
}
