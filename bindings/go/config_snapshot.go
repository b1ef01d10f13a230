// The values of a live configuration at one revision.

package quorate

// #include <quorate.h>
import "C"

import (
	"encoding/json"
	"fmt"
	"iter"
	"slices"
	"strings"
)

// ConfigSnapshot holds the values under a prefix at one revision, by their keys relative to it. It never changes.
type ConfigSnapshot struct {
	revision int64
	// Sorted by key.
	values []configValue
}

type configValue struct{ key, value string }

func convertConfigSnapshot(from *C.quorate_config_snapshot_t) *ConfigSnapshot {
	return &ConfigSnapshot{int64(from.revision), convertAll(from.values, from.value_count, func(from *C.quorate_config_value_t) configValue {
		return configValue{goString(from.key, from.key_size), goString(from.value, from.value_size)}
	})}
}

// Revision returns the store's revision at which the prefix had these values.
func (s *ConfigSnapshot) Revision() int64 { return s.revision }

// Len returns the number of keys.
func (s *ConfigSnapshot) Len() int { return len(s.values) }

// Get returns a copy of a key's value, and whether there is such a key.
func (s *ConfigSnapshot) Get(key string) ([]byte, bool) {
	at, ok := slices.BinarySearchFunc(s.values, key, func(v configValue, key string) int { return strings.Compare(v.key, key) })
	if !ok {
		return nil, false
	}
	return []byte(s.values[at].value), true
}

// Decode unmarshals a key's JSON value into target. It fails with [ErrNotFound] if there is no such key, and
// with [ErrInvalidArgument], wrapping the error of [json.Unmarshal], if the value does not fit.
func (s *ConfigSnapshot) Decode(key string, target any) error {
	value, ok := s.Get(key)
	if !ok {
		return newError(ErrNotFound, fmt.Sprintf("the configuration has no key %q", key), "put the key, or use a default")
	}
	if err := json.Unmarshal(value, target); err != nil {
		failure := newError(ErrInvalidArgument, fmt.Sprintf("configuration key %q: %v", key, err), "correct the value, or the target's type")
		failure.causes = []error{err}
		return failure
	}
	return nil
}

// All returns the keys in order, with copies of their values.
func (s *ConfigSnapshot) All() iter.Seq2[string, []byte] {
	return func(yield func(string, []byte) bool) {
		for _, v := range s.values {
			if !yield(v.key, []byte(v.value)) {
				return
			}
		}
	}
}
