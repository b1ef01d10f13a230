// Package quoratetest runs a throwaway Quorate server for tests.
//
//	func TestLedger(t *testing.T) {
//		client := quoratetest.NewServer(t).Open(t, nil)
//		...
//	}
//
// It runs the program that QUORATE_BINARY names, or else quorate from the PATH.
package quoratetest

import (
	"cmp"
	_ "embed"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"quorate.io/quorate"
)

const (
	startTimeout = time.Minute
	maxLogSize   = 64 << 10
)

// supervise is a copy of the script in the package quorate-server, because go:embed cannot leave the module.
//
//go:embed supervise.sh
var supervise string

// Server is a single member on free loopback ports, with an empty temporary data directory. The end of this process
// kills it and removes its data, even after a panic or SIGKILL.
type Server struct {
	// Endpoint is the client address, as host:port.
	Endpoint string
	// Binary is the path of the quorate program, for commands such as `policy apply`.
	Binary string
	// PID is the server's process id, for tests that pause or kill it.
	PID int

	// The supervisor kills the server when its input ends.
	input  io.Closer
	exited chan struct{}
	log    logTail
}

// NewServer is [Start] for one test. The server stops when the test ends, and a failed test shows its log.
func NewServer(t testing.TB, flags ...string) *Server {
	t.Helper()
	s, err := Start(flags...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		s.Stop()
		if t.Failed() {
			t.Logf("the log of quorate serve:\n%s", s.Log())
		}
	})
	return s
}

// Start starts a server that several tests share, as from TestMain, and returns when it is ready, within a minute.
// The flags are added to `quorate serve`. QUORATE_* settings are ignored, so that a test cannot join a real cluster.
func Start(flags ...string) (*Server, error) {
	binary, err := exec.LookPath(cmp.Or(os.Getenv("QUORATE_BINARY"), "quorate"))
	if err != nil {
		return nil, fmt.Errorf("quoratetest: %w; install the server and put quorate on the PATH, or set QUORATE_BINARY to its path", err)
	}
	directory, err := os.MkdirTemp("", "quorate-")
	if err != nil {
		return nil, fmt.Errorf("quoratetest: %w", err)
	}
	s := &Server{Binary: binary, exited: make(chan struct{})}
	readyFile := filepath.Join(directory, "ready.json")
	command := exec.Command("/bin/sh", append([]string{"-c", supervise, "sh", directory, binary, "serve", "--ready-file", readyFile}, flags...)...)
	// Variables, so that a flag overrides them.
	command.Env = append(slices.DeleteFunc(os.Environ(), isSetting),
		"QUORATE_DATA_DIR="+filepath.Join(directory, "data"), "QUORATE_LISTEN_CLIENT=127.0.0.1:0", "QUORATE_LISTEN_PEER=127.0.0.1:0")
	command.Stdout, command.Stderr = &s.log, &s.log
	// Out of reach of a signal to the tests' process group, which would leave the directory behind.
	command.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	if s.input, err = command.StdinPipe(); err == nil {
		err = command.Start()
	}
	if err != nil {
		os.RemoveAll(directory)
		return nil, fmt.Errorf("quoratetest: %w", err)
	}
	go func() {
		command.Wait()
		close(s.exited)
	}()
	if err := s.waitUntilReady(readyFile); err != nil {
		s.Stop()
		return nil, fmt.Errorf("quoratetest: %w:\n%s", err, s.Log())
	}
	return s, nil
}

func isSetting(variable string) bool {
	return strings.HasPrefix(variable, "NOTIFY_") || strings.HasPrefix(variable, "QUORATE_") && !strings.HasPrefix(variable, "QUORATE_TEST_")
}

func (s *Server) waitUntilReady(readyFile string) error {
	timeout := time.After(startTimeout)
	for {
		var ready struct {
			Client []string
			PID    int
		}
		if text, err := os.ReadFile(readyFile); err == nil && json.Unmarshal(text, &ready) == nil && len(ready.Client) > 0 {
			s.Endpoint, s.PID = ready.Client[0], ready.PID
			if !s.isSettling() {
				return nil
			}
		}
		select {
		case <-s.exited:
			return errors.New("quorate serve exited")
		case <-timeout:
			return fmt.Errorf("quorate serve was not ready within %v", startTimeout)
		case <-time.After(10 * time.Millisecond):
		}
	}
}

// isSettling reports whether the server has yet to commit its first slot table or its cluster version, without which
// it rejects newer features. It reports false if a flag hides the metrics.
func (s *Server) isSettling() bool {
	// An idle connection would leave goroutines for the tests that count them.
	client := http.Client{Transport: &http.Transport{DisableKeepAlives: true}, Timeout: startTimeout}
	response, err := client.Get("http://" + s.Endpoint + "/metrics")
	if err != nil {
		return false
	}
	defer response.Body.Close()
	metrics, _ := io.ReadAll(response.Body)
	number := func(pattern string) int {
		found := regexp.MustCompile(pattern).FindSubmatch(metrics)
		if found == nil {
			return -1
		}
		value, _ := strconv.Atoi(string(found[1]))
		return value
	}
	return number(`\nquorate_registry_table_epoch (\d+)`) == 0 ||
		number(`\nquorate_cluster_version (\d+)`) < number(`max_cluster_version="(\d+)"`)
}

// Open returns a client of this server, which is closed when the test ends. It replaces the options' endpoints, and
// takes no credentials from the environment. The options may be nil.
func (s *Server) Open(t testing.TB, options *quorate.Options) *quorate.Client {
	t.Helper()
	var o quorate.Options
	if options != nil {
		o = *options
	}
	o.Endpoints, o.BackupEndpoints = []string{s.Endpoint}, nil
	o.CacheDir = cmp.Or(o.CacheDir, "off")
	for _, option := range []*string{
		&o.TLSCA, &o.TLSCert, &o.TLSKey, &o.TLSServerName, &o.Credentials, &o.BackupCredentials,
		&o.User, (*string)(&o.Password), &o.PasswordFile, (*string)(&o.Token),
	} {
		*option = cmp.Or(*option, quorate.None)
	}
	client, err := quorate.Open(&o)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { client.Close() })
	return client
}

// Log returns the last 64 KiB of the server's log, also after Stop.
func (s *Server) Log() string { return s.log.String() }

// Stop kills the server and removes its data. A second call does nothing.
func (s *Server) Stop() {
	s.input.Close()
	<-s.exited
}

type logTail struct {
	mutex sync.Mutex
	text  []byte
}

func (l *logTail) Write(text []byte) (int, error) {
	l.mutex.Lock()
	defer l.mutex.Unlock()
	l.text = append(l.text, text...)
	l.text = l.text[max(0, len(l.text)-maxLogSize):]
	return len(text), nil
}

func (l *logTail) String() string {
	l.mutex.Lock()
	defer l.mutex.Unlock()
	return string(l.text)
}
