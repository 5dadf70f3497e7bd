/*
 * test_sizing.c
 *	  The number of dedicated and pooled backends under system limits.
 *
 * test/unit/bootstrap/test_sizing.c
 */
#include "rusd.h"

#include "api/session/session.h"
#include "base/ipc/positions.h"
#include "base/ipc/requests.h"
#include "base/utils/config.h"
#include "bootstrap/startup/memorylimit.h"
#include "bootstrap/startup/sizing.h"

#include "../fixtures/cmocka_all.h"

#define SLOTS 16000

static const BackendLimits ample = {
	.connections = 10000, .dedicated = 256, .processes = 100000, .files = 4096, .slots = SLOTS};

static void
flags_hold_without_system_limits(void **state)
{
	BackendLimits limits = ample;
	ShmLayout layout;

	(void) state;
	(void) sizing_backends(&layout, &limits);
	assert_int_equal(layout.connection_limit, 10000);
	assert_int_equal(layout.dedicated_limit, 256);
	assert_true(layout.group_count * layout.group_slots >= WITH_RESERVES(10000));
	limits.isolates = true;
	assert_int_equal(sizing_backends(&layout, &limits), WITH_RESERVES(10000));
	assert_int_equal(layout.connection_limit, 10000);
	assert_int_equal(layout.group_count, 0);
}

static void
expect_layout_fits(const BackendLimits *limits)
{
	ShmLayout layout;
	uint32_t slots = sizing_backends(&layout, limits);
	uint32_t capacity = layout.dedicated_limit + layout.group_count * layout.group_slots;

	assert_in_range(slots, capacity, limits->slots);
	assert_in_range(layout.connection_limit, 1, limits->connections);
	assert_true(WITH_RESERVES(layout.connection_limit) <= capacity);
	assert_true(layout.dedicated_limit + layout.group_count <= limits->processes);
	assert_in_range(layout.group_count, 1, POOL_BACKENDS_MAX);
	assert_in_range(layout.group_slots, 2, Min(POOL_CONNECTIONS_MAX, limits->files));
}

static void
every_admitted_connection_has_a_backend(void **state)
{
	BackendLimits limits = ample;

	(void) state;
	for (limits.connections = 1; limits.connections <= 65536; limits.connections *= 4)
		for (limits.dedicated = 0; limits.dedicated < 65536;
			 limits.dedicated = limits.dedicated * 8 + 1)
			for (limits.processes = 2; limits.processes < 100000; limits.processes *= 3)
				for (limits.files = 64; limits.files <= 4096; limits.files *= 8)
					for (limits.slots = SLOTS; limits.slots > 180; limits.slots /= 3)
						expect_layout_fits(&limits);
}

static void
clients_wait_a_while_for_borrowed_memory(void **state)
{
	static ShmPositions positions;
	static ShmRequests requests;
	const uint64_t second = 1000000000;
	Shm shm = {.positions = &positions,
			   .requests = &requests,
			   .layout = {.connection_limit = 400, .buffer_count = 1000, .loan_count = 100000}};

	(void) state;
	config.cert_file = config.listen_metrics_urls = "";
	positions.frames_filled = 1000 + sizing_unused_frames(&shm.layout, 0) / 2;
	requests.slots_live = 200;
	assert_false(memory_limit_delays_clients(&shm, second));
	requests.slots_live = 300;
	assert_true(memory_limit_delays_clients(&shm, 2 * second));
	assert_true(memory_limit_delays_clients(&shm, 11 * second));
	assert_false(memory_limit_delays_clients(&shm, 12 * second));
	positions.frames_filled = 1000;
	requests.slots_live = 500;
	assert_false(memory_limit_delays_clients(&shm, 13 * second));
	positions.frames_filled++;
	assert_true(memory_limit_delays_clients(&shm, 14 * second));
	shm.layout.loan_count = 0;
	assert_false(memory_limit_delays_clients(&shm, 15 * second));
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(flags_hold_without_system_limits),
		cmocka_unit_test(every_admitted_connection_has_a_backend),
		cmocka_unit_test(clients_wait_a_while_for_borrowed_memory),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
