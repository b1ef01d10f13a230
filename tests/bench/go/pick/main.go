// Prints the nanoseconds of one pick with its report: 1,000 endpoints, one goroutine, no server.
package main

import (
	"context"
	"fmt"
	"log"
	"slices"
	"time"

	"quorate.io/quorate"
)

const (
	endpoints = 1_000
	picks     = 1_000_000
	runs      = 5
)

func main() {
	// Nothing listens on port 1, so the static instances serve.
	options := quorate.Options{Endpoints: []string{"127.0.0.1:1"}}
	for number := range endpoints {
		weight := 1 + number%5
		options.StaticInstances = append(options.StaticInstances, quorate.StaticInstance{
			Service: "bench",
			Address: fmt.Sprintf("127.0.0.1:%d", 1_000+number),
			Options: &quorate.InstanceOptions{Weight: &weight},
		})
	}
	client, err := quorate.Open(&options)
	if err != nil {
		log.Fatal(err)
	}
	defer client.Close()
	if _, err := client.Discover(context.Background(), "bench"); err != nil {
		log.Fatal(err)
	}
	service, err := client.Service("bench")
	if err != nil {
		log.Fatal(err)
	}
	var times []time.Duration
	for range runs {
		began := time.Now()
		for range picks {
			pick, err := service.Pick(nil)
			if err != nil || pick.Address() == "" {
				log.Fatal("no address: ", err)
			}
			pick.Report(quorate.OutcomeOK)
		}
		times = append(times, time.Since(began))
	}
	slices.Sort(times)
	fmt.Println(float64(times[runs/2]) / picks)
}
