package mover

import (
	"log/slog"
	"testing"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/migrate"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// A lane with only a schedule, batch or bulk operation was never wiped, and its tenant could not
// move back into that cell.
func TestObjectsCountAsRecords(t *testing.T) {
	for name, c := range map[string]struct {
		view *pb.LaneView
		want int64
	}{
		"empty":         {&pb.LaneView{}, 0},
		"only objects":  {&pb.LaneView{Bytes: 300}, 1},
		"jobs and keys": {&pb.LaneView{JobsReady: 2, JobsEnded: 1, Keys: 2, Bytes: 900}, 5},
	} {
		c.view.Mode = pb.LaneMode_LANE_MODE_TOMBSTONE
		if got := laneSeen(c.view).Records; got != c.want {
			t.Errorf("%s: %d records, want %d", name, got, c.want)
		}
	}
}

// A change seldom carries a payload, so the size of the seed's records says little about it.
func TestLagBytes(t *testing.T) {
	const payload, change = 256 << 10, 100
	r := &migrate.Record{Source: "a", Target: "b", Attempt: 1}
	e := migrate.Copy{From: "a", To: "b", Class: cell.ClassBatch}
	d := newDriver(Config{Log: slog.New(slog.DiscardHandler)}, nil, "m")
	source, target := &d.seen.Source.Lanes[e.Class.Index()], &d.seen.Target.Lanes[e.Class.Index()]
	target.Mode = cell.ModeStaged

	copied := func(records, bytes, seedLeft int64, to *pb.LaneCursor) {
		d.copied(r, e, chunk{ExportLaneResponse: &pb.ExportLaneResponse{
			Records: make([]byte, bytes), Count: records, SeedLeft: seedLeft, Next: to,
		}}, to)
	}
	want := func(when string, bytes int64) {
		t.Helper()
		if got := d.observed(r, time.Now()).Progress.LagBytes; got != bytes {
			t.Errorf("%s: %d bytes behind, want %d", when, got, bytes)
		}
	}

	source.Change = 5000
	copied(2, 2*payload, 3, cursorMessage(2, 5000))
	want("during the seed", 3*payload)

	copied(3, 3*payload, 0, cursorMessage(migrate.SeededAll, 5000))
	source.Change = 5030
	want("before any change was copied", 30*recordBytesGuess)

	copied(10, 30*change, 0, cursorMessage(migrate.SeededAll, 5030))
	source.Change = 5050
	want("after three changes for each record", 20*change)

	*target = migrate.LaneSeen{Known: true, Mode: cell.ModeTombstone}
	want("after the copy was removed", 0)
}
