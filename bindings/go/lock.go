// Locks and semaphores, and the guard that they share with the other recipes.

package quorate

// #include <quorate.h>
import "C"

import (
	"context"
	"strconv"
	"time"
	"unsafe"
)

// guard is a quorate_lock_t: a lock, a permit, leadership, a claim, a barrier's hold, a participant, a run or a partition.
type guard struct {
	*holding
	handle    *handle[*C.quorate_lock_t]
	name, key string
	token     int64
}

var guardType = holdingType[*C.quorate_lock_t]{
	free:   func(p *C.quorate_lock_t) { C.quorate_lock_abandon(&p) },
	isLost: func(p *C.quorate_lock_t) C.bool { return C.quorate_lock_is_lost(p) },
	notify: func(k *call, p *C.quorate_lock_t, queue *C.quorate_queue_t, userData unsafe.Pointer, watch **C.quorate_watch_t) C.quorate_code_t {
		return C.quorate_lock_notify(p, queue, userData, watch, k.err)
	},
}

// acquire awaits a call that grants a guard. The guard is nil if the call succeeds without one.
func (c *Client) acquire(ctx context.Context, request func(*call, **C.quorate_lock_t) C.quorate_code_t) (*guard, error) {
	var lock *C.quorate_lock_t
	err := c.await(ctx, func(k *call) C.quorate_code_t { return request(k, pin(k, &lock)) })
	if lock == nil {
		return nil, err
	}
	return c.newGuard(guardType.own(lock))
}

// holdRequest is a C call that takes hold options and grants a guard.
type holdRequest func(k *call, hold *C.quorate_hold_options_t, lock **C.quorate_lock_t) C.quorate_code_t

// acquireLimited is acquire under the limits in options.
func (c *Client) acquireLimited(ctx context.Context, options HoldOptions, request holdRequest) (*guard, error) {
	limits, err := c.supervise(options.Limits)
	if err != nil {
		return nil, err
	}
	g, err := c.acquire(ctx, func(k *call, lock **C.quorate_lock_t) C.quorate_code_t {
		return request(k, options.native(k, limits), lock)
	})
	if g == nil {
		limits.stop()
		return nil, err
	}
	// The supervision ends when the guard is released or unreachable. A loss is too early: the library keeps a lost
	// run renewed while its job is healthy.
	g.afterRelease = limits.stop
	stopWith(limits, g.handle)
	return g, nil
}

func (c *Client) newGuard(held *handle[*C.quorate_lock_t]) (g *guard, err error) {
	lock := held.ptr
	var keySize C.size_t
	key := C.quorate_lock_key(lock, &keySize)
	g = &guard{handle: held}
	g.name, g.key, g.token = C.GoString(C.quorate_lock_name(lock)), goString(key, keySize), int64(C.quorate_lock_token(lock))
	loss := newError(ErrLockLost, strconv.Quote(g.name)+" is no longer held", "stop the protected work, then acquire again")
	if g.holding, err = guardType.track(c, held, loss); err != nil {
		return nil, err
	}
	return g, nil
}

// Name returns the name of the lock, election or recipe.
func (g *guard) Name() string { return g.name }

// Key returns the key that represents this holder.
func (g *guard) Key() string { return g.key }

// Token returns the fencing token, which is greater than that of every earlier holder.
func (g *guard) Token() int64 { return g.token }

// Put is [Client.Put], but fails with [ErrLockLost] and writes nothing after a loss or a release.
// The server checks that in the same transaction.
func (g *guard) Put(ctx context.Context, key string, value []byte, options *PutOptions) (*PutResult, error) {
	return g.client.put(ctx, key, value, options, func(k *call, p putArguments, result **C.quorate_put_result_t) C.quorate_code_t {
		return C.quorate_lock_put(g.handle.in(k), p.key, p.keySize, p.value, p.valueSize, p.options, k.timeout, k.cancel, result, k.err)
	})
}

