// Package outbox submits jobs for the rows that an application wrote in its own PostgreSQL
// transactions. Start with [Relay.Run].
//
// A relay claims rows, submits each with its id as the idempotency key, and records the result. The
// key guarantees one job per row despite crashes and concurrent relays; a claim only avoids
// duplicate work. There is no cursor, so the order in which transactions commit does not matter.
//
// Idempotency keys expire. A claim therefore records that the row may have been sent. If the
// outcome stays unknown for as long as keys are kept, the row is left to an operator and not sent
// again.
//
// The rows of a sequence are sent in the order of insertion. While one of them is claimed or
// postponed, no relay claims the others.
//
// Tenants take turns, one batch at a time. A relay holds no transaction, lock or connection while
// it waits for Fairlead.
package outbox
