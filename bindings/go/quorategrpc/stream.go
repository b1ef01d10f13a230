// A streaming call that the application sees as one, over one or more attempts.

package quorategrpc

import (
	"context"
	"io"
	"sync"

	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"quorate.io/quorate"
	"quorate.io/quorate/internal/adapter"
)

type clientStream struct {
	ctx      context.Context
	desc     *grpc.StreamDesc
	attempts *adapter.Attempts
	open     func(context.Context) (grpc.ClientStream, error)

	mutex   sync.Mutex
	current *streamAttempt
	// The only request of a call that does not stream its requests, for a retry.
	request any
}

type streamAttempt struct {
	grpc.ClientStream
	*attempt
	// Stops the report of a call that the application abandons by ending its context.
	stopWatching func() bool
}

// start opens the stream on the picked instance or, if that fails, on those of its retries.
func (s *clientStream) start(pick *quorate.Pick) error {
	for {
		attempt := startAttempt(s.ctx, s.attempts, pick)
		stream, err := s.open(attempt.ctx)
		if err != nil {
			if pick, err = attempt.end(err, nil, true); pick == nil {
				return err
			}
			continue
		}
		go func() {
			if header, _ := stream.Header(); header != nil {
				attempt.responded()
			}
		}()
		abandoned := func() { attempt.end(status.FromContextError(s.ctx.Err()).Err(), nil, false) }
		s.mutex.Lock()
		s.current = &streamAttempt{stream, attempt, context.AfterFunc(s.ctx, abandoned)}
		request := s.request
		s.mutex.Unlock()
		if request != nil {
			// RecvMsg returns the error.
			_ = stream.SendMsg(request)
		}
		return nil
	}
}

func (s *clientStream) attempt() *streamAttempt {
	s.mutex.Lock()
	defer s.mutex.Unlock()
	return s.current
}

func (s *clientStream) SendMsg(message any) error {
	s.mutex.Lock()
	current := s.current
	if !s.desc.ClientStreams {
		s.request = message
	}
	s.mutex.Unlock()
	err := current.SendMsg(message)
	// After io.EOF, RecvMsg returns the status.
	if err != nil && err != io.EOF {
		current.stopWatching()
		_, err = current.end(err, nil, false)
	}
	return err
}

func (s *clientStream) RecvMsg(message any) error {
	for {
		current := s.attempt()
		err := current.RecvMsg(message)
		if err == nil && s.desc.ServerStreams {
			return nil
		}
		current.stopWatching()
		if err == nil || err == io.EOF {
			current.end(nil, nil, false)
			return err
		}
		header, _ := current.Header()
		pick, err := current.end(err, current.Trailer(), header == nil)
		if pick == nil {
			return err
		}
		if err := s.start(pick); err != nil {
			return err
		}
	}
}

func (s *clientStream) Header() (metadata.MD, error) { return s.attempt().Header() }
func (s *clientStream) Trailer() metadata.MD         { return s.attempt().Trailer() }
func (s *clientStream) CloseSend() error             { return s.attempt().CloseSend() }
func (s *clientStream) Context() context.Context     { return s.attempt().Context() }
