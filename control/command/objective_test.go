package command

import (
	"testing"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/tenancy"
)

// A release below level 4 rejects an entry that names an SLO term, even to clear it.
func TestObjectivesNeedLevel4(t *testing.T) {
	create := CreateTenant{Tenant: "an id that needs level 3"}
	create.Values.Terms.Set(tenancy.TermBatchObjectivePPM, 1)
	remove := UpdateTenant{
		Terms: tenancy.TermChanges{tenancy.TermBatchObjectivePPM - 1: new(int64)},
	}
	for name, level := range map[string]func() (int, string){
		"set": create.level, "remove": remove.level,
	} {
		if got, field := level(); got != cell.Level4 {
			t.Errorf("%s needs level %d, for %s", name, got, field)
		}
	}
}
