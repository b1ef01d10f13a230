# The cost of the Python and Node.js SDKs to an application.

# The programs to run, such as calls.py; all by default.
EMBEDDING ?=
# Not in .venv, because aetcd needs a newer protobuf than the tests do.
EMBEDDING_PEERS := $(CURDIR)/target/embedding-peers

$(EMBEDDING_PEERS)/installed: | $(VENV)/test-tools
	$(VENV_PYTHON) -m pip install -q --target $(@D)/python aetcd==1.0.0
	$(NPM_INSTALL) --prefix $(@D) etcd3@1.1.2
	touch $@

.PHONY: bench-embedding
bench-embedding: $(if $(filter file,$(origin QUORATE)),server) python node $(VENV)/etcdctl $(EMBEDDING_PEERS)/installed
	QUORATE_BINARY=$(abspath $(QUORATE)) PYTHONPATH=$(CURDIR)/tests/harness:$(EMBEDDING_PEERS)/python \
		NODE_PATH=$(EMBEDDING_PEERS)/node_modules $(DIRECT) $(VENV_PYTHON) tests/bench/embedding/run.py $(EMBEDDING)
