/*
 * test_wire.c
 *	  What a link learns from the answers to its pings.  Both ends are in this process.
 *
 * test/unit/replication/test_wire.c
 */
#include "rusd.h"

#include <sys/socket.h>
#include <unistd.h>

#include "base/ipc/area.h"
#include "base/ipc/latch.h"
#include "base/ipc/process.h"

#include "../../../src/backend/replication/peer/peer_int.h"
#include "../fixtures/cmocka_all.h"

#define SECOND (1000 * NS_PER_MS)
#define SLOT PROC_ESSENTIAL_COUNT

/* The other end of the connection. */
typedef struct Far
{
	int socket;
	NetLink *link;
} Far;

static void
ignore_open(void *arg, const char *path, const NetLinkField *fields, uint32_t count)
{
	(void) arg;
	(void) path;
	(void) fields;
	(void) count;
}

static void
ignore_end(void *arg, int grpc_code, const char *text)
{
	(void) arg;
	(void) grpc_code;
	(void) text;
}

static void
connect_ends(PeerWire *wire, Far *far)
{
	const NetLinkHandlers handlers = {.on_open = ignore_open, .on_end = ignore_end};
	int sockets[2];

	assert_int_equal(socketpair(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK, 0, sockets), 0);
	*wire = (PeerWire){.socket = sockets[0]};
	stream_plain(&wire->stream, sockets[0]);
	far->socket = sockets[1];
	assert_int_equal(net_link_dial("host:1", "/", NULL, 0, &handlers, 1000, &wire->link), RUSD_OK);
	assert_int_equal(net_link_listen(&handlers, 1000, &far->link), RUSD_OK);
}

/* The other end reads what was sent to it, and answers. */
static void
answer(Far *far)
{
	uint8_t bytes[4096];
	ssize_t got = recv(far->socket, bytes, sizeof(bytes), 0);
	Bytes output;

	assert_true(got > 0);
	assert_int_equal(net_link_receive(far->link, bytes, (size_t) got), RUSD_OK);
	assert_int_equal(net_link_output(far->link, &output), RUSD_OK);
	assert_int_equal(send(far->socket, output.data, output.length, 0), output.length);
	net_link_written(far->link, output.length);
}

/*
 * [peer-7] An answer is read only after the next ping has left.  It proves that the other member
 * was alive at the first ping, and no more.
 */
static void
an_answer_counts_for_its_own_ping(void **state)
{
	ShmLayout layout = {.slot_count = SLOT + 10,
						.link_slots = 8,
						.wal_buffer_bytes = 1024 * 1024,
						.wal_segment_bytes = 1024 * 1024,
						.frame_count = 64};
	uint64_t now = clock_os.monotonic_ns(&clock_os);
	uint64_t first = now - 5 * SECOND, next = now - 3 * SECOND;
	PeerWire wire;
	Far far;

	(void) state;
	config.raft_write_timeout = (int64_t) (10 * SECOND);
	assert_int_equal(shm_create(&layout, false, &my_shm), RUSD_OK);
	my_area = my_shm->areas[SLOT];
	my_latch = &my_shm->latches[SLOT];
	connect_ends(&wire, &far);

	assert_false(peer_wire_is_silent(&wire, first));
	answer(&far);
	wire.heard_ns = first; /* something else has come, so the next ping may leave */
	assert_false(peer_wire_is_silent(&wire, next));
	peer_wire_wait(&wire, false, 0, WAIT_EVENT_PEER_RECEIVE);
	assert_int_equal(atomic_load(&my_area->link_answered_ns), first);
	assert_true(wire.round_trip_ns >= now - first);
	answer(&far);
	peer_wire_wait(&wire, false, 0, WAIT_EVENT_PEER_RECEIVE);
	assert_int_equal(atomic_load(&my_area->link_answered_ns), next);

	peer_wire_close(&wire);
	net_link_destroy(far.link);
	close(far.socket);
	shm_destroy(my_shm);
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(an_answer_counts_for_its_own_ping),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
