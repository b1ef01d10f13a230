// Running a gRPC server with a drain.

package quorategrpc

import (
	"context"
	"net"
	"sync/atomic"

	"google.golang.org/grpc"

	"quorate.io/quorate"
)

// Server is a [grpc.Server] whose calls [Serve] can see. Create it with [NewServer].
type Server struct {
	*grpc.Server
	noteCall atomic.Pointer[func() bool]
}

// NewServer is [grpc.NewServer] for [Serve]. To admit calls, pass it the result of [ServerOptions].
func NewServer(options ...grpc.ServerOption) *Server {
	s := &Server{}
	note := func() {
		if noteCall := s.noteCall.Load(); noteCall != nil {
			(*noteCall)()
		}
	}
	unary := func(ctx context.Context, request any, _ *grpc.UnaryServerInfo, handle grpc.UnaryHandler) (any, error) {
		note()
		return handle(ctx, request)
	}
	streaming := func(service any, stream grpc.ServerStream, _ *grpc.StreamServerInfo, handle grpc.StreamHandler) error {
		note()
		return handle(service, stream)
	}
	noting := []grpc.ServerOption{grpc.ChainUnaryInterceptor(unary), grpc.ChainStreamInterceptor(streaming)}
	s.Server = grpc.NewServer(append(noting, options...)...)
	return s
}

// Serve runs the server on the listener as an instance of service, until ctx ends. It then deregisters the server,
// keeps serving until calls have stopped arriving, and calls its GracefulStop. See [quorate.Client.Serve].
func Serve(ctx context.Context, client *quorate.Client, service string, server *Server, listener net.Listener, options *quorate.ServeOptions) error {
	var adapted quorate.Server
	if server != nil {
		adapted = drainingServer{server}
	}
	return client.Serve(ctx, service, adapted, listener, options)
}

type drainingServer struct{ server *Server }

func (s drainingServer) Serve(listener net.Listener, noteCall func() bool) error {
	s.server.noteCall.Store(&noteCall)
	return s.server.Serve(listener)
}

func (s drainingServer) Shutdown(ctx context.Context) error {
	stopped := make(chan struct{})
	go func() {
		s.server.GracefulStop()
		close(stopped)
	}()
	select {
	case <-stopped:
		return nil
	case <-ctx.Done():
		// Beside GracefulStop, Stop can wait for a handler that ignores its context.
		go s.server.Stop()
		return ctx.Err()
	}
}
