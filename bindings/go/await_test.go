package quorate_test

import (
	"context"
	"errors"
	"io"
	"net/http"
	"os"
	"regexp"
	"runtime"
	"runtime/pprof"
	"strconv"
	"sync"
	"testing"
	"time"

	"quorate.io/quorate"
	kit "quorate.io/quorate/internal/testkit"
)

func TestTenThousandWaitersShareFewThreads(t *testing.T) {
	const waiters = 10_000
	client := open(t)
	check(t, client.Connected(t.Context()))
	// These calls share one subscription, so they cost the server almost nothing.
	resume := kit.Server.Pause()
	defer resume()

	before := pprof.Lookup("threadcreate").Count()
	results := make(chan error, waiters)
	for range waiters {
		go func() {
			_, err := client.Discover(t.Context(), "crowded")
			results <- err
		}()
	}
	kit.Eventually(t, "all are waiting", func() bool { return quorate.Routes(client)+len(results) == waiters })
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

// transactions returns the number of transactions that the server has received.
func transactions(t *testing.T) int {
	response := kit.Must(http.Get("http://" + kit.Server.Address + "/metrics"))
	defer response.Body.Close()
	counter := regexp.MustCompile(`grpc_server_started_total\{.*"Txn".*\} (\d+)`).FindSubmatch(kit.Must(io.ReadAll(response.Body)))
	if counter == nil {
		t.Fatal("the server has no counter of transactions")
	}
	return kit.Must(strconv.Atoi(string(counter[1])))
}

func TestBarrierWaitersShareTheirRequests(t *testing.T) {
	const waiters = 10_000
	client := open(t)
	barrier := client.Barrier(t.Name())
	check(t, barrier.Set(t.Context()))
	before := transactions(t)

	// The waiters outlive the one that started the shared requests.
	ctx, cancel := context.WithCancel(t.Context())
	first := inBackground(func() error { return barrier.Wait(ctx) })
	kit.Eventually(t, "the first has read", func() bool { return transactions(t) > before })
	results := make(chan error, waiters)
	for range waiters {
		go func() { results <- barrier.Wait(t.Context()) }()
	}
	kit.Eventually(t, "all are waiting", func() bool { return quorate.Routes(client)+len(results) == waiters+1 })
	cancel()
	matches(t, <-first, quorate.ErrCancelled)
	kit.Equal(t, "waiters that have passed", len(results), 0)

	began := time.Now()
	kit.Equal(t, "removed", kit.Must(barrier.Remove(t.Context())), true)
	t.Logf("Remove took %v", time.Since(began))
	for range waiters {
		check(t, <-results)
	}
	// A read is sent when the previous one has ended, so their number depends on how fast the waiters start.
	if sent := transactions(t) - before; sent >= waiters {
		t.Errorf("%d waiters sent %d transactions", waiters, sent)
	}
}

func TestAWaiterDoesNotJoinAReadThatPrecedesTheBarrier(t *testing.T) {
	var others sync.WaitGroup
	barrier := open(t).Barrier(t.Name())
	ctx, cancel := context.WithCancel(t.Context())
	for range 2 {
		others.Go(func() {
			for ctx.Err() == nil {
				barrier.TryWait(ctx)
			}
		})
	}
	defer others.Wait()
	defer cancel()
	for range 20 {
		check(t, barrier.Set(ctx))
		matches(t, barrier.TryWait(ctx), quorate.ErrTimeout)
		kit.Must(barrier.Remove(ctx))
		check(t, barrier.TryWait(ctx))
	}
}

func TestCancellingAtTheGrantReleasesTheLock(t *testing.T) {
	holder, waiter := open(t), open(t)
	held := kit.Must(holder.Lock(t.Context(), t.Name(), nil))
	ctx, cancel := context.WithCancel(t.Context())
	result := inBackground(func() error {
		_, err := waiter.Lock(ctx, t.Name(), nil)
		return err
	})
	kit.Eventually(t, "the waiter is queued", func() bool { return countKeys(t, holder, t.Name()+"/") == 2 })
	quorate.ReplaceCompletions(waiter, cancel)
	check(t, held.Unlock(t.Context()))

	matches(t, <-result, quorate.ErrCancelled, context.Canceled)
	kit.Eventually(t, "the lock is free", func() bool { return countKeys(t, holder, t.Name()+"/") == 0 })
}

func TestCancellingAtTheGrantDoesNotCountADelivery(t *testing.T) {
	producer, consumer := kit.Must(open(t).Queue(t.Name(), nil)), open(t)
	ctx, cancel := context.WithCancel(t.Context())
	result := inBackground(func() error {
		_, err := kit.Must(consumer.Queue(t.Name(), nil)).Claim(ctx)
		return err
	})
	kit.Eventually(t, "the consumer waits", func() bool { return kit.Must(producer.Status(t.Context())).Waiting == 1 })
	quorate.ReplaceCompletions(consumer, cancel)
	kit.Must(producer.Put(t.Context(), []byte("job"), nil))

	matches(t, <-result, quorate.ErrCancelled)
	if item := kit.Must(producer.Claim(t.Context())).Item; item.Deliveries != 1 {
		t.Errorf("got %+v, want the first delivery", item)
	}
}

func TestCancellingAtAnyMomentLeaksNoLock(t *testing.T) {
	client := open(t)
	started := time.Now()
	check(t, kit.Must(client.Lock(t.Context(), t.Name(), nil)).Unlock(t.Context()))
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
	kit.Eventually(t, "the lock is free", func() bool { return countKeys(t, client, t.Name()+"/") == 0 })
	if routes := quorate.Routes(client); routes != 0 {
		t.Errorf("%d routes remain", routes)
	}
}

func TestContextErrors(t *testing.T) {
	client := open(t)
	kit.Must(client.Lock(t.Context(), t.Name(), nil))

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
	if kv := kit.Must(client.Get(t.Context(), t.Name(), nil)); kv != nil {
		t.Errorf("a call with a cancelled context wrote %+v", kv)
	}
}

func TestReleasingStartsWithACancelledContext(t *testing.T) {
	client := open(t)
	cancelled, cancel := context.WithCancel(t.Context())
	cancel()

	lock := kit.Must(client.Lock(t.Context(), t.Name()+"/lock", nil))
	lock.Unlock(cancelled)
	kit.Eventually(t, "the lock is free", func() bool { return countKeys(t, client, lock.Key()) == 0 })
	runtime.KeepAlive(lock)

	queue := kit.Must(client.Queue(t.Name()+"/queue", nil))
	kit.Must(queue.Put(t.Context(), nil, nil))
	claim := kit.Must(queue.Claim(t.Context()))
	claim.Ack(cancelled)
	kit.Eventually(t, "the item is gone", func() bool {
		return *kit.Must(queue.Status(t.Context())) == quorate.QueueStatus{Open: true}
	})
	check(t, claim.Ack(t.Context()))
}
