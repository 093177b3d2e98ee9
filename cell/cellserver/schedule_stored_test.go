package cellserver_test

import (
	"bytes"
	"strings"
	"testing"
	"testing/synctest"

	"connectrpc.com/connect"

	"github.com/fairlead/fairlead/cell/engine"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// oldCron counts Sunday twice where it is stored, and so fires on oldDays.
const oldCron, oldDays = "0 9 * * sat-tue/2", "Sat Sun Tue Sat Sun"

// withOldSchedule returns a copy of w in which acme has the schedule s with oldCron.
func (w *testCell) withOldSchedule() *testCell {
	w.t.Helper()
	const sameLength = "0 9 * * sat,0,tue"
	spec := cronSpec(sameLength, 0)
	spec.Job.Class = batch
	w.newSchedule(w.acme, "s", spec)
	return w.rewritten(func(f engine.Fact) {
		if f, ok := f.(*engine.ObjectFact); ok {
			f.Data = bytes.ReplaceAll(f.Data, []byte(sameLength), []byte(oldCron))
		}
	})
}

// wantOldDays checks the next fire times of a schedule. The clock starts on a Saturday.
func (w *testCell) wantOldDays(when, id string) *pb.ScheduleStatus {
	w.t.Helper()
	status := w.scheduleStatus(w.acme, id)
	var days []string
	for _, t := range status.GetNextTimes() {
		days = append(days, t.AsTime().Format("Mon"))
	}
	if got := strings.Join(days, " "); got != oldDays {
		w.t.Errorf("%s, the schedule fires on %q, want %q", when, got, oldDays)
	}
	return status
}

func TestStoredExpressionKeepsItsDays(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := startCell(t, nil).withOldSchedule()
		if got := w.wantOldDays("as stored", "s").GetWarning(); !strings.Contains(got, "sat,sun,tue") {
			t.Errorf("the warning is %q, want the plain spelling", got)
		}

		declare := func(cron, operation string) (*pb.CreateScheduleResponse, error) {
			spec := cronSpec(cron, 0)
			spec.Job.Class, spec.Job.Operation = batch, operation
			return w.Schedules().CreateSchedule(w.acme,
				&pb.CreateScheduleRequest{Id: "s", Spec: spec, UpdateExisting: true})
		}
		resp, err := declare(oldCron, "op")
		if !resp.GetDuplicate() || resp.GetSchedule().GetSpec().GetCron() != oldCron {
			t.Errorf("the unchanged declaration returned %v, %v", resp, err)
		}

		// Two versions of a program may declare the two spellings in turn.
		for _, cron := range []string{oldCron, "0 9 * * sat,sun,tue", oldCron} {
			if resp, err := declare(cron, "other"); !resp.GetUpdated() {
				t.Errorf("the edit with %q returned %v, %v", cron, resp, err)
			}
			w.wantOldDays("after an edit", "s")
		}

		_, err = declare("0 10 * * sat-tue/2", "other")
		wantRejection(t, "another hour", err, connect.CodeInvalidArgument, "BAD_FIELD", "spec.cron")
		wantRejection(t, "a new schedule", w.trySchedule(w.acme, "new", cronSpec(oldCron, 0)),
			connect.CodeInvalidArgument, "BAD_FIELD", "spec.cron")
	})
}

func TestStoredExpressionKeepsItsDaysInAnotherCell(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := openPair(t, nil)
		p.cells[0] = p.cells[0].withOldSchedule()
		for _, class := range []pb.Class{batch, interactive} {
			p.stage(class)
			p.copy(class, 0)
			p.switchOver(class)
		}
		p.cells[1].wantOldDays("after the migration", "s")
	})
}

func TestStoredExpressionOfAPlanKeepsItsDays(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := startCell(t, nil)
		w.storePolicy(onPlan(t, "acme", definition(oldCron)))
		w.wantOldDays("for a new tenant of the plan", "plan/s")
		w.restarted().wantOldDays("after a restart", "plan/s")
	})
}
