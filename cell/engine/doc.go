// Package engine is a cell's replicated state machine. It owns the cell's jobs, leases, idempotency
// keys, policies, scheduler accounts and cost estimates. Start with [State.Apply] in apply.go.
//
// Apply depends only on the state and an [Entry]: time, ids, random numbers and scheduling
// decisions all arrive in the entry. Apply validates and charges but never chooses. Package leader
// has already chosen, based on the same state. A fact whose preconditions fail is rejected with a
// typed result and changes nothing.
//
// A job's life cycle, defined in transition.go, is:
//
//	accepted -> (delayed ->) ready -> leased -> succeeded | failed | cancelled | expired | quarantined
//
// All state is limited: see [Limits]. An entry does work proportional to its facts, plus at most
// Limits.TimersPerEntryMax timers and as many key expiries. Nothing of a job remains after its
// retention and its idempotency key's window.
//
// A State is not safe for concurrent use. Its owner holds one lock around Apply, reads and
// [Snapshot.Encode].
//
// # Terms
//
//   - A fact is one command in an entry.
//   - A live job is unfinished. A pinned job is finished, but another job may read its result.
//   - Held memory or disk space cannot be evicted.
//   - A parked job has given up its slot, because its handler waits for other jobs or a wake-up.
//   - A post is a job that delivers a webhook.
//   - To touch a record is to announce a change, so that a snapshot in progress saves the old value
//     and a migration sends the new one. To mark a record is to tell only the migration.
//   - To arm or disarm a job is to set or remove its timer.
//   - To own a part of a job or lane is to replace the shared empty part with a writable one.
//
// # Migration
//
// A lane can migrate between cells; modes.go explains why it is never open in two. The mover tracks
// the lane at the source, which numbers its changes, and stages it at the destination. It applies
// the output of [State.Export] there as ImportFacts, in the order of the destination's [Cursor]. It
// then fences the source, which stops all changes as of that entry, and opens the destination once
// the source has given the lane up. Each lane has its own jobs, timers and keys, so fencing and
// opening do not slow down with the number of jobs. A lane that is not open accepts no requests,
// fires no timers and expires no keys. Equal content has the same digest in any cell.
//
// # Invariants
//
// [State.Check] verifies that:
//
//   - A job is in exactly one state, and is counted once by its lane and once by the cell.
//   - Only a leased job has a live lease.
//   - The leased count of a tenant or concurrency key equals its number of live leases.
//   - A lane's live jobs and bytes are the sums over its jobs.
//   - An idempotency key refers to one job.
//   - Only the head of a sequence can be ready or leased, and one job waits under a unique key.
//   - Timers match the jobs' states exactly, and fire only in open lanes that are not on hold.
//   - Each changed record of a tracked lane has one number, that of its last change.
//   - Time never goes back.
//
// # Memory
//
// A cell holds millions of jobs and keys, so records are small and have few pointers. Jobs share
// their settings ([JobSpec]). Backlogged jobs and the keys of finished jobs are stored in
// pointer-free slabs, delayed jobs are frozen, and a live job's key is only an index slot. Indexes
// and lists grow and shrink a page at a time. Large payloads stay on disk: see stored.go.
//
// # Files
//
//   - A job's path, in order: precheck.go, apply_submit.go, apply_grant.go, apply_charge.go,
//     apply_outcome.go.
//   - The state: state.go, directory.go, tenant.go, lane.go, jobstore.go, job.go, totals.go.
//   - Core: entry.go, apply.go, apply_policy.go, transition.go, timers.go, checkpoint.go,
//     start.go, attempts.go, history.go, hold.go.
//   - The rules that only stored logs select: replay.go.
//   - Retention and idempotency keys: finished.go, pin.go, stranded.go, keys.go, keyset.go,
//     keyparent.go.
//   - Dependencies, job batches and callbacks: links.go, batch.go, post.go, object.go.
//   - A handler's waits: wait.go, wait_apply.go, wait_check.go, wait_index.go, children.go.
//   - Sequences and unique keys: ordering.go, unique.go, otherclass.go.
//   - Migration: modes.go, modes_stage.go, move.go, track.go, export.go, import.go, digest.go,
//     credit.go.
//   - Encoding: wire.go, codec.go, fields.go, records.go, portable.go, content.go.
//   - Snapshots: snapshot.go, restore.go, restore_read.go, restore_build.go.
//   - Storage: stored.go, chunk.go, slabs.go, frozen.go, keyruns.go, shape.go.
//   - Verification: check.go, inspect.go, hash.go.
package engine
