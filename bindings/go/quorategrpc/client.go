// The client's interceptors, which prepare calls and retry unary ones.

package quorategrpc

import (
	"context"
	"errors"
	"net/http"
	"net/url"
	"slices"
	"sync"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/resolver"
	"google.golang.org/grpc/status"

	"quorate.io/quorate"
	"quorate.io/quorate/internal/adapter"
)

// ClientOptions are the options of [DialOptions]. A method is written /package.Service/Method.
type ClientOptions struct {
	// Retries is the number of other instances that a call may be sent to, unless the policy sets attempts.
	// The default is 5.
	Retries *int
	// Labels returns the labels of a call, for the policy's routes. They override those of its context.
	Labels func(ctx context.Context, method string) map[string]string
	// Idempotent reports whether the calls of a method may run twice. By default none may.
	Idempotent func(method string) bool
}

// DialOptions returns the options for a channel whose target is quorate:///SERVICE: a resolver, a balancer and
// interceptors. They leave a channel with another target unchanged. The options may be nil.
//
// The channel keeps a connection to each instance. It picks an instance for each call with client, passes over
// those that it cannot reach, reports the outcome, and applies the policy's timeouts and retries. A call is not
// retried if it streams its requests, or after the server has sent its response headers. Without an instance, a
// call fails with Unavailable, unless it has [grpc.WaitForReady].
func DialOptions(client *quorate.Client, options *ClientOptions) []grpc.DialOption {
	i := &interceptor{client: client}
	if options != nil {
		i.options = *options
	}
	return []grpc.DialOption{
		grpc.WithResolvers(resolverBuilder{client}),
		grpc.WithChainUnaryInterceptor(i.unary),
		grpc.WithChainStreamInterceptor(i.stream),
	}
}

type interceptor struct {
	client  *quorate.Client
	options ClientOptions
	// The channels' services that have a view, by name. Their handles keep the client subscribed.
	discovered sync.Map
}

func (i *interceptor) unary(ctx context.Context, method string, request, response any, conn *grpc.ClientConn, invoke grpc.UnaryInvoker, options ...grpc.CallOption) error {
	service, ok := serviceOf(conn)
	if !ok {
		return invoke(ctx, method, request, response, conn, options...)
	}
	ctx, attempts, pick, err := i.prepare(ctx, service, method, true, options)
	for pick != nil {
		var header, trailer metadata.MD
		attempt := startAttempt(ctx, attempts, pick)
		err = invoke(attempt.ctx, method, request, response, conn, append(slices.Clip(options), grpc.Header(&header), grpc.Trailer(&trailer))...)
		pick, err = attempt.end(err, trailer, header == nil)
	}
	return err
}

func (i *interceptor) stream(ctx context.Context, desc *grpc.StreamDesc, conn *grpc.ClientConn, method string, open grpc.Streamer, options ...grpc.CallOption) (grpc.ClientStream, error) {
	service, ok := serviceOf(conn)
	if !ok {
		return open(ctx, desc, conn, method, options...)
	}
	ctx, attempts, pick, err := i.prepare(ctx, service, method, !desc.ClientStreams, options)
	if err != nil {
		return nil, err
	}
	s := &clientStream{ctx: ctx, desc: desc, attempts: attempts}
	s.open = func(ctx context.Context) (grpc.ClientStream, error) { return open(ctx, desc, conn, method, options...) }
	if err := s.start(pick); err != nil {
		return nil, err
	}
	return s, nil
}

func serviceOf(conn *grpc.ClientConn) (string, bool) {
	target, err := url.Parse(conn.CanonicalTarget())
	if err != nil || target.Scheme != scheme {
		return "", false
	}
	return resolver.Target{URL: *target}.Endpoint(), true
}

// prepare returns a context with the call's metadata, and the first pick, which determines the call's timeouts.
func (i *interceptor) prepare(ctx context.Context, name, method string, repeatable bool, options []grpc.CallOption) (context.Context, *adapter.Attempts, *quorate.Pick, error) {
	service, err := i.client.Service(name)
	if err != nil {
		return nil, nil, nil, statusOf(ctx, err)
	}
	call := adapter.Outgoing{Method: http.MethodPost, Path: method, Repeatable: repeatable, Retries: i.options.Retries}
	call.Idempotent = func() bool { return i.options.Idempotent != nil && i.options.Idempotent(method) }
	if i.options.Labels != nil {
		call.Labels = i.options.Labels(ctx, method)
	}
	outgoing, _ := metadata.FromOutgoingContext(ctx)
	if outgoing == nil {
		outgoing = metadata.MD{}
	}
	attempts := adapter.NewAttempts(ctx, i.client, service, call, headers(outgoing))

	var pick *quorate.Pick
	if err = i.discover(ctx, service); err == nil {
		pick, err = attempts.First()
	}
	if err != nil && waitsForReady(options) {
		pick, err = i.awaitPick(ctx, name, attempts)
	}
	if err != nil {
		return nil, nil, nil, statusOf(ctx, err)
	}
	return metadata.NewOutgoingContext(ctx, outgoing), attempts, pick, nil
}

// discover waits for the first view of a service.
func (i *interceptor) discover(ctx context.Context, service *quorate.Service) error {
	if _, ok := i.discovered.Load(service.Name()); ok {
		return nil
	}
	_, err := i.client.Discover(ctx, service.Name())
	if err == nil {
		i.discovered.Store(service.Name(), service)
	}
	return err
}

// awaitPick picks after each change of the service, and at intervals, until there is an instance for the call.
func (i *interceptor) awaitPick(ctx context.Context, service string, attempts *adapter.Attempts) (*quorate.Pick, error) {
	events, err := i.client.WatchService(service)
	if err != nil {
		return nil, err
	}
	defer events.Close()
	for {
		interval, cancel := context.WithTimeout(ctx, repickInterval)
		_, err := events.Next(interval)
		cancel()
		if err != nil && (ctx.Err() != nil || !errors.Is(err, context.DeadlineExceeded)) {
			return nil, err
		}
		if pick, err := attempts.First(); !errors.Is(err, quorate.ErrNoEndpoints) {
			return pick, err
		}
	}
}

func waitsForReady(options []grpc.CallOption) (waits bool) {
	for _, option := range options {
		if option, ok := option.(grpc.FailFastCallOption); ok {
			waits = !option.FailFast
		}
	}
	return waits
}

// statusOf converts the error of a call that was never sent.
func statusOf(ctx context.Context, err error) error {
	if ctx.Err() != nil {
		return status.FromContextError(ctx.Err()).Err()
	}
	return status.Error(codes.Unavailable, err.Error())
}
