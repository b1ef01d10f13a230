# `quorate bridge` against Consul, r-nacos and Eureka.

.PHONY: interop-bridge
INTEROP_PARTS += interop-bridge
# Move a fleet from each registry to Quorate, program by program, under calls in both directions.
interop-bridge: debug python $(CONSUL) $(RNACOS) $(call jars,eureka-server eureka-spring nacos-spring)
	$(INTEROP_PYTEST) tests/interop/test_bridge.py tests/interop/test_bridge_r_nacos.py

.PHONY: bench-bridge
bench-bridge: server python $(RNACOS)
	QUORATE_BINARY=$(abspath $(QUORATE)) PYTHONPATH=tests/harness:tests/etcd:tests/governance:tests/frontends \
		$(VENV_PYTHON) tests/interop/bridge_load.py
