# The installed Node.js packages with real frameworks, test runners, compilers, bundlers and supervisors.

part-toolchains: export QUORATE_CONSOLE := require
part-toolchains: package-binaries-dev node $(VENV)/created
	$(call need,unshare --user --map-root-user --pid --fork true,allow unprivileged user namespaces)
	$(ASSEMBLE) --out target/tmp/toolchains --quick --only npm $$(uname -m)=$(BINARIES)/dev
	QUORATE_DIST=$(CURDIR)/target/tmp/toolchains $(VENV_PYTHON) -m pytest -q tests/toolchains
