// The relay in Go: see test_relays.py.
package main

import (
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"strconv"
	"strings"
	"time"

	"quorate.io/quorate"
	"quorate.io/quorate/quoratehttp"
)

func relay(web *http.Client, r *http.Request) string {
	method, url, ok := strings.Cut(r.Header.Get("x-call"), " ")
	if !ok {
		return r.Header.Get(quorate.CallerHeader)
	}
	request := must(http.NewRequestWithContext(r.Context(), method, url, nil))
	if user := r.Header.Get("x-own-user"); user != "" {
		request.Header.Set("x-user", user)
	}
	response, err := web.Do(request)
	if err != nil {
		return "error"
	}
	defer response.Body.Close()
	must(io.ReadAll(response.Body))
	return strconv.Itoa(response.StatusCode)
}

func main() {
	client := must(quorate.Open(&quorate.Options{RequestTimeout: time.Minute}))
	web := &http.Client{Transport: quoratehttp.NewTransport(client, nil)}
	admit := must(quoratehttp.Middleware(client, "relay", &quoratehttp.MiddlewareOptions{Exempt: []string{"/exempt"}}))
	listener := must(net.Listen("tcp", "127.0.0.1:0"))
	fmt.Printf("relay on port %d.\n", listener.Addr().(*net.TCPAddr).Port)
	log.Fatal(http.Serve(listener, admit(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		text := relay(web, r)
		if mark := r.Header.Get("x-mark"); mark != "" {
			w.Header().Set(quorate.RefusedHeader, mark)
		}
		if status := r.Header.Get("x-status"); status != "" {
			w.WriteHeader(must(strconv.Atoi(status)))
		}
		fmt.Fprint(w, text)
	}))))
}

func must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}
