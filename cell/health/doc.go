// Package health tracks a cell's failing attempts and its recent activity, for the health summary
// and its charts. Start with [Failures] and [Series].
//
// Every replica feeds them as it applies log entries, in the log's time, so a new leader continues
// where the previous one stopped. Nothing here is stored or affects scheduling, and no tenant's
// error text is retained.
package health
