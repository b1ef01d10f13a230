// The writes and watches that go on during the measurements.

package main

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
)

const (
	trafficPrefix = "/registry/busy/"
	trafficKeys   = 64
	watchers      = 4
	writeTimeout  = 10 * time.Second
	maxInFlight   = 1024
)

// A tally describes the background writes of one step.
type tally struct {
	failed    int
	lastError error
	worst     time.Duration
}

// A change is a write as its response or its event reports it.
type change struct {
	key      string
	revision int64
}

type traffic struct {
	client *clientv3.Client
	cancel context.CancelFunc
	tasks  sync.WaitGroup
	// Each write holds this for reading, so that a step can wait for its writes.
	inFlight sync.RWMutex

	mutex        sync.Mutex
	tally        tally
	acknowledged []change
	newest       int64
	// The revision of each watcher's last event, and the number of watchers that saw each change.
	watched [watchers]int64
	seen    map[change]int
}

// startTraffic needs a store that is not compacted yet.
func startTraffic(m *member) *traffic {
	ctx, cancel := context.WithCancel(background)
	t := &traffic{client: m.connect(), cancel: cancel, seen: map[change]int{}}
	for watcher := range watchers {
		t.tasks.Go(func() { t.watch(ctx, watcher) })
	}
	t.tasks.Go(func() {
		slots, ticks := make(chan struct{}, maxInFlight), time.Tick(max(1, time.Second/time.Duration(*rate)))
		for number := 0; ctx.Err() == nil; number++ {
			<-ticks
			slots <- struct{}{}
			t.tasks.Go(func() {
				t.write(ctx, number)
				<-slots
			})
		}
	})
	return t
}

func (t *traffic) write(ctx context.Context, number int) {
	key, value := fmt.Sprint(trafficPrefix, number%trafficKeys), randomValue(random(-1, number), objectSize(number))
	t.inFlight.RLock()
	defer t.inFlight.RUnlock()
	ctx, cancel := context.WithTimeout(ctx, writeTimeout)
	defer cancel()
	begin := time.Now()
	response, err := t.client.Put(ctx, key, value)
	t.mutex.Lock()
	defer t.mutex.Unlock()
	t.tally.worst = max(t.tally.worst, time.Since(begin))
	if err != nil {
		t.tally.failed++
		t.tally.lastError = err
		return
	}
	t.acknowledged = append(t.acknowledged, change{key, response.Header.Revision})
	t.newest = max(t.newest, response.Header.Revision)
}

// watch fails the run on a gap or a repetition, which show in a key's versions, and on events out of order.
func (t *traffic) watch(ctx context.Context, watcher int) {
	versions := map[string]int64{}
	for response := range t.client.Watch(ctx, trafficPrefix, clientv3.WithPrefix(), clientv3.WithRev(1)) {
		if ctx.Err() != nil {
			return
		}
		check(response.Err())
		t.mutex.Lock()
		for _, event := range response.Events {
			key, revision := string(event.Kv.Key), event.Kv.ModRevision
			if versions[key]++; event.Kv.Version != versions[key] || revision <= t.watched[watcher] {
				fail("a watch expected version %d of %s after revision %d, and got version %d at revision %d",
					versions[key], key, t.watched[watcher], event.Kv.Version, revision)
			}
			t.watched[watcher] = revision
			t.seen[change{key, revision}]++
		}
		t.mutex.Unlock()
	}
}

// progress returns the number of acknowledged writes, and their highest revision.
func (t *traffic) progress() (writes int, revision int64) {
	t.mutex.Lock()
	defer t.mutex.Unlock()
	return len(t.acknowledged), t.newest
}

func (t *traffic) awaitWatchers(revision int64) {
	until("the watches", func() error {
		t.mutex.Lock()
		defer t.mutex.Unlock()
		if slowest := slices.Min(t.watched[:]); slowest < revision {
			return fmt.Errorf("one is at revision %d of %d; last error of a write: %v", slowest, revision, t.tally.lastError)
		}
		return nil
	})
}

// takeTally waits for the writes in flight, and begins a new tally.
func (t *traffic) takeTally() (taken tally) {
	t.inFlight.Lock()
	defer t.inFlight.Unlock()
	t.mutex.Lock()
	defer t.mutex.Unlock()
	taken, t.tally = t.tally, tally{}
	return taken
}

// stop fails the run unless every watcher saw every acknowledged write.
func (t *traffic) stop() {
	writes, revision := t.progress()
	t.awaitWatchers(revision)
	t.cancel()
	t.tasks.Wait()
	t.client.Close()
	for _, write := range t.acknowledged[:writes] {
		if t.seen[write] != watchers {
			fail("%d of %d watches saw the acknowledged write of %s at revision %d", t.seen[write], watchers, write.key, write.revision)
		}
	}
}
