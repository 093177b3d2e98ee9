package contractview

import (
	"fmt"
	"strings"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cmd/fairlead/output"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// The values of QuoteTrial.beside.
const (
	BesideRecorded = "recorded"
	BesideFlood    = "flood"
)

// harmedShown bounds the names in a sentence.
const harmedShown = 5

// Answer returns a quote's first sentence, and whether the promise could be kept while all cells
// are there.
func Answer(q *pb.QuoteTenantResponse) (headline string, keeps bool) {
	if q.Cell == "" {
		return "No: no cell can hold that beside what it has promised.", false
	}
	but := "No: it fits in " + q.Cell + ", but "
	for _, t := range q.Trials {
		switch {
		case !t.Kept:
			class := cell.Class(t.Class).String()
			return but + "the " + class + " objective is missed " + beside(t) + ".", false
		case len(t.Harmed) > 0:
			return but + "it breaks the objective of " + names(t.Harmed) + ".", false
		}
	}
	headline = "Yes: that can be kept in " + q.Cell
	if len(q.Trials) == 0 {
		headline = "The objective is untried. The reservation can be kept in " + q.Cell
	}
	if q.SurvivesLoss {
		return headline + ", and any one cell may be lost.", true
	}
	return headline + ", but only while no cell is lost.", true
}

func beside(t *pb.QuoteTrial) string {
	if t.Beside == BesideFlood {
		return "while all others flood the cell"
	}
	return "beside the last hour's work"
}

func names(all []string) string {
	if more := len(all) - harmedShown; more > 0 {
		return fmt.Sprintf("%s and %d more", strings.Join(all[:harmedShown], ", "), more)
	}
	return strings.Join(all, ", ")
}

// Quote writes a quote.
func Quote(out *output.Printer, q *pb.QuoteTenantResponse) error {
	p := &page{out: out}
	p.text("", q.Headline)
	p.where(q)
	if q.Cell != "" {
		p.trials(q)
		p.heading("With one cell lost")
		if q.SurvivesLoss {
			p.text("  ", "The other cells have room for its tenants and their reservations. Tenants "+
				"that are bound to a cell are not counted.")
		}
		for _, problem := range q.LossProblems {
			p.text("  - ", problem)
		}
		p.touched(q)
	}
	p.heading("What it would cost in 30 days")
	p.text("  ", q.Cost.GetText())
	p.cost("Reserved", q.Cost, q.Cost.GetReservedSlotHours(), q.Cost.GetReservedMicros())
	return p.err
}

func (p *page) where(q *pb.QuoteTenantResponse) {
	p.heading("Where")
	switch t := q.GetTenant(); {
	case !q.Exists:
		p.text("  ", t.GetId()+" does not exist yet.")
	case q.Cell != "" && t.GetCell() != "" && t.GetCell() != q.Cell:
		p.text("  ", t.GetId()+" would have to move from "+t.GetCell()+".")
	}
	widest := 0
	for _, c := range q.Cells {
		widest = max(widest, len(c.Cell))
	}
	for _, c := range q.Cells {
		fits := map[bool]string{true: "fits", false: "no"}[c.Fits]
		p.text(fmt.Sprintf("  %-*s  %-4s  ", widest, c.Cell, fits), c.Text)
	}
}

func (p *page) trials(q *pb.QuoteTenantResponse) {
	p.heading("In the simulator")
	if len(q.Trials) == 0 {
		p.text("  ", "Nothing was run: that needs a cell with slots, which counts cost in slot time.")
	}
	for _, t := range q.Trials {
		kept := map[bool]string{true: "kept", false: "MISSED"}[t.Kept]
		p.text("  ", fmt.Sprintf("%v=%s is %s %s", cell.Class(t.Class), t.Objective, kept, beside(t)))
		p.text("      ", t.Assumed)
		p.text("      ", late(t.Class, t.Late, t.Jobs, t.LongestWait)+".")
		if !t.Kept {
			p.text("      ", "A larger reservation helps against too much load. Against others' "+
				"long jobs, which keep the slots that they have borrowed, it takes a longer objective "+
				"or a dedicated cell.")
		}
	}
}

func (p *page) touched(q *pb.QuoteTenantResponse) {
	p.heading("Whom it would touch")
	for _, t := range q.Trials {
		if len(t.Harmed) > 0 {
			p.text("  ", "In the last hour it would have broken the objective of "+names(t.Harmed)+".")
		}
	}
	if len(q.Touched) == 0 {
		p.text("  ", "Nobody's share shrinks.")
		return
	}
	p.text("  ", "Every reservation holds. When all ask for all they can, these shares shrink:")
	for _, t := range q.Touched {
		p.text("  - ", fmt.Sprintf("%s, %v: from %.4g to %.4g, of which %g reserved",
			t.Tenant, cell.Class(t.Class), t.Before, t.After, t.Reservation))
	}
	if more := q.TouchedTotal - int64(len(q.Touched)); more > 0 {
		p.text("  - ", fmt.Sprintf("and %d more, each by no more than these", more))
	}
}
