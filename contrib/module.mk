# Packages.
#
#	make release                all release files, in dist/release (contrib/release/README)
#	make deb                    for this machine, in dist/
#	make deb DEB_HOST=arm64     for another one, by Debian's cross compiler
#	make tarball                static programs with the notices of their libraries, in dist/
#	make image                  both container images [IMAGE=REPOSITORY/etcd] [ENGINE=docker]

deb:
	contrib/debian/build $(DEB_HOST)

RUSD_VERSION = $(shell sed -n 's/^.define RUSD_VERSION_STRING "\(.*\)"/\1/p' src/include/c.h)
# REBUILD=N numbers builds of one version with newer libraries.  dpkg and rpm sort them before the next version.
PACKAGE_VERSION = $(RUSD_VERSION)$(REBUILD:%=+rebuild%)
TARBALL_NAME = rusd-$(PACKAGE_VERSION)-linux-$(firstword $(subst -, ,$(shell $(CC) -dumpmachine)))
TARBALL_TREE = $(BUILD)/tarball/$(TARBALL_NAME)
STRIP ?= strip
TARBALL_TIME = $(or $(SOURCE_DATE_EPOCH),$(shell git log -1 --no-show-signature --format=%ct 2>/dev/null || date +%s))

# The symbol tables stay, for backtraces.
$(BUILD)/static.tar: static
	rm -rf $(BUILD)/tarball
	+$(MAKE) --no-print-directory STATIC=yes install prefix=/usr/local DESTDIR=$(BUILD)/tarball
	mv $(BUILD)/tarball/usr/local $(TARBALL_TREE)
	$(STRIP) --strip-debug $(TARBALL_TREE)/bin/*
	CC='$(CC) $(LDFLAGS)' contrib/tarball/notices $(TARBALL_TREE)/share/doc/rusd/licenses \
		c gcc $(sort $(patsubst -l%,%,$(filter -l%,$(SERVER_LIBS) $(TOOL_LIBS))))
	tar -cf $@ --format=gnu --owner=0 --group=0 --numeric-owner --mode=a+rX,go-w,a-s --mtime=@$(TARBALL_TIME) \
		--sort=name -C $(BUILD)/tarball $(TARBALL_NAME)

tarball: $(BUILD)/static.tar
	mkdir -p dist
	gzip -n <$< >dist/$(TARBALL_NAME).tar.gz

# kubeadm names the image REPOSITORY/etcd, and reads its tag as etcd's semantic version.
ETCD_API_VERSION = $(shell sed -n 's/^.define ETCD_VERSION_STRING "\(.*\)"/\1/p' src/include/rusd.h)
IMAGE_TAG = $(ETCD_API_VERSION)-rusd.$(RUSD_VERSION)$(REBUILD:%=.%)
IMAGE ?= localhost/rusd/etcd
ENGINE ?= $(if $(shell command -v podman),podman,docker)

# podman's default image format has no health checks.  A cached layer would keep the old libraries in a rebuild.
image: export BUILDAH_FORMAT = docker
image:
	$(ENGINE) build $(if $(REBUILD),--pull --no-cache) -f contrib/container/Containerfile --target drop-in -t $(IMAGE):$(IMAGE_TAG) .
	$(ENGINE) build $(if $(REBUILD),--pull --no-cache) -f contrib/container/Containerfile --target debian -t $(IMAGE):$(IMAGE_TAG)-debian .

release:
	@CFLAGS='$(CFLAGS)' contrib/release/make-release '$(PACKAGE_VERSION)' '$(IMAGE):$(IMAGE_TAG)' $(ARCHITECTURES)

.PHONY: release deb tarball image
