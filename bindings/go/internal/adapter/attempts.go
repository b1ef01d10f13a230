// Package adapter holds what the HTTP and gRPC adapters share: the attempts of an outgoing call, their timeouts,
// and the admission of an incoming call.
package adapter

import (
	"context"
	"slices"
	"time"

	"quorate.io/quorate"
	"quorate.io/quorate/internal/callcontext"
)

// defaultRetries applies if neither the adapter's options nor the policy limit the attempts.
const defaultRetries = 5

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
	// Idempotent is set if the call may run twice.
	Idempotent bool
	// Repeatable is set if its body can be sent again.
	Repeatable bool
	Retries    *int
}

// Attempts chooses the instances that one call is sent to: each a different one, by the rules of its first pick.
type Attempts struct {
	service *quorate.Service
	call    Outgoing
	options quorate.PickOptions
	first   *quorate.Pick
	// The time of the first pick: the policy does not limit the wait for the service's first view.
	began time.Time
	tried []string
}

// NewAttempts prepares a call, and adds the caller's name and the context's baggage and trace to its headers.
func NewAttempts(ctx context.Context, client *quorate.Client, service *quorate.Service, call Outgoing, headers Headers) *Attempts {
	inherited := callcontext.From(quorate.ContextWithLabels(ctx, call.Labels))
	baggage := headers.Get("baggage")
	if inherited.Baggage != "" {
		baggage = quorate.MergeBaggage(baggage, inherited.Baggage)
		headers.Set("baggage", baggage)
	}
	if inherited.Traceparent != "" && headers.Get("traceparent") == "" {
		headers.Set("traceparent", inherited.Traceparent)
		headers.Set("tracestate", inherited.Tracestate)
	}
	// Also without a name: a proxy that copies its incoming headers must not call under its caller's name.
	headers.Set(quorate.CallerHeader, client.Caller())
	options := quorate.PickOptions{Method: call.Method, Path: call.Path, Labels: inherited.Labels, Baggage: baggage}
	return &Attempts{service: service, call: call, options: options}
}

// First picks the instance for the first attempt.
func (a *Attempts) First() (*quorate.Pick, error) {
	pick, err := a.service.Pick(&a.options)
	a.first, a.began = pick, time.Now()
	return pick, err
}

// Other picks an instance that is neither tried nor skipped, or returns nil.
func (a *Attempts) Other(skipped []string) *quorate.Pick {
	options := a.options
	options.Exclude = slices.Concat(a.tried, skipped)
	pick, err := a.service.Pick(&options)
	if err != nil {
		return nil
	}
	if slices.Contains(options.Exclude, pick.ID()) {
		pick.Report(quorate.OutcomeCancelled)
		return nil
	}
	return pick
}

// Retry picks another instance after failed had this outcome, if the rules and the retry budget allow it.
func (a *Attempts) Retry(failed *quorate.Pick, outcome quorate.Outcome) *quorate.Pick {
	if outcome == quorate.OutcomeOK || !a.call.Repeatable {
		return nil
	}
	a.tried = append(a.tried, failed.ID())
	progress := quorate.CallProgress{
		Attempts:   len(a.tried),
		Elapsed:    time.Since(a.began),
		Idempotent: a.call.Idempotent,
		Retries:    defaultRetries,
	}
	if a.call.Retries != nil {
		progress.Retries = *a.call.Retries
	}
	if !a.first.ShouldRetry(outcome, progress) {
		return nil
	}
	pick := a.Other(nil)
	// The budget comes last, because the check spends it.
	if pick != nil && !a.service.MayRetry() {
		pick.Report(quorate.OutcomeCancelled)
		return nil
	}
	return pick
}
