# make install [PREFIX=/usr/local] [LIBDIR=lib] [DESTDIR=DIR]
# The binary archive has this file too. There it compiles nothing.
export PREFIX LIBDIR DESTDIR

.PHONY: all install

ifeq ($(wildcard Cargo.toml),)
LIBRARY := lib/libquorate
all:
else
CARGO_TARGET_DIR ?= ../../target
LIBRARY := $(CARGO_TARGET_DIR)/release/libquorate_c
all:
	cargo build --locked --release -p quorate-c --target-dir "$(CARGO_TARGET_DIR)"
endif

# Under sudo there is usually no cargo; what `make` has compiled is then installed as it is.
install: $(if $(shell command -v cargo),all)
	@sh install.sh "$(LIBRARY)"
