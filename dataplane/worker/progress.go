package worker

import (
	"context"
	"sync/atomic"

	"github.com/fairlead/fairlead/cell"
	fairleadv1 "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// Progress reports how far the attempt that ctx is of has come: a fraction from 0 to 1, and a text
// for people, of which 256 bytes are kept. It makes no call, so report as often as you like: the
// latest goes with the next extension of the lease, within 3 seconds. Outside an attempt it does
// nothing.
func Progress(ctx context.Context, fraction float64, text string) {
	if latest, ok := ctx.Value(progressKey{}).(*progress); ok {
		p := cell.NewProgress(fraction, text)
		latest.Store(&fairleadv1.Progress{Fraction: p.Fraction, Text: p.Text})
	}
}

type progressKey struct{}

// progress is what a handler last reported.
type progress = atomic.Pointer[fairleadv1.Progress]
