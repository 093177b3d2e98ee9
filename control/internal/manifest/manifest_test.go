package manifest

import (
	"fmt"
	"strings"
	"testing"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/policy"
	"github.com/fairlead/fairlead/cell/tenancy"
	"github.com/fairlead/fairlead/control/command"
	"github.com/fairlead/fairlead/control/reconcile"
	"github.com/fairlead/fairlead/control/state"
)

// platform returns a state with three open cells of capacity 10, a plan and two tenants.
func platform(t testing.TB) *state.State {
	s := state.New()
	must := func(_ Outcome, err error) {
		if err != nil {
			t.Fatal(err)
		}
	}
	must(apply(t, s, `cells: [&a {id: a, replicas: 1, capacity: {compute: 10}}, {<<: *a, id: b},
  {<<: *a, id: c}]`))
	for c := range s.View().Cells("") {
		must(Outcome{}, s.Apply(s.Index()+1, command.SetCellVoters{
			Cell: c.ID, Voters: []command.Replica{{Name: "one"}}, Generation: 1, Time: 1,
		}).Refused)
	}
	must(apply(t, s, `
plans: [{id: p, reservation.batch: 1}]
organizations: [{id: o, reservation.batch: 4}]
tenants:
  - {id: x, plan: p, organization: o, display_name: X, placement: {cell: a}}
  - {id: y, plan: p, organization: o, reservation.batch: 3, placement: {cell: a}}`))
	return s
}

// apply applies a manifest. It checks that the commands fit in log entries and are accepted, and
// that no difference remains.
func apply(t testing.TB, s *state.State, text string, prune ...string) (Outcome, error) {
	m, err := policy.ParseManifest("m", []byte(text))
	if err != nil {
		return Outcome{}, err
	}
	decide := func() (Outcome, error) {
		w := World{View: s.View(), Now: 1, Config: reconcile.DefaultConfig()}
		return Decide(w, Request{m.Objects, prune})
	}
	o, err := decide()
	if err != nil {
		return o, err
	}
	for _, c := range o.Commands {
		entry := command.Encode(c)
		read, err := command.Decode(entry)
		if err != nil || len(entry) > 1<<20 || s.Apply(s.Index()+1, read).Refused != nil {
			t.Fatalf("an entry of %d bytes is not applied: %v", len(entry), err)
		}
	}
	if again, err := decide(); err != nil || len(again.Changes)+len(again.Commands) > 0 {
		t.Fatalf("the second time: %v, %v", again.Changes, err)
	}
	return o, nil
}

var cases = map[string]struct{ text, prune, want string }{
	"up to the failure reserve": {"organizations: [{id: n, reservation.batch: 16}]", "", "create"},
	"into the failure reserve": {
		"organizations: [{id: n, reservation.batch: 16.5}]", "",
		"20.5 in the pooled cells, above the 20",
	},
	"with a new cell": {
		"organizations: [{id: n, reservation.batch: 26}]\n" +
			"cells: [{id: d, capacity: {compute: 10}}]", "", "create cell d",
	},
	"in a new dedicated cell": {
		"tenants: [{id: w, reservation.batch: 90}]\n" +
			"cells: [{id: d, kind: dedicated, labels: {tenant: w}, capacity: {compute: 100}}]",
		"", "no cell can take w",
	},
	"one cell too full":  {"plans: [{id: p, reservation.interactive: 4}]", "", "11 in cell a"},
	"a cell that shrank": {"cells: [{id: a, capacity: {compute: 4}}]", "", "above the 3.6"},
	"reservations traded": {
		"plans: [{id: p, reservation.batch: 3}]\n" +
			"tenants: [{id: y, plan: p, organization: o, reservation.batch: 1}]", "", "affects 2",
	},
	"name and rules stay": {"tenants: [{id: x, plan: p}]", "", "x [{organization o }]"},
	"rules cleared":       {"tenants: [{id: x, placement: {}}]", "", "{placement.cell a }"},
	"replicas":            {"cells: [{id: a, replicas: 3}]", "", "m:1: cell a: replicas cannot"},
	"replicas by default": {"cells: [{id: d}]", "", "{replicas  3}"},
	"replicas stay":       {"cells: [{id: a}]", "", "[] affects 0 [] <nil>"},
	"no replicas":         {"cells: [{id: d, replicas: 0}]", "", "cell d: replicas is 0"},
	"no replicas left":    {"cells: [{id: a, replicas: 0}]", "", "cell a: replicas is 0"},
	"too few agents":      {"cells: [{id: d}]", "", "cell d lacks 3 of its 3 agents"},
	"a decomposed prefix": {
		`organizations: [{id: n, tenant_prefix: "e\u0301-"}]`, "", "not in Unicode form NFC",
	},
	"unknown plan": {"tenants: [{id: x, plan: q}]", "", `plan "q" does not exist`},
	"two defaults": {
		"plans: [{id: q, default: true}]\ndefault: {weight: 2}", "", "choose one",
	},
	"plan left and gone": {"tenants: [{id: x}, {id: y}]", "plan", "delete plan p"},
	"plan in use":        {"tenants: [{id: x}]", "plan", "plan p is in use"},
	"empty cell pruned":  {"cells: [{id: a}, {id: b}]", "cell", "[{delete cell c []}]"},
	"cell in use":        {"cells: []", "cell", "cell a is in use"},
}

