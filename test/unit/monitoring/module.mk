UNIT_TESTS += test_audit
test_audit_OBJS := src/backend/monitoring/audit/audit.o $(LOG_OBJS) src/backend/base/utils/utf8.o \
	src/backend/base/port/fs_os.o src/backend/base/port/forbidden.o src/backend/base/port/fork.o $(addprefix src/backend/monitoring/logger/,logger.o logfile.o)
test_audit_LIBS := -lz
UNIT_TESTS += test_collector
test_collector_EXTRA := test/unit/fixtures/ipc_fixture.o test/unit/fixtures/memory_files.o test/unit/fixtures/pages_fixture.o
UNIT_TESTS += test_logger
UNIT_TESTS += test_tracing
