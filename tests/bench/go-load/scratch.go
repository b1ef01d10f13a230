// The processes and files of a run, which are removed at its end, on a failure and on a signal.

package main

import (
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"sync"
	"sync/atomic"
	"syscall"
)

var scratch struct {
	sync.Mutex
	directory string
	processes []*process
}

func openScratch() {
	signals := make(chan os.Signal, 1)
	signal.Notify(signals, syscall.SIGINT, syscall.SIGTERM, syscall.SIGHUP, syscall.SIGQUIT)
	// A closed output would otherwise end the program without the cleanup.
	signal.Ignore(syscall.SIGPIPE)
	scratch.directory = must(os.MkdirTemp("", "quorate-load-"))
	go func() { fail("stopped by a signal: %v", <-signals) }()
}

// closeScratch keeps the lock, so that nothing starts or fails between the cleanup and the exit.
func closeScratch() {
	scratch.Lock()
	for _, p := range scratch.processes {
		p.stop(syscall.SIGKILL)
	}
	if err := os.RemoveAll(scratch.directory); err != nil {
		fmt.Fprintln(os.Stderr, err)
	}
}

// fail ends the program from any goroutine.
func fail(format string, arguments ...any) {
	closeScratch()
	fmt.Fprintf(os.Stderr, "go-load: "+format+"\n", arguments...)
	os.Exit(2)
}

// A process fails the run if it exits before it is stopped.
type process struct {
	*exec.Cmd
	isStopped atomic.Bool
	exited    chan struct{}
}

func startProcess(binary string, arguments ...string) *process {
	p := &process{Cmd: exec.Command(binary, arguments...), exited: make(chan struct{})}
	p.Stderr = os.Stderr
	p.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	scratch.Lock()
	err := p.Start()
	if err == nil {
		scratch.processes = append(scratch.processes, p)
	}
	scratch.Unlock()
	check(err)
	go func() {
		_ = p.Wait() // ProcessState has the result.
		close(p.exited)
		if !p.isStopped.Load() {
			fail("a server exited (%v): %v", p.ProcessState, p.Cmd)
		}
	}()
	return p
}

func (p *process) stop(signal syscall.Signal) {
	p.isStopped.Store(true)
	_ = p.Process.Signal(signal) // It may have exited.
	<-p.exited
}
