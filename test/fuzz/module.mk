# Fuzz targets.  A target is test/fuzz/fuzz_<x>.c, which defines LLVMFuzzerTestOneInput, and its own
# test/fuzz/fuzz_<x>.mk:
#
#	FUZZ_TARGETS += fuzz_entry
#	fuzz_entry_OBJS := src/backend/base/format/entry.o ...   # what it links (below $(BUILD)); without it librusd.a
#	fuzz_entry_EXTRA := test/fuzz/pieces.o              # helpers, linked besides
#	fuzz_entry_LIBS := -lnghttp2                        # libraries, if any; with librusd.a SERVER_LIBS come by themselves
#	fuzz_entry_OPTIONS := -max_len=65536                # for libFuzzer, if any
#	fuzz_entry_RUNS := 50000                            # inputs in make check-fuzz, to take about 3 s
#
# and a small corpus in test/fuzz/corpus/<target>/ (what a fuzzer has found goes there too, named for
# what it broke).  test/fuzz/make-corpus writes seeds for the formats that need checksums.
#
#	make check-only TESTS=test/fuzz     each file of each corpus once
#	make check-fuzz SEED=1              clang and libFuzzer, a fixed number of inputs for each target
#	make fuzz SECONDS=60                the same, that long for each target
#	make fuzz FUZZ_ONLY="fuzz_entry"    these only
#
# New inputs of "make fuzz" are kept in build/fuzz-corpus/<target>, and findings in the directory
# that the failed test names.

FUZZ_TARGETS :=
-include $(wildcard test/fuzz/fuzz_*.mk)
FUZZ_ONLY ?= $(FUZZ_TARGETS)

fuzz_objects = $(addprefix $(BUILD)/,$($(1)_EXTRA)) $(if $($(1)_OBJS),$(addprefix $(BUILD)/,$($(1)_OBJS)),$(BUILD)/librusd.a)
fuzz_libs = $($(1)_LIBS) $(if $($(1)_OBJS),,$(SERVER_LIBS))

define FUZZ_RULES
$(BUILD)/test/fuzz/$(1): $(BUILD)/test/fuzz/$(1).o $(BUILD)/test/fuzz/replay.o $(call fuzz_objects,$(1))
	$$(CC) $$(SANITIZE) $$(LDFLAGS) -o $$@ $$^ $(call fuzz_libs,$(1))

$(BUILD)/test/fuzz/$(1)-libfuzzer: $(BUILD)/test/fuzz/$(1).o $(call fuzz_objects,$(1))
	$$(CC) $$(SANITIZE) -fsanitize=fuzzer $$(LDFLAGS) -o $$@ $$^ $(call fuzz_libs,$(1))
endef
$(foreach target,$(FUZZ_TARGETS),$(eval $(call FUZZ_RULES,$(target))))

fuzz-programs: $(addprefix $(BUILD)/test/fuzz/,$(FUZZ_ONLY))

libfuzzer-programs: $(FUZZ_ONLY:%=$(BUILD)/test/fuzz/%-libfuzzer)

# The libFuzzer programs are a build of their own: clang, sanitizers, coverage of edges.
fuzz: export FUZZ_SECONDS = $(or $(SECONDS),60)
fuzz check-fuzz:
	+@$(MAKE) --no-print-directory CC=$(CLANG) ASAN=1 FUZZ=1 check-libfuzzer

.PHONY: fuzz-programs libfuzzer-programs fuzz check-fuzz
