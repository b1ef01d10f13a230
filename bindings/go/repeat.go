//go:build cgo

// Ends a program's own retry loop when it has no untried instance left. The rule is that of core/bridge/src/repeat.rs,
// which goes by the thread; a goroutine changes its thread between two calls.

package quorate

import (
	"slices"
	"sync"
)

// maxRepeaters bounds the goroutines that neither report such a pick nor ask MayRetry. Beyond it, all are forgotten.
const maxRepeaters = 1024

// repeaters are the goroutines whose latest retry got an instance that it was to exclude.
var repeaters = goroutineSet{ids: map[string]bool{}}

type goroutineSet struct {
	mutex sync.Mutex
	ids   map[string]bool
}

// noteRepeat records a pick that was asked to avoid the instances in excluded.
func (p *Pick) noteRepeat(excluded []string) {
	if len(excluded) == 0 {
		return
	}
	// Another worker at an excluded address has another id.
	if p.choice.why != WhyExcludedFallback && !slices.Contains(excluded, p.ID()) {
		takeRepeat()
		return
	}
	p.repeater = currentGoroutine()
	repeaters.mutex.Lock()
	defer repeaters.mutex.Unlock()
	if len(repeaters.ids) == maxRepeaters {
		clear(repeaters.ids)
	}
	repeaters.ids[p.repeater] = true
}

// forgetRepeat is for the report of a pick: a program that asks MayRetry before it picks gets the budget's answer.
func (p *Pick) forgetRepeat() {
	if p.repeater != "" {
		repeaters.mutex.Lock()
		defer repeaters.mutex.Unlock()
		delete(repeaters.ids, p.repeater)
	}
}

// takeRepeat is true once after a repeat of the calling goroutine.
func takeRepeat() bool {
	repeaters.mutex.Lock()
	defer repeaters.mutex.Unlock()
	if len(repeaters.ids) == 0 {
		return false
	}
	id := currentGoroutine()
	defer delete(repeaters.ids, id)
	return repeaters.ids[id]
}
