package engine_test

import (
	"strings"
	"testing"

	"github.com/fairlead/fairlead/cell/engine"
)

// A log follows its outcome, which may already have cost the job its payload and details.
func TestLogOfATrimmedJobIsMarkedAsDropped(t *testing.T) {
	for _, keep := range []bool{false, true} {
		x := historyCell(t, func(l *engine.Limits) {
			l.KeepFailures, l.FinishedBytesMax = keep, 4<<10
		})
		f := linked(1, nil)
		f.Spec.Content = engine.Parts{Payload: logOf(strings.Repeat("x", 8<<10)).Text}.Pack()
		x.must(f)
		x.must(&engine.GrantFact{ID: f.ID})
		token := x.s.Job(f.ID).Lease.Token
		x.must(&engine.OutcomeFact{ID: f.ID, Token: token, Kind: engine.OutcomeFatal, Error: "no"})
		if !x.s.Job(f.ID).Dropped {
			t.Fatal("the job still has its payload")
		}
		x.entry(&engine.Entry{Facts: []engine.Fact{
			&engine.LogFact{ID: f.ID, Token: token, Log: logOf("why")},
		}})
		if log := x.s.Job(f.ID).Attempts()[0].Log; log.Dropped != keep || log.Bytes() != 0 {
			t.Errorf("KeepFailures is %v, and the log is %+v", keep, log)
		}
	}
}
