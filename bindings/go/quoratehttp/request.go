// The headers and the path of a request, in the form that the adapters share.

package quoratehttp

import (
	"cmp"
	"net/http"
	"net/url"
	"strings"

	"quorate.io/quorate"
)

type headers http.Header

// canonical spares the names that every request reads an allocation.
func canonical(name string) string {
	switch name {
	case "baggage":
		return "Baggage"
	case "traceparent":
		return "Traceparent"
	case "tracestate":
		return "Tracestate"
	case quorate.CallerHeader:
		return "Quorate-Caller"
	}
	return http.CanonicalHeaderKey(name)
}

func (h headers) Get(name string) string {
	return strings.Join(h[canonical(name)], ",")
}

func (h headers) Set(name, value string) {
	if value == "" {
		delete(h, canonical(name))
	} else {
		h[canonical(name)] = []string{value}
	}
}

// copiedOnWrite are the headers of a copy of a request, which shares them with the original until one changes.
type copiedOnWrite struct{ request *http.Request }

func (h copiedOnWrite) Get(name string) string { return headers(h.request.Header).Get(name) }

func (h copiedOnWrite) Set(name, value string) {
	if h.Get(name) != value {
		h.request.Header = cloneHeader(h.request.Header)
		headers(h.request.Header).Set(name, value)
	}
}

// cloneHeader never returns nil.
func cloneHeader(h http.Header) http.Header {
	if h == nil {
		return http.Header{}
	}
	return h.Clone()
}

func pathOf(target *url.URL) string {
	return cmp.Or(target.EscapedPath(), "/")
}
