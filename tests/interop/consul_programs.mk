# Programs that depend on Consul, on hosts with their own edge nodes.

$(INTEROP_DIR)/rabbitmq-3.10.8/bin/rabbitmq-server:
	$(call conda,$(INTEROP_DIR)/rabbitmq-3.10.8,rabbitmq-server=3.10.8 erlang=25.3.2.21)

$(INTEROP_DIR)/rabbitmq-4.2.5/bin/rabbitmq-server:
	$(call conda,$(INTEROP_DIR)/rabbitmq-4.2.5,rabbitmq-server=4.2.5 erlang=27.3.4)

$(INTEROP_DIR)/opentofu/bin/tofu:
	$(call conda,$(INTEROP_DIR)/opentofu,opentofu=1.11.5)

$(INTEROP_DIR)/vault/bin/vault:
	$(call conda,$(INTEROP_DIR)/vault,vault=2.0.1)

# Erlang starts daemons. They end with this PID namespace.
WITH_OWN_PROCESSES := $(IN_OWN_NETWORK) --pid --kill-child --mount-proc

CONSUL_PROGRAMS := interop-rabbitmq interop-opentofu interop-vault
.PHONY: $(CONSUL_PROGRAMS)
INTEROP_PARTS += $(CONSUL_PROGRAMS)
# Form a cluster with RabbitMQ's peer discovery.
interop-rabbitmq: $(patsubst %,$(INTEROP_DIR)/rabbitmq-%/bin/rabbitmq-server,3.10.8 4.2.5)
# Store and lock OpenTofu's state.
interop-opentofu: $(INTEROP_DIR)/opentofu/bin/tofu
# Run Vault through failovers.
interop-vault: $(INTEROP_DIR)/vault/bin/vault

$(CONSUL_PROGRAMS): interop-%: debug $(VENV)/created
	$(call need,$(WITH_OWN_PROCESSES) true,allow unprivileged user namespaces)
	$(WITH_OWN_PROCESSES) $(VENV_PYTHON) -m pytest -q $(INTEROP) tests/interop/test_$*.py
