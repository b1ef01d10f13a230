package main

import (
	"cmp"
	"crypto/rand"
	"fmt"
	"hash/crc32"
	"io"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
)

const largePrefix = "/registry/pods/"

// largeKey scatters the numbers, so that the order of the keys is not the order of their writes.
func largeKey(number int) string {
	return fmt.Sprintf("%s%08x", largePrefix, uint32(number)*2654435761)
}

// list reads all `count` keys at one revision, page by page; revision 0 is the newest. It returns that revision and a checksum.
func list(client *clientv3.Client, count int, pageKeys, revision int64, options ...clientv3.OpOption) (int64, uint32) {
	listed, sum := 0, crc32.NewIEEE()
	options = append(options, clientv3.WithRange(clientv3.GetPrefixRangeEnd(largePrefix)), clientv3.WithLimit(pageKeys))
	for from, more := largePrefix, true; more; {
		page := must(client.Get(background, from, append(options, clientv3.WithRev(revision))...))
		for _, kv := range page.Kvs {
			fmt.Fprintf(sum, "%s %d %d %d ", kv.Key, kv.CreateRevision, kv.ModRevision, kv.Version)
			sum.Write(kv.Value)
		}
		listed += len(page.Kvs)
		revision = cmp.Or(revision, page.Header.Revision)
		if more = page.More; more {
			from = string(page.Kvs[len(page.Kvs)-1].Key) + "\x00"
		}
	}
	if listed != count {
		fail("listed %d of %d keys", listed, count)
	}
	return revision, sum.Sum32()
}

// large writes each key twice with 2 KiB, and measures what a large Kubernetes cluster waits for.
func large(binary string) []figure {
	c := startCluster(binary, 1)
	defer c.remove()
	first, clients := c[0], c.leaderClients()
	defer closeAll(clients)
	client, value := clients[0], make([]byte, 2048)
	must(rand.Read(value))

	_, writing := c.measure(func() {
		run(clients, callers, func(number int) bool { return number < 2**keys }, func(client *clientv3.Client, _, number int) {
			must(client.Put(background, largeKey(number%*keys), string(value)))
		})
	})
	newest := must(client.Put(background, "end", "")).Header.Revision
	isCurrent := func(response *clientv3.GetResponse) bool { return response.Header.Revision >= newest }
	memory := first.procField("status", "RssAnon:", 0) / 1024
	// Kubernetes lists in pages of 500 keys for its clients, and of 10,000 for its caches.
	_, smallPages := c.measure(func() { list(client, *keys, 500, 0) })
	_, largePages := c.measure(func() { list(client, *keys, 10_000, 0) })
	saving, _ := c.measure(func() {
		snapshot := must(client.Snapshot(background))
		defer snapshot.Close()
		must(io.Copy(io.Discard, snapshot))
	})

	begin := time.Now()
	first.kill()
	first.start(c, "new")
	first.await("end", isCurrent)
	restarting := time.Since(begin).Seconds()
	restarted := first.procField("status", "RssAnon:", 0) / 1024

	learner, adder := c.add(binary), first.connect()
	defer adder.Close()
	must(adder.MemberAddAsLearner(background, []string{learner.peerURL}))
	begin = time.Now()
	learner.start(c, "existing")
	learner.await("end", isCurrent, clientv3.WithSerializable())
	return []figure{
		{"large store: CPU to write, s", writing},
		{"large store: anonymous memory, MiB", memory},
		{"large store: CPU to list in pages of 500, s", smallPages},
		{"large store: CPU to list in pages of 10,000, s", largePages},
		{"large store: snapshot, s", saving},
		{"large store: restart, s", restarting},
		{"large store: anonymous memory after the restart, MiB", restarted},
		{"large store: new learner, s", time.Since(begin).Seconds()},
	}
}
