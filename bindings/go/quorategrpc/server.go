// Admission of incoming calls.

package quorategrpc

import (
	"context"
	"maps"
	"net/http"
	"slices"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/peer"
	"google.golang.org/grpc/status"

	"quorate.io/quorate"
	"quorate.io/quorate/internal/adapter"
)

// MiddlewareOptions are the options of [ServerOptions]. A method is written /package.Service/Method.
type MiddlewareOptions struct {
	// Labels returns the labels of a call, for the policy's limits.
	Labels func(ctx context.Context, method string) map[string]string
	// Entry means that calls come from outsiders, so their lane and their quorate-caller metadata are removed.
	Entry bool
	// Lane returns the lane of a call. With "" the call keeps its own, unless this is an Entry.
	Lane func(ctx context.Context, method string) string
	// Exempt lists methods that are always admitted and not reported as served, such as those of health checks.
	Exempt []string
	// TrustCallerHeader sets whether the quorate-caller metadata names a caller that has no verified client
	// certificate. By default it does so only on connections without TLS.
	TrustCallerHeader *bool
}

// ServerOptions returns interceptors that admit each call by the policy of service, or end it with
// PermissionDenied or ResourceExhausted, or with Unavailable if the policy cannot be read. A call counts against
// concurrency limits until its handler returns. The handler finds the established caller in the metadata
// [quorate.CallerHeader], and the lane, baggage and trace in its context. Each call is reported as served, for the
// instance that the same client has registered.
//
// It fails if the name is invalid or the client is closed. The options may be nil.
func ServerOptions(client *quorate.Client, service string, options *MiddlewareOptions) ([]grpc.ServerOption, error) {
	a := &admitter{}
	if options != nil {
		a.options = *options
	}
	a.provider = adapter.Provider{
		Client:            client,
		Service:           service,
		Entry:             a.options.Entry,
		Exempt:            slices.Clone(a.options.Exempt),
		TrustCallerHeader: a.options.TrustCallerHeader,
	}
	if err := a.provider.Subscribe(); err != nil {
		return nil, err
	}
	return []grpc.ServerOption{grpc.ChainUnaryInterceptor(a.unary), grpc.ChainStreamInterceptor(a.stream)}, nil
}

type admitter struct {
	provider adapter.Provider
	options  MiddlewareOptions
}

func (a *admitter) unary(ctx context.Context, request any, info *grpc.UnaryServerInfo, handle grpc.UnaryHandler) (any, error) {
	served := a.provider.Follow(ctx, info.FullMethod)
	defer served.End(true)
	ctx, release, err := a.admit(ctx, served, info.FullMethod)
	if err != nil {
		return nil, err
	}
	defer release()
	response, err := handle(ctx, request)
	return response, finish(ctx, served, err)
}

func (a *admitter) stream(server any, stream grpc.ServerStream, info *grpc.StreamServerInfo, handle grpc.StreamHandler) error {
	served := a.provider.Follow(stream.Context(), info.FullMethod)
	defer served.End(true)
	ctx, release, err := a.admit(stream.Context(), served, info.FullMethod)
	if err != nil {
		return err
	}
	defer release()
	return finish(ctx, served, handle(server, &admittedStream{stream, ctx, served}))
}

// finish reports the call, and returns its handler's error.
func finish(ctx context.Context, served *adapter.Served, err error) error {
	// As grpc-go converts the error.
	result, ok := status.FromError(err)
	if !ok {
		result = status.FromContextError(err)
	}
	code := int(result.Code())
	served.Respond(code, false, err != nil && markRefusal(ctx, code))
	served.End(false)
	return err
}

// markRefusal marks the call if its code passes a refusal on or is the handler's own refusal, and reports whether it did.
func markRefusal(ctx context.Context, code int) bool {
	// SetTrailer appends, and only grpc-go's own stream shows what the handler has set.
	var own metadata.MD
	if stream, ok := grpc.ServerTransportStreamFromContext(ctx).(interface{ Trailer() metadata.MD }); ok {
		own = stream.Trailer()
	}
	mark := adapter.Mark(ctx, code)
	if len(own[quorate.RefusedHeader]) > 0 {
		mark = quorate.RefusalMark(code)
	}
	if mark == "" {
		return false
	}
	trailers := quorate.GRPCRejection(&quorate.Error{Code: quorate.ErrResourceExhausted, Refused: mark}).Headers
	maps.DeleteFunc(trailers, func(name, _ string) bool { return len(own[name]) > 0 })
	// It fails only if the caller has left.
	_ = grpc.SetTrailer(ctx, metadata.New(trailers))
	return true
}

func (a *admitter) admit(ctx context.Context, served *adapter.Served, method string) (context.Context, func(), error) {
	incoming, _ := metadata.FromIncomingContext(ctx)
	incoming = metadata.Join(incoming)
	// The provider changes the metadata in place, before anything reads it from this context.
	ctx = metadata.NewIncomingContext(ctx, incoming)
	call := adapter.Incoming{Method: http.MethodPost, Path: method, Headers: headers(incoming)}
	if caller, ok := peer.FromContext(ctx); ok {
		if info, ok := caller.AuthInfo.(credentials.TLSInfo); ok {
			call.TLS = &info.State
		}
	}
	if a.options.Lane != nil {
		call.Lane = func() string { return a.options.Lane(ctx, method) }
	}
	if a.options.Labels != nil {
		call.Labels = func() map[string]string { return a.options.Labels(ctx, method) }
	}
	admitted, release, err := a.provider.Admit(ctx, call)
	if err != nil {
		return nil, nil, rejection(ctx, served, err)
	}
	return admitted, release, nil
}

func rejection(ctx context.Context, served *adapter.Served, err error) error {
	if ctx.Err() != nil {
		return status.FromContextError(ctx.Err()).Err()
	}
	rejection := quorate.GRPCRejection(err)
	served.Reject(rejection)
	// It fails only if the caller has left.
	_ = grpc.SetTrailer(ctx, metadata.New(rejection.Headers))
	return status.Error(codes.Code(rejection.Status), rejection.Body)
}

type admittedStream struct {
	grpc.ServerStream
	ctx    context.Context
	served *adapter.Served
}

func (s *admittedStream) Context() context.Context { return s.ctx }

func (s *admittedStream) SendMsg(message any) error {
	s.served.Respond(int(codes.OK), false, false)
	return s.ServerStream.SendMsg(message)
}
