# The slower checks: `make verify` and its parts. Included last, because it lists the parts of `make interop`.

.PHONY: verify verify-all chaos installation-check holders-check simulation governance-simulation balancing-simulation registry-scale

# CHAOS_SEED selects the faults, CHAOS_SECONDS sets the duration and CHAOS_MEMBERS the cluster size.
# One run is in plaintext and upgrades RELEASE; the other has TLS and authentication.
CHAOS_SECURE ?= false true
CHAOS_SECONDS ?= 60
CHAOS = CHAOS_SEED=$${CHAOS_SEED:-$$RANDOM} CHAOS_SECONDS=$(CHAOS_SECONDS) \
	TEST_TIMEOUT=$${TEST_TIMEOUT:-$$((900 + 10 * $(CHAOS_SECONDS)))} $(CARGO_TEST) $(RUST) --test chaos -- --nocapture --include-ignored under_fire
chaos: debug $(if $(filter false,$(CHAOS_SECURE)),released-server)
	$(if $(filter-out false true,$(CHAOS_SECURE)),$(error CHAOS_SECURE must be true or false))
	$(if $(filter false,$(CHAOS_SECURE)),CHAOS_SECURE=false QUORATE_RELEASED=$(RELEASED_SERVER) $(CHAOS))
	$(if $(filter true,$(CHAOS_SECURE)),CHAOS_SECURE=true QUORATE_RELEASED= $(CHAOS))

# PLANS has seeds, ranges of seeds or files of plans, and options such as --shrink.
PLANS ?= 0..10
INSTALLATION := PYTHONPATH=$(CURDIR)/tests/harness:$(CURDIR)/tests/frontends $(CURDIR)/$(VENV_PYTHON) tests/installation
installation-check: debug python released-server
	$(call need,unshare --user --map-root-user --net --mount true,allow unprivileged user namespaces)
	$(call need,nft --version,install nftables)
	QUORATE_RELEASED=$(RELEASED_SERVER) $(INSTALLATION)/check.py $(PLANS)

# HOLDERS has seeds, ranges of seeds, and options such as --jobs.
HOLDERS ?= 0..30
holders-check: debug python node c
	$(call need,unshare --user --map-root-user --pid --fork true,allow unprivileged user namespaces)
	$(DIRECT) $(VENV_PYTHON) tests/holders/check.py $(HOLDERS)

# A range of seeds, or one seed, whose trace is then printed. One test runs all of them, so its limit is long.
SIMULATION_SEEDS ?= 0..50
SIMULATION = SIMULATION_SEEDS=$(SIMULATION_SEEDS) TEST_TIMEOUT=$${TEST_TIMEOUT:-7200} $(CARGO_TEST) $(RUST)
simulation:
	$(SIMULATION) --test chaos -- --nocapture --include-ignored --test-threads=1 simulation | $(SOME_PASSED)
	$(SIMULATION) --lib -- --nocapture divided::simulation simulation_of_edges tests::regions:: | $(SOME_PASSED)
	QUIET_HOURS=168 $(SIMULATION) --test discovery --test failures -- week:: | $(SOME_PASSED)

# As SIMULATION_SEEDS. It is optimized, because it makes a billion picks.
GOVERNANCE_SEEDS ?= 0..10000
governance-simulation:
	GOVERNANCE_SEEDS=$(GOVERNANCE_SEEDS) TEST_TIMEOUT=$${TEST_TIMEOUT:-7200} \
		$(CARGO_TEST) --release -p quorate-rollout --test simulation -- --nocapture

# A range of seeds. The balancer was tuned on others.
BALANCING_SEEDS ?= 5000..5100
balancing-simulation:
	BALANCING_SEEDS=$(BALANCING_SEEDS) TEST_TIMEOUT=$${TEST_TIMEOUT:-3600} \
		$(CARGO_TEST) --release -p quorate-policy --test balancing -- --nocapture

# Sizes as data nodes x edges, all in the same ratio. Only the registry is optimized.
REGISTRY_SCALE ?= 25x250 100x1000
registry-scale:
	REGISTRY_SCALE='$(REGISTRY_SCALE)' TEST_TIMEOUT=$${TEST_TIMEOUT:-1800} $(CARGO_TEST) --no-default-features -p quorate-registry --lib \
		--config profile.dev.package.quorate-registry.opt-level=2 -- --nocapture --ignored tests::scale

# Soaks, older releases, the optimized packages, and peers that are built from source or by hand.
ON_REQUEST := churn alerts holders governance registry-scale packages musl python-free-threaded \
	$(addprefix upgrade-,$(wordlist 2,99,$(RELEASES))) \
	$(addprefix interop-,etcd etcd-e2e bridge nacos-differential consul-api coredns sso)
