// Work queues.

package quorate

// #include <quorate.h>
import "C"

import (
	"cmp"
	"context"
	"runtime"
	"time"

	"quorate.io/quorate/internal/callcontext"
)

// QueueOptions are a work queue's settings. All but TTL and Limits are stored with the queue: a
// zero field follows the stored value. Another MaxDeliveries replaces it, and other conditions make
// calls fail with [ErrConflict].
// A queue with conditions hands out items once any of them has been met.
type QueueOptions struct {
	// TTL is how long a claim outlives a consumer that vanishes. The default is 10 s.
	TTL time.Duration
	// Priority has no effect, since every queue takes priorities.
	Priority bool
	// MaxDeliveries sets an item aside as a dead letter after so many deliveries without an
	// acknowledgement. The default for a new queue is 10.
	MaxDeliveries int
	// OpensAtSize is the condition that the queue has so many items (1 to 100,000).
	OpensAtSize int
	// OpensOnItem is the condition that the queue has an item of this name.
	OpensOnItem string
	// OpensOnRelease is the condition that [Queue.Release] has been called.
	OpensOnRelease bool
	// Limits end a claim whose consumer hangs.
	Limits *HoldLimits
}

func (o QueueOptions) native(k *call, limits *supervision) *C.quorate_work_queue_options_t {
	to := new(C.quorate_work_queue_options_t)
	C.quorate_work_queue_options_init(to, C.sizeof_quorate_work_queue_options_t)
	setDuration(&to.ttl_ms, k.ttl(o.TTL))
	if o.MaxDeliveries != 0 {
		to.max_deliveries = C.int64_t(k.uint32(o.MaxDeliveries, "MaxDeliveries"))
	}
	if o.OpensAtSize != 0 {
		to.opens_at_size = C.int64_t(k.uint32(o.OpensAtSize, "OpensAtSize"))
	}
	to.opens_on_item = k.optionalText(o.OpensOnItem)
	to.opens_on_release = flag(o.OpensOnRelease)
	to.max_hold_ms, to.check = limits.native(k)
	return to
}

// Queue is a work queue, which delivers each item at least once. Share one value among the
// goroutines that use a queue.
type Queue struct {
	client *Client
	handle *handle[*C.quorate_work_queue_t]
	name   string
}

// Queue returns a work queue without contacting a server.
func (c *Client) Queue(name string, options *QueueOptions) (*Queue, error) {
	o := orZero(options)
	limits, err := c.supervise(o.Limits)
	if err != nil {
		return nil, err
	}
	var queue *C.quorate_work_queue_t
	err = invoke(func(k *call) C.quorate_code_t {
		return C.quorate_work_queue_open(c.handle.in(k), k.text(name), o.native(k, limits), &queue, k.err)
	})
	if err != nil {
		limits.stop()
		return nil, err
	}
	owned := newHandle(queue, func(p *C.quorate_work_queue_t) { C.quorate_work_queue_free(&p) })
	stopWith(limits, owned)
	return &Queue{c, owned, name}, nil
}

// Name returns the queue's name.
func (q *Queue) Name() string { return q.name }

// ItemOptions are the attributes of a new item.
type ItemOptions struct {
	// Priority is from 0 to 65,535. Lower numbers come first.
	Priority int
	// Name is for consumers, and for the condition OpensOnItem.
	Name string
	// IdempotencyKey makes the put add nothing if the same key was used in the last hour.
	IdempotencyKey string
	// Delay is the time until the item can be delivered.
	Delay time.Duration
	// Traceparent is the W3C header of the trace that the item's job continues. The default is that of
	// the request being served.
	Traceparent string
}

// NewItem is an item for [Queue.PutAll].
type NewItem struct {
	Value   []byte
	Options ItemOptions
}

func (o ItemOptions) native(k *call, traceparent string) *C.quorate_work_item_options_t {
	to := new(C.quorate_work_item_options_t)
	C.quorate_work_item_options_init(to, C.sizeof_quorate_work_item_options_t)
	if o.Priority != 0 {
		to.priority = C.int64_t(k.uint32(o.Priority, "Priority"))
	}
	to.name = k.optionalText(o.Name)
	to.idempotency_key = k.optionalText(o.IdempotencyKey)
	setDuration(&to.delay_ms, o.Delay)
	to.traceparent = k.optionalText(cmp.Or(o.Traceparent, traceparent))
	return to
}

