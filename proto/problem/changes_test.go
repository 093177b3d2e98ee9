package problem_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/problem"
)

func TestTheTableHasOnlyRowsToCompare(t *testing.T) {
	figures := &pb.ChangeFigures{Slots: new(2.0)}
	changes := &pb.Changes{Rows: []*pb.Change{
		{Kind: "tenant", Name: "hooli", State: "new", Now: figures},
		{Kind: "tenant", Name: "without history", Now: figures},
		{Kind: "tenant", Name: "steady", Now: figures, Usual: figures},
		{Kind: problem.WorkersRow, Name: "4 of 4", State: "replaced 50 s ago"},
		{Kind: "worker", Name: "host-1", State: "gone", Usual: figures},
		{Kind: problem.TotalRow},
	}}

	var names []string
	for _, row := range problem.TableRows(changes) {
		names = append(names, row.GetName())
	}
	if want := []string{"hooli", "steady"}; !slices.Equal(names, want) {
		t.Errorf("got the rows %q, want %q", names, want)
	}

	if got, want := problem.Figures(changes.GetRows()[0])[0], (problem.Figure{Now: "2"}); got != want {
		t.Errorf("without a usual figure: got %+v, want %+v", got, want)
	}

	const note = "4 of 4 workers: replaced 50 s ago. The worker host-1: gone."
	if got := problem.ChangesNote(changes, false); got != note {
		t.Errorf("got the note %q, want %q", got, note)
	}
}

func TestTheNoteNamesTheCellOfItsSlots(t *testing.T) {
	changes := &pb.Changes{Rows: []*pb.Change{
		{Kind: problem.TotalRow, Cell: "cell-a", Now: &pb.ChangeFigures{Capacity: new(12.0)}},
	}}

	const want = "The workers in cell-a have 12 slots."
	if got := problem.ChangesNote(changes, true); got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestTheNoteSaysThatAWorkersRowCoversOneCell(t *testing.T) {
	changes := &pb.Changes{Rows: []*pb.Change{{
		Kind: "worker", Name: "w6", Changed: []string{"slots"},
		Now: &pb.ChangeFigures{Slots: new(0.0)}, Usual: &pb.ChangeFigures{Slots: new(2.8)},
	}}}

	for _, severalCells := range []bool{false, true} {
		note := problem.ChangesNote(changes, severalCells)
		if strings.Contains(note, "only the named cell's jobs") != severalCells {
			t.Errorf("several cells: %t, note: %q", severalCells, note)
		}
	}
}

func TestAnOperationWithoutWorkersIsNotSlower(t *testing.T) {
	row := &pb.Change{
		Kind: "operation", State: problem.NoWorkerState, Changed: []string{"run_time"},
		Now:   &pb.ChangeFigures{RunTime: durationpb.New(9 * time.Second)},
		Usual: &pb.ChangeFigures{RunTime: durationpb.New(time.Second)},
	}

	text, run := problem.ChangeText(row), problem.Figures(row)[2]
	if text != "no worker offers it" || run.Now != "-" || run.Changed {
		t.Errorf("got %q with the run time %+v", text, run)
	}
}

func TestFailuresAreNotNamedBesideZeroPercent(t *testing.T) {
	for failed, named := range map[float64]bool{0.001: false, 0.01: true} {
		text := problem.ChangeText(&pb.Change{
			Changed: []string{"failed"}, Now: &pb.ChangeFigures{Failed: &failed},
		})
		if (text == "failures") != named {
			t.Errorf("at a rate of %v: got %q", failed, text)
		}
	}
}
