// Package testserver runs the checkout's server for the tests of the Go packages.
package testserver

import (
	"bytes"
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"syscall"
	"time"

	"quorate.io/quorate/quoratetest"
)

// Server is a running server process.
type Server struct {
	*quoratetest.Server
	// Address is the client address.
	Address string
}

// UseCheckout makes quoratetest run the checkout's debug build, unless QUORATE_BINARY is set.
func UseCheckout() {
	_, source, _, _ := runtime.Caller(0)
	os.Setenv("QUORATE_BINARY", cmp.Or(os.Getenv("QUORATE_BINARY"), filepath.Join(filepath.Dir(source), "../../../../target/debug/quorate")))
	// Without this variable, each start writes 64 MiB of zeros.
	os.Setenv("QUORATE_TEST_LOG_SEGMENT_BYTES", "1048576")
}

// Start runs a server with more flags for `serve`.
func Start(flags ...string) (*Server, error) {
	UseCheckout()
	server, err := quoratetest.Start(flags...)
	if err != nil {
		return nil, err
	}
	return &Server{server, server.Endpoint}, nil
}

// Poll reports whether a condition has come to hold within a minute.
func Poll(holds func() bool) bool {
	deadline := time.Now().Add(time.Minute)
	for pause := 2 * time.Millisecond; !holds(); pause = min(2*pause, 50*time.Millisecond) {
		if time.Now().After(deadline) {
			return false
		}
		time.Sleep(pause)
	}
	return true
}

// Pause suspends the server, so that requests wait until resume is called.
func (s *Server) Pause() (resume func()) {
	syscall.Kill(s.PID, syscall.SIGSTOP)
	// Its threads serve requests until each has stopped. Only Linux shows that.
	Poll(func() bool {
		threads, _ := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/status", s.PID))
		return !slices.ContainsFunc(threads, func(thread string) bool {
			status, err := os.ReadFile(thread)
			return err == nil && !bytes.Contains(status, []byte("State:\tT"))
		})
	})
	return func() { syscall.Kill(s.PID, syscall.SIGCONT) }
}
