package console

import (
	"slices"

	"github.com/fairlead/fairlead/cell/lib/text/display"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/problem"
)

// changeTable shows the tenants, operations and workers that have changed most.
type changeTable struct {
	Headings []string
	Rows     []changeRow
	Note     string
}

type changeRow struct {
	Subject        link
	About, Summary string
	Figures        []problem.Figure
}

// changeTableOf leaves out the rows without a known change, and returns nil if nothing has changed.
func changeTableOf(changes *pb.Changes, severalCells bool) *changeTable {
	if !slices.ContainsFunc(changes.GetRows(), problem.HasChanged) {
		return nil
	}

	t := &changeTable{
		Headings: problem.FigureHeadings(), Note: problem.ChangesNote(changes, severalCells),
	}
	for _, c := range problem.TableRows(changes) {
		if !problem.HasChanged(c) {
			continue
		}

		row := changeRow{
			Subject: changeLink(c), About: c.GetKind(), Summary: problem.ChangeText(c),
			Figures: problem.Figures(c),
		}
		if severalCells {
			row.About += " in " + c.GetCell()
		}
		t.Rows = append(t.Rows, row)
	}
	return t
}

func changeLink(c *pb.Change) link {
	name := display.Cut(c.GetName(), 2*nameWidth)
	switch c.GetKind() {
	case "tenant":
		return link{name, href("tenant", "tenant", c.GetName())}
	case "operation":
		return link{name, href("jobs", "operation", c.GetName())}
	case "worker":
		return link{name, href("workers", "cell", c.GetCell())}
	case problem.TotalRow:
		return link{Text: "All jobs"}
	}
	return link{Text: name}
}
