// Choosing an instance for one call, and reporting the outcome: one C call each, with numbers as results.

package quorate

/*
#include <quorate.h>

// These return by value, because Go moves a variable to the heap if C is given its address. The service is an
// integer, because cgo checks each pointer argument at run time.

typedef struct {
	uint64_t ticket;
	uint64_t choice;
	quorate_error_t *error;
} picked_t;

static picked_t pick(uintptr_t service, const quorate_pick_options_t *options, const quorate_call_t *call) {
	picked_t picked = {0};
	quorate_ticket_pick((quorate_service_t *)service, options, call, &picked.ticket, &picked.choice, &picked.error);
	return picked;
}

static quorate_error_t *report(uintptr_t service, uint64_t ticket, int32_t outcome, int64_t latency_us, int64_t retry_after_ms) {
	quorate_error_t *error = NULL;
	quorate_ticket_report((quorate_service_t *)service, ticket, outcome, latency_us, retry_after_ms, &error);
	return error;
}
*/
import "C"

import (
	"runtime"
	"time"
	"unsafe"
)

// PickOptions describe the call that an instance is picked for.
type PickOptions struct {
	// Sticky is a key that gets the same instance on every client, under every algorithm.
	Sticky string
	// Hash is a hash of such a key, instead of Sticky.
	Hash *uint64
	// Exclude lists the ids of instances to avoid, such as those that the call has tried.
	Exclude []string
	// Method is the HTTP method, for the policy's routes; POST for gRPC.
	Method string
	// Path is the request's path; /package.Service/Method for gRPC. A query is ignored.
	Path string
	// Labels are matched by routes and sticky splits. They are not sent anywhere.
	Labels map[string]string
	// Baggage is the call's W3C baggage header, whose member lane chooses a lane.
	Baggage string
	// Headers are the request's headers or gRPC metadata. Join several values with commas.
	Headers map[string]string
}

// Pick is an instance that was chosen for one call. Report the call's outcome, also if the call is never made:
// until then it counts as in flight. Beyond 65,536 unreported picks of a [Service], the oldest counts as cancelled.
type Pick struct {
	service *Service
	ticket  C.uint64_t
	choice  *choice
}

// Pick chooses an instance of a service from memory, without waiting. It subscribes to a service that is new to the
// client, and fails with [ErrNoEndpoints] until that is known: call [Client.Discover] first to wait for it. The
// options may be nil.
func (c *Client) Pick(service string, options *PickOptions) (*Pick, error) {
	return c.pick(new(Pick), service, options)
}

// Pick is like [Client.Pick].
func (s *Service) Pick(options *PickOptions) (*Pick, error) {
	return s.pick(new(Pick), options)
}

func (c *Client) pick(into *Pick, service string, options *PickOptions) (*Pick, error) {
	s, err := c.Service(service)
	if err != nil {
		return nil, err
	}
	return s.pick(into, options)
}

// pick fills a Pick of its caller. That caller is inlined, so the Pick can stay on the program's stack.
func (s *Service) pick(into *Pick, options *PickOptions) (_ *Pick, err error) {
	var picked C.picked_t
	if options == nil {
		picked = C.pick(s.address(), nil, nil)
	} else if picked, err = s.pickWith(options); err != nil {
		return nil, err
	}
	runtime.KeepAlive(s.handle)
	if picked.error != nil {
		return nil, takeError(picked.error)
	}
	return s.picked(into, picked.ticket, picked.choice)
}

func (s *Service) picked(into *Pick, ticket, number C.uint64_t) (_ *Pick, err error) {
	choice := s.choices.get(number)
	if choice == nil {
		if choice, err = s.describe(number, ticket); err != nil {
			return nil, err
		}
		s.choices.add(choice)
	}
	*into = Pick{service: s, ticket: ticket, choice: choice}
	return into, nil
}

// address is valid while s.handle is alive.
func (s *Service) address() C.uintptr_t { return C.uintptr_t(uintptr(unsafe.Pointer(s.handle.ptr))) }

func (s *Service) pickWith(o *PickOptions) (picked C.picked_t, err error) {
	err = invoke(func(k *call) C.quorate_code_t {
		to := pin(k, &C.quorate_pick_options_t{struct_size: C.sizeof_quorate_pick_options_t})
		if o.Sticky != "" {
			to.sticky, to.sticky_size = k.key(o.Sticky), size(o.Sticky)
		}
		if o.Hash != nil {
			to.hash, to.has_hash = C.uint64_t(*o.Hash), 1
		}
		to.exclude, to.exclude_count = k.texts(o.Exclude)
		described := nativeCall(k, o.Method, o.Path, o.Labels, o.Headers)
		described.baggage = k.optionalText(requestText(o.Baggage))
		picked = C.pick(s.address(), to, described)
		return C.QUORATE_OK
	})
	return picked, err
}

// MayRetry reports whether to make a retry with this pick: its instance is not an excluded one, and the service's
// retry budget allows it. It takes the retry from that budget if so.
func (p *Pick) MayRetry() bool {
	defer runtime.KeepAlive(p.service.handle)
	return bool(C.quorate_ticket_may_retry(p.service.handle.ptr, p.ticket))
}

// ReportOptions are the details of an outcome.
type ReportOptions struct {
	// Latency is how long the call took. The default is the time since the pick. For a pick that was not used,
	// report [OutcomeCancelled] with [time.Nanosecond], so that the instance does not seem slow.
	Latency time.Duration
	// RetryAfter is the time for which an overloaded instance has asked to get no calls, if it has.
	RetryAfter time.Duration
}

// Report records the call's outcome. Only the first report of a pick counts. It fails only if the outcome is none
// of the constants.
func (p *Pick) Report(outcome Outcome) error {
	return p.ReportWith(outcome, ReportOptions{})
}

// ReportWith is like [Pick.Report], with details. It also fails if one of them is negative.
func (p *Pick) ReportWith(outcome Outcome, options ReportOptions) error {
	number := outcome.native()
	if number < 0 {
		return newError(ErrInvalidArgument, "unknown outcome "+string(outcome), "use one of the Outcome constants")
	}
	if options.Latency < 0 || options.RetryAfter < 0 {
		return newError(ErrInvalidArgument, "the latency or retry-after is negative", "pass 0 for the default")
	}
	latency, retryAfter := C.int64_t(-1), C.int64_t(-1)
	if options.Latency > 0 {
		latency = C.int64_t(options.Latency.Microseconds())
	}
	if options.RetryAfter > 0 {
		retryAfter = milliseconds(options.RetryAfter)
	}
	failure := C.report(p.service.address(), p.ticket, number, latency, retryAfter)
	runtime.KeepAlive(p.service.handle)
	if failure != nil {
		return takeError(failure)
	}
	return nil
}

// ReportRefused records that the provider refused this caller or key: its response has the [RefusedHeader]. That
// says nothing about the instance. Do not retry the call at another.
func (p *Pick) ReportRefused() error {
	return p.Finish(Verdict{Outcome: OutcomeCancelled, marked: true}, 0, "")
}
