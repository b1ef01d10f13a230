.PHONY: interop-kubernetes-sync
INTEROP_PARTS += interop-kubernetes-sync
# Sync a real kube-apiserver's EndpointSlices, with the chart's roles.
interop-kubernetes-sync: debug $(VENV)/created $(INTEROP_DIR)/kubernetes/bin/kube-apiserver $(INTEROP_DIR)/helm/bin/helm
	$(INTEROP_PYTEST) tests/interop/test_kubernetes_sync.py

$(INTEROP_DIR)/helm/bin/helm:
	$(call conda,$(INTEROP_DIR)/helm,kubernetes-helm=4.2.0)
