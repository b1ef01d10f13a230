// The balancer, which keeps a connection to each instance and sends each call where its pick says.

package quorategrpc

import (
	"sync"
	"time"

	"google.golang.org/grpc/balancer"
	"google.golang.org/grpc/balancer/endpointsharding"
	"google.golang.org/grpc/balancer/pickfirst"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

const (
	balancerName = "quorate"
	// repickInterval is how often a waiting call picks again: a change of policy is no event of the channel.
	repickInterval = time.Second
)

func init() { balancer.Register(balancerBuilder{}) }

type balancerBuilder struct{}

func (balancerBuilder) Name() string { return balancerName }

func (balancerBuilder) Build(conn balancer.ClientConn, options balancer.BuildOptions) balancer.Balancer {
	b := &pickBalancer{ClientConn: conn}
	b.Balancer = endpointsharding.NewBalancer(b, options, balancer.Get(pickfirst.Name).Build, endpointsharding.Options{})
	return b
}

// pickBalancer stands between the channel and one pick_first balancer per address, and replaces their picker.
type pickBalancer struct {
	balancer.Balancer
	balancer.ClientConn

	mutex  sync.Mutex
	state  balancer.State
	repick *time.Timer
	closed bool
}

func (b *pickBalancer) UpdateState(state balancer.State) {
	connections := map[string]balancer.State{}
	for _, child := range endpointsharding.ChildStatesFromPicker(state.Picker) {
		connections[child.Endpoint.Addresses[0].Addr] = child.State
	}
	b.mutex.Lock()
	defer b.mutex.Unlock()
	b.state = balancer.State{ConnectivityState: state.ConnectivityState, Picker: &picker{b, connections}}
	b.ClientConn.UpdateState(b.state)
}

func (b *pickBalancer) Close() {
	b.mutex.Lock()
	b.closed = true
	b.mutex.Unlock()
	b.Balancer.Close()
}

// repickLater publishes the state again, which makes the waiting calls pick again.
func (b *pickBalancer) repickLater() {
	b.mutex.Lock()
	defer b.mutex.Unlock()
	if b.repick != nil {
		return
	}
	b.repick = time.AfterFunc(repickInterval, func() {
		b.mutex.Lock()
		defer b.mutex.Unlock()
		b.repick = nil
		if !b.closed {
			b.ClientConn.UpdateState(b.state)
		}
	})
}

type picker struct {
	balancer *pickBalancer
	// By address.
	connections map[string]balancer.State
}

func (p *picker) Pick(info balancer.PickInfo) (balancer.PickResult, error) {
	attempt, ok := info.Ctx.Value(attemptKey{}).(*attempt)
	if !ok {
		return balancer.PickResult{}, status.Error(codes.Internal, "quorate: the channel was created without quorategrpc.DialOptions")
	}
	result, err := attempt.choose(p.connections, info)
	if err != nil {
		p.balancer.repickLater()
	}
	return result, err
}
