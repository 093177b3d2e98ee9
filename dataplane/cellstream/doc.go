// Package cellstream carries a gateway's calls to a cell's leader on one long-lived connection.
// All calls that are ready share a write, which makes each far cheaper than an HTTP request.
//
// Start with [Client.Call] and [Server.Serve]. A stream is an HTTP/1.1 upgrade on the agents' port,
// and frame.go defines what follows it. The package checks no permissions and knows nothing of
// leaders or migrations: it moves requests and responses.
//
// Invariants:
//
//   - A reader never waits for a call or a limit, so a tenant that is held up delays no other.
//   - A writer takes turns among tenants and splits large messages, so that a message waits for at
//     most one piece of each other tenant.
//   - A call that fails with [ErrNotSent] has not reached a handler and never will. After any other
//     error its outcome is unknown.
//   - A handler's context ends when its caller gives up, its deadline passes or the stream breaks.
package cellstream
