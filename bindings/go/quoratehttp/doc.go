// Package quoratehttp connects net/http to Quorate: a [Transport] that takes service names as hosts, a
// [Middleware] that admits requests by a service's policy, and [Serve], which registers and drains a server.
//
//	web := &http.Client{Transport: quoratehttp.NewTransport(client, nil)}
//	response, err := web.Get("http://shop/items")
//
// Give an outgoing request the context of the request being served, and it inherits the lane, baggage and trace.
package quoratehttp
