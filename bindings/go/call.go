// Arguments and results of calls into the C library.

package quorate

// #include <quorate.h>
import "C"

import (
	"fmt"
	"math"
	"runtime"
	"strings"
	"time"
	"unsafe"
)

// call provides the common parameters of one C call, and pins the Go memory that C can reach until
// the call has ended.
type call struct {
	timeout C.int64_t
	cancel  *C.quorate_cancel_t
	err     **C.quorate_error_t
	pinner  runtime.Pinner
	loan    *loan // Entered until the C function has returned.
}

// rejection is the panic with which a conversion aborts its call. It never leaves [call.run].
type rejection struct{ err error }

func newCall() *call {
	return &call{timeout: C.QUORATE_NO_LIMIT, err: new(*C.quorate_error_t)}
}

// invoke makes a C call that does not wait.
func invoke(f func(k *call) C.quorate_code_t) error {
	k := newCall()
	defer k.pinner.Unpin()
	_, err := k.run(f)
	return err
}

// run calls f, which passes k.err to a C function.
func (k *call) run(f func(k *call) C.quorate_code_t) (code C.quorate_code_t, err error) {
	defer func() {
		if k.loan != nil {
			k.loan.leave()
			k.loan = nil
		}
		switch aborted := recover().(type) {
		case nil:
		case rejection:
			code, err = C.QUORATE_INVALID_ARGUMENT, aborted.err
		default:
			panic(aborted)
		}
	}()
	code = f(k)
	return code, k.takeError()
}

func (k *call) takeError() error {
	err := takeError(*k.err)
	*k.err = nil
	return err
}

// reject aborts the call because an argument has no representation in C.
func (k *call) reject(format string, args ...any) {
	panic(rejection{newError(ErrInvalidArgument, fmt.Sprintf(format, args...), "correct the arguments")})
}

func pin[T any](k *call, p *T) *T {
	k.pinner.Pin(p)
	return p
}

// array returns a slice as C's pointer and count.
func array[T any](k *call, elements []T) (*T, C.size_t) {
	if len(elements) == 0 {
		return nil, 0
	}
	return pin(k, &elements[0]), C.size_t(len(elements))
}

func (k *call) text(s string) *C.char {
	if at := strings.IndexByte(s, 0); at >= 0 {
		// The text may be a secret, so the message does not quote it.
		k.reject("a name or other text has a NUL character at byte %d", at)
	}
	return (*C.char)(k.key(s))
}

// optionalText passes the empty string as NULL.
func (k *call) optionalText(s string) *C.char {
	if s == "" {
		return nil
	}
	return k.text(s)
}

func (k *call) texts(all []string) (**C.char, C.size_t) {
	converted := make([]*C.char, len(all))
	for i, s := range all {
		converted[i] = k.text(s)
	}
	return array(k, converted)
}

func (k *call) labels(all map[string]string) (*C.quorate_label_t, C.size_t) {
	converted := make([]C.quorate_label_t, 0, len(all))
	for key, value := range all {
		converted = append(converted, C.quorate_label_t{key: k.text(key), value: k.text(value)})
	}
	return array(k, converted)
}

// key returns a copy of s with a NUL after it.
func (k *call) key(s string) unsafe.Pointer {
	terminated := make([]byte, len(s)+1)
	copy(terminated, s)
	return unsafe.Pointer(pin(k, &terminated[0]))
}

// bytes returns a copy of b: cgo would reject a slice of an array inside a struct with pointers.
func (k *call) bytes(b []byte) unsafe.Pointer {
	return k.key(unsafe.String(unsafe.SliceData(b), len(b)))
}

func (k *call) uint32(n int, name string) C.uint32_t {
	if n < 0 || int64(n) > math.MaxUint32 {
		k.reject("%s is out of range: %d", name, n)
	}
	return C.uint32_t(n)
}

func size[S string | []byte](s S) C.size_t { return C.size_t(len(s)) }

func flag(set bool) C.int32_t {
	if set {
		return 1
	}
	return 0
}

// milliseconds rounds away from zero, so that a short duration keeps its sign.
func milliseconds(d time.Duration) C.int64_t {
	whole := C.int64_t(d / time.Millisecond)
	switch rest := d % time.Millisecond; {
	case rest > 0:
		return whole + 1
	case rest < 0:
		return whole - 1
	}
	return whole
}

// seconds rejects what is most likely a number of seconds without its unit.
func (k *call) seconds(name string, d time.Duration) time.Duration {
	if d > 0 && d < time.Millisecond {
		k.reject("%s is %v; for seconds, multiply it by time.Second", name, d)
	}
	return d
}

func (k *call) ttl(d time.Duration) time.Duration { return k.seconds("the TTL", d) }

// setOptional overwrites the default of an option for which zero is a value, unless d is nil.
func (k *call) setOptional(option *C.int64_t, name string, d *time.Duration) {
	if d == nil {
		return
	}
	// The library would take -1 ms for QUORATE_UNSET.
	if *d < 0 {
		k.reject("%s is negative: %v", name, *d)
	}
	*option = milliseconds(*d)
}

// setDuration overwrites the default of an option, unless d is zero.
func setDuration(option *C.int64_t, d time.Duration) {
	if d != 0 {
		*option = milliseconds(d)
	}
}

func duration(ms C.int64_t) time.Duration {
	return time.Duration(min(ms, math.MaxInt64/C.int64_t(time.Millisecond))) * time.Millisecond
}

// orZero returns a copy of options that may be nil.
func orZero[T any](options *T) (value T) {
	if options != nil {
		value = *options
	}
	return value
}

func goBytes(p *C.char, n C.size_t) []byte { return C.GoBytes(unsafe.Pointer(p), C.int(n)) }

func goString(p *C.char, n C.size_t) string { return C.GoStringN(p, C.int(n)) }

// convertAll converts a C array.
func convertAll[E, T any](first *E, count C.size_t, convert func(E) T) []T {
	if count == 0 {
		return nil
	}
	converted := make([]T, count)
	for i, element := range unsafe.Slice(first, count) {
		converted[i] = convert(element)
	}
	return converted
}

// convertOptional converts a result that may be NULL.
func convertOptional[E, T any](result *E, convert func(*E) T) *T {
	if result == nil {
		return nil
	}
	converted := convert(result)
	return &converted
}
