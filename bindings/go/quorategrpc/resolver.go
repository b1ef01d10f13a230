// The resolver, which gives a channel the addresses of a service's instances.

package quorategrpc

import (
	"context"
	"time"

	"google.golang.org/grpc/resolver"

	"quorate.io/quorate"
)

const (
	scheme        = "quorate"
	serviceConfig = `{"loadBalancingConfig": [{"` + balancerName + `": {}}]}`
	// rewatchDelay follows a watch that failed, for example until the client may discover the service.
	rewatchDelay = time.Second
)

type resolverBuilder struct{ client *quorate.Client }

func (resolverBuilder) Scheme() string { return scheme }

func (b resolverBuilder) Build(target resolver.Target, conn resolver.ClientConn, _ resolver.BuildOptions) (resolver.Resolver, error) {
	events, err := b.client.WatchService(target.Endpoint())
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithCancel(context.Background())
	go func() {
		for {
			forward(ctx, events, conn)
			select {
			case <-ctx.Done():
				return
			case <-time.After(rewatchDelay):
			}
			// The name is valid, so it fails only if the client is closed.
			if events, err = b.client.WatchService(target.Endpoint()); err != nil {
				return
			}
		}
	}()
	return watcher(cancel), nil
}

// forward passes the addresses of each view on, until the watch or ctx ends.
func forward(ctx context.Context, events *quorate.Stream[quorate.ServiceEvent], conn resolver.ClientConn) {
	defer events.Close()
	config := conn.ParseServiceConfig(serviceConfig)
	for {
		event, err := events.Next(ctx)
		if err != nil {
			if ctx.Err() == nil {
				conn.ReportError(err)
			}
			return
		}
		state := resolver.State{ServiceConfig: config}
		for _, instance := range event.View.Instances {
			// Picks return standby instances when no other can take a call.
			_, standby := instance.Metadata["quorate.standby"]
			if (instance.Status == quorate.StatusUp || standby) && instance.Weight > 0 {
				state.Endpoints = append(state.Endpoints, resolver.Endpoint{Addresses: []resolver.Address{{Addr: instance.Address}}})
			}
		}
		// An error asks for another resolution, but changes are pushed.
		_ = conn.UpdateState(state)
	}
}

type watcher context.CancelFunc

func (watcher) ResolveNow(resolver.ResolveNowOptions) {}

func (cancel watcher) Close() { cancel() }
