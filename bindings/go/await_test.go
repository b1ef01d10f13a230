package quorate_test

import (
	"context"
	"errors"
	"os"
	"runtime"
	"runtime/pprof"
	"testing"
	"time"

	"quorate.io/quorate"
)

func TestTenThousandWaitersShareFewThreads(t *testing.T) {
	const waiters = 10_000
	client := open(t)
	check(t, client.Connected(t.Context()))
	// These calls share one subscription, so they cost the server almost nothing.
	resume := server.Pause()
	defer resume()

	before := pprof.Lookup("threadcreate").Count()
	results := make(chan error, waiters)
	for range waiters {
		go func() {
			_, err := client.Discover(t.Context(), "crowded")
			results <- err
		}()
	}
	eventually(t, "all are waiting", func() bool { return quorate.Routes(client)+len(results) == waiters })
	if len(results) > 0 {
		t.Fatalf("a waiter returned early: %v", <-results)
	}
	resume()
	for range waiters {
		check(t, <-results)
	}
	created := pprof.Lookup("threadcreate").Count() - before
	t.Logf("%d threads were created", created)
	if limit := 4*runtime.GOMAXPROCS(0) + 16; created > limit {
		t.Errorf("%d threads were created, want at most %d", created, limit)
	}
}

func TestCancellingAtTheGrantReleasesTheLock(t *testing.T) {
	holder, waiter := open(t), open(t)
	held := must(holder.Lock(t.Context(), t.Name(), nil))
	ctx, cancel := context.WithCancel(t.Context())
	result := inBackground(func() error {
		_, err := waiter.Lock(ctx, t.Name(), nil)
		return err
	})
	eventually(t, "the waiter is queued", func() bool { return countKeys(t, holder, t.Name()+"/") == 2 })
	quorate.ReplaceCompletions(waiter, cancel)
	check(t, held.Unlock(t.Context()))

	matches(t, <-result, quorate.ErrCancelled, context.Canceled)
	eventually(t, "the lock is free", func() bool { return countKeys(t, holder, t.Name()+"/") == 0 })
}

func TestCancellingAtTheGrantDoesNotCountADelivery(t *testing.T) {
	producer, consumer := must(open(t).Queue(t.Name(), nil)), open(t)
	ctx, cancel := context.WithCancel(t.Context())
	result := inBackground(func() error {
		_, err := must(consumer.Queue(t.Name(), nil)).Claim(ctx)
		return err
	})
	eventually(t, "the consumer waits", func() bool { return must(producer.Status(t.Context())).Waiting == 1 })
	quorate.ReplaceCompletions(consumer, cancel)
	must(producer.Put(t.Context(), []byte("job"), nil))

	matches(t, <-result, quorate.ErrCancelled)
	if item := must(producer.Claim(t.Context())).Item; item.Deliveries != 1 {
		t.Errorf("got %+v, want the first delivery", item)
	}
}

func TestCancellingAtAnyMomentLeaksNoLock(t *testing.T) {
	client := open(t)
	started := time.Now()
	check(t, must(client.Lock(t.Context(), t.Name(), nil)).Unlock(t.Context()))
	span := time.Since(started)

	const steps = 30
	for step := range time.Duration(steps) {
		ctx, cancel := context.WithCancel(t.Context())
		time.AfterFunc(span*step/steps, cancel)
		if lock, err := client.Lock(ctx, t.Name(), nil); err == nil {
			check(t, lock.Unlock(t.Context()))
		} else {
			matches(t, err, quorate.ErrCancelled)
		}
	}
	eventually(t, "the lock is free", func() bool { return countKeys(t, client, t.Name()+"/") == 0 })
	if routes := quorate.Routes(client); routes != 0 {
		t.Errorf("%d routes remain", routes)
	}
}

func TestContextErrors(t *testing.T) {
	client := open(t)
	must(client.Lock(t.Context(), t.Name(), nil))

	ctx, cancel := context.WithTimeout(t.Context(), 20*time.Millisecond)
	defer cancel()
	_, err := client.Lock(ctx, t.Name(), nil)
	matches(t, err, quorate.ErrTimeout, context.DeadlineExceeded)
	if !os.IsTimeout(err) {
		t.Errorf("os.IsTimeout(%v) is false", err)
	}

	cause := errors.New("shutting down")
	ctx, cancelWith := context.WithCancelCause(t.Context())
	cancelWith(cause)
	_, err = client.Put(ctx, t.Name(), nil, nil)
	matches(t, err, quorate.ErrCancelled, context.Canceled, cause)
	if kv := must(client.Get(t.Context(), t.Name(), nil)); kv != nil {
		t.Errorf("a call with a cancelled context wrote %+v", kv)
	}
}

func TestReleasingStartsWithACancelledContext(t *testing.T) {
	client := open(t)
	cancelled, cancel := context.WithCancel(t.Context())
	cancel()

	lock := must(client.Lock(t.Context(), t.Name()+"/lock", nil))
	lock.Unlock(cancelled)
	eventually(t, "the lock is free", func() bool { return countKeys(t, client, lock.Key()) == 0 })
	runtime.KeepAlive(lock)

	queue := must(client.Queue(t.Name()+"/queue", nil))
	must(queue.Put(t.Context(), nil, nil))
	claim := must(queue.Claim(t.Context()))
	claim.Ack(cancelled)
	eventually(t, "the item is gone", func() bool {
		return *must(queue.Status(t.Context())) == quorate.QueueStatus{Open: true}
	})
	check(t, claim.Ack(t.Context()))
}
