package cli

import (
	"cmp"
	"strings"

	"github.com/fairlead/fairlead/cmd/fairlead/internal/output"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// AutopilotMode returns the name of the autopilot's mode.
func AutopilotMode(m *pb.Autopilot) string {
	return output.Enum(m.GetMode(), "AUTOPILOT_MODE_")
}

// AutopilotFields describes the autopilot's mode, the spare cells, and at most rowsMax whales,
// proposals and obstacles.
func AutopilotFields(m *pb.Autopilot, rowsMax int) output.Fields {
	mode := AutopilotMode(m)
	if m.GetWhalesAuto() {
		mode += "; agent.whales.auto moves whales to the cells labeled for them"
	}
	var desc output.Fields
	desc.Line("Autopilot", mode)
	desc.Line("Spare cells", cmp.Or(strings.Join(m.GetSpares(), ", "), "none"))
	whales := desc.Table("WHALE", "CELL", "STATE", "DETAILS")
	for _, w := range m.GetWhales() {
		state := strings.ReplaceAll(w.GetState(), "_", " ")
		whales.Add(w.GetTenant(), w.GetCell(), state, w.GetText())
	}
	whales.Truncate(rowsMax)
	desc.Append(WhaleCommands(m.GetWhales()[:min(len(m.GetWhales()), rowsMax)]))

	proposals := desc.Table("PROPOSED", "FROM", "TO", "REASON", "STATUS", "[WHY]")
	for _, x := range m.GetProposals() {
		proposals.Add(x.GetTenant(), x.GetSource(), x.GetTarget(), x.GetReason(),
			cmp.Or(x.GetWait(), "about to start"), x.GetText())
	}
	proposals.Truncate(rowsMax)

	for _, o := range m.GetObstacles()[:min(len(m.GetObstacles()), rowsMax)] {
		desc.Textf("%s\n  %s", output.Safe(o.GetText()), output.Safe(o.GetCommand()))
	}
	return desc
}

// A whale is an entry of the autopilot's or a plan's list of whales.
type whale interface {
	GetTenant() string
	GetCommands() []string
}

// WhaleCommands lists the next commands for each whale that has any.
func WhaleCommands[W whale](whales []W) output.Text {
	var lines []string
	for _, w := range whales {
		if len(w.GetCommands()) > 0 {
			lines = append(lines, "Next for "+output.Safe(w.GetTenant())+":")
		}
		for _, command := range w.GetCommands() {
			lines = append(lines, "  "+output.Safe(command))
		}
	}
	return output.Text(strings.Join(lines, "\n"))
}
