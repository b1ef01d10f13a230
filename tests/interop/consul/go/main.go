// Command client takes an instance through its life with Consul's Go client, and prints what it sees at each step.
// CONSUL_HTTP_ADDR names the agent.
package main

import (
	"fmt"
	"log"
	"time"

	"github.com/hashicorp/consul/api"
)

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

func main() {
	client, err := api.NewClient(api.DefaultConfig())
	check(err)
	agent := client.Agent()

	// await follows the service with blocking queries until its aggregated status is the wanted one.
	var index uint64
	await := func(wanted string) {
		for {
			entries, meta, err := client.Health().Service("ledger", "blue", false,
				&api.QueryOptions{WaitIndex: index, WaitTime: time.Minute})
			check(err)
			index = meta.LastIndex
			status := "gone"
			if len(entries) > 0 {
				status = entries[0].Checks.AggregatedStatus()
			}
			if status == wanted {
				fmt.Println(status)
				return
			}
		}
	}

	check(agent.ServiceRegister(&api.AgentServiceRegistration{
		ID: "ledger-1", Name: "ledger", Address: "127.0.0.1", Port: 9000,
		Tags:    []string{"blue", "a,b"},
		Meta:    map[string]string{"team": "pay"},
		Weights: &api.AgentWeights{Passing: 3, Warning: 1},
		Check:   &api.AgentServiceCheck{CheckID: "beat", TTL: "10m", DeregisterCriticalServiceAfter: "1h"},
	}))
	await(api.HealthCritical)
	for _, status := range []string{api.HealthPassing, api.HealthWarning, api.HealthCritical, api.HealthPassing} {
		check(agent.UpdateTTL("beat", "", status))
		await(status)
	}
	check(agent.EnableServiceMaintenance("ledger-1", "upgrade"))
	await(api.HealthMaint)
	check(agent.DisableServiceMaintenance("ledger-1"))
	await(api.HealthPassing)

	services, err := agent.Services()
	check(err)
	own := services["ledger-1"]
	fmt.Println(own.Service, own.Address, own.Port, own.Tags, own.Meta, own.Weights)
	checks, err := agent.Checks()
	check(err)
	fmt.Println(checks["beat"].ServiceID, checks["beat"].Status, checks["beat"].Type)
	listed, _, err := client.Catalog().Service("ledger", "", nil)
	check(err)
	fmt.Println(listed[0].ServiceID, listed[0].ServiceAddress, listed[0].ServicePort, listed[0].ServiceWeights)

	check(agent.ServiceDeregister("ledger-1"))
	await("gone")
}
