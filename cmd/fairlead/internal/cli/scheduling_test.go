package cli

import (
	"strings"
	"testing"

	"github.com/fairlead/fairlead/cmd/fairlead/internal/output"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

func TestSchedulingNamesTheCellsThatDiffer(t *testing.T) {
	cellWith := func(name, policy, isolation string, kept, interactive, batch int64) CellStatus {
		return CellStatus{Cell: &pb.Cell{Name: name}, Status: &pb.GetStatusResponse{
			Policy: policy, Isolation: isolation, KeptMaxPercent: kept,
			Classes: []*pb.ClassStatus{
				{Class: pb.Class_CLASS_INTERACTIVE, NominalParts: interactive},
				{Class: pb.Class_CLASS_BATCH, NominalParts: batch},
			},
		}}
	}
	usual := cellWith("a", "fairlead", "balanced", 25, 3, 2)

	for want, other := range map[string]CellStatus{
		"interactive 60% and batch 40% of the slots\n": cellWith("b", "fifo", "off", 25, 6, 4),
		"or reservations, costs in slot_seconds (b)":   cellWith("b", "fifo", "off", 25, 3, 2),
		"33.3% and batch 66.7% of the slots (b)":       cellWith("b", "fairlead", "off", 25, 1, 2),
		"never lends them (b)":                         cellWith("b", "fairlead", "strict", 25, 3, 2),
		"kept_max_percent is 0 (b)":                    cellWith("b", "fairlead", "strict", 0, 3, 2),
		"Isolation:  " + notReported + " (b)":          cellWith("b", "fairlead", "", 0, 0, 0),
		"batch 40% of the slots (a)":                   {Cell: &pb.Cell{Name: "silent"}},
	} {
		var desc output.Fields
		AddScheduling(&desc, usual, other)

		var out strings.Builder
		err := (&output.Printer{Out: &out, Format: output.FormatTable}).Print(desc)
		if err != nil || !strings.Contains(out.String(), want) {
			t.Errorf("want %q, got %v:\n%s", want, err, &out)
		}
	}
}
