// Running an http.Server with a drain.

package quoratehttp

import (
	"context"
	"net"
	"net/http"

	"quorate.io/quorate"
)

// Serve runs the server on the listener as an instance of service, until ctx ends. It then deregisters the server,
// keeps serving until requests have stopped arriving, and calls its Shutdown. See [quorate.Client.Serve].
//
// Serve wraps the server's Handler and ConnState. It does not admit requests: [Middleware] does. As with
// [http.Server.Serve], TLS comes from the listener, such as that of [crypto/tls.NewListener].
func Serve(ctx context.Context, client *quorate.Client, service string, server *http.Server, listener net.Listener, options *quorate.ServeOptions) error {
	var adapted quorate.Server
	if server != nil {
		adapted = drainingServer{server}
	}
	return client.Serve(ctx, service, adapted, listener, options)
}

type drainingServer struct{ server *http.Server }

func (s drainingServer) Serve(listener net.Listener, noteCall func() bool) error {
	next, onState := s.server.Handler, s.server.ConnState
	if next == nil {
		next = http.DefaultServeMux
	}
	s.server.Handler = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		// SetKeepAlivesEnabled would close idle connections without notice, which races with a caller's next
		// request. HTTP/2 has a notice of its own, and an upgrade needs this header for itself.
		if noteCall() && r.ProtoMajor == 1 && r.Header.Get("Upgrade") == "" {
			w.Header().Set("Connection", "close")
		}
		next.ServeHTTP(w, r)
	})
	s.server.ConnState = func(conn net.Conn, state http.ConnState) {
		if state == http.StateNew {
			noteCall()
		}
		if onState != nil {
			onState(conn, state)
		}
	}
	return s.server.Serve(listener)
}

func (s drainingServer) Shutdown(ctx context.Context) error {
	defer s.server.Close()
	return s.server.Shutdown(ctx)
}
