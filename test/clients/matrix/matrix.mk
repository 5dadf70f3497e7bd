# The matrix of clients and events (README here).

include test/clients/matrix/actors.mk

MATRIX_ETCD_VERSION := v3.7.4
$(CLIENTS)/matrix/etcd: test/clients/matrix/matrix.mk
	rm -rf $@.module && mkdir -p $@.module
	cd $@.module && $(GO) mod init matrix && $(GO) get $(patsubst %,go.etcd.io/etcd/%@$(MATRIX_ETCD_VERSION),server/v3 etcdutl/v3) && \
		$(GO) build -buildvcs=false -o ../etcdutl go.etcd.io/etcd/etcdutl/v3 && $(GO) build -buildvcs=false -o ../etcd go.etcd.io/etcd/server/v3

$(CLIENTS)/python/installed: test/clients/matrix/python/requirements.txt .python-version
	$(VENV_PYTHON) -m venv --clear $(@D)
	$(@D)/bin/pip install --quiet --disable-pip-version-check -r $<
	@touch $@

matrix-programs: matrix-actors $(if $(MATRIX_ETCD),,$(CLIENTS)/matrix/etcd) $(CLIENTS)/python/installed $(CLIENTS)/patroni/bin/patroni

matrix-table: venv
	@PYTHONPATH=test/lib:test/cluster $(PYTHON) test/clients/matrix/summary.py $(if $(V),--details)
.PHONY: matrix-programs matrix-table
