package testserver

import "syscall"

// A test that panics or times out does not call Stop.
func init() { attributes.Pdeathsig = syscall.SIGKILL }
