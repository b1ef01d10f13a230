# Builds the Go programs of the tests and benchmarks, and Go's linter.

GO_ENV = PKG_CONFIG_PATH=$(C_PREFIX)/lib/pkgconfig
GO_MODULES = $(patsubst %/go.mod,%,$(shell find bindings/go tests/bench tests/conformance tests/languages -name go.mod))
STATICCHECK_VERSION := v0.8.2
STATICCHECK := $(CURDIR)/target/staticcheck-$(STATICCHECK_VERSION)/staticcheck

# Go's cache notices neither another result of pkg-config nor a changed header, and would link the other profile's library.
# This compiler flag has no effect, except that it is part of the cache key.
GO_CACHE_KEY := -I=$(TARGET)/$(firstword $(shell cksum bindings/c/include/quorate.h))

# Go caches a package once for each set of flags. All checks therefore share one set, and compile the standard library
# and grpc-go once: with the race detector, and unoptimized. Our own packages are optimized, so that a missing KeepAlive shows.
# By default, a program with the race detector sleeps for a second at its exit. The compiler and the linters trade memory for time.
WITH_GO := env CGO_CFLAGS=-O0 GORACE='atexit_sleep_ms=0 halt_on_error=1' GOGC=400 \
	GOFLAGS="-buildvcs=false -race -ldflags=-w '-gcflags=all=-N -l -dwarf=false' '-gcflags=quorate.io/...=-dwarf=false $(GO_CACHE_KEY)'"

.PHONY: performer-go bench-go
performer-go: c
	$(call need,go version,install Go 1.26 or newer)
	$(WITH_GO) $(GO_ENV) go -C tests/conformance/performers/go build -o $(abspath $(TARGET))/quorate-performer-go .

# The programs that `make bench` runs.
bench-go: c
	$(GO_ENV) go -C tests/bench/go build -buildvcs=false -gcflags=quorate.io/...=$(GO_CACHE_KEY) -o $(abspath $(TARGET))/bench-go/ ./...

$(STATICCHECK):
	$(call need,go version,install Go 1.26 or newer)
	$(STEP) "Compiling staticcheck $(STATICCHECK_VERSION), once"
	GOGC=400 CGO_ENABLED=0 GOBIN=$(@D) go install -gcflags=all=-dwarf=false -ldflags=-w honnef.co/go/tools/cmd/staticcheck@$(STATICCHECK_VERSION)
