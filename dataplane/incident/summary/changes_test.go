package summary

import (
	"fmt"
	"testing"

	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

func TestTheLargestChangesOfAllCellsAreListedOnce(t *testing.T) {
	row := func(kind, name string, score float64) *pb.Change {
		return &pb.Change{Kind: kind, Name: name, Score: score, Changed: []string{"slots"}}
	}
	in := func(cell string, rows ...*pb.Change) *pb.GetSituationResponse {
		for _, r := range rows {
			r.Cell = cell
		}
		return &pb.GetSituationResponse{Changes: &pb.Changes{Rows: rows}}
	}

	merged := mergeChanges([]*pb.GetSituationResponse{
		in("a", row("operation", "sms", 2), row("tenant", "t1", 1), row("tenant", "t2", 0.1),
			row("total", "", 1)),
		{}, // it is down
		in("b", row("operation", "sms", 3), row("tenant", "t3", 0.5), row("tenant", "t4", 0.4),
			&pb.Change{Kind: "operation", Name: "calm"}, row("total", "", 9)),
	})

	var got []string
	for _, r := range merged.GetRows() {
		got = append(got, r.GetName()+"@"+r.GetCell())
	}
	const want = "[sms@b t1@a t3@b t4@b @b] map[tenant:1]"
	if text := fmt.Sprint(got, merged.GetOmitted()); text != want {
		t.Errorf("got %s, want %s", text, want)
	}
}
