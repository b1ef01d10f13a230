# The order of xDS updates, with a real Envoy.

.PHONY: interop-xds-streams
interop: interop-xds-streams
interop-xds-streams: debug python $(INTEROP_DIR)/envoy/bin/envoy ## Send calls through Envoy while its clusters change, in both xDS protocols
	$(VENV_PYTHON) -m pytest -q $(INTEROP) tests/interop/test_xds_streams.py
