// Admission of real HTTP requests, and the context that their handlers pass on.

package quoratehttp_test

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"quorate.io/quorate"
	kit "quorate.io/quorate/internal/testkit"
	"quorate.io/quorate/quoratehttp"
)

func admitting(s *kit.Service, options *quoratehttp.MiddlewareOptions, handler http.HandlerFunc) http.Handler {
	return kit.Must(quoratehttp.Middleware(s.Client, s.Name, options))(handler)
}

func replyWithCaller(w http.ResponseWriter, r *http.Request) {
	io.WriteString(w, r.Header.Get(quorate.CallerHeader))
}

// get takes the names and values of headers in turns.
func get(client *http.Client, url string, headers ...string) (*http.Response, error) {
	r := kit.Must(http.NewRequest("GET", url, nil))
	for i := 0; i < len(headers); i += 2 {
		r.Header.Add(headers[i], headers[i+1])
	}
	return client.Do(r)
}

func TestRejections(t *testing.T) {
	s := kit.NewService(t)
	_, err := quoratehttp.Middleware(s.Client, "no such name", nil)
	kit.Equal(t, "an invalid name", errors.Is(err, quorate.ErrInvalidArgument), true)

	s.Apply("callers: {verified: false, allow: [web]}\nlimits: [{name: exports, match: {path: {prefix: /api/export}}, rate: 1/h, per: labels.user}]")
	handler := admitting(s, &quoratehttp.MiddlewareOptions{
		Exempt: []string{"/api/healthz"},
		Labels: func(r *http.Request) map[string]string { return map[string]string{"user": r.FormValue("user")} },
	}, replyWithCaller)
	base := "http://" + serve(t, http.StripPrefix("/api", handler).ServeHTTP) + "/api"
	as := func(caller, path string) (*http.Response, error) {
		return get(http.DefaultClient, base+path, quorate.CallerHeader, caller)
	}
	denied := text(as("default/other", "/items"))
	kit.Equal(t, denied, strings.HasPrefix(denied, `403 {"code":"permission_denied","message":"`), true)
	kit.Equal(t, "exempt", text(as("", "/healthz?deep")), "200 ")
	kit.Equal(t, "first", text(as("default/web", "/export?user=%00%ff")), "200 default/web")
	kit.Equal(t, "another user", text(as("default/web", "/export?user=2")), "200 default/web")
	limited := kit.Must(as("default/web", "/%65xport?user=2"))
	kit.Equal(t, "limited", text(limited, nil)[:3], "429")
	kit.Equal(t, "Retry-After has four digits", len(limited.Header.Get("Retry-After")), 4)
	s.Client.Close()
	kit.Equal(t, "closed", text(as("default/web", "/items"))[:3], "503")
}

func TestRequestCountsUntilItsHandlerEnds(t *testing.T) {
	s := kit.NewService(t)
	s.Apply("limits: [{name: busy, concurrency: 1}]")
	var url string
	url = "http://" + serve(t, admitting(s, nil, func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/panic" {
			panic(http.ErrAbortHandler)
		}
		io.WriteString(w, text(http.Get(url))[:3])
	}).ServeHTTP)
	_, err := http.Get(url + "/panic")
	kit.Equal(t, "aborted", err != nil, true)
	kit.Equal(t, "a request within a request", text(http.Get(url)), "200 429")
}

func TestHandlersPassTheContextOn(t *testing.T) {
	s := kit.NewService(t)
	s.Add(serve(t, func(w http.ResponseWriter, r *http.Request) {
		fmt.Fprint(w, r.Header["Baggage"], r.Header["Traceparent"], r.Header["Quorate-Caller"])
	}), nil)
	forward := func(w http.ResponseWriter, r *http.Request) {
		outgoing := request(quorate.ContextWithBaggage(r.Context(), "b=3"), s, "GET", nil)
		fmt.Fprint(w, r.Header["Quorate-Caller"], quorate.LaneFromContext(r.Context()), " ", text(web(s, nil).Do(outgoing)))
	}
	call := func(options *quoratehttp.MiddlewareOptions) string {
		url := "http://" + serve(t, admitting(s, options, forward).ServeHTTP)
		return text(get(http.DefaultClient, url, "baggage", "lane=blue,a=1", "baggage", "b=2", "traceparent", "t", quorate.CallerHeader, "x/y"))
	}
	kit.Equal(t, "inside", call(nil), "200 [x/y]blue 200 [lane=blue,b=3,a=1] [t] [default/web]")
	kit.Equal(t, "entry", call(&quoratehttp.MiddlewareOptions{Entry: true}), "200 [] 200 [b=3,a=1] [t] [default/web]")
	green := &quoratehttp.MiddlewareOptions{Lane: func(*http.Request) string { return "green" }}
	kit.Equal(t, "lane", call(green), "200 [x/y]green 200 [lane=green,b=3,a=1] [t] [default/web]")
}

func TestCallerUnderTLS(t *testing.T) {
	s, trust := kit.NewService(t), true
	call := func(options *quoratehttp.MiddlewareOptions, hasCertificate bool) string {
		server := httptest.NewUnstartedServer(admitting(s, options, replyWithCaller))
		server.TLS = kit.TLS("shop")
		config := server.TLS.Clone()
		config.ServerName = "shop"
		if !hasCertificate {
			config.Certificates = nil
		}
		server.StartTLS()
		defer server.Close()
		return text(get(&http.Client{Transport: &http.Transport{TLSClientConfig: config}}, server.URL, quorate.CallerHeader, "x/y"))
	}
	trusting := &quoratehttp.MiddlewareOptions{TrustCallerHeader: &trust}
	kit.Equal(t, "a certificate", call(trusting, true), "200 ops/certified")
	kit.Equal(t, "none", call(nil, false), "200 ")
	kit.Equal(t, "none, with trust", call(trusting, false), "200 x/y")
}

func TestTheWriterKeepsItsAbilities(t *testing.T) {
	abilities := func(w http.ResponseWriter) string {
		_, flushes := w.(http.Flusher)
		_, hijacks := w.(http.Hijacker)
		return fmt.Sprint(flushes, hijacks, http.NewResponseController(w).SetWriteDeadline(time.Time{}))
	}
	s := kit.NewService(t)
	compare := http.HandlerFunc(func(original http.ResponseWriter, r *http.Request) {
		admitting(s, nil, func(w http.ResponseWriter, _ *http.Request) {
			io.Copy(w, io.LimitReader(strings.NewReader(fmt.Sprint(abilities(w) == abilities(original))), 5))
		}).ServeHTTP(original, r)
	})
	for _, handler := range []http.Handler{compare, http.TimeoutHandler(compare, time.Hour, "")} {
		for _, http2 := range []bool{false, true} {
			server := httptest.NewUnstartedServer(handler)
			server.EnableHTTP2 = http2
			server.StartTLS()
			defer server.Close()
			kit.Equal(t, "the same abilities", text(server.Client().Get(server.URL)), "200 true")
		}
	}
}
