// Package controlserver runs the control plane. It serves the administrative API, applies the
// control plane's log to the replicated state, authenticates API keys, and on the leader drives the
// cluster toward its recorded state.
//
// Start reading at server.go and run.go. Each API service is a small type over [Server], and so is
// each of the leader's background duties, such as placer, reconciler and recoverer. A type's
// methods are in files named after it. Services and duties share code through Server, and never
// call a handler. topology.go holds the differences between a cluster and fairlead dev.
//
// The package translates between the API and the log's commands, generates ids, secrets and join
// tokens, and delivers committed changes to the cells. Each cell has its own goroutine and every
// call has a timeout, so a hung cell delays only its own tenants' changes. Validation here merely
// saves a log entry; the state's checks are authoritative. Package reconcile decides what the
// leader does on its own, and package placement decides where tenants go.
//
// A leader's observations of agents, and its record of what cells have been sent, last for one
// term. They are never authoritative, unlike the state and the agents' own reports, so a new leader
// configures every cell again from the state.
//
// Migrations are declared and controlled here, and driven by [Config].Drive, which receives [Moves]
// while this replica leads. The state rejects any step that does not fit. Each cell of a migration
// is sent its part of the tenant's policy.
//
// Gateways can watch the routes on any replica. They receive all routes first, then deltas that are
// computed once for all watchers, and a heartbeat every second while the replica knows that it is
// current.
//
// Secrets are never stored. A secret appears only in the response that created it, and the state
// keeps its SHA-256. The process supplies Raft, the gateway, gossip and other agents through [Log],
// [Group], [Dialer], [Certifier] and the functions of [Config].
//
// A change to an organization, a tenant or an API key is acknowledged only after its commit, and
// for the first two only after the cells have it. Lookup stops finding a revoked key before the
// revocation is acknowledged. A cell never ends up with an outdated policy. It is not sent the
// policy of a tenant that is not yet staged there or is being removed, because that would open the
// tenant's lanes. A tenant changes cells only by a migration or a restore. Every requested change
// and every decision of the leader is in the audit log, except for the steps of migrations, which
// are in the migration's record. Reads that only the leader serves are linearizable.
package controlserver
