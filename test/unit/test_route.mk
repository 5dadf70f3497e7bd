UNIT_TESTS += test_route
test_route_OBJS := src/backend/peer/route.o src/backend/ipc/condition.o src/backend/port/crc32c.o
test_route_EXTRA := test/unit/check_failed.o
