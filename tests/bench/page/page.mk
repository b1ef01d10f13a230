# Measures the default packages, and writes the results into docs/benchmarks.md and the README.

PAGE_DIR := $(CURDIR)/target/bench-page
# More arguments for the runner, such as --help.
PAGE ?=

.PHONY: bench-page page-packages
bench-page: page-packages $(PAGE_DIR)/charts/installed $(EMBEDDING_PEERS)/installed $(CALLS_PROXIES) $(ETCD_DIR)/etcd $(ETCD_DIR)/go-load ## Measure the x86-64 packages, and rewrite the tables and charts of docs/benchmarks.md
	$(call need,$(IN_OWN_NETWORK) ip link set lo up,install iproute2 and allow unprivileged user namespaces)
	rm -rf $(PAGE_DIR)/packages
	$(VENV_PYTHON) -m pip install -q --no-index --find-links dist --target $(PAGE_DIR)/packages 'quorate-sdk[server]'
	$(NPM_INSTALL) --offline --prefix $(PAGE_DIR)/packages ./dist/quorate-[0-9]*.tgz
	QUORATE_BINARY=$(PAGE_DIR)/packages/bin/quorate QUORATE_NODE_PACKAGE=$(PAGE_DIR)/packages/node_modules/quorate \
		QUORATE_ETCD_DIR=$(abspath $(ETCD_DIR)) NODE_PATH=$(CURDIR)/$(NODE)/node_modules:$(EMBEDDING_PEERS)/node_modules \
		PYTHONPATH=$(PAGE_DIR)/packages:$(CURDIR)/tests/harness:$(EMBEDDING_PEERS)/python:$(PAGE_DIR)/charts \
		TMPDIR=$${TMPDIR:-$(CURDIR)/target} $(DIRECT) $(VENV_PYTHON) tests/bench/page/run.py $(PAGE)

page-packages: $(VENV)/created
	$(MAKE) package ARCHES=x86_64 PROFILE_GUIDED=

$(PAGE_DIR)/charts/installed: | $(VENV)/test-tools
	$(VENV_PYTHON) -m pip install -q --target $(@D) matplotlib==3.10.8
	touch $@
