// Commands for partitions.

package main

import (
	"context"
	"strconv"
	"sync/atomic"

	"quorate.io/quorate"
)

func init() {
	define(map[string]operation{
		"run_partitions": runPartitions,
		"stop_partitions": func(_ context.Context, a arguments, _ fields) {
			named[context.CancelFunc](a, "run")()
		},
		"add_partitions": func(ctx context.Context, a arguments, _ fields) {
			check(group(a, quorate.PartitionsOptions{}).Add(ctx, a.list("names")...))
		},
		"remove_partitions": func(ctx context.Context, a arguments, _ fields) {
			check(group(a, quorate.PartitionsOptions{}).Remove(ctx, a.list("names")...))
		},
		"partition_of": func(_ context.Context, a arguments, out fields) {
			out.set("value", must(group(a, quorate.PartitionsOptions{}).PartitionOf(a.needed("key"))))
		},
	})
}

func group(a arguments, options quorate.PartitionsOptions) *quorate.Partitions {
	options.Count = a.optionalInt("count")
	return must(client(a).Partitions(a.needed("name"), &options))
}

func runPartitions(ctx context.Context, a arguments, out fields) {
	partitions := group(a, quorate.PartitionsOptions{
		TTL:             a.ttl(),
		Weight:          a.optionalInt("weight"),
		Worker:          nonZero(a, "worker", a.text),
		Grace:           a.optionalDuration("grace_ms"),
		HandoverTimeout: nonZero(a, "handover_timeout_ms", a.duration),
		Service:         a.text("service"),
		Address:         a.text("address"),
	})
	prefix, save := a.needed("prefix"), a.bytes("save")
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	bind(a, stop)
	var calls, saved atomic.Int64
	check(partitions.Run(ctx, func(ctx context.Context, partition *quorate.Partition) error {
		calls.Add(1)
		index, checkpoint := "none", "none"
		if partition.Index() >= 0 {
			index = strconv.Itoa(partition.Index())
		}
		if value := partition.Checkpoint(); value != nil {
			checkpoint = string(value)
		}
		if _, err := partition.Put(ctx, prefix+partition.Name(), []byte(index+":"+checkpoint), nil); err != nil {
			return err
		}
		for !partition.IsStopping() {
			<-partition.Stopping()
		}
		err := partition.Save(ctx, save)
		if err == nil {
			saved.Add(1)
		}
		return err
	}))
	out.set("calls", calls.Load(), "saved", saved.Load())
}
