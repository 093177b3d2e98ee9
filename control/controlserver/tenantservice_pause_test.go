package controlserver

import (
	"slices"
	"testing"
	"time"

	"connectrpc.com/connect"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/tenancy"
	fairleadv1 "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/rejection"
)

// A pause reaches the cell before the call returns, and appears in the tenant's record. Pausing is
// idempotent, and each pause is resumed separately.
func TestPauseTenant(t *testing.T) {
	r := start(t)
	r.create(t, "acme")
	pause := func(req *fairleadv1.PauseTenantRequest, changed bool) {
		t.Helper()
		req.Id = "acme"
		r.clock.move(time.Minute)
		a, err := r.tenants.PauseTenant(t.Context(), req)
		if err != nil || a.GetChanged() != changed {
			t.Fatalf("%v: %v, %v", req, a, err)
		}
	}
	resume := func(req *fairleadv1.ResumeTenantRequest, changed bool, left int) {
		t.Helper()
		req.Id = "acme"
		a, err := r.tenants.ResumeTenant(t.Context(), req)
		if err != nil || a.GetChanged() != changed || len(a.GetTenant().GetPauses()) != left {
			t.Fatalf("%v: %v, %v", req, a, err)
		}
	}
	batch := fairleadv1.Class_CLASS_BATCH
	pause(&fairleadv1.PauseTenantRequest{Class: batch, Refuse: true}, true)
	since := r.clock.now()
	pause(&fairleadv1.PauseTenantRequest{Class: batch}, false)
	pause(&fairleadv1.PauseTenantRequest{Operation: "export"}, true)
	p, _ := r.sent.policy("acme")
	want := []tenancy.Pause{
		{Operation: "export", Since: cell.InstantOf(r.clock.now())},
		{Class: cell.ClassBatch, Refuse: true, Since: cell.InstantOf(since)},
	}
	if got := slices.Collect(p.Pauses.All()); !slices.Equal(got, want) {
		t.Errorf("the cell received %+v, want %+v", got, want)
	}
	_, err := r.tenants.UpdateTenant(t.Context(),
		&fairleadv1.UpdateTenantRequest{Id: "acme", Weight: new(3.0)})
	if err != nil {
		t.Fatal(err)
	}
	g, err := r.tenants.GetTenant(t.Context(), &fairleadv1.GetTenantRequest{Id: "acme"})
	if err != nil || len(g.GetTenant().GetPauses()) != 2 ||
		!g.GetTenant().GetPauses()[1].GetRefuse() ||
		!g.GetTenant().GetPauses()[1].GetPauseTime().AsTime().Equal(since) {
		t.Errorf("after another change it has %v, %v", g, err)
	}
	resume(&fairleadv1.ResumeTenantRequest{}, false, 2) // the whole tenant was never paused
	resume(&fairleadv1.ResumeTenantRequest{Class: batch, AcceptOnly: true}, true, 2)
	p, _ = r.sent.policy("acme")
	if p.Pauses.Len() != 2 {
		t.Errorf("the cell received %q", p.Pauses)
	}
	if _, refused := p.Pauses.Refusing(cell.ClassBatch, "x"); refused {
		t.Error("new jobs are still rejected")
	}
	resume(&fairleadv1.ResumeTenantRequest{Class: batch}, true, 1)
	resume(&fairleadv1.ResumeTenantRequest{All: true}, true, 0)
	p, _ = r.sent.policy("acme")
	if p.Pauses != "" {
		t.Errorf("the cell received %q", p.Pauses)
	}
	for field, req := range map[string]*fairleadv1.PauseTenantRequest{
		"pauses":    {Id: "acme", Class: 258},
		"operation": {Id: "acme", Operation: "a b"}, "id": {Id: ""},
	} {
		_, err := r.tenants.PauseTenant(t.Context(),
			req)
		if connect.CodeOf(err) != connect.CodeInvalidArgument ||
			rejection.From(err).GetField() != field {
			t.Errorf("%v: %v", req, err)
		}
	}
	_, err = r.tenants.PauseTenant(t.Context(),
		&fairleadv1.PauseTenantRequest{Id: "absent"})
	if connect.CodeOf(err) != connect.CodeNotFound {
		t.Errorf("an unknown tenant: %v", err)
	}
	_, err = r.tenants.ResumeTenant(t.Context(),
		&fairleadv1.ResumeTenantRequest{
			Id: "acme", All: true, Class: batch,
		})
	if rejection.From(err).GetField() != "all" {
		t.Errorf("all of a class: %v", err)
	}
}