// Put adds an item of at most 1 MiB, and returns its id. If its idempotency key was used before, it
// adds nothing and the id is empty. After [ErrUnavailable], [ErrTimeout] or [ErrCancelled] the item may
// have been added, so repeat the call only with such a key.
func (q *Queue) Put(ctx context.Context, value []byte, options *ItemOptions) (id string, err error) {
	ids, err := q.PutAll(ctx, []NewItem{{value, orZero(options)}})
	if err != nil {
		return "", err
	}
	return ids[0], nil
}

// PutAll adds many items in order, in few requests. It returns for each what [Queue.Put] would.
func (q *Queue) PutAll(ctx context.Context, items []NewItem) (ids []string, err error) {
	return q.client.awaitTexts(ctx, func(k *call, list **C.quorate_text_list_t) C.quorate_code_t {
		native, traceparent := make([]C.quorate_new_work_item_t, len(items)), callcontext.From(ctx).Traceparent
		for i, item := range items {
			native[i].value, native[i].value_size = k.bytes(item.Value), size(item.Value)
			native[i].options = pin(k, item.Options.native(k, traceparent))
		}
		first, count := array(k, native)
		return C.quorate_work_queue_put_all(q.handle.in(k), first, count, k.timeout, k.cancel, list, k.err)
	})
}

// Queues returns the names of the queues that have this prefix, and which the user may read.
func (c *Client) Queues(ctx context.Context, prefix string) ([]string, error) {
	return c.awaitTexts(ctx, func(k *call, list **C.quorate_text_list_t) C.quorate_code_t {
		return C.quorate_work_queues(c.handle.in(k), k.text(prefix), k.timeout, k.cancel, list, k.err)
	})
}

func (c *Client) awaitTexts(ctx context.Context, start func(*call, **C.quorate_text_list_t) C.quorate_code_t) ([]string, error) {
	var list *C.quorate_text_list_t
	if err := c.await(ctx, func(k *call) C.quorate_code_t { return start(k, pin(k, &list)) }); err != nil {
		return nil, err
	}
	defer C.quorate_text_list_free(&list)
	return convertAll(list.texts, list.text_count, func(text *C.char) string { return C.GoString(text) }), nil
}

// Item is an item of a work queue.
type Item struct {
	Value    []byte
	Name     string
	Priority int
	// Deliveries is 1 in the item's first claim.
	Deliveries int
	// LastError says why its last delivery has failed, if its consumer has said so or died.
	LastError string
	// ID is unique in its queue.
	ID string
	// Traceparent is the W3C header of the trace in which it was put. [Queue.Run] continues that trace.
	Traceparent string
	// Age is the time since its put, and DueIn the time until its delay ends. Both are zero if unknown.
	Age, DueIn time.Duration
	// Holder is the host and process id of its consumer, in a list of claimed items.
	Holder string
}

func convertItem(item *C.quorate_work_item_t) Item {
	return Item{
		goBytes(item.value, item.value_size), C.GoString(item.name), int(item.priority), int(item.deliveries), C.GoString(item.last_error),
		C.GoString(item.id), C.GoString(item.traceparent),
		time.Duration(max(item.age_ms, 0)) * time.Millisecond, time.Duration(max(item.due_in_ms, 0)) * time.Millisecond,
		C.GoString(item.holder),
	}
}

// Claim is the exclusive right to process an item. If it is released or lost before [Claim.Ack], the
// item is delivered again.
type Claim struct {
	*guard
	Item Item
}

// Claim waits for the next item.
func (q *Queue) Claim(ctx context.Context) (*Claim, error) { return q.claim(ctx, untilDeadline) }

// TryClaim is [Queue.Claim], but fails with [ErrTimeout] instead of waiting for an item.
func (q *Queue) TryClaim(ctx context.Context) (*Claim, error) { return q.claim(ctx, tryOnce) }

