package incidentview

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/fairlead/fairlead/cell/lib/text/display"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/output"
	"github.com/fairlead/fairlead/dataplane/incident/summary"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/problem"
)

// Overview returns the overview as text.
func (s Style) Overview(o *pb.GetOverviewResponse) string { return s.overview(o).String() }

func (s Style) overview(o *pb.GetOverviewResponse) *page {
	p := &page{Style: s}
	p.addHealth(o, whole(o))
	p.addBacklogs("Largest backlogs", o.GetBacklogs(), len(o.GetCells()) > 1, true)

	var involved []*pb.Party
	for _, x := range o.GetIncidents() {
		involved = append(involved, x.GetParties()...)
	}
	p.parties("Other tenants that hold slots or were late", "CLASS,CELL,SLOTS,SHARE,LATE",
		slices.Concat(involved, o.GetOwnDoing()), func(t *pb.Party) []string {
			return []string{
				class(t.GetClass()), display.Line(t.GetCell()), slots(t.GetSlotsHeld()),
				slots(t.GetSlotsShare()), lateOf(t),
			}
		})

	p.parties("Closest to an SLO breach", "CLASS,CELL,WAIT NOW,OF TARGET,TARGET",
		o.GetNearest(), func(t *pb.Party) []string {
			return []string{
				class(t.GetClass()), display.Line(t.GetCell()), waitNow(t),
				bar(t.GetWaitNow().AsDuration(), t.GetPromised().AsDuration()), duration(t.GetPromised()),
			}
		})

	var rows [][]string
	for _, c := range o.GetCells() {
		rows = append(rows, cellRow(c))
	}

	p.heading("Cells")
	p.table("CELL,STATUS,SLOTS IN USE,BATCH,WAITING,TENANTS", rows)
	return p
}

// addBacklogs adds a table of lanes with waiting jobs. Those with late jobs have their ledger.
// withLoad adds the slots that they hold, and all their waiting jobs.
func (p *page) addBacklogs(title string, backlogs []*pb.Party, withCell, withLoad bool) {
	header := "CLASS,"
	if withCell {
		header += "CELL,"
	}
	if withLoad {
		header += "SLOTS,WAITING,"
	}
	header += "LATE,OLDEST,TARGET,THE WAIT WENT TO"

	p.parties(title, header, backlogs, func(t *pb.Party) []string {
		row := []string{class(t.GetClass())}
		if withCell {
			row = append(row, display.Line(t.GetCell()))
		}
		if withLoad {
			row = append(row, slots(t.GetSlotsHeld()), display.Number(t.GetWaiting()))
		}
		row = append(row, display.Number(t.GetOverdue()), waitNow(t), duration(t.GetPromised()))

		if t.GetOverdue() == 0 {
			return append(row, output.None)
		}
		return append(row, cmp.Or(problem.DivisionText(t.GetDelay()), output.None))
	})
}

func waitNow(t *pb.Party) string {
	switch {
	case t.GetWaiting() == 0:
		return output.None
	case t.GetRole() == summary.Affected && summary.Overdue(t):
		return "▲ " + duration(t.GetWaitNow())
	}
	return duration(t.GetWaitNow())
}

func bar[N ~int64](part, whole N) string {
	const width = 10
	n := int(max(0, min(part, whole)) * width / max(1, whole))
	return strings.Repeat("█", n) + strings.Repeat("░", width-n)
}

func cellRow(c *pb.CellOverview) []string {
	const statusWidthMax = 32 // leaves space for the figures
	name, status := display.Line(c.GetCell()), "✓ no problem"
	if c.GetState() == summary.Unknown {
		return []string{name, "? unknown", output.None, output.None, output.None, output.None}
	}

	if c.GetState() == summary.Late {
		status = fmt.Sprintf("▲ %d breached", c.GetHarmed())
	} else if len(c.GetProblems()) > 0 {
		status = display.Cut("! "+problem.Titles(c.GetProblems()), statusWidthMax)
	}

	used := problem.UsedSlots(c)
	return []string{
		name, status,
		bar(used, c.GetSlotsConnected()) + " " + display.Number(used) + " of " + problem.SlotsText(c),
		display.Number(c.GetUsedBatch()), display.Number(c.GetWaiting()), display.Number(c.GetTenants()),
	}
}
