// Services whose providers are under test.

package testkit

import (
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"quorate.io/quorate"
	"quorate.io/quorate/quoratetest"
)

// Up returns the number of the service's instances that are up.
func (s *Service) Up() (count int) {
	for _, instance := range Must(s.Client.Discover(s.t.Context(), s.Name)).Instances {
		if instance.Status == quorate.StatusUp {
			count++
		}
	}
	return count
}

// NewMeasuredService returns a service with one instance, on a server that collects traffic reports quickly. The
// function waits until that server shows that share of successes.
func NewMeasuredService(t testing.TB) (*Service, func(successRatio float64)) {
	server := quoratetest.NewServer(t, "--traffic-interval", "100ms")
	s := &Service{"shop", server.Open(t, &quorate.Options{RequestTimeout: time.Minute}), t}
	s.Add("127.0.0.1:80", nil)
	return s, func(successRatio float64) {
		t.Helper()
		Eventually(t, fmt.Sprint("the success ratio is ", successRatio), func() bool {
			response := Must(http.Get("http://" + server.Endpoint + "/v1/traffic/shop?window=10m"))
			defer response.Body.Close()
			return strings.Contains(string(Must(io.ReadAll(response.Body))), fmt.Sprintf(`"success_ratio":%v,`, successRatio))
		})
	}
}
