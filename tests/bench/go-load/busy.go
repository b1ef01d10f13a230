// A cluster under background traffic, and the operations on it that `aged` and `huge` measure.

package main

import (
	"fmt"
	"io"
	"net/http"
	"os"
	"strings"
	"syscall"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
)

// Kubernetes fills its caches in pages of this many keys.
const largePage = 10_000

type busyCluster struct {
	name    string
	members cluster
	// These are connected to the first member.
	clients []*clientv3.Client
	data    dataset
	traffic *traffic
	// The last stream of random numbers that was used.
	stream  int
	figures []figure
}

func startBusy(name, binary string, data dataset) *busyCluster {
	c := startCluster(binary, 1)
	return &busyCluster{name: name, members: c, clients: c.leaderClients(), data: data, traffic: startTraffic(c[0]), stream: 1}
}

func (b *busyCluster) finish() []figure {
	b.traffic.stop()
	closeAll(b.clients)
	b.members.remove()
	return b.figures
}

// step records the figures of `work` and of the background writes. It logs them too, so that they outlast a later failure.
func (b *busyCluster) step(name string, work func() []figure) tally {
	fmt.Fprintf(os.Stderr, "  %s %s (pid %d)\n", time.Now().Format(time.TimeOnly), name, b.members[0].command.Process.Pid)
	figures := work()
	writes := b.traffic.takeTally()
	figures = append(figures, figure{"failed writes", float64(writes.failed)}, figure{"slowest write, ms", writes.worst.Seconds() * 1e3})
	for _, one := range figures {
		fmt.Fprintf(os.Stderr, "    %s: %.2f\n", one.name, one.value)
		b.figures = append(b.figures, figure{fmt.Sprintf("%s, %s: %s", b.name, name, one.name), one.value})
	}
	if writes.failed > 0 {
		fmt.Fprintln(os.Stderr, "    last error:", writes.lastError)
	}
	return writes
}

func (b *busyCluster) update(count, perTxn int, choose chooser) {
	b.stream++
	b.data.write(b.clients, b.stream, count, perTxn, choose)
}

// compact removes all history, and returns the seconds until the rows are deleted.
func (b *busyCluster) compact() float64 {
	revision := must(b.clients[0].Put(background, "compacted", "")).Header.Revision
	// A server may cancel a watch that is behind the compaction.
	b.traffic.awaitWatchers(revision)
	begin := time.Now()
	must(b.clients[0].Compact(background, revision, clientv3.WithCompactPhysical()))
	return time.Since(begin).Seconds()
}

// restart returns the seconds from a kill of the first member to a linearizable read, without those of an eviction.
func (b *busyCluster) restart(isCold bool) float64 {
	m, begin := b.members[0], time.Now()
	m.command.stop(syscall.SIGKILL)
	exiting := time.Since(begin)
	_, acknowledged := b.traffic.progress()
	if isCold {
		m.evict()
	}
	begin = time.Now()
	m.start(b.members, "new")
	m.await(objectKey(0), func(response *clientv3.GetResponse) bool {
		if response.Count != 1 || response.Header.Revision < acknowledged {
			fail("the restart lost data: revision %d of %d, and %d of 1 keys", response.Header.Revision, acknowledged, response.Count)
		}
		return true
	})
	elapsed := exiting + time.Since(begin)
	b.traffic.awaitWatchers(m.status().Header.Revision + 1)
	return elapsed.Seconds()
}

// isCurrent returns a test for a polled revision: whether it has all writes that were acknowledged at the poll before.
func (b *busyCluster) isCurrent() func(revision int64) bool {
	var target int64
	return func(revision int64) bool {
		previous := target
		_, target = b.traffic.progress()
		return previous > 0 && revision >= previous
	}
}

func (b *busyCluster) awaitCurrent(m *member) {
	isCurrent := b.isCurrent()
	m.await(objectKey(0), func(response *clientv3.GetResponse) bool { return isCurrent(response.Header.Revision) }, clientv3.WithSerializable())
}

// appliedRevision is 0 until the member reports one in its metrics.
func appliedRevision(metricsURL string) int64 {
	response, err := (&http.Client{Timeout: timeout}).Get(metricsURL + "/metrics")
	if err != nil {
		return 0
	}
	defer response.Body.Close()
	_, rest, found := strings.Cut(string(must(io.ReadAll(response.Body))), "\netcd_debugging_mvcc_current_revision ")
	var revision float64
	if found {
		must(fmt.Sscan(rest, &revision))
	}
	return int64(revision)
}

// addLearner returns the seconds from the start of a new member until it has applied everything, and until it serves that.
// etcd's serves up to 7 s later, when it repeats a proposal that has timed out.
func (b *busyCluster) addLearner() (applied, serving float64) {
	learner := b.members.add(b.members[0].binary)
	// etcd rejects a change until its members have been connected for 5 s.
	until("a new member", func() error {
		_, err := b.clients[0].MemberAddAsLearner(background, []string{learner.peerURL})
		return err
	})
	metricsURL, begin := freeURL(), time.Now()
	learner.start(b.members, "existing", "--listen-metrics-urls", metricsURL)
	for isCurrent := b.isCurrent(); !isCurrent(appliedRevision(metricsURL)); {
		// A scrape takes the member's CPU, so a long wait has longer pauses.
		time.Sleep(max(50*time.Millisecond, time.Since(begin)/50))
		if time.Since(begin) > timeout {
			fail("the new member did not catch up in %v", timeout)
		}
	}
	applied = time.Since(begin).Seconds()
	b.awaitCurrent(learner)
	return applied, time.Since(begin).Seconds()
}

// newMember adds the second member, and then compares its keys, values and revisions with the first's.
func (b *busyCluster) newMember() []figure {
	applied, serving := b.addLearner()
	client := b.members[1].connect()
	defer client.Close()
	revision, copied := list(client, b.data.keys, largePage, 0, clientv3.WithSerializable())
	if _, original := list(b.clients[0], b.data.keys, largePage, revision); copied != original {
		fail("the new member's data differs from the leader's at revision %d", revision)
	}
	return []figure{{"until it has everything, s", applied}, {"until it serves, s", serving}}
}
