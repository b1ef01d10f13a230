package main

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/server/v3/etcdserver/api/v3lock/v3lockpb"
)

const callers = 64

var smallValue = strings.Repeat("v", 256)

// A request is one operation of a closed loop.
type request func(client *clientv3.Client, caller, number int)

// run repeats the request from `count` callers while `more` accepts its number.
func run(clients []*clientv3.Client, count int, more func(number int) bool, send request) (sent int) {
	var next atomic.Int64
	var group sync.WaitGroup
	for caller := range count {
		group.Go(func() {
			for number := int(next.Add(1) - 1); more(number); number = int(next.Add(1) - 1) {
				send(clients[caller%len(clients)], caller, number)
			}
		})
	}
	group.Wait()
	return int(next.Load()) - count
}

func (c cluster) row(clients []*clientv3.Client, name string, count int, send request) []figure {
	end, sent := time.Now().Add(*length), 0
	latencies := make([][]time.Duration, count)
	timed := func(client *clientv3.Client, caller, number int) {
		begin := time.Now()
		send(client, caller, number)
		latencies[caller] = append(latencies[caller], time.Since(begin))
	}
	wall, cpu := c.measure(func() { sent = run(clients, count, func(int) bool { return time.Now().Before(end) }, timed) })
	sorted := slices.Concat(latencies...)
	slices.Sort(sorted)
	return []figure{
		{name + ": operations/s", float64(sent) / wall},
		{name + ": CPU, µs", cpu * 1e6 / float64(sent)},
		{name + ": p99, ms", sorted[sent*99/100].Seconds() * 1e3},
	}
}

func put(client *clientv3.Client, _, number int) {
	must(client.Put(background, fmt.Sprintf("key/%04d", number%10_000), smallValue))
}

func get(client *clientv3.Client, _, number int) {
	must(client.Get(background, fmt.Sprintf("key/%04d", number%1_000)))
}

func alone(binary string) []figure {
	c := startCluster(binary, 1)
	defer c.remove()
	clients := c.leaderClients()
	defer closeAll(clients)
	var leases [callers]int64
	for caller := range leases {
		leases[caller] = int64(must(clients[0].Grant(background, 3600)).ID)
	}
	lock := func(client *clientv3.Client, caller, _ int) {
		locks := v3lockpb.NewLockClient(client.ActiveConnection())
		held := must(locks.Lock(background, &v3lockpb.LockRequest{Name: fmt.Append(nil, "lock", caller), Lease: leases[caller]}))
		must(locks.Unlock(background, &v3lockpb.UnlockRequest{Key: held.Key}))
	}
	figures := c.row(clients, "put", callers, put)
	figures = append(figures, c.row(clients, "get", callers, get)...)
	figures = append(figures, c.row(clients, "lock and unlock", callers, lock)...)
	return append(figures, c.row(clients, "put, one caller", 1, put)...)
}

func three(binary string) []figure {
	c := startCluster(binary, 3)
	defer c.remove()
	clients := c.leaderClients()
	defer closeAll(clients)
	return c.row(clients, "put, three members", callers, put)
}
