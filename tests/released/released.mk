# Checks against a release: the upgrade from it, and its own tests on today's server and SDKs.

.PHONY: released-server released-sdk released-reference released-copy upgrade-test

# The releases that a cluster can be upgraded from, newest first. Each is built from this repository's history.
RELEASES := 504290f9 a4b9d9ef b4f6019b b491792 6ea089f
RELEASE ?= $(firstword $(RELEASES))
RELEASED := target/$(RELEASE)
# SERVER_504290f9=PATH names a server of that release, which is then not compiled.
PREBUILT := $(abspath $(SERVER_$(RELEASE)))
RELEASED_SERVER := $(or $(PREBUILT),$(CURDIR)/$(RELEASED)/target/debug/quorate)

# The release gets copies of our compiled dependencies, which cargo uses if version, features and profile match. It must
# not get our own crates, or share our directory: cargo tells two versions of those apart only by their files' times.
$(RELEASED)/extracted: | debug
	$(call need,git cat-file -e $(RELEASE),name a commit with RELEASE or fetch the history with 'git fetch --unshallow')
	mkdir -p $(@D)/target/debug
	git archive $(RELEASE) | tar -x -C $(@D)
	mkdir -p $(@D)/.cargo && { echo '[profile.dev.package]'; grep '^"\*"' Cargo.toml; } >$(@D)/.cargo/config.toml
	cd target/debug && find .fingerprint build deps -mindepth 1 -maxdepth 1 ! -name '*quorate*' \
		\( -type d -o -name 'lib*' -o -name '*.d' \) -exec cp -a --reflink=auto --parents -t $(CURDIR)/$(@D)/target/debug {} +
	touch $@

# All commands in the release's tree share one build. To cargo, an empty wrapper differs from none.
IN_RELEASE := cd $(RELEASED) && export MAKEFLAGS= CLIPPY= RUSTC_WORKSPACE_WRAPPER= CARGO_INCREMENTAL=0 CARGO_PROFILE_DEV_DEBUG=false &&

released-server: $(if $(PREBUILT),,$(RELEASED)/extracted)
ifeq ($(PREBUILT),)
	$(STEP) "Compiling the server of release $(RELEASE), once"
	$(IN_RELEASE) $(CARGO_BUILD) $(RUST) --examples --bin quorate
endif
	$(call need,test ! $(RELEASED_SERVER) -ef $(QUORATE),name the server of the release and not that of this checkout)
	$(RELEASED_SERVER) --version

# Since b491792, `make python` takes the library from a build of the whole workspace, which includes the server.
released-sdk: $(RELEASED)/extracted
ifneq ($(PREBUILT),)
	$(IN_RELEASE) if grep -q '^workspace:' Makefile; then $(BINDINGS_ENV) $(CARGO_BUILD) -p quorate-python; fi
endif
	$(IN_RELEASE) $(MAKE) $(if $(PREBUILT),-o workspace) PROFILE=dev python
	$(RELEASED)/.venv/bin/python -m pip install -q $$(grep -o '^pytest-timeout[^ ]*' tests/constraints.txt)

# The release's own SDK tests run against this server too. All SDKs share the core that they exercise.
upgrade-test: debug python released-server released-sdk $(VENV)/etcdctl
	QUORATE_BINARY=$(CURDIR)/target/debug/quorate QUORATE_RELEASED=$(RELEASED_SERVER) \
		QUORATE_PYTHON=$(CURDIR)/$(VENV_PYTHON) QUORATE_ETCDCTL=$(CURDIR)/$(VENV)/etcdctl \
		$(RELEASED)/.venv/bin/python -m pytest -q -s tests/upgrade
	cd $(RELEASED) && QUORATE_BINARY=$(CURDIR)/target/debug/quorate .venv/bin/python -m pytest -q --timeout=600 bindings/python/tests

# The parts of `make verify-released`.
RELEASED_SUITES := $(addprefix released-server-,frontends etcd governance edge regions documents recipes installation console)
RELEASED_PARTS := $(RELEASED_SUITES) released-server-rust $(addprefix released-sdk-,python node c rust go jvm conformance)

# $(call excused,FLAG) has the flag before each test that the release's list names for the current part, with a valid reason.
excused = $(shell awk '"part-released-" $$1 == "$@" && $$3 ~ /^(corrected|accepted|private):$$/ { printf "$(1) \047%s\047 ", $$2 }' \
	/dev/null $(wildcard tests/released/$(RELEASE).txt))

