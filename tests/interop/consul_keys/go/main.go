// Uses the locks, semaphores and transactions of Consul's Go client, through the addresses in its arguments.
package main

import (
	"fmt"
	"log"
	"os"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/consul/api"
)

const workers, rounds = 6, 5

func must[T any](value T, err error) T {
	check(err)
	return value
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

func client(number int) *api.Client {
	addresses := os.Args[1:]
	return must(api.NewClient(&api.Config{Address: addresses[number%len(addresses)]}))
}

func together(work func(*api.Client)) {
	var group sync.WaitGroup
	for number := range workers {
		group.Go(func() { work(client(number)) })
	}
	group.Wait()
}

func counter(kv *api.KV) int {
	pair, _, err := kv.Get("go/counter", nil)
	check(err)
	return must(strconv.Atoi(string(pair.Value)))
}

// An increment is lost if two workers hold the lock, or if a read is stale.
func locks() {
	must(client(0).KV().Put(&api.KVPair{Key: "go/counter", Value: []byte("0")}, nil))
	together(func(c *api.Client) {
		for range rounds {
			lock := must(c.LockOpts(&api.LockOptions{Key: "go/lock", LockDelay: time.Millisecond}))
			must(lock.Lock(nil))
			next := strconv.Itoa(counter(c.KV()) + 1)
			must(c.KV().Put(&api.KVPair{Key: "go/counter", Value: []byte(next)}, nil))
			check(lock.Unlock())
		}
	})
	fmt.Println("counter", counter(client(1).KV()))
}

func lostLock() {
	session, _, err := client(0).Session().Create(&api.SessionEntry{TTL: "1m"}, nil)
	check(err)
	lock := must(client(1).LockOpts(&api.LockOptions{Key: "go/lost", Session: session}))
	lost := must(lock.Lock(nil))
	fmt.Println("destroy:", must(client(2).LockKey("go/lost")).Destroy())
	must(client(2).Session().Destroy(session, nil))
	<-lost
	fmt.Println("lost")
}

func semaphores() {
	var inside, arrived atomic.Int32
	full := make(chan struct{})
	together(func(c *api.Client) {
		semaphore := must(c.SemaphorePrefix("go/semaphore", 2))
		must(semaphore.Acquire(nil))
		if inside.Add(1) > 2 {
			log.Fatal("more than two holders")
		}
		if arrived.Add(1) == 2 {
			close(full)
		}
		<-full
		counter(c.KV())
		inside.Add(-1)
		check(semaphore.Release())
	})
	fmt.Println("holders", arrived.Load())
	_, err := must(client(0).LockKey("go/semaphore/.lock")).Lock(nil)
	fmt.Println("lock:", err)
	check(must(client(0).SemaphorePrefix("go/semaphore", 2)).Destroy())
}

func transactions() {
	for _, verb := range []api.KVOp{api.KVGet, api.KVCheckNotExists} {
		ok, response, _, err := client(0).KV().Txn(api.KVTxnOps{
			{Verb: api.KVSet, Key: "go/txn", Value: []byte("v")},
			{Verb: verb, Key: "go/txn"},
		}, nil)
		check(err)
		fmt.Println("txn", ok, len(response.Results), len(response.Errors))
	}
}

func main() {
	locks()
	lostLock()
	semaphores()
	transactions()
}