func (q *Queue) claim(ctx context.Context, wait waitMode) (*Claim, error) {
	var item *C.quorate_work_item_t
	defer C.quorate_work_item_free(&item)
	g, err := q.client.acquire(ctx, func(k *call, claim **C.quorate_lock_t) C.quorate_code_t {
		return C.quorate_work_queue_claim(q.handle.in(k), wait.timeout(k), k.cancel, claim, pin(k, &item), k.err)
	})
	if err != nil {
		return nil, err
	}
	// The claim needs the health check, which ends with the queue's handle.
	g.afterRelease = func() { runtime.KeepAlive(q.handle) }
	return &Claim{g, convertItem(item)}, nil
}

// Ack removes the item for good. After [ErrLockLost], another consumer may repeat the work. If the
// context ends first, call Ack again for the result.
func (c *Claim) Ack(ctx context.Context) error {
	return c.release(ctx, func(k *call) C.quorate_code_t {
		return C.quorate_claim_ack(c.handle.in(k), k.timeout, k.cancel, k.err)
	})
}

// Release returns the item to its queue. It does nothing after Ack, so it can be deferred.
func (c *Claim) Release(ctx context.Context) error { return c.unlock(ctx) }

// ReleaseOptions are the options of [Claim.ReleaseWith].
type ReleaseOptions struct {
	// Delay is the time until the item returns. The default is none, or the retry delay under [Queue.Run].
	Delay *time.Duration
	// Err is why the delivery has failed. Its text becomes the item's LastError, which keeps 1 KiB.
	Err error
}

// ReleaseWith is [Claim.Release] with a delay or an error. The delivery counts like any other. After
// [ErrInvalidArgument] the claim is still held.
func (c *Claim) ReleaseWith(ctx context.Context, options *ReleaseOptions) error {
	o := orZero(options)
	lastError := errorText(o.Err)
	return c.release(ctx, func(k *call) C.quorate_code_t {
		delay := C.int64_t(C.QUORATE_UNSET)
		k.setOptional(&delay, "Delay", o.Delay)
		return C.quorate_claim_release(c.handle.in(k), delay, k.optionalText(lastError), k.timeout, k.cancel, k.err)
	})
}

// Reject sets the item aside as a dead letter now, because no retry can help.
func (c *Claim) Reject(ctx context.Context, cause error) error {
	lastError := errorText(cause)
	return c.release(ctx, func(k *call) C.quorate_code_t {
		return C.quorate_claim_reject(c.handle.in(k), k.optionalText(lastError), k.timeout, k.cancel, k.err)
	})
}

// Postpone returns the item after a delay. This delivery does not count.
func (c *Claim) Postpone(ctx context.Context, delay time.Duration) error {
	return c.release(ctx, func(k *call) C.quorate_code_t {
		var milliseconds C.int64_t
		k.setOptional(&milliseconds, "the delay", &delay)
		return C.quorate_claim_postpone(c.handle.in(k), milliseconds, k.timeout, k.cancel, k.err)
	})
}

// Release opens a conditional queue, whatever its conditions. It fails with [ErrFailedPrecondition]
// if the queue has none.
func (q *Queue) Release(ctx context.Context) error {
	return q.client.await(ctx, func(k *call) C.quorate_code_t {
		return C.quorate_work_queue_release(q.handle.in(k), k.timeout, k.cancel, k.err)
	})
}

// QueueStatus has the counts of a work queue.
type QueueStatus struct {
	Ready   int64 // Items that wait for a consumer.
	Claimed int64 // Items that are claimed.
	Dead    int64 // Dead letters.
	Waiting int64 // Consumers that wait for an item.
	Open    bool  // Whether the queue hands out items.
	Delayed int64 // Items that wait for the end of a delay.
	Paused  bool  // Whether it is paused.
}

