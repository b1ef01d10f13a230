// Panics in the program's functions that the package calls on its own goroutines.

package quorate_test

import (
	"context"
	"log/slog"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"quorate.io/quorate"
	kit "quorate.io/quorate/internal/testkit"
)

func TestAValidatorThatPanicsRejects(t *testing.T) {
	client := open(t)
	config := kit.Must(client.Config(t.Context(), t.Name(), &quorate.ConfigOptions{Validator: func(s *quorate.ConfigSnapshot) error {
		if value, _ := s.Get("mode"); string(value) == "bad" {
			panic("no such mode")
		}
		return nil
	}}))
	kit.Must(client.Put(t.Context(), t.Name()+"/mode", []byte("bad"), nil))
	kit.Eventually(t, "the value is rejected", func() bool { return config.Rejection() != nil })
	kit.Equal(t, "the message", config.Rejection().Message, "the validator panicked: no such mode")
	kit.Must(client.Put(t.Context(), t.Name()+"/mode", []byte("good"), nil))
	kit.Eventually(t, "the next value is accepted", func() bool { value, _ := config.Get("mode"); return string(value) == "good" })
}

func TestAHealthCheckThatPanicsFails(t *testing.T) {
	client := open(t)
	quorate.SetLogger(slog.New(slog.DiscardHandler))
	defer quorate.SetLogger(nil)
	var repaired atomic.Bool
	registration := kit.Must(client.Register(t.Context(), t.Name(), "h:1", nil))
	check(t, registration.Check(10*time.Millisecond, func(context.Context) error {
		if !repaired.Load() {
			panic("no database")
		}
		return nil
	}))
	awaitStatus(t, client, quorate.StatusDown)
	repaired.Store(true)
	awaitStatus(t, client, quorate.StatusUp)
}

type panickingWriter struct{ stacks, others atomic.Int64 }

func (w *panickingWriter) Write(record []byte) (int, error) {
	if strings.Contains(string(record), "callback_test.go") {
		w.stacks.Add(1)
	} else {
		w.others.Add(1)
	}
	panic("no disk")
}

func TestALogHandlerThatPanicsGetsLaterRecords(t *testing.T) {
	var writer panickingWriter
	quorate.SetLogger(slog.New(slog.NewTextHandler(&writer, &slog.HandlerOptions{Level: slog.LevelDebug - 4})))
	defer quorate.SetLogger(nil)
	client := open(t)
	kit.Must(client.Config(t.Context(), t.Name(), &quorate.ConfigOptions{Validator: func(s *quorate.ConfigSnapshot) error {
		if _, ok := s.Get("bad"); ok {
			panic("bad")
		}
		return nil
	}}))
	kit.Eventually(t, "the library's records and the validator's stack arrive", func() bool {
		kit.Must(client.Put(t.Context(), t.Name()+"/bad", []byte(time.Now().String()), nil))
		return writer.others.Load() > 1 && writer.stacks.Load() > 1
	})
}
