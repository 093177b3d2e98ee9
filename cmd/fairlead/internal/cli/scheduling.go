package cli

import (
	"fmt"
	"slices"
	"strings"

	"github.com/fairlead/fairlead/cmd/fairlead/internal/output"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

const notReported = "not reported by this server's release"

// AddScheduling describes the scheduler, the bulkheads and the isolation of the cells that have
// responded. A line names its cells unless it holds for all of them.
func AddScheduling(f *output.Fields, statuses ...CellStatus) {
	add := func(name string, describe func(*pb.GetStatusResponse) string) {
		var texts []string
		cells := map[string][]string{}
		for _, status := range statuses {
			if status.Status == nil {
				continue
			}
			text := describe(status.Status)
			if !slices.Contains(texts, text) {
				texts = append(texts, text)
			}
			cells[text] = append(cells[text], status.Cell.GetName())
		}

		for _, text := range texts {
			if len(cells[text]) < len(statuses) {
				text += " (" + strings.Join(cells[text], ", ") + ")"
			}
			f.Line(name, text)
		}
	}

	add("Scheduler", schedulerText)
	add("Bulkheads", bulkheadsText)
	add("Isolation", isolationText)
}

func schedulerText(st *pb.GetStatusResponse) string {
	text := st.GetPolicy()
	switch text {
	case "fairlead":
		text = "deficit round robin with hierarchical reservations"
	case "fifo":
		text = "fifo, without fair shares or reservations"
	}
	return text + ", costs in " + UnitOf(st.GetCostUnit()).Name
}

func bulkheadsText(st *pb.GetStatusResponse) string {
	var total int64
	for _, c := range st.GetClasses() {
		total += c.GetNominalParts()
	}
	if total == 0 {
		return notReported
	}

	shares := TextsOf(st.GetClasses(), func(c *pb.ClassStatus) string {
		percent := 100 * float64(c.GetNominalParts()) / float64(total)
		return fmt.Sprintf("%s %.3g%%", ClassText(c.GetClass()), percent)
	})
	return strings.Join(shares, " and ") + " of the slots"
}

func isolationText(st *pb.GetStatusResponse) string {
	switch mode := st.GetIsolation(); {
	case mode == "":
		return notReported
	case mode == "off":
		return "off; keeps no slots free for quiet tenants"
	case st.GetKeptMaxPercent() == 0:
		return mode + ", but keeps no slots free for quiet tenants, because kept_max_percent is 0"
	case mode == "strict":
		return "strict; may keep slots free for quiet tenants, and never lends them"
	default:
		return mode + "; may keep slots free for quiet tenants"
	}
}
