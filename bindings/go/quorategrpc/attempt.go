// One attempt of a call: finding a pick with a connection, and reporting the call's status.

package quorategrpc

import (
	"cmp"
	"context"
	"errors"
	"sync"
	"time"

	"google.golang.org/grpc/balancer"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/connectivity"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"quorate.io/quorate"
	"quorate.io/quorate/internal/adapter"
)

// maxSkipped is the number of instances without a connection that a call passes over before it waits or fails.
const maxSkipped = 8

// attemptKey is the context key under which the interceptors hand an attempt to the picker.
type attemptKey struct{}

type attempt struct {
	// ctx is the context for the call on the channel.
	ctx context.Context
	// caller is the context of the application, without the policy's timeouts.
	caller   context.Context
	attempts *adapter.Attempts
	timeouts *adapter.Timeouts

	mutex sync.Mutex
	// The instance that has the call or that the call waits for, or nil.
	pick *quorate.Pick
	// When the call was given the pick's connection; zero before that.
	sent time.Time
	// Zero until the response's headers arrive.
	latency time.Duration
	ended   bool
}

func startAttempt(ctx context.Context, attempts *adapter.Attempts, pick *quorate.Pick) *attempt {
	a := &attempt{caller: ctx, attempts: attempts, timeouts: attempts.Start(ctx), pick: pick}
	a.ctx = context.WithValue(a.timeouts.Context, attemptKey{}, a)
	return a
}

// choose returns the connection for the call. It passes over instances without one, which is not a retry, because
// nothing was sent.
func (a *attempt) choose(connections map[string]balancer.State, info balancer.PickInfo) (balancer.PickResult, error) {
	a.mutex.Lock()
	defer a.mutex.Unlock()
	if a.ended {
		// The call's context has ended too.
		return balancer.PickResult{}, balancer.ErrNoSubConnAvailable
	}
	pick := a.pick
	a.pick = nil
	if pick != nil {
		// The connection closed before the instance took the call, or the instance is gone.
		if _, listed := connections[pick.Address()]; !a.sent.IsZero() || !listed {
			adapter.Release(pick)
			pick, a.sent = nil, time.Time{}
		}
	}
	if pick == nil {
		pick = a.attempts.Other(nil)
	}
	failure := errors.New("quorate: the service has no instance for the call")
	for skipped := []string{}; pick != nil; pick = a.attempts.Other(skipped) {
		connection := connections[pick.Address()]
		switch {
		case connection.ConnectivityState == connectivity.Ready:
			if a.pick != nil {
				adapter.Release(a.pick)
			}
			a.pick, a.sent = pick, time.Now()
			return connection.Picker.Pick(info)
		case connection.ConnectivityState == connectivity.TransientFailure:
			pick.Report(quorate.OutcomeConnectFail)
			_, failure = connection.Picker.Pick(info)
		case a.pick == nil:
			a.pick = pick
		default:
			adapter.Release(pick)
		}
		if skipped = append(skipped, pick.ID()); len(skipped) == maxSkipped {
			break
		}
	}
	if a.pick != nil {
		return balancer.PickResult{}, balancer.ErrNoSubConnAvailable
	}
	return balancer.PickResult{}, failure
}

// responded notes that the response's headers have arrived, which fixes the latency.
func (a *attempt) responded() {
	// If they are too late, the stream fails by its context.
	_ = a.timeouts.Responded()
	a.mutex.Lock()
	defer a.mutex.Unlock()
	a.latency = time.Since(a.sent)
}

// end reports the attempt, and returns the error for the application. With mayRetry it also returns the pick of a
// retry, if there is one. Only the first end counts.
func (a *attempt) end(err error, trailer metadata.MD, mayRetry bool) (*quorate.Pick, error) {
	defer a.timeouts.Stop()
	if exceeded := a.timeouts.Exceeded(); exceeded != nil && err != nil {
		err = status.Error(codes.DeadlineExceeded, exceeded.Error())
	}
	a.mutex.Lock()
	defer a.mutex.Unlock()
	pick := a.pick
	a.pick, a.ended = nil, true
	if pick == nil {
		return nil, err
	}
	if a.timeouts.TooLate {
		adapter.Release(pick)
		return nil, err
	}
	verdict := quorate.GRPCStatusVerdict(int(status.Code(err)), status.Convert(err).Message(), headers(trailer).Get)
	if verdict.Outcome == quorate.OutcomeTimeout && a.latency > 0 && adapter.Expired(a.caller) {
		// A deadline is a usual way to leave a stream.
		verdict.Outcome = quorate.OutcomeCancelled
	}
	if !a.sent.IsZero() {
		a.latency = cmp.Or(a.latency, time.Since(a.sent))
	} else if verdict.Outcome != quorate.OutcomeTimeout {
		// The call never reached the instance. Only waiting too long for its connection counts against it.
		verdict = quorate.Verdict{Outcome: quorate.OutcomeCancelled}
	}
	a.attempts.Note(verdict)
	pick.Finish(verdict, a.latency, a.attempts.Traceparent)
	if !mayRetry {
		return nil, err
	}
	return a.attempts.Retry(pick, verdict, a.timeouts), err
}
