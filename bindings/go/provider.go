// For provider middleware: reading a request by its policy, and the response to one that is not admitted.

package quorate

// #include <quorate.h>
import "C"

import (
	"context"
	"crypto/x509"
	"errors"
	"time"
	"unsafe"
)

// Incoming is a request as a middleware has received it.
type Incoming struct {
	// Header returns one of its headers, or "". It joins several values with commas.
	Header func(name string) string
	// Certificate is the peer's verified certificate, or nil.
	Certificate *x509.Certificate
	// TrustHeader lets [CallerHeader] name a caller without a certificate, unless the policy forbids that.
	TrustHeader bool
	// Exempt is set if the request needs no admission, and so must not wait for the policy.
	Exempt bool
}

// Received is what a provider has established about a request.
type Received struct {
	// Call has the caller, and the headers that the policy reads.
	Call AdmitOptions
	// Propagated are the headers for the calls that the request causes.
	Propagated map[string]string
}

// Receive reads a request by the policy of service. It waits only while that is not known yet.
func (c *Client) Receive(ctx context.Context, service string, request Incoming) (Received, error) {
	var names *C.quorate_text_t
	readNames := func(k *call) C.quorate_code_t {
		return C.quorate_provider_headers(c.handle.in(k), k.text(service), pin(k, &names), k.err)
	}
	err := invoke(readNames)
	if err == nil && names == nil && !request.Exempt {
		err = c.await(ctx, func(k *call) C.quorate_code_t {
			return C.quorate_provider_wait(c.handle.in(k), k.text(service), k.timeout, k.cancel, k.err)
		})
		if err == nil {
			err = invoke(readNames)
		}
	}
	if err != nil {
		return Received{}, err
	}
	headers, claimed := namedHeaders(takeText(names), request.Header), request.Header(CallerHeader)
	var read *C.quorate_received_t
	err = invoke(func(k *call) C.quorate_code_t {
		described := nativeCall(k, "", "", nil, headers)
		described.caller = k.optionalText(requestText(claimed))
		var der unsafe.Pointer
		var derSize C.size_t
		if request.Certificate != nil {
			der, derSize = k.bytes(request.Certificate.Raw), size(request.Certificate.Raw)
		}
		trust := C.bool(request.TrustHeader)
		return C.quorate_provider_receive(c.handle.in(k), k.text(service), described, der, derSize, trust, pin(k, &read), k.err)
	})
	if err != nil {
		return Received{}, err
	}
	defer C.quorate_received_free(&read)
	options := AdmitOptions{Caller: C.GoString(read.caller), Verified: bool(read.verified), Headers: headers}
	return Received{options, convertHeaders(read.propagated, read.propagated_count)}, nil
}

// Rejection is the response to a request that was not admitted.
type Rejection struct {
	// Status is the HTTP status or gRPC code.
	Status int
	// Headers are the HTTP headers or gRPC trailers. A trailer whose name ends in -bin has its bytes, before base64.
	Headers map[string]string
	// Body is the HTTP body or gRPC message.
	Body string
}

// HTTPRejection returns the response for an error of [Client.Admit]. It shows the error only if the policy has
// rejected the request, and logs it otherwise, because it may name the registry.
func HTTPRejection(err error) Rejection { return reject(err, false) }

// GRPCRejection is like [HTTPRejection].
func GRPCRejection(err error) Rejection { return reject(err, true) }

func reject(err error, grpc bool) Rejection {
	failure := &Error{Code: ErrUnavailable, Message: err.Error()}
	errors.As(err, &failure)
	retryAfter := C.int64_t(-1)
	if failure.RetryAfter > 0 {
		retryAfter = milliseconds(failure.RetryAfter)
	}
	var response *C.quorate_response_t
	// With these arguments it cannot fail.
	_ = invoke(func(k *call) C.quorate_code_t {
		code, message := k.text(requestText(string(failure.Code))), k.text(requestText(failure.Message))
		refused := k.optionalText(requestText(failure.Refused))
		return C.quorate_provider_reject(code, message, retryAfter, refused, C.bool(grpc), pin(k, &response), k.err)
	})
	defer C.quorate_response_free(&response)
	return Rejection{int(response.status), convertHeaders(response.headers, response.header_count), C.GoString(response.body)}
}

// RefusalMark returns the value of [RefusedHeader] for an HTTP status or gRPC code, or "" unless it is that of a
// rejection.
func RefusalMark(status int) string {
	return readText(func(k *call, text **C.quorate_text_t) C.quorate_code_t {
		return C.quorate_provider_mark(C.int32_t(status), text, k.err)
	})
}

// Served is the end of a request that a middleware has admitted or rejected.
type Served struct {
	// Responded is set if a response has begun.
	Responded bool
	// Status is its HTTP status or gRPC code.
	Status int
	// HasRetryAfter is set if it has the header Retry-After, and Marked if it has [RefusedHeader].
	HasRetryAfter, Marked bool
	// Failed is set if the handler failed before the response was complete.
	Failed bool
	// Latency is the time until the response began, or else until the request ended.
	Latency time.Duration
}

// ReportServed counts a request for this client's instance of service, in memory. Releases, rollouts and alerts then
// also see callers without an SDK.
func (c *Client) ReportServed(service string, served Served) error {
	status := C.int32_t(-1)
	if served.Responded {
		status = C.int32_t(served.Status)
	}
	return invoke(func(k *call) C.quorate_code_t {
		return C.quorate_provider_served(c.handle.in(k), k.text(service), status, C.bool(served.HasRetryAfter),
			C.bool(served.Marked), C.bool(served.Failed), C.int64_t(served.Latency.Microseconds()), k.err)
	})
}

func convertHeaders(first *C.quorate_label_t, count C.size_t) map[string]string {
	if count == 0 {
		return nil
	}
	headers := make(map[string]string, count)
	for _, header := range unsafe.Slice(first, count) {
		headers[C.GoString(header.key)] = C.GoString(header.value)
	}
	return headers
}
