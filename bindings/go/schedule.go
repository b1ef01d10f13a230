// Running a job on a schedule, on one of several replicas.

package quorate

// #include <quorate.h>
import "C"

import (
	"context"
	"time"
	"unsafe"
)

// ScheduleOptions are the options of [Client.Schedule].
type ScheduleOptions struct {
	// Zone is the IANA name of a time zone, such as "Europe/London". The default is UTC.
	Zone string
	// Grace is how old the latest of the missed times may be and still run. 0 skips them all. The
	// default is 5 min.
	Grace *time.Duration
	// Overlap lets up to 8 runs go on at once. Otherwise a time that comes during a run counts as missed.
	Overlap bool
	// TTL is how long after this program's death another replica takes over. The default is 60 s.
	TTL time.Duration
	// Limits end a run that hangs.
	Limits *HoldLimits
}

func (o ScheduleOptions) native(k *call, limits *supervision) *C.quorate_schedule_options_t {
	to := new(C.quorate_schedule_options_t)
	C.quorate_schedule_options_init(to, C.sizeof_quorate_schedule_options_t)
	to.zone = k.optionalText(o.Zone)
	k.setOptional(&to.grace_ms, "Grace", o.Grace)
	to.overlap = C.int64_t(flag(o.Overlap))
	setDuration(&to.ttl_ms, k.ttl(o.TTL))
	to.max_hold_ms, to.check = limits.native(k)
	return to
}

// Schedule is a job that every replica runs on the same schedule. Each time falls to one of them.
type Schedule struct {
	client     *Client
	name, when string
	options    ScheduleOptions
}

// Schedule returns a schedule without contacting a server. when is a cron expression of five fields,
// or of six with seconds first; or a period such as "15m".
func (c *Client) Schedule(name, when string, options *ScheduleOptions) *Schedule {
	return &Schedule{c, name, when, orZero(options)}
}

// Name returns the job's name.
func (s *Schedule) Name() string { return s.name }

// Run calls job for each time that falls to this replica, through any outage. An error or a panic is
// logged and recorded, and the time is not repeated. A run starts again if an outage has caused its
// error, or if it is lost, which ends the job's context.
//
// When ctx ends, the runs in hand are finished, and Run returns nil. It fails as [Queue.Run] does.
func (s *Schedule) Run(ctx context.Context, job func(context.Context, *ScheduledRun) error) error {
	if job == nil {
		return nilJob()
	}
	limits, err := s.client.supervise(s.options.Limits)
	if err != nil {
		return err
	}
	defer limits.stop()
	loop := func(k *call, userData unsafe.Pointer) C.quorate_code_t {
		return C.quorate_run_schedule(s.client.handle.in(k), k.text(s.name), k.text(s.when), s.options.native(k, limits),
			k.cancel, scheduledJob, userData, k.err)
	}
	return s.client.runGuarded(ctx, loop, func(ctx context.Context, g *guard, t turn) error {
		return job(ctx, &ScheduledRun{g, time.UnixMilli(int64(t.scheduledMs)).UTC()})
	})
}

// ScheduledRun is the exclusive right to run a schedule's job for one time.
type ScheduledRun struct {
	*guard
	scheduled time.Time
}

// Scheduled returns the time that this run is for, in UTC.
func (r *ScheduledRun) Scheduled() time.Time { return r.scheduled }