// Txn is [Client.Txn], fenced like Put.
func (g *guard) Txn(ctx context.Context, txn Txn) (*TxnResult, error) {
	return g.client.commit(ctx, txn, func(k *call, txn *C.quorate_txn_t, result **C.quorate_txn_result_t) C.quorate_code_t {
		return C.quorate_lock_txn(g.handle.in(k), txn, k.timeout, k.cancel, result, k.err)
	})
}

func (g *guard) unlock(ctx context.Context) error {
	return g.release(ctx, func(k *call) C.quorate_code_t {
		return C.quorate_lock_unlock(g.handle.in(k), k.timeout, k.cancel, k.err)
	})
}

// Lock is a held lock, a semaphore's permit or a barrier's hold. It is renewed in the background
// until it is unlocked or lost, or its client is closed.
type Lock struct{ *guard }

func asLock(g *guard, err error) (*Lock, error) {
	if err != nil {
		return nil, err
	}
	return &Lock{g}, nil
}

// Unlock releases the lock, and fails with [ErrLockLost] if it had been lost. Unlocking again does
// nothing.
func (l *Lock) Unlock(ctx context.Context) error { return l.unlock(ctx) }

// LockOptions are the options of [Client.Lock] and [Client.TryLock].
type LockOptions struct {
	// TTL is as in [HoldOptions].
	TTL time.Duration
	// Shared takes the lock as a reader, which excludes only writers. A reader waits for the writers
	// that arrived before it.
	Shared bool
	// Limits end the hold although this program is alive.
	Limits *HoldLimits
}

// Lock waits for a lock, in the order of arrival. Once the call has reached a server, it outlasts an
// outage. Locks are not reentrant.
func (c *Client) Lock(ctx context.Context, name string, options *LockOptions) (*Lock, error) {
	o := orZero(options)
	return asLock(c.acquireLimited(ctx, HoldOptions{o.TTL, o.Limits}, func(k *call, hold *C.quorate_hold_options_t, lock **C.quorate_lock_t) C.quorate_code_t {
		if o.Shared {
			return C.quorate_lock_shared(c.handle.in(k), k.text(name), hold, k.timeout, k.cancel, lock, k.err)
		}
		return C.quorate_lock(c.handle.in(k), k.text(name), hold, k.timeout, k.cancel, lock, k.err)
	}))
}

// TryLock is [Client.Lock], but fails with [ErrConflict] instead of waiting for other holders.
func (c *Client) TryLock(ctx context.Context, name string, options *LockOptions) (*Lock, error) {
	o := orZero(options)
	return asLock(c.acquireLimited(ctx, HoldOptions{o.TTL, o.Limits}, func(k *call, hold *C.quorate_hold_options_t, lock **C.quorate_lock_t) C.quorate_code_t {
		if o.Shared {
			return C.quorate_try_lock_shared(c.handle.in(k), k.text(name), hold, k.timeout, k.cancel, lock, k.err)
		}
		return C.quorate_try_lock(c.handle.in(k), k.text(name), hold, k.timeout, k.cancel, lock, k.err)
	}))
}

// Semaphore waits for one of limit permits (1 to 10,000), like [Client.Lock]. It fails with
// [ErrConflict] if the semaphore is in use with another limit.
func (c *Client) Semaphore(ctx context.Context, name string, limit int, options *HoldOptions) (*Lock, error) {
	return asLock(c.acquireLimited(ctx, orZero(options), func(k *call, hold *C.quorate_hold_options_t, permit **C.quorate_lock_t) C.quorate_code_t {
		return C.quorate_semaphore(c.handle.in(k), k.text(name), k.uint32(limit, "the limit"), hold, k.timeout, k.cancel, permit, k.err)
	}))
}

// TrySemaphore is [Client.Semaphore], but fails with [ErrConflict] if no permit is free.
func (c *Client) TrySemaphore(ctx context.Context, name string, limit int, options *HoldOptions) (*Lock, error) {
	return asLock(c.acquireLimited(ctx, orZero(options), func(k *call, hold *C.quorate_hold_options_t, permit **C.quorate_lock_t) C.quorate_code_t {
		return C.quorate_try_semaphore(c.handle.in(k), k.text(name), k.uint32(limit, "the limit"), hold, k.timeout, k.cancel, permit, k.err)
	}))
}
