// Package client is the Go SDK for submitting and tracking Fairlead jobs. Start with [New] and
// [Client.Submit]. The worker SDK and the command line also connect through this package, with
// [Dial] and [NewHTTPClient].
//
// # Batching
//
// To submit a list of jobs, call [Client.SubmitAll].
//
// Concurrent calls to [Client.Submit] share requests. A call is sent immediately if no request is
// in flight, and otherwise joins the next one, up to 500 jobs or 1 MiB. Beyond 16 jobs, a request
// ends at 320 KiB. Each call gets its own result, and cancelling one does not affect the others.
//
// While more jobs wait than fit in a request, a second one is sent without waiting for the first.
// After a failed attempt, the tenant returns to one request at a time until none of its calls is
// waiting. See [Config.BatchesInFlight].
//
// Frequent submissions for all of a client's tenants share one stream (see [Streamed]). Calls never
// wait for the stream to open, and it closes when idle.
//
// # Retries
//
// Every submission has an idempotency key, supplied or generated, so retrying after a lost response
// returns the same job. Every mutation is either applied (a nil error), not applied, or of unknown
// outcome ([Error.Unknown]).
//
// Only the server's own rejections, such as an invalid argument, a missing permission or a reused
// idempotency key, are permanent. Such an [Error] has a Reason. Other failures, including a proxy's
// 401, 404 or error page, are retried for 30 s ([Config.RetryFor]). Retries use full jitter and
// honor the server's requested delay and the caller's context. A retry budget of about a tenth of
// new calls keeps them from doubling the load on a struggling cell.
//
// # API keys and tenants
//
// The API key is sent only to the configured address. Redirects are not followed, and unencrypted
// HTTP to another machine requires [Config.AllowPlain]. The key prints as asterisks.
//
// The API key determines the tenant, unless the caller names one with [Client.ForTenant]. The
// client stores nothing on disk.
package client
