# Other projects' programs and test suites, run unmodified against the server. Each target fetches what it needs into
# target/, and fails if it cannot.

ETCD_DIR := target/etcd-3.7.4
INTEROP_DIR := target/interop
# More arguments for a target's runner, such as --run Auth --jobs 4 for interop-etcd, or -k NAME for the others.
INTEROP ?=
# What every pytest target needs, and its command.
INTEROP_NEEDS := debug $(VENV)/created $(addprefix $(ETCD_DIR)/,etcd etcdctl etcdutl)
INTEROP_PYTEST = QUORATE_ETCD_DIR=$(abspath $(ETCD_DIR)) $(VENV_PYTHON) -m pytest -q $(INTEROP)
# A test builds its network inside these namespaces, and so needs no privileges.
IN_OWN_NETWORK := unshare --user --map-root-user --net

# $(call conda,DIRECTORY,PACKAGES) installs packages of conda-forge.
define conda
	$(call need,micromamba --version,install micromamba to get $(2) from conda-forge)
	micromamba create -q -y -p $(abspath $(1)) --override-channels -c conda-forge $(2)
endef

INTEROP_PARTS :=

.PHONY: interop-etcd
INTEROP_PARTS += interop-etcd
# Run etcd's tests/common against `quorate etcd`.
interop-etcd: debug $(addprefix $(ETCD_DIR)/,etcdctl etcdutl common.test)
	$(PYTHON) tests/interop/etcd_common.py --quorate target/debug/quorate --etcd-dir $(ETCD_DIR) \
		--logs $(INTEROP_DIR)/etcd $(INTEROP)

.PHONY: interop-etcd-e2e
INTEROP_PARTS += interop-etcd-e2e
# Run the black-box tests in etcd's tests/e2e against `quorate etcd`.
interop-etcd-e2e: debug $(addprefix $(ETCD_DIR)/,etcdctl etcdutl e2e.test)
	$(PYTHON) tests/interop/etcd_common.py --quorate target/debug/quorate --etcd-dir $(ETCD_DIR) \
		--suite e2e --timeout 5m --logs $(INTEROP_DIR)/etcd-e2e $(INTEROP)

.PHONY: interop-etcdctl
INTEROP_PARTS += interop-etcdctl
# Compare etcdctl 3.7's newer commands against etcd and the server.
interop-etcdctl: $(INTEROP_NEEDS)
	$(INTEROP_PYTEST) tests/interop/test_etcdctl_37.py

# Debian's etcd 3.4, the last release with etcdctl's own restore and the v2 API.
ETCD_34_DIR := $(INTEROP_DIR)/etcd-3.4/usr/bin
$(ETCD_34_DIR)/etcd:
	$(call need,apt-get --version,etcd 3.4 comes from the packages of Debian 12)
	mkdir -p $(INTEROP_DIR)/etcd-3.4
	cd $(INTEROP_DIR)/etcd-3.4 && apt-get download 'etcd-client=3.4.*' 'etcd-server=3.4.*' && \
		dpkg-deb -x etcd-client_*.deb . && dpkg-deb -x etcd-server_*.deb .

.PHONY: interop-certificates interop-x509 test-x509
INTEROP_PARTS += interop-certificates
# Compare which certificates, chains and keys etcd 3.7 and the server accept.
interop-certificates: $(INTEROP_NEEDS) interop-x509
	$(INTEROP_PYTEST) tests/interop/test_certificate_matrix.py

