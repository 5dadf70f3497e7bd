# Other people's clients against rusd and etcd (README here). Not part of make check-world: needs etcd, and the network the first time, for what the Go,
# npm and Python programs are made of.

ETCD ?= etcd
GO ?= $(shell command -v go)
NPM ?= $(shell command -v npm)
CLIENTS := build/clients

$(CLIENTS)/survive: $(wildcard test/clients/go/*)
	@mkdir -p $(@D)
	cd test/clients/go && $(GO) build -mod=readonly -o $(abspath $@) .

$(CLIENTS)/etcd: test/clients/oldetcd/go.mod
	@mkdir -p $(@D)
	cd $(<D) && $(GO) build -mod=readonly -o $(abspath $@)utl go.etcd.io/etcd/etcdutl/v3 && \
		$(GO) build -mod=readonly -o $(abspath $@) go.etcd.io/etcd/server/v3

$(CLIENTS)/npm/survive.js: $(wildcard test/clients/npm/*)
	@mkdir -p $(@D)
	cp $^ $(@D) && cd $(@D) && $(NPM) ci --ignore-scripts --no-audit --no-fund --loglevel=error
	@touch $@

PATRONI := $(if $(wildcard /usr/lib/postgresql/*/bin/initdb),$(CLIENTS)/patroni/bin/patroni)
$(CLIENTS)/patroni/bin/patroni: test/clients/patroni.txt .python-version
	$(VENV_PYTHON) -m venv --clear $(CLIENTS)/patroni
	$(CLIENTS)/patroni/bin/pip install --quiet --disable-pip-version-check -r $<
	@touch $@

client-programs: $(PATRONI) $(if $(GO),$(CLIENTS)/survive $(CLIENTS)/etcd) $(if $(NPM),$(CLIENTS)/npm/survive.js)
.PHONY: client-programs

include test/clients/matrix/matrix.mk
