//go:build cgo

// Ownership of C handles.

package quorate

import "runtime"

// handle owns a C handle, and frees it only once it is unreachable. No goroutine can therefore use
// a freed pointer, and the library itself rejects calls on a handle that was closed or released.
// Code that reads ptr directly must keep the handle alive with [runtime.KeepAlive].
type handle[P any] struct{ ptr P }

func newHandle[P any](ptr P, free func(P)) *handle[P] {
	h := &handle[P]{ptr}
	runtime.AddCleanup(h, free, ptr)
	return h
}

// in returns the pointer, which stays valid until the call has ended.
func (h *handle[P]) in(k *call) P { return pin(k, h).ptr }
