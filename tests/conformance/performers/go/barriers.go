// Commands for barriers, run once and schedules.

package main

import (
	"context"
	"errors"
	"sync"
	"time"

	"quorate.io/quorate"
)

func init() {
	define(map[string]operation{
		"hold_barrier": func(ctx context.Context, a arguments, out fields) {
			hold(a, out, must(barrier(a).Hold(ctx, holdOptions(a))))
		},
		"set_barrier": func(ctx context.Context, a arguments, _ fields) {
			check(barrier(a).Set(ctx))
		},
		"remove_barrier": func(ctx context.Context, a arguments, out fields) {
			out.set("removed", must(barrier(a).Remove(ctx)))
		},
		"wait_barrier": func(ctx context.Context, a arguments, _ fields) {
			b := barrier(a)
			waitOrTry(ctx, a, noResult(b.Wait), noResult(b.TryWait))
		},
		"enter": func(ctx context.Context, a arguments, out fields) {
			b := client(a).DoubleBarrier(a.needed("name"), a.int("count"), holdOptions(a))
			hold(a, out, waitOrTry(ctx, a, b.Enter, b.TryEnter))
		},
		"leave": func(ctx context.Context, a arguments, _ fields) {
			must(limited(ctx, a, noResult(named[*quorate.Participant](a, "holding").Leave)))
		},
		"once": func(ctx context.Context, a arguments, out fields) {
			job, scheduled := once(a)
			if run := waitOrTry(ctx, a, with(job.Acquire, scheduled), with(job.TryAcquire, scheduled)); run != nil {
				hold(a, out, run)
			} else {
				a.take("as")
				out.set("none", true)
			}
		},
		"done": func(ctx context.Context, a arguments, _ fields) {
			check(named[*quorate.Run](a, "holding").Done(ctx))
		},
		"run_once": func(ctx context.Context, a arguments, out fields) {
			job, scheduled := once(a)
			key, fails := a.needed("key"), a.flag("fail")
			ran, err := job.Run(ctx, scheduled, func(ctx context.Context, run *quorate.Run) error {
				if _, err := run.Put(ctx, key, []byte("ran"), nil); err != nil || !fails {
					return err
				}
				return errJob
			})
			if errors.Is(err, errJob) {
				out.set("failed", true)
			} else {
				out.set("value", must(ran, err))
			}
		},
		"run_schedule": func(ctx context.Context, a arguments, out fields) {
			schedule := client(a).Schedule(a.needed("name"), a.needed("when"), &quorate.ScheduleOptions{
				Zone:    nonZero(a, "zone", a.text),
				Grace:   a.optionalDuration("grace_ms"),
				Overlap: a.flag("overlap"),
				TTL:     a.ttl(),
			})
			ctx, stop := context.WithCancel(ctx)
			defer stop()
			var mu sync.Mutex
			var times []int64
			check(schedule.Run(ctx, func(_ context.Context, run *quorate.ScheduledRun) error {
				mu.Lock()
				defer mu.Unlock()
				if times = append(times, run.Scheduled().UnixMilli()); len(times) == 1 {
					return errJob
				}
				stop()
				return nil
			}))
			if len(times) > 0 {
				out.set("failed_ms", times[0], "done_ms", times[len(times)-1])
			}
		},
	})
}

var errJob = errors.New("the job failed")

func barrier(a arguments) *quorate.Barrier { return client(a).Barrier(a.needed("name")) }

func once(a arguments) (*quorate.Once, time.Time) {
	return client(a).Once(a.needed("name"), holdOptions(a)), time.UnixMilli(a.int64("scheduled_ms"))
}
