// Package limit provides the keyed building blocks of the gateway's and the forwarder's limits:
// [Buckets] for rates, [Counts] for resources in use, and [FairQueue] for sharing a fixed capacity.
//
// The package only does the accounting. Its callers own each limit's name, default and error.
// Buckets and Counts have no lock, because most limits check several of them in one critical
// section.
//
// It also has the helpers for retrying that those packages share with the Go SDK.
package limit

import (
	"io"
	"sync/atomic"
	"time"
)

// Backoff returns the delay after the nth consecutive failure, counting from 1. It doubles from
// first up to most.
func Backoff(n int, first, most time.Duration) time.Duration {
	delay := first
	for ; n > 1 && delay < most; n-- {
		delay *= 2
	}
	return min(delay, most)
}

// Notify wakes the receiver of c, which has a capacity of 1, without blocking. A busy receiver sees
// the signal later.
func Notify(c chan<- struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

// ActivityReader sets Heard whenever a read returns, so that a large message on a slow link does
// not count as silence.
type ActivityReader struct {
	io.Reader
	Heard *atomic.Bool
}

func (r ActivityReader) Read(p []byte) (int, error) {
	n, err := r.Reader.Read(p)
	r.Heard.Store(true)
	return n, err
}
