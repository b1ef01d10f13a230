// A service's policy in force, and admitting calls by its caller lists and limits.

package quorate

// #include <quorate.h>
import "C"

import (
	"context"
	"errors"
	"sync"
)

// Policy is the traffic policy of a service.
type Policy struct {
	// Revision grows with every change.
	Revision uint64
	// JSON is the document, merged with its namespace's defaults.
	JSON string
}

// Policy returns the policy that is in force in this client, from memory. It returns nil if the service has none,
// or if it is not known yet; the first call subscribes to it.
func (c *Client) Policy(service string) (*Policy, error) {
	var policy *C.quorate_policy_t
	err := invoke(func(k *call) C.quorate_code_t {
		return C.quorate_policy(c.handle.in(k), k.text(service), pin(k, &policy), k.err)
	})
	if err != nil || policy == nil {
		return nil, err
	}
	defer C.quorate_policy_free(&policy)
	return &Policy{Revision: uint64(policy.revision), JSON: C.GoString(policy.json)}, nil
}

// AdmitOptions describe an incoming call.
type AdmitOptions struct {
	// Caller is the calling service: from [CertificateCaller] under mutual TLS, or else from [CallerHeader].
	// Without it, or if it is malformed, the caller is unnamed.
	Caller string
	// Method is the HTTP method; POST for gRPC.
	Method string
	// Path is the request's path; /package.Service/Method for gRPC. A query is ignored.
	Path string
	// Labels are for limits per label, such as per user.
	Labels map[string]string
	// Headers are the request's headers or gRPC metadata. Join several values with commas.
	Headers map[string]string
	// Verified is set if Caller comes from a verified client certificate, and not from a header.
	Verified bool
}

// Admission is an admitted call. It counts against concurrency limits until it is released.
type Admission struct {
	native  *C.quorate_admission_t
	release sync.Once
	audited bool
}

// Admit decides whether this provider of service accepts a call. It decides from memory, and waits only while the
// policy is not known yet. The options may be nil.
//
// A caller list rejects the call with [ErrPermissionDenied]. A limit rejects it with [ErrResourceExhausted], and
// [Error.RetryAfter] is then the time that the caller should wait.
func (c *Client) Admit(ctx context.Context, service string, options *AdmitOptions) (*Admission, error) {
	if ctx.Err() != nil {
		return nil, contextError(ctx)
	}
	o := orZero(options)
	var admitted *C.quorate_admission_t
	var retryAfter C.int64_t
	var refused *C.quorate_text_t
	admit := func(k *call) C.quorate_code_t {
		described := nativeCall(k, o.Method, o.Path, o.Labels, o.Headers)
		described.caller = k.optionalText(requestText(o.Caller))
		described.verified = C.int64_t(flag(o.Verified))
		return C.quorate_admit_or_refuse(c.handle.in(k), k.text(service), described, k.timeout, k.cancel,
			pin(k, &admitted), pin(k, &retryAfter), pin(k, &refused), k.err)
	}
	// With a known policy, a request needs nothing of the event loop.
	err := invoke(func(k *call) C.quorate_code_t {
		k.timeout = 0
		return admit(k)
	})
	if errors.Is(err, ErrTimeout) {
		err = c.await(ctx, admit)
	}
	if err != nil {
		var refusal *Error
		if errors.As(err, &refusal) {
			refusal.RetryAfter, refusal.Refused = duration(max(retryAfter, 0)), takeText(refused)
		}
		return nil, err
	}
	return &Admission{native: admitted, audited: bool(C.quorate_admission_audited(admitted))}, nil
}

// Audited reports whether the caller lists would have denied the call, were they not in audit mode.
func (a *Admission) Audited() bool { return a.audited }

// Release ends the call. A second release does nothing.
func (a *Admission) Release() {
	a.release.Do(func() {
		admitted := a.native
		C.quorate_admission_free(&admitted)
	})
}
