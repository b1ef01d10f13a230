// The transport compared with bare net/http.

package quoratehttp_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strconv"
	"strings"
	"testing"

	"quorate.io/quorate"
	kit "quorate.io/quorate/internal/testkit"
)

// trailing is a streamed body that sets its request's trailer at its end.
type trailing struct{ trailer http.Header }

func (b trailing) Read([]byte) (int, error) {
	b.trailer.Set("Checksum", "1")
	return 0, io.EOF
}

func TestSendsAndReturnsWhatTheBareClientDoes(t *testing.T) {
	s := kit.NewService(t)
	received, cancels := make(chan string, 8), make(chan context.CancelFunc, 1)
	address := serve(t, func(w http.ResponseWriter, r *http.Request) {
		body := kit.Must(io.ReadAll(r.Body))
		r.Header.Del(quorate.CallerHeader)
		seen := fmt.Sprintln(r.Method, r.RequestURI, r.Header, r.TransferEncoding, body, r.Trailer)
		received <- strings.ReplaceAll(seen, r.Host, "HOST")
		// net/http repeats a request that fails on a reused connection.
		w.Header().Set("Connection", "close")
		switch ending := r.URL.Query().Get("ending"); ending {
		case "abort":
			panic(http.ErrAbortHandler)
		case "cancel":
			(<-cancels)()
			hang(w, r)
			panic(http.ErrAbortHandler)
		default:
			w.Header().Set("Location", "/moved?ending=200")
			w.Header().Set("Date", "today")
			w.WriteHeader(kit.Must(strconv.Atoi(ending)))
			w.Write(body)
		}
	})
	s.Add(address, nil)

	exchange := func(client *http.Client, host, method, kind, ending string) string {
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		if ending == "cancel" {
			cancels <- cancel
		}
		trailer := http.Header{"Checksum": nil}
		body := map[string]io.Reader{
			"empty":  strings.NewReader(""),
			"memory": strings.NewReader("a\x00\xff"),
			"stream": io.MultiReader(strings.NewReader("stream"), trailing{trailer}),
		}[kind]
		r := kit.Must(http.NewRequestWithContext(ctx, method, "http://user:secret@"+host+"//a%2Fb?q=%20+==&ending="+ending, body))
		r.Header, r.Trailer = http.Header{"Twice": {"a", "b"}, "lower": {""}, "Baggage": {"a=1", "b=2"}}, trailer
		response, err := client.Do(r)
		result := fmt.Sprintln(errors.Unwrap(err))
		if err == nil {
			result = fmt.Sprintln(response.Request.URL.Host == host, response.Header, text(response, nil))
		}
		for len(received) > 0 {
			result += <-received
		}
		return result
	}
	for method := range strings.FieldsSeq("GET HEAD POST PUT PATCH DELETE") {
		for kind := range strings.FieldsSeq("none empty memory stream") {
			for ending := range strings.FieldsSeq("200 204 302 307 404 500 abort cancel") {
				want := exchange(http.DefaultClient, address, method, kind, ending)
				kit.Equal(t, method+" "+kind+" "+ending, exchange(web(s, nil), s.Name, method, kind, ending), want)
			}
		}
	}
}
