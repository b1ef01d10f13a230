//go:build cgo

// The lane, baggage and labels that the HTTP and gRPC adapters read from a call's context.

package quorate

import (
	"context"
	"maps"

	"quorate.io/quorate/internal/callcontext"
)

// ContextWithLane returns a context whose calls through the adapters go to lane; "" removes the current lane.
// A bare pick reads no context: give it [BaggageFromContext].
func ContextWithLane(ctx context.Context, lane string) context.Context {
	values := callcontext.From(ctx)
	values.Baggage = WithLane(values.Baggage, lane)
	return callcontext.With(ctx, values)
}

// ContextWithBaggage returns a context whose calls through the adapters carry these members of the W3C baggage
// header, such as "tenant=7". They replace inherited members with the same keys.
func ContextWithBaggage(ctx context.Context, members string) context.Context {
	values := callcontext.From(ctx)
	values.Baggage = MergeBaggage(members, values.Baggage)
	return callcontext.With(ctx, values)
}

// ContextWithLabels returns a context whose calls through the adapters have these labels, besides the inherited
// ones, for a policy's routes and sticky splits. Labels stay in this process.
func ContextWithLabels(ctx context.Context, labels map[string]string) context.Context {
	values := callcontext.From(ctx)
	merged := make(map[string]string, len(values.Labels)+len(labels))
	maps.Copy(merged, values.Labels)
	maps.Copy(merged, labels)
	values.Labels = merged
	return callcontext.With(ctx, values)
}

// BaggageFromContext returns the baggage of ctx as the text of a header, or "".
func BaggageFromContext(ctx context.Context) string {
	return callcontext.From(ctx).Baggage
}

// LaneFromContext returns the lane of ctx, or "".
func LaneFromContext(ctx context.Context) string {
	return LaneOf(BaggageFromContext(ctx))
}
