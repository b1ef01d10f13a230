# `make test` and `make test-more`, which together are CI. They run the other targets as steps, several at a time.

.PHONY: test test-more

# The server, stored data and four SDKs, with no program that `make demo` does not need.
SUITES := python node stored rust-clusters rust-others rust-units c rustdoc
# All other checks that are not slow enough for `make verify`.
MORE_SUITES := frontends etcd governance edge installation holders demo regions documents recipes tools foreign conformance docs jvm console go parity x509

STEPS := $(PYTHON) tests/steps.py
# The programs that all steps use.
BASE := workspace debug server candidate c-library c python-sdk node

test: ## Test the server, stored data, and the Rust, Python, Node and C SDKs; it needs only what the demo needs
	@$(STEPS) begin
	@$(STEPS) run --show build $(MAKE) -s -j2 PROFILE=$(PROFILE) $(BASE) $(VENV)/etcdctl
	@code=0; $(MAKE) -s -k -j3 PROFILE=$(PROFILE) step-test-programs $(SUITES:%=step-test-%) || code=$$?; \
		$(STEPS) report $$code "'make test-more' has the lints, the JVM and Go SDKs, the console, other systems' clients, and the manual."

test-more: chromium ## Run the rest of CI: lints, type checks and all other suites (needs a JDK, Maven, Go and Chromium)
	@$(STEPS) begin
	@$(STEPS) run --show build $(MAKE) -s -j2 PROFILE=$(PROFILE) $(BASE) test-programs python $(VENV)/etcdctl \
		$(CONSOLE_MODULES) $(NACOS_PYTHON)
	@code=0; $(MAKE) -s -k -j5 PROFILE=$(PROFILE) $(MORE_BUILDS:%=step-%) $(MORE_SUITES:%=step-test-%) step-lint || code=$$?; \
		$(STEPS) report $$code "'make verify' has the slow checks: chaos, upgrades, interoperability and the packages."

# A step is told not to make again what another step makes, so that none waits for cargo's lock or replaces a file in use.
MORE_BUILDS := jvm-native foreign-programs jvm-programs go-programs
BUILT := $(BASE) test-programs $(MORE_BUILDS) jvm jvm-library performer performer-jvm performer-go
step-%:
	@MAKEFLAGS= $(STEPS) run $* $(PRIORITY) $(MAKE) --no-print-directory PROFILE=$(PROFILE) CONFORMANCE=--quick CONSOLE_TESTS=--quick \
		$(addprefix -o ,$(filter-out $* $(MAKES),$(BUILT))) $*

# Most suites wait for half of their time. Compilers and linters use that time, and yield to tests with a real clock.
$(addprefix step-,test-programs test-rustdoc $(MORE_BUILDS) lint): private PRIORITY := nice -n 19

.PHONY: jvm-programs go-programs
jvm-programs: performer-jvm target/kotlinc.classpath
step-jvm-programs: private MAKES := jvm jvm-library performer-jvm
go-programs: performer performer-go
step-go-programs: private MAKES := performer performer-go

.PHONY: test-holders
test-holders: debug python node c
	$(PYTEST) tests/holders

# Three parts of test-rust. One run of cargo would leave the cores idle at the end of each test program.
.PHONY: test-rust-clusters test-rust-units test-rust-others
CLUSTER_TESTS := cluster:: security:: command_line:: kill9::
test-rust-clusters:
	$(CARGO_TEST) $(RUST) --no-fail-fast --tests -- $(CLUSTER_TESTS)
test-rust-units:
	$(CARGO_TEST) $(RUST) --no-fail-fast --tests -- $(CLUSTER_TESTS:%=--skip %) tests::
test-rust-others:
	$(CARGO_TEST) $(RUST) --no-fail-fast --tests -- $(CLUSTER_TESTS:%=--skip %) --skip tests::

$(addprefix step-test-,rust-clusters rust-units rust-others c rustdoc): step-test-programs
step-jvm-programs step-foreign-programs: step-jvm-native
step-test-tools step-test-foreign: step-foreign-programs
step-test-conformance step-test-docs step-lint: step-jvm-programs step-go-programs step-foreign-programs
# Two runs of Maven at once can damage the local repository.
step-test-jvm: step-jvm-programs
step-lint: step-test-jvm
step-test-go: step-go-programs
