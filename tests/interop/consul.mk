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
INTEROP_PARTS += interop-consul interop-traefik interop-consul-prometheus interop-consul-spring
# Compare the Consul API with Consul's, and run its Go client against both.
interop-consul: debug $(VENV)/created $(CONSUL) $(INTEROP_DIR)/consul-go/client
	$(INTEROP_PYTEST) tests/interop/test_consul_differential.py

# Send traffic through Traefik's Consul catalog provider.
interop-traefik: debug $(VENV)/created $(INTEROP_DIR)/traefik/bin/traefik
	$(INTEROP_PYTEST) tests/interop/test_consul_traefik.py

# Scrape what Prometheus finds with consul_sd.
interop-consul-prometheus: debug $(VENV)/created $(INTEROP_DIR)/prometheus/bin/prometheus
	$(INTEROP_PYTEST) tests/interop/test_consul_prometheus.py

# Register and discover with Spring Cloud Consul.
interop-consul-spring: debug $(VENV)/created $(INTEROP_DIR)/consul-spring/built
	$(INTEROP_PYTEST) tests/interop/test_consul_spring.py

.PHONY: interop-consul-partition
INTEROP_PARTS += interop-consul-partition
# Use one ID from two hosts, on the two sides of a partition.
interop-consul-partition: debug $(VENV)/created
	$(INTEROP_PYTEST) tests/interop/test_consul_partition.py

# The tests of Consul's Go client, with the two changes of their helpers that consul_api/without-connect.sed explains.
$(INTEROP_DIR)/consul-api/api.test: tests/interop/consul_api/without-connect.sed
	$(call need,go version,install Go to build the tests of the Consul client)
	rm -rf $(@D) && cd / && go mod download github.com/hashicorp/consul/api@v1.32.1
	mkdir -p $(@D) && cp -r --no-preserve=mode "$$(go env GOMODCACHE)/github.com/hashicorp/consul/api@v1.32.1/." $(@D)
	sed -i -f $< $(@D)/api_test.go
	cd $(@D) && go mod edit -dropreplace github.com/hashicorp/consul/sdk && go test -mod=mod -vet=off -c -o api.test .

.PHONY: interop-consul-api
INTEROP_PARTS += interop-consul-api
# Run those tests against the server.
interop-consul-api: debug $(VENV)/created $(INTEROP_DIR)/consul-api/api.test
	$(call need,unshare --map-root-user --net true,allow unprivileged user namespaces)
	$(INTEROP_PYTEST) -s tests/interop/test_consul_api.py

.PHONY: interop-consul-nodes
INTEROP_PARTS += interop-consul-nodes
# Use nodes and their transactions with three members and edge nodes.
interop-consul-nodes: debug $(VENV)/created
	$(INTEROP_PYTEST) tests/interop/test_consul_nodes_cluster.py
