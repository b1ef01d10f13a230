// Commands for queues.

package main

import (
	"cmp"
	"context"
	"errors"
	"strconv"
	"sync/atomic"

	"quorate.io/quorate"
)

func init() {
	define(map[string]operation{
		"queue": func(_ context.Context, a arguments, _ fields) {
			bind(a, must(client(a).Queue(a.needed("name"), &quorate.QueueOptions{
				TTL:            a.ttl(),
				Priority:       a.flag("priority"),
				MaxDeliveries:  nonZero(a, "max_deliveries", a.int),
				OpensAtSize:    nonZero(a, "opens_at_size", a.int),
				OpensOnItem:    nonZero(a, "opens_on_item", a.text),
				OpensOnRelease: a.flag("opens_on_release"),
			})))
		},
		"enqueue": func(ctx context.Context, a arguments, out fields) {
			options := quorate.ItemOptions{
				Priority:       a.int("priority"),
				Name:           nonZero(a, "name", a.text),
				IdempotencyKey: nonZero(a, "idempotency_key", a.text),
				Delay:          a.duration("delay_ms"),
			}
			id := must(queue(a).Put(ctx, a.bytes("value"), &options))
			out.set("added", id != "", "id", id)
		},
		"enqueue_all": func(ctx context.Context, a arguments, out fields) {
			items := make([]quorate.NewItem, a.int("count"))
			for i := range items {
				items[i].Value = []byte(strconv.Itoa(i))
			}
			out.set("count", len(must(queue(a).PutAll(ctx, items))))
		},
		"reject_claim": func(ctx context.Context, a arguments, _ fields) {
			cause := errors.New(a.text("last_error"))
			check(named[*quorate.Claim](a, "holding").Reject(ctx, cause))
		},
		"postpone_claim": func(ctx context.Context, a arguments, _ fields) {
			delay := a.duration("delay_ms")
			check(named[*quorate.Claim](a, "holding").Postpone(ctx, delay))
		},
		"list_queues": func(ctx context.Context, a arguments, out fields) {
			out.set("count", len(must(client(a).Queues(ctx, a.text("prefix")))))
		},
		"queue_items": func(ctx context.Context, a arguments, out fields) {
			items := must(queue(a).Items(ctx, a.text("state"), 100))
			out.set("items", len(items))
			if len(items) > 0 {
				out.set("id", items[0].ID, "has_holder", items[0].Holder != "", "is_delayed", items[0].DueIn > 0)
			}
		},
		"retry_item": func(ctx context.Context, a arguments, out fields) {
			out.set("found", must(queue(a).Retry(ctx, a.text("id"))))
		},
		"remove_item": func(ctx context.Context, a arguments, out fields) {
			out.set("found", must(queue(a).Remove(ctx, a.text("id"))))
		},
		"pause_queue": func(ctx context.Context, a arguments, _ fields) {
			check(queue(a).Pause(ctx))
		},
		"resume_queue": func(ctx context.Context, a arguments, _ fields) {
			check(queue(a).Resume(ctx))
		},
		"claim": func(ctx context.Context, a arguments, out fields) {
			q := queue(a)
			claim := waitOrTry(ctx, a, q.Claim, q.TryClaim)
			hold(a, out, claim)
			out.item(claim.Item)
		},
		"ack": func(ctx context.Context, a arguments, _ fields) {
			check(named[*quorate.Claim](a, "holding").Ack(ctx))
		},
		"release_claim": func(ctx context.Context, a arguments, _ fields) {
			options := quorate.ReleaseOptions{Delay: a.optionalDuration("delay_ms")}
			if a.has("last_error") {
				options.Err = errors.New(a.text("last_error"))
			}
			check(named[*quorate.Claim](a, "holding").ReleaseWith(ctx, &options))
		},
		"run_queue": func(ctx context.Context, a arguments, out fields) {
			options := quorate.QueueRunOptions{
				Concurrency:   nonZero(a, "concurrency", a.int),
				RetryDelay:    a.optionalDuration("retry_delay_ms"),
				MaxRetryDelay: nonZero(a, "max_retry_delay_ms", a.duration),
			}
			ctx, stop := context.WithCancel(ctx)
			defer stop()
			var calls atomic.Int64
			check(queue(a).Run(ctx, &options, func(_ context.Context, claim *quorate.Claim) error {
				calls.Add(1)
				switch string(claim.Item.Value) {
				case "fail":
					return errJob
				case "stop":
					stop()
				}
				return nil
			}))
			out.set("calls", calls.Load())
		},
		"release_queue": func(ctx context.Context, a arguments, _ fields) {
			check(queue(a).Release(ctx))
		},
		"queue_status": func(ctx context.Context, a arguments, out fields) {
			s := must(queue(a).Status(ctx))
			out.set("ready", s.Ready, "claimed", s.Claimed, "delayed", s.Delayed, "dead", s.Dead, "waiting", s.Waiting, "open", s.Open, "paused", s.Paused)
		},
		"dead_letters": func(ctx context.Context, a arguments, out fields) {
			// The method has no default, so this is that of the other SDKs.
			items := must(queue(a).DeadLetters(ctx, cmp.Or(nonZero(a, "limit", a.int), 100)))
			out.set("items", len(items))
			for i, item := range items {
				out.under("item", i).item(item)
			}
		},
		"requeue_dead_letters": func(ctx context.Context, a arguments, out fields) {
			out.set("count", must(queue(a).RequeueDeadLetters(ctx)))
		},
		"purge_queue": func(ctx context.Context, a arguments, out fields) {
			out.set("count", must(queue(a).Purge(ctx)))
		},
		"reset_queue": func(ctx context.Context, a arguments, _ fields) {
			check(queue(a).Reset(ctx))
		},
	})
}

func queue(a arguments) *quorate.Queue { return named[*quorate.Queue](a, "queue") }

func (f fields) item(item quorate.Item) {
	f.set("value", item.Value, "priority", item.Priority, "deliveries", item.Deliveries)
	optional(f, "name", item.Name)
	optional(f, "last_error", item.LastError)
}
