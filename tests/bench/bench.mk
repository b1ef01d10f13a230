# The benchmarks. docs/internals/performance.md describes them.

.PHONY: $(addprefix bench-,aged availability bridge calls console embedding failover hedging huge load page partitions queues) bench embedding-programs embedding-rust page-install page-packages

# BENCH has more arguments for the benchmark, such as --only picks,locks,memory.
# The etcd to compare with. A path of the form target/etcd-VERSION/etcd is built with Go.
ETCD ?= $(ETCD_DIR)/etcd
# The server to measure, such as target/dist/quorate.
QUORATE ?= $(TARGET)/quorate
# etcd's Go queue is measured only if Go builds etcd too.
GO_RECIPES := $(if $(filter target/etcd-%,$(ETCD)),$(dir $(ETCD))go-recipes)
bench: $(filter target/etcd-%,$(ETCD)) $(GO_RECIPES) $(CONSUL) $(RNACOS) $(call peers,eureka-server) server python node c jvm bench-go $(VENV)/etcdctl ## Benchmark the server against etcd 3.7.4, Consul, r-nacos and Eureka (needs Go, Maven and micromamba), and compare the SDKs
	mkdir -p $(C_PREFIX)/bench
	for figure in pick lock memory; do \
		$(CC_QUORATE) -o $(C_PREFIX)/bench/$$figure tests/bench/$$figure.c -lquorate; done
	echo -Dquorate.library=$(abspath $(TARGET))/libquorate_jvm.so \
		-cp $(JVM)/sdk/target/classes:$$(cat $(JVM)/sdk/target/classpath) >$(TARGET)/bench-java
	cargo run --locked --profile $(PROFILE) -q -p quorate-tests --bin quorate-bench -- --java $(TARGET)/bench-java --go $(TARGET)/bench-go \
		--quorate $(QUORATE) --etcd $(ETCD) --consul $(CONSUL) --rnacos $(RNACOS) --eureka $(INTEROP_DIR)/eureka-server --python $(VENV_PYTHON) \
		--node $$(command -v node) --c $(C_PREFIX)/bench $(addprefix --go-recipes ,$(GO_RECIPES)) $(BENCH)
	$(if $(BENCH),,$(if $(GO_RECIPES),$(MAKE) PROFILE=$(PROFILE) bench-load && $(MAKE) PROFILE=$(PROFILE) bench-aged))
	$(if $(BENCH),,$(MAKE) PROFILE=$(PROFILE) bench-calls && $(MAKE) PROFILE=$(PROFILE) bench-embedding)
	$(if $(BENCH),,$(MAKE) PROFILE=$(PROFILE) bench-partitions)

# LOAD has more arguments for the load from etcd's Go client, such as -only large.
bench-load bench-aged bench-huge: $(ETCD_DIR)/go-load $(if $(filter file,$(origin QUORATE)),server)
bench-load: $(filter target/etcd-%,$(ETCD))
	$(ETCD_DIR)/go-load -quorate $(QUORATE) -etcd $(ETCD) $(LOAD)

# STORE has more arguments for the aged and the huge store, such as -mb 4000. Their files are in TMPDIR, by default target/, because
# /tmp may be in memory. The aged store needs ten times its data free, and the huge one three times, plus 2 GB.
STORE_LOAD = TMPDIR=$${TMPDIR:-$(CURDIR)/target} $(ETCD_DIR)/go-load -quorate $(QUORATE) -turns 1
bench-aged: $(filter target/etcd-%,$(ETCD))
	$(STORE_LOAD) -etcd $(ETCD) -only sizes,aged $(STORE)

bench-huge:
	$(STORE_LOAD) -only huge $(STORE)

INSTALLATION := PYTHONPATH=$(CURDIR)/tests/harness:$(CURDIR)/tests/frontends $(CURDIR)/$(VENV_PYTHON) tests/installation
bench-availability: server python
	QUORATE_BINARY=$(abspath $(QUORATE)) $(INSTALLATION)/availability.py

