FUZZ_TARGETS += fuzz_dns
fuzz_dns_OBJS := src/backend/base/port/dnsparse.o src/backend/base/port/address.o test/unit/fixtures/check_failed.o
fuzz_dns_LIBS := $(CARES_LIBS)
fuzz_dns_OPTIONS := -max_len=2048
