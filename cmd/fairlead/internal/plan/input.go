package plan

import (
	"fmt"

	yaml "go.yaml.in/yaml/v3"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/allocate"
	"github.com/fairlead/fairlead/cell/lib/text/document"
)

// Input is the input of an allocation.
type Input struct {
	Capacity cell.Rate
	// HasCapacity distinguishes a capacity of 0 from an unset one.
	HasCapacity bool
	// Unit names the cost unit for display only. The default is "units".
	Unit          string
	Tenants       []Tenant
	Organizations []allocate.Organization
}

// Tenant is one claim and the inputs from which its demand was derived.
type Tenant struct {
	allocate.Claim
	Cost Micro // the cost of one operation; 0 if unknown
	// Operations per second, given or derived from the demand. It is 0 if the demand is unlimited
	// or the cost is unknown.
	Offered Micro
}

// Parse reads an input. name, such as the file's path, prefixes each error. With fromPolicy, a
// policy supplies the reservations, weights, limits and organizations, and the input must not.
// Parse returns a [*document.FaultsError] with all syntax errors; [Input.Allocate] detects
// inconsistent values.
func Parse(name string, text []byte, fromPolicy bool) (Input, error) {
	r := &reader{document.New(name)}
	in := Input{Unit: "units"}
	if root := r.Root(text, BytesMax); root != nil {
		keys := []key{
			{"capacity", func(n *yaml.Node, at string) {
				r.amount("capacity", (*Micro)(&in.Capacity)).Read(n, at)
				in.HasCapacity = true
			}},
			r.Text("unit", &in.Unit),
			r.list("tenants", func(n *yaml.Node, at string) {
				in.Tenants = append(in.Tenants, r.tenant(n, at, fromPolicy))
			}),
		}
		if !fromPolicy {
			keys = append(keys, r.list("organizations", func(n *yaml.Node, at string) {
				in.Organizations = append(in.Organizations, r.organization(n, at))
			}))
		}
		r.Mapping(root, "", keys...)
	}

	if err := r.Err(); err != nil {
		return Input{}, err
	}
	return in, nil
}

func (r *reader) tenant(n *yaml.Node, at string, fromPolicy bool) Tenant {
	t := Tenant{Demand: allocate.Unlimited, Weight: cell.WeightDefault, Offered: -1}
	demand := "" // none given
	keys := []key{
		r.Text("name", &t.Name),
		r.amount("offered", &t.Offered),
		r.amount("cost", &t.Cost),
		r.Text("demand", &demand),
	}
	if !fromPolicy {
		keys = append(keys, r.Text("organization", &t.Organization),
			r.amount("reservation", (*Micro)(&t.Reservation)),
			r.weight("weight", &t.Weight), r.amount("limit", (*Micro)(&t.Limit)))
	}

	before := len(r.Faults)
	r.Mapping(n, at, keys...)
	whole := len(r.Faults) == before
	if t.Name == "" && whole {
		r.Fault(n.Line, at+".name", "is missing", "give every tenant a unique name")
	}

	r.demand(n.Line, at, &t, demand, whole)
	return t
}

// demand derives a tenant's demand from the given demand, offered and cost. A missing value is not
// reported if the entry has another error, which may be its cause.
func (r *reader) demand(line int, at string, t *Tenant, given string, whole bool) {
	offered := t.Offered
	t.Offered = 0
	switch {
	case offered >= 0 && given != "":
		r.Fault(line, at+".demand", "cannot be combined with offered, which also sets the demand",
			"remove one of them: demand is offered x cost")
	case offered > 0 && t.Cost == 0:
		if whole {
			r.Fault(line, at+".cost", "is missing or 0",
				"give the cost of one operation, or give demand instead of offered")
		}
	case offered >= 0:
		t.Offered, t.Demand = offered, cell.Rate(offered.times(t.Cost))
		if t.Demand > cell.RateMax {
			r.Fault(line, at+".offered", fmt.Sprintf("x cost is %v x %v, above %v",
				offered, t.Cost, cell.RateMax), "count in a larger unit")
		}
	case given == "" || given == unlimited:
	default:
		m, err := ParseMicro(given)
		if err != nil {
			r.Fault(line, at+".demand", fmt.Sprintf("is %.40q, which %v", given, err),
				"give a number from 0 to "+microMax.String()+", or "+unlimited)
			return
		}

		t.Demand = cell.Rate(m)
		if t.Cost > 0 {
			t.Offered = m.per(t.Cost)
		}
	}
}

// unlimited is the keyword for an unbounded demand.
const unlimited = "unlimited"

func (r *reader) organization(n *yaml.Node, at string) allocate.Organization {
	o := allocate.Organization{Weight: cell.WeightDefault}
	r.Mapping(n, at, r.Text("name", &o.Name), r.amount("reservation", (*Micro)(&o.Reservation)),
		r.weight("weight", &o.Weight),
		r.amount("limit", (*Micro)(&o.Limit)))
	return o
}
