// Commands for clients.

package main

import (
	"context"
	"encoding/json"
	"strconv"

	"quorate.io/quorate"
)

func init() {
	define(map[string]operation{
		"open": func(_ context.Context, a arguments, _ fields) {
			bind(a, must(quorate.Open(clientOptions(a))))
		},
		"connected": func(ctx context.Context, a arguments, _ fields) {
			check(client(a).Connected(ctx))
		},
		"close": func(_ context.Context, a arguments, _ fields) {
			check(client(a).Close())
		},
		"metrics": func(_ context.Context, a arguments, out fields) {
			var counts map[string]uint64
			check(json.Unmarshal(must(json.Marshal(client(a).Metrics())), &counts))
			for name, count := range counts {
				out.set(name, count)
			}
		},
		"server_status": func(ctx context.Context, a arguments, out fields) {
			for i, server := range must(client(a).ServerStatus(ctx)) {
				out := out.under("server", i)
				out.set("address", server.Address, "backup", server.Backup, "active", server.Active)
				if info := server.Info; info != nil {
					out.set("version", info.Version, "leader", info.Leader, "term", info.Term, "revision", info.Revision)
				} else {
					out.set("error", server.Err)
				}
			}
		},
	})
}

var algorithms = map[string]quorate.Algorithm{
	"p2c":                  quorate.P2C,
	"weighted_random":      quorate.WeightedRandom,
	"weighted_round_robin": quorate.WeightedRoundRobin,
	"maglev":               quorate.Maglev,
}

func clientOptions(a arguments) *quorate.Options {
	balancer := map[string]float64{}
	for name, value := range a.chosen("balancer.") {
		balancer[name] = must(strconv.ParseFloat(value, 64))
	}
	return &quorate.Options{
		Endpoints:      a.list("endpoints"),
		Namespace:      a.text("namespace"),
		CacheDir:       a.text("cache_dir"),
		ClientName:     nonZero(a, "client_name", a.text),
		RequestTimeout: nonZero(a, "request_timeout_ms", a.duration),
		ConnectTimeout: nonZero(a, "connect_timeout_ms", a.duration),
		Algorithm:      choice(a, "algorithm", algorithms),
		Balancer:       balancer,
		StaticInstances: numbered(a, "static", func(a arguments) quorate.StaticInstance {
			return quorate.StaticInstance{Service: a.needed("service"), Address: a.needed("address"), Options: instanceOptions(a)}
		}),
		TLSCA:              a.text("tls_ca"),
		TLSCert:            a.text("tls_cert"),
		TLSKey:             a.text("tls_key"),
		TLSServerName:      a.text("tls_server_name"),
		Credentials:        a.text("credentials"),
		User:               a.text("user"),
		Password:           quorate.Secret(a.text("password")),
		PasswordFile:       a.text("password_file"),
		Token:              quorate.Secret(a.text("token")),
		BackupEndpoints:    a.list("backup_endpoints"),
		BackupCredentials:  a.text("backup_credentials"),
		Caller:             a.text("caller"),
		Zone:               a.text("zone"),
		IgnorePolicies:     a.flag("ignore_policies"),
		AdmitWithoutPolicy: a.flag("admit_without_policy"),
	}
}
