//go:build !cgo

// Makes a build without cgo fail with the reason.

package quorate

var _ int = "quorate needs cgo: install a C compiler and set CGO_ENABLED=1"