// Status reads the queue's counts.
func (q *Queue) Status(ctx context.Context) (*QueueStatus, error) {
	var status *C.quorate_work_queue_status_t
	defer C.quorate_work_queue_status_free(&status)
	err := q.client.await(ctx, func(k *call) C.quorate_code_t {
		return C.quorate_work_queue_status(q.handle.in(k), k.timeout, k.cancel, pin(k, &status), k.err)
	})
	return convertOptional(status, func(s *C.quorate_work_queue_status_t) QueueStatus {
		return QueueStatus{int64(s.ready), int64(s.claimed), int64(s.dead), int64(s.waiting), bool(s.open), int64(s.delayed), bool(s.paused)}
	}), err
}

// DeadLetters reads the first items that were set aside, up to a limit of 1 to 1,000.
func (q *Queue) DeadLetters(ctx context.Context, limit int) ([]Item, error) {
	return q.Items(ctx, "dead", limit)
}

// Items reads the first items in a state, which is "ready", "claimed", "delayed" or "dead", up to a limit
// of 1 to 1,000.
func (q *Queue) Items(ctx context.Context, state string, limit int) ([]Item, error) {
	var list *C.quorate_work_item_list_t
	err := q.client.await(ctx, func(k *call) C.quorate_code_t {
		return C.quorate_work_queue_items(q.handle.in(k), k.text(state), C.size_t(k.uint32(limit, "the limit")),
			k.timeout, k.cancel, pin(k, &list), k.err)
	})
	if err != nil {
		return nil, err
	}
	defer C.quorate_work_item_list_free(&list)
	return convertAll(list.items, list.item_count, convertItem), nil
}

// Retry makes a delayed item or a dead letter ready now. It reports whether the queue had the item.
func (q *Queue) Retry(ctx context.Context, id string) (found bool, err error) {
	var result C.bool
	err = q.client.await(ctx, func(k *call) C.quorate_code_t {
		return C.quorate_work_queue_retry(q.handle.in(k), k.text(id), k.timeout, k.cancel, pin(k, &result), k.err)
	})
	return bool(result), err
}

// Remove deletes an item in any state. It reports whether the queue had the item.
func (q *Queue) Remove(ctx context.Context, id string) (found bool, err error) {
	var result C.bool
	err = q.client.await(ctx, func(k *call) C.quorate_code_t {
		return C.quorate_work_queue_remove(q.handle.in(k), k.text(id), k.timeout, k.cancel, pin(k, &result), k.err)
	})
	return bool(result), err
}

// Pause delivers no item until [Queue.Resume]. Puts and running jobs go on.
func (q *Queue) Pause(ctx context.Context) error {
	return q.client.await(ctx, func(k *call) C.quorate_code_t {
		return C.quorate_work_queue_pause(q.handle.in(k), k.timeout, k.cancel, k.err)
	})
}

// Resume ends a pause.
func (q *Queue) Resume(ctx context.Context) error {
	return q.client.await(ctx, func(k *call) C.quorate_code_t {
		return C.quorate_work_queue_resume(q.handle.in(k), k.timeout, k.cancel, k.err)
	})
}

// RequeueDeadLetters moves the dead letters back into the queue, restarts their delivery counts and
// returns their number.
func (q *Queue) RequeueDeadLetters(ctx context.Context) (int64, error) {
	var count C.uint64_t
	err := q.client.await(ctx, func(k *call) C.quorate_code_t {
		return C.quorate_work_queue_requeue_dead_letters(q.handle.in(k), k.timeout, k.cancel, pin(k, &count), k.err)
	})
	return int64(count), err
}

// Purge deletes all items that are not claimed, including dead letters, and returns their number.
func (q *Queue) Purge(ctx context.Context) (int64, error) {
	var count C.uint64_t
	err := q.client.await(ctx, func(k *call) C.quorate_code_t {
		return C.quorate_work_queue_purge(q.handle.in(k), k.timeout, k.cancel, pin(k, &count), k.err)
	})
	return int64(count), err
}

// Reset allows new settings. Items stay, and a closed queue stays closed.
func (q *Queue) Reset(ctx context.Context) error {
	return q.client.await(ctx, func(k *call) C.quorate_code_t {
		return C.quorate_work_queue_reset(q.handle.in(k), k.timeout, k.cancel, k.err)
	})
}
