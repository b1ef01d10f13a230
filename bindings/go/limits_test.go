// Hold limits, which no conformance scenario covers: each SDK runs the health check in its own way.

package quorate_test

import (
	"context"
	"errors"
	"runtime"
	"sync/atomic"
	"testing"
	"time"

	"quorate.io/quorate"
	kit "quorate.io/quorate/internal/testkit"
)

// A holder acquires one kind of guard, and calls work with the context that a loss ends.
type holder func(ctx context.Context, client *quorate.Client, name string, limits *quorate.HoldLimits, work func(context.Context)) error

type contextGuard interface {
	Context(context.Context) (context.Context, context.CancelFunc)
}

func under[G contextGuard](ctx context.Context, guard G, release func(G, context.Context) error, work func(context.Context)) error {
	held, cancel := guard.Context(ctx)
	defer cancel()
	work(held)
	if err := release(guard, ctx); !errors.Is(err, quorate.ErrLockLost) {
		return errors.Join(errors.New("the release reported no loss"), err)
	}
	return nil
}

// oneTurn runs a loop until its first job has returned.
func oneTurn[G any](ctx context.Context, run func(context.Context, func(context.Context, G) error) error, work func(context.Context)) error {
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	err := run(ctx, func(ctx context.Context, _ G) error {
		defer stop()
		work(ctx)
		return ctx.Err()
	})
	if errors.Is(err, context.Canceled) {
		return nil
	}
	return err
}

func filledQueue(ctx context.Context, client *quorate.Client, name string, limits *quorate.HoldLimits) *quorate.Queue {
	queue := kit.Must(client.Queue(name, &quorate.QueueOptions{Limits: limits}))
	kit.Must(queue.Put(ctx, nil, nil))
	return queue
}

var holders = map[string]holder{
	"lock": func(ctx context.Context, client *quorate.Client, name string, limits *quorate.HoldLimits, work func(context.Context)) error {
		return under(ctx, kit.Must(client.Lock(ctx, name, &quorate.LockOptions{Limits: limits})), (*quorate.Lock).Unlock, work)
	},
	"permit": func(ctx context.Context, client *quorate.Client, name string, limits *quorate.HoldLimits, work func(context.Context)) error {
		return under(ctx, kit.Must(client.TrySemaphore(ctx, name, 2, &quorate.HoldOptions{Limits: limits})), (*quorate.Lock).Unlock, work)
	},
	"leadership": func(ctx context.Context, client *quorate.Client, name string, limits *quorate.HoldLimits, work func(context.Context)) error {
		election := client.Election(name, &quorate.HoldOptions{Limits: limits})
		return under(ctx, kit.Must(election.Campaign(ctx, nil)), (*quorate.Leadership).Resign, work)
	},
	"claim": func(ctx context.Context, client *quorate.Client, name string, limits *quorate.HoldLimits, work func(context.Context)) error {
		return under(ctx, kit.Must(filledQueue(ctx, client, name, limits).Claim(ctx)), (*quorate.Claim).Release, work)
	},
	"run": func(ctx context.Context, client *quorate.Client, name string, limits *quorate.HoldLimits, work func(context.Context)) error {
		once := client.Once(name, &quorate.HoldOptions{Limits: limits})
		return under(ctx, kit.Must(once.Acquire(ctx, time.Now())), (*quorate.Run).Release, work)
	},
	"leader's job": func(ctx context.Context, client *quorate.Client, name string, limits *quorate.HoldLimits, work func(context.Context)) error {
		return oneTurn(ctx, func(ctx context.Context, job func(context.Context, *quorate.Leadership) error) error {
			return client.Election(name, &quorate.HoldOptions{Limits: limits}).Run(ctx, nil, job)
		}, work)
	},
	"queue's job": func(ctx context.Context, client *quorate.Client, name string, limits *quorate.HoldLimits, work func(context.Context)) error {
		return oneTurn(ctx, func(ctx context.Context, job func(context.Context, *quorate.Claim) error) error {
			return filledQueue(ctx, client, name, limits).Run(ctx, nil, job)
		}, work)
	},
	"schedule's job": func(ctx context.Context, client *quorate.Client, name string, limits *quorate.HoldLimits, work func(context.Context)) error {
		return oneTurn(ctx, client.Schedule(name, "1s", &quorate.ScheduleOptions{Limits: limits}).Run, work)
	},
	"partition's job": func(ctx context.Context, client *quorate.Client, name string, limits *quorate.HoldLimits, work func(context.Context)) error {
		return oneTurn(ctx, kit.Must(client.Partitions(name, &quorate.PartitionsOptions{Count: new(1), Limits: limits})).Run, work)
	},
}

