// The part `huge`: a store beyond etcd's advised size goes through a restart, a compaction and a new member.

package main

func huge(binary string) []figure {
	mean := float64(*hugeMegabytes)*1e6/float64(*hugeKeys) - float64(keyBytes)
	// Larger values would bring a page of the comparison near the limit of a response.
	if mean < 20 || mean > 16_000 {
		fail("-huge-mb and -huge-keys give values of %.0f bytes on average; choose them for 20 to 16,000", mean)
	}
	// Two members, each with up to one and a half times the data.
	requireDisk(3 * *hugeMegabytes)
	scale := mean / meanObjectSize()
	b := startBusy("huge store", binary, dataset{*hugeKeys, func(number int) int { return int(scale*float64(objectSize(number)) + 0.5) }})
	first := b.members[0]
	step := func(name string, work func() []figure) {
		writes := b.step(name, func() []figure { return append(work(), first.footprint("")...) })
		if writes.failed > 0 && name != "restart" {
			fail("%d writes failed in the step %q, the last with: %v", writes.failed, name, writes.lastError)
		}
	}
	step("load", func() []figure {
		wall, cpu := b.members.measure(func() {
			b.data.fill(b.clients)
			b.update(b.data.keys/10, putsPerTxn, b.data.skewed)
		})
		return []figure{{"keys", float64(b.data.keys)}, {"data, MB", b.data.bytes() / 1e6}, {"time, s", wall}, {"CPU, s", cpu}}
	})
	step("restart", func() []figure { return []figure{{"cold, s", b.restart(true)}} })
	step("compaction", func() []figure {
		defer awaitDurable()
		return []figure{{"time, s", b.compact()}}
	})
	step("member", func() []figure {
		figures := b.newMember()
		return append(figures, b.members[1].footprint("its ")...)
	})
	return b.finish()
}

// footprint has the member's space, and its peak resident memory since its last start.
func (m *member) footprint(name string) []figure {
	disk, counted := m.space()
	return []figure{
		{name + "store on disk, MB", disk / 1e6},
		{name + "quota used, MB", counted / 1e6},
		{name + "peak memory, MiB", m.procField("status", "VmHWM:", 0) / 1024},
	}
}
