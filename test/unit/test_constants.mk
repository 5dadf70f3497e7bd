UNIT_TESTS += test_constants
test_constants_OBJS := src/backend/port/proc.o