func TestDecide(t *testing.T) {
	for name, c := range cases {
		o, err := apply(t, platform(t), c.text, c.prune)
		got := fmt.Sprintln(o.Changes, "affects", o.Affected, o.Warnings, err)
		if !strings.Contains(got, c.want) {
			t.Errorf("%s: %s", name, got)
		}
	}
}

func TestDefaultPlan(t *testing.T) {
	const free = "plans: [{id: free, default: true, running_max: 3}]\n"
	type step struct{ text, prune string }
	for name, c := range map[string]struct {
		steps  []step
		tenant cell.TenantID
		want   tenancy.PlanID
	}{
		"stored before":        {[]step{{text: free}, {text: "tenants: [{id: n}]"}}, "n", "free"},
		"in the same manifest": {[]step{{text: free + "tenants: [{id: n}]"}}, "n", "free"},
		"another plan":         {[]step{{text: free + "tenants: [{id: n, plan: p}]"}}, "n", "p"},
		"no plan":              {[]step{{text: free + `tenants: [{id: n, plan: ""}]`}}, "n", ""},
		"an older tenant": {
			[]step{{text: "tenants: [{id: n}]"}, {text: free + "tenants: [{id: n, weight: 2}]"}},
			"n", "",
		},
		"its plan is left out": {[]step{{text: free + "tenants: [{id: x}]"}}, "x", "free"},
		"replaced": {
			[]step{
				{text: free + "tenants: [{id: n}]"},
				{text: "plans: [{id: trial, default: true}]\ntenants: [{id: n}]"},
			},
			"n", "trial",
		},
		"no longer the default": {
			[]step{{text: free}, {text: "plans: [{id: free}]\ntenants: [{id: n}]"}}, "n", "",
		},
		"pruned": {[]step{{text: free}, {"plans: [{id: p}]\ntenants: [{id: n}]", "plan"}}, "n", ""},
	} {
		t.Run(name, func(t *testing.T) {
			s := platform(t)
			for _, step := range c.steps {
				if _, err := apply(t, s, step.text, step.prune); err != nil {
					t.Fatal(err)
				}
			}
			if got, ok := s.View().Tenant(c.tenant); !ok || got.Plan != c.want {
				t.Errorf("the plan is %q, want %q", got.Plan, c.want)
			}
		})
	}
}

// The first entry needs the reservation that y gives up, although y is listed last.
func TestSeveralEntries(t *testing.T) {
	var b strings.Builder
	b.WriteString("plans: [{id: p, reservation.batch: 4}]\ntenants:\n")
	for i := range 3000 {
		fmt.Fprintf(&b, "- {id: t%0127d}\n", i)
	}
	s := platform(t)
	o, err := apply(t, s, b.String()+"- {id: y}")
	if err != nil || len(o.Commands) < 2 || s.View().TenantsLen() != 3002 {
		t.Fatalf("%d entries, %v", len(o.Commands), err)
	}
	for tenant := range s.View().Unplaced("") {
		t.Fatalf("%s has no home", tenant.ID())
	}
}

func FuzzDecide(f *testing.F) {
	for _, c := range cases {
		f.Add(c.text, c.prune)
	}
	f.Fuzz(func(t *testing.T, text, prune string) { _, _ = apply(t, platform(t), text, prune) })
}
