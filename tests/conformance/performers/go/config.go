// Commands for live configuration.

package main

import (
	"context"
	"errors"

	"quorate.io/quorate"
)

func init() {
	define(map[string]operation{
		"config": func(ctx context.Context, a arguments, _ fields) {
			options := quorate.ConfigOptions{Document: a.flag("document"), JSON: a.flag("json")}
			if a.has("reject_key") {
				forbidden := a.text("reject_key")
				options.Validator = func(snapshot *quorate.ConfigSnapshot) error {
					if _, ok := snapshot.Get(forbidden); ok {
						return errors.New("forbidden key")
					}
					return nil
				}
			}
			bind(a, must(limited(ctx, a, func(ctx context.Context) (*quorate.Config, error) {
				return client(a).Config(ctx, a.needed("prefix"), &options)
			})))
		},
		"config_get": func(_ context.Context, a arguments, out fields) {
			if value, ok := config(a).Get(a.needed("key")); ok {
				out.set("value", value)
			} else {
				out.set("none", true)
			}
		},
		"config_snapshot": func(_ context.Context, a arguments, out fields) {
			out.snapshot(config(a).Snapshot())
		},
		"config_status": func(_ context.Context, a arguments, out fields) {
			c := config(a)
			rejection, freshness := c.Rejection(), c.Freshness()
			out.set("state", freshness.State, "age_ms", freshness.Age)
			if rejection != nil {
				out.set("rejection.revision", rejection.Revision, "rejection.message", rejection.Message)
				optional(out, "rejection.key", rejection.Key)
			}
		},
		"watch_config": func(_ context.Context, a arguments, _ fields) {
			bindStream(a, must(config(a).Changes()), fields.snapshot)
		},
		"close_config": func(_ context.Context, a arguments, _ fields) {
			config(a).Close()
		},
	})
}

func config(a arguments) *quorate.Config { return named[*quorate.Config](a, "config") }

func (f fields) snapshot(snapshot *quorate.ConfigSnapshot) {
	f.set("revision", snapshot.Revision(), "values", snapshot.Len())
	for key, value := range snapshot.All() {
		f.set("value."+key, value)
	}
}
