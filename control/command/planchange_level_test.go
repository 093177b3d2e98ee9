package command

import (
	"testing"

	"github.com/fairlead/fairlead/cell"
)

// A plan or a quota in the same command must not hide a term that needs a higher level.
func TestEveryTermKeepsItsLevelBesidePlansAndQuotas(t *testing.T) {
	for term := cell.Term(1); term.Valid(); term++ {
		var terms cell.Terms
		terms.Set(term, 1)
		want, _ := terms.Level()
		if want < cell.Level6 {
			continue // the levels of released commands cannot change
		}
		update := UpdateTenant{Tenant: "a", Quotas: new(cell.Quotas)}
		update.Terms[term-1] = new(int64(1))
		declare := Declare{Plans: make([]PlanSpec, 1)}
		declare.Plans[0].Policy.Terms = terms
		create := CreateTenant{Tenant: "a", Terms: terms, Plan: PlanChange{ID: new(cell.PlanID("p"))}}
		for _, c := range []Command{create, update, declare} {
			if got, _ := Level(c); got < want {
				t.Errorf("%T with term %d needs level %d, want %d", c, term, got, want)
			}
		}
	}
}
