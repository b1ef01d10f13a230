# Builds the packages. docs/internals/packaging.md describes the steps.

.PHONY: audit package package-quick package-musl package-binaries-dev

# The Linux architectures to build for: x86_64, aarch64 or both. The build machine is x86-64.
ARCHES ?= x86_64 aarch64
# With PROFILE_GUIDED=1, the server gets link-time optimization, and on x86-64 a recorded profile, for which it is compiled twice.
GUIDED := $(filter-out 0 no false,$(PROFILE_GUIDED))
SERVER_PROFILE := $(if $(GUIDED),packaged-server,packaged)
# The oldest glibc that the packages run on.
GLIBC := 2.17
# One directory of binaries for each architecture, and `dev` for the workspace's debug build.
BINARIES := target/binaries
TOOLS := $(CURDIR)/target/tools
WITH_TOOLS := PATH="$(TOOLS)/bin:$(CURDIR)/$(VENV)/bin:$$PATH"
ASSEMBLE := $(VENV_PYTHON) -m packages.assemble

package: $(ARCHES:%=package-binaries-%) $(NODE_MODULES) jvm ## Build every package for x86-64 and ARM Linux into dist/ (needs micromamba, Go and Maven); ARCHES=x86_64 is quicker
	$(WITH_TOOLS) $(ASSEMBLE) --out dist --glibc $(GLIBC) $(foreach arch,$(ARCHES),$(arch)=$(BINARIES)/$(arch))

# $(call stage,DIRECTORY OF THE LIBRARIES,NAME,DIRECTORY OF THE SERVER) collects the binaries that the packages are made from.
LIBRARIES := lib_quorate.so libquorate_node.so libquorate_c.so libquorate_c.a
stage = rm -rf $(BINARIES)/$(2) && mkdir -p $(BINARIES)/$(2) && cp $(3)/quorate $(LIBRARIES:%=$(1)/%) $(BINARIES)/$(2)

package-binaries-dev: workspace
	$(call stage,target/debug,dev,target/debug)
	cd $(BINARIES)/dev && strip quorate *.so && strip --strip-debug *.a

package-quick: export QUORATE_CONSOLE := require
package-quick: package-binaries-dev $(VENV)/created ## Pack the demo's unoptimized build as wheels into target/quick/dist, for the tutorial
	$(ASSEMBLE) --out target/quick/dist --quick --only wheels $$(uname -m)=$(BINARIES)/dev

# The server and the SDKs are separate builds: the server's features of tokio are not safe across a fork. jemalloc
# fixes the page size when it is built, and ARM kernels use pages of up to 64 KiB.
ZIGBUILD = MAKEFLAGS= $(WITH_TOOLS) $(if $(filter aarch64,$*),AARCH64_UNKNOWN_LINUX_GNU_JEMALLOC_SYS_WITH_LG_PAGE=16) \
	cargo zigbuild --locked --target-dir target/cross --target $*-unknown-linux-gnu.$(GLIBC)
CROSS = target/cross/$*-unknown-linux-gnu
ZIGBUILD_SERVER = $(ZIGBUILD) --profile $(SERVER_PROFILE) -p quorate-server
package-binaries-%: package-server-%
	$(STEP) "Compiling the SDKs for $* (optimized)"
	PYO3_NO_PYTHON=1 PYO3_BUILD_EXTENSION_MODULE=1 \
		$(ZIGBUILD) --profile packaged -p quorate-python -p quorate-node -p quorate-c -p quorate-jvm
	$(call stage,$(CROSS)/packaged,$*,$(CROSS)/$(SERVER_PROFILE))
	cp $(CROSS)/packaged/libquorate_jvm.so $(BINARIES)/$*

# A profile fits only the architecture that recorded it, so only the build machine's own has one.
package-server-x86_64: $(if $(GUIDED),package-profile-x86_64)
package-server-%: $(TOOLS)/installed $(VENV)/package-tools
	$(STEP) "Compiling the server for $* (optimized)"
	$(if $(and $(GUIDED),$(filter x86_64,$*)),RUSTFLAGS=$(USE_PROFILE)) $(ZIGBUILD_SERVER)

