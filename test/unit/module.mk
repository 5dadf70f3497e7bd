# Unit tests: each test/unit/GROUP/test_NAME.c is a program, registered in the module.mk next to it.
# The groups are those of src/backend.
#
#	UNIT_TESTS += test_wal
#	test_wal_LIBS := -lz                            # libraries beyond SERVER_LIBS, if any
#	test_wal_OBJS := src/backend/storage/wal/writer.o ...   # instead of librusd.a: only these are linked
#	test_wal_EXTRA := test/unit/fixtures/wal_fixture.o ...   # helpers of the test, linked besides
#
# Paths in _OBJS and _EXTRA are below $(BUILD).  With _OBJS, a test does not need the rest of the
# server to compile (gen/proto/<name>.pb-c.o may be named there too).
#
#	make check-unit                     all of them
#	make check-unit UNIT="test_wal test_space"     these only
#	make build/gcc/test/unit/test_wal   builds one, to run it by hand; ONLY_TEST=NAME then selects a case

STORE_FIXTURE := test/unit/fixtures/store_fixture.o test/unit/fixtures/store_model.o test/unit/fixtures/tree_check.o

UNIT_TESTS :=
include $(wildcard test/unit/*/module.mk)
UNIT ?= $(UNIT_TESTS)

# What a test links: its own list of objects, or the whole library.
unit_objects = $(BUILD)/test/unit/fixtures/only_test.o $(addprefix $(BUILD)/,$($(1)_EXTRA)) \
	$(if $($(1)_OBJS),$(addprefix $(BUILD)/,$($(1)_OBJS)),$(BUILD)/librusd.a)

# mold links these programs three times as fast as GNU ld.
UNIT_LINKER := $(if $(shell command -v mold),-fuse-ld=mold)

define UNIT_TEST_RULE
$(BUILD)/test/unit/$(1): $(patsubst %.c,$(BUILD)/%.o,$(wildcard test/unit/*/$(1).c)) $(call unit_objects,$(1))
	$$(CC) $$(UNIT_LINKER) $$(SANITIZE) $$(LDFLAGS) -o $$@ $$^ $$($(1)_LIBS) $$(SERVER_LIBS) $$(TEST_LIBS)
endef
$(foreach test,$(UNIT_TESTS),$(eval $(call UNIT_TEST_RULE,$(test))))

unit-programs: $(addprefix $(BUILD)/test/unit/,$(UNIT))
.PHONY: unit-programs
