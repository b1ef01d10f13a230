// The handler's ResponseWriter, which marks a response that passes a refusal on.

package quoratehttp

import (
	"context"
	"io"
	"net/http"

	"quorate.io/quorate"
	"quorate.io/quorate/internal/adapter"
)

// marking wraps w. The result is a Flusher or a Hijacker only if w is, because handlers choose their protocol by that.
func marking(ctx context.Context, w http.ResponseWriter) http.ResponseWriter {
	writer := &markingWriter{w, ctx}
	flusher, flushes := w.(http.Flusher)
	hijacker, hijacks := w.(http.Hijacker)
	switch {
	case flushes && hijacks:
		return struct {
			*markingWriter
			http.Flusher
			http.Hijacker
		}{writer, flusher, hijacker}
	case flushes:
		return struct {
			*markingWriter
			http.Flusher
		}{writer, flusher}
	case hijacks:
		return struct {
			*markingWriter
			http.Hijacker
		}{writer, hijacker}
	}
	return writer
}

type markingWriter struct {
	http.ResponseWriter
	ctx context.Context
}

func (w *markingWriter) WriteHeader(status int) {
	if mark := adapter.Mark(w.ctx, status); mark != "" && w.Header().Get(quorate.RefusedHeader) == "" {
		w.Header().Set(quorate.RefusedHeader, mark)
	}
	w.ResponseWriter.WriteHeader(status)
}

// Unwrap serves [http.ResponseController].
func (w *markingWriter) Unwrap() http.ResponseWriter { return w.ResponseWriter }

// FlushError keeps the error that Flush would hide from [http.ResponseController].
func (w *markingWriter) FlushError() error {
	return http.NewResponseController(w.ResponseWriter).Flush()
}

// ReadFrom keeps sendfile.
func (w *markingWriter) ReadFrom(source io.Reader) (int64, error) {
	if reader, ok := w.ResponseWriter.(io.ReaderFrom); ok {
		return reader.ReadFrom(source)
	}
	return io.Copy(w.ResponseWriter, source)
}

func (w *markingWriter) WriteString(text string) (int, error) {
	return io.WriteString(w.ResponseWriter, text)
}

func (w *markingWriter) Push(target string, options *http.PushOptions) error {
	if pusher, ok := w.ResponseWriter.(http.Pusher); ok {
		return pusher.Push(target, options)
	}
	return http.ErrNotSupported
}

// CloseNotify is deprecated in net/http, but frameworks such as Gin require it.
func (w *markingWriter) CloseNotify() <-chan bool {
	if notifier, ok := w.ResponseWriter.(interface{ CloseNotify() <-chan bool }); ok {
		return notifier.CloseNotify()
	}
	return nil
}
