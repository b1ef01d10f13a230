// Package callcontext keeps, in a context, what outgoing calls inherit from the request being served.
package callcontext

import (
	"context"
	"sync/atomic"
)

// Values are the inherited headers and labels. They do not change once they are in a context.
type Values struct {
	Baggage     string
	Traceparent string
	Tracestate  string
	Labels      map[string]string
	// Propagated are the request's headers that the policy's propagate_headers names.
	Propagated map[string]string
	// Refused is set when a call for the request ends in a refusal. It is nil outside a request.
	Refused *atomic.Bool
}

type key struct{}

// From returns the values of ctx, which are empty outside a request.
func From(ctx context.Context) Values {
	values, _ := ctx.Value(key{}).(Values)
	return values
}

// With returns a context with these values.
func With(ctx context.Context, values Values) context.Context {
	return context.WithValue(ctx, key{}, values)
}
