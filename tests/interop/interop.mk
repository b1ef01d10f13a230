# Other projects' programs and test suites, run unmodified against the server. Each target fetches what it needs into
# target/, and fails if it cannot.

ETCD_DIR := target/etcd-3.7.4
INTEROP_DIR := target/interop
# More arguments for a target's runner, such as --run Auth --jobs 4 for interop-etcd, or -k NAME for the others.
INTEROP ?=
# What every pytest target needs, and its command.
INTEROP_NEEDS := debug $(VENV)/created $(addprefix $(ETCD_DIR)/,etcd etcdctl etcdutl)
INTEROP_PYTEST = QUORATE_ETCD_DIR=$(abspath $(ETCD_DIR)) $(VENV_PYTHON) -m pytest -q $(INTEROP)

# $(call conda,DIRECTORY,PACKAGES) installs packages of conda-forge.
define conda
	$(call need,micromamba --version,install micromamba to get $(2) from conda-forge)
	micromamba create -q -y -p $(abspath $(1)) --override-channels -c conda-forge $(2)
endef

.PHONY: interop
interop: ## Run other projects' programs and test suites against the server (needs Go, micromamba and Maven)

.PHONY: interop-etcd
interop: interop-etcd
interop-etcd: debug $(addprefix $(ETCD_DIR)/,etcdctl etcdutl common.test) ## Run etcd's tests/common against `quorate etcd`
	$(PYTHON) tests/interop/etcd_common.py --quorate target/debug/quorate --etcd-dir $(ETCD_DIR) \
		--logs $(INTEROP_DIR)/etcd $(INTEROP)

.PHONY: interop-etcdctl
interop: interop-etcdctl
interop-etcdctl: $(INTEROP_NEEDS) ## Compare etcdctl 3.7's newer commands against etcd and the server
	$(INTEROP_PYTEST) tests/interop/test_etcdctl_37.py

# Debian's etcd 3.4, the last release with etcdctl's own restore and the v2 API.
ETCD_34_DIR := $(INTEROP_DIR)/etcd-3.4/usr/bin
$(ETCD_34_DIR)/etcd:
	$(call need,apt-get --version,etcd 3.4 comes from the packages of Debian 12)
	mkdir -p $(INTEROP_DIR)/etcd-3.4
	cd $(INTEROP_DIR)/etcd-3.4 && apt-get download 'etcd-client=3.4.*' 'etcd-server=3.4.*' && \
		dpkg-deb -x etcd-client_*.deb . && dpkg-deb -x etcd-server_*.deb .

.PHONY: interop-snapshots
interop: interop-snapshots
interop-snapshots: $(INTEROP_NEEDS) $(ETCD_34_DIR)/etcd ## Move snapshots between the server and etcd 3.4 and 3.7
	$(INTEROP_PYTEST) tests/etcd/test_snapshots.py
	$(INTEROP_PYTEST) tests/interop/test_etcdutl_37.py
	QUORATE_ETCD_DIR=$(abspath $(ETCD_34_DIR)) $(VENV_PYTHON) -m pytest -q $(INTEROP) tests/etcd/test_snapshots.py

.PHONY: interop-v2
interop: interop-v2
interop-v2: debug $(VENV)/created $(ETCD_34_DIR)/etcd ## Compare the v2 API with etcd 3.4 on random requests
	$(VENV_PYTHON) -m pytest -q $(INTEROP) tests/interop/test_v2_differential.py
