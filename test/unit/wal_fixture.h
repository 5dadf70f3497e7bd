/*
 * wal_fixture.h
 *	  A log with its appender and its writer, for the tests of wal/.
 *
 * It lies on the simulated disk, which counts calls and fails where it is told to.
 *
 * test/unit/wal_fixture.h
 */
#ifndef WAL_FIXTURE_H
#define WAL_FIXTURE_H

#include "../sim/simdisk.h"
#include "cmocka_all.h"
#include "wal/recovery.h"
#include "wal/segment.h"
#include "wal/wal.h"

#define SEGMENT 16384
#define BUFFERS 16384

typedef struct Fixture
{
	Shm *shm;
	SimDisk *disk;
	WalAppender appender;
	WalWriter *writer;
	uint64_t index;
	RaftConfiguration applied_configuration;
	LogBegin log_begin;
	uint64_t keep_bytes; /* for other members */
	bool refuses;        /* the log has lacked room at some time */
	char message[400];
} Fixture;

#define WAL_TEST(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)

extern Status recover(Fixture *f, uint64_t applied_index);
extern void begin(Fixture *f, bool keep_all);
extern void end(Fixture *f);
/* Does everything that there is to do, including the preparing of segments. */
extern void settle(Fixture *f);
extern int set_up_with(void **state, uint64_t segment_bytes, uint64_t buffer_bytes,
					   bool long_batches);
extern int set_up(void **state);
extern int tear_down(void **state);
extern Status append_entry(Fixture *f, uint64_t index, uint64_t term, uint32_t length,
						   uint8_t fill);
extern Status append(Fixture *f, uint32_t length);
extern uint64_t flushed(const Fixture *f);
/*
 * Reads entries from a position up to a limit.  Checks that they count from 1 on, with the right
 * content.  Returns the last index.
 */
extern uint64_t read_to(Fixture *f, FileOps *fs, uint64_t from, uint64_t limit);
/* The segment that a position lies in, as bytes on the platter and in the cache. */
extern SimInode *inode_of(Fixture *f, uint64_t position);
extern size_t segments_there(Fixture *f);

#endif /* WAL_FIXTURE_H */
