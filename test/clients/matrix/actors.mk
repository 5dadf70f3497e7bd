# The actors in Go, JavaScript, Java and Rust (README here).  Each is built if its tools are installed.

MVN ?= $(shell command -v mvn)
CARGO ?= $(shell command -v protoc >/dev/null && command -v cargo)
ACTORS := $(CLIENTS)/matrix
GO_PROTOCOL := $(wildcard test/clients/go/go.* test/clients/go/protocol/*)

$(ACTORS)/go: $(GO_PROTOCOL) $(wildcard test/clients/go/actor/*)
	cd test/clients/go && CGO_ENABLED=0 $(GO) build -mod=readonly -o $(abspath $@) ./actor
	@touch $@

# Without optimization, Kubernetes' packages compile in a fraction of the time.
$(ACTORS)/watchcache: $(GO_PROTOCOL) $(wildcard test/clients/watchcache/*)
	cd test/clients/watchcache && CGO_ENABLED=0 $(GO) build -mod=readonly \
		-gcflags='k8s.io/...=-N -l -dwarf=false' -ldflags=-w -o $(abspath $@) .
	@touch $@

$(ACTORS)/java/jars: test/clients/java/pom.xml
	rm -rf $@
	$(MVN) --batch-mode --quiet -f $< dependency:copy-dependencies -DincludeScope=runtime \
		-DoutputDirectory=$(abspath $@)

$(ACTORS)/java/Actor.class: test/clients/java/Actor.java $(ACTORS)/java/jars
	javac --release 25 -Xlint:all,-classfile -Werror -cp '$(@D)/jars/*' -d $(@D) $<

$(ACTORS)/rust: $(wildcard test/clients/rust/Cargo.* test/clients/rust/src/*)
	$(CARGO) build --quiet --locked --manifest-path test/clients/rust/Cargo.toml --target-dir $(CLIENTS)/rust
	install -D $(CLIENTS)/rust/debug/actor $@

matrix-actors: $(if $(GO),$(ACTORS)/go $(ACTORS)/watchcache) $(if $(NPM),$(CLIENTS)/npm/survive.js) \
	$(if $(MVN),$(ACTORS)/java/Actor.class) $(if $(CARGO),$(ACTORS)/rust)
.PHONY: matrix-actors
