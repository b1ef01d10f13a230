// Groups of partitions, which their live workers divide among them.

package quorate

// #include <quorate.h>
import "C"

import (
	"context"
	"time"
	"unsafe"
)

// PartitionsOptions are the set of a group, and the settings of this program's workers.
type PartitionsOptions struct {
	// Count is the number of partitions, 1 to 16,384, which are named from "0" up. Without it, the
	// group has the names of [Partitions.Add].
	Count *int
	// TTL is how long after this program's death other workers take over. The default is 10 s.
	TTL time.Duration
	// Weight is the worker's share relative to the others: 1 to 65,535. The default is 100.
	Weight *int
	// Worker is a name that the worker keeps across restarts. A second live worker of that name stands by.
	Worker string
	// Grace is how long the partitions of a named worker stay unowned and wait for its return. With 0
	// they move at once. The default is 30 s.
	Grace *time.Duration
	// HandoverTimeout is how long a job may run after a handover was requested. It then loses its
	// partition, which passes on a TTL later. The default is 30 s.
	HandoverTimeout time.Duration
	// Limits end the hold of a partition. While their health check fails, the worker is not in the group.
	Limits *HoldLimits
	// Service and Address register the worker while it runs, as [Client.Register] does. A pick of that
	// service with a sticky key goes to the owner of the key's partition.
	Service, Address string
	// Instance has the options of that registration.
	Instance *InstanceOptions
}

func (o PartitionsOptions) native(k *call, limits *supervision) *C.quorate_partitions_options_t {
	to := new(C.quorate_partitions_options_t)
	C.quorate_partitions_options_init(to, C.sizeof_quorate_partitions_options_t)
	if o.Count != nil {
		to.count = C.int64_t(k.uint32(*o.Count, "Count"))
	}
	if o.Weight != nil {
		to.weight = C.int64_t(k.uint32(*o.Weight, "Weight"))
	}
	setDuration(&to.ttl_ms, k.ttl(o.TTL))
	to.worker = k.optionalText(o.Worker)
	k.setOptional(&to.grace_ms, "Grace", o.Grace)
	setDuration(&to.handover_timeout_ms, k.seconds("HandoverTimeout", o.HandoverTimeout))
	to.max_hold_ms, to.check = limits.native(k)
	to.service, to.address, to.instance = k.optionalText(o.Service), k.optionalText(o.Address), o.Instance.native(k)
	return to
}

// Partitions is a group of partitions. Each has one owner among the group's live workers.
type Partitions struct {
	client *Client
	handle *handle[*C.quorate_partitions_t]
	name   string
}

// Partitions returns a group without contacting a server.
func (c *Client) Partitions(name string, options *PartitionsOptions) (*Partitions, error) {
	o := orZero(options)
	limits, err := c.supervise(o.Limits)
	if err != nil {
		return nil, err
	}
	var group *C.quorate_partitions_t
	err = invoke(func(k *call) C.quorate_code_t {
		return C.quorate_partitions_open(c.handle.in(k), k.text(name), o.native(k, limits), &group, k.err)
	})
	if err != nil {
		limits.stop()
		return nil, err
	}
	owned := newHandle(group, func(p *C.quorate_partitions_t) { C.quorate_partitions_free(&p) })
	stopWith(limits, owned)
	return &Partitions{c, owned, name}, nil
}

// Name returns the group's name.
func (g *Partitions) Name() string { return g.name }

// Add adds partitions to a group without a count, all or none. A name has 1 to 128 bytes without
// control characters, and a group at most 10,000 names. Adding a name again changes nothing.
func (g *Partitions) Add(ctx context.Context, names ...string) error {
	return g.client.await(ctx, func(k *call) C.quorate_code_t {
		texts, count := k.texts(names)
		return C.quorate_partitions_add(g.handle.in(k), texts, count, k.timeout, k.cancel, k.err)
	})
}

// Remove removes partitions and their checkpoints from a group without a count, and stops their jobs.
func (g *Partitions) Remove(ctx context.Context, names ...string) error {
	return g.client.await(ctx, func(k *call) C.quorate_code_t {
		texts, count := k.texts(names)
		return C.quorate_partitions_remove(g.handle.in(k), texts, count, k.timeout, k.cancel, k.err)
	})
}

