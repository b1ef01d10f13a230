// The server that all tests share, and their helpers. The conformance scenarios cover what all SDKs
// have in common; these tests cover what is specific to Go.

package quorate_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"quorate.io/quorate"
	kit "quorate.io/quorate/internal/testkit"
)

func TestMain(m *testing.M) { kit.Main(m) }

// open returns a client that deletes the test's keys and is closed when the test ends.
func open(t testing.TB) *quorate.Client {
	client := kit.Must(quorate.Open(&quorate.Options{Endpoints: []string{kit.Server.Address}, RequestTimeout: time.Minute}))
	t.Cleanup(func() {
		// For -count. This fails if the test has closed the client.
		client.Txn(context.Background(), quorate.Txn{
			Then: []quorate.Op{quorate.OpDeletePrefix(t.Name()), quorate.OpDeletePrefix("__quorate/")},
		})
		check(t, client.Close())
	})
	return client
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

// inBackground runs f on a goroutine, and returns a channel for its error.
func inBackground(f func() error) <-chan error {
	result := make(chan error, 1)
	go func() { result <- f() }()
	return result
}

func countKeys(t testing.TB, client *quorate.Client, prefix string) int64 {
	return kit.Must(client.Range(t.Context(), quorate.RangeOptions{Prefix: prefix, CountOnly: true})).Count
}