# FAILOVER has more arguments for the runner, such as --only programs --rounds 3.
bench-failover: $(filter target/etcd-%,$(ETCD)) $(if $(filter file,$(origin QUORATE)),server) python
	QUORATE_BINARY=$(abspath $(QUORATE)) QUORATE_ETCD_DIR=$(abspath $(dir $(ETCD))) TMPDIR=$${TMPDIR:-$(CURDIR)/target} \
		PYTHONPATH=$(CURDIR)/tests/harness:$(CURDIR)/tests/installation $(VENV_PYTHON) tests/bench/failover.py $(FAILOVER)

bench-console: chromium server $(VENV)/created
	QUORATE_BINARY=$(abspath $(QUORATE)) PYTHONPATH=tests/harness:tests/etcd $(VENV_PYTHON) tests/console/page_load.py

bench-bridge: server python $(RNACOS)
	QUORATE_BINARY=$(abspath $(QUORATE)) PYTHONPATH=tests/harness:tests/etcd:tests/governance:tests/frontends \
		$(VENV_PYTHON) tests/interop/bridge_load.py

# CALLS has more arguments for the runner, such as --scenarios one-hung --seed 2, or --help.
CALLS_PROXIES := $(call peers,haproxy nginx envoy)

bench-calls bench-hedging: $(if $(filter file,$(origin QUORATE)),server) python node $(CALLS_PROXIES)
	$(call need,$(IN_OWN_NETWORK) ip link set lo up,install iproute2 and allow unprivileged user namespaces)
	QUORATE_BINARY=$${QUORATE_BINARY:-$(abspath $(QUORATE))} PYTHONPATH=tests/harness$${PYTHONPATH:+:$$PYTHONPATH} \
		$(DIRECT) $(VENV_PYTHON) tests/bench/calls/$(if $(filter bench-calls,$@),run,hedging).py $(CALLS)

# EMBEDDING has the programs to run, such as views.py or "'costs.py undici'"; all by default.
# Not in .venv, because aetcd needs a newer protobuf than the tests do.
EMBEDDING_PEERS := $(CURDIR)/target/embedding-peers

$(EMBEDDING_PEERS)/installed: | $(VENV)/test-tools
	$(VENV_PYTHON) -m pip install -q --target $(@D)/python aetcd==1.0.0
	$(NPM_INSTALL) --prefix $(@D) etcd3@1.1.2
	touch $@

# The compiled programs of costs.py.
BUILT_PROGRAMS := $(abspath $(TARGET))/embedding
embedding-programs: bench-go jvm
	mkdir -p $(BUILT_PROGRAMS)
	ln -sf ../bench-go/adapters $(BUILT_PROGRAMS)/go
	ln -sf ../quorate-embedding $(BUILT_PROGRAMS)/rust
	$(CC_QUORATE) -o $(BUILT_PROGRAMS)/curl tests/bench/embedding/programs/curl.c -lquorate -lcurl
	$(JVM_MVN) -pl grpc -am compile dependency:build-classpath -Dmaven.main.skip -Dmdep.outputFile=target/test-classpath
	echo -cp $(BUILT_PROGRAMS):$$(for module in spring grpc; do \
		printf %s: $(abspath $(JVM))/$$module/target/classes $$(cat $(JVM)/$$module/target/test-classpath); done | \
		tr : '\n' | grep -vE '$(JVM_UNUSED)' | paste -sd:) >$(BUILT_PROGRAMS)/java-options
	javac @$(BUILT_PROGRAMS)/java-options -proc:none -d $(BUILT_PROGRAMS) tests/bench/embedding/programs/Program.java
	echo -Dquorate.library=$(abspath $(TARGET))/libquorate_jvm.so >>$(BUILT_PROGRAMS)/java-options

# The tests' dependencies that would add work to a request.
JVM_UNUSED := webflux|feign|opentelemetry|context-propagation|health|actuator|valid|http-client|restclient|reactor-netty

embedding-rust:
	MAKEFLAGS= $(CARGO_BUILD) --profile $(PROFILE) -p quorate-tests --bin quorate-embedding

