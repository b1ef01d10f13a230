// Transports that check a certificate against a service's name instead of the instance's address.

package quoratehttp

import (
	"crypto/tls"
	"fmt"
	"net/http"
	"slices"
	"sync"

	"quorate.io/quorate"
)

// maxSecureTransports bounds the server names with a connection pool. Beyond it, an arbitrary pool is dropped.
const maxSecureTransports = 1024

// secureTransports keeps a copy of the base transport for each server name. A transport pools connections by
// address, so a shared one would let a service use a connection that was verified for another.
type secureTransports struct {
	mutex  sync.Mutex
	byName map[string]*http.Transport
}

func (s *secureTransports) transportTo(service string, options *TransportOptions) (http.RoundTripper, error) {
	base, ok := options.Base.(*http.Transport)
	if !ok {
		if options.ServerName != nil {
			return nil, fmt.Errorf("quoratehttp: %w: ServerName needs a Base of type *http.Transport, not %T", quorate.ErrInvalidArgument, options.Base)
		}
		return options.Base, nil
	}
	name := service
	if options.ServerName != nil {
		name = options.ServerName(service)
	}
	s.mutex.Lock()
	defer s.mutex.Unlock()
	if known := s.byName[name]; known != nil {
		return known, nil
	}
	transport := base.Clone()
	if transport.TLSClientConfig == nil {
		transport.TLSClientConfig = &tls.Config{}
	}
	config := transport.TLSClientConfig
	if options.ServerName != nil || config.ServerName == "" {
		config.ServerName = name
	}
	// A copy offers HTTP/2 if its original does, but a TLS configuration keeps it from speaking it.
	transport.ForceAttemptHTTP2 = transport.ForceAttemptHTTP2 || slices.Contains(config.NextProtos, "h2")
	if s.byName == nil {
		s.byName = map[string]*http.Transport{}
	}
	for other, dropped := range s.byName {
		if len(s.byName) < maxSecureTransports {
			break
		}
		dropped.CloseIdleConnections()
		delete(s.byName, other)
	}
	s.byName[name] = transport
	return transport, nil
}

func (s *secureTransports) closeIdleConnections() {
	s.mutex.Lock()
	defer s.mutex.Unlock()
	for _, transport := range s.byName {
		transport.CloseIdleConnections()
	}
}
