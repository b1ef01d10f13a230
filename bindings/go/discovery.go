// Discovering services: their views, their changes, and the list of them.

package quorate

// #include <quorate.h>
import "C"

import (
	"context"
	"time"
	"unsafe"
)

// CacheState says where a client's knowledge of a service or a configuration comes from.
type CacheState string

// The states of a view, best first.
const (
	StateLive     CacheState = "live"     // from a server that the client is connected to
	StateStale    CacheState = "stale"    // from a server, kept in memory and not confirmed now
	StateSnapshot CacheState = "snapshot" // from the cache directory; no server has responded yet
	StateStatic   CacheState = "static"   // from the client's static instances
)

var cacheStates = []CacheState{
	C.QUORATE_STATE_LIVE:     StateLive,
	C.QUORATE_STATE_STALE:    StateStale,
	C.QUORATE_STATE_SNAPSHOT: StateSnapshot,
	C.QUORATE_STATE_STATIC:   StateStatic,
}

// View holds the instances of a service at one moment.
type View struct {
	Namespace string
	Service   string
	// Instances are sorted by id, and include those that are not up or have weight 0.
	Instances []Instance
	Freshness Freshness
}

// Freshness says how current a view is.
type Freshness struct {
	State CacheState
	// Epoch is the epoch that Revision counts in, or 0 if no server has confirmed exactly this content.
	Epoch uint64
	// Revision grows with each change within an epoch.
	Revision uint64
	// Age is the time since a server last confirmed the view.
	Age time.Duration
	// Complete is set if a server has confirmed that no instance is missing.
	Complete bool
}

func convertView(from *C.quorate_view_t) *View {
	return &View{
		Namespace: C.GoString(from.service_namespace),
		Service:   C.GoString(from.service),
		Instances: convertAll(from.instances, from.instance_count, convertInstance),
		Freshness: Freshness{
			State:    nameOf(cacheStates, from.state),
			Epoch:    uint64(from.epoch),
			Revision: uint64(from.revision),
			Age:      duration(from.age_ms),
			Complete: bool(from.complete),
		},
	}
}

// Discover returns the instances of a service. The first call subscribes to the service and waits for a server;
// later ones read from memory. While no server can be reached, the view comes from the cache directory or the
// static instances. A service that nobody has registered has an empty view.
func (c *Client) Discover(ctx context.Context, service string) (*View, error) {
	var view *C.quorate_view_t
	err := c.await(ctx, func(k *call) C.quorate_code_t {
		return C.quorate_discover(c.handle.in(k), k.text(service), k.timeout, k.cancel, pin(k, &view), k.err)
	})
	if err != nil {
		return nil, err
	}
	defer C.quorate_view_free(&view)
	return convertView(view), nil
}

// ServiceEventKind says what has happened to a service.
type ServiceEventKind string

// The kinds of a [ServiceEvent].
const (
	ServiceSnapshot ServiceEventKind = "snapshot" // the first event
	ServiceChanged  ServiceEventKind = "changed"  // instances were added, updated or removed
	ServiceResync   ServiceEventKind = "resync"   // changes were missed, so read the whole view again
	ServiceState    ServiceEventKind = "state"    // only the freshness has changed
)

var serviceEventKinds = []ServiceEventKind{
	C.QUORATE_SERVICE_SNAPSHOT: ServiceSnapshot,
	C.QUORATE_SERVICE_CHANGED:  ServiceChanged,
	C.QUORATE_SERVICE_RESYNC:   ServiceResync,
	C.QUORATE_SERVICE_STATE:    ServiceState,
}

// ServiceEvent is a change of a service. Only [ServiceChanged] has Added, Updated and Removed.
type ServiceEvent struct {
	Kind ServiceEventKind
	// View is the service after the change.
	View    *View
	Added   []Instance
	Updated []Instance
	Removed []Removed
}

// Removed is an instance that has left, as it was last seen.
type Removed struct {
	Instance Instance
	Reason   RemovalReason
}

// WatchService returns the events of a service: a snapshot, then its changes. A slow reader receives several
// changes as one. It does not wait for a server.
func (c *Client) WatchService(service string) (*Stream[ServiceEvent], error) {
	return newStream(c, func(k *call, queue *C.quorate_queue_t, userData unsafe.Pointer, watch **C.quorate_watch_t) C.quorate_code_t {
		return C.quorate_watch_service(c.handle.in(k), k.text(service), queue, userData, watch, k.err)
	}, convertServiceEvent)
}

func convertServiceEvent(event *C.quorate_event_t) ServiceEvent {
	from := event.service
	return ServiceEvent{
		Kind:    nameOf(serviceEventKinds, from.change),
		View:    convertView(from.view),
		Added:   convertAll(from.added, from.added_count, convertInstance),
		Updated: convertAll(from.updated, from.updated_count, convertInstance),
		Removed: convertAll(from.removed, from.removed_count, func(removed *C.quorate_removed_t) Removed {
			return Removed{convertInstance(removed.instance), nameOf(removalReasons, removed.reason)}
		}),
	}
}

// ServiceSummary holds the counts of a service.
type ServiceSummary struct {
	Namespace string
	Service   string
	Instances int
	// Up counts the instances that are up.
	Up int
	// OutOfService counts the instances that an operator's override hides from consumers.
	OutOfService int
	// Subscribers counts the clients that are subscribed to the service.
	Subscribers int
	// Slot is the registry slot that the service belongs to.
	Slot int
}

// ListServices requests the services of a namespace from a server: "" is the client's own, and "*" is all.
func (c *Client) ListServices(ctx context.Context, namespace string) ([]ServiceSummary, error) {
	var list *C.quorate_summary_list_t
	err := c.await(ctx, func(k *call) C.quorate_code_t {
		return C.quorate_list_services(c.handle.in(k), k.optionalText(namespace), k.timeout, k.cancel, pin(k, &list), k.err)
	})
	if err != nil {
		return nil, err
	}
	defer C.quorate_summary_list_free(&list)
	return convertAll(list.services, list.service_count, func(from *C.quorate_summary_t) ServiceSummary {
		return ServiceSummary{
			Namespace:    C.GoString(from.service_namespace),
			Service:      C.GoString(from.service),
			Instances:    int(from.instances),
			Up:           int(from.up),
			OutOfService: int(from.out_of_service),
			Subscribers:  int(from.subscribers),
			Slot:         int(from.slot),
		}
	}), nil
}
