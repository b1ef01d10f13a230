// Prints the bytes of one more client, and of one more subscribed service of 1,000 instances, by the growth of
// resident memory. The services are already registered.
package main

import (
	"context"
	"fmt"
	"log"
	"os"
	"runtime/debug"
	"time"

	"quorate.io/quorate"
)

const (
	clients   = 100
	services  = 10
	instances = 1_000
)

func connected(ctx context.Context) *quorate.Client {
	client, err := quorate.Open(&quorate.Options{Endpoints: os.Args[1:]})
	if err == nil {
		err = client.Connected(ctx)
	}
	if err != nil {
		log.Fatal(err)
	}
	return client
}

func resident() float64 {
	debug.FreeOSMemory()
	var size, pages float64
	statm, err := os.ReadFile("/proc/self/statm")
	if err == nil {
		_, err = fmt.Sscan(string(statm), &size, &pages)
	}
	if err != nil {
		log.Fatal(err)
	}
	return pages * float64(os.Getpagesize())
}

func main() {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	first := connected(ctx)
	defer first.Close()
	begin := resident()
	for range clients {
		defer connected(ctx).Close()
	}
	allConnected := resident()
	for number := 0; number < services; time.Sleep(5 * time.Millisecond) {
		view, err := first.Discover(ctx, fmt.Sprint("memory-", number))
		if err != nil {
			log.Fatal(err)
		}
		if len(view.Instances) >= instances {
			number++
		}
	}
	fmt.Println((allConnected-begin)/clients, (resident()-allConnected)/services)
}
