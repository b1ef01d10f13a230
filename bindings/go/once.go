// Running a scheduled job on one of several replicas.

package quorate

// #include <quorate.h>
import "C"

import (
	"context"
	"time"
)

// Once is a job that several replicas schedule, and that one of them runs at each scheduled time.
// All replicas must pass the same time to the millisecond: that of the schedule, not the clock.
type Once struct {
	client  *Client
	name    string
	options HoldOptions
}

// Once returns a job without contacting a server. The options apply to its runs.
func (c *Client) Once(name string, options *HoldOptions) *Once {
	return &Once{c, name, orZero(options)}
}

// Name returns the job's name.
func (o *Once) Name() string { return o.name }

// Run acquires the run of a scheduled time, calls job, and records the run as done. It reports
// whether it called job, which it does not if that time is done. The job's context also ends if the
// run is lost. If the job fails or panics, another replica takes over.
func (o *Once) Run(ctx context.Context, scheduled time.Time, job func(context.Context, *Run) error) (ran bool, err error) {
	run, err := o.Acquire(ctx, scheduled)
	if run == nil {
		return false, err
	}
	// The job's outcome is recorded even if ctx has ended. The request timeout bounds that.
	uncancelled := context.WithoutCancel(ctx)
	defer run.Release(uncancelled)
	C.quorate_lock_set_scoped(run.handle.ptr)
	ctx, cancel := run.Context(ctx)
	defer cancel()
	if err := job(ctx, run); err != nil {
		return true, err
	}
	return true, run.Done(uncancelled)
}

// Acquire returns the run of a scheduled time, or nil if that time is done. It waits while another
// replica has the run, and fails with [ErrOutOfRange] if the time is older than the job's records.
func (o *Once) Acquire(ctx context.Context, scheduled time.Time) (*Run, error) {
	return o.acquire(ctx, scheduled, untilDeadline)
}

// TryAcquire is [Once.Acquire], but fails with [ErrTimeout] if another replica has the run.
func (o *Once) TryAcquire(ctx context.Context, scheduled time.Time) (*Run, error) {
	return o.acquire(ctx, scheduled, tryOnce)
}

func (o *Once) acquire(ctx context.Context, scheduled time.Time, wait waitMode) (*Run, error) {
	g, err := o.client.acquireLimited(ctx, o.options, func(k *call, hold *C.quorate_hold_options_t, run **C.quorate_lock_t) C.quorate_code_t {
		return C.quorate_once_acquire(o.client.handle.in(k), k.text(o.name), C.int64_t(scheduled.UnixMilli()),
			hold, wait.timeout(k), k.cancel, run, k.err)
	})
	if g == nil {
		return nil, err
	}
	return &Run{g}, nil
}

// Run is the exclusive right to run a job for one scheduled time. If it is released or lost before
// [Run.Done], another replica takes over.
type Run struct{ *guard }

// Done records the run as done. After [ErrLockLost], another replica may repeat the job. If the
// context ends first, call Done again for the result.
func (r *Run) Done(ctx context.Context) error {
	return r.release(ctx, func(k *call) C.quorate_code_t {
		return C.quorate_once_done(r.handle.in(k), k.timeout, k.cancel, k.err)
	})
}

// Release leaves the run to another replica. It does nothing after Done, so it can be deferred.
func (r *Run) Release(ctx context.Context) error { return r.unlock(ctx) }
