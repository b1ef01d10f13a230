// Runs one of etcd's experimental recipes, for test_recipes.py and `make bench`.
//
// A command prints a line at each step. One that holds something releases it when a line arrives on stdin.
package main

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"log"
	"os"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"
	recipe "go.etcd.io/etcd/client/v3/experimental/recipes"
	"go.uber.org/zap"
)

const usage = `usage: go-recipes HOST:PORT COMMAND
  enqueue NAME VALUE...                  dequeue NAME COUNT
  enqueue-priority NAME PRIORITY VALUE   dequeue-priority NAME COUNT
  hold NAME    release NAME    wait NAME    enter NAME COUNT
  read-lock NAME    write-lock NAME    mutex NAME
  bench CONSUMERS ITEMS`

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

func must[T any](value T, err error) T {
	check(err)
	return value
}

func argument(index int) string {
	if index >= len(os.Args) {
		log.Fatal(usage)
	}
	return os.Args[index]
}

func number(index int, minimum uint64, bits int) int {
	value, err := strconv.ParseUint(argument(index), 10, bits)
	if err != nil || value < minimum {
		log.Fatalf("invalid number %q\n%s", argument(index), usage)
	}
	return int(value)
}

func main() {
	log.SetFlags(0)
	client := must(clientv3.New(clientv3.Config{Endpoints: []string{argument(1)}, Logger: zap.NewNop()}))
	defer client.Close()
	// The recipes have no timeouts, and would wait forever for a server that is not there.
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	must(client.MemberList(ctx))
	session := func() *concurrency.Session { return must(concurrency.NewSession(client)) }

	switch command, name := argument(2), argument(3); command {
	case "enqueue":
		for _, value := range os.Args[4:] {
			check(recipe.NewQueue(client, name).Enqueue(value))
		}
	case "dequeue":
		printItems(recipe.NewQueue(client, name).Dequeue, number(4, 1, 31))
	case "enqueue-priority":
		check(recipe.NewPriorityQueue(client, name).Enqueue(argument(5), uint16(number(4, 0, 16))))
	case "dequeue-priority":
		printItems(recipe.NewPriorityQueue(client, name).Dequeue, number(4, 1, 31))
	case "hold":
		check(recipe.NewBarrier(client, name).Hold())
	case "release":
		check(recipe.NewBarrier(client, name).Release())
	case "wait":
		fmt.Println("waiting")
		check(recipe.NewBarrier(client, name).Wait())
		fmt.Println("passed")
	case "enter":
		barrier := recipe.NewDoubleBarrier(session(), name, number(4, 1, 31))
		hold(barrier.Enter, barrier.Leave)
	case "read-lock":
		lock := recipe.NewRWMutex(session(), name)
		hold(lock.RLock, lock.RUnlock)
	case "write-lock":
		lock := recipe.NewRWMutex(session(), name)
		hold(lock.Lock, lock.Unlock)
	case "mutex":
		lock := concurrency.NewMutex(session(), name)
		hold(func() error { return lock.Lock(client.Ctx()) }, func() error { return lock.Unlock(client.Ctx()) })
	case "bench":
		bench(client, number(3, 1, 16), number(4, 1, 24))
	default:
		log.Fatal(usage)
	}
}

func printItems(dequeue func() (string, error), count int) {
	for range count {
		fmt.Println(must(dequeue()))
	}
}

func hold(acquire, release func() error) {
	check(acquire())
	fmt.Println("acquired")
	bufio.NewScanner(os.Stdin).Scan()
	check(release())
	fmt.Println("released")
}

// Fills a queue, and times how long the consumers take to drain it. They share one connection.
func bench(client *clientv3.Client, consumers, items int) {
	queue := recipe.NewQueue(client, fmt.Sprintf("bench/go-queue-%d", time.Now().UnixNano()))
	inParallel(consumers, items, func(item int) { check(queue.Enqueue(strconv.Itoa(item))) })

	taken := make([]atomic.Bool, items)
	start := time.Now()
	inParallel(consumers, items, func(int) {
		if item := must(strconv.Atoi(must(queue.Dequeue()))); taken[item].Swap(true) {
			log.Fatalf("item %d was dequeued twice", item)
		}
	})
	seconds := time.Since(start).Seconds()
	check(json.NewEncoder(os.Stdout).Encode(map[string]any{
		"consumers": consumers, "items": items, "seconds": seconds, "items_per_second": float64(items) / seconds,
	}))
}

// Calls work once for each number below count.
func inParallel(workers, count int, work func(int)) {
	var next atomic.Int64
	var group sync.WaitGroup
	for range workers {
		group.Go(func() {
			for index := int(next.Add(1)) - 1; index < count; index = int(next.Add(1)) - 1 {
				work(index)
			}
		})
	}
	group.Wait()
}
