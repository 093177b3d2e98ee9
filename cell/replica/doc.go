// Package replica runs one replica of a cell. It owns the lock over the state machine (package
// engine) and its leader (package leader), the goroutine that seals log entries, leadership,
// snapshots, the clock and the disk check. It makes no scheduling decisions and knows no API
// messages.
//
// [Replica.Do] logs a call. Calls collect in an inbox while an entry is in flight, and the next
// entry is sealed from all of them (group commit). A call is answered only after its entry is
// durable and applied. After a full entry the next is sealed at once, so that disk and CPU overlap.
//
// [Replica.View] and [Replica.Scan] run a function under the lock, [Replica.Read] confirms
// leadership, and [Replica.Stats] has the counters. Features attach themselves through [Hooks].
//
// Large payloads stay in the log and the snapshot. [Replica.Load] reads them without the lock.
//
// Start with the run loop in replica.go, then read apply.go and hooks.go.
package replica
