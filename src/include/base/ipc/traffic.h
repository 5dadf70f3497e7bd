/*
 * traffic.h
 *	  Fixed-size tables of the heaviest readers and writers.
 *
 * A row's name is a key prefix, a client, or both.  In a full table, a new name evicts the row with
 * the lowest cost and inherits that cost (Space-Saving, by Metwally, Agrawal and El Abbadi).  With
 * N rows, costs[] never underestimates, and overestimates by at most 1/N of the total.  A name with
 * more than 1/N of the total cost is always present.  A row's sums never overestimate, because they
 * restart at 0 on eviction.
 *
 * Each backend counts its client's traffic in the TrafficTable of its area, and the collector
 * aggregates the deltas.  When a process exits, the postmaster copies its table to the ring
 * ended_traffic before it clears the area [collector-1].
 *
 * A writer zeroes a row's hash while it changes the name.  A reader copies the row and hashes the
 * copy (traffic_copy_row), so it never accepts a torn name, whichever process wrote it.
 *
 * src/include/base/ipc/traffic.h
 */
#ifndef IPC_TRAFFIC_H
#define IPC_TRAFFIC_H

#include "base/ipc/published.h"
#include "base/ipc/shmem.h"

/*
 * A combined name is the client, a NUL and the prefix.  A client is its address without the port,
 * followed by a space and the user name if that is known.
 */
#define TRAFFIC_CLIENT_BYTES 64
#define TRAFFIC_PREFIX_BYTES 108
#define TRAFFIC_NAME_BYTES (TRAFFIC_CLIENT_BYTES + TRAFFIC_PREFIX_BYTES)
#define TRAFFIC_ROWS 48 /* rows in the table of a backend */

/*
 * Reads and writes count if they succeed, and each operation in a transaction counts.  Examined
 * bytes and time also count for requests that fail.
 */
