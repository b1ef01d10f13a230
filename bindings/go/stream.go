// Streams of events.

package quorate

// #include <quorate.h>
import "C"

import (
	"context"
	"errors"
	"iter"
	"runtime"
	"sync"
)

// Stream delivers the events of a watch in order. It buffers at most 16, and then pauses its watch
// until the program reads. If several goroutines read it, each event goes to one of them.
type Stream[T any] struct {
	buffer  *eventBuffer
	convert func(*C.quorate_event_t) T
}

func newStream[T any](c *Client, start subscribe, convert func(*C.quorate_event_t) T) (*Stream[T], error) {
	cgoGate.enter()
	defer cgoGate.leave()
	return openStream(c, start, convert)
}

// openStream is newStream without the gate.
func openStream[T any](c *Client, start subscribe, convert func(*C.quorate_event_t) T) (*Stream[T], error) {
	buffer := &eventBuffer{client: c, changed: make(chan struct{})}
	if err := buffer.subscription.open(c.events, start, buffer.receive); err != nil {
		return nil, err
	}
	s := &Stream[T]{buffer, convert}
	runtime.AddCleanup(s, (*eventBuffer).close, buffer)
	return s, nil
}

// Next waits for the next event. If the context ends first, no event is lost and the stream stays
// open. After the stream or its client has been closed, it fails with [ErrClosed].
func (s *Stream[T]) Next(ctx context.Context) (T, error) {
	defer runtime.KeepAlive(s)
	event, err := s.buffer.next(ctx)
	if err != nil {
		var zero T
		return zero, err
	}
	defer freeEvent(event)
	return s.convert(event), nil
}

// All iterates over the events, and closes the stream when the loop ends. A failure, including the
// end of the context, is the last element. Closing the stream or its client ends it without an error.
func (s *Stream[T]) All(ctx context.Context) iter.Seq2[T, error] {
	return func(yield func(T, error) bool) {
		defer s.Close()
		for {
			event, err := s.Next(ctx)
			if errors.Is(err, ErrClosed) && ctx.Err() == nil {
				return
			}
			if !yield(event, err) || err != nil {
				return
			}
		}
	}
}

// Close ends the watch and discards its unread events. Closing again does nothing.
func (s *Stream[T]) Close() { s.buffer.close() }

// eventBuffer holds a stream's unread events. The event loop refers to it and not to the stream, so
// that an abandoned stream can be collected.
type eventBuffer struct {
	client       *Client // Kept alive for the watch.
	subscription subscription

	mu      sync.Mutex
	events  []*C.quorate_event_t
	end     error         // Follows the events.
	changed chan struct{} // Closed and replaced on every change.
}

func (b *eventBuffer) receive(event *C.quorate_event_t) {
	b.mu.Lock()
	defer b.mu.Unlock()
	defer b.wake()
	if b.end == nil && event != nil && event.kind != C.QUORATE_EVENT_END {
		b.events = append(b.events, event)
		return
	}
	defer freeEvent(event)
	b.subscription.stop()
	switch {
	case b.end != nil:
	case event != nil && event.error != nil:
		b.end = convertError(event.error)
	default:
		b.end = newError(ErrClosed, "the stream has ended, because its source or client was closed", "start a new watch")
	}
}

func (b *eventBuffer) wake() {
	close(b.changed)
	b.changed = make(chan struct{})
}

func (b *eventBuffer) next(ctx context.Context) (*C.quorate_event_t, error) {
	for ctx.Err() == nil {
		b.mu.Lock()
		if len(b.events) > 0 {
			event := b.events[0]
			b.events = b.events[1:]
			b.mu.Unlock()
			return event, nil
		}
		end, changed := b.end, b.changed
		b.mu.Unlock()
		if end != nil {
			return nil, end
		}
		select {
		case <-changed:
		case <-ctx.Done():
		}
	}
	return nil, contextError(ctx)
}

func (b *eventBuffer) close() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.subscription.stop()
	for _, event := range b.events {
		freeEvent(event)
	}
	b.events = nil
	b.end = newError(ErrClosed, "the stream was closed", "start a new watch")
	b.wake()
}
