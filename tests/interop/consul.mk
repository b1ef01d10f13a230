# Consul's clients against --listen-consul, and Consul itself to compare with.

CONSUL := $(INTEROP_DIR)/consul/bin/consul
$(CONSUL):
	$(call conda,$(INTEROP_DIR)/consul,consul=1.7.3)

$(INTEROP_DIR)/traefik/bin/traefik:
	$(call conda,$(INTEROP_DIR)/traefik,traefik=3.7.1)

$(INTEROP_DIR)/consul-go/client: tests/interop/consul/go/main.go
	$(call need,go version,install Go to build a program with the Consul client)
	mkdir -p $(@D) && cp $< $(@D)
	cd $(@D) && echo 'module client' >go.mod && go get github.com/hashicorp/consul/api@v1.34.5 && go build -mod=mod -o client .

$(INTEROP_DIR)/consul-spring/built: $(wildcard tests/interop/consul/spring/*)
	$(call need,mvn --version,install Maven and a JDK of version 17 or newer)
	rm -rf $(@D)
	mvn -B -q -f tests/interop/consul/spring/pom.xml dependency:copy-dependencies -DoutputDirectory=$(abspath $(@D))/lib
	javac -parameters -proc:none -cp '$(@D)/lib/*' -d $(@D)/classes tests/interop/consul/spring/Shop.java
	touch $@

.PHONY: interop-consul interop-traefik interop-consul-prometheus interop-consul-spring
interop: interop-consul interop-traefik interop-consul-prometheus interop-consul-spring
interop-consul: debug $(VENV)/created $(CONSUL) $(INTEROP_DIR)/consul-go/client ## Compare the Consul API with Consul's, and run its Go client against both
	$(INTEROP_PYTEST) tests/interop/test_consul_differential.py

interop-traefik: debug $(VENV)/created $(INTEROP_DIR)/traefik/bin/traefik ## Send traffic through Traefik's Consul catalog provider
	$(INTEROP_PYTEST) tests/interop/test_consul_traefik.py

interop-consul-prometheus: debug $(VENV)/created $(INTEROP_DIR)/prometheus/bin/prometheus ## Scrape what Prometheus finds with consul_sd
	$(INTEROP_PYTEST) tests/interop/test_consul_prometheus.py

interop-consul-spring: debug $(VENV)/created $(INTEROP_DIR)/consul-spring/built ## Register and discover with Spring Cloud Consul
	$(INTEROP_PYTEST) tests/interop/test_consul_spring.py
