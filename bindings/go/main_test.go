// The server that all tests share, and their helpers. The conformance scenarios cover what all SDKs
// have in common; these tests cover what is specific to Go.

package quorate_test

import (
	"context"
	"errors"
	"log/slog"
	"testing"
	"time"

	"quorate.io/quorate"
	"quorate.io/quorate/internal/testserver"
)

var server *testserver.Server

func TestMain(m *testing.M) {
	server = must(testserver.Start())
	defer server.Stop()
	quorate.SetLogger(slog.New(slog.DiscardHandler))
	m.Run()
}

// open returns a client that deletes the test's keys and is closed when the test ends.
func open(t testing.TB) *quorate.Client {
	client := must(quorate.Open(&quorate.Options{Endpoints: []string{server.Address}, RequestTimeout: time.Minute}))
	t.Cleanup(func() {
		// For -count. This fails if the test has closed the client.
		client.Txn(context.Background(), quorate.Txn{
			Then: []quorate.Op{quorate.OpDeletePrefix(t.Name()), quorate.OpDeletePrefix("__quorate/")},
		})
		check(t, client.Close())
	})
	return client
}

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func check(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// matches requires err to match every target.
func matches(t testing.TB, err error, targets ...error) {
	t.Helper()
	for _, target := range targets {
		if !errors.Is(err, target) {
			t.Fatalf("got the error %v, want %v", err, target)
		}
	}
}

func eventually(t testing.TB, what string, holds func() bool) {
	t.Helper()
	for deadline := time.Now().Add(time.Minute); !holds(); time.Sleep(2 * time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatalf("timed out waiting until %s", what)
		}
	}
}

// inBackground runs f on a goroutine, and returns a channel for its error.
func inBackground(f func() error) <-chan error {
	result := make(chan error, 1)
	go func() { result <- f() }()
	return result
}

func countKeys(t testing.TB, client *quorate.Client, prefix string) int64 {
	return must(client.Range(t.Context(), quorate.RangeOptions{Prefix: prefix, CountOnly: true})).Count
}
