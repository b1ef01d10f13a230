// Registering an instance, changing it, and checking its health.

package quorate

// #include <quorate.h>
import "C"

import (
	"context"
	"runtime"
	"sync"
	"time"
	"unsafe"
)

// minCheckTimeout is the least time that the library gives a health check.
const minCheckTimeout = 2 * time.Second

// Registration is a registered instance. It stays registered, through broken connections and restarted servers,
// until it is deregistered or evicted for good, or its client is closed.
type Registration struct {
	client *Client
	handle *handle[*C.quorate_registration_t]

	id, namespace, service, address string

	// alive ends when the instance is deregistered or evicted for good, or the client is closed.
	alive context.Context
	end   context.CancelFunc
	// listed also ends when another program replaces it.
	listed context.Context

	checkMutex sync.Mutex
	stopCheck  context.CancelFunc
}

// Register registers an instance of service, and returns when a server has it. Nothing stays registered if it
// fails. Registering the same id again replaces the earlier registration. The options may be nil.
//
// The address is host:port, or a port alone. A missing or wildcard host, as in the address of a [net.Listener] on
// all interfaces, becomes the local address of the connection to the server.
func (c *Client) Register(ctx context.Context, service, address string, options *InstanceOptions) (*Registration, error) {
	var made *C.quorate_registration_t
	err := c.await(ctx, func(k *call) C.quorate_code_t {
		return C.quorate_register(c.handle.in(k), k.text(service), k.text(address), options.native(k), k.timeout, k.cancel, pin(k, &made), k.err)
	})
	if err != nil {
		return nil, err
	}
	return newRegistration(c, made)
}

// Register is like [Client.Register], but the instance is listed only while this program leads. Its metadata has
// the fencing token under quorate.leader.token. It fails with [ErrLockLost] if the leadership has ended.
func (l *Leadership) Register(ctx context.Context, service, address string, options *InstanceOptions) (*Registration, error) {
	var made *C.quorate_registration_t
	err := l.client.await(ctx, func(k *call) C.quorate_code_t {
		return C.quorate_leadership_register(l.native(k), k.text(service), k.text(address), options.native(k), k.timeout, k.cancel, pin(k, &made), k.err)
	})
	if err != nil {
		return nil, err
	}
	r, err := newRegistration(l.client, made)
	if err != nil {
		return nil, err
	}
	leading, cancel := l.Context(r.alive)
	context.AfterFunc(leading, func() { cancel(); r.end() })
	return r, nil
}

func newRegistration(c *Client, made *C.quorate_registration_t) (*Registration, error) {
	r := &Registration{
		client:    c,
		id:        C.GoString(C.quorate_registration_id(made)),
		namespace: C.GoString(C.quorate_registration_namespace(made)),
		service:   C.GoString(C.quorate_registration_service(made)),
		address:   C.GoString(C.quorate_registration_address(made)),
		stopCheck: func() {},
	}
	r.handle = newHandle(made, func(p *C.quorate_registration_t) { C.quorate_registration_free(&p) })
	r.alive, r.end = context.WithCancel(context.Background())
	listed, unlist := context.WithCancel(r.alive)
	r.listed = listed
	// The callback keeps r reachable, and so registered, if the program drops it.
	evictions, isReplaced := new(subscription), false
	err := evictions.start(c.events, func(k *call, queue *C.quorate_queue_t, userData unsafe.Pointer, watch **C.quorate_watch_t) C.quorate_code_t {
		return C.quorate_registration_notify(r.handle.in(k), queue, userData, watch, k.err)
	}, func(event *C.quorate_event_t) {
		defer freeEvent(event)
		isReplaced = event != nil && (isReplaced || event.reason == C.QUORATE_REASON_REPLACED)
		if !isReplaced {
			r.end()
		}
		unlist()
	})
	if err != nil {
		return nil, err
	}
	context.AfterFunc(r.alive, func() { evictions.stop() })
	return r, nil
}

// ID returns the instance's id.
func (r *Registration) ID() string { return r.id }

// Namespace returns the namespace of its service.
func (r *Registration) Namespace() string { return r.namespace }

// Service returns the name of its service.
func (r *Registration) Service() string { return r.service }

// Address returns the published address, as host:port.
func (r *Registration) Address() string { return r.address }

// Revision returns the instance's revision as a server last reported it, or 0 once it is deregistered.
func (r *Registration) Revision() uint64 {
	defer runtime.KeepAlive(r.handle)
	return uint64(C.quorate_registration_revision(r.handle.ptr))
}