ALL_PARTS := $(SHORTENED:%=suite-%) suite-x509 $(RELEASED_PARTS) properties conformance console languages spring debug-packages deployments \
	api-docs toolchains python-servers python-free-threaded valgrind simulation governance balancing registry-scale alerts edge churn \
	chaos-plain chaos-secured installation holders changes $(RELEASES:%=upgrade-%) $(INTEROP_PARTS) packages musl

VERIFY = MAKE=$(MAKE_COMMAND) $(PYTHON) tests/verify.py $(if $(filter-out 0 no false,$(RESUME)),--resume)
verify: ## Run the slower checks, and print a summary; RESUME=1 continues a run, and verify-released and so on run parts
	@$(VERIFY) $(or $(PARTS),$(filter-out $(ON_REQUEST),$(ALL_PARTS)) --on-request $(ON_REQUEST))
verify-all:
	@$(VERIFY) $(ALL_PARTS)
# `verify-NAME` runs the part NAME and all parts NAME-*.
verify-%:
	@$(VERIFY) $(filter $* $*-%,$(or $(PARTS),$(ALL_PARTS)))

# Each of the rest is one part. tests/verify.py sets SEED.

# The suites of which CI runs only a part, or nothing.
part-suite-%:
	$(MAKE) test-$*

part-properties: debug $(VENV)/etcdctl
	PROPTEST_RNG_SEED=$(SEED) FUZZ_SEED=$(SEED) TEST_TIMEOUT=$${TEST_TIMEOUT:-1800} \
		$(CARGO_TEST) $(RUST) --no-fail-fast --lib --test parsers --test dns_responses
	DIFFERENTIAL_SEED=$(SEED) $(DIFFERENTIAL)

part-conformance:
	$(MAKE) -k test-conformance test-jvm-forms

part-console: test-console ;

part-languages: test-languages ;

part-spring: test-spring-loader ;

part-debug-packages: test-packages-quick ;

part-valgrind: debug c
	$(call need,valgrind --version,install Valgrind)
	$(C_TESTS) -- --ignored valgrind | $(SOME_PASSED)

# $(call fresh,VARIABLE,COUNT) sets the variable to so many seeds from SEED on, unless the user has set it.
fresh = $(if $(filter file undefined,$(origin $(1))),$(1)=$(SEED)..$$(($(SEED) + $(2))))

part-installation:
	$(MAKE) installation-check $(call fresh,PLANS,20)

part-holders:
	$(MAKE) holders-check $(call fresh,HOLDERS,300)

# More arguments for pytest, such as -k wrong-key.
CHANGES ?=
part-changes: debug python node
	SEED=$(SEED) $(PYTEST) tests/changes $(CHANGES)

part-simulation:
	$(MAKE) simulation $(call fresh,SIMULATION_SEEDS,50) $(call fresh,QUORATE_REGION_SEEDS,20)

part-governance: governance-simulation ;

part-balancing: balancing-simulation ;

part-registry-scale: registry-scale ;

part-alerts: debug python
	$(call need,unshare --user --map-root-user --mount true,allow unprivileged user namespaces)
	$(VENV_PYTHON) -m pytest -q -s tests/slow/test_server_alerts.py

# EDGE_NODES, EDGE_INSTANCES, EDGE_CLIENTS and DATA_NODES set the sizes, and QUORATE_BINARY names an optimized server for large ones.
part-edge: debug python
	$(VENV_PYTHON) -m pytest -q -s tests/slow/test_edge_fleet.py tests/slow/test_large_cluster.py tests/slow/test_scaling.py

CHURN_SECONDS ?= 3600
part-churn: debug python
	CHURN_SECONDS=$(CHURN_SECONDS) $(VENV_PYTHON) -m pytest -q -s tests/slow/test_churn.py

part-chaos-%:
	$(call need,unshare --user --map-root-user --net --mount true,allow unprivileged user namespaces)
	CHAOS_REQUIRE_NAMESPACES=1 CHAOS_SEED=$${CHAOS_SEED:-$(SEED)} $(MAKE) chaos CHAOS_SECURE=$(if $(filter secured,$*),true,false)

part-upgrade-%:
	$(MAKE) upgrade-test RELEASE=$*

part-interop-%:
	$(MAKE) interop-$*

# Checked first, because the build takes hours.
PACKAGE_TEST_TOOLS := readelf cmake curl fish git ip man openssl ps prometheus rpm strace systemd-analyze umoci zsh
part-packages:
	$(call need,test $$(uname -m) = x86_64,the packages are built on x86-64)
	$(call need,test $$(id -u) = 0,the tests install packages and need root)
	$(call need,hash $(PACKAGE_TEST_TOOLS),install the packages that docs/internals/packaging.md lists)
	$(MAKE) test-packages ARCHES='x86_64 aarch64' PROFILE_GUIDED=1
	@echo "Not covered: a Docker engine and ARM hardware. The image runs in a namespace, and ARM programs under qemu."

part-musl:
	$(call need,hash musl-gcc readelf apt-get,install musl-tools of Debian 13 or newer)
	$(MAKE) test-packages-musl
