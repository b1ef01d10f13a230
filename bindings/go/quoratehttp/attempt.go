// One attempt of a request: sending it to the picked instance, and reporting the outcome.

package quoratehttp

import (
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"sync/atomic"
	"time"

	"quorate.io/quorate"
	"quorate.io/quorate/internal/adapter"
)

type pickKey struct{}

// PickFromContext returns the pick of an attempt, or nil. A base transport finds it in the context of each request
// to a service, for example to add its route and subset to a span. The [Transport] reports it.
func PickFromContext(ctx context.Context) *quorate.Pick {
	pick, _ := ctx.Value(pickKey{}).(*quorate.Pick)
	return pick
}

// send makes one attempt. It returns the pick of a retry, or else the result of the request.
func send(base http.RoundTripper, request *http.Request, attempts *adapter.Attempts, pick *quorate.Pick) (*http.Response, *quorate.Pick, error) {
	timeouts := attempts.Start(request.Context())
	var progress progress
	ctx := context.WithValue(timeouts.Context, pickKey{}, pick)
	began := time.Now()
	response, err := base.RoundTrip(progress.follow(directed(ctx, base, request, pick.Address())))
	if err == nil {
		if err = timeouts.Responded(); err != nil && response.Body != nil {
			response.Body.Close()
		}
	}
	if err != nil {
		defer timeouts.Stop()
		outcome, err := failure(timeouts, err, progress.connecting.Load())
		if timeouts.TooLate || progress.bodyFailed.Load() || (outcome == quorate.OutcomeFail && progress.rejected(base)) {
			adapter.Release(pick)
			return nil, nil, err
		}
		verdict := quorate.Verdict{Outcome: outcome}
		pick.Finish(verdict, 0, attempts.Traceparent)
		return nil, attempts.Retry(pick, verdict, timeouts), err
	}

	verdict := quorate.HTTPVerdict(response.StatusCode, response.Header.Get)
	attempts.Note(verdict)
	body := &reportingBody{response.Body, pick, timeouts, verdict, time.Since(began), attempts.Traceparent, atomic.Bool{}}
	if response.Request != nil {
		// An instrumented base transport may have started the trace.
		body.traceparent = response.Request.Header.Get("Traceparent")
	}
	if next := attempts.Retry(pick, verdict, timeouts); next != nil {
		// Not drained, because an instance in trouble may send its body slowly.
		body.Close()
		return nil, next, nil
	}
	// The body of a 101 is the connection, which the caller must be able to write to.
	if response.Body == nil || response.Body == http.NoBody || response.StatusCode == http.StatusSwitchingProtocols {
		body.end()
	} else {
		response.Body = body
	}
	return response, nil, nil
}

// directed returns a copy of the request that goes to address.
func directed(ctx context.Context, base http.RoundTripper, request *http.Request, address string) *http.Request {
	request = request.WithContext(ctx)
	target := *request.URL
	target.Host = address
	request.URL = &target
	// A proxy for plain HTTP connects to the request's Host, and cannot resolve a service's name.
	if transport, ok := base.(*http.Transport); ok && transport.Proxy != nil && target.Scheme == "http" {
		if proxy, _ := transport.Proxy(request); proxy != nil {
			request.Host = address
		}
	}
	return request
}

// failure returns the outcome of an attempt that ended with err, and the error for the caller.
func failure(timeouts *adapter.Timeouts, err error, connecting bool) (quorate.Outcome, error) {
	if exceeded := timeouts.Exceeded(); exceeded != nil {
		return quorate.OutcomeTimeout, exceeded
	}
	var network net.Error
	switch {
	// The Timeout of an http.Client may cancel the request just before its context expires.
	case adapter.Expired(timeouts.Context):
		return quorate.OutcomeTimeout, err
	case timeouts.Context.Err() != nil:
		return quorate.OutcomeCancelled, err
	case connecting:
		return quorate.OutcomeConnectFail, err
	case errors.As(err, &network) && network.Timeout():
		return quorate.OutcomeTimeout, err
	}
	return quorate.OutcomeFail, err
}

// reportingBody reports the response when its body ends, with the latency of its head.
type reportingBody struct {
	body        io.ReadCloser
	pick        *quorate.Pick
	timeouts    *adapter.Timeouts
	verdict     quorate.Verdict
	latency     time.Duration
	traceparent string
	reported    atomic.Bool
}

// report spares the core the second report of a body that is read and then closed.
func (b *reportingBody) report(verdict quorate.Verdict) {
	if !b.reported.Swap(true) {
		b.pick.Finish(verdict, b.latency, b.traceparent)
	}
}

func (b *reportingBody) Read(buffer []byte) (int, error) {
	n, err := b.body.Read(buffer)
	if err == io.EOF {
		b.end()
	} else if err != nil {
		var outcome quorate.Outcome
		outcome, err = failure(b.timeouts, err, false)
		verdict := quorate.Verdict{Outcome: outcome}
		if outcome == quorate.OutcomeCancelled {
			// A caller that leaves after the head does not change what the head said.
			verdict = b.verdict
		}
		b.report(verdict)
	}
	return n, err
}

func (b *reportingBody) Close() error {
	// Before the close, so that a read which it interrupts is not the instance's failure.
	b.report(b.verdict)
	defer b.timeouts.Stop()
	if b.body == nil {
		return nil
	}
	return b.body.Close()
}

func (b *reportingBody) end() {
	b.report(b.verdict)
	b.timeouts.Stop()
}
