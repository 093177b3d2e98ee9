package scene

import (
	"testing"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/tenancy"
)

func FuzzDecode(f *testing.F) {
	lane := cell.Lane{Tenant: "a", Class: cell.ClassBatch}
	sent := &Scene{Queues: []Jobs{{Lane: lane, Count: 3}}}
	p := tenancy.TenantPolicy{Weight: 7, RunningMax: 2, Groups: 1 << 63, Epoch: 1}
	p.Terms.SetObjective(cell.ClassBatch, tenancy.DefaultObjectives()[0])
	for _, p.Tenant = range []cell.TenantID{"b", "a"} {
		sent.SetPolicy(p)
	}
	data, _ := sent.Encode()
	if got, err := Decode(data); err != nil || got.Policy("a") != p || len(got.Policies) != 1 {
		f.Fatalf("%+v, %v", got, err)
	}
	f.Add(data)
	f.Add([]byte(`{"Tenants":{"a":9},"Queues":[{"Lane":{"Tenant":"a","Class":9}}]}`))
	f.Fuzz(func(_ *testing.T, data []byte) {
		if s, err := Decode(data); err == nil {
			for _, q := range s.Queues {
				s.Objective(q.Lane) // must not panic
			}
		}
	})
}
