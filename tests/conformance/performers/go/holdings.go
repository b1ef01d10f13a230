// Commands for locks, elections and leases.

package main

import (
	"context"
	"errors"
	"slices"

	"quorate.io/quorate"
)

func init() {
	define(map[string]operation{
		"lock": func(ctx context.Context, a arguments, out fields) {
			wait, try := lockCalls(a)
			hold(a, out, waitOrTry(ctx, a, wait, func(ctx context.Context) (*quorate.Lock, error) {
				lock, err := try(ctx)
				// Go has no lock with a timeout of 0 but this one, whose error has another code.
				if errors.Is(err, quorate.ErrConflict) {
					panic(failure{string(quorate.ErrTimeout), true, err.Error()})
				}
				return lock, err
			}))
		},
		"try_lock": func(ctx context.Context, a arguments, out fields) {
			_, try := lockCalls(a)
			hold(a, out, must(try(ctx)))
		},
		"unlock": func(ctx context.Context, a arguments, _ fields) {
			holding := named[any](a, "holding")
			if lock, ok := holding.(*quorate.Lock); ok {
				check(lock.Unlock(ctx))
			} else {
				check(holding.(interface{ Release(context.Context) error }).Release(ctx))
			}
		},
		"campaign": func(ctx context.Context, a arguments, out fields) {
			election, value := client(a).Election(a.needed("name"), holdOptions(a)), a.bytes("value")
			hold(a, out, waitOrTry(ctx, a, with(election.Campaign, value), with(election.TryCampaign, value)))
		},
		"proclaim": func(ctx context.Context, a arguments, _ fields) {
			check(named[*quorate.Leadership](a, "holding").Proclaim(ctx, a.bytes("value")))
		},
		"resign": func(ctx context.Context, a arguments, _ fields) {
			check(named[*quorate.Leadership](a, "holding").Resign(ctx))
		},
		"leader": func(ctx context.Context, a arguments, out fields) {
			if leader := must(client(a).Election(a.needed("name"), nil).Leader(ctx)); leader != nil {
				out.leader(*leader)
			} else {
				out.set("none", true)
			}
		},
		"lease": func(ctx context.Context, a arguments, out fields) {
			lease := must(client(a).Lease(ctx, a.duration("ttl_ms")))
			bind(a, lease)
			out.set("id", lease.ID(), "ttl_ms", lease.TTL())
		},
		"lease_time_to_live": func(ctx context.Context, a arguments, out fields) {
			if info := must(client(a).LeaseTimeToLive(ctx, a.int64("id"))); info != nil {
				slices.Sort(info.Keys)
				out.set("ttl_ms", info.Remaining, "granted_ms", info.Granted, "keys", info.Keys)
			} else {
				out.set("none", true)
			}
		},
		"revoke": func(ctx context.Context, a arguments, _ fields) {
			check(named[*quorate.Lease](a, "holding").Revoke(ctx))
		},
		"held": func(_ context.Context, a arguments, out fields) {
			h := named[holding](a, "holding")
			out.set("lost", h.IsLost())
			if g, ok := h.(guard); ok {
				out.set("token", g.Token())
			}
		},
		"wait_lost": func(ctx context.Context, a arguments, out fields) {
			h := named[holding](a, "holding")
			out.set("value", must(limited(ctx, a, func(ctx context.Context) (bool, error) {
				held, cancel := h.Context(ctx)
				defer cancel()
				<-held.Done()
				if errors.Is(ctx.Err(), context.Canceled) {
					fail(string(quorate.ErrCancelled), ctx.Err().Error())
				}
				return h.IsLost(), nil
			})))
		},
	})
}

type holding interface {
	IsLost() bool
	Context(context.Context) (context.Context, context.CancelFunc)
}

type guard interface {
	Key() string
	Token() int64
}

func hold(a arguments, out fields, g guard) {
	bind(a, g)
	out.set("token", g.Token(), "key", g.Key())
}

func holdOptions(a arguments) *quorate.HoldOptions { return &quorate.HoldOptions{TTL: a.ttl()} }

// with fixes the argument of a method, for waitOrTry.
func with[A, T any](method func(context.Context, A) (T, error), argument A) func(context.Context) (T, error) {
	return func(ctx context.Context) (T, error) { return method(ctx, argument) }
}

func lockCalls(a arguments) (wait, try func(context.Context) (*quorate.Lock, error)) {
	c, name := client(a), a.needed("name")
	if a.has("limit") {
		limit, options := a.int("limit"), holdOptions(a)
		return func(ctx context.Context) (*quorate.Lock, error) { return c.Semaphore(ctx, name, limit, options) },
			func(ctx context.Context) (*quorate.Lock, error) { return c.TrySemaphore(ctx, name, limit, options) }
	}
	options := &quorate.LockOptions{TTL: a.ttl(), Shared: a.flag("shared")}
	return func(ctx context.Context) (*quorate.Lock, error) { return c.Lock(ctx, name, options) },
		func(ctx context.Context) (*quorate.Lock, error) { return c.TryLock(ctx, name, options) }
}
