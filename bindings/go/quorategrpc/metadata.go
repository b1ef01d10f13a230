// gRPC metadata in the form that the adapters share.

package quorategrpc

import (
	"strings"

	"google.golang.org/grpc/metadata"
)

type headers metadata.MD

func (h headers) Get(name string) string {
	return strings.Join(h[name], ",")
}

func (h headers) Set(name, value string) {
	// gRPC fails a call for what a forwarded HTTP header may have: tabs, and bytes beyond ASCII.
	value = strings.ReplaceAll(value, "\t", " ")
	if value == "" || strings.ContainsFunc(value, func(r rune) bool { return r < ' ' || r > '~' }) {
		delete(h, name)
	} else {
		h[name] = []string{value}
	}
}
