// Watching keys.

package quorate

// #include <quorate.h>
import "C"

import "unsafe"

// WatchOptions are the options of [Client.Watch].
type WatchOptions struct {
	// Prefix watches all keys that begin with the key. An empty key then selects every key.
	Prefix bool
	// StartRevision is the first revision to report. The default is the one after the watch has
	// reached a server.
	StartRevision int64
	// Previous requests the version that each change replaces.
	Previous bool
}

// EventType is the kind of a key's change.
type EventType string

// The event types.
const (
	EventPut    EventType = "put"    // The key was written.
	EventDelete EventType = "delete" // The key was deleted, or its lease ended.
)

// KeyEvent is one change of one key.
type KeyEvent struct {
	Type EventType
	// KV is the new version. After a deletion, only its Key and ModRevision are set.
	KV KeyValue
	// Previous is the replaced version, if it was requested and has not been compacted.
	Previous *KeyValue
}

// KeyEvents is a batch of changes in the order of their revisions. It never splits a revision.
type KeyEvents struct {
	// Revision is that of the last change. To resume later, watch from the next one.
	Revision int64
	Events   []KeyEvent
}

func convertKeyEvent(event *C.quorate_key_event_t) KeyEvent {
	converted := KeyEvent{EventPut, convertKeyValue(event.kv), convertOptional(event.previous, convertKeyValue)}
	if event.change == C.QUORATE_KEY_DELETE {
		converted.Type = EventDelete
	}
	return converted
}

// Watch streams every change of a key or prefix, without gaps across reconnections. The stream fails
// with [ErrOutOfRange] if a revision that it needs has been compacted.
//
// Without a start revision, Watch waits for a server, at most for the request timeout. The stream then
// delivers every later write.
func (c *Client) Watch(key string, options *WatchOptions) (*Stream[KeyEvents], error) {
	o := orZero(options)
	var native C.quorate_watch_options_t
	C.quorate_watch_options_init(&native, C.sizeof_quorate_watch_options_t)
	native.prefix = flag(o.Prefix)
	native.start_revision = C.int64_t(o.StartRevision)
	native.previous = flag(o.Previous)
	start := func(k *call, queue *C.quorate_queue_t, userData unsafe.Pointer, watch **C.quorate_watch_t) C.quorate_code_t {
		return C.quorate_watch(c.handle.in(k), k.key(key), size(key), &native, queue, userData, watch, k.err)
	}
	// This call waits, so it stays outside the gate of those that do not.
	return openStream(c, start, func(event *C.quorate_event_t) KeyEvents {
		keys := event.keys
		return KeyEvents{int64(keys.revision), convertAll(keys.events, keys.event_count, convertKeyEvent)}
	})
}