# The black-box tests run in the release's tree, with its harness, its protocol definitions and its SDK.
WITH_NEW_SERVER := $(CURDIR)/tests/released/with-server $(abspath $(QUORATE) $(RELEASED))

part-released-server-frontends: private RELEASED_NEEDS := $(NACOS_PYTHON)
part-released-server-console: private RELEASED_NEEDS := chromium $(CONSOLE_MODULES)
part-released-server-console: private override RELEASED_TESTS += --quick
# RELEASED_TESTS has more arguments for pytest.
$(RELEASED_SUITES:%=part-%): part-released-server-%: debug released-sdk
	$(IN_RELEASE) $(MAKE) $(VENV)/etcdctl $(RELEASED_NEEDS)
	cd $(RELEASED) && $(WITH_NEW_SERVER) $(PYTEST) tests/$* $(call excused,--deselect) $(RELEASED_TESTS)

# The console's tests reject any field that the reference lacks. They get today's, once it is shown to contain the release's.
part-released-server-console: released-reference
released-reference: $(RELEASED)/extracted
	git show $(RELEASE):docs/reference/openapi.json | $(PYTHON) tests/released/openapi.py docs/reference/openapi.json
	cp docs/reference/{openapi.json,http-api.md} $(RELEASED)/docs/reference

part-released-server-rust: private TIME_LIMIT := $(WITH_NEW_SERVER) $(TIME_LIMIT)
part-released-server-rust: private WITH_CLIPPY :=
# These tests expect the server to report the version of their own package.
part-released-server-rust: debug $(RELEASED)/extracted
	version="version = \"$$($(QUORATE) --version | cut -d' ' -f2)\""; \
		sed -i "/^name = \"quorate-tests\"/,/^version/s/^version.*/$$version/" $(RELEASED)/{tests/Cargo.toml,Cargo.lock}
	$(IN_RELEASE) $(CARGO_TEST) $(RUST) --no-fail-fast --test main -- $(call excused,--skip)

# The SDKs' tests import by relative paths. They therefore replace today's tests in a copy of this checkout and its build.
RELEASED_COPY := $(RELEASED)-sdks
IN_COPY = MAKEFLAGS= $(MAKE) -C $(RELEASED_COPY) $(addprefix -o ,$(BASE) jvm-native)
released-copy: debug c node python jvm $(VENV)/etcdctl
	$(call need,git cat-file -e $(RELEASE),name a commit with RELEASE or fetch the history with 'git fetch --unshallow')
	tests/released/copy-checkout $(RELEASE) $(RELEASED_COPY)

$(filter part-released-sdk-%,$(RELEASED_PARTS:%=part-%)): released-copy

part-released-sdk-python:
	cd $(RELEASED_COPY) && $(PYTEST) bindings/python/tests $(call excused,--deselect)

part-released-sdk-node part-released-sdk-go part-released-sdk-jvm: part-released-sdk-%:
	$(if $(call excused),$(error this part cannot leave out tests yet; pass them to its runner here))
	$(IN_COPY) test-$*

# Even if its test is listed for a new warning, the C++ program must compile and pass.
RELEASED_C_TESTS = $(CARGO_TEST) $(WITH_BINDINGS) --test programs -- --include-ignored --exact
part-released-sdk-c:
	$(call need,hash cmake g++ pkg-config,install these programs)
	cd $(RELEASED_COPY) && $(RELEASED_C_TESTS) --skip valgrind --skip example_libuv $(call excused,--skip)
	cd $(RELEASED_COPY) && printf '#!/bin/sh\nexec %s "$$@" -Wno-error\n' "$$(command -v g++)" | install -D /dev/stdin target/bin/g++ && \
		PATH=$$PWD/target/bin:$$PATH $(RELEASED_C_TESTS) wrapper_for_cpp | $(SOME_PASSED)

part-released-sdk-rust:
	cd $(RELEASED_COPY) && QUORATE_ETCD=$(CURDIR)/$(VENV)/etcd $(CARGO_TEST) $(RUST) --no-fail-fast \
		--test adapters --test discovery --test failures --test etcd -- --include-ignored --skip at_any_point $(call excused,--skip)

part-released-sdk-conformance:
	cd $(RELEASED_COPY) && $(WITH_CLIPPY) $(CARGO_BUILD) $(RUST) --examples --bin quorate-performer
	$(IN_COPY) test-conformance CONFORMANCE="--root . --quick $(call excused,--skip)"
