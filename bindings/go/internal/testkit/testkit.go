// Package testkit has what the tests of the Go packages share: a server, checks, services, policies and certificates.
package testkit

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"log/slog"
	"net"
	"net/url"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"

	"quorate.io/quorate"
	"quorate.io/quorate/internal/testserver"
)

// Server is the server of a package's tests.
var Server *testserver.Server

// Main runs a package's tests with a server.
func Main(m *testing.M) {
	Server = Must(testserver.Start())
	defer Server.Stop()
	quorate.SetLogger(slog.New(slog.DiscardHandler))
	m.Run()
}

// Must panics on an error.
func Must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

// Equal fails the test unless got is want.
func Equal[T comparable](t testing.TB, what string, got, want T) {
	t.Helper()
	if got != want {
		t.Fatalf("%s: got %v, want %v", what, got, want)
	}
}

// Eventually polls a condition.
func Eventually(t testing.TB, what string, holds func() bool) {
	t.Helper()
	if !testserver.Poll(holds) {
		t.Fatalf("timed out waiting until %s", what)
	}
}

// Service is a service that belongs to one test, with a client that calls as default/web. The client picks
// instances in turn, and avoids one from its first failure on.
type Service struct {
	Name   string
	Client *quorate.Client
	t      testing.TB
}

// NewService returns a service without instances, named after the test.
func NewService(t testing.TB) *Service {
	client := Must(quorate.Open(&quorate.Options{
		Endpoints:      []string{Server.Address},
		RequestTimeout: time.Minute,
		Caller:         "web",
		Algorithm:      quorate.WeightedRoundRobin,
		Balancer: map[string]float64{
			"breaker_consecutive_failures": 1,
			"breaker_backoff_ms":           3_600_000,
			"breaker_max_backoff_ms":       3_600_000,
			"slow_start_window_ms":         0,
		},
	}))
	t.Cleanup(func() { client.Close() })
	return &Service{strings.ReplaceAll(t.Name(), "/", "-"), client, t}
}

// Add registers an instance, and waits until the client has it.
func (s *Service) Add(address string, options *quorate.InstanceOptions) *quorate.Registration {
	registration := Must(s.Client.Register(s.t.Context(), s.Name, address, options))
	Eventually(s.t, "the instance is discovered", func() bool {
		view := Must(s.Client.Discover(s.t.Context(), s.Name))
		return slices.ContainsFunc(view.Instances, func(i quorate.Instance) bool { return i.ID == registration.ID() })
	})
	return registration
}

// Apply applies the service's first policy, given in YAML without its name, and waits until the client has it.
func (s *Service) Apply(policy string) {
	command := exec.Command(Server.Binary, "policy", "apply", "--endpoints", Server.Address, "-")
	command.Stdin = strings.NewReader("service: " + s.Name + "\n" + policy)
	if output, err := command.CombinedOutput(); err != nil {
		s.t.Fatalf("policy apply: %v: %s", err, output)
	}
	Eventually(s.t, "the policy arrives", func() bool { return Must(s.Client.Policy(s.Name)) != nil })
}

// Failed reports whether a failure of the service's only instance has been reported.
func (s *Service) Failed() bool {
	pick := Must(s.Client.Pick(s.Name, nil))
	defer pick.Report(quorate.OutcomeCancelled)
	return pick.Why() == quorate.WhyPanic
}

// RefusingAddress returns an address that refuses connections. It is the local end of a connection, so no other
// process can listen there during the test.
func RefusingAddress(t testing.TB) string {
	listener := Must(net.Listen("tcp", "127.0.0.1:0"))
	conn := Must(net.Dial("tcp", listener.Addr().String()))
	t.Cleanup(func() { conn.Close(); listener.Close() })
	return conn.LocalAddr().String()
}

// TLS returns a configuration for both sides of a connection. It trusts only its own certificate, which is for the
// host name and identifies the caller ops/certified.
func TLS(name string) *tls.Config {
	key := Must(ecdsa.GenerateKey(elliptic.P256(), rand.Reader))
	template := &x509.Certificate{
		DNSNames: []string{name},
		URIs:     []*url.URL{Must(url.Parse("spiffe://quorate/ns/ops/service/certified"))},
		NotAfter: time.Now().Add(time.Hour),
	}
	der := Must(x509.CreateCertificate(rand.Reader, template, template, key.Public(), key))
	pool := x509.NewCertPool()
	pool.AddCert(Must(x509.ParseCertificate(der)))
	return &tls.Config{
		Certificates: []tls.Certificate{{Certificate: [][]byte{der}, PrivateKey: key}},
		RootCAs:      pool,
		ClientCAs:    pool,
		ClientAuth:   tls.VerifyClientCertIfGiven,
	}
}
