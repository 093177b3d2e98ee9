package statuscmd

import (
	"strings"

	"github.com/fairlead/fairlead/cell/lib/text/display"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/output"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/problem"
)

// changeBlocks returns the table of changes, with the usual figures in parentheses, and its note.
func changeBlocks(changes *pb.Changes, severalCells bool) []output.Block {
	const nameWidth = 48

	rows, note := problem.TableRows(changes), problem.ChangesNote(changes, severalCells)
	if len(rows) == 0 {
		return []output.Block{output.Text(display.Line(note))}
	}

	columns := []string{"NOW (USUALLY)", output.WideIf(!severalCells, "CELL")}
	for _, heading := range problem.FigureHeadings() {
		columns = append(columns, strings.ToUpper(heading))
	}
	table := output.NewTable(append(columns, "CHANGE")...)

	for _, row := range rows {
		subject := strings.TrimSpace(row.GetKind() + " " + display.Cut(row.GetName(), nameWidth))
		cells := []string{subject, row.GetCell()}
		for _, f := range problem.Figures(row) {
			if f.Usual != "" {
				f.Now += " (" + f.Usual + ")"
			}
			cells = append(cells, f.Now)
		}
		table.AddRows(append(cells, problem.ChangeText(row)))
	}
	return []output.Block{table, output.Text(display.Line(note))}
}
