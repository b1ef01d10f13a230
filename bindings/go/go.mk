# The Go SDK: its tests and lints. The root Makefile includes this file.

GO_ENV = PKG_CONFIG_PATH=$(C_PREFIX)/lib/pkgconfig
GO_MODULES = $(patsubst %/go.mod,%,$(shell find bindings/go tests/bench tests/conformance tests/languages -name go.mod))
STATICCHECK_VERSION := v0.8.2
STATICCHECK := $(CURDIR)/target/staticcheck-$(STATICCHECK_VERSION)/staticcheck

.PHONY: test-go lint-go performer-go bench-go

test-go: debug c ## Test the Go SDK against a real server, under the race detector
	$(call need,go version,install Go 1.26 or newer)
	for module in $(filter bindings/%,$(GO_MODULES)); do $(GO_ENV) go -C $$module test -race -count=1 -timeout=5m ./...; done

performer-go: c
	$(call need,go version,install Go 1.26 or newer)
	$(GO_ENV) go -C tests/conformance/performers/go build -buildvcs=false -o $(abspath $(TARGET))/quorate-performer-go .

# The programs that `make bench` runs.
bench-go: c
	$(GO_ENV) go -C tests/bench/go build -buildvcs=false -o $(abspath $(TARGET))/bench-go/ ./...

lint-go: c $(STATICCHECK)
	@unformatted=$$($(call sources,-name '*.go') | xargs gofmt -l); \
		[ -z "$$unformatted" ] || { echo "Run 'gofmt -w' on:" $$unformatted >&2; exit 1; }
	for module in $(GO_MODULES); do (cd $$module && export $(GO_ENV) && go vet ./... && $(STATICCHECK) ./...); done

$(STATICCHECK):
	$(call need,go version,install Go 1.26 or newer)
	$(STEP) "Compiling staticcheck $(STATICCHECK_VERSION), once"
	GOBIN=$(@D) go install honnef.co/go/tools/cmd/staticcheck@$(STATICCHECK_VERSION)
