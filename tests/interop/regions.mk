# Linked regions on a network with delay and loss.

.PHONY: interop-regions
INTEROP_PARTS += interop-regions
# Send calls through two SDKs, grpcio's xDS client and Envoy while providers, links and clusters fail.
interop-regions: debug python node $(INTEROP_DIR)/envoy/bin/envoy
	$(call need,$(IN_OWN_NETWORK) true,allow unprivileged user namespaces)
	$(IN_OWN_NETWORK) $(VENV_PYTHON) -m pytest -q $(INTEROP) tests/interop/test_regions.py
