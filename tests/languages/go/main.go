// Calls the shop once for each user, and prints the responses. Arguments: ENDPOINT CALLER USER...
package main

import (
	"context"
	"fmt"
	"io"
	"log"
	"net/http"
	"os"
	"time"

	"quorate.io/quorate"
	"quorate.io/quorate/quoratehttp"
)

func main() {
	client := must(quorate.Open(&quorate.Options{Endpoints: os.Args[1:2], Caller: os.Args[2], RequestTimeout: time.Minute}))
	defer client.Close()
	web := &http.Client{Transport: quoratehttp.NewTransport(client, nil)}
	for _, user := range os.Args[3:] {
		ctx := quorate.ContextWithLabels(context.Background(), map[string]string{"user": user})
		response := must(web.Do(must(http.NewRequestWithContext(ctx, http.MethodGet, "http://shop/version", nil))))
		fmt.Println(response.StatusCode, string(must(io.ReadAll(response.Body))))
		response.Body.Close()
	}
}

func must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}
