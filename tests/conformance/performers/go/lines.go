// The fields of commands and responses.

package main

import (
	"context"
	"fmt"
	"math"
	"net/url"
	"strconv"
	"strings"
	"time"
)

// arguments are the fields of a command under a prefix. Reading a field removes it.
type arguments struct {
	encoded map[string]string
	prefix  string
}

func parseArguments(words []string) arguments {
	a := arguments{encoded: map[string]string{}}
	for _, word := range words {
		key, value, ok := strings.Cut(word, "=")
		if !ok {
			fail("performer:malformed", word)
		}
		a.encoded[decode(key)] = value
	}
	return a
}

func decode(encoded string) string {
	text, err := url.PathUnescape(encoded)
	if err != nil {
		fail("performer:malformed", encoded)
	}
	return text
}

// end rejects the fields that were not read.
func (a arguments) end() {
	for key := range a.encoded {
		fail("performer:unknown_key", key)
	}
}

func (a arguments) has(key string) bool {
	_, ok := a.encoded[a.prefix+key]
	return ok
}

func (a arguments) take(key string) string {
	defer delete(a.encoded, a.prefix+key)
	return a.encoded[a.prefix+key]
}

func (a arguments) text(key string) string { return decode(a.take(key)) }

func (a arguments) needed(key string) string {
	if !a.has(key) {
		fail("performer:missing_key", key)
	}
	return a.text(key)
}

func (a arguments) bytes(key string) []byte { return []byte(a.needed(key)) }

func (a arguments) flag(key string) bool { return a.text(key) == "true" }

func (a arguments) list(key string) (elements []string) {
	if encoded := a.take(key); encoded != "" {
		for element := range strings.SplitSeq(encoded, ",") {
			elements = append(elements, decode(element))
		}
	}
	return elements
}

func (a arguments) int64(key string) int64 {
	if !a.has(key) {
		return 0
	}
	number, err := strconv.ParseInt(a.text(key), 10, 64)
	if err != nil {
		fail("host:range", err.Error())
	}
	return number
}

func (a arguments) int(key string) int { return int(a.int64(key)) }

func (a arguments) optionalInt(key string) *int {
	if !a.has(key) {
		return nil
	}
	number := a.int(key)
	return &number
}

func (a arguments) duration(key string) time.Duration {
	const limit = math.MaxInt64 / int64(time.Millisecond)
	ms := a.int64(key)
	if ms > limit || ms < -limit {
		fail("host:range", key+" does not fit a time.Duration")
	}
	return time.Duration(ms) * time.Millisecond
}

func (a arguments) optionalDuration(key string) *time.Duration {
	if !a.has(key) {
		return nil
	}
	return new(a.duration(key))
}

// nonZero reads an option whose zero value means the default, so that a program cannot pass that value itself.
func nonZero[T comparable](a arguments, key string, read func(string) T) T {
	var zero T
	given := a.has(key)
	value := read(key)
	if given && value == zero {
		fail("host:zero", "the zero value of "+key+" means its default")
	}
	return value
}

func (a arguments) ttl() time.Duration { return nonZero(a, "ttl_ms", a.duration) }

// choice reads the name of a constant. Without the key, it returns the zero value.
func choice[T any](a arguments, key string, constants map[string]T) (constant T) {
	if !a.has(key) {
		return constant
	}
	name := a.text(key)
	constant, ok := constants[name]
	if !ok {
		fail("host:range", "there is no constant for "+name)
	}
	return constant
}

// keys returns the keys under a prefix, without it.
func (a arguments) keys(prefix string) (keys []string) {
	for key := range a.encoded {
		if rest, ok := strings.CutPrefix(key, a.prefix+prefix); ok {
			keys = append(keys, rest)
		}
	}
	return keys
}

// chosen reads the fields under a prefix, or returns nil if there are none.
func (a arguments) chosen(prefix string) (values map[string]string) {
	for _, key := range a.keys(prefix) {
		if values == nil {
			values = map[string]string{}
		}
		values[key] = a.text(prefix + key)
	}
	return values
}

// numbered reads KEY.0., KEY.1. and so on.
func numbered[T any](a arguments, key string, read func(arguments) T) (all []T) {
	for {
		prefix := fmt.Sprintf("%s.%d.", key, len(all))
		if a.keys(prefix) == nil {
			return all
		}
		all = append(all, read(arguments{a.encoded, a.prefix + prefix}))
	}
}

// limited calls wait with timeout_ms as the context's deadline.
func limited[T any](ctx context.Context, a arguments, wait func(context.Context) (T, error)) (T, error) {
	if a.has("timeout_ms") {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, a.duration("timeout_ms"))
		defer cancel()
	}
	return wait(ctx)
}

// waitOrTry is limited, but calls try if timeout_ms is 0.
func waitOrTry[T any](ctx context.Context, a arguments, wait, try func(context.Context) (T, error)) T {
	if a.encoded["timeout_ms"] == "0" {
		a.take("timeout_ms")
		return must(try(ctx))
	}
	return must(limited(ctx, a, wait))
}

// noResult adapts a method for limited and waitOrTry.
func noResult(method func(context.Context) error) func(context.Context) (any, error) {
	return func(ctx context.Context) (any, error) { return nil, method(ctx) }
}

// fields writes the fields of a response under a prefix.
type fields struct {
	*strings.Builder
	prefix string
}

func newFields() fields { return fields{Builder: new(strings.Builder)} }

func (f fields) under(key string, number int) fields {
	return fields{f.Builder, fmt.Sprintf("%s%s.%d.", f.prefix, key, number)}
}

// set takes keys and values in turns.
func (f fields) set(pairs ...any) {
	for i := 0; i < len(pairs); i += 2 {
		var encoded string
		switch value := pairs[i+1].(type) {
		case []byte:
			encoded = encode(string(value))
		case time.Duration:
			encoded = fmt.Sprint(value.Milliseconds())
		case []string:
			elements := make([]string, len(value))
			for i, element := range value {
				elements[i] = encode(element)
			}
			encoded = strings.Join(elements, ",")
		default:
			encoded = encode(fmt.Sprint(value))
		}
		fmt.Fprintf(f, " %s=%s", encode(f.prefix+pairs[i].(string)), encoded)
	}
}

// optional sets a value, unless it is zero.
func optional[T comparable](out fields, key string, value T) {
	var zero T
	if value != zero {
		out.set(key, value)
	}
}

func encode(text string) string {
	var encoded strings.Builder
	for _, b := range []byte(text) {
		if 'a' <= b && b <= 'z' || 'A' <= b && b <= 'Z' || '0' <= b && b <= '9' || strings.IndexByte("._:/@+-", b) >= 0 {
			encoded.WriteByte(b)
		} else {
			fmt.Fprintf(&encoded, "%%%02X", b)
		}
	}
	return encoded.String()
}
