package state

import (
	"fmt"
	"testing"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/control/command"
	"github.com/fairlead/fairlead/migrate"
)

func TestMoveToADedicatedCellOutlastsLaterMigrations(t *testing.T) {
	s := migratingState(t)
	must := func(c command.Command) {
		t.Helper()
		if r := s.Apply(s.Index()+1, c); r.Refused != nil {
			t.Fatal(r.Refused)
		}
	}

	must(register("new-a", "new"))
	must(command.SetCellVoters{
		Cell: "new", Voters: []command.Replica{{Name: "new-a"}}, Generation: 1, Time: 4000,
	})
	s.endedMax = 2

	for i, target := range []cell.ID{"new", "us", "us", "us"} {
		tenant, id := cell.TenantID(fmt.Sprint("t", i)), cell.MigrationID(fmt.Sprint("x", i))
		must(command.CreateTenant{Tenant: tenant, Time: 4000})
		must(command.Assign{Tenant: tenant, Cell: "eu", Groups: 3, Time: 4000})
		must(startMigrationCommand(id, tenant, "eu", target, 2))
		run(t, s, id, migrate.Released)
	}

	if _, kept := s.View().Migration("x0"); !kept {
		t.Error("the record was displaced")
	}
}
