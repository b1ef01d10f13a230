// Leader election.

package quorate

// #include <quorate.h>
import "C"

import (
	"context"
	"errors"
	"sync/atomic"
	"unsafe"
)

// Election is a named leader election.
type Election struct {
	client  *Client
	name    string
	options HoldOptions
}

// Election returns an election without contacting a server. The options apply to its campaigns.
func (c *Client) Election(name string, options *HoldOptions) *Election {
	return &Election{c, name, orZero(options)}
}

// Name returns the election's name.
func (e *Election) Name() string { return e.name }

// Campaign waits to become the leader, in the order of arrival. Observers then see value.
func (e *Election) Campaign(ctx context.Context, value []byte) (*Leadership, error) {
	return e.campaign(ctx, value, untilDeadline)
}

// TryCampaign is [Election.Campaign], but fails with [ErrTimeout] instead of waiting for a leader to
// resign.
func (e *Election) TryCampaign(ctx context.Context, value []byte) (*Leadership, error) {
	return e.campaign(ctx, value, tryOnce)
}

func (e *Election) campaign(ctx context.Context, value []byte, wait waitMode) (*Leadership, error) {
	c := e.client
	g, err := c.acquireLimited(ctx, e.options, func(k *call, hold *C.quorate_hold_options_t, lock **C.quorate_lock_t) C.quorate_code_t {
		return C.quorate_campaign(c.handle.in(k), k.text(e.name), k.bytes(value), size(value), hold,
			wait.timeout(k), k.cancel, (**C.quorate_leadership_t)(unsafe.Pointer(lock)), k.err)
	})
	if err != nil {
		return nil, err
	}
	return &Leadership{g}, nil
}

// Run calls job whenever this program becomes the leader, also after outages. Observers then see value.
//
// The job must return when its context ends, which it does on a loss. While a server has the lease,
// no other leader starts before that. The next campaign then begins, as it does if an outage has
// caused the job's error. Otherwise Run resigns, and returns the job's result; a panic becomes an error.
//
// When ctx ends, the job sees a loss, and Run fails with the context's error after the job has returned.
func (e *Election) Run(ctx context.Context, value []byte, job func(context.Context, *Leadership) error) error {
	if job == nil {
		return nilJob()
	}
	limits, err := e.client.supervise(e.options.Limits)
	if err != nil {
		return err
	}
	defer limits.stop()
	var result C.quorate_code_t
	loop := func(k *call, userData unsafe.Pointer) C.quorate_code_t {
		result = C.quorate_run_as_leader(e.client.handle.in(k), k.text(e.name), k.bytes(value), size(value),
			e.options.native(k, limits), k.cancel, leaderJob, userData, k.err)
		return result
	}
	// An abandoned job may return at any time, but it has lost its leadership.
	var last atomic.Pointer[error]
	err = runLoop(ctx, loop, func(t turn) C.int32_t {
		code, err := e.client.takeTurn(ctx, t, func(ctx context.Context, g *guard, _ turn) error { return job(ctx, &Leadership{g}) })
		if !C.quorate_lock_is_lost(t.lock) {
			last.Store(&err)
		}
		return code
	})
	switch failed := last.Load(); {
	case ctx.Err() != nil && (err == nil || errors.Is(err, ErrCancelled)):
		return contextError(ctx)
	case err != nil && failed != nil && *failed != nil && C.int32_t(result) == codeOfRun(*failed):
		// The library repeats only the code of the job's error.
		return *failed
	}
	return err
}

// codeOfRun is the result of quorate_run_as_leader after a job with this error.
func codeOfRun(err error) C.int32_t {
	if code := jobCode(err); code != ownFailure {
		return code
	}
	return C.QUORATE_FAILED_PRECONDITION
}

// Leader describes an election's leader.
type Leader struct {
	// Key represents the leader.
	Key string
	// Value is from its campaign or its last proclamation.
	Value []byte
	// Token is its fencing token.
	Token int64
}

func convertLeader(leader *C.quorate_leader_t) Leader {
	return Leader{goString(leader.key, leader.key_size), goBytes(leader.value, leader.value_size), int64(leader.token)}
}

// Leader returns the current leader, or nil if there is none.
func (e *Election) Leader(ctx context.Context) (*Leader, error) {
	var leader *C.quorate_leader_t
	defer C.quorate_leader_free(&leader)
	err := e.client.await(ctx, func(k *call) C.quorate_code_t {
		return C.quorate_leader(e.client.handle.in(k), k.text(e.name), k.timeout, k.cancel, pin(k, &leader), k.err)
	})
	return convertOptional(leader, convertLeader), err
}

// Observe streams the current leader, and then every new leader and value.
func (e *Election) Observe() (*Stream[Leader], error) {
	start := func(k *call, queue *C.quorate_queue_t, userData unsafe.Pointer, watch **C.quorate_watch_t) C.quorate_code_t {
		return C.quorate_observe(e.client.handle.in(k), k.text(e.name), queue, userData, watch, k.err)
	}
	return newStream(e.client, start, func(event *C.quorate_event_t) Leader { return convertLeader(event.leader) })
}

// Leadership is a won election. It is renewed in the background until it is resigned or lost, or its
// client is closed.
type Leadership struct{ *guard }

func (l *Leadership) native(k *call) *C.quorate_leadership_t {
	return (*C.quorate_leadership_t)(unsafe.Pointer(l.handle.in(k)))
}

// Proclaim changes the value that observers see. It fails with [ErrLockLost] after leadership has
// ended.
func (l *Leadership) Proclaim(ctx context.Context, value []byte) error {
	return l.client.await(ctx, func(k *call) C.quorate_code_t {
		return C.quorate_leadership_proclaim(l.native(k), k.bytes(value), size(value), k.timeout, k.cancel, k.err)
	})
}

// Resign lets the next candidate lead, and fails with [ErrLockLost] if leadership had been lost.
// Resigning again does nothing.
func (l *Leadership) Resign(ctx context.Context) error { return l.unlock(ctx) }
