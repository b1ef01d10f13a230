// Leases.

package quorate

// #include <quorate.h>
import "C"

import (
	"context"
	"time"
	"unsafe"
)

// Lease is renewed in the background until it is revoked or lost, or its client is closed. The keys
// that were put with it are then deleted.
type Lease struct {
	*holding
	handle *handle[*C.quorate_lease_t]
	id     int64
	ttl    time.Duration
}

var leaseType = holdingType[*C.quorate_lease_t]{
	free:   func(p *C.quorate_lease_t) { C.quorate_lease_free(&p) },
	isLost: func(p *C.quorate_lease_t) C.bool { return C.quorate_lease_is_lost(p) },
	notify: func(k *call, p *C.quorate_lease_t, queue *C.quorate_queue_t, userData unsafe.Pointer, watch **C.quorate_watch_t) C.quorate_code_t {
		return C.quorate_lease_notify(p, queue, userData, watch, k.err)
	},
}

// Lease grants a lease. The TTL is rounded up to whole seconds, and the server may raise it.
func (c *Client) Lease(ctx context.Context, ttl time.Duration) (*Lease, error) {
	var lease *C.quorate_lease_t
	err := c.await(ctx, func(k *call) C.quorate_code_t {
		return C.quorate_lease(c.handle.in(k), milliseconds(k.ttl(ttl)), k.timeout, k.cancel, pin(k, &lease), k.err)
	})
	if err != nil {
		return nil, err
	}
	l := &Lease{handle: leaseType.own(lease), id: int64(C.quorate_lease_id(lease)), ttl: duration(C.quorate_lease_ttl_ms(lease))}
	loss := newError(ErrSessionExpired, "the lease has ended", "grant a new lease")
	if l.holding, err = leaseType.track(c, l.handle, loss); err != nil {
		return nil, err
	}
	return l, nil
}

// ID returns the id for [PutOptions].
func (l *Lease) ID() int64 { return l.id }

// TTL returns the time to live that the server granted.
func (l *Lease) TTL() time.Duration { return l.ttl }

// TimeToLive is [Client.LeaseTimeToLive] for this lease.
func (l *Lease) TimeToLive(ctx context.Context) (*LeaseInfo, error) {
	return l.client.LeaseTimeToLive(ctx, l.id)
}

// Revoke ends the lease and deletes its keys. It fails with [ErrSessionExpired] if the lease had
// been lost. Revoking again does nothing.
func (l *Lease) Revoke(ctx context.Context) error {
	return l.release(ctx, func(k *call) C.quorate_code_t {
		return C.quorate_lease_revoke(l.handle.in(k), k.timeout, k.cancel, k.err)
	})
}

// LeaseInfo is a server's state of a lease.
type LeaseInfo struct {
	ID int64
	// Granted is the lease's TTL.
	Granted time.Duration
	// Remaining is the time until it expires without a renewal, in whole seconds.
	Remaining time.Duration
	// Keys are attached to the lease.
	Keys []string
}

func convertLeaseInfo(info *C.quorate_lease_info_t) LeaseInfo {
	keys := convertAll(info.keys, info.key_count, func(key C.quorate_bytes_t) string { return goString(key.data, key.size) })
	return LeaseInfo{int64(info.id), duration(info.granted_ms), duration(info.remaining_ms), keys}
}

// LeaseTimeToLive reads the state of any lease. It returns nil if the lease does not exist.
func (c *Client) LeaseTimeToLive(ctx context.Context, id int64) (*LeaseInfo, error) {
	var info *C.quorate_lease_info_t
	defer C.quorate_lease_info_free(&info)
	err := c.await(ctx, func(k *call) C.quorate_code_t {
		return C.quorate_lease_time_to_live(c.handle.in(k), C.int64_t(id), k.timeout, k.cancel, pin(k, &info), k.err)
	})
	return convertOptional(info, convertLeaseInfo), err
}
