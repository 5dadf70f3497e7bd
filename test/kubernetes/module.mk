# The images and the Helm chart (README here).

# .ci/run installs helm into build/helm.
HELM ?= $(firstword $(wildcard build/helm/bin/helm) helm)
check-chart: $(BUILD)/rusd $(BUILD)/rusdctl
	@test/run-tap $(if $(V),-v) "test/kubernetes/chart.py --helm $(HELM) --server $(BUILD)/rusd --ctl $(BUILD)/rusdctl"

check-kubernetes: $(BUILD)/static.tar
	@test/run-tap -v -t 14400 "test/kubernetes/kubelet.py --build $(BUILD) --etcd $(ETCD) --only '$(ONLY)' $(if $(KEEP),--keep)"

.PHONY: check-chart check-kubernetes
