// The library's worker loops, which call the program's jobs.

package quorate

// #include <stdlib.h>
// #include <quorate.h>
//
// extern int32_t quorateGoLeaderJob(quorate_leadership_t *, void *);
// extern int32_t quorateGoWorkJob(quorate_lock_t *, quorate_work_item_t *, void *);
// extern int32_t quorateGoScheduledJob(quorate_lock_t *, int64_t, void *);
// extern int32_t quorateGoPartitionJob(quorate_lock_t *, void *);
import "C"

import (
	"context"
	"errors"
	"fmt"
	"math"
	"runtime/cgo"
	"strings"
	"unsafe"
)

// ownFailure is the result of a job whose error has no [Code].
const ownFailure = math.MaxInt32

// The C jobs, which take the user data of [runLoop].
var (
	leaderJob    = C.quorate_leader_job_t(C.quorateGoLeaderJob)
	workJob      = C.quorate_work_job_t(C.quorateGoWorkJob)
	scheduledJob = C.quorate_scheduled_job_t(C.quorateGoScheduledJob)
	partitionJob = C.quorate_partition_job_t(C.quorateGoPartitionJob)
)

// turn has the arguments of a C job. The library frees them when that returns.
type turn struct {
	lock        *C.quorate_lock_t
	item        *C.quorate_work_item_t
	scheduledMs C.int64_t
}

//export quorateGoLeaderJob
func quorateGoLeaderJob(leadership *C.quorate_leadership_t, userData unsafe.Pointer) C.int32_t {
	return turn{lock: (*C.quorate_lock_t)(unsafe.Pointer(leadership))}.take(userData)
}

//export quorateGoWorkJob
func quorateGoWorkJob(claim *C.quorate_lock_t, item *C.quorate_work_item_t, userData unsafe.Pointer) C.int32_t {
	return turn{lock: claim, item: item}.take(userData)
}

//export quorateGoScheduledJob
func quorateGoScheduledJob(run *C.quorate_lock_t, scheduledMs C.int64_t, userData unsafe.Pointer) C.int32_t {
	return turn{lock: run, scheduledMs: scheduledMs}.take(userData)
}

//export quorateGoPartitionJob
func quorateGoPartitionJob(partition *C.quorate_lock_t, userData unsafe.Pointer) C.int32_t {
	return turn{lock: partition}.take(userData)
}

func (t turn) take(userData unsafe.Pointer) C.int32_t {
	return (*cgo.Handle)(userData).Value().(func(turn) C.int32_t)(t)
}

// loopCall calls a C function that blocks with k.cancel, and gives it one of the C jobs and userData.
type loopCall func(k *call, userData unsafe.Pointer) C.quorate_code_t

// runLoop runs a worker loop, which calls work for each turn, and cancels it when ctx ends.
func runLoop(ctx context.Context, loop loopCall, work func(turn) C.int32_t) error {
	var opened *C.quorate_cancel_t
	if err := invoke(func(k *call) C.quorate_code_t { return C.quorate_cancel_open(&opened, k.err) }); err != nil {
		return err
	}
	defer C.quorate_cancel_free(&opened)
	cancel := lentHandle(opened)
	defer cancel.loan.end()
	forwardEnd := func() {
		if ctx.Err() != nil {
			cancel.use(func(p *C.quorate_cancel_t) { C.quorate_cancel_fire(p) })
		}
	}
	// AfterFunc alone could be late, and let another turn start after the context has ended.
	defer context.AfterFunc(ctx, forwardEnd)()
	forwardEnd()
	worker := cgo.NewHandle(func(t turn) C.int32_t {
		defer forwardEnd()
		return work(t)
	})
	defer worker.Delete()
	return invoke(func(k *call) C.quorate_code_t {
		k.cancel = opened
		return loop(k, unsafe.Pointer(pin(k, &worker)))
	})
}

// guardedJob is the program's job under the guard of a turn.
type guardedJob func(context.Context, *guard, turn) error

// runGuarded is runLoop for the loops that store the error of a job.
func (c *Client) runGuarded(ctx context.Context, loop loopCall, job guardedJob) error {
	return runLoop(ctx, loop, func(t turn) C.int32_t {
		code, err := c.takeTurn(ctx, t, job)
		if err != nil {
			text := C.CString(errorText(err))
			defer C.free(unsafe.Pointer(text))
			C.quorate_job_set_error(t.lock, text)
		}
		return code
	})
}

// takeTurn calls a job with the lent guard, and returns its result for the library and its error. The
// job's context has the values of the loop's, but ends only with the guard: the library decides what
// a stop means for the turns in hand.
func (c *Client) takeTurn(loop context.Context, t turn, job guardedJob) (C.int32_t, error) {
	lent := lentHandle(t.lock)
	defer lent.loan.end()
	g, err := c.newGuard(lent)
	if err != nil {
		return C.QUORATE_CLOSED, err
	}
	defer g.finish()
	ctx, cancel := g.Context(context.WithoutCancel(loop))
	defer cancel()
	code := C.int32_t(ownFailure)
	err = isolated("the job", func() error {
		err := job(ctx, g, t)
		if errors.Is(err, context.Canceled) && g.IsLost() {
			code = C.QUORATE_LOCK_LOST
		} else {
			code = jobCode(err)
		}
		return err
	})
	return code, err
}

// jobCode returns the number of an error's code, by which the library recognizes an outage.
func jobCode(err error) C.int32_t {
	if err == nil {
		return C.QUORATE_OK
	}
	if code, ok := errors.AsType[Code](err); ok {
		for number := C.int32_t(1); number <= C.QUORATE_INTERNAL; number++ {
			if C.GoString(C.quorate_code_name(number)) == string(code) {
				return number
			}
		}
	}
	return ownFailure
}

// errorText describes an error of the program without a NUL. Sprint survives a panic in its method.
func errorText(err error) string {
	if err == nil {
		return ""
	}
	return strings.ReplaceAll(fmt.Sprint(err), "\x00", "\uFFFD")
}

func nilJob() error { return newError(ErrInvalidArgument, "the job is nil", "pass a function") }
