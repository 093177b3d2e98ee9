package sched

import (
	"encoding/binary"
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/tenancy"
	"github.com/fairlead/fairlead/e2e/testenv"
)

// TestPositions compares the reported queue positions in long lanes with an exact count.
func TestPositions(t *testing.T) {
	t.Parallel()
	testenv.NeedFull(t, "it queues 100,000 jobs")
	const jobs, off = 20_000, 0.06 // off is the tolerance, as a fraction of the lane
	cases := map[string]struct {
		priorities int32
		operations int
		keys       int
	}{
		"first come":             {operations: 1},
		"priorities":             {operations: 1, priorities: 100_000},
		"many operations":        {operations: 2000, priorities: 100_000},
		"a few keys":             {operations: 3, keys: 5, priorities: 1000},
		"a key for each, nearly": {operations: 1, keys: jobs, priorities: 1000},
	}
	for name, c := range cases {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			rng := rand.New(rand.NewPCG(1, 2))
			s, err := New(DefaultConfig(), 1)
			if err != nil {
				t.Fatal(err)
			}
			err = s.SetTenant(tenancy.TenantPolicy{
				Tenant: "acme", Weight: cell.WeightDefault, Epoch: 1,
			})
			if err != nil {
				t.Fatal(err)
			}
			var operations []cell.Operation
			for i := range c.operations {
				operations = append(operations, cell.Operation(fmt.Sprint("op-", i)))
			}
			if _, err := s.Open(operations, 0); err != nil {
				t.Fatal(err)
			}
			s.Resize(100, 100)
			var all []*job
			for i := range uint64(jobs) {
				it := Item{
					Lane:      cell.Lane{Tenant: "acme", Class: cell.ClassBatch},
					Operation: operations[rng.IntN(len(operations))], Seq: i + 1,
					Created: cell.Instant(i) * 1e9,
				}
				binary.BigEndian.PutUint64(it.ID[:], i+1)
				if c.priorities > 0 {
					it.Priority = rng.Int32N(c.priorities)
				}
				if c.keys > 0 && i%3 > 0 {
					it.Keys = []cell.ConcurrencyKey{{
						Key: fmt.Sprint("key-", rng.IntN(c.keys)), Max: 100_000,
					}}
				}
				if _, err := s.Add(it); err != nil {
					t.Fatal(err)
				}
				all = append(all, &job{
					ID: it.ID, Seq: it.Seq, Created: it.Created, Priority: it.Priority,
				})
			}
			estimated := 0
			for _, j := range all {
				id := j.ID
				if binary.BigEndian.Uint64(id[:])%97 != 0 {
					continue
				}
				want := int64(1)
				for _, o := range all {
					if o.before(j) {
						want++
					}
				}
				p, ok := s.Query().Place(id)
				near := float64(want-p.Position) <= off*jobs && float64(p.Position-want) <= off*jobs
				if !ok || !p.Estimated && p.Position != want ||
					p.Estimated && (!near || want < samplesMax/10) {
					t.Errorf("%v is at position %d, but reported at %d (estimated: %v)",
						id, want, p.Position, p.Estimated)
				}
				if p.Estimated {
					estimated++
				}
			}
			if estimated == 0 {
				t.Error("nothing was estimated")
			}
		})
	}
}
