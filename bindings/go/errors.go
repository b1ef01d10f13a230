// Errors and their stable codes.

package quorate

// #include <quorate.h>
import "C"

import (
	"context"
	"errors"
	"time"
)

// Code is the stable name of a kind of error, such as "lock_lost". Codes are the sentinels for
// [errors.Is].
type Code string

// The error codes. A newer library may have more.
const (
	ErrInvalidArgument    Code = "invalid_argument"    // An argument is invalid.
	ErrUnavailable        Code = "unavailable"         // No server or no leader; a write may have taken effect.
	ErrTimeout            Code = "timeout"             // The deadline passed; a write may have taken effect.
	ErrConflict           Code = "conflict"            // The request conflicts with another client.
	ErrNotFound           Code = "not_found"           // The lease or instance does not exist.
	ErrUnauthenticated    Code = "unauthenticated"     // The credentials were rejected, or TLS failed.
	ErrPermissionDenied   Code = "permission_denied"   // The caller lacks a permission.
	ErrLockLost           Code = "lock_lost"           // A lock or leadership is no longer held.
	ErrSessionExpired     Code = "session_expired"     // The session or lease has ended.
	ErrClosed             Code = "closed"              // The client or stream was closed.
	ErrForked             Code = "forked"              // The handle was inherited across a fork.
	ErrCancelled          Code = "cancelled"           // The context was cancelled.
	ErrResourceExhausted  Code = "resource_exhausted"  // A size, count or rate limit was reached.
	ErrOutOfRange         Code = "out_of_range"        // The revision is compacted or in the future.
	ErrNoEndpoints        Code = "no_endpoints"        // The service has no instance to pick.
	ErrUnimplemented      Code = "unimplemented"       // The server does not support the operation.
	ErrFailedPrecondition Code = "failed_precondition" // The current state does not allow the operation.
	ErrCorrupt            Code = "corrupt"             // Stored data is damaged.
	ErrIO                 Code = "io"                  // Reading or writing a local file failed.
	ErrInternal           Code = "internal"            // A bug in Quorate.
)

// Error returns the code's name.
func (c Code) Error() string { return string(c) }

// Error is the error of every call in this package. [errors.Is] matches its Code and, if the call's
// context has ended, the context's error and cause.
type Error struct {
	Code Code
	// Message and NextStep are for people, and can change between versions.
	Message  string
	NextStep string
	// Retryable reports whether the same call may succeed later, not whether repeating it is safe.
	Retryable bool
	// RetryAfter is the time that a caller should wait after a limit has refused its admission.
	RetryAfter time.Duration
	// Refused is "denied" or "limited" if an admission was rejected for this caller or key only. Send it in the
	// response's [RefusedHeader].
	Refused string

	causes []error
}

// Error returns the code, the message and the next step.
func (e *Error) Error() string {
	return "quorate: " + string(e.Code) + ": " + e.Message + "; " + e.NextStep
}

// Unwrap returns the code, and the causes, such as the errors of the context that ended the call.
func (e *Error) Unwrap() []error { return append([]error{e.Code}, e.causes...) }

// Timeout reports whether a deadline passed, for [os.IsTimeout] and [net/url.Error].
func (e *Error) Timeout() bool {
	return e.Code == ErrTimeout || errors.Is(e, context.DeadlineExceeded)
}

func newError(code Code, message, nextStep string) *Error {
	return &Error{Code: code, Message: message, NextStep: nextStep}
}

func clientClosed() error {
	return newError(ErrClosed, "the client was closed", "open a new client")
}

// contextError describes a context that is done.
func contextError(ctx context.Context) error {
	err := newError(ErrCancelled, "the context was cancelled", "no action is needed")
	if errors.Is(ctx.Err(), context.DeadlineExceeded) {
		err = newError(ErrTimeout, "the context's deadline passed", "retry with a longer timeout")
		err.Retryable = true
	}
	err.causes = []error{ctx.Err(), context.Cause(ctx)}
	return err
}

// blameDeadline adds the context's errors to a failure that the library reports for its deadline.
func blameDeadline(ctx context.Context, err error) error {
	failure, ok := err.(*Error)
	if !ok || (failure.Code != ErrTimeout && failure.Code != ErrUnavailable) {
		return err
	}
	// The library's timer can fire before the context's.
	if deadline, ok := ctx.Deadline(); ok && !time.Now().Before(deadline) {
		failure.causes = []error{context.DeadlineExceeded}
		if cause := context.Cause(ctx); cause != nil {
			failure.causes = append(failure.causes, cause)
		}
	}
	return failure
}

// convertError copies an error of the library. NULL is no error.
func convertError(e *C.quorate_error_t) error {
	if e == nil {
		return nil
	}
	return &Error{
		Code:      Code(C.GoString(e.name)),
		Message:   C.GoString(e.message),
		NextStep:  C.GoString(e.next_step),
		Retryable: bool(e.retryable),
	}
}

// takeError copies an error of the library and frees it.
func takeError(e *C.quorate_error_t) error {
	if e == nil {
		return nil
	}
	owned := e // Escapes to the heap, which the successful path avoids.
	defer C.quorate_error_free(&owned)
	return convertError(e)
}
