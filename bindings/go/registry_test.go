// Registrations, picks and configurations under Go's garbage collector, goroutines and contexts.

package quorate_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"runtime"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"quorate.io/quorate"
	kit "quorate.io/quorate/internal/testkit"
)

func instances(t *testing.T, client *quorate.Client) []quorate.Instance {
	return kit.Must(client.Discover(t.Context(), t.Name())).Instances
}

func awaitStatus(t *testing.T, client *quorate.Client, status quorate.Status) {
	t.Helper()
	kit.Eventually(t, "the instance is "+string(status), func() bool {
		all := instances(t, client)
		return len(all) == 1 && all[0].Status == status
	})
}

func TestRegistrationOutlivesItsVariable(t *testing.T) {
	client := open(t)
	kit.Must(client.Register(t.Context(), t.Name(), "h:1", nil))
	collectGarbage()
	if count := client.Metrics().Registrations; count != 1 {
		t.Fatalf("%d registrations, want 1", count)
	}
}

func TestDeregisterWithAnEndedContext(t *testing.T) {
	client := open(t)
	registration := kit.Must(client.Register(t.Context(), t.Name(), "h:1", nil))
	awaitStatus(t, client, quorate.StatusUp)
	ended, cancel := context.WithCancel(t.Context())
	cancel()
	registration.Deregister(ended)
	kit.Eventually(t, "the instance is gone", func() bool { return len(instances(t, client)) == 0 })
	runtime.KeepAlive(registration)
}

func TestWaitEvicted(t *testing.T) {
	client, other := open(t), open(t)
	first := kit.Must(client.Register(t.Context(), t.Name(), "h:1", nil))
	short, cancel := context.WithTimeout(t.Context(), time.Millisecond)
	defer cancel()
	_, err := first.WaitEvicted(short)
	matches(t, err, quorate.ErrTimeout, context.DeadlineExceeded)

	second := kit.Must(other.Register(t.Context(), t.Name(), "h:1", nil))
	if reason := kit.Must(first.WaitEvicted(t.Context())); reason != quorate.ReasonReplaced {
		t.Fatalf("evicted for %q", reason)
	}
	leadership := kit.Must(client.Election(t.Name(), nil).Campaign(t.Context(), nil))
	leading := kit.Must(leadership.Register(t.Context(), t.Name(), "h:2", nil))
	check(t, leadership.Resign(t.Context()))
	check(t, other.Close())
	for _, ended := range []*quorate.Registration{leading, second} {
		if reason := kit.Must(ended.WaitEvicted(t.Context())); reason != "" {
			t.Fatalf("%s was evicted for %q", ended.ID(), reason)
		}
	}
}

func TestHealthCheck(t *testing.T) {
	client := open(t)
	registration := kit.Must(client.Register(t.Context(), t.Name(), "h:1", &quorate.InstanceOptions{Status: quorate.StatusStarting}))
	var sick atomic.Bool
	healthy := func(context.Context) error {
		if sick.Load() {
			return errors.New("sick")
		}
		return nil
	}
	matches(t, registration.Check(0, healthy), quorate.ErrInvalidArgument)
	check(t, registration.Check(10*time.Millisecond, healthy))
	awaitStatus(t, client, quorate.StatusUp)
	sick.Store(true)
	awaitStatus(t, client, quorate.StatusDown)

	contexts := make(chan context.Context)
	hang := func(ctx context.Context) error {
		contexts <- ctx
		<-ctx.Done()
		return nil
	}
	check(t, registration.Check(time.Hour, hang))
	replaced := <-contexts
	check(t, registration.Check(time.Hour, hang))
	last := <-contexts
	<-replaced.Done()
	check(t, registration.Deregister(t.Context()))
	<-last.Done()
}

func TestPicksDuringChangesAndClose(t *testing.T) {
	client := open(t)
	for port := range 4 {
		kit.Must(client.Register(t.Context(), t.Name(), fmt.Sprint("h:", port+1), &quorate.InstanceOptions{ID: fmt.Sprint(port + 1)}))
	}
	changing := kit.Must(client.Register(t.Context(), t.Name(), "h:9", &quorate.InstanceOptions{ID: "9"}))
	kit.Eventually(t, "all are discovered", func() bool { return len(instances(t, client)) == 5 })
	var pickers sync.WaitGroup
	var newest atomic.Int64
	for range 4 {
		pickers.Go(func() {
			for ; ; runtime.Gosched() {
				pick, err := client.Pick(t.Name(), nil)
				if err != nil {
					if !errors.Is(err, quorate.ErrClosed) {
						t.Error(err)
					}
					return
				}
				pick.Report(quorate.OutcomeOK)
				if pick.Address() != "h:"+pick.ID() {
					t.Errorf("instance %s has the address %s", pick.ID(), pick.Address())
				}
				if pick.ID() == "9" {
					newest.Store(int64(pick.Instance().Weight))
				}
			}
		})
	}
	for weight := 101; weight <= 103; weight++ {
		check(t, changing.Update(t.Context(), quorate.InstanceUpdate{Weight: &weight}))
		kit.Eventually(t, "a pick has the new weight", func() bool { runtime.GC(); return newest.Load() == int64(weight) })
	}
	check(t, client.Close())
	pickers.Wait()
}

