// Following a call to its end, and reporting it as served.

package adapter

import (
	"context"
	"slices"
	"sync"
	"time"

	"quorate.io/quorate"
)

// Served is a call that a provider is serving. An exempt call is nil, and its methods do nothing.
type Served struct {
	provider *Provider
	ctx      context.Context
	started  time.Time
	stop     func() bool

	mutex    sync.Mutex
	report   quorate.Served
	reported bool
}

// Follow begins a call, whose context ends when the caller leaves. The call is reported then or at [Served.End].
func (p *Provider) Follow(ctx context.Context, path string) *Served {
	if slices.Contains(p.Exempt, path) {
		return nil
	}
	s := &Served{provider: p, ctx: ctx, started: time.Now()}
	// A handler that hangs never calls End.
	s.stop = context.AfterFunc(ctx, func() { s.end(false) })
	return s
}

// Respond notes an HTTP status or a gRPC code. The first one ends the latency.
func (s *Served) Respond(status int, hasRetryAfter, marked bool) {
	// A handler's error after the caller has left says nothing about the instance.
	if s == nil || s.ctx.Err() != nil {
		return
	}
	s.mutex.Lock()
	defer s.mutex.Unlock()
	if !s.report.Responded {
		s.report.Responded, s.report.Latency = true, time.Since(s.started)
	}
	s.report.Status, s.report.HasRetryAfter, s.report.Marked = status, hasRetryAfter, marked
}

// Reject reports a call that was not admitted.
func (s *Served) Reject(rejection quorate.Rejection) {
	s.Respond(rejection.Status, rejection.Headers["retry-after"] != "", rejection.Headers[quorate.RefusedHeader] != "")
	s.End(false)
}

// End reports the call. Only the first report counts, so a deferred End(true) covers a handler's panic.
func (s *Served) End(failed bool) {
	if s != nil {
		s.stop()
		s.end(failed && s.ctx.Err() == nil)
	}
}

func (s *Served) end(failed bool) {
	s.mutex.Lock()
	defer s.mutex.Unlock()
	if s.reported {
		return
	}
	s.reported, s.report.Failed = true, failed
	if !s.report.Responded {
		s.report.Latency = time.Since(s.started)
	}
	// The middleware has checked the service's name.
	_ = s.provider.Client.ReportServed(s.provider.Service, s.report)
}
