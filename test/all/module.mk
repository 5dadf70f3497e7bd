# What is run all together: the file schedule says which tests.

# What a change breaks most often: five minutes on two cores.
check:
	+@test/all/run-schedule check

# All that needs no network, in the plain build.  check-rest: what make check leaves out.
check-world:
	+@test/all/run-schedule check rest
check-rest:
	+@test/all/run-schedule rest

# The same with sanitizers and injection points, at a tenth of the counts.
check-asan:
	+@test/all/run-schedule asan asan-rest

# What .ci/run adds to make check.  It is one run, so that builds and tests keep all cores busy.
check-ci:
	+@test/all/run-schedule rest check-clients asan "CC=clang unit-programs check-regress" check-sim-compilers

# The full counts: some 75 minutes on two cores.  make fuzz and check-sim-wal-long take twenty minutes each.
check-long:
	+@test/all/run-schedule long

# README's two commands in a debootstrapped Debian of each suite; needs root and the network.
check-fresh:
	@test/run-tap -v -t 3000 $(foreach suite,$(SUITES),"test/all/check-fresh $(suite)")

.PHONY: check check-world check-rest check-asan check-ci check-long check-fresh
