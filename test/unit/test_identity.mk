UNIT_TESTS += test_identity
test_identity_EXTRA := test/unit/members_fixture.o test/unit/ipc_fixture.o