X509_DIR := $(INTEROP_DIR)/x509
# More arguments for the comparison, such as -seed 2 -count 500000.
X509 ?=
# Compare core/tls with Go's crypto/x509 on published and generated chains.
interop-x509: debug $(X509_DIR)/compare $(X509_DIR)/limbo.json
	rm -f $(X509_DIR)/*.pem
	$(X509_DIR)/compare -verifier target/debug/examples/verdicts -goroot "$$(go env GOROOT)" \
		-limbo $(X509_DIR)/limbo.json -out $(X509_DIR) $(X509)

# A part of that comparison, which needs no download.
test-x509: debug $(X509_DIR)/compare
	$(X509_DIR)/compare -verifier target/debug/examples/verdicts -out $(X509_DIR) -seed 1 -count 2000

$(X509_DIR)/compare: $(wildcard tests/interop/x509/*.go)
	$(call need,go version,install Go to compare with its crypto/x509)
	go build -o $@ $^

$(X509_DIR)/limbo.json:
	mkdir -p $(@D)
	cd $(@D) && echo 'module limbo' >go.mod && go get github.com/C2SP/x509-limbo@v0.0.0-20260522003327-feb7caccc1af && \
		ln -sf "$$(go list -m -f '{{.Dir}}' github.com/C2SP/x509-limbo)/limbo.json" .

.PHONY: interop-snapshots
INTEROP_PARTS += interop-snapshots
# Move snapshots between the server and etcd 3.4 and 3.7.
interop-snapshots: $(INTEROP_NEEDS) $(ETCD_34_DIR)/etcd
	$(INTEROP_PYTEST) tests/etcd/test_snapshots.py
	$(INTEROP_PYTEST) tests/interop/test_etcdutl_37.py
	QUORATE_ETCD_DIR=$(abspath $(ETCD_34_DIR)) $(VENV_PYTHON) -m pytest -q $(INTEROP) tests/etcd/test_snapshots.py

.PHONY: interop-v2
INTEROP_PARTS += interop-v2
# Compare the v2 API with etcd 3.4 on random requests.
interop-v2: debug $(VENV)/created $(VENV)/etcdctl $(ETCD_34_DIR)/etcd
	$(VENV_PYTHON) -m pytest -q $(INTEROP) tests/interop/test_v2_differential.py

.PHONY: interop-kubernetes
INTEROP_PARTS += interop-kubernetes
# Run kube-apiserver on three members over mutual TLS.
interop-kubernetes: $(INTEROP_NEEDS) $(INTEROP_DIR)/kubernetes/bin/kube-apiserver
	$(INTEROP_PYTEST) tests/interop/test_kube_apiserver.py

$(INTEROP_DIR)/kubernetes/bin/kube-apiserver:
	$(call conda,$(INTEROP_DIR)/kubernetes,kubernetes-server=1.34.3)

.PHONY: interop-jetcd
INTEROP_PARTS += interop-jetcd
# Run the Java client jetcd against the server and against etcd.
interop-jetcd: $(INTEROP_NEEDS) $(INTEROP_DIR)/jetcd/fetched
	$(INTEROP_PYTEST) tests/interop/test_jetcd.py

$(INTEROP_DIR)/jetcd/fetched: tests/interop/jetcd/pom.xml
	$(call need,mvn --version,install Maven and a JDK of version 17 or newer)
	rm -rf $(@D)
	mvn -B -q -f $< dependency:copy-dependencies -DoutputDirectory=$(abspath $(@D))
	touch $@

.PHONY: interop-coredns
INTEROP_PARTS += interop-coredns
# Resolve names with CoreDNS's etcd plugin.
interop-coredns: $(INTEROP_NEEDS) $(INTEROP_DIR)/coredns/coredns
	$(INTEROP_PYTEST) tests/interop/test_coredns.py

$(INTEROP_DIR)/coredns/coredns: tests/interop/coredns/main.go
	$(call need,go version,install Go to build CoreDNS)
	mkdir -p $(@D) && cp $< $(@D)
	cd $(@D) && echo 'module coredns' >go.mod && go get github.com/coredns/coredns@v1.15.0 && go build -mod=mod -o coredns .

# A file of etcd's alert rules, in Prometheus' format.
ETCD_ALERT_RULES ?= $(INTEROP_DIR)/etcd-mixin/alerts.json
.PHONY: interop-alerts
INTEROP_PARTS += interop-alerts
# Evaluate etcd's alert rules against the server's metrics.
interop-alerts: $(INTEROP_NEEDS) $(INTEROP_DIR)/prometheus/bin/prometheus $(ETCD_ALERT_RULES)
	ETCD_ALERT_RULES=$(ETCD_ALERT_RULES) $(INTEROP_PYTEST) tests/interop/test_alerts.py

$(INTEROP_DIR)/prometheus/bin/prometheus:
	$(call conda,$(INTEROP_DIR)/prometheus,prometheus=2.34.0)

# The mixin is in none of the Go modules that etcd is built from, but Debian ships it with etcd's documentation.
$(INTEROP_DIR)/etcd-mixin/alerts.json: | $(ETCD_34_DIR)/etcd
	mkdir -p $(@D)
	zcat $(ETCD_34_DIR)/../share/doc/etcd-server/etcd-mixin/mixin.libsonnet.gz >$(@D)/mixin.libsonnet
	cd $(@D) && go run github.com/google/go-jsonnet/cmd/jsonnet@v0.22.0 -o alerts.json \
		-e '(import "mixin.libsonnet").prometheusAlerts'

.PHONY: interop-dashboard
INTEROP_PARTS += interop-dashboard
# Run the dashboard's traffic queries in Prometheus.
interop-dashboard: debug python $(INTEROP_DIR)/prometheus/bin/prometheus
	PATH="$$PATH:$(abspath $(INTEROP_DIR))/prometheus/bin" $(INTEROP_PYTEST) tests/interop/test_traffic_dashboard.py

.PHONY: interop-s3
INTEROP_PARTS += interop-s3
# Store backups in SeaweedFS and MinIO, and restore them. SEED selects the faults.
interop-s3: debug $(VENV)/created $(INTEROP_DIR)/seaweedfs/bin/weed $(INTEROP_DIR)/minio/bin/minio
	$(call need,tinyproxy -v,install tinyproxy: tinyproxy-bin on Debian and Ubuntu)
	$(INTEROP_PYTEST) tests/interop/test_s3.py tests/interop/test_s3_faults.py

$(INTEROP_DIR)/minio/bin/minio:
	$(call conda,$(INTEROP_DIR)/minio,minio-server=2025.01.20 age=1.3)

$(INTEROP_DIR)/seaweedfs/bin/weed:
	$(call conda,$(INTEROP_DIR)/seaweedfs,seaweedfs=4.18)

.PHONY: interop-alertmanager
INTEROP_PARTS += interop-alertmanager
# Send alerts to Alertmanager, and compare our webhook with its own.
interop-alertmanager: debug python $(INTEROP_DIR)/alertmanager/usr/bin/prometheus-alertmanager
	$(INTEROP_PYTEST) tests/interop/test_alertmanager.py

$(INTEROP_DIR)/alertmanager/usr/bin/prometheus-alertmanager:
	$(call need,apt-get --version,Alertmanager comes from the packages of Debian)
	mkdir -p $(INTEROP_DIR)/alertmanager
	cd $(INTEROP_DIR)/alertmanager && apt-get download prometheus-alertmanager && dpkg-deb -x prometheus-alertmanager_*.deb .

.PHONY: interop-configuration
INTEROP_PARTS += interop-configuration
# Start etcd and `quorate etcd` with generated configurations, and compare.
interop-configuration: $(INTEROP_NEEDS) $(ETCD_34_DIR)/etcd
	$(INTEROP_PYTEST) tests/interop/test_configuration.py tests/interop/test_unix_sockets.py

.PHONY: interop-gateway interop-patroni
INTEROP_PARTS += interop-gateway interop-patroni
# Compare the JSON gateway with etcd 3.7's.
interop-gateway: $(INTEROP_NEEDS)
	$(INTEROP_PYTEST) tests/etcd/test_gateway.py tests/etcd/test_gateway_differential.py

# Run Patroni and PostgreSQL through a failover.
interop-patroni: $(INTEROP_NEEDS) $(INTEROP_DIR)/patroni/bin/patroni
	$(INTEROP_PYTEST) tests/interop/test_patroni.py

# With a Python of its own: under root, the test runs Patroni as another user, who may not reach root's Python.
$(INTEROP_DIR)/patroni/bin/patroni:
	$(call conda,$(INTEROP_DIR)/patroni,postgresql=17 python=3.12 pip)
	$(INTEROP_DIR)/patroni/bin/python -m pip install -q 'patroni[etcd3,psycopg3]==4.1.5'

.PHONY: interop-mirror
INTEROP_PARTS += interop-mirror
# Mirror between the server and etcd 3.7, in both directions.
interop-mirror: $(INTEROP_NEEDS)
	$(INTEROP_PYTEST) tests/etcd/test_mirror.py

.PHONY: interop-recipes
INTEROP_PARTS += interop-recipes
# Mix etcd's Go recipes with the SDK's, on the server and on etcd.
interop-recipes: $(INTEROP_NEEDS) python $(ETCD_DIR)/go-recipes
	$(INTEROP_PYTEST) tests/interop/test_recipes.py

$(ETCD_DIR)/go-recipes: tests/interop/recipes/main.go | $(ETCD_DIR)/go.sum
	mkdir -p $(@D)/recipes && cp $< $(@D)/recipes
	cd $(@D) && go build -mod=mod -o go-recipes ./recipes

include $(addprefix tests/interop/,consul.mk consul_keys.mk consul_programs.mk dns.mk envoy.mk kubernetes_sync.mk nacos_eureka.mk bridge.mk regions.mk sso.mk xds.mk xds_streams.mk)

.PHONY: interop
interop: $(INTEROP_PARTS)
