// The loss and release of anything that a lease keeps alive.

package quorate

// #include <quorate.h>
import "C"

import (
	"context"
	"sync"
	"time"
	"unsafe"
)

// HoldOptions are the options for holding a permit, a barrier, a run or leadership.
type HoldOptions struct {
	// TTL is how long the hold outlives a program that vanishes. It is rounded up to whole seconds,
	// and the server may raise it. Less than 1 ms is an error. The default is 10 s.
	TTL time.Duration
	// Limits end the hold although this program is alive. Barriers and double barriers take none.
	Limits *HoldLimits
}

// native takes the supervision of o.Limits.
func (o HoldOptions) native(k *call, limits *supervision) *C.quorate_hold_options_t {
	to := new(C.quorate_hold_options_t)
	C.quorate_hold_options_init(to, C.sizeof_quorate_hold_options_t)
	setDuration(&to.ttl_ms, k.ttl(o.TTL))
	to.max_hold_ms, to.check = limits.native(k)
	return to
}

// holding tracks a lock, leadership or lease until it is lost or released. Until then, the client's
// event loop keeps it reachable, and so keeps the garbage collector from freeing its handle.
type holding struct {
	client      *Client
	lost        chan struct{}
	markLost    func()
	checkLost   func() bool
	unsubscribe func()
	ended       context.Context
	end         context.CancelCauseFunc
	// afterRelease may be nil. It is set before the program gets the guard.
	afterRelease func()
}

// holdingType has the C functions of a kind of handle, which cgo cannot pass as values.
type holdingType[P any] struct {
	// free is called by the garbage collector, possibly while the work of a lost guard still runs.
	free   func(P)
	isLost func(P) C.bool
	notify func(k *call, held P, queue *C.quorate_queue_t, userData unsafe.Pointer, watch **C.quorate_watch_t) C.quorate_code_t
}

func (t holdingType[P]) own(held P) *handle[P] { return newHandle(held, t.free) }

// track starts to track a handle. loss is the cause that a loss gives to contexts.
func (t holdingType[P]) track(c *Client, held *handle[P], loss *Error) (*holding, error) {
	h := &holding{client: c, lost: make(chan struct{})}
	h.ended, h.end = context.WithCancelCause(context.Background())
	h.checkLost = func() (isLost bool) {
		held.use(func(p P) { isLost = bool(t.isLost(p)) })
		return isLost
	}
	h.markLost = sync.OnceFunc(func() {
		h.end(loss)
		close(h.lost)
	})
	notify := func(k *call, queue *C.quorate_queue_t, userData unsafe.Pointer, watch **C.quorate_watch_t) C.quorate_code_t {
		return t.notify(k, held.in(k), queue, userData, watch)
	}
	var err error
	h.unsubscribe, err = c.notify(notify, func(*C.quorate_event_t) { h.markLost() })
	return h, err
}

// IsLost reports whether it was lost: it could not be renewed in time, another client ended it, or
// its own client was closed. False is only a snapshot, so protect writes with a fencing token.
func (h *holding) IsLost() bool {
	if h.checkLost() {
		h.markLost()
	}
	select {
	case <-h.lost:
		return true
	default:
		return false
	}
}

// Lost returns a channel that is closed on a loss. A release does not close it.
func (h *holding) Lost() <-chan struct{} {
	return h.lost
}

// Context derives a context for the protected work, which also ends on a loss or a release. After a
// loss, [context.Cause] is [ErrLockLost], or [ErrSessionExpired] for a lease. Call cancel when the
// work has ended.
func (h *holding) Context(parent context.Context) (ctx context.Context, cancel context.CancelFunc) {
	ctx, cancelWith := context.WithCancelCause(parent)
	propagate := func() { cancelWith(context.Cause(h.ended)) }
	if h.IsLost() || h.ended.Err() != nil {
		propagate()
	}
	stop := context.AfterFunc(h.ended, propagate)
	return ctx, func() {
		stop()
		cancelWith(nil)
	}
}

// release awaits a call that ends the hold, whatever its result, unless an argument is invalid.
func (h *holding) release(ctx context.Context, f func(k *call) C.quorate_code_t) error {
	h.IsLost() // Records a loss whose event was still in the queue.
	called, accepted := false, false
	begin := func(k *call) C.quorate_code_t {
		called = true
		code := f(k)
		if accepted = code != C.QUORATE_INVALID_ARGUMENT; accepted {
			h.unsubscribe()
		}
		return code
	}
	err := h.client.awaitRelease(ctx, begin)
	if !called {
		// The client is closed and has no event loop, but the guard may be waiting for the end of its work.
		// The library bounds this blocking call.
		err = invoke(begin)
	}
	// Only afterwards, because ctx may derive from Context.
	if accepted || !called {
		h.finish()
	}
	return err
}

// finish ends the contexts and the tracking of a hold whose work is over.
func (h *holding) finish() {
	h.unsubscribe()
	h.end(nil)
	if h.afterRelease != nil {
		h.afterRelease()
	}
}
