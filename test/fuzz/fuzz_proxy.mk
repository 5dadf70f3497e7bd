FUZZ_TARGETS += fuzz_proxy
fuzz_proxy_EXTRA := fe/src/bin/rusdctl/proxy.o
fuzz_proxy_OPTIONS := -max_len=4096
fuzz_proxy_RUNS := 30000
