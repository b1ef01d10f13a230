package quorate_test

import (
	"context"
	"runtime"
	"strconv"
	"testing"
	"time"

	"quorate.io/quorate"
	kit "quorate.io/quorate/internal/testkit"
)

// watch streams the changes of the test's key from now on.
func watch(t *testing.T, client *quorate.Client) *quorate.Stream[quorate.KeyEvents] {
	revision := kit.Must(client.Range(t.Context(), quorate.RangeOptions{Prefix: t.Name()})).Revision
	return kit.Must(client.Watch(t.Name(), &quorate.WatchOptions{StartRevision: revision + 1}))
}

func TestAnUnreadStreamIsBoundedAndLosesNothing(t *testing.T) {
	const writes, limit = 48, 16
	client := open(t)
	unread, read := watch(t, client), watch(t, client)
	for i := range writes {
		kit.Must(client.Put(t.Context(), t.Name(), []byte(strconv.Itoa(i)), nil))
		kit.Must(read.Next(t.Context()))
	}
	if buffered := quorate.Buffered(unread); buffered > limit {
		t.Errorf("%d events are buffered, want at most %d", buffered, limit)
	}

	for next := 0; next < writes; {
		// Some of these reads time out.
		ctx, cancel := context.WithTimeout(t.Context(), time.Duration(next%4+1)*20*time.Microsecond)
		batch, err := unread.Next(ctx)
		cancel()
		if err != nil {
			matches(t, err, quorate.ErrTimeout)
		}
		for _, event := range batch.Events {
			if value := string(event.KV.Value); value != strconv.Itoa(next) {
				t.Fatalf("got %s, want %d", value, next)
			}
			next++
		}
	}
}

func TestIterationClosesItsStream(t *testing.T) {
	client := open(t)
	stream := watch(t, client)
	kit.Must(client.Put(t.Context(), t.Name(), nil, nil))
	for _, err := range stream.All(t.Context()) {
		check(t, err)
		break
	}
	_, err := stream.Next(t.Context())
	matches(t, err, quorate.ErrClosed)
	for _, err := range stream.All(t.Context()) {
		t.Errorf("a closed stream yielded %v", err)
	}

	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	var errs []error
	for _, err := range watch(t, client).All(ctx) {
		errs = append(errs, err)
	}
	if len(errs) != 1 || quorate.Routes(client) != 0 {
		t.Fatalf("got %v and %d routes, want one error and no route", errs, quorate.Routes(client))
	}
	matches(t, errs[0], context.Canceled)
}

func TestAnAbandonedStreamIsCollected(t *testing.T) {
	client := open(t)
	watch(t, client)
	kit.Eventually(t, "the watch has ended", func() bool {
		runtime.GC()
		return quorate.Routes(client) == 0
	})
}
