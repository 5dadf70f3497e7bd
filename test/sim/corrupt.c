/*
 * corrupt.c
 *	  Corrupts the files of a member, and checks what recovery makes of a corrupt WAL.
 *
 * test/sim/corrupt.c
 */
#include "rusd.h"

#include "sim.h"
#include "storage/wal/segment.h"
#include "storage/wal/state.h"

#define BLOCK_BYTES 4096
/* The WAL writer records its flushed position within a second. */
#define AMBIGUOUS_NS (1100 * SIM_MS)

typedef struct Target
{
	char name[64];
	SimInode *inode;
	uint64_t used; /* bytes of the file */
	uint64_t offset;
	uint64_t length; /* of a block */
	bool is_lost;
} Target;

/* ---- where ---- */

static bool
has_prefix(const char *name, const char *prefix)
{
	return strncmp(name, prefix, strlen(prefix)) == 0;
}

static const char *
find_file(const SimDisk *disk, const char *prefix, uint64_t first)
{
	for (size_t i = 0; i < disk->live.count; i++)
	{
		const SimName *name = &disk->live.names[(first + i) % disk->live.count];

		if (has_prefix(name->name, prefix) && disk->inodes[name->inode].live_size > 0)
			return name->name;
	}
	return NULL;
}

/*
 * Most bytes of a data directory are unused, so this prefers batches and the data file.  `aim` is the
 * prefix of a file that is to be lost, or NULL.
 */
static bool
choose_target(Member *member, SimRandom *random, const char *aim, Target *target)
{
	static const char *const prefixes[] = {"",     "",     "data",       "data",
										   "data", "data", CONTROL_FILE, WAL_STATE_NAME};
	const MemberLog *log = &member->log;
	uint64_t block = sim_percent(random, 50) ? SIM_SECTOR : BLOCK_BYTES;
	uint64_t offset = sim_random(random);
	char prefix[32];
	const char *name;

	snprintf(prefix, sizeof(prefix), "%s", prefixes[sim_below(random, lengthof(prefixes))]);
	if (log->count > 0 && sim_percent(random, 45))
	{
		uint64_t range = sim_percent(random, 60) ? Min(log->count, 3) : log->count;
		uint64_t position = log->records[log->count - 1 - sim_below(random, range)].position;

		if (log->flushed > 0 && sim_percent(random, 15))
			position = log->flushed - SIM_SECTOR;
		snprintf(prefix, sizeof(prefix), WAL_FOLDER "/%016" PRIx64, position / SIM_SEGMENT_BYTES);
		offset = position % SIM_SEGMENT_BYTES + offset % 64;
	}
	name = find_file(member->disk, aim != NULL ? aim : prefix, sim_below(random, 1024));
	if (name == NULL)
		return false;
	snprintf(target->name, sizeof(target->name), "%s", name);
	target->inode = sim_disk_inode(member->disk, name);
	target->used = Max(sim_inode_used(target->inode), 1);
	target->offset = offset % target->used;
	target->length = block;
	target->is_lost = aim != NULL;
	return true;
}

/* ---- how ---- */

/* Changes both the page cache and the disk, as if the block had been evicted and read again. */
static void
set_byte(SimInode *inode, uint64_t offset, uint8_t byte)
{
	if (offset < inode->live_size)
		inode->live[offset] = byte;
	if (offset < inode->durable_size)
		inode->durable[offset] = byte;
}

/* Flips a bit in the first nonzero byte from `offset` on, because zeros are mostly padding. */
static uint64_t
flip_bit(const Target *target, uint64_t offset, SimRandom *random)
{
	SimInode *inode = target->inode;

	while (offset + 1 < target->used && inode->live[offset] == 0)
		offset++;
	set_byte(inode, offset, inode->live[offset] ^ (uint8_t) (1 << sim_below(random, 8)));
	return offset;
}

/* The block gets the contents that it has in `old`, or zeros. */
static void
replace_block(const Target *target, const SimInode *old)
{
	uint64_t begin = target->offset / target->length * target->length;

	for (uint64_t at = begin; at < begin + target->length; at++)
		set_byte(target->inode, at, old != NULL && at < old->durable_size ? old->durable[at] : 0);
}

static SimEventKind
corrupt_target(SimDisk *disk, SimDisk *earlier, Target *target, SimRandom *random)
{
	SimInode *inode = target->inode;
	uint64_t drawn = target->is_lost ? 99 : sim_below(random, 100);

	if (drawn < 40)
	{
		/* The number of flips depends on unused bytes of pages, which must not affect the run. */
		SimRandom flips = {sim_random(random)};
		uint64_t at = flip_bit(target, target->offset, &flips);

		while (drawn < 20 && (at += 1 + sim_below(&flips, BLOCK_BYTES)) < target->used)
			at = flip_bit(target, at, &flips);
		return SIM_BIT_FLIPPED;
	}
	if (drawn < 60)
	{
		replace_block(target, NULL);
		return SIM_BLOCK_ZEROED;
	}
	if (drawn < 82)
	{
		/* A device may lose all writes of a period. */
		if (drawn < 68)
			target->length = target->used;
		replace_block(target, sim_disk_inode(earlier, target->name));
		return SIM_BLOCK_STALE;
	}
	if (drawn < 90)
	{
		sim_disk_lose_tail(disk, inode, drawn < 84 ? 0 : target->offset);
		return SIM_FILE_TRUNCATED;
	}
	sim_disk_lose_file(disk, target->name);
	return SIM_FILE_LOST;
}

