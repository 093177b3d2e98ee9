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

// AutopilotFields describes the autopilot's mode, the spare cells, and at most rowsMax whales and
// as many proposals.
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
	proposals := desc.Table("PROPOSED", "FROM", "TO", "REASON", "STATUS", "[WHY]")
	for _, x := range m.GetProposals() {
		proposals.Add(x.GetTenant(), x.GetSource(), x.GetTarget(), x.GetReason(),
			cmp.Or(x.GetWait(), "about to start"), x.GetText())
	}
	proposals.Truncate(rowsMax)
	return desc
}
