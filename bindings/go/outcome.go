// The outcomes of calls, and those that HTTP and gRPC statuses mean.

package quorate

// #include <quorate.h>
import "C"

import (
	"slices"
	"time"
)

// Outcome is the result of a call, as far as it concerns the instance.
type Outcome string

// The outcomes of a call.
const (
	OutcomeOK          Outcome = "ok"           // the instance did its work, also if the caller's request was wrong
	OutcomeFail        Outcome = "fail"         // it responded with a failure, or broke the connection
	OutcomeTimeout     Outcome = "timeout"      // it did not respond in time
	OutcomeConnectFail Outcome = "connect_fail" // it could not be reached, so nothing was sent
	OutcomeOverloaded  Outcome = "overloaded"   // it asked for fewer calls
	OutcomeCancelled   Outcome = "cancelled"    // the caller stopped waiting, or never made the call
)

var outcomes = []Outcome{
	C.QUORATE_OUTCOME_OK:           OutcomeOK,
	C.QUORATE_OUTCOME_FAIL:         OutcomeFail,
	C.QUORATE_OUTCOME_TIMEOUT:      OutcomeTimeout,
	C.QUORATE_OUTCOME_CONNECT_FAIL: OutcomeConnectFail,
	C.QUORATE_OUTCOME_OVERLOADED:   OutcomeOverloaded,
	C.QUORATE_OUTCOME_CANCELLED:    OutcomeCancelled,
}

// native returns -1 for an unknown outcome.
func (o Outcome) native() C.int32_t {
	return C.int32_t(slices.Index(outcomes, o))
}

// HTTPOutcome returns the outcome of a response with this status and Retry-After header, and the value for
// [ReportOptions.RetryAfter].
func HTTPOutcome(status int, retryAfter string) (Outcome, time.Duration) {
	return classify(retryAfter, func(_ *call, header *C.char, wait *C.int64_t) C.int32_t {
		return C.quorate_http_outcome(C.int32_t(status), header, wait)
	})
}

// GRPCOutcome returns the outcome of a call with this status and grpc-retry-pushback-ms trailer, and the value for
// [ReportOptions.RetryAfter]. A message over a size limit is no overload.
func GRPCOutcome(code int, message, pushback string) (Outcome, time.Duration) {
	return classify(pushback, func(k *call, trailer *C.char, wait *C.int64_t) C.int32_t {
		return C.quorate_grpc_status_outcome(C.int32_t(code), k.optionalText(requestText(message)), trailer, wait, nil)
	})
}

func classify(header string, native func(*call, *C.char, *C.int64_t) C.int32_t) (Outcome, time.Duration) {
	var number C.int32_t
	var wait C.int64_t
	// Nothing in it can fail.
	_ = invoke(func(k *call) C.quorate_code_t {
		number = native(k, k.optionalText(requestText(header)), &wait)
		return C.QUORATE_OK
	})
	if wait < 0 {
		return nameOf(outcomes, number), 0
	}
	// A wait of zero must not mean that the instance named none.
	return nameOf(outcomes, number), max(duration(wait), time.Nanosecond)
}
