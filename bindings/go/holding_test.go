package quorate_test

import (
	"context"
	"errors"
	"runtime"
	"testing"
	"time"

	"quorate.io/quorate"
	kit "quorate.io/quorate/internal/testkit"
)

// collectGarbage returns when the cleanups of an earlier collection have had their turn.
func collectGarbage() {
	for range 3 {
		collected := make(chan struct{})
		runtime.AddCleanup(new(*int), func(done chan struct{}) { close(done) }, collected)
		runtime.GC()
		<-collected
	}
}

func TestTheGarbageCollectorReleasesNothing(t *testing.T) {
	client, ctx := open(t), t.Context()
	kit.Must(client.Lock(ctx, t.Name()+"/lock", nil))
	kit.Must(client.Election(t.Name()+"/election", nil).Campaign(ctx, nil))
	lease := kit.Must(client.Lease(ctx, time.Minute)).ID()
	kit.Must(client.Put(ctx, t.Name()+"/key", nil, &quorate.PutOptions{Lease: lease}))

	collectGarbage()
	// A release in the background would have started before this one.
	check(t, kit.Must(client.Lock(ctx, t.Name()+"-later", nil)).Unlock(ctx))
	if count := countKeys(t, client, t.Name()+"/"); count != 3 {
		t.Errorf("%d of 3 keys remain", count)
	}
}

func TestALossEndsTheContext(t *testing.T) {
	client := open(t)
	lock := kit.Must(client.Lock(t.Context(), t.Name(), nil))
	ctx, cancel := lock.Context(t.Context())
	defer cancel()

	kit.Must(client.Delete(t.Context(), lock.Key()))
	<-lock.Lost()
	<-ctx.Done()
	matches(t, context.Cause(ctx), quorate.ErrLockLost)
	_, err := client.Put(ctx, t.Name(), nil, nil)
	matches(t, err, quorate.ErrCancelled, quorate.ErrLockLost)

	late, cancel := lock.Context(t.Context())
	defer cancel()
	matches(t, context.Cause(late), quorate.ErrLockLost)
	matches(t, lock.Unlock(t.Context()), quorate.ErrLockLost)
}

func TestAReleaseEndsTheContextButIsNoLoss(t *testing.T) {
	client := open(t)
	lock := kit.Must(client.Lock(t.Context(), t.Name(), nil))
	ctx, cancel := lock.Context(t.Context())
	defer cancel()

	check(t, lock.Unlock(ctx))
	<-ctx.Done()
	matches(t, context.Cause(ctx), context.Canceled)
	check(t, lock.Unlock(t.Context()))
	check(t, client.Close())
	if lock.IsLost() {
		t.Error("the lock counts as lost")
	}
}

func TestAJobThatFailsOrPanicsIsRunAgain(t *testing.T) {
	once, scheduled := open(t).Once(t.Name(), nil), time.Date(2030, 1, 31, 2, 0, 0, 0, time.UTC)
	failure := errors.New("the job failed")
	_, err := once.Run(t.Context(), scheduled, func(context.Context, *quorate.Run) error { return failure })
	matches(t, err, failure)

	func() {
		defer func() { matches(t, recover().(error), failure) }()
		once.Run(t.Context(), scheduled, func(context.Context, *quorate.Run) error { panic(failure) })
	}()

	// A job that succeeds is recorded although its context has ended.
	ctx, cancel := context.WithCancel(t.Context())
	succeed := func(context.Context, *quorate.Run) error { cancel(); return nil }
	if !kit.Must(once.Run(ctx, scheduled, succeed)) || kit.Must(once.Run(t.Context(), scheduled, succeed)) {
		t.Error("the job did not run exactly once more")
	}
}

func TestCloseLeavesTheReleaseToTheProgram(t *testing.T) {
	client, rival, ctx := open(t), open(t), t.Context()
	lock := func(name string) *quorate.Lock {
		return kit.Must(client.Lock(ctx, t.Name()+name, &quorate.LockOptions{TTL: time.Hour}))
	}
	unlocked, derived := lock("/unlocked"), lock("/derived")
	lock("/unreachable")
	work, cancel := derived.Context(ctx)
	defer cancel()

	check(t, client.Close())
	<-work.Done()
	collectGarbage()
	kit.Equal(t, "locks after the close", countKeys(t, rival, t.Name()+"/"), 3)
	matches(t, unlocked.Unlock(ctx), quorate.ErrLockLost)
	check(t, kit.Must(rival.Lock(ctx, unlocked.Name(), nil)).Unlock(ctx))
	kit.Equal(t, "locks after the unlock", countKeys(t, rival, t.Name()+"/"), 2)
}
