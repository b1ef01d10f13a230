// Commands for registrations and discovery.

package main

import (
	"cmp"
	"context"

	"quorate.io/quorate"
)

func init() {
	define(map[string]operation{
		"register": func(ctx context.Context, a arguments, out fields) {
			r := must(writer[registrar](a).Register(ctx, a.needed("service"), a.needed("address"), instanceOptions(a)))
			bind(a, r)
			out.set("id", r.ID(), "revision", r.Revision())
		},
		"registration": func(_ context.Context, a arguments, out fields) {
			r := registration(a)
			out.set("id", r.ID(), "namespace", r.Namespace(), "service", r.Service(), "revision", r.Revision())
			optional(out, "evicted", r.Evicted())
		},
		"update": func(ctx context.Context, a arguments, out fields) {
			r := registration(a)
			check(r.Update(ctx, quorate.InstanceUpdate{Status: status(a), Weight: a.optionalInt("weight"), Metadata: a.chosen("metadata.")}))
			out.set("revision", r.Revision())
		},
		"deregister": func(ctx context.Context, a arguments, _ fields) {
			check(registration(a).Deregister(ctx))
		},
		"discover": func(ctx context.Context, a arguments, out fields) {
			out.view(must(limited(ctx, a, func(ctx context.Context) (*quorate.View, error) {
				return client(a).Discover(ctx, a.needed("service"))
			})))
		},
		"view": func(_ context.Context, a arguments, out fields) {
			if view := must(client(a).Service(a.needed("service"))).View(); view != nil {
				out.view(view)
			} else {
				out.set("none", true)
			}
		},
		"list_services": func(ctx context.Context, a arguments, out fields) {
			services := must(client(a).ListServices(ctx, a.text("namespace")))
			out.set("services", len(services))
			for i, s := range services {
				out.under("service", i).set("namespace", s.Namespace, "name", s.Service, "instances", s.Instances, "up", s.Up, "out_of_service", s.OutOfService)
			}
		},
		"watch_service": func(_ context.Context, a arguments, _ fields) {
			bindStream(a, must(client(a).WatchService(a.needed("service"))), fields.serviceEvent)
		},
	})
}

type registrar interface {
	Register(ctx context.Context, service, address string, options *quorate.InstanceOptions) (*quorate.Registration, error)
}

func registration(a arguments) *quorate.Registration {
	return named[*quorate.Registration](a, "registration")
}

func status(a arguments) quorate.Status { return quorate.Status(nonZero(a, "status", a.text)) }

func instanceOptions(a arguments) *quorate.InstanceOptions {
	return &quorate.InstanceOptions{
		ID:       nonZero(a, "id", a.text),
		Zone:     a.text("zone"),
		Version:  a.text("version"),
		Metadata: a.chosen("metadata."),
		Weight:   a.optionalInt("weight"),
		Status:   status(a),
		TTL:      a.ttl(),
	}
}

func (f fields) freshness(freshness quorate.Freshness) {
	f.set("state", freshness.State, "complete", freshness.Complete, "revision", freshness.Revision)
}

func (f fields) view(view *quorate.View) {
	f.freshness(view.Freshness)
	f.set("instances", len(view.Instances))
	for n, i := range view.Instances {
		f := f.under("instance", n)
		f.set("id", i.ID, "address", i.Address, "weight", i.Weight, "zone", i.Zone, "version", i.Version)
		f.set("status", i.Status, "ttl_ms", i.TTL, "revision", i.Revision)
		for key, value := range i.Metadata {
			f.set("metadata."+key, value)
		}
	}
}

func (f fields) serviceEvent(event quorate.ServiceEvent) {
	f.set("kind", event.Kind)
	if event.Kind == quorate.ServiceState {
		f.freshness(event.View.Freshness)
		return
	}
	f.view(event.View)
	if event.Kind != quorate.ServiceChanged {
		return
	}
	var removed, reasons []string
	for _, gone := range event.Removed {
		removed = append(removed, gone.Instance.ID)
		reasons = append(reasons, cmp.Or(string(gone.Reason), "none"))
	}
	f.set("added", ids(event.Added), "updated", ids(event.Updated), "removed", removed, "reasons", reasons)
}

func ids(instances []quorate.Instance) (ids []string) {
	for _, instance := range instances {
		ids = append(ids, instance.ID)
	}
	return ids
}
