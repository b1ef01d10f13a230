# The clients of Nacos and Eureka against --listen-nacos and --listen-eureka, and the servers to compare with.

# A program with the jars of tests/interop/jars/NAME.xml, in $(INTEROP_DIR)/NAME.
jars = $(patsubst %,$(INTEROP_DIR)/%/compiled,$(1))
$(call jars,nacos-java-1 nacos-java-3): tests/interop/nacos/NacosClient.java
$(call jars,nacos-dubbo): tests/interop/nacos/DubboPair.java
$(call jars,nacos-spring eureka-spring): tests/interop/spring/Shop.java
$(call jars,eureka-server): tests/interop/spring/EurekaServer.java
$(INTEROP_DIR)/%/compiled: tests/interop/jars/%.xml
	$(call need,mvn --version,install Maven and a JDK of version 17 or newer)
	rm -rf $(@D)
	mvn -B -q -f $< dependency:copy-dependencies -DoutputDirectory=$(abspath $(@D))/lib
	javac -parameters -proc:none -cp '$(@D)/lib/*' -d $(@D)/classes $(filter %.java,$^)
	touch $@

$(INTEROP_DIR)/nacos-go/client: tests/interop/nacos/go/main.go
	$(call need,go version,install Go to build a program with the Nacos client)
	mkdir -p $(@D) && cp $< $(@D)
	cd $(@D) && echo 'module client' >go.mod && go get github.com/nacos-group/nacos-sdk-go/v2@v2.3.5 && go build -mod=mod -o client .

# In an environment of its own, because it needs a newer protobuf than etcd3 does. `make test-frontends` runs this one.
NACOS_SDK := nacos-sdk-python==3.2.0
NACOS_PYTHON := $(INTEROP_DIR)/nacos-python/installed
$(NACOS_PYTHON): tests/interop/nacos/python.txt | $(VENV)/created
	$(PYTHON) -m venv --without-pip $(@D)
	$(VENV_PYTHON) -m pip --python $(@D)/bin/python install -q --no-compile -r $<
	touch $@

$(INTEROP_DIR)/nacos-python-1/installed: | $(VENV)/created
	$(VENV_PYTHON) -m pip install -q --no-compile --target $(@D) nacos-sdk-python==1.0.0
	touch $@

$(INTEROP_DIR)/nacos-node/installed:
	mkdir -p $(@D)
	cd $(@D) && echo '{}' >package.json && $(NPM_INSTALL) nacos-config@2.6.3 nacos-naming@2.6.3
	touch $@

RNACOS := $(INTEROP_DIR)/rnacos/bin/rnacos
$(RNACOS):
	MAKEFLAGS= cargo install -q --locked --root $(INTEROP_DIR)/rnacos rnacos@0.8.8

NACOS_EUREKA := interop-nacos interop-nacos-differential interop-eureka interop-eureka-differential interop-spring-cloud
.PHONY: $(NACOS_EUREKA)
INTEROP_PARTS += $(NACOS_EUREKA)
# Run Nacos's Java, Go and Node.js clients and Dubbo through the loss of a member.
interop-nacos: debug python $(call jars,nacos-java-1 nacos-java-3 nacos-dubbo) \
		$(addprefix $(INTEROP_DIR)/,nacos-go/client nacos-node/installed nacos-python-1/installed)
	$(INTEROP_PYTEST) tests/interop/test_nacos_clients.py tests/interop/test_nacos_expiry.py

# Compare the Nacos API on random requests with the running Nacos that QUORATE_TEST_NACOS=HOST:PORT names.
interop-nacos-differential: debug python
	$(INTEROP_PYTEST) -rs tests/interop/test_nacos_differential.py tests/interop/test_nacos_config_differential.py

# Scrape what Prometheus finds with eureka_sd.
interop-eureka: debug python $(INTEROP_DIR)/prometheus/bin/prometheus
	$(INTEROP_PYTEST) tests/interop/test_eureka_prometheus.py

# Compare the Eureka API with a Eureka server on random requests, and be its peer.
interop-eureka-differential: debug python $(call jars,eureka-server)
	$(INTEROP_PYTEST) tests/interop/test_eureka_server.py

# Have Spring applications on Nacos and on Eureka, and a program with the SDK, call each other.
interop-spring-cloud: debug python $(call jars,nacos-spring eureka-spring)
	$(INTEROP_PYTEST) tests/interop/test_spring_cloud.py
