// Running a server: registering it through outages, draining it, and shutting it down.

package quorate

// #include <quorate.h>
import "C"

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"runtime"
	"time"
)

// `docker stop` kills a container 10 s after SIGTERM.
const defaultDrainTimeout = 8 * time.Second

// Server is a server of any protocol, for [Client.Serve]. The packages quoratehttp and quorategrpc adapt theirs.
type Server interface {
	// Serve serves until Shutdown. It calls noteCall when a request or a connection arrives, which reports whether
	// the drain has begun.
	Serve(listener net.Listener, noteCall func() (draining bool)) error
	// Shutdown closes the port and waits for the calls in flight. When ctx ends, it aborts them and returns ctx.Err().
	Shutdown(ctx context.Context) error
}

// ServeOptions say how a server is registered and stopped.
type ServeOptions struct {
	// Address is where callers reach the server, as in [Client.Register]. The default is the listener's.
	Address string
	// Instance describes the instance.
	Instance InstanceOptions
	// Check is a health check, as in [Registration.Check]. The instance is [StatusStarting] until it first passes.
	Check func(context.Context) error
	// CheckInterval is the time between health checks, 10 ms to 1 h. The default is 3 s.
	CheckInterval time.Duration
	// DrainTimeout bounds the drain and the wait for calls in flight together. The default is 8 s.
	DrainTimeout time.Duration
}

// Serve runs a server on the listener, and registers it in the background however long an outage lasts. When ctx
// ends, it deregisters the server, keeps serving until calls have stopped arriving, shuts the server down, and
// returns nil. It closes the listener. The options may be nil.
//
// If the server fails or the registry refuses it, Serve stops in the same way and returns that error. It fails with
// [ErrTimeout] if it had to abort calls.
func (c *Client) Serve(ctx context.Context, service string, server Server, listener net.Listener, options *ServeOptions) error {
	if server == nil || listener == nil {
		return newError(ErrInvalidArgument, "the server or the listener is nil", "pass both")
	}
	defer listener.Close()
	o := orZero(options)
	if o.DrainTimeout < 0 {
		return newError(ErrInvalidArgument, "DrainTimeout is negative", "pass a positive duration, or 0 for the default")
	}
	if o.Check != nil {
		o.Instance.Status = cmp.Or(o.Instance.Status, StatusStarting)
	}
	s, err := c.openServing(service, cmp.Or(o.Address, listener.Addr().String()), &o.Instance)
	if err != nil {
		return err
	}

	// The registration and its health check last until the drain has ended.
	registered, unregister := context.WithCancel(context.WithoutCancel(ctx))
	defer unregister()
	failed := make(chan error, 2)
	go func() { failed <- server.Serve(listener, s.noteCall) }()
	go func() {
		if err := s.awaitRegistration(registered, &o); err != nil {
			failed <- err
		}
	}()
	select {
	case <-ctx.Done():
	case err = <-failed:
	}
	return errors.Join(err, s.stop(context.WithoutCancel(ctx), server, cmp.Or(o.DrainTimeout, defaultDrainTimeout)))
}

type serving struct {
	client *Client
	handle *handle[*C.quorate_serving_t]
}

func (c *Client) openServing(service, address string, options *InstanceOptions) (*serving, error) {
	var made *C.quorate_serving_t
	err := invoke(func(k *call) C.quorate_code_t {
		return C.quorate_serving_open(c.handle.in(k), k.text(service), k.text(address), options.native(k), pin(k, &made), k.err)
	})
	if err != nil {
		return nil, err
	}
	return &serving{c, newHandle(made, func(p *C.quorate_serving_t) { C.quorate_serving_free(&p) })}, nil
}

func (s *serving) noteCall() bool {
	defer runtime.KeepAlive(s.handle)
	return bool(C.quorate_serving_note_call(s.handle.ptr))
}

// awaitRegistration waits until the server is registered, and starts its health check, which ends with ctx.
func (s *serving) awaitRegistration(ctx context.Context, options *ServeOptions) error {
	var made *C.quorate_registration_t
	err := s.client.await(ctx, func(k *call) C.quorate_code_t {
		return C.quorate_serving_registered(s.handle.in(k), k.timeout, k.cancel, pin(k, &made), k.err)
	})
	if made == nil {
		return err
	}
	registration, err := newRegistration(s.client, made)
	if err != nil {
		return err
	}
	context.AfterFunc(ctx, registration.end)
	if options.Check == nil {
		return nil
	}
	return registration.Check(cmp.Or(options.CheckInterval, defaultCheckInterval), options.Check)
}

func (s *serving) stop(ctx context.Context, server Server, timeout time.Duration) error {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	// The drain fails only at the timeout, or if the client is closed, which has deregistered the server too.
	_ = s.client.awaitRelease(ctx, func(k *call) C.quorate_code_t {
		return C.quorate_serving_drain(s.handle.in(k), k.timeout, k.cancel, k.err)
	})
	err := server.Shutdown(ctx)
	if errors.Is(err, context.DeadlineExceeded) {
		message := fmt.Sprintf("the server had not stopped after %v, so its calls in flight were aborted", timeout)
		return newError(ErrTimeout, message, "end long calls when the server stops, or raise DrainTimeout")
	}
	return err
}
