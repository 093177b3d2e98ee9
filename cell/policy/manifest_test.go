package policy

import (
	"errors"
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/tenancy"
)

const printedTenant = "kind: tenant\nid: a\nepoch: '2'\n"

// manifests are texts, each with its first object's fields or a part of its fault.
var manifests = [][2]string{
	{"tenants: [{id: a, plan: p, limit: 0}]", "map[limit:none plan:p]"},
	{"\ufeff---\r\nplans: [{id: p, terms: {submit_rate: 1_0}}]\r\n---\r\n", "map[submit_rate:10]"},
	{"plans: [{id: p, budgets: [sms, db]}]", "map[budgets:db,sms]"},
	{"plans: [{id: p, budgets: []}]", "map[budgets:none]"},
	{"kind: plan\nid: p\nbudgets: [sms]", "map[budgets:sms]"},
	{"tenants: [{id: a, plan: p, budgets: all}]", "map[budgets:all plan:p]"},
	{"plans: [{id: p, budgets: [sms, none]}]", "has none beside other ids"},
	{printedTenant + "budgets: db,sms\ninherited: {budgets: 'db,sms'}", "map[]"},
	{"default: {weight: 2}", "map[default:true weight:2]"},
	{"plans: [{id: p, reservation: none}]", "batch:none reservation.interactive:none]"},
	{"plans: [{id: p, keys_max: 1, terms: {keys_max: 2}}]", "terms.keys_max appears twice"},
	{"organizations: [{id: o, submit_rate: 1}]", "submit_rate is not a known key"},
	{"items: [{kind: CELL_KIND_DEDICATED, name: c, tenants: '3'}]", "map[kind:dedicated]"},
	{printedTenant + "createTime: x\nweight: 1\nplan: p", "map[plan:p]"},
	{printedTenant + "createTime: x", "map[plan:]"},
	{`tenants: [{id: "\u212aate"}]`, "not in Unicode form NFC"},
	{`tenants: [{id: a, organization: "cafe\u0301"}]`, "not in Unicode form NFC"},
	{`budgets: [{id: b, reservations: {"\u212aate": 1}}]`, "not in Unicode form NFC"},
	{"items: [{kind: CELL_KIND_POOLED, name: c, missingAgents: 2}]", "map[kind:pooled]"},
	{printedTenant + "weight: 1\nplan: p", "map[plan:p weight:1]"},
	{"plans: [{<<: [{limit: 1, weight: 2}, {limit: 3}], id: p, weight: 4}]", "[limit:1 weight:4]"},
	{"plans: [&p {id: p, weight: 2, <<: *p}, {<<: *p, id: q}]", "map[weight:2]"},
	{"plans: [{id: p, <<: {wieght: 2}}]", "did you mean weight"},
	{"plans: [{id: p, <<: 2}]", "<< is not a mapping"},
	{"id: a", "kind is missing"},
	{"kind: Schedule", "job is missing"},
	{printedTenant + "weight: 2\ninherited: {weight: '2'}", "map[]"},
	{printedTenant + "weight: 3\ninherited: {weight: '2'}", "map[weight:3]"},
	{printedTenant + "limit: 2\ninherited: {limit: 2}\noverrides: {limit: 0}", "map[limit:none]"},
	{printedTenant + "weight: 3\noverrides: {weight: '2'}", "is 3, but also 2 under overrides"},
	{printedTenant + "terms: {submit_cost_rate: '2500000'}", "map[submit_cost_rate:2.5]"},
	{printedTenant + "terms: {submit_cost_rate: 25}", "map[submit_cost_rate:25]"},
	{printedTenant + "reservationBatch: 1e-06", "map[reservation.batch:0.000001]"},
	{printedTenant + "---\n" + printedTenant, "give each tenant once"},
}

func TestManifest(t *testing.T) {
	for _, c := range manifests {
		m, err := ParseManifest("m", []byte(c[0]))
		got := fmt.Sprint(err)
		if err == nil {
			got = fmt.Sprint(m.Objects[0].Fields)
		}
		if !strings.Contains(got, c[1]) {
			t.Errorf("%s\ngives %s, want %s", c[0], got, c[1])
		}
	}
}

// The simulator and the planner apply a tenant's plan, as the control plane does.
func TestExamplePlans(t *testing.T) {
	text, err := os.ReadFile("../../docs/plans.yaml")
	if err != nil {
		t.Fatal(err)
	}
	const tenants = "tenants: [{id: s, plan: standard}, {id: e, plan: enterprise, submit_burst: 7}]"
	f, err := Parse("plans.yaml", append(text, tenants...))
	if err != nil {
		t.Fatal(err)
	}
	for id, want := range map[cell.TenantID][2]int64{
		"f": {10, 20}, "s": {100, 300}, "e": {1e3, 7},
	} {
		terms := f.TenantPolicy(id).Terms
		if terms.Of(tenancy.TermSubmitRate) != want[0] ||
			terms.Of(tenancy.TermSubmitBurst) != want[1] {
			t.Errorf("%s has %v", id, terms.ByName())
		}
	}
}

func TestListedTenantsGetTheDefaultPlan(t *testing.T) {
	f, err := Parse("p", []byte(`
tenants:
  - {id: plain}
  - {id: own, running_max: 7}
  - {id: none, plan: ""}
  - {id: older, reservation: {batch: 3}}
default: {running_max: 2, limit: 1}`))
	if err != nil {
		t.Fatal(err)
	}
	for id, want := range map[cell.TenantID]int64{"plain": 2, "own": 7, "none": 0, "older": 0} {
		if got := f.TenantPolicy(id).RunningMax; got != want {
			t.Errorf("%s may run %d jobs, want %d", id, got, want)
		}
	}
}

func FuzzParseManifest(f *testing.F) {
	for _, c := range manifests {
		f.Add([]byte(c[0]))
	}
	f.Fuzz(func(t *testing.T, text []byte) {
		m, err := ParseManifest("m", text)
		if _, ok := errors.AsType[*FaultsError](err); err != nil && !ok {
			t.Fatalf("%T", err)
		}
		for _, o := range m.Objects {
			if id, err := ParseID(o.Kind, o.ID); err != nil || id != o.ID {
				t.Fatalf("%+v: %v", o, err)
			}
		}
	})
}
