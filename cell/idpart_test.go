package cell_test

import (
	"testing"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/tenancy"
)

func TestIDPart(t *testing.T) {
	const text = "job_0190a1b2-c3d4-7e5f-8a6b-7c8d9e0f1a2b"
	id, _ := cell.ParseJobID("", text)
	for part, want := range map[string]bool{
		text: true, text[4:]: true, "0190A": true, "job_0190a1b2-c": true, "0190a1b2c3": true,
		"f1a2b": true, "…0f1a2b": true, "...0f1a2b": true,
		"job_1a2b": false, "…0190": false, "c3d4": false, "0190b": false,
	} {
		p, err := cell.ParseIDPart("id", part)
		if err != nil || p.Matches(id) != want {
			t.Errorf("%q: matches is not %v, error %v", part, want, err)
		}
		if whole, ok := p.Whole(); ok != (len(part) >= 36) || ok && whole != id {
			t.Errorf("%q: whole is %v, %v", part, whole, ok)
		}
	}
	for _, part := range []string{"", "job_", "019", "0-1-9", "order-17", text + "0", "…"} {
		if _, err := cell.ParseIDPart("id", part); err == nil {
			t.Errorf("%q was accepted", part)
		}
	}
}

func TestPausesOfAllTenantsAreIndependent(t *testing.T) {
	own, _ := tenancy.NewPauses("",
		[]tenancy.Pause{{Operation: "mail", Refuse: true}, {Class: cell.ClassBatch}})
	all, _ := tenancy.NewPauses("", []tenancy.Pause{{Operation: "mail", AllTenants: true}})
	both := own.Join(all)
	if !both.Valid() || both.Len() != 3 {
		t.Errorf("joined: %q", both)
	}
	if both.Own() != own || both.WithoutOperation("mail") != own {
		t.Errorf("the tenant's own pauses changed: %q", both.Own())
	}
	p, ok := both.Without(0, "mail", false).Of(cell.ClassInteractive, "mail")
	if !ok || !p.AllTenants {
		t.Error("resuming the tenant lifted the pause of all tenants")
	}
}
