package cellserver_test

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/fairlead/fairlead/cell/engine"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// Raft rejects every entry at once while it transfers the leadership.
func TestRejectedEntriesAreNotProposedInATightLoop(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := startCell(t, nil)
		id := w.submit(w.acme, &pb.JobSpec{Operation: "op", Delay: durationpb.New(time.Second)})
		w.log.next(slices.Repeat([]entryOutcome{{dropped: true, err: errDropped}}, 100)...)
		before := len(w.log.proposed())

		time.Sleep(time.Second + 100*time.Millisecond)
		if n := len(w.log.proposed()) - before; n > 20 {
			t.Errorf("%d entries were proposed in 100 ms", n)
		}

		time.Sleep(time.Second)
		w.wantState(w.acme, id, engine.Ready)
	})
}
