// The drain and the reports of a real gRPC server.

package quorategrpc_test

import (
	"context"
	"errors"
	"net"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	health "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/status"

	"quorate.io/quorate"
	kit "quorate.io/quorate/internal/testkit"
	"quorate.io/quorate/quorategrpc"
)

// direct returns a client without the SDK, which is like a caller that has not heard of a deregistration.
func direct(t *testing.T, address string) health.HealthClient {
	conn := kit.Must(grpc.NewClient(address, grpc.WithTransportCredentials(insecure.NewCredentials()), grpc.WithNoProxy()))
	t.Cleanup(func() { conn.Close() })
	return health.NewHealthClient(conn)
}

// run serves until stop is called, and returns when the server is registered.
func run(t *testing.T, s *kit.Service, options *quorate.ServeOptions, handle handler) (client health.HealthClient, stop func(), result chan error) {
	listener, server := kit.Must(net.Listen("tcp", "127.0.0.1:0")), quorategrpc.NewServer()
	health.RegisterHealthServer(server, service{handle: handle})
	ctx, stop := context.WithCancel(t.Context())
	result = make(chan error, 1)
	go func() { result <- quorategrpc.Serve(ctx, s.Client, s.Name, server, listener, options) }()
	kit.Eventually(t, "it is registered", func() bool { return s.Up() == 1 })
	return direct(t, listener.Addr().String()), stop, result
}

func TestServeServesLateCalls(t *testing.T) {
	bothKinds(t, func(t *testing.T, s *kit.Service, call call) {
		client, stop, result := run(t, s, nil, succeed)
		kit.Equal(t, "a call", call(t.Context(), client), nil)
		stop()
		kit.Eventually(t, "it is deregistered", func() bool { return call(t.Context(), client) == nil && s.Up() == 0 })
		// Longer than a drain that does not see the calls.
		for began := time.Now(); time.Since(began) < 500*time.Millisecond; time.Sleep(20 * time.Millisecond) {
			kit.Equal(t, "a late call", call(t.Context(), client), nil)
		}
		kit.Equal(t, "Serve", <-result, nil)
	})
}

func TestServeAbortsCallsAtItsTimeout(t *testing.T) {
	arrived, failed := make(chan struct{}), make(chan error)
	client, stop, result := run(t, kit.NewService(t), &quorate.ServeOptions{DrainTimeout: 50 * time.Millisecond}, func(context.Context) error {
		close(arrived)
		<-t.Context().Done()
		return nil
	})
	go func() { failed <- unary(t.Context(), client) }()
	<-arrived
	stop()
	kit.Equal(t, "Serve times out", errors.Is(<-result, quorate.ErrTimeout), true)
	kit.Equal(t, "the call", status.Code(<-failed), codes.Unavailable)
}

func TestInterceptorsReportServedCalls(t *testing.T) {
	s, expect := kit.NewMeasuredService(t)
	results := make(chan error, 1)
	options := kit.Must(quorategrpc.ServerOptions(s.Client, s.Name, nil))
	client := direct(t, serve(t, func(context.Context) error { return <-results }, options...))
	for _, result := range []error{status.Error(codes.Unavailable, "no database"), nil} {
		for _, call := range []call{unary, streaming} {
			results <- result
			kit.Equal(t, "the code", status.Code(call(t.Context(), client)), status.Code(result))
		}
	}
	expect(0.5)
}
