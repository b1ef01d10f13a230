// Jobs that the library's worker loops call: their contexts, errors, panics and guards.

package quorate_test

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"strings"
	"sync"
	"testing"
	"time"

	"quorate.io/quorate"
	kit "quorate.io/quorate/internal/testkit"
)

// badEnds are jobs that fail in the ways of Go, by a part of the error that each leaves.
var badEnds = map[string]func() error{
	"the job panicked: no disk":     func() error { panic("no disk") },
	"the job called runtime.Goexit": func() error { runtime.Goexit(); return nil },
	"nil pointer dereference":       func() error { return (*quorate.Error)(nil) },
	"after the NUL":                 func() error { return errors.New("\xff\x00after the NUL") },
}

func TestAWorkerOutlastsPanicsAndGoexit(t *testing.T) {
	// One job runs on the caller's thread, and more also on the library's.
	for _, concurrency := range []int{1, 4} {
		queue := kit.Must(open(t).Queue(fmt.Sprint(t.Name(), concurrency), &quorate.QueueOptions{MaxDeliveries: 1}))
		for text := range badEnds {
			kit.Must(queue.Put(t.Context(), []byte(text), nil))
		}
		ctx, stop := context.WithCancel(t.Context())
		worker := inBackground(func() error {
			return queue.Run(ctx, &quorate.QueueRunOptions{Concurrency: concurrency}, func(_ context.Context, claim *quorate.Claim) error {
				return badEnds[string(claim.Item.Value)]()
			})
		})
		var dead []quorate.Item
		kit.Eventually(t, "all items are dead", func() bool { dead = kit.Must(queue.DeadLetters(ctx, 10)); return len(dead) == len(badEnds) })
		stop()
		check(t, <-worker)
		for _, item := range dead {
			if !strings.Contains(item.LastError, string(item.Value)) {
				t.Errorf("the last error %q lacks %q", item.LastError, item.Value)
			}
		}
	}
}

func TestAStoppedWorkerFinishesOnlyTheItemInHand(t *testing.T) {
	type key struct{}
	queue := filledQueue(t.Context(), open(t), t.Name(), nil)
	kit.Must(queue.Put(t.Context(), nil, nil))
	ctx, stop := context.WithCancel(context.WithValue(t.Context(), key{}, "value"))
	defer stop()
	job := func(ctx context.Context, claim *quorate.Claim) error {
		stop()
		_, err := claim.Put(ctx, t.Name()+"/result", []byte(ctx.Value(key{}).(string)), nil)
		return err
	}
	for range 2 {
		check(t, queue.Run(ctx, nil, job))
		kit.Equal(t, "the status", *kit.Must(queue.Status(t.Context())), quorate.QueueStatus{Ready: 1, Open: true})
	}
}

func TestAGuardThatOutlivesItsJobIsRejected(t *testing.T) {
	client := open(t)
	group := kit.Must(client.Partitions(t.Name(), &quorate.PartitionsOptions{Count: new(4)}))
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	kept := make(chan *quorate.Partition, 4)
	var strays sync.WaitGroup
	check(t, group.Run(ctx, func(_ context.Context, partition *quorate.Partition) error {
		strays.Go(func() {
			for partition.Save(t.Context(), []byte("stray")) == nil {
				partition.Checkpoint()
				partition.IsLost()
			}
		})
		if kept <- partition; len(kept) == cap(kept) {
			stop()
		}
		<-partition.StopContext().Done()
		return nil
	}))
	strays.Wait()
	for range cap(kept) {
		partition := <-kept
		matches(t, partition.Save(t.Context(), nil), quorate.ErrLockLost)
		kit.Equal(t, "stopping", partition.IsStopping(), true)
	}
	kit.Eventually(t, "no call or watch remains", func() bool { return quorate.Routes(client) == 0 })
}

func TestALeaderCampaignsAgainAfterALossAndReturnsItsJobsResult(t *testing.T) {
	client := open(t)
	election := client.Election(t.Name(), nil)
	for _, result := range []error{nil, errors.New("no disk"), fmt.Errorf("reading: %w", quorate.ErrNotFound)} {
		var terms []*quorate.Leadership
		err := election.Run(t.Context(), nil, func(ctx context.Context, leadership *quorate.Leadership) error {
			if terms = append(terms, leadership); len(terms) > 1 {
				return result
			}
			kit.Must(client.Delete(t.Context(), leadership.Key()))
			<-ctx.Done()
			return ctx.Err()
		})
		kit.Equal(t, "the result", err, result)
		kit.Equal(t, "the terms", len(terms), 2)
		kit.Equal(t, "the leader", kit.Must(election.Leader(t.Context())), nil)
		matches(t, terms[1].Proclaim(t.Context(), nil), quorate.ErrLockLost)
	}
	for text, job := range badEnds {
		err := election.Run(t.Context(), nil, func(context.Context, *quorate.Leadership) error { return job() })
		if !strings.Contains(fmt.Sprint(err), text) {
			t.Errorf("the error %q lacks %q", err, text)
		}
	}
}

func TestALeaderThatIsStoppedLeadsUntilItsJobReturns(t *testing.T) {
	rival := open(t).Election(t.Name(), nil)
	for _, want := range []error{context.Canceled, quorate.ErrClosed} {
		client := open(t)
		ctx, stop := context.WithCancel(t.Context())
		defer stop()
		var seen []error
		err := client.Election(t.Name(), nil).Run(ctx, nil, func(ctx context.Context, _ *quorate.Leadership) error {
			if want == quorate.ErrClosed {
				client.Close()
			} else {
				stop()
			}
			<-ctx.Done()
			_, err := rival.TryCampaign(t.Context(), nil)
			seen = append(seen, context.Cause(ctx), err)
			return ctx.Err()
		})
		matches(t, err, want)
		kit.Equal(t, "the errors of one job", len(seen), 2)
		matches(t, seen[0], quorate.ErrLockLost)
		matches(t, seen[1], quorate.ErrTimeout)
		check(t, kit.Must(rival.Campaign(t.Context(), nil)).Resign(t.Context()))
	}
}

func TestAnInvalidDelayLeavesTheClaimHeld(t *testing.T) {
	claim := kit.Must(filledQueue(t.Context(), open(t), t.Name(), nil).Claim(t.Context()))
	ctx, cancel := claim.Context(t.Context())
	defer cancel()
	for _, delay := range []time.Duration{-time.Millisecond, 100_000 * time.Hour} {
		matches(t, claim.ReleaseWith(ctx, &quorate.ReleaseOptions{Delay: &delay}), quorate.ErrInvalidArgument)
	}
	check(t, claim.Ack(ctx))
}
