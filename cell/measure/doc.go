// Package measure keeps what a cell's leader observes: how long jobs wait and run, what tenants
// get against what they are entitled to, and whether their objectives are kept.
//
// It is fed in two ways. Events (a job is ready, starts, ends, is refused) cost a few additions.
// About once a second a round looks at every tenant, a few at a time, for what events cannot
// tell: jobs that still wait, shares, causes, and the slots that would be needed.
//
// Nothing here is logged or decides which job runs. A new leader starts empty, and says since when
// it knows.
//
// Invariants: counts are exact for the time they cover. Memory is bounded for each tenant and in
// all; at the bound the tenants that take most lose detail first, and each answer states its
// accuracy and its time. A job that waits beyond its objective is late before it starts.
//
// Time is an argument. A Cell is not safe for concurrent use; what it returns are copies.
package measure
