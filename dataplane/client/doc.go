// Package client is the Go SDK for submitting jobs to Fairlead and following them.
//
// It owns the caller's side of JobService: how a job is written down, when a call is repeated, and how a refusal reads in Go. It also
// owns how any Go program of Fairlead reaches a server ([Dial], [NewHTTPClient]), which the worker and the command line use.
//
// [Client.Submit] is cheap under concurrency: calls made while a batch is in flight wait for the next one and travel together, at most
// 500 jobs or 1 MiB at once; a call that finds nothing in flight leaves at once. Each call has its own answer, and giving up on one
// leaves the others alone.
//
// Frequent submissions of all of a client's tenants share one stream ([Streamed]). No call waits for it,
// and it ends by itself when it is idle.
//
// These hold:
//
//   - Every submission carries an idempotency key, the caller's or one made here, so that a submission whose answer was lost is safe to
//     repeat: it returns the same job.
//   - Every mutation ends as applied (nil), not applied, or unknown ([Error.Unknown]).
//   - Only what the server itself says is definite (a bad argument, a missing permission, a used key) and never repeated: such an [Error] has
//     a Reason. Everything else is repeated for 30 s ([Config.RetryFor]), also when a proxy in front of the server answers 401, 404 or a page
//     in the meantime: with full jitter, not before the time the server asked for, within the caller's context and within a budget of
//     about a tenth of the fresh calls, so that a cell in trouble does not get its callers' load twice.
//   - The token goes only to the address it was given for: redirects are not followed, and plain HTTP to another machine is refused
//     unless asked for. It prints as asterisks.
//
// It refuses to choose a tenant: the key decides that, or the caller with [Client.ForTenant]. It keeps
// nothing on disk.
package client
