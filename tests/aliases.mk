# The make targets that run parts of tests/parts.ini.

RUNNER = @$(PYTHON) tests/runner
# A gate uses the results that are kept, unless RESUME=0. SUBJECT selects parts.
GATE = $(RUNNER) $(if $(filter 0 no false,$(RESUME)),,--resume) --subject '$(SUBJECT)'
export FRESH_SEED := $(or $(SEED),$(FRESH_SEED),$(shell echo $$((RANDOM << 15 | RANDOM))))
.PHONY: test test-more verify verify-all search parts named-parts

# These need Node.js anyway, and fail without the web console. Elsewhere, a missing console is only a warning.
demo test test-more verify verify-all search test-console bench-console release package test-packages test-packages-quick: \
	export QUORATE_CONSOLE := $(or $(QUORATE_CONSOLE),require)
verify-% part-%: export QUORATE_CONSOLE := $(or $(QUORATE_CONSOLE),require)

test: ## Test the main job in Python, Node and C, a lost leader, stored data and the core crates; it needs only what the demo needs
	$(GATE) --tiers test
	@echo "'make test-more' has the lints, the other unit tests and a short run of every subject."
test-more: ## Run the rest of CI: lints, type checks, unit tests and every subject (needs a JDK, Maven, Go and Chromium)
	$(GATE) --tiers ci
	@echo "'make verify' has the slow checks: the last release's manual, chaos, upgrades and interoperability."
verify: ## Run the slower checks whose inputs have changed; with SUBJECT=etcd, all checks of that subject
	$(GATE) --tiers $(if $(SUBJECT),test$(comma)ci$(comma))verify $(PARTS:%='%')
verify-all:
	$(GATE) --tiers verify,search,request
verify-%:
	$(GATE) --tiers verify,search,request --family $(or $(VERIFY_$*),$*)
search: ## Search for faults with fresh seeds; SEED repeats a search
	@SEED=$(FRESH_SEED) $(PYTHON) tests/runner --tiers verify,search --subject seeds $(PARTS:%='%')
parts: ## List the checks, with their tiers and subjects, and whether a result is kept
	$(GATE) --list --tiers test,ci,verify,search,request,named
comma := ,
VERIFY_suite := suite test-rustdoc
VERIFY_suite-rust := suite-rust test-rustdoc

# Any other goal of these forms always runs the part of its name, or the parts that its alias names.
alias.check := lint-* test-units
alias.lint := lint-*
alias.lint-rust := lint-rustfmt lint-clippy
alias.lint-sources := $(addprefix lint-,c python stubs node jvm features rustfmt go version)
alias.test-rust := test-rust $(if $(TEST),,test-rustdoc)
alias.test-docs := test-docs test-links
alias.test-tools := quick-tools suite-tools test-harness
alias.test-jvm-forms := conformance-jvm-*
alias.test-languages := languages
alias.test-spring-loader := spring
alias.test-packages-quick := debug-packages
alias.test-packages-musl := musl
alias.test-x509 := suite-x509
$(foreach share,clusters units others,$(eval alias.test-rust-$(share) := quick-rust-$(share)))
alias.interop := interop-*
alias.interop-certificates := interop-certificates interop-x509
alias.chaos := $(patsubst true,chaos-secured,$(patsubst false,chaos-plain,$(or $(CHAOS_SECURE),false true)))
alias.upgrade-test := upgrade
alias.installation-check := installation
alias.holders-check := holders
alias.governance-simulation := governance
alias.balancing-simulation := balancing
chaos: export CHAOS_ANYWHERE := 1
chaos: export CHAOS_SEED ?= $(FRESH_SEED)
installation-check: export PLANS ?= 0..10
holders-check: export HOLDERS ?= 0..30
simulation: export SIMULATION_SEEDS ?= 0..50
check: ## Run the lints and the fast tests, before each commit
lint: ## Check formatting, lints and types in every language
test-rust: ## Run the Rust tests, or with TEST=NAME some of them; test-python, -node, -c, -jvm and -go test an SDK
test-conformance: ## Run the same scenarios in every language and print a table

NAMED := $(filter-out test-more test-programs,$(filter check lint interop chaos simulation registry-scale \
	test-% lint-% interop-% part-% $(patsubst alias.%,%,$(filter alias.%,$(.VARIABLES))),$(MAKECMDGOALS)))
$(NAMED): named-parts ; @:
named-parts:
	$(RUNNER) --lenient $(foreach goal,$(NAMED),$(patsubst %,'%',$(or $(alias.$(goal)),$(goal:part-%=%))))
