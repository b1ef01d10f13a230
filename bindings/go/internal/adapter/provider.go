// The provider's side of a call: translating it for the core, its lane, and admission.

package adapter

import (
	"context"
	"crypto/tls"
	"slices"
	"sync/atomic"

	"quorate.io/quorate"
	"quorate.io/quorate/internal/callcontext"
)

// Provider admits the calls of one service. The adapters' MiddlewareOptions explain its fields.
type Provider struct {
	Client            *quorate.Client
	Service           string
	Entry             bool
	Exempt            []string
	TrustCallerHeader *bool
}

// Incoming describes a call to the provider.
type Incoming struct {
	Method string
	// Path has no query.
	Path string
	// Headers are changed to what the provider has established.
	Headers Headers
	// TLS is nil on a connection without it.
	TLS *tls.ConnectionState
	// Lane and Labels call the application's functions, and may be nil.
	Lane   func() string
	Labels func() map[string]string
}

// Subscribe checks the service's name, and subscribes to its policy before the first call.
func (p *Provider) Subscribe() error {
	_, err := p.Client.Policy(p.Service)
	return err
}

// Admit returns the context of the call's handler, and a function to call when the handler has returned.
func (p *Provider) Admit(ctx context.Context, call Incoming) (context.Context, func(), error) {
	headers := call.Headers
	incoming := quorate.Incoming{Header: headers.Get, TrustHeader: p.trustsHeader(call), Exempt: slices.Contains(p.Exempt, call.Path)}
	if call.TLS != nil && len(call.TLS.VerifiedChains) > 0 {
		incoming.Certificate = call.TLS.VerifiedChains[0][0]
	}
	received, err := p.Client.Receive(ctx, p.Service, incoming)
	if err != nil {
		return nil, nil, err
	}
	// The application reads the same name as the policy.
	headers.Set(quorate.CallerHeader, received.Call.Caller)
	var lane string
	if call.Lane != nil {
		lane = call.Lane()
	}
	baggage := quorate.MergeBaggage(headers.Get("baggage"), "")
	if p.Entry || lane != "" {
		baggage = quorate.WithLane(baggage, lane)
		// For handlers that pass the request's headers on.
		headers.Set("baggage", baggage)
	}
	ctx = callcontext.With(ctx, callcontext.Values{
		Baggage:     baggage,
		Traceparent: headers.Get("traceparent"),
		Tracestate:  headers.Get("tracestate"),
		Labels:      callcontext.From(ctx).Labels,
		Propagated:  received.Propagated,
		Refused:     new(atomic.Bool),
	})
	if incoming.Exempt {
		return ctx, func() {}, nil
	}
	options := received.Call
	options.Method, options.Path = call.Method, call.Path
	if call.Labels != nil {
		options.Labels = call.Labels()
	}
	admission, err := p.Client.Admit(ctx, p.Service, &options)
	if err != nil {
		return nil, nil, err
	}
	return ctx, admission.Release, nil
}

// Mark returns the value of [quorate.RefusedHeader] for a response with this status, or "" unless it passes a refusal
// on. ctx comes from [Provider.Admit].
func Mark(ctx context.Context, status int) string {
	if !callcontext.From(ctx).Refused.Load() {
		return ""
	}
	return quorate.RefusalMark(status)
}

func (p *Provider) trustsHeader(call Incoming) bool {
	// A connection does not show whether its server asked for a certificate. If it did, a caller must not gain
	// a name by leaving its certificate out.
	trusted := call.TLS == nil
	if p.TrustCallerHeader != nil {
		trusted = *p.TrustCallerHeader
	}
	return trusted && !p.Entry
}
