//go:build cgo

// Ownership of C handles.

package quorate

import (
	"runtime"
	"sync"
)

// handle owns a C handle, and frees it only once it is unreachable. No goroutine can therefore use
// a freed pointer, and the library itself rejects calls on a handle that was closed or released.
// Code that reads ptr directly must keep the handle alive with [runtime.KeepAlive].
//
// A handle with a loan does not own its pointer, so only in and use may read it.
type handle[P any] struct {
	ptr  P
	loan *loan
}

// loan is the time in which another owner keeps a pointer valid, as the library does with the guard
// of a job. The program can keep that guard for longer.
type loan struct {
	// mu is read-locked while a C call uses the pointer.
	mu    sync.RWMutex
	ended bool
}

func newHandle[P any](ptr P, free func(P)) *handle[P] {
	h := &handle[P]{ptr: ptr}
	runtime.AddCleanup(h, free, ptr)
	return h
}

func lentHandle[P any](ptr P) *handle[P] { return &handle[P]{ptr, new(loan)} }

// in returns the pointer, which stays valid until the call has ended, or with a loan until the C
// function has returned. A call takes at most one handle with a loan.
func (h *handle[P]) in(k *call) P {
	if h.loan != nil {
		if !h.loan.enter() {
			panic(rejection{newError(ErrLockLost, "the guard's job has returned", "use a guard only until its job returns")})
		}
		k.loan = h.loan
	}
	return pin(k, h).ptr
}

// use calls f with the pointer, unless its loan has ended.
func (h *handle[P]) use(f func(P)) {
	if h.loan != nil {
		if !h.loan.enter() {
			return
		}
		defer h.loan.leave()
	}
	f(h.ptr)
	runtime.KeepAlive(h)
}

// enter reports whether the pointer is valid. It then stays so until leave.
func (l *loan) enter() bool {
	l.mu.RLock()
	if l.ended {
		l.leave()
		return false
	}
	return true
}

func (l *loan) leave() { l.mu.RUnlock() }

// end returns when the owner may free the pointer.
func (l *loan) end() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.ended = true
}
