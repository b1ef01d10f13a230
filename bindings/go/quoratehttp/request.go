// The headers and the path of a request, in the form that the adapters share.

package quoratehttp

import (
	"cmp"
	"net/http"
	"net/url"
	"strings"
)

type headers http.Header

func (h headers) Get(name string) string {
	return strings.Join(http.Header(h).Values(name), ",")
}

func (h headers) Set(name, value string) {
	if value == "" {
		http.Header(h).Del(name)
	} else {
		http.Header(h).Set(name, value)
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
