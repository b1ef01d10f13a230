// The conformance driver of the Go SDK: it runs each command on a goroutine of its own. See ../../PERFORMER.md.
package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"sync"

	"quorate.io/quorate"
)

// An operation panics with a failure instead of returning it.
type operation func(ctx context.Context, a arguments, out fields)

var (
	// Each file adds its own.
	operations = map[string]operation{}
	// The cancel functions of the running commands, by their ids.
	running sync.Map
	// The objects that a scenario has named.
	handles sync.Map
)

func define(more map[string]operation) {
	for name, run := range more {
		operations[name] = run
	}
}

func main() {
	operations["cancel"] = func(_ context.Context, a arguments, _ fields) {
		if cancel, ok := running.Load(a.needed("id")); ok {
			cancel.(context.CancelFunc)()
		}
	}
	fmt.Println("hello language=go lacks=drop")
	input := bufio.NewReader(os.Stdin)
	for {
		line, err := input.ReadString('\n')
		if err != nil {
			return
		}
		words := strings.Split(strings.TrimSuffix(line, "\n"), " ")
		ctx, cancel := context.WithCancel(context.Background())
		running.Store(words[0], cancel)
		go func() {
			// One write per line; os.File serializes them.
			fmt.Println(words[0], perform(ctx, cancel, words[1], words[2:]))
			running.Delete(words[0])
			cancel()
		}()
	}
}

func perform(ctx context.Context, cancel context.CancelFunc, op string, words []string) (response string) {
	defer func() {
		if aborted := recover(); aborted != nil {
			failed, ok := aborted.(failure)
			if !ok {
				panic(aborted)
			}
			out := newFields()
			out.set("code", failed.code, "retryable", failed.retryable, "message", failed.message)
			response = "error" + out.String()
		}
	}()
	run := operations[op]
	if run == nil {
		fail("performer:unknown_op", op)
	}
	a, out := parseArguments(words), newFields()
	if a.flag("cancelled") {
		cancel()
	}
	run(ctx, a, out)
	a.end()
	return "ok" + out.String()
}

type failure struct {
	code      string
	retryable bool
	message   string
}

func fail(code, message string) { panic(failure{code: code, message: message}) }

func check(err error) {
	var known *quorate.Error
	if errors.As(err, &known) {
		panic(failure{string(known.Code), known.Retryable, known.Message})
	}
	if err != nil {
		fail("host:error", err.Error())
	}
}

func must[T any](value T, err error) T {
	check(err)
	return value
}

// lookup returns the object with this name, which must be a T.
func lookup[T any](name string) T {
	found, _ := handles.Load(name)
	handle, ok := found.(T)
	if !ok {
		fail("performer:unknown_name", name)
	}
	return handle
}

func named[T any](a arguments, key string) T { return lookup[T](a.needed(key)) }

func client(a arguments) *quorate.Client { return named[*quorate.Client](a, "client") }

// writer returns the holding of a fenced write, or else the client.
func writer[T any](a arguments) T {
	if a.has("holding") {
		return named[T](a, "holding")
	}
	return named[T](a, "client")
}

func bind(a arguments, handle any) { handles.Store(a.needed("as"), handle) }