// PartitionOf returns the name of the partition that a pick with this sticky key goes to: the key's
// XXH3-64 modulo the count, or the key itself in a group of names.
func (g *Partitions) PartitionOf(key string) (string, error) {
	var name *C.quorate_text_t
	err := invoke(func(k *call) C.quorate_code_t {
		return C.quorate_partition_of(g.handle.in(k), k.key(key), size(key), &name, k.err)
	})
	return takeText(name), err
}

// Run joins the group as one worker, and calls job for each partition that it owns, through any
// outage. The job works until its partition is stopping. Its context ends only if the partition is
// lost, so that it can still save a checkpoint during a handover.
//
// An error or a panic is logged, and only that partition starts again, after 250 ms that double up to
// 30 s. A job that returns unasked starts again after 1 s.
//
// When ctx ends, all partitions are handed over, and Run returns nil after their jobs. It fails as
// [Queue.Run] does, and with [ErrConflict] if the group has another count.
func (g *Partitions) Run(ctx context.Context, job func(context.Context, *Partition) error) error {
	if job == nil {
		return nilJob()
	}
	loop := func(k *call, userData unsafe.Pointer) C.quorate_code_t {
		return C.quorate_partitions_run(g.handle.in(k), k.cancel, partitionJob, userData, k.err)
	}
	return g.client.runGuarded(ctx, loop, func(ctx context.Context, owned *guard, t turn) error {
		p := &Partition{guard: owned, index: int(C.quorate_partition_index(t.lock))}
		p.working, p.stop = context.WithCancel(ctx)
		go p.awaitStopping()
		return job(ctx, p)
	})
}

// Partition is the exclusive right to work on one partition of a group.
type Partition struct {
	*guard
	index   int
	working context.Context
	stop    context.CancelFunc
}

func (p *Partition) awaitStopping() {
	defer p.stop()
	// This fails only if the partition is lost or its job has returned, and both are a stop.
	_ = p.client.await(p.working, func(k *call) C.quorate_code_t {
		return C.quorate_partition_wait_stopping(p.handle.in(k), k.timeout, k.cancel, pin(k, new(C.bool)), k.err)
	})
}

// Index returns the partition's number, from 0, or -1 in a group of names.
func (p *Partition) Index() int { return p.index }

// IsStopping reports whether the job should return: a handover is requested, the worker is stopped,
// or the partition is lost. Unless it is lost, the next owner starts when the job has returned.
func (p *Partition) IsStopping() bool {
	p.handle.use(func(partition *C.quorate_lock_t) {
		if C.quorate_partition_is_stopping(partition) {
			p.stop()
		}
	})
	return p.working.Err() != nil
}

// Stopping returns a channel that is closed when the job should return.
func (p *Partition) Stopping() <-chan struct{} { return p.working.Done() }

// StopContext returns a context that ends when the job should return, for its calls that wait for work.
func (p *Partition) StopContext() context.Context { return p.working }

// Checkpoint returns the checkpoint as this job received or last saved it. It is nil if there is
// none, or after the job has returned.
func (p *Partition) Checkpoint() []byte {
	var checkpoint *C.quorate_text_t
	defer C.quorate_text_free(&checkpoint)
	p.handle.use(func(partition *C.quorate_lock_t) {
		// This cannot fail with a partition.
		C.quorate_partition_checkpoint(partition, &checkpoint, nil)
	})
	if checkpoint == nil {
		return nil
	}
	return goBytes(checkpoint.text, checkpoint.size)
}

// Save writes the checkpoint, of at most 16 KiB, that the partition's next job receives. It is fenced
// like Put, and also works during a handover.
func (p *Partition) Save(ctx context.Context, checkpoint []byte) error {
	return p.client.await(ctx, func(k *call) C.quorate_code_t {
		return C.quorate_partition_save(p.handle.in(k), k.bytes(checkpoint), size(checkpoint), k.timeout, k.cancel, k.err)
	})
}
