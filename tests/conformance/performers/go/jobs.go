// The Run of each recipe, with a job that follows a script.

package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"quorate.io/quorate"
)

func init() {
	define(map[string]operation{
		"run_jobs": runJobs,
		"jobs": func(_ context.Context, a arguments, out fields) {
			found, _ := handles.Load(a.needed("run"))
			s, _ := found.(*script)
			s = cmp.Or(s, &script{})
			if a.flag("stop") {
				s.stop()
			}
			s.mu.Lock()
			defer s.mu.Unlock()
			out.set("calls", s.calls, "key", s.key)
		},
	})
}

type script struct {
	acts    []string
	stop    context.CancelFunc
	stopped <-chan struct{}
	hanging atomic.Int64
	mu      sync.Mutex
	calls   int
	key     string
}

func follow[G guard](s *script) func(context.Context, G) error {
	return func(ctx context.Context, g G) error {
		s.mu.Lock()
		s.calls, s.key = s.calls+1, g.Key()
		act := s.acts[min(s.calls, len(s.acts))-1]
		s.mu.Unlock()
		if strings.HasPrefix(act, "late") {
			<-ctx.Done()
		}
		switch act {
		case "fail", "late_fail":
			return errJob
		case "panic":
			panic("12345")
		case "hang":
			s.hanging.Add(1)
			<-s.stopped
			time.Sleep(200 * time.Millisecond)
			s.hanging.Add(-1)
		}
		return nil
	}
}

func runJobs(_ context.Context, a arguments, out fields) {
	c, name, lanes, ttl := client(a), a.needed("name"), cmp.Or(a.int("lanes"), 1), a.ttl()
	limits := &quorate.HoldLimits{MaxHold: a.duration("max_hold_ms")}
	// The command's context would end the jobs that hang when Run fails.
	ctx, stop := context.WithCancel(context.Background())
	s := &script{acts: a.list("script"), stop: stop, stopped: ctx.Done()}
	bind(a, s)
	var err error
	switch recipe := a.needed("recipe"); recipe {
	case "queue":
		queue := must(c.Queue(name, &quorate.QueueOptions{TTL: ttl, Limits: limits}))
		err = queue.Run(ctx, &quorate.QueueRunOptions{Concurrency: lanes}, follow[*quorate.Claim](s))
	case "schedule":
		schedule := c.Schedule(name, "1s", &quorate.ScheduleOptions{TTL: ttl, Limits: limits})
		err = schedule.Run(ctx, follow[*quorate.ScheduledRun](s))
	case "partitions":
		group := must(c.Partitions(name, &quorate.PartitionsOptions{Count: &lanes, TTL: ttl, Limits: limits}))
		err = group.Run(ctx, follow[*quorate.Partition](s))
	case "election":
		election := c.Election(name, &quorate.HoldOptions{TTL: ttl, Limits: limits})
		err = election.Run(ctx, nil, follow[*quorate.Leadership](s))
	default:
		fail("performer:malformed", recipe)
	}
	if errors.Is(err, errJob) || strings.Contains(fmt.Sprint(err), "panicked: 12345") {
		out.set("failed", true)
	} else {
		check(err)
	}
	out.set("hanging", s.hanging.Load())
}
