/*
 * traffic.h
 *	  Who reads and writes how much: tables of fixed size that keep the heaviest names.
 *
 * A name is a prefix of keys, a client, or both.  A table has a row for each name, until it is
 * full.  Then a new name takes the row of the lightest one, and inherits its cost (Space-Saving, by
 * Metwally, Agrawal and El Abbadi).  So costs[] is never too low, and too high by at most 1/room of
 * all that was added.  A name whose cost is more than 1/room of everything is always in the table.
 * The sums of a row are never too high: they begin at 0 when a name gets the row.
 *
 * Each backend counts for its client in the TrafficTable of its area.  The collector adds up what
 * is new there.  When a process has ended, the postmaster puts its table into the ring
 * ended_traffic before it clears the area [collector-1].
 *
 * The writer of a row sets its hash to 0 while it changes the name.  A reader copies the row and
 * computes the hash of the copy (traffic_copy_row).  So it never takes a name that is half written,
 * whoever has written it.
 *
 * src/include/base/ipc/traffic.h
 */
#ifndef IPC_TRAFFIC_H
#define IPC_TRAFFIC_H

#include "base/ipc/shmem.h"

/*
 * A row is named after a client, a prefix of keys, or both.  If the name consists of both, the
 * client is first, and a NUL separates them.  A client is written as its address without the port.
 * If the client is a known user, a blank and the user's name follow.
 */
#define TRAFFIC_CLIENT_BYTES 64
#define TRAFFIC_PREFIX_BYTES 108
#define TRAFFIC_NAME_BYTES (TRAFFIC_CLIENT_BYTES + TRAFFIC_PREFIX_BYTES)
#define TRAFFIC_ROWS 48 /* rows in the table of a backend */

/* Counts successful operations on keys.  Each operation in a transaction counts. */
typedef struct TrafficSum
{
	uint64_t reads;
	uint64_t writes;
	uint64_t read_bytes;
	uint64_t written_bytes;
} TrafficSum;

typedef struct TrafficRow
{
	TrafficSum sum;
	uint32_t length;
	uint8_t name[TRAFFIC_NAME_BYTES];
} TrafficRow;

#define TRAFFIC_ARRAYS(rows_max)                                                                   \
	struct                                                                                         \
	{                                                                                              \
		_Atomic uint32_t hashes[rows_max]; /* 0: the row has no name */                            \
		uint64_t costs[rows_max];                                                                  \
		TrafficRow rows[rows_max];                                                                 \
	}

/*
 * Pointers to the arrays of a table.  The functions below take this, because the tables have
 * different sizes.
 */
typedef struct Traffic
{
	uint32_t room;
	_Atomic uint32_t *hashes;
	uint64_t *costs;
	TrafficRow *rows;
} Traffic;

#define TRAFFIC_OF(arrays)                                                                         \
	((Traffic){lengthof((arrays)->hashes), (arrays)->hashes, (arrays)->costs, (arrays)->rows})

typedef struct TrafficTable
{
	TrafficSum total; /* includes the traffic of names that have lost their rows */
	char client[TRAFFIC_CLIENT_BYTES];
	TRAFFIC_ARRAYS(TRAFFIC_ROWS) prefixes;
} TrafficTable;

/* ---- ended_traffic: written by the postmaster ---- */
#define ENDED_TRAFFIC 128 /* how many tables the ring holds */

typedef struct EndedTable
{
	uint32_t slot;
	uint32_t generation;
	TrafficTable table;
} EndedTable;

typedef struct EndedTraffic
{
	/* How many tables were ever put in.  The newest one is at (head - 1) % ENDED_TRAFFIC. */
	_Atomic uint64_t head;
	EndedTable places[ENDED_TRAFFIC];
} EndedTraffic;

/* ---- taken_traffic: written by the collector; if it dies, the next collector reads it ---- */
typedef struct TakenTable
{
	uint32_t generation; /* generation of the process that `table` is about; 0: none */
	TrafficTable table;  /* what the collector has added up already */
} TakenTable;

typedef struct TakenTraffic
{
	uint64_t ended; /* how many tables of ended_traffic the collector has taken */
	TakenTable slots[];
} TakenTraffic;

/* ---- slot.c ---- */
static inline void
traffic_sum_add(TrafficSum *to, const TrafficSum *sum)
{
	to->reads += sum->reads;
	to->writes += sum->writes;
	to->read_bytes += sum->read_bytes;
	to->written_bytes += sum->written_bytes;
}

/*
 * Returns `now` - `before`.  If a number in `now` is lower than the same number in `before`, the
 * process has begun to count again at 0.  In that case this returns `now`.
 */
extern TrafficSum traffic_sum_since(const TrafficSum *now, const TrafficSum *before);
/* A write weighs as much as 16 reads, because every member logs and stores it. */
extern uint64_t traffic_cost(const TrafficSum *sum);
/* Only the writer of the table may call this. */
extern void traffic_add(const Traffic *table, Bytes name, const TrafficSum *sum);
/* Like traffic_add(), but for a caller that already knows the row of the name. */
extern void traffic_add_to(const Traffic *table, uint32_t row, const TrafficSum *sum);
/*
 * Returns the row of this name.  If the table is full, a new name takes the row of the name that
 * has the lowest cost.
 */
extern uint32_t traffic_row_of(const Traffic *table, Bytes name);
/*
 * Copies a row, and returns the hash of its name.  Returns 0 if the row has no name, or if another
 * process has changed the name while it was copied.
 */
extern uint32_t traffic_copy_row(const Traffic *table, uint32_t row, TrafficRow *copy);
/* Leaves out rows whose name another process changed during the copy. */
extern void traffic_copy(const TrafficTable *from, TrafficTable *copy);

#endif /* IPC_TRAFFIC_H */
