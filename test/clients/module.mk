# Other people's clients against rusd and etcd (README here). Not part of make check-world: needs etcd, and the network the first time, for what the Go,
# npm and Python programs are made of.

ETCD ?= etcd
ETCDCTL ?= etcdctl
# Before etcd 3.5, etcdctl did what etcdutl does.
ETCDUTL ?= $(if $(shell command -v etcdutl),etcdutl,$(ETCDCTL))
GO ?= $(shell command -v go)
NPM ?= $(shell command -v npm)
CLIENTS := build/clients

$(CLIENTS)/survive: $(wildcard test/clients/go/*)
	@mkdir -p $(@D)
	cd test/clients/go && $(GO) build -mod=readonly -o $(abspath $@) .

$(CLIENTS)/npm/survive.js: $(wildcard test/clients/npm/*)
	@mkdir -p $(@D)
	cp $^ $(@D) && cd $(@D) && $(NPM) ci --ignore-scripts --no-audit --no-fund --loglevel=error
	@touch $@

# By Debian's Python, as the tests.
PATRONI := $(if $(wildcard /usr/lib/postgresql/*/bin/initdb),$(CLIENTS)/patroni/bin/patroni)
$(CLIENTS)/patroni/bin/patroni: test/clients/patroni.txt
	/usr/bin/python3 -m venv --clear $(CLIENTS)/patroni
	$(CLIENTS)/patroni/bin/pip install --quiet --disable-pip-version-check -r $<
	@touch $@

check-clients: $(BUILD)/rusd $(BUILD)/rusdctl $(BUILD)/rusd_witness $(PATRONI) $(if $(GO),$(CLIENTS)/survive) $(if $(NPM),$(CLIENTS)/npm/survive.js)
	@test/run-tap -v "test/clients/clients.py --server $(BUILD)/rusd --etcd $(ETCD) --etcdctl $(ETCDCTL)" \
		"test/clients/ctl.py --server $(BUILD)/rusd --ctl $(BUILD)/rusdctl --etcd $(ETCD) --etcdctl $(ETCDCTL)" \
		"test/regress/lock.py --server $(BUILD)/rusd --ctl $(BUILD)/rusdctl --other $(ETCDCTL)" \
		"test/regress/users.py --server $(ETCD) --ctl $(BUILD)/rusdctl" \
		"test/regress/activity.py --etcd $(ETCD) --ctl $(BUILD)/rusdctl" \
		"test/regress/snapshots.py --server $(BUILD)/rusd --ctl $(BUILD)/rusdctl --etcd $(ETCD) --etcdutl $(ETCDUTL) --only back_to_etcd" \
		"test/clients/moving.py --server $(BUILD)/rusd --ctl $(BUILD)/rusdctl --etcd $(ETCD)" \
		"test/cluster/follow.py --server $(BUILD)/rusd --ctl $(BUILD)/rusdctl --old $(ETCD)" \
		"test/clients/postgresql.py --server $(BUILD)/rusd --witness $(BUILD)/rusd_witness $(if $(PATRONI),--patroni $(PATRONI))" \
		"test/clients/survive.py --server $(BUILD)/rusd --etcdctl $(ETCDCTL) \
			$(if $(GO),--go $(CLIENTS)/survive) $(if $(NPM),--npm $(CLIENTS)/npm)"
.PHONY: check-clients

# A Kubernetes control plane: four minutes, and twenty more the first time, when it is built.
check-control-plane: $(BUILD)/rusd $(BUILD)/rusdctl
	@test/run-tap -v -t 6000 "test/clients/kubernetes.py --server $(BUILD)/rusd" \
		"test/clients/informer.py --server $(BUILD)/rusd --ctl $(BUILD)/rusdctl --etcd $(ETCD)"
.PHONY: check-control-plane
