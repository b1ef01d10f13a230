// Calls between real gRPC clients and servers. The health service stands in for an application's.

package quorategrpc_test

import (
	"context"
	"fmt"
	"io"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"
	health "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/peer"
	"google.golang.org/grpc/status"

	"quorate.io/quorate"
	kit "quorate.io/quorate/internal/testkit"
	"quorate.io/quorate/quorategrpc"
)

func TestMain(m *testing.M) { kit.Main(m) }

type handler func(context.Context) error

type service struct {
	health.UnimplementedHealthServer
	handle handler
}

func (s service) Check(ctx context.Context, _ *health.HealthCheckRequest) (*health.HealthCheckResponse, error) {
	return &health.HealthCheckResponse{}, s.handle(ctx)
}

func (s service) Watch(_ *health.HealthCheckRequest, stream health.Health_WatchServer) error {
	if err := s.handle(stream.Context()); err != nil {
		return err
	}
	return stream.Send(&health.HealthCheckResponse{})
}

// serve returns the address of a new gRPC server.
func serve(t *testing.T, handle handler, options ...grpc.ServerOption) string {
	listener, server := kit.Must(net.Listen("tcp", "127.0.0.1:0")), grpc.NewServer(options...)
	health.RegisterHealthServer(server, service{handle: handle})
	go server.Serve(listener)
	t.Cleanup(server.Stop)
	return listener.Addr().String()
}

func succeed(context.Context) error { return nil }

func hang(ctx context.Context) error {
	<-ctx.Done()
	return status.FromContextError(ctx.Err()).Err()
}

func connect(t *testing.T, s *kit.Service, options *quorategrpc.ClientOptions, more ...grpc.DialOption) *grpc.ClientConn {
	all := append(quorategrpc.DialOptions(s.Client, options), grpc.WithTransportCredentials(insecure.NewCredentials()), grpc.WithNoProxy())
	conn := kit.Must(grpc.NewClient("quorate:///"+s.Name, append(all, more...)...))
	t.Cleanup(func() { conn.Close() })
	return conn
}

func dial(t *testing.T, s *kit.Service, options *quorategrpc.ClientOptions, more ...grpc.DialOption) health.HealthClient {
	return health.NewHealthClient(connect(t, s, options, more...))
}

type call func(context.Context, health.HealthClient, ...grpc.CallOption) error

func unary(ctx context.Context, client health.HealthClient, options ...grpc.CallOption) error {
	_, err := client.Check(ctx, &health.HealthCheckRequest{}, options...)
	return err
}

func streaming(ctx context.Context, client health.HealthClient, options ...grpc.CallOption) error {
	stream, err := client.Watch(ctx, &health.HealthCheckRequest{}, options...)
	if err != nil {
		return err
	}
	if _, err = stream.Recv(); err != nil {
		return err
	}
	if _, err = stream.Recv(); err != io.EOF {
		return fmt.Errorf("the stream did not end: %w", err)
	}
	return nil
}

func bothKinds(t *testing.T, test func(*testing.T, *kit.Service, call)) {
	for name, call := range map[string]call{"unary": unary, "streaming": streaming} {
		t.Run(name, func(t *testing.T) { test(t, kit.NewService(t), call) })
	}
}

// reached returns the address that has served a call.
func reached(ctx context.Context, client health.HealthClient) string {
	var served peer.Peer
	if err := unary(ctx, client, grpc.Peer(&served)); err != nil {
		return err.Error()
	}
	return served.Addr.String()
}

var idempotent = &quorategrpc.ClientOptions{Idempotent: func(string) bool { return true }}

func TestFollowsInstances(t *testing.T) {
	s, ctx := kit.NewService(t), t.Context()
	client := dial(t, s, nil)
	kit.Equal(t, "without instances", status.Code(unary(ctx, client)), codes.Unavailable)
	waiting := make(chan error)
	go func() { waiting <- unary(ctx, client, grpc.WaitForReady(true)) }()
	first := s.Add(serve(t, succeed), nil)
	kit.Equal(t, "waiting for one", <-waiting, nil)

	// No call fails because of an instance that refuses connections, or one that joins or leaves.
	var callers sync.WaitGroup
	var stop atomic.Bool
	for range 4 {
		callers.Go(func() {
			for !stop.Load() {
				if err := streaming(ctx, client); err != nil {
					t.Error(err)
					return
				}
			}
		})
	}
	defer callers.Wait()
	defer stop.Store(true)
	s.Add(kit.RefusingAddress(t), nil)
	second := s.Add(serve(t, succeed), nil)
	kit.Eventually(t, "the second has a call", func() bool { return reached(ctx, client) == second.Address() })
	kit.Equal(t, "deregistering", first.Deregister(ctx), nil)
	kit.Eventually(t, "the first is gone", func() bool { return len(kit.Must(s.Client.Discover(ctx, s.Name)).Instances) == 2 })
	for range 10 {
		kit.Equal(t, "instance", reached(ctx, client), second.Address())
	}
}

