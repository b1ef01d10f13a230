# `make test` and `make test-more`, which together are CI. They run the other targets as steps, several at a time.

.PHONY: test test-more

# tests/README.md says which test belongs where. The first list needs no program that `make demo` does not need.
SUITES := main-python main-node stored main-units main-c
MORE_SUITES := frontends etcd python node governance edge installation holders rust-clusters rust-others rust-units c demo regions \
	documents recipes tools foreign conformance conformance-sample docs jvm console go parity

# SLOW_SUITE lists what CI leaves out: parts of the names of Rust tests, or pytest's files test_NAME.py.
# `make verify` runs these suites whole, as it does the console's and the conformance tests.
SLOW_rust := under_fire promises_are_kept reach_the_right_verdict traffic_below_a_fleet_limit overload_is_not_made_worse \
	queues_stay_short a_member_that_missed_more unread_services_are_bounded a_user_that_fills_the_catalog \
	$(patsubst %,cluster::%::,backup_endpoints disaster groups histories members operators recovery) \
	$(patsubst %,security::secure::%::,certificates renewal)
SLOW_tools := wrapper_for_cpp
SLOW_python := green http_differential http_fallbacks
SLOW_regions := bridge recovery
SLOW_frontends := catalog_sharing consul_errors consul_node_index consul_pending kubernetes_mock quotas registry_sharing
SLOW_etcd := backups_in_s3 catch_up certificates log_archive mirror near_quota repair restore_before_start space
SLOW_governance := alert_lifetime policy_rollback sick_members
SLOW_documents := pushes schemas
SLOW_edge := agent consul_agents handover recovery systemd_manual
SHORTENED := $(sort $(foreach suite,rust $(MORE_SUITES),$(if $(SLOW_$(suite)),$(suite))))
$(SHORTENED:%=step-test-%): private export PYTEST_ADDOPTS += $(patsubst %,--ignore-glob=*/test_%.py,$(SLOW_$(@:step-test-%=%)))
step-test-tools: private export SKIP_TESTS := $(SLOW_tools)
$(addprefix step-test-rust-,clusters units others): private export SKIP_TESTS := $(SLOW_rust)
$(addprefix step-test-rust-,clusters units others): private export SKIP_UNITS_OF = $(MAIN_CRATES)

STEPS := $(PYTHON) tests/steps.py
# The programs that all steps use.
BASE := workspace debug server candidate c-library c python-sdk node

test: ## Test the main job in Python, Node and C, a lost leader, stored data and the core crates; it needs only what the demo needs
	@$(STEPS) begin
	@$(STEPS) run --show build $(MAKE) -s -j2 PROFILE=$(PROFILE) $(filter-out debug,$(BASE)) $(VENV)/etcdctl
	@code=0; $(MAKE) -s -k -j3 PROFILE=$(PROFILE) step-main-programs $(SUITES:%=step-test-%) || code=$$?; \
		$(STEPS) report $$code "'make test-more' has the lints, the other unit tests and a short run of every subject."

test-more: chromium ## Run the rest of CI: lints, type checks, unit tests and every subject (needs a JDK, Maven, Go and Chromium)
	@$(STEPS) begin
	@$(STEPS) run --show build $(MAKE) -s -j2 PROFILE=$(PROFILE) $(BASE) python $(VENV)/etcdctl \
		$(CONSOLE_MODULES) $(NACOS_PYTHON)
	@code=0; $(MAKE) -s -k -j5 PROFILE=$(PROFILE) $(MORE_BUILDS:%=step-%) $(MORE_SUITES:%=step-test-%) step-lint || code=$$?; \
		$(STEPS) report $$code "'make verify' has the slow checks: the last release's tests, chaos, upgrades and interoperability."

# A step is told not to make again what another step makes, so that none waits for cargo's lock or replaces a file in use.
MORE_BUILDS := test-programs jvm-native foreign-programs jvm-programs go-programs
BUILT := $(BASE) $(MORE_BUILDS) jvm jvm-library performer performer-jvm performer-go
step-%:
	@MAKEFLAGS= $(STEPS) run $* $(PRIORITY) $(MAKE) --no-print-directory PROFILE=$(PROFILE) CONFORMANCE=--quick CONSOLE_TESTS=--quick \
		$(addprefix -o ,$(filter-out $* $(MAKES),$(BUILT))) $*

# Most suites wait for half of their time. Compilers and linters use that time, and yield to tests with a real clock.
$(addprefix step-,main-programs $(MORE_BUILDS) lint): private PRIORITY := nice -n 19

.PHONY: jvm-programs go-programs
jvm-programs: performer-jvm target/kotlinc.classpath
step-jvm-programs: private MAKES := jvm jvm-library performer-jvm
go-programs: performer performer-go
step-go-programs: private MAKES := performer performer-go

.PHONY: main-programs test-main-python test-main-node test-main-c test-main-units
main-programs: workspace
	MAKEFLAGS= $(CARGO_TEST) $(MAIN_UNITS) --lib --no-run
	MAKEFLAGS= $(CARGO_TEST) $(WITH_BINDINGS) --test programs --no-run
step-test-main-units step-test-main-c: step-main-programs

test-main-python: python-sdk $(VENV)/test-tools
	$(PYTEST) $(patsubst %,bindings/python/tests/test_%.py,discovery http outage leader_loss keys locks leading recipes config)
test-main-node: node
	cd $(NODE) && TEST_FILES='$(patsubst %,test/%.test.mjs,discovery adapters keys locks election recipes config)' $(DIRECT) npm test
test-main-c: c
	$(CARGO_TEST) $(WITH_BINDINGS) --test programs -- --exact discovery keys locks recipes | $(SOME_PASSED)
test-main-units: workspace
	$(CARGO_TEST) $(MAIN_UNITS) --lib --no-fail-fast

# CI runs only a sample in these: the JVM starts slowly, Go calls the C library, and Python's two drivers share most code.
.PHONY: test-conformance-sample
step-test-conformance: private export LANGUAGES := rust,python-asyncio,node,c
test-conformance-sample: debug python performer-jvm performer-go
	$(RUN_CONFORMANCE) --languages python,jvm,go $(addprefix --scenario ,discovery/ breakers/ locks/ endings/)

.PHONY: test-holders
test-holders: debug python node c
	$(PYTEST) tests/holders

# Three parts of test-rust. One run of cargo would leave the cores idle at the end of each test program.
.PHONY: test-rust-clusters test-rust-units test-rust-others
RUST_TESTS = $(CARGO_TEST) $(RUST) --no-fail-fast --tests -- $(SKIP_TESTS:%=--skip %)
CLUSTER_TESTS := cluster:: security:: command_line:: kill9::
test-rust-clusters:
	$(RUST_TESTS) $(CLUSTER_TESTS)
test-rust-units:
	$(RUST_TESTS) $(CLUSTER_TESTS:%=--skip %) tests::
test-rust-others:
	$(RUST_TESTS) $(CLUSTER_TESTS:%=--skip %) --skip tests::

step-jvm-native: step-test-programs
step-jvm-programs step-foreign-programs: step-jvm-native
$(addprefix step-test-,rust-clusters rust-units rust-others c tools foreign): step-foreign-programs
step-test-conformance step-test-conformance-sample step-test-docs step-lint: step-jvm-programs step-go-programs step-foreign-programs
# Two runs of Maven at once can damage the local repository.
step-test-jvm: step-jvm-programs
step-lint: step-test-jvm
step-test-go: step-go-programs
