// The scenario of tests/frontends/nacos_scenario.py, for Nacos's Go client.
package main

import (
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"

	"github.com/nacos-group/nacos-sdk-go/v2/clients"
	"github.com/nacos-group/nacos-sdk-go/v2/common/constant"
	"github.com/nacos-group/nacos-sdk-go/v2/model"
	"github.com/nacos-group/nacos-sdk-go/v2/vo"
)

func check(err error) {
	if err != nil {
		panic(err)
	}
}

func must[T any](value T, err error) T {
	check(err)
	return value
}

func main() {
	settings := vo.NacosClientParam{ClientConfig: constant.NewClientConfig(
		constant.WithUsername(os.Args[2]), constant.WithPassword(os.Args[3]), constant.WithNotLoadCacheAtStart(true))}
	for _, address := range strings.Split(os.Args[1], ",") {
		host, port, _ := strings.Cut(address, ":")
		settings.ServerConfigs = append(settings.ServerConfigs, *constant.NewServerConfig(host, must(strconv.ParseUint(port, 10, 16))))
	}
	naming, configs := must(clients.NewNamingClient(settings)), must(clients.NewConfigClient(settings))
	must(naming.RegisterInstance(vo.RegisterInstanceParam{
		ServiceName: "shop", Ip: "127.0.0.1", Port: 7, Weight: 1, Enable: true, Healthy: true, Ephemeral: true}))
	check(naming.Subscribe(&vo.SubscribeParam{ServiceName: "stock", SubscribeCallback: func(all []model.Instance, _ error) {
		var ports []string
		for _, one := range all {
			if one.Healthy {
				ports = append(ports, fmt.Sprint(one.Port))
			}
		}
		slices.Sort(ports)
		fmt.Println("stock=" + strings.Join(ports, ","))
	}}))
	config := vo.ConfigParam{DataId: "shop.properties", Group: "DEFAULT_GROUP",
		OnChange: func(_, _, _, content string) { fmt.Println("config=" + content) }}
	fmt.Println("config=" + must(configs.GetConfig(config)))
	check(configs.ListenConfig(config))
	must(configs.PublishConfig(vo.ConfigParam{DataId: "note", Group: "G1", Content: "größe 100%"}))
	select {}
}
