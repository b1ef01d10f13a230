// Enforces a policy's timeout and try_timeout on one attempt.

package adapter

import (
	"context"
	"fmt"
	"time"

	"quorate.io/quorate"
)

// TimeoutError ends a call that exceeded a timeout of its policy.
type TimeoutError struct {
	setting string
	limit   time.Duration
}

func (e *TimeoutError) Error() string {
	return fmt.Sprintf("quorate: the call exceeded its policy's %s of %v", e.setting, e.limit)
}

// Timeout makes net.Error and url.Error report a timeout.
func (e *TimeoutError) Timeout() bool { return true }

// Is matches the errors of an expired context and of an SDK timeout.
func (e *TimeoutError) Is(target error) bool {
	return target == context.DeadlineExceeded || target == quorate.ErrTimeout
}

// Timeouts are the timers of one attempt. The policy's timeout runs until the end of the response, and its
// try_timeout until the response's head.
type Timeouts struct {
	// Context is the context of the attempt.
	Context context.Context
	// Stop ends Context.
	Stop context.CancelFunc
	// TooLate is set if the caller's deadline had passed before the attempt began.
	TooLate bool

	try     *time.Timer
	tryOver *TimeoutError
}

// Start starts the timers of an attempt.
func (a *Attempts) Start(ctx context.Context) *Timeouts {
	t := &Timeouts{TooLate: Expired(ctx)}
	ctx, expire := context.WithCancelCause(ctx)
	t.Context, t.Stop = ctx, func() { expire(nil) }
	if a.first.Timeout() > 0 {
		left, _ := a.Remaining()
		// A deadline rather than a timer, so that gRPC sends it to the server.
		limited, cancel := context.WithTimeoutCause(ctx, left, &TimeoutError{"timeout", a.first.Timeout()})
		t.Context, t.Stop = limited, func() { cancel(); expire(nil) }
	}
	if limit := a.first.TryTimeout(); limit > 0 {
		t.tryOver = &TimeoutError{"try_timeout", limit}
		t.try = time.AfterFunc(limit, func() { expire(t.tryOver) })
		context.AfterFunc(ctx, func() { t.try.Stop() })
	}
	return t
}

// Responded stops the try_timeout, because the head of the response has arrived. It fails if that is too late.
func (t *Timeouts) Responded() error {
	if t.try == nil || t.try.Stop() {
		return nil
	}
	<-t.Context.Done()
	return context.Cause(t.Context)
}

// Exceeded returns the policy's timeout that has ended the attempt, or nil.
func (t *Timeouts) Exceeded() *TimeoutError {
	exceeded, _ := context.Cause(t.Context).(*TimeoutError)
	return exceeded
}

// Expired reports whether the deadline of ctx has passed, which ctx itself may notice a little later.
func Expired(ctx context.Context) bool {
	deadline, limited := ctx.Deadline()
	return limited && !time.Now().Before(deadline)
}
