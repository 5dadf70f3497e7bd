# Installation (README here).

# Two seconds: what make install does, and the names of etcd's programs.
check-names: all
	@test/run-tap $(if $(V),-v) "test/packages/etcd_names.py" "test/packages/transition.py"

# Not with sanitizers, which need shared libraries.
check-copied: $(BUILD)/static.tar
	@test/run-tap $(if $(V),-v) "test/packages/copied.py --server $(BUILD)/rusd --ctl $(BUILD)/rusdctl" \
		"test/packages/hardening.py $<" "test/kubernetes/chroot.py $<"

# A quarter of an hour, and some minutes more the first time: root, debootstrap and the network for Debian's own packages.  Takes what make deb has built.
SUITES ?= bookworm trixie
check-packages:
	@test/run-tap -v -t 3000 "test/packages/check-packages $(SUITES)"

# A minute or two: a node on Linux 5.10 in an emulated machine.  Root, qemu-system-x86, cpio and the network for Debian's kernel.
check-old-kernel: all
	@test/run-tap -v -t 900 "test/packages/old-kernel $(BUILD)"

.PHONY: check-names check-copied check-packages check-old-kernel
