// Package lint enforces the source rules that general linters do not cover.
//
// Start at the table in layers.go. Every package has a row that says whether it is pure or an edge,
// which project packages it may import and, if it is pure, which others. The table is checked
// against the architecture rules, and the source tree against the table:
//
//   - A pure package has no goroutine, channel, select, lock, context, wall clock, randomness, I/O,
//     init or mutable global, and iterates over a map only if the order is unobservable.
//   - Edges in different folders meet only in cmd/fairlead, e2e and tests. The simulator imports no
//     edge. Raft and memberlist have one importer each.
//   - The ledger and the generated users import no package of the server, and can read no file.
//   - A stored enumeration or bit set widens only with a feature level: see stored.txt.
//   - Only replay.go and stored.go name a feature level under the minimum.
//   - Every package has a descriptive name and one package comment in the usual form.
//   - Tests do not sleep outside synctest bubbles, and no committed file refers to the machine that
//     it was written on.
//
// A package without a row is an error that names the row to add. Each check has a test that shows
// it catching a violation.
package lint
