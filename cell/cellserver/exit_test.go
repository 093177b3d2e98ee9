package cellserver_test

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"connectrpc.com/connect"

	"github.com/fairlead/fairlead/cell/engine"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/rejection"
)

const exitCause = "worker process 7 was killed by SIGKILL"

func TestReportedExitEndsOnlyThatSessionsLeases(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := startCell(t, nil)
		dead, alive := w.submitWithAttempts(1), w.submitWithAttempts(1)
		w.leaseOne(w.worker, "dead", "op")
		w.leaseOne(w.worker, "alive", "op")

		// A tenant's own worker cannot name a session of the platform.
		w.report(w.acme, &pb.ReportRequest{Session: "alive", ExitCause: exitCause})
		for _, session := range []string{"dead", "dead", "unknown"} {
			w.report(w.worker, &pb.ReportRequest{Session: session, ExitCause: exitCause})
		}
		time.Sleep(time.Second)

		w.wantState(w.acme, alive, engine.Leased)
		w.wantState(w.acme, dead, engine.Ready)
		w.wantAttempts(dead, "LOST ")
		if got := w.attempts(dead)[0].GetError(); got != exitCause {
			t.Errorf("the attempt's error is %q", got)
		}
		w.checkInvariants()
	})
}

func TestJobThatKillsEveryProcessIsQuarantined(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := startCell(t, nil)
		id := w.submitWithAttempts(1)
		for _, session := range []string{"a", "b", "c", "d"} {
			time.Sleep(time.Minute) // the longest delay after a loss
			w.leaseOne(w.worker, session, "op")
			w.report(w.worker, &pb.ReportRequest{Session: session, ExitCause: exitCause})
		}
		time.Sleep(time.Second)

		if got := w.wantState(w.acme, id, engine.Quarantined).GetError(); got != exitCause {
			t.Errorf("the job's error is %q", got)
		}
	})
}

func TestInvalidExitIsRejected(t *testing.T) {
	w := startCell(t, nil)
	for name, req := range map[string]*pb.ReportRequest{
		"too long":  {Session: "s", ExitCause: strings.Repeat("x", 257)},
		"with jobs": {Session: "s", ExitCause: exitCause, MaxJobs: 1},
	} {
		_, err := w.Workers().Report(w.worker, req)
		wantRejection(t, name, err, connect.CodeInvalidArgument, rejection.ReasonBadField, "exit_cause")
	}
}
