// The worker loop of a queue.

package quorate

// #include <quorate.h>
import "C"

import (
	"context"
	"time"
	"unsafe"

	"quorate.io/quorate/internal/callcontext"
)

// QueueRunOptions are the options of [Queue.Run].
type QueueRunOptions struct {
	// Concurrency is how many items are worked on at once: 1 to 1,024. The default is 1.
	Concurrency int
	// RetryDelay is the delay of an item after its first failure. It doubles with each delivery, and a
	// random part of up to half is taken off. 0 returns the item at once. The default is 1 s.
	RetryDelay *time.Duration
	// MaxRetryDelay is the limit of that doubling. The default is 5 min.
	MaxRetryDelay time.Duration
}

func (o QueueRunOptions) native(k *call) *C.quorate_work_run_options_t {
	to := new(C.quorate_work_run_options_t)
	C.quorate_work_run_options_init(to, C.sizeof_quorate_work_run_options_t)
	if o.Concurrency != 0 {
		to.concurrency = C.int64_t(o.Concurrency)
	}
	k.setOptional(&to.retry_delay_ms, "RetryDelay", o.RetryDelay)
	setDuration(&to.max_retry_delay_ms, k.seconds("MaxRetryDelay", o.MaxRetryDelay))
	return to
}

// Run calls job for each item, through any outage. A nil result acknowledges the item. An error or a
// panic is logged and becomes the item's LastError, and the item returns after its retry delay. The
// job may also acknowledge or release the claim itself. Its context ends if the claim is lost.
//
// When ctx ends, the items in hand are finished, and Run returns nil. It fails with [ErrClosed], or
// with an error that a retry cannot cure.
func (q *Queue) Run(ctx context.Context, options *QueueRunOptions, job func(context.Context, *Claim) error) error {
	if job == nil {
		return nilJob()
	}
	loop := func(k *call, userData unsafe.Pointer) C.quorate_code_t {
		return C.quorate_work_queue_run(q.handle.in(k), orZero(options).native(k), k.cancel, workJob, userData, k.err)
	}
	return q.client.runGuarded(ctx, loop, func(ctx context.Context, g *guard, t turn) error {
		claim := &Claim{g, convertItem(t.item)}
		if claim.Item.Traceparent != "" {
			values := callcontext.From(ctx)
			values.Traceparent, values.Tracestate = claim.Item.Traceparent, ""
			ctx = callcontext.With(ctx, values)
		}
		return job(ctx, claim)
	})
}
