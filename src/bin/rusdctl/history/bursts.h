/*
 * bursts.h
 *	  Finds the deletes that stand out from those around them.
 *
 * src/bin/rusdctl/history/bursts.h
 */
#ifndef RUSDCTL_BURSTS_H
#define RUSDCTL_BURSTS_H

#define BURST_KEYS_MIN 20
/* A longer pause ends a run of deletes. */
#define BURST_PAUSE_MS 5000
#define BURST_PREFIX_BYTES_MAX 256

/* In descending order of how clearly it stands out. */
typedef enum BurstKind
{
	BURST_NONE,
	BURST_REQUESTS, /* revisions that each delete many keys */
	BURST_PEAK,     /* seconds with many more deletes than the rest of their run */
	BURST_STEADY,   /* a run, which stands out only from the pauses around it */
	BURST_KIND_COUNT
} BurstKind;

typedef struct Burst
{
	BurstKind kind;
	uint64_t keys;
	int64_t first_revision, last_revision;
	uint64_t first_ms, last_ms; /* 0: unknown */
	int64_t undo_after;         /* a revision before the burst, even if its start is blurred */
	bool has_kubernetes;
	size_t prefix_length;
	uint8_t prefix[BURST_PREFIX_BYTES_MAX]; /* common to all keys */
} Burst;

/* The deletes of one revision. */
typedef struct Deletion
{
	Burst deletes;  /* in the first deletion of a burst, bursts_find() leaves the whole burst */
	uint64_t at_ms; /* since the start of its run; ascends */
	struct Deletion *first; /* of its burst; NULL: it is routine */
} Deletion;

/* Adds later deletes.  `burst` must have some already. */
extern void burst_extend(Burst *burst, const Burst *later);
/* Returns the time since a deletion.  If a time is unknown, the revisions stand in for it. */
extern uint64_t burst_pause_ms(const Burst *earlier, int64_t revision, uint64_t wall_ms);
/* Groups a run of deletions.  Each with BURST_KEYS_MIN keys gets into a burst. */
extern void bursts_find(Deletion *run, size_t count);

#endif /* RUSDCTL_BURSTS_H */