typedef struct TrafficSum
{
	uint64_t reads;
	uint64_t writes;
	uint64_t read_bytes;
	uint64_t written_bytes;
	uint64_t examined_bytes; /* see PageAccess */
	uint64_t events;         /* sent to watches */
	uint64_t event_bytes;
	uint64_t time_ns; /* the backend's work without waits, and the applier's work */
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

/* A view of a table's arrays, so that the functions below work on tables of any size. */
typedef struct Traffic
{
	uint32_t room;
	_Atomic uint32_t *hashes;
	uint64_t *costs;
	TrafficRow *rows;
} Traffic;

#define TRAFFIC_OF(arrays)                                                                         \
	((Traffic){lengthof((arrays)->hashes), (arrays)->hashes, (arrays)->costs, (arrays)->rows})

/* It is stored, so it has names instead of numbers.  Strings may lack their NUL. */
typedef struct SlowRequest
{
	uint32_t checksum;   /* detects a torn copy, and identifies the request */
	uint8_t code;        /* gRPC's */
	uint8_t scope;       /* KeyScope */
	uint16_t key_length; /* above PUBLISHED_KEY_BYTES if `key` is truncated */
	uint64_t wall_ms;    /* when it began */
	uint64_t took_ns;    /* 0: unused entry */
	uint64_t waited_ns;  /* for `wait`, which is the longest part of took_ns */
	char wait[8];
	char method[24];
	char client[TRAFFIC_CLIENT_BYTES];
	uint8_t key[PUBLISHED_KEY_BYTES];
} SlowRequest;

typedef struct TrafficTable
{
	TrafficSum total; /* includes the traffic of evicted rows, and time that has no prefix */
	char client[TRAFFIC_CLIENT_BYTES];
	SlowRequest slowest; /* since the collector has taken the previous one */
	TRAFFIC_ARRAYS(TRAFFIC_ROWS) prefixes;
} TrafficTable;

/* ---- ended_traffic: written by the postmaster ---- */
#define ENDED_TRAFFIC_CAPACITY 128 /* how many tables the ring holds */

typedef struct EndedTable
{
	uint32_t slot;
	uint32_t generation;
	TrafficTable table;
} EndedTable;

typedef struct EndedTraffic
{
	/* Total number of tables added.  The newest is at (head - 1) % ENDED_TRAFFIC_CAPACITY. */
	_Atomic uint64_t head;
	EndedTable places[ENDED_TRAFFIC_CAPACITY];
} EndedTraffic;

/* ---- taken_traffic: written by the collector; if it dies, the next collector reads it ---- */
typedef struct CollectedTable
{
	uint32_t generation; /* of the process that `table` belongs to; 0: none */
	TrafficTable table;  /* what the collector has already aggregated */
} CollectedTable;

typedef struct CollectedTraffic
{
	uint64_t ended; /* number of tables consumed from ended_traffic */
	CollectedTable slots[];
} CollectedTraffic;

/* ---- slot.c ---- */
static inline void
traffic_sum_add(TrafficSum *to, const TrafficSum *sum)
{
	to->reads += sum->reads;
	to->writes += sum->writes;
	to->read_bytes += sum->read_bytes;
	to->written_bytes += sum->written_bytes;
	to->examined_bytes += sum->examined_bytes;
	to->events += sum->events;
	to->event_bytes += sum->event_bytes;
	to->time_ns += sum->time_ns;
}

/*
 * Returns `now` - `before`.  If any counter has decreased, the process has restarted from 0, so
 * this returns `now`.
 */
extern TrafficSum traffic_sum_since(const TrafficSum *now, const TrafficSum *before);

/* What an operation costs beside its bytes: its place in the log, its answer, the work. */
#define TRAFFIC_OPERATION_BYTES 256
#define TRAFFIC_READS_A_WRITE 16
/* What costs about as much as sending one byte. */
#define TRAFFIC_EXAMINED_A_BYTE 4
#define TRAFFIC_NS_A_BYTE 16

/*
 * A write weighs as much as 16 reads, because every member logs and stores it.  Time does not
 * count, so that the same requests always rank alike.
 */
static inline uint64_t
traffic_cost(const TrafficSum *sum)
{
	return (sum->written_bytes + sum->writes * TRAFFIC_OPERATION_BYTES) * TRAFFIC_READS_A_WRITE +
		   sum->read_bytes + sum->event_bytes +
		   (sum->reads + sum->events) * TRAFFIC_OPERATION_BYTES +
		   sum->examined_bytes / TRAFFIC_EXAMINED_A_BYTE;
}

/* The same with time, which a row of Traffic.costs counts. */
static inline uint64_t
traffic_weight(const TrafficSum *sum)
{
	return traffic_cost(sum) + sum->time_ns / TRAFFIC_NS_A_BYTE;
}

/* Is there nothing to collect?  That includes brief connections without keys, such as probes. */
extern bool traffic_is_idle(const TrafficTable *table);
extern uint32_t slow_request_checksum(const SlowRequest *request);
/* Only the writer of the table may call this. */
extern void traffic_add(const Traffic *table, Bytes name, const TrafficSum *sum);

/* Like traffic_add(), but for a caller that already knows the row of the name. */
static inline void
traffic_add_to(const Traffic *table, uint32_t row, const TrafficSum *sum)
{
	table->costs[row] += traffic_weight(sum);
	traffic_sum_add(&table->rows[row].sum, sum);
}

/*
 * Returns the row of this name.  In a full table, a new name evicts the row with the lowest cost.
 */
extern uint32_t traffic_row_of(const Traffic *table, Bytes name);
/*
 * Copies a row, and returns the hash of its name.  Returns 0 if the row has no name, or if another
 * process has changed the name while it was copied.
 */
extern uint32_t traffic_copy_row(const Traffic *table, uint32_t row, TrafficRow *copy);
/* Leaves out rows and a slow request that another process changed during the copy. */
extern void traffic_copy(const TrafficTable *from, TrafficTable *copy);

#endif /* IPC_TRAFFIC_H */
