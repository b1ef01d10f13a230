// The client's life cycle.

package quorate

// #include <quorate.h>
import "C"

import (
	"context"
	"runtime"
	"sync"
	"sync/atomic"
)

// Client is a connection to a Quorate cluster. One serves a whole program. Create it with [Open].
type Client struct {
	handle *handle[*C.quorate_client_t]
	events *eventLoop
	// The services that were picked from recently, by name.
	services sync.Map
	// The adapters read it for each call, and it never changes once it is set.
	caller atomic.Pointer[string]

	closing  atomic.Bool
	closed   chan struct{}
	closeErr error // Set before closed is closed.
}

// Version returns the version of the linked library, such as "0.1.0".
func Version() string { return C.GoString(C.quorate_version()) }

// Open creates a client without waiting for a server. The options may be nil.
func Open(options *Options) (*Client, error) {
	if err := logs.retain(); err != nil {
		return nil, err
	}
	events, err := startEventLoop()
	if err != nil {
		logs.release()
		return nil, err
	}
	var client *C.quorate_client_t
	err = invoke(func(k *call) C.quorate_code_t {
		return C.quorate_client_open(options.native(k), &client, k.err)
	})
	if err != nil {
		events.stop()
		logs.release()
		return nil, err
	}
	return &Client{
		handle: newHandle(client, func(p *C.quorate_client_t) { C.quorate_client_free(&p) }),
		events: events,
		closed: make(chan struct{}),
	}, nil
}

// Connected waits until a server responds, for at most the request timeout. No other call needs it.
func (c *Client) Connected(ctx context.Context) error {
	return c.await(ctx, func(k *call) C.quorate_code_t {
		return C.quorate_client_connected(c.handle.in(k), k.timeout, k.cancel, k.err)
	})
}

// ConnectionState says whether a client can reach a server.
type ConnectionState string

// The states of a client's connection.
const (
	ConnectionIdle         ConnectionState = "idle" // no server was needed yet, or the first attempt is running
	ConnectionConnected    ConnectionState = "connected"
	ConnectionDisconnected ConnectionState = "disconnected"
	ConnectionClosed       ConnectionState = "closed"
)

var connectionStates = []ConnectionState{
	C.QUORATE_CONNECTION_IDLE:         ConnectionIdle,
	C.QUORATE_CONNECTION_CONNECTED:    ConnectionConnected,
	C.QUORATE_CONNECTION_DISCONNECTED: ConnectionDisconnected,
	C.QUORATE_CONNECTION_CLOSED:       ConnectionClosed,
}

// ConnectionState returns the state of the connection, from memory.
func (c *Client) ConnectionState() ConnectionState {
	defer runtime.KeepAlive(c.handle)
	return nameOf(connectionStates, C.quorate_client_connection_state(c.handle.ptr))
}

// Close deregisters the client's instances, revokes its leases and ends its streams.
// It waits for the servers for at most the request timeout. Waiting and later calls fail with
// [ErrClosed].
//
// Every lock, leadership, claim and run is lost. Work may still run under it, so it passes on when
// the program releases it, which fails with [ErrLockLost], or after its TTL.
func (c *Client) Close() error { return c.Shutdown(context.Background()) }

// Shutdown is [Client.Close], but stops waiting when the context ends. The client then continues
// to close in the background.
func (c *Client) Shutdown(ctx context.Context) error {
	if !c.closing.Swap(true) {
		go c.close()
	}
	select {
	case <-c.closed:
		return c.closeErr
	case <-ctx.Done():
		return contextError(ctx)
	}
}

func (c *Client) close() {
	c.closeErr = c.await(context.Background(), func(k *call) C.quorate_code_t {
		return C.quorate_client_close(c.handle.in(k), k.timeout, k.cancel, k.err)
	})
	c.events.stop()
	logs.release()
	close(c.closed)
}
