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
//   - echo: 64 callers, a call each, of JobService.Submit on a handler that answers at once. It is served by the same process with the same
//     settings, by the same HTTP server and handler options, and called through the same client construction with the same messages; what it
//     lacks is the gateway, the cell and the log.
//   - group commit: 64 writers append a record of a job's size to one file, a call each. While one fdatasync runs the next write gathers what came
//     in; a writer goes on when its record is durable. The file's blocks exist already. It is the least that a durable log of single submissions
//     can do.
//   - fdatasync: 4 KiB written into a file whose blocks exist, and made durable, over and over by one writer. The median is taken, before and after
//     what is compared with it.
//
// The log alone is group commit through Raft: one goroutine packs the records of the same 64
// writers into entries of control/consensus. It separates the cell's cost from its log's.
//
// # What is measured
//
//   - submit: 64 callers, a JobService.Submit each, with an idempotency key, through the gateway with an API key.
//   - SDK: the same callers through client.Submit, which coalesces.
//   - batches: the same callers, a SubmitBatch of 500 jobs each, with keys, over h2c.
//   - backlog: 50,000 waiting no-op jobs, leased, run and reported by one worker with 64 slots and 64 prefetch, from its start to its orderly end.
//   - start: 200 submissions a second, evenly, and an idle worker with 64 slots: from the call of client.Submit to the first line of the handler.
//
// The column cpu is the CPU time of both processes per operation. On a busy machine it is more
// reliable than the rates.
//
// # Profiles
//
// make profile runs each workload alone and prints the shares of the server's CPU time. It leaves
// the profiles in bin/profiles, for go tool pprof.
package bench
