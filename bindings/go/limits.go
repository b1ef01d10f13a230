// Hold limits, and the goroutine that runs their health check.

package quorate

// #include <quorate.h>
import "C"

import (
	"cmp"
	"context"
	"runtime"
	"sync"
	"time"
	"unsafe"
)

const defaultCheckInterval = 3 * time.Second

// HoldLimits end a lock, permit, leadership, claim, run or partition although its program is alive.
// The guard signals its loss. The next holder starts when the guard is released, and at the latest a
// TTL after the signal.
type HoldLimits struct {
	// MaxHold is the time from the grant until the guard ends. The default is no limit.
	MaxHold time.Duration
	// Healthy is called before waiting, and then repeatedly, on a goroutine of its own. An error, a
	// panic, or no result within the interval (at least 2 s), when its context ends, end the guard. A
	// waiter leaves the wait queue until the check passes again, and a Try method fails with
	// [ErrFailedPrecondition].
	Healthy func(context.Context) error
	// Interval is the time from a result of Healthy to its next call: 10 ms to 1 h. The default is 3 s.
	Interval time.Duration
}

// supervision is the limits of one acquisition, worker loop, queue or group. It is nil without limits.
type supervision struct {
	maxHold time.Duration
	// stopCheck is nil without a health check.
	stopCheck func()

	mu    sync.Mutex
	check *C.quorate_hold_check_t
}

// supervise starts to answer the library's health checks. The caller must call stop or stopWith.
func (c *Client) supervise(limits *HoldLimits) (*supervision, error) {
	if limits == nil {
		return nil, nil
	}
	s := &supervision{maxHold: limits.MaxHold}
	if limits.Healthy == nil {
		return s, nil
	}
	interval := cmp.Or(limits.Interval, defaultCheckInterval)
	checking, cancel := context.WithCancel(context.Background())
	// One report answers all outstanding checks, so one waiting event is enough.
	due := make(chan struct{}, 1)
	receive := func(event *C.quorate_event_t) {
		if event == nil {
			cancel()
		}
		freeEvent(event)
		select {
		case due <- struct{}{}:
		default:
		}
	}
	var check *C.quorate_hold_check_t
	cgoGate.enter()
	defer cgoGate.leave()
	route, err := c.events.add(receive, func(queue *C.quorate_queue_t, userData unsafe.Pointer) error {
		return invoke(func(k *call) C.quorate_code_t {
			return C.quorate_hold_check_open(milliseconds(interval), queue, userData, &check, k.err)
		})
	})
	if err != nil {
		cancel()
		return nil, err
	}
	s.check = check
	s.stopCheck = sync.OnceFunc(func() {
		cancel()
		s.mu.Lock()
		defer s.mu.Unlock()
		s.check = nil
		C.quorate_hold_check_free(&check)
		c.events.remove(route)
	})
	go s.answer(checking, due, max(interval, minCheckTimeout), limits.Healthy)
	return s, nil
}

// answer calls healthy whenever a check is due.
func (s *supervision) answer(checking context.Context, due <-chan struct{}, timeout time.Duration, healthy func(context.Context) error) {
	var calls checkCalls
	for {
		select {
		case <-due:
		case <-checking.Done():
		}
		if checking.Err() != nil {
			return
		}
		calls.start(checking, timeout, func(ctx, turn context.Context) {
			failure := isolated("the health check", func() error { return healthy(ctx) })
			s.mu.Lock()
			defer s.mu.Unlock()
			if turn.Err() == nil {
				C.quorate_hold_check_report(s.check, failure == nil)
			}
		})
	}
}

// native returns the options max_hold_ms and check. It must not be called after stop.
func (s *supervision) native(k *call) (C.int64_t, *C.quorate_hold_check_t) {
	if s == nil {
		return 0, nil
	}
	return milliseconds(k.seconds("MaxHold", s.maxHold)), s.check
}

func (s *supervision) hasCheck() bool { return s != nil && s.stopCheck != nil }

// stop ends the health check. Guards that still use it become unhealthy.
func (s *supervision) stop() {
	if s.hasCheck() {
		s.stopCheck()
	}
}

// stopWith stops a supervision once the handle that uses it is unreachable.
func stopWith[P any](s *supervision, user *handle[P]) {
	if s.hasCheck() {
		runtime.AddCleanup(user, (*supervision).stop, s)
	}
}
