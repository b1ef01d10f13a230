//go:build cgo

// Calling the program's functions where it cannot recover from their panics.

package quorate

import (
	"fmt"
	"log/slog"
	"runtime/debug"
	"time"
)

// recovering calls f. It logs a panic with its stack, and returns it as an error.
func recovering(what string, f func() error) (err error) {
	defer func() {
		if value := recover(); value != nil {
			err = fmt.Errorf("%s panicked: %v", what, value)
			record := slog.NewRecord(time.Now(), slog.LevelError, err.Error(), 0)
			record.AddAttrs(slog.String("stack", string(debug.Stack())))
			logs.write(record)
		}
	}()
	return f()
}

// isolated is recovering on a goroutine of its own, so that [runtime.Goexit] is an error too, and
// never unwinds a caller that C has called.
func isolated(what string, f func() error) error {
	result := make(chan error)
	go func() {
		err := fmt.Errorf("%s called runtime.Goexit", what)
		defer func() { result <- err }()
		err = recovering(what, f)
	}()
	return <-result
}
