// Package quorategrpc connects grpc-go to Quorate. [DialOptions] makes quorate:///shop a target, whose calls are
// balanced, routed and retried by the service's policy. [ServerOptions] admits calls by that policy, and
// [Serve] registers and drains a server.
//
//	options := append(quorategrpc.DialOptions(client, nil), grpc.WithTransportCredentials(credentials))
//	conn, err := grpc.NewClient("quorate:///shop", options...)
//
// Give an outgoing call the context of the call being served, and it inherits the lane, baggage and trace.
package quorategrpc
