// A client's event loop, which routes completions and events to their goroutines.

package quorate

// #include <stdlib.h>
// #include <quorate.h>
import "C"

import (
	"sync"
	"unsafe"
)

// receiver takes ownership of an event. It gets nil when the loop stops, and must not block.
type receiver func(*C.quorate_event_t)

// eventLoop is the one goroutine of a client. Each pending call and each watch has a route, whose key
// is the user data of its events.
type eventLoop struct {
	poller *poller

	// lifetime is read-locked while a C call uses the queue.
	lifetime sync.RWMutex
	stopped  bool

	mu     sync.Mutex
	routes map[unsafe.Pointer]receiver
}

func startEventLoop() (*eventLoop, error) {
	p, err := openPoller()
	if err != nil {
		return nil, err
	}
	// A stream frees an event when the program reads it, so a slow reader pauses only its own watch.
	// This cannot fail with an open queue.
	C.quorate_queue_pause_until_freed(p.queue, nil)
	l := &eventLoop{poller: p, routes: map[unsafe.Pointer]receiver{}}
	p.start(l.dispatch)
	return l, nil
}

func (l *eventLoop) dispatch() bool {
	// One critical section, because a removed route's key can be allocated again.
	l.mu.Lock()
	event := l.poller.next()
	if event == nil {
		l.mu.Unlock()
		return false
	}
	receive := l.routes[event.user_data]
	l.mu.Unlock()
	if receive == nil {
		freeEvent(event)
	} else {
		receive(event)
	}
	return true
}

// add creates a route, and calls connect to give it a source. Unless that fails, the caller must
// free the source and then remove the route.
func (l *eventLoop) add(
	receive receiver, connect func(queue *C.quorate_queue_t, userData unsafe.Pointer) error,
) (unsafe.Pointer, error) {
	l.lifetime.RLock()
	defer l.lifetime.RUnlock()
	if l.stopped {
		return nil, clientClosed()
	}
	// C may keep no Go pointer, and Go may keep no integer in a pointer.
	route := C.malloc(1)
	l.mu.Lock()
	l.routes[route] = receive
	l.mu.Unlock()
	if err := connect(l.poller.queue, route); err != nil {
		l.remove(route)
		return nil, err
	}
	return route, nil
}

func (l *eventLoop) remove(route unsafe.Pointer) {
	l.mu.Lock()
	delete(l.routes, route)
	l.mu.Unlock()
	C.free(route)
}

func (l *eventLoop) stop() {
	l.lifetime.Lock()
	l.stopped = true
	l.lifetime.Unlock()
	l.poller.stop()
	l.mu.Lock()
	routes := l.routes
	l.routes = nil
	l.mu.Unlock()
	for _, receive := range routes {
		receive(nil)
	}
}

// subscribe calls a C function that starts a watch.
type subscribe func(k *call, queue *C.quorate_queue_t, userData unsafe.Pointer, watch **C.quorate_watch_t) C.quorate_code_t

// subscription is a C watch with its route.
type subscription struct {
	// mu also makes a receiver that stops the subscription wait until it has started.
	mu    sync.Mutex
	loop  *eventLoop
	watch *C.quorate_watch_t
	route unsafe.Pointer
}

func (s *subscription) start(loop *eventLoop, start subscribe, receive receiver) error {
	cgoGate.enter()
	defer cgoGate.leave()
	return s.open(loop, start, receive)
}

// open is start without the gate.
func (s *subscription) open(loop *eventLoop, start subscribe, receive receiver) (err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	var watch *C.quorate_watch_t
	s.route, err = loop.add(receive, func(queue *C.quorate_queue_t, userData unsafe.Pointer) error {
		return invoke(func(k *call) C.quorate_code_t { return start(k, queue, userData, &watch) })
	})
	s.loop, s.watch = loop, watch
	return err
}

// stop ends the watch, and reports whether it was running. One more event may still be received.
func (s *subscription) stop() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	watch := s.watch
	if watch == nil {
		return false
	}
	s.watch = nil
	C.quorate_watch_free(&watch)
	s.loop.remove(s.route)
	return true
}

// notify starts a watch for one event, and calls f with it on the event loop; or with nil if the
// client is closed first. f must not block. It stays reachable until it has run or stop is called.
func (c *Client) notify(start subscribe, f func(*C.quorate_event_t)) (stop func(), err error) {
	s := new(subscription)
	err = s.start(c.events, start, func(event *C.quorate_event_t) {
		defer freeEvent(event)
		if s.stop() {
			f(event)
		}
	})
	return func() { s.stop() }, err
}
