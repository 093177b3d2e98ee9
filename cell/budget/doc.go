// Package budget is the arithmetic of budgets: what a job takes of them ([Table]), whether a cell's
// share has room ([Meter]), and how control divides a budget over cells ([Divider]).
//
// It does not know who is next: the scheduler keeps a line for each budget.
//
// Invariants: a job starts only if the units that started in its cell within the period before, or
// that are held there, stay within the cell's share. A share is raised only by units that no other
// cell may use or has used within the period. So all cells together never exceed the limit, in any
// period, whichever messages are late or lost.
//
// The package is pure and not safe for concurrent use.
package budget