func TestUnreachable(t *testing.T) {
	bothKinds(t, func(t *testing.T, s *kit.Service, call call) {
		s.Add(kit.RefusingAddress(t), nil)
		err := call(t.Context(), dial(t, s, nil))
		kit.Equal(t, fmt.Sprint(err), status.Code(err) == codes.Unavailable && strings.Contains(err.Error(), "refused"), true)
		kit.Equal(t, "reported", s.Failed(), true)
	})
}

func TestRoutes(t *testing.T) {
	s := kit.NewService(t)
	stable := s.Add(serve(t, succeed), &quorate.InstanceOptions{Version: "1"})
	canary := s.Add(serve(t, succeed), &quorate.InstanceOptions{Version: "2"})
	s.Apply(`
subsets: {stable: version=1, canary: version=2}
routes:
  - {name: beta, match: {path: {exact: /grpc.health.v1.Health/Check}, labels: {group: [beta]}}, to: [{subset: canary}]}
  - {name: main, to: [{subset: stable}]}`)
	client, beta := dial(t, s, nil), quorate.ContextWithLabels(t.Context(), map[string]string{"group": "beta"})
	for range 5 {
		kit.Equal(t, "main", reached(t.Context(), client), stable.Address())
		kit.Equal(t, "beta", reached(beta, client), canary.Address())
	}
}

func TestRetries(t *testing.T) {
	for name, c := range map[string]struct {
		options      *quorategrpc.ClientOptions
		sendsHeaders bool
		code         codes.Code
		calls        int32
	}{
		"idempotent":     {options: idempotent, calls: 2},
		"not-idempotent": {code: codes.Unavailable, calls: 1},
		"after-headers":  {options: idempotent, sendsHeaders: true, code: codes.Unavailable, calls: 1},
	} {
		t.Run(name, func(t *testing.T) {
			bothKinds(t, func(t *testing.T, s *kit.Service, call call) {
				var calls atomic.Int32
				failFirst := func(ctx context.Context) error {
					if calls.Add(1) > 1 {
						return nil
					}
					if c.sendsHeaders {
						grpc.SendHeader(ctx, nil)
					}
					return status.Error(codes.Unavailable, "first")
				}
				s.Add(serve(t, failFirst), nil)
				s.Add(serve(t, failFirst), nil)
				kit.Equal(t, "code", status.Code(call(t.Context(), dial(t, s, c.options))), c.code)
				kit.Equal(t, "calls", calls.Load(), c.calls)
			})
		})
	}
}

func TestHopelessCallsAreNotRetried(t *testing.T) {
	for name, fail := range map[string]handler{
		"oversized": func(context.Context) error {
			return status.Error(codes.ResourceExhausted, "grpc: received message larger than max (9 vs. 8)")
		},
		"forbidden": func(ctx context.Context) error {
			grpc.SetTrailer(ctx, metadata.Pairs("grpc-retry-pushback-ms", "-1"))
			return status.Error(codes.Unavailable, "do not retry")
		},
	} {
		t.Run(name, func(t *testing.T) {
			s := kit.NewService(t)
			var calls atomic.Int32
			for range 2 {
				s.Add(serve(t, func(ctx context.Context) error { calls.Add(1); return fail(ctx) }), nil)
			}
			kit.Equal(t, "failed", unary(t.Context(), dial(t, s, idempotent)) != nil, true)
			kit.Equal(t, "calls", calls.Load(), 1)
		})
	}
}

