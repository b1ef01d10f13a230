// Go's callers and servers for embedding/costs.py.
package main

import (
	"context"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"os"
	"runtime"
	"strconv"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/health"
	"google.golang.org/grpc/health/grpc_health_v1"
	"quorate.io/quorate"
	"quorate.io/quorate/quorategrpc"
	"quorate.io/quorate/quoratehttp"
)

func httpCaller(client *quorate.Client, url string) func(int) {
	web := &http.Client{}
	if client != nil {
		web.Transport = quoratehttp.NewTransport(client, nil)
	}
	return func(number int) {
		response := must(web.Get(url + strconv.Itoa(number)))
		defer response.Body.Close()
		must(io.Copy(io.Discard, response.Body))
	}
}

func grpcCaller(client *quorate.Client, target string) func(int) {
	options := []grpc.DialOption{grpc.WithTransportCredentials(insecure.NewCredentials())}
	if client != nil {
		target, options = "quorate:///"+target, append(options, quorategrpc.DialOptions(client, nil)...)
	}
	stub := grpc_health_v1.NewHealthClient(must(grpc.NewClient(target, options...)))
	return func(int) { must(stub.Check(context.Background(), &grpc_health_v1.HealthCheckRequest{})) }
}

func serveHTTP(client *quorate.Client, service string, listener net.Listener) error {
	var handler http.Handler = http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, `{"id":7}`) })
	if client != nil {
		handler = must(quoratehttp.Middleware(client, service, nil))(handler)
	}
	return http.Serve(listener, handler)
}

func serveGRPC(client *quorate.Client, service string, listener net.Listener) error {
	var options []grpc.ServerOption
	if client != nil {
		options = must(quorategrpc.ServerOptions(client, service, nil))
	}
	server := grpc.NewServer(options...)
	grpc_health_v1.RegisterHealthServer(server, health.NewServer())
	return server.Serve(listener)
}

func main() {
	newCaller, serve, service := httpCaller, serveHTTP, os.Args[2]
	if os.Args[1] == "grpc-go" {
		newCaller, serve = grpcCaller, serveGRPC
	}
	var client *quorate.Client
	if service != "" {
		client = must(quorate.Open(nil))
	}
	if len(os.Args) == 3 {
		listener := must(net.Listen("tcp", "127.0.0.1:0"))
		if client != nil {
			defer runtime.KeepAlive(must(client.Register(context.Background(), service, listener.Addr().String(), nil)))
		}
		fmt.Println("port", listener.Addr().(*net.TCPAddr).Port)
		log.Print(serve(client, service, listener))
		return
	}
	call := newCaller(client, os.Args[3])
	for count, number := 0, 0; ; fmt.Println() {
		if _, err := fmt.Scanln(&count); err != nil {
			return
		}
		for range count {
			number++
			call(number)
		}
	}
}

func must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}
