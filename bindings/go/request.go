// The attributes of a request that a policy matches, and the headers that carry its caller and lane.

package quorate

// #include <quorate.h>
import "C"

import (
	"crypto/x509"
	"strings"
)

// CallerHeader is the HTTP header and the gRPC metadata key that names the calling service.
const CallerHeader = "quorate-caller"

// RefusedHeader is the HTTP header and the gRPC trailer that marks the rejection of a caller or key, as opposed to
// overload. See [Error.Refused] and [Pick.ReportRefused].
const RefusedHeader = "quorate-refused"

// requestText replaces what C text cannot hold. The sender of a request chooses its bytes, and must not be able
// to make a pick or an admission fail with them.
func requestText(text string) string {
	return strings.ReplaceAll(strings.ToValidUTF8(text, "\uFFFD"), "\x00", "\uFFFD")
}

func nativeCall(k *call, method, path string, labels, headers map[string]string) *C.quorate_call_t {
	to := pin(k, &C.quorate_call_t{struct_size: C.sizeof_quorate_call_t})
	to.method, to.path = k.optionalText(requestText(method)), k.optionalText(requestText(path))
	to.labels, to.label_count = requestPairs(k, labels)
	to.headers, to.header_count = requestPairs(k, headers)
	return to
}

func requestPairs(k *call, pairs map[string]string) (*C.quorate_label_t, C.size_t) {
	if len(pairs) == 0 {
		return nil, 0
	}
	texts := make(map[string]string, len(pairs))
	for key, value := range pairs {
		texts[requestText(key)] = requestText(value)
	}
	return k.labels(texts)
}

// takeText converts and frees a text. NULL is "".
func takeText(text *C.quorate_text_t) string {
	if text == nil {
		return ""
	}
	defer C.quorate_text_free(&text)
	return goString(text.text, text.size)
}

// readText calls a C function that returns a text and, with these arguments, cannot fail.
func readText(f func(k *call, text **C.quorate_text_t) C.quorate_code_t) string {
	var text *C.quorate_text_t
	_ = invoke(func(k *call) C.quorate_code_t { return f(k, &text) })
	return takeText(text)
}

// Caller returns the name under which this program calls, as namespace/name: [Options.Caller], or else the first
// service that it registered. It is "" while there is neither.
func (c *Client) Caller() string {
	if known := c.caller.Load(); known != nil {
		return *known
	}
	name := readText(func(k *call, text **C.quorate_text_t) C.quorate_code_t {
		return C.quorate_client_caller(c.handle.in(k), text, k.err)
	})
	if name != "" {
		c.caller.Store(&name)
	}
	return name
}

// Zone returns this program's zone: [Options.Zone], or else that of the first instance that it registered. It is ""
// while there is neither.
func (c *Client) Zone() string {
	return readText(func(k *call, text **C.quorate_text_t) C.quorate_code_t {
		return C.quorate_client_zone(c.handle.in(k), text, k.err)
	})
}

// CertificateCaller returns the service that a verified client certificate names, or "". In that case the caller
// is unnamed, whatever its [CallerHeader] says.
func CertificateCaller(certificate *x509.Certificate) string {
	if certificate == nil {
		return ""
	}
	return readText(func(k *call, text **C.quorate_text_t) C.quorate_code_t {
		return C.quorate_certificate_caller(k.bytes(certificate.Raw), size(certificate.Raw), text, k.err)
	})
}

// LaneOf returns the lane in the text of a baggage header, or "".
func LaneOf(baggage string) string {
	return readText(func(k *call, text **C.quorate_text_t) C.quorate_code_t {
		return C.quorate_baggage_lane(k.text(requestText(baggage)), text, k.err)
	})
}

// WithLane returns the text of a baggage header with this lane, or without one if lane is "". The other members
// stay, up to 64 members and 8,192 bytes.
func WithLane(baggage, lane string) string {
	return readText(func(k *call, text **C.quorate_text_t) C.quorate_code_t {
		return C.quorate_baggage_with_lane(k.text(requestText(baggage)), k.optionalText(requestText(lane)), text, k.err)
	})
}

// MergeBaggage returns the members of two baggage headers, within the bounds of [WithLane]. Those of own win.
func MergeBaggage(own, inherited string) string {
	if own == "" && inherited == "" {
		return ""
	}
	return readText(func(k *call, text **C.quorate_text_t) C.quorate_code_t {
		return C.quorate_baggage_merge(k.text(requestText(own)), k.text(requestText(inherited)), text, k.err)
	})
}
