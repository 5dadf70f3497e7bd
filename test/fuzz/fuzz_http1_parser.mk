FUZZ_TARGETS += fuzz_http1_parser
fuzz_http1_parser_OBJS := src/backend/network/net/http1_parser.o test/unit/fixtures/check_failed.o
fuzz_http1_parser_OPTIONS := -max_len=4096
fuzz_http1_parser_RUNS := 100000
