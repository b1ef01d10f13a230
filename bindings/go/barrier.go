// Barriers and double barriers.

package quorate

// #include <quorate.h>
import "C"

import "context"

// nativeForBarrier rejects limits, which the library would ignore.
func (o HoldOptions) nativeForBarrier(k *call) *C.quorate_hold_options_t {
	if o.Limits != nil {
		k.reject("a barrier or double barrier takes no Limits")
	}
	return o.native(k, nil)
}

// Barrier blocks its waiters while it is set or held.
type Barrier struct {
	client *Client
	name   string
}

// Barrier returns a barrier without contacting a server.
func (c *Client) Barrier(name string) *Barrier { return &Barrier{c, name} }

// Name returns the barrier's name.
func (b *Barrier) Name() string { return b.name }

// Set sets the barrier until [Barrier.Remove]. It succeeds if the barrier is set already, and fails
// with [ErrConflict] if it is held.
func (b *Barrier) Set(ctx context.Context) error {
	return b.client.await(ctx, func(k *call) C.quorate_code_t {
		return C.quorate_barrier_set(b.client.handle.in(k), k.text(b.name), k.timeout, k.cancel, k.err)
	})
}

// Remove lets the waiters continue, and reports whether the barrier was set or held. A holder loses
// its hold.
func (b *Barrier) Remove(ctx context.Context) (removed bool, err error) {
	var result C.bool
	err = b.client.await(ctx, func(k *call) C.quorate_code_t {
		return C.quorate_barrier_remove(b.client.handle.in(k), k.text(b.name), k.timeout, k.cancel, pin(k, &result), k.err)
	})
	return bool(result), err
}

// Hold sets the barrier until the hold is unlocked or lost, so that it does not outlive this program.
// It fails with [ErrConflict] if the barrier is set or held.
func (b *Barrier) Hold(ctx context.Context, options *HoldOptions) (*Lock, error) {
	return asLock(b.client.acquire(ctx, func(k *call, hold **C.quorate_lock_t) C.quorate_code_t {
		return C.quorate_barrier_hold(b.client.handle.in(k), k.text(b.name), orZero(options).nativeForBarrier(k),
			k.timeout, k.cancel, hold, k.err)
	}))
}

// Wait waits until the barrier is neither set nor held.
func (b *Barrier) Wait(ctx context.Context) error { return b.wait(ctx, untilDeadline) }

// TryWait is [Barrier.Wait], but fails with [ErrTimeout] if the barrier is set or held.
func (b *Barrier) TryWait(ctx context.Context) error { return b.wait(ctx, tryOnce) }

func (b *Barrier) wait(ctx context.Context, wait waitMode) error {
	return b.client.await(ctx, func(k *call) C.quorate_code_t {
		return C.quorate_barrier_wait(b.client.handle.in(k), k.text(b.name), wait.timeout(k), k.cancel, k.err)
	})
}

// DoubleBarrier lets a fixed number of participants start and finish a round together.
type DoubleBarrier struct {
	client  *Client
	name    string
	count   int
	options HoldOptions
}

// DoubleBarrier returns a double barrier for count participants (1 to 10,000), without contacting a
// server.
func (c *Client) DoubleBarrier(name string, count int, options *HoldOptions) *DoubleBarrier {
	return &DoubleBarrier{c, name, count, orZero(options)}
}

// Name returns the double barrier's name.
func (b *DoubleBarrier) Name() string { return b.name }

// Enter waits until all participants have entered. Later arrivals wait for the next round. It fails
// with [ErrConflict] if a participant has another count.
func (b *DoubleBarrier) Enter(ctx context.Context) (*Participant, error) {
	return b.enter(ctx, untilDeadline)
}

// TryEnter is [DoubleBarrier.Enter], but fails with [ErrTimeout] unless it completes the round.
func (b *DoubleBarrier) TryEnter(ctx context.Context) (*Participant, error) {
	return b.enter(ctx, tryOnce)
}

func (b *DoubleBarrier) enter(ctx context.Context, wait waitMode) (*Participant, error) {
	g, err := b.client.acquire(ctx, func(k *call, participant **C.quorate_lock_t) C.quorate_code_t {
		return C.quorate_double_barrier_enter(b.client.handle.in(k), k.text(b.name), k.uint32(b.count, "the count"),
			b.options.nativeForBarrier(k), wait.timeout(k), k.cancel, participant, k.err)
	})
	if err != nil {
		return nil, err
	}
	return &Participant{g}, nil
}

// Participant is a member of a double barrier's round.
type Participant struct{ *guard }

// Leave leaves the round, and waits until all of its participants have left or died. If the context
// ends first, this participant has left all the same.
func (p *Participant) Leave(ctx context.Context) error {
	return p.release(ctx, func(k *call) C.quorate_code_t {
		return C.quorate_double_barrier_leave(p.handle.in(k), k.timeout, k.cancel, k.err)
	})
}

// Release leaves without waiting for the others. It does nothing after Leave, so it can be deferred.
func (p *Participant) Release(ctx context.Context) error { return p.unlock(ctx) }
