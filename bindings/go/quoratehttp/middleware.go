// Admission of incoming requests.

package quoratehttp

import (
	"io"
	"net/http"
	"net/url"
	"slices"

	"quorate.io/quorate"
	"quorate.io/quorate/internal/adapter"
)

// MiddlewareOptions are the options of [Middleware].
type MiddlewareOptions struct {
	// Labels returns the labels of a request, for the policy's limits.
	Labels func(*http.Request) map[string]string
	// Entry means that requests come from outsiders, so their lane and their quorate-caller header are removed.
	Entry bool
	// Lane returns the lane of a request. With "" the request keeps its own, unless this is an Entry.
	Lane func(*http.Request) string
	// Exempt lists exact paths that are always admitted and not reported as served, such as those of health checks.
	Exempt []string
	// TrustCallerHeader sets whether the quorate-caller header names a caller that has no verified client
	// certificate. By default it does so only on connections without TLS.
	TrustCallerHeader *bool
}

// Middleware admits each request by the policy of service, or responds with 403 or 429, or with 503 if the policy
// cannot be read. A request counts against concurrency limits until its handler returns. The handler finds the
// established caller in the header [quorate.CallerHeader], and the lane, baggage and trace in the request's context.
// Each request is reported as served, for the instance that the same client has registered.
//
// It fails if the name is invalid or the client is closed. The options may be nil.
func Middleware(client *quorate.Client, service string, options *MiddlewareOptions) (func(http.Handler) http.Handler, error) {
	var o MiddlewareOptions
	if options != nil {
		o = *options
	}
	provider := adapter.Provider{
		Client:            client,
		Service:           service,
		Entry:             o.Entry,
		Exempt:            slices.Clone(o.Exempt),
		TrustCallerHeader: o.TrustCallerHeader,
	}
	if err := provider.Subscribe(); err != nil {
		return nil, err
	}
	return func(next http.Handler) http.Handler {
		return http.HandlerFunc(func(w http.ResponseWriter, original *http.Request) {
			// A handler must not modify the request that it is given.
			r := original.WithContext(original.Context())
			call := adapter.Incoming{Method: r.Method, Path: requestPath(r), Headers: copiedOnWrite{r}, TLS: r.TLS}
			if o.Lane != nil {
				call.Lane = func() string { return o.Lane(r) }
			}
			if o.Labels != nil {
				call.Labels = func() map[string]string { return o.Labels(r) }
			}
			served := provider.Follow(r.Context(), call.Path)
			defer served.End(true)
			ctx, release, err := provider.Admit(r.Context(), call)
			if err != nil {
				reject(w, served, err)
				return
			}
			defer release()
			writer := &observingWriter{ResponseWriter: w, ctx: ctx, served: served}
			next.ServeHTTP(writer.withInterfaces(), r.WithContext(ctx))
			writer.begin(http.StatusOK)
			served.End(false)
		})
	}, nil
}

// requestPath returns the path as the caller sent it, also behind http.StripPrefix.
func requestPath(r *http.Request) string {
	target, err := url.ParseRequestURI(r.RequestURI)
	if err != nil {
		target = r.URL
	}
	return pathOf(target)
}

func reject(w http.ResponseWriter, served *adapter.Served, err error) {
	rejection := quorate.HTTPRejection(err)
	served.Reject(rejection)
	for name, value := range rejection.Headers {
		w.Header().Set(name, value)
	}
	w.WriteHeader(rejection.Status)
	// A write fails only if the caller has left.
	_, _ = io.WriteString(w, rejection.Body)
}
