// The service of restarts.py, as the Go README writes one.
package main

import (
	"context"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"os"
	"os/signal"
	"syscall"

	"quorate.io/quorate"
	"quorate.io/quorate/quoratehttp"
)

func main() {
	if err := run(); err != nil {
		log.Fatal(err)
	}
}

func run() error {
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM, os.Interrupt)
	defer stop()
	client, err := quorate.Open(nil)
	if err != nil {
		return err
	}
	defer client.Close()
	admit, err := quoratehttp.Middleware(client, "shop", nil)
	if err != nil {
		return err
	}
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return err
	}
	return quoratehttp.Serve(ctx, client, "shop", &http.Server{Handler: admit(http.HandlerFunc(order))}, listener, nil)
}

func order(w http.ResponseWriter, r *http.Request) {
	body, _ := io.ReadAll(r.Body)
	fmt.Fprintf(w, "%d %s", os.Getpid(), body)
}
