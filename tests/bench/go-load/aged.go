// The part `aged`: one store of mixed values is aged, and then used for every measurement.

package main

import (
	"slices"
	"strings"
	"time"
)

// agedRows is in the order of the run. Only the last three add members.
var agedRows = []string{"space", "compaction", "list", "put", "restart", "member", "failover", "silence"}

const (
	agingRounds = 10
	// etcd keeps 5,000 log entries in memory, and reads up to 10,000 at a start. So many single puts follow the batched
	// ones, or etcd would be measured with a log of unusually large entries.
	singlePuts = 10_000
)

func aged(binary string) []figure {
	// Three members, each with a file of up to three times the data, and etcd's log of batches.
	requireDisk(10 * *megabytes)
	b := startBusy("aged store", binary, dataset{*megabytes * 1e6 / (keyBytes + int(meanObjectSize())), objectSize})
	b.step("aging", b.age)
	steps := map[string]func() []figure{
		"space": b.space, "compaction": b.compaction, "list": b.listing, "put": b.putting,
		"restart": b.restarts, "member": b.newMember, "failover": b.killedLeaders, "silence": b.silentLeaders,
	}
	for _, row := range agedRows {
		if slices.Contains(strings.Split(*rows, ","), row) {
			if row == "compaction" {
				b.step("random updates", b.randomUpdates)
			}
			b.step(row, steps[row])
		}
	}
	return b.finish()
}

// updateEndingSingly makes `count` updates, the last of them singly.
func (b *busyCluster) updateEndingSingly(count int, choose chooser) {
	b.update(count-singlePuts, putsPerTxn, choose)
	b.update(min(count, singlePuts), 1, choose)
}

// age makes one update per four keys in each round, and then compacts. Neither server compacts or defragments by itself.
func (b *busyCluster) age() []figure {
	wall, cpu := b.members.measure(func() {
		b.data.fill(b.clients)
		for range agingRounds - 1 {
			b.update(b.data.keys/4, putsPerTxn, b.data.skewed)
			b.compact()
		}
		b.updateEndingSingly(b.data.keys/4, b.data.skewed)
		b.compact()
	})
	return []figure{{"keys", float64(b.data.keys)}, {"data, MB", b.data.bytes() / 1e6}, {"time, s", wall}, {"CPU, s", cpu}}
}

// space is per byte of live keys and values. The part `sizes` measures the same on fresh, idle stores.
func (b *busyCluster) space() []figure {
	awaitDurable()
	return b.members[0].spacePerByte("", b.data)
}

// A cost is what the only member used: seconds, and MB by its write calls and by the device's counter.
type cost struct{ wall, cpu, written, toDisk float64 }

func (b *busyCluster) cost(work func()) cost {
	callWrites := func() float64 { return b.members[0].procField("io", "wchar:", 0) / 1e6 }
	written, toDisk := callWrites(), deviceWrites()
	wall, cpu := b.members.measure(work)
	return cost{wall, cpu, callWrites() - written, deviceWrites() - toDisk}
}

// netCost separates the cost of `work` from that of the background traffic, which it first measures alone.
func (b *busyCluster) netCost(work func()) (net, traffic cost) {
	alone := b.cost(func() { time.Sleep(checkpointInterval) })
	total := b.cost(work)
	scale := total.wall / alone.wall
	traffic = cost{total.wall, alone.cpu * scale, alone.written * scale, alone.toDisk * scale}
	return cost{total.wall, total.cpu - traffic.cpu, total.written - traffic.written, total.toDisk - traffic.toDisk}, traffic
}

func (b *busyCluster) randomUpdates() []figure {
	b.updateEndingSingly(b.data.keys, b.data.uniform)
	awaitDurable()
	return nil
}

// compaction follows as many random updates as there are keys. Its cost includes the next checkpoint.
// The device's counter includes other programs' writes.
func (b *busyCluster) compaction() []figure {
	var seconds float64
	net, traffic := b.netCost(func() {
		seconds = b.compact()
		awaitDurable()
	})
	return []figure{
		{"time, s", seconds},
		{"CPU, s", net.cpu},
		{"written by calls, MB", net.written},
		{"written to disk, MB", net.toDisk},
		{"background CPU subtracted, s", traffic.cpu},
		{"background writes to disk subtracted, MB", traffic.toDisk},
	}
}

// listing returns the mean cost of reading all keys, without that of the background traffic.
func (b *busyCluster) listing() []figure {
	const lists = 3
	net, traffic := b.netCost(func() {
		for range lists {
			list(b.clients[0], b.data.keys, largePage, 0)
		}
	})
	return []figure{{"CPU in pages of 10,000, s", net.cpu / lists}, {"background CPU subtracted, s", traffic.cpu / lists}}
}

// putting counts the background writes as puts, because they share the callers' batches.
func (b *busyCluster) putting() []figure {
	perPut := func(callers, count int) float64 {
		before, _ := b.traffic.progress()
		_, cpu := b.members.measure(func() { run(b.clients, callers, func(number int) bool { return number < count }, put) })
		after, _ := b.traffic.progress()
		return cpu * 1e6 / float64(count+after-before)
	}
	return []figure{{"CPU with one caller, µs", perPut(1, max(1, *puts/10))}, {"CPU with 64 callers, µs", perPut(callers, *puts)}}
}

// restarts returns the median of three with the page cache, and one with the member's files evicted from it.
func (b *busyCluster) restarts() []figure {
	return []figure{
		{"warm, s", median([]float64{b.restart(false), b.restart(false), b.restart(false)})},
		{"cold, s", b.restart(true)},
		{"cold, read from disk, MB", b.members[0].procField("io", "read_bytes:", 0) / 1e6},
	}
}
