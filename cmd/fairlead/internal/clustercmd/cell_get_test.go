package clustercmd

import (
	"errors"
	"testing"

	"connectrpc.com/connect"

	"github.com/fairlead/fairlead/cmd/fairlead/internal/cli"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

func TestARejectedStatusRequestIsNoOutage(t *testing.T) {
	c := &pb.Cell{Name: "cell-a", Phase: pb.CellPhase_CELL_PHASE_OPEN, Leader: "cell-a-1"}
	for code, down := range map[connect.Code]bool{
		connect.CodeUnavailable:       true,
		connect.CodeDeadlineExceeded:  true,
		connect.CodePermissionDenied:  false,
		connect.CodeResourceExhausted: false,
		connect.CodeUnimplemented:     false,
	} {
		status := cli.CellStatus{Cell: c, Err: connect.NewError(code, errors.New("no status"))}
		if got := phaseOrOutage(status); (got != cli.PhaseText(c)) != down {
			t.Errorf("after %v, the phase is %q, want an outage: %t", code, got, down)
		}
	}
}

func TestACellThatIsDownHasNoCurrentRate(t *testing.T) {
	traffic := &pb.Traffic{JobsPerSecond: new(4.0), JobsPerSecondPeak: new(9.0)}
	for _, test := range []struct {
		cell *pb.Cell
		want string
	}{
		{&pb.Cell{Traffic: traffic}, "4"},
		{&pb.Cell{Traffic: traffic, SilentVoters: []string{"a-1"}, Leader: "a-2"}, "4"},
		{&pb.Cell{Traffic: traffic, SilentVoters: []string{"a-1"}}, ""},
	} {
		if now, peak := cellRates(test.cell); now != test.want || peak != "9" {
			t.Errorf("%v: got %q and %q, want %q and 9", test.cell, now, peak, test.want)
		}
	}
}

func TestFloatingWorkersAreShownAsAPart(t *testing.T) {
	c := &pb.Cell{Workers: &pb.CellWorkers{SlotsFloating: 4, MeasuredCapacity: 8}}
	for got, want := range map[string]string{
		slotsText(c.GetWorkers()): "4 floating (this cell's current part), 0 pinned",
		capacityText(c, "a part"): "8/s (a part)",
	} {
		if got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

func TestUsedStorageIsCalledAPeak(t *testing.T) {
	got := usedText(&pb.Cell{Used: 0.01, UsedBy: "storage"})
	if want := percent(0.01) + " (peak storage)"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
