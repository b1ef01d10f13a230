# The same calls through the Python and Node adapters, HAProxy, nginx and Envoy, while instances fail.

# More arguments for the runner, such as --scenarios one-hung --seed 2, or --help.
CALLS ?=
CALLS_PROXIES := $(addprefix $(INTEROP_DIR)/,haproxy/usr/sbin/haproxy nginx/sbin/nginx envoy/bin/envoy)

.PHONY: bench-calls
bench-calls: $(if $(filter file,$(origin QUORATE)),server) python node $(CALLS_PROXIES)
	$(call need,$(IN_OWN_NETWORK) ip link set lo up,install iproute2 and allow unprivileged user namespaces)
	QUORATE_BINARY=$${QUORATE_BINARY:-$(abspath $(QUORATE))} PYTHONPATH=tests/harness$${PYTHONPATH:+:$$PYTHONPATH} \
		$(DIRECT) $(VENV_PYTHON) tests/bench/calls/run.py $(CALLS)
