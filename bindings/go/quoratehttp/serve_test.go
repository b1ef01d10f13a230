// The registration, the drain and the reports of a real HTTP server.

package quoratehttp_test

import (
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"quorate.io/quorate"
	kit "quorate.io/quorate/internal/testkit"
	"quorate.io/quorate/quoratehttp"
)

type running struct {
	listener net.Listener
	url      string
	stop     context.CancelFunc
	result   chan error
}

func run(t *testing.T, client *quorate.Client, service string, options *quorate.ServeOptions, handler http.HandlerFunc) running {
	listener, result := kit.Must(net.Listen("tcp", "127.0.0.1:0")), make(chan error, 1)
	ctx, stop := context.WithCancel(t.Context())
	go func() {
		result <- quoratehttp.Serve(ctx, client, service, &http.Server{Handler: handler}, listener, options)
	}()
	return running{listener, "http://" + listener.Addr().String(), stop, result}
}

func (r running) isClosed() bool {
	return errors.Is(r.listener.(*net.TCPListener).SetDeadline(time.Time{}), net.ErrClosed)
}

func TestServeDeregistersThenServesLateCallsThenFinishesThoseInFlight(t *testing.T) {
	s := kit.NewService(t)
	release := make(chan struct{})
	server := run(t, s.Client, s.Name, nil, func(w http.ResponseWriter, r *http.Request) {
		echo(w, r)
		if r.URL.Path == "/slow" {
			w.(http.Flusher).Flush()
			<-release
			io.WriteString(w, "done")
		}
	})
	post := func() (closes bool) {
		response, err := http.Post(server.url, "", strings.NewReader("order"))
		kit.Equal(t, "a POST", text(response, err), "200 order")
		return response.Close
	}
	kit.Eventually(t, "it is registered", func() bool { return s.Up() == 1 })
	slow := kit.Must(http.Get(server.url + "/slow"))
	kit.Equal(t, "Connection: close before the drain", post(), false)
	server.stop()
	kit.Eventually(t, "it is deregistered", func() bool { post(); return s.Up() == 0 })
	// Longer than a drain that does not see the calls.
	for began := time.Now(); time.Since(began) < 500*time.Millisecond; time.Sleep(20 * time.Millisecond) {
		kit.Equal(t, "Connection: close in the drain", post(), true)
	}
	kit.Eventually(t, "the port is closed", server.isClosed)
	kit.Equal(t, "results while a call is in flight", len(server.result), 0)
	close(release)
	kit.Equal(t, "the call in flight", text(slow, nil), "200 done")
	kit.Equal(t, "Serve", <-server.result, nil)
}

func TestServeRegistersAfterAnOutageAndIsUpOnceHealthy(t *testing.T) {
	s := kit.NewService(t)
	client := kit.Must(quorate.Open(&quorate.Options{Endpoints: []string{kit.Server.Address}, RequestTimeout: 500 * time.Millisecond}))
	defer client.Close()
	var checks atomic.Int32
	resume := kit.Server.Pause()
	defer resume()
	server := run(t, client, s.Name, &quorate.ServeOptions{CheckInterval: 10 * time.Millisecond, Check: func(context.Context) error {
		if checks.Add(1) == 1 && s.Up() != 0 {
			t.Error("the instance is up before its first check")
		}
		return nil
	}}, reply("ok"))
	kit.Equal(t, "a call in the outage", text(http.Get(server.url)), "200 ok")
	// The registration began earlier, and has timed out too.
	kit.Equal(t, "the outage", client.Connected(t.Context()) != nil, true)
	resume()
	kit.Eventually(t, "it is up", func() bool { return s.Up() == 1 })
	server.stop()
	kit.Equal(t, "Serve", <-server.result, nil)
}

func TestServeAbortsCallsAtItsTimeout(t *testing.T) {
	s := kit.NewService(t)
	server := run(t, s.Client, s.Name, &quorate.ServeOptions{DrainTimeout: 50 * time.Millisecond}, func(w http.ResponseWriter, r *http.Request) {
		w.(http.Flusher).Flush()
		hang(w, r)
	})
	endless := kit.Must(http.Get(server.url))
	server.stop()
	kit.Equal(t, "Serve times out", errors.Is(<-server.result, quorate.ErrTimeout), true)
	_, err := io.ReadAll(endless.Body)
	kit.Equal(t, "the call", err, io.ErrUnexpectedEOF)
}

func TestServeEndsAtAnError(t *testing.T) {
	s := kit.NewService(t)
	for service, options := range map[string]*quorate.ServeOptions{
		"no such name": nil,
		"address":      {Address: "no address"},
		"timeout":      {DrainTimeout: -1},
		"interval":     {Check: func(context.Context) error { return nil }, CheckInterval: -time.Second},
	} {
		server := run(t, s.Client, service, options, reply("ok"))
		kit.Equal(t, service, errors.Is(<-server.result, quorate.ErrInvalidArgument) && server.isClosed(), true)
	}
	kit.Equal(t, "no server", errors.Is(quoratehttp.Serve(t.Context(), s.Client, s.Name, nil, nil, nil), quorate.ErrInvalidArgument), true)

	server := run(t, s.Client, s.Name, nil, reply("ok"))
	kit.Eventually(t, "it is registered", func() bool { return s.Up() == 1 })
	server.listener.Close()
	kit.Equal(t, "the listener's error", errors.Is(<-server.result, net.ErrClosed), true)
	kit.Eventually(t, "it is deregistered", func() bool { return s.Up() == 0 })
}

func TestMiddlewareReportsServedRequests(t *testing.T) {
	s, expect := kit.NewMeasuredService(t)
	url := "http://" + serve(t, admitting(s, &quoratehttp.MiddlewareOptions{Exempt: []string{"/health"}}, func(w http.ResponseWriter, r *http.Request) {
		switch r.URL.Path {
		case "/health", "/empty":
		case "/error":
			w.WriteHeader(http.StatusEarlyHints)
			w.WriteHeader(http.StatusServiceUnavailable)
		case "/broken":
			io.WriteString(w, "half")
			panic(http.ErrAbortHandler)
		case "/left":
			w.(http.Flusher).Flush()
			hang(w, r)
			panic(http.ErrAbortHandler)
		}
	}).ServeHTTP)
	// A client repeats a GET that fails on a reused connection.
	client := &http.Client{Transport: &http.Transport{DisableKeepAlives: true}}
	for _, path := range []string{"/health", "/error", "/broken", "/empty", "/left"} {
		if response, err := client.Get(url + path); err == nil {
			response.Body.Close()
		}
	}
	expect(0.5)
}
