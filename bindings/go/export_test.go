package quorate

// Routes counts a client's pending calls and watches.
func Routes(c *Client) int {
	c.events.mu.Lock()
	defer c.events.mu.Unlock()
	return len(c.events.routes)
}

// Buffered counts a stream's unread events.
func Buffered[T any](s *Stream[T]) int {
	s.buffer.mu.Lock()
	defer s.buffer.mu.Unlock()
	return len(s.buffer.events)
}

// ReplaceCompletions makes the event loop call f instead of waking the calls that are pending now.
// f thus runs after the library has a result, and before the caller can take it.
func ReplaceCompletions(c *Client, f func()) {
	c.events.mu.Lock()
	defer c.events.mu.Unlock()
	for route := range c.events.routes {
		c.events.routes[route] = discarding(freeEvent, f)
	}
}

// discarding is generic because a test cannot name a C type.
func discarding[E any](free func(E), f func()) func(E) {
	return func(event E) {
		free(event)
		f()
	}
}
