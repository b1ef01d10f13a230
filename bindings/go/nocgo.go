//go:build !cgo

// Makes a build without cgo fail with the reason. The other files that do not import "C" have the
// opposite constraint, so that this is the only error.

package quorate

var _ int = "quorate needs cgo: install a C compiler and set CGO_ENABLED=1"
