// Forwarding the library's log to log/slog.

package quorate

// #include <quorate.h>
import "C"

import (
	"context"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"
)

// logFlushTimeout bounds how long closing the last client waits for the logger, which may be blocked, or be the caller.
const logFlushTimeout = time.Second

// SetLogger sends the records of all clients to a logger, at the levels that it has enabled now. Call
// it again after lowering that level. By default and with nil, warnings and errors go to
// [slog.Default]. Trace records have the level [slog.LevelDebug] - 4.
func SetLogger(logger *slog.Logger) {
	logs.mu.Lock()
	defer logs.mu.Unlock()
	logs.logger.Store(logger)
	logs.subscribe()
}

// logForwarder reads the process's log while a client is open. It has its own queue and goroutine, so
// that a slow handler delays no call.
type logForwarder struct {
	logger atomic.Pointer[slog.Logger]

	mu      sync.Mutex
	clients int
	poller  *poller
}

var logs logForwarder

// slogLevel relies on both scales being evenly spaced.
func slogLevel(level C.int32_t) slog.Level {
	return slog.Level(level-C.QUORATE_LOG_INFO) * (slog.LevelWarn - slog.LevelInfo)
}

func (f *logForwarder) retain() error {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.clients == 0 {
		p, err := openPoller()
		if err != nil {
			return err
		}
		f.poller = p
		f.subscribe()
		p.start(func() bool { return f.forward(p.next()) })
	}
	f.clients++
	return nil
}

func (f *logForwarder) release() {
	f.mu.Lock()
	var unused *poller
	if f.clients--; f.clients == 0 {
		unused, f.poller = f.poller, nil
	}
	f.mu.Unlock()
	if unused == nil {
		return
	}
	flushed := make(chan struct{})
	go func() {
		unused.stop()
		close(flushed)
	}()
	select {
	case <-flushed:
	case <-time.After(logFlushTimeout):
	}
}

// subscribe makes the library produce the records that the logger wants.
func (f *logForwarder) subscribe() {
	if f.poller == nil {
		return
	}
	level := C.int32_t(C.QUORATE_LOG_WARN)
	if logger := f.logger.Load(); logger != nil {
		level = C.QUORATE_LOG_TRACE
		for level < C.QUORATE_LOG_ERROR && !logger.Enabled(context.Background(), slogLevel(level)) {
			level++
		}
	}
	// This cannot fail with an open queue and a valid level.
	C.quorate_log(f.poller.queue, level, nil)
}

// forward logs an event and frees it. It reports whether there was one.
func (f *logForwarder) forward(event *C.quorate_event_t) bool {
	if event == nil {
		return false
	}
	defer freeEvent(event)
	from := event.log
	record := slog.NewRecord(time.UnixMicro(int64(from.time_us)), slogLevel(C.int32_t(from.level)), C.GoString(from.message), 0)
	record.AddAttrs(slog.String("target", C.GoString(from.target)))
	if from.lost > 0 {
		record.AddAttrs(slog.Uint64("dropped", uint64(from.lost)))
	}
	f.write(record)
	return true
}

// write drops the record if the handler fails or panics, since there is nowhere to report that.
func (f *logForwarder) write(record slog.Record) {
	defer func() { _ = recover() }()
	logger, ctx := f.logger.Load(), context.Background()
	if logger == nil {
		logger = slog.Default()
	}
	if logger.Enabled(ctx, record.Level) {
		logger.Handler().Handle(ctx, record)
	}
}
