// Dex with its memory storage and its example connector, which logs in one person without a form. It builds much faster
// than Dex's own command. Version 2.13 is the last that can be required as a Go module by its tag.
//
// Arguments: the issuer's URL, the web directory, the client secret, the redirect URI.
package main

import (
	"context"
	"net/http"
	"net/url"
	"os"

	"github.com/dexidp/dex/server"
	"github.com/dexidp/dex/storage"
	"github.com/dexidp/dex/storage/memory"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/sirupsen/logrus"
)

func main() {
	issuer, web, secret, redirect := os.Args[1], os.Args[2], os.Args[3], os.Args[4]
	log := logrus.New()
	address, err := url.Parse(issuer)
	if err != nil {
		log.Fatal(err)
	}
	store := storage.WithStaticClients(memory.New(log), []storage.Client{
		{ID: "quorate", Secret: secret, RedirectURIs: []string{redirect}},
	})
	store = storage.WithStaticConnectors(store, []storage.Connector{{ID: "mock", Type: "mockCallback", Name: "Mock"}})
	dex, err := server.NewServer(context.Background(), server.Config{
		Issuer:             issuer,
		Storage:            store,
		SkipApprovalScreen: true,
		Web:                server.WebConfig{Dir: web},
		Logger:             log,
		PrometheusRegistry: prometheus.NewRegistry(),
	})
	if err != nil {
		log.Fatal(err)
	}
	log.Fatal(http.ListenAndServe(address.Host, dex))
}
