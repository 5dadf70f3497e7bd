# They share a client; test_http1 has none, and links the same of the server.
NET_TESTS := test_net test_net_grpc test_net_headers test_net_streams test_net_requests test_net_pings
UNIT_TESTS += $(NET_TESTS)
$(foreach test,$(NET_TESTS),$(eval $(test)_OBJS = $$(test_http1_OBJS)) \
	$(eval $(test)_EXTRA := test/unit/net_peer.o test/unit/check_failed.o))
