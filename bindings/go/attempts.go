// The core's attempts of one request, for HTTP and gRPC adapters.

package quorate

// #include <quorate.h>
import "C"

import (
	"math"
	"runtime"
	"strings"
	"time"
)

// Verdict is how an attempt ended. For one without a response, set only its Outcome.
type Verdict struct {
	Outcome Outcome

	retryAfter        time.Duration
	status            int
	responded, marked bool
	forbidsRetry      bool
}

// HTTPVerdict returns the verdict on a response. header returns one of its headers, or "".
func HTTPVerdict(status int, header func(name string) string) Verdict {
	if status < 400 {
		// Both headers only qualify an error.
		header = func(string) string { return "" }
	}
	outcome, retryAfter := HTTPOutcome(status, header("retry-after"))
	return Verdict{outcome, retryAfter, status, true, header(RefusedHeader) != "", false}
}

// GRPCStatusVerdict returns the verdict on a call that ended with this status. trailer returns one of its trailers,
// or "". A message over a size limit is no overload.
func GRPCStatusVerdict(code int, message string, trailer func(name string) string) Verdict {
	var mayRetry C.bool
	outcome, retryAfter := classify(trailer("grpc-retry-pushback-ms"), func(k *call, pushback *C.char, wait *C.int64_t) C.int32_t {
		return C.quorate_grpc_status_outcome(C.int32_t(code), k.optionalText(requestText(message)), pushback, wait, &mayRetry)
	})
	return Verdict{outcome, retryAfter, code, true, trailer(RefusedHeader) != "", !bool(mayRetry)}
}

// IsRefusal reports whether the provider rejected this caller or key, which says nothing about the instance.
func (v Verdict) IsRefusal() bool {
	return v.marked && RefusalMark(v.status) != ""
}

func (v Verdict) native() C.quorate_verdict_t {
	to := C.quorate_verdict_t{outcome: v.Outcome.native(), status: -1, retry_after_ms: -1, marked: C.bool(v.marked)}
	if v.responded {
		to.status = C.int32_t(v.status)
	}
	if v.retryAfter > 0 {
		to.retry_after_ms = milliseconds(v.retryAfter)
	}
	return to
}

// Finish is like [Pick.ReportWith], for an adapter. It also reports the response's status, a refusal, and the
// attempt's trace if its traceparent header is sampled. A latency of 0 is the time since the pick.
func (p *Pick) Finish(verdict Verdict, latency time.Duration, traceparent string) error {
	microseconds := C.int64_t(-1)
	if latency > 0 {
		microseconds = C.int64_t(latency.Microseconds())
	}
	return invoke(func(k *call) C.quorate_code_t {
		trace := k.optionalText(requestText(traceparent))
		return C.quorate_ticket_finish(p.service.handle.in(k), p.ticket, verdict.native(), microseconds, trace, k.err)
	})
}

// IsIdempotent reports whether a request with this HTTP method may run twice.
func IsIdempotent(method string) (idempotent bool) {
	// Nothing in it can fail.
	_ = invoke(func(k *call) C.quorate_code_t {
		idempotent = bool(C.quorate_attempts_idempotent(k.text(requestText(method))))
		return C.QUORATE_OK
	})
	return idempotent
}

// Attempts sends each attempt of a request to a different instance, by the rules of its first pick.
type Attempts struct {
	service *Service
	handle  *handle[*C.quorate_attempts_t]
}

// Attempts begins a request, once the service is discovered. It reads the Method, Path, Labels and Baggage of
// request, and calls header for each header that the policy's routes name. retries applies unless the policy sets
// attempts; nil means 5.
func (s *Service) Attempts(request PickOptions, header func(name string) string, retries *int) (*Attempts, error) {
	names := readText(func(k *call, text **C.quorate_text_t) C.quorate_code_t {
		return C.quorate_attempts_headers(s.handle.in(k), text, k.err)
	})
	headers, limit := namedHeaders(names, header), C.int32_t(-1)
	if retries != nil {
		limit = C.int32_t(min(max(*retries, 0), math.MaxInt32))
	}
	var opened *C.quorate_attempts_t
	err := invoke(func(k *call) C.quorate_code_t {
		described := nativeCall(k, request.Method, request.Path, request.Labels, headers)
		described.baggage = k.optionalText(requestText(request.Baggage))
		return C.quorate_attempts_open(s.handle.in(k), described, limit, pin(k, &opened), k.err)
	})
	if err != nil {
		return nil, err
	}
	return &Attempts{s, newHandle(opened, func(p *C.quorate_attempts_t) { C.quorate_attempts_free(&p) })}, nil
}

// namedHeaders reads the headers in a list with commas, as a policy sees them.
func namedHeaders(names string, header func(name string) string) map[string]string {
	if names == "" {
		return nil
	}
	headers := map[string]string{}
	for name := range strings.SplitSeq(names, ",") {
		value := []byte(header(name))
		headers[name] = readText(func(k *call, text **C.quorate_text_t) C.quorate_code_t {
			return C.quorate_provider_header_text(k.bytes(value), size(value), text, k.err)
		})
	}
	return headers
}

// First picks the instance for the first attempt.
func (a *Attempts) First() (*Pick, error) {
	return a.next(func(k *call, ticket, choice *C.uint64_t) C.quorate_code_t {
		return C.quorate_attempts_pick(a.handle.in(k), a.service.handle.in(k), ticket, choice, k.err)
	})
}

// Other picks an instance that has not failed the request and whose id is not skipped, or returns nil.
func (a *Attempts) Other(skipped []string) *Pick {
	pick, _ := a.next(func(k *call, ticket, choice *C.uint64_t) C.quorate_code_t {
		ids, count := k.texts(skipped)
		return C.quorate_attempts_another(a.handle.in(k), a.service.handle.in(k), ids, count, ticket, choice, k.err)
	})
	return pick
}

// Retry picks the instance for the attempt after last, or returns nil unless the rules and the retry budget allow
// one. expired says that the policy's try_timeout ended that attempt; any other timeout ends the request.
func (a *Attempts) Retry(last *Pick, verdict Verdict, idempotent, expired bool) *Pick {
	if verdict.forbidsRetry {
		return nil
	}
	pick, _ := a.next(func(k *call, ticket, choice *C.uint64_t) C.quorate_code_t {
		return C.quorate_attempts_retry(a.handle.in(k), a.service.handle.in(k), k.text(last.ID()), verdict.native(),
			C.bool(idempotent), C.bool(expired), ticket, choice, k.err)
	})
	return pick
}

// Remaining returns what is left of the policy's timeout, and whether it has one.
func (a *Attempts) Remaining() (time.Duration, bool) {
	defer runtime.KeepAlive(a.handle)
	left := C.quorate_attempts_remaining_ms(a.handle.ptr)
	return duration(max(left, 0)), left >= 0
}

func (a *Attempts) next(pick func(k *call, ticket, choice *C.uint64_t) C.quorate_code_t) (*Pick, error) {
	var ticket, choice C.uint64_t
	if err := invoke(func(k *call) C.quorate_code_t { return pick(k, &ticket, &choice) }); err != nil || ticket == 0 {
		return nil, err
	}
	return a.service.picked(new(Pick), ticket, choice)
}