func TestStreamedRequestsAreNotRetried(t *testing.T) {
	s := kit.NewService(t)
	var calls atomic.Int32
	failAfterRequests := grpc.UnknownServiceHandler(func(_ any, stream grpc.ServerStream) error {
		calls.Add(1)
		var requests int
		for stream.RecvMsg(&health.HealthCheckRequest{}) == nil {
			requests++
		}
		return status.Error(codes.Unavailable, fmt.Sprint(requests, " requests"))
	})
	s.Add(serve(t, nil, failAfterRequests), nil)
	s.Add(serve(t, nil, failAfterRequests), nil)
	desc := &grpc.StreamDesc{ClientStreams: true, ServerStreams: true}
	stream := kit.Must(connect(t, s, idempotent).NewStream(t.Context(), desc, "/test.Test/Upload"))
	for range 3 {
		kit.Equal(t, "sending", stream.SendMsg(&health.HealthCheckRequest{}), nil)
	}
	kit.Equal(t, "closing", stream.CloseSend(), nil)
	kit.Equal(t, "status", status.Convert(stream.RecvMsg(&health.HealthCheckResponse{})).Message(), "3 requests")
	kit.Equal(t, "calls", calls.Load(), 1)
}

func TestTimeouts(t *testing.T) {
	for setting, attempts := range map[string]int{"timeout": 1, "try_timeout": 2} {
		t.Run(setting, func(t *testing.T) {
			bothKinds(t, func(t *testing.T, s *kit.Service, call call) {
				s.Add(serve(t, hang), nil)
				s.Add(serve(t, hang), nil)
				s.Apply("call: {" + setting + ": 50ms}")
				var made atomic.Int32
				err := call(t.Context(), dial(t, s, idempotent), grpc.OnFinish(func(error) { made.Add(1) }))
				kit.Equal(t, fmt.Sprint(err), status.Code(err), codes.DeadlineExceeded)
				kit.Eventually(t, "all attempts have ended", func() bool { return int(made.Load()) == attempts })
			})
		})
	}
}

func TestCancellationIsNoFailure(t *testing.T) {
	bothKinds(t, func(t *testing.T, s *kit.Service, call call) {
		ctx, cancel := context.WithCancel(t.Context())
		s.Add(serve(t, func(ctx context.Context) error { cancel(); return hang(ctx) }), nil)
		kit.Equal(t, "code", status.Code(call(ctx, dial(t, s, idempotent))), codes.Canceled)
		kit.Equal(t, "reported as a failure", s.Failed(), false)
	})
}

func TestDeadlineOfARunningStreamIsNoFailure(t *testing.T) {
	kit.NewService(t).Add(serve(t, func(ctx context.Context) error { grpc.SendHeader(ctx, nil); return hang(ctx) }), nil)
	kit.Eventually(t, "the headers arrive in time, and no failure is reported", func() bool {
		s := kit.NewService(t)
		ctx, cancel := context.WithTimeout(t.Context(), 200*time.Millisecond)
		defer cancel()
		kit.Must(s.Client.Discover(t.Context(), s.Name))
		client := dial(t, s, nil)
		streaming(ctx, client)
		<-ctx.Done()
		// This call's deadline has passed before it begins.
		unary(ctx, client)
		return !s.Failed()
	})
}

func TestAdmission(t *testing.T) {
	bothKinds(t, func(t *testing.T, s *kit.Service, call call) {
		s.Apply("callers: {verified: false, allow: [web]}\nlimits: [{name: slow, rate: 1/h}]")
		seen := make(chan string, 1)
		address := serve(t, func(ctx context.Context) error {
			seen <- fmt.Sprint(metadata.ValueFromIncomingContext(ctx, quorate.CallerHeader), quorate.BaggageFromContext(ctx))
			return nil
		}, kit.Must(quorategrpc.ServerOptions(s.Client, s.Name, nil))...)
		s.Add(address, nil)

		// The options leave a channel to an address alone, so it has no caller.
		options := append(quorategrpc.DialOptions(s.Client, nil), grpc.WithTransportCredentials(insecure.NewCredentials()))
		direct := kit.Must(grpc.NewClient("passthrough:///"+address, options...))
		defer direct.Close()
		kit.Equal(t, "unnamed", status.Code(call(t.Context(), health.NewHealthClient(direct))), codes.PermissionDenied)

		client := dial(t, s, nil)
		ctx := metadata.AppendToOutgoingContext(quorate.ContextWithLane(t.Context(), "blue"), "baggage", "a=1\t;b", quorate.CallerHeader, "x/y")
		kit.Equal(t, "first", call(ctx, client), nil)
		kit.Equal(t, "the handler's context", <-seen, "[default/web]lane=blue,a=1 ;b")
		var trailer metadata.MD
		kit.Equal(t, "second", status.Code(call(ctx, client, grpc.Trailer(&trailer))), codes.ResourceExhausted)
		kit.Equal(t, "digits of the pushback", len(trailer.Get("grpc-retry-pushback-ms")[0]), 7)
	})
}

