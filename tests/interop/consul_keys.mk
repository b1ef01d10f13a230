# Programs that use Consul's keys, sessions and transactions, and Consul itself to compare with.

$(INTEROP_DIR)/consul-keys-go/client: tests/interop/consul_keys/go/main.go
	$(call need,go version,install Go to build a program with the Consul client)
	mkdir -p $(@D) && cp $< $(@D)
	cd $(@D) && echo 'module client' >go.mod && go get github.com/hashicorp/consul/api@v1.34.5 && go build -mod=mod -o client .

$(INTEROP_DIR)/consul-template/consul-template:
	$(call need,go version,install Go to build consul-template)
	mkdir -p $(@D)
	cd $(@D) && echo 'module build' >go.mod && go get github.com/hashicorp/consul-template@v0.41.1 && \
		go build -mod=mod github.com/hashicorp/consul-template

$(INTEROP_DIR)/consul-keys-spring/built: $(wildcard tests/interop/consul_keys/spring/*)
	$(call need,mvn --version,install Maven and a JDK of version 17 or newer)
	rm -rf $(@D)
	mvn -B -q -f tests/interop/consul_keys/spring/pom.xml dependency:copy-dependencies -DoutputDirectory=$(abspath $(@D))/lib
	javac -parameters -proc:none -cp '$(@D)/lib/*' -d $(@D)/classes tests/interop/consul_keys/spring/Greeter.java
	touch $@

.PHONY: interop-consul-keys interop-consul-keys-clients
INTEROP_PARTS += interop-consul-keys interop-consul-keys-clients
# Send the same random requests for keys, sessions and transactions to Consul and to the server.
interop-consul-keys: debug $(VENV)/created $(CONSUL)
	$(INTEROP_PYTEST) tests/interop/test_consul_keys_differential.py

# Run the locks and semaphores of Consul's Go client, consul-template, and Spring Cloud Consul Config.
interop-consul-keys-clients: $(INTEROP_NEEDS) $(addprefix $(INTEROP_DIR)/,consul-keys-go/client consul-template/consul-template consul-keys-spring/built)
	$(INTEROP_PYTEST) tests/interop/test_consul_keys_clients.py

.PHONY: interop-consul-limits
INTEROP_PARTS += interop-consul-limits
# Fill the fixed limits on sessions and on tracked prefixes.
interop-consul-limits: $(INTEROP_NEEDS)
	$(INTEROP_PYTEST) tests/interop/test_consul_limits.py
