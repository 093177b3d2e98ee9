package cellserver_test

import (
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/fairlead/fairlead/cell/engine"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// startExport leases a job with a deadline of 10 s, and stores the checkpoint unless it is empty.
func (w *testCell) startExport(checkpoint string) *pb.JobLease {
	w.submit(w.acme, &pb.JobSpec{
		Operation: "op", Class: batch, DeadlineAfter: durationpb.New(10 * time.Second),
	})
	l := w.leaseOne(w.worker, "s", "op")
	if checkpoint != "" {
		w.report(w.worker, &pb.ReportRequest{Session: "s", Extensions: []*pb.Extension{
			{JobId: l.GetJobId(), Token: l.GetToken(), Checkpoint: jsonPayload(checkpoint)},
		}})
	}
	return l
}

func snoozed(l *pb.JobLease) *pb.Outcome {
	return afterRunning(released(l, &pb.Release{Delay: durationpb.New(15 * time.Second)}))
}

func TestACheckpointOutlivesTheDeadline(t *testing.T) {
	for name, interrupt := range map[string]func(*testCell, *pb.JobLease){
		"deploy": func(w *testCell, l *pb.JobLease) {
			w.reportOne(afterRunning(released(l, &pb.Release{})))
		},
		"lost worker": func(*testCell, *pb.JobLease) {},
		"failure":     func(w *testCell, l *pb.JobLease) { w.reportOne(failed(l, &pb.Failure{})) },
		"snooze after a step": func(w *testCell, l *pb.JobLease) {
			snooze := snoozed(l)
			snooze.Stepped = true
			w.reportOne(snooze)
		},
	} {
		for _, after := range []time.Duration{0, 15 * time.Second} {
			t.Run(name+" after "+after.String(), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					w, plain, old := startCell(t, nil), startCell(t, nil), startCell(t, atLevelMin)
					export, code := w.startExport("77"), plain.startExport("")
					early := old.startExport("77")

					time.Sleep(after)
					interrupt(w, export)
					interrupt(plain, code)
					interrupt(old, early)
					time.Sleep(2 * time.Minute)

					plain.wantState(plain.acme, code.GetJobId(), engine.Expired)
					old.wantState(old.acme, early.GetJobId(), engine.Expired)
					w.wantState(w.acme, export.GetJobId(), engine.Ready)
					w.checkInvariants()
					for _, w := range []*testCell{w.restarted(), w} {
						if l := w.leaseOne(w.worker, "next", "op"); l.GetCheckpoint().GetJson() != "77" {
							t.Errorf("the job continues as %v", l)
						}
					}
				})
			})
		}
	}
}

func TestALastCheckpointOutlivesTheDeadlineInAnotherCell(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := openPair(t, nil)
		a, b := p.cells[0], p.cells[1]
		yield := afterRunning(released(a.startExport(""), &pb.Release{}))
		yield.Checkpoint = jsonPayload("1")
		a.reportOne(yield)

		p.stage(batch)
		p.copy(batch, 0)
		p.switchOver(batch)
		time.Sleep(time.Minute)

		b.wantState(b.acme, yield.GetJobId(), engine.Ready)
		b.leaseOne(b.worker, "next", "op")
	})
}

// A job that polls another system has nothing but its deadline to end it.
func TestASnoozeWithoutProgressKeepsTheDeadline(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := startCell(t, nil)
		l := w.startExport(`{"polls":1}`)

		w.reportOne(snoozed(l))
		time.Sleep(time.Minute)

		w.wantState(w.acme, l.GetJobId(), engine.Expired)
	})
}
