// Package quorate is the Go SDK of Quorate: service discovery, client-side load balancing, locks,
// elections, work queues, schedules, partitions, barriers, live configuration and a key-value store.
// It embeds the Rust client through cgo.
//
// [Open] one [Client] for the whole program, and close it before the program exits. Go has no exit
// hooks, so without [Client.Close] instances and locks stay until their TTL expires.
//
// These conventions hold throughout:
//
//   - Every method is safe for concurrent use.
//   - A call that waits takes a context, whose deadline is its timeout. It occupies no thread while
//     it waits. Cancelling it leaves nothing behind, even at the moment of a grant.
//   - The Run of an election, queue, schedule or group of partitions occupies a thread, and at most one
//     more for each job that it runs at once. A job's guard is valid until the job returns.
//   - A call that releases something starts even if its context is done, and continues in the
//     background when the context ends.
//   - The garbage collector never releases a lock, lease or registration.
//   - Options are a pointer to a struct. Nil and zero fields select the defaults.
//   - A lookup that finds nothing returns nil and no error.
//   - Errors are of type [*Error]. Test their [Code] with [errors.Is].
package quorate
