// Package contractview prints SLO reports and quotes for a terminal. Start with [Contract] and
// [Quote].
package contractview

import (
	"fmt"
	"strings"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/lib/text/display"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/output"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

const (
	width      = 100
	hourLayout = "2006-01-02 15:04"
	// missedShown limits the missed hours that are listed without -o wide.
	missedShown = 48
)

// Contract prints a tenant's SLO report.
func Contract(out *output.Printer, c *pb.GetContractResponse) error {
	p := &page{out: out}
	p.text("", fmt.Sprintf("SLO report for %s, %s to %s UTC", c.Tenant,
		c.StartTime.AsTime().Format(hourLayout), c.EndTime.AsTime().Format(hourLayout)))
	p.heading(c.Headline)
	p.text("", c.Lead+" "+c.Mark+".")

	for _, note := range c.Notes {
		p.text("", note)
	}

	p.heading("SLOs and guarantees")
	for _, x := range c.Promises {
		p.text("  ", x.Text+metText(x.Hours))
		p.text("      ", x.How+" "+x.Caveat)
	}

	p.missed(c.Missed)
	if out.Wide() {
		p.days(c.Days)
	}

	p.heading("Cost")
	p.text("  ", c.Cost.GetText())
	p.cost("Reserved", c.Cost, c.Cost.GetReservedSlotHours(), c.Cost.GetReservedMicros())
	p.cost("Above reservation", c.Cost, c.Cost.GetBeyondSlotHours(), c.Cost.GetBeyondMicros())
	p.cost("Total", c.Cost,
		c.Cost.GetReservedSlotHours()+c.Cost.GetBeyondSlotHours(), c.Cost.GetTotalMicros())
	p.heading("Shared resources")

	for _, f := range c.Isolation {
		p.text(fmt.Sprintf("  %-24s", f.Name), f.Text)
	}

	p.heading("Not guaranteed")
	for _, text := range c.NotEnforced {
		p.text("  - ", text)
	}
	return out.Result(c.Tenant, c, p.lines)
}

func metText(h *pb.ContractHours) string {
	switch {
	case h == nil:
		return ""
	case h.Kept+h.Missed == 0:
		return ": unknown"
	}
	text := fmt.Sprintf(": met in %d of %s",
		h.Kept, display.Count(h.Kept+h.Missed, "hour", "hours"))
	if h.Unknown > 0 {
		text += fmt.Sprintf(", %d more unknown", h.Unknown)
	}
	return text
}

func (p *page) missed(list []*pb.MissedHour) {
	if len(list) > 0 {
		p.heading("Missed hours")
	}
	for i, m := range list {
		if i == missedShown && !p.out.Wide() {
			p.text("  ", fmt.Sprintf("-o wide shows %d more.", len(list)-i))
			return
		}
		p.text("  "+m.StartTime.AsTime().Format(hourLayout)+"  ",
			late(m.Class, m.Late, m.Jobs, m.LongestWait))
		p.text("      ", m.Whose+". "+m.Text)
	}
}

func late(class pb.Class, late, jobs int64, longest *durationpb.Duration) string {
	name := cell.Class(class).String()
	text := display.Number(late) + " of " + display.Count(jobs, name+" job", name+" jobs") + " late"
	if d := longest.AsDuration(); d > 0 {
		text += "; the longest wait was " + display.Duration(d)
	}
	return text
}

func (p *page) days(days []*pb.ContractDay) {
	p.heading("Daily results")
	for _, d := range days {
		p.text("  "+d.StartTime.AsTime().Format(time.DateOnly)+"  ",
			display.Number(d.Late)+" of "+display.Count(d.Jobs, "job", "jobs")+" late"+metText(d.Hours))
	}
}

func (p *page) cost(name string, c *pb.SlotCost, slotHours float64, micros int64) {
	text := fmt.Sprintf("  %-18s %10.2f slot hours", name, slotHours)
	if c.GetSlotHourMicros() > 0 {
		text += fmt.Sprintf(" %12.2f", float64(micros)/cell.Unit)
	}
	p.line(text)
}

// page collects escaped lines.
type page struct {
	out   *output.Printer
	lines output.Styled
}

func (p *page) line(text string) { p.lines += output.Styled(display.Line(text) + "\n") }

func (p *page) heading(text string) {
	p.line("")
	p.text("", text)
}

// text wraps a paragraph, indenting continuation lines to the width of the prefix.
func (p *page) text(prefix, text string) {
	indent := display.Width(prefix)
	for _, line := range display.Wrap(text, width-indent) {
		p.line(prefix + line)
		prefix = strings.Repeat(" ", indent)
	}
}
