UNIT_TESTS += test_import
test_import_EXTRA := $(STORE_FIXTURE)
