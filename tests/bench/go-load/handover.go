// The part `handover`: the time from a lock's release until its waiter holds it.

package main

import (
	"time"

	"go.etcd.io/etcd/client/v3/concurrency"
)

const (
	handovers = 31
	// etcd starts a waiter's watch on a timer of 100 ms. This wait keeps that timer out of the result.
	waitBeforeRelease = 150 * time.Millisecond
)

func handover(binary string) []figure {
	c := startCluster(binary, 1)
	defer c.remove()
	clients := c.leaderClients()
	defer closeAll(clients)
	holder := concurrency.NewMutex(must(concurrency.NewSession(clients[0])), "handover")
	waiter := concurrency.NewMutex(must(concurrency.NewSession(clients[1])), "handover")
	check(holder.Lock(background))
	var delays []float64
	for range handovers {
		acquired := make(chan time.Time)
		go func() {
			check(waiter.Lock(background))
			acquired <- time.Now()
		}()
		time.Sleep(waitBeforeRelease)
		released := time.Now()
		check(holder.Unlock(background))
		delays = append(delays, (<-acquired).Sub(released).Seconds()*1e3)
		holder, waiter = waiter, holder
	}
	return []figure{{"lock handover, ms", median(delays)}}
}
