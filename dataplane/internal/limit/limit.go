// Package limit provides the keyed building blocks of the gateway's and the forwarder's limits:
// [Buckets] for rates, [Counts] for resources in use, and [FairQueue] for sharing a fixed capacity.
//
// The package only does the accounting. Its callers own each limit's name, default and error.
// Buckets and Counts have no lock, because most limits check several of them in one critical
// section.
package limit

import (
	"context"
	"time"
)

// Sleep waits for d. It returns false if ctx ends first.
func Sleep(ctx context.Context, d time.Duration) bool {
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-t.C:
		return true
	case <-ctx.Done():
		return false
	}
}
