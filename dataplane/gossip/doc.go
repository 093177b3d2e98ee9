// Package gossip discovers a cluster's agents and detects failed ones. It is the only package that
// uses memberlist. Start reading at [Open].
//
// It tracks liveness, each agent's load and addresses, and the gossip encryption keys. Gossip
// carries only hints: it never decides ownership, epochs, leadership or the membership of a log.
//
// The package guarantees the following:
//
//   - Every packet is encrypted and labeled with the cluster's ID. An agent that reports another
//     cluster is rejected even if it has the keys.
//   - An agent's metadata fits [MetaBytesMax]. [Open] rejects more, since memberlist would panic.
//   - A partition of any length heals, because seeds that are not alive are retried indefinitely.
//     memberlist alone gives up after 30 seconds.
//   - A restarted agent can reclaim its name, even at a new address, once it has been dead for a
//     while.
package gossip