package-profile-%: package-instrumented-% debug $(ETCD_DIR)/go-load
	$(STEP) "Recording the profile of the server"
	$(call train,$(CROSS)/packaged-server/quorate,$(TOOLS)/bin/llvm-profdata,\
		$(ETCD_DIR)/go-load -quorate $(PGO)/quorate -gentle -keys 20000 -turns 1)

# zig cannot link the profiler's runtime.
package-instrumented-%: $(TOOLS)/installed $(VENV)/package-tools
	$(STEP) "Compiling an instrumented server for $*"
	RUSTFLAGS="$(INSTRUMENT) -Clinker=cc" $(ZIGBUILD_SERVER)

# conda-forge has no standard library for musl, so it is compiled too, which cargo allows only with RUSTC_BOOTSTRAP.
# The server is static. A shared library has to use the C library of the program that loads it.
MUSL := x86_64-unknown-linux-musl
MUSL_PROFILE ?= packaged
MUSL_BUILD = MAKEFLAGS= $(WITH_TOOLS) RUSTC_BOOTSTRAP=1 \
	cargo zigbuild -Zbuild-std=std --locked --profile $(MUSL_PROFILE) --target-dir target/cross --target $(MUSL)
package-musl: $(TOOLS)/installed $(VENV)/package-tools $(NODE_MODULES) ## Build the packages for x86-64 Linux with musl (Alpine) into target/dist-musl
	RUSTFLAGS="-C link-self-contained=no" $(MUSL_BUILD) -p quorate-server
	RUSTFLAGS="-C target-feature=-crt-static" PYO3_NO_PYTHON=1 PYO3_BUILD_EXTENSION_MODULE=1 \
		$(MUSL_BUILD) -p quorate-python -p quorate-node -p quorate-c -p quorate-jvm
	rm -rf target/dist-musl
	$(WITH_TOOLS) $(ASSEMBLE).other_target $(MUSL) target/cross/$(MUSL)/$(MUSL_PROFILE:dev=debug) --out target/dist-musl

# Not in target/tools, so that the check needs none of the other tools.
CARGO_DENY_VERSION := 0.19.0
CARGO_DENY := target/cargo-deny-$(CARGO_DENY_VERSION)/bin/cargo-deny
# AUDIT has more arguments for `cargo deny check`. With --disable-fetch, it uses the advisory database that it has.
audit: $(CARGO_DENY) ## Check the Rust dependencies for advisories, licences and sources (needs micromamba)
	$(CARGO_DENY) --locked --workspace check $(AUDIT) advisories licenses sources

$(CARGO_DENY):
	$(call conda,cargo-deny=$(CARGO_DENY_VERSION),$(@D)/..)

NFPM_VERSION := 2.48.0
$(TOOLS)/installed: packages/tools.yml
	$(call need,micromamba --version,install micromamba from https://mamba.readthedocs.io)
	$(call need,go version,install Go to build nfpm)
	$(STEP) "Installing the packaging tools into target/tools"
	rm -rf $(TOOLS)
	micromamba create -q -y -p $(TOOLS) -f $<
	@# The tests run the binaries on the oldest glibc, which conflicts with the tools' own.
	micromamba create -q -y -p $(TOOLS)/glibc-$(GLIBC) --override-channels -c conda-forge \
		sysroot_linux-64=$(GLIBC) sysroot_linux-aarch64=$(GLIBC)
	GOBIN=$(TOOLS)/bin go install github.com/goreleaser/nfpm/v2/cmd/nfpm@v$(NFPM_VERSION)
	touch $@

$(VENV)/package-tools: packages/requirements.txt $(VENV)/created
	$(VENV_PYTHON) $(PIP_INSTALL) -r $<
	touch $@
