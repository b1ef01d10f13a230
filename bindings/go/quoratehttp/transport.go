// A RoundTripper with service names for hosts.

package quoratehttp

import (
	"cmp"
	"net/http"
	"net/url"
	"strings"

	"quorate.io/quorate"
	"quorate.io/quorate/internal/adapter"
)

// TransportOptions are the options of [NewTransport].
type TransportOptions struct {
	// Base sends the requests. The default is [http.DefaultTransport].
	Base http.RoundTripper
	// Retries is the number of other instances that a request may be sent to, unless the policy sets attempts.
	// The default is 5.
	Retries *int
	// Labels returns the labels of a request, for the policy's routes. They override those of its context.
	Labels func(*http.Request) map[string]string
	// IsService reports whether the host of a URL without a port is a service. By default it is, unless it is
	// localhost, an IP address, or has a dot.
	IsService func(host string) bool
	// ServerName returns the name that the certificates of a service's instances must have. The default is the
	// ServerName in the TLS configuration of Base, or else the service's name. It needs a Base that is an
	// [*http.Transport]; any other Base does its own checks, usually against the instance's address.
	ServerName func(service string) string
}

// Transport is an [http.RoundTripper] that sends http://shop/items to an instance of the service shop, and reports
// the outcome when the response's body ends or is closed. Other URLs go to the base transport unchanged.
//
// An idempotent request that fails is retried on another instance, within the service's retry budget; so is any
// request that got no connection. A request with a body is retried only if it has GetBody. The service's policy
// routes the request, and its timeouts and retries take precedence.
type Transport struct {
	client  *quorate.Client
	options TransportOptions
	secure  secureTransports
}

// NewTransport returns a transport that picks instances with client. The options may be nil.
func NewTransport(client *quorate.Client, options *TransportOptions) *Transport {
	t := &Transport{client: client}
	if options != nil {
		t.options = *options
	}
	if t.options.Base == nil {
		t.options.Base = http.DefaultTransport
	}
	if t.options.IsService == nil {
		t.options.IsService = isService
	}
	return t
}

// RoundTrip implements [http.RoundTripper]. Without an instance, it fails with [quorate.ErrNoEndpoints].
func (t *Transport) RoundTrip(original *http.Request) (*http.Response, error) {
	if !t.namesService(original.URL) {
		return t.options.Base.RoundTrip(original)
	}
	// The added headers go on a copy, because a redirect to any host reuses those of the original.
	request := original.WithContext(original.Context())
	request.Header = cloneHeader(request.Header)
	request.Host = cmp.Or(request.Host, request.URL.Host)
	base, attempts, err := t.prepare(request)
	var pick *quorate.Pick
	if err == nil {
		pick, err = attempts.First()
	}
	if err != nil {
		if request.Body != nil {
			request.Body.Close()
		}
		return nil, err
	}
	for {
		response, next, err := send(base, request, attempts, pick)
		if next == nil {
			if response != nil {
				response.Request = original
			}
			return response, err
		}
		if pick = next; hasBody(request) {
			if request.Body, err = request.GetBody(); err != nil {
				adapter.Release(pick)
				return nil, err
			}
		}
	}
}

// CloseIdleConnections closes the idle connections of the base transport, and those to services over TLS.
func (t *Transport) CloseIdleConnections() {
	(&http.Client{Transport: t.options.Base}).CloseIdleConnections()
	t.secure.closeIdleConnections()
}

// prepare finds the request's service, which may wait for a server, and the transport to its instances.
func (t *Transport) prepare(request *http.Request) (http.RoundTripper, *adapter.Attempts, error) {
	service, err := t.client.ServiceOfHost(request.Context(), request.URL.Hostname())
	if err != nil {
		return nil, nil, err
	}
	base := t.options.Base
	if request.URL.Scheme == "https" {
		if base, err = t.secure.transportTo(service.Name(), &t.options); err != nil {
			return nil, nil, err
		}
	}
	method := cmp.Or(request.Method, http.MethodGet)
	call := adapter.Outgoing{
		Method:     method,
		Path:       pathOf(request.URL),
		Idempotent: func() bool { return quorate.IsIdempotent(method) },
		Repeatable: !hasBody(request) || request.GetBody != nil,
		Retries:    t.options.Retries,
	}
	if t.options.Labels != nil {
		call.Labels = t.options.Labels(request)
	}
	return base, adapter.NewAttempts(request.Context(), t.client, service, call, headers(request.Header)), nil
}

func (t *Transport) namesService(target *url.URL) bool {
	isHTTP := target != nil && (target.Scheme == "http" || target.Scheme == "https")
	return isHTTP && target.Port() == "" && t.options.IsService(target.Hostname())
}

func isService(host string) bool {
	return host != "" && !strings.EqualFold(host, "localhost") && !strings.ContainsAny(host, ".:")
}

func hasBody(request *http.Request) bool {
	return request.Body != nil && request.Body != http.NoBody
}
