// Package testserver runs a real server for the tests of the Go packages.
package testserver

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"strconv"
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
// It returns when the server has written its ready file and is settled.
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
	// Without this variable, each start writes 64 MiB of zeros.
	command.Env = append(os.Environ(), "QUORATE_TEST_LOG_SEGMENT_BYTES=1048576")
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

	isReady := false
	Poll(func() bool {
		var ready struct{ Client []string }
		if text, err := os.ReadFile(readyFile); err == nil && json.Unmarshal(text, &ready) == nil {
			s.Address = ready.Client[0]
			isReady = s.isSettled()
		}
		select {
		case <-s.exited:
			return true
		default:
			return isReady
		}
	})
	if !isReady {
		s.Stop()
		return nil, fmt.Errorf("the server did not start:\n%s", &log)
	}
	return s, nil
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

// isSettled reports whether the server has its first slot table and its highest cluster version,
// which follow its first election.
func (s *Server) isSettled() bool {
	// An idle connection would leave goroutines for the tests that count them.
	client := http.Client{Transport: &http.Transport{DisableKeepAlives: true}, Timeout: time.Minute}
	response, err := client.Get("http://" + s.Address + "/metrics")
	if err != nil {
		return false
	}
	defer response.Body.Close()
	metrics, err := io.ReadAll(response.Body)
	// Zero if absent: release 6ea089f reports no cluster version.
	number := func(pattern string) (value int) {
		if found := regexp.MustCompile(pattern).FindSubmatch(metrics); found != nil {
			value, _ = strconv.Atoi(string(found[1]))
		}
		return value
	}
	return err == nil && number(`\nquorate_registry_table_epoch (\d+)`) > 0 &&
		number(`\nquorate_cluster_version (\d+)`) >= number(`max_cluster_version="(\d+)"`)
}

// Pause suspends the server, so that requests wait until resume is called.
func (s *Server) Pause() (resume func()) {
	s.process.Signal(syscall.SIGSTOP)
	// Its threads serve requests until each has stopped.
	syscall.Wait4(s.process.Pid, nil, syscall.WUNTRACED, nil)
	return func() { s.process.Signal(syscall.SIGCONT) }
}

// Stop kills the server and deletes its data.
func (s *Server) Stop() {
	s.process.Kill()
	<-s.exited
	os.RemoveAll(s.directory)
}
