.PHONY: interop-kubernetes-sync
INTEROP_PARTS += interop-kubernetes-sync
# Sync a real kube-apiserver's EndpointSlices, with the chart's roles.
interop-kubernetes-sync: debug $(VENV)/created $(INTEROP_DIR)/kubernetes/bin/kube-apiserver $(INTEROP_DIR)/helm/bin/helm
	$(INTEROP_PYTEST) tests/interop/test_kubernetes_sync.py

$(INTEROP_DIR)/helm/bin/helm:
	$(call conda,$(INTEROP_DIR)/helm,kubernetes-helm=4.2.0)

.PHONY: interop-kubectl
INTEROP_PARTS += interop-kubectl
# Give kubectl the kubeconfigs that the sync is tested with.
interop-kubectl: debug $(VENV)/created $(INTEROP_DIR)/kubectl/bin/kubectl
	$(INTEROP_PYTEST) tests/interop/test_kubectl.py

$(INTEROP_DIR)/kubectl/bin/kubectl:
	$(call conda,$(INTEROP_DIR)/kubectl,kubernetes-client=1.34.3)