func TestPickOptionsAndReports(t *testing.T) {
	client := open(t)
	for port := range 4 {
		kit.Must(client.Register(t.Context(), t.Name(), fmt.Sprint("h:", port+1), &quorate.InstanceOptions{Metadata: map[string]string{"k": "v"}}))
	}
	kit.Eventually(t, "all are discovered", func() bool { return len(instances(t, client)) == 4 })
	service, hash := kit.Must(client.Service(t.Name())), uint64(0)
	first := kit.Must(service.Pick(&quorate.PickOptions{Hash: &hash}))
	first.Instance().Metadata["k"] = "changed"
	for range 20 {
		if again := kit.Must(service.Pick(&quorate.PickOptions{Hash: &hash})).Instance(); again.ID != first.ID() || again.Metadata["k"] != "v" {
			t.Fatalf("got %v after %s", again, first.ID())
		}
	}
	_, err := service.Pick(&quorate.PickOptions{Exclude: []string{"a\x00"}})
	matches(t, err, quorate.ErrInvalidArgument)
	matches(t, first.Report("fine"), quorate.ErrInvalidArgument)
	matches(t, first.ReportWith(quorate.OutcomeOK, quorate.ReportOptions{Latency: -1}), quorate.ErrInvalidArgument)
}

func TestAPickAndItsReportAllocateNothing(t *testing.T) {
	client := open(t)
	kit.Must(client.Register(t.Context(), t.Name(), "h:1", nil))
	awaitStatus(t, client, quorate.StatusUp)
	service := kit.Must(client.Service(t.Name()))
	allocations := testing.AllocsPerRun(100, func() {
		pick, err := service.Pick(nil)
		if err != nil || pick.Address() != "h:1" {
			t.Fatal("no address: ", err)
		}
		pick.Report(quorate.OutcomeOK)
	})
	kit.Equal(t, "allocations", allocations, 0)
}

func TestConfigChangesOutliveTheirConfig(t *testing.T) {
	client := open(t)
	changes := kit.Must(kit.Must(client.Config(t.Context(), t.Name(), &quorate.ConfigOptions{JSON: true})).Changes())
	var limit int
	matches(t, kit.Must(changes.Next(t.Context())).Decode("limit", &limit), quorate.ErrNotFound)
	collectGarbage()
	kit.Must(client.Put(t.Context(), t.Name()+"/limit", []byte("7"), nil))
	check(t, kit.Must(changes.Next(t.Context())).Decode("limit", &limit))
	if limit != 7 {
		t.Fatalf("the limit is %d", limit)
	}
	err := kit.Must(client.Config(t.Context(), t.Name(), nil)).Snapshot().Decode("limit", new(string))
	matches(t, err, quorate.ErrInvalidArgument)
	if _, ok := errors.AsType[*json.UnmarshalTypeError](err); !ok {
		t.Errorf("%v hides the error of encoding/json", err)
	}
}

func TestValidatorMayUseItsConfig(t *testing.T) {
	client := open(t)
	var config atomic.Pointer[quorate.Config]
	config.Store(kit.Must(client.Config(t.Context(), t.Name(), &quorate.ConfigOptions{Validator: func(s *quorate.ConfigSnapshot) error {
		if _, ok := s.Get("close"); ok {
			config.Load().Close()
		}
		if value, ok := s.Get("bad"); ok {
			return errors.New(string(value))
		}
		return nil
	}})))
	kit.Must(client.Put(t.Context(), t.Name()+"/bad", []byte("a\x00b\xff"), nil))
	kit.Eventually(t, "the value is rejected", func() bool { return config.Load().Rejection() != nil })
	if message := config.Load().Rejection().Message; message != "a\uFFFDb\uFFFD" {
		t.Fatalf("the message is %q", message)
	}
	changes := kit.Must(config.Load().Changes())
	kit.Must(client.Put(t.Context(), t.Name()+"/close", nil, nil))
	for _, err := range changes.All(t.Context()) {
		check(t, err)
	}
}
