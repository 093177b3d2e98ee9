package clustercmd

import (
	"fmt"
	"regexp"
	"strconv"
	"strings"

	"github.com/fairlead/fairlead/cell/lib/text/display"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/cli"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/output"
	"github.com/fairlead/fairlead/migrate"
	"github.com/fairlead/fairlead/placement"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// decision is a placement decision, read from its text, because the control plane stores nothing
// else. Lines that are not recognized are shown as they are.
type decision struct {
	tenant, home string
	recomputed   bool // the decision was computed now, and was not carried out

	head    string // the first line, without the tenant
	demand  string
	details []string     // the other lines
	terms   []string     // the columns of the score table, after the cell and its score
	scored  []scoredCell // best first
}

type scoredCell struct {
	name  string
	score float64
	terms []float64
}

func readDecision(r *pb.ExplainPlacementResponse) *decision {
	d := &decision{
		tenant: r.GetDecision().GetTenant(), home: r.GetAssignment().GetCell(),
		recomputed: len(r.GetDecision().GetCandidates()) > 0,
	}
	lines := strings.Split(strings.TrimRight(r.GetText(), "\n"), "\n")
	d.head = strings.TrimPrefix(lines[0], d.tenant+": ")

	for _, line := range lines[1:] {
		if demand, ok := strings.CutPrefix(line, "  demand "); ok {
			d.demand = demand
			continue
		}
		d.details = append(d.details, line)
		d.readRow(strings.Fields(line))
	}
	return d
}

// readRow adds a line to the score table, if it is the header or has a number in every column.
func (d *decision) readRow(fields []string) {
	if len(fields) > 2 && fields[0] == "CELL" && fields[1] == "SCORE" {
		d.terms = fields[2:]
	}
	if d.terms == nil || len(fields) != 2+len(d.terms) {
		return
	}

	var numbers []float64
	for _, field := range fields[1:] {
		n, err := strconv.ParseFloat(field, 64)
		if err != nil {
			return
		}
		numbers = append(numbers, n)
	}
	d.scored = append(d.scored, scoredCell{fields[0], numbers[0], numbers[1:]})
}

// unmeasured reports whether the demand is only the minimum that placement assumes for any tenant.
func (d *decision) unmeasured() bool {
	load, rest, _ := strings.Cut(d.demand, ";")
	return load == placement.DefaultConfig().DemandMin.String() && !strings.Contains(rest, "a second")
}

func (d *decision) demandText() string {
	if d.demand == "" {
		return ""
	}

	load, _, _ := strings.Cut(d.demand, ";")
	text := "none was measured"
	if !d.unmeasured() {
		text = "at its peak, " + strings.Join(cli.TextsOf(strings.Split(load, ", "), withUnit), ", ")
	}
	return text + strings.TrimPrefix(d.demand, load)
}

// withUnit rewrites one amount of a load, such as "compute 0.5".
func withUnit(amount string) string {
	resource, number, _ := strings.Cut(amount, " ")
	n, err := strconv.ParseFloat(number, 64)
	if err != nil {
		return amount
	}

	switch resource {
	case "compute":
		const unit = " slots (or cost units a second)"
		if n < 0.01 {
			return "under 0.01" + unit
		}
		return fmt.Sprintf("%.2f", n) + unit
	case "jobs":
		return display.Plural(int64(n), "unfinished job")
	case "bytes":
		return output.Bytes(int64(n))
	default:
		return amount
	}
}

var migrationRecord = regexp.MustCompile(`^migration \S+, from (\S+) to (\S+), made (\S+) its home$`)

// sentence says why the tenant got its cell, or would get one now.
func (d *decision) sentence() string {
	if m := migrationRecord.FindStringSubmatch(strings.Join(d.details, "\n")); m != nil {
		source, target, home := m[1], m[2], m[3]
		if home == source {
			return fmt.Sprintf("%s returned to %s, because its migration to %s was undone.",
				d.tenant, source, target)
		}
		return fmt.Sprintf("%s moved from %s to %s%s.", d.tenant, source, target, moveCause(d.head))
	}

	switch {
	case d.head == "":
		return ""
	case len(d.scored) == 0 && d.home == "":
		return "No cell can take " + d.tenant + "."
	case strings.HasSuffix(d.head, "no cell can take it"):
		return fmt.Sprintf("%s is in %s, but no cell could take it if it were placed now.",
			d.tenant, d.home)
	case len(d.scored) == 0:
		return fmt.Sprintf("%s is in %s (%s).", d.tenant, d.home, d.head)
	}

	format := "%s was placed in %s, %s."
	if d.recomputed && d.scored[0].name == d.home {
		format = "If placed now, %s would stay in %s, %s."
	} else if d.recomputed {
		format = "If placed now, %s would go to %s, %s."
	}
	return fmt.Sprintf(format, d.tenant, d.scored[0].name, d.advantage())
}

func moveCause(reason string) string {
	switch reason {
	case migrate.ReasonOperator:
		return ", because an operator started that migration"
	case string(placement.ReasonWhale):
		return ", because it had outgrown its shared cell"
	case string(placement.ReasonReturn):
		return ", because it no longer needed a dedicated cell"
	case string(placement.ReasonEvacuate):
		return ", because its cell was evacuated"
	case string(placement.ReasonRebalance):
		return " to balance the cells or to meet a placement rule"
	default:
		return " (" + reason + ")"
	}
}

// advantage describes the best cell by the term in which it leads the second one most.
func (d *decision) advantage() string {
	if len(d.scored) == 1 {
		return "the only cell that could take it"
	}
	best, second := d.scored[0], d.scored[1]
	if best.score == second.score {
		return "which tied with " + second.name + " to four decimals; a hash breaks exact ties"
	}

	term, lead := "", 0.0
	for i, name := range d.terms {
		if difference := best.terms[i] - second.terms[i]; difference > lead {
			term, lead = name, difference
		}
	}

	beat := "which beat " + second.name
	switch {
	case term == "FIT" && d.unmeasured() && !d.recomputed:
		return "which had fewer tenants for its size than " + second.name + ", the next best cell"
	case term == "FIT":
		return beat + " mainly because its load suited the tenant's demand better"
	case term == "BALANCE":
		return beat + " mainly because that keeps the cells more balanced"
	case term == "HOURS":
		return beat + " mainly because its other tenants peak at different hours"
	case term == "STABILITY":
		return beat + " mainly because staying avoids a move"
	case term == "DEDICATED":
		return "the dedicated cell of the tenant or its organization"
	default:
		return "which had the highest score"
	}
}
