package state

import (
	"bytes"
	"errors"
	"fmt"
	"runtime"
	"testing"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/tenancy"
	"github.com/fairlead/fairlead/control/command"
	"github.com/fairlead/fairlead/e2e/testenv"
	"github.com/fairlead/fairlead/placement"
)

// BenchmarkTenants measures both ways to start with 100,000 placed tenants: replaying the log and
// restoring a snapshot.
func BenchmarkTenants(b *testing.B) {
	const tenants = 100_000
	replay := func(b *testing.B) *State {
		s := New()
		apply := func(c command.Command) {
			c, err := command.Decode(command.Encode(command.Audited{Actor: "key_1", Command: c}))
			if err := errors.Join(err, s.Apply(s.Index()+1, c).Refused); err != nil {
				b.Fatal(err)
			}
		}
		voters := []command.Replica{{Name: "a"}}
		apply(command.CreateCell{Cell: "eu", Kind: placement.KindPooled, Replicas: 1, Time: 1})
		apply(command.SetCellVoters{Cell: "eu", Voters: voters, Generation: 1, Time: 1})
		for i := range tenants {
			id := cell.TenantID(fmt.Sprintf("tenant-%d", i))
			apply(command.CreateTenant{
				Tenant: id, Time: 2, Values: tenancy.TenantPolicy{Weight: cell.WeightDefault},
			})
			apply(command.Assign{Tenant: id, Cell: "eu", Decision: "the only cell", Time: 2})
		}
		return s
	}
	b.Run("replay", func(b *testing.B) {
		var s *State
		before := testenv.LiveHeap()
		for b.Loop() {
			s = replay(b)
		}
		b.ReportMetric(float64(testenv.LiveHeap()-before)/tenants, "B/tenant")
		runtime.KeepAlive(s)
	})
	b.Run("restore", func(b *testing.B) {
		data := snapshotOf(b, replay(b).View())
		for b.Loop() {
			if _, err := Restore(bytes.NewReader(data)); err != nil {
				b.Fatal(err)
			}
		}
	})
}
