// Package budget implements the arithmetic of budgets: the units that a job takes ([Table]),
// whether a cell's share has capacity ([Meter]), and how the control plane divides budgets among
// cells ([Divider]). [Throttle] pauses and probes a destination that rejects most jobs.
//
// It does not order jobs. The scheduler keeps a waitlist for each budget.
//
// Invariants: a job starts only if the units held in its cell, or started there within the last
// period, stay within the cell's share. A share is raised only by units that no other cell may use
// or has used within the period. All cells together therefore never exceed the limit in any period,
// even if messages are late or lost. A budget that is settled by use holds on average instead: a
// large job, or usage beyond what a job took, can exceed it, and later starts wait until that is
// paid off.
//
// The package is pure and not safe for concurrent use.
package budget
