// Waiting for a non-blocking C call under a context.

package quorate

// #include <quorate.h>
import "C"

import (
	"context"
	"errors"
	"runtime"
	"time"
	"unsafe"
)

// deadlineGrace is how long after its deadline a call waits for the library, which has the same
// deadline and a better result: a cached view, or an error that says what it waited for.
const deadlineGrace = 50 * time.Millisecond

// cgoGate limits how many goroutines start or end a call or watch at once. These C functions never
// wait for a server, but each one that the OS preempts costs Go a new thread, and so does each one
// that then waits for its mutex. Without a limit, a burst of calls could create thousands.
var cgoGate = make(gate, 2*runtime.GOMAXPROCS(0))

type gate chan struct{}

func (g gate) enter() { g <- struct{}{} }
func (g gate) leave() { <-g }

// await makes a C call that waits. f passes k.timeout, k.cancel and k.err to it, and pins the places
// for its results, which are written before await returns.
func (c *Client) await(ctx context.Context, f func(k *call) C.quorate_code_t) error {
	if ctx.Err() != nil {
		return contextError(ctx)
	}
	return c.awaitRelease(ctx, f)
}

// awaitRelease is await, but starts the call even if the context is done.
func (c *Client) awaitRelease(ctx context.Context, f func(k *call) C.quorate_code_t) error {
	cgoGate.enter()
	defer cgoGate.leave()
	k := newCall()
	defer k.pinner.Unpin()
	if deadline, ok := ctx.Deadline(); ok {
		// Zero would mean to try once.
		k.timeout = max(1, milliseconds(time.Until(deadline)))
	}

	completed := make(chan struct{}, 1)
	complete := func(event *C.quorate_event_t) {
		freeEvent(event)
		select {
		case completed <- struct{}{}:
		default:
		}
	}
	var operation *C.quorate_cancel_t
	route, err := c.events.add(complete, func(queue *C.quorate_queue_t, userData unsafe.Pointer) error {
		C.quorate_operation_open(queue, userData, &operation, k.err)
		return k.takeError()
	})
	if err != nil {
		return err
	}
	defer c.events.remove(route)
	// Cancels a pending call, and releases what a completed one was granted unless that was taken.
	defer C.quorate_cancel_free(&operation)

	k.cancel = operation
	if code, err := k.run(f); code != C.QUORATE_PENDING {
		return blameDeadline(ctx, err)
	}
	if !waitFor(ctx, completed) {
		return contextError(ctx)
	}
	if C.quorate_operation_finish(operation, k.err) == C.QUORATE_PENDING {
		return clientClosed()
	}
	return blameDeadline(ctx, k.takeError())
}

// waitFor waits outside the gate, and reports whether the call has completed.
func waitFor(ctx context.Context, completed <-chan struct{}) bool {
	cgoGate.leave()
	defer cgoGate.enter()
	select {
	case <-completed:
		return true
	case <-ctx.Done():
	}
	if !errors.Is(ctx.Err(), context.DeadlineExceeded) {
		return false
	}
	select {
	case <-completed:
		return true
	case <-time.After(deadlineGrace):
		return false
	}
}

// waitMode distinguishes a method from its Try variant.
type waitMode bool

const (
	untilDeadline waitMode = true
	tryOnce       waitMode = false
)

func (m waitMode) timeout(k *call) C.int64_t {
	if m == tryOnce {
		return 0
	}
	return k.timeout
}
