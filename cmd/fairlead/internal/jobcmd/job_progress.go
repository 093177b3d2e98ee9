package jobcmd

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/fairlead/fairlead/cell/cause"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/output"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// jobWaitText formats a job's total wait, followed by a line for each part, largest first.
func jobWaitText(w *pb.JobWait) string {
	total := w.GetTotal().AsDuration()
	if total <= 0 {
		return ""
	}

	parts := slices.Clone(w.GetParts())
	slices.SortStableFunc(parts, func(a, b *pb.JobWaitPart) int {
		return cmp.Compare(b.GetTime().AsDuration(), a.GetTime().AsDuration())
	})
	lines := []string{output.Duration(total)}
	for _, p := range parts {
		if d := p.GetTime().AsDuration(); d >= time.Millisecond {
			lines = append(lines, fmt.Sprintf("%3.0f%% %6s  %s",
				100*d.Seconds()/total.Seconds(), output.Duration(d), output.Safe(cause.PartText(p.GetName()))))
		}
	}
	return strings.Join(lines, "\n")
}

// progressText formats the progress that a handler reported, or returns "" if there is none.
func progressText(p *pb.Progress) string {
	if p == nil {
		return ""
	}
	return strings.TrimSpace(fmt.Sprintf("%.0f%% %s", 100*p.GetFraction(), output.Safe(p.GetText())))
}

// waitedBehindText lists the tenants that held the slots during a wait.
func waitedBehindText(w *pb.JobWait) string {
	names := make([]string, 0, len(w.GetNeighbours()))
	for _, n := range w.GetNeighbours() {
		names = append(names, output.Safe(n.GetName())+" ("+output.ProtoDuration(n.GetTime())+")")
	}
	return strings.Join(names, ", ")
}
