# Checks of the sources, and the references made from lists.
#
#	make lint           all checks
#	make docs           writes doc/{parameters,errors,files,waitevents,metrics,helm-values}.md and the dashboard
#	make format         clang-format on all sources
#	make shape          figures of the source: sizes, names, assertions, circles of calls; two minutes
#	make lint-update    writes the ratchets (allocations.txt, long-functions.txt) anew: review the diff

DOCS_OBJS := $(BUILD)/test/lint/docs.o $(addprefix $(BUILD)/,src/backend/base/port/clock.o $(RESOLVE_OBJS)) $(filter $(BUILD)/src/backend/base/utils/%,$(SERVER_OBJS))

$(BUILD)/test/lint/docs: $(DOCS_OBJS)
	$(CC) $(SANITIZE) $(LDFLAGS) -o $@ $^ $(UTILS_LIBS)

docs: $(BUILD)/test/lint/docs
	$(PYTHON) test/lint/make-docs $<
	contrib/monitoring/make-dashboard >contrib/monitoring/dashboard.json

# The flags with which the checks parse the sources: those of the plain build.
$(BUILD)/lint-flags: $(FLAGS_FILE)
	@echo '$(filter-out $(GCC_ONLY) -DRUSD_INJECT,$(BASE_CFLAGS)) -I$(BUILD)/gen/proto' >$@
lint-programs: $(BUILD)/test/lint/docs $(BUILD)/lint-flags $(COMPLETIONS_H) $(DICTIONARY_INC)

# For test/lint/variants.
show-compiler:
	@echo '$(CC) $(BASE_CFLAGS) -I$(BUILD)/gen/proto $(CFLAGS) $(SANITIZE)'

shape: $(PROTO_H) $(COMPLETIONS_H) $(GITSHA) $(DICTIONARY_INC)
	@test/lint/shape '$(BASE_CFLAGS) -I$(BUILD)/gen/proto' $(CC)

lint-update:
	test/lint/calls --update
	test/lint/length --update

format:
	find src test -name '*.[ch]' ! -name '*list.h' -o -name '*.java' | xargs clang-format -i

.PHONY: docs lint-programs show-compiler shape lint-update format
