# `quorate bridge` against Consul, r-nacos, Eureka, and the running Nacos at QUORATE_TEST_NACOS=HOST:PORT.

.PHONY: interop-bridge
INTEROP_PARTS += interop-bridge
# Move a fleet from each registry to Quorate, program by program, under calls in both directions.
interop-bridge: debug python $(CONSUL) $(RNACOS) $(call jars,eureka-server eureka-spring nacos-spring)
	$(INTEROP_PYTEST) tests/interop/test_bridge.py tests/interop/test_bridge_r_nacos.py tests/interop/test_bridge_nacos.py

.PHONY: interop-bridge-nacos
# Only the tests for that Nacos. Nacos 3 also needs QUORATE_TEST_NACOS_LOGIN=USER:PASSWORD.
interop-bridge-nacos: debug python $(call jars,nacos-spring)
	$(INTEROP_PYTEST) tests/interop/test_bridge_nacos.py 'tests/interop/test_bridge.py::test_a_fleet_moves[nacos]'

.PHONY: bench-bridge
bench-bridge: server python $(RNACOS)
	QUORATE_BINARY=$(abspath $(QUORATE)) PYTHONPATH=tests/harness:tests/etcd:tests/governance:tests/frontends \
		$(VENV_PYTHON) tests/interop/bridge_load.py
