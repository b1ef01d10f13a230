// Commands for watches and observers.

package main

import (
	"context"
	"errors"

	"quorate.io/quorate"
)

func init() {
	define(map[string]operation{
		"watch": func(_ context.Context, a arguments, _ fields) {
			options := quorate.WatchOptions{Prefix: a.flag("prefix"), StartRevision: a.int64("start_revision"), Previous: a.flag("previous")}
			bindStream(a, must(client(a).Watch(a.needed("key"), &options)), fields.keyEvents)
		},
		"observe": func(_ context.Context, a arguments, _ fields) {
			bindStream(a, must(client(a).Election(a.needed("name"), nil).Observe()), fields.leader)
		},
		"next": func(ctx context.Context, a arguments, out fields) {
			named[stream](a, "watch").next(ctx, a, out)
		},
		"close_watch": func(_ context.Context, a arguments, _ fields) {
			named[stream](a, "watch").close()
		},
	})
}

type stream struct {
	next  operation
	close func()
}

func bindStream[T any](a arguments, events *quorate.Stream[T], write func(fields, T)) {
	bind(a, stream{close: events.Close, next: func(ctx context.Context, a arguments, out fields) {
		event, err := limited(ctx, a, events.Next)
		if errors.Is(err, quorate.ErrClosed) {
			out.set("end", true)
			return
		}
		// Next repeats the error that has ended a stream, until the stream is closed.
		if err != nil && !errors.Is(err, context.DeadlineExceeded) && !errors.Is(err, context.Canceled) {
			events.Close()
		}
		write(out, must(event, err))
	}})
}

func (f fields) keyEvents(batch quorate.KeyEvents) {
	f.set("revision", batch.Revision, "events", len(batch.Events))
	for i, event := range batch.Events {
		f := f.under("event", i)
		f.set("kind", event.Type)
		if event.Type == quorate.EventPut {
			f.keyValue(event.KV)
		} else {
			f.set("key", event.KV.Key, "mod_revision", event.KV.ModRevision)
		}
		f.previous(event.Previous)
	}
}

func (f fields) leader(leader quorate.Leader) {
	f.set("value", leader.Value, "key", leader.Key, "token", leader.Token)
}
