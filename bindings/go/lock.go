// Locks and semaphores, and the guard that they share with the other recipes.

package quorate

// #include <quorate.h>
import "C"

import (
	"context"
	"runtime"
	"strconv"
	"time"
	"unsafe"
)

// grant identifies a holder of a lock of any kind, or a leader.
type grant struct {
	name, key string
	token     int64
}

// Name returns the name of the lock, election or recipe.
func (g *grant) Name() string { return g.name }

// Key returns the key that represents this holder.
func (g *grant) Key() string { return g.key }

// Token returns the fencing token, which is greater than that of every earlier holder.
func (g *grant) Token() int64 { return g.token }

func (g *grant) loss() *Error {
	return newError(ErrLockLost, strconv.Quote(g.name)+" is no longer held", "stop the protected work, then acquire again")
}

// guard is a quorate_lock_t: a lock, a permit, a claim, a barrier's hold, a participant or a run.
type guard struct {
	*holding
	grant
	handle *handle[*C.quorate_lock_t]
}

// acquire awaits a call that grants a guard. The guard is nil if the call succeeds without one.
func (c *Client) acquire(ctx context.Context, request func(*call, **C.quorate_lock_t) C.quorate_code_t) (*guard, error) {
	var lock *C.quorate_lock_t
	err := c.await(ctx, func(k *call) C.quorate_code_t { return request(k, pin(k, &lock)) })
	if lock == nil {
		return nil, err
	}
	var keySize C.size_t
	key := C.quorate_lock_key(lock, &keySize)
	g := &guard{grant: grant{
		name:  C.GoString(C.quorate_lock_name(lock)),
		key:   goString(key, keySize),
		token: int64(C.quorate_lock_token(lock)),
	}}
	h := newHandle(lock, func(p *C.quorate_lock_t) { C.quorate_lock_free(&p) })
	g.handle = h
	isLost := func() bool {
		defer runtime.KeepAlive(h)
		return bool(C.quorate_lock_is_lost(h.ptr))
	}
	notify := func(k *call, queue *C.quorate_queue_t, userData unsafe.Pointer, watch **C.quorate_watch_t) C.quorate_code_t {
		return C.quorate_lock_notify(h.in(k), queue, userData, watch, k.err)
	}
	if g.holding, err = c.hold(g.loss(), isLost, notify); err != nil {
		return nil, err
	}
	return g, nil
}

// Put is [Client.Put], but fails with [ErrLockLost] and writes nothing after a loss or a release.
// The server checks that in the same transaction.
func (g *guard) Put(ctx context.Context, key string, value []byte, options *PutOptions) (*PutResult, error) {
	return g.client.put(ctx, func(k *call, result **C.quorate_put_result_t) C.quorate_code_t {
		return C.quorate_lock_put(g.handle.in(k), k.key(key), size(key), k.bytes(value), size(value),
			options.native(), k.timeout, k.cancel, result, k.err)
	})
}

// Txn is [Client.Txn], fenced like Put.
func (g *guard) Txn(ctx context.Context, txn Txn) (*TxnResult, error) {
	return g.client.commit(ctx, txn, func(k *call, built *C.quorate_txn_t, result **C.quorate_txn_result_t) C.quorate_code_t {
		return C.quorate_lock_txn(g.handle.in(k), built, k.timeout, k.cancel, result, k.err)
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
}

// Lock waits for a lock, in the order of arrival. Once the call has reached a server, it outlasts an
// outage. Locks are not reentrant.
func (c *Client) Lock(ctx context.Context, name string, options *LockOptions) (*Lock, error) {
	o := orZero(options)
	hold := HoldOptions{o.TTL}.native()
	return asLock(c.acquire(ctx, func(k *call, lock **C.quorate_lock_t) C.quorate_code_t {
		if o.Shared {
			return C.quorate_lock_shared(c.handle.in(k), k.text(name), hold, k.timeout, k.cancel, lock, k.err)
		}
		return C.quorate_lock(c.handle.in(k), k.text(name), hold, k.timeout, k.cancel, lock, k.err)
	}))
}

// TryLock is [Client.Lock], but fails with [ErrConflict] instead of waiting for other holders.
func (c *Client) TryLock(ctx context.Context, name string, options *LockOptions) (*Lock, error) {
	o := orZero(options)
	hold := HoldOptions{o.TTL}.native()
	return asLock(c.acquire(ctx, func(k *call, lock **C.quorate_lock_t) C.quorate_code_t {
		if o.Shared {
			return C.quorate_try_lock_shared(c.handle.in(k), k.text(name), hold, k.timeout, k.cancel, lock, k.err)
		}
		return C.quorate_try_lock(c.handle.in(k), k.text(name), hold, k.timeout, k.cancel, lock, k.err)
	}))
}

// Semaphore waits for one of limit permits (1 to 10,000), like [Client.Lock]. It fails with
// [ErrConflict] if the semaphore is in use with another limit.
func (c *Client) Semaphore(ctx context.Context, name string, limit int, options *HoldOptions) (*Lock, error) {
	return asLock(c.acquire(ctx, func(k *call, permit **C.quorate_lock_t) C.quorate_code_t {
		return C.quorate_semaphore(c.handle.in(k), k.text(name), k.uint32(limit, "the limit"),
			orZero(options).native(), k.timeout, k.cancel, permit, k.err)
	}))
}

// TrySemaphore is [Client.Semaphore], but fails with [ErrConflict] if no permit is free.
func (c *Client) TrySemaphore(ctx context.Context, name string, limit int, options *HoldOptions) (*Lock, error) {
	return asLock(c.acquire(ctx, func(k *call, permit **C.quorate_lock_t) C.quorate_code_t {
		return C.quorate_try_semaphore(c.handle.in(k), k.text(name), k.uint32(limit, "the limit"),
			orZero(options).native(), k.timeout, k.cancel, permit, k.err)
	}))
}
