package controlserver

import (
	"slices"
	"testing"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/tenancy"
	"github.com/fairlead/fairlead/control/command"
	"github.com/fairlead/fairlead/control/state"
	"github.com/fairlead/fairlead/proto/problem"
)

func TestChangesHaveTheirOldValuesAndAreBoundedByKind(t *testing.T) {
	const now = cell.Instant(1)
	m := NewMachine()
	apply := func(c command.Command) {
		t.Helper()
		data := command.Encode(command.Audited{Actor: actorLocal, Command: c})
		if r, _ := m.Apply(m.View().Index()+1, data).(state.Result); r.Refused != nil {
			t.Fatal(r.Refused)
		}
	}
	texts := func(at cell.Instant) (all []string) {
		for _, c := range m.latest.Load().changes.messages(at, m.View()) {
			all = append(all, c.GetText())
		}
		return all
	}

	apply(command.CreateTenant{Tenant: "acme", Time: now})
	for _, units := range []int64{10, 10, 2} {
		mail := cell.Budget{ID: "mail", Limit: cell.BudgetLimit{Units: units, Per: time.Second}}
		apply(command.Declare{Budgets: []cell.Budget{mail}, Time: now})
	}
	apply(command.ResumeTenant{Tenant: "acme", Time: now}) // it is not paused
	apply(command.PauseTenant{Tenant: "acme", Operation: "mail", Time: now})
	apply(command.PauseOperation{Operation: "sms", Time: now})

	want := []string{
		"the server created the budget mail with a limit of 10/s",
		"the server changed the budget mail from 10/s to 2/s",
		"the server paused the mail jobs of acme",
		"the server paused sms for all tenants",
	}
	if got := texts(now); !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}

	for n := range int64(2 * changesMax) {
		apply(command.UpdateTenant{
			Tenant: "acme", Set: tenancy.Settings(0).With(tenancy.SettingRunningMax),
			Values: tenancy.TenantPolicy{RunningMax: n + 1}, Time: now,
		})
	}
	got, last := texts(now), "the server changed running_max of acme from 199 to 200"
	if len(got) != len(want)+changesMax || !slices.Contains(got, last) {
		t.Errorf("after many updates: %q", got)
	}
	if got := texts(now.Add(problem.ChangeWindow + time.Second)); got != nil {
		t.Errorf("old changes are reported: %q", got)
	}
}
