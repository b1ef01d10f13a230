// Seeded keys, values and updates that resemble those of Kubernetes.

package main

import (
	"encoding/binary"
	"math"
	"math/rand/v2"
	"sync"

	clientv3 "go.etcd.io/etcd/client/v3"
)

// kinds is a model of a cluster's objects. Within a kind, the logarithm of the size is uniform.
var kinds = []struct{ share, smallest, largest float64 }{
	{0.10, 200, 600},       // leases
	{0.40, 400, 1200},      // events
	{0.15, 500, 8000},      // config maps, secrets, endpoint slices
	{0.30, 2500, 12_000},   // pods, replica sets
	{0.04, 8000, 24_000},   // nodes
	{0.01, 24_000, 65_536}, // custom resource definitions, Helm releases
}

const (
	putsPerTxn = 64
	// A transaction is sent early at this size, which keeps it within the limit of a request.
	bytesPerTxn = 512 << 10
)

var keyBytes = len(objectKey(0))

func objectKey(number int) string {
	return largeKey(number) + "/checkout-service-7c9d8f6b54-x2k4q"
}

// random returns the generator for one item of a stream, so that no result depends on the order of the callers.
func random(stream, item int) *rand.Rand {
	return rand.New(rand.NewPCG(*seed<<16+uint64(stream), uint64(item)*0x9e3779b97f4a7c15))
}

// noise is far larger than a block or a message that a server might compress.
var noise = sync.OnceValue(func() string {
	var key [32]byte
	binary.LittleEndian.PutUint64(key[:], *seed)
	bytes := make([]byte, 64<<20)
	must(rand.NewChaCha8(key).Read(bytes))
	return string(bytes)
})

func randomValue(source *rand.Rand, size int) string {
	return noise()[source.IntN(len(noise())-size):][:size]
}

func objectSize(number int) int {
	source := random(0, number)
	index := 0
	for draw := source.Float64(); draw >= kinds[index].share && index < len(kinds)-1; index++ {
		draw -= kinds[index].share
	}
	kind := kinds[index]
	return int(kind.smallest * math.Pow(kind.largest/kind.smallest, source.Float64()))
}

func meanObjectSize() (mean float64) {
	for _, kind := range kinds {
		mean += kind.share * (kind.largest - kind.smallest) / math.Log(kind.largest/kind.smallest)
	}
	return mean
}

// A dataset has numbered keys. An update keeps the size of a key's value.
type dataset struct {
	keys      int
	valueSize func(number int) int
}

// bytes is the size of the live keys and values.
func (d dataset) bytes() (sum float64) {
	for number := range d.keys {
		sum += float64(keyBytes + d.valueSize(number))
	}
	return sum
}

// A chooser selects the key for a write.
type chooser func(source *rand.Rand, write int) (number int)

func (d dataset) uniform(source *rand.Rand, _ int) int {
	return source.IntN(d.keys)
}

// skewed gives 56% of the writes to a tenth of the keys. The prime scatters those over the store.
func (d dataset) skewed(source *rand.Rand, _ int) int {
	return int(math.Pow(source.Float64(), 4)*float64(d.keys)) * 1_000_000_007 % d.keys
}

func (d dataset) fill(clients []*clientv3.Client) {
	d.write(clients, 1, d.keys, putsPerTxn, func(_ *rand.Rand, write int) int { return write })
}

// write makes `count` puts, `perTxn` in a transaction.
func (d dataset) write(clients []*clientv3.Client, stream, count, perTxn int, choose chooser) {
	more := func(batch int) bool { return batch*perTxn < count }
	run(clients, max(connections, callers/perTxn), more, func(client *clientv3.Client, _, batch int) {
		var operations []clientv3.Op
		source, bytes, chosen := random(stream, batch), 0, map[int]bool{}
		commit := func() {
			must(client.Txn(background).Then(operations...).Commit())
			operations, bytes = nil, 0
			clear(chosen)
		}
		for write := batch * perTxn; write < min(count, (batch+1)*perTxn); write++ {
			number := choose(source, write)
			// A transaction may put a key only once.
			if chosen[number] || bytes >= bytesPerTxn {
				commit()
			}
			value := randomValue(source, d.valueSize(number))
			operations = append(operations, clientv3.OpPut(objectKey(number), value))
			chosen[number], bytes = true, bytes+len(value)
		}
		commit()
	})
}
