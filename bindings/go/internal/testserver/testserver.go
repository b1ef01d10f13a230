// Package testserver runs a real server for the tests of the Go packages.
package testserver

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"syscall"
	"time"
)

// Server is a running server process.
type Server struct {
	// Address is the client address.
	Address string
	// Binary is the quorate program.
	Binary string

	directory string
	process   *os.Process
	exited    chan struct{}
}

var attributes syscall.SysProcAttr

// Start runs QUORATE_BINARY, or else the checkout's debug build, with more arguments for `serve`.
func Start(args ...string) (*Server, error) {
	_, source, _, _ := runtime.Caller(0)
	binary := cmp.Or(os.Getenv("QUORATE_BINARY"), filepath.Join(filepath.Dir(source), "../../../../target/debug/quorate"))
	directory, err := os.MkdirTemp("", "quorate-go-")
	if err != nil {
		return nil, err
	}
	readyFile := filepath.Join(directory, "ready.json")
	command := exec.Command(binary, append([]string{
		"serve", "--data-dir", filepath.Join(directory, "data"), "--ready-file", readyFile,
		"--listen-client", "127.0.0.1:0", "--listen-peer", "127.0.0.1:0",
	}, args...)...)
	var log bytes.Buffer
	command.Stderr = &log
	command.SysProcAttr = &attributes
	if err := command.Start(); err != nil {
		os.RemoveAll(directory)
		return nil, err
	}
	s := &Server{Binary: binary, directory: directory, process: command.Process, exited: make(chan struct{})}
	go func() {
		command.Wait()
		close(s.exited)
	}()

	timeout := time.After(time.Minute)
	for {
		var ready struct{ Client []string }
		if text, err := os.ReadFile(readyFile); err == nil && json.Unmarshal(text, &ready) == nil {
			s.Address = ready.Client[0]
			return s, nil
		}
		select {
		case <-time.After(5 * time.Millisecond):
			continue
		case <-s.exited:
		case <-timeout:
		}
		s.Stop()
		return nil, fmt.Errorf("the server did not start:\n%s", &log)
	}
}

// Pause suspends the server, so that requests wait until resume is called.
func (s *Server) Pause() (resume func()) {
	s.process.Signal(syscall.SIGSTOP)
	return func() { s.process.Signal(syscall.SIGCONT) }
}

// Stop kills the server and deletes its data.
func (s *Server) Stop() {
	s.process.Kill()
	<-s.exited
	os.RemoveAll(s.directory)
}
