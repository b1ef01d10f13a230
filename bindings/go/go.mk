# The Go SDK: its tests and lints. The root Makefile includes this file.

GO_ENV = PKG_CONFIG_PATH=$(C_PREFIX)/lib/pkgconfig
GO_MODULES = $(patsubst %/go.mod,%,$(shell find bindings/go tests/bench tests/conformance tests/languages -name go.mod))
STATICCHECK_VERSION := v0.8.2
STATICCHECK := $(CURDIR)/target/staticcheck-$(STATICCHECK_VERSION)/staticcheck

# Go's cache notices neither another result of pkg-config nor a changed header, and would link the other profile's library.
# This compiler flag has no effect, except that it is part of the cache key.
GO_CACHE_KEY := -I=$(TARGET)/$(firstword $(shell cksum bindings/c/include/quorate.h))

# Go caches a package once for each set of flags. These targets therefore share one set, and compile the standard library
# and grpc-go once: with the race detector, and unoptimized. Our own packages are optimized, so that a missing KeepAlive shows.
GO_CHECKS := lint-go test-go performer-go test-conformance test-conformance-sample test-docs test-languages
$(GO_CHECKS): export GOFLAGS := -buildvcs=false -race -ldflags=-w '-gcflags=all=-N -l -dwarf=false' \
	'-gcflags=quorate.io/...=-dwarf=false $(GO_CACHE_KEY)'
$(GO_CHECKS): export CGO_CFLAGS := -O0
# By default, a program with the race detector sleeps for a second at its exit.
$(GO_CHECKS): export GORACE := atexit_sleep_ms=0 halt_on_error=1
# The compiler and the linters trade memory for time.
$(GO_CHECKS): export GOGC := 400

.PHONY: test-go lint-go performer-go bench-go

# lint-go runs all of vet's checks.
test-go: debug c
	$(call need,go version,install Go 1.26 or newer)
	for module in $(filter bindings/%,$(GO_MODULES)); do $(GO_ENV) go -C $$module test -vet=off -count=1 -timeout=5m ./...; done

performer-go: c
	$(call need,go version,install Go 1.26 or newer)
	$(GO_ENV) go -C tests/conformance/performers/go build -o $(abspath $(TARGET))/quorate-performer-go .

# The programs that `make bench` runs.
bench-go: c
	$(GO_ENV) go -C tests/bench/go build -buildvcs=false -gcflags=quorate.io/...=$(GO_CACHE_KEY) -o $(abspath $(TARGET))/bench-go/ ./...

lint-go: c $(STATICCHECK)
	@unformatted=$$($(call sources,-name '*.go') | xargs gofmt -l); \
		[ -z "$$unformatted" ] || { echo "Run 'gofmt -w' on:" $$unformatted >&2; exit 1; }
	for module in $(GO_MODULES); do (cd $$module && export $(GO_ENV) && go vet ./... && $(STATICCHECK) ./...); done

$(STATICCHECK):
	$(call need,go version,install Go 1.26 or newer)
	$(STEP) "Compiling staticcheck $(STATICCHECK_VERSION), once"
	GOFLAGS= CGO_ENABLED=0 GOBIN=$(@D) go install -gcflags=all=-dwarf=false -ldflags=-w honnef.co/go/tools/cmd/staticcheck@$(STATICCHECK_VERSION)