func TestARefusalIsNotRetried(t *testing.T) {
	bothKinds(t, func(t *testing.T, s *kit.Service, call call) {
		s.Apply("limits: [{name: fair, rate: 1/h, per: headers.x-user}]")
		var arrivals atomic.Int32
		counting := &quorategrpc.MiddlewareOptions{Labels: func(context.Context, string) map[string]string {
			arrivals.Add(1)
			return nil
		}}
		for range 2 {
			s.Add(serve(t, succeed, kit.Must(quorategrpc.ServerOptions(s.Client, s.Name, counting))...), nil)
		}
		client := dial(t, s, idempotent)
		as := func(user string) codes.Code {
			return status.Code(call(metadata.AppendToOutgoingContext(t.Context(), "x-user", user), client))
		}
		kit.Equal(t, "first", as("ann"), codes.OK)
		kit.Equal(t, "another user", as("bob"), codes.OK)
		kit.Equal(t, "second", as("ann"), codes.ResourceExhausted)
		kit.Equal(t, "attempts", arrivals.Load(), 3)
		kit.Equal(t, "reported as a failure", s.Failed(), false)
	})
}

func TestARefusalIsPassedOn(t *testing.T) {
	bothKinds(t, func(t *testing.T, s *kit.Service, call call) {
		behind := kit.NewService(t)
		behind.Name += "-behind"
		behind.Apply("callers: {verified: false, deny: [web]}")
		behind.Add(serve(t, succeed, kit.Must(quorategrpc.ServerOptions(behind.Client, behind.Name, nil))...), nil)
		downstream := dial(t, behind, nil)
		handlers := make(chan handler, 1)
		s.Add(serve(t, func(ctx context.Context) error { return (<-handlers)(ctx) },
			kit.Must(quorategrpc.ServerOptions(s.Client, s.Name, nil))...), nil)
		client := dial(t, s, nil)
		marks := func(handle handler) string {
			handlers <- handle
			var trailer metadata.MD
			code := status.Code(call(t.Context(), client, grpc.Trailer(&trailer)))
			report := strings.Repeat("\x42\x11\x0a\x0fquorate.refused", len(trailer[quorate.RefusedHeader]))
			kit.Equal(t, "load report", strings.Join(trailer["endpoint-load-metrics-bin"], ""), report)
			return fmt.Sprint(code, trailer[quorate.RefusedHeader])
		}
		kit.Equal(t, "passed on", marks(func(ctx context.Context) error { return call(ctx, downstream) }), "PermissionDenied [denied]")
		kit.Equal(t, "the handler's mark", marks(func(ctx context.Context) error {
			grpc.SetTrailer(ctx, metadata.Pairs(quorate.RefusedHeader, "own"))
			return call(ctx, downstream)
		}), "PermissionDenied [own]")
		kit.Equal(t, "another code", marks(func(ctx context.Context) error {
			return status.Error(codes.NotFound, call(ctx, downstream).Error())
		}), "NotFound []")
		kit.Equal(t, "no refusal", marks(func(context.Context) error {
			return status.Error(codes.PermissionDenied, "")
		}), "PermissionDenied []")
	})
}

func TestCallerUnderMutualTLS(t *testing.T) {
	s := kit.NewService(t)
	s.Apply("callers: {allow: [ops/certified], verified: true}")
	secure := credentials.NewTLS(kit.TLS(s.Name))
	s.Add(serve(t, succeed, append(kit.Must(quorategrpc.ServerOptions(s.Client, s.Name, nil)), grpc.Creds(secure))...), nil)
	kit.Equal(t, "error", unary(t.Context(), dial(t, s, nil, grpc.WithTransportCredentials(secure))), nil)
}

func TestWorkersOfAnAddressAreOneInstance(t *testing.T) {
	s := kit.NewService(t)
	var failures atomic.Int64
	failing := serve(t, func(context.Context) error {
		failures.Add(1)
		return status.Error(codes.Internal, "broken")
	})
	healthy := serve(t, succeed)
	for _, address := range []string{failing, healthy} {
		for pid := range 3 {
			s.Add(address, &quorate.InstanceOptions{ID: fmt.Sprint(address, "#", pid+1)})
		}
	}
	client := dial(t, s, nil)
	kit.Eventually(t, "both addresses are called", func() bool { return reached(t.Context(), client) == healthy && failures.Load() > 0 })
	for range 12 {
		kit.Equal(t, "with one breaker open", reached(t.Context(), client), healthy)
	}
}
