// The choices that a service has described, readable without a lock.

package quorate

// #include <quorate.h>
import "C"

import (
	"math/bits"
	"sync/atomic"
)

// maxChoices bounds a cache. The library numbers choices consecutively and uses at most this many at a time, so
// those in use never share a slot.
const maxChoices = 1 << 14

// choiceCache is a table whose size is a power of two, indexed by the low bits of a choice's number. An entry that
// is lost to a concurrent growth is merely described again.
type choiceCache struct {
	table atomic.Pointer[[]atomic.Pointer[choice]]
}

// get returns nil for an unknown number.
func (c *choiceCache) get(number C.uint64_t) *choice {
	if table := c.table.Load(); table != nil {
		if found := (*table)[int(number)&(len(*table)-1)].Load(); found != nil && found.number == number {
			return found
		}
	}
	return nil
}

func (c *choiceCache) add(added *choice) {
	table := orZero(c.table.Load())
	if size := 1 << bits.Len64(min(uint64(added.number), maxChoices-1)); size > len(table) {
		grown := make([]atomic.Pointer[choice], size)
		for i := range table {
			grown[i].Store(table[i].Load())
		}
		c.table.Store(&grown)
		table = grown
	}
	table[int(added.number)&(len(table)-1)].Store(added)
}
