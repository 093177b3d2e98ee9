package flight

import (
	"encoding/hex"
	"reflect"
	"slices"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/fairlead/fairlead/cell"
)

func TestEventsRoundTripAndCorruptionIsDetected(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		sources := append(rapid.SliceOfN(rapid.Make[Source](), 1, 3).Draw(t, "sources"), Source{})
		var b Builder
		for range 2 {
			// Make fills every field, so one that the format lacks fails here.
			want := rapid.SliceOfN(rapid.Make[Event](), 1, 5).Draw(t, "events")
			for i := range want {
				e := &want[i]
				e.Kind, e.Source = e.Kind%Lane+1, rapid.SampledFrom(sources).Draw(t, "source")
				e.Lane.Class %= 3
				e.Budgets = "" // not recorded: replays have no budgets
				if e.Kind != Arrival {
					e.Expected, e.Overhead = 0, 0
				}
				e.Keys = append([]cell.ConcurrencyKey(nil), e.Keys...)
				for _, d := range []*time.Duration{&e.Ready, &e.Ran, &e.Deadline} {
					*d = d.Truncate(time.Microsecond)
				}
				b.Advance(e.Position)
				b.Add(e)
			}
			block := b.Seal()
			var sealed []Event
			err := block.Events(func(e *Event) { sealed = append(sealed, *e) })
			if err != nil || !reflect.DeepEqual(sealed, want) {
				t.Fatalf("the sealed block has %+v, want %+v: %v", sealed, want, err)
			}

			for i := range want {
				want[i].Plan, want[i].Generation = "", 0
			}
			stored := block.Bytes
			if got := events(t, stored); !reflect.DeepEqual(got, want) {
				t.Fatalf("got %+v, want %+v", got, want)
			}
			at := rapid.IntRange(0, len(stored)-1).Draw(t, "at")
			stored[at] ^= 4
			for _, bad := range [][]byte{stored, stored[:at]} {
				if _, err := Parse(bad); err == nil {
					t.Fatalf("damage at byte %d was not found", at)
				}
			}
		}
	})
}

func events(t rapid.TB, stored []byte) (all []Event) {
	b, err := Parse(stored)
	if err == nil {
		err = b.Events(func(e *Event) { all = append(all, *e) })
	}
	if err != nil {
		t.Fatal(err)
	}
	return all
}

func sample() Block {
	var b Builder
	b.Advance(Position{1, 2})
	b.Add(&Event{
		Source: Source{cell.Lane{Tenant: "a", Class: cell.ClassBatch}, "o", "op", "plan", 17},
		Kind:   End, Flags: Final, Outcome: 1, State: 4, Job: 3, Cost: 20, Amount: 8,
		Ready: 5000, Deadline: 6000, Ran: 7000,
		Priority: 9, Preemptible: true, Keys: []cell.ConcurrencyKey{{Key: "k", Max: 10}},
	})
	return b.Seal()
}

func TestStoredFormatIsStable(t *testing.T) {
	const want = "f1465231d7d011a24a0000000000000000000000000000000000000001000000000000000200000000" +
		"00000003ff9f030206080a0e88041002041a0c021202020161016f026f70016b14"
	if got := hex.EncodeToString(sample().Bytes); got != want {
		t.Errorf("stored as %s", got)
	}
}

func FuzzEvents(f *testing.F) {
	f.Add(sample().Bytes[HeaderBytes:])
	f.Fuzz(func(t *testing.T, body []byte) {
		n := 0
		_ = Block{Bytes: slices.Concat(make([]byte, HeaderBytes), body)}.Events(func(*Event) {
			n++
		})
		if n > len(body) {
			t.Errorf("%d events in %d bytes", n, len(body))
		}
	})
}
