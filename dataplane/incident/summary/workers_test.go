package summary

import (
	"strings"
	"testing"

	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/problem"
)

// Each worker has 8 slots, and 16 are connected at the end.
func TestFewerSlotsAreShownWithAllThatHappened(t *testing.T) {
	cell := func() situation { return sharingCell("a") }
	waiting := func() situation { return cell().late(problem.Note, problem.SlotsReason, "") }

	for name, c := range map[string]struct {
		cell      situation
		before    string // the slots in the workers' line, if it shows a fall
		condition string // the end of its summary, if there is one
	}{
		"a worker is killed during a deploy": {
			cell().event("w1", "left", 50).event("n1", "joined", 48).event("w2", "silent", 40).
				event("w3", "left", 30).event("n3", "joined", 28),
			"24", "24: w2 fell silent; w3 and w1 disconnected; n3 and n1 joined.",
		},
		"a worker is killed while the old ones drain": {
			cell().event("n1", "joined", 200).event("n3", "joined", 190).event("w2", "silent", 90).
				event("w1", "left", 30).event("w3", "left", 20),
			"24", "24: w2 fell silent; w3 and w1 disconnected; n3 and n1 joined.",
		},
		"a deploy kills one old worker, and the other drains for long": {
			waiting().event("n1", "joined", 200).event("n2", "joined", 40).event("w2", "silent", 20).
				event("w1", "left", 10),
			"", "",
		},
		"workers that started one after another stop together": {
			waiting().event("w1", "left", 12, 200).event("w2", "left", 11, 170).
				event("w3", "left", 10, 140),
			"40", "40: w3 and 2 others disconnected.",
		},
		"a worker is replaced at once, and its replacement is replaced soon after": {
			waiting().event("w1", "left", 50, 200).event("w2", "left", 40, 51).
				event("w3", "joined", 10),
			"", "",
		},
		"a scale-down":             {cell().event("w1", "left", 25), "24", ""},
		"jobs wait after that one": {waiting().event("w1", "left", 25), "24", "24: w1 disconnected."},
		"jobs wait for something else": {
			cell().late(problem.Note, "running_cap", "").event("w1", "left", 25), "24", "",
		},
		"a worker stops long after a scale-up": {
			waiting().event("w3", "joined", 500).event("w1", "left", 25), "24",
			"24: w1 disconnected; w3 joined.",
		},
		"a connected worker no longer serves this cell": {waiting().event("s1", "left", 25), "", ""},
		"a deploy began over ten minutes ago": {
			waiting().event("n1", "joined", 700).event("w1", "left", 550), "", "",
		},
	} {
		o := overviewOf(c.cell)
		_, before, _ := strings.Cut(o.Workers.Summary, "have 16 slots, down from at least ")
		if strings.TrimSuffix(before, ".") != c.before {
			t.Errorf("%s: the line is %q", name, o.Workers.Summary)
		}

		p := find(o.Conditions, problem.LostWorkers, problem.MissingWorkers)
		if _, got, _ := strings.Cut(p.GetSummary(), "at least "); got != c.condition {
			t.Errorf("%s: the condition is %q", name, p.GetSummary())
		}
		if o.Verdict.State != Kept {
			t.Errorf("%s: the status is %v", name, o.Verdict)
		}
	}
}

func TestAJoinIsListedForTenMinutes(t *testing.T) {
	w := overviewOf(sharingCell("a").event("w1", "joined", 601).event("w2", "joined", 599)).Workers
	if len(w.Events) != 1 || strings.Contains(w.Summary, "w1") {
		t.Error(w)
	}
}

// Each kind of worker may have its own autoscaler.
func TestAScaleDownLeadsOnlyIfItsKindIsAwaited(t *testing.T) {
	for kind, leads := range map[string]bool{"mail": false, "report": true, "retired": true} {
		s := sharingCell("a").late(problem.Critical, problem.SlotsReason, "report")
		s = s.event("w", "left", 25)
		s.WorkerEvents[0].Kind = kind
		for _, op := range []string{"mail", "report"} {
			s.WorkerKinds = append(s.WorkerKinds, &pb.WorkerKind{
				Id: op, Operations: []string{op}, OperationsTotal: 1, Workers: 1, Slots: 8,
			})
		}

		p := find(overviewOf(s).Conditions, problem.LostWorkers, problem.MissingWorkers)
		if (p != nil) != leads {
			t.Errorf("a worker of the kind %s has left, and the condition is %v", kind, p)
		}
	}
}

// The Go SDK numbers its session each time that the worker is assigned to other cells.
func TestAWorkerThatChangesCellsNeitherLeavesNorJoins(t *testing.T) {
	const id = "ABCDEFGHIJKLMNOPQRSTUVWXYZ"
	back := sharingCell("a").event(id, "left", 200).event(id+"-3", "joined", 20)
	spare := sharingCell("spare").event(id+"-2", "left", 21, 199)
	if got := overviewOf(back, spare).Workers.Summary; !strings.HasSuffix(got, "in use.") {
		t.Errorf("after a move and back: %s", got)
	}

	stopped := sharingCell("a").event(id, "left", 200).event(id+"-2", "left", 20, 199)
	if got := overviewOf(stopped).Workers.Summary; !strings.HasSuffix(got, "at least 24.") {
		t.Errorf("after a move and a stop: %s", got)
	}

	others := sharingCell("a").event("web-1", "left", 30).event("web-2", "joined", 20)
	if got := overviewOf(others).Workers.Summary; !strings.Contains(got, "web-1 disconnected") {
		t.Errorf("with sessions that the workers have named: %s", got)
	}
}
