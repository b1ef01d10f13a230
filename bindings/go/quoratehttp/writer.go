// The handler's ResponseWriter, which notes the response's status, and marks a response that passes a refusal on.

package quoratehttp

import (
	"bufio"
	"context"
	"io"
	"net"
	"net/http"

	"quorate.io/quorate"
	"quorate.io/quorate/internal/adapter"
)

type observingWriter struct {
	http.ResponseWriter
	ctx      context.Context
	served   *adapter.Served
	hasBegun bool
}

// withInterfaces returns a Flusher or a Hijacker only if the wrapped writer is one, because handlers choose their
// protocol by that.
func (w *observingWriter) withInterfaces() http.ResponseWriter {
	_, flushes := w.ResponseWriter.(http.Flusher)
	_, hijacks := w.ResponseWriter.(http.Hijacker)
	switch {
	case flushes && hijacks:
		return struct {
			*observingWriter
			flusher
			hijacker
		}{w, flusher{w}, hijacker{w}}
	case flushes:
		return struct {
			*observingWriter
			flusher
		}{w, flusher{w}}
	case hijacks:
		return struct {
			*observingWriter
			hijacker
		}{w, hijacker{w}}
	}
	return w
}

type flusher struct{ writer *observingWriter }

func (f flusher) Flush() {
	f.writer.begin(http.StatusOK)
	f.writer.ResponseWriter.(http.Flusher).Flush()
}

type hijacker struct{ writer *observingWriter }

func (h hijacker) Hijack() (net.Conn, *bufio.ReadWriter, error) {
	conn, buffer, err := h.writer.ResponseWriter.(http.Hijacker).Hijack()
	if err == nil {
		h.writer.begin(http.StatusSwitchingProtocols)
	}
	return conn, buffer, err
}

// begin notes the response's status. As in net/http, only the first one counts.
func (w *observingWriter) begin(status int) {
	if !w.hasBegun {
		w.hasBegun = true
		has := func(name string) bool { return status >= http.StatusBadRequest && w.Header().Get(name) != "" }
		w.served.Respond(status, has("Retry-After"), has(quorate.RefusedHeader))
	}
}

func (w *observingWriter) WriteHeader(status int) {
	if mark := adapter.Mark(w.ctx, status); mark != "" && w.Header().Get(quorate.RefusedHeader) == "" {
		w.Header().Set(quorate.RefusedHeader, mark)
	}
	// Another status follows an informational one.
	if status >= http.StatusOK || status == http.StatusSwitchingProtocols {
		w.begin(status)
	}
	w.ResponseWriter.WriteHeader(status)
}

func (w *observingWriter) Write(body []byte) (int, error) {
	w.begin(http.StatusOK)
	return w.ResponseWriter.Write(body)
}

// Unwrap serves [http.ResponseController].
func (w *observingWriter) Unwrap() http.ResponseWriter { return w.ResponseWriter }

// FlushError keeps the error that Flush would hide from [http.ResponseController].
func (w *observingWriter) FlushError() error {
	w.begin(http.StatusOK)
	return http.NewResponseController(w.ResponseWriter).Flush()
}

// ReadFrom keeps sendfile.
func (w *observingWriter) ReadFrom(source io.Reader) (int64, error) {
	w.begin(http.StatusOK)
	if reader, ok := w.ResponseWriter.(io.ReaderFrom); ok {
		return reader.ReadFrom(source)
	}
	return io.Copy(w.ResponseWriter, source)
}

func (w *observingWriter) WriteString(text string) (int, error) {
	w.begin(http.StatusOK)
	return io.WriteString(w.ResponseWriter, text)
}

func (w *observingWriter) Push(target string, options *http.PushOptions) error {
	if pusher, ok := w.ResponseWriter.(http.Pusher); ok {
		return pusher.Push(target, options)
	}
	return http.ErrNotSupported
}

// CloseNotify is deprecated in net/http, but frameworks such as Gin require it.
func (w *observingWriter) CloseNotify() <-chan bool {
	if notifier, ok := w.ResponseWriter.(interface{ CloseNotify() <-chan bool }); ok {
		return notifier.CloseNotify()
	}
	return nil
}
