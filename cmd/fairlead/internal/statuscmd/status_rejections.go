package statuscmd

import (
	"cmp"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/fairlead/fairlead/cmd/fairlead/internal/cli"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/output"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// rejectionRowsMax limits the reasons in a cluster's status. A cell's status has the rest.
const rejectionRowsMax = 5

// printRejections prints the most frequent rejections of all cells and of the responding gateway.
func printRejections(s *cli.Session, statuses []cli.CellStatus) error {
	rows := mergeRejections(statuses)
	if !s.Out.Human() || len(rows) == 0 {
		return nil
	}

	var desc output.Fields
	addRejections(s, &desc, &pb.GetStatusResponse{Refusals: rows[:min(len(rows), rejectionRowsMax)]})
	return cmp.Or(s.Out.Text(""), s.Out.Print(desc))
}

// mergeRejections returns one row for each reason and component, the most frequent first.
func mergeRejections(statuses []cli.CellStatus) (rows []*pb.RefusalCount) {
	for _, status := range statuses {
		for _, r := range status.Status.GetRefusals() {
			i := slices.IndexFunc(rows, func(row *pb.RefusalCount) bool {
				return row.GetReason() == r.GetReason() && row.GetBy() == r.GetBy()
			})
			if i < 0 {
				rows = append(rows, proto.CloneOf(r))
			} else {
				mergeRejection(rows[i], r)
			}
		}
	}

	slices.SortStableFunc(rows, func(a, b *pb.RefusalCount) int {
		return cmp.Compare(b.GetCount(), a.GetCount())
	})
	return rows
}

func mergeRejection(row, r *pb.RefusalCount) {
	if r.GetBy() == "cell" {
		row.Count += r.GetCount()
	} else {
		row.Count = max(row.Count, r.GetCount()) // every cell repeats the gateway's count
	}

	if r.GetTenant() != row.GetTenant() {
		row.Tenant = ""
	}
	if r.GetLastTime().AsTime().After(row.GetLastTime().AsTime()) {
		row.LastTime, row.Message = r.GetLastTime(), r.GetMessage()
	}
}
