# Builds a release from this repository's history, for the upgrade from it and for its own tests.

.PHONY: released-server released-sdk released-tools released-copy

# The releases that a cluster can be upgraded from, newest first.
RELEASES := 504290f9 a4b9d9ef b4f6019b b491792 6ea089f
RELEASE ?= $(firstword $(RELEASES))
RELEASED := target/$(RELEASE)
NEED_HISTORY = $(call need,git cat-file -e $(1),name a commit with RELEASE or fetch the history with 'git fetch --unshallow')
# SERVER_504290f9=PATH names a server of that release, which is then not compiled.
server_of = $(abspath $(or $(SERVER_$(1)),target/$(1)/released/quorate))
RELEASED_SERVER := $(call server_of,$(RELEASE))
# All commands in a release's tree share one build. To cargo, an empty wrapper differs from none.
in_release = cd target/$(1) && export MAKEFLAGS= CLIPPY= RUSTC_WORKSPACE_WRAPPER= CARGO_INCREMENTAL=0 CARGO_PROFILE_DEV_DEBUG=false &&
of_releases = $(patsubst %,target/%/$(1),$(sort $(RELEASE) $(RELEASES)))

# The release gets copies of our compiled dependencies, which cargo uses if version, features and profile match. It must
# not get our own crates, or share our directory: cargo tells two versions of those apart only by their files' times.
$(call of_releases,extracted): target/%/extracted: | debug
	$(call NEED_HISTORY,$*)
	mkdir -p $(@D)/target/debug $(@D)/.cargo
	git archive $* | tar -x -C $(@D)
	{ echo '[profile.dev.package]'; grep '^"\*"' Cargo.toml; } >$(@D)/.cargo/config.toml
	cd target/debug && find .fingerprint build deps -mindepth 1 -maxdepth 1 ! -name '*quorate*' \
		\( -type d -o -name 'lib*' -o -name '*.d' \) -exec cp -a --reflink=auto --parents -t $(CURDIR)/$(@D)/target/debug {} +
	touch $@

# A copy, because the release's tests put today's server in its place.
$(call of_releases,released/quorate): target/%/released/quorate: target/%/extracted
	$(STEP) "Compiling the server of release $*, once"
	$(call in_release,$*) if grep -q '^workspace:' Makefile; then make workspace; else $(CARGO_BUILD) $(RUST) --examples --bin quorate; fi
	install -D target/$*/target/debug/quorate $@

released-server: $(if $(SERVER_$(RELEASE)),,$(RELEASED)/released/quorate)
	$(call need,test ! $(RELEASED_SERVER) -ef $(QUORATE),name the server of the release and not that of this checkout)
	$(RELEASED_SERVER) --version

# Since b491792, `make python` takes the library from a build of the whole workspace, which includes the server.
$(call of_releases,sdk-built): target/%/sdk-built: target/%/extracted
	$(if $(SERVER_$*),$(call in_release,$*) if grep -q '^workspace:' Makefile; then $(BINDINGS_ENV) $(CARGO_BUILD) -p quorate-python; fi,\
		$(MAKE) -o debug target/$*/released/quorate)
	$(call in_release,$*) $(MAKE) $(if $(SERVER_$*),-o workspace) PROFILE=dev python
	$(@D)/.venv/bin/python -m pip install -q $$(grep -o '^pytest-timeout[^ ]*' tests/constraints.txt)
	touch $@
released-sdk: $(RELEASED)/sdk-built

# The console's tests reject any field that the reference lacks. They get today's, once it is shown to contain the release's.
released-tools: released-sdk
	$(call in_release,$(RELEASE)) $(MAKE) $(VENV)/etcdctl $(call peers,nacos-python) chromium $(CONSOLE_MODULES)
	git show $(RELEASE):docs/reference/openapi.json | $(PYTHON) tests/released/openapi.py docs/reference/openapi.json
	cp docs/reference/{openapi.json,http-api.md} $(RELEASED)/docs/reference

# The SDKs' tests import by relative paths. They therefore replace today's tests in a copy of this checkout and its build.
RELEASED_COPY := $(RELEASED)-sdks
released-copy: debug c node python jvm $(VENV)/etcdctl
	$(call NEED_HISTORY,$(RELEASE))
	tests/released/copy-checkout $(RELEASE) $(RELEASED_COPY)
