// Package gateway admits API requests: it authenticates, authorizes, limits and decodes them. It is
// HTTP middleware and not an interceptor, because Connect decompresses and decodes a body before
// interceptors run.
//
// Start with admit.go, which has the order of the checks. The other parts are:
//
//   - [Rates], [Decoder] and [Pacer], which limit a tenant's request rate, memory and CPU;
//   - [AgentEndpoint], which admits calls from other agents by their role, and takes the caller
//     from the header that the forwarding gateway set;
//   - stream.go and agent_stream.go, which turn each message on an SDK's or a gateway's stream
//     into a [Call] that passes the same checks as a plain request;
//   - [Services], which passes such calls to a cell's handlers;
//   - codec.go, which defines the JSON that requests may use.
//
// The rules for each procedure come from package wire. A procedure without a row is rejected for
// every API key, and [Mux] does not mount a service that has one. The package stores no keys or
// jobs: a [Directory] resolves keys, and handlers get the caller from [CallerFrom]. In a cluster,
// package forward sends admitted requests on.
//
// Invariants:
//
//   - A handler runs only with a caller that has the procedure's scope. The caller of a tenant's
//     procedure has a tenant, and the caller of an operator's procedure belongs to the platform.
//   - A secret is hashed as soon as it is read, and is never logged or forwarded.
//   - No header that agents trust is accepted from outside.
//   - Every rejection is written in the caller's own protocol.
package gateway