// forEveryGuard runs test for all holders at once, and then requires that no health check remains.
func forEveryGuard(t *testing.T, test func(hold func(*quorate.HoldLimits, func(context.Context)) error) error) {
	client, results := open(t), map[string]<-chan error{}
	for kind, hold := range holders {
		results[kind] = inBackground(func() error {
			return test(func(limits *quorate.HoldLimits, work func(context.Context)) error {
				return hold(t.Context(), client, t.Name()+"/"+kind, limits, work)
			})
		})
	}
	for kind, result := range results {
		if err := <-result; err != nil {
			t.Errorf("%s: %v", kind, err)
		}
	}
	kit.Eventually(t, "the checks have ended", func() bool { runtime.GC(); return quorate.Routes(client) == 0 })
}

func awaitLoss(ctx context.Context) error {
	select {
	case <-ctx.Done():
	case <-time.After(time.Minute):
	}
	if !errors.Is(context.Cause(ctx), quorate.ErrLockLost) {
		return errors.New("the guard was not lost")
	}
	return nil
}

func TestTheLongestHoldEndsEveryGuard(t *testing.T) {
	forEveryGuard(t, func(hold func(*quorate.HoldLimits, func(context.Context)) error) error {
		result := errors.New("the work did not start")
		err := hold(&quorate.HoldLimits{MaxHold: 50 * time.Millisecond}, func(ctx context.Context) { result = awaitLoss(ctx) })
		return errors.Join(err, result)
	})
}

func TestEveryGuardLastsUntilItsHealthCheckFails(t *testing.T) {
	forEveryGuard(t, func(hold func(*quorate.HoldLimits, func(context.Context)) error) error {
		var broken atomic.Bool
		checked := make(chan struct{})
		limits := &quorate.HoldLimits{Interval: 10 * time.Millisecond, Healthy: func(context.Context) error {
			if broken.Load() {
				return errors.New("no database")
			}
			select {
			case checked <- struct{}{}:
			default:
			}
			return nil
		}}
		result := errors.New("the work did not start")
		err := hold(limits, func(ctx context.Context) {
			collectGarbage()
			for range 3 {
				select {
				case <-checked:
				case <-ctx.Done():
					result = errors.New("the guard was lost while it was healthy")
					return
				}
			}
			broken.Store(true)
			result = awaitLoss(ctx)
		})
		return errors.Join(err, result)
	})
}

func TestAHungHolderIsReplaced(t *testing.T) {
	client := open(t)
	options := quorate.LockOptions{TTL: time.Second, Limits: &quorate.HoldLimits{MaxHold: time.Millisecond}}
	hung := kit.Must(client.Lock(t.Context(), t.Name(), &options))
	check(t, kit.Must(open(t).Lock(t.Context(), t.Name(), nil)).Unlock(t.Context()))
	kit.Equal(t, "lost", hung.IsLost(), true)
}

func TestAHoldCheckThatDoesNotReturnFails(t *testing.T) {
	client := open(t)
	for _, healthy := range []func(context.Context) error{
		func(context.Context) error { panic("no database") },
		func(context.Context) error { runtime.Goexit(); return nil },
	} {
		_, err := client.TryLock(t.Context(), t.Name(), &quorate.LockOptions{Limits: &quorate.HoldLimits{Healthy: healthy}})
		matches(t, err, quorate.ErrFailedPrecondition)
	}
	kit.Equal(t, "routes", quorate.Routes(client), 0)
}

func TestInvalidLimitsAreRejected(t *testing.T) {
	client, healthy := open(t), func(context.Context) error { return nil }
	for _, limits := range []quorate.HoldLimits{{MaxHold: 30}, {MaxHold: -time.Millisecond}, {Healthy: healthy, Interval: 3}} {
		_, err := client.Lock(t.Context(), t.Name(), &quorate.LockOptions{Limits: &limits})
		matches(t, err, quorate.ErrInvalidArgument)
	}
	_, err := client.Barrier(t.Name()).Hold(t.Context(), &quorate.HoldOptions{Limits: &quorate.HoldLimits{MaxHold: time.Hour}})
	matches(t, err, quorate.ErrInvalidArgument)
}
