// Package worker is the Go SDK for running jobs. A worker leases jobs from a cell, runs their
// handlers and reports the outcomes.
//
// Add handlers to a [Registry], then call [New] and [Worker.Run]. [HandleOperation], [Handle] and
// [HandleResult] register typed handlers, [Exec] runs a program for each job, and [HTTP] posts each
// job to a URL. [ConfigFromEnv] reads the settings from the environment.
// [Execute] runs one task without a server, for tests. A long job saves its progress with
// [Task.Checkpoint] or [Iterate]. It waits for children with [Task.WaitFor], and for a person with
// [Task.Wait], without holding a slot.
//
// # Protocol
//
// Leases and outcomes share one long-lived stream, or fall back to unary calls; see [Connect].
//
// Outcomes are reported as soon as they exist. Each Report also requests as many jobs as the worker
// will have capacity for, so a busy worker needs no other call. A stream carries several Reports at
// once. Without one, outcomes wait for the Report in flight and go with the next.
//
// The worker keeps a Lease open while it has capacity that no Report is about to fill, and whenever
// a Report requested jobs and got none. If a response is lost, the worker resends the call with the
// same sequence number and the cell replays the response. A separate unary call extends all leases
// three times per lease duration.
//
// # Several cells
//
// If the server allows it, a worker that is not pinned is shared: the gateway fills its Lease with
// jobs from any cell. The worker sends each cell's outcomes and extensions separately, so that a
// slow cell delays no other. An outcome that is unconfirmed after 250 ms frees its slot and is
// retried until its cell accepts it. A shared worker prefetches only right after a short job, and
// releases a job that has waited a second for a slot.
//
// # Guarantees
//
//   - The worker leases only operations that have a handler. It requests no more than slots plus
//     prefetch jobs and keeps at most 1,000 further outcomes, which limits its memory regardless of
//     the cells or the network.
//   - Unless it is fixed, the prefetch adapts to throughput ([Config.PrefetchTime]), and jobs that
//     wait too long for a slot are released.
//   - Each lease is reported once. A job that never started or was interrupted by shutdown is
//     released without using an attempt. A revoked lease's outcome is discarded. An expired lease's
//     outcome is reported, and the cell decides whether to accept it.
//   - A handler's context is cancelled with a cause: [ErrCancelled], [ErrLeaseLost], [ErrTimedOut]
//     or [ErrShutdown].
//   - A panic or runtime.Goexit in a handler fails only that job.
//   - When Run's context ends, leasing stops, unstarted jobs are released, and running jobs get
//     until the drain timeout. Run returns once everything is reported.
//
// The worker does not interpret payloads beyond decoding JSON, and keeps no state on disk. It
// cannot stop a handler that ignores its context. Such a handler keeps its slot and is abandoned at
// shutdown ([ErrAbandoned]). After its timeout and [Config.TimeoutGrace], its attempt fails and its
// stack is logged. When half of the slots are stuck, Run ends with [ErrStuck].
package worker
