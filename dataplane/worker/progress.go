package worker

import (
	"context"
	"sync/atomic"

	"github.com/fairlead/fairlead/cell"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// Progress reports the progress of ctx's attempt as a fraction from 0 to 1 and a message, which is
// truncated to 256 bytes. It does no I/O, so call it as often as you like: the latest value is sent
// with the next lease extension, within 3 seconds. Outside an attempt it does nothing.
func Progress(ctx context.Context, fraction float64, text string) {
	if latest, ok := ctx.Value(progressKey{}).(*progress); ok {
		p := cell.NewProgress(fraction, text)
		latest.Store(&pb.Progress{Fraction: p.Fraction, Text: p.Text})
	}
}

// addProgress adds how far the attempt got to any outcome but a success.
func (a *attempt) addProgress(outcome *pb.Outcome) {
	if outcome.GetSuccess() == nil {
		outcome.Progress = a.progress.Load()
		outcome.Stepped = a.checkpoints.stepped.Load()
	}
}

type progressKey struct{}

// progress holds a handler's latest progress report.
type progress = atomic.Pointer[pb.Progress]
