# The TLS and HTTP/2 tests with newer libraries than Debian's, from conda-forge.
#
#	make check-libraries [ONLY=TEXT]
#	make LIBRARIES=1 TARGET             any other target with these libraries

CURRENT_OPENSSL := 4.0.1
CURRENT_NGHTTP2 := 1.68.1
CURRENT_PREFIXES := build/libraries/openssl-$(CURRENT_OPENSSL) build/libraries/libnghttp2-$(CURRENT_NGHTTP2)

# Each gets its own prefix, because the package of libnghttp2 conflicts with OpenSSL 4.  Neither library needs its
# package's dependencies.
build/libraries/%/.installed:
	@rm -rf $(@D)
	micromamba create -q -y --no-deps --override-channels -c conda-forge -r '$(CURDIR)/$(@D).cache' -p '$(CURDIR)/$(@D)' $(subst -,==,$*)
	@rm -rf $(@D).cache
	@touch $@
current-libraries: $(CURRENT_PREFIXES:%=%/.installed)
.PHONY: current-libraries

ifdef LIBRARIES
# The packages have no static libraries.
STATIC := no
# Include paths are not part of ccache's key for preprocessed source, so most objects come from the plain build.
CURRENT_CFLAGS := $(CURRENT_PREFIXES:%=-isystem %/include)
BASE_CFLAGS += $(CURRENT_CFLAGS)
FLAGS_NOW += $(CURRENT_CFLAGS)
override LDFLAGS += $(foreach dir,$(CURRENT_PREFIXES),-L$(dir)/lib -Wl,-rpath,'$(CURDIR)/$(dir)/lib')
$(FLAGS_FILE): | $(CURRENT_PREFIXES:%=%/.installed)

CURRENT_UNITS := $(basename $(notdir $(wildcard test/unit/network/test_*.c))) test_link test_ask test_jwt
CURRENT_FUZZERS := fuzz_grpc fuzz_http1 fuzz_http2 fuzz_jwt fuzz_pem
CURRENT_TESTS := test/libraries/versions.py \
	$(CURRENT_UNITS:%='test/unit/units.py::test_unit[%]') $(CURRENT_FUZZERS:%='test/fuzz/corpora.py::test_corpus[%]') \
	$(patsubst %,test/cluster/%.py,tls tls_files tls_library peer_secret hostile large_requests large_answer) \
	$(addprefix test/cluster/,links.py::test_bad_renewal backpressure.py::test_burst connections.py::test_streams connections.py::test_too_many_streams) \
	$(patsubst %,test/regress/%.py,between pipelining proxy) test/regress/watch.py::test_mirror_over_tls

# Stands for a package whose shared library is updated later, so it is built without this variant's paths.
$(BUILD)/resets_with_system_headers: FORCE
	+@$(MAKE) --no-print-directory LIBRARIES= LDFLAGS= BUILD=$@.build UNIT_LINKER= $@.build/test/unit/test_net_resets
	@cp $@.build/test/unit/test_net_resets $@

# The new openssl command can issue ML-DSA certificates.  Only versions.py is in the tier "manual".
check-libraries:
	+@$(call build,all $(CURRENT_UNITS:%=$(BUILD)/test/unit/%) $(CURRENT_FUZZERS:%=$(BUILD)/test/fuzz/%) $(BUILD)/resets_with_system_headers)
	@PATH='$(CURDIR)/$(firstword $(CURRENT_PREFIXES))/bin':$$PATH CURRENT_OPENSSL=$(CURRENT_OPENSSL) CURRENT_NGHTTP2=$(CURRENT_NGHTTP2) \
		$(PYTEST) --tiers=quick,smoke,slow,manual $(CURRENT_TESTS)
else
check-libraries:
	+@$(MAKE) --no-print-directory LIBRARIES=1 $@
endif
.PHONY: check-libraries
