// Package adapter holds what the HTTP and gRPC adapters share: the attempts of an outgoing call, their timeouts,
// and the admission of an incoming call.
package adapter

import (
	"context"
	"sync/atomic"
	"time"

	"quorate.io/quorate"
	"quorate.io/quorate/internal/callcontext"
)

// Headers are the HTTP headers or the gRPC metadata of a call.
type Headers interface {
	// Get joins several values with commas.
	Get(name string) string
	// Set removes the header if the value is empty.
	Set(name, value string)
}

// Outgoing describes a call to a service.
type Outgoing struct {
	Method string
	Path   string
	// Labels override those of the context.
	Labels map[string]string
	// Idempotent reports whether the call may run twice. Only a failure needs that.
	Idempotent func() bool
	// Repeatable is set if its body can be sent again.
	Repeatable bool
	Retries    *int
}

// Attempts are the core's attempts of one call, with its headers.
type Attempts struct {
	// Set by First, because the service's policy names the headers that they need.
	*quorate.Attempts
	service *quorate.Service
	call    Outgoing
	options quorate.PickOptions
	headers Headers
	first   *quorate.Pick
	refused *atomic.Bool
	// Traceparent is the call's header of that name.
	Traceparent string
}

// NewAttempts prepares a call, and adds the caller's name and the context's headers to its own.
func NewAttempts(ctx context.Context, client *quorate.Client, service *quorate.Service, call Outgoing, headers Headers) *Attempts {
	if len(call.Labels) > 0 {
		ctx = quorate.ContextWithLabels(ctx, call.Labels)
	}
	inherited := callcontext.From(ctx)
	baggage := headers.Get("baggage")
	if inherited.Baggage != "" {
		baggage = quorate.MergeBaggage(baggage, inherited.Baggage)
		headers.Set("baggage", baggage)
	}
	if inherited.Traceparent != "" && headers.Get("traceparent") == "" {
		headers.Set("traceparent", inherited.Traceparent)
		headers.Set("tracestate", inherited.Tracestate)
	}
	for name, value := range inherited.Propagated {
		if headers.Get(name) == "" {
			headers.Set(name, value)
		}
	}
	// Also without a name: a proxy that copies its incoming headers must not call under its caller's name.
	headers.Set(quorate.CallerHeader, client.Caller())
	options := quorate.PickOptions{Method: call.Method, Path: call.Path, Labels: inherited.Labels, Baggage: baggage}
	return &Attempts{service: service, call: call, options: options, headers: headers,
		refused: inherited.Refused, Traceparent: headers.Get("traceparent")}
}

// First picks the instance for the first attempt.
func (a *Attempts) First() (_ *quorate.Pick, err error) {
	if a.Attempts, err = a.service.Attempts(a.options, a.headers.Get, a.call.Retries); err == nil {
		a.first, err = a.Attempts.First()
	}
	return a.first, err
}

// Note records a refusal for the request being served. Call it before the application sees the response.
func (a *Attempts) Note(verdict quorate.Verdict) {
	if a.refused != nil && verdict.IsRefusal() {
		a.refused.Store(true)
	}
}

// Retry picks another instance after the attempt with these timers, if its caller still waits and the core allows it.
func (a *Attempts) Retry(last *quorate.Pick, verdict quorate.Verdict, timeouts *Timeouts) *quorate.Pick {
	if verdict.Outcome == quorate.OutcomeOK {
		return nil
	}
	cause := context.Cause(timeouts.Context)
	expired := timeouts.tryOver != nil && cause == timeouts.tryOver
	if !a.call.Repeatable || (cause != nil && !expired) {
		return nil
	}
	return a.Attempts.Retry(last, verdict, a.call.Idempotent(), expired)
}

// Release reports a pick that was not used, or whose wait was not the instance's doing.
func Release(pick *quorate.Pick) {
	// One nanosecond is rounded down to no latency, while 0 means the time since the pick.
	pick.ReportWith(quorate.OutcomeCancelled, quorate.ReportOptions{Latency: time.Nanosecond})
}
