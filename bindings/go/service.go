// The handle of a subscribed service, and the client's cache of such handles.

package quorate

// #include <quorate.h>
import "C"

import (
	"context"
	"runtime"
	"time"
)

// serviceCacheTime is how long a client reuses a handle for picks by name. A handle keeps its subscription, so
// one that was cached for ever would keep the client from dropping a service that is no longer used.
const serviceCacheTime = time.Minute

// Service is a service that the client stays subscribed to while the handle is reachable. On a hot path, it saves
// the look-up by name.
type Service struct {
	handle  *handle[*C.quorate_service_t]
	name    string
	choices choiceCache
}

// Service subscribes to a service, without waiting for a server.
func (c *Client) Service(name string) (*Service, error) {
	if cached, ok := c.services.Load(name); ok {
		return cached.(*Service), nil
	}
	var opened *C.quorate_service_t
	err := invoke(func(k *call) C.quorate_code_t {
		return C.quorate_service_open(c.handle.in(k), k.text(name), pin(k, &opened), k.err)
	})
	if err != nil {
		return nil, err
	}
	handle := newHandle(opened, func(p *C.quorate_service_t) { C.quorate_service_free(&p) })
	cached, raced := c.services.LoadOrStore(name, &Service{handle: handle, name: name})
	if !raced {
		time.AfterFunc(serviceCacheTime, func() { c.services.Delete(name) })
	}
	return cached.(*Service), nil
}

// ServiceOfHost returns the service that the host of a URL means, for an HTTP adapter. A host matches a name in
// any letter case. The call waits for a server unless the client knows such a service with instances. It fails with
// [ErrInvalidArgument] if several match.
func (c *Client) ServiceOfHost(ctx context.Context, host string) (*Service, error) {
	s, err := c.Service(host)
	if err != nil {
		return nil, err
	}
	var name *C.quorate_text_t
	err = invoke(func(k *call) C.quorate_code_t {
		return C.quorate_service_match_host(s.handle.in(k), pin(k, &name), k.err)
	})
	if err == nil && name == nil {
		err = c.await(ctx, func(k *call) C.quorate_code_t {
			return C.quorate_service_find_host(s.handle.in(k), k.timeout, k.cancel, pin(k, &name), k.err)
		})
	}
	if err != nil {
		return nil, err
	}
	return c.Service(takeText(name))
}

// Name returns the service's name.
func (s *Service) Name() string { return s.name }

// View returns the service's instances from memory, or nil while nothing is known.
func (s *Service) View() *View {
	defer runtime.KeepAlive(s.handle)
	var view *C.quorate_view_t
	C.quorate_service_view(s.handle.ptr, &view, nil)
	if view == nil {
		return nil
	}
	defer C.quorate_view_free(&view)
	return convertView(view)
}

// MayRetry reports whether the service's retry budget allows one more retry, and takes it from the budget if so.
// Prefer [Pick.MayRetry], which also ends a call that has no untried instance left.
func (s *Service) MayRetry() bool {
	defer runtime.KeepAlive(s.handle)
	return bool(C.quorate_service_may_retry(s.handle.ptr))
}

// MayRetry is like [Service.MayRetry]. A service that the client is not subscribed to has no budget.
func (c *Client) MayRetry(service string) bool {
	var allowed C.bool
	// An invalid name leaves it false.
	_ = invoke(func(k *call) C.quorate_code_t {
		allowed = C.quorate_may_retry(c.handle.in(k), k.text(service))
		return C.QUORATE_OK
	})
	return bool(allowed)
}
