UNIT_TESTS += test_export
test_export_EXTRA := test/unit/auth_fixture.o $(STORE_FIXTURE)