// Evicted returns why an operator or another program has removed the instance, or "". Only an instance that another
// program has replaced is registered again, when that one has gone.
func (r *Registration) Evicted() RemovalReason {
	defer runtime.KeepAlive(r.handle)
	return nameOf(removalReasons, C.quorate_registration_evicted(r.handle.ptr))
}

// WaitEvicted waits until the instance is evicted, and returns the reason. It returns "" if the registration ends
// in another way.
func (r *Registration) WaitEvicted(ctx context.Context) (RemovalReason, error) {
	select {
	case <-r.listed.Done():
		return r.Evicted(), nil
	case <-ctx.Done():
		return "", contextError(ctx)
	}
}

// InstanceUpdate is a change of a registered instance. Zero fields change nothing.
type InstanceUpdate struct {
	Status Status
	// Weight is 0 to 65535.
	Weight *int
	// Metadata replaces all metadata, unless it is nil.
	Metadata map[string]string
}

// Update changes the instance, and returns when a server has the change. If none responds in time, the change is
// sent to the next one that does. It fails with [ErrNotFound] if the instance is deregistered or evicted.
func (r *Registration) Update(ctx context.Context, update InstanceUpdate) error {
	return r.client.await(ctx, func(k *call) C.quorate_code_t {
		to := pin(k, new(C.quorate_update_t))
		C.quorate_update_init(to, C.sizeof_quorate_update_t)
		to.status = update.Status.native(k)
		if update.Weight != nil {
			to.weight = nativeWeight(k, *update.Weight)
		}
		to.set_metadata = flag(update.Metadata != nil)
		to.metadata, to.metadata_count = k.labels(update.Metadata)
		return C.quorate_registration_update(r.handle.in(k), to, k.timeout, k.cancel, k.err)
	})
}

// Check calls healthy now, and again interval (10 ms to 1 h) after each return, on a goroutine of its own. It
// replaces any earlier check, and ends with the registration. A call that hangs is overtaken after about 10 s.
//
// A nil result makes the instance up. An error, a panic, or no result within the interval (at least 2 s), when the
// function's context ends, makes an instance down that is up. A draining instance stays so.
func (r *Registration) Check(interval time.Duration, healthy func(context.Context) error) error {
	if healthy == nil {
		return newError(ErrInvalidArgument, "the health check is nil", "pass a function")
	}
	r.checkMutex.Lock()
	defer r.checkMutex.Unlock()
	due, err := newStream(r.client, func(k *call, queue *C.quorate_queue_t, userData unsafe.Pointer, watch **C.quorate_watch_t) C.quorate_code_t {
		return C.quorate_registration_check(r.handle.in(k), milliseconds(interval), queue, userData, watch, k.err)
	}, func(*C.quorate_event_t) struct{} { return struct{}{} })
	if err != nil {
		return err
	}
	r.stopCheck()
	var checking context.Context
	checking, r.stopCheck = context.WithCancel(r.alive)
	go func() {
		var calls checkCalls
		for _, err := range due.All(checking) {
			if err != nil {
				return
			}
			calls.start(checking, max(interval, minCheckTimeout), func(ctx, turn context.Context) {
				r.reportHealth(turn, recovering("the health check", func() error { return healthy(ctx) }) == nil)
			})
		}
	}()
	return nil
}

// checkCalls runs each call of a health check on its own goroutine, so that one that hangs holds up no other.
type checkCalls struct{ endTurn context.CancelFunc }

// start begins a call. Its ctx ends after the timeout, and its turn when the next call starts.
func (c *checkCalls) start(checking context.Context, timeout time.Duration, call func(ctx, turn context.Context)) {
	if c.endTurn != nil {
		c.endTurn()
	}
	var turn context.Context
	turn, c.endTurn = context.WithCancel(checking)
	go func() {
		ctx, cancel := context.WithTimeout(turn, timeout)
		defer cancel()
		call(ctx, turn)
	}()
}

// reportHealth drops the result of a call whose turn has ended, which would count as its successor's.
func (r *Registration) reportHealth(turn context.Context, healthy bool) {
	r.checkMutex.Lock()
	defer r.checkMutex.Unlock()
	if turn.Err() == nil {
		C.quorate_registration_report(r.handle.ptr, C.bool(healthy))
	}
}

// Deregister removes the instance, and returns when a server knows. If ctx ends first, or has ended, the removal
// goes on in the background. A second call does nothing.
func (r *Registration) Deregister(ctx context.Context) error {
	defer r.end()
	return r.client.awaitRelease(ctx, func(k *call) C.quorate_code_t {
		return C.quorate_registration_deregister(r.handle.in(k), k.timeout, k.cancel, k.err)
	})
}
