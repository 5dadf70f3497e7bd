UNIT_TESTS += test_cert_files
test_cert_files_EXTRA := test/unit/fixtures/certs_fixture.o
UNIT_TESTS += test_cert_names
test_cert_names_EXTRA := test/unit/fixtures/certs_fixture.o
UNIT_TESTS += test_certificates
test_certificates_EXTRA := test/unit/fixtures/certs_fixture.o
UNIT_TESTS += test_handshake
test_handshake_EXTRA := test/unit/fixtures/certs_fixture.o
test_handshake_LIBS := -Wl,--wrap=resolve_names
UNIT_TESTS += test_http1
test_http1_EXTRA := test/unit/fixtures/check_failed.o
test_http1_OBJS := $(patsubst %.c,%.o,$(wildcard src/backend/network/net/*.c)) src/backend/base/utils/arena.o \
	src/backend/base/utils/status.o src/backend/base/port/clock.o
UNIT_TESTS += test_http1_parser
test_http1_parser_OBJS := src/backend/network/net/http1_parser.o
UNIT_TESTS += test_json
# They share a client; test_http1 has none, and links the same of the server.
NET_TESTS := test_net test_net_grpc test_net_headers test_net_streams test_net_requests test_net_pings test_net_resets test_net_turns
UNIT_TESTS += $(NET_TESTS)
$(foreach test,$(NET_TESTS),$(eval $(test)_OBJS = $$(test_http1_OBJS)) \
	$(eval $(test)_EXTRA := test/unit/fixtures/net_peer.o test/unit/fixtures/check_failed.o))
