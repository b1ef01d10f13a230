// Prints the seconds to acquire and to release an uncontended lock, one line per lock.
package main

import (
	"context"
	"fmt"
	"log"
	"os"
	"strings"
	"time"

	"quorate.io/quorate"
)

const locks = 1_000

func main() {
	ctx := context.Background()
	client, err := quorate.Open(&quorate.Options{Endpoints: os.Args[1:]})
	if err != nil {
		log.Fatal(err)
	}
	defer client.Close()
	if err := client.Connected(ctx); err != nil {
		log.Fatal(err)
	}
	var lines strings.Builder
	for range locks {
		began := time.Now()
		lock, err := client.Lock(ctx, "bench/alone", nil)
		if err != nil {
			log.Fatal(err)
		}
		held := time.Now()
		if err := lock.Unlock(ctx); err != nil {
			log.Fatal(err)
		}
		fmt.Fprintln(&lines, held.Sub(began).Seconds(), time.Since(held).Seconds())
	}
	fmt.Print(lines.String())
}
