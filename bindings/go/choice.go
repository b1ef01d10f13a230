// The facts of a pick: its instance, and the policy's decision. Picks with the same facts share one copy.

package quorate

// #include <quorate.h>
import "C"

import (
	"maps"
	"math"
	"runtime"
	"time"
)

// Why says how an instance came to be picked.
type Why string

// The reasons for a pick. If several apply, the pick has the last of them.
const (
	WhyNormal           Why = "normal"
	WhySlowStart        Why = "slow_start"        // the instance is warming up
	WhyExcludedFallback Why = "excluded_fallback" // only excluded instances are healthy
	WhyPanic            Why = "panic"             // too few instances are healthy, so health was ignored
	WhyProbe            Why = "probe"             // this call decides whether the instance's breaker closes
)

var whys = []Why{
	C.QUORATE_WHY_NORMAL:            WhyNormal,
	C.QUORATE_WHY_SLOW_START:        WhySlowStart,
	C.QUORATE_WHY_EXCLUDED_FALLBACK: WhyExcludedFallback,
	C.QUORATE_WHY_PANIC:             WhyPanic,
	C.QUORATE_WHY_PROBE:             WhyProbe,
}

// Fallback says why a pick left the instances that the policy prefers.
type Fallback string

// The reasons for a fallback. If several apply, the pick has the last of them.
const (
	FallbackZone        Fallback = "zone"         // the preferred zone has too few healthy instances
	FallbackEmptyLane   Fallback = "empty_lane"   // the call's lane has no instance
	FallbackEmptySubset Fallback = "empty_subset" // its target is empty, so it went to another of the route
	FallbackElse        Fallback = "else"         // all targets are empty, so it went to the route's else
)

var fallbacks = []Fallback{
	C.QUORATE_FALLBACK_ZONE:         FallbackZone,
	C.QUORATE_FALLBACK_EMPTY_LANE:   FallbackEmptyLane,
	C.QUORATE_FALLBACK_EMPTY_SUBSET: FallbackEmptySubset,
	C.QUORATE_FALLBACK_ELSE:         FallbackElse,
}

type choice struct {
	// number is the library's name for these facts.
	number C.uint64_t
	// description has the retry rules.
	description *handle[*C.quorate_pick_t]

	instance            Instance
	state               CacheState
	why                 Why
	route, subset, lane string
	fallback            Fallback
	timeout, tryTimeout time.Duration
	attempts            int
	// A bit for each outcome, or -1.
	retryOn C.int32_t
}

// describe reads the facts with this number from the pick with this ticket.
func (s *Service) describe(number, ticket C.uint64_t) (*choice, error) {
	var pick *C.quorate_pick_t
	var instance *C.quorate_instance_t
	err := invoke(func(k *call) C.quorate_code_t {
		if code := C.quorate_ticket_describe(s.handle.in(k), ticket, pin(k, &pick), k.err); code != C.QUORATE_OK {
			return code
		}
		return C.quorate_pick_instance(pick, pin(k, &instance), k.err)
	})
	if err != nil {
		return nil, err
	}
	defer C.quorate_instance_free(&instance)
	described := &choice{
		number:     number,
		instance:   convertInstance(instance),
		state:      nameOf(cacheStates, C.quorate_pick_state(pick)),
		why:        nameOf(whys, C.quorate_pick_why(pick)),
		route:      C.GoString(C.quorate_pick_route(pick)),
		subset:     C.GoString(C.quorate_pick_subset(pick)),
		lane:       C.GoString(C.quorate_pick_lane(pick)),
		fallback:   nameOf(fallbacks, C.quorate_pick_fallback(pick)),
		timeout:    duration(max(0, C.quorate_pick_timeout_ms(pick))),
		tryTimeout: duration(max(0, C.quorate_pick_try_timeout_ms(pick))),
		attempts:   int(C.quorate_pick_attempts(pick)),
		retryOn:    C.quorate_pick_retry_on(pick),
	}
	described.description = newHandle(pick, func(p *C.quorate_pick_t) { C.quorate_pick_free(&p) })
	return described, nil
}

// Address returns where to call, as host:port.
func (p *Pick) Address() string { return p.choice.instance.Address }

// ID returns the instance's id.
func (p *Pick) ID() string { return p.choice.instance.ID }

// Instance returns a copy of the instance.
func (p *Pick) Instance() Instance {
	instance := p.choice.instance
	instance.Metadata = maps.Clone(instance.Metadata)
	return instance
}

// State returns where the client's knowledge of the instance comes from.
func (p *Pick) State() CacheState { return p.choice.state }

// Why returns how the instance came to be picked.
func (p *Pick) Why() Why { return p.choice.why }

// Route returns the name of the policy's route that matched, or "".
func (p *Pick) Route() string { return p.choice.route }

// Subset returns the subset that takes the call, or "".
func (p *Pick) Subset() string { return p.choice.subset }

// Lane returns the lane that takes the call, or "".
func (p *Pick) Lane() string { return p.choice.lane }

// Fallback returns why the call left the instances that the policy prefers, or "".
func (p *Pick) Fallback() Fallback { return p.choice.fallback }

// Timeout returns the policy's limit for all attempts together, or 0. The adapters enforce it; a pick does not.
func (p *Pick) Timeout() time.Duration { return p.choice.timeout }

// TryTimeout returns the policy's limit for one attempt, or 0.
func (p *Pick) TryTimeout() time.Duration { return p.choice.tryTimeout }

// Attempts returns the policy's maximum number of attempts, the first included, or 0.
func (p *Pick) Attempts() int { return p.choice.attempts }

// RetryOn returns the outcomes that the policy retries, or nil if it does not say.
func (p *Pick) RetryOn() []Outcome {
	if p.choice.retryOn < 0 {
		return nil
	}
	listed := []Outcome{}
	for number, outcome := range outcomes {
		if p.choice.retryOn&(1<<number) != 0 {
			listed = append(listed, outcome)
		}
	}
	return listed
}

// CallProgress describes a call whose last attempt has failed.
type CallProgress struct {
	// Attempts counts the attempts so far, the first included.
	Attempts int
	// Elapsed is the time since the first attempt began.
	Elapsed time.Duration
	// Idempotent is set if the call may safely run twice.
	Idempotent bool
	// Retries is the number of retries that the program allows, unless the policy sets attempts.
	Retries int
}

// ShouldRetry reports whether the rules of this pick allow a retry after outcome, as the adapters decide it.
// Before the retry, pick with the tried ids excluded, and check that pick's [Pick.MayRetry].
func (p *Pick) ShouldRetry(outcome Outcome, progress CallProgress) bool {
	defer runtime.KeepAlive(p.choice.description)
	count := func(n int) C.uint32_t { return C.uint32_t(min(max(n, 0), math.MaxInt32)) }
	return bool(C.quorate_pick_should_retry_or(p.choice.description.ptr, outcome.native(), count(progress.Attempts),
		milliseconds(progress.Elapsed), C.bool(progress.Idempotent), count(progress.Retries)))
}
