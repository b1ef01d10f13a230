// The loss and release of anything that a lease keeps alive.

package quorate

// #include <quorate.h>
import "C"

import (
	"context"
	"sync"
	"time"
)

// HoldOptions are the options for holding a permit, a barrier, a run or leadership.
type HoldOptions struct {
	// TTL is how long the hold outlives a program that vanishes. It is rounded up to whole seconds,
	// and the server may raise it. The default is 10 s.
	TTL time.Duration
}

func (o HoldOptions) native() *C.quorate_hold_options_t {
	to := new(C.quorate_hold_options_t)
	C.quorate_hold_options_init(to, C.sizeof_quorate_hold_options_t)
	setDuration(&to.ttl_ms, o.TTL)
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
}

// hold starts to track a handle, which checkLost must refer to. loss is the cause that a loss gives
// to contexts.
func (c *Client) hold(loss *Error, checkLost func() bool, notify subscribe) (*holding, error) {
	h := &holding{client: c, lost: make(chan struct{}), checkLost: checkLost}
	h.ended, h.end = context.WithCancelCause(context.Background())
	h.markLost = sync.OnceFunc(func() {
		h.end(loss)
		close(h.lost)
	})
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
func (h *holding) Lost() <-chan struct{} { return h.lost }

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

// release awaits a call that ends the hold, whatever its result.
func (h *holding) release(ctx context.Context, f func(k *call) C.quorate_code_t) error {
	h.unsubscribe()
	h.IsLost() // Records a loss whose event was still in the queue.
	// Only afterwards, because ctx may derive from Context.
	defer h.end(nil)
	return h.client.awaitRelease(ctx, f)
}