/* A stale copy looks valid, so it misleads recovery if the other copy is stale or corrupt too. */
static void
note_wal_state(SimVolume *volume, bool is_stale, bool is_whole)
{
	volume->has_stale_copy |= is_stale;
	volume->has_stale_wal_state |=
		volume->has_stale_copy && (is_whole || volume->has_corrupt_wal_state);
	volume->has_corrupt_wal_state = true;
}

/* Returns which file it is. */
static SimEventKind
note_target(SimVolume *volume, const Target *target, SimEventKind how)
{
	SimEventKind what = SIM_OTHER_CORRUPTED;

	volume->is_corrupt = true;
	volume->may_lack_data |= how == SIM_FILE_LOST || how == SIM_FILE_TRUNCATED ||
							 strcmp(target->name, CONTROL_FILE) == 0;
	if (strcmp(target->name, WAL_STATE_NAME) == 0)
	{
		note_wal_state(volume, how == SIM_BLOCK_STALE, target->length > BLOCK_BYTES);
		volume->stored_index = 0;
		what = SIM_WAL_STATE_CORRUPTED;
	}
	else if (strcmp(target->name, WAL_KEY_NAME) == 0)
		volume->has_corrupt_spare_key = true;
	else if (has_prefix(target->name, WAL_FOLDER "/"))
	{
		volume->has_corrupt_wal = true;
		what = SIM_WAL_CORRUPTED;
	}
	else if (has_prefix(target->name, "data"))
		what = SIM_DATA_CORRUPTED;
	else if (strcmp(target->name, CONTROL_FILE) == 0)
		what = SIM_CONTROL_CORRUPTED;
	volume->may_lack_key |= volume->has_corrupt_wal_state && volume->has_corrupt_spare_key;
	return what;
}

void
corrupt_member(Member *member, const PlannedFault *fault)
{
	World *world = member->world;
	SimRandom random = {fault->argument};
	/* Half of the faults that aim at the peer key leave only one of its three copies. */
	const char *aims[] = {fault->argument % 8 == 0 ? WAL_KEY_NAME : WAL_STATE_NAME, "data"};
	uint32_t hits = fault->is_early && fault->argument % 2 == 0 ? 0 : lengthof(aims);
	Target target;

	/* The volume that the fault was meant for has been replaced. */
	if (fault->copies[member->number].volume_number != member->volume_number)
		return;
	while (choose_target(member, &random, hits < lengthof(aims) ? aims[hits] : NULL, &target))
	{
		SimEventKind what, how;

		/* Its old contents could bring back entries that the checkers have given up as lost. */
		if (world->options.is_repairs && member->volume.has_forgotten &&
			exempt_if(EXEMPT_forgetful_wal_spared, has_prefix(target.name, WAL_FOLDER "/0")))
			return;
		repair_note_corruption(member);
		how = corrupt_target(member->disk, fault->copies[member->number].disk, &target, &random);
		what = note_target(&member->volume, &target, how);
		sim_tell(world, member,
				 member->state == MEMBER_UP ? SIM_CORRUPTED_RUNNING : SIM_CORRUPTED_STOPPED, 0, 0);
		sim_tell(world, member, what, 0, 0);
		sim_note(world, member, target.name);
		sim_tell(world, member, how, target.offset, target.length);
		if (++hits >= lengthof(aims) && (target.is_lost || sim_percent(&random, 70)))
			break;
	}
}

/* ---- the end of the WAL ---- */

void
corrupt_note_flush(Member *member)
{
	MemberLog *log = &member->log;

	if (member_clock(member) - log->aging_since < AMBIGUOUS_NS)
		return;
	log->unambiguous = Max(log->unambiguous, log->aging);
	log->aging = log->flushed;
	log->aging_since = member_clock(member);
}

/* Random corruption seldom hits a vote or a segment within a second, so this checks each of them. */
void
corrupt_check_flush(Member *member, uint64_t flushed)
{
	const MemberLog *log = &member->log;
	uint64_t needed = (flushed - 1) / SIM_SEGMENT_BYTES * SIM_SEGMENT_BYTES + 1;
	WalState state;

	if (log->vote_end <= flushed)
		needed = Max(needed, log->vote_end);
	if (needed <= log->flushed || member->volume.has_corrupt_wal_state || member->disk->is_cut ||
		!member->world->options.disasters)
		return;
	if (wal_state_read(&member->disk->ops, member->world->cluster_id, member->id, &state) != 0 ||
		state.flushed < needed)
		sim_violation(
			member->world, member, "a member with a corrupt WAL does not vote",
			"recovery would not notice the loss of a vote or segment at position %" PRIu64, needed);
}

/*
 * Corruption may look like a torn write only after a crash, in the batches of about the last second,
 * and in the last segment.  The caller checks that no term or vote is among them.  If wal/state is
 * corrupt too, nothing tells how long the WAL was.
 */
void
corrupt_check_loss(Member *member, uint64_t position)
{
	MemberLog *log = &member->log;
	bool is_last_segment = (log->flushed - 1) / SIM_SEGMENT_BYTES == position / SIM_SEGMENT_BYTES;

	if (member->volume.has_corrupt_wal_state)
		log->said_term = log->said_vote_term = log->said_vote = 0;
	else if (position < log->unambiguous || !is_last_segment)
		sim_violation(member->world, member, "a member with a corrupt WAL does not vote",
					  "it starts without the WAL from position %" PRIu64 " to %" PRIu64, position,
					  log->flushed);
	sim_tell(member->world, member, SIM_TAIL_AMBIGUOUS, position, log->flushed);
	exempt(EXEMPT_corruption_looks_torn);
	member->volume.is_behind = true;
}
