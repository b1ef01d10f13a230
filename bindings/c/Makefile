# make -C bindings/c install PREFIX=/usr/local [LIBDIR=lib] [DESTDIR=…]
PREFIX ?= /usr/local
LIBDIR ?= lib
DESTDIR ?=
PYTHON ?= python3

.PHONY: all install
all:
	cargo build --locked --release -p quorate-c

install: all
	$(PYTHON) install.py --prefix "$(PREFIX)" --libdir "$(LIBDIR)" --destdir "$(DESTDIR)"
