//go:build cgo

// The goroutines that work under a guard, which decide whether closing its client releases it.

package quorate

import (
	"bytes"
	"runtime"
	"sync/atomic"
)

// ownership records whether a guard's work can run outside the goroutine that acquired it. The end
// of a goroutine proves nothing, because goroutines often end by passing their guard on.
type ownership struct {
	acquirer string
	shared   atomic.Bool
	// The number of contexts for protected work whose cancel function has not been called.
	contexts atomic.Int64
}

// recordUse records that the calling goroutine works under the guard. A lease has no acquirer.
func (o *ownership) recordUse() {
	if o.acquirer != "" && !o.shared.Load() && currentGoroutine() != o.acquirer {
		o.shared.Store(true)
	}
}

func (o *ownership) belongsTo(goroutine string) bool {
	return o.acquirer == goroutine && !o.shared.Load() && o.contexts.Load() == 0
}

// currentGoroutine returns the caller's ID, which Go reveals only in the header of a stack trace:
// "goroutine 7 [running]:".
func currentGoroutine() string {
	var header [32]byte
	trace := bytes.TrimPrefix(header[:runtime.Stack(header[:], false)], []byte("goroutine "))
	id, _, _ := bytes.Cut(trace, []byte(" "))
	return string(id)
}

// markOwnGuards has the coming close release the guards that belong to the calling goroutine, and
// reports whether there are any.
func (c *Client) markOwnGuards() (found bool) {
	closer := currentGoroutine()
	for guard, releaseAtClose := range c.guards.Range {
		if guard.(*holding).belongsTo(closer) {
			releaseAtClose.(func())()
			found = true
		}
	}
	return found
}
