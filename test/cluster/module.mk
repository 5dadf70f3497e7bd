# What the tests of real processes need besides the programs (README here).

# Builds the server and rusdctl with injection points, next to the plain ones.
inject-build: $(if $(INJECT),$(BUILD)/rusd $(BUILD)/rusdctl)
	+@$(if $(INJECT),,$(MAKE) --no-print-directory INJECT=1 $(BUILD)-inject/rusd $(BUILD)-inject/rusdctl)
.PHONY: inject-build

# The server, with forbidden actions attempted each time that a process enters its sandbox.
$(BUILD)/rusd_probe: $(BUILD)/test/cluster/sandbox_probe.o $(filter $(BUILD)/src/backend/main/%,$(SERVER_OBJS)) $(BUILD)/librusd.a $(LINKING)
	$(call link_program,-Xlinker --wrap=confine $(SERVER_LIBS))

$(BUILD)/test/cluster/tls_pem: $(BUILD)/test/cluster/tls_pem.o $(BUILD)/librusd.a $(LINKING)
	$(call link_program,$(SERVER_LIBS))

$(BUILD)/restore_with: $(BUILD)/test/cluster/restore_with.o $(BUILD)/librusd.a $(LINKING)
	$(call link_program,$(SERVER_LIBS))

$(BUILD)/storage_call: $(BUILD)/test/cluster/storage_call.o $(BUILD)/librusd.a $(LINKING)
	$(call link_program,$(SERVER_LIBS))

# rusd's resolver as a program.
$(BUILD)/resolve_probe: $(addprefix $(BUILD)/,test/cluster/resolve_probe.o test/unit/fixtures/check_failed.o src/backend/base/port/clock.o $(RESOLVE_OBJS))
	$(CC) $(SANITIZE) $(LDFLAGS) -o $@ $^ $(CARES_LIBS)

# $(call build_release,CFLAGS) builds an earlier version from the history.  That needs a library that rusd no longer does.
# Without the history or the library, its tests are skipped.
define build_release
+@if git cat-file -e $*^{commit} 2>/dev/null && echo '#include <http_parser.h>' | $(CC) -E - >/dev/null 2>&1; then \
	mkdir -p $@.source && git archive $* | tar -x -C $@.source && \
	$(MAKE) --no-print-directory -C $@.source CC=$(CC) CFLAGS='$(1)' ASAN= INJECT= build/$(notdir $(CC))/rusd >/dev/null && \
	cp $@.source/build/$(notdir $(CC))/rusd $@ && rm -rf $@.source; fi
endef

# The first release, the last one without history IDs, and the last one before this version.  -O0 compiles three times as fast.
LAST_RELEASE := 288c6b6
RELEASES := $(addprefix build/released/rusd-,$(sort b69914c 5079c60 288c6b6 $(LAST_RELEASE)))
# Only the slow tier needs these, so make check-smoke does not build them.
SLOW_RELEASES := $(addprefix build/released/rusd-,c6ff8e1 f6b53d1)
build/released/rusd-%:
	$(call build_release,-O0)
