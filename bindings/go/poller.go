// Reading a C event queue without occupying a thread.

package quorate

// #include <quorate.h>
import "C"

import (
	"os"
	"syscall"
)

// poller waits for a queue's descriptor in Go's network poller.
type poller struct {
	queue *C.quorate_queue_t
	file  *os.File
	done  chan struct{}
}

func openPoller() (*poller, error) {
	var queue *C.quorate_queue_t
	if err := invoke(func(k *call) C.quorate_code_t { return C.quorate_queue_open(&queue, k.err) }); err != nil {
		return nil, err
	}
	// The queue keeps its own descriptor. The duplicate is non-blocking too, so os polls it.
	syscall.ForkLock.RLock()
	defer syscall.ForkLock.RUnlock()
	descriptor, err := syscall.Dup(int(C.quorate_queue_fd(queue)))
	if err != nil {
		C.quorate_queue_free(&queue)
		failure := newError(ErrResourceExhausted, "cannot create an event queue: "+err.Error(), "raise the limit on open files")
		failure.Retryable = true
		return nil, failure
	}
	syscall.CloseOnExec(descriptor)
	return &poller{queue, os.NewFile(uintptr(descriptor), "quorate events"), make(chan struct{})}, nil
}

// start calls step on a new goroutine whenever events wait, until step returns false.
func (p *poller) start(step func() bool) {
	drain := func(uintptr) (done bool) {
		for step() {
		}
		return false
	}
	go func() {
		defer close(p.done)
		// Both calls fail only once the file is closed.
		if file, err := p.file.SyscallConn(); err == nil {
			file.Read(drain)
		}
		drain(0)
	}()
}

// next returns an event for the caller to free, or nil if none waits.
func (p *poller) next() *C.quorate_event_t {
	var event *C.quorate_event_t
	C.quorate_queue_next(p.queue, 0, nil, &event, nil)
	return event
}

// stop waits until the remaining events are handled, and frees the queue.
func (p *poller) stop() {
	p.file.Close()
	<-p.done
	queue := p.queue
	C.quorate_queue_free(&queue)
}

func freeEvent(event *C.quorate_event_t) { C.quorate_event_free(&event) }
