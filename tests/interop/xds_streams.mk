# The order of xDS updates, with a real Envoy.

.PHONY: interop-xds-streams
INTEROP_PARTS += interop-xds-streams
# Send calls through Envoy while its clusters change, in both xDS protocols.
interop-xds-streams: debug python $(INTEROP_DIR)/envoy/bin/envoy
	$(VENV_PYTHON) -m pytest -q $(INTEROP) tests/interop/test_xds_streams.py
