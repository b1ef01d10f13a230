// Instances of a service: as a program describes its own, and as discovery returns them.

package quorate

// #include <quorate.h>
import "C"

import (
	"slices"
	"time"
	"unsafe"
)

// Status says whether an instance wants calls. Only instances that are up receive new ones.
type Status string

// The statuses of an instance.
const (
	StatusUp       Status = "up"
	StatusStarting Status = "starting" // registered, and not ready yet
	StatusDraining Status = "draining" // finishing the calls that it has
	StatusDown     Status = "down"     // unhealthy by its own check
)

var statuses = []Status{
	C.QUORATE_STATUS_UP:       StatusUp,
	C.QUORATE_STATUS_STARTING: StatusStarting,
	C.QUORATE_STATUS_DRAINING: StatusDraining,
	C.QUORATE_STATUS_DOWN:     StatusDown,
}

func (s Status) native(k *call) C.int32_t {
	number := slices.Index(statuses, s)
	if number < 0 {
		k.reject("unknown status %q: use up, starting, draining or down", s)
	}
	return C.int32_t(number)
}

// RemovalReason says why an instance left. It is empty if no server gave a reason.
type RemovalReason string

// The reasons for which an instance leaves.
const (
	ReasonDeregistered RemovalReason = "deregistered"  // its program deregistered it, or closed its client
	ReasonLeaseExpired RemovalReason = "lease_expired" // no heartbeat within its TTL
	ReasonSessionLost  RemovalReason = "session_lost"  // its session broke and did not resume within its TTL
	ReasonOperator     RemovalReason = "operator"      // an operator removed it
	ReasonMoved        RemovalReason = "moved"         // another node is responsible for it now
	ReasonReplaced     RemovalReason = "replaced"      // another program registered the same id
	ReasonUnselected   RemovalReason = "unselected"    // it no longer matches the client's selector
)

var removalReasons = []RemovalReason{
	C.QUORATE_REASON_DEREGISTERED:  ReasonDeregistered,
	C.QUORATE_REASON_LEASE_EXPIRED: ReasonLeaseExpired,
	C.QUORATE_REASON_SESSION_LOST:  ReasonSessionLost,
	C.QUORATE_REASON_OPERATOR:      ReasonOperator,
	C.QUORATE_REASON_MOVED:         ReasonMoved,
	C.QUORATE_REASON_REPLACED:      ReasonReplaced,
	C.QUORATE_REASON_UNSELECTED:    ReasonUnselected,
}

// nameOf returns the name of a C enum's number, or "" for a number that a newer library has added.
func nameOf[Name ~string, Number ~int32](names []Name, number Number) Name {
	if number < 0 || int(number) >= len(names) {
		return ""
	}
	return names[number]
}

// InstanceOptions describe an instance, apart from its service and address.
type InstanceOptions struct {
	// ID is unique in the service. The default is the address.
	ID string
	// Zone is where the instance runs.
	Zone string
	// Version is the version of its program.
	Version string
	// Metadata are labels, for selectors, subsets and lanes.
	Metadata map[string]string
	// Weight is its share of calls relative to other instances, 0 to 65535; 0 receives none. The default is 100.
	Weight *int
	// Status is [StatusUp] by default.
	Status Status
	// TTL is how long it stays registered after its program vanishes, 1 s to 1 h. The default is 10 s.
	TTL time.Duration
}

func (o *InstanceOptions) native(k *call) *C.quorate_instance_options_t {
	if o == nil {
		return nil
	}
	to := pin(k, new(C.quorate_instance_options_t))
	C.quorate_instance_options_init(to, C.sizeof_quorate_instance_options_t)
	to.id, to.zone, to.version = k.optionalText(o.ID), k.optionalText(o.Zone), k.optionalText(o.Version)
	to.metadata, to.metadata_count = k.labels(o.Metadata)
	if o.Weight != nil {
		to.weight = nativeWeight(k, *o.Weight)
	}
	if o.Status != "" {
		to.status = o.Status.native(k)
	}
	setDuration(&to.ttl_ms, k.ttl(o.TTL))
	return to
}

func nativeWeight(k *call, weight int) C.int32_t {
	number := C.int32_t(weight)
	if int(number) != weight || number == C.QUORATE_UNCHANGED {
		k.reject("the weight %d is out of range", weight)
	}
	return number
}

// Instance is one address that serves a service.
type Instance struct {
	ID string
	// Address is host:port, with an IPv6 host in brackets.
	Address  string
	Zone     string
	Version  string
	Metadata map[string]string
	// Weight is its share of calls relative to other instances; 0 receives none.
	Weight int
	Status Status
	TTL    time.Duration
	// Revision grows with every change of this instance.
	Revision uint64
}

func convertInstance(from *C.quorate_instance_t) Instance {
	metadata := make(map[string]string, from.metadata_count)
	if from.metadata_count > 0 {
		for _, label := range unsafe.Slice(from.metadata, from.metadata_count) {
			metadata[C.GoString(label.key)] = C.GoString(label.value)
		}
	}
	return Instance{
		ID:       C.GoString(from.id),
		Address:  C.GoString(from.address),
		Zone:     C.GoString(from.zone),
		Version:  C.GoString(from.version),
		Metadata: metadata,
		Weight:   int(from.weight),
		Status:   nameOf(statuses, from.status),
		TTL:      duration(from.ttl_ms),
		Revision: uint64(from.revision),
	}
}
