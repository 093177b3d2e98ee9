// Package admit is the door of a cell: what may enter it.
//
// It owns the bounds on one job and on one worker's call, their defaults, and the typed refusals.
// An [Allowance] decides by a tenant's rates and quotas, for the leader and for trials alike. What
// was used of them is the engine's to keep, and so is the backlog.
package admit