bench-embedding: $(if $(filter file,$(origin QUORATE)),server) python node embedding-programs embedding-rust $(VENV)/etcdctl $(EMBEDDING_PEERS)/installed
	BUILT_PROGRAMS=$(BUILT_PROGRAMS) QUORATE_BINARY=$(abspath $(QUORATE)) PYTHONPATH=$(CURDIR)/tests/harness:$(EMBEDDING_PEERS)/python \
		NODE_PATH=$(EMBEDDING_PEERS)/node_modules $(DIRECT) $(VENV_PYTHON) tests/bench/embedding/run.py $(EMBEDDING)

BULLMQ := $(CURDIR)/target/bullmq

$(BULLMQ)/installed:
	$(NPM_INSTALL) --prefix $(@D) bullmq@6.9.0 ioredis@5
	touch $@

# QUEUES has more arguments for the runner, such as --only bullmq memory.
bench-queues: $(if $(filter file,$(origin QUORATE)),server) python node c $(BULLMQ)/installed
	$(call need,redis-server --version,install Redis)
	$(CC_QUORATE) -o $(C_PREFIX)/bin/queue-worker tests/bench/queues/worker.c -lquorate
	QUORATE_BINARY=$(abspath $(QUORATE)) PYTHONPATH=$(CURDIR)/tests/harness NODE_PATH=$(BULLMQ)/node_modules \
		C_WORKER=$(C_PREFIX)/bin/queue-worker TMPDIR=$${TMPDIR:-$(CURDIR)/target} $(DIRECT) $(VENV_PYTHON) tests/bench/queues/run.py $(QUEUES)

# PARTITIONS has more arguments for the runner, such as --only join --rounds 1. PROFILE=dev measures the debug build.
bench-partitions: $(if $(filter file,$(origin QUORATE)),server) python
	QUORATE_BINARY=$(abspath $(QUORATE)) PYTHONPATH=$(CURDIR)/tests/harness \
		TMPDIR=$${TMPDIR:-$(CURDIR)/target} $(DIRECT) $(VENV_PYTHON) tests/bench/partitions/run.py $(PARTITIONS)

PAGE_DIR := $(CURDIR)/target/bench-page
# PAGE has arguments for the runner: --resume, --only STEP..., --no-measure or --help. They continue the last run, with
# the packages that it installed. `make -o page-packages bench-page` measures the packages that are already in dist/.

bench-page: $(if $(PAGE),,page-install) $(PAGE_DIR)/charts/installed $(EMBEDDING_PEERS)/installed $(BULLMQ)/installed $(CALLS_PROXIES) $(ETCD_DIR)/etcd $(ETCD_DIR)/go-load ## Measure the x86-64 packages, and rewrite the tables and charts of docs/benchmarks.md
	$(call need,$(IN_OWN_NETWORK) ip link set lo up,install iproute2 and allow unprivileged user namespaces)
	$(call need,redis-server --version,install Redis)
	QUORATE_BINARY=$(PAGE_DIR)/packages/bin/quorate QUORATE_NODE_PACKAGE=$(PAGE_DIR)/packages/node_modules/quorate \
		QUORATE_ETCD_DIR=$(abspath $(ETCD_DIR)) NODE_PATH=$(CURDIR)/$(NODE)/node_modules:$(EMBEDDING_PEERS)/node_modules:$(BULLMQ)/node_modules \
		PYTHONPATH=$(PAGE_DIR)/packages:$(CURDIR)/tests/harness:$(CURDIR)/tests/installation:$(EMBEDDING_PEERS)/python:$(PAGE_DIR)/charts \
		TMPDIR=$${TMPDIR:-$(CURDIR)/target} $(DIRECT) $(VENV_PYTHON) tests/bench/page/run.py $(PAGE)

page-install: page-packages
	rm -rf $(PAGE_DIR)/packages
	$(VENV_PYTHON) -m pip install -q --no-index --find-links dist --target $(PAGE_DIR)/packages 'quorate-sdk[server]'
	$(NPM_INSTALL) --offline --prefix $(PAGE_DIR)/packages ./dist/quorate-[0-9]*.tgz

page-packages: $(VENV)/created
	$(MAKE) package ARCHES=x86_64 PROFILE_GUIDED=

$(PAGE_DIR)/charts/installed: | $(VENV)/test-tools
	$(VENV_PYTHON) -m pip install -q --target $(@D) matplotlib==3.10.8
	touch $@
