// Package bench measures a cell's speed relative to the machine's limits.
//
// A run prints one table:
//
//	go test -run '^$' -bench Speed -benchtime 1x ./e2e/bench
//
// Each ratio is the median of five interleaved rounds, so that background load affects both sides
// equally. Where possible, the sides alternate every quarter of a second. State directories are
// below TMPDIR, which must be on a real disk, because fsync costs nothing in memory.
//
// # Layout
//
// The server is this test binary in a second process. It runs the control plane, a cell and the
// gateway with the settings of fairlead dev. Callers and workers run in the benchmark's process.
// Each measurement gets a fresh server.
//
// # The limits
//
//   - echo: 64 callers call JobService.Submit on a handler that responds immediately. The process,
//     HTTP server, client and messages are the real ones, without the gateway, cell and log.
//   - group commit: 64 writers append job-sized records to one preallocated file, and each waits
//     until its record is durable. Records that arrive during an fdatasync share the next one. This
//     is the minimum work for a durable log of single submissions.
//   - fdatasync: the median time for one writer to write and sync 4 KiB in a preallocated file,
//     measured before and after the workload.
//
// The log alone is group commit through Raft: one goroutine packs the records of the same 64
// writers into entries of control/consensus. It separates the cell's cost from its log's.
//
// # Workloads
//
//   - submit: 64 callers call JobService.Submit through the gateway, with an API key and
//     idempotency keys.
//   - SDK: the same callers use client.Submit, which coalesces calls.
//   - batches: the same callers send batches of 500 jobs with idempotency keys, over h2c.
//   - backlog: one worker with 64 slots and a prefetch of 64 runs 50,000 queued no-op jobs. It is
//     timed from its start until it has drained.
//   - start: the time from client.Submit to the start of the handler, for 200 evenly spaced
//     submissions per second and an idle worker with 64 slots.
//
// The column cpu is the CPU time of both processes per operation. On a busy machine it is more
// reliable than the rates.
//
// # Profiles
//
// make profile runs each workload alone and prints the shares of the server's CPU time. It leaves
// the profiles in bin/profiles, for go tool pprof.
package bench
