package replay

import (
	"slices"
	"testing"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/engine"
	"github.com/fairlead/fairlead/cell/history/flight"
	"github.com/fairlead/fairlead/cell/sim/trace"
)

func TestAParkedJobIsNoDemandUntilItIsWoken(t *testing.T) {
	const second = cell.Instant(time.Second)
	for _, woken := range []bool{false, true} {
		var arrivals []time.Duration
		x := New(Window{}, func(j *trace.Job, _ int64) { arrivals = append(arrivals, j.Arrival) })
		at := func(n cell.Instant, e flight.Event) {
			e.At = n * second
			x.event(&e)
		}

		at(10, flight.Event{Kind: flight.Arrival})
		at(10, flight.Event{Kind: flight.Start})
		at(11, flight.Event{
			Kind: flight.End, Ran: time.Second,
			Outcome: uint8(engine.OutcomeRelease), State: uint8(engine.Delayed),
		})
		want := []time.Duration{0}
		if woken {
			at(70, flight.Event{Kind: flight.Woken})
			want = append(want, time.Minute)
		}
		x.Finish(flight.Position{At: 100 * second})

		if !slices.Equal(arrivals, want) {
			t.Errorf("jobs arrive at %v, want %v", arrivals, want)
		}
	}
}
