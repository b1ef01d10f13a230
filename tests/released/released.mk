# Builds the last release from this repository's history, for the upgrade from it and for its manual.

.PHONY: released-tree released-server released-sdk

RELEASE := f4cb1c42
RELEASED := target/$(RELEASE)
# SERVER_f4cb1c42 names a server of that release, and SDK_f4cb1c42 a directory with its Python package. With both, nothing is compiled.
RELEASED_SERVER := $(abspath $(or $(SERVER_$(RELEASE)),$(RELEASED)/target/debug/quorate))
RELEASED_SDK := $(abspath $(or $(SDK_$(RELEASE)),$(RELEASED)/bindings/python/python))

released-tree: $(RELEASED)/extracted
$(RELEASED)/extracted:
	$(call need,git cat-file -e $(RELEASE),fetch the history with 'git fetch --unshallow')
	mkdir -p $(@D)
	git archive $(RELEASE) | tar -x -C $(@D)
	touch $@

# The release gets copies of our compiled dependencies, which cargo uses if version, features and profile match. It must
# not get our own crates, or share our directory: cargo tells two versions of those apart only by their files' times.
# To cargo, an empty wrapper differs from none.
$(RELEASED)/built: $(RELEASED)/extracted | debug
	$(STEP) "Compiling release $(RELEASE), once"
	mkdir -p $(@D)/target/debug $(@D)/.cargo
	{ echo '[profile.dev.package]'; grep '^"\*"' Cargo.toml; } >$(@D)/.cargo/config.toml
	cd target/debug && find .fingerprint build deps -mindepth 1 -maxdepth 1 ! -name '*quorate*' \
		\( -type d -o -name 'lib*' -o -name '*.d' \) -exec cp -a --reflink=auto --parents -t $(CURDIR)/$(@D)/target/debug {} +
	MAKEFLAGS= CLIPPY= RUSTC_WORKSPACE_WRAPPER= CARGO_INCREMENTAL=0 CARGO_PROFILE_DEV_DEBUG=false make -C $(@D) workspace
	cp $(@D)/target/debug/lib_quorate.so $(@D)/bindings/python/python/quorate/_quorate.abi3.so
	touch $@

released-server: $(if $(SERVER_$(RELEASE)),,$(RELEASED)/built)
	$(call need,test ! $(RELEASED_SERVER) -ef $(QUORATE),name the server of the release and not that of this checkout)
	$(RELEASED_SERVER) --version

released-sdk: $(if $(SDK_$(RELEASE)),,$(RELEASED)/built)
	$(call need,ls $(RELEASED_SDK)/quorate/_quorate.*so,name the directory that has the package quorate of that release)
