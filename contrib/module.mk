# Packages.
#
#	make deb                    for this machine, in dist/
#	make deb DEB_HOST=arm64     for another one, by Debian's cross compiler
#	make tarball                static programs with the notices of their libraries, in dist/

deb:
	contrib/debian/build $(DEB_HOST)

RUSD_VERSION = $(shell sed -n 's/^.define RUSD_VERSION_STRING "\(.*\)"/\1/p' src/include/c.h)
TARBALL_NAME = rusd-$(RUSD_VERSION)-linux-$(firstword $(subst -, ,$(shell $(CC) -dumpmachine)))
TARBALL_TREE = $(BUILD)/tarball/$(TARBALL_NAME)
STRIP ?= strip

# The symbol tables stay, for backtraces.
$(BUILD)/static.tar: static
	rm -rf $(BUILD)/tarball
	+$(MAKE) --no-print-directory STATIC=yes install prefix=/usr/local DESTDIR=$(BUILD)/tarball
	mv $(BUILD)/tarball/usr/local $(TARBALL_TREE)
	$(STRIP) --strip-debug $(TARBALL_TREE)/bin/*
	CC='$(CC)' contrib/tarball/notices $(TARBALL_TREE)/share/doc/rusd/licenses \
		c gcc $(sort $(patsubst -l%,%,$(filter -l%,$(SERVER_LIBS) $(TOOL_LIBS))))
	tar -cf $@ --owner=0 --group=0 --sort=name -C $(BUILD)/tarball $(TARBALL_NAME)

tarball: $(BUILD)/static.tar
	mkdir -p dist
	gzip -n <$< >dist/$(TARBALL_NAME).tar.gz

.PHONY: deb tarball
